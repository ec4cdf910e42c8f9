#include "aggregates/mr_state.h"

#include <string.h>

#include "base/mr_key.h"
#include "expr/mr_nulls.h"
#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"
#include "aggregates/mr_top.h"

/* Returns the number of nulls of a state. */
static uint64_t nulls_of(const mr_states *states, const mr_state *state, const uint64_t *row)
{
    return states->packed ? row[state->at] >> state->shift & 0xFFFFFFFF : row[state->at];
}

/* ---- adding rows ----------------------------------------------------------------------- */

static uint64_t *take_words(mr_state_arena *arena, size_t words)
{
    uint64_t *taken = arena->at;
    arena->at += words;
    return taken;
}

static inline __attribute__((always_inline)) void add_to_sum(uint64_t *words, uint64_t bits, mr_state_arena *arena)
{
    mr_sum *sum = (mr_sum *)(void *)words; /* a copy would stall: its wide load cannot be forwarded from two stores */
    if (__builtin_expect(mr_sum_add(sum, bits) != MR_OK, 0)) {
        mr_sum_widen(sum, take_words(arena, MR_SUM_LIMBS));
        mr_sum_add(sum, bits);
    }
}

static void add_128(uint64_t *sum, uint64_t low, uint64_t high)
{
    sum[0] += low;
    sum[1] += high + (sum[0] < low);
}

static uint64_t ordered(mr_type type, uint64_t number)
{
    return type == MR_TYPE_FLOAT ? mr_ordered_of_float(number) : number ^ MR_ORDERED_SIGN;
}

/* Whether a row with this number comes before the one that has the first value so far, or behind that with the last. */
static int takes_place(const mr_state *state, uint64_t *words, uint64_t number)
{
    if (words[0] && (state->kind == MR_STATE_FIRST ? number >= words[2] : number <= words[2]))
        return 0;
    words[2] = number;
    return 1;
}

/* Whether the new value of a min, max, first or last replaces the old one, given how the two compare. */
static int replaces(const mr_state *state, int order)
{
    mr_state_kind kind = state->kind;
    return kind == MR_STATE_LAST || (kind == MR_STATE_MIN && order < 0) || (kind == MR_STATE_MAX && order > 0) ||
           mr_state_is_placed(state);
}

static void add_number(const mr_state *state, uint64_t *words, uint64_t number)
{
    if (state->type == MR_TYPE_FLOAT && (state->kind == MR_STATE_MIN || state->kind == MR_STATE_MAX))
        number = mr_float_of_ordered(mr_ordered_of_float(number)); /* one zero and one NaN, whichever comes first */
    if (words[0]) {
        uint64_t now = ordered(state->type, words[1]), later = ordered(state->type, number);
        if (!replaces(state, (later > now) - (later < now)))
            return;
    }
    words[0] = 1;
    words[1] = number;
}

static int is_wanted_string(const mr_state *state, const uint64_t *words, mr_string text)
{
    const uint8_t *now = (const uint8_t *)(uintptr_t)words[0];
    return !now || replaces(state, mr_bytes_compare(text.at, text.size, now, (size_t)words[1]));
}

/* Keeps a copy of a string: in the place of the old one if it fits there. */
static void keep_string(uint64_t *words, mr_string text, mr_state_arena *arena)
{
    uint8_t *place = (uint8_t *)(uintptr_t)words[0];
    if (!place || mr_state_words(text.size) > mr_state_words((size_t)words[1]))
        place = (uint8_t *)take_words(arena, mr_state_words(text.size));
    if (text.size)
        memcpy(place, text.at, text.size);
    words[0] = (uint64_t)(uintptr_t)place;
    words[1] = text.size;
}

static void add_to_top(const mr_state *state, const mr_column *column, uint64_t *words, size_t row,
                       mr_state_arena *arena)
{
    if (!mr_type_is_text(state->type)) {
        mr_top_add_number(words, state->limit, ordered(state->type, column->numbers[row]));
        return;
    }
    uint64_t *place = mr_top_place(words, state->limit, column->strings[row]);
    if (place)
        keep_string(place, column->strings[row], arena);
}

