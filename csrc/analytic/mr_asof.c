#include "analytic/mr_asof.h"

#include "values/mr_ordered.h"

#define INLINE static inline __attribute__((always_inline))

enum { NEARBY_ROWS = 16 }; /* rows after a hint that are tried before the whole partition is searched */

typedef enum { INTEGERS, FLOATS, STRINGS } time_kind;

/* A time value: `string` is valid for the kind STRINGS, and `word` otherwise. */
typedef struct {
    uint64_t word;
    mr_string string;
} instant;

/* Returns the time of the sorted right row at `index`. */
INLINE instant right_time(const mr_asof *asof, time_kind kind, size_t index)
{
    const uint64_t word = asof->times.values[index];
    return (instant){word, kind == STRINGS ? mr_array_string(&asof->times, word) : (mr_string){0}};
}

/* Returns whether the time of right row `index` is < `time`, or <= `time` if `or_equal` is 1. */
INLINE int precedes(const mr_asof *asof, time_kind kind, size_t index, instant time, int or_equal)
{
    const instant right = right_time(asof, kind, index);
    if (kind == STRINGS)
        return mr_array_compare_strings(right.string, time.string) < or_equal;
    const uint64_t right_key = kind == FLOATS ? mr_ordered_of_float(right.word) : right.word ^ MR_ORDERED_SIGN;
    const uint64_t time_key = kind == FLOATS ? mr_ordered_of_float(time.word) : time.word ^ MR_ORDERED_SIGN;
    return (right_key < time_key) | (or_equal & (right_key == time_key));
}

/* Returns the first right row in [start, stop) whose time is >= `time` (> `time` with `or_equal`), or `stop` if there
 * is none. Tries `hint` and the rows just after it first. */
INLINE size_t find_boundary(const mr_asof *asof, time_kind kind, size_t start, size_t stop, size_t hint, instant time,
                            int or_equal)
{
    if (hint == start || precedes(asof, kind, hint - 1, time, or_equal)) {
        if (hint == stop || !precedes(asof, kind, hint, time, or_equal))
            return hint;
        if (stop - hint > NEARBY_ROWS && !precedes(asof, kind, hint + NEARBY_ROWS, time, or_equal)) {
            start = hint;
            stop = hint + NEARBY_ROWS;
        }
    }
    /* Branch-free binary search that prefetches both possible next probes. */
    size_t count = stop - start; /* at least 1 */
    for (; count > 1; count -= count / 2) {
        __builtin_prefetch(asof->times.values + start + count / 4);
        __builtin_prefetch(asof->times.values + start + count / 2 + count / 4);
        start += -(size_t)precedes(asof, kind, start + count / 2, time, or_equal) & count / 2;
    }
    return start + (size_t)precedes(asof, kind, start, time, or_equal);
}

/* Returns later - earlier as an unsigned integer that preserves the order of distances. */
INLINE uint64_t distance(time_kind kind, uint64_t earlier, uint64_t later)
{
    if (kind != FLOATS)
        return later - earlier;
    if (mr_ordered_of_float(earlier) == mr_ordered_of_float(later)) /* avoids inf - inf, which is NaN */
        return 0;
    double times[2];
    memcpy(&times[0], &earlier, sizeof earlier);
    memcpy(&times[1], &later, sizeof later);
    const double difference = times[1] - times[0];
    uint64_t bits;
    memcpy(&bits, &difference, sizeof bits);
    return bits & ~MR_ORDERED_SIGN;
}

/* Returns the input position of the right row in `partition` that matches a left row's time, or MR_ARRAY_NO_ROW. */
INLINE uint64_t find_match(const mr_asof *asof, time_kind kind, uint64_t partition, instant time)
{
    const size_t start = asof->offsets[partition];
    const size_t stop = asof->offsets[partition + 1];
    const int is_forward = asof->strategy == MR_ASOF_FORWARD;
    /* Find the boundary between earlier and later rows. Rows with an equal time go on the side that is searched if they
     * may match, and on the other side if not. */
    const int is_equal_before = is_forward != asof->allows_equal;
    const size_t boundary =
        find_boundary(asof, kind, start, stop, start + asof->hints[partition], time, is_equal_before);
    asof->hints[partition] = boundary - start;
    /* The candidates are the rows boundary - 1 and `later`; later == stop means no later candidate. */
    const int has_earlier = !is_forward && boundary > start;
    size_t later = asof->strategy == MR_ASOF_BACKWARD ? stop : boundary;
    if (asof->strategy == MR_ASOF_NEAREST && !asof->allows_equal)
        later = find_boundary(asof, kind, boundary, stop, boundary, time, 1);
    if (!has_earlier && later == stop)
        return MR_ARRAY_NO_ROW;
    const uint64_t backward_distance = has_earlier ? distance(kind, asof->times.values[boundary - 1], time.word) : 0;
    const uint64_t forward_distance = later < stop ? distance(kind, time.word, asof->times.values[later]) : 0;
    const int takes_later = later < stop && (!has_earlier || forward_distance <= backward_distance);
    if (asof->has_tolerance && (takes_later ? forward_distance : backward_distance) > asof->tolerance)
        return MR_ARRAY_NO_ROW;
    /* The nearest strategy picks the last of several rows with the same time. */
    if (takes_later && !is_forward)
        later = find_boundary(asof, kind, later, stop, later + 1, right_time(asof, kind, later), 1) - 1;
    return asof->order[takes_later ? later : boundary - 1];
}

/* Replaces each left row's partition number with the position of its matching right row, or with MR_ARRAY_NO_ROW. */
INLINE void match_all(const mr_asof *asof, time_kind kind, const mr_column *times, size_t rows, uint64_t *numbers)
{
    const mr_asof local = *asof; /* a local copy, which the stores below cannot alias */
    for (size_t row = 0; row < rows; row++) {
        if (numbers[row] == local.count || (times->nulls && times->null[row])) {
            numbers[row] = MR_ARRAY_NO_ROW;
            continue;
        }
        const instant time = kind == STRINGS ? (instant){0, times->strings[row]} : (instant){times->numbers[row], {0}};
        numbers[row] = find_match(&local, kind, numbers[row], time);
    }
}

void mr_asof_match(const mr_asof *asof, const mr_column *times, size_t rows, uint64_t *numbers)
{
    if (!asof->times.values) {
        for (size_t row = 0; row < rows; row++) {
            const uint64_t partition = numbers[row];
            const int has_rows = partition < asof->count && asof->offsets[partition] < asof->offsets[partition + 1];
            numbers[row] = has_rows ? asof->order[asof->offsets[partition]] : MR_ARRAY_NO_ROW;
        }
    } else if (mr_type_is_text(times->type)) {
        match_all(asof, STRINGS, times, rows, numbers);
    } else if (times->type == MR_TYPE_FLOAT) {
        match_all(asof, FLOATS, times, rows, numbers);
    } else {
        match_all(asof, INTEGERS, times, rows, numbers);
    }
}
