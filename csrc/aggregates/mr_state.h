/* States of aggregates over columns: what a group keeps of its rows, exact in any order and grouping.
 *
 * A group has one state for each aggregate, side by side in words of 64 bits, which is its *row of states*:
 *
 *   rows          1 word: number of rows. It is always the first state.
 *   nulls         1 word, or half of one: number of rows whose value is null
 *   sum           of ints 2 words, a sum in 128 bits; of floats 3 words, an mr_sum (mr_sum.h)
 *   min, max,     2 words: whether there is a value, and the value; or the address of a string, 0 if there is none,
 *   first, last   and its size. A third word, if the first or the last is wanted as another column counts: its number
 *   squares,      5 words, an mr_products (mr_products.h)
 *   products
 *   top           the largest values, see mr_top.h
 *
 * A state may belong to a pair of columns, of which `other` is the second. It then takes only rows in which neither is
 * null, and so does the number of nulls that belongs to it. The first of such a pair is the value in the row in which
 * the other column is least, and the last that in which it is greatest, in whatever order rows and states come.
 *
 * In a group table, whose speed is that of the cache, two numbers of nulls share a word; so a table must be emptied
 * before it has taken 2^32 rows. Nulls count as rows and nothing else. The least and the largest of floats are those of
 * mr_ordered.h, where NaN is above infinity. Zeroed words are the states of no rows.
 *
 * In a run file, the states of a group are:
 *
 *   states := state*
 *   state  := LEB128                                   rows, nulls
 *           | LEB128 of low, LEB128 of high            sum of ints: the halves of its zigzag form
 *           | LEB128 of (count << 3 | flags), double*  sum of floats: its expansion, and MR_SUM_HAS_... flags
 *           | LEB128 of (42 << 3 | flags), u64{34}     the same as its limbs, if the expansion has over 41 terms
 *           | 00 | 01 LEB128 (zigzag int) | 01 double  min, max, first, last
 *           | LEB128 of (size + 1) | 00, string        the same of strings
 *           | 00 | LEB128 of (number + 1), state       first and last as another column counts, which has no negative
 * ones | products (mr_products.h) | top (mr_top.h) | 00 LEB128                                instead of all states:
 * how often a value occurs (mr_series.h)
 *
 * Equal states have equal bytes, and the bytes of several groups, one after the other, can be folded into one.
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
    MR_STATE_PRODUCTS = 9, /* of the column and the other one */
    MR_STATES = 10
} mr_state_kind;

typedef struct {
    mr_state_kind kind;
    mr_type type;    /* of the column */
    uint32_t column; /* its index in a batch */
    uint32_t other;  /* of a pair of columns: the second one; else the same */
    uint32_t limit;  /* of MR_STATE_TOP: how many values */
    uint32_t at;     /* index of the state's first word */
    uint32_t shift;  /* of nulls that share a word: 0 or 32 */
} mr_state;

typedef struct {
    mr_state *state;
    uint32_t count;
    uint32_t words; /* of a row of states */
    uint32_t limbs; /* words that exact sums may need somewhere, if all of them become wide */
    int packed;     /* numbers of nulls take half a word */
} mr_states;

static inline int mr_state_is_float_sum(const mr_state *state)
{
    return state->kind == MR_STATE_SUM && state->type == MR_TYPE_FLOAT;
}

static inline int mr_state_is_products(const mr_state *state)
{
    return state->kind >= MR_STATE_SQUARES;
}

/* Whether it is the first or the last value as another column counts. */
static inline int mr_state_is_placed(const mr_state *state)
{
    return (state->kind == MR_STATE_FIRST || state->kind == MR_STATE_LAST) && state->other != state->column;
}

/* Returns the words that a string takes in an arena. */
static inline size_t mr_state_words(size_t bytes)
{
    return (bytes + 7) / 8;
}

/* Sets the places of the states, and the numbers that follow from them. The caller has set `packed`. */
void mr_states_place(mr_states *states);

/* Memory for what does not fit a row of states: strings and wide sums. */
typedef struct {
    uint64_t *at, *end;
} mr_state_arena;

/* Returns the most words that adding these rows may take from the arena for one state. */
size_t mr_state_room(const mr_state *state, const mr_column *columns, size_t from, size_t to);

/* Adds rows [from, to) of a batch to one state of their groups: row i to the row of states at groups[i]. The arena must
 * have the room that mr_state_room() returns. */
void mr_state_add(const mr_state *state, const mr_column *columns, uint64_t *const *groups, size_t from, size_t to,
                  mr_state_arena *arena);

/* Does the same for rows that all belong to one group, if that is faster for this state. Returns whether it did. */
int mr_state_add_all(const mr_state *state, const mr_column *columns, uint64_t *group, size_t from, size_t to);

/* Returns the most bytes that the states of a group take, when encoded. */
size_t mr_states_size(const mr_states *states, const uint64_t *row);

/* Encodes the states of a group. Returns the byte after them. */
uint8_t *mr_states_encode(const mr_states *states, const uint64_t *row, uint8_t *out);

/* Adds encoded states to a row of states that is not packed, whose strings then point into these bytes. Without a row
 * it only skips them. Returns the byte after them, or NULL if they are corrupt. The arena must have room for the limbs
 * of all exact sums, unless they are wide already. */
const uint8_t *mr_states_merge(const mr_states *states, const uint8_t *at, const uint8_t *end, uint64_t *row,
                               mr_state_arena *arena);

/* Whether mr_states_join() can add these states. */
int mr_states_can_join(const mr_states *states);

/* Adds a row of states to another one. Both are packed, and have less than 2^32 rows together. Strings stay where they
 * are. The arena must have room for the limbs of all exact sums. */
void mr_states_join(const mr_states *states, const uint64_t *from, uint64_t *into, mr_state_arena *arena);

/* Folds encoded states of one or several groups. */
typedef struct {
    const mr_states *states;
    uint64_t *row;   /* room for a row of states */
    uint64_t *limbs; /* room for the limbs of all exact sums */
} mr_state_folder;

#define MR_STATE_FOLD_SLACK 560 /* bytes per state that the result may have more than what was folded */

/* Folds value[0, len) in place, and returns the new size; 0: the bytes are corrupt. There must be room for the result
 * at `value`, and again at `spare`. */
size_t mr_states_fold(const mr_state_folder *folder, uint8_t *value, size_t len, uint8_t *spare);

/* Sets the folder's row to the states of value[0, len). Returns 0 if the bytes are corrupt. */
int mr_states_load(const mr_state_folder *folder, const uint8_t *value, size_t len);

#define MR_STATES_LOADED 128 /* most groups of mr_states_load_all() */

/* Sets `count` rows of states, one behind the other, to the states in at[i] up to end[i]. It takes one state of all
 * groups at a time. Returns 0 if it meets corrupt bytes or wide sums: load these groups one by one then. */
int mr_states_load_all(const mr_state_folder *folder, const uint8_t *const *at, const uint8_t *const *end, size_t count,
                       uint64_t *rows);

#endif
