#include "expr/mr_compute.h"

#include <math.h>
#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_hash.h"
#include "values/mr_decimal.h"
#include "values/mr_missing.h"
#include "expr/mr_nulls.h"
#include "values/mr_number.h"
#include "values/mr_time.h"
#include "expr/mr_vector.h"

#define SET_FEW_TEXTS 8 /* so many tests for equality are faster than a hash */

/* ---- ints ---------------------------------------------------------------------------------- */

static inline int64_t whole(const mr_column *column, size_t row)
{
    return (int64_t)column->numbers[row];
}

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

static int are_all(const uint64_t *numbers, uint64_t value, size_t rows)
{
    uint64_t differences = 0;
    for (size_t i = 0; i < rows; i++)
        differences |= numbers[i] ^ value;
    return !differences;
}

/* Divides by one positive number, by multiplying with its reciprocal (Granlund and Montgomery, "Division by invariant
 * integers using multiplication", 1994). Rounded down, x / d of a negative x is ~(~x / d). */
static void divide_by(mr_operation operation, uint64_t *restrict to, const uint64_t *x, uint64_t divisor, size_t rows)
{
    unsigned shift = divisor == 1 ? 0 : 64 - (unsigned)__builtin_clzll(divisor - 1);
    uint64_t reciprocal = (uint64_t)(((unsigned __int128)1 << (63 + shift)) / divisor) + 1;
    for (size_t i = 0; i < rows; i++) {
        uint64_t sign = 0 - (x[i] >> 63);
        uint64_t quotient = ((uint64_t)((unsigned __int128)((x[i] ^ sign) << 1) * reciprocal >> 64) >> shift) ^ sign;
        to[i] = operation == MR_FLOOR_INT ? quotient : x[i] - quotient * divisor;
    }
}

/* Returns whether a quotient overflowed. */
static int divide(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    int overflows = 0;
    int64_t *to = (int64_t *)out->numbers;
    if (rows && whole(b, 0) > 0 && are_all(b->numbers, b->numbers[0], rows)) {
        divide_by(operation, (uint64_t *)to, a->numbers, b->numbers[0], rows);
        return 0;
    }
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
    return overflows;
}

