/* Weighted n-grams for decontamination, which cover about the same amount of text in every script.
 *
 * Words are defined by mr_shingles.h, and each has a weight (mr_scripts.h). The *n-gram* that ends at a word is the
 * shortest sequence of words ending there that weighs at least as much as n English words. It depends only on those
 * words, so two texts that share a passage of this weight share an n-gram. In a script with spaces, it has exactly n
 * words and the same hash as mr_words_shingle(), so such text does not need this file.
 *
 * The *tail* is a short suffix of an n-gram, or of an example shorter than an n-gram. The Bloom filter holds tails.
 *
 * A text is represented by running totals: totals[i] has the polynomial hash and the weight of the first i words. The
 * hash and weight of the words [start, end) follow from totals[start] and totals[end].
 */
#ifndef MR_GRAMS_H
#define MR_GRAMS_H

#include "corpus/mr_scripts.h"
#include "corpus/mr_shingles.h"

#define MR_GRAM_MAX (MR_SHINGLE_MAX * MR_WEIGHT_WORD / MR_WEIGHT_MIN) /* maximum words per n-gram */
#define MR_GRAM_NONE SIZE_MAX

/* The weight of a tail in English words, for scripts with and without spaces. An example that weighs less is too short
 * to be checked. The limit is lower where weights are estimates, so that nearly all translations of a checked example
 * are checked too. */
enum { MR_TAIL_SPACED = 8, MR_TAIL_UNSPACED = 6 };

typedef struct {
    uint64_t hash, weight;
} mr_gram_total;

typedef struct {
    unsigned n;
    uint64_t powers[MR_GRAM_MAX + 1]; /* powers of the polynomial hash's base */
} mr_grams;

/* The running totals of the current piece of a document, preceded by those of up to MR_GRAM_MAX earlier words. */
typedef struct {
    uint64_t dropped; /* number of words before totals[0] */
    size_t count;     /* index of the last total */
    mr_gram_total totals[1 + MR_GRAM_MAX + MR_SHINGLES_WORDS];
} mr_gram_window;

void mr_grams_init(mr_grams *grams, unsigned n);

/* Returns whether the text may contain a script without spaces. If not, every word weighs one English word. */
int mr_grams_needs_weights(const uint8_t *text, size_t size);

/* Appends a running total (prefix hash and weight) for each word in the buffer of `words`. They are written after
 * `last`, the total of all earlier words. */
void mr_grams_append(mr_gram_total *last, const mr_words *words);

/* Copies one word between two arrays of running totals (prefix hash and weight). The word is the step from total[-1] to
 * total[0]; its new total is written to last[1]. */
static inline void mr_grams_copy_word(mr_gram_total *last, const mr_gram_total *total)
{
    last[1].hash = (last->hash - total[-1].hash) * MR_SHINGLES_BASE + total->hash;
    last[1].weight = last->weight + total->weight - total[-1].weight;
}

/* Returns the start of the n-gram that ends at `end`, or MR_GRAM_NONE if the text is too short. */
size_t mr_grams_start(const mr_grams *grams, const mr_gram_total *totals, size_t end);

/* Returns the start of the tail (the suffix stored in the Bloom filter) that ends at `end`, or MR_GRAM_NONE if the text
 * is too short. */
size_t mr_grams_tail_start(const mr_grams *grams, const mr_gram_total *totals, size_t end);

/* Returns the polynomial hash of the words [start, end), computed from two prefix hashes. */
static inline uint64_t mr_grams_hash(const mr_grams *grams, const mr_gram_total *totals, size_t start, size_t end)
{
    return totals[end].hash - totals[start].hash * grams->powers[end - start];
}

/* Adds the buffered `words` to the window, and tests the n-gram suffix that ends at each of them against a Bloom filter
 * of mask + 1 words. Writes the end index of each hit to `ends`, and returns the number of hits. Must be called each
 * time that `words` is refilled. */
size_t mr_grams_probe(const mr_grams *grams, mr_gram_window *window, const mr_words *words, const uint64_t *filter,
                      size_t mask, uint16_t *ends);

#endif
