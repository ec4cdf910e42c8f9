/* Parses a fastText model file, and builds the lookup tables that mr_fasttext.c uses. */
#include "corpus/mr_fasttext_words.h"

enum { MAGIC = 793712314, SUPERVISED = 3, CENTROIDS = 256 };
/* Limits above which a file is rejected. */
enum { DIM_MAX = 1 << 16, CHARACTER_NGRAM_MAX = 64, ENTRIES_MAX = 1 << 29 };
enum { ENTRY_TAIL = 10 }; /* bytes after the text of a dictionary entry: NUL, count and is_label */
#define WEIGHT_MAX 1e6f   /* larger weights are rejected, so that sums cannot overflow */

/* A file reader. Reading past the end yields zeros and sets `is_truncated`, so one check covers several reads. */
typedef struct {
    const uint8_t *at, *end;
    int is_truncated;
} cursor;

/* Consumes `size` bytes and returns their address. Sets in->is_truncated if fewer remain. */
static const uint8_t *read_bytes(cursor *in, uint64_t size)
{
    const uint8_t *start = in->at;
    if (size > (uint64_t)(in->end - in->at))
        in->is_truncated = 1;
    in->at = in->is_truncated ? in->end : in->at + size;
    return start;
}

/* Reads an integer of 1, 4 or 8 bytes. Returns 0 if the input is truncated. */
static int64_t read_int(cursor *in, size_t size)
{
    const uint8_t *bytes = read_bytes(in, size);
    if (in->is_truncated)
        return 0;
    if (size == 1)
        return bytes[0];
    if (size == 4)
        return int32_at(bytes);
    int64_t number;
    memcpy(&number, bytes, 8);
    return number;
}

/* Returns the outcome of a parsing step: MR_FASTTEXT_TRUNCATED if the input ran out, otherwise `error` if `is_valid` is
 * 0, and otherwise success. */
static mr_fasttext_fault parse_result(const cursor *in, int is_valid, mr_fasttext_fault error)
{
    if (in->is_truncated)
        return MR_FASTTEXT_TRUNCATED;
    return is_valid ? MR_FASTTEXT_SOUND : error;
}

/* Reads and validates the file header and the model's hyperparameters. */
static mr_fasttext_fault read_arguments(mr_fasttext *model, cursor *in)
{
    if (read_int(in, 4) != MAGIC)
        return MR_FASTTEXT_NO_MODEL;
    const int64_t version = read_int(in, 4);
    if (version != 11 && version != 12)
        return parse_result(in, 0, MR_FASTTEXT_VERSION);
    const uint8_t *arguments = read_bytes(in, 12 * 4 + 8);
    if (in->is_truncated || int32_at(arguments + 7 * 4) != SUPERVISED)
        return parse_result(in, 0, MR_FASTTEXT_UNSUPERVISED);
    model->dim = int32_at(arguments);
    model->word_ngrams = int32_at(arguments + 5 * 4);
    model->loss = int32_at(arguments + 6 * 4);
    model->buckets = int32_at(arguments + 8 * 4);
    model->min_n = int32_at(arguments + 9 * 4);
    model->max_n = version == 11 ? 0 : int32_at(arguments + 10 * 4); /* classifiers of version 11 ignored it */
    const int needs_buckets = model->max_n > 0 || model->word_ngrams > 1;
    const int is_valid = model->dim >= 1 && model->dim <= DIM_MAX && model->word_ngrams <= WORD_NGRAM_MAX &&
                         model->loss >= LOSS_HIERARCHICAL && model->loss <= LOSS_ONE_VS_ALL &&
                         model->buckets >= needs_buckets && model->max_n <= CHARACTER_NGRAM_MAX;
    return parse_result(in, is_valid, MR_FASTTEXT_ARGUMENTS);
}

/* Validates the dictionary (words, then labels) and the table of buckets that survived pruning, and records where each
 * starts. */
