/* fastText prediction: embeds a text as the mean of its word and n-gram vectors, then scores the labels. */
#include "corpus/mr_fasttext_words.h"

typedef float float4 __attribute__((vector_size(16), aligned(1), may_alias));

/* The capacity of a batch of n-gram buckets, and the number of columns that add_rows() sums in registers. */
enum { QUEUE_ROWS = 192, BLOCK_COLUMNS = 16 };
#define SMOOTHING 1e-5f /* fastText adds it to each probability before it takes the logarithm */

/* ---- sums of rows */

/* Adds `dim` possibly unaligned floats to `sum`, element by element. */
static inline void add_floats(float *restrict sum, const uint8_t *restrict values, int32_t dim)
{
    int32_t column = 0;
    for (; column + 4 <= dim; column += 4)
        *(float4 *)(sum + column) += *(const float4 *)(values + 4 * column);
    for (; column < dim; column++)
        sum[column] += float_at(values, (size_t)column);
}

/* Adds the given rows of the input matrix to `sum`. Every code path adds in row order, so all round identically. */
static void add_rows(const mr_fasttext *model, const uint32_t *rows, size_t count, float *sum)
{
    const int32_t dim = model->dim;
    const size_t row_bytes = 4 * (size_t)dim;
    const uint8_t *values = model->input.values;
    if (!values) {
        for (size_t i = 0; i < count; i++)
            add_quantized_row(&model->input, dim, rows[i], sum);
        return;
    }
    for (size_t i = 0; dim > BLOCK_COLUMNS && i < count; i++)
        for (size_t offset = 0; offset < row_bytes && offset < 256; offset += 64)
            __builtin_prefetch(values + rows[i] * row_bytes + offset);
    int32_t column = 0;
    for (; column + BLOCK_COLUMNS <= dim; column += BLOCK_COLUMNS) { /* a block of the sum stays in registers */
        float4 *block = (float4 *)(sum + column);
        float4 a = block[0], b = block[1], c = block[2], d = block[3];
        for (size_t i = 0; i < count; i++) {
            const float4 *row = (const float4 *)(values + rows[i] * row_bytes + 4 * column);
            if (column + 5 * BLOCK_COLUMNS <= dim)
                __builtin_prefetch(row + BLOCK_COLUMNS);
            a += row[0];
            b += row[1];
            c += row[2];
            d += row[3];
        }
        block[0] = a;
        block[1] = b;
        block[2] = c;
        block[3] = d;
    }
    for (size_t i = 0; column < dim && i < count; i++)
        add_floats(sum + column, values + rows[i] * row_bytes + 4 * column, dim - column);
}

/* Adds the input rows of a batch of n-gram buckets to `sum`, and returns the number of rows added. Pruned buckets are
 * skipped, and `buckets` is overwritten. Batching lets the memory loads overlap. */
static size_t add_buckets(const mr_fasttext *model, uint32_t *buckets, size_t count, float *sum)
{
    if (model->pruned >= 0) {
        size_t kept_count = 0;
        for (size_t i = 0; i < count; i++) { /* drop pruned buckets without an unpredictable branch */
            const uint32_t bucket = buckets[i];
            buckets[kept_count] = bucket;
            kept_count += model->kept_bits[bucket / 64] >> bucket % 64 & 1;
        }
        count = kept_count;
        for (size_t i = 0; i < count; i++)
            buckets[i] = (uint32_t)model->kept_rows[rank_of(model, buckets[i])];
    }
    /* In the matrix, the bucket rows follow the word rows. */
    for (size_t i = 0; i < count; i++)
        buckets[i] += (uint32_t)model->words;
    add_rows(model, buckets, count, sum);
    return count;
}

/* ---- words */

