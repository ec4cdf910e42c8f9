/* Sums of floats over sliding row frames, compiled once per instruction set. */
#ifndef MR_FRAME_SUMS_H
#define MR_FRAME_SUMS_H

#include "base/mr_dispatch.h"

/* For each i in [0, frames), sets sums[i] to the sum of the doubles addends[i, i + width), added from left to right. */
typedef void (*mr_frame_sums_fn)(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);

void mr_frame_sums_scalar(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);
void mr_frame_sums_avx2(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);
void mr_frame_sums_avx512(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);

/* Returns the implementation for a CPU path. */
mr_frame_sums_fn mr_dispatch_frame_sums(const mr_dispatch *path);

#endif
