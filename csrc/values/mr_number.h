/* Parses and formats int64 and float64 values as decimal text.
 *
 * The parser finds the double that is nearest to a text of any length, ties to even. The formatter writes the shortest
 * text that the parser reads as the same double. So they agree with float() and repr() of Python.
 *
 * Most numbers in a CSV file are short, and their lengths vary, so a loop over the digits would be dominated by
 * mispredicted branches. The functions that end in _before instead load the 16 bytes that end with the number's last
 * byte, and convert them all at once; bytes before the number count as zeros. These functions may read 16 bytes before
 * the number, but never past its end.
 */
#ifndef MR_NUMBER_H
#define MR_NUMBER_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/mr_status.h"

#if defined(__SSE2__)
#include <emmintrin.h>
#endif

/* Parses digits with an optional sign. Returns MR_CORRUPT if the text is not an integer, or MR_OVERFLOW if it does not
 * fit in an int64. */
mr_status mr_int64_parse(const uint8_t *text, size_t len, int64_t *value);

/* Parses the syntax of Python's float(), without blanks and underscores: digits with an optional sign, point and
 * exponent, or inf, infinity or nan in any case. Returns MR_CORRUPT if the text is not a number. Returns MR_OVERFLOW,
 * with a signed infinity in *value, if a finite number is too large for a double. */
mr_status mr_float64_parse(const uint8_t *text, size_t len, double *value);

/* Faster versions of mr_int64_parse() and mr_float64_parse(). The 16 bytes before `text` must be readable, but may have
 * any value. */
static inline mr_status mr_int64_parse_before(const uint8_t *text, size_t len, int64_t *value);
static inline mr_status mr_float64_parse_before(const uint8_t *text, size_t len, double *value);

/* These format a number like Python's str() and repr(), and return its length. They may overwrite bytes after it, up to
 * MR_INT64_CHARS or MR_FLOAT64_CHARS in total. */
#define MR_INT64_CHARS 20
#define MR_FLOAT64_CHARS 34
size_t mr_int64_format(int64_t value, uint8_t *out);
size_t mr_float64_format(double value, uint8_t *out);

/* ---- up to 8 characters, in a word ------------------------------------------------------- */

#define MR_NUMBER_EACH(byte) ((byte) * (uint64_t)0x0101010101010101)

extern const double mr_number_divisors[2][16]; /* 10^0 to 10^15, and their negatives */

/* Loads eight characters, the first into the lowest byte. Digits become their values, and others 10 or more. */
static inline uint64_t mr_number_load(const uint8_t *chars)
{
    uint64_t text;
    memcpy(&text, chars, 8);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    text = __builtin_bswap64(text);
#endif
    return text ^ MR_NUMBER_EACH('0');
}

/* Returns whether all eight bytes loaded by mr_number_load() are digits. */
static inline int mr_number_is_digits(uint64_t digits)
{
    return !(((digits + MR_NUMBER_EACH(0x80 - 10)) | digits) & MR_NUMBER_EACH(0x80));
}

/* Returns the value of eight digits loaded by mr_number_load(). Combines neighbours in three steps: digits to pairs,
 * pairs to groups of four, and those to one number. */
static inline uint64_t mr_number_join(uint64_t digits)
{
    uint64_t pairs = digits * (1 + (10 << 8)) >> 8 & 0x00FF00FF00FF00FF;
    uint64_t fours = pairs * (1 + (100 << 16)) >> 16 & 0x0000FFFF0000FFFF;
    return fours * (1 + ((uint64_t)10000 << 32)) >> 32;
}

/* Parses an integer of up to 8 characters, by loading the 8 bytes that end with it. Returns 0 if the text is longer, or
 * is not digits with an optional minus sign. */
static inline int mr_int64_read_word(const uint8_t *text, size_t len, int64_t *value)
{
    if (len - 1 >= 8)
        return 0;
    size_t negative = *text == '-', n = len - negative;
    uint64_t prefix_mask = UINT64_MAX >> 4 * n >> 4 * n; /* one shift by 64 would be undefined */
    uint64_t digits = mr_number_load(text + len - 8) & ~prefix_mask;
    int64_t magnitude = (int64_t)mr_number_join(digits);
    *value = negative ? -magnitude : magnitude;
    return mr_number_is_digits(digits) && n;
}

/* Parses a float of up to 8 characters, by loading the 8 bytes that end with it. Returns 0 if the text is longer, or is
 * not digits with an optional minus sign and point. */
static inline int mr_float64_read_word(const uint8_t *text, size_t len, double *value)
{
    if (len - 1 >= 8)
        return 0;
    size_t negative = *text == '-', n = len - negative;
    uint64_t prefix_mask = UINT64_MAX >> 4 * n >> 4 * n;
    uint64_t digits = mr_number_load(text + len - 8) & ~prefix_mask;
    /* Find the point: the lowest zero byte gets its top bit set (Warren, "Hacker's Delight", section 6-1). */
    uint64_t points = digits ^ MR_NUMBER_EACH('.' ^ '0');
    points = (points - MR_NUMBER_EACH(1)) & ~points & MR_NUMBER_EACH(0x80);
    /* Remove the point by shifting the later digits onto it and appending a 0. The digits then spell the number times
     * 10^places. If there is no point, nothing moves. */
    size_t places = points ? 8 - (size_t)__builtin_ctzll(points) / 8 : 0;
    uint64_t before_point = ((points & -points) >> 7) - 1;
    digits = (digits & before_point) | (digits >> 8 & ~before_point);
    /* Both operands are exact, so only the division rounds (Clinger, "How to read floating point numbers accurately",
     * PLDI 1990). */
    *value = (double)(int64_t)mr_number_join(digits) / mr_number_divisors[negative][places];
    return mr_number_is_digits(digits) && n > points >> 63; /* a point at the end needs a digit before it */
}

