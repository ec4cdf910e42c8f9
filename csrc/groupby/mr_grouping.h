/* The group table: maps the keys of rows to the states of their groups.
 *
 * Groups are numbered as they appear, and everything about a group is in arrays by that number: its key as words of a
 * fixed width (mr_grouping_keys.h), its cell of partial aggregates (mr_partials.h), and its row of states (mr_state.h).
 * Rows of states are not touched until a cell cannot take something. Keys get the code of mr_ordered.h when groups are
 * read, not for each row. Inside the table numbers begin with 1, so that 0 stands for no group.
 *
 * Rows find their numbers in one of two ways:
 *
 *   - If each column of the key has codes, or ints of a narrow range, the index has the number for each combination
 *     (mr_grouping_index.h).
 *   - Otherwise the key is hashed. A slot has a number and, in its other bits, a part of the hash. One loop without
 *     branches tries the first slot of all rows, so their cache misses overlap; only the remaining rows are probed.
 *
 * Where equal keys follow each other, as the clicks of a visit or the lines of an order do, only the first row of each
 * run is hashed.
 *
 * Index and slots are filled from the keys when they are needed, so a table that the index serves never touches its
 * slots.
 *
 * The key of a series (mr_series.h) is one string, and its states are two words: how often it occurs, and the size of
 * its group's key.
 *
 * The caller owns all memory, which the table divides as follows. The arrays move down when they grow.
 *
 *   arena -> ... <- slots, rows of states, cells, keys | descriptions, scratch | index ->
 *
 * When a table is full depends only on the rows since it was cleared, so that a task always writes the same runs.
 */
#ifndef MR_GROUPING_H
#define MR_GROUPING_H

#include "base/mr_column.h"
#include "base/mr_key.h"
#include "aggregates/mr_partials.h"
#include "shuffle/mr_radix.h"
#include "aggregates/mr_series.h"
#include "aggregates/mr_state.h"

#define MR_GROUPING_STEP MR_PARTIALS_ROWS /* most rows that are added at a time */

/* A column of the key. */
typedef struct {
    mr_type type;
    uint32_t at; /* index of its first word in a key */
} mr_group_column;

/* How a column of the key becomes a digit of a position in the index. A null is the digit `size`. */
typedef struct {
    uint64_t serial; /* of the dictionary whose codes are the digits; 0: a digit is an int less `first` */
    uint64_t first, size;
} mr_group_digit;

typedef struct {
    uint32_t *numbers;     /* the group of each position, or 0 */
    uint64_t size, room;   /* positions in use, 0 if there is no index; and the most there may be */
    mr_group_digit *digit; /* for each column of the key, and as many again for plans */
    int is_complete;       /* no digit is a code, so a key has one position, and 0 means it is new */
    uint64_t covered;      /* groups that a complete index has seen */
    int64_t credit;        /* positions that may be zeroed for the rows so far */
    int64_t retry_credit;  /* no plan is made below this credit */
} mr_group_index;

