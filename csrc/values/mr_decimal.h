/* Fixed-point decimals, stored as an int64 count of units of 10^-scale.
 *
 * With scale 2, 1.50 is stored as 150. The text of a decimal always shows all its decimal places.
 */
#ifndef MR_DECIMAL_H
#define MR_DECIMAL_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

#define MR_SCALE_MAX 18 /* the maximum decimal places; 10^18 is the largest power of ten in an int64 */

extern const uint64_t mr_decimal_units[MR_SCALE_MAX + 1]; /* 10^scale */

/* Parses digits with an optional sign and decimal point. Digits beyond `scale` decimal places must be 0. Returns
 * MR_CORRUPT if the text is not such a number, or MR_OVERFLOW if it is too large. */
mr_status mr_decimal_parse(const uint8_t *text, size_t len, unsigned scale, int64_t *units);

/* Formats a decimal in at most MR_DECIMAL_CHARS bytes, and returns the length. */
#define MR_DECIMAL_CHARS 24
size_t mr_decimal_format(int64_t units, unsigned scale, uint8_t *out);

/* Returns the nearest double, ties to even. */
double mr_decimal_to_float(int64_t units, unsigned scale);

#endif
