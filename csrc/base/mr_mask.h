/* Byte search: computes, for each 64-byte lane of text, bit masks of the positions of given bytes.
 *
 * The CSV and JSON readers combine these masks with a few integer operations to process 64 bytes at a time (Langdale
 * and Lemire, "Parsing gigabytes of JSON per second", VLDB Journal 28, 2019, section 3.1).
 */
#ifndef MR_MASK_H
#define MR_MASK_H

#include <stddef.h>
#include <stdint.h>

#define MR_MASK_LANE 64 /* bytes per lane */
#define MR_MASK_BYTES 3 /* number of byte values searched for at once */

/* Sets bit i of masks[MR_MASK_BYTES * lane + b] if byte i of the lane is wanted[b]. Reads lanes * MR_MASK_LANE
 * bytes. */
typedef void (*mr_mask_fn)(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks);

void mr_mask_scalar(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks);
#if defined(__aarch64__)
void mr_mask_neon(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks);
#elif defined(__x86_64__)
void mr_mask_avx2(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks);
void mr_mask_avx512(const uint8_t *text, size_t lanes, const uint8_t *wanted, uint64_t *masks);
#endif

/* Writes four masks per lane, starting at masks[4 * lane]: quotes, backslashes, structural characters ({ } [ ] : ,) and
 * LF. */
typedef void (*mr_json_mask_fn)(const uint8_t *text, size_t lanes, uint64_t *masks);

void mr_mask_json_scalar(const uint8_t *text, size_t lanes, uint64_t *masks);
#if defined(__aarch64__)
void mr_mask_json_neon(const uint8_t *text, size_t lanes, uint64_t *masks);
#elif defined(__x86_64__)
void mr_mask_json_avx2(const uint8_t *text, size_t lanes, uint64_t *masks);
void mr_mask_json_avx512(const uint8_t *text, size_t lanes, uint64_t *masks);
#endif

/* Returns the prefix XOR: bit i is the parity of bits 0 to i. For a mask of quotes, this marks the quoted regions. */
static inline uint64_t mr_mask_parity(uint64_t bits)
{
    for (unsigned shift = 1; shift < 64; shift *= 2)
        bits ^= bits << shift;
    return bits;
}

#endif
