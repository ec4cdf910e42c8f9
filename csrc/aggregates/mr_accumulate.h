/* The hash table in which a map task sums, by key, the floats that Python functions yield.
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
    uint8_t key[]; /* padded to a multiple of 8 bytes */
} mr_accumulate_entry;

typedef struct {
    uint32_t hash; /* the upper 32 bits of the key's XXH3 hash */
    uint32_t key_size;
    mr_accumulate_entry *entry; /* NULL: the slot is empty */
} mr_accumulate_slot;

typedef struct {
    mr_accumulate_slot *slots; /* 2^bits slots, zeroed by the caller */
    unsigned bits;             /* from 1 to 32 */
    uint64_t used;             /* occupied slots */
    uint8_t *arena;            /* start of the free space in the newest chunk, 8-byte aligned */
    size_t arena_room;         /* size of that free space in bytes */
    size_t want_bytes;         /* after MR_NEED_ROOM: the arena bytes needed, or 0 if more slots are needed */
} mr_accumulate_table;

/* Adds values[i] to the sum of keys[i], which has key_sizes[i] bytes, for i in [*next, count). Advances *next.
 * On MR_NEED_ROOM, grow the arena or the slots as table->want_bytes indicates, then call again. */
mr_status mr_accumulate_add(mr_accumulate_table *table, const uint8_t *const *keys, const uint32_t *key_sizes,
                            const double *values, size_t count, size_t *next);

/* Moves all entries into `slots`, a larger array of 2^bits zeroed slots. The caller frees the old array. */
void mr_accumulate_rehash(mr_accumulate_table *table, mr_accumulate_slot *slots, unsigned bits);

#endif
