#include "streaming/mr_places.h"

#include <string.h>

/* Returns the remainder that has the sign of the divisor, which is positive. */
static int64_t remainder_of(int64_t a, int64_t b)
{
    int64_t found = a % b;
    return found < 0 ? found + b : found;
}

void mr_places_run(const mr_windows *windows, int64_t pane, const uint64_t *times, const uint64_t *watermarks,
                   size_t rows, uint32_t *taken, mr_places *found)
{
    int64_t greatest = (int64_t)times[0], limit[MR_PLACES + 1];
    uint8_t place[MR_BATCH];
    for (size_t i = 1; i < rows; i++)
        greatest = (int64_t)times[i] > greatest ? (int64_t)times[i] : greatest;
    found->last = greatest - remainder_of(greatest - windows->offset, pane);
    for (size_t p = 0; p <= MR_PLACES; p++) {
        /* a row is on time if its watermark is before the end of its first window */
        int64_t start = found->last - (int64_t)p * pane;
        limit[p] = start + windows->every - remainder_of(start - windows->offset - windows->size, windows->every) - 1;
        found->rows[p] = 0;
    }
    int64_t end = found->last + pane - 1;
    uint32_t count[2] = {0, 0};
    for (size_t i = 0; i < rows; i++) {
        int64_t distance = end - (int64_t)times[i];
        size_t p = distance >= pane;
        if (__builtin_expect(distance >= 2 * pane, 0)) /* a division takes longer than all else here */
            p = distance / pane < MR_PLACES ? (size_t)(distance / pane) : MR_PLACES;
        if (__builtin_expect((int64_t)watermarks[i] >= limit[p], 0))
            p = MR_PLACES;
        place[i] = (uint8_t)p;
        if (p < 2)
            count[1] += (uint32_t)p;
        else
            found->rows[p]++;
        count[0] += !p;
    }
    found->rows[0] = count[0];
    found->rows[1] = count[1];
    if (found->rows[0] == rows) {
        for (size_t i = 0; i < rows; i++)
            taken[i] = (uint32_t)i;
        return;
    }
    size_t next[MR_PLACES + 1];
    for (size_t p = 0, at = 0; p <= MR_PLACES; at += found->rows[p++])
        next[p] = at;
    for (size_t i = 0; i < rows; i++)
        taken[next[place[i]]++] = (uint32_t)i;
}

int mr_places_near(const mr_near *near, mr_clock *clock, const mr_column *time, size_t rows, int64_t *border)
{
    const int64_t *values = (const int64_t *)time->numbers;
    int64_t low[2] = {INT64_MAX, INT64_MAX}, high[2] = {INT64_MIN, INT64_MIN}, unit = clock->multiply;
    if (time->type == MR_TYPE_FLOAT || time->nulls || clock->divide != 1 || clock->greatest == MR_TIME_NONE ||
        clock->ahead != MR_TIME_NONE || !rows)
        return 0;
    for (size_t i = 0; i < rows; i++) { /* two of each, so that they need not wait for each other */
        int64_t value = values[i];
        low[i & 1] = value < low[i & 1] ? value : low[i & 1];
        high[i & 1] = value > high[i & 1] ? value : high[i & 1];
    }
    int64_t least = low[0] < low[1] ? low[0] : low[1], most = high[0] > high[1] ? high[0] : high[1];
    if (least < MR_TIME_FIRST / unit || most > MR_TIME_LAST / unit)
        return 0;
    least *= unit;
    most *= unit;
    int is_apart = least < near->border;
    mr_clock after = *clock;
    after.greatest = most > after.greatest ? most : after.greatest;
    if (least < near->begin || most >= near->end || (clock->future >= 0 && most > clock->greatest + clock->future) ||
        most > clock->horizon || mr_clock_watermark(&after) >= near->late[!is_apart])
        return 0;
    *clock = after;
    clock->rows += (int64_t)rows;
    /* Where a unit is cut by the border, its time is that of its beginning, which is in the older pane. */
    *border = is_apart ? near->border / unit + (near->border % unit > 0) : MR_PLACES_ALL;
    return 1;
}

size_t mr_places_divide(const mr_column *time, size_t rows, int64_t border, uint32_t *taken)
{
    uint32_t others[MR_BATCH];
    size_t older = 0;
    for (size_t i = 0; i < rows; i++) {
        int is_older = (int64_t)time->numbers[i] < border;
        taken[older] = others[i - older] = (uint32_t)i;
        older += (size_t)is_older;
    }
    memcpy(taken + older, others, (rows - older) * sizeof *taken);
    return older;
}
