/* Encodes a line to be sorted as a bytes record (mr_record.h) whose key gives the line order under memcmp.
 *
 * The last resort is sort's comparison of whole lines whose sort keys (mr_line_key.h) are equal.
 *
 *                                  key                    value
 *   last resort, key fields        sort key, then line    LEB128 size of the sort key
 *   last resort, no key fields     line                   empty
 *   no last resort                 sort key               line
 *
 * A line is thus stored only once. For a reversed last resort, its bytes are mapped to 254..0, which is possible
 * because the terminator never occurs, and 255 is appended. Fixed-size records are simply inverted.
 */
#ifndef MR_LINE_RECORD_H
#define MR_LINE_RECORD_H

#include "shuffle/mr_line_key.h"
#include "shuffle/mr_record.h"

#define MR_LINE_RECORD_OVERHEAD 24 /* maximum bytes in a record in addition to the sort key and the line */

typedef struct {
    const mr_line_order *order;
    int has_last_resort, reverse;
} mr_line_format;

/* Writes a line's key, then its length-prefixed value. Returns their total size, and sets *key_len. */
size_t mr_line_record(const mr_line_format *format, const uint8_t *line, size_t len, uint8_t *out, size_t *key_len);

/* Restores the line of a record, with its terminator, in at most key_len + value_len + 1 bytes. Returns the end of the
 * output, or NULL if the record is malformed. */
uint8_t *mr_line_of_record(const mr_line_format *format, const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len, uint8_t *out);

#endif