static mr_factor factor_of(const mr_column *column, size_t row)
{
    uint64_t number = column->numbers[row];
    return column->type == MR_TYPE_FLOAT ? mr_factor_of_double(number) : mr_factor_of_int((int64_t)number);
}

static void add_product(uint64_t *words, mr_factor a, mr_factor b, mr_state_arena *arena)
{
    mr_products *sum = (mr_products *)(void *)words;
    if (__builtin_expect(mr_products_add(sum, a, b) != MR_OK, 0)) {
        mr_products_widen(sum, take_words(arena, MR_PRODUCTS_LIMBS));
        mr_products_add(sum, a, b);
    }
}

static void add_int_product(uint64_t *words, uint64_t a, uint64_t b, mr_state_arena *arena)
{
    mr_products *sum = (mr_products *)(void *)words;
    if (__builtin_expect(mr_products_add_ints(sum, (int64_t)a, (int64_t)b) != MR_OK, 0)) {
        mr_products_widen(sum, take_words(arena, MR_PRODUCTS_LIMBS));
        mr_products_add_ints(sum, (int64_t)a, (int64_t)b);
    }
}

static void add_value(const mr_state *state, const mr_column *columns, uint64_t *words, size_t row,
                      mr_state_arena *arena)
{
    const mr_column *column = &columns[state->column];
    if (mr_state_is_placed(state) && !takes_place(state, words, columns[state->other].numbers[row]))
        return;
    if (mr_state_is_products(state)) {
        const mr_column *other = state->kind == MR_STATE_PRODUCTS ? &columns[state->other] : column;
        add_product(words, factor_of(column, row), factor_of(other, row), arena);
    } else if (state->kind == MR_STATE_TOP) {
        add_to_top(state, column, words, row, arena);
    } else if (state->kind == MR_STATE_SUM) {
        uint64_t number = column->numbers[row];
        if (state->type != MR_TYPE_FLOAT)
            add_128(words, number, number & MR_ORDERED_SIGN ? ~(uint64_t)0 : 0);
        else
            add_to_sum(words, number, arena);
    } else if (!mr_type_is_text(state->type)) {
        add_number(state, words, column->numbers[row]);
    } else if (is_wanted_string(state, words, column->strings[row])) {
        keep_string(words, column->strings[row], arena);
    }
}

void mr_state_add(const mr_state *state, const mr_column *columns, uint64_t *const *groups, size_t from, size_t to,
                  mr_state_arena *arena)
{
    const mr_column *column = &columns[state->column], *other = &columns[state->other];
    uint32_t at = state->at, nulls = column->nulls + other->nulls;
    if (state->kind == MR_STATE_ROWS) {
        for (size_t i = from; i < to; i++)
            groups[i][at]++;
    } else if (state->kind == MR_STATE_NULLS) {
        for (size_t i = from; nulls && i < to; i++)
            groups[i][at] += (uint64_t)(mr_is_null(column, i) | mr_is_null(other, i)) << state->shift;
    } else if (nulls) {
        for (size_t i = from; i < to; i++)
            if (!mr_is_null(column, i) && !mr_is_null(other, i))
                add_value(state, columns, groups[i] + at, i, arena);
    } else if (state->kind == MR_STATE_SUM && state->type != MR_TYPE_FLOAT) { /* these loops are worth their lines */
        for (size_t i = from; i < to; i++) {
            uint64_t number = column->numbers[i];
            add_128(groups[i] + at, number, number & MR_ORDERED_SIGN ? ~(uint64_t)0 : 0);
        }
    } else if (state->kind == MR_STATE_SUM) {
        for (size_t i = from; i < to; i++)
            add_to_sum(groups[i] + at, column->numbers[i], arena);
    } else if (mr_state_is_products(state) && column->type != MR_TYPE_FLOAT && other->type != MR_TYPE_FLOAT) {
        const mr_column *factor = state->kind == MR_STATE_PRODUCTS ? other : column; /* a pair has squares, too */
        for (size_t i = from; i < to; i++)
            add_int_product(groups[i] + at, column->numbers[i], factor->numbers[i], arena);
    } else if ((state->kind == MR_STATE_MIN || state->kind == MR_STATE_MAX) && !mr_type_is_text(state->type) &&
               state->type != MR_TYPE_FLOAT) {
        int is_min = state->kind == MR_STATE_MIN;
        for (size_t i = from; i < to; i++) {
            uint64_t *words = groups[i] + at;
            int64_t value = (int64_t)column->numbers[i], now = (int64_t)words[1];
            if (!words[0] || (is_min ? value < now : value > now))
                words[1] = (uint64_t)value;
            words[0] = 1;
        }
    } else {
        for (size_t i = from; i < to; i++)
            add_value(state, columns, groups[i] + at, i, arena);
    }
}

