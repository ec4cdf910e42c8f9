#include "aggregates/mr_partials.h"

#include <string.h>

#include "base/mr_float_bits.h"
#include "shuffle/mr_record.h"
#include "values/mr_ordered.h"

#define ROWS MR_PARTIALS_ROWS
#define ADDEND_BITS 48
#define ADDEND_MASK (((uint64_t)1 << ADDEND_BITS) - 1)
#define HEADROOM 6    /* bits by which floats may exceed those that decide the anchor */
#define ANCHOR_MIN 64 /* with anchors between these, the constants that split doubles are normal numbers */
#define ANCHOR_MAX 1900
#define PASS_WORDS 6      /* most words of a cell that one loop over the rows adds to */
#define CACHED_WORDS 4096 /* of cells that stay in the L1 cache, and need no prefetching */
#define INLINE static inline __attribute__((always_inline))

enum { NONE, COUNT, NULLS, INTS, PRODUCTS, FLOATS, FLOAT_PRODUCTS, EXTREME };
static const uint8_t addend_counts[] = {[INTS] = 1, [PRODUCTS] = 1, [FLOATS] = 2, [FLOAT_PRODUCTS] = 4, [EXTREME] = 0};

static const uint64_t ones[ROWS] = {[0 ... ROWS - 1] = 1}, zeros[ROWS];

static uint32_t kind_of(const mr_state *state)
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

void mr_partials_place(mr_partials *partials)
{
    const mr_states *states = partials->states;
    uint32_t words = 1, bit = 16;
    for (uint32_t s = 0; s < states->count; s++) {
        mr_partial *partial = &partials->partial[s];
        *partial = (mr_partial){.kind = kind_of(&states->state[s])};
        if (partial->kind == NULLS && bit < 64)
            partial->at = bit, bit += 16;
        else if (partial->kind == NULLS || (partial->kind == COUNT && s))
            partial->kind = NONE;
        else if (addend_counts[partial->kind])
            partial->at = words, words += addend_counts[partial->kind];
    }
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

/* Returns for each row whether a state skips it, or NULL if it takes all. */
static const uint8_t *nulls_of(const row_range *rows, const mr_state *state, uint8_t *restrict room)
{
    const mr_column *a = &rows->columns[state->column], *b = &rows->columns[state->other];
    if (a == b || !a->nulls || !b->nulls)
        return a->nulls ? a->null + rows->from : b->nulls ? b->null + rows->from : 0;
    for (size_t i = 0; i < rows->count; i++)
        room[i] = a->null[rows->from + i] | b->null[rows->from + i];
    return room;
}

/* Returns the numbers of a column, with 0 in the rows that are skipped. */
static const uint64_t *numbers_of(const row_range *rows, uint32_t column, const uint8_t *nulls, uint64_t *restrict room)
{
    const uint64_t *numbers = rows->columns[column].numbers + rows->from;
    if (!nulls)
        return numbers;
    for (size_t i = 0, count = rows->count; i < count; i++)
        room[i] = numbers[i] & ((uint64_t)(nulls[i] != 0) - 1);
    return room;
}

/* Returns what rows add to the first word. */
static const uint64_t *counts_of(const mr_partials *partials, const row_range *rows, uint64_t *restrict room)
{
    const uint64_t *counts = ones;
    uint8_t either[ROWS];
    for (uint32_t s = 0; s < partials->states->count; s++) {
        const uint8_t *nulls =
            partials->partial[s].kind == NULLS ? nulls_of(rows, &partials->states->state[s], either) : 0;
        if (!nulls)
            continue;
        if (counts == ones)
            counts = memcpy(room, ones, sizeof ones);
        for (size_t i = 0, count = rows->count, bit = partials->partial[s].at; i < count; i++)
            room[i] += (uint64_t)(nulls[i] != 0) << bit;
    }
    return counts;
}

/* Whether all ints are at least -2^bits and less than 2^bits. */
static int are_narrow(const uint64_t *numbers, size_t count, unsigned bits)
{
    uint64_t all = 0, bias = (uint64_t)1 << bits;
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++)
        all |= numbers[i] + bias;
    return all < 2 * bias;
}

