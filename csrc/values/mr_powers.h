/* The powers of ten as 128-bit numbers.
 *
 * generate_powers.py wrote this file and mr_powers.c: change that script, not these.
 */
#ifndef MR_POWERS_H
#define MR_POWERS_H

#include <stdint.h>

#define MR_POWERS_LOWEST -342
#define MR_POWERS_HIGHEST 324

typedef struct {
    uint64_t high, low;
} mr_power;

/* 10^e is mr_powers[e - MR_POWERS_LOWEST] * 2^(mr_power_exponent(e) - 127), and the top bit of each number is set. The
 * numbers are rounded up; those from 10^0 to 10^55 are exact. */
extern const mr_power mr_powers[MR_POWERS_HIGHEST - MR_POWERS_LOWEST + 1];

/* Returns the exponent of the largest power of two that is not above 10^e: floor(e * log2(10)). */
static inline int mr_power_exponent(int e) { return e * 217706 >> 16; }

#endif
