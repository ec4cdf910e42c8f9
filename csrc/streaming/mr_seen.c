#include "streaming/mr_seen.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "streaming/mr_windows.h"

void mr_seen_hash(const mr_column *columns, const uint32_t *by, size_t count, mr_hash128 partition,
                  const uint32_t *selection, size_t rows, mr_seen_id *ids)
{
    /* Start from the partition's hash and chain in one column at a time. high == 0 is reserved for "no id". */
    partition.high += !partition.high;
    for (size_t i = 0; i < rows; i++)
        ids[i].hash = partition;
    for (size_t c = 0; c < count; c++) {
        const mr_column *column = &columns[by[c]];
        int is_text = mr_type_is_text(column->type), is_float = column->type == MR_TYPE_FLOAT;
        for (size_t i = 0; i < rows; i++) {
            uint32_t row = selection[i];
            if (column->nulls && column->null[row]) {
                ids[i].hash.high = 0;
            } else if (ids[i].hash.high) {
                mr_hash128 hash_and_value[2] = {ids[i].hash, {0, 0}};
                if (is_text)
                    hash_and_value[1] = mr_hash_xxh3_128(column->strings[row].at, column->strings[row].size);
                else
                    hash_and_value[1].low = is_float ? mr_ordered_of_float(column->numbers[row]) : column->numbers[row];
                ids[i].hash = mr_hash_xxh3_128((const uint8_t *)hash_and_value, sizeof hash_and_value);
                ids[i].hash.high += !ids[i].hash.high;
            }
        }
    }
}

/* Returns the index of the first slot to probe for a hash. */
static uint64_t home_slot(const mr_seen *seen, mr_hash128 hash)
{
    return hash.low >> (64 - seen->bits);
}

/* Returns the slot of an id, or the empty slot in which to insert it. */
static mr_seen_id *find_slot(const mr_seen *seen, mr_hash128 hash)
{
    uint64_t mask = ((uint64_t)1 << seen->bits) - 1, index = home_slot(seen, hash);
    while (seen->slots[index].hash.high &&
           (seen->slots[index].hash.low != hash.low || seen->slots[index].hash.high != hash.high))
        index = (index + 1) & mask;
    return &seen->slots[index];
}

/* Inserts an id, or raises its time. Returns its previous time, or MR_TIME_NONE if the id is new. */
static int64_t upsert(mr_seen *seen, mr_hash128 hash, int64_t time)
{
    mr_seen_id *slot = find_slot(seen, hash);
    int64_t previous_time = slot->hash.high ? slot->time : MR_TIME_NONE;
    if (previous_time == MR_TIME_NONE) {
        slot->hash = hash;
        seen->used++;
    }
    if (time > previous_time)
        slot->time = time;
    return previous_time;
}

/* Returns whether an id seen at `time` is still retained when its partition reaches `watermark`. */
static int is_within_retention(const mr_seen *seen, int64_t time, int64_t watermark)
{
    return time != MR_TIME_NONE && time + seen->within > watermark;
}

size_t mr_seen_deduplicate(mr_seen *seen, mr_seen_id *ids, size_t rows, uint32_t *selection, uint64_t *times,
                           uint64_t *watermarks, size_t *changed, uint64_t *late)
{
    size_t count = 0;
    *changed = 0;
    for (size_t i = 0; i < rows; i++)
        __builtin_prefetch(&seen->slots[home_slot(seen, ids[i].hash)], 1);
    for (size_t i = 0; i < rows; i++) {
        int64_t time = (int64_t)times[i], watermark = (int64_t)watermarks[i];
        if (!is_within_retention(seen, time, watermark)) {
            ++*late;
            continue;
        }
        if (ids[i].hash.high) {
            int64_t previous_time = upsert(seen, ids[i].hash, time);
            if (time > previous_time)
                ids[(*changed)++] = (mr_seen_id){ids[i].hash, time};
            if (is_within_retention(seen, previous_time, watermark))
                continue;
        }
        selection[count] = selection[i];
        times[count] = times[i];
        watermarks[count++] = watermarks[i];
    }
    return count;
}

void mr_seen_put(mr_seen *seen, const mr_seen_id *ids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i].hash.high)
            upsert(seen, ids[i].hash, ids[i].time);
}

int64_t mr_seen_fill_bloom(const mr_seen *seen, const mr_bloom *filter)
{
    int64_t greatest = MR_TIME_NONE;
    for (uint64_t index = 0; index >> seen->bits == 0; index++) {
        const mr_seen_id *slot = &seen->slots[index];
        if (!slot->hash.high)
            continue;
        mr_bloom_add(filter, slot->hash.high);
        greatest = slot->time > greatest ? slot->time : greatest;
    }
    return greatest;
}

void mr_seen_fetch(mr_seen *seen, const mr_seen *older, const mr_bloom *filter, const mr_seen_id *ids, size_t rows)
{
    for (size_t i = 0; i < rows; i++) {
        mr_hash128 hash = ids[i].hash;
        if (!hash.high || !mr_bloom_has(filter, hash.high) || find_slot(seen, hash)->hash.high)
            continue;
        const mr_seen_id *slot = find_slot(older, hash);
        if (slot->hash.high)
            upsert(seen, hash, slot->time);
    }
}

/* Empties a slot, and shifts back the later entries that the hole would make unreachable (Knuth, "The Art of Computer
 * Programming", volume 3, section 6.4, algorithm R). */
static void remove_slot(mr_seen *seen, uint64_t hole)
{
    uint64_t mask = ((uint64_t)1 << seen->bits) - 1;
    for (uint64_t next = (hole + 1) & mask; seen->slots[next].hash.high; next = (next + 1) & mask) {
        if (((next - home_slot(seen, seen->slots[next].hash)) & mask) >= ((next - hole) & mask)) {
            seen->slots[hole] = seen->slots[next];
            hole = next;
        }
    }
    memset(&seen->slots[hole], 0, sizeof *seen->slots);
    seen->used--;
}

void mr_seen_expire(mr_seen *seen, int64_t watermark, uint64_t slots)
{
    uint64_t mask = ((uint64_t)1 << seen->bits) - 1;
    for (; slots; slots--, seen->swept = (seen->swept + 1) & mask) {
        const mr_seen_id *slot = &seen->slots[seen->swept];
        /* Half of the slots are empty, at random. Testing both conditions in one branch keeps mispredictions rare. */
        while ((slot->hash.high != 0) & (slot->time + seen->within <= watermark))
            remove_slot(seen, seen->swept);
    }
}
