#include "text/mr_token_words.h"
#include "base/mr_cpu.h"
#include "base/mr_key.h"

/* Splits tokens [first, n) by length. A token of up to seven bytes is packed into an integer in `words` (mr_key.h), and
 * `longer` gets the indices of the rest. `short_count` is the number of short tokens before `first`. Returns the total
 * number of short tokens. */
static inline size_t split_by_length(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t first,
                                     size_t n, size_t short_count, uint64_t *words, uint16_t *longer)
{
    for (size_t i = first; i < n; i++) { /* branch-free: write to both arrays, and advance in only one */
        const size_t len = (size_t)end[i] - start[i];
        words[short_count] = (mr_load64_be(text + start[i]) & mr_word_masks[len % 8]) + len + 1;
        longer[i - short_count] = (uint16_t)i;
        short_count += len <= MR_WORD_BYTES;
    }
    return short_count;
}

size_t mr_token_words_scalar(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n, uint64_t *words,
                             uint16_t *longer)
{
    return split_by_length(text, start, end, 0, n, 0, words, longer);
}

#if defined(__x86_64__)
#include <immintrin.h>

/* Indexed by a 4-bit mask of long tokens: the permutation of 32-bit elements that moves the short tokens' words to the
 * front. */
static const _Alignas(32) uint32_t short_halves[16][8] = {
    {0, 1, 2, 3, 4, 5, 6, 7},
    {2, 3, 4, 5, 6, 7},
    {0, 1, 4, 5, 6, 7},
    {4, 5, 6, 7},
    {0, 1, 2, 3, 6, 7},
    {2, 3, 6, 7},
    {0, 1, 6, 7},
    {6, 7},
    {0, 1, 2, 3, 4, 5},
    {2, 3, 4, 5},
    {0, 1, 4, 5},
    {4, 5},
    {0, 1, 2, 3},
    {2, 3},
    {0, 1},
    {0},
};

/* Indexed by the same mask: the indices of its set bits, packed as 16-bit numbers. */
static const uint64_t longer_lanes[16] = {
    0x0, 0x0,     0x1,     0x10000,     0x2,     0x20000,     0x20001,     0x200010000,
    0x3, 0x30000, 0x30001, 0x300010000, 0x30002, 0x300020000, 0x300020001, 0x3000200010000,
};

/* Loads eight bytes at each of four offsets. A gather instruction is several times slower on some processors. */
MR_TARGET_AVX2 static inline __m256i load_four(const uint8_t *text, const uint16_t *start)
{
    const __m256i first = _mm256_set1_epi64x((long long)mr_load64(text + start[0]));
    const __m256i second = _mm256_set1_epi64x((long long)mr_load64(text + start[1]));
    const __m256i third = _mm256_set1_epi64x((long long)mr_load64(text + start[2]));
    const __m256i fourth = _mm256_set1_epi64x((long long)mr_load64(text + start[3]));
    return _mm256_blend_epi32(_mm256_blend_epi32(first, second, 0x0C), _mm256_blend_epi32(third, fourth, 0xC0), 0xF0);
}

/* Splits n tokens by length, four at a time. A token of up to seven bytes is packed into an integer in `words`, its
 * prefix word (mr_key.h), and `longer` gets the indices of the rest. Returns the number of short tokens. */
MR_TARGET_AVX2 size_t mr_token_words_avx2(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n,
                                          uint64_t *words, uint16_t *longer)
{
    const __m256i minus_one = _mm256_set1_epi64x(-1);
    const __m256i byte_swap = _mm256_setr_epi8(7, 6, 5, 4, 3, 2, 1, 0, 15, 14, 13, 12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 2,
                                               1, 0, 15, 14, 13, 12, 11, 10, 9, 8);
    size_t i = 0;
    size_t long_count = 0;
    for (; i + 4 <= n; i += 4) {
        /* Build four prefix words: zero the bytes past each token, swap to big-endian, and add length + 1. */
        const __m128i starts = _mm_loadl_epi64((const __m128i *)(start + i));
        const __m128i ends = _mm_loadl_epi64((const __m128i *)(end + i));
        const __m256i lens = _mm256_cvtepu16_epi64(_mm_sub_epi16(ends, starts));
        const __m256i beyond = _mm256_sllv_epi64(minus_one, _mm256_slli_epi64(lens, 3));
        const __m256i bytes = _mm256_shuffle_epi8(_mm256_andnot_si256(beyond, load_four(text, start + i)), byte_swap);
        const __m256i four_words = _mm256_or_si256(bytes, _mm256_sub_epi64(lens, minus_one));

        /* Append the short tokens' words and the long tokens' indices. */
        const __m256i is_longer = _mm256_cmpgt_epi64(lens, _mm256_set1_epi64x(MR_WORD_BYTES));
        const unsigned mask = (unsigned)_mm256_movemask_pd(_mm256_castsi256_pd(is_longer));
        const __m256i to_front = _mm256_load_si256((const __m256i *)short_halves[mask]);
        _mm256_storeu_si256((__m256i *)(words + i - long_count), _mm256_permutevar8x32_epi32(four_words, to_front));
        const uint64_t indices = longer_lanes[mask] + i * 0x0001000100010001u;
        memcpy(longer + long_count, &indices, sizeof indices);
        long_count += (size_t)_mm_popcnt_u32(mask);
    }
    return split_by_length(text, start, end, i, n, i - long_count, words, longer);
}
#endif
