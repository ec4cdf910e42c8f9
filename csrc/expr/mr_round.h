/* Rounds numbers to so many places behind the point, or before it if that is negative; ties to even, as Python does. */
#ifndef MR_ROUND_H
#define MR_ROUND_H

#include <stdint.h>

#include "base/mr_status.h"

#define MR_ROUND_MAX 22 /* 10^22 is the last power that a double has exactly; other places count as this many */

double mr_round_float(double value, int64_t places);

/* Rounds an int, or a decimal as an int of its units. MR_OVERFLOW: the result leaves the range of int64. */
mr_status mr_round_int(int64_t value, unsigned scale, int64_t places, int64_t *rounded);

#endif
