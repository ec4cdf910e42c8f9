/* Assembles cells (mr_cell.h) from the leaves of a nested Parquet column (Melnik et al., Dremel, VLDB 2010, section 4).
 *
 * A leaf is a sequence of entries, each with a repetition level, a definition level and perhaps a value. The entries of
 * some rows are first copied out of their pages, because a row may span pages. The values are laid out as in the cell
 * of a list, so that such a cell takes one copy: those of a fixed width are packed, and all others are members.
 */
#ifndef MR_PARQUET_NESTED_H
#define MR_PARQUET_NESTED_H

#include "formats/mr_parquet_page.h"
#include "values/mr_cell.h"

#define MR_NESTED_SLACK 64 /* bytes behind the values of a leaf that may be read and written */

typedef struct {
    uint32_t offset; /* of its value, which ends where that of the next entry begins */
    uint16_t repetition, definition;
} mr_nested_entry;

typedef struct {
    mr_nested_entry *entries; /* `count`, and one more for the end of the values */
    uint8_t *values;
    uint32_t count, size;
    uint32_t rows, first_row;                         /* how many rows have begun, and the first of the window */
    uint32_t next, stop;                              /* the entries that are left of the row in assembly */
    uint32_t row_starts[2 * MR_BATCH + 1];            /* the first entry of each row, and then `count` */
    uint32_t definitions[MR_BATCH + MR_HYBRID_SLACK]; /* for mr_parquet_page */
} mr_nested_leaf;

/* What the file says of a node of the layout. */
typedef struct {
    uint32_t definition;  /* a lower level is a null; of a list, this level is an empty one */
    uint32_t repetition;  /* the number of lists around it */
    mr_nested_leaf *leaf; /* the first one below it */
} mr_nested_node;

/* Returns how many bytes mr_nested_add() may append to the values. */
size_t mr_nested_size(const mr_column *values, size_t count);

/* Appends the entries of a page's window, given its values, to a leaf with at most MR_BATCH rows.
 * MR_CORRUPT: the levels are invalid. MR_OVERFLOW: `checks_times` is set, and a time has no year from 1 to 9999. */
mr_status mr_nested_add(mr_nested_leaf *leaf, const mr_layout *layout, mr_parquet_page *page, const mr_column *values,
                        int checks_times);

/* Drops the rows before the window. At most one row may be left. */
void mr_nested_compact(mr_nested_leaf *leaf);

/* Writes rows of the window to a column, as mr_parquet_page_fetch() does, from number *done on, and advances *done.
 * MR_NEED_ROOM: that cell does not fit. MR_CORRUPT: the levels contradict each other. */
mr_status mr_nested_fetch(const mr_layout *layout, const mr_nested_node *node, const uint16_t *selection, size_t count,
                          mr_column *into, size_t at, size_t *done, mr_room_left *room);

#endif
