#include "corpus/mr_grams.h"

#include "base/mr_utf8.h"

void mr_grams_init(mr_grams *grams, unsigned n)
{
    grams->n = n;
    grams->powers[0] = 1;
    for (size_t i = 1; i <= MR_GRAM_MAX; i++)
        grams->powers[i] = grams->powers[i - 1] * MR_SHINGLES_BASE;
}

int mr_grams_needs_weights(const uint8_t *text, size_t size)
{
    /* One- and two-byte characters belong to scripts with spaces, as do characters with the lead byte 0xE2, which
     * include English quotes and dashes. The loop has no early exit, so that it vectorizes. */
    uint8_t may_be_unspaced = 0;
    for (size_t i = 0; i < size; i++)
        may_be_unspaced |= (text[i] >= 0xE0) & (text[i] != 0xE2);
    return may_be_unspaced;
}

void mr_grams_append(mr_gram_total *last, const mr_words *words)
{
    const uint64_t *prefix = words->prefix + MR_SHINGLE_MAX;
    uint64_t hash = last->hash;
    uint64_t weight = last->weight;
    for (size_t i = 0; i < words->count; i++, prefix++) {
        const uint8_t *word = words->folded + words->edges[2 * i];
        size_t size = (size_t)(words->edges[2 * i + 1] - words->edges[2 * i]);
        /* The start of a very long word may have been dropped with the previous piece, so do not decode it. Such a word
         * is too long to be a syllable anyway. */
        int is_spaced = *word < 0xE0 || size > 64;
        weight += is_spaced ? MR_WEIGHT_WORD : mr_scripts_weight(mr_utf8_next(&word));
        hash = (hash - prefix[-1]) * MR_SHINGLES_BASE + *prefix;
        *++last = (mr_gram_total){hash, weight};
    }
}

/* Moves `start` back until the words [start, end) hold at least as much text as `english_words` English words. Returns
 * the new start, or MR_GRAM_NONE if the text is too short. */
static inline size_t extend_back(const mr_gram_total *totals, size_t start, size_t end, unsigned english_words)
{
    while (totals[end].weight - totals[start].weight < english_words * MR_WEIGHT_WORD)
        if (!start--)
            return MR_GRAM_NONE;
    return start;
}

/* Returns the weight, in English words, of the n-gram suffix in the Bloom filter: `limit`, but at most n. */
static inline unsigned tail_words(const mr_grams *grams, unsigned limit)
{
    return grams->n < limit ? grams->n : limit;
}

/* Returns the start of the n-gram suffix to look up in the Bloom filter. The words [start, end) are enough for a script
 * without spaces, such as Chinese. If they are all in scripts with spaces, the suffix must be longer, so `start` moves
 * back. Returns MR_GRAM_NONE if the text is too short for that. */
static inline size_t extend_spaced_tail(const mr_grams *grams, const mr_gram_total *totals, size_t start, size_t end)
{
    int is_spaced = totals[end].weight - totals[start].weight == (end - start) * MR_WEIGHT_WORD;
    return is_spaced ? extend_back(totals, start, end, tail_words(grams, MR_TAIL_SPACED)) : start;
}

size_t mr_grams_start(const mr_grams *grams, const mr_gram_total *totals, size_t end)
{
    return extend_back(totals, end, end, grams->n);
}

size_t mr_grams_tail_start(const mr_grams *grams, const mr_gram_total *totals, size_t end)
{
    size_t start = extend_back(totals, end, end, tail_words(grams, MR_TAIL_UNSPACED));
    return start == MR_GRAM_NONE ? start : extend_spaced_tail(grams, totals, start, end);
}

/* Slides the window of prefix hashes and weights: keeps the last MR_GRAM_MAX words, and appends the buffered `words`.
 */
static void move_window(mr_gram_window *window, const mr_words *words)
{
    if (!words->before) {
        window->count = 0;
        window->totals[0] = (mr_gram_total){0, 0};
    } else if (window->count > MR_GRAM_MAX) {
        memmove(window->totals, window->totals + window->count - MR_GRAM_MAX,
                (1 + MR_GRAM_MAX) * sizeof *window->totals);
        window->count = MR_GRAM_MAX;
    }
    window->dropped = words->before - window->count;
    mr_grams_append(window->totals + window->count, words);
    window->count += words->count;
}

size_t mr_grams_probe(const mr_grams *grams, mr_gram_window *window, const mr_words *words, const uint64_t *filter,
                      size_t mask, uint16_t *ends)
{
    move_window(window, words);
    const mr_gram_total *totals = window->totals;
    const uint64_t min_weight = tail_words(grams, MR_TAIL_UNSPACED) * MR_WEIGHT_WORD;
    size_t start = 0;
    size_t hits = 0;
    /* Two pointers: for each `end`, advance `start` to the shortest range that weighs at least min_weight. */
    for (size_t end = window->count - words->count + 1; end <= window->count; end++) {
        if (totals[end].weight - totals[start].weight < min_weight)
            continue;
        while (totals[end].weight - totals[start + 1].weight >= min_weight)
            start++;
        size_t tail_start = extend_spaced_tail(grams, totals, start, end);
        if (tail_start == MR_GRAM_NONE)
            continue;
        uint64_t hash = mr_grams_hash(grams, totals, tail_start, end);
        if (__builtin_expect(!(mr_shingles_bits(hash) & ~filter[hash & mask]), 0))
            ends[hits++] = (uint16_t)end;
    }
    return hits;
}
