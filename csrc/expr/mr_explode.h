/* Makes a row of each element of lists. A batch may give any number of batches. */
#ifndef MR_EXPLODE_H
#define MR_EXPLODE_H

#include "expr/mr_elements.h"

/* A batch ends when the strings that it repeats have so many bytes, because later steps may copy them. */
#define MR_EXPLODE_BYTES (1 << 20)

/* A column that explodes, and what is left of its list at work. */
typedef struct {
    const mr_layout *layout; /* of its cells; NULL: it has JSON */
    int keeps_cells;         /* its elements are not read as the type of their column */
    mr_elements elements;    /* of JSON */
    mr_members members;      /* of a cell */
} mr_exploded;

typedef struct {
    uint32_t columns, lists;
    const uint32_t *places; /* of the columns with lists, of which there is one at least */
    mr_exploded *left;      /* for each of these */
    int empty_as_null, keep_nulls;
    size_t row;          /* the one at work; 0 for a new batch */
    int is_open;         /* `left` has the rest of its lists; 0 for a new batch */
    uint8_t *spare;      /* as large as all JSON lists of the batch */
    mr_list_fault fault; /* with MR_CORRUPT; its number is an index of `places` */
} mr_explode;

/* Makes the next rows of a batch; *made is 0 behind the last ones. `out` has the columns of `in`, with room for their
 * values, but those with lists have the types of their elements. */
mr_status mr_explode_next(mr_explode *state, const mr_column *in, size_t rows, mr_column *out, size_t *made);

#endif
