#include "streaming/mr_windows.h"

#include <math.h>
#include <string.h>

#include "streaming/mr_overlaps.h"

/* Returns a modulo b, in the range [0, b). Requires b > 0. */
static int64_t floor_mod(int64_t a, int64_t b)
{
    int64_t rest = a % b;
    return rest < 0 ? rest + b : rest;
}

/* Converts a column value to microseconds in *time. Returns 0 if it is NaN or outside the years 1 to 9999. */
static int to_microseconds(const mr_clock *clock, mr_type type, uint64_t value, int64_t *time)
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

/* Advances the clock to a row's time, unless the row is future-dated or is a large jump that needs confirmation. */
static void advance_clock(mr_clock *clock, int64_t time)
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
        /* This row confirms or discards a pending jump, and may be a new jump itself. */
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

/* Advances the clock over integer times, from `row` up to the first time that is out of range or too far ahead. Appends
 * to the outputs at *count, and returns the index of the first row not processed.
 *
 * This is the fast path of mr_clock_run(): it handles most rows, with no division or unpredictable branch per row.
 */
static size_t advance_over_ints(mr_clock *clock, const uint64_t *values, size_t row, size_t rows, uint32_t *selection,
                                uint64_t *times, uint64_t *watermarks, size_t *count)
{
    int64_t min_value = MR_TIME_FIRST / clock->multiply, greatest = clock->greatest;
    int64_t max_time = clock->horizon < MR_TIME_LAST ? clock->horizon : MR_TIME_LAST;
    int64_t max_value = max_time / clock->multiply - (max_time % clock->multiply < 0);
    int64_t limit = clock->future < 0 ? MR_TIME_LAST : greatest + clock->future, watermark = mr_clock_watermark(clock);
    for (; row < rows; row++, ++*count) {
        int64_t value = (int64_t)values[row], time;
        if (value < min_value || value > max_value || (time = value * clock->multiply) > limit)
            break;
        selection[*count] = (uint32_t)row;
        times[*count] = (uint64_t)time;
        watermarks[*count] = (uint64_t)watermark;
        if (time > greatest) {
            clock->greatest = greatest = time;
            watermark = mr_clock_watermark(clock);
            limit = clock->future < 0 ? MR_TIME_LAST : greatest + clock->future;
        }
    }
    return row;
}

size_t mr_clock_run(mr_clock *clock, const mr_column *time, size_t rows, uint32_t *selection, uint64_t *times,
                    uint64_t *watermarks)
{
    int has_fast_path = time->type != MR_TYPE_FLOAT && !time->nulls && clock->divide == 1;
    int64_t row_time;
    size_t count = 0;
    clock->rows += (int64_t)rows;
    for (size_t row = 0; row < rows; row++) {
        if (has_fast_path && clock->greatest != MR_TIME_NONE && clock->ahead == MR_TIME_NONE) {
            row = advance_over_ints(clock, time->numbers, row, rows, selection, times, watermarks, &count);
            if (row == rows)
                break;
        }
        if ((time->nulls && time->null[row]) || !to_microseconds(clock, time->type, time->numbers[row], &row_time))
            continue;
        selection[count] = (uint32_t)row;
        times[count] = (uint64_t)row_time;
        watermarks[count++] = (uint64_t)mr_clock_watermark(clock);
        advance_clock(clock, row_time);
    }
    return count;
}

/* Returns the first window end that is later than `time`. */
static int64_t end_after(const mr_windows *windows, int64_t time)
{
    return time + windows->every - floor_mod(time - windows->offset - windows->size, windows->every);
}

/* Returns the time after which a window must end to accept a row: the row's own time, unless the row is late. */
static int64_t closed_until(const mr_windows *windows, int64_t time, int64_t watermark)
{
    return watermark >= time + windows->grace ? watermark + 1 - windows->grace : time;
}

/* Assigns a whole batch of rows to windows, with at most one result per row. Returns the number of results.
 *
 * A result is the start and end of the row's tumbling window. With `together`, it is the ends of the row's first open
 * and last sliding window. Most rows are in the same windows as the previous row, and need no division.
 */
static inline size_t run_one_per_row(const mr_windows windows, int together, const uint64_t *times,
                                     const uint64_t *watermarks, size_t rows, mr_windows_cursor *cursor,
                                     uint32_t *selection, uint64_t *starts, uint64_t *ends)
{
    size_t count = 0;
    /* The start of the row's last window, and the end of its first open window. The initial values match no row. */
    int64_t last_start = MR_TIME_LAST + 1;
    int64_t first_end = MR_TIME_FIRST;
    for (size_t row = cursor->row; row < rows; row++) {
        const int64_t time = (int64_t)times[row];
        const int64_t cutoff = closed_until(&windows, time, (int64_t)watermarks[row]);
        if ((uint64_t)(time - last_start) >= (uint64_t)windows.every)
            last_start = time - floor_mod(time - windows.offset, windows.every);
        if (together && (uint64_t)(first_end - 1 - cutoff) >= (uint64_t)windows.every)
            first_end = end_after(&windows, cutoff);
        const int64_t last_end = last_start + windows.size;
        selection[count] = (uint32_t)row;
        starts[count] = (uint64_t)(together ? first_end : mr_windows_start(last_start));
        ends[count] = (uint64_t)(together ? last_end : mr_windows_end(last_end));
        count += cutoff < last_end; /* a row that is late for all its windows is overwritten by the next */
    }
    cursor->late += rows - cursor->row - count;
    cursor->row = rows;
    return count;
}

