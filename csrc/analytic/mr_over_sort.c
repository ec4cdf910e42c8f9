#include "analytic/mr_over_sort.h"

#include "values/mr_ordered.h"

enum {
    INSERTION_ROWS_MAX = 24, /* runs and buckets up to this size use insertion sort */
    DIGIT_BITS_MAX = 11,     /* the histogram and one cache line per bucket stay in the cache */
};

/* Parallel arrays of sort keys (`words`) and row indices (`entries`). */
typedef struct {
    uint64_t *words, *entries;
} pairs;

/* Returns the slice of `all` that starts at index `first`. */
static inline pairs pairs_from(pairs all, size_t first)
{
    return (pairs){all.words + first, all.entries + first};
}

static inline unsigned bit_length(uint64_t word)
{
    return word ? 64 - (unsigned)__builtin_clzll(word) : 0;
}

/* Stably sorts (key, row) pairs from `from` into `to`, which may be the same arrays. */
static void insertion_sort(pairs from, pairs to, size_t count)
{
    for (size_t next = 0; next < count; next++) {
        const uint64_t word = from.words[next];
        const uint64_t entry = from.entries[next];
        size_t position = next;
        for (; position && to.words[position - 1] > word; position--) {
            to.words[position] = to.words[position - 1];
            to.entries[position] = to.entries[position - 1];
        }
        to.words[position] = word;
        to.entries[position] = entry;
    }
}

/* Stably sorts (key, row) pairs from `from` into `to` by MSD radix sort. `to` must be either `from` or `scratch`. Each
 * level of recursion consumes at least three key bits. */
static void radix_sort(pairs from, pairs scratch, pairs to, size_t count)
{
    /* Find the range of the keys, and stop if they are already sorted. */
    uint64_t min_word = from.words[0];
    uint64_t max_word = min_word;
    int is_unsorted = 0;
    for (size_t index = 1; index < count; index++) {
        const uint64_t word = from.words[index];
        is_unsorted |= word < max_word;
        min_word = word < min_word ? word : min_word;
        max_word = word > max_word ? word : max_word;
    }
    if (!is_unsorted) {
        if (from.words != to.words) {
            memcpy(to.words, from.words, count * sizeof *to.words);
            memcpy(to.entries, from.entries, count * sizeof *to.entries);
        }
        return;
    }
    /* Counting sort into `scratch` by the top bits of word - min_word. Afterwards, ends[d] is the end of bucket d. */
    const unsigned digit_bits = bit_length(count) < DIGIT_BITS_MAX ? bit_length(count) : DIGIT_BITS_MAX;
    const unsigned range_bits = bit_length(max_word - min_word);
    const unsigned shift = range_bits > digit_bits ? range_bits - digit_bits : 0;
    const size_t digits = (size_t)((max_word - min_word) >> shift) + 1;
    size_t ends[(1 << DIGIT_BITS_MAX) + 1];
    memset(ends, 0, (digits + 1) * sizeof *ends);
    for (size_t index = 0; index < count; index++)
        ends[((from.words[index] - min_word) >> shift) + 1]++;
    for (size_t digit = 1; digit < digits; digit++)
        ends[digit] += ends[digit - 1];
    for (size_t index = 0; index < count; index++) {
        const size_t position = ends[(from.words[index] - min_word) >> shift]++;
        scratch.words[position] = from.words[index];
        scratch.entries[position] = from.entries[index];
    }
    /* Recurse into large buckets. Adjacent small buckets share one insertion sort, which moves each pair only within
     * its own bucket. */
    size_t small_start = 0;
    size_t start = 0;
    for (size_t digit = 0; digit < digits; start = ends[digit++]) {
        if (ends[digit] - start <= INSERTION_ROWS_MAX)
            continue;
        insertion_sort(pairs_from(scratch, small_start), pairs_from(to, small_start), start - small_start);
        radix_sort(pairs_from(scratch, start), pairs_from(from, start), pairs_from(to, start), ends[digit] - start);
        small_start = ends[digit];
    }
    insertion_sort(pairs_from(scratch, small_start), pairs_from(to, small_start), count - small_start);
}