static mr_fasttext_fault read_dictionary(mr_fasttext *model, cursor *in)
{
    const int64_t entries = read_int(in, 4);
    model->words = (int32_t)read_int(in, 4);
    model->labels = (int32_t)read_int(in, 4);
    read_bytes(in, 8);
    model->pruned = read_int(in, 8);
    if (model->words < 0 || model->labels < 1 || entries != (int64_t)model->words + model->labels ||
        entries > ENTRIES_MAX || model->pruned < -1 || model->pruned > model->buckets)
        return parse_result(in, 0, MR_FASTTEXT_DICTIONARY);
    model->dictionary = in->at;
    for (int64_t entry = 0; entry < entries; entry++) {
        const uint8_t *nul = memchr(in->at, 0, (size_t)(in->end - in->at));
        if (!nul)
            return MR_FASTTEXT_TRUNCATED;
        read_bytes(in, (uint64_t)(nul - in->at) + ENTRY_TAIL - 1);
        if (read_int(in, 1) != (entry >= model->words) || in->at - model->dictionary > UINT32_MAX)
            return parse_result(in, 0, MR_FASTTEXT_DICTIONARY);
    }
    model->pruning = in->at;
    for (int64_t pair = 0; pair < model->pruned && !in->is_truncated; pair++) {
        const int64_t bucket = read_int(in, 4);
        const int64_t row = read_int(in, 4);
        if (bucket < 0 || bucket >= model->buckets || row < 0 || row >= model->pruned)
            return MR_FASTTEXT_DICTIONARY;
    }
    return parse_result(in, 1, MR_FASTTEXT_DICTIONARY);
}

/* Reads a product quantizer for vectors of `dim` floats. Returns its centroids, or NULL if its stored sizes are
 * inconsistent. */
static const uint8_t *read_quantizer(cursor *in, int64_t dim, int32_t *parts, int32_t *part_dim)
{
    const int64_t stored_dim = read_int(in, 4);
    *parts = (int32_t)read_int(in, 4);
    *part_dim = (int32_t)read_int(in, 4);
    const int64_t last_dim = read_int(in, 4);
    if (stored_dim != dim || *parts < 1 || *part_dim < 1 || last_dim < 1 || last_dim > *part_dim ||
        (*parts - 1) * (int64_t)*part_dim + last_dim != dim)
        return NULL;
    return read_bytes(in, (uint64_t)dim * CENTROIDS * 4);
}

/* Reads a dense or quantized matrix without copying it, and checks that its shape is `rows` by `dim`. */
static mr_fasttext_fault read_matrix(mr_fasttext_matrix *matrix, cursor *in, int is_quantized, int64_t rows,
                                     int64_t dim)
{
    const int has_norms = is_quantized && read_int(in, 1);
    matrix->rows = read_int(in, 8);
    if (read_int(in, 8) != dim || matrix->rows != rows)
        return parse_result(in, 0, MR_FASTTEXT_MATRIX);
    if (!is_quantized) {
        matrix->values = read_bytes(in, (uint64_t)(rows * dim) * 4);
        return parse_result(in, 1, MR_FASTTEXT_MATRIX);
    }
    const int64_t code_bytes = read_int(in, 4);
    if (code_bytes < 0)
        return MR_FASTTEXT_MATRIX;
    matrix->codes = read_bytes(in, (uint64_t)code_bytes);
    matrix->centroids = read_quantizer(in, dim, &matrix->parts, &matrix->part_dim);
    int is_valid = matrix->centroids && code_bytes == rows * matrix->parts;
    if (is_valid && has_norms) {
        int32_t parts, part_dim;
        matrix->norm_codes = read_bytes(in, (uint64_t)rows);
        matrix->norms = read_quantizer(in, 1, &parts, &part_dim);
        is_valid = matrix->norms != NULL;
    }
    return parse_result(in, is_valid, MR_FASTTEXT_MATRIX);
}

/* ---- the index */

/* Allocates `size` bytes, rounded up to a multiple of 64, at offset *used. If `memory` is NULL, only advances *used. */
static void *bump_allocate(uint8_t *memory, size_t *used, size_t size)
{
    void *start = memory ? memory + *used : NULL;
    *used += (size + 63) / 64 * 64;
    return start;
}

