/* A hash table that numbers the partitions of a window: rows with equal keys get the same number.
 *
 * Null equals null, NaN equals NaN, and -0.0 equals 0.0. Each key has a 64-bit word. For a single numeric column, the
 * word is the key itself. Any other key is a string, and the word is its hash. That string is the value of a single
 * text column, or the normalized key (mr_ordered.h) of several columns.
 *
 * The table uses linear probing. Partition 0 is reserved for a null single-column key, and may be empty. The other
 * partitions are numbered in order of first appearance. A slot holds a key's word and a reference: the partition number
 * of a numeric key, or the offset of a string key's entry in `text`:
 *
 *     text  = unused:u64 entry*
 *     entry = number:u64 size:u64 bytes
 */
#ifndef MR_PARTITION_TABLE_H
#define MR_PARTITION_TABLE_H

#include "base/mr_column.h"

#define MR_PARTITION_TEXT_START 8

/* The keys of a batch. */
typedef struct {
    size_t rows;
    uint64_t words[MR_BATCH];
    mr_string encoded[MR_BATCH];
    const mr_string *strings; /* NULL: the words are the keys */
    const uint8_t *nulls;     /* NULL: no key is null */
    size_t text_size;         /* upper bound on the bytes that these keys add to a table's text */
} mr_partition_keys;

typedef struct {
    uint64_t word;
    uint64_t reference; /* 0: the slot is empty */
} mr_partition_slot;

typedef struct {
    mr_partition_slot *slots;
    unsigned slot_bits; /* there are 2^slot_bits slots, at least 2 */
    uint64_t count;     /* number of partitions; initially 1 */
    uint8_t *text;
    size_t text_size; /* initially MR_PARTITION_TEXT_START */
} mr_partition_table;

/* Returns the bytes that mr_partition_encode() needs in `scratch`. */
size_t mr_partition_scratch_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows);

/* Builds the keys of a batch from the columns with the indices by[0, count). The keys point into the batch and
 * `scratch`. */
void mr_partition_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *scratch,
                         mr_partition_keys *keys);

/* Assigns each key by hash to one of `tasks` tasks (at most 256). The choice is independent of the key's table slot. */
void mr_partition_assign_tasks(const mr_partition_keys *keys, uint32_t tasks, uint8_t *assigned);

/* Writes each key's partition number to `numbers`, inserting new keys. The table must have capacity for all the keys,
 * plus one empty slot. */
void mr_partition_insert(mr_partition_table *table, const mr_partition_keys *keys, uint64_t *numbers);

/* Writes each key's partition number to `numbers`, or table->count for a key that is not in the table. */
void mr_partition_find(const mr_partition_table *table, const mr_partition_keys *keys, uint64_t *numbers);

/* Moves the keys into 2^slot_bits zeroed slots. */
void mr_partition_rehash(mr_partition_table *table, mr_partition_slot *slots, unsigned slot_bits);

/* Computes the offset at which each partition starts when rows are sorted by partition number. `offsets` must have
 * count + 1 zeroed entries. Returns the row count of the largest partition. */
size_t mr_partition_offsets(const uint64_t *numbers, size_t rows, size_t count, uint64_t *offsets);

/* Writes the row indices to `order`, stably sorted by partition number. `offsets` is modified and then restored. */
void mr_partition_order(const uint64_t *numbers, size_t rows, size_t count, uint64_t *offsets, uint64_t *order);

#endif
