#include "formats/mr_csv_numbers.h"

#include <string.h>

#include "base/mr_cpu.h"

#if defined(__x86_64__)
#include <immintrin.h>

#define INLINE MR_TARGET_AVX2 static inline __attribute__((always_inline))
#define LANES 4           /* the rows parsed at a time, one per 64-bit vector lane */
#define POINT ('.' ^ '0') /* the decimal point after the XOR that maps digits to 0..9 */

/* A vector of int64. A comparison yields -1 in the lanes where it is true, and 0 elsewhere. */
typedef int64_t lanes __attribute__((vector_size(8 * LANES)));

INLINE int64_t load(const void *address)
{
    int64_t word;
    memcpy(&word, address, sizeof word);
    return word;
}

/* Logical shifts. Unlike C's shifts, they return 0 for a count of 64 or more. */
INLINE lanes shift_left(lanes value, lanes bits)
{
    return (lanes)_mm256_sllv_epi64((__m256i)value, (__m256i)bits);
}
INLINE lanes shift_right(lanes value, lanes bits)
{
    return (lanes)_mm256_srlv_epi64((__m256i)value, (__m256i)bits);
}
INLINE lanes shift_right_by(lanes value, int bits)
{
    return (lanes)_mm256_srli_epi64((__m256i)value, bits);
}

/* Returns the decimal value of the eight digits in each lane. The lowest byte is the most significant digit. */
INLINE lanes combine_8_digits(lanes digits)
{
    __m256i pairs = _mm256_maddubs_epi16((__m256i)digits, _mm256_set1_epi16(1 << 8 | 10));
    __m256i fours = _mm256_madd_epi16(pairs, _mm256_set1_epi32(1 << 16 | 100));
    return (lanes)_mm256_mul_epu32(fours, _mm256_set1_epi64x(10000)) + shift_right_by((lanes)fours, 32);
}

/* Converts integers below 2^52 to doubles: places each in the mantissa of 2^52, then subtracts 2^52. */
INLINE __m256d to_double(lanes integers)
{
    __m256d power = _mm256_set1_pd(0x1p52);
    return _mm256_sub_pd(_mm256_or_pd((__m256d)integers, power), power);
}

/* Parses numbers of up to 8 bytes, LANES rows at a time. Returns the first row that it did not parse. */
INLINE size_t convert(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers, int is_float)
{
    const uint8_t *text = column->text;
    const uint32_t *ends = column->ends, *first = column->first;
    const int is_last = column->is_last, checks_zeros = column->checks_zeros, checks_padding = column->checks_padding;
    for (; row + LANES <= rows; row += LANES) {
        /* Load the 8 bytes that end each field, so that the number is in the high bytes of its word. */
        const uint32_t *a = ends + first[row], *b = ends + first[row + 1];
        const uint32_t *c = ends + first[row + 2], *d = ends + first[row + 3];
        lanes bounds = {load(a - 1), load(b - 1), load(c - 1), load(d - 1)};
        lanes word = {load(text + *a - 8), load(text + *b - 8), load(text + *c - 8), load(text + *d - 8)};
        /* Bits of the word that precede the field. */
        lanes skip_bits = (9 + (bounds & UINT32_MAX) - shift_right_by(bounds, 32)) * 8;
        lanes fails = skip_bits < 0;
        if (is_last) {
            lanes cr = (shift_right_by(word, 56) == '\r') & 8;
            word = shift_left(word, cr);
            skip_bits += cr;
        }
        /* Skip the sign, map the digits to 0..9, and zero the bytes before them. */
        lanes negative = (shift_right(word, skip_bits) & 0xFF) == '-';
        skip_bits += negative & 8;
        lanes front = shift_right(word ^ 0x3030303030303030, skip_bits), digits = shift_left(front, skip_bits);
        fails |= skip_bits > 56;
        if (checks_zeros)
            fails |= ((front & 0xFF) == 0) & (skip_bits < 56) & ((front & 0xFFFF) != POINT << 8);
        lanes value;
        if (is_float) {
            /* Remove the first point by moving the fraction one byte forward, which appends a zero digit. */
            lanes points = (lanes)_mm256_cmpeq_epi8((__m256i)digits, _mm256_set1_epi8(POINT));
            lanes point = points & (lanes)_mm256_sub_epi64(_mm256_setzero_si256(), (__m256i)points);
            lanes integer_mask = point - 1;
            digits = (digits & integer_mask) | (shift_right_by(digits, 8) & ~integer_mask);
            fails |= (skip_bits == 56) & (point != 0);
            if (checks_padding)
                fails |= (shift_right_by(word, 56) == '0') & (shift_right_by(word, 48) != ('0' << 8 | '.'));
            /* With k fraction digits, `digits` is the number times 10^(k+1), and `point` read as digits is 10^k. */
            __m256d divisor = _mm256_max_pd(to_double(combine_8_digits(point)) * 10, _mm256_set1_pd(1));
            value = (lanes)(to_double(combine_8_digits(digits)) / divisor) ^ (negative & INT64_MIN);
        } else
            value = (combine_8_digits(digits) ^ negative) - negative;
        /* Any byte above 9 was not a digit. */
        fails |= (lanes)_mm256_subs_epu8((__m256i)digits, _mm256_set1_epi8(9)) != 0;
        memcpy(numbers + row, &value, sizeof value);
        unsigned failed = (unsigned)_mm256_movemask_pd((__m256d)fails);
        if (failed)
            return row + (size_t)__builtin_ctz(failed);
    }
    return row;
}