/* Points the model's tables into `memory`, and returns their total size. Pass NULL to get only the size. Sets *output
 * to the last part, which is for the dequantized output matrix. */
static size_t lay_out_index(mr_fasttext *model, uint8_t *memory, float **output)
{
    const size_t labels = (size_t)model->labels;
    const size_t entries = (size_t)model->words + labels;
    const size_t row_bytes = 4 * (size_t)model->dim;
    const size_t bit_words = model->pruned < 0 ? 0 : (size_t)model->buckets / 64 + 1;
    size_t used = 0;
    model->slot_mask = 1;
    while (model->slot_mask < entries + entries / 2)
        model->slot_mask = 2 * model->slot_mask + 1;
    model->entry_bytes = (sizeof(word_sum) + row_bytes + 15) / 16 * 16;
    model->slots = bump_allocate(memory, &used, (model->slot_mask + (size_t)1) * sizeof(mr_fasttext_slot));
    model->entry_offsets = bump_allocate(memory, &used, 4 * (entries + 1));
    model->kept_bits = bump_allocate(memory, &used, 8 * bit_words);
    model->kept_before = bump_allocate(memory, &used, 4 * bit_words);
    model->kept_rows = bump_allocate(memory, &used, model->pruned < 0 ? 0 : 4 * (size_t)model->pruned);
    model->children = bump_allocate(memory, &used, 8 * labels);
    model->parents = bump_allocate(memory, &used, 8 * labels);
    model->weights = bump_allocate(memory, &used, 16 * labels);
    model->stack_nodes = bump_allocate(memory, &used, 4 * labels);
    model->scores = bump_allocate(memory, &used, 4 * labels);
    model->text_sum = bump_allocate(memory, &used, row_bytes);
    model->ngram_sum = bump_allocate(memory, &used, row_bytes);
    model->uncached = bump_allocate(memory, &used, model->entry_bytes);
    *output = bump_allocate(memory, &used, model->output.values ? 0 : labels * row_bytes);
    return used;
}

mr_fasttext_fault mr_fasttext_open(mr_fasttext *model, const uint8_t *file, size_t size)
{
    cursor in = {file, file + size, 0};
    mr_fasttext_fault fault;
    memset(model, 0, sizeof *model);
    if ((fault = read_arguments(model, &in)) || (fault = read_dictionary(model, &in)))
        return fault;
    const int is_quantized = read_int(&in, 1) != 0;
    const int64_t rows = model->words + (model->pruned < 0 ? (int64_t)model->buckets : model->pruned);
    if ((fault = read_matrix(&model->input, &in, is_quantized, rows, model->dim)))
        return fault;
    const int is_output_quantized = read_int(&in, 1) && is_quantized;
    if ((fault = read_matrix(&model->output, &in, is_output_quantized, model->labels, model->dim)))
        return fault;
    float *output;
    model->index_bytes = lay_out_index(model, NULL, &output);
    model->decoded_bytes = is_quantized ? (size_t)rows * (size_t)model->dim * 4 : 0;
    return in.at == in.end ? MR_FASTTEXT_SOUND : MR_FASTTEXT_MATRIX;
}

/* Returns whether all floats are below WEIGHT_MAX in magnitude. NaN fails the test. */
static int weights_in_range(const uint8_t *values, size_t count)
{
    int all_in_range = 1;
    for (size_t i = 0; i < count; i++) {
        const float value = float_at(values, i);
        all_in_range &= (value > -WEIGHT_MAX) & (value < WEIGHT_MAX);
    }
    return all_in_range;
}

/* Returns whether all weights of a dense or quantized matrix are below WEIGHT_MAX in magnitude. */
static int matrix_in_range(const mr_fasttext_matrix *matrix, size_t dim)
{
    if (matrix->values)
        return weights_in_range(matrix->values, (size_t)matrix->rows * dim);
    if (matrix->norms && !weights_in_range(matrix->norms, CENTROIDS))
        return 0;
    return weights_in_range(matrix->centroids, CENTROIDS * dim);
}

