/* Wide numbers: decimals of up to 38 digits, unsigned ints of 64 bits, and UUIDs.
 *
 * A number is stored as a count of units of its last decimal place, in big-endian two's complement, like a Parquet
 * decimal. Kernels write 16 bytes, and read 1 to 16. A sum may be longer: these functions then return 0, as for any
 * result that does not fit, and the caller falls back to Python. A UUID is stored as its 16 bytes.
 */
#ifndef MR_WIDE_H
#define MR_WIDE_H

#include <string.h>

#include "base/mr_column.h"

#define MR_WIDE_BYTES 16
#define MR_WIDE_DIGITS 38
#define MR_WIDE_CHARS 48 /* more than a number or a UUID takes as text */

__extension__ typedef __int128 mr_wide;
__extension__ typedef unsigned __int128 mr_wide_magnitude;

/* Decodes a big-endian two's complement number. Returns 0 unless it has 1 to 16 bytes. */
static inline int mr_wide_load(mr_string bytes, mr_wide *value)
{
    if (bytes.size == MR_WIDE_BYTES) {
        uint64_t halves[2];
        memcpy(halves, bytes.at, sizeof halves);
        *value = (mr_wide)((mr_wide_magnitude)__builtin_bswap64(halves[0]) << 64 | __builtin_bswap64(halves[1]));
        return 1;
    }
    if (!bytes.size || bytes.size > MR_WIDE_BYTES)
        return 0;
    *value = (int8_t)bytes.at[0];
    for (size_t i = 1; i < bytes.size; i++)
        *value = *value * 256 + bytes.at[i];
    return 1;
}

/* Stores a number as 16 big-endian bytes. */
static inline void mr_wide_store(uint8_t *out, mr_wide value)
{
    const uint64_t halves[2] = {__builtin_bswap64((uint64_t)(value >> 64)), __builtin_bswap64((uint64_t)value)};
    memcpy(out, halves, sizeof halves);
}

/* Returns 10 to a power of at most MR_WIDE_DIGITS. */
mr_wide mr_wide_power(unsigned exponent);

/* Formats a decimal with exactly `scale` decimal places, at most MR_WIDE_DIGITS. Returns the length of the text. */
size_t mr_wide_format(mr_wide units, unsigned scale, uint8_t *out);

/* Writes 16 bytes as a UUID. Returns the length of the text. */
size_t mr_uuid_format(const uint8_t *bytes, uint8_t *out);

/* Returns the double nearest to units / 10^scale / count, ties to even. `count` must be from 1 to 2^37. */
double mr_wide_quotient(mr_wide units, unsigned scale, uint64_t count);

#endif
