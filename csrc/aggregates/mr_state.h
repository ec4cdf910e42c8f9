/* Aggregate states over columns. A state summarizes the rows of a group exactly, however the rows are ordered or
 * divided among partial states.
 *
 * A group has one state per aggregate. They are stored in consecutive 64-bit words, called the group's *state row*:
 *
 *   rows          1 word: the row count. This is always the first state.
 *   nulls         1 word or half a word: the number of rows whose value is null
 *   sum           ints: 2 words, a 128-bit sum. Floats: 3 words, an mr_sum (mr_sum.h)
 *   min, max,     2 words. Numbers: a has-value flag and the value. Strings: the address (0 if none) and the size.
 *   first, last   A first or last that is ordered by another column has a third word: that column's value.
 *   squares,      5 words, an mr_products (mr_products.h)
 *   products
 *   top           the largest values, see mr_top.h
 *
 * A state may have a second input column, `other`. It then skips the rows in which either column is null, and its null
 * count counts those rows. For first and last, `other` is a non-negative order key: they keep the value from the row
 * with the smallest or the largest key, in whatever order rows and states arrive.
 *
 * A group table is limited by cache speed, so it uses the *packed* layout, in which two null counts share a word. It
 * must therefore be flushed before it reaches 2^32 rows. Null values affect only the counts. Min and max order floats
 * as mr_ordered.h does, with NaN above infinity. An all-zero state row represents an empty group.
 *
 * In a run file, the states of a group are encoded as:
 *
 *   states := state*
 *           | 00 LEB128                                instead of states: how often a value occurs (mr_series.h)
 *   state  := LEB128                                   rows, nulls
 *           | LEB128 of low, LEB128 of high            int sum: the halves of its zigzag form
 *           | LEB128 of (count << 3 | flags), double*  float sum: its expansion and MR_SUM_HAS_... flags
 *           | LEB128 of (42 << 3 | flags), u64{34}     float sum as limbs, if the expansion has over 41 terms
 *           | 00 | 01 LEB128 (zigzag int) | 01 double  min, max, first or last of numbers
 *           | 00 | LEB128 of (size + 1), string        min, max, first or last of strings
 *           | 00 | LEB128 of (order key + 1), state    first or last ordered by another column
 *           | products                                 see mr_products.h
 *           | top                                      see mr_top.h
 *
 * Equal states have equal encodings, and several concatenated encodings can be folded into one.
 */
#ifndef MR_STATE_H
#define MR_STATE_H

#include "base/mr_column.h"
#include "aggregates/mr_products.h"
#include "base/mr_status.h"
#include "aggregates/mr_sum.h"

typedef enum {
    MR_STATE_ROWS = 0,
    MR_STATE_NULLS = 1,
    MR_STATE_SUM = 2,
    MR_STATE_MIN = 3,
    MR_STATE_MAX = 4,
    MR_STATE_FIRST = 5,
    MR_STATE_LAST = 6,
    MR_STATE_TOP = 7,
    MR_STATE_SQUARES = 8,
    MR_STATE_PRODUCTS = 9, /* sum of `column` * `other` */
    MR_STATES = 10
} mr_state_kind;

typedef struct {
    mr_state_kind kind;
    mr_type type;    /* type of the input column */
    uint32_t column; /* index of the input column in a batch */
    uint32_t other;  /* index of the second input column; equals `column` if there is none */
    uint32_t limit;  /* for MR_STATE_TOP: how many values to keep */
    uint32_t at;     /* index of the state's first word in the state row */
    uint32_t shift;  /* for a packed null count: its bit offset in the word, 0 or 32 */
} mr_state;

typedef struct {
    mr_state *state;
    uint32_t count;
    uint32_t words; /* size of a state row */
    uint32_t limbs; /* arena words needed to widen all exact sums of one group */
    int packed;     /* whether null counts take half a word */
} mr_states;

static inline int mr_state_is_float_sum(const mr_state *state)
{
    return state->kind == MR_STATE_SUM && state->type == MR_TYPE_FLOAT;
}

/* Returns whether the state is a sum of squares or of products. */
static inline int mr_state_is_products(const mr_state *state)
{
    return state->kind >= MR_STATE_SQUARES;
}

