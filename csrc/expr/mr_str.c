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

/* ---- substrings ------------------------------------------------------------------------------ */

/* Returns the size in bytes of the first `count` characters, or of the whole text if it is shorter. */
INLINE size_t prefix_bytes(mr_string text, uint64_t count)
{
    return count >= text.size ? text.size : mr_characters_find(text, &count, 0);
}

/* Returns the size in bytes of the last `count` characters, or of the whole text if it is shorter. `count` must be at
 * least 1. */
INLINE size_t suffix_bytes(mr_string text, uint64_t count)
{
    size_t bytes_after_lead = count-- >= text.size ? text.size : mr_characters_find(text, &count, 1);
    return bytes_after_lead + (bytes_after_lead < text.size);
}

INLINE mr_string byte_range(mr_string text, size_t start, size_t end)
{
    return (mr_string){start ? text.at + start : text.at, end - start};
}

/* Returns the first `count` characters, or all but the last -count if it is negative. */
INLINE mr_string head(mr_string text, int64_t count)
{
    uint64_t unsigned_count = (uint64_t)count;
    return byte_range(
        text, 0, count >= 0 ? prefix_bytes(text, unsigned_count) : text.size - suffix_bytes(text, 0 - unsigned_count));
}

/* Returns the last `count` characters, or all but the first -count if it is negative. */
INLINE mr_string tail(mr_string text, int64_t count)
{
    uint64_t unsigned_count = (uint64_t)count;
    size_t start = text.size;
    if (count > 0)
        start -= suffix_bytes(text, unsigned_count);
    else if (count)
        start = prefix_bytes(text, 0 - unsigned_count);
    return byte_range(text, start, text.size);
}

/* Returns `length` characters starting at `offset`, which counts from the end if negative. Positions before the start
 * of the text count toward the length. */
INLINE mr_string slice(mr_string text, int64_t offset, int64_t length)
{
    uint64_t unsigned_offset = (uint64_t)offset;
    size_t start =
        offset < 0 ? text.size - suffix_bytes(text, 0 - unsigned_offset) : prefix_bytes(text, unsigned_offset);
    uint64_t overhang = offset < 0 && !start ? 0 - unsigned_offset - mr_characters_count(text) : 0;
    text = byte_range(text, start, text.size);
    return byte_range(text, 0,
                      length > 0 && (uint64_t)length > overhang ? prefix_bytes(text, (uint64_t)length - overhang) : 0);
}

/* Returns whether a character is one of the characters to strip. The caller has checked one of its bytes, which is
 * enough for ASCII. A substring search is exact, because a UTF-8 character cannot match inside other characters. */
INLINE int is_in_strip_set(const mr_str_options *options, const uint8_t *character, size_t size)
{
    return size == 1 || memmem(options->text.at, options->text.size, character, size);
}

/* Removes the characters of options->text from the start, the end or both ends, depending on the operation. */
INLINE mr_string strip(const mr_str_options *options, mr_string text)
{
    size_t start = 0, end = text.size, size;
    while (options->operation != MR_STR_STRIP_END && start < end && options->has_byte[text.at[start]]) {
        for (size = 1; start + size < end && mr_is_continuation_byte(text.at[start + size]);)
            size++;
        if (!is_in_strip_set(options, text.at + start, size))
            break;
        start += size;
    }
    while (options->operation != MR_STR_STRIP_START && start < end && options->has_byte[text.at[end - 1]]) {
        for (size = 1; size < end - start && mr_is_continuation_byte(text.at[end - size]);)
            size++;
        if (!is_in_strip_set(options, text.at + end - size, size))
            break;
        end -= size;
    }
    return byte_range(text, start, end);
}

/* Returns affix.size if the text starts with `affix` (or ends with it, if `is_suffix`), and otherwise 0. */
INLINE size_t affix_size(mr_string text, mr_string affix, int is_suffix)
{
    if (!affix.size || text.size < affix.size)
        return 0;
    return mr_bytes_same(text.at + (is_suffix ? text.size - affix.size : 0), affix.at, affix.size) ? affix.size : 0;
}