static mr_status compute_int(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                             const mr_column *b, size_t rows)
{
    int overflows = 0;
    mr_nulls_join(out, a, b, rows);
    if (operation == MR_ABSOLUTE_INT) {
        for (size_t i = 0; i < rows; i++) {
            out->numbers[i] = whole(a, i) < 0 ? 0 - a->numbers[i] : a->numbers[i];
            overflows |= whole(out, i) < 0;
        }
    } else if (operation == MR_FLOOR_INT || operation == MR_REMAINDER_INT) {
        overflows = divide(operation, out, a, b, rows);
    } else {
        overflows = vector->apply(operation, out->numbers, a->numbers, b->numbers, rows);
    }
    if (overflows && operation == MR_SUBTRACT_INT && out->nulls) { /* a null is 0, and 0 - INT64_MIN is too large */
        int64_t difference;
        overflows = 0;
        for (size_t i = 0; i < rows; i++)
            overflows |= __builtin_sub_overflow(whole(a, i), whole(b, i), &difference) && !out->null[i];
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

static void compute_float(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                          const mr_column *b, size_t rows)
{
    int is_rounded = operation == MR_FLOOR_FLOAT || operation == MR_REMAINDER_FLOAT;
    mr_nulls_join(out, a, b, rows);
    if (is_rounded || vector->apply(operation, out->numbers, a->numbers, b->numbers, rows)) {
        for (size_t i = 0; i < rows; i++) {
            if (real(b, i) == 0) {
                mr_nulls_add(out, i, rows);
            } else if (is_rounded) {
                double rest, quotient = floor_float(real(a, i), real(b, i), &rest);
                memcpy(&out->numbers[i], operation == MR_FLOOR_FLOAT ? &quotient : &rest, sizeof rest);
            }
        }
    }
    mr_nulls_clear(out, rows);
}

static void to_float(const mr_vector *vector, mr_column *out, const mr_column *a, size_t rows)
{
    mr_nulls_join(out, a, a, rows);
    if (a->type == MR_TYPE_INT) {
        vector->apply(MR_TO_FLOAT, out->numbers, a->numbers, a->numbers, rows);
        return;
    }
    unsigned scale = mr_type_scale(a->type);
    if (vector->unscale(out->numbers, a->numbers, (double)mr_decimal_units[scale], rows))
        return;
    for (size_t i = 0; i < rows; i++) {
        double made = mr_decimal_to_float(whole(a, i), scale);
        memcpy(&out->numbers[i], &made, sizeof made);
    }
}

/* Returns the first row whose text is no number, or `rows`. */
static size_t parse(mr_column *out, const mr_column *a, size_t rows, int is_strict)
{
    mr_nulls_join(out, a, a, rows);
    for (size_t i = 0; i < rows; i++) {
        mr_string text = a->strings[i];
        if (a->type == MR_TYPE_JSON && text.size >= 2 && *text.at == '"')
            text = (mr_string){text.at + 1, text.size - 2};
        text = mr_trimmed(text);
        if (is_strict && mr_has_leading_zeros(text))
            return i;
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
    return a.size == b.size && mr_bytes_same(a.at, b.at, a.size);
}

/* A loop of its own for each operation, so that the compiler can make one without branches of it. */
#define EACH(made)                    \
    for (size_t i = 0; i < rows; i++) \
    to[i] = (uint64_t)(made)

static void compare(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                    const mr_column *b, size_t rows)
{
    uint64_t *to = out->numbers;
    mr_nulls_join(out, a, b, rows);
    if (operation == MR_EQUAL_TEXT)
        EACH(is_equal_text(a->strings[i], b->strings[i]));
    else if (operation == MR_LESS_TEXT)
        EACH(is_less_text(a->strings[i], b->strings[i]));
    else
        vector->apply(operation, to, a->numbers, b->numbers, rows);
    mr_nulls_clear(out, rows);
}

/* ---- sets ------------------------------------------------------------------------------------ */

/* Replaces each number by whether it is among some values. The binary searches of all rows advance together, without a
 * branch, so the processor overlaps their loads. */
static void find_numbers(uint64_t *restrict numbers, size_t rows, const uint64_t *values, size_t count)
{
    size_t at[MR_BATCH];
    memset(at, 0, rows * sizeof *at);
    for (size_t left = count; left > 1; left -= left / 2)
        for (size_t i = 0; i < rows; i++)
            at[i] += left / 2 & (0 - (size_t)(values[at[i] + left / 2] <= numbers[i]));
    for (size_t i = 0; i < rows; i++)
        numbers[i] = count && values[at[i]] == numbers[i];
}

size_t mr_set_slots(size_t count)
{
    return count <= SET_FEW_TEXTS ? 0 : (size_t)8 << (63 - __builtin_clzll(count));
}

/* Returns the slot of a text, or the empty one where it would be. */
static uint32_t *slot_of(const mr_column *set, size_t mask, mr_string text)
{
    size_t at = (size_t)mr_hash_xxh3(text.at, text.size, 0) & mask;
    while (set->codes[at] && !is_equal_text(set->strings[set->codes[at] - 1], text))
        at = (at + 1) & mask;
    return &set->codes[at];
}

void mr_set_index(mr_column *set)
{
    const size_t count = (size_t)set->numbers[0], slots = mr_set_slots(count);
    for (size_t i = 0; slots && i < count; i++)
        *slot_of(set, slots - 1, set->strings[i]) = (uint32_t)i + 1;
}

static int has_text(const mr_column *set, size_t count, mr_string wanted)
{
    if (count > SET_FEW_TEXTS)
        return *slot_of(set, mr_set_slots(count) - 1, wanted) != 0;
    size_t at = 0;
    while (at < count && !is_equal_text(set->strings[at], wanted))
        at++;
    return at < count;
}

static void is_in(mr_column *out, const mr_column *a, const mr_column *set, size_t rows)
{
    const uint64_t *x = a->numbers, *values = set->numbers + 1;
    uint64_t *to = out->numbers;
    size_t count = (size_t)set->numbers[0];
    mr_nulls_join(out, a, a, rows);
    if (mr_type_is_text(a->type)) {
        EACH(has_text(set, count, a->strings[i]));
    } else {
        if (a->type == MR_TYPE_FLOAT)
            EACH(isnan(real(a, i)) ? MR_SET_NAN : real(a, i) == 0 ? 0 : x[i]);
        else
            EACH(x[i]);
        find_numbers(to, rows, values, count);
    }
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

static const uint8_t *null_flags(const mr_column *column)
{
    static const uint8_t none[MR_BATCH];
    return column->nulls ? column->null : none;
}

/* A null has the value 0, so the values of AND and OR are those of two-valued logic. */
static void combine(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                    const mr_column *b, size_t rows)
{
    const uint64_t *x = a->numbers, *y = b->numbers;
    vector->apply(operation, out->numbers, x, y, rows);
    out->nulls = 0;
    if (!a->nulls && !b->nulls)
        return;
    const uint8_t *null_x = null_flags(a), *null_y = null_flags(b);
    uint8_t *restrict null = out->null;
    uint32_t nulls = 0;
    for (size_t i = 0; i < rows; i++) {
        uint8_t undecided =
            operation == MR_OR ? (uint8_t)(x[i] | y[i]) ^ 1 : ((uint8_t)x[i] | null_x[i]) & ((uint8_t)y[i] | null_y[i]);
        nulls += null[i] = undecided & (null_x[i] | null_y[i]);
    }
    out->nulls = nulls;
}

static void is_null(mr_column *out, const mr_column *a, size_t rows)
{
    const uint8_t *null = null_flags(a);
    uint64_t *restrict to = out->numbers;
    out->nulls = 0;
    EACH(null[i]);
}

static void choose(const mr_vector *vector, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c,
                   size_t rows)
{
    const uint64_t *wanted = a->numbers; /* the value of a null is 0 */
    if (mr_type_is_text(out->type)) {
        const mr_string *from[] = {c->strings, b->strings};
        for (size_t i = 0; i < rows; i++)
            out->strings[i] = from[wanted[i] != 0][i];
    } else {
        vector->choose(out->numbers, wanted, b->numbers, c->numbers, rows);
    }
    out->nulls = 0;
    if (!b->nulls && !c->nulls)
        return;
    const uint8_t *null_b = null_flags(b), *null_c = null_flags(c);
    uint8_t *restrict null = out->null;
    uint32_t nulls = 0;
    for (size_t i = 0; i < rows; i++)
        nulls += null[i] = null_c[i] ^ ((null_b[i] ^ null_c[i]) & (uint8_t)wanted[i]);
    out->nulls = nulls;
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* Copies the kept values, of `size` bytes each. They only move to the front, so `to` may be `from`. */
static inline __attribute__((always_inline)) void gather(const mr_computer *computer, void *to, const void *from,
                                                         size_t size)
{
    const uint16_t *kept = computer->kept;
    size_t rows = computer->rows, i = 0;
    uint8_t block[8 * sizeof(mr_string)];
    while (computer->dropped <= rows / 32 && i + 8 <= rows) { /* with more gaps, the branch is mispredicted too often */
        if (kept[i + 7] - kept[i] == 7) {
            memcpy(block, (const uint8_t *)from + kept[i] * size, 8 * size);
        } else {
            for (size_t k = 0; k < 8; k++)
                memcpy(block + k * size, (const uint8_t *)from + kept[i + k] * size, size);
        }
        memcpy((uint8_t *)to + i * size, block, 8 * size);
        i += 8;
    }
    for (; i < rows; i++)
        memmove((uint8_t *)to + i * size, (const uint8_t *)from + kept[i] * size, size);
}

static void take(const mr_computer *computer, mr_column *column, const mr_room *room)
{
    uint32_t nulls = 0;
    if (!computer->dropped)
        return;
    if (mr_type_is_text(column->type))
        gather(computer, room->strings, column->strings, sizeof(mr_string));
    else
        gather(computer, room->numbers, column->numbers, sizeof(uint64_t));
    if (column->dictionary)
        computer->vector->take_codes(room->codes, column->codes, computer->kept, computer->rows);
    if (column->nulls) {
        gather(computer, room->null, column->null, 1);
        for (size_t i = 0; i < computer->rows; i++)
            nulls += room->null[i];
    }
    *column = (mr_column){column->type,  nulls, room->null,         room->numbers,
                          room->strings, NULL,  column->dictionary, room->codes};
}

/* ---- steps ----------------------------------------------------------------------------------- */

/* Computes the column of a step. MR_CORRUPT sets *rows to the row that has no number. */
static mr_status compute(const mr_vector *vector, const mr_step *step, mr_column *column, size_t *rows, mr_arena *text)
{
    mr_column *out = &column[step->out];
    const mr_column *a = &column[step->a], *b = &column[step->b], *c = &column[step->c];
    mr_operation operation = (mr_operation)step->operation;
    size_t count = *rows;
    out->dictionary = NULL;
    if (operation == MR_CALL)
        return step->function->call(step->function->state, out, a, b, c, count, text);
    if (step->operation >= MR_CONVERT)
        return mr_convert((mr_conversion)step->operation, out, a, b, c, count, text);
    if (operation <= MR_ABSOLUTE_INT)
        return compute_int(vector, operation, out, a, b, count);
    if (operation == MR_PARSE || operation == MR_PARSE_STRICT)
        return (*rows = parse(out, a, count, operation == MR_PARSE_STRICT)) < count ? MR_CORRUPT : MR_OK;
    if (operation <= MR_ABSOLUTE_FLOAT) {
        compute_float(vector, operation, out, a, b, count);
    } else if (operation == MR_TO_FLOAT) {
        to_float(vector, out, a, count);
    } else if (operation <= MR_LESS_TEXT || operation == MR_NOT) {
        compare(vector, operation, out, a, b, count);
    } else if (operation == MR_AND || operation == MR_OR) {
        combine(vector, operation, out, a, b, count);
    } else if (operation == MR_IS_NULL) {
        is_null(out, a, count);
    } else if (operation == MR_CHOOSE) {
        choose(vector, out, a, b, c, count);
    } else if (operation <= MR_PART) {
        mr_compute_text(vector, step, column, count);
    } else if (operation <= MR_SECONDS) {
        mr_compute_time(operation, out, a, b, count);
    } else if (operation == MR_IS_IN) {
        is_in(out, a, b, count);
    } else if (operation == MR_REPEAT) {
        repeat(out, a, count);
    } else {
        out->nulls = 0;
        for (size_t row = 0; row < count; row++)
            out->numbers[row] = row;
    }
    return MR_OK;
}

/* Computes a step for each entry of its source's dictionary. Returns 0 if that fails, perhaps for an unused entry. */
static int fill_cache(const mr_computer *computer, const mr_step *step, mr_step_cache *cache)
{
    mr_column *column = computer->column, source = column[cache->source], out = column[step->out];
    const mr_room *room = &cache->room;
    size_t entries = source.dictionary->count;
    int is_text = mr_type_is_text(out.type);
    mr_status status = MR_OK;
    cache->text.used = cache->nulls = 0;
    cache->made = (mr_dictionary){.serial = cache->made.serial + 1,
                                  .count = (uint32_t)entries,
                                  .numbers = room->numbers,
                                  .strings = room->strings};
    for (size_t first = 0; first < entries && !status; first += MR_BATCH) {
        size_t rows = entries - first < MR_BATCH ? entries - first : MR_BATCH;
        column[cache->source] = mr_dictionary_column(source.dictionary, source.type, first);
        column[step->out] = mr_dictionary_column(&cache->made, out.type, first);
        column[step->out].null = room->null + first;
        status = compute(computer->vector, step, column, &rows, &cache->text);
        cache->nulls += column[step->out].nulls;
        if (!column[step->out].nulls)
            memset(room->null + first, 0, rows);
    }
    room->null[entries] = 1;
    if (is_text)
        room->strings[entries] = (mr_string){0, 0};
    else
        room->numbers[entries] = 0;
    column[cache->source] = source;
    column[step->out] = out;
    return !status;
}

/* Looks the results of a step up by code. Returns 0 if they must be computed row by row.
 *
 * The cache is filled once the dictionary has been in as many rows as it has entries, so at most twice the necessary
 * work is done, however few rows are left of a row group. */
static int look_up(const mr_computer *computer, const mr_step *step)
{
    mr_step_cache *cache = &computer->cache[step->cache - 1];
    const mr_column *source = &computer->column[cache->source];
    const mr_dictionary *dictionary = source->dictionary;
    size_t rows = computer->rows;
    if (!dictionary || dictionary->count > MR_CACHE_ENTRIES)
        return 0;
    if (cache->serial != dictionary->serial) {
        cache->serial = dictionary->serial;
        cache->state = MR_CACHE_EMPTY;
        cache->rows = 0;
    }
    cache->rows += rows;
    if (cache->state == MR_CACHE_EMPTY && cache->rows >= dictionary->count)
        cache->state = fill_cache(computer, step, cache) ? MR_CACHE_FILLED : MR_CACHE_FAILED;
    if (cache->state != MR_CACHE_FILLED)
        return 0;
    mr_column *out = &computer->column[step->out];
    const uint32_t *codes = source->codes;
    const mr_room room = cache->room;
    uint32_t nulls = 0;
    if (mr_type_is_text(out->type)) {
        mr_string *restrict to = out->strings;
        for (size_t i = 0; i < rows; i++)
            to[i] = room.strings[codes[i]];
    } else {
        uint64_t *restrict to = out->numbers;
        EACH(room.numbers[codes[i]]);
    }
    if (cache->nulls || source->nulls) {
        uint8_t *restrict null = out->null;
        for (size_t i = 0; i < rows; i++)
            nulls += null[i] = room.null[codes[i]];
    }
    out->nulls = nulls;
    out->dictionary = cache->nulls ? NULL : &cache->made; /* a dictionary has no null entries */
    out->codes = memcpy(computer->room[step->out].codes, codes, rows * sizeof *codes);
    return 1;
}

mr_status mr_compute(mr_computer *computer, const mr_step *steps, size_t count, size_t *failed)
{
    for (size_t i = 0; i < count; i++) {
        const mr_step *step = &steps[i];
        mr_status status = MR_OK;
        if (step->operation == MR_KEEP) { /* the value of a null is 0 */
            size_t kept = computer->vector->select(computer->column[step->a].numbers, computer->rows, computer->kept);
            computer->dropped = computer->rows - kept;
            computer->rows = kept;
        } else if (step->operation == MR_TAKE) {
            take(computer, &computer->column[step->out], &computer->room[step->out]);
        } else if (!step->cache || !look_up(computer, step)) {
            status = compute(computer->vector, step, computer->column, &computer->rows, &computer->text);
        }
        if (status) {
            *failed = i;
            return status;
        }
    }
    return MR_OK;
}
