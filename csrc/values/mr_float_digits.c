#include "values/mr_float_digits.h"

#include <string.h>

#include "values/mr_number.h"

__extension__ typedef unsigned __int128 uint128;

#define DIGITS_MAX 38 /* decimal digits that always fit in a uint128 */
#define PLACES_MAX 27 /* 5^27 is the largest power of five in a uint64 */
/* Minimum decimal places of a printed double. A long number with fewer is treated as an exact amount, even if a double
 * is close to it. */
#define PLACES_MIN 6

static const uint64_t powers_of_five[PLACES_MAX + 1] = {1,
                                                        5,
                                                        25,
                                                        125,
                                                        625,
                                                        3125,
                                                        15625,
                                                        78125,
                                                        390625,
                                                        1953125,
                                                        9765625,
                                                        48828125,
                                                        244140625,
                                                        1220703125,
                                                        6103515625,
                                                        30517578125,
                                                        152587890625,
                                                        762939453125,
                                                        3814697265625,
                                                        19073486328125,
                                                        95367431640625,
                                                        476837158203125,
                                                        2384185791015625,
                                                        11920928955078125,
                                                        59604644775390625,
                                                        298023223876953125,
                                                        1490116119384765625,
                                                        7450580596923828125};

/* A number without its sign: digits / 10^places. */
typedef struct {
    uint128 digits; /* without trailing zeros */
    int64_t places;
    int is_too_long;
    int has_exponent;
} decimal;

/* Parses a valid float exactly, ignoring its sign. Sets is_too_long beyond DIGITS_MAX significant digits. */
static decimal read_decimal(mr_string text)
{
    decimal number = {0};
    size_t count = 0; /* significant digits so far */
    size_t zeros = 0; /* pending zeros, which are significant only if another digit follows */
    size_t i = 0;
    int is_fraction = 0;
    for (; i < text.size && (text.at[i] | 0x20) != 'e'; i++) {
        unsigned digit = (unsigned)text.at[i] - '0';
        is_fraction |= text.at[i] == '.';
        if (digit > 9)
            continue;
        number.places += is_fraction;
        if (!digit) {
            zeros += count > 0;
            continue;
        }
        count += zeros + 1;
        number.is_too_long |= count > DIGITS_MAX;
        for (; zeros && !number.is_too_long; zeros--)
            number.digits *= 10;
        zeros = 0;
        number.digits = number.digits * 10 + digit;
    }
    number.places -= (int64_t)zeros;
    number.has_exponent = i < text.size;
    int64_t exponent = 0;
    if (number.has_exponent && mr_int64_parse(text.at + i + 1, text.size - i - 1, &exponent) == MR_OK) {
        if (exponent < INT32_MIN)
            exponent = INT32_MIN;
        else if (exponent > INT32_MAX)
            exponent = INT32_MAX;
        number.places -= exponent;
    }
    return number;
}

/* Returns |value| * 10^places, rounded half to even as printf does; 0 if that is less than 1 or needs no rounding. */
static uint128 printed_digits(double value, size_t places)
{
    uint64_t bits;
    memcpy(&bits, &value, sizeof bits);
    uint64_t mantissa = (bits & ((UINT64_C(1) << 52) - 1)) | UINT64_C(1) << 52;
    int shift = 1075 - (int)(bits >> 52 & 0x7FF) - (int)places; /* because 10^places is 5^places * 2^places */
    if (shift < 1 || shift > 127)
        return 0;
    uint128 scaled = (uint128)mantissa * powers_of_five[places];
    uint128 is_odd = scaled >> shift & 1;
    return (scaled + ((uint128)1 << (shift - 1)) - 1 + is_odd) >> shift;
}

/* Returns 1 if `text` is certainly a printed form of `value`, or 0 if the full check is needed. It recognizes nearly
 * all printed doubles without a loop over their digits, because files of floats are full of them. */
static int is_clearly_printed_double(mr_string text, double value)
{
    const uint8_t *end = text.at + text.size;
    const uint8_t *point = memchr(text.at, '.', text.size);
    size_t places = point ? (size_t)(end - point - 1) : 0;
    if (places < PLACES_MIN || places > PLACES_MAX)
        return 0;
    uint128 printed = printed_digits(value, places);
    uint64_t last_eight = mr_number_load(end - 8);
    if (places < 8) /* as in seconds since 1970 */
        return !memchr(point, 'e', places) && !memchr(point, 'E', places) && printed && printed < UINT64_C(1) << 52;
    /* The text and the double differ by less than 10^4 in the last place, so comparing eight digits is enough. */
    return mr_number_is_digits(last_eight) && printed && printed <= UINT64_MAX &&
           (uint64_t)printed % 100000000 == mr_number_join(last_eight);
}

int mr_float_loses_digits(mr_string text, double value)
{
    if (text.size <= MR_FLOAT_DIGITS_KEPT || value - value != 0 || is_clearly_printed_double(text, value))
        return 0;
    decimal exact = read_decimal(text);
    if (exact.is_too_long)
        return 1;
    /* Nothing is lost if the text is the double's shortest form, or the double rounded to the text's places. */
    uint8_t buffer[MR_FLOAT64_CHARS];
    decimal shortest = read_decimal((mr_string){buffer, mr_float64_format(value, buffer)});
    if (exact.digits == shortest.digits && (exact.places == shortest.places || !exact.digits))
        return 0;
    if (exact.places < PLACES_MIN || exact.places > PLACES_MAX)
        return !exact.has_exponent; /* an extreme value in exponent notation is assumed to be a float */
    return printed_digits(value, (size_t)exact.places) != exact.digits;
}
