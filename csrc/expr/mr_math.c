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

/* The compiler vectorizes no loop that compares floats, so these work on their bits. */
INLINE uint64_t is_nan(uint64_t bits)
{
    return (INFINITY_BITS - (bits & INT64_MAX)) >> 63;
}

/* Returns x if `is_x` is 1, and y if it is 0. */
INLINE uint64_t either(uint64_t is_x, uint64_t x, uint64_t y)
{
    return y ^ ((x ^ y) & (0 - is_x));
}

/* Adding 2^52 rounds to a whole number. The baseline of x86-64 has no instruction for floor(). */
INLINE uint64_t down(uint64_t bits)
{
    uint64_t size = bits & INT64_MAX, sign = bits & SIGN_BIT;
    double near = mr_double_of(mr_bits_of(mr_double_of(size) + 0x1p52 - 0x1p52) | sign);
    double made = near - mr_double_of(either(mr_bits_of(mr_double_of(bits) - near) >> 63, mr_bits_of(1), 0));
    return either((size - mr_bits_of(0x1p52)) >> 63, mr_bits_of(made), bits);
}

static void roots(uint64_t *to, const uint64_t *x, size_t rows)
{
    size_t i = 0;
#if defined(__x86_64__) /* sqrt() may set errno, so the compiler takes one at a time */
    for (; i + 2 <= rows; i += 2)
        _mm_storeu_pd((double *)(to + i), _mm_sqrt_pd(_mm_loadu_pd((const double *)(x + i))));
#endif
    for (; i < rows; i++)
        to[i] = mr_bits_of(sqrt(mr_double_of(x[i])));
}

/* Raises floats to one power. */
INLINE void powers(uint64_t *restrict to, const uint64_t *x, double y, size_t rows)
{
    if (y == 0.5) {
        roots(to, x, rows);
    } else if (y >= 2 && y < 10 && y == (int)y) {
        for (int done = 1; done < (int)y; done++)
            ROWS
                to[i] = mr_bits_of(mr_double_of(done == 1 ? x[i] : to[i]) * mr_double_of(x[i]));
    } else {
        ROWS
            to[i] = mr_bits_of(pow(mr_double_of(x[i]), y));
    }
}

static void of_floats(mr_math_operation operation, uint64_t *restrict to, const uint64_t *x, const uint64_t *y,
                      size_t rows)
{
    switch (operation) {
    case MR_MATH_SQRT:
        roots(to, x, rows);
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
            powers(to, x, mr_double_of(y[0]), rows);
        else
            ROWS
                powers(to + i, x + i, mr_double_of(y[i]), 1);
        break;
    case MR_MATH_FLOOR:
        ROWS
            to[i] = down(x[i]);
        return;
    case MR_MATH_CEIL:
        ROWS
            to[i] = down(x[i] ^ SIGN_BIT) ^ SIGN_BIT;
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
        ROWS
            to[i] = either(is_nan(x[i]) | ((x[i] & INT64_MAX) - 1) >> 63, x[i], (x[i] & SIGN_BIT) | mr_bits_of(1));
        return;
    }
    ROWS
        to[i] = either(is_nan(to[i]), NAN_BITS, to[i]); /* processors differ in the sign of the NaN that they make */
}

/* ---- ints ------------------------------------------------------------------------------------ */

static mr_status int_powers(mr_column *out, const uint64_t *x, const uint64_t *y, size_t rows, size_t *failed)
{
    ROWS {
        int64_t base = (int64_t)x[i], left = mr_is_null(out, i) ? 0 : (int64_t)y[i], made = left & 1 ? base : 1;
        if (left < 0) {
            *failed = i;
            return MR_CORRUPT;
        }
        while (left >>= 1)
            if (__builtin_mul_overflow(base, base, &base) || (left & 1 && __builtin_mul_overflow(made, base, &made)))
                return MR_OVERFLOW;
        out->numbers[i] = (uint64_t)made;
    }
    return MR_OK;
}

static int64_t unit_of(mr_type type)
{
    return mr_type_is_decimal(type) ? (int64_t)mr_decimal_units[mr_type_scale(type)] : 1;
}

/* ---- bounds ---------------------------------------------------------------------------------- */

/* The callers give `type` as a constant, so each has a loop without tests of it. With a NaN, nothing is less. */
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

static const uint8_t *null_flags(const mr_column *column)
{
    static const uint8_t none[MR_BATCH];
    return column->nulls ? column->null : none;
}

INLINE void bound(mr_type type, mr_math_operation operation, mr_column *out, mr_column a, mr_column b, mr_column c,
                  size_t rows)
{
    const uint8_t *no_a = null_flags(&a), *no_b = null_flags(&b), *no_c = null_flags(&c);
    uint64_t *restrict to = out->numbers;
    if (operation == MR_MATH_CLIP) {
        ROWS {
            int is_b = is_less(type, &a, &b, i) & !no_b[i], is_c = is_less(type, &c, &a, i) & !no_c[i];
            if (type == MR_TYPE_STRING)
                out->strings[i] = (is_b ? b : is_c ? c : a).strings[i];
            else
                to[i] = either(is_b, b.numbers[i], either(is_c, c.numbers[i], a.numbers[i]));
        }
        mr_nulls_join(out, &a, &a, rows);
        return;
    }
    mr_column low = operation == MR_MATH_LEAST ? b : a, high = operation == MR_MATH_LEAST ? a : b;
    ROWS {
        int yields = no_a[i] | (type == MR_TYPE_FLOAT && is_nan(a.numbers[i]));
        int is_b = (is_less(type, &low, &high, i) | yields) & !no_b[i];
        if (type == MR_TYPE_STRING)
            out->strings[i] = (is_b ? b : a).strings[i];
        else
            to[i] = either(is_b, b.numbers[i], a.numbers[i]);
    }
    uint8_t *restrict null = out->null;
    uint32_t nulls = 0;
    if (a.nulls && b.nulls)
        ROWS
            nulls += null[i] = no_a[i] & no_b[i];
    out->nulls = nulls;
}

