/* The distribution shuffle for records whose keys are unknown until a task has computed them.
 *
 * A map task collects bytes records (mr_record.h) in a buffer. When the buffer is full, the task picks splitters from a
 * sample of it, and writes a run: small unsorted buckets in ascending order of key range. Every run has its own
 * splitters, so its buckets are balanced for any input, even sorted or skewed input.
 *
 *   block := chunk+
 *   chunk := length bound length count record{count}     at most MR_BUCKETS_WEIGHT_MAX
 *          | length key length 00 length value            a single record of any size; its key is the bound
 *
 * Every key of a chunk lies between the chunk's bound and the next chunk's bound, inclusive. Equal keys are in input
 * order. A block therefore parses as sorted bytes records, and is indexed and sampled in the same way.
 *
 * A reduce task loads the chunks of all runs in the order of their bounds, until they fill the cache; this is one load.
 * The bound of the next unloaded chunk is the cut. All records before the cut have been loaded, and are sorted
 * (mr_bucket_sort.h). Records after the cut, which can only be in each run's last loaded chunk, are carried over to the
 * next load. Equal keys are ordered by run, so the sort is stable, and a frequent key simply spans several loads.
 *
 * The weight of a record is the memory needed to sort it: its size plus MR_BUCKETS_ENTRY.
 */
#ifndef MR_BUCKETS_H
#define MR_BUCKETS_H

#include "shuffle/mr_bucket_sort.h"
#include "base/mr_bytes.h"

#define MR_BUCKETS_ENTRY 32    /* bytes per record for a sort entry and its scratch entry */
#define MR_BUCKETS_WEIGHT 6144 /* target weight of a bucket */
#define MR_BUCKETS_WEIGHT_MAX (4 * MR_BUCKETS_WEIGHT)
#define MR_BUCKETS_RECORD_ROOM 48 /* buffer bytes reserved per record: its start, its location and two sort entries */
#define MR_BUCKETS_SLACK 128      /* buffer bytes that never hold records */

typedef struct {
    const uint8_t *key; /* NULL if unbounded */
    size_t len;
} mr_buckets_bound;

/* ---- writing --------------------------------------------------------------------------- */

typedef struct {
    uint32_t at, bucket; /* record offset; `bucket` holds the partition until the records are distributed */
} mr_buckets_start;

/* The offset and size of a record in the buffer. */
typedef struct {
    uint32_t at, size;
} mr_buckets_place;

typedef struct {
    uint32_t end; /* end of the bucket's records in `places` */
    uint32_t bytes;
} mr_buckets_total;

typedef struct {
    uint8_t *data; /* records grow from the front, and their mr_buckets_start entries from the back */
    size_t room;   /* capacity in bytes: a multiple of 8, less than 4 GiB */
    size_t used, count;
    uint32_t partitions;
    mr_splitter *keys; /* holds mr_buckets_ranges() splitters, as must the arrays of `splitters` */
    mr_splitters splitters;
    mr_buckets_total *totals; /* one for each range of each partition */
    mr_buckets_place *places; /* the locations of the records, ordered by bucket */
    mr_bucket_sorter large;   /* the bucket that is being written, if it is too large for a chunk */
    uint32_t bucket;          /* the next bucket to write */
} mr_buckets_buffer;

/* Returns the number of key ranges per partition, for records that need `weight` bytes to sort. */
static inline size_t mr_buckets_ranges(size_t weight, uint32_t partitions)
{
    size_t ranges = weight / MR_BUCKETS_WEIGHT / partitions + 1;
    return ranges < 65536 ? ranges : 65536;
}

/* Returns a buffer size that is sufficient for one record. */
static inline size_t mr_buckets_size_for_record(size_t key_size, size_t value_size)
{
    return key_size + value_size + MR_RECORD_OVERHEAD + MR_BUCKETS_RECORD_ROOM + MR_BUCKETS_SLACK;
}

