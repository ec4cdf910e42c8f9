#include "aggregates/mr_partials.h"

#include <string.h>

#include "base/mr_float_bits.h"
#include "shuffle/mr_record.h"
#include "values/mr_ordered.h"

#define ROWS MR_PARTIALS_ROWS
#define ADDEND_BITS 48
#define ADDEND_MASK (((uint64_t)1 << ADDEND_BITS) - 1)
#define HEADROOM 6    /* bits by which later floats may exceed the floats that chose the anchor */
#define ANCHOR_MIN 64 /* anchors in this range keep the constants of split_doubles() normal */
#define ANCHOR_MAX 1900
#define PASS_WORDS 6      /* maximum number of cell words updated in one pass over the rows */
#define CACHED_WORDS 4096 /* cells of up to this many words in total stay in L1 and need no prefetching */
#define INLINE static inline __attribute__((always_inline))

/* The values of mr_partial.kind. NONE means that cells do not store the state; EXTREME is a min or max. */
enum { NONE, COUNT, NULLS, INTS, PRODUCTS, FLOATS, FLOAT_PRODUCTS, EXTREME };
/* How many words of its own each kind updates by addition. */
static const uint8_t addend_counts[] = {[INTS] = 1, [PRODUCTS] = 1, [FLOATS] = 2, [FLOAT_PRODUCTS] = 4, [EXTREME] = 0};

static const uint64_t ones[ROWS] = {[0 ... ROWS - 1] = 1}, zeros[ROWS];

/* Returns the kind of compact accumulator for an aggregate state, or NONE if it has none. */
static uint32_t partial_kind(const mr_state *state)
{
    int has_floats = state->type == MR_TYPE_FLOAT;
    switch (state->kind) {
    case MR_STATE_ROWS:
        return COUNT;
    case MR_STATE_NULLS:
        return NULLS;
    case MR_STATE_SUM:
        return has_floats ? FLOATS : INTS;
    case MR_STATE_MIN:
    case MR_STATE_MAX:
        return mr_type_is_text(state->type) ? NONE : EXTREME;
    case MR_STATE_SQUARES:
    case MR_STATE_PRODUCTS:
        return has_floats ? FLOAT_PRODUCTS : PRODUCTS;
    default:
        return NONE;
    }
}

void mr_partials_compute_layout(mr_partials *partials)
{
    const mr_states *states = partials->states;
    uint32_t words = 1, bit = 16;
    /* Word 0 holds the row count and up to three null counts. The words of all sums follow it. */
    for (uint32_t s = 0; s < states->count; s++) {
        mr_partial *partial = &partials->partial[s];
        *partial = (mr_partial){.kind = partial_kind(&states->state[s])};
        if (partial->kind == NULLS && bit < 64)
            partial->at = bit, bit += 16;
        else if (partial->kind == NULLS || (partial->kind == COUNT && s))
            partial->kind = NONE;
        else if (addend_counts[partial->kind])
            partial->at = words, words += addend_counts[partial->kind];
    }
    /* Minima and maxima come last, which keeps the words that are updated by addition contiguous. */
    for (uint32_t s = 0; s < states->count; s++)
        if (partials->partial[s].kind == EXTREME)
            partials->partial[s].at = words++;
    partials->words = words;
}

/* ---- addends --------------------------------------------------------------------------- */

typedef struct {
    const mr_column *columns;
    size_t from, count;
} row_range;

/* Returns a flag per row that is set if either input column of the state is null, or NULL if there are no nulls. Uses
 * `scratch` only if two different columns both have nulls. */
static const uint8_t *null_flags(const row_range *rows, const mr_state *state, uint8_t *restrict scratch)
{
    const mr_column *a = &rows->columns[state->column], *b = &rows->columns[state->other];
    if (!a->nulls)
        return b->nulls ? b->null + rows->from : 0;
    if (a == b || !b->nulls)
        return a->null + rows->from;
    for (size_t i = 0; i < rows->count; i++)
        scratch[i] = a->null[rows->from + i] | b->null[rows->from + i];
    return scratch;
}

