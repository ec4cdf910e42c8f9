#include "mr_csv_numbers.h"

#include <string.h>

#include "mr_cpu.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define INLINE MR_TARGET_AVX2 static inline __attribute__((always_inline))
#define LANES 4
#define POINT ('.' ^ '0') /* a point among the values of digits */

/* Comparisons of these give -1 in the lanes where they hold, and 0 in the others. */
typedef int64_t lanes __attribute__((vector_size(8 * LANES)));

INLINE int64_t load(const void *at)
{
    int64_t word;
    memcpy(&word, at, sizeof word);
    return word;
}

/* Logical shifts. Unlike those of C, they give 0 for 64 bits or more. */
INLINE lanes left(lanes value, lanes bits) { return (lanes)_mm256_sllv_epi64((__m256i)value, (__m256i)bits); }
INLINE lanes right(lanes value, lanes bits) { return (lanes)_mm256_srlv_epi64((__m256i)value, (__m256i)bits); }
INLINE lanes right_by(lanes value, int bits) { return (lanes)_mm256_srli_epi64((__m256i)value, bits); }

/* Returns the numbers that eight digits make. */
INLINE lanes join(lanes digits)
{
    __m256i pairs = _mm256_maddubs_epi16((__m256i)digits, _mm256_set1_epi16(1 << 8 | 10));
    __m256i fours = _mm256_madd_epi16(pairs, _mm256_set1_epi32(1 << 16 | 100));
    return (lanes)_mm256_mul_epu32(fours, _mm256_set1_epi64x(10000)) + right_by((lanes)fours, 32);
}

/* Converts numbers below 2^52: as the fraction of a double, each is added to that power of two. */
INLINE __m256d to_double(lanes whole)
{
    __m256d power = _mm256_set1_pd(0x1p52);
    return _mm256_sub_pd(_mm256_or_pd((__m256d)whole, power), power);
}

INLINE size_t convert(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers, int is_float)
{
    const uint8_t *text = column->text;
    const uint32_t *ends = column->ends, *first = column->first;
    const int is_last = column->is_last, checks_zeros = column->checks_zeros, checks_padding = column->checks_padding;
    for (; row + LANES <= rows; row += LANES) {
        const uint32_t *a = ends + first[row], *b = ends + first[row + 1];
        const uint32_t *c = ends + first[row + 2], *d = ends + first[row + 3];
        lanes bounds = {load(a - 1), load(b - 1), load(c - 1), load(d - 1)};
        lanes word = {load(text + *a - 8), load(text + *b - 8), load(text + *c - 8), load(text + *d - 8)};
        lanes before = (9 + (bounds & UINT32_MAX) - right_by(bounds, 32)) * 8; /* bits of the word before the field */
        lanes fails = before < 0;
        if (is_last) {
            lanes cr = (right_by(word, 56) == '\r') & 8;
            word = left(word, cr);
            before += cr;
        }
        lanes negative = (right(word, before) & 0xFF) == '-';
        before += negative & 8;
        lanes front = right(word ^ 0x3030303030303030, before), digits = left(front, before);
        fails |= before > 56;
        if (checks_zeros)
            fails |= ((front & 0xFF) == 0) & (before < 56) & ((front & 0xFFFF) != POINT << 8);
        lanes value;
        if (is_float) {
            lanes points = (lanes)_mm256_cmpeq_epi8((__m256i)digits, _mm256_set1_epi8(POINT));
            lanes point = points & (lanes)_mm256_sub_epi64(_mm256_setzero_si256(), (__m256i)points);
            lanes whole = point - 1;
            digits = (digits & whole) | (right_by(digits, 8) & ~whole);
            fails |= (before == 56) & (point != 0);
            if (checks_padding)
                fails |= (right_by(word, 56) == '0') & (right_by(word, 48) != ('0' << 8 | '.'));
            /* The digits are those of the number times ten times the weight of the point's place. */
            __m256d divisor = _mm256_max_pd(to_double(join(point)) * 10, _mm256_set1_pd(1));
            value = (lanes)(to_double(join(digits)) / divisor) ^ (negative & INT64_MIN);
        } else
            value = (join(digits) ^ negative) - negative;
        fails |= (lanes)_mm256_subs_epu8((__m256i)digits, _mm256_set1_epi8(9)) != 0;
        memcpy(numbers + row, &value, sizeof value);
        unsigned failed = (unsigned)_mm256_movemask_pd((__m256d)fails);
        if (failed)
            return row + (size_t)__builtin_ctz(failed);
    }
    return row;
}

MR_TARGET_AVX2 size_t mr_csv_numbers_avx2(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers)
{
    return column->is_float ? convert(column, row, rows, numbers, 1) : convert(column, row, rows, numbers, 0);
}
#endif
