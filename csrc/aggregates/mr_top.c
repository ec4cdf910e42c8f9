#include "aggregates/mr_top.h"

#include <string.h>

#include "base/mr_key.h"
#include "shuffle/mr_record.h"

void mr_top_add_number(uint64_t *words, uint32_t limit, uint64_t ordered)
{
    uint64_t *value = words + 1, at = words[0];
    if (at == limit && value[--at] >= ordered)
        return;
    words[0] = at + 1;
    for (; at && value[at - 1] < ordered; at--)
        value[at] = value[at - 1];
    value[at] = ordered;
}

static const uint8_t *address_of(uint64_t word)
{
    return (const uint8_t *)(uintptr_t)word;
}

static int is_less(const uint64_t *string, mr_string text)
{
    return mr_bytes_compare(address_of(string[0]), (size_t)string[1], text.at, text.size) < 0;
}

uint64_t *mr_top_place(uint64_t *words, uint32_t limit, mr_string text)
{
    uint64_t *string = words + 1, at = words[0], old[2] = {0, 0};
    if (at == limit) {
        if (!is_less(string + 2 * --at, text))
            return 0;
        memcpy(old, string + 2 * at, sizeof old);
    }
    words[0] = at + 1;
    for (; at && is_less(string + 2 * (at - 1), text); at--)
        memcpy(string + 2 * at, string + 2 * (at - 1), sizeof old);
    memcpy(string + 2 * at, old, sizeof old);
    return string + 2 * at;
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

const uint8_t *mr_top_merge(uint64_t *words, uint32_t limit, int is_text, const uint8_t *at, const uint8_t *end)
{
    uint64_t count, size = 8;
    at = mr_varint_get(at, end, &count);
    if (!at || count > limit)
        return 0;
    for (; count; count--, at += size) {
        if (is_text && !(at = mr_varint_get(at, end, &size)))
            return 0;
        if (size > (uint64_t)(end - at))
            return 0;
        if (!words)
            continue;
        if (!is_text) {
            uint64_t ordered = 0;
            for (unsigned byte = 0; byte < 8; byte++)
                ordered |= (uint64_t)at[byte] << 8 * byte;
            mr_top_add_number(words, limit, ordered);
            continue;
        }
        uint64_t *place = mr_top_place(words, limit, (mr_string){at, (size_t)size});
        if (place) {
            place[0] = (uint64_t)(uintptr_t)at;
            place[1] = size;
        }
    }
    return at;
}