/* Returns the values of a column with 0 in each row flagged in `nulls`. Uses `scratch` unless `nulls` is NULL. */
static const uint64_t *masked_numbers(const row_range *rows, uint32_t column, const uint8_t *nulls,
                                      uint64_t *restrict scratch)
{
    const uint64_t *numbers = rows->columns[column].numbers + rows->from;
    if (!nulls)
        return numbers;
    for (size_t i = 0, count = rows->count; i < count; i++)
        scratch[i] = numbers[i] & ((uint64_t)(nulls[i] != 0) - 1);
    return scratch;
}

/* Returns, for each row, the value to add to its group's counters, which are 16-bit fields of one word. The value has a
 * 1 in the row count's field, and a 1 in the field of each null count that includes the row. */
static const uint64_t *count_addends(const mr_partials *partials, const row_range *rows, uint64_t *restrict scratch)
{
    const uint64_t *counts = ones;
    uint8_t null_scratch[ROWS];
    for (uint32_t s = 0; s < partials->states->count; s++) {
        const uint8_t *nulls =
            partials->partial[s].kind == NULLS ? null_flags(rows, &partials->states->state[s], null_scratch) : 0;
        if (!nulls)
            continue;
        if (counts == ones)
            counts = memcpy(scratch, ones, sizeof ones);
        for (size_t i = 0, count = rows->count, bit = partials->partial[s].at; i < count; i++)
            scratch[i] += (uint64_t)(nulls[i] != 0) << bit;
    }
    return counts;
}

/* Returns whether all the signed integers are in [-2^bits, 2^bits). */
static int all_fit_in_bits(const uint64_t *numbers, size_t count, unsigned bits)
{
    uint64_t combined_bits = 0, bias = (uint64_t)1 << bits;
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++)
        combined_bits |= numbers[i] + bias;
    return combined_bits < 2 * bias;
}

/* Sets products[i] = a[i] * b[i]. Returns 0, and the products are invalid, if a factor is outside [-2^24, 2^24). */
static int multiply_ints(const uint64_t *a, const uint64_t *b, size_t count, uint64_t *restrict products)
{
    const uint64_t bias = (uint64_t)1 << ADDEND_BITS / 2;
    uint64_t combined_bits = 0;
    for (size_t i = 0; i < count; i++) { /* baseline x86-64 vectorizes only unsigned multiplication, hence the bias */
        uint64_t x = a[i] + bias, y = b[i] + bias;
        combined_bits |= x | y;
        products[i] = (uint64_t)(uint32_t)x * (uint32_t)y - (x + y - bias) * bias;
    }
    return combined_bits < 2 * bias;
}

/* Chooses the exponent (anchor) for converting doubles to 96-bit fixed point, so that the largest finite one fits with
 * HEADROOM bits to spare. Returns 0 if none of them is a normal number. */
static uint32_t choose_anchor(const uint64_t *numbers, size_t count)
{
    int max_exponent = 0;
    for (size_t i = 0; i < count; i++) {
        int exponent = (int)(numbers[i] >> MR_SUM_FRACTION_BITS & 0x7FF);
        max_exponent = exponent > max_exponent && exponent != 0x7FF ? exponent : max_exponent;
    }
    int anchor = max_exponent + MR_SUM_FRACTION_BITS + HEADROOM - 2 * ADDEND_BITS;
    if (!max_exponent)
        return 0;
    if (anchor < ANCHOR_MIN)
        return ANCHOR_MIN;
    return anchor > ANCHOR_MAX ? ANCHOR_MAX : (uint32_t)anchor;
}

/* Converts each double to the fixed-point number high * 2^48 + low, in units of 2^(anchor - 1074). Returns whether all
 * conversions are exact. */
