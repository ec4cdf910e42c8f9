#include "streaming/mr_dense.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"

static uint64_t *group_at(const mr_dense *table, uint64_t number)
{
    return table->groups + number * table->states->words;
}

/* Returns where the group of key 0 would be, modulo 2^64. */
static uint64_t base_of(const mr_dense *table)
{
    return (uint64_t)(uintptr_t)table->groups - (uint64_t)table->first * table->states->words * sizeof *table->groups;
}

/* Sets the groups of all rows. Returns the greatest distance of a key from `first`, modulo 2^64. */
static uint64_t find_groups(const uint64_t base[2], uint64_t first, uint64_t stride, const uint64_t *keys,
                            const uint64_t *times, int64_t border, size_t rows, uint64_t **found)
{
    uint64_t most = 0;
    for (size_t i = 0; i < rows; i++) {
        uint64_t start = times ? base[(int64_t)times[i] >= border] : base[1];
        found[i] = (uint64_t *)(uintptr_t)(start + keys[i] * stride);
        __builtin_prefetch(found[i], 1);
        most = keys[i] - first > most ? keys[i] - first : most;
    }
    return most;
}

static int has_room(const mr_dense *table, const mr_column *columns, size_t rows)
{
    size_t words = 0;
    for (uint32_t s = 1; s < table->states->count; s++)
        words += mr_state_room(&table->states->state[s], columns, 0, rows);
    return words <= (size_t)(table->arena.end - table->arena.at);
}

int mr_dense_add(mr_dense *table, mr_dense *older, const uint64_t *times, int64_t border, const mr_column *columns,
                 size_t rows)
{
    const mr_column *key = &columns[table->by];
    const mr_states *states = table->states;
    uint64_t base[2] = {base_of(older ? older : table), base_of(table)}, stride = states->words * sizeof *table->groups;
    int64_t first = table->first, end = first + (int64_t)table->range;
    uint64_t *found[MR_BATCH];
    if (older) {
        int64_t older_end = older->first + (int64_t)older->range;
        first = older->first > first ? older->first : first;
        end = older_end < end ? older_end : end;
    }
    if (key->nulls || first >= end || !has_room(table, columns, rows))
        return 0;
    uint64_t most = older ? find_groups(base, (uint64_t)first, stride, key->numbers, times, border, rows, found)
                          : find_groups(base, (uint64_t)first, stride, key->numbers, 0, 0, rows, found);
    if (most >= (uint64_t)(end - first))
        return 0;
    for (uint32_t s = 0; s < states->count; s++)
        mr_state_add(&states->state[s], columns, found, 0, rows, &table->arena);
    return 1;
}

uint64_t mr_dense_count(const mr_dense *table, int64_t *least, int64_t *most)
{
    uint64_t count = 0;
    for (uint64_t n = 0; n < table->range; n++) {
        if (!*group_at(table, n))
            continue;
        *most = table->first + (int64_t)n;
        if (!count++)
            *least = *most;
    }
    return count;
}

int mr_dense_join(mr_dense *table, const mr_dense *other)
{
    const mr_states *states = table->states;
    for (uint64_t n = 0; n < other->range; n++) {
        const uint64_t *group = group_at(other, n);
        if (!*group)
            continue;
        uint64_t place = (uint64_t)(other->first + (int64_t)n) - (uint64_t)table->first;
        if (place >= table->range || states->limbs > (size_t)(table->arena.end - table->arena.at))
            return 0;
        mr_states_join(states, group, group_at(table, place), &table->arena);
    }
    return 1;
}

size_t mr_dense_records(const mr_dense *table, uint64_t *next, uint8_t *out, size_t room)
{
    uint8_t *at = out, key[MR_ORDERED_NUMBER_MAX];
    for (; *next < table->range; ++*next) {
        const uint64_t *group = group_at(table, *next);
        if (!*group)
            continue;
        size_t most = mr_states_size(table->states, group) + MR_ORDERED_NUMBER_MAX + MR_RECORD_OVERHEAD;
        if (most > room - (size_t)(at - out))
            break;
        size_t key_size = (size_t)(mr_ordered_put_int(key, table->first + (int64_t)*next) - key);
        *at++ = (uint8_t)key_size;
        memcpy(at, key, MR_ORDERED_NUMBER_MAX);
        at += key_size;
        /* The size of the states takes a byte, or more: then they move. */
        uint8_t *end = mr_states_encode(table->states, group, at + 1);
        size_t size = (size_t)(end - at) - 1;
        if (size >= 0x80) {
            uint8_t length[10], *length_end = mr_varint_put(length, size);
            size_t length_size = (size_t)(length_end - length);
            memmove(at + length_size, at + 1, size);
            memcpy(at, length, length_size);
            at += length_size + size;
            continue;
        }
        *at = (uint8_t)size;
        at = end;
    }
    return (size_t)(at - out);
}

/* Writes the numbers of the next groups. Returns how many. */
static size_t next_groups(const mr_dense *table, uint64_t *next, uint32_t *found)
{
    size_t count = 0, words = table->states->words;
    const uint64_t *group = group_at(table, *next);
    for (; *next < table->range && count < MR_BATCH; ++*next, group += words) {
        found[count] = (uint32_t)*next;
        count += *group != 0;
    }
    return count;
}

mr_status mr_dense_results(const mr_dense *table, uint64_t *next, const int64_t bounds[2], mr_result_table *results,
                           size_t *rows)
{
    uint32_t found[MR_BATCH + 1];
    size_t count = *rows = next_groups(table, next, found);
    mr_result_begin(results);
    for (uint32_t r = 0; r < results->results; r++) {
        const mr_result *result = &results->result[r];
        uint64_t *numbers = results->column[r].numbers;
        if (result->kind == MR_RESULT_KEY) {
            for (size_t i = 0; i < count; i++)
                numbers[i] = (uint64_t)(result->index < 2 ? bounds[result->index] : table->first + (int64_t)found[i]);
        } else if (result->kind == MR_RESULT_ROWS) {
            for (size_t i = 0; i < count; i++)
                numbers[i] = *group_at(table, found[i]);
        } else {
            for (size_t i = 0; i < count; i++)
                if (mr_result_put(results, r, table->states, group_at(table, found[i]), i) != MR_OK)
                    return MR_OVERFLOW;
        }
    }
    return MR_OK;
}
