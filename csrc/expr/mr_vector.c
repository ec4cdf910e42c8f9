/* Most loops are written once, without branches, and the compiler vectorizes a copy for each instruction set. */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memmem */
#endif
#include "expr/mr_vector.h"

#include <string.h>

#include "base/mr_float_bits.h"
#include "base/mr_bytes.h"
#include "base/mr_cpu.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))
#define ROWS for (size_t i = 0; i < rows; i++)
#define NEEDLE_BYTES_MAX 32 /* longer needles use memmem(), which takes linear time on any text */

/* Returns x, or -x - 1 if x is negative. */
INLINE uint64_t magnitude(uint64_t x)
{
    return x ^ (0 - (x >> 63));
}

/* Multiplies int64 arrays, and returns whether any product overflowed. SIMD multiplication does not report overflow, so
 * a scalar check follows, but only if the largest factors have more than 62 bits together. */
INLINE int multiply(uint64_t *restrict to, const uint64_t *x, const uint64_t *y, size_t rows)
{
    uint64_t x_bits = 1, y_bits = 1;
    ROWS {
        to[i] = x[i] * y[i];
        x_bits |= magnitude(x[i]);
        y_bits |= magnitude(y[i]);
    }
    if (128 - __builtin_clzll(x_bits) - __builtin_clzll(y_bits) <= 62)
        return 0;
    int overflows = 0;
    int64_t product;
    ROWS
        overflows |= __builtin_mul_overflow((int64_t)x[i], (int64_t)y[i], &product);
    return overflows;
}

/* Applies an arithmetic, comparison or boolean operation to each x[i] and y[i]. Returns whether an int overflowed or a
 * float was divided by zero. */
INLINE int apply(mr_operation operation, uint64_t *restrict to, const uint64_t *x, const uint64_t *y, size_t rows)
{
    uint64_t faults = 0; /* an error sets the sign bit */
    switch (operation) {
    case MR_ADD_INT:
        ROWS {
            uint64_t sum = x[i] + y[i];
            faults |= (x[i] ^ sum) & (y[i] ^ sum);
            to[i] = sum;
        }
        break;
    case MR_SUBTRACT_INT:
        ROWS {
            uint64_t difference = x[i] - y[i];
            faults |= (x[i] ^ y[i]) & (x[i] ^ difference);
            to[i] = difference;
        }
        break;
    case MR_DIVIDE_FLOAT:
        ROWS {
            faults |= (y[i] & INT64_MAX) - 1;
            to[i] = mr_bits_of(mr_double_of(x[i]) / mr_double_of(y[i]));
        }
        break;
    case MR_MULTIPLY_INT:
        return multiply(to, x, y, rows);
    case MR_ADD_FLOAT:
        ROWS
            to[i] = mr_bits_of(mr_double_of(x[i]) + mr_double_of(y[i]));
        break;
    case MR_SUBTRACT_FLOAT:
        ROWS
            to[i] = mr_bits_of(mr_double_of(x[i]) - mr_double_of(y[i]));
        break;
    case MR_MULTIPLY_FLOAT:
        ROWS
            to[i] = mr_bits_of(mr_double_of(x[i]) * mr_double_of(y[i]));
        break;
    case MR_ABSOLUTE_FLOAT:
        ROWS
            to[i] = x[i] & INT64_MAX;
        break;
    case MR_TO_FLOAT:
        ROWS
            to[i] = mr_bits_of((double)(int64_t)x[i]);
        break;
    case MR_EQUAL_INT:
        ROWS
            to[i] = x[i] == y[i];
        break;
    case MR_LESS_INT:
        ROWS
            to[i] = (int64_t)x[i] < (int64_t)y[i];
        break;
    case MR_EQUAL_FLOAT:
        ROWS {
            double a = mr_double_of(x[i]), b = mr_double_of(y[i]);
            to[i] = (uint64_t)((a == b) | ((a != a) & (b != b)));
        }
        break;
    case MR_LESS_FLOAT:
        ROWS {
            double a = mr_double_of(x[i]), b = mr_double_of(y[i]);
            to[i] = (uint64_t)((a < b) | ((a == a) & (b != b)));
        }
        break;
    case MR_AND:
        ROWS
            to[i] = x[i] & y[i];
        break;
    case MR_OR:
        ROWS
            to[i] = x[i] | y[i];
        break;
    default:
        /* MR_NOT */
        ROWS
            to[i] = x[i] ^ 1;
    }
    return (int)(faults >> 63);
}

