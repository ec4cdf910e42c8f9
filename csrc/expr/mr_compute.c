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

#define SET_LINEAR_SEARCH_MAX 8 /* up to this many strings, comparing each is faster than hashing */

/* ---- ints ---------------------------------------------------------------------------------- */

static inline int64_t int_at(const mr_column *column, size_t row)
{
    return (int64_t)column->numbers[row];
}

/* Computes divmod(a, b) as Python does, rounding the quotient down. Returns 0 if the quotient overflows. */
static int floor_divide(int64_t a, int64_t b, int64_t *quotient, int64_t *modulo)
{
    if (b == -1) { /* INT64_MIN / -1 would trap */
        *modulo = 0;
        return !__builtin_sub_overflow((int64_t)0, a, quotient);
    }
    *quotient = a / b;
    *modulo = a % b;
    if (*modulo && (*modulo < 0) != (b < 0)) {
        *quotient -= 1;
        *modulo += b;
    }
    return 1;
}

static int all_equal(const uint64_t *numbers, uint64_t value, size_t rows)
{
    uint64_t differences = 0;
    for (size_t i = 0; i < rows; i++)
        differences |= numbers[i] ^ value;
    return !differences;
}

/* Computes the floor quotient or the remainder of each x[i] and a positive constant, by multiplying by its reciprocal
 * (Granlund and Montgomery, "Division by invariant integers using multiplication", 1994). For negative x, floor(x / d)
 * is ~(~x / d). */
static void divide_by_constant(mr_operation operation, uint64_t *restrict to, const uint64_t *x, uint64_t divisor,
                               size_t rows)
{
    unsigned shift = divisor == 1 ? 0 : 64 - (unsigned)__builtin_clzll(divisor - 1);
    uint64_t reciprocal = (uint64_t)(((unsigned __int128)1 << (63 + shift)) / divisor) + 1;
    for (size_t i = 0; i < rows; i++) {
        uint64_t sign = 0 - (x[i] >> 63);
        uint64_t quotient = ((uint64_t)((unsigned __int128)((x[i] ^ sign) << 1) * reciprocal >> 64) >> shift) ^ sign;
        to[i] = operation == MR_FLOOR_INT ? quotient : x[i] - quotient * divisor;
    }
}

/* Computes the floor quotient or the remainder of two int columns. A zero divisor gives null. Returns whether a
 * quotient overflowed. */
