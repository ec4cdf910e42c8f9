#include "aggregates/mr_state.h"

#include <string.h>

#include "base/mr_key.h"
#include "expr/mr_nulls.h"
#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"
#include "aggregates/mr_top.h"

/* Returns the value of a null-count state in a packed or unpacked state row. */
static uint64_t null_count(const mr_states *states, const mr_state *state, const uint64_t *row)
{
    return states->packed ? row[state->at] >> state->shift & 0xFFFFFFFF : row[state->at];
}

/* ---- adding rows ----------------------------------------------------------------------- */

static uint64_t *allocate_words(mr_state_arena *arena, size_t words)
{
    uint64_t *memory = arena->at;
    arena->at += words;
    return memory;
}

/* Adds the double `bits` to the exact sum stored in `words`, widening the sum into the arena if necessary. */
static inline __attribute__((always_inline)) void add_to_sum(uint64_t *words, uint64_t bits, mr_state_arena *arena)
{
    /* Update in place: copying would need a wide load of two recent stores, which stalls store forwarding. */
    mr_sum *sum = (mr_sum *)(void *)words;
    if (__builtin_expect(mr_sum_add(sum, bits) != MR_OK, 0)) {
        mr_sum_widen(sum, allocate_words(arena, MR_SUM_LIMBS));
        mr_sum_add(sum, bits);
    }
}

static void add_128(uint64_t *sum, uint64_t low, uint64_t high)
{
    sum[0] += low;
    sum[1] += high + (sum[0] < low);
}

/* Maps an int, or the bits of a float, to an unsigned word that sorts as the value does. */
static uint64_t normalize_number(mr_type type, uint64_t number)
{
    return type == MR_TYPE_FLOAT ? mr_ordered_of_float(number) : number ^ MR_ORDERED_SIGN;
}

/* For a first or last ordered by another column: returns whether a row with `order_key` should replace the current
 * value, and if so stores the key. */
static int update_order_key(const mr_state *state, uint64_t *words, uint64_t order_key)
{
    if (words[0] && (state->kind == MR_STATE_FIRST ? order_key >= words[2] : order_key <= words[2]))
        return 0;
    words[2] = order_key;
    return 1;
}

/* Returns whether a new value replaces the current value of a min, max, first or last. `order` is negative if the new
 * value is smaller. For a state with an order key, the caller has already checked the key. */
static int should_replace(const mr_state *state, int order)
{
    mr_state_kind kind = state->kind;
    return kind == MR_STATE_LAST || (kind == MR_STATE_MIN && order < 0) || (kind == MR_STATE_MAX && order > 0) ||
           mr_state_has_order_key(state);
}

/* Updates a numeric min, max, first or last. words[0] is its has-value flag and words[1] its value. */
static void update_selected_number(const mr_state *state, uint64_t *words, uint64_t number)
{
    if (state->type == MR_TYPE_FLOAT && (state->kind == MR_STATE_MIN || state->kind == MR_STATE_MAX))
        /* Canonicalize zero and NaN, so that the result does not depend on row order. */
        number = mr_float_of_ordered(mr_ordered_of_float(number));
    if (words[0]) {
        uint64_t current = normalize_number(state->type, words[1]), candidate = normalize_number(state->type, number);
        if (!should_replace(state, (candidate > current) - (candidate < current)))
            return;
    }
    words[0] = 1;
    words[1] = number;
}

/* Returns whether `text` replaces the current string of a min, max, first or last. */
static int should_replace_string(const mr_state *state, const uint64_t *words, mr_string text)
{
    const uint8_t *current = (const uint8_t *)(uintptr_t)words[0];
    return !current || should_replace(state, mr_bytes_compare(text.at, text.size, current, (size_t)words[1]));
}

/* Stores a copy of `text`, with its address in words[0] and its size in words[1]. Reuses the previous string's memory
 * if it is large enough. */
static void store_string(uint64_t *words, mr_string text, mr_state_arena *arena)
{
    uint8_t *buffer = (uint8_t *)(uintptr_t)words[0];
    if (!buffer || mr_state_words(text.size) > mr_state_words((size_t)words[1]))
        buffer = (uint8_t *)allocate_words(arena, mr_state_words(text.size));
    if (text.size)
        memcpy(buffer, text.at, text.size);
    words[0] = (uint64_t)(uintptr_t)buffer;
    words[1] = text.size;
}

