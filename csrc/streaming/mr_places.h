/* Rows in panes: where a stream keeps the states of groups while their windows are open.
 *
 * Most rows of a batch are on time for all of their windows, and in one pane or two (mrcore/windowing/panes.py). Here
 * they are told apart, so that each pane can have a group table of its own, whose keys need not name a window. All
 * other rows are left to mr_windows.h.
 */
#ifndef MR_PLACES_H
#define MR_PLACES_H

#include "streaming/mr_windows.h"

#define MR_PLACES 8 /* most panes of a batch that are told apart */

typedef struct {
    int64_t last;               /* start of the last pane that has rows */
    size_t rows[MR_PLACES + 1]; /* in the last pane, in the one before it, and so on; behind them those that are in
                                   older panes or late for a window */
} mr_places;

/* Writes the rows of a batch to `taken`: first those of the last pane, then of the one before it, and at last all
 * others. Each of these ascends. There must be a row. */
void mr_places_run(const mr_windows *windows, int64_t pane, const uint64_t *times, const uint64_t *watermarks,
                   size_t rows, uint32_t *taken, mr_places *found);

/* Two neighbouring panes. Most batches have no rows in others, and none that are late. */
typedef struct {
    int64_t begin, border, end; /* the older pane begins, the newer one begins, and ends */
    int64_t late[2];            /* the watermark from which on rows of the older pane, or of the newer one, are late for
                                   one of their windows */
} mr_near;

#define MR_PLACES_ALL INT64_MIN

/* Finds out whether all rows of a batch are in these panes and on time, before they have met the clock. If so, moves
 * the clock on, and sets *border: rows whose time, as it stands in the column, is less are in the older pane;
 * MR_PLACES_ALL: there are none. Else it returns 0 and changes nothing. It may do so without need. */
int mr_places_near(const mr_near *near, mr_clock *clock, const mr_column *time, size_t rows, int64_t *border);

/* Writes the rows with times before a border to `taken`, and all others behind them. Returns how many the first are. */
size_t mr_places_divide(const mr_column *time, size_t rows, int64_t border, uint32_t *taken);

#endif
