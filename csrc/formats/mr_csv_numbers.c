#include "formats/mr_csv_numbers.h"

#include <string.h>

#include "base/mr_cpu.h"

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
INLINE lanes left(lanes value, lanes bits)
{
    return (lanes)_mm256_sllv_epi64((__m256i)value, (__m256i)bits);
}
INLINE lanes right(lanes value, lanes bits)
{
    return (lanes)_mm256_srlv_epi64((__m256i)value, (__m256i)bits);
}
INLINE lanes right_by(lanes value, int bits)
{
    return (lanes)_mm256_srli_epi64((__m256i)value, bits);
}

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

/* Returns the numbers that 16 digits make. */
INLINE lanes join_long(lanes front, lanes back)
{
    return (lanes)_mm256_mul_epu32((__m256i)join(front), _mm256_set1_epi64x(100000000)) + join(back);
}

/* Returns 1 in the first byte that is a point. */
INLINE lanes first_point(lanes digits)
{
    __m256i points = _mm256_cmpeq_epi8((__m256i)digits, _mm256_set1_epi8(POINT));
    return (lanes)points & (lanes)_mm256_sub_epi64(_mm256_setzero_si256(), points);
}

INLINE lanes minus_one(lanes value)
{
    return (lanes)_mm256_sub_epi64((__m256i)value, _mm256_set1_epi64x(1));
}
INLINE lanes left_by(lanes value, int bits)
{
    return (lanes)_mm256_slli_epi64((__m256i)value, bits);
}

/* Does the same for numbers of up to 16 bytes, in two words. */
INLINE size_t convert_long(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers, int is_float)
{
    const uint8_t *text = column->text;
    const uint32_t *ends = column->ends, *first = column->first;
    const int is_last = column->is_last, checks_zeros = column->checks_zeros, checks_padding = column->checks_padding;
    for (; row + LANES <= rows; row += LANES) {
        const uint32_t *a = ends + first[row], *b = ends + first[row + 1];
        const uint32_t *c = ends + first[row + 2], *d = ends + first[row + 3];
        lanes bounds = {load(a - 1), load(b - 1), load(c - 1), load(d - 1)};
        __m256i ac = _mm256_loadu2_m128i((const void *)(text + *c - 16), (const void *)(text + *a - 16));
        __m256i bd = _mm256_loadu2_m128i((const void *)(text + *d - 16), (const void *)(text + *b - 16));
        lanes front = (lanes)_mm256_unpacklo_epi64(ac, bd), back = (lanes)_mm256_unpackhi_epi64(ac, bd);
        lanes before = (17 + (bounds & UINT32_MAX) - right_by(bounds, 32)) * 8; /* bits of the words before the field */
        lanes fails = before < 0;
        if (is_last) {
            lanes cr = (right_by(back, 56) == '\r') & 8;
            back = left(back, cr) | right(front, 64 - cr);
            front = left(front, cr);
            before += cr;
        }
        if (is_float && checks_padding)
            fails |= (before == 0) | ((right_by(back, 56) == '0') & (right_by(back, 48) != ('0' << 8 | '.')));
        front ^= 0x3030303030303030, back ^= 0x3030303030303030;
        lanes start = right(front, before) | left(back, 64 - before) | right(back, before - 64);
        lanes negative = (start & 0xFF) == ('-' ^ '0');
        before += negative & 8;
        start = right(start, negative & 8);
        front &= left((lanes){0} - 1, before);
        back &= left((lanes){0} - 1, (before - 64) & (before > 64));
        fails |= before > 120;
        if (checks_zeros)
            fails |= ((start & 0xFF) == 0) & (before < 120) & ((start & 0xFFFF) != POINT << 8);
        lanes value;
        if (is_float) { /* the digits before the point move into its place */
            lanes front_point = first_point(front), back_point = first_point(back) & (front_point == 0);
            lanes has_point = (front_point | back_point) != 0;
            lanes front_moves = minus_one(left_by(front_point, 8)) & has_point;
            lanes back_moves = minus_one(left_by(back_point, 8)) & (back_point != 0);
            back = (back & ~back_moves) | ((left_by(back, 8) | right_by(front, 56)) & back_moves);
            front = (front & ~front_moves) | (left_by(front, 8) & front_moves);
            /* no digit, or 2^52 may be too small */
            fails |= ((before == 120) & has_point) | ((before == 0) & ~has_point);
            __m256d divisor = _mm256_max_pd(to_double(join_long(front_point, back_point)), _mm256_set1_pd(1));
            value = (lanes)(to_double(join_long(front, back)) / divisor) ^ (negative & INT64_MIN);
        } else
            value = (join_long(front, back) ^ negative) - negative;
        fails |= (lanes)_mm256_subs_epu8(_mm256_max_epu8((__m256i)front, (__m256i)back), _mm256_set1_epi8(9)) != 0;
        memcpy(numbers + row, &value, sizeof value);
        unsigned failed = (unsigned)_mm256_movemask_pd((__m256d)fails);
        if (failed)
            return row + (size_t)__builtin_ctz(failed);
    }
    return row;
}

MR_TARGET_AVX2 size_t mr_csv_numbers_avx2(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers)
{
    if (column->is_float)
        return convert_long(column, convert(column, row, rows, numbers, 1), rows, numbers, 1);
    return convert_long(column, convert(column, row, rows, numbers, 0), rows, numbers, 0);
}
#endif
