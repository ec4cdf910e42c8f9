/* Reads the file of a fastText model, and builds the tables with which mr_fasttext.c looks into it. */
#include "corpus/mr_fasttext_words.h"

enum { MAGIC = 793712314, SUPERVISED = 3, CENTROIDS = 256 };
enum { DIM_MAX = 1 << 16, CHARACTER_NGRAM_MAX = 64, ENTRIES_MAX = 1 << 29 };
enum { ENTRY_TAIL = 10 }; /* bytes behind the text of an entry: NUL, count and kind */
#define WEIGHT_MAX 1e6f

/* A read beyond the end yields zeros and marks the cursor, so that a caller can check once for several reads. */
typedef struct {
    const uint8_t *at, *end;
    int is_truncated;
} cursor;

static const uint8_t *take(cursor *in, uint64_t size)
{
    const uint8_t *start = in->at;
    if (size > (uint64_t)(in->end - in->at))
        in->is_truncated = 1;
    in->at = in->is_truncated ? in->end : in->at + size;
    return start;
}

static int64_t take_number(cursor *in, size_t size)
{
    const uint8_t *at = take(in, size);
    if (in->is_truncated)
        return 0;
    if (size == 1)
        return at[0];
    if (size == 4)
        return int32_at(at);
    int64_t number;
    memcpy(&number, at, 8);
    return number;
}

static mr_fasttext_fault fault_of(const cursor *in, int is_sound, mr_fasttext_fault otherwise)
{
    return in->is_truncated ? MR_FASTTEXT_TRUNCATED : is_sound ? MR_FASTTEXT_SOUND : otherwise;
}

static mr_fasttext_fault read_arguments(mr_fasttext *model, cursor *in)
{
    if (take_number(in, 4) != MAGIC)
        return MR_FASTTEXT_NO_MODEL;
    const int64_t version = take_number(in, 4);
    if (version != 11 && version != 12)
        return fault_of(in, 0, MR_FASTTEXT_VERSION);
    const uint8_t *arguments = take(in, 12 * 4 + 8);
    if (in->is_truncated || int32_at(arguments + 7 * 4) != SUPERVISED)
        return fault_of(in, 0, MR_FASTTEXT_UNSUPERVISED);
    model->dim = int32_at(arguments);
    model->word_ngrams = int32_at(arguments + 5 * 4);
    model->loss = int32_at(arguments + 6 * 4);
    model->buckets = int32_at(arguments + 8 * 4);
    model->min_n = int32_at(arguments + 9 * 4);
    model->max_n = version == 11 ? 0 : int32_at(arguments + 10 * 4); /* classifiers of version 11 ignored it */
    const int hashes = model->max_n > 0 || model->word_ngrams > 1;
    const int is_sound = model->dim >= 1 && model->dim <= DIM_MAX && model->word_ngrams <= WORD_NGRAM_MAX &&
                         model->loss >= LOSS_HIERARCHICAL && model->loss <= LOSS_ONE_VS_ALL &&
                         model->buckets >= hashes && model->max_n <= CHARACTER_NGRAM_MAX;
    return fault_of(in, is_sound, MR_FASTTEXT_ARGUMENTS);
}

static mr_fasttext_fault read_dictionary(mr_fasttext *model, cursor *in)
{
    const int64_t entries = take_number(in, 4);
    model->words = (int32_t)take_number(in, 4);
    model->labels = (int32_t)take_number(in, 4);
    take(in, 8);
    model->pruned = take_number(in, 8);
    if (model->words < 0 || model->labels < 1 || entries != (int64_t)model->words + model->labels ||
        entries > ENTRIES_MAX || model->pruned < -1 || model->pruned > model->buckets)
        return fault_of(in, 0, MR_FASTTEXT_DICTIONARY);
    model->dictionary = in->at;
    for (int64_t entry = 0; entry < entries; entry++) {
        const uint8_t *nul = memchr(in->at, 0, (size_t)(in->end - in->at));
        if (!nul)
            return MR_FASTTEXT_TRUNCATED;
        take(in, (uint64_t)(nul - in->at) + ENTRY_TAIL - 1);
        if (take_number(in, 1) != (entry >= model->words) || in->at - model->dictionary > UINT32_MAX)
            return fault_of(in, 0, MR_FASTTEXT_DICTIONARY);
    }
    model->pruning = in->at;
    for (int64_t pair = 0; pair < model->pruned && !in->is_truncated; pair++) {
        const int64_t bucket = take_number(in, 4);
        const int64_t row = take_number(in, 4);
        if (bucket < 0 || bucket >= model->buckets || row < 0 || row >= model->pruned)
            return MR_FASTTEXT_DICTIONARY;
    }
    return fault_of(in, 1, MR_FASTTEXT_DICTIONARY);
}

