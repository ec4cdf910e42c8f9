/* The values of the mapper machine: their truth, their order, and sets of them.
 *
 * Like the other parts of mr_mapper.c, a function here returns 0 if the record must fall back. `result` may be the
 * register of an operand, so operands are passed by value.
 */
#ifndef MR_MAPPER_VALUES_H
#define MR_MAPPER_VALUES_H

#include <math.h>

#include "base/mr_bytes.h"
#include "mapper/mr_mapper.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))
#define NEVER_INLINE static __attribute__((noinline)) /* leaves the processor's registers to the frequent cases */

#define EXACT_INT_MAX ((int64_t)1 << 53) /* a double holds every int up to this one */

typedef mr_mapper_value value;

/* Field by field, because one wide load would wait for the narrow stores that have just written them. */
ALWAYS_INLINE value load(const volatile value *source)
{
    return (value){.integer = source->integer, .size = source->size, .type = source->type};
}

ALWAYS_INLINE int set_value(value *result, value source)
{
    *result = source;
    return 1;
}

ALWAYS_INLINE int set_bool(value *result, int truth)
{
    return set_value(result, (value){.integer = truth != 0, .type = MR_MAPPER_BOOL});
}

ALWAYS_INLINE int set_int(value *result, int64_t integer)
{
    return set_value(result, (value){.integer = integer, .type = MR_MAPPER_INT});
}

/* NaN is left to CPython: keys and some aggregates refuse it, and `in` finds it by identity. */
ALWAYS_INLINE int set_float(value *result, double real)
{
    return !isnan(real) && set_value(result, (value){.real = real, .type = MR_MAPPER_FLOAT});
}

ALWAYS_INLINE value text_between(value text, size_t start, size_t stop)
{
    return (value){.text = text.text + start, .size = (uint32_t)(stop - start), .type = text.type};
}

ALWAYS_INLINE int is_true(value operand)
{
    if (operand.type & MR_MAPPER_INTEGRAL)
        return operand.integer != 0;
    return operand.type == MR_MAPPER_FLOAT ? operand.real != 0 : operand.size != 0;
}

/* Whether both are str, or both are bytes. */
ALWAYS_INLINE int are_text(value left, value right)
{
    return (left.type & right.type & MR_MAPPER_TEXT) != 0;
}

ALWAYS_INLINE int are_integral(value left, value right)
{
    return (left.type & MR_MAPPER_INTEGRAL) && (right.type & MR_MAPPER_INTEGRAL);
}

/* Converts a number without rounding it. */
ALWAYS_INLINE int to_double(value number, double *real)
{
    if (number.type == MR_MAPPER_FLOAT) {
        *real = number.real;
        return 1;
    }
    *real = (double)number.integer;
    return (number.type & MR_MAPPER_INTEGRAL) && number.integer >= -EXACT_INT_MAX && number.integer <= EXACT_INT_MAX;
}

/* Converts a double as int() does. */
ALWAYS_INLINE int truncate_double(value *result, double real)
{
    return real >= -0x1p63 && real < 0x1p63 && set_int(result, (int64_t)real);
}

ALWAYS_INLINE int equal(value *result, value left, value right)
{
    double left_real, right_real;
    if (are_text(left, right))
        return set_bool(result, left.size == right.size && mr_bytes_same(left.text, right.text, left.size));
    if (are_integral(left, right))
        return set_bool(result, left.integer == right.integer);
    const uint32_t types = left.type | right.type;
    if (!(types & ~MR_MAPPER_NUMBER))
        return to_double(left, &left_real) && to_double(right, &right_real) &&
               set_bool(result, left_real == right_real);
    if ((types & ~MR_MAPPER_SCALAR) && !(types & MR_MAPPER_NONE))
        return 0;
    return set_bool(result, types == MR_MAPPER_NONE);
}

ALWAYS_INLINE int less(value *result, value left, value right)
{
    double left_real, right_real;
    if (are_integral(left, right))
        return set_bool(result, left.integer < right.integer);
    if (are_text(left, right)) { /* UTF-8 has the order of its code points */
        const int order = memcmp(left.text, right.text, left.size < right.size ? left.size : right.size);
        return set_bool(result, order ? order < 0 : left.size < right.size);
    }
    return to_double(left, &left_real) && to_double(right, &right_real) && set_bool(result, left_real < right_real);
}

/* Returns the one form that a set has for all equal scalars, such as 1, 1.0 and True. */
ALWAYS_INLINE value canonical(value scalar)
{
    value whole;
    if (scalar.type == MR_MAPPER_BOOL)
        scalar.type = MR_MAPPER_INT;
    if (scalar.type == MR_MAPPER_FLOAT && truncate_double(&whole, scalar.real) && (double)whole.integer == scalar.real)
        return whole;
    return scalar;
}

/* Returns the slot of a set that has a canonical scalar, or the free one where it belongs (linear probing). */
ALWAYS_INLINE size_t slot_of(const value *slots, uint32_t slot_count, value scalar)
{
    const uint64_t multiplier = 0x9E3779B97F4A7C15ull; /* of Fibonacci hashing */
    const int is_text = (scalar.type & MR_MAPPER_TEXT) != 0;
    uint64_t hash = is_text ? 0 : (uint64_t)scalar.integer;
    if (is_text) {
        size_t at = 0;
        for (; at + 8 <= scalar.size; at += 8)
            hash = (hash ^ hash >> 32 ^ mr_bytes_load(scalar.text + at, 8)) * multiplier;
        hash ^= mr_bytes_load(scalar.text + at, 8) & (((uint64_t)1 << 8 * (scalar.size - at)) - 1);
    }
    for (size_t index = (hash ^ hash >> 32) * multiplier >> 40;; index++) {
        index &= slot_count - 1;
        const value *slot = slots + index;
        if (!slot->type)
            return index;
        if (slot->type == scalar.type && slot->size == scalar.size &&
            (is_text ? mr_bytes_same(slot->text, scalar.text, scalar.size) : slot->integer == scalar.integer))
            return index;
    }
}

ALWAYS_INLINE int is_member(value *result, value scalar, value set)
{
    if (set.type != MR_MAPPER_SET || !(scalar.type & MR_MAPPER_SCALAR))
        return 0;
    return set_bool(result, set.items[slot_of(set.items, set.size, canonical(scalar))].type != 0);
}

#endif