static int divide_ints(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
{
    int overflows = 0;
    int64_t *to = (int64_t *)out->numbers;
    if (rows && int_at(b, 0) > 0 && all_equal(b->numbers, b->numbers[0], rows)) {
        divide_by_constant(operation, (uint64_t *)to, a->numbers, b->numbers[0], rows);
        return 0;
    }
    for (size_t i = 0; i < rows; i++) {
        int64_t x = int_at(a, i), y = int_at(b, i), unused;
        to[i] = 0;
        if (!y)
            mr_nulls_add(out, i, rows);
        else if (operation == MR_FLOOR_INT)
            overflows |= !floor_divide(x, y, &to[i], &unused);
        else
            floor_divide(x, y, &unused, &to[i]);
    }
    return overflows;
}

/* Runs an arithmetic operation on ints, decimals or dates. Returns MR_OVERFLOW if a non-null result is out of range. */
static mr_status compute_int(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                             const mr_column *b, size_t rows)
{
    int overflows = 0;
    mr_nulls_join(out, a, b, rows);
    if (operation == MR_ABSOLUTE_INT) {
        for (size_t i = 0; i < rows; i++) {
            out->numbers[i] = int_at(a, i) < 0 ? 0 - a->numbers[i] : a->numbers[i];
            overflows |= int_at(out, i) < 0;
        }
    } else if (operation == MR_FLOOR_INT || operation == MR_REMAINDER_INT) {
        overflows = divide_ints(operation, out, a, b, rows);
    } else {
        overflows = vector->apply(operation, out->numbers, a->numbers, b->numbers, rows);
    }
    /* Recheck without the null rows: a null is stored as 0, and 0 - INT64_MIN overflows. */
    if (overflows && operation == MR_SUBTRACT_INT && out->nulls) {
        int64_t difference;
        overflows = 0;
        for (size_t i = 0; i < rows; i++)
            overflows |= __builtin_sub_overflow(int_at(a, i), int_at(b, i), &difference) && !out->null[i];
    }
    mr_nulls_zero_values(out, rows);
    for (size_t i = 0; out->type == MR_TYPE_DATE && i < rows; i++)
        overflows |= int_at(out, i) < MR_DATE_MIN || int_at(out, i) > MR_DATE_MAX;
    return overflows ? MR_OVERFLOW : MR_OK;
}

/* ---- floats -------------------------------------------------------------------------------- */

static inline double float_at(const mr_column *column, size_t row)
{
    double value;
    memcpy(&value, &column->numbers[row], sizeof value);
    return value;
}

/* Computes divmod(x, y) as Python does: returns the floor quotient, and sets *modulo to the remainder, which has the
 * sign of y. */
static double floor_divide_float(double x, double y, double *modulo)
{
    double mod = fmod(x, y), quotient = (x - mod) / y;
    if (mod == 0)
        mod = copysign(0, y);
    else if ((y < 0) != (mod < 0)) {
        mod += y;
        quotient -= 1;
    }
    *modulo = mod;
    if (quotient == 0)
        return copysign(0, x / y);
    double floored = floor(quotient);
    return quotient - floored > 0.5 ? floored + 1 : floored;
}

/* Runs an arithmetic operation on floats. Division by zero gives null. */
static void compute_float(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                          const mr_column *b, size_t rows)
{
    int is_divmod = operation == MR_FLOOR_FLOAT || operation == MR_REMAINDER_FLOAT;
    mr_nulls_join(out, a, b, rows);
    /* apply() returns nonzero if it divided by zero. Floor division and remainder have no vectorized form. */
    if (is_divmod || vector->apply(operation, out->numbers, a->numbers, b->numbers, rows)) {
        for (size_t i = 0; i < rows; i++) {
            if (float_at(b, i) == 0) {
                mr_nulls_add(out, i, rows);
            } else if (is_divmod) {
                double modulo, quotient = floor_divide_float(float_at(a, i), float_at(b, i), &modulo);
                memcpy(&out->numbers[i], operation == MR_FLOOR_FLOAT ? &quotient : &modulo, sizeof modulo);
            }
        }
    }
    mr_nulls_zero_values(out, rows);
}

/* Converts an int or decimal column to the nearest floats. */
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
    /* Some unscaled value exceeds 53 bits, so the vectorized division would round twice. */
    for (size_t i = 0; i < rows; i++) {
        double value = mr_decimal_to_float(int_at(a, i), scale);
        memcpy(&out->numbers[i], &value, sizeof value);
    }
}

/* Parses a text or JSON column as ints or floats. Missing-value markers give null, and `is_strict` rejects leading
 * zeros. Returns the index of the first invalid row, or `rows`. */
