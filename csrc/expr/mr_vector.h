/* The inner loops of expressions and filters, compiled for each instruction set (mr_dispatch.h). They ignore null
 * flags. */
#ifndef MR_VECTOR_H
#define MR_VECTOR_H

#include "expr/mr_compute.h"

typedef struct mr_vector {
    /* Sets to[i] to the result of an operation on x[i] and y[i]: ADD, SUBTRACT, MULTIPLY, EQUAL and LESS of ints and
     * floats, ABSOLUTE_FLOAT, DIVIDE_FLOAT, TO_FLOAT of ints, AND, OR and NOT. Returns whether an int overflowed, or a
     * float was divided by zero. */
    int (*apply)(mr_operation operation, uint64_t *to, const uint64_t *x, const uint64_t *y, size_t rows);

    /* Sets to[i] to x[i] where condition[i] is 1, and to y[i] where it is 0. */
    void (*choose)(uint64_t *to, const uint64_t *condition, const uint64_t *x, const uint64_t *y, size_t rows);

    /* Sets to[i] to the bits of the double x[i] / unit. Returns 0 if any x[i] needs more than 53 bits. */
    int (*unscale)(uint64_t *to, const uint64_t *x, double unit, size_t rows);

    /* Writes the indices of the nonzero rows to `selection`, which has MR_BATCH entries. Returns their count. */
    size_t (*select)(const uint64_t *condition, size_t rows, uint16_t *selection);

    /* Sets to[i] to codes[selection[i]]. The selection must be increasing, and `to` may equal `codes`. */
    void (*take_codes)(uint32_t *to, const uint32_t *codes, const uint16_t *selection, size_t count);

    /* Returns the offset of the first occurrence of the non-empty `needle`, or SIZE_MAX if there is none. */
    size_t (*find)(mr_string text, mr_string needle);
} mr_vector;

extern const mr_vector mr_vector_scalar; /* uses the baseline instruction set, which includes NEON on arm64 */
#if defined(__x86_64__)
extern const mr_vector mr_vector_avx2, mr_vector_avx512;
#endif

#endif
