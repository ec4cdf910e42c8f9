/* A blocked Bloom filter. All bits of a key are in one 32-byte block, so a lookup costs at most one cache miss (Putze,
 * Sanders and Singler, "Cache-, Hash- and Space-Efficient Bloom Filters", 2007, section 3). The upper half of the hash
 * selects the block, and the lower half selects one bit in each of its 8 words.
 *
 * At 16 bits per key, the false positive rate is about 1 in 400.
 */
#ifndef MR_BLOOM_H
#define MR_BLOOM_H

#include <stddef.h>
#include <stdint.h>

#define MR_BLOOM_WORDS 8 /* 32-bit words per block */
#define MR_BLOOM_KEYS 16 /* keys per block, which gives 16 bits per key */

typedef struct {
    uint32_t *words; /* all blocks, zeroed by the caller */
    uint64_t blocks; /* 1 to 2^32 */
} mr_bloom;

/* Returns the block that holds the bits for `hash`. */
static inline uint32_t *mr_bloom_block(const mr_bloom *set, uint64_t hash)
{
    return set->words + MR_BLOOM_WORDS * ((hash >> 32) * set->blocks >> 32);
}

static inline void mr_bloom_prefetch(const mr_bloom *set, uint64_t hash)
{
    __builtin_prefetch(mr_bloom_block(set, hash));
}

/* Returns the bit that `hash` sets in one word of its block. Each word uses an unrelated odd multiplier. */
static inline uint32_t mr_bloom_bit(uint64_t hash, unsigned word)
{
    static const uint32_t multipliers[MR_BLOOM_WORDS] = {
        0x9E3779B1u, 0x85EBCA77u, 0xC2B2AE3Du, 0x27D4EB2Fu, 0x165667B1u, 0xD3A2646Du, 0xFD7046C5u, 0xB55A4F09u,
    };
    return 1u << ((uint32_t)hash * multipliers[word] >> 27);
}

static inline void mr_bloom_add(const mr_bloom *set, uint64_t hash)
{
    uint32_t *block = mr_bloom_block(set, hash);
    for (unsigned word = 0; word < MR_BLOOM_WORDS; word++)
        block[word] |= mr_bloom_bit(hash, word);
}

/* Returns whether the key may be in the set. False positives are possible; false negatives are not. */
static inline int mr_bloom_has(const mr_bloom *set, uint64_t hash)
{
    const uint32_t *block = mr_bloom_block(set, hash);
    uint32_t missing = 0;
    for (unsigned word = 0; word < MR_BLOOM_WORDS; word++)
        missing |= ~block[word] & mr_bloom_bit(hash, word);
    return !missing;
}

#endif
