#include "mr_compute.h"

#include <math.h>
#include <string.h>

#include "mr_decimal.h"
#include "mr_missing.h"
#include "mr_nulls.h"
#include "mr_number.h"
#include "mr_time.h"

/* ---- ints ---------------------------------------------------------------------------------- */

static inline int64_t whole(const mr_column *column, size_t row) { return (int64_t)column->numbers[row]; }

/* Divides so that the quotient is rounded down. Returns whether it fits. */
static int divide_down(int64_t a, int64_t b, int64_t *quotient, int64_t *rest)
{
    if (b == -1) { /* the smallest int has no opposite, and its division would be a fault of the machine */
        *rest = 0;
        return !__builtin_sub_overflow((int64_t)0, a, quotient);
    }
    *quotient = a / b;
    *rest = a % b;
    if (*rest && (*rest < 0) != (b < 0)) {
        *quotient -= 1;
        *rest += b;
    }
    return 1;
}

#define EACH_INT(function)            \
    for (size_t i = 0; i < rows; i++) \
        overflows |= function(whole(a, i), whole(b, i), &to[i])

static mr_status compute_int(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b,
                             size_t rows)
{
    int overflows = 0;
    int64_t *restrict to = (int64_t *)out->numbers;
    mr_nulls_join(out, a, b, rows);
    switch (operation) {
    case MR_ADD_INT: EACH_INT(__builtin_add_overflow); break;
    case MR_MULTIPLY_INT: EACH_INT(__builtin_mul_overflow); break;
    case MR_SUBTRACT_INT: /* the value of a null is 0, and 0 minus the smallest int is too large */
        for (size_t i = 0; out->nulls && i < rows; i++)
            overflows |= __builtin_sub_overflow(whole(a, i), whole(b, i), &to[i]) && !out->null[i];
        if (!out->nulls)
            EACH_INT(__builtin_sub_overflow);
        break;
    case MR_ABSOLUTE_INT:
        for (size_t i = 0; i < rows; i++) {
            to[i] = whole(a, i);
            overflows |= to[i] < 0 && __builtin_sub_overflow((int64_t)0, to[i], &to[i]);
        }
        break;
    default:
        for (size_t i = 0; i < rows; i++) {
            int64_t x = whole(a, i), y = whole(b, i), other;
            to[i] = 0;
            if (!y)
                mr_nulls_add(out, i, rows);
            else if (operation == MR_FLOOR_INT)
                overflows |= !divide_down(x, y, &to[i], &other);
            else
                divide_down(x, y, &other, &to[i]);
        }
    }
    mr_nulls_clear(out, rows);
    for (size_t i = 0; out->type == MR_TYPE_DATE && i < rows; i++)
        overflows |= whole(out, i) < MR_DATE_MIN || whole(out, i) > MR_DATE_MAX;
    return overflows ? MR_OVERFLOW : MR_OK;
}

/* ---- floats -------------------------------------------------------------------------------- */

static inline double real(const mr_column *column, size_t row)
{
    double value;
    memcpy(&value, &column->numbers[row], sizeof value);
    return value;
}

/* Divides so that the remainder has the sign of the divisor, and the quotient is whole. */
static double floor_float(double x, double y, double *rest)
{
    double left = fmod(x, y), quotient = (x - left) / y;
    if (left == 0)
        left = copysign(0, y);
    else if ((y < 0) != (left < 0)) {
        left += y;
        quotient -= 1;
    }
    *rest = left;
    if (quotient == 0)
        return copysign(0, x / y);
    double down = floor(quotient);
    return quotient - down > 0.5 ? down + 1 : down;
}

