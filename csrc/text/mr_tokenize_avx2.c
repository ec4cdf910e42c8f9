/* The AVX2 tokenizers: two 32-byte registers per lane, and a lookup table for the indices of a mask's bits. */
#include "base/mr_cpu.h"
#if defined(__x86_64__)
#define MR_TARGET MR_TARGET_AVX2
#include <immintrin.h>

#include "text/mr_tokenize_impl.h"

/* Combines the top bits of the bytes of two registers into a 64-bit mask. */
MR_INLINE uint64_t lane_join(__m256i low, __m256i high)
{
    return (uint32_t)_mm256_movemask_epi8(low) | (uint64_t)(uint32_t)_mm256_movemask_epi8(high) << 32;
}

/* Returns 0xFF in each whitespace byte.
 *
 * A byte is whitespace if the table's entry for its low nibble equals the byte. This works because the six whitespace
 * bytes have different low nibbles. Bytes of 0x80 and above look up 0, and the byte 0 looks up ' ', so no other byte
 * equals its entry.
 */
MR_INLINE __m256i separators(__m256i bytes)
{
    const __m256i table = _mm256_setr_epi8(' ', 0, 0, 0, 0, 0, 0, 0, 0, 9, 10, 11, 12, 13, 0, 0, ' ', 0, 0, 0, 0, 0, 0,
                                           0, 0, 9, 10, 11, 12, 13, 0, 0);
    return _mm256_cmpeq_epi8(_mm256_shuffle_epi8(table, bytes), bytes);
}

/* Returns one bit for each of 64 bytes, set if the byte is not whitespace. */
MR_INLINE uint64_t mask_whitespace(const uint8_t *lane)
{
    __m256i low = _mm256_loadu_si256((const __m256i *)lane);
    __m256i high = _mm256_loadu_si256((const __m256i *)(lane + 32));
    return ~lane_join(separators(low), separators(high));
}

/* Returns 0xFF in each byte that is not in [A-Za-z0-9_].
 *
 * Each class of token bytes has a bit: 1 for digits (0x3_), 2 for letters (0x4_, 0x6_), 4 for letters (0x5_, 0x7_), and
 * 8 for the underscore (0x5_). A byte is a token byte if its high and low nibble have a class in common.
 */
MR_INLINE __m256i non_word_bytes(__m256i bytes)
{
    const __m256i by_low = _mm256_setr_epi8(5, 7, 7, 7, 7, 7, 7, 7, 7, 7, 6, 2, 2, 2, 2, 10, 5, 7, 7, 7, 7, 7, 7, 7, 7,
                                            7, 6, 2, 2, 2, 2, 10);
    const __m256i by_high = _mm256_setr_epi8(0, 0, 0, 1, 2, 12, 2, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 12, 2, 4,
                                             0, 0, 0, 0, 0, 0, 0, 0);
    __m256i high = _mm256_and_si256(_mm256_srli_epi16(bytes, 4), _mm256_set1_epi8(15));
    __m256i classes = _mm256_and_si256(_mm256_shuffle_epi8(by_low, bytes), _mm256_shuffle_epi8(by_high, high));
    return _mm256_cmpeq_epi8(classes, _mm256_setzero_si256());
}

/* Returns one bit for each of 64 bytes, set if the byte is in [A-Za-z0-9_]. */
MR_INLINE uint64_t mask_ascii(const uint8_t *lane)
{
    __m256i low = _mm256_loadu_si256((const __m256i *)lane);
    __m256i high = _mm256_loadu_si256((const __m256i *)(lane + 32));
    return ~lane_join(non_word_bytes(low), non_word_bytes(high));
}

/* Returns one bit for each of 64 bytes, set if the byte is not LF. */
MR_INLINE uint64_t mask_lines(const uint8_t *lane)
{
    const __m256i newline = _mm256_set1_epi8('\n');
    __m256i low = _mm256_loadu_si256((const __m256i *)lane);
    __m256i high = _mm256_loadu_si256((const __m256i *)(lane + 32));
    return ~lane_join(_mm256_cmpeq_epi8(low, newline), _mm256_cmpeq_epi8(high, newline));
}

