#include "analytic/mr_over.h"

#include "base/mr_float_bits.h"
#include "aggregates/mr_sum.h"
#include "values/mr_decimal.h"
#include "values/mr_ordered.h"

/* Callers pass constants for `kind` and similar flags, so inlining produces a specialized loop for each case. */
#define INLINE static inline __attribute__((always_inline))

typedef unsigned __int128 uint128;
typedef enum { INTEGERS, FLOATS, STRINGS, WIDE } value_kind;

/* The rows of a partition, in the order in which the window function visits them. */
typedef struct {
    size_t first, count;
    size_t step; /* 1, or -1 modulo 2^64 */
} row_walk;

INLINE int is_nan(value_kind kind, uint64_t word)
{
    return kind == FLOATS && (word & ~MR_SUM_SIGN) > MR_SUM_INFINITY;
}

/* Returns the 128-bit number stored as the string at offset `word` of the array's text. */
INLINE __int128 load_wide(const mr_array *array, uint64_t word)
{
    mr_wide number = 0;
    mr_wide_load(mr_array_string(array, word), &number);
    return number;
}

INLINE void set_result(const mr_over *over, size_t row, uint64_t word, int is_null)
{
    over->result.values[row] = is_null ? 0 : word;
    over->result.nulls[row] = (uint8_t)is_null;
}

/* Returns whether the value `word` is less than `other`, or greater if `wants_max`. NaN compares false. */
INLINE int is_more_extreme(const mr_array *array, value_kind kind, int wants_max, uint64_t word, uint64_t other)
{
    const uint64_t low = wants_max ? other : word;
    const uint64_t high = wants_max ? word : other;
    if (kind == WIDE)
        return load_wide(array, low) < load_wide(array, high);
    if (kind == STRINGS)
        return mr_array_compare_strings(mr_array_string(array, low), mr_array_string(array, high)) < 0;
    return kind == FLOATS ? mr_double_of(low) < mr_double_of(high) : (int64_t)low < (int64_t)high;
}

/* ---- exact sums ------------------------------------------------------------------------ */

/* A running sum that never rounds, so values can also be removed from it. */
typedef struct {
    uint128 low;  /* the sum of integers, in two's complement */
    int64_t high; /* bits 128 to 191, for sums of wide numbers */
    mr_sum finite;
    int64_t nans, plus_infinities, minus_infinities;
} exact_sum;

/* Adds a value to the sum, or subtracts it if `sign` is -1. `limbs` is the storage used if a float sum outgrows its 128
 * inline bits. */
INLINE void add_exactly(exact_sum *sum, const mr_array *array, value_kind kind, uint64_t word, int sign,
                        uint64_t *limbs)
{
    if (kind == INTEGERS) {
        sum->low += (uint128)((__int128)(int64_t)word * sign);
    } else if (kind != FLOATS) {
        const uint128 number = (uint128)load_wide(array, word);
        const int64_t extension = -(int64_t)(number >> 127);
        if (sign > 0)
            sum->high += extension + __builtin_add_overflow(sum->low, number, &sum->low);
        else
            sum->high -= extension + __builtin_sub_overflow(sum->low, number, &sum->low);
    } else if ((word & ~MR_SUM_SIGN) < MR_SUM_INFINITY) {
        const uint64_t signed_word = sign > 0 ? word : word ^ MR_SUM_SIGN;
        if (mr_sum_add(&sum->finite, signed_word) != MR_OK) {
            mr_sum_widen(&sum->finite, limbs);
            mr_sum_add(&sum->finite, signed_word);
        }
    } else if (is_nan(kind, word)) {
        sum->nans += sign;
    } else if (word & MR_SUM_SIGN) {
        sum->minus_infinities += sign;
    } else {
        sum->plus_infinities += sign;
    }
}

/* Returns the bits of the double nearest to a float sum divided by `count`. */
static uint64_t float_quotient(const exact_sum *sum, uint64_t count)
{
    if (sum->nans || (sum->plus_infinities && sum->minus_infinities))
        return MR_SUM_NAN;
    if (sum->plus_infinities || sum->minus_infinities)
        return MR_SUM_INFINITY | (sum->minus_infinities ? MR_SUM_SIGN : 0);
    uint64_t bits;
    mr_sum_divide(&sum->finite, count, &bits); /* overflow gives infinity, as in float addition */
    return bits;
}

