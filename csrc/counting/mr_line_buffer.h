/* A buffer for the output lines of a shared table, which can divide them among part files by the hashes of their keys.
 *
 * A writer checks for room once for each key or posting, so the buffer must extend beyond `limit` by the longest of
 * these, and MR_LINE_SLACK.
 */
#ifndef MR_LINE_BUFFER_H
#define MR_LINE_BUFFER_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "values/mr_number.h"

#define MR_LINE_SLACK 128
#define MR_LINE_CONTINUED UINT32_MAX /* the `key_len` of the rest of a line that began in an earlier buffer */

typedef struct {
    uint32_t start, key_len;
} mr_line_place;

typedef struct {
    uint8_t *start, *out, *limit;
    mr_line_place *places; /* room for an entry for each byte up to `limit`, and two more; NULL for a single part */
    size_t place_count;
    uint64_t records;   /* the lines that have begun */
    int has_counts;     /* a line ends with a TAB and its count */
    uint64_t count_min; /* lines with a lower count are left out */
    uint32_t last_part; /* that of the last line that mr_divide_lines() has seen */
} mr_line_buffer;

/* Copies the buffer's lines to `out`, grouped by part and otherwise in order. Sets the size of each part's text in
 * `sizes`, and the number of the lines that begin in it in `records`. */
void mr_divide_lines(mr_line_buffer *lines, uint32_t parts, uint8_t *out, uint32_t *sizes, uint32_t *records);

static inline int mr_has_room(const mr_line_buffer *lines)
{
    return lines->out < lines->limit;
}

static inline void mr_begin_line(mr_line_buffer *lines, uint32_t key_len)
{
    if (lines->places)
        lines->places[lines->place_count++] = (mr_line_place){(uint32_t)(lines->out - lines->start), key_len};
    lines->records += key_len != MR_LINE_CONTINUED;
}

/* Copies text, and returns its end in `out`. Reads and writes at least 32 bytes. */
static inline uint8_t *mr_put_text(uint8_t *out, const uint8_t *text, size_t len)
{
    if (len <= 32)
        memcpy(out, text, 32);
    else
        memcpy(out, text, len);
    return out + len;
}

static inline uint8_t *mr_put_count(uint8_t *out, uint64_t count)
{
    if (count > 9)
        return out + mr_int64_format((int64_t)count, out);
    *out = (uint8_t)('0' + count);
    return out + 1;
}

static inline void mr_end_line(mr_line_buffer *lines, uint64_t count)
{
    if (lines->has_counts) {
        *lines->out = '\t';
        lines->out = mr_put_count(lines->out + 1, count);
    }
    *lines->out++ = '\n';
}

#endif
