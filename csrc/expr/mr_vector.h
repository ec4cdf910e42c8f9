/* The inner loops of expressions and selections, compiled for each instruction set (mr_dispatch.h); without nulls. */
#ifndef MR_VECTOR_H
#define MR_VECTOR_H

#include "expr/mr_compute.h"

typedef struct mr_vector {
    /* Sets to[i] to the result of an operation on x[i] and y[i]: ADD, SUBTRACT, MULTIPLY, EQUAL and LESS of ints and
     * floats, ABSOLUTE_FLOAT, DIVIDE_FLOAT, TO_FLOAT of ints, AND, OR and NOT. Returns whether an int overflowed, or a
     * float was divided by zero. */
    int (*apply)(mr_operation operation, uint64_t *to, const uint64_t *x, const uint64_t *y, size_t rows);

    /* Sets to[i] to x[i] where wanted[i] is 1, and to y[i] where it is 0. */
    void (*choose)(uint64_t *to, const uint64_t *wanted, const uint64_t *x, const uint64_t *y, size_t rows);

    /* Sets to[i] to the bits of the float x[i] / unit. Returns 0 if a float cannot hold some x[i] exactly. */
    int (*unscale)(uint64_t *to, const uint64_t *x, double unit, size_t rows);

    /* Lists the rows whose value is not 0, and returns how many. `selection` has room for MR_BATCH rows. */
    size_t (*select)(const uint64_t *wanted, size_t rows, uint16_t *selection);

    /* Sets to[i] to codes[selection[i]]. The selection ascends, and `to` may be `codes`. */
    void (*take_codes)(uint32_t *to, const uint32_t *codes, const uint16_t *selection, size_t count);

    /* Returns the offset of the first occurrence of a part, which is not empty, in a text; SIZE_MAX: there is none. */
    size_t (*find)(mr_string text, mr_string part);
} mr_vector;

extern const mr_vector mr_vector_scalar; /* of the baseline instruction set, which is NEON on arm64 */
#if defined(__x86_64__)
extern const mr_vector mr_vector_avx2, mr_vector_avx512;
#endif

#endif