/* ---- hashes ---------------------------------------------------------------------------------- */

/* The output function of SplitMix64 (Steele, Lea and Flood, OOPSLA 2014), with Stafford's constants. */
INLINE uint64_t mixed(uint64_t x)
{
    x = (x ^ x >> 30) * UINT64_C(0xBF58476D1CE4E5B9);
    x = (x ^ x >> 27) * UINT64_C(0x94D049BB133111EB);
    return x ^ x >> 31;
}

INLINE uint64_t word_of(double x)
{
    if (x >= -0x1p63 && x < 0x1p63 && x == (double)(int64_t)x)
        return (uint64_t)(int64_t)x;
    return isnan(x) ? NAN_BITS : mr_bits_of(x);
}

static void hash(uint64_t *restrict to, const mr_column *a, uint64_t seed, size_t rows)
{
    const uint64_t *x = a->numbers, offset = mixed(seed + UINT64_C(0x9E3779B97F4A7C15));
    int64_t unit = unit_of(a->type);
    if (mr_type_is_text(a->type)) {
        ROWS
            to[i] = mr_hash_xxh3(a->strings[i].at, a->strings[i].size, seed) >> 1;
    } else if (a->type == MR_TYPE_FLOAT) {
        ROWS
            to[i] = mixed(word_of(mr_double_of(x[i])) + offset) >> 1;
    } else if (unit > 1) {
        ROWS {
            int64_t units = (int64_t)x[i];
            double near = mr_decimal_to_float(units, mr_type_scale(a->type));
            to[i] = mixed((units % unit ? word_of(near) : (uint64_t)(units / unit)) + offset) >> 1;
        }
    } else {
        ROWS
            to[i] = mixed(x[i] + offset) >> 1;
    }
    uint64_t of_null = mixed(NAN_BITS + 1 + offset) >> 1;
    if (a->nulls)
        ROWS
            to[i] = either(a->null[i], of_null, to[i]);
}

/* ---- all ------------------------------------------------------------------------------------- */

static mr_status require(mr_column *out, const mr_column *a, const mr_column *b, size_t rows, size_t *failed)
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

static mr_status narrow(bool is_strict, mr_column *out, const mr_column *a, const mr_column *least,
                        const mr_column *most, size_t rows, size_t *failed)
{
    mr_nulls_join(out, a, a, rows);
    ROWS {
        int64_t value = (int64_t)a->numbers[i];
        out->numbers[i] = (uint64_t)value;
        if ((value >= (int64_t)least->numbers[i] && value <= (int64_t)most->numbers[i]) || mr_is_null(a, i))
            continue;
        if (is_strict) {
            *failed = i;
            return MR_CORRUPT;
        }
        mr_nulls_add(out, i, rows);
    }
    mr_nulls_clear(out, rows);
    return MR_OK;
}

mr_status mr_math(mr_math_operation operation, mr_column *out, const mr_column *a, const mr_column *b,
                  const mr_column *c, size_t rows, size_t *failed)
{
    mr_status status = MR_OK;
    if (operation == MR_MATH_REQUIRED)
        return require(out, a, b, rows, failed);
    if (operation == MR_MATH_NARROW || operation == MR_MATH_CHECK_RANGE)
        return narrow(operation == MR_MATH_CHECK_RANGE, out, a, b, c, rows, failed);
    if (operation == MR_MATH_HASH) {
        out->nulls = 0;
        hash(out->numbers, a, rows ? b->numbers[0] : 0, rows);
    } else if (operation >= MR_MATH_CLIP) {
        if (mr_type_is_text(a->type))
            bound(MR_TYPE_STRING, operation, out, *a, *b, *c, rows);
        else if (a->type == MR_TYPE_FLOAT)
            bound(MR_TYPE_FLOAT, operation, out, *a, *b, *c, rows);
        else
            bound(MR_TYPE_INT, operation, out, *a, *b, *c, rows);
    } else {
        const int64_t *x = (const int64_t *)a->numbers, unit = unit_of(a->type);
        uint64_t *restrict to = out->numbers;
        mr_nulls_join(out, a, b, rows);
        if (a->type == MR_TYPE_FLOAT)
            of_floats(operation, to, a->numbers, b->numbers, rows);
        else if (operation == MR_MATH_POW)
            status = int_powers(out, a->numbers, b->numbers, rows, failed);
        else
            ROWS
                to[i] = (uint64_t)(((x[i] > 0) - (x[i] < 0)) * unit);
    }
    mr_nulls_clear(out, rows);
    return status;
}