typedef struct mr_grouping_table {
    const uint32_t *by; /* columns whose values make the key */
    uint32_t by_count;
    int apart;               /* each column of a key ends by itself, because series may follow */
    uint32_t inner;          /* number of its last columns that do not decide the partition of a group */
    const mr_series *series; /* to which the next rows are added; NULL: the table is one of groups */
    const mr_states *states; /* of a table for series: no state, and MR_GROUPING_SERIES_WORDS words */
    int has_partials;        /* groups have cells */
    uint8_t *keys;           /* room for keys in the code of mr_ordered.h */
    size_t keys_room;
    /* size of windows, and how often one begins, if keys begin with the ends of the first and the last window of a
     * group: mr_grouping_take() makes a record for each window; 0: they do not */
    int64_t window, every;
    uint32_t *numbers; /* if not NULL, gets the group of each row that is added, counted from 0 */
    uint64_t used;     /* number of groups */
    size_t want_keys;  /* with MR_NEED_ROOM: bytes that `keys` must have; 0: the table is full */

    /* Private. */
    int64_t end; /* of the window that mr_grouping_take() makes next, if it has begun with a group */
    int begun;
    uint64_t *bottom, *top; /* of the arena and the arrays */
    mr_state_arena arena;   /* for long keys, and for what states need */
    uint64_t capacity;      /* groups for which the arrays have room */
    uint64_t *key_words, *cells, *rows;
    uint64_t zeroed; /* groups whose rows of states are valid */
    uint32_t *slots;
    uint64_t slot_count, hashed; /* the slots have the first `hashed` groups; 0: they are not even zeroed */
    uint32_t number_mask;        /* the bits of a slot that hold the number */
    uint32_t step;               /* rows that are added at a time */
    uint32_t run_pause;          /* steps until it looks for runs of equal keys again */
    uint32_t width, null_at;     /* words of a key, and the first of those that tell null ints from others */
    uint32_t key_count;          /* columns of a key as it is kept */
    size_t long_bytes;           /* of all strings in keys that are in the arena */
    mr_group_column *key_column;
    uint64_t *probes; /* the keys of rows that are being added */
    uint64_t *merged; /* a row of states, and limbs for it */
    mr_partials partials;
    mr_group_index index;
} mr_grouping_table;

#define MR_GROUPING_SLACK 24 /* bytes of `keys` that are written or read behind a key */
#define MR_GROUPING_SERIES_WORDS 2

/* Gives a table whose public fields are set its memory, and clears it. Returns 0 if that is too little. */
int mr_grouping_open(mr_grouping_table *table, uint64_t *memory, size_t words);

/* Empties the table, in constant time. */
void mr_grouping_clear(mr_grouping_table *table);

/* Returns the bytes of memory in use. */
size_t mr_grouping_bytes(const mr_grouping_table *table);

/* Adds rows [*next, rows) of a batch and advances *next. MR_NEED_ROOM: grow `keys` or empty the table, then call
 * again. */
mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next);

/* Does the same for a series without using the table: adds each row to a sort buffer of byte strings. MR_NEED_ROOM: the
 * buffer has no room for the next record, which needs *want chunks; or, if *want is 0, grow `keys`. */
mr_status mr_grouping_pass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                           mr_radix *radix, uint32_t *want);

/* ---- reading groups, which are numbered from 0 here ------------------------------------- */

/* Returns the key of a group in the code of mr_ordered.h, which is in `keys`. 8 bytes behind it are zeros. */
const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t group, size_t *size);

/* Returns the most bytes of a group's key in that code. */
size_t mr_grouping_key_room(const mr_grouping_table *table, uint64_t group);

/* Writes the columns [first, stop) of a group's key, and 8 zeros behind them. Returns the byte after the columns. */
uint8_t *mr_grouping_put_key(const mr_grouping_table *table, uint64_t group, uint32_t first, uint32_t stop,
                             uint8_t *out);

/* Returns the packed row of states of a group, which is valid until the next call. */
const uint64_t *mr_grouping_states(const mr_grouping_table *table, uint64_t group);

/* Sets a column to column k of the keys of `count` groups from `first` on. Strings point into the table. */
void mr_grouping_column(const mr_grouping_table *table, uint32_t k, uint64_t first, size_t count, mr_column *column);

/* Writes the prefix words (mr_key.h) of up to n groups, spread over the table. Returns how many. */
size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n);

/* Returns the most bytes that mr_grouping_entries() needs for keys. */
size_t mr_grouping_keys_size(const mr_grouping_table *table);

/* Writes an entry for each group of a table without cells: its key, which is written to `keys`, and as the value the
 * address of its states. */
void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries, uint8_t *keys);

/* Adds groups [*group, stop) to a sort buffer of byte strings, as keys with their encoded states, and advances *group.
 * MR_NEED_ROOM: the buffer has no room for the next group, which needs *want chunks; or `room` is too small for its
 * states, which need *want_bytes. */
mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *group, uint64_t stop, uint8_t *out,
                           size_t room, uint32_t *want, size_t *want_bytes);

#endif