/* Adds one row's value to a top-k state. A string is copied if it is among the k largest. */
static void add_to_top(const mr_state *state, const mr_column *column, uint64_t *words, size_t row,
                       mr_state_arena *arena)
{
    if (!mr_type_is_text(state->type)) {
        mr_top_add_number(words, state->limit, normalize_number(state->type, column->numbers[row]));
        return;
    }
    uint64_t *slot = mr_top_reserve_string(words, state->limit, column->strings[row]);
    if (slot)
        store_string(slot, column->strings[row], arena);
}

/* Returns a row's int or float as sign, magnitude and exponent, for exact multiplication. */
static mr_factor factor_of(const mr_column *column, size_t row)
{
    uint64_t number = column->numbers[row];
    return column->type == MR_TYPE_FLOAT ? mr_factor_of_double(number) : mr_factor_of_int((int64_t)number);
}

/* Adds a * b to the exact sum of products stored in `words`, widening the sum into the arena if necessary. */
static void add_product(uint64_t *words, mr_factor a, mr_factor b, mr_state_arena *arena)
{
    mr_products *sum = (mr_products *)(void *)words;
    if (__builtin_expect(mr_products_add(sum, a, b) != MR_OK, 0)) {
        mr_products_widen(sum, allocate_words(arena, MR_PRODUCTS_LIMBS));
        mr_products_add(sum, a, b);
    }
}

/* Adds the product of two signed ints to the exact sum stored in `words`, widening the sum if necessary. */
static void add_int_product(uint64_t *words, uint64_t a, uint64_t b, mr_state_arena *arena)
{
    mr_products *sum = (mr_products *)(void *)words;
    if (__builtin_expect(mr_products_add_ints(sum, (int64_t)a, (int64_t)b) != MR_OK, 0)) {
        mr_products_widen(sum, allocate_words(arena, MR_PRODUCTS_LIMBS));
        mr_products_add_ints(sum, (int64_t)a, (int64_t)b);
    }
}

/* Adds one non-null row to the state stored in `words`. Handles every kind of state except counts. */
static void add_value(const mr_state *state, const mr_column *columns, uint64_t *words, size_t row,
                      mr_state_arena *arena)
{
    const mr_column *column = &columns[state->column];
    if (mr_state_has_order_key(state) && !update_order_key(state, words, columns[state->other].numbers[row]))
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
        update_selected_number(state, words, column->numbers[row]);
    } else if (should_replace_string(state, words, column->strings[row])) {
        store_string(words, column->strings[row], arena);
    }
}

void mr_state_add(const mr_state *state, const mr_column *columns, uint64_t *const *groups, size_t from, size_t to,
                  mr_state_arena *arena)
{
    const mr_column *column = &columns[state->column], *other = &columns[state->other];
    uint32_t offset = state->at, nulls = column->nulls + other->nulls;
    if (state->kind == MR_STATE_ROWS) {
        for (size_t i = from; i < to; i++)
            groups[i][offset]++;
    } else if (state->kind == MR_STATE_NULLS) {
        for (size_t i = from; nulls && i < to; i++)
            groups[i][offset] += (uint64_t)(mr_is_null(column, i) | mr_is_null(other, i)) << state->shift;
    } else if (nulls) {
        for (size_t i = from; i < to; i++)
            if (!mr_is_null(column, i) && !mr_is_null(other, i))
                add_value(state, columns, groups[i] + offset, i, arena);
    } else if (state->kind == MR_STATE_SUM && state->type != MR_TYPE_FLOAT) { /* specialized loops for common states */
        for (size_t i = from; i < to; i++) {
            uint64_t number = column->numbers[i];
            add_128(groups[i] + offset, number, number & MR_ORDERED_SIGN ? ~(uint64_t)0 : 0);
        }
    } else if (state->kind == MR_STATE_SUM) {
        for (size_t i = from; i < to; i++)
            add_to_sum(groups[i] + offset, column->numbers[i], arena);
    } else if (mr_state_is_products(state) && column->type != MR_TYPE_FLOAT && other->type != MR_TYPE_FLOAT) {
        /* A sum of squares may also have a second column, but does not multiply by it. */
        const mr_column *factor = state->kind == MR_STATE_PRODUCTS ? other : column;
        for (size_t i = from; i < to; i++)
            add_int_product(groups[i] + offset, column->numbers[i], factor->numbers[i], arena);
    } else if ((state->kind == MR_STATE_MIN || state->kind == MR_STATE_MAX) && !mr_type_is_text(state->type) &&
               state->type != MR_TYPE_FLOAT) {
        int is_min = state->kind == MR_STATE_MIN;
        for (size_t i = from; i < to; i++) {
            uint64_t *words = groups[i] + offset;
            int64_t value = (int64_t)column->numbers[i], current = (int64_t)words[1];
            if (!words[0] || (is_min ? value < current : value > current))
                words[1] = (uint64_t)value;
            words[0] = 1;
        }
    } else {
        for (size_t i = from; i < to; i++)
            add_value(state, columns, groups[i] + offset, i, arena);
    }
}

