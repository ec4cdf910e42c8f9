#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem */
#endif
#include "expr/mr_convert.h"

#include <math.h>
#include <string.h>

#include "strings/mr_case.h"
#include "expr/mr_nulls.h"
#include "values/mr_number.h"
#include "expr/mr_round.h"
#include "base/mr_utf8.h"
#include "values/mr_value.h"

#define FORMATTED_BYTES_MAX (MR_FLOAT64_CHARS > MR_VALUE_CHARS ? MR_FLOAT64_CHARS : MR_VALUE_CHARS)

/* ---- text ------------------------------------------------------------------------------------ */

/* Returns the offset of the first delimiter at or after `start`, or text.size if there is none. */
static size_t find_delimiter(mr_string text, size_t start, mr_string delimiter)
{
    const uint8_t *match = 0;
    if (delimiter.size && start < text.size)
        match = memmem(text.at + start, text.size - start, delimiter.at, delimiter.size);
    return match ? (size_t)(match - text.at) : text.size;
}

static int64_t count_parts(mr_string text, mr_string delimiter)
{
    int64_t parts = 1;
    for (size_t offset = find_delimiter(text, 0, delimiter); offset < text.size;
         offset = find_delimiter(text, offset + delimiter.size, delimiter))
        parts++;
    return parts;
}

/* Returns one part of a delimited text, where 1 is the first and -1 the last. Returns an empty string if there is no
 * such part. */
static mr_string split_part(mr_string text, mr_string delimiter, int64_t number)
{
    size_t start = 0, end = find_delimiter(text, 0, delimiter);
    if (number < 0) /* counting from the end needs the number of parts */
        number += count_parts(text, delimiter) + 1;
    for (; number > 1 && end < text.size; number--) {
        start = end + delimiter.size;
        end = find_delimiter(text, start, delimiter);
    }
    return number == 1 ? (mr_string){text.at + start, end - start} : (mr_string){0, 0};
}

static mr_string strip(mr_string text)
{
    size_t start = 0, end = text.size;
    while (start < end && (text.at[start] == ' ' || (text.at[start] >= '\t' && text.at[start] <= '\r')))
        start++;
    while (end > start && (text.at[end - 1] == ' ' || (text.at[end - 1] >= '\t' && text.at[end - 1] <= '\r')))
        end--;
    return (mr_string){text.at + start, end - start};
}

/* Returns the start of the arena's free space if more than `size` bytes are free, without consuming them. Otherwise
 * sets arena->used to the capacity needed, and returns NULL. */
static uint8_t *reserve(mr_arena *arena, size_t size)
{
    if (arena->room - arena->used > size)
        return arena->at + arena->used;
    arena->used += size + 1;
    return 0;
}

static mr_status change_case(mr_string *out, mr_string text, int is_upper, mr_arena *arena)
{
    uint8_t *to = reserve(arena, MR_CASE_ROOM(text.size));
    if (!to)
        return MR_NEED_ROOM;
    *out = (mr_string){to, mr_case_change(to, text.at, text.size, is_upper)};
    arena->used += out->size;
    return MR_OK;
}

/* Replaces every occurrence of `old` with `new`. If there is none, *out points to the input. */
static mr_status replace(mr_string *out, mr_string text, mr_string old, mr_string new, mr_arena *arena)
{
    size_t match = find_delimiter(text, 0, old), match_count = (size_t)count_parts(text, old) - 1;
    *out = text;
    if (!match_count)
        return MR_OK;
    uint8_t *to = reserve(arena, text.size - match_count * old.size + match_count * new.size);
    if (!to)
        return MR_NEED_ROOM;
    out->at = to;
    for (size_t start = 0;; match = find_delimiter(text, start, old)) {
        memcpy(to, text.at + start, match - start);
        to += match - start;
        if (match == text.size)
            break;
        if (new.size)
            memcpy(to, new.at, new.size);
        to += new.size;
        start = match + old.size;
    }
    out->size = (size_t)(to - out->at);
    arena->used += out->size;
    return MR_OK;
}

static double float_at(const mr_column *column, size_t row)
{
    double value;
    memcpy(&value, &column->numbers[row], sizeof value);
    return value;
}

/* Casts between text and binary without copying. Marks the row null if the target is text and the bytes are not valid
 * UTF-8. */
static mr_string cast_bytes(mr_column *out, mr_string bytes, size_t row, size_t rows)
{
    if (out->type == MR_TYPE_BINARY || mr_utf8_valid(bytes.at, bytes.size) == bytes.size)
        return bytes;
    mr_nulls_add(out, row, rows);
    return (mr_string){0, 0};
}

