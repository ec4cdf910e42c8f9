/* Predicts labels with a supervised fastText model (Joulin et al., "Bag of Tricks for Efficient Text Classification",
 * 2016), dense (.bin) or quantized (.ftz), with any of its four losses.
 *
 * The file, little-endian:
 *
 *   file       := magic:i32 version:i32 arguments dictionary is_quantized:u8 matrix is_quantized:u8 matrix
 *   arguments  := dim ws epoch minCount neg wordNgrams loss model bucket minn maxn lrUpdateRate  (i32 each)  t:f64
 *   dictionary := entries:i32 words:i32 labels:i32 tokens:i64 pruned:i64
 *                 (text NUL count:i64 is_label:u8)*entries  (bucket:i32 row:i32)*pruned        pruned is -1 for none
 *   matrix     := rows:i64 dim:i64 f32*(rows*dim)
 *               | has_norms:u8 rows:i64 dim:i64 size:i32 u8*size quantizer [u8*rows quantizer]
 *   quantizer  := dim:i32 parts:i32 part_dim:i32 last_dim:i32 f32*(256*dim)
 *
 * A text is the mean of rows of the first matrix: one for each known word, and one for each hashed n-gram of characters
 * or words. The second matrix turns that mean into probabilities.
 *
 * The result depends on the model and the text alone. A word's rows are summed from zero before they are added to the
 * text, so a cached sum has the same bits as a new one. No operation is fused, and exp() is our own.
 */
#ifndef MR_FASTTEXT_H
#define MR_FASTTEXT_H

#include <stddef.h>
#include <stdint.h>

#define MR_FASTTEXT_SLACK 32 /* bytes behind a text that may be read */

typedef enum {
    MR_FASTTEXT_SOUND = 0,
    MR_FASTTEXT_NO_MODEL = 1,
    MR_FASTTEXT_VERSION = 2,
    MR_FASTTEXT_UNSUPERVISED = 3,
    MR_FASTTEXT_TRUNCATED = 4,
    MR_FASTTEXT_ARGUMENTS = 5,
    MR_FASTTEXT_DICTIONARY = 6,
    MR_FASTTEXT_MATRIX = 7,
    MR_FASTTEXT_WEIGHT = 8 /* one is no number, or so large that sums could overflow */
} mr_fasttext_fault;

typedef struct {
    int64_t rows;
    const uint8_t *values; /* f32, unaligned; NULL if the rows have to be decoded from the fields below */
    const uint8_t *codes;
    const uint8_t *centroids;
    const uint8_t *norm_codes; /* NULL: all norms are 1 */
    const uint8_t *norms;
    int32_t parts;
    int32_t part_dim;
} mr_fasttext_matrix;

typedef struct {
    uint32_t hash;
    int32_t entry; /* its number plus one; 0: the slot is empty */
} mr_fasttext_slot;

typedef struct {
    /* From the file, which must outlive the model. */
    int32_t dim, word_ngrams, loss, buckets, min_n, max_n, words, labels;
    int64_t pruned;
    const uint8_t *dictionary;
    const uint8_t *pruning;
    mr_fasttext_matrix input, output;
    size_t index_bytes;   /* that mr_fasttext_index needs */
    size_t decoded_bytes; /* that it may get for the input matrix; 0 if that is dense */

    /* In the memory of the index. */
    uint64_t bucket_inverse; /* replaces the division by `buckets` (Lemire et al., 2019) */
    mr_fasttext_slot *slots;
    uint32_t slot_mask;
    uint32_t *entry_offsets; /* in the dictionary, and of its end */
    uint64_t *kept_bits;     /* of a pruned model: whether each bucket has a row */
    uint32_t *kept_before;   /* for each word of those bits, how many are set before it */
    int32_t *kept_rows;      /* in the order of the bits */
    int32_t *children;       /* of a hierarchical softmax: two for each inner node; those come behind the labels */
    int32_t *parents;
    uint64_t *weights;
    int32_t *stack_nodes;
    float *scores;
    float *text_sum, *ngram_sum;
    uint8_t *uncached; /* a cache entry for words that the cache cannot hold */
    uint8_t *cache;
    size_t entry_bytes, cache_entries;
} mr_fasttext;

/* Checks the structure of a file, so that nothing below can read outside it. Cost: a pass over the dictionary. */
mr_fasttext_fault mr_fasttext_open(mr_fasttext *model, const uint8_t *file, size_t size);

/* Checks all weights of a model that is open and has no index yet. Cost: a pass over the file. */
mr_fasttext_fault mr_fasttext_check_weights(const mr_fasttext *model);

/* Prepares an open model. All memory is zeroed, and aligned to 64 bytes. `decoded` and `cache` may be NULL. */
void mr_fasttext_index(mr_fasttext *model, void *index, float *decoded, void *cache, size_t cache_bytes);

/* Returns the name of a label, with its prefix. It ends with NUL. */
const char *mr_fasttext_label(const mr_fasttext *model, int32_t label);

/* Returns the most probable label of a text in UTF-8, or `wanted` if that is not negative, and sets its probability.
 * As in fastText, that has 1e-5 added. Returns -1 if the model knows nothing in the text. Line ends count as blanks. */
int32_t mr_fasttext_predict(mr_fasttext *model, const uint8_t *text, size_t size, int32_t wanted, float *probability);

#endif
