/* Partial aggregates: a compact form of the common states (mr_state.h), to which a row adds with one instruction a
 * word.
 *
 * Each group has a *cell* of words besides its row of states, and its aggregates are those of both together:
 *
 *   rows, nulls         the first word: the number of rows and the first three numbers of nulls, 16 bits each
 *   sum of ints         1 word
 *   sum of floats       2 words: the upper and the lower 48 bits of a fixed-point number, whose unit all groups share
 *   squares, products   of ints 1 word; of floats 4 words, the product of two such numbers
 *   min, max            1 word, for numbers: the greatest unsigned number in an order in which 0 stands for no value
 *
 * Nothing is rounded and no word overflows: an addend has at most 48 bits, and the owner moves a cell to the row of
 * states before it has 2^15 rows. If a value does not fit, the cells take none of these rows for that state, and the
 * owner adds them with mr_state_add(). So results do not show which rows went through a cell.
 *
 * A double is split by adding and subtracting a large constant, which compilers vectorize (Demmel and Nguyen, "Fast
 * reproducible floating-point summation", ARITH 2013); unlike there, a remainder is never dropped.
 */
#ifndef MR_PARTIALS_H
#define MR_PARTIALS_H

#include "aggregates/mr_state.h"

#define MR_PARTIALS_ROWS 512 /* most rows of a call */
#define MR_PARTIALS_AHEAD 16 /* numbers of groups that are read behind the last row's number */

/* What the cells keep of one state. */
typedef struct {
    uint32_t kind;      /* private */
    uint32_t at;        /* index of its first word in a cell; of a number of nulls, its lowest bit */
    uint32_t anchor[2]; /* of the floats in each column, as in mr_sum; 0: no value has decided it yet */
    int is_left;        /* mr_partials_add() has left its rows to the caller */
} mr_partial;

typedef struct {
    const mr_states *states; /* packed */
    mr_partial *partial;     /* one for each state */
    uint32_t words;          /* of a cell; a zeroed cell has no rows */
} mr_partials;

/* Lays out the cells. The caller has set `states` and `partial`. Call it again when all cells are discarded. */
void mr_partials_place(mr_partials *partials);

/* Adds `count` rows from `from` on: row from + i to cell numbers[i]. No number is greater than `groups`, and none is 0.
 * Returns whether one of these cells is full. */
int mr_partials_add(mr_partials *partials, const mr_column *columns, size_t from, size_t count, uint64_t *cells,
                    const uint32_t *numbers, uint64_t groups);

static inline uint64_t mr_partials_rows(const uint64_t *cell)
{
    return *cell & 0xFFFF;
}

/* Whether a cell must be emptied before it takes more rows. */
static inline int mr_partials_is_full(const uint64_t *cell)
{
    return *cell >> 14 & 1;
}

#define MR_PARTIALS_STATE_BYTES 11 /* most that mr_partials_encode() writes for a state */

/* Whether mr_partials_encode() knows all states: they are counts, and sums of ints. */
int mr_partials_can_encode(const mr_partials *partials);

/* Writes what mr_states_encode() would for a group whose row of states is empty. Returns the byte after it. */
uint8_t *mr_partials_encode(const mr_partials *partials, const uint64_t *cell, uint8_t *out);

/* Adds a cell to a row of states. The arena must have room for the limbs of all exact sums. `is_copy`: the row shares
 * the limbs of its wide sums with another one, which must not change. */
void mr_partials_merge(const mr_partials *partials, const uint64_t *cell, uint64_t *row, mr_state_arena *arena,
                       int is_copy);

#endif
