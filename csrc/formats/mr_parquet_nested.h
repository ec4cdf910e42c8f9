/* Assembles the values of a nested Parquet column from its leaves (Melnik et al., Dremel, VLDB 2010, section 4).
 *
 * Each result is a cell: a list or struct encoded as one byte string (mr_cell.h).
 *
 * A leaf is a sequence of entries, each with a repetition level, a definition level and an optional value. A row may
 * span pages, so the entries of a window of rows are first copied out of their pages. Their values are stored in the
 * format of list elements, so that a list takes a single copy: fixed-width values are packed, and other values have a
 * size prefix.
 */
#ifndef MR_PARQUET_NESTED_H
#define MR_PARQUET_NESTED_H

#include "formats/mr_parquet_page.h"
#include "values/mr_cell.h"

#define MR_NESTED_SLACK 64 /* bytes after a leaf's values that may be read and written */

typedef struct {
    uint32_t offset; /* start of the entry's value, which ends at the next entry's offset */
    uint16_t repetition, definition;
} mr_nested_entry;

typedef struct {
    mr_nested_entry *entries; /* `count` entries, plus a sentinel that marks the end of the values */
    uint8_t *values;
    uint32_t count, size;
    uint32_t rows, first_row;                         /* number of rows started; first row of the window */
    uint32_t next, stop;                              /* remaining entries of the row being assembled */
    uint32_t row_starts[2 * MR_BATCH + 1];            /* first entry of each row, followed by `count` */
    uint32_t definitions[MR_BATCH + MR_HYBRID_SLACK]; /* buffer for mr_parquet_page.definitions */
} mr_nested_leaf;

/* The Parquet levels of one node of an mr_layout. */
typedef struct {
    uint32_t definition;  /* a lower level means null; for a list, exactly this level means empty */
    uint32_t repetition;  /* number of enclosing lists */
    mr_nested_leaf *leaf; /* the first leaf under this node */
} mr_nested_node;

/* Returns how many bytes mr_nested_add() may append to the values. */
size_t mr_nested_size(const mr_column *values, size_t count);

/* Appends the entries of the page's current window, with their decoded `values`, to a leaf of at most MR_BATCH rows.
 *
 * Returns MR_CORRUPT if the levels are invalid, and MR_OVERFLOW if `checks_times` is set and a time is outside the
 * years 1 to 9999.
 */
mr_status mr_nested_add(mr_nested_leaf *leaf, const mr_layout *layout, mr_parquet_page *page, const mr_column *values,
                        int checks_times);

/* Measures the rows in the page's current window, given its decoded `values`, without buffering them.
 *
 * *current is the number of bytes so far of the row that is still open, and *longest that of the longest row. Returns
 * MR_CORRUPT if the levels are invalid.
 */
mr_status mr_nested_measure(mr_parquet_page *page, const mr_column *values, size_t *current, size_t *longest);

/* Discards the buffered rows before leaf->first_row. At most one row may remain. */
void mr_nested_compact(mr_nested_leaf *leaf);

/* Assembles the lists or structs of the selected rows from their buffered leaf columns, into `output`.
 *
 * Resumes at selected row *done and advances it. Returns MR_NEED_ROOM if that row does not fit in `buffer`, and
 * MR_CORRUPT if the levels are inconsistent.
 */
mr_status mr_nested_fetch(const mr_layout *layout, const mr_nested_node *node, const uint16_t *selection, size_t count,
                          mr_column *output, size_t out_row, size_t *done, mr_room_left *buffer);

#endif
