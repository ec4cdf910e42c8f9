/* Adds values to already delimited keys in the combiner table (mr_table.h): hashes and prefetches all keys, then
 * probes. */
#include "base/mr_hash.h"
#include "shuffle/mr_table_batch.h"
#include "shuffle/mr_table_probe.h"

typedef struct {
    uint64_t first, second, hash; /* for a short key, `first` is its word */
} probe;

/* Hashes a key and prefetches its slot. Reads up to 16 bytes, regardless of the key's length. */
static probe prepare_probe(const mr_table *table, const uint8_t *key, size_t len)
{
    probe p = {mr_load64(key), 0, 0};
    if (len <= MR_WORD_BYTES) {
        p.first = mr_word_short(to_big_endian(p.first), len);
        p.hash = hash_short(p.first);
        PREFETCH((const mr_slot_short *)table->part[MR_PART_SHORT].slots +
                 home(p.hash, table->part[MR_PART_SHORT].bits));
    } else if (len <= 15) {
        if (len > 8)
            p.second = mr_load64(key + 8) & (~(uint64_t)0 >> (8 * (15 - len)) >> 8);
        p.second |= (uint64_t)len << 56;
        p.hash = hash_middle(p.first, p.second);
        PREFETCH((const mr_slot_middle *)table->part[MR_PART_MIDDLE].slots +
                 home(p.hash, table->part[MR_PART_MIDDLE].bits));
    } else {
        p.hash = mr_hash_xxh3(key, len, 0);
        PREFETCH((const mr_slot_long *)table->part[MR_PART_LONG].slots + home(p.hash, table->part[MR_PART_LONG].bits));
    }
    return p;
}

/* Adds `value` to *count. On overflow, returns 0 and leaves *count unchanged. */
static int add_value(int64_t *count, int64_t value)
{
    int64_t sum;
    if (__builtin_add_overflow(*count, value, &sum))
        return 0;
    *count = sum;
    return 1;
}

/* Adds `value` to a key of up to 7 bytes, inserting the key if it is new. Returns 0 on overflow. */
ALWAYS_INLINE int add_short(mr_slots *part, const probe *p, int64_t value)
{
    mr_slot_short *slots = part->slots;
    uint64_t mask = ((uint64_t)1 << part->bits) - 1, i = home(p->hash, part->bits);
    for (; slots[i].word; i = (i + 1) & mask)
        if (slots[i].word == p->first)
            return add_value(&slots[i].count, value);
    slots[i].word = p->first;
    slots[i].count = value;
    part->used++;
    return 1;
}

/* Adds `value` to a key of 8 to 15 bytes, inserting the key if it is new. Returns 0 on overflow. */
ALWAYS_INLINE int add_middle(mr_slots *part, const probe *p, int64_t value)
{
    mr_slot_middle *slots = part->slots;
    uint64_t mask = ((uint64_t)1 << part->bits) - 1, i = home(p->hash, part->bits);
    for (; slots[i].key[15]; i = (i + 1) & mask)
        if (mr_load64(slots[i].key) == p->first && mr_load64(slots[i].key + 8) == p->second)
            return add_value(&slots[i].count, value);
    memcpy(slots[i].key, &p->first, 8);
    memcpy(slots[i].key + 8, &p->second, 8);
    slots[i].count = value;
    part->used++;
    return 1;
}

/* Adds `value` to a key of 16 bytes or more, copying the key to the arena if it is new. Returns 0 on overflow. */
static int add_long(mr_table *table, const uint8_t *key, size_t len, uint64_t hash, int64_t value)
{
    mr_slots *part = &table->part[MR_PART_LONG];
    mr_slot_long *slots = part->slots;
    uint64_t mask = ((uint64_t)1 << part->bits) - 1, i = home(hash, part->bits);
    for (; slots[i].ref; i = (i + 1) & mask) {
        size_t stored_len;
        const uint8_t *bytes = mr_ref_key(slots[i].ref, &stored_len);
        if (slots[i].hash == hash && stored_len == len && mr_long_key_same(bytes, key, len))
            return add_value(&slots[i].count, value);
    }
    slots[i].hash = hash;
    slots[i].ref = keep(table, key, len);
    slots[i].count = value;
    part->used++;
    return 1;
}

