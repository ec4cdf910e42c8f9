#include "aggregates/mr_select.h"

#include "shuffle/mr_record.h"
#include "groupby/mr_value_log.h"

#define BINS ((size_t)1 << MR_SELECT_BITS)

/* Returns whether the values are stored as (value, count) pairs, because they do not all fit in the buffer. */
static int stores_pairs(const mr_selection *selection)
{
    return selection->values > selection->room;
}

void mr_selection_begin(mr_selection *selection, uint64_t values)
{
    selection->values = values;
    selection->used = selection->seen = selection->spilled = selection->most = 0;
    selection->least = UINT64_MAX;
}

/* Appends the buffer to the spill file and empties it. Returns 0 on an I/O error. */
static int spill(mr_selection *selection)
{
    if (selection->used && !selection->write(selection->file, selection->spilled, selection->used))
        return 0;
    selection->spilled += selection->used;
    selection->used = 0;
    return 1;
}

int mr_selection_add(mr_selection *selection, uint64_t value, uint64_t times)
{
    if (times > selection->values - selection->seen)
        return 0;
    selection->seen += times;
    if (!stores_pairs(selection)) {
        while (times--)
            selection->words[selection->used++] = value;
        return 1;
    }
    if (selection->used == selection->room && !spill(selection))
        return 0;
    selection->words[selection->used++] = value;
    selection->words[selection->used++] = times;
    selection->least = value < selection->least ? value : selection->least;
    selection->most = value > selection->most ? value : selection->most;
    return 1;
}

int mr_selection_add_pack(mr_selection *selection, const uint8_t *cursor, const uint8_t *end)
{
    if (end - cursor < MR_PACK_HEAD || !*cursor || *cursor > 8)
        return 0;
    /* A pack is a width byte, an 8-byte base, and each value's difference from the base in `width` bytes. */
    const size_t width = *cursor, count = (size_t)(end - cursor - MR_PACK_HEAD) / width;
    const uint64_t base = mr_double_get(cursor + 1);
    cursor += MR_PACK_HEAD;
    if (cursor + count * width != end || count > selection->values - selection->seen)
        return 0;
    /* Load the 8 bytes that end with each value and shift out the excess, so that no load reads outside the pack. */
    cursor += width - 8;
    if (stores_pairs(selection)) {
        for (size_t i = 0; i < count; i++)
            if (!mr_selection_add(selection, base + (mr_double_get(cursor + i * width) >> (64 - 8 * width)), 1))
                return 0;
        return 1;
    }
    uint64_t *words = selection->words + selection->used;
    for (size_t i = 0; i < count; i++)
        words[i] = base + (mr_double_get(cursor + i * width) >> (64 - 8 * width));
    selection->used += count;
    selection->seen += count;
    return 1;
}

/* ---- in memory ------------------------------------------------------------------------- */

/* Moves the words that are <= `pivot` to the front, without branching. Returns how many there are. */
static size_t partition(uint64_t *words, size_t count, uint64_t pivot)
{
    size_t front = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t word = words[i];
        words[i] = words[front];
        words[front] = word;
        front += word <= pivot;
    }
    return front;
}

static uint64_t median_of(uint64_t a, uint64_t b, uint64_t c)
{
    uint64_t low = a < b ? a : b, high = a < b ? b : a;
    high = c < high ? c : high;
    return low > high ? low : high;
}

/* Returns the value with the 0-based `rank` in sorted order, reordering `words`. Sets *next to the value with rank + 1,
 * if it exists. */
static uint64_t quickselect(uint64_t *words, size_t count, size_t rank, uint64_t *next)
{
    /* The most recently discarded range of larger values. */
    const uint64_t *end = words + count, *above = end, *above_end = end;
    uint64_t random = count;
    while (count > 1) {
        /* The pivot is the median of three samples, chosen by a linear congruential generator. */
        uint64_t samples[3];
        for (int i = 0; i < 3; i++) {
            random = random * 6364136223846793005u + 1442695040888963407u;
            samples[i] = words[(size_t)((unsigned __int128)random * count >> 64)];
        }
        const uint64_t pivot = median_of(samples[0], samples[1], samples[2]);
        size_t front = partition(words, count, pivot);
        if (front == count) { /* the pivot is the maximum: split off the values equal to it */
            front = pivot ? partition(words, count, pivot - 1) : 0;
            if (rank >= front) {
                words += front, count -= front, rank -= front;
                break;
            }
        }
        if (rank < front) {
            above = words + front, above_end = words + count;
            count = front;
        } else {
            words += front, count -= front, rank -= front;
        }
    }
    /* The remaining values are all equal. The next rank is among them, or else is the minimum of `above`. */
    *next = rank + 1 < count ? *words : UINT64_MAX;
    for (; rank + 1 == count && above < above_end; above++)
        *next = *above < *next ? *above : *next;
    return *words;
}

/* ---- radix selection ------------------------------------------------------------------- */

/* Adds the buffered (value, count) pairs whose value is in [low, low + width] to the histogram. Each bin covers 2^shift
 * consecutive values. */
static void add_pairs_to_histogram(mr_selection *selection, size_t words, uint64_t low, uint64_t width, unsigned shift)
{
    for (const uint64_t *pair = selection->words; pair < selection->words + words; pair += 2)
        if (pair[0] - low <= width)
            selection->counts[(pair[0] - low) >> shift] += pair[1];
}

/* Sets *value to the value with the 0-based `rank`, and *duplicates_after to the number of equal values at higher
 * ranks. Each pass over the pairs narrows the candidate range [low, low + width] to one histogram bin. Returns 0 on an
 * I/O error. */
static int radix_select(mr_selection *selection, uint64_t rank, uint64_t *value, uint64_t *duplicates_after)
{
    uint64_t low = selection->least, width = selection->most - low;
    for (;;) {
        const unsigned bits = width ? 64 - (unsigned)__builtin_clzll(width) : 0;
        const unsigned shift = bits > MR_SELECT_BITS ? bits - MR_SELECT_BITS : 0;
        memset(selection->counts, 0, BINS * sizeof *selection->counts);
        add_pairs_to_histogram(selection, selection->used, low, width, shift);
        for (uint64_t offset = 0, words; offset < selection->spilled; offset += words) {
            words = selection->spilled - offset < selection->room ? selection->spilled - offset : selection->room;
            if (!selection->read(selection->file, offset, (size_t)words))
                return 0;
            add_pairs_to_histogram(selection, (size_t)words, low, width, shift);
        }
        /* Find the bin that contains the rank, and make the rank relative to that bin. */
        uint64_t bin = 0;
        for (; bin < BINS - 1 && rank >= selection->counts[bin]; bin++)
            rank -= selection->counts[bin];
        *value = low += bin << shift;
        *duplicates_after = selection->counts[bin] - rank - 1;
        if (!shift)
            return 1;
        width -= bin << shift;
        width = width >> shift ? ((uint64_t)1 << shift) - 1 : width;
    }
}

int mr_selection_find(mr_selection *selection, uint64_t rank, int wants_next, uint64_t result[2])
{
    uint64_t duplicates_after;
    if (!stores_pairs(selection)) {
        result[0] = quickselect(selection->words, selection->used, (size_t)rank, &result[1]);
        return 1;
    }
    /* Reading the spill file overwrites the buffer, so flush the buffer first. */
    if ((selection->spilled && !spill(selection)) || !radix_select(selection, rank, &result[0], &duplicates_after))
        return 0;
    result[1] = result[0];
    return !wants_next || duplicates_after || radix_select(selection, rank + 1, &result[1], &duplicates_after);
}
