/* Predicts labels with a supervised fastText model (Joulin et al., "Bag of Tricks for Efficient Text Classification",
 * 2016), dense (.bin) or quantized (.ftz), with any of its four losses.
 *
 * The file format (little-endian):
 *
 *   file       := magic:i32 version:i32 arguments dictionary is_quantized:u8 matrix is_quantized:u8 matrix
 *   arguments  := dim ws epoch minCount neg wordNgrams loss model bucket minn maxn lrUpdateRate  (i32 each)  t:f64
 *   dictionary := entries:i32 words:i32 labels:i32 tokens:i64 pruned:i64
 *                 (text NUL count:i64 is_label:u8)*entries  (bucket:i32 row:i32)*pruned        pruned is -1 for none
 *   matrix     := rows:i64 dim:i64 f32*(rows*dim)
 *               | has_norms:u8 rows:i64 dim:i64 size:i32 u8*size quantizer [u8*rows quantizer]
 *   quantizer  := dim:i32 parts:i32 part_dim:i32 last_dim:i32 f32*(256*dim)
 *
 * The embedding of a text is the mean of rows of the first (input) matrix: one row for each word in the dictionary, and
 * one for the hash bucket of each character n-gram and word n-gram. The second (output) matrix maps the embedding to
 * probabilities.
 *
 * The result depends only on the model and the text. A word's rows are summed separately before they are added to the
 * text's sum, so a cached word sum is bit-identical to a recomputed one. The code uses neither fused multiply-add nor
 * the C library's exp().
 */
#ifndef MR_FASTTEXT_H
#define MR_FASTTEXT_H

#include <stddef.h>
#include <stdint.h>

#define MR_FASTTEXT_SLACK 32 /* bytes past the end of a text that may be read */

typedef enum {
    MR_FASTTEXT_SOUND = 0, /* no error */
    MR_FASTTEXT_NO_MODEL = 1,
    MR_FASTTEXT_VERSION = 2,
    MR_FASTTEXT_UNSUPERVISED = 3,
    MR_FASTTEXT_TRUNCATED = 4,
    MR_FASTTEXT_ARGUMENTS = 5,
    MR_FASTTEXT_DICTIONARY = 6,
    MR_FASTTEXT_MATRIX = 7,
    MR_FASTTEXT_WEIGHT = 8 /* a weight is NaN, or so large that sums could overflow */
} mr_fasttext_fault;

typedef struct {
    int64_t rows;
    const uint8_t *values; /* dense, unaligned f32 rows; NULL if the matrix is product-quantized in the fields below */
    const uint8_t *codes;
    const uint8_t *centroids;
    const uint8_t *norm_codes; /* NULL: all norms are 1 */
    const uint8_t *norms;
    int32_t parts;
    int32_t part_dim;
} mr_fasttext_matrix;

typedef struct {
    uint32_t hash;
    int32_t entry; /* dictionary index plus 1, or 0 if the slot is empty */
} mr_fasttext_slot;

typedef struct {
    /* From the file, which must outlive the model. */
    int32_t dim, word_ngrams, loss, buckets, min_n, max_n, words, labels;
    int64_t pruned;
    const uint8_t *dictionary;
    const uint8_t *pruning;
    mr_fasttext_matrix input, output;
    size_t index_bytes;   /* required size of the `index` argument of mr_fasttext_index() */
    size_t decoded_bytes; /* size of its optional `decoded` argument; 0 if the input matrix is dense */

    /* Set by mr_fasttext_index(). The arrays are in the memory passed to it. */
    uint64_t bucket_inverse; /* replaces the division by `buckets` (Lemire et al., 2019) */
    mr_fasttext_slot *slots;
    uint32_t slot_mask;
    uint32_t *entry_offsets; /* byte offset of each dictionary entry, then of the dictionary's end */
    uint64_t *kept_bits;     /* for a pruned model: a bitmap of the buckets that have a row */
    uint32_t *kept_before;   /* for each word of kept_bits, the number of set bits before it */
    int32_t *kept_rows;      /* the row of each kept bucket, in bucket order */
    int32_t *children;       /* hierarchical softmax: two per inner node, whose numbers follow the labels */
    int32_t *parents;
    uint64_t *weights;
    int32_t *stack_nodes;
    float *scores;
    float *text_sum, *ngram_sum;
    uint8_t *uncached; /* a scratch entry for words that cannot be cached */
    uint8_t *cache;
    size_t entry_bytes, cache_entries;
} mr_fasttext;

/* Parses a model file and validates its structure, so that the other functions cannot read out of bounds. Takes one
 * pass over the dictionary. */
mr_fasttext_fault mr_fasttext_open(mr_fasttext *model, const uint8_t *file, size_t size);

/* Validates all weights, in one pass over the file. Call it after mr_fasttext_open() and before mr_fasttext_index(). */
mr_fasttext_fault mr_fasttext_check_weights(const mr_fasttext *model);

/* Builds the lookup tables of an opened model in `index`. The optional `decoded` receives the dequantized input matrix,
 * and the optional `cache` holds word vectors. All buffers must be zeroed and 64-byte aligned. */
void mr_fasttext_index(mr_fasttext *model, void *index, float *decoded, void *cache, size_t cache_bytes);

/* Returns the NUL-terminated name of a label, including its prefix. */
const char *mr_fasttext_label(const mr_fasttext *model, int32_t label);

/* Classifies UTF-8 text. Returns the most probable label, or `wanted` if it is not negative, and sets *probability to
 * that label's probability, which includes fastText's 1e-5 smoothing. Returns -1 if no word or n-gram of the text has a
 * row in the model. Line breaks count as spaces. */
int32_t mr_fasttext_predict(mr_fasttext *model, const uint8_t *text, size_t size, int32_t wanted, float *probability);

#endif