int mr_state_add_to_one_group(const mr_state *state, const mr_column *columns, uint64_t *group, size_t from, size_t to)
{
    if (state->kind != MR_STATE_SUM || state->type == MR_TYPE_FLOAT || state->other != state->column)
        return 0;
    /* Nulls are stored as 0 and need no check. Flipping the sign bit makes an int unsigned by adding 2^63, which is
     * subtracted at the end. The 32-bit halves are summed separately, so one batch cannot overflow them. */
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

/* ---- encoding and decoding ------------------------------------------------------------- */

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

/* Encodes an exact float sum as a list of doubles, or as its raw limbs if the list would be too long. Returns the end
 * of the output. */
static uint8_t *put_float_sum(const uint64_t *words, uint8_t *out)
{
    const mr_sum *sum = (const mr_sum *)(const void *)words;
    uint64_t terms[MR_SUM_TERMS];
    unsigned count = mr_sum_expand(sum, terms);
    out = mr_varint_put(out, (uint64_t)count << 3 | sum->flags);
    const uint64_t *payload = count > MR_SUM_TERMS ? (const uint64_t *)(uintptr_t)sum->low : terms;
    for (unsigned i = 0; i < (count > MR_SUM_TERMS ? MR_SUM_LIMBS : count); i++)
        out = mr_double_put(out, payload[i]);
    return out;
}

/* Encodes one state other than a null count, in the format described in mr_state.h. Returns the end of the output. */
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
        /* 128-bit zigzag encoding. */
        uint64_t sign = 0 - (words[1] >> 63);
        out = mr_varint_put(out, (words[0] << 1) ^ sign);
        return mr_varint_put(out, (words[1] << 1 | words[0] >> 63) ^ sign);
    }
    /* The remaining kinds are min, max, first and last. A single 0 byte means no value. */
    if (!words[0]) {
        *out = 0;
        return out + 1;
    }
    if (mr_state_has_order_key(state))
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
        out = state->kind == MR_STATE_NULLS ? mr_varint_put(out, null_count(states, state, row))
                                            : put_state(state, row + state->at, out);
    }
    return out;
}

/* Adds a float sum that is encoded as raw limbs to `sum`, or skips it if `sum` is NULL. Returns a pointer past it, or
 * NULL if it is corrupt. */
static __attribute__((noinline)) const uint8_t *merge_limbs(const uint8_t *cursor, const uint8_t *end, uint64_t header,
                                                            mr_sum *sum, mr_state_arena *arena)
{
    uint64_t limbs[MR_SUM_LIMBS];
    if (header >> 3 != MR_SUM_TERMS + 1 || (size_t)(end - cursor) < sizeof limbs)
        return 0;
    for (unsigned i = 0; i < MR_SUM_LIMBS; i++, cursor += 8)
        limbs[i] = mr_double_get(cursor);
    const mr_sum addend = {(uint64_t)(uintptr_t)limbs, 0, MR_SUM_WIDE, (uint32_t)header & 7};
    while (sum && mr_sum_merge(sum, &addend) != MR_OK)
        mr_sum_widen(sum, allocate_words(arena, MR_SUM_LIMBS));
    return cursor;
}

