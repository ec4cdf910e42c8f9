/* The n-grams of decontamination, which cover about as much text in any script.
 *
 * The words are those of mr_shingles.h, each with its weight (mr_scripts.h). The *n-gram* that ends at a word is the
 * shortest run of words up to it that weighs as much as n English words. It depends only on that run, so two texts that
 * share a run of this weight share an n-gram. In a script with spaces it has exactly n words, and the hash of
 * mr_words_shingle(), so that such text needs nothing from this file.
 *
 * A text is an array of running totals. Total 0 precedes the first word, and the run from `start` to `end` has the
 * words that were added after total `start`, up to total `end`.
 */
#ifndef MR_GRAMS_H
#define MR_GRAMS_H

#include "corpus/mr_scripts.h"
#include "corpus/mr_shingles.h"

#define MR_GRAM_MAX (MR_SHINGLE_MAX * MR_WEIGHT_WORD / MR_WEIGHT_MIN) /* words of an n-gram */
#define MR_GRAM_NONE SIZE_MAX

/* The weight of a tail, in English words. An example without a tail is too short to be checked. The limit is lower
 * where weights are estimates, so that nearly all translations of a checked example are checked too. */
enum { MR_TAIL_SPACED = 8, MR_TAIL_UNSPACED = 6 };

typedef struct {
    uint64_t hash, weight;
} mr_gram_total;

typedef struct {
    unsigned n;
    uint64_t powers[MR_GRAM_MAX + 1]; /* of the base of the polynomial hash */
} mr_grams;

/* The totals of a document's piece, behind those of as many earlier words as an n-gram can have. */
typedef struct {
    uint64_t dropped; /* words before total 0 */
    size_t count;     /* the last total */
    mr_gram_total totals[1 + MR_GRAM_MAX + MR_SHINGLES_WORDS];
} mr_gram_window;

void mr_grams_init(mr_grams *grams, unsigned n);

/* Returns 0 if all words of a text are sure to have the weight of an English one. */
int mr_grams_needs_weights(const uint8_t *text, size_t size);

/* Writes a total for each word of the piece behind `last`, which is that of the words before it. */
void mr_grams_append(mr_gram_total *last, const mr_words *words);

/* Writes one total behind `last`, for the word that has made `total` of the total before it in another array. */
static inline void mr_grams_copy_word(mr_gram_total *last, const mr_gram_total *total)
{
    last[1].hash = (last->hash - total[-1].hash) * MR_SHINGLES_BASE + total->hash;
    last[1].weight = last->weight + total->weight - total[-1].weight;
}

/* Returns the start of the n-gram that ends at `end`, or MR_GRAM_NONE if the text is too short. */
size_t mr_grams_start(const mr_grams *grams, const mr_gram_total *totals, size_t end);

/* Does the same for the *tail*, which is the end of the n-gram, or of a shorter example, that the Bloom filter has. */
size_t mr_grams_tail_start(const mr_grams *grams, const mr_gram_total *totals, size_t end);

static inline uint64_t mr_grams_hash(const mr_grams *grams, const mr_gram_total *totals, size_t start, size_t end)
{
    return totals[end].hash - totals[start].hash * grams->powers[end - start];
}

/* Moves the window to the piece. Writes the ends of the piece's tails that are in a Bloom filter of mask + 1 words, and
 * returns how many. It must see all pieces of a text, in order. */
size_t mr_grams_probe(const mr_grams *grams, mr_gram_window *window, const mr_words *words, const uint64_t *filter,
                      size_t mask, uint16_t *ends);

#endif
