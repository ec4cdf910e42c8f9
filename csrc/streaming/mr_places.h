/* Assigns rows to panes, the time slices in which a stream keeps aggregate states while their windows are open.
 *
 * Most rows of a batch are on time for all of their windows and fall into one or two panes (mrcore/windowing/panes.py).
 * Splitting the batch by pane lets each pane have its own group table, whose keys need not include a window.
 * mr_windows.h handles all other rows.
 */
#ifndef MR_PLACES_H
#define MR_PLACES_H

#include "streaming/mr_windows.h"

#define MR_BATCH_PANES_MAX 8 /* maximum number of panes into which a batch is split */

typedef struct {
    int64_t last; /* start of the newest pane that has rows */
    /* Row count per pane, newest first. The last entry counts the rows in older panes or late for a window. */
    size_t rows[MR_BATCH_PANES_MAX + 1];
} mr_places;

/* Groups the rows of a non-empty batch by pane. Writes their indices to `selection`, newest pane first and unassigned
 * rows last, ascending within each group. Stores the group sizes in `panes`. */
void mr_places_group_by_pane(const mr_windows *windows, int64_t pane_size, const uint64_t *times,
                             const uint64_t *watermarks, size_t rows, uint32_t *selection, mr_places *panes);

/* Two adjacent panes. In most batches, all rows fall into two such panes and are on time. */
typedef struct {
    int64_t begin, border, end; /* start of the older pane, start of the newer pane, end of the newer pane */
    /* For the older and the newer pane: the lowest watermark at which its rows are late for one of their windows. */
    int64_t late[2];
} mr_pane_pair;

/* A border that puts all rows in the newer pane. */
#define MR_PLACES_ALL INT64_MIN

/* Checks whether all rows of a batch are on time and in the two given panes. The clock must not have seen the rows yet.
 *
 * If so, advances the clock, sets *border and returns 1. Rows whose raw column value is less than *border are in the
 * older pane; MR_PLACES_ALL means that there are none. Otherwise returns 0 and changes nothing. The check is
 * conservative: it may reject a batch that qualifies.
 */
int mr_places_try_pane_pair(const mr_pane_pair *panes, mr_clock *clock, const mr_column *time, size_t rows,
                            int64_t *border);

/* Writes the indices of the rows with a time before `border` to `selection`, followed by the indices of all other rows.
 * Returns the number of rows before the border. */
size_t mr_places_divide(const mr_column *time, size_t rows, int64_t border, uint32_t *selection);

#endif
