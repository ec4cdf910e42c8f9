#include <string.h>

#include "groupby/mr_grouping_keys.h"
#include "base/mr_hash.h"
#include "shuffle/mr_record.h"
#include "streaming/mr_windows.h"

uint8_t *mr_grouping_put_key(const mr_grouping_table *table, uint64_t group, uint32_t first, uint32_t stop,
                             uint8_t *out)
{
    const uint64_t *key = key_of(table, group + 1);
    for (uint32_t k = first; k < stop; k++) {
        mr_type type = table->key_column[k].type;
        const uint64_t *words = key + table->key_column[k].at;
        if (table->series) {
            out = mr_ordered_put_string(out, key_string(words), 1);
        } else if (key_is_null(table, key, k)) {
            *out++ = MR_ORDERED_NULL;
        } else if (mr_type_is_text(type)) {
            *out = mr_ordered_string_tag(type);
            out = mr_ordered_put_string(out + 1, key_string(words), k + 1 == table->key_count && !table->apart);
        } else {
            out = type == MR_TYPE_FLOAT ? mr_ordered_put_float(out, mr_float_of_ordered(*words))
                                        : mr_ordered_put_int(out, (int64_t)*words);
        }
    }
    memset(out, 0, 8);
    return out;
}

const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t group, size_t *size)
{
    *size = (size_t)(mr_grouping_put_key(table, group, 0, table->key_count, table->keys) - table->keys);
    return table->keys;
}

size_t mr_grouping_key_size_max(const mr_grouping_table *table, uint64_t group)
{
    const uint64_t *key = key_of(table, group + 1);
    size_t size = table->key_count * KEY_VALUE_MAX;
    for (uint32_t k = 0; table->long_bytes && k < table->key_count; k++) {
        const uint64_t *words = key + table->key_column[k].at;
        if (mr_type_is_text(table->key_column[k].type) && key_is_long(words))
            size += 2 * key_long_string(words)->size;
    }
    return size;
}

const uint64_t *mr_grouping_states(const mr_grouping_table *table, uint64_t group)
{
    size_t words = table->states->words;
    const uint64_t *row = table->rows + (group + 1) * words;
    if (!table->has_partials)
        return row;
    /* Merge the partial aggregates into a copy of the state row. */
    mr_state_arena limbs = {table->merged + words, table->merged + words + table->states->limbs};
    static const uint64_t zeros[4];
    for (size_t w = 0; w < words; w += 4) /* the C library is slow for such short copies (mr_bytes.h) */
        mr_bytes_copy((uint8_t *)(table->merged + w), (const uint8_t *)(group < table->zeroed ? row + w : zeros),
                      (words - w < 4 ? words - w : 4) * sizeof *row);
    mr_partials_merge(&table->partials, table->cells + (group + 1) * table->partials.words, table->merged, &limbs, 1);
    return table->merged;
}

/* Copies key column `k` of groups [first, first + count) into `column`. Strings point into the table.
 * The caller numbers groups from 0, whereas the table numbers them from 1. */
void mr_grouping_column(const mr_grouping_table *table, uint32_t k, uint64_t first, size_t count, mr_column *column)
{
    mr_type type = table->key_column[k].type;
    column->nulls = 0;
    column->dictionary = 0;
    for (size_t i = 0; i < count; i++) {
        const uint64_t *key = key_of(table, first + 1 + i), *words = key + table->key_column[k].at;
        int is_null = key_is_null(table, key, k);
        column->nulls += column->null[i] = (uint8_t)is_null;
        if (mr_type_is_text(type))
            column->strings[i] = is_null ? (mr_string){0, 0} : key_string(words);
        else if (is_null)
            column->numbers[i] = 0;
        else
            column->numbers[i] = type == MR_TYPE_FLOAT ? mr_float_of_ordered(*words) : *words;
    }
}

size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n)
{
    size_t count = 0, size;
    for (uint64_t group = 0; group < table->used && count < n; group += table->used / n + 1) {
        const uint8_t *key = mr_grouping_key(table, group, &size);
        words[count++] = mr_word_padded(key, size);
    }
    return count;
}

