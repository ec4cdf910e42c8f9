/* Event times of any bits, and windows in pieces of a batch, against a loop over all windows. */
#include "driver.h"
#include "streaming/mr_windows.h"

/* Runs a clock over random values, small ones or any. Returns how many rows have a time. */
static size_t check_clock(dice *dice, size_t rows, int small, uint64_t *times, uint64_t *watermarks)
{
    uint8_t *null = fresh(rows);
    uint64_t *numbers = fresh(rows * 8);
    uint32_t *taken = fresh(rows * 4);
    for (size_t i = 0; i < rows; i++) {
        null[i] = !roll(dice, 9);
        numbers[i] = small ? roll(dice, 99) - 20 : roll(dice, UINT64_MAX);
    }
    mr_type types[] = {MR_TYPE_INT, MR_TYPE_FLOAT, MR_TYPE_TIMESTAMP};
    mr_column time = {.type = types[small ? 0 : roll(dice, 3)], .nulls = 1, .null = null, .numbers = numbers};
    mr_clock clock = {.multiply = small ? 1 : 1 + (int64_t)roll(dice, 1000000),
                      .divide = small ? 1 : 1 + (int64_t)roll(dice, 1000),
                      .disorder = (int64_t)roll(dice, 30) - 1,
                      .future = (int64_t)roll(dice, 90) - 1,
                      .greatest = MR_TIME_NONE,
                      .ahead = MR_TIME_NONE,
                      .floor = roll(dice, 2) ? MR_TIME_NONE : (int64_t)roll(dice, 60) - 30,
                      .horizon = roll(dice, 2) ? INT64_MAX : 40,
                      .horizons = (const int64_t[]){1, 50, 3, 60, 0},
                      .future_least = INT64_MAX};
    size_t found = mr_clock_run(&clock, &time, rows, taken, times, watermarks);
    CHECK(clock.rows == (int64_t)rows && clock.future_rows <= (int64_t)found && clock.greatest <= clock.horizon);
    for (size_t i = 0; i < found; i++) {
        CHECK(!null[taken[i]] && (!i || taken[i] > taken[i - 1]));
        CHECK((int64_t)times[i] >= MR_TIME_FIRST && (int64_t)times[i] <= MR_TIME_LAST);
        CHECK(!i || (int64_t)watermarks[i] >= (int64_t)watermarks[i - 1]);
    }
    free(null);
    free(numbers);
    free(taken);
    return found;
}

/* Puts rows into known windows with gaps between them: each into its own, or none is known. */
static void check_days(dice *dice)
{
    size_t count = roll(dice, 12), rows = roll(dice, 40);
    int64_t *bounds = fresh(count * 16), end = -50;
    for (size_t i = 0; i < count; i++) {
        bounds[2 * i] = end + (roll(dice, 2) ? 0 : (int64_t)roll(dice, 9));
        end = bounds[2 * i + 1] = bounds[2 * i] + 1 + (int64_t)roll(dice, 9);
    }
    uint64_t *times = fresh(rows * 8), *marks = fresh(rows * 8), *starts = fresh(rows * 8), *ends = fresh(rows * 8);
    uint32_t *taken = fresh(rows * 4);
    for (size_t i = 0; i < rows; i++) {
        times[i] = roll(dice, 120) - 60;
        marks[i] = roll(dice, 120) - 60;
    }
    mr_days days = {bounds, count, (int64_t)roll(dice, 9)};
    mr_windows_cursor at = {0};
    for (size_t late = 0, seen = 0; at.row < rows; at.row++) { /* a row that no window has is left out */
        size_t found = mr_days_run(&days, times, marks, rows, &at, taken, starts, ends);
        for (size_t i = 0; i < found; i++)
            CHECK((int64_t)starts[i] <= (int64_t)times[taken[i]] && (int64_t)times[taken[i]] < (int64_t)ends[i] &&
                  (int64_t)marks[taken[i]] + 1 - days.grace < (int64_t)ends[i]);
        CHECK(at.row - seen == found + at.late - late);
        for (size_t i = 0; at.row < rows && i < count; i++)
            CHECK((int64_t)times[at.row] < bounds[2 * i] || (int64_t)times[at.row] >= bounds[2 * i + 1]);
        seen = at.row + 1;
        late = at.late;
    }
    free(bounds);
    free(times);
    free(marks);
    free(starts);
    free(ends);
    free(taken);
}

