/* The distribution shuffle for records whose keys are unknown until a task has computed them.
 *
 * A map task collects bytes records (mr_record.h) in a buffer. When that is full, it takes splitters from a sample of
 * the buffer, and writes a run: small unsorted buckets, ascending by key range. Every run has its own splitters, so its
 * buckets are even for any input, also for a sorted or skewed one.
 *
 *   block := chunk+
 *   chunk := length bound length count record{count}     at most MR_BUCKETS_WEIGHT_MAX
 *          | length key length 00 length value            a single record of any size; its key is the bound
 *
 * No key of a chunk is less than its bound, or greater than the bound of the next chunk. Equal keys are in input order.
 * A block therefore parses as sorted bytes records, and is indexed and sampled like one of those.
 *
 * A reduce task loads the chunks of all runs in the order of their bounds, until it has enough to fill the cache. The
 * bound of the next chunk is the cut: all records before it are loaded, and are sorted (mr_bucket_sort.h). The others,
 * which are in the last chunk of each run, are carried over to the next load. Equal keys are ordered by run, so the
 * sort is stable, and a frequent key simply spans several loads.
 *
 * The weight of a record is the memory that it takes to sort it: its bytes and MR_BUCKETS_ENTRY.
 */
#ifndef MR_BUCKETS_H
#define MR_BUCKETS_H

#include "shuffle/mr_bucket_sort.h"
#include "base/mr_bytes.h"

#define MR_BUCKETS_ENTRY 32
#define MR_BUCKETS_WEIGHT 6144 /* of an average bucket */
#define MR_BUCKETS_WEIGHT_MAX (4 * MR_BUCKETS_WEIGHT)
#define MR_BUCKETS_RECORD_ROOM 48 /* bytes of a buffer for each record, besides the record */
#define MR_BUCKETS_SLACK 128      /* bytes of a buffer that hold no record */

typedef struct {
    const uint8_t *key; /* NULL: there is no such bound */
    size_t len;
} mr_buckets_bound;

/* ---- writing --------------------------------------------------------------------------- */

typedef struct {
    uint32_t at, bucket; /* the bucket is the partition until the records are distributed */
} mr_buckets_start;

typedef struct {
    uint32_t at, size;
} mr_buckets_place;

typedef struct {
    uint32_t end; /* of its records in `places` */
    uint32_t bytes;
} mr_buckets_total;

typedef struct {
    uint8_t *data; /* records from the front; the start of each from the back */
    size_t room;   /* a multiple of 8, less than 4 GiB */
    size_t used, count;
    uint32_t partitions;
    mr_splitter *keys; /* room for mr_buckets_ranges() splitters, as in the arrays of `splitters` */
    mr_splitters splitters;
    mr_buckets_total *totals; /* one for each range of each partition */
    mr_buckets_place *places; /* the records, bucket by bucket */
    mr_bucket_sorter large;   /* the bucket that is being written, if it is too large for a chunk */
    uint32_t bucket;          /* the next one to write */
} mr_buckets_buffer;

/* Returns into how many key ranges each partition of records of this weight is divided. */
static inline size_t mr_buckets_ranges(size_t weight, uint32_t partitions)
{
    size_t ranges = weight / MR_BUCKETS_WEIGHT / partitions + 1;
    return ranges < 65536 ? ranges : 65536;
}

/* Returns how many bytes of a buffer are enough for a record. */
static inline size_t mr_buckets_room(size_t key_size, size_t value_size)
{
    return key_size + value_size + MR_RECORD_OVERHEAD + MR_BUCKETS_RECORD_ROOM + MR_BUCKETS_SLACK;
}

