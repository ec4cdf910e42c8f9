#include "base/mr_mask.h"

#include <string.h>

#include "base/mr_cpu.h"

#define ONES 0x0101010101010101ull
#define TOPS 0x8080808080808080ull

/* Gathers the top bit of each byte into eight bits, the first byte's lowest. */
static uint64_t gather(uint64_t tops)
{
    return (tops >> 7) * 0x0102040810204080ull >> 56;
}

void mr_mask_scalar(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks)
{
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += MR_MASK_BYTES) {
        for (unsigned b = 0; b < MR_MASK_BYTES; b++) {
            uint64_t found = 0;
            for (unsigned i = 0; i < MR_MASK_LANE; i += 8) {
                uint64_t word;
                memcpy(&word, text + i, 8);
#if __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
                word = __builtin_bswap64(word);
#endif
                word ^= wanted[b] * ONES;
                /* A byte is zero if neither it nor its lower seven bits plus 0x7F have the top bit set. */
                uint64_t zero = ~(((word & ~TOPS) + ~TOPS) | word) & TOPS;
                found |= gather(zero) << i;
            }
            masks[b] = found;
        }
    }
}

void mr_mask_json_scalar(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    static const uint8_t kind[128] = {['"'] = 1, ['\\'] = 2, ['{'] = 3, ['}'] = 3, ['['] = 3,
                                      [']'] = 3, [':'] = 3,  [','] = 3, ['\n'] = 4};
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        uint64_t found[5] = {0};
        for (unsigned i = 0; i < MR_MASK_LANE; i++)
            found[text[i] < 128 ? kind[text[i]] : 0] |= (uint64_t)1 << i;
        memcpy(masks, found + 1, 4 * sizeof *masks);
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

/* With the bit 0x20 set, [ becomes { and ] becomes }, and no other byte becomes one of them. */
MR_TARGET_AVX2 void mr_mask_json_avx2(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    const __m256i quote = _mm256_set1_epi8('"'), slash = _mm256_set1_epi8('\\'), end = _mm256_set1_epi8('\n');
    const __m256i open = _mm256_set1_epi8('{'), close = _mm256_set1_epi8('}'), bit = _mm256_set1_epi8(0x20);
    const __m256i colon = _mm256_set1_epi8(':'), comma = _mm256_set1_epi8(',');
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        uint64_t found[4] = {0};
        for (unsigned half = 0; half < 2; half++) {
            __m256i bytes = _mm256_loadu_si256((const void *)(text + 32 * half)), folded = _mm256_or_si256(bytes, bit);
            __m256i brackets = _mm256_or_si256(_mm256_cmpeq_epi8(folded, open), _mm256_cmpeq_epi8(folded, close));
            __m256i between = _mm256_or_si256(_mm256_cmpeq_epi8(bytes, colon), _mm256_cmpeq_epi8(bytes, comma));
            __m256i kinds[4] = {_mm256_cmpeq_epi8(bytes, quote), _mm256_cmpeq_epi8(bytes, slash),
                                _mm256_or_si256(brackets, between), _mm256_cmpeq_epi8(bytes, end)};
            for (unsigned k = 0; k < 4; k++)
                found[k] |= (uint64_t)(uint32_t)_mm256_movemask_epi8(kinds[k]) << 32 * half;
        }
        memcpy(masks, found, sizeof found);
    }
}

MR_TARGET_AVX512 void mr_mask_json_avx512(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    const __m512i quote = _mm512_set1_epi8('"'), slash = _mm512_set1_epi8('\\'), end = _mm512_set1_epi8('\n');
    const __m512i open = _mm512_set1_epi8('{'), close = _mm512_set1_epi8('}'), bit = _mm512_set1_epi8(0x20);
    const __m512i colon = _mm512_set1_epi8(':'), comma = _mm512_set1_epi8(',');
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        __m512i bytes = _mm512_loadu_si512((const void *)text), folded = _mm512_or_si512(bytes, bit);
        masks[0] = _mm512_cmpeq_epi8_mask(bytes, quote);
        masks[1] = _mm512_cmpeq_epi8_mask(bytes, slash);
        masks[2] = _mm512_cmpeq_epi8_mask(folded, open) | _mm512_cmpeq_epi8_mask(folded, close) |
                   _mm512_cmpeq_epi8_mask(bytes, colon) | _mm512_cmpeq_epi8_mask(bytes, comma);
        masks[3] = _mm512_cmpeq_epi8_mask(bytes, end);
    }
}
#elif defined(__aarch64__)
#include <arm_neon.h>

void mr_mask_neon(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks)
{
    static const uint8_t place[16] = {1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128};
    const uint8x16_t places = vld1q_u8(place);
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += MR_MASK_BYTES) {
        uint8x16x4_t lane = {{vld1q_u8(text), vld1q_u8(text + 16), vld1q_u8(text + 32), vld1q_u8(text + 48)}};
        for (unsigned b = 0; b < MR_MASK_BYTES; b++) {
            uint8x16_t byte = vdupq_n_u8(wanted[b]), part[4];
            for (unsigned i = 0; i < 4; i++)
                part[i] = vandq_u8(vceqq_u8(lane.val[i], byte), places);
            uint8x16_t sum = vpaddq_u8(vpaddq_u8(part[0], part[1]), vpaddq_u8(part[2], part[3]));
            masks[b] = vgetq_lane_u64(vreinterpretq_u64_u8(vpaddq_u8(sum, sum)), 0);
        }
    }
}

void mr_mask_json_neon(const uint8_t *text, size_t lanes, uint64_t *masks)
{
    static const uint8_t wanted[3][MR_MASK_BYTES] = {{'"', '\\', '\n'}, {'{', '}', '['}, {']', ':', ','}};
    for (; lanes; lanes--, text += MR_MASK_LANE, masks += 4) {
        uint64_t found[3][MR_MASK_BYTES];
        for (unsigned i = 0; i < 3; i++)
            mr_mask_neon(text, 1, wanted[i], found[i]);
        masks[0] = found[0][0];
        masks[1] = found[0][1];
        masks[2] = found[1][0] | found[1][1] | found[1][2] | found[2][0] | found[2][1] | found[2][2];
        masks[3] = found[0][2];
    }
}
#endif