static int multiply(const uint64_t *a, const uint64_t *b, size_t count, uint64_t *restrict products)
{
    const uint64_t bias = (uint64_t)1 << ADDEND_BITS / 2;
    uint64_t all = 0;
    for (size_t i = 0; i < count; i++) { /* biased factors are unsigned, which baseline x86-64 multiplies in vectors */
        uint64_t x = a[i] + bias, y = b[i] + bias;
        all |= x | y;
        products[i] = (uint64_t)(uint32_t)x * (uint32_t)y - (x + y - bias) * bias;
    }
    return all < 2 * bias;
}

/* Returns the anchor for doubles like these, or 0 if none of them is a normal number. */
static uint32_t anchor_of(const uint64_t *numbers, size_t count)
{
    int most = 0;
    for (size_t i = 0; i < count; i++) {
        int exponent = (int)(numbers[i] >> MR_SUM_FRACTION_BITS & 0x7FF);
        most = exponent > most && exponent != 0x7FF ? exponent : most;
    }
    int anchor = most + MR_SUM_FRACTION_BITS + HEADROOM - 2 * ADDEND_BITS;
    return !most ? 0 : anchor < ANCHOR_MIN ? ANCHOR_MIN : anchor > ANCHOR_MAX ? ANCHOR_MAX : (uint32_t)anchor;
}

/* Writes doubles as high * 2^48 + low units of 2^(anchor - 1074). Returns whether that is exact for all of them. */
static int split(const uint64_t *numbers, size_t count, uint32_t anchor, uint64_t *restrict high,
                 uint64_t *restrict low)
{
    /* The last place of these is worth a unit of each part, so the fraction of a sum with one of them holds that
     * part. */
    const uint64_t half = (uint64_t)1 << (MR_SUM_FRACTION_BITS - 1), bias = (uint64_t)1 << ADDEND_BITS;
    const uint64_t low_bits = (uint64_t)(anchor + 1) << MR_SUM_FRACTION_BITS | half;
    const uint64_t high_bits = low_bits + ((uint64_t)ADDEND_BITS << MR_SUM_FRACTION_BITS);
    const double low_base = mr_double_of(low_bits), high_base = mr_double_of(high_bits);
    uint64_t range = 0, lost = 0;
    for (size_t i = 0; i < count; i++) {
        double value = mr_double_of(numbers[i]), high_sum = value + high_base, high_part = high_sum - high_base;
        double low_sum = (value - high_part) + low_base;
        high[i] = mr_bits_of(high_sum) - high_bits;
        low[i] = mr_bits_of(low_sum) - low_bits;
        range |= high[i] + bias;
        lost |= mr_bits_of(high_part + (low_sum - low_base)) ^ numbers[i];
    }
    return range < 2 * bias && !(lost << 1); /* -0.0 comes back as 0.0 */
}

/* Does the same for numbers of any type, and sets an anchor that is 0. */
static int split_numbers(mr_type type, const uint64_t *numbers, size_t count, uint32_t *anchor,
                         uint64_t (*parts)[ROWS])
{
    if (type == MR_TYPE_FLOAT) {
        *anchor = *anchor ? *anchor : anchor_of(numbers, count);
        return *anchor && split(numbers, count, *anchor, parts[0], parts[1]);
    }
    *anchor = MR_PRODUCTS_ONE / 2;
    for (size_t i = 0; i < count; i++)
        parts[0][i] = (uint64_t)((int64_t)numbers[i] >> ADDEND_BITS), parts[1][i] = numbers[i] & ADDEND_MASK;
    return 1;
}

/* Multiplies numbers that are split. Writes four digits of 48 bits, from the lowest to the one with the sign. */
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

