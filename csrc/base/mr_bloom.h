/* Which keys may be in a set: a Bloom filter whose bits of one key are in one block of 32 bytes, so that a question
 * costs one cache miss at most (Putze, Sanders and Singler, "Cache-, Hash- and Space-Efficient Bloom Filters", 2007,
 * section 3). The upper half of a hash chooses the block, and the lower half one bit in each of its 8 words.
 *
 * With 16 bits a key, it takes about 1 of 400 other keys to be in the set.
 */
#ifndef MR_BLOOM_H
#define MR_BLOOM_H

#include <stddef.h>
#include <stdint.h>

#define MR_BLOOM_WORDS 8 /* of a block */
#define MR_BLOOM_KEYS 16 /* for which a block is large enough */

typedef struct {
    uint32_t *words; /* of all blocks; the caller has zeroed them */
    uint64_t blocks; /* 1 to 2^32 */
} mr_bloom;

static inline uint32_t *mr_bloom_block(const mr_bloom *set, uint64_t hash)
{
    return set->words + MR_BLOOM_WORDS * ((hash >> 32) * set->blocks >> 32);
}

static inline void mr_bloom_prefetch(const mr_bloom *set, uint64_t hash)
{
    __builtin_prefetch(mr_bloom_block(set, hash));
}

/* Returns the bit of a word: odd numbers that have nothing to do with each other spread the hash differently. */
static inline uint32_t mr_bloom_bit(uint64_t hash, unsigned word)
{
    static const uint32_t odd[MR_BLOOM_WORDS] = {
        0x9E3779B1u, 0x85EBCA77u, 0xC2B2AE3Du, 0x27D4EB2Fu, 0x165667B1u, 0xD3A2646Du, 0xFD7046C5u, 0xB55A4F09u,
    };
    return 1u << ((uint32_t)hash * odd[word] >> 27);
}

static inline void mr_bloom_add(const mr_bloom *set, uint64_t hash)
{
    uint32_t *block = mr_bloom_block(set, hash);
    for (unsigned word = 0; word < MR_BLOOM_WORDS; word++)
        block[word] |= mr_bloom_bit(hash, word);
}

/* Returns 0 only if nobody has added the key. */
static inline int mr_bloom_has(const mr_bloom *set, uint64_t hash)
{
    const uint32_t *block = mr_bloom_block(set, hash);
    uint32_t missing = 0;
    for (unsigned word = 0; word < MR_BLOOM_WORDS; word++)
        missing |= ~block[word] & mr_bloom_bit(hash, word);
    return !missing;
}

#endif
