/* The operations on lists, and those that split text. mrcore/engine/expr/list_operations.py says what they mean.
 *
 * Of a cell they make cells, whose elements have the plain width of their type (mr_cell.h). Other lists that they make
 * are JSON without blanks, whose values are written as mr_lines.h writes them, except that floats may be NaN, Infinity
 * and -Infinity.
 */
#ifndef MR_LIST_FUNCTIONS_H
#define MR_LIST_FUNCTIONS_H

#include "expr/mr_convert.h"
#include "expr/mr_elements.h"

typedef enum {
    MR_SPLIT,     /* text a at each b; first: parts end with b */
    MR_SPLIT_LEN, /* the same, and then MR_LEN */
    MR_SPLIT_GET, /* the same, and then MR_GET of index c */
    MR_FIELD,     /* the value of key b in object a */
    MR_LEN,
    MR_GET,  /* second: null if index b is out of bounds */
    MR_HAS,  /* first: null equals null; second: elements may have other types */
    MR_JOIN, /* first: nulls are left out */
    MR_SUM,
    MR_MEAN,
    MR_MIN,
    MR_MAX,
    MR_SLICE, /* from b on, c elements, or all if c is negative */
    MR_CAST,
    MR_REVERSE,
    MR_SORT, /* first: descending; second: nulls come last */
    MR_UNIQUE,
    MR_COUNT_UNIQUE
} mr_list_operation;

typedef struct {
    mr_list_operation operation;
    mr_type type;      /* as which the elements are read */
    int converts;      /* as of mr_element_read() */
    int first, second; /* options */
    mr_list_fault fault;
    const mr_layout *layout; /* of the cells of the first argument; NULL: it has JSON */
    uint32_t field;          /* for MR_FIELD of cells, its number in the struct */
} mr_list_call;

/* Has the contract of mr_convert(). With MR_CORRUPT, call->fault says why. */
mr_status mr_list_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t rows, mr_arena *arena);

/* Does so for the operations on text. */
mr_status mr_split_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                           const mr_column *c, size_t rows, mr_arena *arena);

/* Whether so many more bytes fit; else the arena says what it needs. */
static inline int mr_list_has_room(mr_arena *arena, size_t more)
{
    if (more <= arena->room - arena->used)
        return 1;
    arena->used += more;
    return 0;
}

#endif
