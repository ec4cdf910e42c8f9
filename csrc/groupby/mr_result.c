#include "groupby/mr_result.h"

#include <string.h>

#include "groupby/mr_grouping.h"
#include "aggregates/mr_moments.h"
#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"
#include "values/mr_value.h"

#define LOADED_WORDS 2048 /* words of aggregate states decoded at a time; fits in the L1 cache */

mr_type mr_result_type(const mr_result *result, const mr_type *key, const mr_states *states)
{
    switch (result->kind) {
    case MR_RESULT_KEY:
        return key[result->index];
    case MR_RESULT_STATE:
        return states->state[result->index].type;
    case MR_RESULT_AT:
        return result->type;
    case MR_RESULT_MEAN:
    case MR_RESULT_VARIANCE:
    case MR_RESULT_DEVIATION:
    case MR_RESULT_CORRELATION:
    case MR_RESULT_BETWEEN:
        return MR_TYPE_FLOAT;
    case MR_RESULT_TOP:
    case MR_RESULT_LARGEST:
    case MR_RESULT_ALL:
        return MR_TYPE_JSON;
    default:
        return MR_TYPE_INT;
    }
}

static void put_null(mr_column *column, size_t row)
{
    column->null[row] = 1;
    column->nulls++;
    if (mr_type_is_text(column->type))
        column->strings[row] = (mr_string){0, 0};
    else
        column->numbers[row] = 0;
}

/* Copies a key string to *scratch without the FF that escapes each 00. Returns the copy and advances *scratch. */
static mr_string unescaped(mr_string text, uint8_t **scratch)
{
    mr_string result = {*scratch, 0};
    for (size_t i = 0; i < text.size; i++) {
        (*scratch)[result.size++] = text.at[i];
        i += !text.at[i];
    }
    *scratch += result.size;
    return result;
}

/* The normalized keys of consecutive rows, which are decoded column by column. */
typedef struct {
    const uint8_t **at, **end; /* the unread bytes of each key */
    const uint8_t *limit;      /* end of the memory that is safe to load */
    size_t row, count;
} key_rows;

/* Fast path: decodes a normalized int from 16 readable bytes. Returns its end, or NULL if the value is not an int. */
static inline const uint8_t *get_int(const uint8_t *key, uint64_t *number)
{
    const int signed_size = *key - MR_ORDERED_INT;
    /* Branch-free, because the signs of hashes are unpredictable. */
    const uint64_t sign = (uint64_t)(int64_t)(signed_size >> 8);
    const unsigned size = (unsigned)(((uint64_t)signed_size ^ sign) - sign);
    if (size > 8)
        return 0;
    const uint64_t magnitude = (mr_load64_be(key + 1) ^ sign) >> (32 - 4 * size) >> (32 - 4 * size);
    *number = (magnitude ^ sign) - sign;
    return key + 1 + size;
}

/* Fast path: decodes a normalized string that ends within 16 readable bytes and has no escapes. Returns its end, or
 * NULL for any other value. */
static inline const uint8_t *get_string(const uint8_t *key, mr_type type, mr_string *text)
{
    const uint64_t ones = 0x0101010101010101u, low = mr_double_get(key), high = mr_double_get(key + 8);
    const uint64_t first = (low - ones) & ~low & ones << 7, second = (high - ones) & ~high & ones << 7;
    const size_t terminator =
        first ? (size_t)__builtin_ctzll(first) / 8 : 8 + (size_t)__builtin_ctzll(second | 1ull << 63) / 8;
    if (*key != mr_ordered_string_tag(type) || terminator == 15 || key[terminator + 1] == 0xFF)
        return 0;
    *text = (mr_string){key + 1, terminator - 1};
    return key + terminator + 1;
}

/* Decodes key column `k` into `column`, or only validates it if `column` is NULL. With `advances`, moves each key past
 * that column. Returns 0 if a key is corrupt. */
static int read_key_column(const mr_result_table *table, uint32_t k, mr_column *column, const key_rows keys,
                           int advances, uint8_t **scratch)
{
    const mr_type type = table->key[k];
    const int is_unterminated = k + 1 == table->key_count && !table->apart, is_text = mr_type_is_text(type);
    uint64_t *numbers = column && !is_text ? column->numbers + keys.row : 0;
    mr_string *strings = column && is_text ? column->strings + keys.row : 0;
    const int has_ints = numbers && type != MR_TYPE_FLOAT, has_terminators = strings && !is_unterminated;
    for (size_t i = 0; i < keys.count; i++) {
        const uint8_t *cursor = keys.at[i], *next = 0;
        /* Try the fast path for the type, then fall back to the general decoder. */
        if (keys.limit - cursor >= 16)
            next = has_ints          ? get_int(cursor, &numbers[i])
                   : has_terminators ? get_string(cursor, type, &strings[i])
                                     : 0;
        if (!next || next > keys.end[i]) {
            uint64_t number;
            mr_string text;
            size_t escapes;
            int null;
            if (!(next = mr_ordered_get(cursor, keys.end[i], type, is_unterminated, &null, &number, &text, &escapes)))
                return 0;
            if (column && null)
                put_null(column, keys.row + i);
            else if (strings)
                strings[i] = escapes ? unescaped(text, scratch) : text;
            else if (numbers)
                numbers[i] = number;
        }
        keys.at[i] = advances ? next : cursor;
    }
    return 1;
}

