/* The operations on cells that are not about lists: their text, and the arithmetic of wide numbers (mr_wide.h).
 *
 * mrcore/engine/expr/cells_operations.py and wide_values.py say what they mean. Python computes each row that is rare
 * or faulty, so it alone has the errors.
 */
#ifndef MR_CELL_FUNCTIONS_H
#define MR_CELL_FUNCTIONS_H

#include "values/mr_cell.h"

#define MR_LIMB_BITS 26 /* five limbs hold a wide number, and an int64 holds the sum of 2^37 of each */

typedef enum {
    MR_CELL_PYTHON,      /* no row is computed here */
    MR_CELL_SAME,        /* the bytes of a, as another type */
    MR_CELL_JSON,        /* the cell a as JSON, in which NaN and infinities are null */
    MR_CELL_FINITE_JSON, /* the same of canonical JSON */
    MR_CELL_JSON_FIELD,  /* canonical JSON as CSV has it: the same, but a string has no quotes */
    MR_UUID_TEXT,        /* number: whether it has quotes */
    MR_CELL_MEMBER,      /* the plain value a as a member of a list; a null if b is not 0 */
    MR_CELL_OF_MEMBERS,  /* the list whose members are the elements of the list a */
    MR_WIDE_TEXT,
    MR_WIDE_KEY, /* 16 bytes that sort as the numbers do */
    MR_WIDE_OF_KEY,
    MR_WIDE_LIMB,     /* the limb `number`, from the lowest on; only the fifth has a sign */
    MR_WIDE_OF_LIMBS, /* a, b and c are the sums of consecutive limbs, from the highest on */
    MR_WIDE_FLOAT,
    MR_WIDE_MEAN, /* a divided by the count b, as a float */
    MR_WIDE_INT,
    MR_WIDE_RESCALE,
    MR_WIDE_EQUAL,
    MR_WIDE_LESS,
    MR_WIDE_ADD,
    MR_WIDE_SUBTRACT,
    MR_WIDE_MULTIPLY
} mr_cell_operation;

typedef struct {
    mr_cell_operation operation;
    const mr_layout *layout; /* of a for MR_CELL_JSON, and of the result for MR_CELL_OF_MEMBERS */
    unsigned number;
    unsigned scale_a, scale_b, scale_out; /* places of numbers, whose columns have cells, ints or decimals */
} mr_cell_call;

/* Computes the rows from *row on that are not null in `out`, and advances *row. Strings that it makes go to the room.
 * MR_NEED_ROOM: that is too small. MR_CORRUPT: Python must compute this row. */
mr_status mr_cell_compute(const mr_cell_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t *row, size_t rows, mr_room_left *room);

#endif
