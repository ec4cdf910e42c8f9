/* Converts between Arrow arrays and encoded values (mr_cell.h). Sources and targets are arrays parallel to the layout,
 * with one Arrow array per node. */
#ifndef MR_CELL_ARROW_H
#define MR_CELL_ARROW_H

#include "values/mr_cell.h"

/* An input Arrow array. Its buffers must be large enough for its length; the offsets in them are checked. */
typedef struct {
    const uint8_t *valid;  /* validity bitmap; NULL if there are no nulls */
    const uint8_t *values; /* fixed-width values, or offsets */
    const uint8_t *text;
    uint64_t offset, length; /* the slice of the buffers to read, in values */
    uint64_t text_size;
    uint32_t offset_width; /* 4 or 8; 0 for a fixed-size list of `list_size` elements */
    uint32_t list_size;
} mr_arrow_source;

/* Encodes the rows [*row, stop) of an Arrow array, and advances *row. Sets ends[row] to the end of each encoded value,
 * as an offset from `base`; a null takes no bytes. On failure, *row is the row that failed:
 *
 * - MR_NEED_ROOM: it does not fit in `out`.
 * - MR_CORRUPT: its offsets are invalid.
 * - MR_OVERFLOW: its encoding is too large or, with `checks_values`, it contains invalid UTF-8 or a time outside the
 *   years 1 to 9999.
 */
mr_status mr_cells_from_arrow(const mr_layout *layout, const mr_arrow_source *source, int checks_values, size_t *row,
                              size_t stop, const uint8_t *base, mr_room_left *out, uint64_t *ends);

/* An output Arrow array. */
typedef struct {
    uint8_t *valid;  /* zeroed validity bitmap; NULL if there are no nulls */
    uint8_t *values; /* zeroed values, or offsets whose first entry the caller has set */
    uint8_t *text;
    uint64_t length, nulls, text_size; /* running counts */
    uint32_t offset_width, list_size;  /* as in mr_arrow_source */
} mr_arrow_target;

/* Appends an encoded value to an Arrow array, or a null if cell.at is NULL. Returns MR_CORRUPT for an invalid encoding.
 *
 * Conversion takes two passes over all values. The first only counts, so that the caller can allocate the buffers. The
 * caller then resets the counts, and runs the second pass with `fills` set.
 */
mr_status mr_cell_to_arrow(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills);

#endif
