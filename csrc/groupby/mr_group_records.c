#include "groupby/mr_group_records.h"

#include "aggregates/mr_hyperloglog.h"
#include "expr/mr_nulls.h"
#include "aggregates/mr_top.h"

#define SLACK 32       /* bytes after a record that may be written or read */
#define STATE_BYTES 48 /* maximum size of one row's encoded state, excluding a string */
#define AHEAD 8        /* prefetch distance for strings, in rows; a dictionary may be large */
#define COUNT_BYTES 11 /* maximum size of the value of a series record */

/* Empties the batch and returns the start of its buffer. */
static uint8_t *begin_batch(mr_group_records *records)
{
    records->count = records->next = records->want = 0;
    return records->text;
}

/* Returns whether another record of up to `size` bytes fits at `out`. If even the first record does not fit, sets
 * records->want to the capacity needed. */
static inline int record_fits(mr_group_records *records, const uint8_t *out, size_t size)
{
    if (size + SLACK <= (size_t)(records->text + records->room - out))
        return records->count < MR_GROUP_RECORDS;
    records->want = records->count ? 0 : size + SLACK;
    return 0;
}

/* Registers the record whose key is [key, value) and whose value is [value, end). Returns `end`. */
static inline uint8_t *add_record(mr_group_records *records, const uint8_t *key, size_t group_size,
                                  const uint8_t *value, uint8_t *end)
{
    const size_t index = records->count++;
    records->key[index] = key;
    records->group_size[index] = group_size;
    records->key_size[index] = (size_t)(value - key);
    records->value_size[index] = (size_t)(end - value);
    return end;
}

/* Writes the payload of a record that counts one value of a group: a 0 byte, then the count. Returns the end of the
 * output. */
static uint8_t *put_count(uint8_t *out, uint64_t times)
{
    *out = 0;
    return mr_varint_put(out + 1, times);
}

/* ---- tables ---------------------------------------------------------------------------- */

void mr_group_records_of_table(mr_group_records *records, const mr_grouping_table *table, size_t *next)
{
    const int can_encode_cells = table->has_partials && mr_partials_can_encode(&table->partials);
    for (uint8_t *out = begin_batch(records); *next < table->used; ++*next) {
        /* A group whose full states were never touched is encoded directly from its partial aggregates. */
        const int has_only_partials = can_encode_cells && *next >= table->zeroed;
        const uint64_t *states =
            has_only_partials ? table->cells + (*next + 1) * table->partials.words : mr_grouping_states(table, *next);
        size_t max_value_size;
        if (has_only_partials)
            max_value_size = table->states->count * MR_PARTIALS_STATE_BYTES;
        else if (table->series)
            max_value_size = COUNT_BYTES;
        else
            max_value_size = mr_states_size(table->states, states);
        if (!record_fits(records, out, mr_grouping_key_size_max(table, *next) + max_value_size))
            return;
        uint8_t *value = mr_grouping_put_key(table, *next, 0, table->key_count, out);
        uint8_t *end;
        if (has_only_partials)
            end = mr_partials_encode(&table->partials, states, value);
        else if (table->series)
            end = put_count(value, states[0]);
        else
            end = mr_states_encode(table->states, states, value);
        out = add_record(records, out, table->series ? (size_t)states[1] : (size_t)(value - out), value, end);
    }
}

void mr_group_records_of_values(mr_group_records *records, const mr_grouping_table *table, uint32_t series,
                                size_t *next)
{
    const uint32_t series_column = table->by_count - 1;
    for (uint8_t *out = begin_batch(records); *next < table->used; ++*next) {
        if (!record_fits(records, out, mr_grouping_key_size_max(table, *next) + MR_ORDERED_NUMBER_MAX + COUNT_BYTES))
            return;
        uint8_t *group_end = mr_grouping_put_key(table, *next, 0, series_column, out),
                *suffix = mr_ordered_put_int(group_end, series);
        uint8_t *value = mr_grouping_put_key(table, *next, series_column, series_column + 1, suffix);
        if (*suffix == MR_ORDERED_NULL)
            continue;
        const uint64_t times = *next < table->zeroed
                                   ? *mr_grouping_states(table, *next)
                                   : mr_partials_rows(table->cells + (*next + 1) * table->partials.words);
        out = add_record(records, out, (size_t)(group_end - out), value, put_count(value, times));
    }
}

