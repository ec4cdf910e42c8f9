/* The keys of some rows for a group table, and their hashes. Private to mr_grouping.c.
 *
 * All keys are written before the first one is read. A load that spans several recent stores waits for them to reach the
 * cache, which takes longer than to make the key.
 */
#ifndef MR_GROUPING_KEYS_H
#define MR_GROUPING_KEYS_H

#include "mr_grouping.h"
#include "mr_hash.h"
#include "mr_ordered.h"

#define ADD_ROWS 128 /* rows whose keys are made at a time */

/* The keys of a batch. `at` and `size` need not be valid where the prefix word holds the whole key. */
typedef struct {
    uint64_t word[MR_BATCH], hash[MR_BATCH];
    const uint8_t *at[MR_BATCH];
    size_t size[MR_BATCH];
} key_batch;

/* The rows that have a value for a series. Their keys are the first `count` of a batch. */
typedef struct {
    size_t count;
    uint32_t row[ADD_ROWS];
    uint32_t group_size[ADD_ROWS]; /* bytes of the key that are those of the group */
} series_rows;

/* Whether a column of the key has no byte behind it at which it ends. */
static int is_last(const mr_grouping_table *table, uint32_t b) { return b + 1 == table->by_count && !table->apart; }

/* Returns the most bytes that the keys of some rows take. */
static size_t keys_size(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t to)
{
    size_t size = (to - from) * (table->by_count * (MR_ORDERED_NUMBER_MAX + 1)) + MR_GROUPING_SLACK;
    for (uint32_t b = 0; b < table->by_count; b++) {
        const mr_column *column = &columns[table->by[b]];
        for (size_t i = from; mr_type_is_text(column->type) && i < to; i++)
            size += column->strings[i].size * (is_last(table, b) ? 1 : 2);
    }
    if (!table->series)
        return size;
    const mr_column *column = &columns[table->series->column];
    for (size_t i = from; mr_type_is_text(column->type) && i < to; i++)
        size += column->strings[i].size;
    return size + (to - from) * MR_SERIES_KEY_MAX;
}

/* Sets the prefix words of keys that are written. */
static void set_words(key_batch *keys, size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        uint64_t loaded = mr_load64_be(keys->at[i]);
        size_t size = keys->size[i];
        keys->word[i] = size <= MR_WORD_BYTES ? mr_word_short(loaded, size) : (loaded & ~(uint64_t)0xFF) | MR_WORD_MORE;
    }
}

static int has_int_keys(const mr_grouping_table *table, const mr_column *columns)
{
    return table->by_count == 1 && columns[*table->by].type == MR_TYPE_INT && !columns[*table->by].nulls;
}

/* Makes the keys of rows that have one column of ints, without writing most of them. */
static void make_int_keys(const mr_column *column, size_t from, size_t to, key_batch *keys, uint8_t *out)
{
    for (size_t i = from; i < to; i++) {
        int64_t value = (int64_t)column->numbers[i];
        unsigned size = mr_ordered_int_size(value);
        keys->word[i] = mr_ordered_int_word(value, size);
        if (__builtin_expect(size >= MR_WORD_BYTES, 0)) {
            keys->at[i] = out;
            keys->size[i] = 1 + size;
            out = mr_ordered_put_int(out, value);
        }
    }
}

static inline __attribute__((always_inline)) uint8_t *put_key(const mr_grouping_table *table, const mr_column *columns,
                                                              size_t row, uint8_t *out)
{
    const uint32_t *by = table->by, count = table->by_count, last = table->apart ? count : count - 1;
    for (uint32_t b = 0; b < count; b++)
        out = mr_ordered_put(&columns[by[b]], row, b == last, out);
    return out;
}

static void make_keys(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t to, key_batch *keys)
{
    uint8_t *out = table->keys;
    if (has_int_keys(table, columns)) {
        make_int_keys(&columns[*table->by], from, to, keys, out);
        return;
    }
    for (size_t i = from; i < to; i++) {
        keys->at[i] = out;
        out = put_key(table, columns, i, out);
        keys->size[i] = (size_t)(out - keys->at[i]);
    }
    set_words(keys, from, to);
}

/* Writes the keys of a series, without their prefix words. There are at most ADD_ROWS rows. */
static void make_series_keys(const mr_grouping_table *table, const mr_column *columns, size_t from, size_t to,
                             key_batch *keys, series_rows *rows)
{
    const mr_column *column = &columns[table->series->column];
    uint8_t *out = table->keys;
    size_t n = 0;
    for (size_t i = from; i < to; i++) {
        if (column->nulls && column->null[i])
            continue;
        uint8_t *at = out, *group_end = put_key(table, columns, i, out);
        out = mr_series_put(table->series, column, i, group_end);
        rows->row[n] = (uint32_t)i;
        rows->group_size[n] = (uint32_t)(group_end - at);
        keys->at[n] = at;
        keys->size[n++] = (size_t)(out - at);
    }
    rows->count = n;
}

/* Multiplies and folds, as the combiner table does (mr_table_probe.h). */
static uint64_t hash_word(uint64_t word)
{
    unsigned __int128 product = (unsigned __int128)(word ^ 0x9E3779B97F4A7C15ull) * 0xD6E8FEB86659FD93ull;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

static inline uint64_t hash_of(const key_batch *keys, size_t i)
{
    if (mr_word_is_whole(keys->word[i]))
        return hash_word(keys->word[i]);
    const uint8_t *at = keys->at[i];
    size_t size = keys->size[i];
    if (size > MR_BYTES_SHORT)
        return mr_hash_xxh3(at, size, 0);
    return hash_word(hash_word(mr_load64(at)) + size + mr_load64(at + size - 8));
}

#endif
