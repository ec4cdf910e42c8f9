/* Running totals: the aggregate so far of each key in a stream.
 *
 * Updates arrive as sorted records (mr_record.h) whose values are sums or aggregate states. Each update is combined
 * with the total of its key, and the new totals are written in the same order.
 *
 * The table uses open addressing with linear probing. A slot is one word, so a probe loads little memory when the table
 * exceeds the cache. Totals are stored consecutively in an arena, in order of insertion. A total that outgrows its
 * space moves to the end, and the arena is compacted when it is full.
 *
 *   slot  := tag:16 position:48   tag: bits of the key's hash; position: arena offset / 8 + 1; 0: an empty slot
 *   total := mr_total key value   padded to 8 bytes
 *   value := an int64, or the size (LEB128) and the bytes of aggregate states
 *
 * The caller owns all memory. MR_NEED_ROOM means that the slots or the arena are full.
 */
#ifndef MR_TOTALS_H
#define MR_TOTALS_H

#include "shuffle/mr_merge.h"

/* The header of a total in the arena. The key and the value follow. */
typedef struct {
    uint32_t hash;
    uint32_t room; /* capacity for the value in bytes, plus the MR_TOTAL_... flags */
    uint64_t len;  /* key length; mr_key.h requires it directly before a long key */
} mr_total;

#define MR_TOTAL_CHANGED 0x80000000u /* changed since mr_totals_changed() last returned it */
#define MR_TOTAL_DEAD 0x40000000u    /* the key's total has moved */
#define MR_TOTAL_ROOM_MAX 0x3FFFFFFFu

typedef struct {
    mr_value_kind kind;            /* MR_VALUE_SUM or MR_VALUE_STATES */
    const mr_state_folder *folder; /* combines aggregate states */
    uint64_t *slots;               /* 2^bits slots, at least 2, zeroed by the caller */
    unsigned bits;
    uint64_t used;    /* number of keys */
    uint64_t changed; /* number of keys marked as changed */
    uint8_t *arena;
    size_t filled, room; /* used bytes and capacity of the arena */
    size_t dead;         /* bytes of totals that have moved */
} mr_totals;

/* The output buffer and the progress of mr_totals_add(). */
typedef struct {
    mr_emit emit;
    int64_t least; /* smaller sums are not written */
    size_t at;     /* bytes of the input block consumed so far */
    uint8_t *out;
    size_t room, done; /* capacity and used bytes of `out` */
    size_t want;       /* after MR_NEED_FLUSH: the required free bytes in `out` */
    size_t records;    /* number of records written */
} mr_totals_output;

/* Combines the records of a sorted block with the totals, and writes the updated totals.
 *
 * MR_NEED_FLUSH: consume out[0, done), and call again.
 * MR_NEED_ROOM: the next record does not fit in the table.
 * MR_CORRUPT, MR_OVERFLOW: a record cannot be decoded, or a sum overflows.
 */
mr_status mr_totals_add(mr_totals *totals, const uint8_t *block, size_t size, mr_totals_output *output);

/* Loads the records of a block as unchanged totals, skipping keys that are already present. Advances *offset. */
mr_status mr_totals_put(mr_totals *totals, const uint8_t *block, size_t size, size_t *offset);

/* Copies the records whose keys are not in the table to `out`, which must be as large as the block. Returns MR_OK or
 * MR_CORRUPT. */
mr_status mr_totals_missing(const mr_totals *totals, const uint8_t *block, size_t size, uint8_t *out, size_t *out_size);

/* Collects up to n changed totals as entries, and clears their changed flags. Returns the number of entries.
 *
 * Scans from arena offset *from, and advances it. An entry's value is the sum, or the address of the size-prefixed
 * states.
 */
size_t mr_totals_changed(mr_totals *totals, size_t *from, mr_entry *entries, size_t n);

/* Moves all live totals to the front of the arena, and rebuilds the slots. */
void mr_totals_compact(mr_totals *totals);

/* Switches to a larger array of 2^bits zeroed slots. The caller frees the old array. */
void mr_totals_rehash(mr_totals *totals, uint64_t *slots, unsigned bits);

/* Copies the records of the sorted `block` whose keys also occur in the sorted block `other`, which has the same kind
 * of values. `out` must be as large as `block`. Returns MR_OK or MR_CORRUPT. */
mr_status mr_totals_match(mr_value_kind kind, const uint8_t *block, size_t size, const uint8_t *other,
                          size_t other_size, uint8_t *out, size_t *out_size);

/* Scans a sorted block from `offset` for the first record with a key >= `key`. Returns the record's offset, `size` if
 * there is none, or ~0 if the block is corrupt. */
size_t mr_totals_seek(mr_value_kind kind, const uint8_t *block, size_t size, size_t offset, const uint8_t *key,
                      size_t len);

#endif