/* Formats one non-string value as text in the arena. */
static mr_status to_text(mr_string *out, const mr_column *a, size_t row, mr_arena *arena)
{
    uint8_t *to = reserve(arena, FORMATTED_BYTES_MAX);
    if (!to)
        return MR_NEED_ROOM;
    int64_t value = (int64_t)a->numbers[row];
    out->at = to;
    if (a->type == MR_TYPE_FLOAT)
        out->size = mr_float64_format(float_at(a, row), to);
    else if (a->type == MR_TYPE_INT)
        out->size = mr_int64_format(value, to);
    else
        out->size = mr_value_format(a->type, value, to);
    arena->used += out->size;
    return MR_OK;
}

enum { DATE_CHARS = 10, KEY_END_CHARS = sizeof MR_KEY_END - 1 };

/* Returns whether text has the shape of 2026-01-31, so that it sorts correctly as it is. */
static int is_padded_date(mr_string text)
{
    if (text.size != DATE_CHARS || text.at[4] != '-' || text.at[7] != '-')
        return 0;
    /* In all other spellings of a time of this size, such as 2026-W5-6, one of these is not a digit. */
    return (unsigned)(text.at[0] - '0') < 10 && (unsigned)(text.at[5] - '0') < 10 &&
           (unsigned)(text.at[6] - '0') < 10 && (unsigned)(text.at[8] - '0') < 10 && (unsigned)(text.at[9] - '0') < 10;
}

/* Returns the offset of MR_KEY_END after a key, which is at least as long as a date, or text.size if there is none. */
static size_t find_key_end(mr_string text)
{
    return find_delimiter(text, DATE_CHARS, (mr_string){(const uint8_t *)MR_KEY_END, KEY_END_CHARS});
}

/* Prefixes a time with its ISO 8601 form, without the time of day at midnight, unless it sorts correctly as it is.
 * Other text that seems to have a key is prefixed with that part of itself, so that drop_time_key() restores it. */
static mr_status add_time_key(mr_string *out, mr_string text, mr_arena *arena)
{
    int64_t us = 0;
    *out = text;
    if (is_padded_date(text))
        return MR_OK;
    size_t key_size = find_key_end(text);
    int seems_keyed = key_size < text.size;
    if (!seems_keyed && mr_value_parse(MR_TYPE_TIMESTAMP, text, &us) != MR_OK)
        return MR_OK;
    uint8_t *to = reserve(arena, (seems_keyed ? key_size : MR_TIMESTAMP_CHARS) + KEY_END_CHARS + text.size);
    if (!to)
        return MR_NEED_ROOM;
    if (seems_keyed)
        memcpy(to, text.at, key_size);
    else
        key_size = us % MR_DAY_US ? mr_timestamp_format(us, to) : mr_date_format(us / MR_DAY_US, to);
    memcpy(to + key_size, MR_KEY_END, KEY_END_CHARS);
    memcpy(to + key_size + KEY_END_CHARS, text.at, text.size);
    *out = (mr_string){to, key_size + KEY_END_CHARS + text.size};
    arena->used += out->size;
    return MR_OK;
}

/* Returns text without the prefix that add_time_key() has given it, if any. */
static mr_string drop_time_key(mr_string text)
{
    size_t end = text.size > DATE_CHARS ? find_key_end(text) : text.size;
    return end == text.size ? text : (mr_string){text.at + end + KEY_END_CHARS, text.size - end - KEY_END_CHARS};
}

/* Writes a float as 16 hexadecimal digits that sort as the floats do, with NaN last. */
static mr_status sort_text_of_float(mr_string *out, double value, mr_arena *arena)
{
    enum { DIGITS = 16 };
    uint8_t *to = reserve(arena, DIGITS);
    if (!to)
        return MR_NEED_ROOM;
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    bits = isnan(value) ? UINT64_MAX : value < 0 ? ~bits : bits | UINT64_C(1) << 63;
    for (int i = DIGITS; i-- > 0; bits >>= 4)
        to[i] = (uint8_t)"0123456789abcdef"[bits & 15];
    *out = (mr_string){to, DIGITS};
    arena->used += DIGITS;
    return MR_OK;
}

