/* Finds bytes: for each lane of 64 bytes, a mask of the places where a wanted byte stands.
 *
 * Readers of CSV and JSON combine these masks with a few operations on integers, so that they look at 64 bytes at a
 * time (Langdale and Lemire, "Parsing gigabytes of JSON per second", VLDB Journal 28, 2019, section 3.1).
 */
#ifndef MR_MASK_H
#define MR_MASK_H

#include <stddef.h>
#include <stdint.h>

#define MR_MASK_LANE 64 /* bytes of a lane */
#define MR_MASK_BYTES 3 /* number of wanted bytes */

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

/* The same for the masks of JSON: masks[4 * lane + ...] are quotes, backslashes, structure ({ } [ ] : ,) and LF. */
typedef void (*mr_json_mask_fn)(const uint8_t *text, size_t lanes, uint64_t *masks);

void mr_mask_json_scalar(const uint8_t *text, size_t lanes, uint64_t *masks);
#if defined(__aarch64__)
void mr_mask_json_neon(const uint8_t *text, size_t lanes, uint64_t *masks);
#elif defined(__x86_64__)
void mr_mask_json_avx2(const uint8_t *text, size_t lanes, uint64_t *masks);
void mr_mask_json_avx512(const uint8_t *text, size_t lanes, uint64_t *masks);
#endif

/* Returns a mask whose bit i is the parity of the bits 0 to i: where quotes toggle, what is inside them. */
static inline uint64_t mr_mask_parity(uint64_t bits)
{
    for (unsigned by = 1; by < 64; by *= 2)
        bits ^= bits << by;
    return bits;
}

#endif
