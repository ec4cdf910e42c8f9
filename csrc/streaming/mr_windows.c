#include "streaming/mr_windows.h"

#include <math.h>
#include <string.h>

#include "streaming/mr_overlaps.h"

/* Returns the remainder that has the sign of the divisor, which is positive. */
static int64_t remainder_of(int64_t a, int64_t b)
{
    int64_t found = a % b;
    return found < 0 ? found + b : found;
}

/* Sets *time to the microseconds of a value. Returns 0 if it is no time. */
static int time_of(const mr_clock *clock, mr_type type, uint64_t value, int64_t *time)
{
    if (type == MR_TYPE_FLOAT) {
        double real;
        memcpy(&real, &value, sizeof real);
        real = nearbyint(real * (double)clock->multiply / (double)clock->divide);
        if (!(fabs(real) < 1e18))
            return 0;
        *time = (int64_t)real;
        return *time >= MR_TIME_FIRST && *time <= MR_TIME_LAST;
    }
    int64_t product;
    if (__builtin_mul_overflow((int64_t)value, clock->multiply, &product))
        return 0;
    *time = product / clock->divide - (product % clock->divide < 0);
    return *time >= MR_TIME_FIRST && *time <= MR_TIME_LAST;
}

/* Moves time on, if a row is ahead. */
static void take_time(mr_clock *clock, int64_t time)
{
    if (time > clock->horizon) {
        clock->future_rows++;
        clock->future_least = time < clock->future_least ? time : clock->future_least;
        if (clock->horizons && clock->future_rows == clock->horizons[0]) {
            clock->horizon = clock->horizons[1];
            clock->horizons += 2;
        }
        return;
    }
    if (clock->future >= 0) {
        if (clock->ahead != MR_TIME_NONE && time >= clock->ahead - clock->future)
            clock->greatest = clock->ahead;
        clock->ahead = MR_TIME_NONE;
        if (clock->greatest == MR_TIME_NONE || time > clock->greatest + clock->future) {
            clock->ahead = time;
            return;
        }
    }
    if (time > clock->greatest)
        clock->greatest = time;
}

/* Takes ints from a row on, up to the first one that is no time or too far ahead. Returns its index. Most rows need no
 * more than this, and it has neither a division nor a branch that often goes another way. */
static size_t take_plain(mr_clock *clock, const uint64_t *values, size_t row, size_t rows, uint32_t *taken,
                         uint64_t *times, uint64_t *watermarks, size_t *found)
{
    int64_t least = MR_TIME_FIRST / clock->multiply, greatest = clock->greatest;
    int64_t last = clock->horizon < MR_TIME_LAST ? clock->horizon : MR_TIME_LAST;
    int64_t most = last / clock->multiply - (last % clock->multiply < 0);
    int64_t limit = clock->future < 0 ? MR_TIME_LAST : greatest + clock->future, watermark = mr_clock_watermark(clock);
    for (; row < rows; row++, ++*found) {
        int64_t value = (int64_t)values[row], time;
        if (value < least || value > most || (time = value * clock->multiply) > limit)
            break;
        taken[*found] = (uint32_t)row;
        times[*found] = (uint64_t)time;
        watermarks[*found] = (uint64_t)watermark;
        if (time > greatest) {
            clock->greatest = greatest = time;
            watermark = mr_clock_watermark(clock);
            limit = clock->future < 0 ? MR_TIME_LAST : greatest + clock->future;
        }
    }
    return row;
}

size_t mr_clock_run(mr_clock *clock, const mr_column *time, size_t rows, uint32_t *taken, uint64_t *times,
                    uint64_t *watermarks)
{
    int is_plain = time->type != MR_TYPE_FLOAT && !time->nulls && clock->divide == 1;
    int64_t at;
    size_t found = 0;
    clock->rows += (int64_t)rows;
    for (size_t row = 0; row < rows; row++) {
        if (is_plain && clock->greatest != MR_TIME_NONE && clock->ahead == MR_TIME_NONE) {
            row = take_plain(clock, time->numbers, row, rows, taken, times, watermarks, &found);
            if (row == rows)
                break;
        }
        if ((time->nulls && time->null[row]) || !time_of(clock, time->type, time->numbers[row], &at))
            continue;
        taken[found] = (uint32_t)row;
        times[found] = (uint64_t)at;
        watermarks[found++] = (uint64_t)mr_clock_watermark(clock);
        take_time(clock, at);
    }
    return found;
}

/* Returns the first end of a window behind a time. */
static int64_t end_after(const mr_windows *windows, int64_t time)
{
    return time + windows->every - remainder_of(time - windows->offset - windows->size, windows->every);
}

/* Returns the time behind which a window must end to take a row: that of the row, unless the row is late. */
static int64_t passed_time(const mr_windows *windows, int64_t time, int64_t watermark)
{
    return watermark >= time + windows->grace ? watermark + 1 - windows->grace : time;
}

/* Does what mr_windows_run() does if a row has at most one result, so that a batch is done in one call. Most rows are
 * in the windows of the row before, and need no division. */
