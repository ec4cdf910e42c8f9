#include "expr/mr_math.h"

#include <math.h>
#include <stdbool.h>
#include <string.h>

#include "base/mr_float_bits.h"
#include "values/mr_decimal.h"
#include "base/mr_hash.h"
#include "expr/mr_nulls.h"

#if defined(__x86_64__)
#include <emmintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))
#define ROWS for (size_t i = 0; i < rows; i++)
#define SIGN_BIT (UINT64_C(1) << 63)
#define INFINITY_BITS UINT64_C(0x7FF0000000000000)
#define NAN_BITS UINT64_C(0x7FF8000000000000)

static int is_constant(const uint64_t *numbers, size_t rows)
{
    uint64_t differences = 0;
    ROWS
        differences |= numbers[i] ^ numbers[0];
    return rows && !differences;
}

/* ---- functions of floats --------------------------------------------------------------------- */

/* Returns 1 if the bits of a double are a NaN, and otherwise 0. Uses integer arithmetic, because the compiler does not
 * vectorize loops that compare floats. */
INLINE uint64_t is_nan(uint64_t bits)
{
    return (INFINITY_BITS - (bits & INT64_MAX)) >> 63;
}

/* Returns x if `is_x` is 1 and y if it is 0, without a branch. */
INLINE uint64_t select_word(uint64_t is_x, uint64_t x, uint64_t y)
{
    return y ^ ((x ^ y) & (0 - is_x));
}

/* Computes floor() on the bits of a double, because baseline x86-64 has no such instruction. Adding and subtracting
 * 2^52 rounds to the nearest integer, and 1 is subtracted if that rounded up. Values of magnitude 2^52 or more, and
 * NaN, are returned unchanged. */
INLINE uint64_t floor_bits(uint64_t bits)
{
    uint64_t magnitude = bits & INT64_MAX, sign = bits & SIGN_BIT;
    double nearest = mr_double_of(mr_bits_of(mr_double_of(magnitude) + 0x1p52 - 0x1p52) | sign);
    double floored =
        nearest - mr_double_of(select_word(mr_bits_of(mr_double_of(bits) - nearest) >> 63, mr_bits_of(1), 0));
    return select_word((magnitude - mr_bits_of(0x1p52)) >> 63, mr_bits_of(floored), bits);
}

static void square_roots(uint64_t *to, const uint64_t *x, size_t rows)
{
    size_t i = 0;
#if defined(__x86_64__) /* sqrt() may set errno, which prevents auto-vectorization */
    for (; i + 2 <= rows; i += 2)
        _mm_storeu_pd((double *)(to + i), _mm_sqrt_pd(_mm_loadu_pd((const double *)(x + i))));
#endif
    for (; i < rows; i++)
        to[i] = mr_bits_of(sqrt(mr_double_of(x[i])));
}

/* Raises each float to the constant power `y`. Uses sqrt for 0.5, and repeated multiplication for 2 to 9. */
INLINE void float_powers(uint64_t *restrict to, const uint64_t *x, double y, size_t rows)
{
    if (y == 0.5) {
        square_roots(to, x, rows);
    } else if (y >= 2 && y < 10 && y == (int)y) {
        for (int power = 1; power < (int)y; power++)
            ROWS
                to[i] = mr_bits_of(mr_double_of(power == 1 ? x[i] : to[i]) * mr_double_of(x[i]));
    } else {
        ROWS
            to[i] = mr_bits_of(pow(mr_double_of(x[i]), y));
    }
}