/* ---- rows ------------------------------------------------------------------------------ */

/* Writes the encoded sum state of a single double. Returns the end of the output. */
static inline uint8_t *put_float_sum(uint64_t bits, uint8_t *out)
{
    const uint64_t magnitude = bits & ~MR_SUM_SIGN;
    /* A finite, nonzero value is stored after the flag byte. Any other value needs only the flags. */
    if (__builtin_expect(magnitude - 1 < MR_SUM_INFINITY - 1, 1)) {
        *out = 1 << 3;
        return mr_double_put(out + 1, bits);
    }
    if (magnitude > MR_SUM_INFINITY)
        *out = MR_SUM_HAS_NAN;
    else if (!magnitude)
        *out = 0;
    else
        *out = bits == magnitude ? MR_SUM_HAS_PLUS_INFINITY : MR_SUM_HAS_MINUS_INFINITY;
    return out + 1;
}

/* Returns a row's int or float as a factor for an exact product. */
static mr_factor factor_of(const mr_column *column, size_t row)
{
    const uint64_t number = column->numbers[row];
    return column->type == MR_TYPE_FLOAT ? mr_factor_of_double(number) : mr_factor_of_int((int64_t)number);
}

/* Writes the encoded aggregate state of one non-null row, for any kind except counts and sums. Returns the end of the
 * output. */
static uint8_t *put_other_state(const mr_state *state, const mr_column *column, const mr_column *other, size_t row,
                                uint8_t *out)
{
    const int is_text = mr_type_is_text(state->type);
    if (mr_state_is_products(state)) {
        mr_products sum = {{0}, 0}; /* the first product always fits */
        mr_products_add(&sum, factor_of(column, row),
                        factor_of(state->kind == MR_STATE_PRODUCTS ? other : column, row));
        return mr_products_put(&sum, out);
    }
    if (state->kind == MR_STATE_TOP) {
        const uint64_t words[3] = {1,
                                   is_text ? (uint64_t)(uintptr_t)column->strings[row].at
                                           : mr_value_word(state->type, column->numbers[row]),
                                   is_text ? column->strings[row].size : 0};
        return mr_top_put(words, is_text, out);
    }
    if (mr_state_has_order_key(state))
        out = mr_varint_put(out, other->numbers[row] + 1);
    if (is_text) {
        out = mr_varint_put(out, column->strings[row].size + 1);
        mr_bytes_copy(out, column->strings[row].at, column->strings[row].size);
        return out + column->strings[row].size;
    }
    const uint64_t number = column->numbers[row];
    *out++ = 1;
    if (state->type != MR_TYPE_FLOAT)
        return mr_varint_put(out, mr_zigzag((int64_t)number));
    return mr_double_put(out,
                         state->kind >= MR_STATE_FIRST ? number : mr_float_of_ordered(mr_ordered_of_float(number)));
}

/* Records under construction. Each has its own reserved space, so they can be written column by column, with one type
 * per loop. */
typedef struct {
    size_t count;
    uint32_t row[MR_GROUP_RECORDS];
    uint8_t *at[MR_GROUP_RECORDS]; /* the write position of each record */
} open_records;

/* Appends one aggregate state to each open record, encoded as mr_states_encode() would for a single-row group. */
static void put_state_of_rows(const mr_state *state, const mr_column *columns, open_records *restrict open)
{
    const size_t count = open->count;
    if (state->kind == MR_STATE_ROWS) {
        for (size_t i = 0; i < count; i++)
            *open->at[i]++ = 1;
        return;
    }
    const mr_column column = columns[state->column], other = columns[state->other];
    if (state->kind == MR_STATE_NULLS) {
        for (size_t i = 0; i < count; i++)
            *open->at[i]++ = (uint8_t)(mr_is_null(&column, open->row[i]) | mr_is_null(&other, open->row[i]));
    } else if (state->kind != MR_STATE_SUM) {
        for (size_t i = 0; i < count; i++) {
            if (mr_is_null(&column, open->row[i]) | mr_is_null(&other, open->row[i]))
                *open->at[i]++ = 0;
            else
                open->at[i] = put_other_state(state, &column, &other, open->row[i], open->at[i]);
        }
    } else {
        const int is_float = state->type == MR_TYPE_FLOAT;
        for (size_t i = 0; i < count; i++) {
            /* Nulls add 0. */
            const uint64_t number = mr_is_null(&other, open->row[i]) ? 0 : column.numbers[open->row[i]];
            uint8_t *out = open->at[i];
            if (is_float) {
                out = put_float_sum(number, out);
            } else {
                out = mr_varint_put(out, mr_zigzag((int64_t)number));
                *out++ = 0;
            }
            open->at[i] = out;
        }
    }
}

