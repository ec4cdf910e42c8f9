/* Posting lists of an inverted index: the documents that a word occurs in, and how often.
 *
 *   value    := group+
 *   group    := documents first posting*    documents: LEB128 (mr_record.h), at least 1
 *   first    := document count              the document's id, LEB128
 *   posting  := delta count                 delta: from the previous document, LEB128, at least 1
 *   count    := LEB128, from 1 to 2^63 - 1
 *
 * Ids are below 2^32. They ascend inside a group, so a group stores small gaps instead of large ids (Manning, Raghavan,
 * Schuetze, "Introduction to Information Retrieval", section 5.3.1). A group is self-contained: concatenating the
 * values of two runs concatenates their lists, so a merge does not have to parse them. The first id of a group is at
 * least the last id of the previous group. If the two are equal, the document spans two splits, and its counts are
 * added. Descending ids are MR_CORRUPT; a sum that exceeds int64 is MR_OVERFLOW.
 *
 * Packing turns many groups into one: first ids become deltas, and adjacent postings of one document are combined. The
 * result is never longer than the input. With |n| as the size of n's shortest encoding, |a + b| <= max(|a|, |b|) + 1 <=
 * |a| + |b|. So the number of documents takes no more bytes than the groups' numbers together, a summed count no more
 * than its parts, and a delta no more than the id that it replaces. Packing reserves space for the longest header
 * before it writes the body. This costs MR_POSTINGS_HEAD more bytes, and saves a counting pass.
 *
 * Formatting turns blocks of bytes records into text: word TAB file , file , ... LF, optionally with `:count` after
 * each file. A posting stays pending until the next posting is read, because that may add to its count, and because the
 * last file of a line is followed by LF instead of a comma. So the output consists of long pieces (a word or a path),
 * each followed by a short tail. If both fit, they are written at once: a piece of up to 64 bytes takes two overlapping
 * 32-byte stores, without a branch on its length. Otherwise they are saved in the state, and written as space becomes
 * available.
 */
#ifndef MR_POSTINGS_H
#define MR_POSTINGS_H

#include "shuffle/mr_record.h"
#include "base/mr_status.h"

#define MR_POSTINGS_ONE_MAX 15          /* maximum size of a group with one posting */
#define MR_POSTINGS_HEAD 5              /* bytes of the largest number of documents, 2^32 */
#define MR_POSTINGS_SPARE 32            /* bytes that must be readable after the last path */
#define MR_POSTINGS_PER_CALL (1u << 20) /* maximum postings that one call formats: about 10 ms */

/* The reason why a posting list is MR_CORRUPT. */
typedef enum {
    MR_POSTINGS_SOUND = 0,
    MR_POSTINGS_RECORD = 1,   /* the lengths of a record go past its block */
    MR_POSTINGS_NUMBER = 2,   /* a number is truncated or too large */
    MR_POSTINGS_EMPTY = 3,    /* a value has no group, or a group has no postings */
    MR_POSTINGS_ORDER = 4,    /* ids do not ascend */
    MR_POSTINGS_DOCUMENT = 5, /* no document has this id */
    MR_POSTINGS_COUNT = 6     /* a count is 0 or exceeds int64 */
} mr_postings_fault;

/* An iterator over the postings of a value. The caller zeroes it at the start of each value. */
typedef struct {
    uint64_t left;     /* postings of the group that are still to be read */
    uint64_t document; /* document of the posting that was read last */
    int64_t count;
    mr_postings_fault fault;
} mr_postings_cursor;

/* Writes a group of one posting, at most MR_POSTINGS_ONE_MAX bytes, and returns the byte after it. count must be at
 * least 1. */
static inline uint8_t *mr_postings_put_one(uint8_t *out, uint32_t document, int64_t count)
{
    *out++ = 1;
    return mr_varint_put(mr_varint_put(out, document), (uint64_t)count);
}

/* Reads a LEB128 number, with a fast path for values below 128. Returns its end, or NULL if it is corrupt. */
static inline const uint8_t *mr_postings_number(const uint8_t *in, const uint8_t *end, uint64_t *value)
{
    if (in < end && *in < 0x80) {
        *value = *in;
        return in + 1;
    }
    return mr_varint_get(in, end, value);
}