/* Appends a record to one of the partitions. Returns 0 if the buffer has no room for it. */
static inline int mr_buckets_add(mr_buckets_buffer *buffer, uint32_t partition, const uint8_t *key, size_t key_size,
                                 const uint8_t *value, size_t value_size)
{
    uint8_t *data = buffer->data;
    const size_t used = buffer->used, count = buffer->count, room = buffer->room;
    if (used + count * MR_BUCKETS_RECORD_ROOM + mr_buckets_room(key_size, value_size) > room)
        return 0;
    *((mr_buckets_start *)(void *)(data + room) - 1 - count) = (mr_buckets_start){(uint32_t)used, partition};
    uint8_t *at = mr_varint_put(data + used, key_size);
    mr_bytes_copy(at, key, key_size);
    at = mr_varint_put(at + key_size, value_size);
    mr_bytes_copy(at, value, value_size);
    buffer->used = (size_t)(at + value_size - data);
    buffer->count = count + 1;
    return 1;
}

/* Keeps only the first `count` records of a stable sort, at least one, in their order. Returns the greatest key. */
mr_buckets_bound mr_buckets_keep_first(mr_buckets_buffer *buffer, size_t count);

/* Assigns the records to buckets. No record may be added until `used` and `count` are set to 0. */
void mr_buckets_distribute(mr_buckets_buffer *buffer);

/* Writes the next block of a partition, and returns its size. Partitions must be written in order. If *want is not 0
 * afterwards, the partition has another chunk, for which so many bytes are enough. */
size_t mr_buckets_block(mr_buckets_buffer *buffer, uint32_t partition, uint8_t *out, size_t room, size_t *want);

/* ---- reading --------------------------------------------------------------------------- */

typedef struct {
    const uint8_t *at, *end; /* the rest of its block, behind the next chunk */
    mr_buckets_bound bound;  /* of the next chunk */
    uint64_t word;           /* of the bound */
    const uint8_t *records;
    size_t count;
    uint32_t first, last; /* its loaded chunks, which are linked; 0: there are none */
    uint32_t carried;     /* bytes that it has in `carry` */
} mr_buckets_run;

typedef struct {
    mr_bucket_sorter sorter; /* `room` and `capacity` are enough for the weight of a load, the carry and a chunk */
    size_t load_weight;      /* of the new chunks of a load, at least */
    uint8_t *carry;
    size_t carry_room; /* MR_BUCKETS_WEIGHT_MAX for each run */
    mr_buckets_run *runs;
    uint32_t *heap; /* the runs that have a next chunk, the least bound first */
    uint32_t run_count, heap_count;
    uint32_t run;                 /* that needs input, or is malformed */
    mr_buckets_bound start, stop; /* only keys in [start, stop) are wanted */
    size_t weight;                /* loaded since mr_buckets_begin() */
    size_t carried;               /* bytes in `carry` */
} mr_buckets_reader;

/* Gives a run its first block, or its next one after MR_NEED_INPUT. The block must stay until the run needs input. */
mr_status mr_buckets_feed(mr_buckets_reader *reader, uint32_t run, const uint8_t *block, size_t size);

/* Begins a load with the records that were carried over. */
mr_status mr_buckets_begin(mr_buckets_reader *reader);

/* Loads chunks. MR_NEED_INPUT: feed `run` if it has another block, and call again. MR_OK: `sorter` has the next records
 * in order, perhaps none. There are no later ones if `heap_count` is 0. */
mr_status mr_buckets_load(mr_buckets_reader *reader);

/* Writes sorted records from sorter->next on, as chunks or as they are, and returns the size. *want is as for
 * mr_buckets_block(). */
size_t mr_buckets_put_chunks(mr_bucket_sorter *sorter, uint8_t *out, size_t room, size_t *want);
size_t mr_buckets_put_records(mr_bucket_sorter *sorter, uint8_t *out, size_t room, size_t *want);

/* Returns the value behind the key of a record that was added or loaded, and so is known to be complete. */
static inline const uint8_t *mr_buckets_value(const uint8_t *key_end, size_t *size)
{
    uint64_t found = *key_end;
    const uint8_t *value =
        __builtin_expect(found < 0x80, 1) ? key_end + 1 : mr_varint_get(key_end, key_end + 10, &found);
    *size = (size_t)found;
    return value;
}

#endif