/* Sets to[i] to x[i] where condition[i] is 1, and to y[i] where it is 0, without a branch. */
INLINE void choose(uint64_t *restrict to, const uint64_t *condition, const uint64_t *x, const uint64_t *y, size_t rows)
{
    ROWS
        to[i] = y[i] ^ ((x[i] ^ y[i]) & (0 - condition[i]));
}

/* Converts unscaled decimals to doubles by dividing by `unit`. Returns 0 if any value needs more than 53 bits. */
INLINE int unscale(uint64_t *restrict to, const uint64_t *x, double unit, size_t rows)
{
    uint64_t bits = 0;
    ROWS {
        bits |= magnitude(x[i]);
        to[i] = mr_bits_of((double)(int64_t)x[i] / unit);
    }
    return !(bits >> 53);
}

/* Appends the indices of the nonzero rows in [first, rows) to a selection of `count` entries. Returns the new count. */
INLINE size_t select_from(const uint64_t *condition, size_t first, size_t rows, uint16_t *selection, size_t count)
{
    for (size_t i = first; i < rows; i++) {
        selection[count] = (uint16_t)i;
        count += condition[i] != 0;
    }
    return count;
}

static size_t select_scalar(const uint64_t *condition, size_t rows, uint16_t *selection)
{
    return select_from(condition, 0, rows, selection, 0);
}

static void take_codes_scalar(uint32_t *to, const uint32_t *codes, const uint16_t *selection, size_t count)
{
#pragma GCC unroll 8
    for (size_t i = 0; i < count; i++)
        to[i] = codes[selection[i]];
}

__attribute__((noinline)) static size_t find_scalar(mr_string text, mr_string needle)
{
    const uint8_t *match = text.size < needle.size ? NULL : memmem(text.at, text.size, needle.at, needle.size);
    return match ? (size_t)(match - text.at) : SIZE_MAX;
}

#define DEFINE_VECTOR(level, target)                                                                                 \
    target static int apply_##level(mr_operation operation, uint64_t *to, const uint64_t *x, const uint64_t *y,      \
                                    size_t rows)                                                                     \
    {                                                                                                                \
        return apply(operation, to, x, y, rows);                                                                     \
    }                                                                                                                \
    target static void choose_##level(uint64_t *to, const uint64_t *condition, const uint64_t *x, const uint64_t *y, \
                                      size_t rows)                                                                   \
    {                                                                                                                \
        choose(to, condition, x, y, rows);                                                                           \
    }                                                                                                                \
    target static int unscale_##level(uint64_t *to, const uint64_t *x, double unit, size_t rows)                     \
    {                                                                                                                \
        return unscale(to, x, unit, rows);                                                                           \
    }                                                                                                                \
    const mr_vector mr_vector_##level = {apply_##level,  choose_##level,     unscale_##level,                        \
                                         select_##level, take_codes_##level, find_##level}

DEFINE_VECTOR(scalar, );

#if defined(__x86_64__)

/* Tests the offset base + i for each set bit i of `candidates`. Returns the first at which `needle` occurs, or
 * SIZE_MAX. */
INLINE size_t first_match(mr_string text, mr_string needle, size_t base, uint64_t candidates)
{
    for (; candidates; candidates &= candidates - 1) {
        size_t offset = base + (size_t)__builtin_ctzll(candidates);
        if (mr_bytes_same(text.at + offset, needle.at, needle.size))
            return offset;
    }
    return SIZE_MAX;
}

