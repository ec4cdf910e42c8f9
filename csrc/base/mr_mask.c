#include "base/mr_mask.h"

#include <string.h>

#include "base/mr_cpu.h"

#define ONES 0x0101010101010101ull
#define TOP_BITS 0x8080808080808080ull

/* Packs the top bit of each byte into an 8-bit mask, with the first byte in bit 0. All other input bits must be 0. */
static uint64_t pack_top_bits(uint64_t top_bits)
{
    return (top_bits >> 7) * 0x0102040810204080ull >> 56;
}

/* For each 64-byte lane of text, writes one bit mask per wanted byte, marking where that byte occurs. */
void mr_mask_scalar(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks)
{
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += MR_MASK_BYTES) {
        for (unsigned b = 0; b < MR_MASK_BYTES; b++) {
            uint64_t matches = 0;
            for (unsigned i = 0; i < MR_MASK_LANE; i += 8) {
                uint64_t word;
                memcpy(&word, text + i, 8);
#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
                word = __builtin_bswap64(word);
#endif
                word ^= wanted[b] * ONES;
                /* A byte is zero if neither it nor its lower seven bits plus 0x7F have the top bit set. */
                uint64_t zero_bytes = ~(((word & ~TOP_BITS) + ~TOP_BITS) | word) & TOP_BITS;
                matches |= pack_top_bits(zero_bytes) << i;
            }
            masks[b] = matches;
        }
    }
}

/* For each 64-byte lane of text, writes four bit masks: quotes, backslashes, structural characters and LF. */
void mr_mask_json_scalar(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    static const uint8_t kind[128] = {['"'] = 1, ['\\'] = 2, ['{'] = 3, ['}'] = 3, ['['] = 3,
                                      [']'] = 3, [':'] = 3,  [','] = 3, ['\n'] = 4};
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        uint64_t mask_by_kind[5] = {0};
        for (unsigned i = 0; i < MR_MASK_LANE; i++)
            mask_by_kind[text[i] < 128 ? kind[text[i]] : 0] |= (uint64_t)1 << i;
        memcpy(masks, mask_by_kind + 1, 4 * sizeof *masks);
    }
}

#if defined(__x86_64__)
#include <immintrin.h>

MR_TARGET_AVX2 void mr_mask_avx2(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks)
{
    __m256i byte[MR_MASK_BYTES];
    for (unsigned b = 0; b < MR_MASK_BYTES; b++)
        byte[b] = _mm256_set1_epi8((char)wanted[b]);
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += MR_MASK_BYTES) {
        __m256i low = _mm256_loadu_si256((const void *)text), high = _mm256_loadu_si256((const void *)(text + 32));
        for (unsigned b = 0; b < MR_MASK_BYTES; b++)
            masks[b] = (uint32_t)_mm256_movemask_epi8(_mm256_cmpeq_epi8(low, byte[b])) |
                       (uint64_t)(uint32_t)_mm256_movemask_epi8(_mm256_cmpeq_epi8(high, byte[b])) << 32;
    }
}

MR_TARGET_AVX512 void mr_mask_avx512(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks)
{
    __m512i byte[MR_MASK_BYTES];
    for (unsigned b = 0; b < MR_MASK_BYTES; b++)
        byte[b] = _mm512_set1_epi8((char)wanted[b]);
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += MR_MASK_BYTES) {
        __m512i lane = _mm512_loadu_si512((const void *)text);
        for (unsigned b = 0; b < MR_MASK_BYTES; b++)
            masks[b] = _mm512_cmpeq_epi8_mask(lane, byte[b]);
    }
}

/* For each 64-byte lane of text, writes four bit masks: quotes, backslashes, structural characters and LF. Setting bit
 * 0x20 maps [ to { and ] to }, and no other byte to either, so two comparisons find all four brackets. */
