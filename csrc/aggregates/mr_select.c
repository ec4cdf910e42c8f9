#include "aggregates/mr_select.h"

#include "shuffle/mr_record.h"
#include "groupby/mr_value_log.h"

#define BINS ((size_t)1 << MR_SELECT_BITS)

static int has_pairs(const mr_selection *selection)
{
    return selection->values > selection->room;
}

void mr_selection_begin(mr_selection *selection, uint64_t values)
{
    selection->values = values;
    selection->used = selection->seen = selection->spilled = selection->most = 0;
    selection->least = UINT64_MAX;
}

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
    if (!has_pairs(selection)) {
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

int mr_selection_add_pack(mr_selection *selection, const uint8_t *at, const uint8_t *end)
{
    if (end - at < MR_PACK_HEAD || !*at || *at > 8)
        return 0;
    const size_t width = *at, count = (size_t)(end - at - MR_PACK_HEAD) / width;
    const uint64_t base = mr_double_get(at + 1);
    at += MR_PACK_HEAD;
    if (at + count * width != end || count > selection->values - selection->seen)
        return 0;
    /* Each load ends with its value, and begins in the values or the head before it. */
    at += width - 8;
    if (has_pairs(selection)) {
        for (size_t i = 0; i < count; i++)
            if (!mr_selection_add(selection, base + (mr_double_get(at + i * width) >> (64 - 8 * width)), 1))
                return 0;
        return 1;
    }
    uint64_t *words = selection->words + selection->used;
    for (size_t i = 0; i < count; i++)
        words[i] = base + (mr_double_get(at + i * width) >> (64 - 8 * width));
    selection->used += count;
    selection->seen += count;
    return 1;
}

/* ---- in memory ------------------------------------------------------------------------- */

/* Moves the words that are at most `most` to the front. Returns their number. */
static size_t partition(uint64_t *words, size_t count, uint64_t most)
{
    size_t front = 0;
    for (size_t i = 0; i < count; i++) {
        uint64_t word = words[i];
        words[i] = words[front];
        words[front] = word;
        front += word <= most;
    }
    return front;
}

static uint64_t median_of(uint64_t a, uint64_t b, uint64_t c)
{
    uint64_t low = a < b ? a : b, high = a < b ? b : a;
    high = c < high ? c : high;
    return low > high ? low : high;
}

/* Returns the value of a rank. Sets *next to that of the next rank, if there is one. */
static uint64_t quickselect(uint64_t *words, size_t count, size_t rank, uint64_t *next)
{
    const uint64_t *all = words + count, *above = all, *above_end = all; /* the last part that was cut off behind */
    uint64_t random = count;
    while (count > 1) {
        uint64_t three[3];
        for (int i = 0; i < 3; i++) {
            random = random * 6364136223846793005u + 1442695040888963407u;
            three[i] = words[(size_t)((unsigned __int128)random * count >> 64)];
        }
        const uint64_t pivot = median_of(three[0], three[1], three[2]);
        size_t front = partition(words, count, pivot);
        if (front == count) { /* the pivot is the largest value: separate its copies */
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
    *next = rank + 1 < count ? *words : UINT64_MAX;
    for (; rank + 1 == count && above < above_end; above++)
        *next = *above < *next ? *above : *next;
    return *words;
}

/* ---- in passes ------------------------------------------------------------------------- */

static void count_pairs(mr_selection *selection, size_t words, uint64_t least, uint64_t width, unsigned shift)
{
    for (const uint64_t *pair = selection->words; pair < selection->words + words; pair += 2)
        if (pair[0] - least <= width)
            selection->counts[(pair[0] - least) >> shift] += pair[1];
}

/* Finds the value of a rank. *more is the number of its copies at later ranks. */
static int narrow(mr_selection *selection, uint64_t rank, uint64_t *found, uint64_t *more)
{
    uint64_t least = selection->least, width = selection->most - least;
    for (;;) {
        const unsigned bits = width ? 64 - (unsigned)__builtin_clzll(width) : 0;
        const unsigned shift = bits > MR_SELECT_BITS ? bits - MR_SELECT_BITS : 0;
        memset(selection->counts, 0, BINS * sizeof *selection->counts);
        count_pairs(selection, selection->used, least, width, shift);
        for (uint64_t at = 0, words; at < selection->spilled; at += words) {
            words = selection->spilled - at < selection->room ? selection->spilled - at : selection->room;
            if (!selection->read(selection->file, at, (size_t)words))
                return 0;
            count_pairs(selection, (size_t)words, least, width, shift);
        }
        uint64_t bin = 0;
        for (; bin < BINS - 1 && rank >= selection->counts[bin]; bin++)
            rank -= selection->counts[bin];
        *found = least += bin << shift;
        *more = selection->counts[bin] - rank - 1;
        if (!shift)
            return 1;
        width -= bin << shift;
        width = width >> shift ? ((uint64_t)1 << shift) - 1 : width;
    }
}

int mr_selection_find(mr_selection *selection, uint64_t rank, int wants_next, uint64_t found[2])
{
    uint64_t more;
    if (!has_pairs(selection)) {
        found[0] = quickselect(selection->words, selection->used, (size_t)rank, &found[1]);
        return 1;
    }
    if ((selection->spilled && !spill(selection)) || !narrow(selection, rank, &found[0], &more))
        return 0;
    found[1] = found[0];
    return !wants_next || more || narrow(selection, rank + 1, &found[1], &more);
}
