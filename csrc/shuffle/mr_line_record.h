/* A line of a sort as a bytes record (mr_record.h) whose key, compared by memcmp, gives the order of the lines.
 *
 *   with a last-resort comparison   key: the sort key (mr_line_key.h), then the line   value: LEB128 size of the sort
 * key the same without key fields     key: the line                                      value: empty without a last
 * resort           key: the sort key                                  value: the line
 *
 * So a line is stored once. For a reversed last resort its bytes are mapped to 254..0, which is possible because none
 * is the terminator, and followed by 255. Records of a fixed size are complemented.
 */
#ifndef MR_LINE_RECORD_H
#define MR_LINE_RECORD_H

#include "shuffle/mr_line_key.h"
#include "shuffle/mr_record.h"

#define MR_LINE_RECORD_OVERHEAD 24 /* most bytes of key and value besides the sort key and the line */

typedef struct {
    const mr_line_order *order;
    int has_last_resort, reverse;
} mr_line_format;

/* Writes the key and then the value, with its length. Returns the size of both, and sets *key_len. */
size_t mr_line_record(const mr_line_format *format, const uint8_t *line, size_t len, uint8_t *out, size_t *key_len);

/* Writes the line of a record and its terminator: at most key_len + value_len + 1 bytes. Returns the byte after them,
 * or NULL if the record is malformed. */
uint8_t *mr_line_of_record(const mr_line_format *format, const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len, uint8_t *out);

#endif
