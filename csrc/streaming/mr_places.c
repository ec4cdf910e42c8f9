#include "streaming/mr_places.h"

#include <string.h>

/* Returns a modulo b, in the range [0, b). Requires b > 0. */
static int64_t floor_mod(int64_t a, int64_t b)
{
    int64_t rest = a % b;
    return rest < 0 ? rest + b : rest;
}

void mr_places_group_by_pane(const mr_windows *windows, int64_t pane_size, const uint64_t *times,
                             const uint64_t *watermarks, size_t rows, uint32_t *selection, mr_places *panes)
{
    int64_t greatest = (int64_t)times[0], late_watermark[MR_BATCH_PANES_MAX + 1];
    uint8_t pane_of_row[MR_BATCH];
    /* Find the newest pane, and for each pane the watermark that makes its rows late. */
    for (size_t i = 1; i < rows; i++)
        greatest = (int64_t)times[i] > greatest ? (int64_t)times[i] : greatest;
    panes->last = greatest - floor_mod(greatest - windows->offset, pane_size);
    for (size_t p = 0; p <= MR_BATCH_PANES_MAX; p++) {
        /* a row is on time if its watermark is before the end of its first window */
        int64_t start = panes->last - (int64_t)p * pane_size;
        late_watermark[p] =
            start + windows->every - floor_mod(start - windows->offset - windows->size, windows->every) - 1;
        panes->rows[p] = 0;
    }
    /* Assign each row to a pane, counting back from the newest, and count the rows per pane. */
    int64_t end = panes->last + pane_size - 1;
    uint32_t count[2] = {0, 0};
    for (size_t i = 0; i < rows; i++) {
        int64_t distance = end - (int64_t)times[i];
        size_t p = distance >= pane_size;
        if (__builtin_expect(distance >= 2 * pane_size, 0)) /* a division costs more than the rest of the loop */
            p = distance / pane_size < MR_BATCH_PANES_MAX ? (size_t)(distance / pane_size) : MR_BATCH_PANES_MAX;
        if (__builtin_expect((int64_t)watermarks[i] >= late_watermark[p], 0))
            p = MR_BATCH_PANES_MAX;
        pane_of_row[i] = (uint8_t)p;
        if (p < 2)
            count[1] += (uint32_t)p;
        else
            panes->rows[p]++;
        count[0] += !p;
    }
    panes->rows[0] = count[0];
    panes->rows[1] = count[1];
    if (panes->rows[0] == rows) {
        for (size_t i = 0; i < rows; i++)
            selection[i] = (uint32_t)i;
        return;
    }
    /* Counting sort of the row indices by pane. */
    size_t next[MR_BATCH_PANES_MAX + 1];
    for (size_t p = 0, offset = 0; p <= MR_BATCH_PANES_MAX; offset += panes->rows[p++])
        next[p] = offset;
    for (size_t i = 0; i < rows; i++)
        selection[next[pane_of_row[i]]++] = (uint32_t)i;
}

int mr_places_try_pane_pair(const mr_pane_pair *panes, mr_clock *clock, const mr_column *time, size_t rows,
                            int64_t *border)
{
    const int64_t *values = (const int64_t *)time->numbers;
    int64_t low[2] = {INT64_MAX, INT64_MAX}, high[2] = {INT64_MIN, INT64_MIN}, unit = clock->multiply;
    if (time->type == MR_TYPE_FLOAT || time->nulls || clock->divide != 1 || clock->greatest == MR_TIME_NONE ||
        clock->ahead != MR_TIME_NONE || !rows)
        return 0;
    for (size_t i = 0; i < rows; i++) { /* two minima and maxima shorten the dependency chains */
        int64_t value = values[i];
        low[i & 1] = value < low[i & 1] ? value : low[i & 1];
        high[i & 1] = value > high[i & 1] ? value : high[i & 1];
    }
    int64_t min_time = low[0] < low[1] ? low[0] : low[1], max_time = high[0] > high[1] ? high[0] : high[1];
    if (min_time < MR_TIME_FIRST / unit || max_time > MR_TIME_LAST / unit)
        return 0;
    min_time *= unit;
    max_time *= unit;
    int has_older_rows = min_time < panes->border;
    mr_clock advanced = *clock;
    advanced.greatest = max_time > advanced.greatest ? max_time : advanced.greatest;
    if (min_time < panes->begin || max_time >= panes->end ||
        (clock->future >= 0 && max_time > clock->greatest + clock->future) || max_time > clock->horizon ||
        mr_clock_watermark(&advanced) >= panes->late[!has_older_rows])
        return 0;
    *clock = advanced;
    clock->rows += (int64_t)rows;
    /* Convert to the column's unit, rounding up: a unit that straddles the border starts in the older pane. */
    *border = has_older_rows ? panes->border / unit + (panes->border % unit > 0) : MR_PLACES_ALL;
    return 1;
}

size_t mr_places_divide(const mr_column *time, size_t rows, int64_t border, uint32_t *selection)
{
    uint32_t others[MR_BATCH];
    size_t older = 0;
    /* Branch-free: write each index to both lists, and advance only the list in which it belongs. */
    for (size_t i = 0; i < rows; i++) {
        int is_older = (int64_t)time->numbers[i] < border;
        selection[older] = others[i - older] = (uint32_t)i;
        older += (size_t)is_older;
    }
    memcpy(selection + older, others, (rows - older) * sizeof *selection);
    return older;
}
