/* List functions, and the functions that split text into lists. mrcore/engine/expr/list_operations.py defines their
 * semantics.
 *
 * A list is either a cell (the binary encoding of mr_cell.h) or JSON text. A list computed from a cell is a cell whose
 * elements have the default width of their type. Any other result list is JSON without whitespace, with values
 * formatted as in mr_lines.h, except that floats may be NaN, Infinity or -Infinity.
 */
#ifndef MR_LIST_FUNCTIONS_H
#define MR_LIST_FUNCTIONS_H

#include "expr/mr_convert.h"
#include "expr/mr_elements.h"

/* a, b and c are the operand columns. `first` and `second` are the option flags in mr_list_call. */
typedef enum {
    MR_SPLIT,     /* splits the text a at each b; first: the parts keep their trailing separator */
    MR_SPLIT_LEN, /* MR_SPLIT fused with MR_LEN */
    MR_SPLIT_GET, /* MR_SPLIT fused with MR_GET at index c */
    MR_FIELD,     /* the value of key b in object a */
    MR_LEN,
    MR_GET,  /* the element at index b; second: an index out of bounds gives null instead of an error */
    MR_HAS,  /* whether a contains b; first: null equals null; second: skip elements of other types */
    MR_JOIN, /* joins strings with the separator b; first: skip nulls */
    MR_SUM,
    MR_MEAN,
    MR_MIN,
    MR_MAX,
    MR_SLICE, /* c elements starting at index b, or all the rest if c is negative; first: pad with nulls */
    MR_CAST,
    MR_REVERSE,
    MR_SORT, /* first: descending; second: nulls come last */
    MR_UNIQUE,
    MR_COUNT_UNIQUE,
    MR_CHECK_KEYS /* true, or fails if JSON object a has a key that is not in b, where a NUL follows each key */
} mr_list_operation;

typedef struct {
    mr_list_operation operation;
    mr_type type;      /* the type that elements are decoded to */
    int converts;      /* the `allow_casts` argument of mr_element_read() */
    int first, second; /* option flags; see mr_list_operation */
    mr_list_fault fault;
    const mr_layout *layout; /* the type of the first operand's cells, or NULL if it is JSON */
    uint32_t field;          /* for MR_FIELD on cells: the index of the field in the struct */
} mr_list_call;

/* Computes a list operation into the preallocated column `out`. Pass `a` for unused operands. Returns MR_OVERFLOW if a
 * sum overflows, or MR_NEED_ROOM if the arena is too small. On MR_CORRUPT, call->fault describes the error. */
mr_status mr_list_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t rows, mr_arena *arena);

/* Splits each text of `a` at the separator `b`, for mr_list_compute(). Depending on call->operation, outputs the list
 * of parts, their count, or the part at index `c`. */
mr_status mr_split_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                           const mr_column *c, size_t rows, mr_arena *arena);

/* Returns whether the arena has `size` free bytes. If not, sets arena->used to the capacity needed. */
static inline int mr_list_has_room(mr_arena *arena, size_t size)
{
    if (size <= arena->room - arena->used)
        return 1;
    arena->used += size;
    return 0;
}

#endif