static void compute_float(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    mr_nulls_join(out, a, b, rows);
    for (size_t i = 0; i < rows; i++) {
        double x = real(a, i), y = real(b, i), made = 0, rest;
        switch (operation) {
        case MR_ADD_FLOAT: made = x + y; break;
        case MR_SUBTRACT_FLOAT: made = x - y; break;
        case MR_MULTIPLY_FLOAT: made = x * y; break;
        case MR_ABSOLUTE_FLOAT: made = fabs(x); break;
        default:
            if (y == 0)
                mr_nulls_add(out, i, rows);
            else if (operation == MR_DIVIDE_FLOAT)
                made = x / y;
            else if (operation == MR_FLOOR_FLOAT)
                made = floor_float(x, y, &rest);
            else
                floor_float(x, y, &made);
        }
        memcpy(&out->numbers[i], &made, sizeof made);
    }
    mr_nulls_clear(out, rows);
}

static void to_float(mr_column *out, const mr_column *a, size_t rows)
{
    mr_nulls_join(out, a, a, rows);
    for (size_t i = 0; i < rows; i++) {
        double made = a->type == MR_TYPE_INT ? (double)whole(a, i)
                                             : mr_decimal_to_float(whole(a, i), mr_type_scale(a->type));
        memcpy(&out->numbers[i], &made, sizeof made);
    }
}

/* Returns the first row whose text is no number, or `rows`. */
static size_t parse(mr_column *out, const mr_column *a, size_t rows)
{
    mr_nulls_join(out, a, a, rows);
    for (size_t i = 0; i < rows; i++) {
        mr_string text = a->strings[i];
        if (a->type == MR_TYPE_JSON && text.size >= 2 && *text.at == '"')
            text = (mr_string){text.at + 1, text.size - 2};
        text = mr_trimmed(text);
        int64_t number = 0;
        double made = 0;
        if (text.size && !(out->type == MR_TYPE_INT ? mr_int64_parse(text.at, text.size, &number)
                                                    : mr_float64_parse(text.at, text.size, &made))) {
            memcpy(&out->numbers[i], out->type == MR_TYPE_INT ? (void *)&number : (void *)&made, sizeof number);
            continue;
        }
        if (!mr_is_missing(text))
            return i;
        mr_nulls_add(out, i, rows);
    }
    mr_nulls_clear(out, rows);
    return rows;
}

/* ---- comparisons ----------------------------------------------------------------------------- */

static int is_less_text(mr_string a, mr_string b)
{
    size_t size = a.size < b.size ? a.size : b.size;
    int order = size ? memcmp(a.at, b.at, size) : 0;
    return order < 0 || (!order && a.size < b.size);
}

static int is_equal_text(mr_string a, mr_string b)
{
    return a.size == b.size && (!a.size || !memcmp(a.at, b.at, a.size));
}

/* A loop of its own for each operation, so that the compiler can make one without branches of it. */
#define EACH(made)                      \
    for (size_t i = 0; i < rows; i++)   \
        to[i] = (uint64_t)(made)

static void compare(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    const uint64_t *x = a->numbers, *y = b->numbers;
    uint64_t *restrict to = out->numbers;
    mr_nulls_join(out, a, b, rows);
    switch (operation) {
    case MR_EQUAL_INT: EACH(x[i] == y[i]); break;
    case MR_LESS_INT: EACH((int64_t)x[i] < (int64_t)y[i]); break;
    case MR_EQUAL_FLOAT: EACH(real(a, i) == real(b, i) || (isnan(real(a, i)) & isnan(real(b, i)))); break;
    case MR_LESS_FLOAT: EACH((real(a, i) < real(b, i)) | ((isnan(real(a, i)) == 0) & isnan(real(b, i)))); break;
    case MR_EQUAL_TEXT: EACH(is_equal_text(a->strings[i], b->strings[i])); break;
    default: EACH(is_less_text(a->strings[i], b->strings[i]));
    }
    mr_nulls_clear(out, rows);
}

/* ---- sets ------------------------------------------------------------------------------------ */