size_t mr_grouping_keys_size(const mr_grouping_table *table)
{
    size_t bytes_per_key = sizeof(uint64_t);
    for (uint32_t k = 0; table->used && k < table->key_count; k++)
        bytes_per_key += mr_type_is_text(table->key_column[k].type) ? KEY_VALUE_MAX : MR_ORDERED_NUMBER_MAX;
    return table->used * bytes_per_key + 2 * table->long_bytes + MR_GROUPING_SLACK;
}

void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries, uint8_t *keys)
{
    for (uint64_t group = 0; group < table->used; group++) {
        uint8_t *key = keys + sizeof(uint64_t), *end = mr_grouping_put_key(table, group, 0, table->key_count, key);
        uint64_t size = (uint64_t)(end - key);
        int64_t states = (int64_t)(uintptr_t)mr_grouping_states(table, group);
        if (size <= MR_WORD_BYTES) {
            entries[group] = (mr_entry){mr_word_padded(key, size), 0, 0, states};
            continue;
        }
        memcpy(keys, &size, sizeof size);
        entries[group] = mr_entry_of(key, size, states);
        keys = end;
    }
}

/* Adds one record per time window of a group to the sort buffer. The window's start and end replace the first two key
 * columns. After MR_NEED_ROOM, the next call resumes at the same window. */
static mr_status add_to_windows(mr_grouping_table *table, mr_radix *radix, uint64_t group, const uint8_t *value,
                                size_t value_size, uint32_t *chunks_needed)
{
    const uint64_t *ends = key_of(table, group + 1);
    if (!table->begun)
        table->end = (int64_t)ends[0];
    for (table->begun = 1; table->end <= (int64_t)ends[1]; table->end += table->every) {
        uint8_t *out = mr_ordered_put_int(table->keys, mr_windows_start(table->end - table->window));
        out = mr_ordered_put_int(out, mr_windows_end(table->end));
        out = mr_grouping_put_key(table, group, 2, table->key_count, out);
        size_t len = (size_t)(out - table->keys);
        uint64_t hash = radix->hashed > 1 ? mr_hash_xxh3(table->keys, len, 0) : 0;
        if (mr_radix_add(radix, table->keys, len, &hash, value, value_size, chunks_needed))
            return MR_NEED_ROOM;
    }
    table->begun = 0;
    return MR_OK;
}

uint64_t mr_key_partition_hash(const mr_grouping_table *table, const uint8_t *key, size_t size)
{
    const uint8_t *end = table->inner ? key : key + size;
    for (uint32_t b = table->inner; b && b < table->by_count; b++)
        end = mr_ordered_skip(end, key + size);
    return mr_hash_xxh3(key, (size_t)(end - key), 0);
}

/* Writes a record's value: the encoded aggregate states, or an occurrence count if the table counts (group, value)
 * pairs. Returns the end of the output. */
static uint8_t *put_value(const mr_grouping_table *table, const uint64_t *row, uint8_t *out)
{
    if (!table->series)
        return mr_states_encode(table->states, row, out);
    *out = 0;
    return mr_varint_put(out + 1, row[0]);
}

mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *group, uint64_t stop, uint8_t *out,
                           size_t capacity, uint32_t *chunks_needed, size_t *bytes_needed)
{
    *chunks_needed = 0;
    *bytes_needed = 0;
    for (; *group < stop; ++*group) {
        size_t size;
        const uint8_t *key = mr_grouping_key(table, *group, &size);
        const uint64_t *row = mr_grouping_states(table, *group);
        size_t max_size = table->series ? 11 : mr_states_size(table->states, row);
        if (max_size > capacity) {
            *bytes_needed = max_size;
            return MR_NEED_ROOM;
        }
        size_t value_size = (size_t)(put_value(table, row, out) - out);
        if (table->every) {
            if (add_to_windows(table, radix, *group, out, value_size, chunks_needed))
                return MR_NEED_ROOM;
            continue;
        }
        uint64_t hash =
            radix->hashed > 1 ? mr_key_partition_hash(table, key, table->series ? (size_t)row[1] : size) : 0;
        if (mr_radix_add(radix, key, size, &hash, out, value_size, chunks_needed))
            return MR_NEED_ROOM;
    }
    return MR_OK;
}
