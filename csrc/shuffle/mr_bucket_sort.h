/* The reduce side of the distribution shuffle: sorts the records of one bucket, inside the cache, and writes them.
 *
 * The caller loads the bucket's chunks (mr_distribute.h) in the order of the input, and the sort is stable. It is a
 * radix sort of 16-byte entries by prefix words (mr_key.h): least significant byte first, but only over as many leading
 * bytes as are likely to tell the keys apart. Few different words are counted in a hash table instead. A large bucket
 * is sorted in two passes by shorter codes of its words (mr_word_code.h). Entries that still tie are sorted again,
 * seven bytes deeper if their words are equal. Only groups of at most half the entries recurse, which bounds the stack
 * for any input.
 */
#ifndef MR_BUCKET_SORT_H
#define MR_BUCKET_SORT_H

#include "shuffle/mr_distribute.h"
#include "shuffle/mr_merge.h"

#define MR_BUCKET_SLACK 64 /* bytes after `data` that may be read */

typedef struct {
    uint64_t word;    /* after the sort, 0 if the key equals the one before */
    uint32_t at, len; /* the key in `data`; its value follows */
} mr_bucket_entry;

typedef struct {
    uint8_t *data; /* the loaded records; less than 4 GiB */
    size_t used, room;
    mr_bucket_entry *entries, *scratch; /* `capacity` of each */
    size_t count, capacity;
    size_t next;                  /* the first entry that is not written yet */
    const mr_line_format *format; /* of lines; NULL: the values are counts, which are added */
    int unique;                   /* only the first of the lines with equal keys is written */
    uint64_t records_out;
} mr_bucket_sorter;

/* Loads the chunks of a range from the front of a block, and advances *at. MR_OK: the block is at its end, or at a
 * later range. MR_NEED_ROOM: the next chunk does not fit. MR_CORRUPT: it is malformed, or of an earlier range. */
mr_status mr_bucket_load(mr_bucket_sorter *sorter, uint32_t range, const uint8_t **at, const uint8_t *end);

void mr_bucket_sort(mr_bucket_sorter *sorter);

/* Writes sorted records to out[0, *written), and leaves out counts below `least`. MR_NEED_FLUSH: call again; if nothing
 * was written, with at least *want bytes. MR_OVERFLOW: a sum left int64. MR_CORRUPT: a line's record is malformed. */
mr_status mr_bucket_write(mr_bucket_sorter *sorter, mr_emit emit, int64_t least, uint8_t *out, size_t room,
                          size_t *written, size_t *want);

#endif