/* A binary search whose steps need no branch, because a processor cannot predict them. */
static inline int has_number(const uint64_t *values, size_t count, uint64_t wanted)
{
    for (; count > 1; count -= count / 2)
        values += values[count / 2] <= wanted ? count / 2 : 0;
    return count && *values == wanted;
}

static int has_text(const mr_string *values, size_t count, mr_string wanted)
{
    size_t low = 0;
    while (low < count) {
        size_t middle = low + (count - low) / 2;
        mr_string found = values[middle];
        int order = (found.size > wanted.size) - (found.size < wanted.size);
        if (!order && (!found.size || !(order = memcmp(found.at, wanted.at, found.size))))
            return 1;
        if (order < 0)
            low = middle + 1;
        else
            count = middle;
    }
    return 0;
}

static void is_in(mr_column *out, const mr_column *a, const mr_column *set, size_t rows)
{
    const uint64_t *x = a->numbers, *values = set->numbers + 1;
    uint64_t *restrict to = out->numbers;
    size_t count = (size_t)set->numbers[0];
    mr_nulls_join(out, a, a, rows);
    if (mr_type_is_text(a->type))
        EACH(has_text(set->strings, count, a->strings[i]));
    else if (a->type == MR_TYPE_FLOAT)
        EACH(has_number(values, count, isnan(real(a, i)) ? MR_SET_NAN : real(a, i) == 0 ? 0 : x[i]));
    else
        EACH(has_number(values, count, x[i]));
    mr_nulls_clear(out, rows);
}

static void repeat(mr_column *out, const mr_column *set, size_t rows)
{
    out->nulls = 0;
    if (mr_type_is_text(out->type)) {
        for (size_t i = 0; i < rows; i++)
            out->strings[i] = set->strings[0];
        return;
    }
    uint64_t *restrict to = out->numbers, value = set->numbers[1];
    EACH(value);
}

/* ---- truth values ---------------------------------------------------------------------------- */

/* AND and OR are the same with true and false exchanged: one value decides alone, and else a null wins. */
static void combine(mr_column *out, const mr_column *a, const mr_column *b, size_t rows, int decides)
{
    const uint64_t *x = a->numbers, *y = b->numbers;
    uint64_t *restrict to = out->numbers;
    out->nulls = 0;
    if (!a->nulls && !b->nulls) {
        if (decides)
            EACH(x[i] | y[i]);
        else
            EACH(x[i] & y[i]);
        return;
    }
    for (size_t i = 0; i < rows; i++) {
        int null_a = mr_is_null(a, i), null_b = mr_is_null(b, i);
        int decided = (!null_a && (int)a->numbers[i] == decides) || (!null_b && (int)b->numbers[i] == decides);
        out->null[i] = !decided && (null_a || null_b);
        out->nulls += out->null[i];
        out->numbers[i] = out->null[i] ? 0 : (uint64_t)(decided ? decides : !decides);
    }
}

/* NOT, and whether a value is null. */
static void invert(mr_operation operation, mr_column *out, const mr_column *a, size_t rows)
{
    const uint64_t *x = a->numbers;
    uint64_t *restrict to = out->numbers;
    out->nulls = 0;
    if (operation == MR_IS_NULL) {
        EACH(mr_is_null(a, i));
        return;
    }
    mr_nulls_join(out, a, a, rows);
    EACH(!x[i]);
    mr_nulls_clear(out, rows);
}

static void choose(mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows)
{
    uint64_t *restrict to = out->numbers;
    out->nulls = 0;
    if (!a->nulls && !b->nulls && !c->nulls && !mr_type_is_text(out->type)) {
        const uint64_t *wanted = a->numbers, *x = b->numbers, *y = c->numbers;
        EACH(wanted[i] ? x[i] : y[i]);
        return;
    }
    for (size_t i = 0; i < rows; i++) {
        const mr_column *from = !mr_is_null(a, i) && a->numbers[i] ? b : c;
        if (mr_type_is_text(out->type))
            out->strings[i] = from->strings[i];
        else
            out->numbers[i] = from->numbers[i];
        out->null[i] = (uint8_t)mr_is_null(from, i);
        out->nulls += out->null[i];
    }
}

