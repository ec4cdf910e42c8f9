/* Builds JSON arrays one value at a time, in a buffer that the caller owns.
 *
 * A function that returns MR_NEED_ROOM has appended nothing: grow the buffer to `want` bytes, then call it again.
 */
#ifndef MR_LIST_H
#define MR_LIST_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef struct {
    uint8_t *at;
    size_t used, room;
    size_t want; /* after MR_NEED_ROOM: the required capacity */
} mr_text;

typedef struct {
    mr_type type;
    uint64_t number;
    mr_string text;
} mr_value;

/* How to write NaN and infinities: as null, because JSON lacks them, or by the names in Python's json module. */
typedef enum { MR_LIST_NULLS = 0, MR_LIST_NAMES = 1 } mr_list_style;

/* Returns whether `extra` more bytes fit, and sets text->want to the capacity that they need. */
static inline int mr_text_has_room(mr_text *text, size_t extra)
{
    text->want = text->used + extra;
    return text->want <= text->room;
}

/* Appends a string unchanged. After MR_NEED_ROOM, grow the buffer and call again. */
mr_status mr_text_add(mr_text *text, mr_string string);

/* Starts a JSON array. */
mr_status mr_list_begin(mr_text *text);

/* Appends `times` copies of a value to the open array. */
mr_status mr_list_add(mr_text *text, mr_list_style style, mr_value value, uint64_t times);

/* Closes the array that begins at offset `start`. With `reversed`, also reverses the order of its values. */
void mr_list_end(mr_text *text, size_t start, int reversed);

#endif