MR_TARGET_AVX2 void mr_mask_json_avx2(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    const __m256i quote = _mm256_set1_epi8('"'), backslash = _mm256_set1_epi8('\\'), newline = _mm256_set1_epi8('\n');
    const __m256i open = _mm256_set1_epi8('{'), close = _mm256_set1_epi8('}'), case_bit = _mm256_set1_epi8(0x20);
    const __m256i colon = _mm256_set1_epi8(':'), comma = _mm256_set1_epi8(',');
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        uint64_t lane_masks[4] = {0};
        for (unsigned half = 0; half < 2; half++) {
            __m256i bytes = _mm256_loadu_si256((const void *)(text + 32 * half)),
                    folded = _mm256_or_si256(bytes, case_bit);
            __m256i brackets = _mm256_or_si256(_mm256_cmpeq_epi8(folded, open), _mm256_cmpeq_epi8(folded, close));
            __m256i separators = _mm256_or_si256(_mm256_cmpeq_epi8(bytes, colon), _mm256_cmpeq_epi8(bytes, comma));
            __m256i kinds[4] = {_mm256_cmpeq_epi8(bytes, quote), _mm256_cmpeq_epi8(bytes, backslash),
                                _mm256_or_si256(brackets, separators), _mm256_cmpeq_epi8(bytes, newline)};
            for (unsigned k = 0; k < 4; k++)
                lane_masks[k] |= (uint64_t)(uint32_t)_mm256_movemask_epi8(kinds[k]) << 32 * half;
        }
        memcpy(masks, lane_masks, sizeof lane_masks);
    }
}

MR_TARGET_AVX512 void mr_mask_json_avx512(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    const __m512i quote = _mm512_set1_epi8('"'), backslash = _mm512_set1_epi8('\\'), newline = _mm512_set1_epi8('\n');
    const __m512i open = _mm512_set1_epi8('{'), close = _mm512_set1_epi8('}'), case_bit = _mm512_set1_epi8(0x20);
    const __m512i colon = _mm512_set1_epi8(':'), comma = _mm512_set1_epi8(',');
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        __m512i bytes = _mm512_loadu_si512((const void *)text), folded = _mm512_or_si512(bytes, case_bit);
        masks[0] = _mm512_cmpeq_epi8_mask(bytes, quote);
        masks[1] = _mm512_cmpeq_epi8_mask(bytes, backslash);
        masks[2] = _mm512_cmpeq_epi8_mask(folded, open) | _mm512_cmpeq_epi8_mask(folded, close) |
                   _mm512_cmpeq_epi8_mask(bytes, colon) | _mm512_cmpeq_epi8_mask(bytes, comma);
        masks[3] = _mm512_cmpeq_epi8_mask(bytes, newline);
    }
}
#elif defined(__aarch64__)
#include <arm_neon.h>

void mr_mask_neon(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks)
{
    /* NEON has no movemask: give each matching byte the weight of its bit, then add neighbors pairwise. */
    static const uint8_t bit_weights[16] = {1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128};
    const uint8x16_t weights = vld1q_u8(bit_weights);
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += MR_MASK_BYTES) {
        uint8x16x4_t lane = {{vld1q_u8(text), vld1q_u8(text + 16), vld1q_u8(text + 32), vld1q_u8(text + 48)}};
        for (unsigned b = 0; b < MR_MASK_BYTES; b++) {
            uint8x16_t byte = vdupq_n_u8(wanted[b]), part[4];
            for (unsigned i = 0; i < 4; i++)
                part[i] = vandq_u8(vceqq_u8(lane.val[i], byte), weights);
            uint8x16_t sum = vpaddq_u8(vpaddq_u8(part[0], part[1]), vpaddq_u8(part[2], part[3]));
            masks[b] = vgetq_lane_u64(vreinterpretq_u64_u8(vpaddq_u8(sum, sum)), 0);
        }
    }
}

void mr_mask_json_neon(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    static const uint8_t wanted[3][MR_MASK_BYTES] = {{'"', '\\', '\n'}, {'{', '}', '['}, {']', ':', ','}};
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        uint64_t matches[3][MR_MASK_BYTES];
        for (unsigned i = 0; i < 3; i++)
            mr_mask_neon(text, 1, wanted[i], matches[i]);
        masks[0] = matches[0][0];
        masks[1] = matches[0][1];
        masks[2] = matches[1][0] | matches[1][1] | matches[1][2] | matches[2][0] | matches[2][1] | matches[2][2];
        masks[3] = matches[0][2];
    }
}
#endif
