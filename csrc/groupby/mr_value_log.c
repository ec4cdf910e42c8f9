#include "groupby/mr_value_log.h"

#include "shuffle/mr_record.h"

#define AHEAD 24      /* prefetch distance, in values */
#define REPEATS 32    /* mean occurrences at which one record per distinct value becomes cheaper than packs */
#define TALLY_MIN 256 /* shorter lists are not counted */

void mr_value_log_add(mr_value_log *log, const mr_column *column, const uint32_t *group_ids, size_t from, size_t to)
{
    const mr_column source = *column;
    uint32_t *groups = log->groups;
    uint64_t *values = log->values;
    size_t count = log->count;
    for (size_t i = from; i < to; i++) {
        groups[count] = group_ids[i];
        values[count] = mr_value_word(source.type, source.numbers[i]);
        count += !source.nulls || !source.null[i];
    }
    log->count = count;
}

void mr_value_log_sort(mr_value_log *log, size_t groups)
{
    const mr_value_log local = *log;
    memset(local.ends, 0, groups * sizeof *local.ends);
    for (size_t i = 0; i < local.count; i++)
        local.ends[local.groups[i]]++;
    for (uint32_t group = 0, start = 0; group < groups; group++) {
        uint32_t count = local.ends[group];
        local.ends[group] = start;
        start += count;
    }
    for (size_t i = 0; i < local.count; i++) {
        if (i + AHEAD < local.count)
            mr_bytes_prefetch(&local.sorted[local.ends[local.groups[i + AHEAD]]]);
        local.sorted[local.ends[local.groups[i]]++] = local.values[i];
    }
    log->count = 0;
}

uint8_t *mr_pack_put(const uint64_t *values, size_t count, uint8_t *out)
{
    uint64_t min = values[0], max = values[0];
    for (size_t i = 1; i < count; i++) {
        min = values[i] < min ? values[i] : min;
        max = values[i] > max ? values[i] : max;
    }
    const size_t width = (71 - (size_t)__builtin_clzll((max - min) | 1)) / 8;
    *out = (uint8_t)width;
    out = mr_double_put(out + 1, min);
    for (size_t i = 0; i < count; i++, out += width)
        mr_double_put(out, values[i] - min);
    return out;
}

size_t mr_value_tally(const uint64_t *values, size_t count, mr_tally tallies[MR_TALLY_SLOTS])
{
    if (count < TALLY_MIN)
        return 0;
    /* Use linear probing in a table that is at most a quarter full. */
    const size_t max_distinct = count / REPEATS < MR_TALLY_SLOTS / 4 ? count / REPEATS : MR_TALLY_SLOTS / 4;
    const unsigned bits = 64 - (unsigned)__builtin_clzll(4 * max_distinct - 1);
    const size_t slots = (size_t)1 << bits;
    size_t distinct = 0;
    memset(tallies, 0, slots * sizeof *tallies);
    for (size_t i = 0; i < count; i++) {
        size_t slot = (size_t)((values[i] ^ values[i] >> 32) * 0x9E3779B97F4A7C15u >> (64 - bits));
        while (tallies[slot].value != values[i] && tallies[slot].times)
            slot = (slot + 1) & (slots - 1);
        if (!tallies[slot].times++) {
            if (distinct++ == max_distinct)
                return 0;
            tallies[slot].value = values[i];
        }
    }
    for (size_t slot = 0, next = 0; slot < slots; slot++)
        if (tallies[slot].times)
            tallies[next++] = tallies[slot];
    return distinct;
}
