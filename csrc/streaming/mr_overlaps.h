/* Windows that overlap and have no fixed size, such as three months that begin each month. */
#ifndef MR_OVERLAPS_H
#define MR_OVERLAPS_H

#include "streaming/mr_windows.h"

/* Windows are made of the entries of an mr_days, which have no gaps then. */
typedef struct {
    size_t span;   /* entries of a window */
    size_t stride; /* a window begins at each multiple of it */
    int only_last; /* write only the last window of a row that is not late */
} mr_overlaps;

/* Does the same as mr_days_run(). A row is known if all of its windows are. */
size_t mr_overlaps_run(const mr_days *days, const mr_overlaps *overlaps, const uint64_t *times,
                       const uint64_t *watermarks, size_t rows, mr_windows_at *at, uint32_t *taken, uint64_t *starts,
                       uint64_t *ends);

#endif
