#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem */
#endif
#include "expr/mr_str.h"

#include "strings/mr_characters.h"
#include "strings/mr_letters.h"
#include "expr/mr_nulls.h"
#include "values/mr_number.h"

#define INLINE static inline __attribute__((always_inline))
#define ROWS for (size_t i = 0; i < rows; i++)

/* ---- parts of a text ------------------------------------------------------------------------- */

/* Returns the size of the first `count` characters of a text, or of all that it has. */
INLINE size_t first_size(mr_string text, uint64_t count)
{
    return count >= text.size ? text.size : mr_characters_find(text, &count, 0);
}

/* Does the same for the last ones, of which there is at least one. */
INLINE size_t last_size(mr_string text, uint64_t count)
{
    size_t behind = count-- >= text.size ? text.size : mr_characters_find(text, &count, 1);
    return behind + (behind < text.size);
}

INLINE mr_string part(mr_string text, size_t start, size_t end)
{
    return (mr_string){start ? text.at + start : text.at, end - start};
}

INLINE mr_string head(mr_string text, int64_t count)
{
    uint64_t size = (uint64_t)count;
    return part(text, 0, count >= 0 ? first_size(text, size) : text.size - last_size(text, 0 - size));
}

INLINE mr_string tail(mr_string text, int64_t count)
{
    uint64_t size = (uint64_t)count;
    size_t start = count > 0 ? text.size - last_size(text, size) : count ? first_size(text, 0 - size) : text.size;
    return part(text, start, text.size);
}

/* The part of a slice that lies before the text counts toward its length. */
INLINE mr_string slice(mr_string text, int64_t offset, int64_t length)
{
    uint64_t size = (uint64_t)offset;
    size_t start = offset < 0 ? text.size - last_size(text, 0 - size) : first_size(text, size);
    uint64_t before = offset < 0 && !start ? 0 - size - mr_characters_count(text) : 0;
    text = part(text, start, text.size);
    return part(text, 0, length > 0 && (uint64_t)length > before ? first_size(text, (uint64_t)length - before) : 0);
}

/* In UTF-8, the bytes of a character occur only as that character. */
INLINE int is_stripped(const mr_str_options *options, const uint8_t *at, size_t size)
{
    return size == 1 || memmem(options->text.at, options->text.size, at, size);
}

INLINE mr_string strip(const mr_str_options *options, mr_string text)
{
    size_t start = 0, end = text.size, size;
    while (options->operation != MR_STR_STRIP_END && start < end && options->has_byte[text.at[start]]) {
        for (size = 1; start + size < end && mr_continues(text.at[start + size]);)
            size++;
        if (!is_stripped(options, text.at + start, size))
            break;
        start += size;
    }
    while (options->operation != MR_STR_STRIP_START && start < end && options->has_byte[text.at[end - 1]]) {
        for (size = 1; size < end - start && mr_continues(text.at[end - size]);)
            size++;
        if (!is_stripped(options, text.at + end - size, size))
            break;
        end -= size;
    }
    return part(text, start, end);
}

/* Returns the size of the affix if the text has it, or 0. */
INLINE size_t affix_size(mr_string text, mr_string affix, int is_suffix)
{
    if (!affix.size || text.size < affix.size)
        return 0;
    return mr_bytes_same(text.at + (is_suffix ? text.size - affix.size : 0), affix.at, affix.size) ? affix.size : 0;
}

static void take_parts(const mr_str_options *options, mr_string *restrict to, const mr_string *x, const mr_column *b,
                       const mr_column *c, size_t rows)
{
    const int64_t *first = (const int64_t *)b->numbers, *second = (const int64_t *)c->numbers;
    const mr_string *y = b->strings;
    switch (options->operation) {
    case MR_STR_STRIP_PREFIX:
        ROWS
            to[i] = part(x[i], affix_size(x[i], y[i], 0), x[i].size);
        break;
    case MR_STR_STRIP_SUFFIX:
        ROWS
            to[i] = part(x[i], 0, x[i].size - affix_size(x[i], y[i], 1));
        break;
    case MR_STR_SLICE:
        ROWS
            to[i] = slice(x[i], first[i], second[i]);
        break;
    case MR_STR_HEAD:
        ROWS
            to[i] = head(x[i], first[i]);
        break;
    case MR_STR_TAIL:
        ROWS
            to[i] = tail(x[i], first[i]);
        break;
    default:
        ROWS
            to[i] = strip(options, x[i]);
    }
}

/* ---- new text -------------------------------------------------------------------------------- */

INLINE uint8_t *append(uint8_t *to, mr_string text)
{
    mr_bytes_copy(to, text.at, text.size);
    return to + text.size;
}

INLINE uint8_t *pad(const mr_str_options *options, uint8_t *to, mr_string text)
{
    size_t length = mr_characters_count(text), count = length < options->number ? options->number - length : 0;
    int has_sign = options->operation == MR_STR_ZFILL && text.size && (*text.at == '-' || *text.at == '+');
    size_t before = options->operation == MR_STR_PAD_END ? text.size : (size_t)has_sign;
    to = append(to, part(text, 0, before));
    if (options->text.size == 1) {
        memset(to, *options->text.at, count);
        to += count;
    } else {
        while (count--)
            to = append(to, options->text);
    }
    return append(to, part(text, before, text.size));
}

