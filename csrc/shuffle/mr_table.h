/* The combiner table: counts the occurrences of each distinct token.
 *
 * It consists of three open-addressing tables with linear probing, one for each range of key lengths, because the
 * cheapest comparison depends on the length:
 *   short  0..7 bytes   16-byte slot: prefix word (mr_key.h), count
 *   middle 8..15 bytes  24-byte slot: the key's bytes, its length as the 16th, count
 *   long   16 and more  24-byte slot: XXH3, reference into the arena, count
 * The length is part of every key, so "a", "a\0" and "a\0\0" are three keys.
 *
 * A token's slot is prefetched several tokens before it is probed, because one cache miss takes as long as processing a
 * dozen tokens.
 *
 * The caller owns all memory. mr_table_feed() stops before a block that might not fit, and `want` names the part (a
 * sub-table or the arena) that is too small. The caller then either grows that part, or reads out the keys and clears
 * the table.
 */
#ifndef MR_TABLE_H
#define MR_TABLE_H

#include "base/mr_key.h"
#include "base/mr_status.h"
#include "text/mr_token_words.h"
#include "text/mr_tokenize.h"

typedef struct {
    uint64_t word; /* 0: the slot is empty */
    int64_t count;
} mr_slot_short;

typedef struct {
    uint8_t key[16]; /* zero-padded; key[15] is the length; 0: the slot is empty */
    int64_t count;
} mr_slot_middle;

typedef struct {
    uint64_t hash;
    mr_ref ref; /* 0: the slot is empty */
    int64_t count;
} mr_slot_long;

typedef enum { MR_PART_SHORT = 0, MR_PART_MIDDLE = 1, MR_PART_LONG = 2, MR_PART_ARENA = 3, MR_PARTS = 4 } mr_table_part;

typedef struct {
    void *slots;   /* zeroed by the caller before the first use; aligned to a cache line */
    unsigned bits; /* 2^bits slots */
    uint64_t used; /* number of occupied slots */
} mr_slots;

typedef struct {
    mr_slots part[3];              /* indexed by mr_table_part */
    uint8_t *arena;                /* free space in the arena's newest chunk */
    size_t arena_room;             /* size of that free space in bytes */
    mr_table_part want;            /* on MR_NEED_ROOM: the part that must grow */
    size_t want_bytes;             /* if that part is the arena: the bytes that the next block may need */
    uint64_t tokens;               /* tokens counted since the table was cleared */
    uint64_t long_tokens;          /* how many of those tokens have 16 bytes or more */
    mr_token_words_fn token_words; /* SIMD kernel for mr_table_feed(), or NULL for the scalar kernel */
} mr_table;

#define MR_TABLE_BITS_MIN 13 /* 2^13 slots hold all tokens of one block within the load limit */

static inline size_t mr_table_slot_size(mr_table_part part)
{
    if (part == MR_PART_SHORT)
        return sizeof(mr_slot_short);
    return part == MR_PART_MIDDLE ? sizeof(mr_slot_middle) : sizeof(mr_slot_long);
}

/* Returns the number of distinct keys of all lengths. */
static inline uint64_t mr_table_used(const mr_table *table)
{
    return table->part[0].used + table->part[1].used + table->part[2].used;
}

/* Counts the complete tokens in text[0, len), and with `final` also a token that reaches the end.
 *
 * Sets *consumed to the offset at which the caller must resume: `len`, or the start of an unfinished token. `lower`
 * lowercases A-Z. Never reads past `len`. On MR_NEED_ROOM, grow the part named by table->want, then resume at
 * *consumed.
 */
mr_status mr_table_feed(mr_table *table, mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                        size_t *consumed);

#define MR_TABLE_ADD_SLACK 16 /* bytes that must be readable after the keys that are added */
#define MR_TABLE_ADD_MAX 1024 /* maximum keys per call of mr_table_add() */

/* Adds values[i] to the count of key text[offset[i], offset[i + 1]) for each i in [*next, n), and advances *next.
 *
 * On MR_NEED_ROOM, grow the part named by table->want. On MR_OVERFLOW, the value at *next was not added, because its
 * sum would overflow int64.
 */
mr_status mr_table_add(mr_table *table, const uint8_t *text, const uint32_t *offset, const int64_t *values, size_t n,
                       size_t *next);

/* Rehashes a sub-table into `slots`, a larger array of 2^bits zeroed slots. The caller frees the old array. */
void mr_table_rehash(mr_table *table, mr_table_part part, void *slots, unsigned bits);

/* An iterator over the keys. Zero it to start at the beginning. */
typedef struct {
    uint32_t part;
    uint64_t slot;
    uint64_t hash; /* XXH3 of the last key, if it has 16 bytes or more */
} mr_table_cursor;

#define MR_TABLE_SCRATCH 24 /* bytes that mr_table_next() needs for a short key */

/* Returns the next key, with its length and its count, in the order of the slots; NULL at the end. The key is in
 * `scratch` or in the table, and at least 16 bytes can be read there. */
const uint8_t *mr_table_next(const mr_table *table, mr_table_cursor *cursor, uint8_t scratch[MR_TABLE_SCRATCH],
                             size_t *len, int64_t *count);

/* Writes the indices of up to `capacity` further occupied slots of the cursor's sub-table, and returns their count. At
 * the end of a sub-table, the cursor moves to the next. Unlike mr_table_next(), it does not branch on each slot. */
size_t mr_table_used_slots(const mr_table *table, mr_table_cursor *cursor, uint64_t *indices, size_t capacity);

/* Writes up to n prefix words of keys, from all parts in proportion to their sizes. Returns how many it wrote. */
size_t mr_table_sample(const mr_table *table, uint64_t *words, size_t n);

/* Empties the table for the next split, but keeps its slots. The caller resets the arena. */
void mr_table_clear(mr_table *table);

#endif
