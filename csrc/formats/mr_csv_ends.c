#include "formats/mr_csv_ends.h"

#include "base/mr_cpu.h"

#define INLINE static inline __attribute__((always_inline))
#define GROUP 8 /* offsets written per loop iteration */

/* Converts bit masks of delimiters and line ends to byte offsets. Appends each offset to `ends`, and the index in
 * `ends` of each line end to `lines`. `counts` holds the lengths of both arrays, and is updated. */
INLINE void find_ends(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends, uint32_t *lines,
                      uint32_t counts[2])
{
    uint32_t end_count = counts[0], line_count = counts[1];
    for (; lanes; lanes--, masks += MR_MASK_BYTES, offset += MR_MASK_LANE) {
        uint64_t separators = masks[0] | masks[1], line_ends = masks[1];
        uint32_t *out = lines + line_count;
        line_count += (uint32_t)__builtin_popcountll(line_ends);
        /* The index of a line end is the number of separators before it. */
        do {
            for (int i = 0; i < 2; i++, line_ends &= line_ends - 1)
                *out++ = end_count + (uint32_t)__builtin_popcountll(separators & ~line_ends & (line_ends - 1));
        } while (line_ends);
        out = ends + end_count;
        end_count += (uint32_t)__builtin_popcountll(separators);
        /* Setting bit 63 keeps ctz defined after the mask is exhausted. */
        do {
            for (int i = 0; i < GROUP; i++, separators &= separators - 1)
                *out++ = offset + (uint32_t)__builtin_ctzll(separators | (uint64_t)1 << 63);
        } while (separators);
    }
    counts[0] = end_count, counts[1] = line_count;
}

void mr_csv_ends_scalar(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends, uint32_t *lines,
                        uint32_t counts[2])
{
    find_ends(masks, lanes, offset, ends, lines, counts);
}

#if defined(__x86_64__)
#include <immintrin.h>

MR_TARGET_AVX2 void mr_csv_ends_avx2(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends,
                                     uint32_t *lines, uint32_t counts[2])
{
    find_ends(masks, lanes, offset, ends, lines, counts);
}

/* Writes `base` plus the index of each set bit to `out`, and returns the number of set bits. */
MR_TARGET_AVX512 INLINE uint32_t put_indices(uint64_t bits, uint32_t base, uint32_t *out)
{
    const __m512i all =
        _mm512_set_epi64(0x3F3E3D3C3B3A3938, 0x3736353433323130, 0x2F2E2D2C2B2A2928, 0x2726252423222120,
                         0x1F1E1D1C1B1A1918, 0x1716151413121110, 0x0F0E0D0C0B0A0908, 0x0706050403020100);
    __m512i indices = _mm512_mask_compress_epi8(all, bits, all), bases = _mm512_set1_epi32((int)base);
    uint32_t count = (uint32_t)__builtin_popcountll(bits), done = 0;
    do {
        _mm512_storeu_si512(out + done, _mm512_add_epi32(_mm512_cvtepu8_epi32(_mm512_castsi512_si128(indices)), bases));
        indices = _mm512_alignr_epi32(indices, indices, 4);
    } while ((done += 16) < count);
    return count;
}

/* Converts bit masks of delimiters and line ends to byte offsets in `ends`, and appends the index in `ends` of each
 * line end to `lines`. `counts` holds the lengths of both arrays. */
MR_TARGET_AVX512 void mr_csv_ends_avx512(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends,
                                         uint32_t *lines, uint32_t counts[2])
{
    uint32_t end_count = counts[0], line_count = counts[1];
    for (; lanes; lanes--, masks += MR_MASK_BYTES, offset += MR_MASK_LANE) {
        uint64_t separators = masks[0] | masks[1];
        line_count += put_indices(_pext_u64(masks[1], separators), end_count, lines + line_count);
        end_count += put_indices(separators, offset, ends + end_count);
    }
    counts[0] = end_count, counts[1] = line_count;
}
#endif
