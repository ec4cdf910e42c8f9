#include "corpus/mr_shingles.h"

#include "base/mr_cpu.h"
#include "corpus/mr_scripts.h"
#include "text/mr_unicode.h"
#include "strings/mr_unicode_tables.h"
#include "base/mr_utf8.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))

/* Bytes case-folded per step, bytes hashed per step, and the maximum bytes of an unfinished word that are copied to the
 * next piece. */
enum { STEP = 32, BLOCK = 16, CARRIED_MAX = 1024 };

/* Lowercases up to STEP ASCII bytes and replaces separators with NUL. Stops at a non-ASCII byte, and returns the number
 * of bytes converted. */
typedef size_t fold_fn(const uint8_t *from, uint8_t *to);

/* Returns a mask of the nonzero bytes in folded[0, 64). */
typedef uint64_t nonzero_mask_fn(const uint8_t *folded);

/* Returns whether a character belongs to a script without spaces. Not inlined, to keep the ASCII loop small. */
static __attribute__((noinline)) int is_unspaced_script(uint32_t point)
{
    return mr_scripts_weight_alone(point) != 0;
}

/* Case-folds the non-ASCII character at *cursor to `out`, and advances *cursor. A separator becomes NUL, and a
 * character that counts as a whole word is enclosed in NULs. Returns the end of the output. */
INLINE uint8_t *fold_character(const uint8_t **cursor, uint8_t *out)
{
    const uint8_t *from = *cursor;
    uint32_t point = mr_utf8_next(cursor);
    if (point - 0x430 < 0x30) { /* lower-case Cyrillic */
        memcpy(out, from, 2);
        return out + 2;
    }
    *out = 0;
    /* Han and Kana. */
    int is_common_cjk = (point - 0x4E00 < 0x5200) | (point - 0x3041 < 0x56) | (point - 0x30A1 < 0x5A);
    if (!is_common_cjk && !mr_unicode_is_token(point))
        return out + 1;
    if (is_common_cjk || (point >= MR_SCRIPTS_FIRST && is_unspaced_script(point))) {
        memcpy(out + 1, from, 4);
        out += 1 + (*cursor - from);
        *out = 0;
        return out + 1;
    }
    point = point == MR_DOTTED_CAPITAL_I ? 'i' : mr_unicode_fold(point);
    mr_utf8_put(out, point, mr_utf8_point_size(point));
    return out + mr_utf8_point_size(point);
}

/* Mixes up to BLOCK bytes, zero-padded, into a hash. Words never contain NUL, so the size need not be hashed. */
INLINE uint64_t hash_block(uint64_t hash, const uint8_t *data, size_t size)
{
    static const uint64_t ones[4] = {UINT64_MAX, UINT64_MAX};
    const uint8_t *mask = (const uint8_t *)ones + BLOCK - size;
    return mr_shingles_mix(hash ^ (mr_bytes_load(data, 8) & mr_bytes_load(mask, 8)),
                           mr_bytes_load(data + 8, 8) & mr_bytes_load(mask + 8, 8));
}

void mr_words_begin(mr_words *words, const uint8_t *text, size_t size)
{
    words->at = text, words->end = text + size;
    words->before = words->hashed = words->prefix[MR_SHINGLE_MAX - 1] = 0;
    words->count = words->has_open = 0;
}

/* Prepares the buffers for the next piece of text: moves the unfinished last word and the last prefix hashes to the
 * front. Returns the number of word bytes kept. */
static size_t carry_over(mr_words *words)
{
    size_t size = 0;
    if (words->has_open) {
        const uint16_t *edge = words->edges + 2 * words->count;
        const uint8_t *word = words->folded + edge[0];
        for (size = (size_t)(edge[1] - edge[0]); size > CARRIED_MAX; word += BLOCK, size -= BLOCK)
            words->hashed = hash_block(words->hashed, word, BLOCK);
        memmove(words->folded, word, size);
    }
    if (words->count)
        memmove(words->prefix, words->prefix + words->count, MR_SHINGLE_MAX * sizeof *words->prefix);
    words->before += words->count;
    return size;
}

/* Splits the next piece of the text into case-folded words, and computes their prefix hashes. Returns 0 at the end of
 * the text. */
