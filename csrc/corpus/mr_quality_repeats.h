/* Measures repeated lines, paragraphs and word n-grams in a document. */
#ifndef MR_QUALITY_REPEATS_H
#define MR_QUALITY_REPEATS_H

#include "corpus/mr_quality.h"
#include "corpus/mr_quality_text.h"

/* A set of hashes, with linear probing. */
typedef struct {
    uint64_t *hashes;
    size_t slots;
} mr_quality_set;

/* Initializes an empty hash set in `memory`, with capacity for `keys` hashes. */
static inline mr_quality_set mr_quality_empty_set(void *memory, size_t keys)
{
    return (mr_quality_set){memset(memory, 0, 8 * mr_quality_slots(keys)), mr_quality_slots(keys)};
}

/* Adds a hash to the set, and returns whether it was already present. Its lowest bit is ignored. */
static inline int mr_quality_seen(mr_quality_set set, uint64_t hash)
{
    size_t index = mr_quality_slot(hash |= 1, set.slots);
    for (; set.hashes[index]; index = index + 1 < set.slots ? index + 1 : 0)
        if (set.hashes[index] == hash)
            return 1;
    set.hashes[index] = hash;
    return 0;
}

/* Sets the four statistics of repeated lines and paragraphs. Needs find_runs(). */
void mr_quality_repeated_lines(const mr_quality_text *text, double *statistics);

/* State kept between calls of mr_quality_ngram_share() for one text, initially zeroed: the last n and its number of
 * repeats. The list of repeats is in text->work. */
typedef struct {
    uint32_t n, repeats;
    double top_bound, repeated_bound; /* upper bounds on the shares for all remaining n; 0 if unknown */
} mr_quality_ngrams;

/* Returns the share of characters in the most frequent n-gram (for n from 2 to 4) or in repeated n-grams (for n from 5
 * to 10). If the share is at most `threshold`, any value up to `threshold` may be returned instead. Requires
 * hash_words(); n must not decrease between calls. */
double mr_quality_ngram_share(const mr_quality_text *text, mr_quality_ngrams *ngrams, uint32_t n, double threshold);

#endif