/* ---- rows ------------------------------------------------------------------------------------ */

static void keep(mr_computer *computer, const mr_column *wanted)
{
    const uint64_t *numbers = wanted->numbers;
    uint16_t *restrict to = computer->kept;
    size_t kept = 0, rows = computer->rows;
    for (size_t i = 0; i < rows; i++) { /* the value of a null is 0 */
        to[kept] = (uint16_t)i;
        kept += numbers[i] != 0;
    }
    computer->rows = kept;
}

/* Rows only move to the front, so a column may be in its room already. */
static void take(const mr_computer *computer, mr_column *column, const mr_room *room)
{
    const uint16_t *kept = computer->kept;
    size_t rows = computer->rows;
    uint32_t nulls = 0;
    if (mr_type_is_text(column->type)) {
        const mr_string *from = column->strings;
        for (size_t i = 0; i < rows; i++)
            room->strings[i] = from[kept[i]];
    } else {
        const uint64_t *from = column->numbers;
        for (size_t i = 0; i < rows; i++)
            room->numbers[i] = from[kept[i]];
    }
    for (size_t i = 0; column->nulls && i < rows; i++) {
        room->null[i] = column->null[kept[i]];
        nulls += room->null[i];
    }
    *column = (mr_column){column->type, nulls, room->null, room->numbers, room->strings, 0, 0, 0};
}

mr_status mr_compute(mr_computer *computer, const mr_step *steps, size_t count, size_t *failed)
{
    mr_column *column = computer->column;
    for (size_t i = 0; i < count; i++) {
        const mr_step *step = &steps[i];
        mr_column *out = &column[step->out];
        const mr_column *a = &column[step->a], *b = &column[step->b];
        mr_operation operation = (mr_operation)step->operation;
        size_t rows = computer->rows;
        if (step->operation >= MR_CONVERT) {
            mr_status status =
                mr_convert((mr_conversion)step->operation, out, a, b, &column[step->c], rows, &computer->text);
            if (status) {
                *failed = i;
                return status;
            }
        } else if (operation <= MR_ABSOLUTE_INT) {
            if (compute_int(operation, out, a, b, rows)) {
                *failed = i;
                return MR_OVERFLOW;
            }
        } else if (operation <= MR_ABSOLUTE_FLOAT) {
            compute_float(operation, out, a, b, rows);
        } else if (operation == MR_TO_FLOAT) {
            to_float(out, a, rows);
        } else if (operation <= MR_LESS_TEXT) {
            compare(operation, out, a, b, rows);
        } else if (operation == MR_AND || operation == MR_OR) {
            combine(out, a, b, rows, operation == MR_OR);
        } else if (operation == MR_NOT || operation == MR_IS_NULL) {
            invert(operation, out, a, rows);
        } else if (operation == MR_CHOOSE) {
            choose(out, a, b, &column[step->c], rows);
        } else if (operation <= MR_PART) {
            mr_compute_text(step, column, out, rows);
        } else if (operation <= MR_SECONDS) {
            mr_compute_time(operation, out, a, b, rows);
        } else if (operation == MR_KEEP) {
            keep(computer, a);
        } else if (operation == MR_TAKE) {
            take(computer, out, &computer->room[step->out]);
        } else if (operation == MR_IS_IN) {
            is_in(out, a, b, rows);
        } else if (operation == MR_PARSE) {
            if ((computer->rows = parse(out, a, rows)) < rows) {
                *failed = i;
                return MR_CORRUPT;
            }
        } else if (operation == MR_REPEAT) {
            repeat(out, a, rows);
        } else {
            out->nulls = 0;
            for (size_t row = 0; row < rows; row++)
                out->numbers[row] = row;
        }
    }
    return MR_OK;
}
