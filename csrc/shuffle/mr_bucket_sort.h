/* The reduce side of the distribution shuffle: sorts the records of one bucket in the cache, and writes them.
 *
 * The caller loads the bucket's chunks (mr_distribute.h) in input order, and the sort is stable. It sorts 16-byte
 * entries by their prefix words, which hold seven key bytes (mr_key.h), using the first method that applies:
 *
 * 1. Few entries: insertion sort.
 * 2. Few distinct words: one counting pass, with a hash table.
 * 3. Many entries: two radix passes over shorter, order-preserving codes of the words (mr_word_code.h).
 * 4. Otherwise: an LSD radix sort over only as many leading bytes as are likely to distinguish the keys.
 *
 * Each group of entries that still tie is sorted again, seven bytes deeper if their words are equal. Only groups of at
 * most half the entries recurse, which bounds the stack for any input.
 */
#ifndef MR_BUCKET_SORT_H
#define MR_BUCKET_SORT_H

#include "shuffle/mr_distribute.h"
#include "shuffle/mr_merge.h"

#define MR_BUCKET_SLACK 64 /* bytes after `data` that may be read */

typedef struct {
    uint64_t word;    /* the key's prefix word; after the sort, 0 if the key equals the previous key */
    uint32_t at, len; /* offset and length of the key in `data`; the value follows it */
} mr_bucket_entry;

typedef struct {
    uint8_t *data; /* the loaded records; less than 4 GiB */
    size_t used, room;
    mr_bucket_entry *entries, *scratch; /* `capacity` entries each */
    size_t count, capacity;
    size_t next;                  /* the first entry that is not written yet */
    const mr_line_format *format; /* the format of line records, or NULL if the values are counts to be summed */
    int unique;                   /* write only the first line of each key */
    uint64_t records_out;
} mr_bucket_sorter;

/* Loads the chunks of one key range from a block, starting at *cursor, and advances *cursor.
 *
 * Returns MR_OK at the end of the block or at a later range, MR_NEED_ROOM if the next chunk does not fit, and
 * MR_CORRUPT if it is malformed or belongs to an earlier range.
 */
mr_status mr_bucket_load(mr_bucket_sorter *sorter, uint32_t range, const uint8_t **cursor, const uint8_t *end);

/* Sorts the entries stably by key, and sets `word` to 0 in each entry whose key equals the previous key. */
void mr_bucket_sort(mr_bucket_sorter *sorter);

/* Writes sorted records to out[0, *written), omitting keys whose count is below `min_count`.
 *
 * On MR_NEED_FLUSH, consume the output and call again; if nothing was written, `out` needs *bytes_needed bytes. Returns
 * MR_OVERFLOW if a sum overflows int64, and MR_CORRUPT if a line record is malformed.
 */
mr_status mr_bucket_write(mr_bucket_sorter *sorter, mr_emit emit, int64_t min_count, uint8_t *out, size_t capacity,
                          size_t *written, size_t *bytes_needed);

#endif
