/* Lists of values as text in JSON, which grow value by value. The caller owns the text. */
#ifndef MR_LIST_H
#define MR_LIST_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef struct {
    uint8_t *at;
    size_t used, room;
    size_t want; /* with MR_NEED_ROOM: the room that it must have */
} mr_text;

typedef struct {
    mr_type type;
    uint64_t number;
    mr_string text;
} mr_value;

/* How a list has infinities and NaN: as null, because JSON has not, or as Python's json reads them. */
typedef enum { MR_LIST_NULLS = 0, MR_LIST_NAMES = 1 } mr_list_style;

/* Whether so many more bytes fit; else sets what it wants. */
static inline int mr_text_has_room(mr_text *text, size_t more)
{
    text->want = text->used + more;
    return text->want <= text->room;
}

/* Appends a string as it is. MR_NEED_ROOM: nothing was done; grow the text, then call again. So do the others. */
mr_status mr_text_add(mr_text *text, mr_string string);

mr_status mr_list_begin(mr_text *text);

/* Appends a value `times` times. */
mr_status mr_list_add(mr_text *text, mr_list_style style, mr_value value, uint64_t times);

/* Ends the list that begins at `start`; `reversed`: the values come the other way round. */
void mr_list_end(mr_text *text, size_t start, int reversed);

#endif