/* Applies a math function to doubles, given as their bits. `y` is the second operand of LOG and POW. */
static void compute_floats(mr_math_operation operation, uint64_t *restrict to, const uint64_t *x, const uint64_t *y,
                           size_t rows)
{
    switch (operation) {
    case MR_MATH_SQRT:
        square_roots(to, x, rows);
        break;
    case MR_MATH_EXP:
        ROWS
            to[i] = mr_bits_of(exp(mr_double_of(x[i])));
        break;
    case MR_MATH_LOG10:
        ROWS
            to[i] = mr_bits_of(log10(mr_double_of(x[i])));
        break;
    case MR_MATH_LOG1P:
        ROWS
            to[i] = mr_bits_of(log1p(mr_double_of(x[i])));
        break;
    case MR_MATH_LOG:
        ROWS
            to[i] = mr_bits_of(log(mr_double_of(x[i])));
        if (is_constant(y, rows)) {
            double divisor = log(mr_double_of(y[0]));
            ROWS
                to[i] = mr_bits_of(mr_double_of(to[i]) / divisor);
        } else {
            ROWS
                to[i] = mr_bits_of(mr_double_of(to[i]) / log(mr_double_of(y[i])));
        }
        break;
    case MR_MATH_POW:
        if (is_constant(y, rows))
            float_powers(to, x, mr_double_of(y[0]), rows);
        else
            ROWS
                float_powers(to + i, x + i, mr_double_of(y[i]), 1);
        break;
    case MR_MATH_FLOOR:
        ROWS
            to[i] = floor_bits(x[i]);
        return;
    case MR_MATH_CEIL:
        ROWS
            to[i] = floor_bits(x[i] ^ SIGN_BIT) ^ SIGN_BIT;
        return;
    case MR_MATH_FLOAT32:
        ROWS
            to[i] = mr_bits_of((float)mr_double_of(x[i]));
        break;
    case MR_MATH_IS_NAN:
        ROWS
            to[i] = is_nan(x[i]);
        return;
    case MR_MATH_IS_FINITE:
        ROWS
            to[i] = ((x[i] & INT64_MAX) - INFINITY_BITS) >> 63;
        return;
    case MR_MATH_IS_INFINITE:
        ROWS
            to[i] = (((x[i] & INT64_MAX) ^ INFINITY_BITS) - 1) >> 63;
        return;
    default:
        /* MR_MATH_SIGN: NaN and zeros are unchanged, and all other values become 1 or -1. */
        ROWS
            to[i] = select_word(is_nan(x[i]) | ((x[i] & INT64_MAX) - 1) >> 63, x[i], (x[i] & SIGN_BIT) | mr_bits_of(1));
        return;
    }
    ROWS
        to[i] = select_word(is_nan(to[i]), NAN_BITS, to[i]); /* canonicalize NaN, whose sign differs between CPUs */
}

/* ---- ints ------------------------------------------------------------------------------------ */

/* Computes x[i] to the power y[i] by repeated squaring. Returns MR_CORRUPT, with the row in *failed, for a negative
 * exponent. */
static mr_status int_powers(mr_column *out, const uint64_t *x, const uint64_t *y, size_t rows, size_t *failed)
{
    ROWS {
        int64_t base = (int64_t)x[i], exponent = mr_is_null(out, i) ? 0 : (int64_t)y[i],
                result = exponent & 1 ? base : 1;
        if (exponent < 0) {
            *failed = i;
            return MR_CORRUPT;
        }
        while (exponent >>= 1)
            if (__builtin_mul_overflow(base, base, &base) ||
                (exponent & 1 && __builtin_mul_overflow(result, base, &result)))
                return MR_OVERFLOW;
        out->numbers[i] = (uint64_t)result;
    }
    return MR_OK;
}

/* Returns the stored representation of 1: 10^scale for a decimal, and otherwise 1. */
static int64_t unit_of(mr_type type)
{
    return mr_type_is_decimal(type) ? (int64_t)mr_decimal_units[mr_type_scale(type)] : 1;
}

/* ---- bounds ---------------------------------------------------------------------------------- */

/* Returns whether a < b in one row; false if either is NaN. Callers pass a constant `type`, so its tests are compiled
 * away. */
INLINE int is_less(mr_type type, const mr_column *a, const mr_column *b, size_t row)
{
    if (type == MR_TYPE_FLOAT)
        return mr_double_of(a->numbers[row]) < mr_double_of(b->numbers[row]);
    if (type == MR_TYPE_INT)
        return (int64_t)a->numbers[row] < (int64_t)b->numbers[row];
    mr_string x = a->strings[row], y = b->strings[row];
    int order = x.size && y.size ? memcmp(x.at, y.at, x.size < y.size ? x.size : y.size) : 0;
    return order < 0 || (!order && x.size < y.size);
}

