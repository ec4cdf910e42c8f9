/* The `math.*` operations of expressions. mrcore/engine/expr/math_operations.py defines each in Python. */
#ifndef MR_MATH_H
#define MR_MATH_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef enum {
    MR_MATH_SQRT,
    MR_MATH_EXP,
    MR_MATH_LOG, /* the logarithm of a to base b */
    MR_MATH_LOG10,
    MR_MATH_LOG1P,
    MR_MATH_POW, /* for ints or floats */
    MR_MATH_FLOOR,
    MR_MATH_CEIL,
    MR_MATH_IS_NAN,
    MR_MATH_IS_FINITE,
    MR_MATH_IS_INFINITE,
    MR_MATH_FLOAT32, /* rounds to the nearest 32-bit float */
    MR_MATH_SIGN,    /* for any numeric type; the operations above, except POW, need floats */
    MR_MATH_CLIP,    /* clamps a to [b, c]; a null bound is ignored */
    MR_MATH_LEAST,   /* the smaller of a and b, of any type; null or NaN only if both are */
    MR_MATH_GREATEST,
    MR_MATH_HASH,       /* hashes a with the seed b; a null also has a hash */
    MR_MATH_REQUIRED,   /* returns a, but fails if a is null where b is not */
    MR_MATH_NARROW,     /* the int a if it is in [b, c], and otherwise null */
    MR_MATH_CHECK_RANGE /* returns the int a, but fails if it is outside [b, c] */
} mr_math_operation;

/* Computes a math operation into the preallocated column `out`. Pass `a` for unused operands. Returns MR_OVERFLOW if an
 * int overflows. Returns MR_CORRUPT, with the row in *failed, for a negative int exponent or a failed CHECK_RANGE or
 * REQUIRED. */
mr_status mr_math(mr_math_operation operation, mr_column *out, const mr_column *a, const mr_column *b,
                  const mr_column *c, size_t rows, size_t *failed);

#endif