/* Sets the addends of a sum, for which there is `room`. Returns 0 if a value does not fit. */
static int addends_of(mr_partial *partial, const mr_state *state, const row_range *rows, const uint64_t **addends,
                      uint64_t (*room)[ROWS])
{
    uint64_t masked[ROWS];
    uint8_t either[ROWS];
    const uint8_t *nulls = nulls_of(rows, state, either);
    const uint64_t *numbers = numbers_of(rows, state->column, nulls, partial->kind == INTS ? room[0] : masked);
    if (partial->kind == INTS) {
        addends[0] = numbers;
        return are_narrow(numbers, rows->count, ADDEND_BITS);
    }
    for (unsigned w = 0; w < addend_counts[partial->kind]; w++)
        addends[w] = room[w];
    if (partial->kind == PRODUCTS) {
        const mr_column *other = &rows->columns[state->other];
        if (state->kind == MR_STATE_SQUARES)
            return multiply(numbers, numbers, rows->count, room[0]);
        return other->type != MR_TYPE_FLOAT && multiply(numbers, other->numbers + rows->from, rows->count, room[0]);
    }
    return partial->kind == FLOATS ? split_numbers(MR_TYPE_FLOAT, numbers, rows->count, partial->anchor, room)
                                   : multiply_floats(partial, state, rows, numbers, room);
}

/* Returns the mask that turns an int, or a float of mr_ordered.h, into the word of a min or max, and back. */
static uint64_t flips_of(const mr_state *state)
{
    return (state->type == MR_TYPE_FLOAT ? 0 : MR_ORDERED_SIGN) ^ (state->kind == MR_STATE_MIN ? UINT64_MAX : 0);
}

/* Writes the words of a min or max. Returns 0 if the word of a value is 0, as that of the last int in the order is. */
static int extremes_of(const mr_state *state, const row_range *rows, uint64_t *restrict words)
{
    const uint64_t *numbers = rows->columns[state->column].numbers + rows->from, flips = flips_of(state);
    const uint8_t *nulls = nulls_of(rows, state, 0);
    size_t count = rows->count;
    uint64_t borrows = 0;
    if (state->type == MR_TYPE_FLOAT) {
        for (size_t i = 0; i < count; i++)
            words[i] = mr_ordered_of_float(numbers[i]) ^ flips;
    } else {
        for (size_t i = 0; i < count; i++) {
            words[i] = numbers[i] ^ flips;
            borrows |= (words[i] - 1) & ~words[i];
        }
    }
    for (size_t i = 0; nulls && i < count; i++)
        words[i] &= (uint64_t)(nulls[i] != 0) - 1;
    return !(borrows >> 63);
}

/* ---- adding ---------------------------------------------------------------------------- */

typedef struct {
    uint64_t *cells;
    const uint32_t *numbers;
    size_t count, words;
    int is_single;  /* there is one group */
    int prefetches; /* the next loop is the first to touch cells that may be outside the cache */
} targets;

INLINE uint64_t scatter(const targets *to, uint64_t *cells, const uint64_t *const *addends, unsigned width)
{
    const uint32_t *numbers = to->numbers;
    const uint64_t *addend[PASS_WORDS];
    size_t count = to->count, words = to->words;
    uint64_t firsts = 0;
    for (unsigned w = 0; w < width; w++)
        addend[w] = addends[w];
    for (size_t i = 0, prefetches = (size_t)to->prefetches; i < count; i++) {
        uint64_t *cell = cells + numbers[i] * words;
        if (prefetches) {
            const uint64_t *ahead = cells + numbers[i + MR_PARTIALS_AHEAD] * words;
            __builtin_prefetch(ahead, 1);
            __builtin_prefetch(ahead + words - 1, 1);
        }
        firsts |= cell[0] += addend[0][i];
        for (unsigned w = 1; w < width; w++)
            cell[w] += addend[w][i];
    }
    return firsts;
}