static int split_doubles(const uint64_t *numbers, size_t count, uint32_t anchor, uint64_t *restrict high,
                         uint64_t *restrict low)
{
    /* One ulp of low_base equals one unit of `low`, and likewise for high_base. Adding a base therefore rounds a value
     * to that unit and leaves the number of units in the fraction bits of the sum. */
    const uint64_t half = (uint64_t)1 << (MR_SUM_FRACTION_BITS - 1), bias = (uint64_t)1 << ADDEND_BITS;
    const uint64_t low_bits = (uint64_t)(anchor + 1) << MR_SUM_FRACTION_BITS | half;
    const uint64_t high_bits = low_bits + ((uint64_t)ADDEND_BITS << MR_SUM_FRACTION_BITS);
    const double low_base = mr_double_of(low_bits), high_base = mr_double_of(high_bits);
    uint64_t range = 0, lost_bits = 0;
    for (size_t i = 0; i < count; i++) {
        double value = mr_double_of(numbers[i]), high_sum = value + high_base, high_part = high_sum - high_base;
        double low_sum = (value - high_part) + low_base;
        high[i] = mr_bits_of(high_sum) - high_bits;
        low[i] = mr_bits_of(low_sum) - low_bits;
        range |= high[i] + bias;
        lost_bits |= mr_bits_of(high_part + (low_sum - low_base)) ^ numbers[i];
    }
    return range < 2 * bias && !(lost_bits << 1); /* ignore the sign bit: -0.0 converts back to 0.0 */
}

/* Splits floats or ints into high (parts[0]) and low (parts[1]) 48-bit fixed-point parts. Chooses the exponent *anchor
 * if it is still 0. Returns whether all values are represented exactly. */
static int split_numbers(mr_type type, const uint64_t *numbers, size_t count, uint32_t *anchor,
                         uint64_t (*parts)[ROWS])
{
    if (type == MR_TYPE_FLOAT) {
        *anchor = *anchor ? *anchor : choose_anchor(numbers, count);
        return *anchor && split_doubles(numbers, count, *anchor, parts[0], parts[1]);
    }
    /* At this anchor, the fixed-point unit is 1. */
    *anchor = MR_PRODUCTS_ONE / 2;
    for (size_t i = 0; i < count; i++)
        parts[0][i] = (uint64_t)((int64_t)numbers[i] >> ADDEND_BITS), parts[1][i] = numbers[i] & ADDEND_MASK;
    return 1;
}

/* Multiplies pairs of fixed-point numbers, each given as a high and a low 48-bit part. Writes each product as four
 * 48-bit digits, least significant first; the last digit is signed. */
INLINE void multiply_parts(uint64_t (*a)[ROWS], uint64_t (*b)[ROWS], size_t count,
                           uint64_t (*restrict digits)[ROWS])
{
    for (size_t i = 0; i < count; i++) {
        int64_t a_high = (int64_t)a[0][i], a_low = (int64_t)a[1][i], b_high = (int64_t)b[0][i],
                b_low = (int64_t)b[1][i];
        __int128 sum = (__int128)a_low * b_low;
        digits[0][i] = (uint64_t)sum & ADDEND_MASK;
        sum >>= ADDEND_BITS;
        sum += a == b ? (__int128)a_high * (2 * a_low) : (__int128)a_high * b_low + (__int128)a_low * b_high;
        digits[1][i] = (uint64_t)sum & ADDEND_MASK;
        sum = (sum >> ADDEND_BITS) + (__int128)a_high * b_high;
        digits[2][i] = (uint64_t)sum & ADDEND_MASK;
        digits[3][i] = (uint64_t)(sum >> ADDEND_BITS);
    }
}

/* Writes the exact squares of the floats `numbers`, or their products with the state's second column, as four 48-bit
 * digits each. Returns 0 if a value does not fit the fixed-point format. */
static int multiply_floats(mr_partial *partial, const mr_state *state, const row_range *rows, const uint64_t *numbers,
                           uint64_t (*digits)[ROWS])
{
    const mr_column *other = &rows->columns[state->other];
    uint64_t a[2][ROWS], b[2][ROWS];
    if (!split_numbers(MR_TYPE_FLOAT, numbers, rows->count, &partial->anchor[0], a))
        return 0;
    if (state->kind == MR_STATE_SQUARES) {
        partial->anchor[1] = partial->anchor[0];
        multiply_parts(a, a, rows->count, digits);
        return 1;
    }
    if (!split_numbers(other->type, other->numbers + rows->from, rows->count, &partial->anchor[1], b))
        return 0;
    multiply_parts(a, b, rows->count, digits);
    return 1;
}

/* Points addends[w] at the per-row values to add to word w of a sum or sum of products, using scratch[w] as storage
 * where needed. Returns 0 if a value does not fit. */