/* Adds an encoded float sum to `words`, or skips it if `words` is NULL. Returns a pointer past it, or NULL if it is
 * corrupt. */
static const uint8_t *merge_float_sum(const uint8_t *cursor, const uint8_t *end, uint64_t *words, mr_state_arena *arena)
{
    /* The header is (number of doubles << 3 | flags). */
    uint64_t header;
    cursor = mr_varint_get(cursor, end, &header);
    if (cursor && header >> 3 > MR_SUM_TERMS)
        return merge_limbs(cursor, end, header, (mr_sum *)(void *)words, arena);
    if (!cursor || (size_t)(end - cursor) < 8 * (header >> 3))
        return 0;
    for (; words && header >> 3; header -= 8, cursor += 8)
        add_to_sum(words, mr_double_get(cursor), arena);
    if (words)
        ((mr_sum *)(void *)words)->flags |= (uint32_t)header & 7;
    return cursor + 8 * (header >> 3);
}

/* Adds a zigzag-encoded 128-bit sum to `words`, or skips it if `words` is NULL. Returns a pointer past it, or NULL if
 * it is corrupt. */
static const uint8_t *merge_int_sum(const uint8_t *cursor, const uint8_t *end, uint64_t *words)
{
    uint64_t low, high;
    cursor = mr_varint_get(cursor, end, &low);
    cursor = cursor ? mr_varint_get(cursor, end, &high) : 0;
    if (cursor && words) {
        uint64_t sign = 0 - (low & 1);
        add_128(words, (low >> 1 | high << 63) ^ sign, high >> 1 ^ sign);
    }
    return cursor;
}

/* Merges an encoded string min, max, first or last into `words` without copying the string, or skips it if `words` is
 * NULL. Returns a pointer past it, or NULL if it is corrupt. */
static const uint8_t *merge_string(const mr_state *state, const uint8_t *cursor, const uint8_t *end, uint64_t *words)
{
    uint64_t size_plus_one;
    cursor = mr_varint_get(cursor, end, &size_plus_one);
    if (!cursor || !size_plus_one)
        return cursor;
    if (size_plus_one - 1 > (uint64_t)(end - cursor))
        return 0;
    mr_string text = {cursor, (size_t)size_plus_one - 1};
    if (words && should_replace_string(state, words, text)) {
        words[0] = (uint64_t)(uintptr_t)text.at;
        words[1] = text.size;
    }
    return cursor + text.size;
}

/* Merges one encoded state into `words`, or skips it if `words` is NULL. Returns a pointer past it, or NULL if it is
 * corrupt. */
static const uint8_t *merge_state(const mr_state *state, const uint8_t *cursor, const uint8_t *end, uint64_t *words,
                                  mr_state_arena *arena)
{
    uint64_t number = 0;
    if (state->kind == MR_STATE_ROWS || state->kind == MR_STATE_NULLS) {
        cursor = mr_varint_get(cursor, end, &number);
        if (cursor && words)
            words[0] += number;
        return cursor;
    }
    if (mr_state_is_products(state))
        return mr_products_merge((mr_products *)(void *)words, cursor, end, words ? &arena->at : 0);
    if (state->kind == MR_STATE_TOP)
        return mr_top_merge(words, state->limit, mr_type_is_text(state->type), cursor, end);
    if (state->kind == MR_STATE_SUM)
        return state->type == MR_TYPE_FLOAT ? merge_float_sum(cursor, end, words, arena)
                                            : merge_int_sum(cursor, end, words);
    /* The remaining kinds are min, max, first and last. If the order key does not win, the value is only skipped. */
    if (mr_state_has_order_key(state)) {
        cursor = mr_varint_get(cursor, end, &number);
        if (!cursor || !number)
            return cursor;
        words = words && update_order_key(state, words, number - 1) ? words : 0;
    }
    if (mr_type_is_text(state->type))
        return merge_string(state, cursor, end, words);
    if (cursor == end || !*cursor)
        return cursor == end ? 0 : cursor + 1;
    if (state->type == MR_TYPE_FLOAT) {
        if (end - cursor < 9)
            return 0;
        number = mr_double_get(cursor + 1);
        cursor += 9;
    } else {
        cursor = mr_varint_get(cursor + 1, end, &number);
        number = (uint64_t)mr_unzigzag(number);
    }
    if (cursor && words)
        update_selected_number(state, words, number);
    return cursor;
}

