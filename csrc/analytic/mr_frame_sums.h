/* Sums of floats in frames of rows, compiled for each instruction set. */
#ifndef MR_FRAME_SUMS_H
#define MR_FRAME_SUMS_H

#include "base/mr_dispatch.h"

/* Sets sums[i] to the sum of the floats addends[i] to addends[i + width - 1], added from left to right. */
typedef void (*mr_frame_sums_fn)(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);

void mr_frame_sums_scalar(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);
void mr_frame_sums_avx2(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);
void mr_frame_sums_avx512(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames);

/* Returns the one that belongs to a CPU path. */
mr_frame_sums_fn mr_dispatch_frame_sums(const mr_dispatch *path);

#endif