/* Returns the float nearest to a sum of ints or decimals. */
INLINE double integer_as_float(const exact_sum *sum, mr_type type)
{
    const unsigned scale = mr_type_is_decimal(type) ? mr_type_scale(type) : 0;
    const int64_t narrow = (int64_t)sum->low;
    if ((__int128)sum->low == narrow)
        return scale ? mr_decimal_to_float(narrow, scale) : (double)narrow;
    /* The sum exceeds 64 bits: convert it to an mr_sum, whose division rounds correctly. */
    const uint32_t anchor_of_one = 1074;
    const mr_sum units = {(uint64_t)sum->low, (uint64_t)(sum->low >> 64), anchor_of_one, 0};
    uint64_t bits;
    mr_sum_divide_units(&units, 1, mr_decimal_units[scale], &bits);
    return mr_double_of(bits);
}

/* Stores a sum as the result of a row. Returns whether it fits the result type. */
INLINE int set_sum(mr_over *over, size_t row, const exact_sum *sum, value_kind kind)
{
    if (kind == FLOATS) {
        set_result(over, row, float_quotient(sum, 1), 0);
        return 1;
    }
    if (kind == INTEGERS) {
        set_result(over, row, (uint64_t)sum->low, 0);
        return (__int128)sum->low == (int64_t)sum->low;
    }
    uint8_t encoded[MR_WIDE_BYTES];
    mr_wide_store(encoded, (mr_wide)sum->low);
    set_result(over, row, mr_array_add_string(&over->result, (mr_string){encoded, sizeof encoded}), 0);
    const __int128 limit = (__int128)UINT64_C(10000000000000000000) * UINT64_C(10000000000000000000); /* 38 digits */
    return sum->high == -(int64_t)(sum->low >> 127) && (__int128)sum->low < limit && (__int128)sum->low > -limit;
}

/* ---- functions without a frame --------------------------------------------------------- */

/* Sets each row's result to the value over->size rows earlier in the walk, or to null if there is no such row. */
INLINE void shift(const mr_over *over, row_walk walk)
{
    for (size_t index = 0, row = walk.first; index < walk.count; index++, row += walk.step) {
        const size_t source = row - over->size * walk.step;
        if (index < over->size)
            set_result(over, row, 0, 1);
        else
            set_result(over, row, over->argument.values[source], mr_array_is_null(&over->argument, source));
    }
}

/* Replaces each null with the most recent non-null value in the walk, if there is one. */
INLINE void fill_nulls(const mr_over *over, row_walk walk)
{
    size_t source = walk.first;
    for (size_t index = 0, row = walk.first; index < walk.count; index++, row += walk.step) {
        source = mr_array_is_null(&over->argument, row) ? source : row;
        set_result(over, row, over->argument.values[source], mr_array_is_null(&over->argument, source));
    }
}

INLINE void set_result_range(const mr_over *over, size_t start, size_t stop, uint64_t word, int is_null)
{
    for (size_t row = start; row < stop; row++)
        set_result(over, row, word, is_null);
}

/* Writes the running count of non-null values. */
INLINE void cumulative_count(const mr_over *over, row_walk walk)
{
    uint64_t count = 0;
    for (size_t index = 0, row = walk.first; index < walk.count; index++, row += walk.step) {
        count += !mr_array_is_null(&over->argument, row);
        set_result(over, row, count, 0);
    }
}

/* Writes the running sum; a null input gives a null result. Returns 0 if a sum overflows its type. */
INLINE int cumulative_sum(mr_over *over, row_walk walk, value_kind kind)
{
    exact_sum sum = {0};
    double float_sum = 0.0;
    int fits = 1;
    for (size_t index = 0, row = walk.first; index < walk.count; index++, row += walk.step) {
        if (mr_array_is_null(&over->argument, row)) {
            set_result(over, row, 0, 1);
        } else if (kind == FLOATS) {
            float_sum += mr_double_of(over->argument.values[row]);
            set_result(over, row, mr_bits_of(float_sum), 0);
        } else {
            add_exactly(&sum, &over->argument, kind, over->argument.values[row], 1, NULL);
            fits &= set_sum(over, row, &sum, kind);
        }
    }
    return fits;
}

/* Writes the running minimum, or the maximum if `wants_max`. A null input gives a null result, and NaN is ignored once
 * any other value has been seen. */
