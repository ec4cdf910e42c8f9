/* Values of the mapper machine: truth testing, comparison and set membership.
 *
 * As in the other parts of mr_mapper.c, an operation returns 0 if the record must fall back to CPython. `result` may be
 * the register of an operand, so operands are passed by value.
 */
#ifndef MR_MAPPER_VALUES_H
#define MR_MAPPER_VALUES_H

#include <math.h>

#include "base/mr_bytes.h"
#include "mapper/mr_mapper.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))
#define NEVER_INLINE static __attribute__((noinline)) /* keeps CPU registers free for the common cases */

#define EXACT_INT_MAX ((int64_t)1 << 53) /* a double represents every int up to this exactly */

/* The work budget per input byte, and the cost of a loop iteration. The budget keeps runs short, because signals are
 * not handled during a run. It still allows a loop over all pairs of a few hundred words. */
#define WORK_PER_BYTE 1024
#define WORK_PER_ITERATION 16

typedef mr_mapper_value value;

/* Copies a value field by field, because one wide load would stall on the narrow stores that just wrote it. */
ALWAYS_INLINE value load(const volatile value *source)
{
    return (value){.integer = source->integer, .size = source->size, .type = source->type};
}

/* Stores a result and returns 1, which means success. For the same reason, it does not copy the struct as a whole. */
ALWAYS_INLINE int set_value(value *result, value source)
{
    result->integer = source.integer;
    result->size = source.size;
    result->type = source.type;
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

/* Stores a float result. Returns 0 for NaN, to fall back to CPython: keys and some aggregates reject NaN, and `in`
 * matches it by identity. */
ALWAYS_INLINE int set_float(value *result, double real)
{
    return !isnan(real) && set_value(result, (value){.real = real, .type = MR_MAPPER_FLOAT});
}

/* Stores the list of the items that were written from machine->next_item up to `end`, and allocates them. */
ALWAYS_INLINE int set_list(mr_mapper *machine, value *result, value *end)
{
    const value *items = machine->next_item;
    machine->next_item = end;
    return set_value(result, (value){.items = items, .size = (uint32_t)(end - items), .type = MR_MAPPER_LIST});
}

/* Stores the text that was allocated since `start`. */
ALWAYS_INLINE int set_text(const mr_mapper *machine, value *result, const uint8_t *start, uint32_t type)
{
    return set_value(result, (value){.text = start, .size = (uint32_t)(machine->next_text - start), .type = type});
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

/* Returns whether both values are str, or both are bytes. */
ALWAYS_INLINE int are_text(value left, value right)
{
    return (left.type & right.type & MR_MAPPER_TEXT) != 0;
}

ALWAYS_INLINE int are_integral(value left, value right)
{
    return (left.type & MR_MAPPER_INTEGRAL) && (right.type & MR_MAPPER_INTEGRAL);
}

/* Converts a number to a double. Returns 0 if it is not a number, or might be rounded. */
ALWAYS_INLINE int to_double(value number, double *real)
{
    if (number.type == MR_MAPPER_FLOAT) {
        *real = number.real;
        return 1;
    }
    *real = (double)number.integer;
    return (number.type & MR_MAPPER_INTEGRAL) && number.integer >= -EXACT_INT_MAX && number.integer <= EXACT_INT_MAX;
}

/* Computes int(real). Returns 0 if the result does not fit int64. */
ALWAYS_INLINE int truncate_double(value *result, double real)
{
    return real >= -0x1p63 && real < 0x1p63 && set_int(result, (int64_t)real);
}

/* Computes left == right. Returns 0 to fall back to CPython. */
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
    /* Containers fall back, unless compared with None. Of the remaining cases, only None == None is true. */
    if ((types & ~MR_MAPPER_SCALAR) && !(types & MR_MAPPER_NONE))
        return 0;
    return set_bool(result, types == MR_MAPPER_NONE);
}

/* Computes left < right. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int less(value *result, value left, value right)
{
    double left_real, right_real;
    if (are_integral(left, right))
        return set_bool(result, left.integer < right.integer);
    if (are_text(left, right)) { /* UTF-8 bytes sort in code point order */
        const int order = memcmp(left.text, right.text, left.size < right.size ? left.size : right.size);
        return set_bool(result, order ? order < 0 : left.size < right.size);
    }
    return to_double(left, &left_real) && to_double(right, &right_real) && set_bool(result, left_real < right_real);
}

/* Returns the canonical form of a set member, so that equal scalars such as 1, 1.0 and True become identical. */
ALWAYS_INLINE value canonical(value scalar)
{
    value as_int;
    if (scalar.type == MR_MAPPER_BOOL)
        scalar.type = MR_MAPPER_INT;
    if (scalar.type == MR_MAPPER_FLOAT && truncate_double(&as_int, scalar.real) &&
        (double)as_int.integer == scalar.real)
        return as_int;
    return scalar;
}

/* Returns the index of the set slot that holds a canonical scalar, or of the empty slot where it belongs. */
ALWAYS_INLINE size_t slot_of(const value *slots, uint32_t slot_count, value scalar)
{
    const uint64_t multiplier = 0x9E3779B97F4A7C15ull; /* Fibonacci hashing, with linear probing */
    const int is_text = (scalar.type & MR_MAPPER_TEXT) != 0;
    uint64_t hash = is_text ? 0 : (uint64_t)scalar.integer;
    if (is_text) {
        size_t offset = 0;
        for (; offset + 8 <= scalar.size; offset += 8)
            hash = (hash ^ hash >> 32 ^ mr_bytes_load(scalar.text + offset, 8)) * multiplier;
        hash ^= mr_bytes_load(scalar.text + offset, 8) & (((uint64_t)1 << 8 * (scalar.size - offset)) - 1);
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

/* Computes `scalar in set`. Returns 0 if the operands are not a scalar and a set. */
ALWAYS_INLINE int is_member(value *result, value scalar, value set)
{
    if (set.type != MR_MAPPER_SET || !(scalar.type & MR_MAPPER_SCALAR))
        return 0;
    return set_bool(result, set.size && set.items[slot_of(set.items, set.size, canonical(scalar))].type != 0);
}

#endif