static size_t parse_numbers(mr_column *out, const mr_column *a, size_t rows, int is_strict)
{
    mr_nulls_join(out, a, a, rows);
    for (size_t i = 0; i < rows; i++) {
        mr_string text = a->strings[i];
        if (a->type == MR_TYPE_JSON && text.size >= 2 && *text.at == '"')
            text = (mr_string){text.at + 1, text.size - 2};
        text = mr_trimmed(text);
        if (is_strict && mr_has_leading_zeros(text))
            return i;
        int64_t int_value = 0;
        double float_value = 0;
        if (text.size && !(out->type == MR_TYPE_INT ? mr_int64_parse(text.at, text.size, &int_value)
                                                    : mr_float64_parse(text.at, text.size, &float_value))) {
            memcpy(&out->numbers[i], out->type == MR_TYPE_INT ? (void *)&int_value : (void *)&float_value,
                   sizeof int_value);
            continue;
        }
        if (!mr_is_missing(text))
            return i;
        mr_nulls_add(out, i, rows);
    }
    mr_nulls_zero_values(out, rows);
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

/* Sets to[i] to `value` for each row. A separate loop per operation lets the compiler remove the branches. */
#define FILL_ROWS(value)              \
    for (size_t i = 0; i < rows; i++) \
    to[i] = (uint64_t)(value)

/* Runs a comparison or NOT. A null operand gives null. */
static void compare(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
                    const mr_column *b, size_t rows)
{
    uint64_t *to = out->numbers;
    mr_nulls_join(out, a, b, rows);
    if (operation == MR_EQUAL_TEXT)
        FILL_ROWS(is_equal_text(a->strings[i], b->strings[i]));
    else if (operation == MR_LESS_TEXT)
        FILL_ROWS(is_less_text(a->strings[i], b->strings[i]));
    else
        vector->apply(operation, to, a->numbers, b->numbers, rows);
    mr_nulls_zero_values(out, rows);
}

/* ---- sets ------------------------------------------------------------------------------------ */

/* Replaces each number with 1 if it is in the sorted array `values`, and otherwise with 0. The branch-free binary
 * searches of all rows advance in lockstep, so the CPU overlaps their loads. */
static void find_numbers(uint64_t *restrict numbers, size_t rows, const uint64_t *values, size_t count)
{
    size_t low[MR_BATCH];
    memset(low, 0, rows * sizeof *low);
    for (size_t remaining = count; remaining > 1; remaining -= remaining / 2)
        for (size_t i = 0; i < rows; i++)
            low[i] += remaining / 2 & (0 - (size_t)(values[low[i] + remaining / 2] <= numbers[i]));
    for (size_t i = 0; i < rows; i++)
        numbers[i] = count && values[low[i]] == numbers[i];
}

/* Returns the hash table size for a set of `count` strings: a power of two above 4 * count, or 0 for a small set. */
size_t mr_set_slots(size_t count)
{
    return count <= SET_LINEAR_SEARCH_MAX ? 0 : (size_t)8 << (63 - __builtin_clzll(count));
}

/* Returns the hash slot of a string, or the empty slot where it would be inserted. A slot holds the string's index plus
 * 1. */
static uint32_t *find_set_slot(const mr_column *set, size_t mask, mr_string text)
{
    size_t index = (size_t)mr_hash_xxh3(text.at, text.size, 0) & mask;
    while (set->codes[index] && !is_equal_text(set->strings[set->codes[index] - 1], text))
        index = (index + 1) & mask;
    return &set->codes[index];
}

/* Builds the hash table of a set of strings in set->codes. A small set is searched linearly, and gets no table. */
void mr_set_index(mr_column *set)
{
    const size_t count = (size_t)set->numbers[0], slots = mr_set_slots(count);
    for (size_t i = 0; slots && i < count; i++)
        *find_set_slot(set, slots - 1, set->strings[i]) = (uint32_t)i + 1;
}

static int set_contains_text(const mr_column *set, size_t count, mr_string text)
{
    if (count > SET_LINEAR_SEARCH_MAX)
        return *find_set_slot(set, mr_set_slots(count) - 1, text) != 0;
    size_t index = 0;
    while (index < count && !is_equal_text(set->strings[index], text))
        index++;
    return index < count;
}

/* Tests each value of `a` for membership in a set. A null gives null. */
static void is_in(mr_column *out, const mr_column *a, const mr_column *set, size_t rows)
{
    const uint64_t *x = a->numbers, *values = set->numbers + 1;
    uint64_t *to = out->numbers;
    size_t count = (size_t)set->numbers[0];
    mr_nulls_join(out, a, a, rows);
    if (mr_type_is_text(a->type)) {
        FILL_ROWS(set_contains_text(set, count, a->strings[i]));
    } else {
        /* Canonicalize NaN and -0.0, because the search compares bit patterns. */
        if (a->type == MR_TYPE_FLOAT)
            FILL_ROWS(isnan(float_at(a, i)) ? MR_SET_NAN : float_at(a, i) == 0 ? 0 : x[i]);
        else
            FILL_ROWS(x[i]);
        find_numbers(to, rows, values, count);
    }
    mr_nulls_zero_values(out, rows);
}

/* Fills every row of `out` with the only value of `set`. */
static void broadcast_constant(mr_column *out, const mr_column *set, size_t rows)
{
    out->nulls = 0;
    if (mr_type_is_text(out->type)) {
        for (size_t i = 0; i < rows; i++)
            out->strings[i] = set->strings[0];
        return;
    }
    uint64_t *restrict to = out->numbers, value = set->numbers[1];
    FILL_ROWS(value);
}

/* ---- booleans -------------------------------------------------------------------------------- */

/* Returns a column's null flags, or an array of zeros if it has no nulls. */
static const uint8_t *null_flags(const mr_column *column)
{
    static const uint8_t none[MR_BATCH];
    return column->nulls ? column->null : none;
}

/* Computes AND or OR in three-valued logic. A null is stored as 0, so the plain bitwise operation gives the right
 * values. The result is null if one operand is null and the other does not decide it. */
static void compute_and_or(const mr_vector *vector, mr_operation operation, mr_column *out, const mr_column *a,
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
    FILL_ROWS(null[i]);
}

/* Sets each row of `out` to `b` where `a` is true, and to `c` where `a` is false or null. */
static void choose(const mr_vector *vector, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c,
                   size_t rows)
{
    const uint64_t *condition = a->numbers; /* the value of a null is 0 */
    if (mr_type_is_text(out->type)) {
        const mr_string *branches[] = {c->strings, b->strings};
        for (size_t i = 0; i < rows; i++)
            out->strings[i] = branches[condition[i] != 0][i];
    } else {
        vector->choose(out->numbers, condition, b->numbers, c->numbers, rows);
    }
    out->nulls = 0;
    if (!b->nulls && !c->nulls)
        return;
    const uint8_t *null_b = null_flags(b), *null_c = null_flags(c);
    uint8_t *restrict null = out->null;
    uint32_t nulls = 0;
    for (size_t i = 0; i < rows; i++)
        nulls += null[i] = null_c[i] ^ ((null_b[i] ^ null_c[i]) & (uint8_t)condition[i]);
    out->nulls = nulls;
}

/* ---- rows ------------------------------------------------------------------------------------ */

/* Copies the rows listed in computer->kept, with `size` bytes per value. Values only move toward the front, so `to` may
 * equal `from`. */
static inline __attribute__((always_inline)) void gather_selected(const mr_computer *computer, void *to,
                                                                  const void *from, size_t size)
{
    const uint16_t *selection = computer->kept;
    size_t rows = computer->rows, i = 0;
    uint8_t block[8 * sizeof(mr_string)];
    /* If few rows were dropped, copy eight adjacent rows at once. With more gaps, the test for adjacent rows is
     * mispredicted too often. */
    while (computer->dropped <= rows / 32 && i + 8 <= rows) {
        if (selection[i + 7] - selection[i] == 7) {
            memcpy(block, (const uint8_t *)from + selection[i] * size, 8 * size);
        } else {
            for (size_t k = 0; k < 8; k++)
                memcpy(block + k * size, (const uint8_t *)from + selection[i + k] * size, size);
        }
        memcpy((uint8_t *)to + i * size, block, 8 * size);
        i += 8;
    }
    for (; i < rows; i++)
        memmove((uint8_t *)to + i * size, (const uint8_t *)from + selection[i] * size, size);
}

/* Copies the rows that the last filter selected into `buffers`, and points the column at them. */
static void compact_column(const mr_computer *computer, mr_column *column, const mr_column_buffers *buffers)
{
    uint32_t nulls = 0;
    if (!computer->dropped)
        return;
    if (mr_type_is_text(column->type))
        gather_selected(computer, buffers->strings, column->strings, sizeof(mr_string));
    else
        gather_selected(computer, buffers->numbers, column->numbers, sizeof(uint64_t));
    if (column->dictionary)
        computer->vector->take_codes(buffers->codes, column->codes, computer->kept, computer->rows);
    if (column->nulls) {
        gather_selected(computer, buffers->null, column->null, 1);
        for (size_t i = 0; i < computer->rows; i++)
            nulls += buffers->null[i];
    }
    *column = (mr_column){column->type,     nulls, buffers->null,      buffers->numbers,
                          buffers->strings, NULL,  column->dictionary, buffers->codes};
}

/* ---- steps ----------------------------------------------------------------------------------- */

/* Computes the output column of one step of an expression. If parsing a number fails, returns MR_CORRUPT and sets *rows
 * to the index of the invalid row. */
static mr_status compute_step(const mr_vector *vector, const mr_step *step, mr_column *column, size_t *rows,
                              mr_arena *text)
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
        return (*rows = parse_numbers(out, a, count, operation == MR_PARSE_STRICT)) < count ? MR_CORRUPT : MR_OK;
    if (operation <= MR_ABSOLUTE_FLOAT) {
        compute_float(vector, operation, out, a, b, count);
    } else if (operation == MR_TO_FLOAT) {
        to_float(vector, out, a, count);
    } else if (operation <= MR_LESS_TEXT || operation == MR_NOT) {
        compare(vector, operation, out, a, b, count);
    } else if (operation == MR_AND || operation == MR_OR) {
        compute_and_or(vector, operation, out, a, b, count);
    } else if (operation == MR_IS_NULL) {
        is_null(out, a, count);
    } else if (operation == MR_CHOOSE) {
        choose(vector, out, a, b, c, count);
    } else if (operation <= MR_PART) {
        mr_compute_text(vector, step, column, count);
    } else if (operation <= MR_SECONDS || operation == MR_CLAMPED_TIME) {
        mr_compute_time(operation, out, a, b, count);
    } else if (operation == MR_IS_IN) {
        is_in(out, a, b, count);
    } else if (operation == MR_REPEAT) {
        broadcast_constant(out, a, count);
    } else {
        /* MR_NUMBER */
        out->nulls = 0;
        for (size_t row = 0; row < count; row++)
            out->numbers[row] = row;
    }
    return MR_OK;
}

