/* The map side of the distribution shuffle: appends records to buckets, without sorting them.
 *
 * A record's bucket is its range of keys (mr_splitters.h) within its hash partition (mr_partition.h). A bucket is a
 * chain of chunks in one pool. When the pool is full, the chunks are written bucket by bucket into blocks:
 *
 *   block := chunk+                          ascending by range, and in input order within a range
 *   chunk := range:u32 size:u32 record+      little-endian; `size` bytes of records (mr_record.h)
 *
 * A chunk has at most MR_CHUNK_RECORDS records. mr_bucket_sort.h reads the blocks.
 */
#ifndef MR_DISTRIBUTE_H
#define MR_DISTRIBUTE_H

#include "shuffle/mr_line_record.h"
#include "shuffle/mr_splitters.h"
#include "base/mr_status.h"
#include "shuffle/mr_table.h"
#include "text/mr_tokenize.h"

#define MR_CHUNK_HEAD 8
#define MR_CHUNK_MAX 4096 /* maximum bytes per chunk, unless a single record needs more */
#define MR_CHUNK_RECORDS (MR_CHUNK_MAX / 2)
#define MR_DISTRIBUTE_SLACK 128 /* bytes after the pool that may be read and written */

/* The write position in a bucket's newest chunk, which is the only state that an append touches. */
typedef struct {
    uint32_t at;            /* offset in the pool */
    uint16_t room, records; /* free bytes and record count of the chunk */
} mr_chain_tail;

typedef struct {
    uint32_t first, last; /* pool offsets of the records of the first and newest chunk, or 0 */
    uint64_t records;     /* number of records in all chunks but the newest */
    uint64_t text_bytes;  /* total size of the bucket's lines, including terminators */
} mr_chain;

typedef struct {
    uint8_t *pool;
    size_t used, room;    /* bytes in use and capacity of the pool; less than 4 GiB */
    size_t wanted;        /* if the pool is full: the size of the chunk that did not fit */
    uint32_t chunk_bytes; /* at most MR_CHUNK_MAX */
    uint32_t hashed;      /* number of hash partitions */
    mr_splitters splitters;
    mr_chain *chains;     /* hashed * (splitters.count + 1) buckets */
    mr_chain_tail *tails; /* one per bucket */
    uint64_t tokens;      /* number of tokens or lines added */
    size_t long_size;     /* on MR_NEED_ROOM: bytes that the next token or line needs, or 0 if the pool is full */
} mr_distributor;

/* Empties all buckets. */
void mr_distribute_clear(mr_distributor *distributor);

/* Adds each token of text[0, len) with a count of 1, as mr_table_feed() does.
 *
 * On MR_NEED_ROOM, *consumed is the offset of the next token. Either the pool is full, or the token has at least
 * `long_size` bytes and must be added through a combiner table.
 */
mr_status mr_distribute_tokens(mr_distributor *distributor, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                               int final, int lower, size_t *consumed);

/* Adds the keys and counts of a combiner table, starting at *cursor. Returns MR_NEED_ROOM if the pool is full. */
mr_status mr_distribute_table(mr_distributor *distributor, const mr_table *table, mr_table_cursor *cursor);

typedef struct {
    mr_line_format format;
    uint8_t *scratch; /* `room` bytes for encoding a batch of records */
    size_t room;
    uint64_t document, offset; /* position of the text that is fed next */
} mr_line_feed;

/* Adds the complete lines in text[0, len), and with `final` also an unterminated last line.
 *
 * On MR_NEED_ROOM, *consumed is the offset of the next line. Either the pool is full, or the line needs `long_size`
 * bytes of scratch.
 */
mr_status mr_distribute_lines(mr_distributor *distributor, const mr_line_feed *feed, const uint8_t *text, size_t len,
                              int final, size_t *consumed);

/* Moves the chunks of buckets [*bucket, stop) into a block, and returns its size. If *bucket < stop afterwards, the
 * next chunk did not fit, and needs *bytes_needed bytes. */
size_t mr_distribute_block(mr_distributor *distributor, uint32_t *bucket, uint32_t stop, uint8_t *out, size_t capacity,
                           size_t *bytes_needed);

#endif