/* Returns the centroids; NULL if the sizes contradict each other. */
static const uint8_t *read_quantizer(cursor *in, int64_t dim, int32_t *parts, int32_t *part_dim)
{
    const int64_t own_dim = take_number(in, 4);
    *parts = (int32_t)take_number(in, 4);
    *part_dim = (int32_t)take_number(in, 4);
    const int64_t last_dim = take_number(in, 4);
    if (own_dim != dim || *parts < 1 || *part_dim < 1 || last_dim < 1 || last_dim > *part_dim ||
        (*parts - 1) * (int64_t)*part_dim + last_dim != dim)
        return NULL;
    return take(in, (uint64_t)dim * CENTROIDS * 4);
}

static mr_fasttext_fault read_matrix(mr_fasttext_matrix *matrix, cursor *in, int is_quantized, int64_t rows,
                                     int64_t dim)
{
    const int has_norms = is_quantized && take_number(in, 1);
    matrix->rows = take_number(in, 8);
    if (take_number(in, 8) != dim || matrix->rows != rows)
        return fault_of(in, 0, MR_FASTTEXT_MATRIX);
    if (!is_quantized) {
        matrix->values = take(in, (uint64_t)(rows * dim) * 4);
        return fault_of(in, 1, MR_FASTTEXT_MATRIX);
    }
    const int64_t code_bytes = take_number(in, 4);
    if (code_bytes < 0)
        return MR_FASTTEXT_MATRIX;
    matrix->codes = take(in, (uint64_t)code_bytes);
    matrix->centroids = read_quantizer(in, dim, &matrix->parts, &matrix->part_dim);
    int is_sound = matrix->centroids && code_bytes == rows * matrix->parts;
    if (is_sound && has_norms) {
        int32_t parts, part_dim;
        matrix->norm_codes = take(in, (uint64_t)rows);
        matrix->norms = read_quantizer(in, 1, &parts, &part_dim);
        is_sound = matrix->norms != NULL;
    }
    return fault_of(in, is_sound, MR_FASTTEXT_MATRIX);
}

/* ---- the index */

/* Gives out the next bytes of the index. Without memory, it only counts them. */
static void *place(uint8_t *memory, size_t *used, size_t size)
{
    void *start = memory ? memory + *used : NULL;
    *used += (size + 63) / 64 * 64;
    return start;
}

/* Returns the size of the index. The decoded output matrix is its last part. */
static size_t lay_out(mr_fasttext *model, uint8_t *memory, float **output)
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
    model->slots = place(memory, &used, (model->slot_mask + (size_t)1) * sizeof(mr_fasttext_slot));
    model->entry_offsets = place(memory, &used, 4 * (entries + 1));
    model->kept_bits = place(memory, &used, 8 * bit_words);
    model->kept_before = place(memory, &used, 4 * bit_words);
    model->kept_rows = place(memory, &used, model->pruned < 0 ? 0 : 4 * (size_t)model->pruned);
    model->children = place(memory, &used, 8 * labels);
    model->parents = place(memory, &used, 8 * labels);
    model->weights = place(memory, &used, 16 * labels);
    model->stack_nodes = place(memory, &used, 4 * labels);
    model->scores = place(memory, &used, 4 * labels);
    model->text_sum = place(memory, &used, row_bytes);
    model->ngram_sum = place(memory, &used, row_bytes);
    model->uncached = place(memory, &used, model->entry_bytes);
    *output = place(memory, &used, model->output.values ? 0 : labels * row_bytes);
    return used;
}