/* Byte k of nth_bits[b] is the index of the k-th set bit of b, both counted from the lowest. */
static const uint64_t nth_bits[256] = {
    0x0,
    0x0,
    0x1,
    0x100,
    0x2,
    0x200,
    0x201,
    0x20100,
    0x3,
    0x300,
    0x301,
    0x30100,
    0x302,
    0x30200,
    0x30201,
    0x3020100,
    0x4,
    0x400,
    0x401,
    0x40100,
    0x402,
    0x40200,
    0x40201,
    0x4020100,
    0x403,
    0x40300,
    0x40301,
    0x4030100,
    0x40302,
    0x4030200,
    0x4030201,
    0x403020100,
    0x5,
    0x500,
    0x501,
    0x50100,
    0x502,
    0x50200,
    0x50201,
    0x5020100,
    0x503,
    0x50300,
    0x50301,
    0x5030100,
    0x50302,
    0x5030200,
    0x5030201,
    0x503020100,
    0x504,
    0x50400,
    0x50401,
    0x5040100,
    0x50402,
    0x5040200,
    0x5040201,
    0x504020100,
    0x50403,
    0x5040300,
    0x5040301,
    0x504030100,
    0x5040302,
    0x504030200,
    0x504030201,
    0x50403020100,
    0x6,
    0x600,
    0x601,
    0x60100,
    0x602,
    0x60200,
    0x60201,
    0x6020100,
    0x603,
    0x60300,
    0x60301,
    0x6030100,
    0x60302,
    0x6030200,
    0x6030201,
    0x603020100,
    0x604,
    0x60400,
    0x60401,
    0x6040100,
    0x60402,
    0x6040200,
    0x6040201,
    0x604020100,
    0x60403,
    0x6040300,
    0x6040301,
    0x604030100,
    0x6040302,
    0x604030200,
    0x604030201,
    0x60403020100,
    0x605,
    0x60500,
    0x60501,
    0x6050100,
    0x60502,
    0x6050200,
    0x6050201,
    0x605020100,
    0x60503,
    0x6050300,
    0x6050301,
    0x605030100,
    0x6050302,
    0x605030200,
    0x605030201,
    0x60503020100,
    0x60504,
    0x6050400,
    0x6050401,
    0x605040100,
    0x6050402,
    0x605040200,
    0x605040201,
    0x60504020100,
    0x6050403,
    0x605040300,
    0x605040301,
    0x60504030100,
    0x605040302,
    0x60504030200,
    0x60504030201,
    0x6050403020100,
    0x7,
    0x700,
    0x701,
    0x70100,
    0x702,
    0x70200,
    0x70201,
    0x7020100,
    0x703,
    0x70300,
    0x70301,
    0x7030100,
    0x70302,
    0x7030200,
    0x7030201,
    0x703020100,
    0x704,
    0x70400,
    0x70401,
    0x7040100,
    0x70402,
    0x7040200,
    0x7040201,
    0x704020100,
    0x70403,
    0x7040300,
    0x7040301,
    0x704030100,
    0x7040302,
    0x704030200,
    0x704030201,
    0x70403020100,
    0x705,
    0x70500,
    0x70501,
    0x7050100,
    0x70502,
    0x7050200,
    0x7050201,
    0x705020100,
    0x70503,
    0x7050300,
    0x7050301,
    0x705030100,
    0x7050302,
    0x705030200,
    0x705030201,
    0x70503020100,
    0x70504,
    0x7050400,
    0x7050401,
    0x705040100,
    0x7050402,
    0x705040200,
    0x705040201,
    0x70504020100,
    0x7050403,
    0x705040300,
    0x705040301,
    0x70504030100,
    0x705040302,
    0x70504030200,
    0x70504030201,
    0x7050403020100,
    0x706,
    0x70600,
    0x70601,
    0x7060100,
    0x70602,
    0x7060200,
    0x7060201,
    0x706020100,
    0x70603,
    0x7060300,
    0x7060301,
    0x706030100,
    0x7060302,
    0x706030200,
    0x706030201,
    0x70603020100,
    0x70604,
    0x7060400,
    0x7060401,
    0x706040100,
    0x7060402,
    0x706040200,
    0x706040201,
    0x70604020100,
    0x7060403,
    0x706040300,
    0x706040301,
    0x70604030100,
    0x706040302,
    0x70604030200,
    0x70604030201,
    0x7060403020100,
    0x70605,
    0x7060500,
    0x7060501,
    0x706050100,
    0x7060502,
    0x706050200,
    0x706050201,
    0x70605020100,
    0x7060503,
    0x706050300,
    0x706050301,
    0x70605030100,
    0x706050302,
    0x70605030200,
    0x70605030201,
    0x7060503020100,
    0x7060504,
    0x706050400,
    0x706050401,
    0x70605040100,
    0x706050402,
    0x70605040200,
    0x70605040201,
    0x7060504020100,
    0x706050403,
    0x70605040300,
    0x70605040301,
    0x7060504030100,
    0x70605040302,
    0x7060504030200,
    0x7060504030201,
    0x706050403020100,
};

/* Writes the indices of the set bits of a mask, and returns the end of the output. Each element of *first holds the
 * index of bit 0, and is advanced by 64.
 *
 * It looks up eight bits at a time (Lemire, "Iterating over set bits quickly (SIMD edition)", 2018). To avoid branches,
 * each step stores eight indices, and the next step overwrites the surplus.
 */
MR_INLINE uint16_t *write_bit_indices(uint16_t *out, uint64_t bits, __m128i *first)
{
    for (int i = 0; i < 8; i++, bits >>= 8) {
        __m128i indices = _mm_cvtepu8_epi16(_mm_loadl_epi64((const __m128i *)&nth_bits[bits & 255]));
        _mm_storeu_si128((__m128i *)out, _mm_add_epi16(indices, *first));
        out += _mm_popcnt_u64(bits & 255);
        *first = _mm_add_epi16(*first, _mm_set1_epi16(8));
    }
    return out;
}

