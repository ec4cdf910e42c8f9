/* Rounds numbers to `places` decimal places, or to tens, hundreds and so on if `places` is negative. Ties go to even,
 * as in Python. */
#ifndef MR_ROUND_H
#define MR_ROUND_H

#include <stdint.h>

#include "base/mr_status.h"

#define MR_ROUND_MAX 22 /* `places` is clamped to +-22: 10^22 is the largest power of ten exact in a double */

double mr_round_float(double value, int64_t places);

/* Rounds an int (scale 0) or an unscaled decimal. Returns MR_OVERFLOW if the result does not fit in int64. */
mr_status mr_round_int(int64_t value, unsigned scale, int64_t places, int64_t *rounded);

#endif
