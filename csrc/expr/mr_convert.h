/* Operations of mr_compute() that make a new value of each row's own: parts of a text, other text, and other numbers.
 *
 * What is made of a null is null. mrcore/engine/expr/expressions.py says in Python what each operation means.
 */
#ifndef MR_CONVERT_H
#define MR_CONVERT_H

#include "base/mr_column.h"
#include "base/mr_status.h"

/* Numbers behind those of mr_operation. */
typedef enum {
    MR_CONVERT = 64,    /* from here on */
    MR_SPLIT_PART = 64, /* part c of text a between texts b, counted from 1, or from the end by -1 */
    MR_STRIP = 65,      /* without blanks, tabs and line ends at both ends */
    MR_LOWER = 66,
    MR_UPPER = 67,
    MR_REPLACE = 68,    /* text a with c in place of each b */
    MR_TO_TEXT = 69,    /* as CSV has the value; null of bytes that are no text. Of text, its bytes */
    MR_TO_INT = 70,     /* without its fraction; null of NaN, and of text that is no int */
    MR_READ_FLOAT = 71, /* the float in a text; null of other text */
    MR_ROUND = 72,      /* a to b places; mr_round.h says how */
    MR_CONVERT_END
} mr_conversion;

/* Memory for text that is made. It must last as long as the columns. */
typedef struct {
    uint8_t *at;
    size_t room;
    size_t used; /* when there was too little room: how much the batch needs up to here */
} mr_arena;

/* Makes the values of `out`, which has room for them. Of `b` and `c`, those that the operation does not take are `a`.
 * MR_OVERFLOW: an int left its range. MR_NEED_ROOM: the arena is too small. */
mr_status mr_convert(mr_conversion operation, mr_column *out, const mr_column *a, const mr_column *b,
                     const mr_column *c, size_t rows, mr_arena *arena);

#endif
