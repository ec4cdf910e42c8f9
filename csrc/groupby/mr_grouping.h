/* The group table of hash aggregation: maps the key of each row to the aggregate states of its group.
 *
 * Groups get consecutive ids as they appear. Internally, ids start at 1, so that 0 means no group. Three arrays are
 * indexed by id:
 *
 * - the key, as fixed-width words (mr_grouping_keys.h);
 * - the cell, which holds compact partial aggregates (mr_partials.h);
 * - the state row, which holds the full aggregate states (mr_state.h). It is not touched until a value does not fit the
 *   cell.
 *
 * Keys are converted to normalized keys (mr_ordered.h) when groups are read, not once per row.
 *
 * Rows are added in steps of up to MR_GROUPING_STEP, and find their group in one of two ways:
 *
 * - If every key column has dictionary codes or ints in a narrow range, a direct index holds the id for each
 *   combination (mr_grouping_index.h).
 * - Otherwise the key is hashed into slots with linear probing. A slot holds an id and, in its remaining bits, part of
 *   the hash. One branch-free loop tries the home slot of every row, so that their cache misses overlap; only the
 *   remaining rows are probed. In a run of equal keys, such as the clicks of a visit or the lines of an order, only the
 *   first row is hashed.
 *
 * The index and the slots are filled lazily from the keys, so a table that the index serves never touches its slots.
 *
 * In a table for a series (mr_series.h), the key is a single string, and the state is two words: the key's count and
 * the size of its group-key prefix.
 *
 * The caller owns all memory, which the table divides as follows. The arrays move to lower addresses when they grow.
 *
 *   arena -> ... <- slots, state rows, cells, keys | column metadata, scratch | index ->
 *
 * The point at which a table is full depends only on the rows added since it was cleared, so a task always writes the
 * same sorted runs.
 */
#ifndef MR_GROUPING_H
#define MR_GROUPING_H

#include "base/mr_column.h"
#include "base/mr_key.h"
#include "aggregates/mr_partials.h"
#include "shuffle/mr_radix.h"
#include "aggregates/mr_series.h"
#include "aggregates/mr_state.h"

#define MR_GROUPING_STEP MR_PARTIALS_ROWS /* maximum rows added at a time */

/* A column of the key. */
typedef struct {
    mr_type type;
    uint32_t at; /* index of its first word in a key */
} mr_group_column;

/* Maps a key column to one digit of a mixed-radix position in the direct index. Null is the digit `size`. */
typedef struct {
    uint64_t serial; /* the dictionary whose codes are the digits, or 0 if the digit is the int minus `first` */
    uint64_t first, size;
} mr_group_digit;

typedef struct {
    uint32_t *numbers;     /* the group id at each position, or 0 */
    uint64_t size, room;   /* positions in use (0 if there is no index), and their capacity */
    mr_group_digit *digit; /* one per key column, followed by the same number for a candidate layout */
    /* No digit is a dictionary code, so each key has one position, and 0 there means a new key. */
    int is_complete;
    uint64_t covered;     /* number of groups that have been entered into a complete index */
    int64_t credit;       /* budget for rebuilding, in positions to zero; earned by adding rows */
    int64_t retry_credit; /* no rebuild is attempted until `credit` reaches this */
} mr_group_index;

