/* What the loader of fastText models and their predictor share: how words, buckets and rows are found. */
#ifndef MR_FASTTEXT_WORDS_H
#define MR_FASTTEXT_WORDS_H

#include <string.h>

#include "corpus/mr_fasttext.h"

#ifdef __clang__
#pragma STDC FP_CONTRACT OFF /* GCC fuses nothing under -std=c11 */
#endif

enum { LOSS_HIERARCHICAL = 1, LOSS_NEGATIVE_SAMPLING = 2, LOSS_SOFTMAX = 3, LOSS_ONE_VS_ALL = 4 };
enum { WORD_NGRAM_MAX = 16, KEY_WORDS = MR_FASTTEXT_SLACK / 8 };

/* An entry of the cache: what one word adds to a text. */
typedef struct {
    uint64_t key[KEY_WORDS]; /* the word, and NULs behind it */
    uint64_t rows;
    uint32_t hash;
    uint32_t is_label; /* so it is no word of the text */
    float sum[];
} word_sum;

static inline int32_t int32_at(const uint8_t *at)
{
    int32_t number;
    memcpy(&number, at, 4);
    return number;
}

static inline float float_at(const uint8_t *values, size_t index)
{
    float value;
    memcpy(&value, values + 4 * index, 4);
    return value;
}

/* fastText's hash is FNV-1a, except that it extends the sign of each byte. */
#define HASH_START 2166136261u

static inline uint32_t hash_step(uint32_t hash, uint8_t byte)
{
    return (hash ^ (uint32_t)(int8_t)byte) * 16777619u;
}

static inline uint32_t hash_of(const uint8_t *text, size_t size)
{
    uint32_t hash = HASH_START;
    for (size_t i = 0; i < size; i++)
        hash = hash_step(hash, text[i]);
    return hash;
}

/* Returns the slot of a word without NUL, or the empty one where it belongs. */
static inline mr_fasttext_slot *find_slot(const mr_fasttext *model, const uint8_t *word, size_t size, uint32_t hash)
{
    for (uint32_t at = hash ^ hash >> 15;; at++) {
        mr_fasttext_slot *slot = &model->slots[at & model->slot_mask];
        if (!slot->entry)
            return slot;
        if (slot->hash == hash) {
            const char *known = (const char *)model->dictionary + model->entry_offsets[slot->entry - 1];
            if (!strncmp(known, (const char *)word, size) && !known[size])
                return slot;
        }
    }
}

/* Returns how many buckets before this one have a row. */
static inline uint32_t rank_of(const mr_fasttext *model, uint32_t bucket)
{
    /* The baseline instruction set has no population count, and a call to the library's costs more than this. */
    uint64_t bits = model->kept_bits[bucket / 64] & (((uint64_t)1 << bucket % 64) - 1);
    bits -= bits >> 1 & 0x5555555555555555u;
    bits = (bits & 0x3333333333333333u) + (bits >> 2 & 0x3333333333333333u);
    bits = (bits + (bits >> 4)) & 0x0F0F0F0F0F0F0F0Fu;
    return model->kept_before[bucket / 64] + (uint32_t)(bits * 0x0101010101010101u >> 56);
}

static inline void add_quantized_row(const mr_fasttext_matrix *matrix, int32_t dim, int64_t row, float *sum)
{
    const float norm = matrix->norms ? float_at(matrix->norms, matrix->norm_codes[row]) : 1;
    for (int32_t part = 0; part < matrix->parts; part++) {
        const size_t first = (size_t)part * (size_t)matrix->part_dim;
        const size_t width = part == matrix->parts - 1 ? (size_t)dim - first : (size_t)matrix->part_dim;
        const size_t centroid = 256 * first + matrix->codes[row * matrix->parts + part] * width;
        for (size_t i = 0; i < width; i++)
            sum[first + i] += norm * float_at(matrix->centroids, centroid + i);
    }
}

#endif