INLINE int next_piece(mr_words *words, fold_fn fold, nonzero_mask_fn nonzero_mask, unsigned lowest_bit(uint64_t bits))
{
    const uint8_t *cursor = words->at, *end = words->end;
    if (cursor >= end)
        return 0;
    /* Step 1: case-fold the piece, with NUL for separators. The ASCII loop may overshoot the end of the text. */
    uint8_t *folded = words->folded, *out = folded + carry_over(words);
    while (cursor < end && out < folded + MR_SHINGLES_PIECE) {
        if (*cursor >= 0x80) {
            out = fold_character(&cursor, out);
        } else {
            size_t size;
            do
                size = fold(cursor, out), cursor += size, out += size;
            while (size == STEP && cursor < end && out < folded + MR_SHINGLES_PIECE);
        }
    }
    out -= cursor > end ? cursor - end : 0;
    memset(out, 0, 64 + BLOCK);
    words->at = cursor, words->has_open = cursor < end && out[-1];

    /* Step 2: find the word boundaries, where NUL and other bytes alternate. */
    uint16_t *edge = words->edges;
    uint64_t carry = 0;
    for (unsigned base = 0; folded + base <= out; base += 64) {
        uint64_t mask = nonzero_mask(folded + base), changes = mask ^ (mask << 1 | carry);
        uint16_t *stop = edge + __builtin_popcountll(changes);
        do /* 32 at a time, so that the iteration count is predictable */
#pragma GCC unroll 32
            for (int i = 0; i < 32; i++, changes &= changes - 1)
                *edge++ = (uint16_t)(base + lowest_bit(changes));
        while (changes);
        edge = stop, carry = mask >> 63;
    }
    /* Step 3: hash each complete word, and extend the polynomial prefix hash. */
    const size_t count = words->count = (uint32_t)(edge - words->edges) / 2 - words->has_open;
    uint64_t *prefix = words->prefix + MR_SHINGLE_MAX, sum = prefix[-1], hash = words->hashed;
#pragma GCC unroll 2
    for (size_t i = 0; i < count; i++, hash = 0) {
        size_t start = words->edges[2 * i], size = words->edges[2 * i + 1] - start;
        for (; __builtin_expect(size > BLOCK, 0); start += BLOCK, size -= BLOCK)
            hash = hash_block(hash, folded + start, BLOCK);
        prefix[i] = sum = sum * MR_SHINGLES_BASE + hash_block(hash, folded + start, size);
    }
    words->hashed = hash;
    return 1;
}

/* Returns MR_SHINGLES_BASE^n modulo 2^64. */
static uint64_t base_power(unsigned n)
{
    uint64_t power = 1;
    for (uint64_t square = MR_SHINGLES_BASE; n; n >>= 1, square *= square)
        power *= n & 1 ? square : 1;
    return power;
}

/* Returns the hash of the n words before index `end`, from two prefix hashes. `power` must be MR_SHINGLES_BASE^n. */
INLINE uint64_t shingle_hash(const mr_words *words, unsigned n, uint64_t power, size_t end)
{
    const uint64_t *last = words->prefix + MR_SHINGLE_MAX - 1 + end;
    return *last - *(last - n) * power;
}

uint64_t mr_words_shingle(const mr_words *words, unsigned n, size_t end)
{
    return shingle_hash(words, n, base_power(n), end);
}

/* Writes the hash of each n-gram that ends at a buffered word, and returns their count. The first n - 1 words of a text
 * end no n-gram. */
INLINE size_t all_shingles(const mr_words *words, unsigned n, uint64_t *restrict out)
{
    size_t first = words->before < n ? n - 1 - words->before : 0,
           count = words->count > first ? words->count - first : 0;
    const uint64_t power = base_power(n);
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++) {
        uint64_t hash = shingle_hash(words, n, power, first + i + 1);
        __asm__("" : "+r"(hash)); /* prevents vectorization: 64-bit vector multiplies are slower */
        out[i] = hash;
    }
    return count;
}

/* Tests the n-grams that end at the buffered words against a Bloom filter of mask + 1 words. Writes the index of each
 * hit's last word to `hit_words`, and returns the number of hits. */