/* Copies the even-indexed boundaries to `even` and the others to `odd`, 32 at a time. Either output may be `boundaries`
 * itself, because the stores never overtake the loads. */
MR_INLINE void deinterleave(const uint16_t *boundaries, size_t count, uint16_t *even, uint16_t *odd)
{
    const __m256i low_half = _mm256_set1_epi32(0xFFFF);
    for (size_t i = 0; 2 * i < count; i += 16) {
        const __m256i front = _mm256_loadu_si256((const __m256i *)(boundaries + 2 * i));
        const __m256i back = _mm256_loadu_si256((const __m256i *)(boundaries + 2 * i + 16));
        const __m256i evens = _mm256_packus_epi32(_mm256_and_si256(front, low_half), _mm256_and_si256(back, low_half));
        const __m256i odds = _mm256_packus_epi32(_mm256_srli_epi32(front, 16), _mm256_srli_epi32(back, 16));
        /* Packing works within 128-bit halves, so the middle quarters must be swapped. */
        _mm256_storeu_si256((__m256i *)(even + i), _mm256_permute4x64_epi64(evens, 0xD8));
        _mm256_storeu_si256((__m256i *)(odd + i), _mm256_permute4x64_epi64(odds, 0xD8));
    }
}

/* Finds the token boundaries in a block, for tokens that cannot be empty. Their starts and ends alternate, so it writes
 * one list and then deinterleaves it, which takes half as many lookups as lanes_scan(). */
MR_INLINE void scan_words(const uint8_t *text, size_t len, mr_token_block *into, lane_mask_fn mask)
{
    const uint32_t was_inside = into->inside & 1;
    uint64_t inside = was_inside;
    uint16_t *out = into->start;
    __m128i first = _mm_setzero_si128();
    size_t pos = 0;
    for (; len - pos >= MR_LANE; pos += MR_LANE) {
        __builtin_prefetch(text + pos + 1024); /* the processor's own prefetching stops at the end of a page */
        const uint64_t token = mask(text + pos);
        out = write_bit_indices(out, token ^ (token << 1 | inside), &first);
        inside = token >> 63;
    }
    if (pos < len) {
        const size_t rest = len - pos;
        const uint64_t token = mask_of_rest(text + pos, rest, mask);
        out = write_bit_indices(out, _bzhi_u64(token ^ (token << 1 | inside), (unsigned)rest), &first);
        inside = token >> (rest - 1) & 1;
    }
    const uint32_t count = (uint32_t)(out - into->start);
    deinterleave(into->start, count, was_inside ? into->end : into->start, was_inside ? into->start : into->end);
    into->inside = (uint32_t)inside;
    into->ends = (count + was_inside) / 2;
    into->starts = count - into->ends;
}

MR_TARGET void mr_tokenize_whitespace_avx2(const uint8_t *text, size_t len, mr_token_block *block)
{
    scan_words(text, len, block, mask_whitespace);
}

MR_TARGET void mr_tokenize_ascii_avx2(const uint8_t *text, size_t len, mr_token_block *block)
{
    scan_words(text, len, block, mask_ascii);
}

/* Finds the line boundaries in a block. Scans only for the ends, because each next line starts one byte later. */
MR_TARGET void mr_tokenize_lines_avx2(const uint8_t *text, size_t len, mr_token_block *block)
{
    uint16_t *out = block->end;
    __m128i first = _mm_setzero_si128();
    size_t pos = 0;
    for (; len - pos >= MR_LANE; pos += MR_LANE) {
        __builtin_prefetch(text + pos + 1024);
        uint64_t newlines = ~mask_lines(text + pos);
        const size_t count = (size_t)_mm_popcnt_u64(newlines);
        /* For long lines, four bit scans cost less than the table. Testing the average line length first keeps the
         * branch predictable. */
        if (24 * (size_t)(out - block->end) > pos || count > 4) {
            out = write_bit_indices(out, newlines, &first);
            continue;
        }
        for (int i = 0; i < 4; i++, newlines = _blsr_u64(newlines))
            out[i] = (uint16_t)(pos + _tzcnt_u64(newlines));
        out += count;
        first = _mm_add_epi16(first, _mm_set1_epi16(MR_LANE));
    }
    if (pos < len)
        out = write_bit_indices(out, ~mask_of_rest(text + pos, len - pos, mask_lines), &first);
    /* Derive the starts from the ends. */
    const size_t ends = (size_t)(out - block->end);
    const size_t begins_line = !(block->inside & 1);
    block->start[0] = 0;
    for (size_t i = 0; i < ends; i++)
        block->start[begins_line + i] = (uint16_t)(block->end[i] + 1);
    block->inside = len ? !ends || block->end[ends - 1] != len - 1 : !begins_line;
    block->ends = (uint32_t)ends;
    block->starts = (uint32_t)(begins_line + ends - !block->inside);
}
#else
typedef int mr_tokenize_avx2_empty; /* ISO C requires at least one declaration in a file */
#endif
