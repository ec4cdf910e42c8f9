/* The sort buffer: scatters records by partition and key range, so that each bucket can be sorted in the cache.
 *
 * A record goes to one of many buckets. The bucket is chosen by the partition (mr_partition.h) and, inside that, by a
 * range of prefix words (mr_key.h) between two splitters, which are quantiles of a sample. The ranges ascend, so
 * sorting the buckets one after the other sorts the whole. A bucket of about ten thousand records is sorted inside
 * the L2 cache. A table with as many distinct keys as the text has tokens would miss the cache with every token (the
 * partitioning of a radix join: Boncz, Manegold and Kersten, "Database architecture optimized for the new
 * bottleneck", VLDB 1999; of aggregation: Mueller et al., SIGMOD 2015).
 *
 * A bucket is a chain of chunks of one pool, so the size of a bucket need not be known in advance. If one bucket is
 * written alone, its chunks are used again. A range is found through a table that is indexed by the first
 * two bytes of the word, and a short linear search from there. If many ranges begin with the same two bytes, the
 * search is binary.
 *
 *   record := length:LEB128 [length:u64 when >= MR_REF_LONG] key value
 *   value  := LEB128 of the zigzag count                      (MR_VALUE_SUM)
 *           | LEB128 of the document, LEB128 of the count     (MR_VALUE_POSTING)
 *           | length:LEB128 bytes                             (MR_VALUE_BYTES)
 *
 * The key is stored in the pool in the form that mr_ref needs, so entries point directly at it. A record that is
 * larger than a chunk takes several adjacent chunks.
 */
#ifndef MR_RADIX_H
#define MR_RADIX_H

#include "base/mr_key.h"
#include "shuffle/mr_partition.h"
#include "shuffle/mr_record.h"
#include "base/mr_status.h"
#include "shuffle/mr_table.h"
#include "text/mr_tokenize.h"

#define MR_RADIX_CHUNK 4096   /* bytes of a chunk, with its header */
#define MR_RADIX_SLACK 64     /* bytes after the pool that may be read and written */
#define MR_RADIX_KEY_MAX 2048 /* longer tokens are left to the table, which takes any length */
#define MR_RADIX_NONE 0xFFFFFFFFu

typedef struct {
    uint8_t *at, *end;    /* room in the newest chunk */
    uint32_t first, last; /* first and last chunk; MR_RADIX_NONE: the bucket is empty */
    uint64_t bytes;       /* size of the chunks before the newest */
} mr_bucket;

typedef struct {
    uint8_t *pool;             /* chunks of MR_RADIX_CHUNK bytes, and MR_RADIX_SLACK bytes more */
    uint32_t chunks;           /* number of chunks that may be used now; the pool may hold more */
    uint32_t used;             /* chunks that were taken from the front of the pool */
    uint32_t spare;            /* first of the chunks that were given back, as a chain */
    uint32_t spares;           /* number of chunks in that chain */
    mr_bucket *buckets;        /* hashed * ranges buckets */
    uint32_t hashed;           /* number of partitions by hash; 1: not by hash */
    uint32_t ranges;           /* number of key ranges in each partition */
    const uint64_t *splitters; /* ranges - 1 words, ascending */
    uint16_t *first_range;     /* for each two bytes, the first range of words that begin with them */
    mr_value_kind kind;
    uint8_t tag;      /* MR_VALUE_BYTES: the byte before a table's count */
    uint64_t tokens;  /* tokens fed since mr_radix_clear() */
    size_t long_size; /* after MR_NEED_ROOM of a feed: length of the token for the table, or 0 */
} mr_radix;

/* The position of a walk through a bucket. Zeroed, it is the beginning. */
typedef struct {
    const uint8_t *at, *end;
    uint32_t chunk; /* the next chunk */
    int begun;
} mr_radix_cursor;

#define MR_RADIX_RANGES_MAX 4096

/* Fills first_range from splitters. All buckets must be empty. */
void mr_radix_index(mr_radix *radix);

/* Empties all buckets and gives every chunk back. */
void mr_radix_clear(mr_radix *radix);

/* Empties one bucket and gives its chunks back. */
void mr_radix_clear_bucket(mr_radix *radix, uint32_t bucket);

/* Adds each token of text[0, len) with the value 1, as mr_table_feed() does. MR_NEED_ROOM: *consumed is at the next
 * token, and either no chunk is left, or the token has long_size bytes and has to go to the table. */
mr_status mr_radix_feed(mr_radix *radix, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                        size_t *consumed);

/* Adds the keys of a table from *cursor on, with their counts. For postings it also adds `document`; for bytes, a
 * value is `tag` and the LEB128 of the zigzag count. MR_NEED_ROOM: no chunk is left. Then the cursor is at the next
 * key, and *want is the number of chunks that this key needs. Returns MR_OK at the end of the table. */
mr_status mr_radix_take(mr_radix *radix, const mr_table *table, uint32_t document, mr_table_cursor *cursor,
                        uint32_t *want);

#define MR_RADIX_ADD_SLACK 16 /* bytes that must be readable from the start of a key, however short it is */

/* Adds a record of bytes. If `hash` is not NULL, it decides the partition, and not the hash of the key. MR_NEED_ROOM:
 * no chunk is left, and *want is the number of chunks that it needs. */
mr_status mr_radix_add(mr_radix *radix, const uint8_t *key, size_t len, const uint64_t *hash, const uint8_t *value,
                       size_t value_len, uint32_t *want);

/* Writes up to `room` next records of a bucket as entries that point into the pool, in the order in which they were
 * added. Returns how many. The value of a posting's entry is document << 32 | count, and that of a record of bytes is
 * the address of its length. */
size_t mr_radix_load(const mr_radix *radix, uint32_t bucket, mr_radix_cursor *cursor, mr_entry *entries, size_t room);

/* Whether the walk has reached the end of the bucket. */
int mr_radix_at_end(const mr_radix *radix, uint32_t bucket, const mr_radix_cursor *cursor);

/* Returns how many bytes of the pool a bucket takes. */
uint64_t mr_radix_size(const mr_radix *radix, uint32_t bucket);

#endif
