/* Nested values as JSON, with the bytes that Python writes for them (mrcore/formats/json/json_text.py).
 *
 * In *canonical* JSON there are no blanks, strings have only the escapes that they need, floats are as short as they
 * can be and may be NaN, Infinity or -Infinity, and no object has a key twice.
 *
 * All functions write to a room. MR_NEED_ROOM: it is too small. MR_CORRUPT: the value is faulty, or is one of the rare
 * ones that are left to Python, which then has the result or the error.
 */
#ifndef MR_CELL_JSON_H
#define MR_CELL_JSON_H

#include "values/mr_cell.h"
#include "values/mr_list.h"

/* Writes a cell. Times of day, durations and decimals of 256 bits are left to Python. A zone is taken to be UTC. */
mr_status mr_cell_to_json(const mr_layout *layout, mr_string cell, mr_list_style style, mr_room_left *room);

/* Writes the cell of a value that is not null. Objects must have exactly the fields of their struct. */
mr_status mr_cell_from_json(const mr_layout *layout, mr_string text, mr_room_left *room);

/* Checks any text, and writes it in canonical form; with MR_LIST_NULLS, NaN and infinities are null. */
mr_status mr_json_normalize(mr_string text, mr_list_style style, mr_room_left *room);

#endif
