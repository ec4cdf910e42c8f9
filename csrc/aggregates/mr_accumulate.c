#include "aggregates/mr_accumulate.h"

#include <string.h>

#include "base/mr_hash.h"

#define LOAD_PERCENT 66   /* the table grows when this share of its slots is occupied */
#define PREFETCH_BATCH 64 /* keys hashed and prefetched together, before any of them is probed */

/* Returns the index of the slot at which probing for `hash` starts. */
static size_t first_slot(uint32_t hash, unsigned bits)
{
    return hash >> (32 - bits);
}

/* Returns the slot that holds a key, or the empty slot where it would be inserted. */
static mr_accumulate_slot *find_slot(const mr_accumulate_table *table, const uint8_t *key, uint32_t key_size,
                                     uint32_t hash)
{
    const size_t mask = ((size_t)1 << table->bits) - 1;
    for (size_t i = first_slot(hash, table->bits);; i = (i + 1) & mask) {
        mr_accumulate_slot *slot = &table->slots[i];
        if (!slot->entry)
            return slot;
        if (slot->hash == hash && slot->key_size == key_size && !memcmp(slot->entry->key, key, key_size))
            return slot;
    }
}

/* Allocates `bytes`, rounded up to a multiple of 8, from the arena. Returns NULL if there is not enough free space, and
 * leaves the required size in table->want_bytes. */
static void *allocate(mr_accumulate_table *table, size_t bytes)
{
    table->want_bytes = (bytes + 7) / 8 * 8;
    if (table->want_bytes > table->arena_room)
        return NULL;
    void *memory = table->arena;
    table->arena += table->want_bytes;
    table->arena_room -= table->want_bytes;
    return memory;
}

/* Inserts a key with an empty sum into an empty slot. On MR_NEED_ROOM the slot stays empty, so the caller can retry
 * after growing the table. */
static mr_status insert_key(mr_accumulate_table *table, mr_accumulate_slot *slot, const uint8_t *key, uint32_t key_size,
                            uint32_t hash)
{
    table->want_bytes = 0;
    if (table->used >= ((uint64_t)1 << table->bits) * LOAD_PERCENT / 100)
        return MR_NEED_ROOM;
    mr_accumulate_entry *entry = allocate(table, sizeof *entry + key_size);
    if (!entry)
        return MR_NEED_ROOM;
    memset(entry, 0, sizeof *entry);
    memcpy(entry->key, key, key_size);
    *slot = (mr_accumulate_slot){hash, key_size, entry};
    table->used++;
    return MR_OK;
}

/* Adds a value to an entry's exact sum and count. Returns MR_NEED_ROOM if the sum outgrows its 128 inline bits and the
 * arena has no space for a wider one. */
static mr_status add_value(mr_accumulate_table *table, mr_accumulate_entry *entry, double value)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    if (mr_sum_add(&entry->sum, bits) == MR_NEED_ROOM) {
        uint64_t *limbs = allocate(table, MR_SUM_LIMBS * sizeof *limbs);
        if (!limbs)
            return MR_NEED_ROOM;
        mr_sum_widen(&entry->sum, limbs);
        mr_sum_add(&entry->sum, bits); /* cannot fail: any value fits in a wide sum */
    }
    entry->count++;
    return MR_OK;
}

mr_status mr_accumulate_add(mr_accumulate_table *table, const uint8_t *const *keys, const uint32_t *key_sizes,
                            const double *values, size_t count, size_t *next)
{
    uint32_t hashes[PREFETCH_BATCH];
    while (*next < count) {
        const size_t start = *next;
        const size_t stop = count - start < PREFETCH_BATCH ? count : start + PREFETCH_BATCH;
        for (size_t i = start; i < stop; i++) {
            hashes[i - start] = (uint32_t)(mr_hash_xxh3(keys[i], key_sizes[i], 0) >> 32);
            __builtin_prefetch(table->slots + first_slot(hashes[i - start], table->bits), 1);
        }
        for (size_t i = start; i < stop; i++, ++*next) {
            mr_accumulate_slot *slot = find_slot(table, keys[i], key_sizes[i], hashes[i - start]);
            if (!slot->entry && insert_key(table, slot, keys[i], key_sizes[i], hashes[i - start]) != MR_OK)
                return MR_NEED_ROOM;
            if (add_value(table, slot->entry, values[i]) != MR_OK)
                return MR_NEED_ROOM;
        }
    }
    return MR_OK;
}

void mr_accumulate_rehash(mr_accumulate_table *table, mr_accumulate_slot *slots, unsigned bits)
{
    const size_t old_count = (size_t)1 << table->bits;
    const size_t mask = ((size_t)1 << bits) - 1;
    for (size_t i = 0; i < old_count; i++) {
        if (!table->slots[i].entry)
            continue;
        size_t j = first_slot(table->slots[i].hash, bits);
        while (slots[j].entry)
            j = (j + 1) & mask;
        slots[j] = table->slots[i];
    }
    table->slots = slots;
    table->bits = bits;
}
