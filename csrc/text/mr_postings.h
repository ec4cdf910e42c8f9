/* Posting lists of an inverted index: the documents that a word occurs in, and how often.
 *
 *   value    := group+
 *   group    := documents first posting*    documents: LEB128 (mr_record.h), at least 1
 *   first    := document count              the document's id, LEB128
 *   posting  := delta count                 delta: to the document before, LEB128, at least 1
 *   count    := LEB128, from 1 to 2^63 - 1
 *
 * Ids are below 2^32. They ascend inside a group, so a group stores small gaps instead of large ids (Manning,
 * Raghavan, Schuetze, "Introduction to Information Retrieval", section 5.3.1). A group is complete in itself: joining
 * the bytes of two runs joins their lists, and a merge does not have to parse them. The first id of a later group is
 * at least the last id of the group before. If the two are equal, the document was cut into two splits, and its
 * counts are added. Descending ids are MR_CORRUPT; a sum past int64 is MR_OVERFLOW.
 *
 * Packing turns many groups into one: first ids become deltas, and equal neighbours become one posting. The result is
 * never longer than the input. With |n| as the number of bytes of n's shortest form, |a + b| <= max(|a|, |b|) + 1 <=
 * |a| + |b|. So the number of documents takes no more bytes than the groups' numbers together, a summed count no more
 * than its parts, and a delta no more than the id that it replaces. While packing writes the body, it leaves room for
 * the longest head in front. This costs MR_POSTINGS_HEAD more bytes, and saves a pass that only counts.
 *
 * Formatting turns blocks of bytes records into text: word TAB file , file , ... LF, with `:count` after each file if
 * the caller asks for it. A posting is held until the next one is known, because the next may add to its count, and
 * because the last file of a line is followed by LF and not by a comma. So all output consists of long pieces (a word
 * or a path), each followed by a short tail. If there is room, both are written at once: a piece of up to 64 bytes
 * takes two overlapping stores of 32 bytes, without a branch on its length. Otherwise they are kept in the state, and
 * this call and later ones write as much of them as fits.
 */
#ifndef MR_POSTINGS_H
#define MR_POSTINGS_H

#include "shuffle/mr_record.h"
#include "base/mr_status.h"

#define MR_POSTINGS_ONE_MAX 15        /* most bytes of a group of one posting */
#define MR_POSTINGS_HEAD 5            /* bytes of the largest number of documents, 2^32 */
#define MR_POSTINGS_SPARE 32          /* bytes that must be readable after the last path */
#define MR_POSTINGS_A_CALL (1u << 20) /* postings that one call formats at most: about 10 ms */

/* What is wrong with a value, in more detail than MR_CORRUPT. */
typedef enum {
    MR_POSTINGS_SOUND = 0,
    MR_POSTINGS_RECORD = 1,   /* the lengths of a record go past its block */
    MR_POSTINGS_NUMBER = 2,   /* a number is cut off or too large */
    MR_POSTINGS_EMPTY = 3,    /* a value has no group, or a group has no postings */
    MR_POSTINGS_ORDER = 4,    /* ids do not ascend */
    MR_POSTINGS_DOCUMENT = 5, /* no document has this id */
    MR_POSTINGS_COUNT = 6     /* a count is 0 or past int64 */
} mr_postings_fault;

/* Walks over the postings of a value. The caller zeroes it at the beginning of each value. */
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

/* Reads a number. The short way comes first, because most numbers of a list are below 128. */
static inline const uint8_t *mr_postings_number(const uint8_t *in, const uint8_t *end, uint64_t *value)
{
    if (in < end && *in < 0x80) {
        *value = *in;
        return in + 1;
    }
    return mr_varint_get(in, end, value);
}

/* Reads the posting at `in`. Returns the byte after it, or NULL and sets the cursor's fault. The value is at its end
 * when that byte is `end` and cursor->left is 0. If a group begins with the last document of the group before, that
 * document is returned again, and the caller has to add its counts. */
static inline const uint8_t *mr_postings_next(mr_postings_cursor *cursor, const uint8_t *in, const uint8_t *end)
{
    uint64_t delta, count, before = cursor->document;
    cursor->fault = MR_POSTINGS_NUMBER;
    if (cursor->left) {
        if (!(in = mr_postings_number(in, end, &delta)))
            return 0;
        cursor->fault = MR_POSTINGS_ORDER;
        if (!delta)
            return 0;
        cursor->fault = MR_POSTINGS_DOCUMENT;
        if (delta > UINT32_MAX - before)
            return 0;
        cursor->document = before + delta;
    } else {
        if (!(in = mr_postings_number(in, end, &cursor->left)))
            return 0;
        cursor->fault = MR_POSTINGS_EMPTY;
        if (!cursor->left)
            return 0;
        cursor->fault = MR_POSTINGS_NUMBER;
        if (!(in = mr_postings_number(in, end, &delta)))
            return 0;
        cursor->fault = delta < before ? MR_POSTINGS_ORDER : MR_POSTINGS_DOCUMENT;
        if (delta < before || delta > UINT32_MAX)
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

/* Rewrites a value as one group with ascending ids, and adds up equal neighbours. `out` must have len +
 * MR_POSTINGS_HEAD bytes and must not overlap the value; *out_len is at most len. Takes a few ns per posting, in one
 * pass and one call. After MR_CORRUPT or MR_OVERFLOW the contents of `out` are invalid. */
mr_status mr_postings_pack(const uint8_t *value, size_t len, uint8_t *out, size_t *out_len);

/* The state of formatting blocks as text. The caller sets the first four fields. It zeroes the others before the
 * first block, and to start anew after the last block or an error. */
typedef struct {
    const uint8_t *paths;   /* all paths one after the other, then MR_POSTINGS_SPARE bytes */
    const uint64_t *offset; /* path d is paths[offset[d], offset[d + 1]) */
    uint64_t documents;     /* number of paths; ids must be below it */
    int with_counts;

    size_t at;              /* offset in the block from which on it is still to be read */
    size_t value_end;       /* end of the current record's value; 0: between records */
    size_t key_at, key_len; /* key of the current record, in the block */
    mr_postings_cursor cursor;
    uint64_t held;        /* the document that was read and is not written yet */
    int64_t held_count;   /* its count; 0: none is held */
    const uint8_t *piece; /* output that did not fit: a piece of the block or of `paths` */
    size_t piece_left;
    uint8_t tail[24]; /* the tail that follows it, tail[tail_at, tail_end) */
    size_t tail_at, tail_end;
} mr_postings_text;

/* Formats the bytes records of a block, which must hold whole records, and continues where the last call stopped.
 * Every call writes out[0, *written).
 * MR_OK: the block is used up, and all its text is written. The caller may give the next block.
 * MR_NEED_FLUSH: out is full, or the call has read MR_POSTINGS_A_CALL postings. Call again with the same block at
 * the same address. *written may be 0, if all postings were added to one.
 * MR_CORRUPT: cursor.fault says what is wrong, `at` where in the block, and the key in which record.
 * MR_OVERFLOW: a count left int64.
 * After an error, text before the fault may already be written. */
mr_status mr_postings_format(mr_postings_text *text, const uint8_t *block, size_t len, uint8_t *out, size_t room,
                             size_t *written);

#endif