static int sum_addends(mr_partial *partial, const mr_state *state, const row_range *rows, const uint64_t **addends,
                       uint64_t (*scratch)[ROWS])
{
    uint64_t masked[ROWS];
    uint8_t null_scratch[ROWS];
    const uint8_t *nulls = null_flags(rows, state, null_scratch);
    const uint64_t *numbers = masked_numbers(rows, state->column, nulls, partial->kind == INTS ? scratch[0] : masked);
    if (partial->kind == INTS) {
        addends[0] = numbers;
        return all_fit_in_bits(numbers, rows->count, ADDEND_BITS);
    }
    for (unsigned w = 0; w < addend_counts[partial->kind]; w++)
        addends[w] = scratch[w];
    if (partial->kind == PRODUCTS) {
        const mr_column *other = &rows->columns[state->other];
        if (state->kind == MR_STATE_SQUARES)
            return multiply_ints(numbers, numbers, rows->count, scratch[0]);
        return other->type != MR_TYPE_FLOAT &&
               multiply_ints(numbers, other->numbers + rows->from, rows->count, scratch[0]);
    }
    return partial->kind == FLOATS ? split_numbers(MR_TYPE_FLOAT, numbers, rows->count, partial->anchor, scratch)
                                   : multiply_floats(partial, state, rows, numbers, scratch);
}

/* Returns the XOR mask that encodes an int, or a float normalized by mr_ordered.h, so that both min and max become an
 * unsigned maximum. The same mask decodes it. */
static uint64_t min_max_mask(const mr_state *state)
{
    return (state->type == MR_TYPE_FLOAT ? 0 : MR_ORDERED_SIGN) ^ (state->kind == MR_STATE_MIN ? UINT64_MAX : 0);
}

/* Encodes each row's value for a min or max (see min_max_mask()), with 0 for a null. Returns 0 if a value also encodes
 * as 0, which happens for INT64_MIN in a max and INT64_MAX in a min. */
static int encode_min_max(const mr_state *state, const row_range *rows, uint64_t *restrict words)
{
    const uint64_t *numbers = rows->columns[state->column].numbers + rows->from, mask = min_max_mask(state);
    const uint8_t *nulls = null_flags(rows, state, 0);
    size_t count = rows->count;
    uint64_t borrows = 0;
    if (state->type == MR_TYPE_FLOAT) {
        for (size_t i = 0; i < count; i++)
            words[i] = mr_ordered_of_float(numbers[i]) ^ mask;
    } else {
        for (size_t i = 0; i < count; i++) {
            words[i] = numbers[i] ^ mask;
            /* The top bit is set only if the word is 0. */
            borrows |= (words[i] - 1) & ~words[i];
        }
    }
    for (size_t i = 0; nulls && i < count; i++)
        words[i] &= (uint64_t)(nulls[i] != 0) - 1;
    return !(borrows >> 63);
}

/* ---- adding ---------------------------------------------------------------------------- */

/* The destination of `count` rows: row i updates cell numbers[i], and each cell has `words` words. */
typedef struct {
    uint64_t *cells;
    const uint32_t *numbers;
    size_t count, words;
    int is_single_group; /* all rows belong to group 1 */
    int prefetches;      /* the next pass is the first to touch cells that may not be cached */
} cell_targets;

/* Adds addends[w][i] to word w of the accumulators of row i's group, for w in [0, width). Returns the OR of all updated
 * first words. */
INLINE uint64_t scatter_add(const cell_targets *to, uint64_t *cells, const uint64_t *const *addends, unsigned width)
{
    const uint32_t *group_ids = to->numbers;
    const uint64_t *addend[PASS_WORDS];
    size_t count = to->count, words = to->words;
    uint64_t first_words_or = 0;
    for (unsigned w = 0; w < width; w++)
        addend[w] = addends[w];
    for (size_t i = 0, prefetches = (size_t)to->prefetches; i < count; i++) {
        uint64_t *cell = cells + group_ids[i] * words;
        if (prefetches) {
            const uint64_t *ahead = cells + group_ids[i + MR_PARTIALS_AHEAD] * words;
            __builtin_prefetch(ahead, 1);
            __builtin_prefetch(ahead + words - 1, 1);
        }
        first_words_or |= cell[0] += addend[0][i];
        for (unsigned w = 1; w < width; w++)
            cell[w] += addend[w][i];
    }
    return first_words_or;
}

