#include "analytic/mr_asof.h"

#include "values/mr_ordered.h"

#define INLINE static inline __attribute__((always_inline))

enum { NEARBY_ROWS = 16 }; /* behind a hint, which are searched before the whole partition */

typedef enum { INTEGERS, FLOATS, STRINGS } time_kind;

/* A time, of which the kind says which field is valid. */
typedef struct {
    uint64_t word;
    mr_string string;
} instant;

INLINE instant right_time(const mr_asof *asof, time_kind kind, size_t index)
{
    const uint64_t word = asof->times.values[index];
    return (instant){word, kind == STRINGS ? mr_array_string(&asof->times, word) : (mr_string){0}};
}

/* Whether a right row is before a time, or with `or_equal` not after it. */
INLINE int precedes(const mr_asof *asof, time_kind kind, size_t index, instant time, int or_equal)
{
    const instant right = right_time(asof, kind, index);
    if (kind == STRINGS)
        return mr_array_compare_strings(right.string, time.string) < or_equal;
    const uint64_t own = kind == FLOATS ? mr_ordered_of_float(right.word) : right.word ^ MR_ORDERED_SIGN;
    const uint64_t other = kind == FLOATS ? mr_ordered_of_float(time.word) : time.word ^ MR_ORDERED_SIGN;
    return (own < other) | (or_equal & (own == other));
}

/* Returns the first row of [start, stop] that does not precede a time. It is likely to be at `hint`, or just behind. */
INLINE size_t search(const mr_asof *asof, time_kind kind, size_t start, size_t stop, size_t hint, instant time,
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
    size_t count = stop - start; /* which is not 0 */
    for (; count > 1; count -= count / 2) {
        __builtin_prefetch(asof->times.values + start + count / 4);
        __builtin_prefetch(asof->times.values + start + count / 2 + count / 4);
        start += -(size_t)precedes(asof, kind, start + count / 2, time, or_equal) & count / 2;
    }
    return start + (size_t)precedes(asof, kind, start, time, or_equal);
}

/* Returns the distance between two times, as an integer that compares as the distance does. */
INLINE uint64_t distance(time_kind kind, uint64_t earlier, uint64_t later)
{
    if (kind != FLOATS)
        return later - earlier;
    if (mr_ordered_of_float(earlier) == mr_ordered_of_float(later)) /* also two infinities */
        return 0;
    double times[2];
    memcpy(&times[0], &earlier, sizeof earlier);
    memcpy(&times[1], &later, sizeof later);
    const double difference = times[1] - times[0];
    uint64_t bits;
    memcpy(&bits, &difference, sizeof bits);
    return bits & ~MR_ORDERED_SIGN;
}

INLINE uint64_t match(const mr_asof *asof, time_kind kind, uint64_t number, instant time)
{
    const size_t start = asof->offsets[number];
    const size_t stop = asof->offsets[number + 1];
    const int is_forward = asof->strategy == MR_ASOF_FORWARD;
    /* An equal time is the last one before the boundary in a backward search, and the first behind it otherwise. */
    const int is_equal_before = is_forward != asof->allows_equal;
    const size_t boundary = search(asof, kind, start, stop, start + asof->hints[number], time, is_equal_before);
    asof->hints[number] = boundary - start;
    const int has_earlier = !is_forward && boundary > start;
    size_t later = asof->strategy == MR_ASOF_BACKWARD ? stop : boundary;
    if (asof->strategy == MR_ASOF_NEAREST && !asof->allows_equal)
        later = search(asof, kind, boundary, stop, boundary, time, 1);
    if (!has_earlier && later == stop)
        return MR_ARRAY_NO_ROW;
    const uint64_t backward = has_earlier ? distance(kind, asof->times.values[boundary - 1], time.word) : 0;
    const uint64_t forward = later < stop ? distance(kind, time.word, asof->times.values[later]) : 0;
    const int takes_later = later < stop && (!has_earlier || forward <= backward);
    if (asof->has_tolerance && (takes_later ? forward : backward) > asof->tolerance)
        return MR_ARRAY_NO_ROW;
    if (takes_later && !is_forward)
        later = search(asof, kind, later, stop, later + 1, right_time(asof, kind, later), 1) - 1;
    return asof->order[takes_later ? later : boundary - 1];
}

INLINE void match_all(const mr_asof *asof, time_kind kind, const mr_column *times, size_t rows, uint64_t *numbers)
{
    const mr_asof held = *asof; /* a copy, which the words that are written cannot alias */
    for (size_t row = 0; row < rows; row++) {
        if (numbers[row] == held.count || (times->nulls && times->null[row])) {
            numbers[row] = MR_ARRAY_NO_ROW;
            continue;
        }
        const instant time = kind == STRINGS ? (instant){0, times->strings[row]} : (instant){times->numbers[row], {0}};
        numbers[row] = match(&held, kind, numbers[row], time);
    }
}

void mr_asof_match(const mr_asof *asof, const mr_column *times, size_t rows, uint64_t *numbers)
{
    if (!asof->times.values) {
        for (size_t row = 0; row < rows; row++) {
            const uint64_t number = numbers[row];
            const int has_rows = number < asof->count && asof->offsets[number] < asof->offsets[number + 1];
            numbers[row] = has_rows ? asof->order[asof->offsets[number]] : MR_ARRAY_NO_ROW;
        }
    } else if (mr_type_is_text(times->type)) {
        match_all(asof, STRINGS, times, rows, numbers);
    } else if (times->type == MR_TYPE_FLOAT) {
        match_all(asof, FLOATS, times, rows, numbers);
    } else {
        match_all(asof, INTEGERS, times, rows, numbers);
    }
}