int mr_state_add_all(const mr_state *state, const mr_column *columns, uint64_t *group, size_t from, size_t to)
{
    if (state->kind != MR_STATE_SUM || state->type == MR_TYPE_FLOAT || state->other != state->column)
        return 0;
    /* A null is 0. With its sign bit flipped, an int is unsigned and too large by 2^63; a batch of halves cannot
     * overflow. */
    const uint64_t *numbers = columns[state->column].numbers;
    uint64_t lower = 0, upper = 0;
    for (size_t i = from; i < to; i++) {
        lower += (uint32_t)numbers[i];
        upper += (numbers[i] ^ MR_ORDERED_SIGN) >> 32;
    }
    unsigned __int128 sum = ((unsigned __int128)upper << 32) + lower - ((unsigned __int128)(to - from) << 63);
    add_128(group + state->at, (uint64_t)sum, (uint64_t)(sum >> 64));
    return 1;
}

/* ---- bytes ----------------------------------------------------------------------------- */

size_t mr_states_size(const mr_states *states, const uint64_t *row)
{
    size_t size = 0;
    for (uint32_t i = 0; i < states->count; i++) {
        const mr_state *state = &states->state[i];
        if (mr_state_is_float_sum(state))
            size += 2 + 8 * MR_SUM_TERMS;
        else if (mr_state_is_products(state))
            size += MR_PRODUCTS_BYTES;
        else if (state->kind == MR_STATE_TOP)
            size += mr_top_size(row + state->at, mr_type_is_text(state->type));
        else
            size += 30 + (state->kind >= MR_STATE_MIN && mr_type_is_text(state->type) ? row[state->at + 1] : 0);
    }
    return size;
}

static uint8_t *put_float_sum(const uint64_t *words, uint8_t *out)
{
    const mr_sum *sum = (const mr_sum *)(const void *)words;
    uint64_t found[MR_SUM_TERMS];
    unsigned count = mr_sum_expand(sum, found);
    out = mr_varint_put(out, (uint64_t)count << 3 | sum->flags);
    const uint64_t *stored = count > MR_SUM_TERMS ? (const uint64_t *)(uintptr_t)sum->low : found;
    for (unsigned i = 0; i < (count > MR_SUM_TERMS ? MR_SUM_LIMBS : count); i++)
        out = mr_double_put(out, stored[i]);
    return out;
}

static uint8_t *put_state(const mr_state *state, const uint64_t *words, uint8_t *out)
{
    if (state->kind == MR_STATE_ROWS)
        return mr_varint_put(out, words[0]);
    if (mr_state_is_products(state))
        return mr_products_put((const mr_products *)(const void *)words, out);
    if (state->kind == MR_STATE_TOP)
        return mr_top_put(words, mr_type_is_text(state->type), out);
    if (mr_state_is_float_sum(state))
        return put_float_sum(words, out);
    if (state->kind == MR_STATE_SUM) {
        uint64_t sign = 0 - (words[1] >> 63);
        out = mr_varint_put(out, (words[0] << 1) ^ sign);
        return mr_varint_put(out, (words[1] << 1 | words[0] >> 63) ^ sign);
    }
    if (!words[0]) {
        *out = 0;
        return out + 1;
    }
    if (mr_state_is_placed(state))
        out = mr_varint_put(out, words[2] + 1);
    if (mr_type_is_text(state->type)) {
        out = mr_varint_put(out, words[1] + 1);
        if (words[1])
            memcpy(out, (const void *)(uintptr_t)words[0], (size_t)words[1]);
        return out + words[1];
    }
    *out++ = 1;
    if (state->type == MR_TYPE_FLOAT)
        return mr_double_put(out, words[1]);
    return mr_varint_put(out, mr_zigzag((int64_t)words[1]));
}