/* Returns a column's null flags, or an array of zeros if it has no nulls. */
static const uint8_t *null_flags(const mr_column *column)
{
    static const uint8_t none[MR_BATCH];
    return column->nulls ? column->null : none;
}

/* Computes CLIP, LEAST or GREATEST. CLIP clamps `a` to [b, c], and ignores a null bound. The other two choose between
 * `a` and `b`, and prefer a value that is neither null nor NaN. */
INLINE void clip_or_min_max(mr_type type, mr_math_operation operation, mr_column *out, mr_column a, mr_column b,
                            mr_column c, size_t rows)
{
    const uint8_t *null_a = null_flags(&a), *null_b = null_flags(&b), *null_c = null_flags(&c);
    uint64_t *restrict to = out->numbers;
    if (operation == MR_MATH_CLIP) {
        ROWS {
            int use_b = is_less(type, &a, &b, i) & !null_b[i], use_c = is_less(type, &c, &a, i) & !null_c[i];
            if (type == MR_TYPE_STRING)
                out->strings[i] = (use_b ? b : use_c ? c : a).strings[i];
            else
                to[i] = select_word(use_b, b.numbers[i], select_word(use_c, c.numbers[i], a.numbers[i]));
        }
        mr_nulls_join(out, &a, &a, rows);
        return;
    }
    mr_column low = operation == MR_MATH_LEAST ? b : a, high = operation == MR_MATH_LEAST ? a : b;
    ROWS {
        int a_is_missing = null_a[i] | (type == MR_TYPE_FLOAT && is_nan(a.numbers[i]));
        int use_b = (is_less(type, &low, &high, i) | a_is_missing) & !null_b[i];
        if (type == MR_TYPE_STRING)
            out->strings[i] = (use_b ? b : a).strings[i];
        else
            to[i] = select_word(use_b, b.numbers[i], a.numbers[i]);
    }
    uint8_t *restrict null = out->null;
    uint32_t nulls = 0;
    if (a.nulls && b.nulls)
        ROWS
            nulls += null[i] = null_a[i] & null_b[i];
    out->nulls = nulls;
}

/* ---- hashes ---------------------------------------------------------------------------------- */

/* The output function of SplitMix64 (Steele, Lea and Flood, OOPSLA 2014), with Stafford's constants. */
INLINE uint64_t splitmix64(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
    x = (x ^ x >> 27) * UINT64_C(0x94D049BB133111EB);
    return x ^ x >> 31;
}

/* Returns the word to hash for a float. An integral value maps to the equal int, and all NaNs map to one word. */
INLINE uint64_t float_hash_key(double x)
{
    if (x >= -0x1p63 && x < 0x1p63 && x == (double)(int64_t)x)
        return (uint64_t)(int64_t)x;
    return isnan(x) ? NAN_BITS : mr_bits_of(x);
}

/* Writes a non-negative 63-bit hash of each value, including nulls. Equal numbers hash alike as ints, floats or
 * decimals. */
static void hash_column(uint64_t *restrict to, const mr_column *a, uint64_t seed, size_t rows)
{
    const uint64_t *x = a->numbers, offset = splitmix64(seed + UINT64_C(0x9E3779B97F4A7C15));
    int64_t unit = unit_of(a->type);
    if (mr_type_is_text(a->type)) {
        ROWS
            to[i] = mr_hash_xxh3(a->strings[i].at, a->strings[i].size, seed) >> 1;
    } else if (a->type == MR_TYPE_FLOAT) {
        ROWS
            to[i] = splitmix64(float_hash_key(mr_double_of(x[i])) + offset) >> 1;
    } else if (unit > 1) {
        ROWS {
            int64_t units = (int64_t)x[i];
            double as_float = mr_decimal_to_float(units, mr_type_scale(a->type));
            to[i] = splitmix64((units % unit ? float_hash_key(as_float) : (uint64_t)(units / unit)) + offset) >> 1;
        }
    } else {
        ROWS
            to[i] = splitmix64(x[i] + offset) >> 1;
    }
    uint64_t null_hash = splitmix64(NAN_BITS + 1 + offset) >> 1;
    if (a->nulls)
        ROWS
            to[i] = select_word(a->null[i], null_hash, to[i]);
}