/* Adds each row's addends to words [first_word, first_word + width) of its group's accumulators. Returns the OR of the
 * updated words at `first_word`. */
static uint64_t add_words(cell_targets *to, size_t first_word, const uint64_t *const *addends, unsigned width)
{
    uint64_t *cells = to->cells + first_word, first_words_or;
    if (to->is_single_group) {
        /* Sum in a register and update group 1 once. The sum of `ones` is the row count, so its loop is skipped. */
        for (unsigned w = 0; w < width; w++) {
            uint64_t sum = addends[w] == ones ? to->count : 0;
#pragma GCC unroll 4
            for (size_t i = addends[w] == ones ? to->count : 0; i < to->count; i++)
                sum += addends[w][i];
            cells[to->words + w] += sum;
        }
        return cells[to->words];
    }
    /* A constant width lets the compiler unroll the loop over the words. */
    switch (width) {
    case 1:
        first_words_or = scatter_add(to, cells, addends, 1);
        break;
    case 2:
        first_words_or = scatter_add(to, cells, addends, 2);
        break;
    case 3:
        first_words_or = scatter_add(to, cells, addends, 3);
        break;
    case 4:
        first_words_or = scatter_add(to, cells, addends, 4);
        break;
    case 5:
        first_words_or = scatter_add(to, cells, addends, 5);
        break;
    default:
        first_words_or = scatter_add(to, cells, addends, PASS_WORDS);
    }
    to->prefetches = 0;
    return first_words_or;
}

/* Updates the min or max in accumulator `word_index` of each row's group. The values are encoded so that the larger
 * word wins, even for a min. */
static void update_min_max(const cell_targets *to, size_t word_index, const uint64_t *values)
{
    uint64_t *cells = to->cells + word_index;
    const uint32_t *group_ids = to->numbers;
    size_t count = to->count, words = to->words;
    if (to->is_single_group) {
        uint64_t largest = cells[words];
        for (size_t i = 0; i < count; i++)
            largest = values[i] > largest ? values[i] : largest;
        cells[words] = largest;
        return;
    }
    for (size_t i = 0; i < count; i++) {
        uint64_t *word = cells + group_ids[i] * words;
        *word = values[i] > *word ? values[i] : *word;
    }
}

/* Updates *word, the encoded min or max of the only group, with a column of non-null ints. Returns 0 if the result
 * encodes as 0, which is reserved for "no value". */
static int update_single_int_min_max(const mr_state *state, const row_range *rows, uint64_t *word)
{
    const uint64_t *numbers = rows->columns[state->column].numbers + rows->from, mask = min_max_mask(state);
    uint64_t largest[4] = {0}; /* four independent chains of comparisons, which the CPU overlaps */
    size_t i = 0;
    for (; i + 4 <= rows->count; i += 4)
        for (size_t lane = 0; lane < 4; lane++)
            largest[lane] = (numbers[i + lane] ^ mask) > largest[lane] ? numbers[i + lane] ^ mask : largest[lane];
    for (; i < rows->count; i++)
        largest[0] = (numbers[i] ^ mask) > largest[0] ? numbers[i] ^ mask : largest[0];
    for (size_t lane = 0; lane < 4; lane++)
        *word = largest[lane] > *word ? largest[lane] : *word;
    return *word != 0;
}

/* Returns whether all rows have the same dictionary code, as is common in the column by which a file is sorted. */
static int all_codes_equal(const mr_column *column, const row_range *rows)
{
    const uint32_t *codes = column->dictionary ? column->codes + rows->from : 0;
    return codes && !memcmp(codes, codes + 1, (rows->count - 1) * sizeof *codes);
}