/* Appends one key column to each open record, as a normalized key (mr_ordered.h). */
static void put_key_of_rows(const mr_column column, int is_last, open_records *restrict open)
{
    const size_t count = open->count;
    if (!column.nulls && column.type != MR_TYPE_FLOAT && !mr_type_is_text(column.type)) {
        for (size_t i = 0; i < count; i++)
            open->at[i] = mr_ordered_put_int(open->at[i], (int64_t)column.numbers[open->row[i]]);
        return;
    }
    for (size_t i = 0; i < count; i++) {
        if (mr_type_is_text(column.type))
            __builtin_prefetch(column.strings[open->row[i + AHEAD < count ? i + AHEAD : i]].at);
        open->at[i] = mr_ordered_put(&column, open->row[i], is_last, open->at[i]);
    }
}

/* Starts a batch and reserves worst-case space for the record of each row from *next, while they fit. Advances *next.
 * If the table collects individual values (table->series), rows whose value is null are skipped. */
static void reserve_records(mr_group_records *records, const mr_grouping_table *table, const mr_column *columns,
                            size_t rows, size_t *next, open_records *open)
{
    const mr_series *series = table->series;
    const uint32_t by_count = table->by_count, part_count = by_count + (series ? 1 : table->states->count);
    const mr_string *texts[part_count];
    size_t text_count = 0, fixed_size = SLACK / 2, row = *next;
    /* Sum the fixed sizes of the key columns and the states, and list the text columns, whose size varies by row. */
    for (uint32_t i = 0; i < part_count; i++) {
        const mr_state *state = i < by_count || series ? 0 : &table->states->state[i - by_count];
        if (i < by_count)
            fixed_size += MR_ORDERED_NUMBER_MAX;
        else if (series)
            fixed_size += MR_SERIES_KEY_MAX + COUNT_BYTES;
        else if (state->kind <= MR_STATE_NULLS)
            fixed_size += 1;
        else if (state->kind == MR_STATE_SUM)
            fixed_size += COUNT_BYTES;
        else
            fixed_size += STATE_BYTES;
        if (state && state->kind < MR_STATE_MIN)
            continue;
        const mr_column *column;
        if (state)
            column = &columns[state->column];
        else if (i < by_count)
            column = &columns[table->by[i]];
        else
            column = &columns[series->column];
        if (mr_type_is_text(column->type))
            texts[text_count++] = column->strings;
    }
    for (uint8_t *out = begin_batch(records); row < rows; row++) {
        size_t max_size = fixed_size;
        for (size_t i = 0; i < text_count; i++)
            max_size += 2 * texts[i][row].size;
        if (!record_fits(records, out, max_size))
            break;
        if (series && mr_is_null(&columns[series->column], row))
            continue;
        open->row[records->count] = (uint32_t)row;
        records->key[records->count] = open->at[records->count] = out;
        records->count++;
        out += max_size;
    }
    open->count = records->count;
    *next = row;
}

void mr_group_records_of_rows(mr_group_records *records, const mr_grouping_table *table, const mr_column *columns,
                              size_t rows, size_t *next)
{
    const mr_series *series = table->series;
    open_records open;
    reserve_records(records, table, columns, rows, next, &open);
    for (uint32_t b = 0; b < table->by_count; b++)
        put_key_of_rows(columns[table->by[b]], b + 1 == table->by_count && !table->apart, &open);
    for (size_t i = 0; i < open.count; i++)
        records->key_size[i] = records->group_size[i] = (size_t)(open.at[i] - records->key[i]);
    for (size_t i = 0; series && i < open.count; i++) {
        uint8_t *value = mr_series_put(series, &columns[series->column], open.row[i], open.at[i]);
        records->key_size[i] = (size_t)(value - records->key[i]);
        open.at[i] = put_count(value, 1);
    }
    for (uint32_t s = 0; !series && s < table->states->count; s++)
        put_state_of_rows(&table->states->state[s], columns, &open);
    for (size_t i = 0; i < open.count; i++)
        records->value_size[i] = (size_t)(open.at[i] - records->key[i]) - records->key_size[i];
}