/* ---- checks and dispatch --------------------------------------------------------------------- */

/* Copies `a`, the result of a conversion of `b`, to `out`. Returns MR_CORRUPT, with the row in *failed, if `a` is null
 * where `b` is not. */
static mr_status require_no_new_nulls(mr_column *out, const mr_column *a, const mr_column *b, size_t rows,
                                      size_t *failed)
{
    for (*failed = 0; a->nulls && a->nulls != b->nulls && *failed < rows; ++*failed)
        if (a->null[*failed] && !mr_is_null(b, *failed))
            return MR_CORRUPT;
    mr_nulls_join(out, a, a, rows);
    if (mr_type_is_text(a->type))
        ROWS
            out->strings[i] = a->strings[i];
    else
        ROWS
            out->numbers[i] = a->numbers[i];
    return MR_OK;
}

/* Copies ints to `out`. A value outside [lower, upper] becomes null, or with `is_strict` returns MR_CORRUPT with its
 * row in *failed. */
static mr_status check_range(bool is_strict, mr_column *out, const mr_column *a, const mr_column *lower,
                             const mr_column *upper, size_t rows, size_t *failed)
{
    mr_nulls_join(out, a, a, rows);
    ROWS {
        int64_t value = (int64_t)a->numbers[i];
        out->numbers[i] = (uint64_t)value;
        if ((value >= (int64_t)lower->numbers[i] && value <= (int64_t)upper->numbers[i]) || mr_is_null(a, i))
            continue;
        if (is_strict) {
            *failed = i;
            return MR_CORRUPT;
        }
        mr_nulls_add(out, i, rows);
    }
    mr_nulls_zero_values(out, rows);
    return MR_OK;
}

mr_status mr_math(mr_math_operation operation, mr_column *out, const mr_column *a, const mr_column *b,
                  const mr_column *c, size_t rows, size_t *failed)
{
    mr_status status = MR_OK;
    if (operation == MR_MATH_REQUIRED)
        return require_no_new_nulls(out, a, b, rows, failed);
    if (operation == MR_MATH_NARROW || operation == MR_MATH_CHECK_RANGE)
        return check_range(operation == MR_MATH_CHECK_RANGE, out, a, b, c, rows, failed);
    if (operation == MR_MATH_HASH) {
        out->nulls = 0;
        hash_column(out->numbers, a, rows ? b->numbers[0] : 0, rows);
    } else if (operation >= MR_MATH_CLIP) {
        if (mr_type_is_text(a->type))
            clip_or_min_max(MR_TYPE_STRING, operation, out, *a, *b, *c, rows);
        else if (a->type == MR_TYPE_FLOAT)
            clip_or_min_max(MR_TYPE_FLOAT, operation, out, *a, *b, *c, rows);
        else
            clip_or_min_max(MR_TYPE_INT, operation, out, *a, *b, *c, rows);
    } else {
        const int64_t *x = (const int64_t *)a->numbers, unit = unit_of(a->type);
        uint64_t *restrict to = out->numbers;
        mr_nulls_join(out, a, b, rows);
        if (a->type == MR_TYPE_FLOAT)
            compute_floats(operation, to, a->numbers, b->numbers, rows);
        else if (operation == MR_MATH_POW)
            status = int_powers(out, a->numbers, b->numbers, rows, failed);
        else
            ROWS
                to[i] = (uint64_t)(((x[i] > 0) - (x[i] < 0)) * unit);
    }
    mr_nulls_zero_values(out, rows);
    return status;
}