mr_fasttext_fault mr_fasttext_open(mr_fasttext *model, const uint8_t *file, size_t size)
{
    cursor in = {file, file + size, 0};
    mr_fasttext_fault fault;
    memset(model, 0, sizeof *model);
    if ((fault = read_arguments(model, &in)) || (fault = read_dictionary(model, &in)))
        return fault;
    const int is_quantized = take_number(&in, 1) != 0;
    const int64_t rows = model->words + (model->pruned < 0 ? (int64_t)model->buckets : model->pruned);
    if ((fault = read_matrix(&model->input, &in, is_quantized, rows, model->dim)))
        return fault;
    const int is_output_quantized = take_number(&in, 1) && is_quantized;
    if ((fault = read_matrix(&model->output, &in, is_output_quantized, model->labels, model->dim)))
        return fault;
    float *output;
    model->index_bytes = lay_out(model, NULL, &output);
    model->decoded_bytes = is_quantized ? (size_t)rows * (size_t)model->dim * 4 : 0;
    return in.at == in.end ? MR_FASTTEXT_SOUND : MR_FASTTEXT_MATRIX;
}

static int are_moderate(const uint8_t *values, size_t count)
{
    int all_moderate = 1;
    for (size_t i = 0; i < count; i++) {
        const float value = float_at(values, i);
        all_moderate &= (value > -WEIGHT_MAX) & (value < WEIGHT_MAX);
    }
    return all_moderate;
}

static int has_moderate_weights(const mr_fasttext_matrix *matrix, size_t dim)
{
    if (matrix->values)
        return are_moderate(matrix->values, (size_t)matrix->rows * dim);
    if (matrix->norms && !are_moderate(matrix->norms, CENTROIDS))
        return 0;
    return are_moderate(matrix->centroids, CENTROIDS * dim);
}

mr_fasttext_fault mr_fasttext_check_weights(const mr_fasttext *model)
{
    const size_t dim = (size_t)model->dim;
    const int is_sound = has_moderate_weights(&model->input, dim) && has_moderate_weights(&model->output, dim);
    return is_sound ? MR_FASTTEXT_SOUND : MR_FASTTEXT_WEIGHT;
}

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

static void index_pruning(mr_fasttext *model)
{
    for (int64_t pair = 0; pair < model->pruned; pair++) {
        const int32_t bucket = int32_at(model->pruning + 8 * pair);
        model->kept_bits[bucket / 64] |= (uint64_t)1 << bucket % 64;
    }
    for (int32_t word = 0; word < model->buckets / 64; word++) {
        const uint32_t kept = (uint32_t)__builtin_popcountll(model->kept_bits[word]);
        model->kept_before[word + 1] = model->kept_before[word] + kept;
    }
    for (int64_t pair = 0; pair < model->pruned; pair++) {
        const uint32_t bucket = (uint32_t)int32_at(model->pruning + 8 * pair);
        model->kept_rows[rank_of(model, bucket)] = int32_at(model->pruning + 8 * pair + 4);
    }
}

/* Builds Huffman's tree with two queues. The labels are stored by falling count, and a tie takes the inner node. */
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

static void decode(mr_fasttext_matrix *matrix, int32_t dim, float *values)
{
    for (int64_t row = 0; row < matrix->rows; row++)
        add_quantized_row(matrix, dim, row, values + row * dim);
    matrix->values = (const uint8_t *)values;
}

void mr_fasttext_index(mr_fasttext *model, void *index, float *decoded, void *cache, size_t cache_bytes)
{
    float *output;
    lay_out(model, index, &output);
    model->bucket_inverse = model->buckets ? UINT64_MAX / (uint32_t)model->buckets + 1 : 0;
    model->cache = cache;
    /* Without n-grams of characters, a word is a single row, and a cache gains nothing. */
    model->cache_entries = cache && model->max_n > 0 ? cache_bytes / model->entry_bytes : 0;
    index_words(model);
    if (model->pruned >= 0)
        index_pruning(model);
    if (model->loss == LOSS_HIERARCHICAL)
        build_tree(model);
    if (!model->output.values)
        decode(&model->output, model->dim, output);
    if (!model->input.values && decoded)
        decode(&model->input, model->dim, decoded);
}

const char *mr_fasttext_label(const mr_fasttext *model, int32_t label)
{
    return (const char *)model->dictionary + model->entry_offsets[model->words + label];
}