static inline int is_continuation(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

/* Returns whether a word is fastText's end-of-sentence token. */
static inline int is_end_word(const uint8_t *word, size_t size)
{
    return size == 4 && !memcmp(word, "</s>", 4);
}

/* Adds to `sum` the rows of all n-grams of min_n to max_n characters of the word, enclosed in < and >. Returns the
 * number of rows added. */
static uint64_t add_character_ngrams(const mr_fasttext *model, const uint8_t *word, size_t size, float *sum)
{
    const uint8_t *end = word + size;
    const uint64_t inverse = model->bucket_inverse;
    const uint32_t bucket_count = (uint32_t)model->buckets;
    const int32_t min_n = model->min_n;
    const int32_t max_n = model->max_n;
    uint32_t buckets[QUEUE_ROWS];
    size_t queued = 0;
    uint64_t rows = 0;
    uint32_t hash = hash_step(HASH_START, '<');
    int32_t length = 1; /* "<" alone is not an n-gram */
    /* For each start character, beginning with the implicit "<", extend the hash one character at a time. */
    for (const uint8_t *start = word;;) {
        const uint8_t *cursor = start;
        const int begins_word = length;
        for (; length < max_n && cursor <= end; length++) {
            hash = hash_step(hash, cursor == end ? '>' : *cursor);
            for (cursor++; cursor < end && is_continuation(*cursor); cursor++)
                hash = hash_step(hash, *cursor);
            /* Computes hash % bucket_count by multiplication. */
            buckets[queued] = (uint32_t)((__uint128_t)(inverse * hash) * bucket_count >> 64);
            queued += length + 1 >= min_n;
        }
        if (!begins_word)
            for (start++; start < end && is_continuation(*start); start++)
                continue;
        if (start == end || queued + (size_t)max_n > QUEUE_ROWS) {
            rows += add_buckets(model, buckets, queued, sum);
            queued = 0;
        }
        if (start == end)
            return rows;
        hash = HASH_START;
        length = 0;
    }
}

/* Computes a word's contribution to an embedding: its dictionary row plus the rows of its character n-grams. Labels
 * contribute nothing. */
static void sum_word(const mr_fasttext *model, const uint8_t *word, size_t size, word_sum *out)
{
    out->hash = hash_of(word, size);
    out->rows = 0;
    memset(out->sum, 0, 4 * (size_t)model->dim);
    const int32_t entry = find_slot(model, word, size, out->hash)->entry - 1;
    out->is_label = entry >= 0 ? entry >= model->words : size >= 9 && !memcmp(word, "__label__", 9);
    if (out->is_label)
        return;
    if (entry >= 0) {
        const uint32_t row = (uint32_t)entry;
        add_rows(model, &row, 1, out->sum);
        out->rows = 1;
    }
    if (model->max_n > 0 && !is_end_word(word, size))
        out->rows += add_character_ngrams(model, word, size, out->sum);
}

/* Returns a word's contribution to an embedding, valid until the next call. Words of up to 32 bytes go through a
 * direct-mapped cache. */
static inline const word_sum *get_word_sum(const mr_fasttext *model, const uint8_t *word, size_t size)
{
    static const uint64_t masks[2 * KEY_WORDS] = {UINT64_MAX, UINT64_MAX, UINT64_MAX, UINT64_MAX};
    word_sum *cached = (word_sum *)model->uncached;
    if (model->cache_entries && size <= sizeof cached->key) {
        /* The cache key is the word, zero-padded to 32 bytes. */
        uint64_t key[KEY_WORDS], mask[KEY_WORDS];
        memcpy(key, word, sizeof key);
        memcpy(mask, (const uint8_t *)masks + sizeof key - size, sizeof mask);
        for (int i = 0; i < KEY_WORDS; i++)
            key[i] &= mask[i];
        const uint64_t hash =
            (key[0] + (key[2] >> 7)) * 0x9E3779B97F4A7C15u + (key[1] + (key[3] >> 7)) * 0xC2B2AE3D27D4EB4Fu;
        cached = (word_sum *)(model->cache + ((hash >> 32) * model->cache_entries >> 32) * model->entry_bytes);
        uint64_t difference = 0;
        for (int i = 0; i < KEY_WORDS; i++)
            difference |= key[i] ^ cached->key[i];
        if (!difference)
            return cached;
        memcpy(cached->key, key, sizeof key);
    }
    sum_word(model, word, size, cached);
    return cached;
}

static inline int is_blank(uint8_t byte)
{
    return byte == ' ' || (byte >= '\t' && byte <= '\r') || !byte;
}

/* Returns a pointer to the next whitespace or NUL byte, or `end`. Reads eight bytes at a time, possibly past `end`. */
static inline const uint8_t *end_of_word(const uint8_t *cursor, const uint8_t *end)
{
    while (cursor < end) {
        uint64_t bytes;
        memcpy(&bytes, cursor, 8);
        const uint64_t below_33 = (bytes - 0x2121212121212121u) & ~bytes & 0x8080808080808080u;
        if (!below_33) {
            cursor += 8;
            continue;
        }
        cursor += __builtin_ctzll(below_33) / 8;
        if (is_blank(*cursor))
            break;
        cursor++;
    }
    return cursor < end ? cursor : end;
}

/* Computes the embedding of a text, the mean of its word and n-gram rows, in model->text_sum. Returns 0 if the text has
 * no such rows. */
static int embed(mr_fasttext *model, const uint8_t *cursor, const uint8_t *end)
{
    /* fastText appends this token, and stops early if the text contains it. */
    static const uint8_t end_word[MR_FASTTEXT_SLACK] = "</s>";
    const int32_t dim = model->dim;
    uint64_t ngram_hashes[WORD_NGRAM_MAX]; /* ngram_hashes[n] covers the last n + 1 words */
    int32_t open_ngrams = 0;
    uint32_t buckets[QUEUE_ROWS];
    size_t queued = 0;
    uint64_t rows = 0;
    memset(model->text_sum, 0, 4 * (size_t)dim);
    memset(model->ngram_sum, 0, 4 * (size_t)dim);
    for (int is_last = 0; !is_last;) {
        while (cursor < end && is_blank(*cursor))
            cursor++;
        const uint8_t *word = cursor < end ? cursor : end_word;
        cursor = end_of_word(cursor, end);
        const size_t size = word == end_word ? 4 : (size_t)(cursor - word);
        is_last = is_end_word(word, size);
        const word_sum *entry = get_word_sum(model, word, size);
        if (entry->is_label)
            continue;
        add_floats(model->text_sum, (const uint8_t *)entry->sum, dim);
        rows += entry->rows;
        if (model->word_ngrams < 2)
            continue;
        /* Extend each word n-gram by this word, and queue its bucket. */
        const uint64_t hash = (uint64_t)(int64_t)(int32_t)entry->hash;
        for (int32_t n = open_ngrams; n > 0; n--) {
            ngram_hashes[n] = ngram_hashes[n - 1] * 116049371 + hash;
            buckets[queued++] = (uint32_t)(ngram_hashes[n] % (uint32_t)model->buckets);
        }
        ngram_hashes[0] = hash;
        open_ngrams += open_ngrams < model->word_ngrams - 1;
        if (queued >= QUEUE_ROWS / 4) {
            rows += add_buckets(model, buckets, queued, model->ngram_sum);
            queued = 0;
        }
    }
    rows += add_buckets(model, buckets, queued, model->ngram_sum);
    for (int32_t column = 0; rows && column < dim; column++)
        model->text_sum[column] = (model->text_sum[column] + model->ngram_sum[column]) * (float)(1.0 / (double)rows);
    return rows > 0;
}

/* ---- labels */

/* Returns e^x to about ten digits. The C library's exp() is avoided because its last bit differs between machines. */
static double exponential(double x)
{
    if (!(x > -700))
        return 0;
    x = x < 700 ? x : 700;
    /* Split x into power * ln(2) + rest, and use a Taylor series for e^rest. */
    const int64_t power = (int64_t)(x * 1.4426950408889634 + (x < 0 ? -0.5 : 0.5));
    const double rest = x - (double)power * 0.6931471805599453;
    double series = 1;
    for (int term = 9; term > 0; term--)
        series = 1 + series * rest * (1.0 / term);
    const uint64_t bits = (uint64_t)(power + 1023) << 52;
    double scale;
    memcpy(&scale, &bits, 8);
    return series * scale;
}

static float sigmoid(float x)
{
    return (float)(1 / (1 + exponential(-x)));
}

/* Returns the sigmoid as fastText's lookup table does: x is rounded down to a multiple of 1/32 within [-8, 8]. */
static float stepped_sigmoid(float x)
{
    if (!(x >= -8))
        return 0;
    return x > 8 ? 1 : sigmoid((float)(int)((x + 8) * 32) / 32 - 8);
}

/* Returns the dot product of a row of the output matrix with the current text's embedding. */
static float output_score(const mr_fasttext *model, int32_t row)
{
    const uint8_t *weights = model->output.values + 4 * (size_t)row * (size_t)model->dim;
    float4 sums = {0};
    int32_t column = 0;
    for (; column + 4 <= model->dim; column += 4)
        sums += *(const float4 *)(weights + 4 * column) * *(const float4 *)(model->text_sum + column);
    float sum = (sums[0] + sums[1]) + (sums[2] + sums[3]);
    for (; column < model->dim; column++)
        sum += float_at(weights, (size_t)column) * model->text_sum[column];
    return sum;
}

/* Returns a label's hierarchical softmax probability: the product of the branch probabilities between its leaf and the
 * root. */
static float probability_in_tree(const mr_fasttext *model, int32_t label)
{
    float probability = 1;
    for (int32_t node = label; node != 2 * model->labels - 2; node = model->parents[node]) {
        const int32_t inner = model->parents[node] - model->labels;
        const float right = sigmoid(output_score(model, inner));
        probability *= (model->children[2 * inner + 1] == node ? right : 1 - right) + SMOOTHING;
    }
    return probability;
}

/* Returns the most probable label of a hierarchical softmax, and sets *best to its probability. Searches depth first,
 * and prunes subtrees that cannot beat the best label so far. */
static int32_t best_label_in_tree(mr_fasttext *model, float *best)
{
    int32_t label = 0;
    size_t depth = 1;
    model->stack_nodes[0] = 2 * model->labels - 2;
    model->scores[0] = 1;
    *best = 0;
    while (depth--) {
        const int32_t node = model->stack_nodes[depth];
        const float probability = model->scores[depth];
        if (probability <= *best)
            continue;
        if (node < model->labels) {
            label = node;
            *best = probability;
            continue;
        }
        const int32_t inner = node - model->labels;
        const float right = sigmoid(output_score(model, inner));
        /* Push the more probable child last, so that it is visited first. */
        for (int last = 0; last < 2; last++) {
            const int side = last == (right >= 0.5f);
            model->stack_nodes[depth] = model->children[2 * inner + side];
            model->scores[depth++] = probability * ((side ? right : 1 - right) + SMOOTHING);
        }
    }
    return label;
}

int32_t mr_fasttext_predict(mr_fasttext *model, const uint8_t *text, size_t size, int32_t wanted, float *probability)
{
    *probability = 0;
    if (!embed(model, text, text + size))
        return -1;
    if (model->loss == LOSS_HIERARCHICAL && wanted < 0)
        return best_label_in_tree(model, probability);
    if (model->loss == LOSS_HIERARCHICAL) {
        *probability = probability_in_tree(model, wanted);
        return wanted;
    }
    float *scores = model->scores;
    int32_t best = 0;
    for (int32_t label = 0; label < model->labels; label++) {
        const float output = output_score(model, label);
        scores[label] = model->loss == LOSS_SOFTMAX ? output : stepped_sigmoid(output);
        best = scores[label] >= scores[best] ? label : best;
    }
    const int32_t label = wanted < 0 ? best : wanted;
    *probability = scores[label];
    if (model->loss == LOSS_SOFTMAX) {
        double total = 0;
        for (int32_t other = 0; other < model->labels; other++)
            total += exponential(scores[other] - scores[best]);
        *probability = (float)(exponential(scores[label] - scores[best]) / total);
    }
    *probability += SMOOTHING;
    return label;
}