/* Writes the indices of the nonzero rows to `selection`, four rows at a time. Returns their count. */
MR_TARGET_AVX2 static size_t select_avx2(const uint64_t *condition, size_t rows, uint16_t *selection)
{
    /* For each 4-bit mask, the indices of its set bits, packed in 16 bits each. */
    static const uint64_t indices[16] = {0,       0,           1,           0x10000,        2,       0x20000,
                                         0x20001, 0x200010000, 3,           0x30000,        0x30001, 0x300010000,
                                         0x30002, 0x300020000, 0x300020001, 0x3000200010000};
    size_t count = 0, i = 0;
    for (; i + 4 <= rows; i += 4) {
        __m256i zeros =
            _mm256_cmpeq_epi64(_mm256_loadu_si256((const __m256i *)(condition + i)), _mm256_setzero_si256());
        unsigned mask = (unsigned)_mm256_movemask_pd(_mm256_castsi256_pd(zeros)) ^ 15;
        uint64_t row_indices = indices[mask] + i * UINT64_C(0x0001000100010001);
        memcpy(selection + count, &row_indices, sizeof row_indices);
        count += (size_t)__builtin_popcount(mask);
    }
    return select_from(condition, i, rows, selection, count);
}

/* Returns the last selected row plus 1 if the selection is dense, and otherwise 0. Dense means that at least 3/4 of the
 * rows up to that one are selected. One output vector then nearly always comes from two adjacent input vectors, so a
 * permutation can gather it. The result bounds these vector loads. */
INLINE size_t dense_end(const uint16_t *selection, size_t count)
{
    size_t end = count ? selection[count - 1] + 1u : 0;
    return 4 * count >= 3 * end ? end : 0;
}

/* Sets to[i] to codes[selection[i]]. Where 8 selected rows lie within 16 rows, they are gathered by permutation. */
MR_TARGET_AVX2 static void take_codes_avx2(uint32_t *to, const uint32_t *codes, const uint16_t *selection, size_t count)
{
    size_t i = 0, end = dense_end(selection, count);
    for (; i + 8 <= count && selection[i] + 16u <= end; i += 8) {
        const uint32_t *from = codes + selection[i];
        if (selection[i + 7] - selection[i] >= 16) {
            take_codes_scalar(to + i, codes, selection + i, 8);
            continue;
        }
        __m256i rows = _mm256_cvtepu16_epi32(_mm_loadu_si128((const __m128i *)(selection + i)));
        rows = _mm256_sub_epi32(rows, _mm256_set1_epi32(selection[i]));
        __m256i low = _mm256_permutevar8x32_epi32(_mm256_loadu_si256((const __m256i *)from), rows);
        __m256i high = _mm256_permutevar8x32_epi32(_mm256_loadu_si256((const __m256i *)(from + 8)), rows);
        __m256i is_high = _mm256_cmpgt_epi32(rows, _mm256_set1_epi32(7));
        _mm256_storeu_si256((__m256i *)(to + i), _mm256_blendv_epi8(low, high, is_high));
    }
    take_codes_scalar(to + i, codes, selection + i, count - i);
}

/* Returns the offset of the first occurrence of `needle`, or SIZE_MAX. Finds candidates by comparing its first and last
 * bytes, then verifies them. */
MR_TARGET_AVX2 static size_t find_avx2(mr_string text, mr_string needle)
{
    if (text.size < needle.size || needle.size > NEEDLE_BYTES_MAX)
        return find_scalar(text, needle);
    size_t start_count = text.size - needle.size + 1;
    const uint8_t *ends = text.at + needle.size - 1;
    if (start_count < 16) {
        uint64_t candidates = 0;
        for (size_t offset = 0; offset < start_count; offset++)
            candidates |= (uint64_t)(text.at[offset] == needle.at[0]) << offset;
        return first_match(text, needle, 0, candidates);
    }
    __m128i first = _mm_set1_epi8((char)needle.at[0]), last = _mm_set1_epi8((char)needle.at[needle.size - 1]);
    for (size_t next = 0, final = start_count - 16; next < start_count; next += 64) {
        size_t base = next < final ? next : final;
        uint64_t candidates = 0;
        for (size_t block = 0; block < 64; block += 16) {
            /* Clamp to the final block, overlapping if necessary, so that no branch depends on the size. */
            size_t offset = base + block < final ? base + block : final;
            __m128i ends_match =
                _mm_and_si128(_mm_cmpeq_epi8(_mm_loadu_si128((const __m128i *)(text.at + offset)), first),
                              _mm_cmpeq_epi8(_mm_loadu_si128((const __m128i *)(ends + offset)), last));
            candidates |= (uint64_t)_mm_movemask_epi8(ends_match) << (offset - base);
        }
        size_t match = first_match(text, needle, base, candidates);
        if (match != SIZE_MAX)
            return match;
    }
    return SIZE_MAX;
}

