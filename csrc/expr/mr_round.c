#include "expr/mr_round.h"

#include <math.h>

#include "values/mr_decimal.h"

typedef unsigned __int128 uint128;

static int64_t clamp_places(int64_t places)
{
    if (places > MR_ROUND_MAX)
        return MR_ROUND_MAX;
    return places < -MR_ROUND_MAX ? -MR_ROUND_MAX : places;
}

/* Returns 10^places exactly. */
static uint128 power_of_ten(int64_t places)
{
    uint128 result = 1;
    for (; places > 0; places--)
        result *= 10;
    return result;
}

/* Returns whether a quotient with the remainder `residue` rounds up, with ties to even. `sticky` means that the true
 * remainder is slightly larger. */
static int should_round_up(uint128 quotient, uint128 residue, uint128 divisor, int sticky)
{
    uint128 distance_up = divisor - residue;
    return residue > distance_up || (residue == distance_up && (sticky || (quotient & 1)));
}

/* Rounds a double to `places` decimal places, with ties to even. Whether to round up or down is decided exactly, in
 * 128-bit integers. */
double mr_round_float(double value, int64_t places)
{
    places = clamp_places(places);
    uint128 unit = power_of_ten(places < 0 ? -places : places), quotient, residue;
    double magnitude = fabs(value), float_unit = (double)unit;
    int exponent;
    /* If the last of the double's 53 bits is worth more than the last decimal place, rounding changes nothing. */
    if (!(places < 0 ? magnitude < 0x1p53 * float_unit : magnitude * float_unit < 0x1p54) || !magnitude)
        return value;
    uint128 significand = (uint128)ldexp(frexp(magnitude, &exponent), 53); /* magnitude = significand * 2^exponent */
    exponent -= 53;
    if (places < 0) {
        /* Divide the integer part by the unit. The fraction only breaks ties. */
        uint128 integer_part = 0;
        if (exponent >= 0)
            integer_part = significand << exponent;
        else if (exponent > -64)
            integer_part = significand >> -exponent;
        int sticky = exponent < 0 && (exponent <= -64 || (integer_part << -exponent) != significand);
        quotient = integer_part / unit;
        residue = integer_part % unit;
        quotient += (uint128)should_round_up(quotient, residue, unit, sticky);
        return copysign((double)quotient * float_unit, value);
    }
    if (exponent >= 0)
        return value;
    /* Scale by 10^places, round to an integer, and scale back. */
    significand *= unit;
    if (exponent <= -128) /* less than half a unit */
        return copysign(0, value);
    quotient = significand >> -exponent;
    residue = significand - (quotient << -exponent);
    quotient += (uint128)should_round_up(quotient, residue, (uint128)1 << -exponent, 0);
    return quotient > (uint128)1 << 53 ? value : copysign((double)quotient / float_unit, value);
}

mr_status mr_round_int(int64_t value, unsigned scale, int64_t places, int64_t *rounded)
{
    int64_t dropped_digits = (int64_t)scale - clamp_places(places);
    *rounded = dropped_digits > 0 ? 0 : value;
    if (dropped_digits <= 0 || dropped_digits > MR_SCALE_MAX + 1) /* 10^20 is more than twice any int64 */
        return MR_OK;
    uint128 unit = power_of_ten(dropped_digits), magnitude = value < 0 ? -(uint128)value : (uint128)value,
            quotient = magnitude / unit;
    uint128 result = (quotient + (uint128)should_round_up(quotient, magnitude % unit, unit, 0)) * unit;
    if (result > (uint128)INT64_MAX + (value < 0))
        return MR_OVERFLOW;
    *rounded = value < 0 ? (int64_t)(0 - (uint64_t)result) : (int64_t)result;
    return MR_OK;
}
