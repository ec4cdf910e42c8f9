#include "aggregates/mr_top.h"

#include <string.h>

#include "base/mr_key.h"
#include "shuffle/mr_record.h"

void mr_top_add_number(uint64_t *words, uint32_t limit, uint64_t ordered)
{
    uint64_t *values = words + 1, index = words[0];
    /* If the state is full, the new value must beat the smallest value, which it evicts. */
    if (index == limit && values[--index] >= ordered)
        return;
    words[0] = index + 1;
    for (; index && values[index - 1] < ordered; index--)
        values[index] = values[index - 1];
    values[index] = ordered;
}

static const uint8_t *address_of(uint64_t word)
{
    return (const uint8_t *)(uintptr_t)word;
}

/* Returns whether a stored string (address and size) sorts before `text`. */
static int is_less(const uint64_t *string, mr_string text)
{
    return mr_bytes_compare(address_of(string[0]), (size_t)string[1], text.at, text.size) < 0;
}

uint64_t *mr_top_reserve_string(uint64_t *words, uint32_t limit, mr_string text)
{
    uint64_t *strings = words + 1, index = words[0], evicted[2] = {0, 0};
    if (index == limit) {
        if (!is_less(strings + 2 * --index, text))
            return 0;
        memcpy(evicted, strings + 2 * index, sizeof evicted);
    }
    words[0] = index + 1;
    for (; index && is_less(strings + 2 * (index - 1), text); index--)
        memcpy(strings + 2 * index, strings + 2 * (index - 1), sizeof evicted);
    memcpy(strings + 2 * index, evicted, sizeof evicted);
    return strings + 2 * index;
}

size_t mr_top_size(const uint64_t *words, int is_text)
{
    size_t size = 2 + 10 * (size_t)words[0];
    for (uint64_t i = 0; is_text && i < words[0]; i++)
        size += (size_t)words[2 + 2 * i];
    return size;
}

uint8_t *mr_top_put(const uint64_t *words, int is_text, uint8_t *out)
{
    out = mr_varint_put(out, words[0]);
    for (uint64_t i = 0; i < words[0]; i++) {
        if (!is_text) {
            for (unsigned byte = 0; byte < 8; byte++)
                *out++ = (uint8_t)(words[1 + i] >> 8 * byte);
            continue;
        }
        size_t size = (size_t)words[2 + 2 * i];
        out = mr_varint_put(out, size);
        if (size)
            memcpy(out, address_of(words[1 + 2 * i]), size);
        out += size;
    }
    return out;
}

const uint8_t *mr_top_merge(uint64_t *words, uint32_t limit, int is_text, const uint8_t *cursor, const uint8_t *end)
{
    uint64_t count, size = 8;
    cursor = mr_varint_get(cursor, end, &count);
    if (!cursor || count > limit)
        return 0;
    for (; count; count--, cursor += size) {
        if (is_text && !(cursor = mr_varint_get(cursor, end, &size)))
            return 0;
        if (size > (uint64_t)(end - cursor))
            return 0;
        if (!words)
            continue;
        if (!is_text) {
            uint64_t ordered = 0;
            for (unsigned byte = 0; byte < 8; byte++)
                ordered |= (uint64_t)cursor[byte] << 8 * byte;
            mr_top_add_number(words, limit, ordered);
            continue;
        }
        uint64_t *slot = mr_top_reserve_string(words, limit, (mr_string){cursor, (size_t)size});
        if (slot) {
            slot[0] = (uint64_t)(uintptr_t)cursor;
            slot[1] = size;
        }
    }
    return cursor;
}
