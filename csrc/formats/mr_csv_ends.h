/* Converts bit masks of separators (mr_mask.h) to byte offsets, for mr_csv.c.
 *
 * A loop that exits at a mask's last set bit is mispredicted for most lanes. Offsets are therefore written in
 * fixed-size groups. The last group may end in garbage, which the next lane overwrites (Langdale and Lemire, "Parsing
 * gigabytes of JSON per second", VLDB Journal 28, 2019, section 3.1).
 */
#ifndef MR_CSV_ENDS_H
#define MR_CSV_ENDS_H

#include "base/mr_mask.h"

/* Appends the offset of each separator to `ends`, and the index in `ends` of each line end to `lines`.
 *
 * counts[0] and counts[1] are the lengths of the two arrays, and are updated. Each array needs MR_MASK_LANE free
 * entries per lane. The first two masks of a lane mark its delimiters and its line ends. The first lane starts at
 * `offset`.
 */
typedef void (*mr_csv_ends_fn)(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends, uint32_t *lines,
                               uint32_t counts[2]);

void mr_csv_ends_scalar(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends, uint32_t *lines,
                        uint32_t counts[2]);
#if defined(__x86_64__)
void mr_csv_ends_avx2(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends, uint32_t *lines,
                      uint32_t counts[2]);
void mr_csv_ends_avx512(const uint64_t *masks, size_t lanes, uint32_t offset, uint32_t *ends, uint32_t *lines,
                        uint32_t counts[2]);
#endif

#endif
