/* Hashes the words and word n-grams (shingles) of a text, and computes MinHash signatures.
 *
 * Words are the case-folded tokens of mr_unicode.h, except that each character of a script without spaces
 * (mr_scripts.h) is a separate word. The text must be valid UTF-8, followed by 32 readable bytes. It is processed in
 * *pieces* of bounded size.
 *
 * For each word, the reader stores the polynomial hash of all words up to it. The hash of an n-gram of any length then
 * costs one multiplication.
 */
#ifndef MR_SHINGLES_H
#define MR_SHINGLES_H

#include "base/mr_hash.h"

#define MR_SHINGLE_MAX 64      /* maximum words per n-gram */
#define MR_SHINGLES_PIECE 4096 /* approximate size of a piece after case folding, in bytes */
#define MR_SHINGLES_WORDS (MR_SHINGLES_PIECE / 2 + 64)
#define MR_SHINGLES_BASE 0x9FB21C651E98DF25u /* base of the polynomial hash */
#define MR_MINHASH_GROUP 56                  /* hash functions that are computed together, in registers */
#define MR_MINHASH_MAX (20 * MR_MINHASH_GROUP)

/* A reader that splits the text [at, end) into words, one piece at a time. */
typedef struct {
    const uint8_t *at, *end;
    uint64_t before;   /* words before this piece */
    uint32_t count;    /* words in this piece; word i is folded[edges[2 * i], edges[2 * i + 1]) */
    uint32_t has_open; /* the piece ends in one more word, which may continue in the next piece */
    uint64_t hashed;   /* if that word is very long, the hash of its leading bytes, which were dropped */
    uint64_t prefix[MR_SHINGLE_MAX + MR_SHINGLES_WORDS]; /* the prefix hash of word i is at MR_SHINGLE_MAX + i */
    uint16_t edges[2 * MR_SHINGLES_WORDS];
    uint8_t folded[MR_SHINGLES_PIECE + 192];
} mr_words;

/* MinHash state for `hashes` hash functions over n-grams. Function i is multiply[i] * x + add[i], and least[i] is its
 * minimum so far. x is the low half of a shingle's hash for even i and the high half for odd i, so all 64 bits
 * distinguish even single-shingle texts. The two 16-bit halves are multiplied separately, which is faster. */
typedef struct {
    uint32_t hashes, n;
    uint32_t multiply[MR_MINHASH_MAX], add[MR_MINHASH_MAX], least[MR_MINHASH_MAX];
} mr_minhash;

typedef struct mr_shingles_path {
    int (*next)(mr_words *words); /* reads the next piece; returns 0 if there is none */
    void (*minimize)(mr_minhash *minhash, const uint64_t *shingles, size_t count);
    /* Tests the piece's n-grams against a Bloom filter of mask + 1 words. Writes the index of each hit's last word to
     * `hit_words`, and returns the number of hits. */
    size_t (*probe)(const mr_words *words, unsigned n, const uint64_t *filter, size_t mask, uint16_t *hit_words);
    mr_hash128 (*hash)(const uint8_t *text, size_t size); /* XXH3-128 */
} mr_shingles_path;

extern const mr_shingles_path mr_shingles_scalar, mr_shingles_avx2;

/* Hashes two 64-bit words by XORing the halves of their 128-bit product. */
static inline uint64_t mr_shingles_mix(uint64_t a, uint64_t b)
{
    __extension__ unsigned __int128 product = (unsigned __int128)(a ^ 0xA0761D6478BD642Fu) * (b ^ 0xE7037ED1A0B428DBu);
    return (uint64_t)product ^ (uint64_t)(product >> 64);
}

/* Returns the bits that a hash sets in its word of the Bloom filter. */
static inline uint64_t mr_shingles_bits(uint64_t hash)
{
    return UINT64_C(1) << (hash >> 58) | UINT64_C(1) << (hash >> 52 & 63) | UINT64_C(1) << (hash >> 46 & 63);
}

/* Starts splitting a text into words. Call mr_shingles_path.next to buffer the first of them. */
void mr_words_begin(mr_words *words, const uint8_t *text, size_t size);

/* Returns the hash of the n words before index `end` of the buffered words. At least n words of the text must precede
 * it. */
uint64_t mr_words_shingle(const mr_words *words, unsigned n, size_t end);

/* Returns a hash of the words of a text, or of its bytes if it has none. */
mr_hash128 mr_words_hash(const mr_shingles_path *path, mr_words *words, const uint8_t *text, size_t size);

/* Derives `hashes` hash functions for n-grams from a seed. */
void mr_minhash_seed(mr_minhash *minhash, unsigned hashes, unsigned n, uint64_t seed);

/* Writes the MinHash signature of a text, 16 bits per hash function. A text with fewer than n words is a single
 * shingle. If it has no words, that shingle is the hash of its bytes. */
void mr_minhash_sign(const mr_shingles_path *path, mr_minhash *minhash, mr_words *words, const uint8_t *text,
                     size_t size, uint16_t *signature);

#endif
