#include "groupby/mr_value_log.h"

#include "shuffle/mr_record.h"

#define AHEAD 24      /* values ahead whose places are prefetched */
#define REPEATS 32    /* mean occurrences from which a record for each value costs less than packs */
#define TALLY_MIN 256 /* values of the shortest list that is counted */

void mr_value_log_add(mr_value_log *log, const mr_column *column, const uint32_t *numbers, size_t from, size_t to)
{
    const mr_column held = *column;
    uint32_t *groups = log->groups;
    uint64_t *values = log->values;
    size_t count = log->count;
    for (size_t i = from; i < to; i++) {
        groups[count] = numbers[i];
        values[count] = mr_value_word(held.type, held.numbers[i]);
        count += !held.nulls || !held.null[i];
    }
    log->count = count;
}

void mr_value_log_sort(mr_value_log *log, size_t groups)
{
    const mr_value_log held = *log;
    memset(held.ends, 0, groups * sizeof *held.ends);
    for (size_t i = 0; i < held.count; i++)
        held.ends[held.groups[i]]++;
    for (uint32_t group = 0, before = 0; group < groups; group++) {
        uint32_t count = held.ends[group];
        held.ends[group] = before;
        before += count;
    }
    for (size_t i = 0; i < held.count; i++) {
        if (i + AHEAD < held.count)
            mr_bytes_prefetch(&held.sorted[held.ends[held.groups[i + AHEAD]]]);
        held.sorted[held.ends[held.groups[i]]++] = held.values[i];
    }
    log->count = 0;
}

uint8_t *mr_pack_put(const uint64_t *values, size_t count, uint8_t *out)
{
    uint64_t least = values[0], most = values[0];
    for (size_t i = 1; i < count; i++) {
        least = values[i] < least ? values[i] : least;
        most = values[i] > most ? values[i] : most;
    }
    const size_t width = (71 - (size_t)__builtin_clzll((most - least) | 1)) / 8;
    *out = (uint8_t)width;
    out = mr_double_put(out + 1, least);
    for (size_t i = 0; i < count; i++, out += width)
        mr_double_put(out, values[i] - least);
    return out;
}

size_t mr_value_tally(const uint64_t *values, size_t count, mr_tally tallies[MR_TALLY_SLOTS])
{
    if (count < TALLY_MIN)
        return 0;
    const size_t most = count / REPEATS < MR_TALLY_SLOTS / 4 ? count / REPEATS : MR_TALLY_SLOTS / 4;
    const unsigned bits = 64 - (unsigned)__builtin_clzll(4 * most - 1);
    const size_t slots = (size_t)1 << bits;
    size_t found = 0;
    memset(tallies, 0, slots * sizeof *tallies);
    for (size_t i = 0; i < count; i++) {
        size_t slot = (size_t)((values[i] ^ values[i] >> 32) * 0x9E3779B97F4A7C15u >> (64 - bits));
        while (tallies[slot].value != values[i] && tallies[slot].times)
            slot = (slot + 1) & (slots - 1);
        if (!tallies[slot].times++) {
            if (found++ == most)
                return 0;
            tallies[slot].value = values[i];
        }
    }
    for (size_t slot = 0, next = 0; slot < slots; slot++)
        if (tallies[slot].times)
            tallies[next++] = tallies[slot];
    return found;
}
