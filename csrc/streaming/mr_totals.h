/* Running totals: what each key of a stream has so far.
 *
 * Changes come as sorted records (mr_record.h), whose values are sums or states of aggregates. Each is combined with
 * the total of its key, and the new totals go out in the same order.
 *
 * It is an open-addressing table with linear probing. A slot is one word, so that a probe of a table that does not fit
 * the cache loads little. Totals lie one after the other in an arena, in the order of their keys' first changes. A
 * total that needs more room moves to the end; the arena is compacted when it is full.
 *
 *   slot   := tag:16 place:48     bits of the key's hash; where its total is, in steps of 8 bytes from the arena's
 * beginning on, plus 1; 0: the slot is empty total  := mr_total key value  padded to 8 bytes value  := an int64, or the
 * size (LEB128) and the bytes of states
 *
 * The caller owns all memory. MR_NEED_ROOM means that slots or arena are full.
 */
#ifndef MR_TOTALS_H
#define MR_TOTALS_H

#include "shuffle/mr_merge.h"

typedef struct {
    uint32_t hash;
    uint32_t room; /* bytes that the value may take, and MR_TOTAL_... flags */
    uint64_t len;  /* of the key; mr_key.h wants it before a long key */
} mr_total;

#define MR_TOTAL_CHANGED 0x80000000u /* since mr_totals_changed() has returned it */
#define MR_TOTAL_DEAD 0x40000000u    /* the key's total has moved */
#define MR_TOTAL_ROOM_MAX 0x3FFFFFFFu

typedef struct {
    mr_value_kind kind;            /* MR_VALUE_SUM or MR_VALUE_STATES */
    const mr_state_folder *folder; /* of states */
    uint64_t *slots;               /* zeroed by the caller; a power of two, at least 2 */
    unsigned bits;
    uint64_t used;    /* number of keys */
    uint64_t changed; /* number of those that have changed */
    uint8_t *arena;
    size_t filled, room; /* bytes of it */
    size_t dead;         /* bytes of totals that have moved */
} mr_totals;

/* What mr_totals_add() writes, and how far it has come. */
typedef struct {
    mr_emit emit;
    int64_t least; /* smaller sums are not written */
    size_t at;     /* of the block that is added: what was added */
    uint8_t *out;
    size_t room, done;
    size_t want;    /* with MR_NEED_FLUSH: bytes that `out` must have */
    size_t records; /* that were written */
} mr_totals_output;

/* Combines the records of a sorted block with the totals, and writes the new ones. MR_NEED_FLUSH: take out[0, done)
 * away, and call again; MR_NEED_ROOM: the next record does not fit; MR_CORRUPT, MR_OVERFLOW: as in a merge. */
mr_status mr_totals_add(mr_totals *totals, const uint8_t *block, size_t size, mr_totals_output *output);

/* Takes records of a block as totals that have not changed, unless their keys are there. Advances *at. */
mr_status mr_totals_put(mr_totals *totals, const uint8_t *block, size_t size, size_t *at);

/* Writes those records of a block whose keys have no total; `out` has room for all. Returns MR_OK or MR_CORRUPT. */
mr_status mr_totals_missing(const mr_totals *totals, const uint8_t *block, size_t size, uint8_t *out, size_t *done);

/* Writes entries of up to n totals that have changed, from the place *from in the arena on, and notes that they are
 * written down. A value is the sum, or the address of the states' size. Returns how many there are. */
size_t mr_totals_changed(mr_totals *totals, size_t *from, mr_entry *entries, size_t n);

/* Moves all totals to the front of the arena. */
void mr_totals_compact(mr_totals *totals);

/* Goes on with 2^bits zeroed slots, more than before. The caller frees the old ones. */
void mr_totals_rehash(mr_totals *totals, uint64_t *slots, unsigned bits);

/* Writes those records of a sorted block whose keys are in another one of the same kind; `out` has room for all.
 * Returns MR_OK or MR_CORRUPT. */
mr_status mr_totals_match(mr_value_kind kind, const uint8_t *block, size_t size, const uint8_t *other,
                          size_t other_size, uint8_t *out, size_t *done);

/* Returns the offset of the first record of a sorted block, from `at` on, whose key is not before another key; the
 * size, if there is none; or ~0, if the block is corrupt. */
size_t mr_totals_seek(mr_value_kind kind, const uint8_t *block, size_t size, size_t at, const uint8_t *key, size_t len);

#endif