INLINE size_t probe(const mr_words *words, unsigned n, const uint64_t *filter, size_t mask, uint16_t *hit_words)
{
    uint64_t hashes[MR_SHINGLES_WORDS], bits[MR_SHINGLES_WORDS];
    size_t count = all_shingles(words, n, hashes), first = words->count - count, hits = 0;
    for (size_t i = 0; i < count; i++)
        bits[i] = mr_shingles_bits(hashes[i]);
#pragma GCC unroll 4
    for (size_t i = 0; i < count; i++)
        if (__builtin_expect(!(bits[i] & ~filter[hashes[i] & mask]), 0))
            hit_words[hits++] = (uint16_t)(first + i);
    return hits;
}

mr_hash128 mr_words_hash(const mr_shingles_path *path, mr_words *words, const uint8_t *text, size_t size)
{
    mr_hash128 hash = {0, 0};
    for (mr_words_begin(words, text, size); path->next(words);)
        for (const uint64_t *word = words->prefix + MR_SHINGLE_MAX, *end = word + words->count; word < end; word++)
            hash = (mr_hash128){hash.high + mr_shingles_mix(hash.low ^ *word, 0), hash.low};
    return words->before + words->count ? hash : path->hash(text, size);
}

void mr_minhash_seed(mr_minhash *minhash, unsigned hashes, unsigned n, uint64_t seed)
{
    minhash->hashes = hashes, minhash->n = n;
    for (uint64_t i = 0; i < MR_MINHASH_MAX; i++) {
        const uint64_t input[2] = {seed, i}, random = mr_hash_xxh3((const uint8_t *)input, sizeof input, 0);
        minhash->multiply[i] = (uint32_t)random | 0x10001, minhash->add[i] = (uint32_t)(random >> 32);
    }
}

void mr_minhash_sign(const mr_shingles_path *path, mr_minhash *minhash, mr_words *words, const uint8_t *text,
                     size_t size, uint16_t *signature)
{
    uint64_t shingles[MR_SHINGLES_WORDS];
    memset(minhash->least, 0xFF, minhash->hashes * sizeof *minhash->least);
    for (mr_words_begin(words, text, size); path->next(words);)
        path->minimize(minhash, shingles, all_shingles(words, minhash->n, shingles));
    const uint64_t count = words->before + words->count;
    if (count < minhash->n) {
        shingles[0] = count ? mr_words_shingle(words, (unsigned)count, words->count) : path->hash(text, size).low;
        path->minimize(minhash, shingles, 1);
    }
    /* XOR both halves: a minimum's high bits are mostly 0, and its low bits depend only on the shingle's low bits. */
    for (size_t i = 0, hashes = minhash->hashes; i < hashes; i++)
        signature[i] = (uint16_t)(minhash->least[i] ^ minhash->least[i] >> 16);
}

/* Lowercases up to STEP leading ASCII bytes and replaces separators with NUL. Returns the number converted. */
static inline size_t fold_scalar(const uint8_t *from, uint8_t *to)
{
    size_t size = 0;
    for (; size < STEP && from[size] < 0x80; size++) {
        uint8_t byte = mr_unicode_ascii[128 + from[size]];
        to[size] = byte == '\n' ? 0 : byte;
    }
    return size;
}

static inline uint64_t nonzero_mask_scalar(const uint8_t *folded)
{
    uint64_t mask = 0;
    for (int i = 0; i < 64; i++)
        mask |= (uint64_t)(folded[i] != 0) << i;
    return mask;
}

/* Returns the index of the lowest set bit, or 63 if there is none. */
static inline unsigned lowest_bit_scalar(uint64_t bits)
{
    return (unsigned)__builtin_ctzll(bits | UINT64_C(1) << 63);
}

static int next_scalar(mr_words *words)
{
    return next_piece(words, fold_scalar, nonzero_mask_scalar, lowest_bit_scalar);
}

/* Updates the minimum of each MinHash function with `count` more shingles. */
static void minimize_scalar(mr_minhash *minhash, const uint64_t *shingles, size_t count)
{
    for (size_t i = 0; i < minhash->hashes; i++) {
        uint32_t minimum = minhash->least[i];
        for (size_t k = 0; k < count; k++) {
            uint32_t x = (uint32_t)(shingles[k] >> i % 2 * 32), multiplier = minhash->multiply[i];
            uint32_t value = ((x >> 16) * (multiplier & 0xFFFF0000) | (x * multiplier & 0xFFFF)) + minhash->add[i];
            minimum = value < minimum ? value : minimum;
        }
        minhash->least[i] = minimum;
    }
}