/* Sorts the tied rows [start, stop) by `words`, and marks the start of a new run wherever the word changes. */
static void sort_run(const mr_over_sorter *sorter, uint64_t *words, size_t start, size_t stop)
{
    const pairs run = {words + start, sorter->order + start};
    if (stop - start <= INSERTION_ROWS_MAX)
        insertion_sort(run, run, stop - start);
    else
        radix_sort(run, (pairs){sorter->spare_words, sorter->spare_entries}, run, stop - start);
    uint8_t *restrict starts = sorter->starts;
    for (size_t index = start + 1; index < stop; index++)
        starts[index] = words[index] != words[index - 1];
}

/* Returns the end of the run of tied rows that begins at `start`, at most `stop`. */
static inline size_t run_end(const mr_over_sorter *sorter, size_t start, size_t stop)
{
    const uint8_t *next = memchr(sorter->starts + start + 1, 1, stop - start - 1);
    return next ? (size_t)(next - sorter->starts) : stop;
}

/* Sorts every run of tied rows by `words`. */
static void sort_runs(const mr_over_sorter *sorter, uint64_t *words)
{
    for (size_t start = 0, stop; start < sorter->rows; start = stop) {
        stop = run_end(sorter, start, sorter->rows);
        if (stop - start > 1)
            sort_run(sorter, words, start, stop);
    }
}

/* Sorts rows whose strings share their first `depth` bytes, seven more bytes at a time. `flip` is all ones for
 * descending order, and otherwise 0. */
static void sort_strings(const mr_over_sorter *sorter, const mr_array *key, uint64_t flip, uint64_t *words,
                         size_t start, size_t stop, size_t depth)
{
    for (; stop - start > 1; depth += MR_WORD_BYTES) {
        for (size_t index = start; index < stop; index++) {
            const mr_string string = mr_array_string(key, key->values[sorter->order[index]]);
            words[index] = mr_word_at(string.at, string.size, depth) ^ flip;
        }
        sort_run(sorter, words, start, stop);
        /* Recurse only into ties of at most half the rows, which bounds the stack depth. A longer tie is handled by the
         * next iteration of the outer loop. */
        size_t long_start = 0;
        size_t long_stop = 0;
        for (size_t tie_start = start, tie_stop; tie_start < stop; tie_start = tie_stop) {
            tie_stop = run_end(sorter, tie_start, stop);
            if (mr_word_is_whole(words[tie_start] ^ flip))
                continue;
            if (tie_stop - tie_start <= (stop - start) / 2) {
                sort_strings(sorter, key, flip, words, tie_start, tie_stop, depth + MR_WORD_BYTES);
                continue;
            }
            long_start = tie_start;
            long_stop = tie_stop;
        }
        start = long_start;
        stop = long_stop;
    }
}

void mr_over_sort_begin(const mr_over_sorter *sorter, const uint64_t *offsets, size_t count)
{
    memset(sorter->starts, 0, sorter->rows);
    for (size_t partition = 0; partition < count && offsets[partition] < sorter->rows; partition++)
        sorter->starts[offsets[partition]] = 1;
}

void mr_over_sort_nulls(const mr_over_sorter *sorter, const uint8_t *flags, int nulls_last, uint64_t *words)
{
    for (size_t index = 0; index < sorter->rows; index++)
        words[index] = (flags[index] != 0) == (nulls_last != 0);
    sort_runs(sorter, words);
}

void mr_over_sort_values(const mr_over_sorter *sorter, const mr_array *key, int descends, uint64_t *words)
{
    const uint64_t flip = descends ? UINT64_MAX : 0;
    const size_t rows = sorter->rows;
    if (mr_type_is_text(key->type)) {
        for (size_t start = 0, stop; start < rows; start = stop) {
            stop = run_end(sorter, start, rows);
            sort_strings(sorter, key, flip, words, start, stop, 0);
        }
        return;
    }
    if (key->type == MR_TYPE_FLOAT)
        for (size_t index = 0; index < rows; index++)
            words[index] = mr_ordered_of_float(words[index]) ^ flip;
    else
        for (size_t index = 0; index < rows; index++)
            words[index] ^= MR_ORDERED_SIGN ^ flip;
    sort_runs(sorter, words);
}