typedef struct mr_grouping_table {
    const uint32_t *by; /* indices of the key columns */
    uint32_t by_count;
    int apart;               /* terminate even the last key column, because a series suffix may follow */
    uint32_t inner;          /* number of trailing key columns that do not affect the partition */
    const mr_series *series; /* the series that rows are added to, or NULL for a table of groups */
    const mr_states *states; /* for a series: no states, and MR_GROUPING_SERIES_WORDS words */
    int has_partials;        /* whether groups have cells of partial aggregates */
    uint8_t *keys;           /* buffer of `keys_room` bytes for normalized keys (mr_ordered.h) */
    size_t keys_room;
    /* The size and slide of time windows, or 0. If set, each key starts with the end times of the group's first and
     * last window, and mr_grouping_take() emits one record per window. */
    int64_t window, every;
    uint32_t *numbers; /* if not NULL, receives the 0-based group of each added row */
    uint64_t used;     /* number of groups */
    size_t want_keys;  /* on MR_NEED_ROOM: the size that `keys` needs, or 0 if the table is full */

    /* Private. */
    int64_t end; /* if `begun`: end time of the window at which mr_grouping_take() resumes */
    int begun;
    uint64_t *bottom, *top; /* bounds of the memory for the arena and the arrays */
    mr_state_arena arena;   /* holds long keys and the variable-size data of states */
    uint64_t capacity;      /* number of groups that the arrays can hold */
    uint64_t *key_words, *cells, *rows;
    uint64_t zeroed; /* number of groups whose state rows are initialized */
    uint32_t *slots;
    uint64_t slot_count, hashed; /* the slots contain the first `hashed` groups; if 0, they are uninitialized */
    uint32_t number_mask;        /* the bits of a slot that hold the group id */
    uint32_t step;               /* rows added at a time */
    uint32_t run_pause;          /* steps until the next search for runs of equal keys */
    uint32_t width, null_at;     /* words per key; index of the first word of its null bitmap */
    uint32_t key_count;          /* number of columns in a stored key */
    size_t long_bytes;           /* total size of the key strings in the arena */
    mr_group_column *key_column;
    uint64_t *probes; /* the keys of rows that are being added */
    uint64_t *merged; /* scratch for one state row and its big-number limbs */
    mr_partials partials;
    mr_group_index index;
} mr_grouping_table;

#define MR_GROUPING_SLACK 24 /* bytes of `keys` after a key that may be written or read */
#define MR_GROUPING_SERIES_WORDS 2

/* Initializes an empty table in `memory`. Its public fields must be set. Returns 0 if the memory is too small. */
int mr_grouping_open(mr_grouping_table *table, uint64_t *memory, size_t words);

/* Empties the table, in constant time. */
void mr_grouping_clear(mr_grouping_table *table);

/* Returns the bytes of memory in use. */
size_t mr_grouping_bytes(const mr_grouping_table *table);

/* Adds rows [*next, rows) of a batch and advances *next. On MR_NEED_ROOM, grow `keys` to `want_keys` bytes, or empty
 * the table if that is 0, and call again. */
mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next);

/* Writes one (group, value) record per non-null row in [*next, rows) directly to a sort buffer, bypassing the table.
 * Advances *next.
 *
 * On MR_NEED_ROOM, the sort buffer needs *chunks_needed chunks for the next record. If that is 0, grow `keys` instead.
 */
mr_status mr_grouping_bypass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                             mr_radix *radix, uint32_t *chunks_needed);

/* ---- reading groups, which are numbered from 0 here ------------------------------------- */

/* Writes a group's normalized key (mr_ordered.h) and 8 zero bytes to table->keys, and returns that buffer. */
const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t group, size_t *size);

/* Returns an upper bound on the size of a group's normalized key. */
size_t mr_grouping_key_size_max(const mr_grouping_table *table, uint64_t group);

/* Writes columns [first, stop) of a group's normalized key, followed by 8 zero bytes. Returns the end of the columns,
 * before those bytes. */
uint8_t *mr_grouping_put_key(const mr_grouping_table *table, uint64_t group, uint32_t first, uint32_t stop,
                             uint8_t *out);

/* Returns a group's packed state row, including its partial aggregates. It is valid until the next call. */
const uint64_t *mr_grouping_states(const mr_grouping_table *table, uint64_t group);

/* Fills `column` with key column `k` of groups [first, first + count). Strings point into the table. */
void mr_grouping_column(const mr_grouping_table *table, uint32_t k, uint64_t first, size_t count, mr_column *column);

/* Writes the key prefix words (mr_key.h) of up to `n` evenly spaced groups. Returns their count. */
size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n);

/* Returns the size of the `keys` buffer that mr_grouping_entries() needs. */
size_t mr_grouping_keys_size(const mr_grouping_table *table);

/* Writes one sort entry per group, with its normalized key (stored in `keys`) and the address of its states as the
 * value. The table must not use partial aggregates. */
void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries, uint8_t *keys);

/* Adds groups [*group, stop) to a sort buffer, as normalized keys with encoded states, and advances *group.
 *
 * `out` is a scratch buffer of `capacity` bytes for the states. On MR_NEED_ROOM, the next group needs either
 * *chunks_needed chunks of the sort buffer or *bytes_needed bytes in `out`.
 */
mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *group, uint64_t stop, uint8_t *out,
                           size_t capacity, uint32_t *chunks_needed, size_t *bytes_needed);

#endif