mr_status mr_table_add(mr_table *table, const uint8_t *text, const uint32_t *offset, const int64_t *values, size_t n,
                       size_t *next)
{
    probe probes[MR_TABLE_ADD_MAX];
    size_t first = *next, count = n - first;
    size_t arena_bytes = 0; /* only long keys are stored in the arena */
    for (size_t i = first; i < n; i++) {
        size_t len = offset[i + 1] - offset[i];
        arena_bytes += len > 15 ? len + 8 : 0;
    }
    if (!has_room(table, count, arena_bytes))
        return MR_NEED_ROOM;
    for (size_t i = 0; i < count; i++)
        probes[i] = prepare_probe(table, text + offset[first + i], offset[first + i + 1] - offset[first + i]);
    for (size_t i = 0; i < count; i++) {
        size_t index = first + i, len = offset[index + 1] - offset[index];
        /* Choose the sub-table by key length. */
        int added = len <= MR_WORD_BYTES ? add_short(&table->part[MR_PART_SHORT], &probes[i], values[index])
                    : len <= 15          ? add_middle(&table->part[MR_PART_MIDDLE], &probes[i], values[index])
                                         : add_long(table, text + offset[index], len, probes[i].hash, values[index]);
        if (!added) {
            *next = index;
            return MR_OVERFLOW;
        }
        table->tokens++;
    }
    *next = n;
    return MR_OK;
}

/* Adds pairs to one sub-table, from last to first, until a sum would overflow. Returns the number not added. */
ALWAYS_INLINE size_t add_pairs(mr_table *table, mr_table_part part, const mr_table_pair *pairs, size_t count)
{
    probe probes[MR_TABLE_BATCH];
    mr_slots slots = table->part[part]; /* a local copy, which stores to the slots cannot alias */
    size_t remaining = count, slot_size = mr_table_slot_size(part);
    for (size_t i = count; i--;) {
        probe p = {pairs[i].first, pairs[i].second, 0};
        if (part == MR_PART_SHORT)
            p.first = to_big_endian(p.first) | (mr_table_pair_len(&pairs[i]) + 1);
        p.hash = part == MR_PART_SHORT ? hash_short(p.first) : hash_middle(p.first, p.second);
        const uint8_t *slot = (const uint8_t *)slots.slots + home(p.hash, slots.bits) * slot_size;
        PREFETCH(slot);
        if (part == MR_PART_MIDDLE) /* such a slot may cross a cache line */
            PREFETCH(slot + slot_size - 1);
        probes[i] = p;
    }
    while (remaining &&
           (part == MR_PART_SHORT ? add_short(&slots, &probes[remaining - 1], pairs[remaining - 1].value)
                                  : add_middle(&slots, &probes[remaining - 1], pairs[remaining - 1].value)))
        remaining--;
    table->part[part].used = slots.used;
    table->tokens += count - remaining;
    return remaining;
}

mr_status mr_table_add_batch(mr_table *table, mr_table_batch *batch, mr_table_pair *overflow_pair)
{
    size_t *count = batch->count;
    if (!has_room(table, count[0] > count[1] ? count[0] : count[1], 0))
        return MR_NEED_ROOM;
    count[MR_PART_SHORT] = add_pairs(table, MR_PART_SHORT, batch->pairs[MR_PART_SHORT], count[MR_PART_SHORT]);
    count[MR_PART_MIDDLE] = add_pairs(table, MR_PART_MIDDLE, batch->pairs[MR_PART_MIDDLE], count[MR_PART_MIDDLE]);
    if (!count[MR_PART_SHORT] && !count[MR_PART_MIDDLE])
        return MR_OK;
    mr_table_part part = count[MR_PART_SHORT] ? MR_PART_SHORT : MR_PART_MIDDLE;
    *overflow_pair = batch->pairs[part][--count[part]];
    return MR_OVERFLOW;
}
