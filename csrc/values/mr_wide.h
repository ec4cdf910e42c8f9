/* Wide numbers: decimals of up to 38 digits, unsigned ints of 64 bits, and UUIDs.
 *
 * The cell of a number counts units of its last place, in big-endian two's complement, as Parquet stores decimals.
 * Kernels write 16 bytes, and read 1 to 16. A sum may have more, and is then left to Python, as is every result that
 * does not fit: these functions return 0 for it. The cell of a UUID is its 16 bytes.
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

static inline int mr_wide_load(mr_string cell, mr_wide *value)
{
    if (cell.size == MR_WIDE_BYTES) {
        uint64_t halves[2];
        memcpy(halves, cell.at, sizeof halves);
        *value = (mr_wide)((mr_wide_magnitude)__builtin_bswap64(halves[0]) << 64 | __builtin_bswap64(halves[1]));
        return 1;
    }
    if (!cell.size || cell.size > MR_WIDE_BYTES)
        return 0;
    *value = (int8_t)cell.at[0];
    for (size_t i = 1; i < cell.size; i++)
        *value = *value * 256 + cell.at[i];
    return 1;
}

static inline void mr_wide_store(uint8_t *cell, mr_wide value)
{
    const uint64_t halves[2] = {__builtin_bswap64((uint64_t)(value >> 64)), __builtin_bswap64((uint64_t)value)};
    memcpy(cell, halves, sizeof halves);
}

/* Returns 10 to a power of at most MR_WIDE_DIGITS. */
mr_wide mr_wide_power(unsigned exponent);

/* Writes a number with all its places, of which it has at most MR_WIDE_DIGITS. Returns the length of the text. */
size_t mr_wide_format(mr_wide units, unsigned scale, uint8_t *out);

/* Writes 16 bytes as a UUID. Returns the length of the text. */
size_t mr_uuid_format(const uint8_t *bytes, uint8_t *out);

/* Returns the double that is nearest to a number divided by a count, ties to even. The count is from 1 to 2^37. */
double mr_wide_quotient(mr_wide units, unsigned scale, uint64_t count);

#endif
