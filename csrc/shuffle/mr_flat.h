/* Flat rows: encodes the rows of a sort or a join as bytes records (mr_record.h), column by column.
 *
 *   key     := part*                          in a sort
 *            | 'k' part*                      in a join
 *            | '0' | '1'                      in a join, if a key column is null: the side, '0' for the right
 *   part    := normalized value, 01?          see mr_ordered.h; all bytes are inverted for descending order
 *   value   := tag section section?
 *   section := size{columns} field{columns}   four bits per size, starting in the low half of a byte
 *   size    := 0 to 8                         bytes of a number: its 64 bits in zigzag form, little-endian
 *            | 0 to 13                        bytes of a string
 *            | 14                             a string with a LEB128 size prefix
 *            | 15                             null
 *
 * The first section holds the non-key columns. Key columns are decoded from the key, unless the tag has MR_FLAT_LOSSY;
 * then the second section holds them. That applies to -0.0 and NaN, which the key normalizes, to strings with escapes,
 * and to the null keys of a join. An int that is compared as a float is stored in the first section.
 *
 * The tag distinguishes the layouts in one shuffle. It is at least MR_FLAT_TAG, unlike the first byte of the values
 * that Python functions write under the same keys (mrcore/kernels/python/codec.pyx).
 */
#ifndef MR_FLAT_H
#define MR_FLAT_H

#include "shuffle/mr_buckets.h"
#include "base/mr_column.h"

#define MR_FLAT_TAG 0x80
#define MR_FLAT_LOSSY 1
#define MR_FLAT_ROWS 128         /* rows packed or unpacked at a time, to stay in the L1 cache */
#define MR_FLAT_SKIP 0xFFFFFFFFu /* in `column_map`: discard this column */

/* One column of the key. */
typedef struct {
    uint32_t column;
    uint8_t as_float; /* the column has ints, which are compared as floats */
    uint8_t descends;
    uint8_t terminated; /* append 01, so that an inverted string sorts after the strings that it is a prefix of */
    uint8_t is_open;    /* the last part, where a string needs no terminator or escapes */
} mr_flat_part;

typedef struct {
    const mr_flat_part *parts;
    const uint32_t *types;   /* the mr_type of each column */
    const uint32_t *columns; /* column indices of the first section (`first_count`), then of the second */
    uint32_t part_count, first_count, count;
    uint8_t tag;      /* even, because the low bit is MR_FLAT_LOSSY */
    uint8_t null_key; /* in a join, the key of rows with a null key: '0' or '1'; otherwise 0 */
} mr_flat_layout;

/* A batch of rows being encoded as records. Each value directly follows its key. */
typedef struct {
    size_t count;
    uint32_t row[MR_FLAT_ROWS];
    uint8_t *key[MR_FLAT_ROWS], *end[MR_FLAT_ROWS];
    size_t key_size[MR_FLAT_ROWS];
    uint8_t is_lossy[MR_FLAT_ROWS];
} mr_flat_batch;

/* Fills a batch with the keys of rows [first, stop), up to MR_FLAT_ROWS and while their records fit in `scratch`.
 * Returns 0, or the capacity needed if even the first record does not fit. */
size_t mr_flat_put_keys(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                        uint8_t *scratch, size_t capacity, mr_flat_batch *batch);

/* Moves a row to an earlier index of its batch. Call it only before the values are written. */
static inline void mr_flat_move(mr_flat_batch *batch, size_t to, size_t from)
{
    batch->row[to] = batch->row[from];
    batch->key[to] = batch->key[from];
    batch->key_size[to] = batch->key_size[from];
    batch->is_lossy[to] = batch->is_lossy[from];
}

/* Skips leading rows of [first, stop) whose first key column alone sorts them after the key `bound`. Returns the first
 * row that was not skipped, or `stop`. */
size_t mr_flat_skip(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                    const uint8_t *bound, size_t size);

/* Removes the rows whose keys are not less than a bound. */
void mr_flat_keep_below(mr_flat_batch *batch, const uint8_t *bound, size_t size);

/* Encodes the value of each row of the batch after its key, and sets batch->end. */
void mr_flat_put_values(const mr_flat_layout *layout, const mr_column *columns, mr_flat_batch *batch);

/* Adds the records, starting at `first`, to their hash partitions. Returns the index of the first record that did not
 * fit, or batch->count. */
size_t mr_flat_add(const mr_flat_batch *batch, size_t first, mr_buckets_buffer *buffer);

/* A loaded record (mr_buckets.h), and the output row to unpack it into. */
typedef struct {
    uint8_t *key;
    uint32_t key_size, row;
} mr_flat_record;

/* Unpacks records, writing their column c to columns[column_map[c]].
 *
 * The null flags of the target rows must be 0, and each column's `nulls` is increased. Eight bytes must be readable
 * after each record. Strings point into the records. Descending key strings are restored in place, so such a record can
 * be unpacked only once. Returns MR_CORRUPT if a record is malformed or has a different tag.
 */
mr_status mr_flat_get(const mr_flat_layout *layout, const mr_flat_record *records, size_t count,
                      const uint32_t *column_map, mr_column *columns);

#endif