/* Runs a conversion with a string result on all non-null rows. */
static mr_status convert_text(mr_conversion operation, mr_column *out, const mr_column *a, const mr_column *b,
                              const mr_column *c, size_t rows, mr_arena *arena)
{
    mr_status status = MR_OK;
    for (size_t i = 0; i < rows && !status; i++) {
        mr_string *result = &out->strings[i];
        *result = (mr_string){0, 0};
        if (mr_is_null(out, i))
            continue;
        switch (operation) {
        case MR_SPLIT_PART:
            *result = split_part(a->strings[i], b->strings[i], (int64_t)c->numbers[i]);
            break;
        case MR_STRIP:
            *result = strip(a->strings[i]);
            break;
        case MR_REPLACE:
            status = replace(result, a->strings[i], b->strings[i], c->strings[i], arena);
            break;
        case MR_TO_TEXT:
            if (mr_type_is_text(a->type))
                *result = cast_bytes(out, a->strings[i], i, rows);
            else
                status = to_text(result, a, i, arena);
            break;
        case MR_SORT_TEXT:
            status = sort_text_of_float(result, float_at(a, i), arena);
            break;
        case MR_ADD_KEY:
            status = add_time_key(result, a->strings[i], arena);
            break;
        case MR_DROP_KEY:
            *result = drop_time_key(a->strings[i]);
            break;
        default:
            status = change_case(result, a->strings[i], operation == MR_UPPER, arena);
        }
    }
    return status;
}

/* ---- numbers --------------------------------------------------------------------------------- */

/* Converts one value to an int, truncating any fraction. Returns MR_CORRUPT for NaN or invalid text, and MR_OVERFLOW if
 * it is out of range. */
static mr_status to_int(const mr_column *a, size_t row, int64_t *result)
{
    if (a->type == MR_TYPE_STRING)
        return mr_int64_parse(a->strings[row].at, a->strings[row].size, result);
    *result = (int64_t)a->numbers[row];
    if (mr_type_is_decimal(a->type))
        *result /= (int64_t)mr_decimal_unit(a->type);
    if (a->type != MR_TYPE_FLOAT)
        return MR_OK;
    double value = float_at(a, row);
    if (!(value >= -0x1p63 && value < 0x1p63))
        return isnan(value) ? MR_CORRUPT : MR_OVERFLOW;
    *result = (int64_t)value;
    return MR_OK;
}

/* Parses text as a float into one row of `out`. Invalid text gives null. */
static void read_float(mr_column *out, mr_string text, size_t row, size_t rows)
{
    double value = 0;
    if (mr_float64_parse(text.at, text.size, &value) == MR_CORRUPT) /* overflow gives infinity, not null */
        mr_nulls_add(out, row, rows);
    memcpy(&out->numbers[row], &value, sizeof value);
}

/* Runs a conversion with a numeric result on all non-null rows. Invalid input gives null. Returns MR_OVERFLOW if a
 * result is out of range. */
static mr_status convert_number(mr_conversion operation, mr_column *out, const mr_column *a, const mr_column *b,
                                size_t rows)
{
    unsigned scale = mr_type_is_decimal(a->type) ? mr_type_scale(a->type) : 0;
    mr_status status = MR_OK;
    if (operation == MR_TO_INT && a->type == MR_TYPE_BOOL) {
        memcpy(out->numbers, a->numbers, rows * sizeof *a->numbers);
        return MR_OK;
    }
    for (size_t i = 0; i < rows && status != MR_OVERFLOW; i++) {
        int64_t result = 0;
        if (mr_is_null(out, i))
            continue;
        if (operation == MR_READ_FLOAT) {
            read_float(out, a->strings[i], i, rows);
            continue;
        }
        if (operation == MR_ROUND && a->type == MR_TYPE_FLOAT) {
            double rounded = mr_round_float(float_at(a, i), (int64_t)b->numbers[i]);
            memcpy(&result, &rounded, sizeof result);
        } else if (operation == MR_ROUND) {
            status = mr_round_int((int64_t)a->numbers[i], scale, (int64_t)b->numbers[i], &result);
        } else if ((status = to_int(a, i, &result)) == MR_CORRUPT) {
            mr_nulls_add(out, i, rows);
        }
        out->numbers[i] = (uint64_t)result;
    }
    mr_nulls_zero_values(out, rows);
    return status == MR_OVERFLOW ? status : MR_OK;
}

mr_status mr_convert(mr_conversion operation, mr_column *out, const mr_column *a, const mr_column *b,
                     const mr_column *c, size_t rows, mr_arena *arena)
{
    mr_nulls_join(out, a, b, rows);
    for (size_t i = 0; c->nulls && i < rows; i++)
        if (c->null[i])
            mr_nulls_add(out, i, rows);
    return operation < MR_TO_INT ? convert_text(operation, out, a, b, c, rows, arena)
                                 : convert_number(operation, out, a, b, rows);
}
