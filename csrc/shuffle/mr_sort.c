#include "shuffle/mr_sort.h"

#define SMALL 24      /* up to this size, insertion sort is faster than another counting pass */
#define AHEAD 8       /* prefetch distance, in entries */
#define DIGIT_BITS 12 /* maximum bits per digit, so that the counters of a pass stay in the L1 cache */

/* Compares two keys like memcmp. Their first `depth` bytes must be equal, and each `word` must cache the next seven. */
static int entry_compare(const mr_entry *a, const mr_entry *b, size_t depth)
{
    if (a->word != b->word)
        return a->word < b->word ? -1 : 1;
    if (mr_word_is_whole(a->word))
        return 0;
    depth += MR_WORD_BYTES;
    if (depth == MR_WORD_BYTES) { /* at depth 0 the entries hold the next words, too */
        if (a->next != b->next)
            return a->next < b->next ? -1 : 1;
        if (mr_word_is_whole(a->next))
            return 0;
    }
    size_t a_len, b_len;
    const uint8_t *a_key = mr_ref_key(a->ref, &a_len), *b_key = mr_ref_key(b->ref, &b_len);
    return mr_bytes_compare(a_key + depth, a_len - depth, b_key + depth, b_len - depth);
}

/* Sorts `from` with a bottom-up merge sort, using `to` as scratch space. */
static void merge_sort(mr_entry *from, size_t n, mr_entry *to, size_t depth)
{
    mr_entry *result = from;
    for (size_t width = 1; width < n; width *= 2) {
        for (size_t low = 0; low < n; low += 2 * width) {
            size_t middle = low + width < n ? low + width : n, high = low + 2 * width < n ? low + 2 * width : n;
            size_t i = low, j = middle;
            for (size_t k = low; k < high; k++) {
                int take_left = i < middle && (j >= high || entry_compare(&from[i], &from[j], depth) <= 0);
                to[k] = take_left ? from[i++] : from[j++];
            }
        }
        mr_entry *swap = from;
        from = to;
        to = swap;
    }
    if (from != result)
        memcpy(result, from, n * sizeof *from);
}

/* Swaps the two integers in which each entry caches key bytes 0 to 6 and 7 to 13. */
static void swap_words(mr_entry *entries, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        uint64_t word = entries[i].word;
        entries[i].word = entries[i].next;
        entries[i].next = word;
    }
}

/* Caches up to seven key bytes from offset `depth` in each entry's `word`. The keys must be longer than seven bytes. */
static void set_words(mr_entry *entries, size_t n, size_t depth)
{
    for (size_t i = 0; i < n; i++) {
        if (i + AHEAD < n)
            __builtin_prefetch((const uint8_t *)(uintptr_t)(entries[i + AHEAD].ref & 0xFFFFFFFFFFFFull) + depth);
        size_t len;
        const uint8_t *key = mr_ref_key(entries[i].ref, &len);
        entries[i].word = mr_word_at(key, len, depth);
    }
}

static void sort_radix(mr_entry *entries, size_t n, mr_entry *other, size_t depth, int in_place);

/* Insertion-sorts entries by the seven key bytes cached in `word`. Returns whether any ties remain that later key bytes
 * must resolve. */
static int sort_words(mr_entry *entries, size_t n)
{
    int ties = 0;
    for (size_t i = 1; i < n; i++) {
        mr_entry entry = entries[i];
        size_t j = i;
        for (; j && entries[j - 1].word > entry.word; j--)
            entries[j] = entries[j - 1];
        ties |= j && entries[j - 1].word == entry.word && !mr_word_is_whole(entry.word);
        entries[j] = entry;
    }
    return ties;
}

/* Insertion-sorts entries by their first 14 key bytes, which are cached in `word` and `next`. Returns whether any ties
 * remain that later key bytes must resolve. */
static int sort_both_words(mr_entry *entries, size_t n)
{
    int ties = 0;
    for (size_t i = 1; i < n; i++) {
        mr_entry entry = entries[i];
        size_t j = i;
        for (; j; j--) {
            const mr_entry *previous = &entries[j - 1];
            if (previous->word < entry.word || (previous->word == entry.word && previous->next <= entry.next))
                break;
            entries[j] = entries[j - 1];
        }
        ties |= j && entries[j - 1].word == entry.word && entries[j - 1].next == entry.next &&
                !mr_word_is_whole(entry.word) && !mr_word_is_whole(entry.next);
        entries[j] = entry;
    }
    return ties;
}