/* Reads the posting at `in` into the cursor. Returns its end, or NULL with cursor->fault set. The list is finished when
 * the result equals `end` and cursor->left is 0. If a group begins with the previous group's last document, that
 * document is returned again, and the caller must add the counts. */
static inline const uint8_t *mr_postings_next(mr_postings_cursor *cursor, const uint8_t *in, const uint8_t *end)
{
    uint64_t delta, count, previous = cursor->document;
    /* `fault` is set before each check, so that a failed check only has to return. */
    cursor->fault = MR_POSTINGS_NUMBER;
    if (cursor->left) {
        if (!(in = mr_postings_number(in, end, &delta)))
            return 0;
        cursor->fault = MR_POSTINGS_ORDER;
        if (!delta)
            return 0;
        cursor->fault = MR_POSTINGS_DOCUMENT;
        if (delta > UINT32_MAX - previous)
            return 0;
        cursor->document = previous + delta;
    } else {
        /* A new group starts with its number of postings and an absolute document id. */
        if (!(in = mr_postings_number(in, end, &cursor->left)))
            return 0;
        cursor->fault = MR_POSTINGS_EMPTY;
        if (!cursor->left)
            return 0;
        cursor->fault = MR_POSTINGS_NUMBER;
        if (!(in = mr_postings_number(in, end, &delta)))
            return 0;
        cursor->fault = delta < previous ? MR_POSTINGS_ORDER : MR_POSTINGS_DOCUMENT;
        if (delta < previous || delta > UINT32_MAX)
            return 0;
        cursor->document = delta;
    }
    cursor->fault = MR_POSTINGS_NUMBER;
    if (!(in = mr_postings_number(in, end, &count)))
        return 0;
    cursor->fault = MR_POSTINGS_COUNT;
    if (!count || count > INT64_MAX)
        return 0;
    cursor->fault = MR_POSTINGS_SOUND;
    cursor->count = (int64_t)count;
    cursor->left--;
    return in;
}

/* Rewrites a posting list as one group with ascending ids, summing the counts of repeated documents. `out` must have
 * len + MR_POSTINGS_HEAD bytes and must not overlap the value; *out_len is at most len. Takes a few ns per posting, in
 * one pass and one call. After MR_CORRUPT or MR_OVERFLOW the contents of `out` are invalid. */
mr_status mr_postings_pack(const uint8_t *value, size_t len, uint8_t *out, size_t *out_len);

/* The state of mr_postings_format(). The caller sets the first four fields. It zeroes the others before the first
 * block, and to restart after the last block or an error. */
typedef struct {
    const uint8_t *paths;   /* all paths concatenated, then MR_POSTINGS_SPARE bytes */
    const uint64_t *offset; /* path d is paths[offset[d], offset[d + 1]) */
    uint64_t documents;     /* number of paths; ids must be below it */
    int with_counts;

    size_t at;              /* offset of the next byte to read in the block */
    size_t value_end;       /* end of the current record's value; 0: between records */
    size_t key_at, key_len; /* key of the current record, in the block */
    mr_postings_cursor cursor;
    uint64_t held;        /* the pending document: read, but not yet written */
    int64_t held_count;   /* its count; 0 if no document is pending */
    const uint8_t *piece; /* output that did not fit: a piece of the block or of `paths` */
    size_t piece_left;
    uint8_t tail[24]; /* the tail that follows it, tail[tail_at, tail_end) */
    size_t tail_at, tail_end;
} mr_postings_text;

/* Formats a block of whole posting list records as text, resuming where the last call stopped. Every call sets *written
 * to the number of bytes that it wrote to `out`.
 *
 * - MR_OK: the whole block is written. The caller may pass the next block.
 * - MR_NEED_FLUSH: `out` is full, or the call has read MR_POSTINGS_PER_CALL postings. Call again with the same block at
 *   the same address. *written may be 0 if all those postings were for one document.
 * - MR_CORRUPT: cursor.fault has the reason, `at` the offset in the block, and key_at and key_len the record's key.
 * - MR_OVERFLOW: a count exceeds int64.
 *
 * After an error, the text before the error may already have been written.
 */
mr_status mr_postings_format(mr_postings_text *text, const uint8_t *block, size_t len, uint8_t *out, size_t capacity,
                             size_t *written);

#endif