int mr_partials_add(mr_partials *partials, const mr_column *columns, size_t from, size_t count, uint64_t *cells,
                    const uint32_t *group_ids, uint64_t group_count)
{
    const mr_states *states = partials->states;
    const row_range rows = {columns, from, count};
    cell_targets to = {cells,           group_ids,        count,
                       partials->words, group_count == 1, group_count * partials->words > CACHED_WORDS};
    uint64_t scratch[PASS_WORDS][ROWS], counts = 0;
    const uint64_t *addends[PASS_WORDS] = {count_addends(partials, &rows, scratch[0])};
    unsigned width = 1, first_word = 0;
    /* Counts and sums: collect the addends of up to PASS_WORDS words, then add them in one pass over the rows. The
     * extra iteration at the end flushes the last pass. */
    for (uint32_t s = 0; s <= states->count; s++) {
        mr_partial *partial = &partials->partial[s];
        int is_end = s == states->count;
        unsigned state_words = is_end ? 0 : addend_counts[partial->kind];
        if (is_end || width + state_words > PASS_WORDS) {
            uint64_t first_words_or = add_words(&to, first_word, addends, width);
            counts = first_word ? counts : first_words_or;
            first_word += width, width = 0;
        }
        if (is_end)
            break;
        const mr_state *state = &states->state[s];
        int has_nulls = columns[state->column].nulls || columns[state->other].nulls;
        partial->is_left = partial->kind == NONE && (state->kind != MR_STATE_NULLS || has_nulls);
        if (state_words && !sum_addends(partial, state, &rows, addends + width, scratch + width)) {
            /* A value does not fit: add zeros here, and let the caller update the full state. */
            partial->is_left = 1;
            for (unsigned w = 0; w < state_words; w++)
                addends[width + w] = zeros;
        }
        width += state_words;
    }
    /* Minima and maxima: one pass each. */
    for (uint32_t s = 0; s < states->count; s++) {
        mr_partial *partial = &partials->partial[s];
        if (partial->kind != EXTREME)
            continue;
        const mr_state *state = &states->state[s];
        const mr_column *column = &columns[state->column];
        if (to.is_single_group && count && state->type != MR_TYPE_FLOAT && !column->nulls) {
            const row_range rows_to_scan = {columns, from, all_codes_equal(column, &rows) ? 1 : count};
            partial->is_left = !update_single_int_min_max(state, &rows_to_scan, cells + to.words + partial->at);
        } else {
            partial->is_left = !encode_min_max(state, &rows, scratch[0]);
            if (!partial->is_left)
                update_min_max(&to, partial->at, scratch[0]);
        }
    }
    return mr_partials_is_full(&counts);
}

/* ---- encoding -------------------------------------------------------------------------- */

int mr_partials_can_encode(const mr_partials *partials)
{
    for (uint32_t s = 0; s < partials->states->count; s++)
        if (partials->states->state[s].kind > MR_STATE_NULLS && partials->partial[s].kind != INTS)
            return 0;
    return 1;
}

uint8_t *mr_partials_encode(const mr_partials *partials, const uint64_t *cell, uint8_t *out)
{
    const mr_partial *partial = partials->partial;
    for (const mr_partial *end = partial + partials->states->count; partial < end; partial++) {
        if (partial->kind == INTS) {
            out = mr_varint_put(out, mr_zigzag((int64_t)cell[partial->at]));
            *out++ = 0; /* the upper 64 bits of the zigzag-encoded sum */
        } else {
            out = mr_varint_put(out, partial->kind == NONE ? 0 : *cell >> partial->at & 0xFFFF);
        }
    }
    return out;
}

/* ---- merging --------------------------------------------------------------------------- */

static uint64_t *allocate_limbs(mr_state_arena *arena, size_t words)
{
    arena->at += words;
    return arena->at - words;
}

/* Copies the limbs at *address into the arena, and sets *address to the copy. */
static void copy_limbs(uint64_t *address, size_t words, mr_state_arena *arena)
{
    *address = (uint64_t)(uintptr_t)memcpy(allocate_limbs(arena, words), (const void *)(uintptr_t)*address, 8 * words);
}

/* Adds the fixed-point number parts[0] * 2^48 + parts[1] to an exact sum, widening the sum if necessary. With
 * `is_copy`, the sum's limbs are shared, and are copied first. */
