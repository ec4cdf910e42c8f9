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

#define VALUE_MAX (MR_FLOAT64_CHARS > MR_VALUE_CHARS ? MR_FLOAT64_CHARS : MR_VALUE_CHARS)

/* ---- text ------------------------------------------------------------------------------------ */

/* Returns the offset of the next delimiter from `at` on, or the size of the text. */
static size_t find(mr_string text, size_t at, mr_string delimiter)
{
    const uint8_t *found = 0;
    if (delimiter.size && at < text.size)
        found = memmem(text.at + at, text.size - at, delimiter.at, delimiter.size);
    return found ? (size_t)(found - text.at) : text.size;
}

static int64_t count_parts(mr_string text, mr_string delimiter)
{
    int64_t parts = 1;
    for (size_t at = find(text, 0, delimiter); at < text.size; at = find(text, at + delimiter.size, delimiter))
        parts++;
    return parts;
}

static mr_string split_part(mr_string text, mr_string delimiter, int64_t number)
{
    size_t start = 0, end = find(text, 0, delimiter);
    if (number < 0) /* the first loop cannot know which part is the last but one */
        number += count_parts(text, delimiter) + 1;
    for (; number > 1 && end < text.size; number--) {
        start = end + delimiter.size;
        end = find(text, start, delimiter);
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

/* Returns the memory behind the used one, or 0 if that has no more than `size` bytes left. */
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

static mr_status replace(mr_string *out, mr_string text, mr_string old, mr_string new, mr_arena *arena)
{
    size_t at = find(text, 0, old), found = (size_t)count_parts(text, old) - 1;
    *out = text;
    if (!found)
        return MR_OK;
    uint8_t *to = reserve(arena, text.size - found * old.size + found * new.size);
    if (!to)
        return MR_NEED_ROOM;
    out->at = to;
    for (size_t start = 0;; at = find(text, start, old)) {
        memcpy(to, text.at + start, at - start);
        to += at - start;
        if (at == text.size)
            break;
        if (new.size)
            memcpy(to, new.at, new.size);
        to += new.size;
        start = at + old.size;
    }
    out->size = (size_t)(to - out->at);
    arena->used += out->size;
    return MR_OK;
}

static double real(const mr_column *column, size_t row)
{
    double value;
    memcpy(&value, &column->numbers[row], sizeof value);
    return value;
}

/* Returns the text that bytes are, or the bytes of a text. What is no text is null. */
static mr_string same_bytes(mr_column *out, mr_string bytes, size_t row, size_t rows)
{
    if (out->type == MR_TYPE_BINARY || mr_utf8_valid(bytes.at, bytes.size) == bytes.size)
        return bytes;
    mr_nulls_add(out, row, rows);
    return (mr_string){0, 0};
}

static mr_status to_text(mr_string *out, const mr_column *a, size_t row, mr_arena *arena)
{
    uint8_t *to = reserve(arena, VALUE_MAX);
    if (!to)
        return MR_NEED_ROOM;
    int64_t value = (int64_t)a->numbers[row];
    out->at = to;
    out->size = a->type == MR_TYPE_FLOAT ? mr_float64_format(real(a, row), to)
                : a->type == MR_TYPE_INT ? mr_int64_format(value, to)
                                         : mr_value_format(a->type, value, to);
    arena->used += out->size;
    return MR_OK;
}

static mr_status convert_text(mr_conversion operation, mr_column *out, const mr_column *a, const mr_column *b,
                              const mr_column *c, size_t rows, mr_arena *arena)
{
    mr_status status = MR_OK;
    for (size_t i = 0; i < rows && !status; i++) {
        mr_string *made = &out->strings[i];
        *made = (mr_string){0, 0};
        if (mr_is_null(out, i))
            continue;
        switch (operation) {
        case MR_SPLIT_PART:
            *made = split_part(a->strings[i], b->strings[i], (int64_t)c->numbers[i]);
            break;
        case MR_STRIP:
            *made = strip(a->strings[i]);
            break;
        case MR_REPLACE:
            status = replace(made, a->strings[i], b->strings[i], c->strings[i], arena);
            break;
        case MR_TO_TEXT:
            if (mr_type_is_text(a->type))
                *made = same_bytes(out, a->strings[i], i, rows);
            else
                status = to_text(made, a, i, arena);
            break;
        default:
            status = change_case(made, a->strings[i], operation == MR_UPPER, arena);
        }
    }
    return status;
}

/* ---- numbers --------------------------------------------------------------------------------- */

/* MR_CORRUPT: the value is no number. */
static mr_status to_int(const mr_column *a, size_t row, int64_t *made)
{
    if (a->type == MR_TYPE_STRING)
        return mr_int64_parse(a->strings[row].at, a->strings[row].size, made);
    *made = (int64_t)a->numbers[row];
    if (mr_type_is_decimal(a->type))
        *made /= (int64_t)mr_decimal_unit(a->type);
    if (a->type != MR_TYPE_FLOAT)
        return MR_OK;
    double value = real(a, row);
    if (!(value >= -0x1p63 && value < 0x1p63))
        return isnan(value) ? MR_CORRUPT : MR_OVERFLOW;
    *made = (int64_t)value;
    return MR_OK;
}

static void read_float(mr_column *out, mr_string text, size_t row, size_t rows)
{
    double value = 0;
    if (mr_float64_parse(text.at, text.size, &value) == MR_CORRUPT) /* one that is too large is an infinity */
        mr_nulls_add(out, row, rows);
    memcpy(&out->numbers[row], &value, sizeof value);
}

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
        int64_t made = 0;
        if (mr_is_null(out, i))
            continue;
        if (operation == MR_READ_FLOAT) {
            read_float(out, a->strings[i], i, rows);
            continue;
        }
        if (operation == MR_ROUND && a->type == MR_TYPE_FLOAT) {
            double rounded = mr_round_float(real(a, i), (int64_t)b->numbers[i]);
            memcpy(&made, &rounded, sizeof made);
        } else if (operation == MR_ROUND) {
            status = mr_round_int((int64_t)a->numbers[i], scale, (int64_t)b->numbers[i], &made);
        } else if ((status = to_int(a, i, &made)) == MR_CORRUPT) {
            mr_nulls_add(out, i, rows);
        }
        out->numbers[i] = (uint64_t)made;
    }
    mr_nulls_clear(out, rows);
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
