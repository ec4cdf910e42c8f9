/* The operations of mr_compute() that convert one value at a time: string functions, casts and rounding.
 *
 * A null operand gives a null result. mrcore/engine/expr/expressions.py defines each operation in Python.
 */
#ifndef MR_CONVERT_H
#define MR_CONVERT_H

#include "base/mr_column.h"
#include "base/mr_status.h"

#define MR_KEY_END "\x1f\x1e" /* separates a sort key from the text after it */

/* Operation codes, numbered above all values of mr_operation. */
typedef enum {
    MR_CONVERT = 64,    /* the first code */
    MR_SPLIT_PART = 64, /* splits a at the delimiter b and returns part c, where 1 is the first and -1 the last */
    MR_STRIP = 65,      /* removes ASCII whitespace from both ends */
    MR_LOWER = 66,
    MR_UPPER = 67,
    MR_REPLACE = 68,    /* replaces each b in a with c */
    MR_TO_TEXT = 69,    /* formats as in CSV; also casts between text and binary, with null for invalid UTF-8 */
    MR_SORT_TEXT = 70,  /* writes a float as text that sorts like it */
    MR_ADD_KEY = 71,    /* puts ISO 8601 and MR_KEY_END before a time; padded dates and other text are unchanged */
    MR_DROP_KEY = 72,   /* undoes ADD_KEY */
    MR_TO_INT = 73,     /* truncates; NaN and text that is not an int give null */
    MR_READ_FLOAT = 74, /* parses a float; invalid text gives null */
    MR_ROUND = 75,      /* rounds a to b decimal places (mr_round.h) */
    MR_CONVERT_END
} mr_conversion;

/* Memory for computed strings. It must outlive the columns that point into it. */
typedef struct {
    uint8_t *at;
    size_t room; /* capacity in bytes */
    size_t used; /* bytes in use; after MR_NEED_ROOM, the capacity needed so far */
} mr_arena;

/* Computes an operation into the preallocated column `out`. Pass `a` for unused operands. Returns MR_OVERFLOW if an
 * integer overflows, or MR_NEED_ROOM if the arena is too small. */
mr_status mr_convert(mr_conversion operation, mr_column *out, const mr_column *a, const mr_column *b,
                     const mr_column *c, size_t rows, mr_arena *arena);

#endif