static size_t probe_scalar(const mr_words *words, unsigned n, const uint64_t *filter, size_t mask, uint16_t *hit_words)
{
    return probe(words, n, filter, mask, hit_words);
}

const mr_shingles_path mr_shingles_scalar = {next_scalar, minimize_scalar, probe_scalar, mr_hash_xxh3_128};

#if defined(__x86_64__)
#define LOAD(at) _mm256_loadu_si256((const __m256i *)(at))

/* Returns 0xFF for each byte in [first, first + count), and 0 for the others. */
MR_TARGET_AVX2 static inline __m256i in_range(__m256i bytes, int first, int count)
{
    __m256i biased = _mm256_add_epi8(bytes, _mm256_set1_epi8((char)(128 - first)));
    return _mm256_cmpgt_epi8(_mm256_set1_epi8((char)(count - 128)), biased);
}

/* Lowercases up to STEP leading ASCII bytes and replaces separators with NUL. Returns the number converted. */
MR_TARGET_AVX2 static inline size_t fold_avx2(const uint8_t *from, uint8_t *to)
{
    __m256i bytes = LOAD(from), lower = _mm256_or_si256(bytes, _mm256_set1_epi8(0x20));
    __m256i in_word = _mm256_or_si256(in_range(lower, 'a', 26), in_range(bytes, '0', 10));
    _mm256_storeu_si256((__m256i *)to, _mm256_and_si256(lower, in_word));
    /* A predicted branch, so that the address of the next load does not wait for this result. */
    if (__builtin_expect(_mm256_testz_si256(bytes, _mm256_set1_epi8(-128)), 1))
        return STEP;
    return _tzcnt_u32((unsigned)_mm256_movemask_epi8(bytes));
}

MR_TARGET_AVX2 static inline uint64_t nonzero_mask_avx2(const uint8_t *folded)
{
    uint64_t low = (uint32_t)_mm256_movemask_epi8(_mm256_cmpeq_epi8(LOAD(folded), _mm256_setzero_si256()));
    uint64_t high = (uint32_t)_mm256_movemask_epi8(_mm256_cmpeq_epi8(LOAD(folded + 32), _mm256_setzero_si256()));
    return ~(high << 32 | low);
}

MR_TARGET_AVX2 static inline unsigned lowest_bit_avx2(uint64_t bits)
{
    return (unsigned)_tzcnt_u64(bits);
}

MR_TARGET_AVX2 static int next_avx2(mr_words *words)
{
    return next_piece(words, fold_avx2, nonzero_mask_avx2, lowest_bit_avx2);
}

/* Updates the minimum of each MinHash function with `count` more shingles, MR_MINHASH_GROUP functions at a time. */
MR_TARGET_AVX2 static void minimize_avx2(mr_minhash *minhash, const uint64_t *shingles, size_t count)
{
    enum { VECTORS = MR_MINHASH_GROUP / 8 };
    for (size_t first = 0; first < minhash->hashes; first += MR_MINHASH_GROUP) {
        __m256i minima[VECTORS];
        for (int i = 0; i < VECTORS; i++)
            minima[i] = LOAD(minhash->least + first + 8 * i);
        for (size_t k = 0; k < count; k++) {
            __m256i halves = _mm256_set1_epi64x((long long)shingles[k]);
            for (int i = 0; i < VECTORS; i++) {
                __m256i product = _mm256_mullo_epi16(halves, LOAD(minhash->multiply + first + 8 * i));
                minima[i] = _mm256_min_epu32(minima[i], _mm256_add_epi32(product, LOAD(minhash->add + first + 8 * i)));
            }
        }
        for (int i = 0; i < VECTORS; i++)
            _mm256_storeu_si256((__m256i *)(minhash->least + first + 8 * i), minima[i]);
    }
}

MR_TARGET_AVX2 static size_t probe_avx2(const mr_words *words, unsigned n, const uint64_t *filter, size_t mask,
                                        uint16_t *hit_words)
{
    return probe(words, n, filter, mask, hit_words);
}

const mr_shingles_path mr_shingles_avx2 = {next_avx2, minimize_avx2, probe_avx2, mr_hash_xxh3_128_avx2};
#endif