/* Decodes the key columns from index `first` onwards into the output columns that use them. Returns 0 if a key is
 * corrupt. */
static int read_keys(mr_result_table *table, uint32_t first, const key_rows keys, uint8_t **scratch)
{
    for (uint32_t k = first; k < table->key_count; k++) {
        mr_column *column = 0;
        for (uint32_t r = 0; r < table->results; r++) {
            if (table->result[r].kind != MR_RESULT_KEY || table->result[r].index != k)
                continue;
            uint8_t *shared_scratch = *scratch; /* results of the same key column share their unescaped strings */
            if (column && !read_key_column(table, k, column, keys, 0, &shared_scratch))
                return 0;
            column = &table->column[r];
        }
        if (!read_key_column(table, k, column, keys, 1, scratch))
            return 0;
    }
    return !memcmp(keys.at, keys.end, keys.count * sizeof *keys.at);
}

/* Decodes one normalized key, which starts at key column `first`, into `row`. Returns 0 if it is corrupt. */
static int read_key(mr_result_table *table, uint32_t first, const uint8_t *key, const uint8_t *end, size_t row,
                    uint8_t **scratch)
{
    return read_keys(table, first, (key_rows){&key, &end, end, row, 1}, scratch);
}

/* Returns the bits of the double sum / (count * unit). `unit` is 10^scale for a decimal type, and otherwise 1. */
static uint64_t divide_sum(const mr_sum *sum, uint64_t count, uint64_t unit)
{
    uint64_t bits;
    if (sum->flags & MR_SUM_HAS_NAN ||
        (sum->flags & MR_SUM_HAS_PLUS_INFINITY && sum->flags & MR_SUM_HAS_MINUS_INFINITY))
        return MR_SUM_NAN;
    if (sum->flags)
        return MR_SUM_INFINITY | (sum->flags & MR_SUM_HAS_MINUS_INFINITY ? MR_SUM_SIGN : 0);
    mr_sum_divide_units(sum, count, unit, &bits); /* infinity if it is too large */
    return bits;
}

/* Returns the sum that a state holds. */
static mr_sum sum_of(const mr_state *state, const uint64_t *group)
{
    const uint64_t *words = group + state->at;
    mr_sum sum = {words[0], words[1], 1074, 0}; /* for an int: the lowest bit has the weight 2^0 */
    if (state->type == MR_TYPE_FLOAT)
        memcpy(&sum, words, sizeof sum);
    return sum;
}

/* Computes a variance, standard deviation or correlation into *number. Returns 0 if the result is null. */
static int put_moment(const mr_states *states, const mr_result *result, const uint64_t *group, uint64_t values,
                      uint64_t *number)
{
    const mr_products *products[4];
    int is_pair = result->kind == MR_RESULT_CORRELATION;
    mr_sum x = sum_of(&states->state[result->index], group);
    mr_sum y = is_pair ? sum_of(&states->state[result->more[0]], group) : x;
    for (unsigned i = 0; i < 4; i++)
        products[i] = (const mr_products *)(const void *)(group + states->state[result->more[i]].at);
    *number = MR_SUM_NAN;
    if (values < 2 || x.flags || y.flags)
        return values >= 2;
    if (is_pair)
        return mr_moments_correlation(values, &x, &y, products[1], products[2], products[3], number);
    uint64_t unit = mr_decimal_unit(states->state[result->index].type);
    mr_moments_variance(values, &x, products[0], unit, result->kind == MR_RESULT_DEVIATION, number);
    return 1;
}

/* Finalizes a sum or mean into *number. Returns MR_OVERFLOW if a 128-bit sum of ints does not fit int64. */
static mr_status put_sum(mr_result_table *table, uint32_t r, const mr_state *state, const uint64_t *group,
                         uint64_t values, uint64_t *number)
{
    mr_result_kind kind = table->result[r].kind;
    const uint64_t *words = group + state->at;
    mr_sum sum = sum_of(state, group);
    if (kind == MR_RESULT_MEAN || state->type == MR_TYPE_FLOAT) {
        *number = divide_sum(&sum, kind == MR_RESULT_MEAN ? values : 1, mr_decimal_unit(state->type));
        return MR_OK;
    }
    *number = words[0];
    if (words[1] == 0 - (words[0] >> 63))
        return MR_OK;
    table->overflowed = r;
    return MR_OVERFLOW;
}