/* Adds to `width` words of the cells from word `at` on. Returns the first of these words of all rows, ORed. */
static uint64_t add_words(targets *to, size_t at, const uint64_t *const *addends, unsigned width)
{
    uint64_t *cells = to->cells + at, firsts;
    if (to->is_single) {
        for (unsigned w = 0; w < width; w++) {
            uint64_t sum = addends[w] == ones ? to->count : 0;
#pragma GCC unroll 4
            for (size_t i = addends[w] == ones ? to->count : 0; i < to->count; i++)
                sum += addends[w][i];
            cells[to->words + w] += sum;
        }
        return cells[to->words];
    }
    switch (width) {
    case 1:
        firsts = scatter(to, cells, addends, 1);
        break;
    case 2:
        firsts = scatter(to, cells, addends, 2);
        break;
    case 3:
        firsts = scatter(to, cells, addends, 3);
        break;
    case 4:
        firsts = scatter(to, cells, addends, 4);
        break;
    case 5:
        firsts = scatter(to, cells, addends, 5);
        break;
    default:
        firsts = scatter(to, cells, addends, PASS_WORDS);
    }
    to->prefetches = 0;
    return firsts;
}

static void add_extremes(const targets *to, size_t at, const uint64_t *values)
{
    uint64_t *cells = to->cells + at;
    const uint32_t *numbers = to->numbers;
    size_t count = to->count, words = to->words;
    if (to->is_single) {
        uint64_t most = cells[words];
        for (size_t i = 0; i < count; i++)
            most = values[i] > most ? values[i] : most;
        cells[words] = most;
        return;
    }
    for (size_t i = 0; i < count; i++) {
        uint64_t *word = cells + numbers[i] * words;
        *word = values[i] > *word ? values[i] : *word;
    }
}

/* Adds ints without nulls to the min or max of the only group. Returns 0 as extremes_of() does. */
static int add_extreme_of_ints(const mr_state *state, const row_range *rows, uint64_t *word)
{
    const uint64_t *numbers = rows->columns[state->column].numbers + rows->from, flips = flips_of(state);
    uint64_t most[4] = {0}; /* four chains of comparisons run side by side */
    size_t i = 0;
    for (; i + 4 <= rows->count; i += 4)
        for (size_t lane = 0; lane < 4; lane++)
            most[lane] = (numbers[i + lane] ^ flips) > most[lane] ? numbers[i + lane] ^ flips : most[lane];
    for (; i < rows->count; i++)
        most[0] = (numbers[i] ^ flips) > most[0] ? numbers[i] ^ flips : most[0];
    for (size_t lane = 0; lane < 4; lane++)
        *word = most[lane] > *word ? most[lane] : *word;
    return *word != 0;
}

/* Whether all rows have the same code, as they do in long stretches of a column by which a file is sorted. */
static int have_one_code(const mr_column *column, const row_range *rows)
{
    const uint32_t *codes = column->dictionary ? column->codes + rows->from : 0;
    return codes && !memcmp(codes, codes + 1, (rows->count - 1) * sizeof *codes);
}

int mr_partials_add(mr_partials *partials, const mr_column *columns, size_t from, size_t count, uint64_t *cells,
                    const uint32_t *numbers, uint64_t groups)
{
    const mr_states *states = partials->states;
    const row_range rows = {columns, from, count};
    targets to = {cells, numbers, count, partials->words, groups == 1, groups * partials->words > CACHED_WORDS};
    uint64_t room[PASS_WORDS][ROWS], counts = 0;
    const uint64_t *addends[PASS_WORDS] = {counts_of(partials, &rows, room[0])};
    unsigned width = 1, at = 0;
    for (uint32_t s = 0; s <= states->count; s++) {
        mr_partial *partial = &partials->partial[s];
        int is_end = s == states->count;
        unsigned more = is_end ? 0 : addend_counts[partial->kind];
        if (is_end || width + more > PASS_WORDS) {
            uint64_t firsts = add_words(&to, at, addends, width);
            counts = at ? counts : firsts;
            at += width, width = 0;
        }
        if (is_end)
            break;
        const mr_state *state = &states->state[s];
        int has_nulls = columns[state->column].nulls || columns[state->other].nulls;
        partial->is_left = partial->kind == NONE && (state->kind != MR_STATE_NULLS || has_nulls);
        if (more && !addends_of(partial, state, &rows, addends + width, room + width)) {
            partial->is_left = 1;
            for (unsigned w = 0; w < more; w++)
                addends[width + w] = zeros;
        }
        width += more;
    }
    for (uint32_t s = 0; s < states->count; s++) {
        mr_partial *partial = &partials->partial[s];
        if (partial->kind != EXTREME)
            continue;
        const mr_state *state = &states->state[s];
        const mr_column *column = &columns[state->column];
        if (to.is_single && count && state->type != MR_TYPE_FLOAT && !column->nulls) {
            const row_range differing = {columns, from, have_one_code(column, &rows) ? 1 : count};
            partial->is_left = !add_extreme_of_ints(state, &differing, cells + to.words + partial->at);
        } else {
            partial->is_left = !extremes_of(state, &rows, room[0]);
            if (!partial->is_left)
                add_extremes(&to, partial->at, room[0]);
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
            *out++ = 0; /* the upper half */
        } else {
            out = mr_varint_put(out, partial->kind == NONE ? 0 : *cell >> partial->at & 0xFFFF);
        }
    }
    return out;
}