/* Sorts entries that tie on `word`, the seven cached key bytes at offset `depth`, by the rest of their keys. Restores
 * `word` afterwards. `other` is scratch space. */
static void sort_deeper(mr_entry *entries, size_t n, mr_entry *other, size_t depth)
{
    uint64_t word = entries[0].word;
    size_t deeper = depth + MR_WORD_BYTES;
    if (n == 2) {
        if (entry_compare(&entries[0], &entries[1], depth) > 0) {
            mr_entry swap = entries[0];
            entries[0] = entries[1];
            entries[1] = swap;
        }
        return;
    }
    if (deeper >= MR_SORT_DEPTH_MAX) {
        merge_sort(entries, n, other, depth);
        return;
    }
    /* The words at depth 7 are cached in `next`, so the keys need not be read. */
    if (deeper == MR_WORD_BYTES) {
        swap_words(entries, n);
        sort_radix(entries, n, other, deeper, 1);
        swap_words(entries, n);
        return;
    }
    set_words(entries, n, deeper);
    sort_radix(entries, n, other, deeper, 1);
    for (size_t i = 0; i < n; i++)
        entries[i].word = word;
}

/* Sorts at most SMALL entries by the key bytes cached in `word`, then breaks ties by the rest of the keys. */
static void sort_small(mr_entry *entries, size_t n, mr_entry *other, size_t depth)
{
    if (!depth) {
        if (sort_both_words(entries, n))
            merge_sort(entries, n, other, 0);
        return;
    }
    if (!sort_words(entries, n))
        return;
    for (size_t from = 0, to; from < n; from = to) {
        for (to = from + 1; to < n && entries[to].word == entries[from].word; to++)
            ;
        if (to - from > 1 && !mr_word_is_whole(entries[from].word))
            sort_deeper(entries + from, to - from, other, depth);
    }
}

/* Maps a word to its digit in one radix pass: (word - min) >> shift, which is less than `digits`. */
typedef struct {
    uint64_t min;
    int shift;
    uint32_t digits;
} digit_map;

/* Chooses a mapping that spreads the range of the words over at most `n` digits. Returns 0 if all words are equal. */
static int choose_digit_map(const mr_entry *entries, size_t n, digit_map *map)
{
    uint64_t min = entries[0].word, max = entries[0].word;
    for (size_t i = 1; i < n; i++) {
        uint64_t word = entries[i].word;
        min = word < min ? word : min;
        max = word > max ? word : max;
    }
    int bits = 63 - __builtin_clzll(n);
    if (bits > DIGIT_BITS)
        bits = DIGIT_BITS;
    int width = min == max ? 0 : 64 - __builtin_clzll(max - min);
    map->min = min;
    map->shift = width > bits ? width - bits : 0;
    map->digits = (uint32_t)((max - min) >> map->shift) + 1;
    return min != max;
}

/* Sorts entries[0, n) by their keys from offset `depth`. The result is in `entries` if `in_place` is set, and in
 * `other` otherwise. */
static void sort_radix(mr_entry *entries, size_t n, mr_entry *other, size_t depth, int in_place)
{
    digit_map map;
    if (n <= SMALL || !choose_digit_map(entries, n, &map)) {
        if (n <= SMALL)
            sort_small(entries, n, other, depth);
        else if (!mr_word_is_whole(entries[0].word))
            sort_deeper(entries, n, other, depth);
        if (!in_place)
            memcpy(other, entries, n * sizeof *entries);
        return;
    }
    uint32_t end[map.digits]; /* sized to fit, because the stack holds one array per recursion level */
    memset(end, 0, map.digits * sizeof *end);
    /* Counting sort by digit into `other`. */
    for (size_t i = 0; i < n; i++)
        end[(entries[i].word - map.min) >> map.shift]++;
    uint32_t next = 0;
    for (uint32_t digit = 0; digit < map.digits; digit++) {
        uint32_t size = end[digit];
        end[digit] = next;
        next += size;
    }
    for (size_t i = 0; i < n; i++)
        other[end[(entries[i].word - map.min) >> map.shift]++] = entries[i];
    /* Sort each digit's group, with the roles of the two arrays swapped. */
    for (size_t digit = 0, from = 0; digit < map.digits; digit++) {
        if (end[digit] - from == 1 && in_place)
            entries[from] = other[from];
        else if (end[digit] > from)
            sort_radix(other + from, end[digit] - from, entries + from, depth, !in_place);
        from = end[digit];
    }
}

void mr_sort_entries(mr_entry *entries, size_t n, mr_entry *scratch)
{
    sort_radix(entries, n, scratch, 0, 1);
}