/* Returns the number of values in a group that are not null. */
static uint64_t non_null_count(const mr_states *states, uint32_t nulls, const uint64_t *group)
{
    uint64_t word = group[states->state[nulls].at];
    return group[0] - (states->packed ? word >> states->state[nulls].shift & 0xFFFFFFFF : word);
}

mr_status mr_result_put(mr_result_table *table, uint32_t r, const mr_states *states, const uint64_t *group, size_t row)
{
    const mr_result *result = &table->result[r];
    mr_column *column = &table->column[r];
    if (result->kind == MR_RESULT_ROWS) {
        column->numbers[row] = group[0];
        return MR_OK;
    }
    uint64_t values = non_null_count(states, result->nulls, group);
    if (result->kind == MR_RESULT_VALUES) {
        column->numbers[row] = values;
        return MR_OK;
    }
    if (result->kind >= MR_RESULT_TOP) {
        if (!values && (result->kind == MR_RESULT_AT || result->kind == MR_RESULT_BETWEEN))
            put_null(column, row);
        return MR_OK;
    }
    if (result->kind >= MR_RESULT_VARIANCE) {
        if (!put_moment(states, result, group, values, &column->numbers[row]))
            put_null(column, row);
        return MR_OK;
    }
    const mr_state *state = &states->state[result->index];
    const uint64_t *words = group + state->at;
    if (!values)
        put_null(column, row);
    else if (state->kind == MR_STATE_SUM)
        return put_sum(table, r, state, group, values, &column->numbers[row]);
    else if (mr_type_is_text(column->type))
        column->strings[row] = (mr_string){(const uint8_t *)(uintptr_t)words[0], (size_t)words[1]};
    else
        column->numbers[row] = words[1];
    return MR_OK;
}

/* Decodes one group's aggregate states, and stores all its non-key results in `row`. */
static inline mr_status read_states(mr_result_table *table, const uint8_t *value, size_t value_size, size_t row)
{
    if (!mr_states_load(table->folder, value, value_size))
        return MR_CORRUPT;
    for (uint32_t r = 0; r < table->results; r++)
        if (table->result[r].kind != MR_RESULT_KEY &&
            mr_result_put(table, r, table->folder->states, table->folder->row, row) != MR_OK)
            return MR_OVERFLOW;
    return MR_OK;
}

mr_status mr_result_read_group(mr_result_table *table, const uint8_t *key, size_t key_size, const uint8_t *value,
                               size_t value_size, size_t row, uint8_t **scratch)
{
    return read_key(table, 0, key, key + key_size, row, scratch) ? read_states(table, value, value_size, row)
                                                                 : MR_CORRUPT;
}

void mr_result_begin(mr_result_table *table)
{
    for (uint32_t r = 0; r < table->results; r++) {
        table->column[r].nulls = 0;
        memset(table->column[r].null, 0, MR_BATCH);
    }
}

/* Finalizes aggregate `r` for rows [first, first + count) from consecutive state rows, with fast paths for counts and
 * for sums and means of ints. */
static mr_status put_result_batch(mr_result_table *table, uint32_t r, const uint64_t *groups, size_t first,
                                  size_t count)
{
    const mr_states *states = table->folder->states;
    const mr_result *result = &table->result[r];
    const size_t words = states->words;
    uint64_t *numbers = table->column[r].numbers;
    if (result->kind == MR_RESULT_ROWS) {
        for (size_t i = 0; i < count; i++)
            numbers[first + i] = groups[i * words];
        return MR_OK;
    }
    const int is_mean = result->kind == MR_RESULT_MEAN;
    const mr_state *state = is_mean || result->kind == MR_RESULT_STATE ? &states->state[result->index] : 0;
    const int has_ints = state && state->kind == MR_STATE_SUM && state->type == MR_TYPE_INT;
    const size_t sum_at = has_ints ? state->at : 0, nulls_at = states->state[result->nulls].at;
    /* A double holds every int up to this, so one division rounds correctly. */
    const uint64_t exact = (uint64_t)1 << 53;
    for (size_t i = 0; i < count; i++) {
        const uint64_t *group = groups + i * words, values = group[0] - group[nulls_at], sum = group[sum_at];
        if (has_ints && values - 1 < exact && sum + exact < 2 * exact && group[sum_at + 1] == 0 - (sum >> 63)) {
            numbers[first + i] = sum;
            if (is_mean)
                memcpy(&numbers[first + i], &(double){(double)(int64_t)sum / (double)(int64_t)values}, sizeof(double));
        } else if (mr_result_put(table, r, states, group, first + i) != MR_OK) {
            return MR_OVERFLOW;
        }
    }
    return MR_OK;
}