/* Runs a step on every entry of its input's dictionary, and stores the results in the cache. Returns 0 if it fails for
 * any entry, even one that no row uses. */
static int fill_cache(const mr_computer *computer, const mr_step *step, mr_step_cache *cache)
{
    mr_column *column = computer->column, source = column[cache->source], out = column[step->out];
    const mr_column_buffers *buffers = &cache->room;
    size_t entries = source.dictionary->count;
    int is_text = mr_type_is_text(out.type);
    mr_status status = MR_OK;
    cache->text.used = cache->nulls = 0;
    cache->made = (mr_dictionary){.serial = cache->made.serial + 1,
                                  .count = (uint32_t)entries,
                                  .numbers = buffers->numbers,
                                  .strings = buffers->strings};
    /* Temporarily point the step's input at the dictionary and its output at the cache, one batch at a time. */
    for (size_t first = 0; first < entries && !status; first += MR_BATCH) {
        size_t rows = entries - first < MR_BATCH ? entries - first : MR_BATCH;
        column[cache->source] = mr_dictionary_column(source.dictionary, source.type, first);
        column[step->out] = mr_dictionary_column(&cache->made, out.type, first);
        column[step->out].null = buffers->null + first;
        status = compute_step(computer->vector, step, column, &rows, &cache->text);
        cache->nulls += column[step->out].nulls;
        if (!column[step->out].nulls)
            memset(buffers->null + first, 0, rows);
    }
    /* The extra entry is the result for the code of a null. */
    buffers->null[entries] = 1;
    if (is_text)
        buffers->strings[entries] = (mr_string){0, 0};
    else
        buffers->numbers[entries] = 0;
    column[cache->source] = source;
    column[step->out] = out;
    return !status;
}