/* Returns whether the state is a first or last that is ordered by another column. */
static inline int mr_state_has_order_key(const mr_state *state)
{
    return (state->kind == MR_STATE_FIRST || state->kind == MR_STATE_LAST) && state->other != state->column;
}

/* Returns the number of arena words that a string of `bytes` bytes occupies. */
static inline size_t mr_state_words(size_t bytes)
{
    return (bytes + 7) / 8;
}

/* Computes the layout of a state row: each state's offset, and the totals `words` and `limbs`. The caller must have set
 * `packed`. */
void mr_states_compute_layout(mr_states *states);

/* A bump allocator for data stored outside the state rows: strings and wide sums. [at, end) is free. */
typedef struct {
    uint64_t *at, *end;
} mr_state_arena;

/* Returns an upper bound on the arena words needed to add rows [from, to) to one state. */
size_t mr_state_arena_bound(const mr_state *state, const mr_column *columns, size_t from, size_t to);

/* Updates one aggregate with rows [from, to) of a batch. Row i updates the state row at groups[i]. The arena must have
 * at least mr_state_arena_bound() free words. */
void mr_state_add(const mr_state *state, const mr_column *columns, uint64_t *const *groups, size_t from, size_t to,
                  mr_state_arena *arena);

/* Fast path of mr_state_add() for rows that all belong to one group. Returns 0, and adds nothing, if the state has no
 * such path. */
int mr_state_add_to_one_group(const mr_state *state, const mr_column *columns, uint64_t *group, size_t from, size_t to);

/* Returns an upper bound on the encoded size of a group's states, in bytes. */
size_t mr_states_size(const mr_states *states, const uint64_t *row);

/* Encodes the states of a group. Returns the end of the output. */
uint8_t *mr_states_encode(const mr_states *states, const uint64_t *row, uint8_t *out);

/* Merges the encoded states at `cursor` into an unpacked state row, or only skips them if `row` is NULL. Strings in the
 * row then point into the input. Returns a pointer past the states, or NULL if they are corrupt. The arena must have
 * space to widen all exact sums that are not yet wide. */
const uint8_t *mr_states_merge(const mr_states *states, const uint8_t *cursor, const uint8_t *end, uint64_t *row,
                               mr_state_arena *arena);

/* Returns whether mr_states_combine() supports all the states. It supports counts, sums, min and max. */
int mr_states_can_combine(const mr_states *states);

/* Merges the state row `from` into `into`. Both must be packed, and together cover fewer than 2^32 rows. Strings are
 * not copied. The arena must have space to widen all exact sums. */
void mr_states_combine(const mr_states *states, const uint64_t *from, uint64_t *into, mr_state_arena *arena);

/* Working memory for merging (folding) concatenated encoded states. */
typedef struct {
    const mr_states *states;
    uint64_t *row;   /* space for one state row */
    uint64_t *limbs; /* space to widen all exact sums of that row */
} mr_state_folder;

#define MR_STATE_FOLD_SLACK 560 /* bytes per state by which a fold's result may exceed its input */

/* Merges the concatenated encoded states in value[0, len) into one encoding, in place. Returns the new size, or 0 if
 * the input is corrupt. Both `value` and `scratch` must be large enough for the result. */
size_t mr_states_fold(const mr_state_folder *folder, uint8_t *value, size_t len, uint8_t *scratch);

/* Sets folder->row to the merge of the encoded states in value[0, len). Returns 0 if the input is corrupt. */
int mr_states_load(const mr_state_folder *folder, const uint8_t *value, size_t len);

#define MR_STATES_LOAD_BATCH 128 /* maximum number of groups per call of mr_states_load_all() */

/* Decodes `count` groups into consecutive state rows. Row i is the merge of the encoded states in [start[i], end[i]).
 * Each state is decoded for all groups before the next state. Returns 0 if the input is corrupt or a sum becomes wide;
 * the caller must then load these groups individually. */
int mr_states_load_all(const mr_state_folder *folder, const uint8_t *const *start, const uint8_t *const *end,
                       size_t count, uint64_t *rows);

#endif
