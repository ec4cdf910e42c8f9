/* Explodes list columns into one row per element. One input batch may produce any number of output batches. */
#ifndef MR_EXPLODE_H
#define MR_EXPLODE_H

#include "expr/mr_elements.h"

/* An output batch ends once its repeated strings total this many bytes, because later steps may copy them. */
#define MR_EXPLODE_BYTES (1 << 20)

/* An exploded column, with the read position in its current list. */
typedef struct {
    const mr_layout *layout; /* the type of its binary-encoded lists (cells), or NULL for JSON lists */
    int keeps_cells;         /* output the elements still encoded, instead of decoding them to the column's type */
    mr_elements elements;    /* the iterator for a JSON list */
    mr_members members;      /* the iterator for a cell */
} mr_exploded;

typedef struct {
    uint32_t columns, lists;
    const uint32_t *places; /* indices of the list columns; there is at least one */
    mr_exploded *left;      /* the state of each list column */
    int empty_as_null, keep_nulls;
    size_t row;          /* the current input row; set to 0 for a new batch */
    int is_open;         /* that row's lists are partly consumed; set to 0 for a new batch */
    uint8_t *spare;      /* scratch, as large as all JSON lists of the batch together */
    mr_list_fault fault; /* set on MR_CORRUPT; fault.number is an index into `places` */
} mr_explode;

/* Produces the next output batch and sets *out_rows, which is 0 once the input batch is exhausted. `out` has a
 * preallocated column for each column of `in`; the exploded columns have their element types. */
mr_status mr_explode_next(mr_explode *state, const mr_column *in, size_t rows, mr_column *out, size_t *out_rows);

#endif
