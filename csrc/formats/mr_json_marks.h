/* Finds the marks of JSON lines: the structural characters outside strings, the quotes that open a string, and the line
 * ends.
 *
 * Masks of 64 bytes give the quotes, backslashes, line ends and structural characters (mr_mask.h). The parity of the
 * quotes that are not escaped says what is inside strings. No string goes on behind its line, so a fault in one line
 * does not spoil the next.
 */
#ifndef MR_JSON_MARKS_H
#define MR_JSON_MARKS_H

#include "base/mr_mask.h"
#include "base/mr_status.h"

#define MR_JSON_SCAN 32768 /* most bytes whose marks are found at a time */
#define MR_JSON_SCAN_LEAST 1024
#define MR_JSON_MASKS 4 /* quotes, backslashes, structure, line ends */

typedef struct {
    mr_json_mask_fn mask;
    uint32_t *at;              /* offsets of the marks; the first one is a line end, or the byte before the text */
    uint32_t room;             /* number of them, at least 2 * MR_JSON_SCAN */
    uint32_t *lines;           /* room for MR_JSON_SCAN + 2 indices, in `at`, of line ends */
    uint64_t *masks;           /* room for MR_JSON_SCAN / MR_MASK_LANE * MR_JSON_MASKS masks */
    uint32_t found;            /* number of marks */
    uint32_t before;           /* index of the line end before the next line */
    uint32_t line, line_count; /* of `lines`: the end of the next line, and how many there are */
    size_t scanned;            /* offset behind the last byte that was looked at */
    size_t len;                /* of the text */
    size_t wanted;             /* bytes whose marks are found next; it doubles each time */
    uint64_t inside, escaped;  /* how the next byte begins */
} mr_json_marks;

/* Begins at the line at offset `at` of a text. */
void mr_json_marks_begin(mr_json_marks *marks, size_t at);

/* Finds the marks of the next bytes, when all complete lines have been read. MR_NEED_ROOM: a line has more marks than
 * there is room for. */
mr_status mr_json_marks_scan(mr_json_marks *marks, const uint8_t *text, size_t len, int final);

/* Returns the offset behind a line end, which may be missing at the end of the text. */
static inline size_t mr_json_behind(const mr_json_marks *marks, uint32_t mark)
{
    size_t behind = (uint32_t)(marks->at[mark] + 1);
    return behind < marks->len ? behind : marks->len;
}

#endif
