/* The sort buffer: scatters records by partition and key range, so that each bucket can be sorted in the cache.
 *
 * A record's bucket is determined by its partition (mr_partition.h) and, within that, by the range of its prefix word
 * (mr_key.h) between two splitters, which are quantiles of a sample. The ranges ascend, so sorting each bucket sorts
 * the whole partition. A bucket of about ten thousand records is sorted within the L2 cache, whereas a hash table of
 * mostly distinct keys would miss the cache on every token. (This is the partitioning of a radix join: Boncz, Manegold
 * and Kersten, "Database architecture optimized for the new bottleneck", VLDB 1999; for aggregation: Mueller et al.,
 * SIGMOD 2015.)
 *
 * A bucket is a linked list of chunks from one pool, so its size need not be known in advance. If a single bucket is
 * spilled, its chunks are reused. To find a range, a table indexed by the first two bytes of the word narrows down the
 * splitters, and a binary search chooses among those that remain.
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

#define MR_RADIX_CHUNK 4096   /* bytes per chunk, including its header */
#define MR_RADIX_SLACK 64     /* bytes after the pool that may be read and written */
#define MR_RADIX_KEY_MAX 2048 /* longer tokens must go through the combiner table, which accepts any length */
#define MR_RADIX_NONE 0xFFFFFFFFu

typedef struct {
    uint8_t *at, *end;    /* free space in the newest chunk */
    uint32_t first, last; /* first and last chunk; MR_RADIX_NONE: the bucket is empty */
    uint64_t bytes;       /* size of the chunks before the newest */
} mr_bucket;

typedef struct {
    uint8_t *pool;             /* chunks of MR_RADIX_CHUNK bytes, and MR_RADIX_SLACK bytes more */
    uint32_t chunks;           /* number of chunks that may be used now; the pool may hold more */
    uint32_t used;             /* number of chunks allocated from the front of the pool */
    uint32_t spare;            /* head of the list of freed chunks */
    uint32_t spares;           /* length of that list */
    mr_bucket *buckets;        /* hashed * ranges buckets */
    uint32_t hashed;           /* number of hash partitions; 1 without hash partitioning */
    uint32_t ranges;           /* number of key ranges in each partition */
    const uint64_t *splitters; /* ranges - 1 words, ascending */
    uint16_t *first_range;     /* for each 2-byte prefix, the first range that can contain it */
    mr_value_kind kind;
    uint8_t tag;      /* for MR_VALUE_BYTES: the type tag written before a count from a table */
    uint64_t tokens;  /* tokens fed since mr_radix_clear() */
    size_t long_size; /* on MR_NEED_ROOM from mr_radix_feed(): length of an oversized token, or 0 */
} mr_radix;

/* A read position in a bucket. Zero it to start at the beginning. */
typedef struct {
    const uint8_t *at, *end;
    uint32_t chunk; /* the next chunk */
    int begun;
} mr_radix_cursor;

#define MR_RADIX_RANGES_MAX 4096 /* the maximum key ranges for each hash partition */

/* Fills first_range from splitters. All buckets must be empty. */
void mr_radix_index(mr_radix *radix);

/* Empties all buckets and frees every chunk. */
void mr_radix_clear(mr_radix *radix);

/* Empties one bucket and adds its chunks to the free list. */
void mr_radix_clear_bucket(mr_radix *radix, uint32_t bucket);

/* Adds each token of text[0, len) with a count of 1, as mr_table_feed() does.
 *
 * On MR_NEED_ROOM, *consumed is the offset of the next token. Either the pool is full, or the token has `long_size`
 * bytes and must go through the combiner table.
 */
mr_status mr_radix_feed(mr_radix *radix, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                        size_t *consumed);

/* Adds the keys and counts of a combiner table, starting at *cursor. Returns MR_OK at the end of the table.
 *
 * A posting also stores `document`. A bytes value is `tag`, then the zigzag count in LEB128. On MR_NEED_ROOM, the pool
 * is full, and the cursor is at the next key, which needs *chunks_needed chunks.
 */
mr_status mr_radix_add_table(mr_radix *radix, const mr_table *table, uint32_t document, mr_table_cursor *cursor,
                             uint32_t *chunks_needed);

#define MR_RADIX_ADD_SLACK 16 /* bytes that must be readable from the start of a key, however short it is */

/* Adds a bytes record. If `hash` is not NULL, it selects the partition instead of the key's hash. Returns MR_NEED_ROOM
 * and sets *chunks_needed if the pool is full. */
mr_status mr_radix_add(mr_radix *radix, const uint8_t *key, size_t len, const uint64_t *hash, const uint8_t *value,
                       size_t value_len, uint32_t *chunks_needed);

/* Reads up to `capacity` further records of a bucket, in insertion order, as entries that point into the pool. Returns
 * their count.
 *
 * An entry's value is the count for a sum, document << 32 | count for a posting, and the address of the length prefix
 * for a bytes record.
 */
size_t mr_radix_load(const mr_radix *radix, uint32_t bucket, mr_radix_cursor *cursor, mr_entry *entries,
                     size_t capacity);

/* Returns whether the cursor has reached the end of the bucket. */
int mr_radix_at_end(const mr_radix *radix, uint32_t bucket, const mr_radix_cursor *cursor);

/* Returns how many bytes of the pool a bucket takes. */
uint64_t mr_radix_size(const mr_radix *radix, uint32_t bucket);

#endif