/* Appends a record to a partition. Returns 0 if the buffer is full. */
static inline int mr_buckets_add(mr_buckets_buffer *buffer, uint32_t partition, const uint8_t *key, size_t key_size,
                                 const uint8_t *value, size_t value_size)
{
    uint8_t *data = buffer->data;
    const size_t used = buffer->used, count = buffer->count, capacity = buffer->room;
    if (used + count * MR_BUCKETS_RECORD_ROOM + mr_buckets_size_for_record(key_size, value_size) > capacity)
        return 0;
    *((mr_buckets_start *)(void *)(data + capacity) - 1 - count) = (mr_buckets_start){(uint32_t)used, partition};
    uint8_t *out = mr_varint_put(data + used, key_size);
    mr_bytes_copy(out, key, key_size);
    out = mr_varint_put(out + key_size, value_size);
    mr_bytes_copy(out, value, value_size);
    buffer->used = (size_t)(out + value_size - data);
    buffer->count = count + 1;
    return 1;
}

/* Keeps only the `count` records (at least one) that a stable sort would put first, in their input order. Returns the
 * greatest remaining key. */
mr_buckets_bound mr_buckets_keep_first(mr_buckets_buffer *buffer, size_t count);

/* Assigns the records to buckets. No record may be added until `used` and `count` are set to 0. */
void mr_buckets_distribute(mr_buckets_buffer *buffer);

/* Writes the next block of a partition, and returns its size. Partitions must be written in order. If *bytes_needed is
 * nonzero afterwards, the partition has another chunk, which fits in that many bytes. */
size_t mr_buckets_block(mr_buckets_buffer *buffer, uint32_t partition, uint8_t *out, size_t capacity,
                        size_t *bytes_needed);

/* ---- reading --------------------------------------------------------------------------- */

typedef struct {
    const uint8_t *at, *end; /* the rest of the current block, after the next chunk */
    mr_buckets_bound bound;  /* lower bound of the next chunk */
    uint64_t word;           /* prefix word of `bound` */
    const uint8_t *records;
    size_t count;
    uint32_t first, last; /* linked list of the run's loaded chunks, as offsets; 0 if empty */
    uint32_t carried;     /* bytes of this run's records in `carry` */
} mr_buckets_run;

typedef struct {
    mr_bucket_sorter sorter; /* must be large enough for `load_weight`, the carry and one more chunk */
    size_t load_weight;      /* a load ends once its new chunks reach this weight */
    uint8_t *carry;          /* records carried over to the next load */
    size_t carry_room;       /* capacity of `carry`: MR_BUCKETS_WEIGHT_MAX per run */
    mr_buckets_run *runs;
    uint32_t *heap; /* min-heap of the runs that have a next chunk, by its bound */
    uint32_t run_count, heap_count;
    uint32_t run;                 /* the run that needs input or is corrupt */
    mr_buckets_bound start, stop; /* only keys in [start, stop) are returned */
    size_t weight;                /* weight loaded since mr_buckets_begin() */
    size_t carried;               /* bytes in `carry` */
} mr_buckets_reader;

/* Supplies a run's first block, or its next block after MR_NEED_INPUT. The block must stay valid until the run needs
 * input again. */
mr_status mr_buckets_feed(mr_buckets_reader *reader, uint32_t run, const uint8_t *block, size_t size);

/* Starts the next round of loading and sorting, with the records that the previous round carried over. */
mr_status mr_buckets_begin(mr_buckets_reader *reader);

/* Loads and sorts the next chunks.
 *
 * On MR_NEED_INPUT, feed reader->run if it has another block, and call again. On MR_OK, reader->sorter holds the next
 * records in order, possibly none. The input is exhausted when `heap_count` is 0.
 */
mr_status mr_buckets_load(mr_buckets_reader *reader);

/* Write sorted records, starting at sorter->next, as chunks or as plain records. Both return the bytes written, and set
 * *bytes_needed to the space that the next item needs, or to 0 when done. */
size_t mr_buckets_put_chunks(mr_bucket_sorter *sorter, uint8_t *out, size_t capacity, size_t *bytes_needed);
size_t mr_buckets_put_records(mr_bucket_sorter *sorter, uint8_t *out, size_t capacity, size_t *bytes_needed);

/* Returns the length-prefixed bytes at `key_end`, and sets *size. There is no bounds check: the record must have been
 * added or loaded by this module. */
static inline const uint8_t *mr_buckets_value(const uint8_t *key_end, size_t *size)
{
    uint64_t length = *key_end;
    const uint8_t *value =
        __builtin_expect(length < 0x80, 1) ? key_end + 1 : mr_varint_get(key_end, key_end + 10, &length);
    *size = (size_t)length;
    return value;
}

#endif
