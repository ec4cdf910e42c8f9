/* Hashes the words and word n-grams (shingles) of a text, a piece at a time, and computes MinHash signatures.
 *
 * Words are the folded tokens of mr_unicode.h, but each character of a script without spaces (mr_scripts.h) is a word.
 * The text must be valid UTF-8, followed by 32 readable bytes.
 *
 * Each word has the polynomial hash of all words up to it, so that an n-gram of any length costs one multiplication.
 */
#ifndef MR_SHINGLES_H
#define MR_SHINGLES_H

#include "base/mr_hash.h"

#define MR_SHINGLE_MAX 64      /* words of an n-gram */
#define MR_SHINGLES_PIECE 4096 /* about so many bytes are folded at a time */
#define MR_SHINGLES_WORDS (MR_SHINGLES_PIECE / 2 + 64)
#define MR_SHINGLES_BASE 0x9FB21C651E98DF25u /* of the polynomial hash */
#define MR_MINHASH_GROUP 56                  /* hash functions that are computed together, in registers */
#define MR_MINHASH_MAX (20 * MR_MINHASH_GROUP)

typedef struct {
    const uint8_t *at, *end;
    uint64_t before;   /* words before this piece */
    uint32_t count;    /* words in it; word i is folded[edges[2 * i], edges[2 * i + 1]) */
    uint32_t has_open; /* another word follows them, which may go on in the next piece */
    uint64_t hashed;   /* hash of the bytes that were dropped from that, if it is very long */
    uint64_t prefix[MR_SHINGLE_MAX + MR_SHINGLES_WORDS]; /* word i is at MR_SHINGLE_MAX + i */
    uint16_t edges[2 * MR_SHINGLES_WORDS];
    uint8_t folded[MR_SHINGLES_PIECE + 192];
} mr_words;

/* Function i is multiply[i] * x + add[i], where x is the low half of a shingle's hash for even i and else the high
 * half. So even texts of one shingle are told apart by 64 bits. The product is that of each 16 bits alone, which is
 * faster. */
typedef struct {
    uint32_t hashes, n;
    uint32_t multiply[MR_MINHASH_MAX], add[MR_MINHASH_MAX], least[MR_MINHASH_MAX];
} mr_minhash;

typedef struct mr_shingles_path {
    int (*next)(mr_words *words); /* reads the next piece; returns 0 if there is none */
    void (*minimize)(mr_minhash *minhash, const uint64_t *shingles, size_t count);
    /* Writes the numbers of the piece's words that end an n-gram in a Bloom filter of mask + 1 words; returns how
     * many. */
    size_t (*probe)(const mr_words *words, unsigned n, const uint64_t *filter, size_t mask, uint16_t *found);
    mr_hash128 (*hash)(const uint8_t *text, size_t size); /* XXH3-128 */
} mr_shingles_path;

extern const mr_shingles_path mr_shingles_scalar, mr_shingles_avx2;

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

void mr_words_begin(mr_words *words, const uint8_t *text, size_t size);

/* Returns the hash of the n words before word `end` of the piece. The text must have so many there. */
uint64_t mr_words_shingle(const mr_words *words, unsigned n, size_t end);

/* Returns a hash of the words of a text, or of its bytes if it has none. */
mr_hash128 mr_words_hash(const mr_shingles_path *path, mr_words *words, const uint8_t *text, size_t size);

void mr_minhash_seed(mr_minhash *minhash, unsigned hashes, unsigned n, uint64_t seed);

/* Writes 16 bits of each minimum. Fewer than n words are one shingle, and so are the bytes of a text without words. */
void mr_minhash_sign(const mr_shingles_path *path, mr_minhash *minhash, mr_words *words, const uint8_t *text,
                     size_t size, uint16_t *signature);

#endif