/* Runs an operation whose results are substrings of the inputs `x`, without copying. */
static void compute_substrings(const mr_str_options *options, mr_string *restrict to, const mr_string *x,
                               const mr_column *b, const mr_column *c, size_t rows)
{
    const int64_t *b_values = (const int64_t *)b->numbers, *c_values = (const int64_t *)c->numbers;
    const mr_string *y = b->strings;
    switch (options->operation) {
    case MR_STR_STRIP_PREFIX:
        ROWS
            to[i] = byte_range(x[i], affix_size(x[i], y[i], 0), x[i].size);
        break;
    case MR_STR_STRIP_SUFFIX:
        ROWS
            to[i] = byte_range(x[i], 0, x[i].size - affix_size(x[i], y[i], 1));
        break;
    case MR_STR_SLICE:
        ROWS
            to[i] = slice(x[i], b_values[i], c_values[i]);
        break;
    case MR_STR_HEAD:
        ROWS
            to[i] = head(x[i], b_values[i]);
        break;
    case MR_STR_TAIL:
        ROWS
            to[i] = tail(x[i], b_values[i]);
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

/* Writes a text padded to options->number characters. MR_STR_ZFILL pads after a leading sign. Returns the end of the
 * output. */
INLINE uint8_t *pad(const mr_str_options *options, uint8_t *to, mr_string text)
{
    size_t length = mr_characters_count(text), pad_count = length < options->number ? options->number - length : 0;
    int has_sign = options->operation == MR_STR_ZFILL && text.size && (*text.at == '-' || *text.at == '+');
    size_t pad_offset = options->operation == MR_STR_PAD_END ? text.size : (size_t)has_sign;
    to = append(to, byte_range(text, 0, pad_offset));
    if (options->text.size == 1) {
        memset(to, *options->text.at, pad_count);
        to += pad_count;
    } else {
        while (pad_count--)
            to = append(to, options->text);
    }
    return append(to, byte_range(text, pad_offset, text.size));
}

/* Returns an upper bound on the bytes that an operation writes for a batch. */
static size_t output_bound(const mr_str_options *options, const mr_column *a, const mr_column *b, size_t rows)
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

/* Runs a case change, reversal, padding or concatenation, and writes the results to the arena. Returns MR_NEED_ROOM if
 * they might not fit. */
static mr_status compute_new_strings(const mr_str_options *options, mr_column *out, const mr_column *a,
                                     const mr_column *b, size_t rows, mr_arena *arena)
{
    size_t needed = output_bound(options, a, b, rows);
    if (arena->room - arena->used <= needed) {
        arena->used += needed + 1;
        return MR_NEED_ROOM;
    }
    const mr_string *x = a->strings, *y = b->strings, separator = options->text;
    const mr_str_operation operation = options->operation;
    mr_string *restrict results = out->strings;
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
        results[i] = (mr_string){start, (size_t)(to - start)};
    }
    arena->used = (size_t)(to - arena->at);
    return MR_OK;
}

/* ---- numbers --------------------------------------------------------------------------------- */

/* Parses an optionally signed integer in `base` into *result. Returns 0 if the text is invalid or overflows int64. */
INLINE int to_integer(mr_string text, uint64_t base, uint64_t *result)
{
    uint64_t magnitude = 0, is_negative = text.size && *text.at == '-';
    size_t offset = is_negative || (text.size && *text.at == '+');
    if (offset == text.size)
        return 0;
    /* Parse eight digits at a time, because a loop over the digits would be mispredicted. */
    if (base == 10 && text.size >= 8 && text.size - offset <= 16) {
        size_t count = text.size - offset, high_count = count > 8 ? count - 8 : 0;
        uint64_t low = mr_number_load(text.at + text.size - 8) & UINT64_MAX << (count < 8 ? 8 : 0);
        uint64_t high = high_count ? mr_number_load(text.at + offset) << 8 * (8 - high_count) : 0;
        if (!mr_number_is_digits(low) || !mr_number_is_digits(high))
            return 0;
        magnitude = mr_number_join(high) * 100000000 + mr_number_join(low);
        offset = text.size;
    }
    for (; offset < text.size; offset++) {
        uint8_t digit = text.at[offset] - '0', letter = (text.at[offset] | 0x20) - 'a';
        uint64_t value = digit < 10 ? digit : letter + 10u;
        if (value >= base || __builtin_mul_overflow(magnitude, base, &magnitude) ||
            __builtin_add_overflow(magnitude, value, &magnitude))
            return 0;
    }
    *result = is_negative ? 0 - magnitude : magnitude;
    return magnitude <= INT64_MAX + is_negative;
}

/* Returns whether the text contains any of the patterns in the Aho-Corasick automaton. */
INLINE int contains_any(const mr_str_options *options, mr_string text)
{
    size_t state = options->number;
    for (size_t i = 0; i < text.size && state; i++)
        state = options->moves[state + options->byte_class[text.at[i]]];
    return !state;
}

/* Runs one `str.*` operation. Null rows are computed on their placeholder values (empty strings and zeros), and reset
 * afterwards. */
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
        if (compute_new_strings(options, out, a, b, rows, arena))
            return MR_NEED_ROOM;
    } else if (options->operation < MR_STR_LEN_BYTES) {
        compute_substrings(options, out->strings, a->strings, b, c, rows);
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
    mr_nulls_zero_values(out, rows);
    return MR_OK;
}
