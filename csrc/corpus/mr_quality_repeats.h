/* Measures the repetition in a document: of lines, paragraphs and word n-grams. */
#ifndef MR_QUALITY_REPEATS_H
#define MR_QUALITY_REPEATS_H

#include "corpus/mr_quality.h"
#include "corpus/mr_quality_text.h"

/* A set of hashes, with linear probing. */
typedef struct {
    uint64_t *hashes;
    size_t slots;
} mr_quality_set;

static inline mr_quality_set mr_quality_empty_set(void *memory, size_t keys)
{
    return (mr_quality_set){memset(memory, 0, 8 * mr_quality_slots(keys)), mr_quality_slots(keys)};
}

/* Adds a hash, and returns whether it was there. */
static inline int mr_quality_seen(mr_quality_set set, uint64_t hash)
{
    size_t at = mr_quality_slot(hash |= 1, set.slots);
    for (; set.hashes[at]; at = at + 1 < set.slots ? at + 1 : 0)
        if (set.hashes[at] == hash)
            return 1;
    set.hashes[at] = hash;
    return 0;
}

/* Sets the four statistics of repeated lines and paragraphs. Needs find_runs(). */
void mr_quality_repeated_lines(const mr_quality_text *text, double *statistics);

/* The state between calls for one text, zeros at first. The list of repeats itself is in the text's work area. */
typedef struct {
    uint32_t n, repeats;
    double top_bound, repeated_bound; /* upper bounds for the statistics that follow; 0: unknown */
} mr_quality_ngrams;

/* Returns the share of characters in the most frequent n-gram (n from 2 to 4) or in repeated ones (from 5 to 10). If it
 * is at most `enough`, the result may be any number up to that. Needs hash_words(); n must not fall between calls. */
double mr_quality_ngram_share(const mr_quality_text *text, mr_quality_ngrams *ngrams, uint32_t n, double enough);

#endif
