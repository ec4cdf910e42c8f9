/* Converts between the buffers of Arrow arrays and cells (mr_cell.h). Each node of a layout has an array beside it. */
#ifndef MR_CELL_ARROW_H
#define MR_CELL_ARROW_H

#include "values/mr_cell.h"

/* An array that is read. Its buffers must be large enough for its length; the offsets in them are checked. */
typedef struct {
    const uint8_t *valid;  /* a bit for each value; NULL: none is null */
    const uint8_t *values; /* of a leaf with a fixed width, or offsets */
    const uint8_t *text;
    uint64_t offset, length; /* of its values */
    uint64_t text_size;
    uint32_t offset_width; /* 4 or 8; 0 of a list whose values all have `list_size` elements */
    uint32_t list_size;
} mr_arrow_source;

/* Appends the cells of the values from *row on, before `stop`, and advances *row. ends[row] becomes the offset from
 * `base` behind each; a null has no bytes.
 *
 * MR_NEED_ROOM: that row does not fit the room. MR_CORRUPT: its offsets are invalid. MR_OVERFLOW: its cell is too
 * large; or `checks_values` is set, and it has text that is not UTF-8 or a time outside of the years 1 to 9999. */
mr_status mr_cells_from_arrow(const mr_layout *layout, const mr_arrow_source *source, int checks_values, size_t *row,
                              size_t stop, const uint8_t *base, mr_room_left *room, uint64_t *ends);

/* An array that is written. */
typedef struct {
    uint8_t *valid;  /* zeroed; NULL if there are no nulls */
    uint8_t *values; /* zeroed; or offsets, of which the first is written */
    uint8_t *text;
    uint64_t length, nulls, text_size; /* so far */
    uint32_t offset_width, list_size;  /* as of a source */
} mr_arrow_target;

/* Appends a cell, or a null if it has no address. A first pass over all cells only counts, so that the caller can make
 * the buffers. A second one `fills` them, after the counts were set to 0. MR_CORRUPT: the cell is faulty. */
mr_status mr_cell_to_arrow(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills);

#endif
