/* Decimals: numbers with a fixed number of places behind the point, as an int64 of units of the last place.
 *
 * A decimal of scale 2 counts hundredths, so 1.50 is 150. Its text has all its places. */
#ifndef MR_DECIMAL_H
#define MR_DECIMAL_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

#define MR_SCALE_MAX 18

extern const uint64_t mr_decimal_units[MR_SCALE_MAX + 1]; /* 10^scale */

/* Parses digits with a sign before them and a point between or behind them. Places that the scale lacks must be 0.
 * MR_CORRUPT: the text is no such number. MR_OVERFLOW: it is too large. */
mr_status mr_decimal_parse(const uint8_t *at, size_t len, unsigned scale, int64_t *units);

/* Writes the text, and returns its length. */
#define MR_DECIMAL_CHARS 24
size_t mr_decimal_format(int64_t units, unsigned scale, uint8_t *out);

/* Returns the nearest double, ties to even. */
double mr_decimal_to_float(int64_t units, unsigned scale);

#endif
