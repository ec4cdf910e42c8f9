/* The common interface of the search algorithms of `mrcore grep`. mr_grep.h applies them to lines.
 *
 * A text is one or more lines without the last LF. No match contains an LF. A finder may test the bytes before and
 * after a match; outside the text, these count as LF.
 */
#ifndef MR_FINDER_H
#define MR_FINDER_H

#include "base/mr_column.h"

#define MR_BYTE_SET 32 /* size of a bitmap of byte values: value b is bit b % 8 of byte b / 8 */

typedef struct {
    size_t start, end;
} mr_match;

typedef struct {
    /* Finds a match that starts at or after `from`, which is at most text.size. Returns whether there is one. The match
     * is in the first matching line; with `is_longest`, it is the leftmost-longest match. */
    int (*find)(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match);
    const void *tables;
} mr_finder;

/* Returns the byte at an offset, or LF outside the text. That includes offset -1, which wraps to SIZE_MAX. */
static inline uint8_t mr_finder_byte(mr_string text, size_t offset)
{
    return offset < text.size ? text.at[offset] : '\n';
}

static inline int mr_byte_set_has(const uint8_t *set, unsigned byte)
{
    return set[byte / 8] >> byte % 8 & 1;
}

#endif