const uint8_t *mr_states_merge(const mr_states *states, const uint8_t *cursor, const uint8_t *end, uint64_t *row,
                               mr_state_arena *arena)
{
    for (uint32_t i = 0; cursor && i < states->count; i++)
        cursor = merge_state(&states->state[i], cursor, end, row ? row + states->state[i].at : 0, arena);
    return cursor;
}

/* The groups for which mr_states_load_all() still has input to decode. */
typedef struct {
    const uint8_t *at[MR_STATES_LOAD_BATCH], *end[MR_STATES_LOAD_BATCH];
    uint64_t *row[MR_STATES_LOAD_BATCH];
    size_t count;
} unread_groups;

/* Decodes one state from each group's input and merges it into the group's row. Small counts and small integer sums,
 * the common cases, are decoded inline. Returns 0 if the input is corrupt or a sum becomes wide. */
static int merge_state_of_each_group(const mr_state *state, unread_groups *groups, mr_state_arena *arena)
{
    const uint64_t *arena_start = arena->at;
    const int is_count = state->kind <= MR_STATE_NULLS;
    const int is_int_sum = state->kind == MR_STATE_SUM && state->type != MR_TYPE_FLOAT;
    const size_t count = groups->count, first_word = state->at;
    for (size_t i = 0; i < count; i++) {
        const uint8_t *cursor = groups->at[i], *end = groups->end[i];
        uint64_t *words = groups->row[i] + first_word;
        if (is_count && cursor < end && *cursor < 0x80) {
            words[0] += *cursor++;
        } else if (is_int_sum && end - cursor >= 2 && cursor[cursor[0] >> 7] < 0x80 &&
                   end - cursor > 1 + (cursor[0] >> 7) &&
                   !cursor[1 + (cursor[0] >> 7)]) { /* the low half has one or two bytes, and the high half is 0 */
            /* If the low half has only one byte, cursor[1] is the high half and adds 0. */
            int64_t number = mr_unzigzag((cursor[0] & 0x7Fu) | (uint64_t)cursor[1] << 7);
            add_128(words, (uint64_t)number, (uint64_t)(number >> 63));
            cursor += 2 + (cursor[0] >> 7);
        } else if (!(cursor = merge_state(state, cursor, end, words, arena)) || arena->at != arena_start) {
            return 0; /* the arena has space for the wide sums of only one group */
        }
        groups->at[i] = cursor;
    }
    return 1;
}

int mr_states_load_all(const mr_state_folder *folder, const uint8_t *const *start, const uint8_t *const *end,
                       size_t count, uint64_t *rows)
{
    const mr_states *states = folder->states;
    mr_state_arena arena = {folder->limbs, folder->limbs + states->limbs};
    unread_groups groups;
    memset(rows, 0, count * states->words * sizeof *rows);
    for (size_t i = 0; i < count; i++) {
        groups.at[i] = start[i];
        groups.end[i] = end[i];
        groups.row[i] = rows + i * states->words;
    }
    /* Each round merges one encoded state row per group, then drops the groups whose input is exhausted. */
    for (groups.count = count; groups.count;) {
        for (uint32_t s = 0; s < states->count; s++)
            if (!merge_state_of_each_group(&states->state[s], &groups, &arena))
                return 0;
        size_t remaining = 0;
        for (size_t i = 0; i < groups.count; i++) {
            groups.at[remaining] = groups.at[i];
            groups.end[remaining] = groups.end[i];
            groups.row[remaining] = groups.row[i];
            remaining += groups.at[i] != groups.end[i];
        }
        groups.count = remaining;
    }
    return 1;
}