static void merge_floats(const uint64_t *parts, uint32_t anchor, mr_sum *sum, mr_state_arena *arena, int is_copy)
{
    unsigned __int128 window =
        ((unsigned __int128)(int64_t)parts[0] << ADDEND_BITS) + (unsigned __int128)(int64_t)parts[1];
    const mr_sum addend = {(uint64_t)window, (uint64_t)(window >> 64), anchor, 0};
    if (!(sum->low | sum->high)) { /* the sum is 0 and not wide: a wide sum has an address in `low` */
        sum->low = addend.low, sum->high = addend.high, sum->anchor = anchor;
        return;
    }
    if (sum->anchor == MR_SUM_WIDE && is_copy)
        copy_limbs(&sum->low, MR_SUM_LIMBS, arena);
    if (mr_sum_merge(sum, &addend) != MR_OK) {
        mr_sum_widen(sum, allocate_limbs(arena, MR_SUM_LIMBS));
        mr_sum_merge(sum, &addend);
    }
}

/* Adds a number of four signed base-2^48 digits to an exact sum of products, widening the sum if necessary. With
 * `is_copy`, the sum's limbs are shared, and are copied first. */
static void merge_products(const uint64_t *digits, uint32_t anchor, mr_products *sum, mr_state_arena *arena,
                           int is_copy)
{
    if (!(sum->window[0] | sum->window[1] | sum->window[2] | sum->window[3])) {
        /* The sum is 0: repack the digits directly into its 64-bit words. */
        __int128 carry = (int64_t)digits[0];
        for (unsigned w = 0; w < 3; w++) { /* digit w + 1 begins in word w of the window */
            carry += (__int128)(int64_t)digits[w + 1] * ((int64_t)1 << (ADDEND_BITS * (w + 1) - 64 * w));
            sum->window[w] = (uint64_t)carry;
            carry >>= 64;
        }
        sum->window[3] = (uint64_t)carry, sum->anchor = anchor;
        return;
    }
    if (sum->anchor == MR_PRODUCTS_WIDE && is_copy)
        copy_limbs(sum->window, MR_PRODUCTS_LIMBS, arena);
    for (unsigned w = 0; w < 4; w++) {
        mr_factor digit = mr_factor_of_int((int64_t)digits[w]);
        while (mr_products_add_any(sum, digit.size, anchor + ADDEND_BITS * w, digit.negative) != MR_OK)
            mr_products_widen(sum, allocate_limbs(arena, MR_PRODUCTS_LIMBS));
    }
}

/* Merges an encoded min or max into the full state, in which words[0] is a has-value flag and words[1] the value. */
static void merge_min_max(const mr_state *state, uint64_t encoded, uint64_t *words)
{
    int is_float = state->type == MR_TYPE_FLOAT;
    uint64_t mask = min_max_mask(state);
    if (words[0] && encoded <= ((is_float ? mr_ordered_of_float(words[1]) : words[1]) ^ mask))
        return;
    words[0] = 1;
    words[1] = is_float ? mr_float_of_ordered(encoded ^ mask) : encoded ^ mask;
}

void mr_partials_merge(const mr_partials *partials, const uint64_t *cell, uint64_t *row, mr_state_arena *arena,
                       int is_copy)
{
    for (uint32_t s = 0; s < partials->states->count; s++) {
        const mr_state *state = &partials->states->state[s];
        const mr_partial *partial = &partials->partial[s];
        uint64_t *words = row + state->at;
        if (partial->kind == COUNT || partial->kind == NULLS) {
            words[0] += (*cell >> partial->at & 0xFFFF) << state->shift;
            continue;
        }
        uint64_t word = cell[partial->at];
        if (partial->kind == INTS) {
            /* A 128-bit addition: the upper word gets the carry and the sign extension. */
            words[0] += word;
            words[1] += (words[0] < word) - (word >> 63);
        } else if (partial->kind == FLOATS) {
            merge_floats(cell + partial->at, *partial->anchor, (mr_sum *)(void *)words, arena, is_copy);
        } else if (partial->kind == FLOAT_PRODUCTS) {
            merge_products(cell + partial->at, partial->anchor[0] + partial->anchor[1], (mr_products *)(void *)words,
                           arena, is_copy);
        } else if (partial->kind == PRODUCTS && word) { /* sums of products of ints never become wide */
            mr_products_add_ints((mr_products *)(void *)words, (int64_t)word, 1);
        } else if (partial->kind == EXTREME && word) {
            merge_min_max(state, word, words);
        }
    }
}
