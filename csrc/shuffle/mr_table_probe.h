/* Hashing, capacity checks and long-key storage of the combiner table (mr_table.h). Private to mr_table.c and
 * mr_table_add.c. */
#ifndef MR_TABLE_PROBE_H
#define MR_TABLE_PROBE_H

#include "shuffle/mr_table.h"

#define PREFETCH(address) __builtin_prefetch((address), 1)
#define ALWAYS_INLINE static inline __attribute__((always_inline))

/* Maximum load factor. At 50 %, probes would cost 5 % less, but the table would take twice the memory. */
#define LOAD_PERCENT 66

/* Returns the XOR of the two halves of the 128-bit product (the "mum" of Vladimir Yakovlev's and Wang Yi's hash
 * families). With one multiplication, every input bit affects the upper bits, which index the table. */
ALWAYS_INLINE uint64_t fold(uint64_t a, uint64_t b)
{
#ifdef __SIZEOF_INT128__
    unsigned __int128 product = (unsigned __int128)a * b;
    return (uint64_t)product ^ (uint64_t)(product >> 64);
#else
    uint64_t high = (a >> 32) * (b & 0xFFFFFFFF) ^ (a & 0xFFFFFFFF) * (b >> 32);
    return a * b ^ high ^ (a >> 32) * (b >> 32);
#endif
}

ALWAYS_INLINE uint64_t hash_short(uint64_t word)
{
    return fold(word ^ 0x9E3779B97F4A7C15ull, 0xD6E8FEB86659FD93ull);
}

ALWAYS_INLINE uint64_t hash_middle(uint64_t first, uint64_t second)
{
    return fold(first ^ 0xA0761D6478BD642Full, second ^ 0xE7037ED1A0B428DBull);
}

ALWAYS_INLINE uint64_t to_big_endian(uint64_t bytes)
{
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    return __builtin_bswap64(bytes);
#else
    return bytes;
#endif
}

/* Returns the maximum number of keys that a sub-table may hold before it must grow. */
static inline uint64_t load_limit(const mr_table *table, mr_table_part part)
{
    uint64_t slots = (uint64_t)1 << table->part[part].bits;
    return slots * LOAD_PERCENT / 100;
}

/* Returns the first slot to probe in a table of 2^bits slots. */
static inline uint64_t home(uint64_t hash, unsigned bits)
{
    return hash >> (64 - bits);
}

/* Returns whether every sub-table can take `tokens` more keys, and the arena `bytes` more bytes. If not, sets
 * table->want to the part that must grow. */
static inline int has_room(mr_table *table, size_t tokens, size_t bytes)
{
    for (mr_table_part part = MR_PART_SHORT; part <= MR_PART_LONG; part++) {
        if (table->part[part].used + tokens > load_limit(table, part)) {
            table->want = part;
            return 0;
        }
    }
    if (bytes > table->arena_room) {
        table->want = MR_PART_ARENA;
        table->want_bytes = bytes;
        return 0;
    }
    return 1;
}

/* Copies a key of 16 bytes or more into the arena, which must have enough space. Returns a reference to the copy. */
static inline mr_ref keep(mr_table *table, const uint8_t *key, size_t len)
{
    uint64_t size = len;
    if (len >= MR_REF_LONG) {
        memcpy(table->arena, &size, 8);
        table->arena += 8;
        table->arena_room -= 8;
        size = MR_REF_LONG;
    }
    if (key != table->arena)
        memmove(table->arena, key, len);
    mr_ref ref = size << 48 | (uint64_t)(uintptr_t)table->arena;
    table->arena += len;
    table->arena_room -= len;
    return ref;
}

#endif
