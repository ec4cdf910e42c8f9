#include "values/mr_lines.h"
#include "expr/mr_list_functions.h"
#include "expr/mr_nulls.h"

/* The parts of a text that are left. */
typedef struct {
    mr_string text, by;
    int is_inclusive, is_done;
} parts;

static inline parts parts_of(mr_string text, mr_string by, int is_inclusive)
{
    return (parts){text, by, is_inclusive, !text.size && (is_inclusive || !by.size)};
}

/* Returns the offset of the first separator, or the size of the text. */
static inline size_t find(mr_string text, mr_string by)
{
    for (size_t at = 0; at + by.size <= text.size; at++) {
        const uint8_t *found = memchr(text.at + at, *by.at, text.size - by.size - at + 1);
        if (!found)
            break;
        at = (size_t)(found - text.at);
        if (by.size == 1 || mr_bytes_same(found, by.at, by.size))
            return at;
    }
    return text.size;
}

/* An empty separator is between all characters. */
static inline mr_string next_part(parts *left)
{
    const mr_string text = left->text;
    size_t size = left->by.size ? find(text, left->by) : 1;
    while (!left->by.size && size < text.size && (text.at[size] & 0xC0) == 0x80)
        size++;
    left->is_done = size == text.size;
    if (left->is_done)
        return text;
    const size_t taken = size + left->by.size;
    left->text = (mr_string){text.at + taken, text.size - taken};
    left->is_done = left->is_inclusive && taken == text.size;
    return (mr_string){text.at, left->is_inclusive ? taken : size};
}

static inline int is_simple(const parts *left)
{
    return left->by.size == 1 && !left->is_inclusive;
}

static inline size_t count_parts(parts left)
{
    size_t count = 0;
    if (is_simple(&left)) {
        const uint8_t by = *left.by.at;
        for (size_t i = 0; i < left.text.size; i++)
            count += left.text.at[i] == by;
        return count + 1;
    }
    for (; !left.is_done; count++)
        next_part(&left);
    return count;
}

/* Returns 0 if there is no such part. */
static inline int get_part(parts left, int64_t index, mr_string *part)
{
    if (index < 0 && is_simple(&left)) {
        for (size_t end = left.text.size, start = end;; end = --start) {
            while (start && left.text.at[start - 1] != *left.by.at)
                start--;
            *part = start < end ? (mr_string){left.text.at + start, end - start} : (mr_string){0, 0};
            if (!++index || !start)
                return !index;
        }
    }
    for (index += index < 0 ? (int64_t)count_parts(left) : 0; index >= 0 && !left.is_done; index--) {
        *part = next_part(&left);
        if (!index)
            return 1;
    }
    return 0;
}

/* Writes the parts with their quotes, without a branch for each; or returns NULL if one needs an escape. */
static inline uint8_t *put_simple(uint8_t *restrict out, mr_string text, uint8_t by)
{
    uint8_t is_special = 0;
    *out++ = '"';
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t byte = text.at[i];
        is_special |= (uint8_t)(((byte < ' ') | (byte == '"') | (byte == '\\')) & (byte != by));
    }
    if (is_special)
        return NULL;
    for (size_t i = 0; i < text.size; i++) {
        /* Without a branch, which each separator would mispredict. */
        const uint32_t byte = text.at[i], is_by = byte == by;
        const uint32_t word = byte ^ (-is_by & (by ^ ('"' | ',' << 8 | '"' << 16)));
        memcpy(out, &word, sizeof word);
        out += 1 + 2 * is_by;
    }
    *out++ = '"';
    return out;
}

static int put_list(parts left, mr_arena *arena, mr_string *list)
{
    const size_t start = arena->used;
    if (!mr_list_has_room(arena, 3 * left.text.size + 8))
        return 0;
    arena->at[arena->used++] = '[';
    uint8_t *end = is_simple(&left) ? put_simple(arena->at + arena->used, left.text, *left.by.at) : NULL;
    if (!end) {
        for (end = arena->at + arena->used; !left.is_done;) {
            const mr_string part = next_part(&left);
            if (!mr_list_has_room(arena, 6 * part.size + 3))
                return 0;
            end = mr_lines_put_json(arena->at + arena->used, MR_TYPE_STRING, part);
            *end = ',';
            arena->used = (size_t)(end + 1 - arena->at);
        }
    }
    *end++ = ']';
    arena->used = (size_t)(end - arena->at);
    *list = (mr_string){arena->at + start, arena->used - start};
    return 1;
}

mr_status mr_split_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                           const mr_column *c, size_t rows, mr_arena *arena)
{
    mr_nulls_join(out, a, b, rows);
    for (size_t row = 0; row < rows; row++) {
        const parts all = parts_of(a->strings[row], b->strings[row], call->first);
        if (mr_is_null(out, row) || mr_is_null(c, row)) {
            mr_nulls_add(out, row, rows);
        } else if (call->operation == MR_SPLIT_LEN) {
            out->numbers[row] = count_parts(all);
        } else if (call->operation == MR_SPLIT) {
            if (!put_list(all, arena, &out->strings[row]))
                return MR_NEED_ROOM;
        } else if (!get_part(all, (int64_t)c->numbers[row], &out->strings[row])) {
            mr_nulls_add(out, row, rows);
            if (call->second)
                continue;
            call->fault = (mr_list_fault){MR_NO_ELEMENT, {0, 0}, (int64_t)c->numbers[row]};
            return put_list(all, arena, &call->fault.text) ? MR_CORRUPT : MR_NEED_ROOM;
        }
    }
    mr_nulls_clear(out, rows);
    return MR_OK;
}
