/* AVX-512: one register per lane; VPCOMPRESSB (VBMI2) finds the indices. */
#include "base/mr_cpu.h"
#if defined(__x86_64__)
#define MR_TARGET MR_TARGET_AVX512
#include <immintrin.h>

#include "text/mr_tokenize_impl.h"

/* Returns one bit for each of 64 bytes, set if it is not whitespace. mr_tokenize_avx2.c explains the table. */
MR_INLINE uint64_t mask_whitespace(const uint8_t *lane)
{
    const __m512i table = _mm512_broadcast_i32x4(_mm_setr_epi8(' ', 0, 0, 0, 0, 0, 0, 0, 0, 9, 10, 11, 12, 13, 0, 0));
    __m512i bytes = _mm512_loadu_si512(lane);
    return _mm512_cmpneq_epi8_mask(_mm512_shuffle_epi8(table, bytes), bytes);
}

/* Returns one bit for each of 64 bytes, set if it is in [A-Za-z0-9_]. mr_tokenize_avx2.c explains the tables. */
MR_INLINE uint64_t mask_ascii(const uint8_t *lane)
{
    const __m512i by_low = _mm512_broadcast_i32x4(_mm_setr_epi8(5, 7, 7, 7, 7, 7, 7, 7, 7, 7, 6, 2, 2, 2, 2, 10));
    const __m512i by_high = _mm512_broadcast_i32x4(_mm_setr_epi8(0, 0, 0, 1, 2, 12, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0));
    __m512i bytes = _mm512_loadu_si512(lane);
    __m512i high = _mm512_and_si512(_mm512_srli_epi16(bytes, 4), _mm512_set1_epi8(15));
    return _mm512_test_epi8_mask(_mm512_shuffle_epi8(by_low, bytes), _mm512_shuffle_epi8(by_high, high));
}

/* Returns one bit for each of 64 bytes, set if it is not LF. */
MR_INLINE uint64_t mask_lines(const uint8_t *lane)
{
    return _mm512_cmpneq_epi8_mask(_mm512_loadu_si512(lane), _mm512_set1_epi8('\n'));
}

static const uint8_t positions[MR_LANE] = {
    0,  1,  2,  3,  4,  5,  6,  7,  8,  9,  10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21,
    22, 23, 24, 25, 26, 27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43,
    44, 45, 46, 47, 48, 49, 50, 51, 52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 62, 63,
};

/* Returns the indices of a mask's set bits, one per byte. It compresses into a register, because the form that
 * compresses directly to memory is microcoded on Zen 4 (measured there: 47 ns against 1.4 ns). */
MR_INLINE __m512i pack_indices(uint64_t bits)
{
    return _mm512_maskz_compress_epi8(bits, _mm512_loadu_si512(positions));
}

/* Widens 32 byte indices to 16 bits, adds `base`, and stores them. */
MR_INLINE void store_half(uint16_t *out, __m256i packed, uint32_t base)
{
    _mm512_storeu_si512(out, _mm512_add_epi16(_mm512_cvtepu8_epi16(packed), _mm512_set1_epi16((short)base)));
}

/* Writes base + i for each of at most 32 set bits i, and returns their number. */
MR_INLINE uint32_t write_indices(uint16_t *out, uint64_t bits, uint32_t base)
{
    store_half(out, _mm512_castsi512_si256(pack_indices(bits)), base);
    return (uint32_t)_mm_popcnt_u64(bits);
}

/* Writes base + i for each of up to 64 set bits i, and returns their number. */
MR_INLINE uint32_t write_indices_all(uint16_t *out, uint64_t bits, uint32_t base)
{
    __m512i packed = pack_indices(bits);
    uint32_t count = (uint32_t)_mm_popcnt_u64(bits);
    store_half(out, _mm512_castsi512_si256(packed), base);
    if (__builtin_expect(count > 32, 0))
        store_half(out + 32, _mm512_extracti64x4_epi64(packed, 1), base);
    return count;
}

MR_TARGET void mr_tokenize_whitespace_avx512(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_whitespace, write_indices, 0);
}

MR_TARGET void mr_tokenize_ascii_avx512(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_ascii, write_indices, 0);
}

MR_TARGET void mr_tokenize_lines_avx512(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_lines, write_indices_all, 1);
}
#else
typedef int mr_tokenize_avx512_empty; /* ISO C requires at least one declaration in a file */
#endif