/* Computes a step by looking up cached results by dictionary code. Returns 0 if it must be computed row by row instead.
 *
 * Filling the cache costs one evaluation per dictionary entry, so it waits until that many rows have used the
 * dictionary. The total work is then at most twice the minimum, even if few rows of the row group remain.
 */
static int compute_from_cache(const mr_computer *computer, const mr_step *step)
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
    const mr_column_buffers results = cache->room;
    uint32_t nulls = 0;
    if (mr_type_is_text(out->type)) {
        mr_string *restrict to = out->strings;
        for (size_t i = 0; i < rows; i++)
            to[i] = results.strings[codes[i]];
    } else {
        uint64_t *restrict to = out->numbers;
        FILL_ROWS(results.numbers[codes[i]]);
    }
    if (cache->nulls || source->nulls) {
        uint8_t *restrict null = out->null;
        for (size_t i = 0; i < rows; i++)
            nulls += null[i] = results.null[codes[i]];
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
        if (step->operation == MR_KEEP) { /* a null is stored as 0, so its row is dropped */
            size_t selected =
                computer->vector->select(computer->column[step->a].numbers, computer->rows, computer->kept);
            computer->dropped = computer->rows - selected;
            computer->rows = selected;
        } else if (step->operation == MR_TAKE) {
            compact_column(computer, &computer->column[step->out], &computer->room[step->out]);
        } else if (!step->cache || !compute_from_cache(computer, step)) {
            status = compute_step(computer->vector, step, computer->column, &computer->rows, &computer->text);
        }
        if (status) {
            *failed = i;
            return status;
        }
    }
    return MR_OK;
}
