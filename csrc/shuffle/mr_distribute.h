/* The map side of the distribution shuffle: appends records to buckets, without sorting them.
 *
 * A record's bucket is its range of keys (mr_splitters.h) within its hash partition (mr_partition.h). A bucket is a
 * chain of chunks in one pool. When the pool is full, the chunks are written bucket by bucket into blocks:
 *
 *   block := chunk+                          ascending by range; those of one range in the order of the input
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
#define MR_CHUNK_MAX 4096 /* most bytes of a chunk, unless one record needs more */
#define MR_CHUNK_RECORDS (MR_CHUNK_MAX / 2)
#define MR_DISTRIBUTE_SLACK 128 /* bytes after the pool that may be read and written */

/* The newest chunk of a bucket: all that an append touches. Positions are offsets in the pool. */
typedef struct {
    uint32_t at;
    uint16_t room, records;
} mr_chain_tail;

typedef struct {
    uint32_t first, last; /* the records of the first and the newest chunk; 0: there is none */
    uint64_t records;     /* in the chunks before the newest */
    uint64_t text_bytes;  /* of lines, with their terminators */
} mr_chain;

typedef struct {
    uint8_t *pool;
    size_t used, room;    /* less than 4 GiB */
    size_t wanted;        /* if the pool is full: the size of the chunk that did not fit */
    uint32_t chunk_bytes; /* at most MR_CHUNK_MAX */
    uint32_t hashed;      /* number of hash partitions */
    mr_splitters splitters;
    mr_chain *chains;     /* hashed * (splitters.count + 1) buckets */
    mr_chain_tail *tails; /* as many */
    uint64_t tokens;      /* tokens or lines that were fed */
    size_t long_size;     /* after MR_NEED_ROOM: what the next token or line needs, or 0 if the pool is full */
} mr_distributor;

/* Empties all buckets. */
void mr_distribute_clear(mr_distributor *to);

/* Adds each token of text[0, len) with the count 1, as mr_table_feed() does. MR_NEED_ROOM: *consumed is at the next
 * token; either the pool is full, or the token has at least long_size bytes and must go to a table. */
mr_status mr_distribute_tokens(mr_distributor *to, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final,
                               int lower, size_t *consumed);

/* Adds the keys of a table from *cursor on, with their counts. MR_NEED_ROOM: the pool is full. */
mr_status mr_distribute_table(mr_distributor *to, const mr_table *table, mr_table_cursor *cursor);

typedef struct {
    mr_line_format format;
    uint8_t *scratch; /* for the records of a batch */
    size_t room;
    uint64_t document, offset; /* position of the text that is fed next */
} mr_line_feed;

/* Adds the lines that end in text[0, len); with `final`, also a last one without a terminator. MR_NEED_ROOM:
 * *consumed is at the next line; either the pool is full, or the line needs long_size bytes of scratch. */
mr_status mr_distribute_lines(mr_distributor *to, const mr_line_feed *feed, const uint8_t *text, size_t len, int final,
                              size_t *consumed);

/* Moves the chunks of buckets [*bucket, stop) into a block, and returns its size. If *bucket < stop afterwards, the
 * next chunk did not fit, and needs *want bytes. */
size_t mr_distribute_block(mr_distributor *to, uint32_t *bucket, uint32_t stop, uint8_t *out, size_t room,
                           size_t *want);

#endif