/* ---- merging --------------------------------------------------------------------------- */

static uint64_t *take_limbs(mr_state_arena *arena, size_t words)
{
    arena->at += words;
    return arena->at - words;
}

/* Replaces the address of limbs by that of a copy. */
static void copy_limbs(uint64_t *address, size_t words, mr_state_arena *arena)
{
    *address = (uint64_t)(uintptr_t)memcpy(take_limbs(arena, words), (const void *)(uintptr_t)*address, 8 * words);
}

static void merge_floats(const uint64_t *parts, uint32_t anchor, mr_sum *sum, mr_state_arena *arena, int is_copy)
{
    unsigned __int128 window =
        ((unsigned __int128)(int64_t)parts[0] << ADDEND_BITS) + (unsigned __int128)(int64_t)parts[1];
    const mr_sum more = {(uint64_t)window, (uint64_t)(window >> 64), anchor, 0};
    if (!(sum->low | sum->high)) { /* a wide sum has an address there */
        sum->low = more.low, sum->high = more.high, sum->anchor = anchor;
        return;
    }
    if (sum->anchor == MR_SUM_WIDE && is_copy)
        copy_limbs(&sum->low, MR_SUM_LIMBS, arena);
    if (mr_sum_merge(sum, &more) != MR_OK) {
        mr_sum_widen(sum, take_limbs(arena, MR_SUM_LIMBS));
        mr_sum_merge(sum, &more);
    }
}

static void merge_products(const uint64_t *digits, uint32_t anchor, mr_products *sum, mr_state_arena *arena,
                           int is_copy)
{
    if (!(sum->window[0] | sum->window[1] | sum->window[2] | sum->window[3])) {
        __int128 rest = (int64_t)digits[0];
        for (unsigned w = 0; w < 3; w++) { /* digit w + 1 begins in word w of the window */
            rest += (__int128)(int64_t)digits[w + 1] * ((int64_t)1 << (ADDEND_BITS * (w + 1) - 64 * w));
            sum->window[w] = (uint64_t)rest;
            rest >>= 64;
        }
        sum->window[3] = (uint64_t)rest, sum->anchor = anchor;
        return;
    }
    if (sum->anchor == MR_PRODUCTS_WIDE && is_copy)
        copy_limbs(sum->window, MR_PRODUCTS_LIMBS, arena);
    for (unsigned w = 0; w < 4; w++) {
        mr_factor digit = mr_factor_of_int((int64_t)digits[w]);
        while (mr_products_add_any(sum, digit.size, anchor + ADDEND_BITS * w, digit.negative) != MR_OK)
            mr_products_widen(sum, take_limbs(arena, MR_PRODUCTS_LIMBS));
    }
}

static void merge_extreme(const mr_state *state, uint64_t word, uint64_t *words)
{
    int is_float = state->type == MR_TYPE_FLOAT;
    uint64_t flips = flips_of(state);
    if (words[0] && word <= ((is_float ? mr_ordered_of_float(words[1]) : words[1]) ^ flips))
        return;
    words[0] = 1;
    words[1] = is_float ? mr_float_of_ordered(word ^ flips) : word ^ flips;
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
            merge_extreme(state, word, words);
        }
    }
}