/* Decodes the states of rows [first, first + count) and finalizes them one result at a time. Returns 0 if the caller
 * must fall back to decoding row by row. */
static int read_states_batch(mr_result_table *table, const uint8_t **values, const uint8_t **ends, size_t first,
                             size_t count)
{
    uint64_t groups[LOADED_WORDS];
    if (count * table->folder->states->words > LOADED_WORDS ||
        !mr_states_load_all(table->folder, values, ends, count, groups))
        return 0;
    for (uint32_t r = 0; r < table->results; r++)
        if (table->result[r].kind != MR_RESULT_KEY && put_result_batch(table, r, groups, first, count) != MR_OK)
            return 0; /* fall back, so that the first overflowing row is reported regardless of batch boundaries */
    return 1;
}

mr_status mr_result_read(mr_result_table *table, const uint8_t *block, size_t size, size_t *offset, size_t *rows)
{
    const uint8_t *next = block + *offset, *end = block + size, *keys[MR_BATCH], *key_ends[MR_BATCH];
    const uint8_t *values[MR_STATES_LOAD_BATCH], *value_ends[MR_STATES_LOAD_BATCH];
    size_t step = LOADED_WORDS / table->folder->states->words;
    if (step > MR_STATES_LOAD_BATCH)
        step = MR_STATES_LOAD_BATCH;
    else if (!step)
        step = 1;
    size_t row = 0, key_size, value_size;
    uint8_t *scratch = table->spare;
    mr_result_begin(table);
    /* Decode the states `step` rows at a time, and then all keys together. */
    for (*rows = 0; row < MR_BATCH && next < end;) {
        const size_t first = row;
        for (; row < first + step && row < MR_BATCH && next < end; row++) {
            if (!(next = mr_record_decode_bytes(next, end, &keys[row], &key_size, &values[row - first], &value_size)))
                return MR_CORRUPT;
            key_ends[row] = keys[row] + key_size;
            value_ends[row - first] = next;
        }
        if (read_states_batch(table, values, value_ends, first, row - first))
            continue;
        for (size_t i = 0; i < row - first; i++) {
            mr_status status = read_states(table, values[i], (size_t)(value_ends[i] - values[i]), first + i);
            if (status != MR_OK)
                return status;
        }
    }
    if (!read_keys(table, 0, (key_rows){keys, key_ends, end, 0, row}, &scratch))
        return MR_CORRUPT;
    *rows = row;
    *offset = (size_t)(next - block);
    return MR_OK;
}

mr_status mr_result_groups(mr_result_table *table, const mr_grouping_table *groups, uint64_t first, size_t count)
{
    mr_result_begin(table);
    for (uint32_t r = 0; r < table->results; r++)
        if (table->result[r].kind == MR_RESULT_KEY)
            mr_grouping_column(groups, table->result[r].index, first, count, &table->column[r]);
    for (size_t row = 0; row < count; row++) {
        const uint64_t *states = mr_grouping_states(groups, first + row);
        for (uint32_t r = 0; r < table->results; r++)
            if (table->result[r].kind != MR_RESULT_KEY && mr_result_put(table, r, groups->states, states, row) != MR_OK)
                return MR_OVERFLOW;
    }
    return MR_OK;
}

#define AHEAD 8 /* prefetch distance, in entries */

mr_status mr_result_entries(mr_result_table *table, const mr_states *states, const int64_t bounds[2],
                            const mr_entry *entries, size_t count, size_t *next, size_t scratch_size, size_t *rows)
{
    uint8_t *scratch = table->spare, *end = scratch + scratch_size;
    mr_result_begin(table);
    for (*rows = 0; *rows < MR_BATCH && *next < count; ++*rows, ++*next) {
        const mr_entry *entry = &entries[*next];
        const uint64_t *group = (const uint64_t *)(uintptr_t)entry->value;
        uint8_t *short_key = scratch; /* not on the stack, because output strings point into it */
        if (*next + AHEAD < count)
            __builtin_prefetch((const void *)(uintptr_t)entries[*next + AHEAD].value);
        if ((size_t)(end - scratch) < sizeof(uint64_t))
            break;
        size_t size;
        const uint8_t *key = mr_entry_key(entry, short_key, &size);
        scratch += key == short_key ? sizeof(uint64_t) : 0;
        if ((size_t)(end - scratch) < size)
            break;
        if (!read_key(table, 2, key, key + size, *rows, &scratch))
            return MR_CORRUPT;
        for (uint32_t r = 0; r < table->results; r++) {
            const mr_result *result = &table->result[r];
            if (result->kind == MR_RESULT_KEY && result->index < 2)
                table->column[r].numbers[*rows] = (uint64_t)bounds[result->index];
            else if (result->kind != MR_RESULT_KEY && mr_result_put(table, r, states, group, *rows) != MR_OK)
                return MR_OVERFLOW;
        }
    }
    return MR_OK;
}
