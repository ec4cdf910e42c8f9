/* Converts nested values to and from JSON. The output is identical to that of mrcore/formats/json/json_text.py.
 *
 * *Canonical* JSON has no whitespace, no unnecessary escapes and no duplicate keys. Floats have their shortest form,
 * and may be NaN, Infinity or -Infinity.
 *
 * All functions append to `out`, and return MR_NEED_ROOM if it is too small. MR_CORRUPT means that the value is
 * invalid, or is a rare case that is not implemented here. The caller then falls back to Python for the result or the
 * error.
 */
#ifndef MR_CELL_JSON_H
#define MR_CELL_JSON_H

#include "values/mr_cell.h"
#include "values/mr_list.h"

/* Writes an encoded value as JSON. Times of day, durations and 256-bit decimals fall back to Python (MR_CORRUPT). A
 * timestamp with a time zone is written as UTC. */
mr_status mr_cell_to_json(const mr_layout *layout, mr_string cell, mr_list_style style, mr_room_left *out);

/* Encodes a non-null JSON value as the type `layout`. An object must have exactly the fields of its struct. */
mr_status mr_cell_from_json(const mr_layout *layout, mr_string text, mr_room_left *out);

/* Validates arbitrary text as JSON, and writes it in canonical form. With MR_LIST_NULLS, NaN and infinities become
 * null. */
mr_status mr_json_normalize(mr_string text, mr_list_style style, mr_room_left *out);

#endif
