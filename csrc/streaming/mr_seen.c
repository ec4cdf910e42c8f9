#include "streaming/mr_seen.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "streaming/mr_windows.h"

void mr_seen_hash(const mr_column *columns, const uint32_t *by, size_t count, mr_hash128 partition,
                  const uint32_t *taken, size_t rows, mr_seen_id *ids)
{
    partition.high += !partition.high;
    for (size_t i = 0; i < rows; i++)
        ids[i].hash = partition;
    for (size_t at = 0; at < count; at++) {
        const mr_column *column = &columns[by[at]];
        int is_text = mr_type_is_text(column->type), is_float = column->type == MR_TYPE_FLOAT;
        for (size_t i = 0; i < rows; i++) {
            uint32_t row = taken[i];
            if (column->nulls && column->null[row]) {
                ids[i].hash.high = 0;
            } else if (ids[i].hash.high) {
                mr_hash128 both[2] = {ids[i].hash, {0, 0}};
                if (is_text)
                    both[1] = mr_hash_xxh3_128(column->strings[row].at, column->strings[row].size);
                else
                    both[1].low = is_float ? mr_ordered_of_float(column->numbers[row]) : column->numbers[row];
                ids[i].hash = mr_hash_xxh3_128((const uint8_t *)both, sizeof both);
                ids[i].hash.high += !ids[i].hash.high;
            }
        }
    }
}

static uint64_t home(const mr_seen *seen, mr_hash128 hash)
{
    return hash.low >> (64 - seen->bits);
}

/* Returns the slot of an id, or the empty one that it may take. */
static mr_seen_id *find(const mr_seen *seen, mr_hash128 hash)
{
    uint64_t mask = ((uint64_t)1 << seen->bits) - 1, at = home(seen, hash);
    while (seen->slots[at].hash.high &&
           (seen->slots[at].hash.low != hash.low || seen->slots[at].hash.high != hash.high))
        at = (at + 1) & mask;
    return &seen->slots[at];
}

/* Notes an id with a time. Returns the greatest time that it had before. */
static int64_t note(mr_seen *seen, mr_hash128 hash, int64_t time)
{
    mr_seen_id *slot = find(seen, hash);
    int64_t before = slot->hash.high ? slot->time : MR_TIME_NONE;
    if (before == MR_TIME_NONE) {
        slot->hash = hash;
        seen->used++;
    }
    if (time > before)
        slot->time = time;
    return before;
}

/* Whether an id that came with a time is still known when its partition has this watermark. */
static int is_known(const mr_seen *seen, int64_t time, int64_t watermark)
{
    return time != MR_TIME_NONE && time + seen->within > watermark;
}

size_t mr_seen_take(mr_seen *seen, mr_seen_id *ids, size_t rows, uint32_t *taken, uint64_t *times, uint64_t *watermarks,
                    size_t *changed, uint64_t *late)
{
    size_t found = 0;
    *changed = 0;
    for (size_t i = 0; i < rows; i++)
        __builtin_prefetch(&seen->slots[home(seen, ids[i].hash)], 1);
    for (size_t i = 0; i < rows; i++) {
        int64_t time = (int64_t)times[i], watermark = (int64_t)watermarks[i];
        if (!is_known(seen, time, watermark)) {
            ++*late;
            continue;
        }
        if (ids[i].hash.high) {
            int64_t before = note(seen, ids[i].hash, time);
            if (time > before)
                ids[(*changed)++] = (mr_seen_id){ids[i].hash, time};
            if (is_known(seen, before, watermark))
                continue;
        }
        taken[found] = taken[i];
        times[found] = times[i];
        watermarks[found++] = watermarks[i];
    }
    return found;
}

void mr_seen_put(mr_seen *seen, const mr_seen_id *ids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i].hash.high)
            note(seen, ids[i].hash, ids[i].time);
}

int64_t mr_seen_know(const mr_seen *seen, const mr_bloom *known)
{
    int64_t greatest = MR_TIME_NONE;
    for (uint64_t at = 0; at >> seen->bits == 0; at++) {
        const mr_seen_id *slot = &seen->slots[at];
        if (!slot->hash.high)
            continue;
        mr_bloom_add(known, slot->hash.high);
        greatest = slot->time > greatest ? slot->time : greatest;
    }
    return greatest;
}

void mr_seen_fetch(mr_seen *seen, const mr_seen *older, const mr_bloom *known, const mr_seen_id *ids, size_t rows)
{
    for (size_t i = 0; i < rows; i++) {
        mr_hash128 hash = ids[i].hash;
        if (!hash.high || !mr_bloom_has(known, hash.high) || find(seen, hash)->hash.high)
            continue;
        const mr_seen_id *slot = find(older, hash);
        if (slot->hash.high)
            note(seen, hash, slot->time);
    }
}

/* Empties a slot, and moves up what stands behind it and would not be found any more (Knuth, "The Art of Computer
 * Programming", volume 3, section 6.4, algorithm R). */
static void take_out(mr_seen *seen, uint64_t at)
{
    uint64_t mask = ((uint64_t)1 << seen->bits) - 1;
    for (uint64_t next = (at + 1) & mask; seen->slots[next].hash.high; next = (next + 1) & mask) {
        if (((next - home(seen, seen->slots[next].hash)) & mask) >= ((next - at) & mask)) {
            seen->slots[at] = seen->slots[next];
            at = next;
        }
    }
    memset(&seen->slots[at], 0, sizeof *seen->slots);
    seen->used--;
}

void mr_seen_forget(mr_seen *seen, int64_t watermark, uint64_t slots)
{
    uint64_t mask = ((uint64_t)1 << seen->bits) - 1;
    for (; slots; slots--, seen->swept = (seen->swept + 1) & mask) {
        const mr_seen_id *slot = &seen->slots[seen->swept];
        /* Half of the slots are empty, in no order: with one branch for both questions, few are guessed wrongly. */
        while ((slot->hash.high != 0) & (slot->time + seen->within <= watermark))
            take_out(seen, seen->swept);
    }
}