size_t mr_windows_run(const mr_windows *windows, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                      mr_windows_cursor *cursor, uint32_t *selection, uint64_t *starts, uint64_t *ends)
{
    if (windows->together)
        return run_one_per_row(*windows, 1, times, watermarks, rows, cursor, selection, starts, ends);
    if (windows->size == windows->every)
        return run_one_per_row(*windows, 0, times, watermarks, rows, cursor, selection, starts, ends);
    size_t count = 0;
    int64_t start = MR_TIME_LAST + 1; /* start of the previous row's last window */
    for (; cursor->row < rows; cursor->row++, cursor->inside = 0) {
        if (!cursor->inside) {
            int64_t time = (int64_t)times[cursor->row];
            if (time < start || time - start >= windows->every)
                start = time - floor_mod(time - windows->offset, windows->every);
            cursor->last = start + windows->size;
            cursor->end = end_after(windows, closed_until(windows, time, (int64_t)watermarks[cursor->row]));
            cursor->late += cursor->end > cursor->last;
            cursor->inside = 1;
        }
        for (; cursor->end <= cursor->last; cursor->end += windows->every, count++) {
            if (count == MR_BATCH)
                return count;
            selection[count] = (uint32_t)cursor->row;
            starts[count] = (uint64_t)mr_windows_start(cursor->end - windows->size);
            ends[count] = (uint64_t)mr_windows_end(cursor->end);
        }
    }
    return count;
}

static int window_contains(const mr_days *days, size_t day, int64_t time)
{
    return day < days->count && days->bounds[2 * day] <= time && time < days->bounds[2 * day + 1];
}

/* Returns the index of the window that contains `time`, or days->count if there is none.
 *
 * `hint` is any window, ideally that of the previous row. Tries the hint first, which matches most rows; then the
 * windows around the index extrapolated from the hint's size; and finally a binary search.
 */
static size_t find_window(const mr_days *days, int64_t time, size_t hint)
{
    const int64_t *bounds = days->bounds;
    if (window_contains(days, hint, time) || !days->count)
        return hint;
    int64_t size = bounds[2 * hint + 1] - bounds[2 * hint], steps = (time - bounds[2 * hint]) / size;
    for (int64_t guess = (int64_t)hint + steps - 1; guess <= (int64_t)hint + steps + 1; guess++)
        if (guess >= 0 && window_contains(days, (size_t)guess, time))
            return (size_t)guess;
    size_t low = 0, high = days->count; /* the first window that ends after `time` is in [low, high] */
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (bounds[2 * middle + 1] <= time)
            low = middle + 1;
        else
            high = middle;
    }
    return window_contains(days, low, time) ? low : days->count;
}

size_t mr_days_run(const mr_days *days, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                   mr_windows_cursor *cursor, uint32_t *selection, uint64_t *starts, uint64_t *ends)
{
    size_t count = 0, day = 0;
    for (; cursor->row < rows; cursor->row++) {
        int64_t time = (int64_t)times[cursor->row], watermark = (int64_t)watermarks[cursor->row];
        size_t next = find_window(days, time, day);
        if (next == days->count)
            return count;
        day = next;
        if (watermark != MR_TIME_NONE && watermark + 1 - days->grace >= days->bounds[2 * day + 1]) {
            cursor->late++;
            continue;
        }
        selection[count] = (uint32_t)cursor->row;
        starts[count] = (uint64_t)mr_windows_start(days->bounds[2 * day]);
        ends[count++] = (uint64_t)mr_windows_end(days->bounds[2 * day + 1]);
    }
    return count;
}

size_t mr_overlaps_run(const mr_days *days, const mr_overlaps *overlaps, const uint64_t *times,
                       const uint64_t *watermarks, size_t rows, mr_windows_cursor *cursor, uint32_t *selection,
                       uint64_t *starts, uint64_t *ends)
{
    size_t count = 0, day = 0, span = overlaps->span, stride = overlaps->stride;
    for (; cursor->row < rows; cursor->row++, cursor->inside = 0) {
        int64_t watermark = (int64_t)watermarks[cursor->row];
        int64_t cutoff = watermark == MR_TIME_NONE ? INT64_MIN : watermark + 1 - days->grace;
        if (!cursor->inside) { /* here `end` and `last` index the first entries of the next and last window */
            day = find_window(days, (int64_t)times[cursor->row], day);
            if (day + 1 < span || day + span > days->count)
                return count;
            cursor->last = (int64_t)(day - day % stride);
            cursor->end = overlaps->only_last ? cursor->last : (int64_t)((day + stride - span) / stride * stride);
            cursor->late += cutoff >= days->bounds[2 * ((size_t)cursor->last + span) - 1];
            cursor->inside = 1;
        }
        for (; cursor->end <= cursor->last; cursor->end += (int64_t)stride) {
            int64_t end = days->bounds[2 * ((size_t)cursor->end + span) - 1];
            if (cutoff >= end)
                continue;
            if (count == MR_BATCH)
                return count;
            selection[count] = (uint32_t)cursor->row;
            starts[count] = (uint64_t)mr_windows_start(days->bounds[2 * cursor->end]);
            ends[count++] = (uint64_t)mr_windows_end(end);
        }
    }
    return count;
}