/* Returns the most bytes that an operation writes for a batch. */
static size_t room_for(const mr_str_options *options, const mr_column *a, const mr_column *b, size_t rows)
{
    size_t size = 0;
    ROWS
        size += a->strings[i].size;
    if (options->operation <= MR_STR_TITLE)
        return MR_LETTERS_ROOM(size);
    if (options->operation < MR_STR_JOIN)
        return size + rows * options->number * options->text.size;
    ROWS
        size += b->strings[i].size;
    return size + rows * options->text.size;
}

static mr_status write_texts(const mr_str_options *options, mr_column *out, const mr_column *a, const mr_column *b,
                             size_t rows, mr_arena *arena)
{
    size_t room = room_for(options, a, b, rows);
    if (arena->room - arena->used <= room) {
        arena->used += room + 1;
        return MR_NEED_ROOM;
    }
    const mr_string *x = a->strings, *y = b->strings, separator = options->text;
    const mr_str_operation operation = options->operation;
    mr_string *restrict made = out->strings;
    uint8_t *to = arena->at + arena->used;
    ROWS {
        uint8_t *start = to;
        if (operation <= MR_STR_TITLE) {
            to += mr_letters_change(to, x[i], (mr_letter_case)operation);
        } else if (operation == MR_STR_REVERSE) {
            mr_letters_reverse(to, x[i]);
            to += x[i].size;
        } else if (operation < MR_STR_JOIN) {
            to = pad(options, to, x[i]);
        } else {
            to = append(to, x[i]);
            if (separator.size && !mr_is_null(a, i) && !mr_is_null(b, i))
                to = append(to, separator);
            to = append(to, y[i]);
        }
        made[i] = (mr_string){start, (size_t)(to - start)};
    }
    arena->used = (size_t)(to - arena->at);
    return MR_OK;
}

/* ---- numbers --------------------------------------------------------------------------------- */

/* Returns whether a text is digits, with or without a sign, whose number fits. */
INLINE int to_integer(mr_string text, uint64_t base, uint64_t *made)
{
    uint64_t size = 0, is_negative = text.size && *text.at == '-';
    size_t at = is_negative || (text.size && *text.at == '+');
    if (at == text.size)
        return 0;
    if (base == 10 && text.size >= 8 && text.size - at <= 16) { /* a loop over the digits would be mispredicted */
        size_t count = text.size - at, high_count = count > 8 ? count - 8 : 0;
        uint64_t low = mr_number_load(text.at + text.size - 8) & UINT64_MAX << (count < 8 ? 8 : 0);
        uint64_t high = high_count ? mr_number_load(text.at + at) << 8 * (8 - high_count) : 0;
        if (!mr_number_is_digits(low) || !mr_number_is_digits(high))
            return 0;
        size = mr_number_join(high) * 100000000 + mr_number_join(low);
        at = text.size;
    }
    for (; at < text.size; at++) {
        uint8_t digit = text.at[at] - '0', letter = (text.at[at] | 0x20) - 'a';
        uint64_t value = digit < 10 ? digit : letter + 10u;
        if (value >= base || __builtin_mul_overflow(size, base, &size) || __builtin_add_overflow(size, value, &size))
            return 0;
    }
    *made = is_negative ? 0 - size : size;
    return size <= INT64_MAX + is_negative;
}

INLINE int contains_any(const mr_str_options *options, mr_string text)
{
    size_t state = options->number;
    for (size_t at = 0; at < text.size && state; at++)
        state = options->moves[state + options->byte_class[text.at[at]]];
    return !state;
}

/* Nulls are computed like the empty strings and zeros that they hold, and then cleared. */
mr_status mr_str(const mr_str_options *options, mr_column *out, const mr_column *a, const mr_column *b,
                 const mr_column *c, size_t rows, mr_arena *arena)
{
    mr_nulls_join(out, a, b, rows);
    for (size_t i = 0; c != a && c->nulls && i < rows; i++)
        if (c->null[i])
            mr_nulls_add(out, i, rows);
    if (options->operation == MR_STR_JOIN_PRESENT) {
        out->nulls = 0;
        if (a->nulls && b->nulls)
            ROWS
                out->nulls += out->null[i] = a->null[i] & b->null[i];
    }
    if (options->operation < MR_STR_STRIP) {
        if (write_texts(options, out, a, b, rows, arena))
            return MR_NEED_ROOM;
    } else if (options->operation < MR_STR_LEN_BYTES) {
        take_parts(options, out->strings, a->strings, b, c, rows);
    } else if (options->operation == MR_STR_LEN_BYTES) {
        ROWS
            out->numbers[i] = a->strings[i].size;
    } else if (options->operation == MR_STR_CONTAINS_ANY) {
        ROWS
            out->numbers[i] = (uint64_t)contains_any(options, a->strings[i]);
    } else {
        ROWS {
            if (!to_integer(a->strings[i], options->number, &out->numbers[i]))
                mr_nulls_add(out, i, rows);
        }
    }
    mr_nulls_clear(out, rows);
    return MR_OK;
}