/* The first and the last end that a row gets with `together` stand for the windows that it gets without. */
static void check_together(mr_windows windows, const uint64_t *times, const uint64_t *watermarks, size_t rows)
{
    uint32_t *row = fresh(rows * sizeof *row), taken[MR_BATCH];
    uint64_t *first = fresh(rows * sizeof *first), *last = fresh(rows * sizeof *last), starts[MR_BATCH], ends[MR_BATCH];
    mr_windows_cursor apart = {0}, together = {0};
    windows.together = 1;
    const size_t count = mr_windows_run(&windows, times, watermarks, rows, &together, row, first, last);
    windows.together = 0;
    size_t next = 0;
    for (size_t found; (found = mr_windows_run(&windows, times, watermarks, rows, &apart, taken, starts, ends));) {
        for (size_t i = 0; i < found; i++) {
            CHECK(next < count && taken[i] == row[next] && (int64_t)ends[i] == mr_windows_end((int64_t)first[next]));
            if (first[next] == last[next])
                next++;
            else
                first[next] += (uint64_t)windows.every;
        }
    }
    CHECK(next == count && together.row == rows && together.late == apart.late);
    free(row), free(first), free(last);
}

void check_windows(void)
{
    dice dice = {1021};
    for (unsigned round = 0; round < 3000; round++)
        check_days(&dice);
    for (unsigned round = 0; round < 3000; round++) {
        size_t room = 1 + roll(&dice, MR_BATCH), all = 0, found;
        uint64_t *times = fresh(room * 8), *watermarks = fresh(room * 8);
        int small = roll(&dice, 3) > 0;
        size_t rows = check_clock(&dice, room, small, times, watermarks);
        mr_windows windows = {.every = 1 + (int64_t)roll(&dice, 20), .grace = (int64_t)roll(&dice, 20)};
        windows.size = windows.every + (round % 4 ? (int64_t)roll(&dice, 30) : 0);
        windows.offset = (int64_t)roll(&dice, 40);
        check_together(windows, times, watermarks, rows);
        uint32_t *taken = fresh(MR_BATCH * 4);
        uint64_t *starts = fresh(MR_BATCH * 8), *ends = fresh(MR_BATCH * 8);
        mr_windows_cursor at = {0};
        while ((found = mr_windows_run(&windows, times, watermarks, rows, &at, taken, starts, ends))) {
            for (size_t i = 0; i < found; i++) {
                int64_t time = (int64_t)times[taken[i]], mark = (int64_t)watermarks[taken[i]];
                int64_t start = (int64_t)starts[i], end = (int64_t)ends[i];
                CHECK(start <= time && time < end && end - start == windows.size);
                CHECK((start - windows.offset) % windows.every == 0);
                CHECK(mark == MR_TIME_NONE || end - 1 + windows.grace > mark);
            }
            all += found;
        }
        for (size_t i = 0, late = 0; small && i <= rows; i++) { /* as many as there are */
            if (i == rows) {
                CHECK(!all && late == at.late);
                break;
            }
            size_t before = all;
            for (int64_t start = -200; start < 200; start++) {
                int64_t time = (int64_t)times[i], mark = (int64_t)watermarks[i], end = start + windows.size;
                all -= (start - windows.offset) % windows.every == 0 && start <= time && time < end &&
                       (mark == MR_TIME_NONE || end - 1 + windows.grace > mark);
            }
            late += all == before;
        }
        free(times);
        free(watermarks);
        free(taken);
        free(starts);
        free(ends);
    }
}
