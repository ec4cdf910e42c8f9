#include "values/mr_lines.h"
#include "expr/mr_list_functions.h"
#include "expr/mr_nulls.h"

/* An iterator over the parts of a split text. `text` is the unread remainder. */
typedef struct {
    mr_string text, separator;
    int is_inclusive, is_done;
} split_iterator;

/* Starts splitting a text. With `is_inclusive`, each part keeps its trailing separator. */
static inline split_iterator begin_split(mr_string text, mr_string separator, int is_inclusive)
{
    return (split_iterator){text, separator, is_inclusive, !text.size && (is_inclusive || !separator.size)};
}

/* Returns the offset of the first occurrence of a non-empty separator, or text.size if there is none. */
static inline size_t find_separator(mr_string text, mr_string separator)
{
    for (size_t offset = 0; offset + separator.size <= text.size; offset++) {
        const uint8_t *candidate = memchr(text.at + offset, *separator.at, text.size - separator.size - offset + 1);
        if (!candidate)
            break;
        offset = (size_t)(candidate - text.at);
        if (separator.size == 1 || mr_bytes_same(candidate, separator.at, separator.size))
            return offset;
    }
    return text.size;
}

/* Returns the next part and advances the iterator. An empty separator splits the text into characters. */
static inline mr_string next_part(split_iterator *iterator)
{
    const mr_string text = iterator->text;
    size_t size = iterator->separator.size ? find_separator(text, iterator->separator) : 1;
    while (!iterator->separator.size && size < text.size && (text.at[size] & 0xC0) == 0x80)
        size++;
    iterator->is_done = size == text.size;
    if (iterator->is_done)
        return text;
    const size_t consumed = size + iterator->separator.size;
    iterator->text = (mr_string){text.at + consumed, text.size - consumed};
    iterator->is_done = iterator->is_inclusive && consumed == text.size;
    return (mr_string){text.at, iterator->is_inclusive ? consumed : size};
}

/* Returns whether the fast paths apply: the separator is one byte and is not included in the parts. */
static inline int is_single_byte_split(const split_iterator *iterator)
{
    return iterator->separator.size == 1 && !iterator->is_inclusive;
}

static inline size_t count_parts(split_iterator iterator)
{
    size_t count = 0;
    if (is_single_byte_split(&iterator)) {
        const uint8_t separator = *iterator.separator.at;
        for (size_t i = 0; i < iterator.text.size; i++)
            count += iterator.text.at[i] == separator;
        return count + 1;
    }
    for (; !iterator.is_done; count++)
        next_part(&iterator);
    return count;
}

/* Sets *part to the part at `index`, which counts from the end if negative. Returns 0 if there is no such part. */
static inline int get_part(split_iterator iterator, int64_t index, mr_string *part)
{
    if (index < 0 && is_single_byte_split(&iterator)) {
        /* Scan backwards, which avoids counting the parts first. */
        for (size_t end = iterator.text.size, start = end;; end = --start) {
            while (start && iterator.text.at[start - 1] != *iterator.separator.at)
                start--;
            *part = start < end ? (mr_string){iterator.text.at + start, end - start} : (mr_string){0, 0};
            if (!++index || !start)
                return !index;
        }
    }
    for (index += index < 0 ? (int64_t)count_parts(iterator) : 0; index >= 0 && !iterator.is_done; index--) {
        *part = next_part(&iterator);
        if (!index)
            return 1;
    }
    return 0;
}

/* Splits a text at a one-byte separator, and writes the parts as comma-separated JSON strings. Returns the end of the
 * output, or NULL if a part needs escaping. */
static inline uint8_t *put_unescaped_parts(uint8_t *restrict out, mr_string text, uint8_t separator)
{
    uint8_t needs_escape = 0;
    *out++ = '"';
    for (size_t i = 0; i < text.size; i++) {
        const uint8_t byte = text.at[i];
        needs_escape |= (uint8_t)(((byte < ' ') | (byte == '"') | (byte == '\\')) & (byte != separator));
    }
    if (needs_escape)
        return NULL;
    for (size_t i = 0; i < text.size; i++) {
        /* Write either the byte or the three bytes "," without a branch, which every separator would mispredict. */
        const uint32_t byte = text.at[i], is_separator = byte == separator;
        const uint32_t word = byte ^ (-is_separator & (separator ^ ('"' | ',' << 8 | '"' << 16)));
        memcpy(out, &word, sizeof word);
        out += 1 + 2 * is_separator;
    }
    *out++ = '"';
    return out;
}

/* Writes all parts to the arena as a JSON array of strings. Returns 0 if the arena is full. */
static int put_json_list(split_iterator iterator, mr_arena *arena, mr_string *list)
{
    const size_t start = arena->used;
    if (!mr_list_has_room(arena, 3 * iterator.text.size + 8))
        return 0;
    arena->at[arena->used++] = '[';
    uint8_t *end = is_single_byte_split(&iterator)
                       ? put_unescaped_parts(arena->at + arena->used, iterator.text, *iterator.separator.at)
                       : NULL;
    if (!end) {
        for (end = arena->at + arena->used; !iterator.is_done;) {
            const mr_string part = next_part(&iterator);
            if (!mr_list_has_room(arena, 6 * part.size + 3))
                return 0;
            end = mr_lines_put_json(arena->at + arena->used, MR_TYPE_STRING, part);
            *end = ',';
            arena->used = (size_t)(end + 1 - arena->at);
        }
    }
    /* On the slow path, this overwrites the trailing comma. */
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
        const split_iterator split = begin_split(a->strings[row], b->strings[row], call->first);
        if (mr_is_null(out, row) || mr_is_null(c, row)) {
            mr_nulls_add(out, row, rows);
        } else if (call->operation == MR_SPLIT_LEN) {
            out->numbers[row] = count_parts(split);
        } else if (call->operation == MR_SPLIT) {
            if (!put_json_list(split, arena, &out->strings[row]))
                return MR_NEED_ROOM;
        } else if (!get_part(split, (int64_t)c->numbers[row], &out->strings[row])) {
            mr_nulls_add(out, row, rows);
            if (call->second)
                continue;
            /* The index is out of bounds: build the whole list for the error message. */
            call->fault = (mr_list_fault){MR_NO_ELEMENT, {0, 0}, (int64_t)c->numbers[row]};
            return put_json_list(split, arena, &call->fault.text) ? MR_CORRUPT : MR_NEED_ROOM;
        }
    }
    mr_nulls_zero_values(out, rows);
    return MR_OK;
}
