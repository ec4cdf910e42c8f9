/* Operations on cells (serialized nested or wide values, see mr_cell.h) other than the list functions: conversion to
 * text, and arithmetic on wide numbers (mr_wide.h).
 *
 * mrcore/engine/expr/cells_operations.py and wide_values.py define their semantics. Unusual and invalid rows fall back
 * to Python, so only Python raises errors.
 */
#ifndef MR_CELL_FUNCTIONS_H
#define MR_CELL_FUNCTIONS_H

#include "values/mr_cell.h"

#define MR_LIMB_BITS 26 /* five limbs hold a wide number, and 2^37 limbs can be summed in an int64 */

typedef enum {
    MR_CELL_PYTHON,      /* every row falls back to Python */
    MR_CELL_SAME,        /* the bytes of a, reinterpreted as another type */
    MR_CELL_JSON,        /* the cell a as JSON, in which NaN and infinities are null */
    MR_CELL_FINITE_JSON, /* the canonical JSON a, with NaN and infinities replaced by null */
    MR_CELL_JSON_FIELD,  /* like FINITE_JSON, but a string is unquoted, as in a CSV field */
    MR_UUID_TEXT,        /* a UUID as text, in quotes if `number` is set */
    MR_CELL_MEMBER,      /* the scalar a encoded as a list member; a null member if b is not 0 */
    MR_CELL_OF_MEMBERS,  /* the list built from a, a list of encoded members */
    MR_WIDE_TEXT,
    MR_WIDE_KEY, /* 16 bytes that sort as the numbers do */
    MR_WIDE_OF_KEY,
    MR_WIDE_LIMB,     /* limb `number` of a, where 0 is the lowest; only the fifth is signed */
    MR_WIDE_OF_LIMBS, /* recombines the sums a, b and c of three consecutive limbs, highest first */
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
    const mr_layout *layout; /* the type of a for MR_CELL_JSON, or of the result for MR_CELL_OF_MEMBERS */
    unsigned number;
    unsigned scale_a, scale_b, scale_out; /* fractional digits; each column holds wide numbers, ints or decimals */
} mr_cell_call;

/* Applies call->operation, an operation on nested values or 128-bit numbers, to the rows in [*row, rows) that are not
 * already null in `out`. Advances *row. New strings are written to `buffer`. Returns MR_NEED_ROOM if it is full, or
 * MR_CORRUPT if row *row must fall back to Python. */
mr_status mr_cell_compute(const mr_cell_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t *row, size_t rows, mr_room_left *buffer);

#endif
