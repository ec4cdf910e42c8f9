/* Partial aggregates: a compact form of the common aggregate states (mr_state.h), in which adding a row takes one
 * instruction per word.
 *
 * In addition to its state row, each group has a *cell*: an array of 64-bit accumulators. The group's aggregates are
 * the combination of the two. A cell contains:
 *
 *   rows, nulls         the first word: the row count and the first three null counts, 16 bits each
 *   sum of ints         1 word
 *   sum of floats       2 words: the upper and the lower 48 bits of a fixed-point number, whose unit all groups share
 *   squares, products   1 word for ints; 4 words for floats, the product of two such fixed-point numbers
 *   min, max            1 word, for numbers only: encoded so that the largest unsigned word wins and 0 means no value
 *
 * Nothing is rounded and no word overflows: an addend has at most 48 bits, and the caller merges a cell into the state
 * row before it reaches 2^15 rows. If a value does not fit, the call skips that state for all its rows, and the caller
 * adds them with mr_state_add(). Results therefore do not depend on which rows went through a cell.
 *
 * A double is split by adding and subtracting a large constant, which compilers vectorize (Demmel and Nguyen, "Fast
 * reproducible floating-point summation", ARITH 2013). Unlike in that paper, a remainder is never dropped.
 */
#ifndef MR_PARTIALS_H
#define MR_PARTIALS_H

#include "aggregates/mr_state.h"

#define MR_PARTIALS_ROWS 512 /* maximum number of rows per call */
#define MR_PARTIALS_AHEAD 16 /* prefetch distance in rows: this many group ids are read past the last row */

/* Describes how the cells store one aggregate state. */
typedef struct {
    uint32_t kind;      /* private */
    uint32_t at;        /* index of its first word in a cell; for a null count, its bit offset in the first word */
    uint32_t anchor[2]; /* fixed-point exponent of each column's floats, as in mr_sum; 0 until one is chosen */
    int is_left;        /* mr_partials_add() skipped this state, so the caller must add the rows to it */
} mr_partial;

typedef struct {
    const mr_states *states; /* must use the packed layout */
    mr_partial *partial;     /* one for each state */
    uint32_t words;          /* words per cell; an all-zero cell is empty */
} mr_partials;

/* Computes the layout of a cell, the array of 64-bit accumulators that each group has. The caller must have set
 * `states` and `partial`. Call it again after discarding all cells. */
void mr_partials_compute_layout(mr_partials *partials);

/* Adds row from + i to the cell (the array of accumulators) of group group_ids[i], for i in [0, count). Group ids range
 * from 1 to `group_count`. Returns whether any of the updated cells is full. */
int mr_partials_add(mr_partials *partials, const mr_column *columns, size_t from, size_t count, uint64_t *cells,
                    const uint32_t *group_ids, uint64_t group_count);

/* Returns the number of rows added to `cell`, the accumulators of one group. */
static inline uint64_t mr_partials_rows(const uint64_t *cell)
{
    return *cell & 0xFFFF;
}

/* Returns whether `cell`, the accumulators of one group, has reached 2^14 rows and must be flushed before more are
 * added. */
static inline int mr_partials_is_full(const uint64_t *cell)
{
    return *cell >> 14 & 1;
}

#define MR_PARTIALS_STATE_BYTES 11 /* maximum bytes that mr_partials_encode() writes per state */

/* Returns whether mr_partials_encode() supports all the states. It supports counts and integer sums. */
int mr_partials_can_encode(const mr_partials *partials);

/* Encodes `cell`, the accumulators of one group, in the format of mr_states_encode(). The group's state row must be
 * empty. Returns the end of the output. */
uint8_t *mr_partials_encode(const mr_partials *partials, const uint64_t *cell, uint8_t *out);

/* Merges `cell`, the compact accumulators of one group, into `row`, its full aggregate states. The arena must have
 * space to widen all exact sums. Set `is_copy` if `row` is a shallow copy of another row: the limbs of its wide sums
 * are then copied before they are modified. */
void mr_partials_merge(const mr_partials *partials, const uint64_t *cell, uint64_t *row, mr_state_arena *arena,
                       int is_copy);

#endif
