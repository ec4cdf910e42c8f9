/* The operations `math.*` of expressions. mrcore/engine/expr/math_operations.py says in Python what each means. */
#ifndef MR_MATH_H
#define MR_MATH_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef enum {
    MR_MATH_SQRT,
    MR_MATH_EXP,
    MR_MATH_LOG, /* of a to the base b */
    MR_MATH_LOG10,
    MR_MATH_LOG1P,
    MR_MATH_POW, /* of ints or floats */
    MR_MATH_FLOOR,
    MR_MATH_CEIL,
    MR_MATH_IS_NAN,
    MR_MATH_IS_FINITE,
    MR_MATH_IS_INFINITE,
    MR_MATH_FLOAT32, /* the nearest float of 32 bits */
    MR_MATH_SIGN,    /* of any number; those above take floats */
    MR_MATH_CLIP,    /* a, but at least b and at most c, unless these are null */
    MR_MATH_LEAST,   /* of a and b, of any type; it is null or NaN only if both are */
    MR_MATH_GREATEST,
    MR_MATH_HASH,       /* of a with the seed b; also of a null */
    MR_MATH_REQUIRED,   /* a, which is null where b is, and must not be elsewhere */
    MR_MATH_NARROW,     /* the int a if it is in the range from b to c, and else null */
    MR_MATH_CHECK_RANGE /* the int a, which must be in that range */
} mr_math_operation;

/* Makes the values of `out`, as mr_convert() does. MR_OVERFLOW: an int left its range. MR_CORRUPT: in row *failed, an
 * int has a negative exponent or is not in the checked range, or a required value is null. */
mr_status mr_math(mr_math_operation operation, mr_column *out, const mr_column *a, const mr_column *b,
                  const mr_column *c, size_t rows, size_t *failed);

#endif
