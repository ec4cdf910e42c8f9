#include "expr/mr_round.h"

#include <math.h>

#include "values/mr_decimal.h"

typedef unsigned __int128 wide;

static int64_t limited(int64_t places)
{
    return places > MR_ROUND_MAX ? MR_ROUND_MAX : places < -MR_ROUND_MAX ? -MR_ROUND_MAX : places;
}

/* Returns 10^places, which a wide has exactly. */
static wide power(int64_t places)
{
    wide made = 1;
    for (; places > 0; places--)
        made *= 10;
    return made;
}

/* Returns whether a quotient must be one more. `rest` is what the division left, and `more` says that it is larger. */
static int goes_up(wide quotient, wide rest, wide divisor, int more)
{
    wide other = divisor - rest;
    return rest > other || (rest == other && (more || (quotient & 1)));
}

double mr_round_float(double value, int64_t places)
{
    places = limited(places);
    wide unit = power(places < 0 ? -places : places), quotient, rest;
    double size = fabs(value), exact = (double)unit;
    int exponent;
    /* A double has 53 bits. If the last of them stands for more than a unit of the result, rounding changes nothing. */
    if (!(places < 0 ? size < 0x1p53 * exact : size * exact < 0x1p54) || !size)
        return value;
    wide digits = (wide)ldexp(frexp(size, &exponent), 53); /* size = digits * 2^exponent */
    exponent -= 53;
    if (places < 0) {
        wide whole = exponent >= 0 ? digits << exponent : exponent > -64 ? digits >> -exponent : 0;
        int more = exponent < 0 && (exponent <= -64 || (whole << -exponent) != digits);
        quotient = whole / unit;
        rest = whole % unit;
        quotient += (wide)goes_up(quotient, rest, unit, more);
        return copysign((double)quotient * exact, value);
    }
    if (exponent >= 0)
        return value;
    digits *= unit;
    if (exponent <= -128) /* less than half a unit */
        return copysign(0, value);
    quotient = digits >> -exponent;
    rest = digits - (quotient << -exponent);
    quotient += (wide)goes_up(quotient, rest, (wide)1 << -exponent, 0);
    return quotient > (wide)1 << 53 ? value : copysign((double)quotient / exact, value);
}

mr_status mr_round_int(int64_t value, unsigned scale, int64_t places, int64_t *rounded)
{
    int64_t dropped = (int64_t)scale - limited(places);
    *rounded = dropped > 0 ? 0 : value;
    if (dropped <= 0 || dropped > MR_SCALE_MAX + 1) /* 10^20 is more than twice any int64 */
        return MR_OK;
    wide unit = power(dropped), size = value < 0 ? -(wide)value : (wide)value, quotient = size / unit;
    wide made = (quotient + (wide)goes_up(quotient, size % unit, unit, 0)) * unit;
    if (made > (wide)INT64_MAX + (value < 0))
        return MR_OVERFLOW;
    *rounded = value < 0 ? (int64_t)(0 - (uint64_t)made) : (int64_t)made;
    return MR_OK;
}