mr_fasttext_fault mr_fasttext_check_weights(const mr_fasttext *model)
{
    const size_t dim = (size_t)model->dim;
    const int is_valid = matrix_in_range(&model->input, dim) && matrix_in_range(&model->output, dim);
    return is_valid ? MR_FASTTEXT_SOUND : MR_FASTTEXT_WEIGHT;
}

/* Builds the dictionary's hash table and entry offsets, and copies the label counts to model->weights. */
static void index_words(mr_fasttext *model)
{
    const int32_t entries = model->words + model->labels;
    for (int32_t entry = 0; entry < entries; entry++) {
        const uint8_t *text = model->dictionary + model->entry_offsets[entry];
        const size_t size = strlen((const char *)text);
        const uint32_t hash = hash_of(text, size);
        model->entry_offsets[entry + 1] = model->entry_offsets[entry] + (uint32_t)size + ENTRY_TAIL;
        *find_slot(model, text, size, hash) = (mr_fasttext_slot){hash, entry + 1};
        if (entry >= model->words)
            memcpy(&model->weights[entry - model->words], text + size + 1, 8);
    }
}

/* Builds the map from buckets to rows of a pruned model: a bitmap of the kept buckets, prefix counts for rank queries,
 * and the rows in rank order. */
static void index_pruning(mr_fasttext *model)
{
    for (int64_t pair = 0; pair < model->pruned; pair++) {
        const int32_t bucket = int32_at(model->pruning + 8 * pair);
        model->kept_bits[bucket / 64] |= (uint64_t)1 << bucket % 64;
    }
    for (int32_t word = 0; word < model->buckets / 64; word++) {
        const uint32_t bit_count = (uint32_t)__builtin_popcountll(model->kept_bits[word]);
        model->kept_before[word + 1] = model->kept_before[word] + bit_count;
    }
    for (int64_t pair = 0; pair < model->pruned; pair++) {
        const uint32_t bucket = (uint32_t)int32_at(model->pruning + 8 * pair);
        model->kept_rows[rank_of(model, bucket)] = int32_at(model->pruning + 8 * pair + 4);
    }
}

/* Builds the Huffman tree of the hierarchical softmax with the two-queue method. The labels are stored by descending
 * count. On a tie, the inner node is taken before the leaf. */
static void build_tree(mr_fasttext *model)
{
    const int32_t labels = model->labels;
    int32_t leaf = labels - 1;
    int32_t inner = labels;
    for (int32_t node = labels; node < 2 * labels - 1; node++) {
        for (int side = 0; side < 2; side++) {
            const int takes_leaf = leaf >= 0 && (inner == node || model->weights[leaf] < model->weights[inner]);
            const int32_t child = takes_leaf ? leaf-- : inner++;
            model->children[2 * (node - labels) + side] = child;
            model->parents[child] = node;
            model->weights[node] += model->weights[child];
        }
    }
}

/* Expands a quantized matrix into the zeroed array `values`, and switches the matrix to this dense form. */
static void dequantize(mr_fasttext_matrix *matrix, int32_t dim, float *values)
{
    for (int64_t row = 0; row < matrix->rows; row++)
        add_quantized_row(matrix, dim, row, values + row * dim);
    matrix->values = (const uint8_t *)values;
}

void mr_fasttext_index(mr_fasttext *model, void *index, float *decoded, void *cache, size_t cache_bytes)
{
    float *output;
    lay_out_index(model, index, &output);
    model->bucket_inverse = model->buckets ? UINT64_MAX / (uint32_t)model->buckets + 1 : 0;
    model->cache = cache;
    /* Without character n-grams, a word is a single row, so a cache would not help. */
    model->cache_entries = cache && model->max_n > 0 ? cache_bytes / model->entry_bytes : 0;
    index_words(model);
    if (model->pruned >= 0)
        index_pruning(model);
    if (model->loss == LOSS_HIERARCHICAL)
        build_tree(model);
    if (!model->output.values)
        dequantize(&model->output, model->dim, output);
    if (!model->input.values && decoded)
        dequantize(&model->input, model->dim, decoded);
}

const char *mr_fasttext_label(const mr_fasttext *model, int32_t label)
{
    return (const char *)model->dictionary + model->entry_offsets[model->words + label];
}
