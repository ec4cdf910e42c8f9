/* Sliding windows of varying size, such as a three-month window that starts every month. */
#ifndef MR_OVERLAPS_H
#define MR_OVERLAPS_H

#include "streaming/mr_windows.h"

/* Defines each window as consecutive entries of an mr_days, which must have no gaps. */
typedef struct {
    size_t span;   /* number of entries in a window */
    size_t stride; /* a window starts at every entry whose index is a multiple of this */
    int only_last; /* for each row that is not late, write only its last window */
} mr_overlaps;

/* Assigns rows to sliding calendar windows, with the same outputs as mr_days_run(). Stops at the first row for which
 * `days` does not cover all windows. */
size_t mr_overlaps_run(const mr_days *days, const mr_overlaps *overlaps, const uint64_t *times,
                       const uint64_t *watermarks, size_t rows, mr_windows_cursor *cursor, uint32_t *selection,
                       uint64_t *starts, uint64_t *ends);

#endif
