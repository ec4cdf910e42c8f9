#include "streaming/mr_dense.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"

/* Returns a group's row of aggregate states. Its first word is the row count. */
static uint64_t *group_at(const mr_dense *table, uint64_t index)
{
    return table->groups + index * table->states->words;
}

/* Returns the address that the group of key 0 would have, modulo 2^64. */
static uint64_t base_address(const mr_dense *table)
{
    return (uint64_t)(uintptr_t)table->groups - (uint64_t)table->first * table->states->words * sizeof *table->groups;
}

/* Sets groups[i] to the address of row i's group, and prefetches it. Rows with a time before `border` use the table at
 * base[0], and the others the table at base[1]. Returns the maximum of key - first, modulo 2^64, which the caller must
 * check before it uses the addresses. */
static uint64_t find_groups(const uint64_t base[2], uint64_t first, uint64_t stride, const uint64_t *keys,
                            const uint64_t *times, int64_t border, size_t rows, uint64_t **groups)
{
    uint64_t max_offset = 0;
    for (size_t i = 0; i < rows; i++) {
        uint64_t start = times ? base[(int64_t)times[i] >= border] : base[1];
        groups[i] = (uint64_t *)(uintptr_t)(start + keys[i] * stride);
        __builtin_prefetch(groups[i], 1);
        max_offset = keys[i] - first > max_offset ? keys[i] - first : max_offset;
    }
    return max_offset;
}

/* Returns whether the arena is large enough to add the batch in the worst case. */
static int arena_has_space(const mr_dense *table, const mr_column *columns, size_t rows)
{
    size_t words = 0;
    for (uint32_t s = 1; s < table->states->count; s++)
        words += mr_state_arena_bound(&table->states->state[s], columns, 0, rows);
    return words <= (size_t)(table->arena.end - table->arena.at);
}

int mr_dense_add(mr_dense *table, mr_dense *older, const uint64_t *times, int64_t border, const mr_column *columns,
                 size_t rows)
{
    const mr_column *key = &columns[table->by];
    const mr_states *states = table->states;
    uint64_t base[2] = {base_address(older ? older : table), base_address(table)},
             stride = states->words * sizeof *table->groups;
    int64_t first = table->first, end = first + (int64_t)table->range;
    uint64_t *groups[MR_BATCH];
    /* With two tables, every key must be in both key ranges. */
    if (older) {
        int64_t older_end = older->first + (int64_t)older->range;
        first = older->first > first ? older->first : first;
        end = older_end < end ? older_end : end;
    }
    if (key->nulls || first >= end || !arena_has_space(table, columns, rows))
        return 0;
    uint64_t max_offset = older ? find_groups(base, (uint64_t)first, stride, key->numbers, times, border, rows, groups)
                                : find_groups(base, (uint64_t)first, stride, key->numbers, 0, 0, rows, groups);
    if (max_offset >= (uint64_t)(end - first))
        return 0;
    for (uint32_t s = 0; s < states->count; s++)
        mr_state_add(&states->state[s], columns, groups, 0, rows, &table->arena);
    return 1;
}

uint64_t mr_dense_count(const mr_dense *table, int64_t *min_key, int64_t *max_key)
{
    uint64_t count = 0;
    for (uint64_t n = 0; n < table->range; n++) {
        if (!*group_at(table, n))
            continue;
        *max_key = table->first + (int64_t)n;
        if (!count++)
            *min_key = *max_key;
    }
    return count;
}

int mr_dense_merge(mr_dense *table, const mr_dense *other)
{
    const mr_states *states = table->states;
    for (uint64_t n = 0; n < other->range; n++) {
        const uint64_t *group = group_at(other, n);
        if (!*group)
            continue;
        uint64_t index = (uint64_t)(other->first + (int64_t)n) - (uint64_t)table->first;
        if (index >= table->range || states->limbs > (size_t)(table->arena.end - table->arena.at))
            return 0;
        mr_states_combine(states, group, group_at(table, index), &table->arena);
    }
    return 1;
}

size_t mr_dense_records(const mr_dense *table, uint64_t *next, uint8_t *out, size_t capacity)
{
    uint8_t *cursor = out, key[MR_ORDERED_NUMBER_MAX];
    for (; *next < table->range; ++*next) {
        const uint64_t *group = group_at(table, *next);
        if (!*group)
            continue;
        size_t max_size = mr_states_size(table->states, group) + MR_ORDERED_NUMBER_MAX + MR_RECORD_OVERHEAD;
        if (max_size > capacity - (size_t)(cursor - out))
            break;
        size_t key_size = (size_t)(mr_ordered_put_int(key, table->first + (int64_t)*next) - key);
        *cursor++ = (uint8_t)key_size;
        memcpy(cursor, key, MR_ORDERED_NUMBER_MAX);
        cursor += key_size;
        /* Reserve one byte for the varint size of the states, and move them if the size turns out to need more. */
        uint8_t *end = mr_states_encode(table->states, group, cursor + 1);
        size_t size = (size_t)(end - cursor) - 1;
        if (size >= 0x80) {
            uint8_t length[10], *length_end = mr_varint_put(length, size);
            size_t length_size = (size_t)(length_end - length);
            memmove(cursor + length_size, cursor + 1, size);
            memcpy(cursor, length, length_size);
            cursor += length_size + size;
            continue;
        }
        *cursor = (uint8_t)size;
        cursor = end;
    }
    return (size_t)(cursor - out);
}

/* Writes the indices of up to MR_BATCH non-empty groups, starting at *next, and advances *next. Returns their count. */
static size_t next_groups(const mr_dense *table, uint64_t *next, uint32_t *indices)
{
    size_t count = 0, words = table->states->words;
    const uint64_t *group = group_at(table, *next);
    for (; *next < table->range && count < MR_BATCH; ++*next, group += words) {
        indices[count] = (uint32_t)*next;
        count += *group != 0;
    }
    return count;
}

mr_status mr_dense_results(const mr_dense *table, uint64_t *next, const int64_t bounds[2], mr_result_table *results,
                           size_t *rows)
{
    uint32_t indices[MR_BATCH + 1];
    size_t count = *rows = next_groups(table, next, indices);
    mr_result_begin(results);
    for (uint32_t r = 0; r < results->results; r++) {
        const mr_result *result = &results->result[r];
        uint64_t *numbers = results->column[r].numbers;
        if (result->kind == MR_RESULT_KEY) {
            for (size_t i = 0; i < count; i++)
                numbers[i] = (uint64_t)(result->index < 2 ? bounds[result->index] : table->first + (int64_t)indices[i]);
        } else if (result->kind == MR_RESULT_ROWS) {
            for (size_t i = 0; i < count; i++)
                numbers[i] = *group_at(table, indices[i]);
        } else {
            for (size_t i = 0; i < count; i++)
                if (mr_result_put(results, r, table->states, group_at(table, indices[i]), i) != MR_OK)
                    return MR_OVERFLOW;
        }
    }
    return MR_OK;
}
