/* Finds the marks of JSON lines: the offsets of structural characters outside strings, opening quotes and line ends.
 *
 * For each lane of 64 bytes, bit masks give the quotes, backslashes, line ends and structural characters (mr_mask.h).
 * The running parity of the unescaped quotes determines which bytes are inside strings. A line end closes any open
 * string, so a malformed line does not affect the next.
 */
#ifndef MR_JSON_MARKS_H
#define MR_JSON_MARKS_H

#include "base/mr_mask.h"
#include "base/mr_status.h"

#define MR_JSON_SCAN 32768    /* maximum bytes per scan */
#define MR_JSON_SCAN_MIN 1024 /* bytes in the first scan */
#define MR_JSON_MASKS 4       /* masks per lane: quotes, backslashes, structural characters, line ends */

typedef struct {
    mr_json_mask_fn mask;
    uint32_t *at;              /* offsets of the marks; the first one is a line end, or the byte before the text */
    uint32_t room;             /* capacity of `at`, at least 2 * MR_JSON_SCAN */
    uint32_t *lines;           /* index in `at` of each line end; capacity MR_JSON_SCAN + 2 */
    uint64_t *masks;           /* capacity MR_JSON_SCAN / MR_MASK_LANE * MR_JSON_MASKS */
    uint32_t found;            /* number of marks */
    uint32_t before;           /* index of the line end before the next line */
    uint32_t line, line_count; /* lines[line, line_count) are the ends of the unread lines */
    size_t scanned;            /* offset after the last scanned byte */
    size_t len;                /* length of the text */
    size_t wanted;             /* bytes in the next scan; doubles each time, up to MR_JSON_SCAN */
    uint64_t inside, escaped;  /* whether the next byte is inside a string, and whether it is escaped */
} mr_json_marks;

/* Resets the scanner to the line that starts at `offset` in the text. */
void mr_json_marks_begin(mr_json_marks *marks, size_t offset);

/* Finds the marks (offsets of structural characters) in the next block of text. Call it only after all complete lines
 * have been consumed. Returns MR_NEED_ROOM if a line has more marks than marks->at can hold. */
mr_status mr_json_marks_scan(mr_json_marks *marks, const uint8_t *text, size_t len, int final);

/* Returns the offset after the line end with index `mark`, or the text's length if the last line has no LF. */
static inline size_t mr_json_offset_after(const mr_json_marks *marks, uint32_t mark)
{
    size_t next_line = (uint32_t)(marks->at[mark] + 1);
    return next_line < marks->len ? next_line : marks->len;
}

#endif
