/* The hash table in which a map task adds up the floats that Python functions yield, by key.
 *
 * Each key has an exact sum (mr_sum.h) and a count, which is all that a sum or a mean needs. Nothing is rounded, so a
 * result does not depend on splits, spills or workers.
 *
 * The table uses open addressing with linear probing. Entries, and the limbs of wide sums, are in an arena and never
 * move. The caller owns all memory, as in mr_table.h.
 */
#ifndef MR_ACCUMULATE_H
#define MR_ACCUMULATE_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"
#include "aggregates/mr_sum.h"

typedef struct {
    mr_sum sum;
    uint64_t count;
    uint8_t key[]; /* padded to whole words */
} mr_accumulate_entry;

typedef struct {
    uint32_t hash; /* the upper half of the key's XXH3 */
    uint32_t key_size;
    mr_accumulate_entry *entry; /* NULL: the slot is empty */
} mr_accumulate_slot;

typedef struct {
    mr_accumulate_slot *slots; /* 2^bits of them, which the caller has zeroed */
    unsigned bits;             /* from 1 to 32 */
    uint64_t used;             /* occupied slots */
    uint8_t *arena;            /* unused rest of the newest chunk, aligned to a word */
    size_t arena_room;         /* its size in bytes */
    size_t want_bytes;         /* with MR_NEED_ROOM: bytes that the arena must have; 0: grow the slots */
} mr_accumulate_table;

/* Adds values[i] to the key keys[i] of key_sizes[i] bytes, for i in [*next, count), and advances *next.
 * MR_NEED_ROOM: grow what table->want_bytes names, then call again. */
mr_status mr_accumulate_add(mr_accumulate_table *table, const uint8_t *const *keys, const uint32_t *key_sizes,
                            const double *values, size_t count, size_t *next);

/* Moves the table into `slots`: 2^bits zeroed slots, more than it has now. The caller frees the old slots. */
void mr_accumulate_rehash(mr_accumulate_table *table, mr_accumulate_slot *slots, unsigned bits);

#endif
