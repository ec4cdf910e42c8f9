/* Flat rows: the rows of a sort or a join as bytes records (mr_record.h), packed and unpacked column by column.
 *
 *   key     := part*                      of a sort
 *            | 'k' part*                  of a join
 *            | '0' | '1'                  of a join, if a key column is null: the side, 0 for the right one
 *   part    := value of mr_ordered.h, 01? with all bytes inverted if it descends
 *   value   := tag section section?
 *   section := size{columns} field{columns}       a size has four bits, and the first one is in the lower half of a
 * byte size    := 0 to 8                     bytes of a number: its 64 bits in zigzag form, little-endian | 0 to 13
 * bytes of a string | 14                         the field is a string behind its LEB128 size | 15 null
 *
 * The first section has the columns that are not in the key. The others are decoded from the key, unless the tag has
 * MR_FLAT_LOSSY: then the second section has them. That is the case for -0.0 and NaN, which the key normalizes, for
 * strings with escapes, and for the null keys of a join. An int that is compared as a float is in the first section.
 *
 * The tag tells the layouts in one shuffle apart. It is at least MR_FLAT_TAG, unlike the first byte of the values that
 * Python functions write (mrcore/kernels/python/codec.pyx) under the same keys.
 */
#ifndef MR_FLAT_H
#define MR_FLAT_H

#include "shuffle/mr_buckets.h"
#include "base/mr_column.h"

#define MR_FLAT_TAG 0x80
#define MR_FLAT_LOSSY 1
#define MR_FLAT_ROWS 128         /* that are packed or unpacked at a time, inside the L1 cache */
#define MR_FLAT_SKIP 0xFFFFFFFFu /* in `into`: no column takes the value */

typedef struct {
    uint32_t column;
    uint8_t as_float; /* the column has ints, which are compared as floats */
    uint8_t descends;
    uint8_t terminated; /* 01 follows, so that an inverted string sorts behind those that extend it */
    uint8_t is_open;    /* the last part, in which a string has no end mark and no escapes */
} mr_flat_part;

typedef struct {
    const mr_flat_part *parts;
    const uint32_t *types;   /* the mr_type of each column */
    const uint32_t *columns; /* those of the first section, then of the second */
    uint32_t part_count, first_count, count;
    uint8_t tag;      /* even */
    uint8_t null_key; /* of a join, '0' or '1'; otherwise 0 */
} mr_flat_layout;

/* Rows on their way into records. The value of each is directly behind its key. */
typedef struct {
    size_t count;
    uint32_t row[MR_FLAT_ROWS];
    uint8_t *key[MR_FLAT_ROWS], *end[MR_FLAT_ROWS];
    size_t key_size[MR_FLAT_ROWS];
    uint8_t is_lossy[MR_FLAT_ROWS];
} mr_flat_batch;

/* Fills a batch with the keys of rows from `first` on, before `stop`, as far as `scratch` has room for their records.
 * Returns 0, or if it has no room for the first one, how many bytes that needs. */
size_t mr_flat_put_keys(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                        uint8_t *scratch, size_t room, mr_flat_batch *batch);

/* Moves a row to an earlier place of its batch, before the values are written. */
static inline void mr_flat_move(mr_flat_batch *batch, size_t to, size_t from)
{
    batch->row[to] = batch->row[from];
    batch->key[to] = batch->key[from];
    batch->key_size[to] = batch->key_size[from];
    batch->is_lossy[to] = batch->is_lossy[from];
}

/* Returns the first row from `first` on, or `stop`, that its first key column alone does not put behind a sort key. */
size_t mr_flat_skip(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                    const uint8_t *bound, size_t size);

/* Removes the rows whose keys are not less than a bound. */
void mr_flat_keep_below(mr_flat_batch *batch, const uint8_t *bound, size_t size);

void mr_flat_put_values(const mr_flat_layout *layout, const mr_column *columns, mr_flat_batch *batch);

/* Adds the records from `first` on, each to the partition of its key's hash. Returns the first that did not fit. */
size_t mr_flat_add(const mr_flat_batch *batch, size_t first, mr_buckets_buffer *buffer);

/* A record that was loaded (mr_buckets.h), and the row of the columns that takes it. */
typedef struct {
    uint8_t *key;
    uint32_t key_size, row;
} mr_flat_record;

/* Unpacks records: their column c into columns[into[c]], whose flags of nulls must be 0 in these rows, and
 * whose `nulls` it increases. Eight bytes must be readable behind each record.
 * Strings point into the records. Those of a descending part are restored in place, so such a record can be unpacked
 * only once. MR_CORRUPT: a record is malformed, or has another tag. */
mr_status mr_flat_get(const mr_flat_layout *layout, const mr_flat_record *records, size_t count, const uint32_t *into,
                      mr_column *columns);

#endif
