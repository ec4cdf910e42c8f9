/* The group table: maps the keys of rows to the states of their groups.
 *
 * A slot has the upper half of its key's hash and the place of its group, so a probe reads the key itself only if these
 * 32 bits agree, and a larger table takes the slots without reading any group. A group is:
 *
 *   group := prefix word (mr_key.h), row of states (mr_state.h), rest
 *   rest  := nothing, if the prefix word holds the whole key | size of the key, key padded to whole words
 *
 * Keys are those of mr_ordered.h, or of a series (mr_series.h), whose table keeps two words for each key: how often it
 * occurs, and the size of its group's key. A batch takes three passes: the first hashes all keys and prefetches their slots, the
 * second prefetches the groups, and the third compares keys. So the cache misses of a batch overlap (Chen, Ailamaki,
 * Gibbons, Mowry, "Improving hash join performance through prefetching", ICDE 2004, section 4). Then each state gets its
 * column in a loop of its own.
 *
 * If the key is one column of ints that fill most of a stable range, the table reserves an array with a place for the
 * group of each of them, so that rows find their groups without a hash or a comparison. A group moves there with its
 * next row. It keeps its slot, which is all that the other functions use.
 *
 * The caller owns all memory, as in mr_table.h. Groups move only in mr_grouping_add().
 */
#ifndef MR_GROUPING_H
#define MR_GROUPING_H

#include "mr_column.h"
#include "mr_key.h"
#include "mr_radix.h"
#include "mr_series.h"
#include "mr_state.h"

/* The array of groups for a range of int keys. It is private, and an empty table has none. */
typedef struct {
    uint64_t *groups;      /* a group for each key; its prefix word is 0 until it is in use */
    uint64_t first, count; /* the least key, in two's complement, and the number of keys    */
    int64_t least, most;   /* of the keys of all rows that did not go through the array     */
    uint64_t rows, width;  /* such rows since the last check, and most - least at that time */
} mr_grouping_array;

typedef struct {
    const uint32_t *by;  /* columns whose values make the key         */
    uint32_t by_count;
    int apart;           /* each column of a key ends by itself, because series may follow          */
    uint32_t inner;      /* number of its last columns that do not decide the partition of a group  */
    const mr_series *series; /* to which the next rows are added; NULL: the table is one of groups  */
    const mr_states *states; /* of a table for series: no state, and MR_GROUPING_SERIES_WORDS words */
    uint64_t *slots;     /* 2^bits of them, which the caller has zeroed */
    unsigned bits;       /* 1 to 32                                     */
    uint64_t used;       /* number of groups                            */
    uint64_t *groups;    /* the first word that groups may take; its index is counted from here */
    mr_state_arena arena;/* the rest of these words                     */
    uint8_t *keys;       /* room for the keys of a batch                */
    size_t keys_room;
    int64_t window, every; /* size of windows, and how often one begins, if keys begin with the ends of the first and the
                            last window of a group: mr_grouping_take() makes a record for each window; 0: they do not */
    int64_t end;         /* of the window that it makes next, if it has begun with a group */
    int begun;
    size_t want_keys;    /* with MR_NEED_ROOM: bytes that `keys` must have, or 0 */
    int want_slots;      /* with MR_NEED_ROOM: the slots are too few; else groups need more words */
    mr_grouping_array array;
} mr_grouping_table;

#define MR_GROUPING_SLACK 24 /* bytes of `keys` that are written or read behind a key */
#define MR_GROUPING_SERIES_WORDS 2

/* Adds rows [*next, rows) of a batch and advances *next. MR_NEED_ROOM: grow what the table wants, or empty it, then call
 * again. */
mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next);

/* Does the same for a series without using the table: adds each row to a sort buffer of byte strings. MR_NEED_ROOM: the
 * buffer has no room for the next record, which needs *want chunks; or, if *want is 0, grow `keys`. */
mr_status mr_grouping_pass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                           mr_radix *radix, uint32_t *want);

/* Moves the table into `slots`: 2^bits zeroed slots, more than it has now. */
void mr_grouping_rehash(mr_grouping_table *table, uint64_t *slots, unsigned bits);

/* Writes the prefix words of up to n groups, spread over the table. Returns how many. */
size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n);

/* Returns the key of the first group from slot *slot on, and the slot behind it; NULL: there is none. Short keys are
 * written to `scratch`. */
const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t *slot, uint8_t scratch[8], size_t *size);

/* Writes an entry for each group: its key, and as the value the address of its states. */
void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries);

/* Adds the groups from slot *slot on to a sort buffer of byte strings, as keys with their encoded states. Returns MR_OK
 * at the end of the table. MR_NEED_ROOM: the buffer has no room for the group at *slot, which needs *want chunks; or
 * `room` is too small for its states, which need *want_bytes. */
mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *slot, uint8_t *out, size_t room,
                        uint32_t *want, size_t *want_bytes);

#endif