/* ---- up to 16 characters, in a vector ------------------------------------------------------ */

#if defined(__SSE2__)

extern const uint8_t mr_number_masks[32]; /* the 16 bytes at offset n are a mask of the last n bytes */
/* 1 + 10 * 256; in memory because the compiler would expand a constant multiplier to five operations. */
extern const uint16_t mr_number_pairs[8];

/* Returns a mask of the last n of 16 bytes. */
static inline __m128i mr_number_mask(size_t n)
{
    return _mm_loadu_si128((const __m128i *)(mr_number_masks + n));
}

/* Loads 16 characters, converts digits to their values, and zeroes all but the last n. */
static inline __m128i mr_number_load_vector(const uint8_t *chars, size_t n)
{
    __m128i text = _mm_loadu_si128((const __m128i *)chars);
    return _mm_and_si128(_mm_xor_si128(text, _mm_set1_epi8('0')), mr_number_mask(n));
}

static inline int mr_number_is_digits_vector(__m128i digits)
{
    return !_mm_movemask_epi8(_mm_adds_epu8(digits, _mm_set1_epi8(0x80 - 10)));
}

/* Returns the values of the first and the last eight digits in the two lowest int32 elements. */
static inline __m128i mr_number_join_vector(__m128i digits)
{
    __m128i pairs = _mm_srli_epi16(_mm_mullo_epi16(digits, _mm_loadu_si128((const __m128i *)mr_number_pairs)), 8);
    __m128i fours = _mm_madd_epi16(pairs, _mm_set1_epi32(1 << 16 | 100));
    return _mm_madd_epi16(_mm_packs_epi32(fours, fours), _mm_set1_epi32(1 << 16 | 10000));
}

/* Parses an integer of up to 16 characters, by loading the 16 bytes that end with it. Returns 0 if the text is longer,
 * or is not digits with an optional minus sign. */
static inline int mr_int64_read_vector(const uint8_t *text, size_t len, int64_t *value)
{
    if (len - 1 >= 16)
        return 0;
    size_t negative = *text == '-', n = len - negative;
    __m128i digits = mr_number_load_vector(text + len - 16, n);
    uint64_t halves = (uint64_t)_mm_cvtsi128_si64(mr_number_join_vector(digits));
    int64_t magnitude = (int64_t)((halves & UINT32_MAX) * 100000000 + (halves >> 32));
    *value = negative ? -magnitude : magnitude;
    return mr_number_is_digits_vector(digits) && n;
}

/* Parses a float of up to 15 characters with SSE2, in the same steps as mr_float64_read_word(). Returns 0 if the text
 * is longer, or is not digits with an optional minus sign and point. 16 digits might not be exact in a double. */
static inline int mr_float64_read_vector(const uint8_t *text, size_t len, double *value)
{
    if (len - 1 >= 15)
        return 0;
    size_t negative = *text == '-', n = len - negative;
    __m128i digits = mr_number_load_vector(text + len - 16, n);
    unsigned points = (unsigned)_mm_movemask_epi8(_mm_cmpeq_epi8(digits, _mm_set1_epi8('.' ^ '0')));
    size_t places = 16 - (size_t)__builtin_ctz(points | 1 << 16);
    __m128i change = _mm_xor_si128(digits, _mm_srli_si128(digits, 1));
    digits = _mm_xor_si128(digits, _mm_and_si128(change, mr_number_mask(places)));
    __m128d halves = _mm_mul_pd(_mm_cvtepi32_pd(mr_number_join_vector(digits)), _mm_set_pd(1, 1e8));
    double magnitude = _mm_cvtsd_f64(_mm_add_sd(halves, _mm_unpackhi_pd(halves, halves)));
    *value = magnitude / mr_number_divisors[negative][places];
    return mr_number_is_digits_vector(digits) && n > points >> 15;
}

#define MR_INT64_READ mr_int64_read_vector
#define MR_FLOAT64_READ mr_float64_read_vector
#else
#define MR_INT64_READ mr_int64_read_word
#define MR_FLOAT64_READ mr_float64_read_word
#endif

static inline mr_status mr_int64_parse_before(const uint8_t *text, size_t len, int64_t *value)
{
    return MR_INT64_READ(text, len, value) ? MR_OK : mr_int64_parse(text, len, value);
}

static inline mr_status mr_float64_parse_before(const uint8_t *text, size_t len, double *value)
{
    return MR_FLOAT64_READ(text, len, value) ? MR_OK : mr_float64_parse(text, len, value);
}

#endif