/* Returns the decimal value of 16 digits per lane: eight in `front`, then eight in `back`. */
INLINE lanes combine_16_digits(lanes front, lanes back)
{
    return (lanes)_mm256_mul_epu32((__m256i)combine_8_digits(front), _mm256_set1_epi64x(100000000)) +
           combine_8_digits(back);
}

/* Returns, per lane, a word with 1 in the byte of the first decimal point, or 0 if there is no point. */
INLINE lanes first_point(lanes digits)
{
    __m256i points = _mm256_cmpeq_epi8((__m256i)digits, _mm256_set1_epi8(POINT));
    return (lanes)points & (lanes)_mm256_sub_epi64(_mm256_setzero_si256(), points);
}

INLINE lanes minus_one(lanes value)
{
    return (lanes)_mm256_sub_epi64((__m256i)value, _mm256_set1_epi64x(1));
}
INLINE lanes shift_left_by(lanes value, int bits)
{
    return (lanes)_mm256_slli_epi64((__m256i)value, bits);
}

/* Parses numbers of up to 16 bytes, LANES rows at a time, as convert() does but with two words per number. Returns the
 * first row that it did not parse. */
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
        /* Bits of the two words that precede the field. */
        lanes skip_bits = (17 + (bounds & UINT32_MAX) - shift_right_by(bounds, 32)) * 8;
        lanes fails = skip_bits < 0;
        if (is_last) {
            lanes cr = (shift_right_by(back, 56) == '\r') & 8;
            back = shift_left(back, cr) | shift_right(front, 64 - cr);
            front = shift_left(front, cr);
            skip_bits += cr;
        }
        if (is_float && checks_padding)
            fails |=
                (skip_bits == 0) | ((shift_right_by(back, 56) == '0') & (shift_right_by(back, 48) != ('0' << 8 | '.')));
        /* Map the digits to 0..9, skip the sign, and zero the bytes before the first digit. */
        front ^= 0x3030303030303030, back ^= 0x3030303030303030;
        lanes start =
            shift_right(front, skip_bits) | shift_left(back, 64 - skip_bits) | shift_right(back, skip_bits - 64);
        lanes negative = (start & 0xFF) == ('-' ^ '0');
        skip_bits += negative & 8;
        start = shift_right(start, negative & 8);
        front &= shift_left((lanes){0} - 1, skip_bits);
        back &= shift_left((lanes){0} - 1, (skip_bits - 64) & (skip_bits > 64));
        fails |= skip_bits > 120;
        if (checks_zeros)
            fails |= ((start & 0xFF) == 0) & (skip_bits < 120) & ((start & 0xFFFF) != POINT << 8);
        lanes value;
        if (is_float) { /* remove the point by moving the integer digits one byte towards it */
            lanes front_point = first_point(front), back_point = first_point(back) & (front_point == 0);
            lanes has_point = (front_point | back_point) != 0;
            lanes front_moves = minus_one(shift_left_by(front_point, 8)) & has_point;
            lanes back_moves = minus_one(shift_left_by(back_point, 8)) & (back_point != 0);
            back = (back & ~back_moves) | ((shift_left_by(back, 8) | shift_right_by(front, 56)) & back_moves);
            front = (front & ~front_moves) | (shift_left_by(front, 8) & front_moves);
            /* Reject a lone point, and 16 digits, which may exceed the 2^52 limit of to_double(). */
            fails |= ((skip_bits == 120) & has_point) | ((skip_bits == 0) & ~has_point);
            __m256d divisor = _mm256_max_pd(to_double(combine_16_digits(front_point, back_point)), _mm256_set1_pd(1));
            value = (lanes)(to_double(combine_16_digits(front, back)) / divisor) ^ (negative & INT64_MIN);
        } else
            value = (combine_16_digits(front, back) ^ negative) - negative;
        fails |= (lanes)_mm256_subs_epu8(_mm256_max_epu8((__m256i)front, (__m256i)back), _mm256_set1_epi8(9)) != 0;
        memcpy(numbers + row, &value, sizeof value);
        unsigned failed = (unsigned)_mm256_movemask_pd((__m256d)fails);
        if (failed)
            return row + (size_t)__builtin_ctz(failed);
    }
    return row;
}

/* Parses a CSV column's numbers from `row` on: first with the loop for up to 8 bytes, then with the one for up to 16.
 * Returns the first row that it did not parse. */
MR_TARGET_AVX2 size_t mr_csv_numbers_avx2(const mr_csv_numbers *column, size_t row, size_t rows, uint64_t *numbers)
{
    if (column->is_float)
        return convert_long(column, convert(column, row, rows, numbers, 1), rows, numbers, 1);
    return convert_long(column, convert(column, row, rows, numbers, 0), rows, numbers, 0);
}
#endif