INLINE void cumulative_min_max(const mr_over *over, row_walk walk, value_kind kind, int wants_max)
{
    uint64_t best = 0;
    int has_best = 0;
    for (size_t index = 0, row = walk.first; index < walk.count; index++, row += walk.step) {
        const uint64_t word = over->argument.values[row];
        const int is_null = mr_array_is_null(&over->argument, row);
        if (!is_null &&
            (!has_best || is_nan(kind, best) || is_more_extreme(&over->argument, kind, wants_max, word, best))) {
            best = word;
            has_best = 1;
        }
        set_result(over, row, best, is_null);
    }
}

/* Returns whether two values of the array are equal for ranking, where NaN equals NaN. */
INLINE int values_equal(const mr_array *array, value_kind kind, uint64_t word, uint64_t other)
{
    if (kind == WIDE)
        return load_wide(array, word) == load_wide(array, other);
    if (kind == STRINGS)
        return !mr_array_compare_strings(mr_array_string(array, word), mr_array_string(array, other));
    return kind == FLOATS ? mr_ordered_of_float(word) == mr_ordered_of_float(other) : word == other;
}

/* Writes the 1-based ranks of the sorted rows [start, stop). over->kind decides how ties are ranked. Nulls, which are
 * sorted to either end, get null. */
INLINE void rank(const mr_over *over, size_t start, size_t stop, value_kind kind)
{
    const uint64_t *values = over->argument.values;
    for (; start < stop && mr_array_is_null(&over->argument, start); start++)
        set_result(over, start, 0, 1);
    for (; start < stop && mr_array_is_null(&over->argument, stop - 1); stop--)
        set_result(over, stop - 1, 0, 1);
    uint64_t distinct = 0;
    for (size_t tie_start = start, tie_stop; tie_start < stop; tie_start = tie_stop) {
        tie_stop = tie_start + 1;
        while (over->kind != MR_OVER_RANK_ORDINAL && tie_stop < stop &&
               values_equal(&over->argument, kind, values[tie_start], values[tie_stop]))
            tie_stop++;
        const uint64_t lowest = tie_start - start + 1;
        const uint64_t highest = tie_stop - start;
        distinct++;
        uint64_t word = lowest;
        if (over->kind == MR_OVER_RANK_DENSE)
            word = distinct;
        else if (over->kind == MR_OVER_RANK_MAX)
            word = highest;
        else if (over->kind == MR_OVER_RANK_AVERAGE)
            word = mr_bits_of((double)(int64_t)(lowest + highest) / 2);
        set_result_range(over, tie_start, tie_stop, word, 0);
    }
}

/* ---- rolling functions ----------------------------------------------------------------- */

typedef struct {
    size_t start, stop;
} frame;

/* Returns whether a row is too early for a frame that starts at `start_time`. */
INLINE int is_before_frame(const mr_over *over, size_t row, __int128 start_time)
{
    return (int64_t)over->times.values[row] < start_time + !over->includes_start;
}

/* Returns the range of rows in the frame of `row`, given the previous row's frame. */
INLINE frame next_frame(const mr_over *over, frame partition, frame previous, size_t row)
{
    if (!over->times.values)
        return (frame){row - partition.start < over->size ? partition.start : row + 1 - over->size, row + 1};
    const int64_t time = (int64_t)over->times.values[row];
    const __int128 start_time = over->frame_starts ? (int64_t)over->frame_starts[row] : (__int128)time - over->size;
    frame next = previous;
    while (next.stop < partition.stop && (int64_t)over->times.values[next.stop] < (__int128)time + over->includes_end)
        next.stop++;
    /* With calendar durations, the start can move backwards: a month before 31 March, 01:00 is earlier than a month
     * before 30 March, 23:00. */
    while (over->frame_starts && next.start > partition.start && !is_before_frame(over, next.start - 1, start_time))
        next.start--;
    while (next.start < next.stop && is_before_frame(over, next.start, start_time))
        next.start++;
    return next;
}

/* Computes a rolling count, sum or mean by adding the rows that enter the frame and subtracting the rows that leave it.
 * Returns 0 if a sum overflows its type. */