/* ---- logs ------------------------------------------------------------------------------ */

void mr_group_records_of_log(mr_group_records *records, const mr_grouping_table *table, const mr_value_log *log,
                             uint32_t series, mr_type type, mr_tally *tallies, mr_list_cursor *cursor)
{
    for (uint8_t *out = begin_batch(records); cursor->group < table->used; cursor->group++, cursor->at = 0) {
        const size_t first = cursor->group ? log->ends[cursor->group - 1] : 0,
                     values = log->ends[cursor->group] - first;
        if (!values)
            continue;
        if (!cursor->at)
            cursor->tallied = mr_value_tally(log->sorted + first, values, tallies);
        size_t key_size;
        const uint8_t *group_key = mr_grouping_key(table, cursor->group, &key_size);
        /* A group with few distinct values gets one counted record per value. The values of other groups are written as
         * packed arrays. */
        while (cursor->at < (cursor->tallied ? cursor->tallied : values)) {
            const size_t remaining = values - cursor->at;
            const size_t pack_count = remaining < MR_PACK_VALUES ? remaining : MR_PACK_VALUES;
            const size_t count = cursor->tallied ? 1 : pack_count;
            if (!record_fits(records, out, key_size + STATE_BYTES + 8 * count))
                return;
            mr_bytes_copy(out, group_key, key_size);
            uint8_t *value = mr_ordered_put_int(out + key_size, series), *end;
            if (cursor->tallied) {
                const uint64_t number = mr_value_of_word(type, tallies[cursor->at].value);
                value = type == MR_TYPE_FLOAT ? mr_ordered_put_float(value, number)
                                              : mr_ordered_put_int(value, (int64_t)number);
                end = put_count(value, tallies[cursor->at].times);
            } else {
                end = mr_pack_put(log->sorted + first + cursor->at, count, put_count(value, 0));
            }
            out = add_record(records, out, key_size, value, end);
            cursor->at += count;
        }
    }
}

/* ---- into buckets ---------------------------------------------------------------------- */

/* Returns the number of splitters that are less than or equal to `key`, by binary search. */
static uint32_t find_range_partition(const mr_string *splitters, uint32_t count, const uint8_t *key, size_t size)
{
    uint32_t low = 0;
    while (low < count) {
        uint32_t middle = low + (count - low) / 2;
        if (mr_bytes_compare(splitters[middle].at, splitters[middle].size, key, size) > 0)
            count = middle;
        else
            low = middle + 1;
    }
    return low;
}

void mr_group_records_partition(mr_group_records *records, uint32_t partitions, const mr_string *splitters,
                                uint8_t *sketch)
{
    const size_t count = records->count;
    uint64_t hashes[MR_GROUP_RECORDS];
    if (sketch || (partitions > 1 && !splitters))
        mr_hash_xxh3_all(records->key, records->group_size, count, hashes);
    for (size_t i = 0; sketch && i < count; i++)
        mr_hyperloglog_add(sketch, MR_GROUP_SKETCH_PRECISION, hashes[i]);
    for (size_t i = 0; i < count; i++) {
        if (splitters || partitions == 1)
            records->partition[i] =
                find_range_partition(splitters, partitions - 1, records->key[i], records->group_size[i]);
        else
            records->partition[i] =
                (uint32_t)(partitions & (partitions - 1) ? hashes[i] % partitions : hashes[i] & (partitions - 1));
    }
}

int mr_group_records_distribute(mr_group_records *records, mr_buckets_buffer *buffer)
{
    mr_buckets_buffer local = *buffer; /* a local copy, which byte stores cannot alias */
    const size_t count = records->count;
    size_t i = records->next;
    while (i < count && mr_buckets_add(&local, records->partition[i], records->key[i], records->key_size[i],
                                       records->key[i] + records->key_size[i], records->value_size[i]))
        i++;
    *buffer = local;
    records->next = i;
    return i == count;
}