uint8_t *mr_states_encode(const mr_states *states, const uint64_t *row, uint8_t *out)
{
    for (uint32_t i = 0; i < states->count; i++) {
        const mr_state *state = &states->state[i];
        out = state->kind == MR_STATE_NULLS ? mr_varint_put(out, nulls_of(states, state, row))
                                            : put_state(state, row + state->at, out);
    }
    return out;
}

/* Merges a sum that is stored as its limbs, because its expansion would be too long. */
static __attribute__((noinline)) const uint8_t *merge_limbs(const uint8_t *at, const uint8_t *end, uint64_t head,
                                                            mr_sum *sum, mr_state_arena *arena)
{
    uint64_t limbs[MR_SUM_LIMBS];
    if (head >> 3 != MR_SUM_TERMS + 1 || (size_t)(end - at) < sizeof limbs)
        return 0;
    for (unsigned i = 0; i < MR_SUM_LIMBS; i++, at += 8)
        limbs[i] = mr_double_get(at);
    const mr_sum more = {(uint64_t)(uintptr_t)limbs, 0, MR_SUM_WIDE, (uint32_t)head & 7};
    while (sum && mr_sum_merge(sum, &more) != MR_OK)
        mr_sum_widen(sum, take_words(arena, MR_SUM_LIMBS));
    return at;
}

static const uint8_t *merge_float_sum(const uint8_t *at, const uint8_t *end, uint64_t *words, mr_state_arena *arena)
{
    uint64_t head;
    at = mr_varint_get(at, end, &head);
    if (at && head >> 3 > MR_SUM_TERMS)
        return merge_limbs(at, end, head, (mr_sum *)(void *)words, arena);
    if (!at || (size_t)(end - at) < 8 * (head >> 3))
        return 0;
    for (; words && head >> 3; head -= 8, at += 8)
        add_to_sum(words, mr_double_get(at), arena);
    if (words)
        ((mr_sum *)(void *)words)->flags |= (uint32_t)head & 7;
    return at + 8 * (head >> 3);
}

static const uint8_t *merge_int_sum(const uint8_t *at, const uint8_t *end, uint64_t *words)
{
    uint64_t low, high;
    at = mr_varint_get(at, end, &low);
    at = at ? mr_varint_get(at, end, &high) : 0;
    if (at && words) {
        uint64_t sign = 0 - (low & 1);
        add_128(words, (low >> 1 | high << 63) ^ sign, high >> 1 ^ sign);
    }
    return at;
}

static const uint8_t *merge_string(const mr_state *state, const uint8_t *at, const uint8_t *end, uint64_t *words)
{
    uint64_t size;
    at = mr_varint_get(at, end, &size);
    if (!at || !size)
        return at;
    if (size - 1 > (uint64_t)(end - at))
        return 0;
    mr_string text = {at, (size_t)size - 1};
    if (words && is_wanted_string(state, words, text)) {
        words[0] = (uint64_t)(uintptr_t)text.at;
        words[1] = text.size;
    }
    return at + text.size;
}