INLINE int rolling_sum(mr_over *over, frame partition, value_kind kind)
{
    const mr_array *argument = &over->argument;
    const int is_count = over->kind == MR_OVER_ROLLING_COUNT;
    uint64_t limbs[MR_SUM_LIMBS];
    exact_sum sum = {0};
    uint64_t count = 0;
    int fits = 1;
    frame current = {partition.start, partition.start};
    for (size_t row = partition.start; row < partition.stop; row++) {
        const frame target = next_frame(over, partition, current, row);
        /* Start over if the frame moved backwards or does not overlap the previous frame. */
        if (target.start < current.start || target.start >= current.stop) {
            sum = (exact_sum){0};
            count = 0;
            current = (frame){target.start, target.start};
        }
        for (; current.start < target.start; current.start++) {
            count -= !mr_array_is_null(argument, current.start);
            if (!is_count && !mr_array_is_null(argument, current.start))
                add_exactly(&sum, argument, kind, argument->values[current.start], -1, limbs);
        }
        for (; current.stop < target.stop; current.stop++) {
            count += !mr_array_is_null(argument, current.stop);
            if (!is_count && !mr_array_is_null(argument, current.stop))
                add_exactly(&sum, argument, kind, argument->values[current.stop], 1, limbs);
        }
        if (is_count)
            set_result(over, row, count, 0);
        else if (count < over->min_count || (!count && over->kind == MR_OVER_ROLLING_MEAN))
            set_result(over, row, 0, 1);
        else if (over->kind == MR_OVER_ROLLING_SUM)
            fits &= set_sum(over, row, &sum, kind);
        else if (kind == FLOATS)
            set_result(over, row, float_quotient(&sum, count), 0);
        else
            set_result(over, row, mr_bits_of(integer_as_float(&sum, argument->type) / (double)(int64_t)count), 0);
    }
    return fits;
}

/* Computes a rolling sum or mean of floats over row frames, with ordinary rounding. Each frame is summed from scratch,
 * vectorized across adjacent frames. */
INLINE void rolling_rounded_sum(const mr_over *over, frame partition)
{
    const mr_array *argument = &over->argument;
    const size_t rows = partition.stop - partition.start;
    const uint64_t *addends = argument->values + partition.start;
    uint64_t *sums = over->result.values + partition.start;
    /* Replace nulls with -0.0, the identity of float addition. */
    if (argument->nulls) {
        for (size_t index = 0; index < rows; index++)
            over->scratch[index] = argument->nulls[partition.start + index] ? mr_bits_of(-0.0) : addends[index];
        addends = over->scratch;
    }
    /* The first frames are cut off by the start of the partition, so they are prefix sums. */
    const size_t short_frames = rows < over->size ? rows : over->size - 1;
    double prefix = -0.0;
    for (size_t index = 0; index < short_frames; index++) {
        prefix += mr_double_of(addends[index]);
        sums[index] = mr_bits_of(prefix);
    }
    over->frame_sums(sums + short_frames, addends, over->size, rows - short_frames);
    /* Count the non-null values of each frame, to compute means and apply min_count. */
    uint64_t count = 0;
    for (size_t row = partition.start; row < partition.stop; row++) {
        count += !mr_array_is_null(argument, row);
        if (row - partition.start >= over->size)
            count -= !mr_array_is_null(argument, row - over->size);
        const uint64_t sum = mr_bits_of(mr_double_of(over->result.values[row]) + 0.0); /* turns -0.0 into 0.0 */
        const int is_mean = over->kind == MR_OVER_ROLLING_MEAN;
        const int is_null = count < over->min_count || (is_mean && !count);
        set_result(over, row, is_mean && count ? mr_bits_of(mr_double_of(sum) / (double)(int64_t)count) : sum, is_null);
    }
}

/* Computes a rolling minimum or maximum with a monotonic deque. The deque holds the rows of the frame that no later row
 * beats, so its head is the result. Each row enters it once, so the cost does not depend on the frame width. */
INLINE void rolling_min_max(const mr_over *over, frame partition, value_kind kind, int wants_max)
{
    const mr_array *argument = &over->argument;
    const uint64_t *values = argument->values;
    uint64_t *queue = over->scratch;
    size_t head = 0;
    size_t tail = 0;
    size_t nan_stop = 0; /* index after the last NaN; NaNs do not enter the deque */
    uint64_t count = 0;
    frame current = {partition.start, partition.start};
    for (size_t row = partition.start; row < partition.stop; row++) {
        const frame target = next_frame(over, partition, current, row);
        /* Start over if the frame moved backwards or does not overlap the previous frame. */
        if (target.start < current.start || target.start >= current.stop) {
            head = tail = nan_stop = count = 0;
            current = (frame){target.start, target.start};
        }
        for (; current.start < target.start; current.start++) {
            count -= !mr_array_is_null(argument, current.start);
            head += head < tail && queue[head] == current.start;
        }
        for (; current.stop < target.stop; current.stop++) {
            if (mr_array_is_null(argument, current.stop))
                continue;
            count++;
            if (is_nan(kind, values[current.stop])) {
                nan_stop = current.stop + 1;
                continue;
            }
            while (tail > head &&
                   is_more_extreme(argument, kind, wants_max, values[current.stop], values[queue[tail - 1]]))
                tail--;
            if (tail == head) /* rewind an empty deque, so that most inputs touch little scratch memory */
                head = tail = 0;
            queue[tail++] = current.stop;
        }
        if (!count || count < over->min_count)
            set_result(over, row, 0, 1);
        else
            set_result(over, row, nan_stop > current.start ? MR_SUM_NAN : values[queue[head]], 0);
    }
}

