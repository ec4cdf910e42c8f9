/* Numbers the partitions of a window: rows with equal keys get equal numbers.
 *
 * Null equals null, NaN equals NaN, and -0.0 equals 0.0. The key of one column of numbers is a word. Any other key is a
 * string: that of its one column, or the values of several in the form of mr_ordered.h. Its word is its hash.
 *
 * The table has linear probing. Partition 0 is that of the null key of one column, and may be empty. The others are
 * numbered in the order in which they appear. A slot has a key's word, and its number or its offset in `text`:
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
    size_t text_size;         /* that they add to a table's text at most */
} mr_partition_keys;

typedef struct {
    uint64_t word;
    uint64_t reference; /* 0: the slot is empty */
} mr_partition_slot;

typedef struct {
    mr_partition_slot *slots;
    unsigned slot_bits; /* there are 2^slot_bits slots, at least 2 */
    uint64_t count;     /* of partitions; 1 at first */
    uint8_t *text;
    size_t text_size; /* MR_PARTITION_TEXT_START at first */
} mr_partition_table;

/* Returns the bytes that mr_partition_encode() needs in `scratch`. */
size_t mr_partition_scratch_size(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows);

/* Makes the keys of the columns with the indices `by`. They are valid as long as the batch and `scratch` are. */
void mr_partition_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *scratch,
                         mr_partition_keys *keys);

/* Assigns each key to one of at most 256 tasks, independently of its slot in a table. */
void mr_partition_spread(const mr_partition_keys *keys, uint32_t tasks, uint8_t *assigned);

/* Writes the number of each key, and adds the new ones. There must be room for all, with a slot to spare. */
void mr_partition_insert(mr_partition_table *table, const mr_partition_keys *keys, uint64_t *numbers);

/* Writes the number of each key; the table's count if it does not have the key. */
void mr_partition_find(const mr_partition_table *table, const mr_partition_keys *keys, uint64_t *numbers);

/* Moves the keys into 2^slot_bits zeroed slots. */
void mr_partition_rehash(mr_partition_table *table, mr_partition_slot *slots, unsigned slot_bits);

/* Writes where each partition begins if the rows are sorted by their numbers: `count` + 1 zeroed offsets. Returns the
 * rows of the largest one. */
size_t mr_partition_offsets(const uint64_t *numbers, size_t rows, size_t count, uint64_t *offsets);

/* Lists the rows by partition, and in their own order within each. The offsets are the same afterwards. */
void mr_partition_order(const uint64_t *numbers, size_t rows, size_t count, uint64_t *offsets, uint64_t *order);

#endif