/* Writes the indices of the nonzero rows to `selection`, 16 rows at a time. Returns their count. */
MR_TARGET_AVX512 static size_t select_avx512(const uint64_t *condition, size_t rows, uint16_t *selection)
{
    __m256i row_indices = _mm256_setr_epi16(0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15);
    size_t count = 0, i = 0;
    for (; i + 16 <= rows; i += 16) {
        __m512i low = _mm512_loadu_si512(condition + i), high = _mm512_loadu_si512(condition + i + 8);
        __mmask16 mask = _mm512_kunpackb(_mm512_test_epi64_mask(high, high), _mm512_test_epi64_mask(low, low));
        _mm256_storeu_si256((__m256i *)(selection + count), _mm256_maskz_compress_epi16(mask, row_indices));
        count += (size_t)__builtin_popcount(mask);
        row_indices = _mm256_add_epi16(row_indices, _mm256_set1_epi16(16));
    }
    return select_from(condition, i, rows, selection, count);
}

/* Sets to[i] to codes[selection[i]]. Where 16 selected rows lie within 32 rows, they are gathered by permutation. */
MR_TARGET_AVX512 static void take_codes_avx512(uint32_t *to, const uint32_t *codes, const uint16_t *selection,
                                               size_t count)
{
    size_t i = 0, end = dense_end(selection, count);
    for (; i + 16 <= count && selection[i] + 32u <= end; i += 16) {
        const uint32_t *from = codes + selection[i];
        if (selection[i + 15] - selection[i] >= 32) {
            take_codes_scalar(to + i, codes, selection + i, 16);
            continue;
        }
        __m512i rows = _mm512_cvtepu16_epi32(_mm256_loadu_si256((const __m256i *)(selection + i)));
        rows = _mm512_sub_epi32(rows, _mm512_set1_epi32(selection[i]));
        __m512i low = _mm512_loadu_si512(from), high = _mm512_loadu_si512(from + 16);
        _mm512_storeu_si512(to + i, _mm512_permutex2var_epi32(low, rows, high));
    }
    take_codes_scalar(to + i, codes, selection + i, count - i);
}

/* Returns a mask of the offsets in [base, base + 64) at which the first, middle and last bytes of `needle` match. */
MR_TARGET_AVX512 INLINE uint64_t candidates_avx512(mr_string text, mr_string needle, size_t base)
{
    size_t start_count = text.size - needle.size + 1 - base, probes[] = {0, needle.size / 2, needle.size - 1};
    uint64_t valid = _bzhi_u64(~UINT64_C(0), start_count < 64 ? (unsigned)start_count : 64);
    __m512i differences = _mm512_setzero_si512();
    for (size_t i = 0; i < 3; i++) {
        __m512i bytes = _mm512_maskz_loadu_epi8(valid, text.at + base + probes[i]);
        differences =
            _mm512_or_si512(differences, _mm512_xor_si512(bytes, _mm512_set1_epi8((char)needle.at[probes[i]])));
    }
    return _mm512_testn_epi8_mask(differences, differences) & valid;
}

/* Returns the offset of the first occurrence of `needle`, or SIZE_MAX, testing 64 offsets at a time. */
MR_TARGET_AVX512 __attribute__((noinline)) static size_t search_avx512(mr_string text, mr_string needle)
{
    size_t match = SIZE_MAX;
    for (size_t base = 0; match == SIZE_MAX && base + needle.size <= text.size; base += 64)
        match = first_match(text, needle, base, candidates_avx512(text, needle, base));
    return match;
}

/* Returns the offset of the first occurrence of `needle`, or SIZE_MAX. Most texts are short and have no candidate, so
 * the loop is a separate function and this case needs no stack frame. */
MR_TARGET_AVX512 static size_t find_avx512(mr_string text, mr_string needle)
{
    if (text.size < needle.size || needle.size > NEEDLE_BYTES_MAX)
        return find_scalar(text, needle);
    if (text.size - needle.size < 64 && !candidates_avx512(text, needle, 0))
        return SIZE_MAX;
    return search_avx512(text, needle);
}

DEFINE_VECTOR(avx2, MR_TARGET_AVX2);
DEFINE_VECTOR(avx512, MR_TARGET_AVX512);

#endif
