/* The interface of the searches of `mrcore grep`, which mr_grep.h applies to lines.
 *
 * A text is one or more lines without the last LF. No match contains an LF. A finder may have conditions on the bytes
 * before and behind a match, for which an LF stands on both sides of the text.
 */
#ifndef MR_FINDER_H
#define MR_FINDER_H

#include "base/mr_column.h"

#define MR_BYTE_SET 32 /* bytes of a set of bytes: byte b is bit b % 8 of byte b / 8 */

typedef struct {
    size_t start, end;
} mr_match;

typedef struct {
    /* Finds a match that starts at or after `from`, which is at most the size of the text. Returns whether there is
     * one. It is in the first line that has one; with `is_longest`, it is the longest of the leftmost. */
    int (*find)(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match);
    const void *tables;
} mr_finder;

/* Returns the byte at an offset. The offset before the text is SIZE_MAX, by unsigned arithmetic. */
static inline uint8_t mr_finder_byte(mr_string text, size_t offset)
{
    return offset < text.size ? text.at[offset] : '\n';
}

static inline int mr_byte_set_has(const uint8_t *set, unsigned byte)
{
    return set[byte / 8] >> byte % 8 & 1;
}

#endif
