/* NEON: four registers of 16 bytes per lane; RBIT and CLZ find the indices. */
#include "base/mr_cpu.h"
#if defined(__aarch64__)
#define MR_TARGET
#include <arm_neon.h>

#include "text/mr_tokenize_impl.h"

/* Converts four registers whose bytes are 0 or 0xFF to a 64-bit mask. Byte k keeps bit k % 8, and three rounds of
 * pairwise sums combine eight bytes into one. */
MR_INLINE uint64_t lane_join(uint8x16_t a, uint8x16_t b, uint8x16_t c, uint8x16_t d)
{
    const uint8x16_t position_bits = {1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128};
    uint8x16_t low = vpaddq_u8(vandq_u8(a, position_bits), vandq_u8(b, position_bits));
    uint8x16_t high = vpaddq_u8(vandq_u8(c, position_bits), vandq_u8(d, position_bits));
    uint8x16_t sums = vpaddq_u8(low, high);
    return vgetq_lane_u64(vreinterpretq_u64_u8(vpaddq_u8(sums, sums)), 0);
}

/* Returns 0xFF in each whitespace byte, with the table of mr_tokenize_avx2.c. A NEON lookup needs an index below 16, so
 * bytes of 0x80 and above also get an entry, but it never equals them. */
MR_INLINE uint8x16_t separators(uint8x16_t bytes)
{
    const uint8x16_t table = {' ', 0, 0, 0, 0, 0, 0, 0, 0, 9, 10, 11, 12, 13, 0, 0};
    return vceqq_u8(vqtbl1q_u8(table, vandq_u8(bytes, vdupq_n_u8(15))), bytes);
}

/* Returns one bit for each of 64 bytes, set if the byte is not whitespace. */
MR_INLINE uint64_t mask_whitespace(const uint8_t *lane)
{
    return ~lane_join(separators(vld1q_u8(lane)), separators(vld1q_u8(lane + 16)), separators(vld1q_u8(lane + 32)),
                      separators(vld1q_u8(lane + 48)));
}

/* Returns 0xFF in each byte that is in [A-Za-z0-9_], with the tables of mr_tokenize_avx2.c. The high nibbles of
 * non-ASCII bytes have no class. */
MR_INLINE uint8x16_t tokens_ascii(uint8x16_t bytes)
{
    const uint8x16_t by_low = {5, 7, 7, 7, 7, 7, 7, 7, 7, 7, 6, 2, 2, 2, 2, 10};
    const uint8x16_t by_high = {0, 0, 0, 1, 2, 12, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0};
    uint8x16_t low = vqtbl1q_u8(by_low, vandq_u8(bytes, vdupq_n_u8(15)));
    return vtstq_u8(low, vqtbl1q_u8(by_high, vshrq_n_u8(bytes, 4)));
}

/* Returns one bit for each of 64 bytes, set if the byte is in [A-Za-z0-9_]. */
MR_INLINE uint64_t mask_ascii(const uint8_t *lane)
{
    return lane_join(tokens_ascii(vld1q_u8(lane)), tokens_ascii(vld1q_u8(lane + 16)), tokens_ascii(vld1q_u8(lane + 32)),
                     tokens_ascii(vld1q_u8(lane + 48)));
}

/* Returns one bit for each of 64 bytes, set if the byte is not LF. */
MR_INLINE uint64_t mask_lines(const uint8_t *lane)
{
    const uint8x16_t newline = vdupq_n_u8('\n');
    return ~lane_join(vceqq_u8(vld1q_u8(lane), newline), vceqq_u8(vld1q_u8(lane + 16), newline),
                      vceqq_u8(vld1q_u8(lane + 32), newline), vceqq_u8(vld1q_u8(lane + 48), newline));
}

/* Writes base + i for the lowest eight set bits i, and returns the remaining bits. Always stores eight entries. */
MR_INLINE uint64_t write_eight(uint16_t *out, uint64_t bits, uint32_t base)
{
    for (int i = 0; i < 8; i++, bits &= bits - 1) /* the top bit is set because CTZ of 0 is undefined in C */
        out[i] = (uint16_t)(base + (uint32_t)__builtin_ctzll(bits | (uint64_t)1 << 63));
    return bits;
}

/* Writes base + i for each of at most 32 set bits i, eight at a time, and returns their number. */
MR_INLINE uint32_t write_indices(uint16_t *out, uint64_t bits, uint32_t base)
{
    uint32_t count = (uint32_t)__builtin_popcountll(bits);
    bits = write_eight(out, bits, base);
    bits = write_eight(out + 8, bits, base);
    if (__builtin_expect(count > 16, 0)) {
        bits = write_eight(out + 16, bits, base);
        write_eight(out + 24, bits, base);
    }
    return count;
}

/* Writes base + i for each of up to 64 set bits i, and returns their number. */
MR_INLINE uint32_t write_indices_all(uint16_t *out, uint64_t bits, uint32_t base)
{
    uint32_t count = (uint32_t)__builtin_popcountll(bits);
    for (uint32_t written = 0; written < count; written += 8)
        bits = write_eight(out + written, bits, base);
    return count;
}

void mr_tokenize_whitespace_neon(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_whitespace, write_indices, 0);
}

void mr_tokenize_ascii_neon(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_ascii, write_indices, 0);
}

void mr_tokenize_lines_neon(const uint8_t *text, size_t len, mr_token_block *block)
{
    lanes_scan(text, len, block, mask_lines, write_indices_all, 1);
}
#else
typedef int mr_tokenize_neon_empty; /* ISO C requires at least one declaration in a file */
#endif
