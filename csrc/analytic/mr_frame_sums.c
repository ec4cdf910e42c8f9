#include "analytic/mr_frame_sums.h"

#include <string.h>

/* The additions within a frame depend on each other, so this vectorizes across frames: each lane of eight registers
 * sums a different, adjacent frame. */
#define DEFINE_FRAME_SUMS(level, target, lanes)                                                             \
    target void mr_frame_sums_##level(uint64_t *sums, const uint64_t *addends, size_t width, size_t frames) \
    {                                                                                                       \
        typedef double vector __attribute__((vector_size(8 * (lanes)), aligned(8), may_alias));             \
        size_t first = 0;                                                                                   \
        for (; first + 8 * (lanes) <= frames; first += 8 * (lanes)) {                                       \
            vector totals[8];                                                                               \
            for (size_t index = 0; index < 8; index++)                                                      \
                totals[index] = ((const vector *)(addends + first))[index];                                 \
            for (size_t offset = 1; offset < width; offset++)                                               \
                for (size_t index = 0; index < 8; index++)                                                  \
                    totals[index] += ((const vector *)(addends + first + offset))[index];                   \
            for (size_t index = 0; index < 8; index++)                                                      \
                ((vector *)(sums + first))[index] = totals[index];                                          \
        }                                                                                                   \
        sum_tail_frames(sums + first, addends + first, width, frames - first);                              \
    }

/* The frames in one iteration of the widest vector loop: 8 registers of 8 lanes. */
enum { TAIL_FRAMES_MAX = 64 };

/* Sets sums[i] to the sum of the doubles addends[i, i + width), for the frames left over by the vector loop. */
static inline __attribute__((always_inline)) void sum_tail_frames(uint64_t *sums, const uint64_t *addends, size_t width,
                                                                  size_t frames)
{
    double totals[TAIL_FRAMES_MAX];
    if (!frames)
        return;
    memcpy(totals, addends, frames * sizeof *totals);
    for (size_t offset = 1; offset < width; offset++) {
        for (size_t frame = 0; frame < frames; frame++) {
            double addend;
            memcpy(&addend, addends + offset + frame, sizeof addend);
            totals[frame] += addend;
        }
    }
    memcpy(sums, totals, frames * sizeof *totals);
}

DEFINE_FRAME_SUMS(scalar, , 2)
#if defined(__x86_64__)
DEFINE_FRAME_SUMS(avx2, MR_TARGET_AVX2, 4)
DEFINE_FRAME_SUMS(avx512, MR_TARGET_AVX512, 8)
#endif