/* Reads one state and, if there are words for it, adds it to them. */
static const uint8_t *merge_state(const mr_state *state, const uint8_t *at, const uint8_t *end, uint64_t *words,
                                  mr_state_arena *arena)
{
    uint64_t number = 0;
    if (state->kind == MR_STATE_ROWS || state->kind == MR_STATE_NULLS) {
        at = mr_varint_get(at, end, &number);
        if (at && words)
            words[0] += number;
        return at;
    }
    if (mr_state_is_products(state))
        return mr_products_merge((mr_products *)(void *)words, at, end, words ? &arena->at : 0);
    if (state->kind == MR_STATE_TOP)
        return mr_top_merge(words, state->limit, mr_type_is_text(state->type), at, end);
    if (state->kind == MR_STATE_SUM)
        return state->type == MR_TYPE_FLOAT ? merge_float_sum(at, end, words, arena) : merge_int_sum(at, end, words);
    if (mr_state_is_placed(state)) {
        at = mr_varint_get(at, end, &number);
        if (!at || !number)
            return at;
        words = words && takes_place(state, words, number - 1) ? words : 0;
    }
    if (mr_type_is_text(state->type))
        return merge_string(state, at, end, words);
    if (at == end || !*at)
        return at == end ? 0 : at + 1;
    if (state->type == MR_TYPE_FLOAT) {
        if (end - at < 9)
            return 0;
        number = mr_double_get(at + 1);
        at += 9;
    } else {
        at = mr_varint_get(at + 1, end, &number);
        number = (uint64_t)mr_unzigzag(number);
    }
    if (at && words)
        add_number(state, words, number);
    return at;
}

const uint8_t *mr_states_merge(const mr_states *states, const uint8_t *at, const uint8_t *end, uint64_t *row,
                               mr_state_arena *arena)
{
    for (uint32_t i = 0; at && i < states->count; i++)
        at = merge_state(&states->state[i], at, end, row ? row + states->state[i].at : 0, arena);
    return at;
}

/* The groups of mr_states_load_all() that have states left. */
typedef struct {
    const uint8_t *at[MR_STATES_LOADED], *end[MR_STATES_LOADED];
    uint64_t *row[MR_STATES_LOADED];
    size_t count;
} unread_groups;

/* Reads one state of each group. Counts and small sums of ints, which nearly all groups have, take no call. */
static int merge_of_all(const mr_state *state, unread_groups *groups, mr_state_arena *arena)
{
    const uint64_t *unused = arena->at;
    const int is_count = state->kind <= MR_STATE_NULLS;
    const int is_int_sum = state->kind == MR_STATE_SUM && state->type != MR_TYPE_FLOAT;
    const size_t count = groups->count, first_word = state->at;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *at = groups->at[i], *end = groups->end[i];
        uint64_t *words = groups->row[i] + first_word;
        if (is_count && at < end && *at < 0x80) {
            words[0] += *at++;
        } else if (is_int_sum && end - at >= 2 && at[at[0] >> 7] < 0x80 && end - at > 1 + (at[0] >> 7) &&
                   !at[1 + (at[0] >> 7)]) { /* a lower half of one byte or two, and an upper one of 0 */
            int64_t number = mr_unzigzag((at[0] & 0x7Fu) | (uint64_t)at[1] << 7); /* behind one byte is the 0 */
            add_128(words, (uint64_t)number, (uint64_t)(number >> 63));
            at += 2 + (at[0] >> 7);
        } else if (!(at = merge_state(state, at, end, words, arena)) || arena->at != unused) {
            return 0; /* the arena has the limbs of only one group */
        }
        groups->at[i] = at;
    }
    return 1;
}

int mr_states_load_all(const mr_state_folder *folder, const uint8_t *const *at, const uint8_t *const *end, size_t count,
                       uint64_t *rows)
{
    const mr_states *states = folder->states;
    mr_state_arena arena = {folder->limbs, folder->limbs + states->limbs};
    unread_groups groups;
    memset(rows, 0, count * states->words * sizeof *rows);
    for (size_t i = 0; i < count; i++) {
        groups.at[i] = at[i];
        groups.end[i] = end[i];
        groups.row[i] = rows + i * states->words;
    }
    for (groups.count = count; groups.count;) {
        for (uint32_t s = 0; s < states->count; s++)
            if (!merge_of_all(&states->state[s], &groups, &arena))
                return 0;
        size_t left = 0;
        for (size_t i = 0; i < groups.count; i++) {
            groups.at[left] = groups.at[i];
            groups.end[left] = groups.end[i];
            groups.row[left] = groups.row[i];
            left += groups.at[i] != groups.end[i];
        }
        groups.count = left;
    }
    return 1;
}