static inline size_t run_one_per_row(const mr_windows windows, int together, const uint64_t *times,
                                     const uint64_t *watermarks, size_t rows, mr_windows_at *at, uint32_t *taken,
                                     uint64_t *starts, uint64_t *ends)
{
    size_t found = 0;
    /* The last window of a row, and the first one that takes it. The initial values fit no row. */
    int64_t last_start = MR_TIME_LAST + 1;
    int64_t first_end = MR_TIME_FIRST;
    for (size_t row = at->row; row < rows; row++) {
        const int64_t time = (int64_t)times[row];
        const int64_t passed = passed_time(&windows, time, (int64_t)watermarks[row]);
        if ((uint64_t)(time - last_start) >= (uint64_t)windows.every)
            last_start = time - remainder_of(time - windows.offset, windows.every);
        if (together && (uint64_t)(first_end - 1 - passed) >= (uint64_t)windows.every)
            first_end = end_after(&windows, passed);
        const int64_t last_end = last_start + windows.size;
        taken[found] = (uint32_t)row;
        starts[found] = (uint64_t)(together ? first_end : mr_windows_start(last_start));
        ends[found] = (uint64_t)(together ? last_end : mr_windows_end(last_end));
        found += passed < last_end; /* the next row overwrites one that is late for all of its windows */
    }
    at->late += rows - at->row - found;
    at->row = rows;
    return found;
}

size_t mr_windows_run(const mr_windows *windows, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                      mr_windows_at *at, uint32_t *taken, uint64_t *starts, uint64_t *ends)
{
    if (windows->together)
        return run_one_per_row(*windows, 1, times, watermarks, rows, at, taken, starts, ends);
    if (windows->size == windows->every)
        return run_one_per_row(*windows, 0, times, watermarks, rows, at, taken, starts, ends);
    size_t found = 0;
    int64_t start = MR_TIME_LAST + 1; /* of the last window of the row before */
    for (; at->row < rows; at->row++, at->inside = 0) {
        if (!at->inside) {
            int64_t time = (int64_t)times[at->row];
            if (time < start || time - start >= windows->every)
                start = time - remainder_of(time - windows->offset, windows->every);
            at->last = start + windows->size;
            at->end = end_after(windows, passed_time(windows, time, (int64_t)watermarks[at->row]));
            at->late += at->end > at->last;
            at->inside = 1;
        }
        for (; at->end <= at->last; at->end += windows->every, found++) {
            if (found == MR_BATCH)
                return found;
            taken[found] = (uint32_t)at->row;
            starts[found] = (uint64_t)mr_windows_start(at->end - windows->size);
            ends[found] = (uint64_t)mr_windows_end(at->end);
        }
    }
    return found;
}

static int has_time(const mr_days *days, size_t day, int64_t time)
{
    return day < days->count && days->bounds[2 * day] <= time && time < days->bounds[2 * day + 1];
}

/* Returns the index of the window that has a time, or `count`. `near` is any window, at best that of the row before:
 * most rows are in the same one, and of the others, most are as many windows further as the size of this one says. */
static size_t find_day(const mr_days *days, int64_t time, size_t near)
{
    const int64_t *bounds = days->bounds;
    if (has_time(days, near, time) || !days->count)
        return near;
    int64_t size = bounds[2 * near + 1] - bounds[2 * near], steps = (time - bounds[2 * near]) / size;
    for (int64_t guess = (int64_t)near + steps - 1; guess <= (int64_t)near + steps + 1; guess++)
        if (guess >= 0 && has_time(days, (size_t)guess, time))
            return (size_t)guess;
    size_t low = 0, high = days->count; /* the first window that ends behind the time is in [low, high] */
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bounds[2 * middle + 1] <= time)
            low = middle + 1;
        else
            high = middle;
    }
    return has_time(days, low, time) ? low : days->count;
}

size_t mr_days_run(const mr_days *days, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                   mr_windows_at *at, uint32_t *taken, uint64_t *starts, uint64_t *ends)
{
    size_t found = 0, day = 0;
    for (; at->row < rows; at->row++) {
        int64_t time = (int64_t)times[at->row], watermark = (int64_t)watermarks[at->row];
        size_t next = find_day(days, time, day);
        if (next == days->count)
            return found;
        day = next;
        if (watermark != MR_TIME_NONE && watermark + 1 - days->grace >= days->bounds[2 * day + 1]) {
            at->late++;
            continue;
        }
        taken[found] = (uint32_t)at->row;
        starts[found] = (uint64_t)mr_windows_start(days->bounds[2 * day]);
        ends[found++] = (uint64_t)mr_windows_end(days->bounds[2 * day + 1]);
    }
    return found;
}

size_t mr_overlaps_run(const mr_days *days, const mr_overlaps *overlaps, const uint64_t *times,
                       const uint64_t *watermarks, size_t rows, mr_windows_at *at, uint32_t *taken, uint64_t *starts,
                       uint64_t *ends)
{
    size_t found = 0, day = 0, span = overlaps->span, stride = overlaps->stride;
    for (; at->row < rows; at->row++, at->inside = 0) {
        int64_t watermark = (int64_t)watermarks[at->row];
        int64_t passed = watermark == MR_TIME_NONE ? INT64_MIN : watermark + 1 - days->grace;
        if (!at->inside) { /* `end` and `last` are the entries with which windows begin */
            day = find_day(days, (int64_t)times[at->row], day);
            if (day + 1 < span || day + span > days->count)
                return found;
            at->last = (int64_t)(day - day % stride);
            at->end = overlaps->only_last ? at->last : (int64_t)((day + stride - span) / stride * stride);
            at->late += passed >= days->bounds[2 * ((size_t)at->last + span) - 1];
            at->inside = 1;
        }
        for (; at->end <= at->last; at->end += (int64_t)stride) {
            int64_t end = days->bounds[2 * ((size_t)at->end + span) - 1];
            if (passed >= end)
                continue;
            if (found == MR_BATCH)
                return found;
            taken[found] = (uint32_t)at->row;
            starts[found] = (uint64_t)mr_windows_start(days->bounds[2 * at->end]);
            ends[found++] = (uint64_t)mr_windows_end(end);
        }
    }
    return found;
}
