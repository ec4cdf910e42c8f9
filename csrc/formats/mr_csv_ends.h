/* Turns masks of separators (mr_mask.h) into their offsets, for mr_csv.c.
 *
 * A loop that ends with a mask's last bit is mispredicted for most lanes. So offsets are written in groups, of which
 * the last may be partly garbage that the next lane overwrites (Langdale and Lemire, "Parsing gigabytes of JSON per
 * second", VLDB Journal 28, 2019, section 3.1).
 */
#ifndef MR_CSV_ENDS_H
#define MR_CSV_ENDS_H

#include "base/mr_mask.h"

/* Appends the offsets of all separators to `ends`, and the indices there of the line ends to `lines`; counts[0] and
 * counts[1] are the lengths of both, which need room for MR_MASK_LANE more for each lane. The first two masks of a lane
 * are those of delimiters and of line ends. The first lane begins at offset `at`. */
typedef void (*mr_csv_ends_fn)(const uint64_t *masks, size_t lanes, uint32_t at, uint32_t *ends, uint32_t *lines,
                               uint32_t counts[2]);

void mr_csv_ends_scalar(const uint64_t *masks, size_t lanes, uint32_t at, uint32_t *ends, uint32_t *lines,
                        uint32_t counts[2]);
#if defined(__x86_64__)
void mr_csv_ends_avx2(const uint64_t *masks, size_t lanes, uint32_t at, uint32_t *ends, uint32_t *lines,
                      uint32_t counts[2]);
void mr_csv_ends_avx512(const uint64_t *masks, size_t lanes, uint32_t at, uint32_t *ends, uint32_t *lines,
                        uint32_t counts[2]);
#endif

#endif
