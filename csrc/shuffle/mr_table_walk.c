/* Walks over the keys of the combiner table (mr_table.h). */
#include "shuffle/mr_table.h"

#define AHEAD 16 /* number of slots ahead whose long keys are prefetched */

static const uint8_t *short_key(const mr_slots *part, uint64_t *at, uint8_t *scratch, size_t *len, int64_t *count)
{
    const mr_slot_short *slots = part->slots;
    for (uint64_t i = *at, n = (uint64_t)1 << part->bits; i < n; i++) {
        if (!slots[i].word)
            continue;
        *at = i + 1;
        mr_word_store(slots[i].word, scratch);
        *len = mr_word_length(slots[i].word);
        *count = slots[i].count;
        return scratch;
    }
    return 0;
}

static const uint8_t *middle_key(const mr_slots *part, uint64_t *at, size_t *len, int64_t *count)
{
    const mr_slot_middle *slots = part->slots;
    for (uint64_t i = *at, n = (uint64_t)1 << part->bits; i < n; i++) {
        if (!slots[i].key[15])
            continue;
        *at = i + 1;
        *len = slots[i].key[15];
        *count = slots[i].count;
        return slots[i].key;
    }
    return 0;
}

/* Long keys can be anywhere in the arena, so this prefetches the key of a slot some way ahead. */
static const uint8_t *long_key(const mr_slots *part, mr_table_cursor *cursor, size_t *len, int64_t *count)
{
    const mr_slot_long *slots = part->slots;
    for (uint64_t i = cursor->slot, n = (uint64_t)1 << part->bits; i < n; i++) {
        if (i + AHEAD < n)
            __builtin_prefetch((const void *)(uintptr_t)(slots[i + AHEAD].ref & 0xFFFFFFFFFFFFull));
        if (!slots[i].ref)
            continue;
        cursor->slot = i + 1;
        cursor->hash = slots[i].hash;
        *count = slots[i].count;
        return mr_ref_key(slots[i].ref, len);
    }
    return 0;
}

const uint8_t *mr_table_next(const mr_table *table, mr_table_cursor *cursor, uint8_t scratch[MR_TABLE_SCRATCH],
                             size_t *len, int64_t *count)
{
    for (; cursor->part <= MR_PART_LONG; cursor->part++, cursor->slot = 0) {
        const mr_slots *part = &table->part[cursor->part];
        const uint8_t *key = 0;
        if (!part->used)
            continue;
        if (cursor->part == MR_PART_SHORT)
            key = short_key(part, &cursor->slot, scratch, len, count);
        else if (cursor->part == MR_PART_MIDDLE)
            key = middle_key(part, &cursor->slot, len, count);
        else
            key = long_key(part, cursor, len, count);
        if (key)
            return key;
    }
    return 0;
}

size_t mr_table_used_slots(const mr_table *table, mr_table_cursor *cursor, uint64_t *numbers, size_t room)
{
    const mr_slots *part = &table->part[cursor->part];
    const uint64_t end = part->used ? (uint64_t)1 << part->bits : 0;
    const size_t size = mr_table_slot_size((mr_table_part)cursor->part);
    /* The word, the second half of a middle key, or the reference: each is 0 only in an empty slot. */
    const uint8_t *marks = (const uint8_t *)part->slots + (cursor->part == MR_PART_SHORT ? 0 : 8);
    uint64_t slot = cursor->slot;
    size_t n = 0;
    for (; slot < end && n < room; slot++) {
        numbers[n] = slot;
        n += mr_load64(marks + slot * size) != 0;
    }
    cursor->part += slot == end;
    cursor->slot = slot == end ? 0 : slot;
    return n;
}

size_t mr_table_sample(const mr_table *table, uint64_t *words, size_t n)
{
    uint64_t used = mr_table_used(table);
    uint8_t scratch[MR_TABLE_SCRATCH] = {0};
    size_t written = 0;
    /* Slots are in hash order, so the first ones are a fair sample of their part. */
    for (uint32_t which = MR_PART_SHORT; which <= MR_PART_LONG; which++) {
        mr_table_cursor cursor = {which, 0, 0};
        uint64_t share = table->part[which].used;
        if (used > n)
            share = (uint64_t)((double)n * (double)share / (double)used);
        for (uint64_t taken = 0; taken < share && written < n; taken++) {
            size_t len;
            int64_t count;
            const uint8_t *key = mr_table_next(table, &cursor, scratch, &len, &count);
            words[written++] = mr_word_at(key, len, 0);
        }
    }
    return written;
}