/* Computes a rolling function for one partition. Rows with a null time get null. Returns 0 if a sum overflows. */
INLINE int run_rolling(mr_over *over, frame partition, value_kind kind)
{
    for (; partition.start < partition.stop && mr_array_is_null(&over->times, partition.start); partition.start++)
        set_result(over, partition.start, 0, 1);
    if (over->kind == MR_OVER_ROLLING_MIN)
        rolling_min_max(over, partition, kind, 0);
    else if (over->kind == MR_OVER_ROLLING_MAX)
        rolling_min_max(over, partition, kind, 1);
    else if (kind == FLOATS && !over->times.values && over->size <= MR_OVER_ROUNDED_ROWS_MAX &&
             over->kind != MR_OVER_ROLLING_COUNT)
        rolling_rounded_sum(over, partition);
    else
        return rolling_sum(over, partition, kind);
    return 1;
}

/* ---- all partitions -------------------------------------------------------------------- */

/* Computes the window function for the partition [start, stop). Returns 0 if a result overflows its type. */
INLINE int run_partition(mr_over *over, size_t start, size_t stop, value_kind kind)
{
    const row_walk walk = {over->is_reversed ? stop - 1 : start, stop - start, over->is_reversed ? SIZE_MAX : 1};
    switch (over->kind) {
    case MR_OVER_SHIFT:
        shift(over, walk);
        break;
    case MR_OVER_FILL:
        fill_nulls(over, walk);
        break;
    case MR_OVER_FIRST:
        set_result_range(over, start, stop, over->argument.values[walk.first],
                         mr_array_is_null(&over->argument, walk.first));
        break;
    case MR_OVER_LEN:
        set_result_range(over, start, stop, walk.count, 0);
        break;
    case MR_OVER_CUM_COUNT:
        cumulative_count(over, walk);
        break;
    case MR_OVER_CUM_SUM:
        return cumulative_sum(over, walk, kind);
    case MR_OVER_CUM_MIN:
        cumulative_min_max(over, walk, kind, 0);
        break;
    case MR_OVER_CUM_MAX:
        cumulative_min_max(over, walk, kind, 1);
        break;
    case MR_OVER_RANK_AVERAGE:
    case MR_OVER_RANK_MIN:
    case MR_OVER_RANK_MAX:
    case MR_OVER_RANK_DENSE:
    case MR_OVER_RANK_ORDINAL:
        rank(over, start, stop, kind);
        break;
    default:
        return run_rolling(over, (frame){start, stop}, kind);
    }
    return 1;
}

/* Computes the window function for each partition [offsets[i], offsets[i + 1]). Returns MR_OVERFLOW if a result does
 * not fit its type. */
INLINE mr_status run_partitions(mr_over *over, const uint64_t *offsets, size_t count, value_kind kind)
{
    mr_over local = *over; /* a local copy, which the stores of results cannot alias */
    for (size_t i = 0; i < count; i++)
        if (offsets[i] < offsets[i + 1] && !run_partition(&local, offsets[i], offsets[i + 1], kind))
            return MR_OVERFLOW;
    over->result = local.result;
    return MR_OK;
}

mr_status mr_over_run(mr_over *over, const uint64_t *offsets, size_t count)
{
    if (over->is_wide)
        return run_partitions(over, offsets, count, WIDE);
    if (mr_type_is_text(over->argument.type))
        return run_partitions(over, offsets, count, STRINGS);
    if (over->argument.type == MR_TYPE_FLOAT)
        return run_partitions(over, offsets, count, FLOATS);
    return run_partitions(over, offsets, count, INTEGERS);
}
