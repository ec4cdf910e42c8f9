/* fastText models of all kinds, sound and damaged: whatever opens also predicts, in exactly the memory that it
 * requests, and with the same bits however it is prepared. */
#define _POSIX_C_SOURCE 200112L

#include "driver.h"
#include "corpus/mr_fasttext.h"

enum { MODELS = 500, MUTATIONS = 40, TEXTS = 3, FILE_ROOM = 1 << 19, FIELDS_MAX = 512, CENTROIDS = 256 };
enum { MEMORY_MAX = 1 << 20 }; /* a damaged size may request more, which the budget of a job would refuse */

/* A file that is being written, and where its integers are: damage to them is what the loader has to withstand. */
typedef struct {
    uint8_t bytes[FILE_ROOM];
    size_t size;
    size_t field_offsets[FIELDS_MAX];
    size_t field_sizes[FIELDS_MAX];
    size_t fields;
    int is_miscounted; /* a matrix has too few codes, which no damage to a single field brings about */
} model_file;

static void put_bytes(model_file *file, const void *bytes, size_t size)
{
    CHECK(file->size + size <= FILE_ROOM);
    memcpy(file->bytes + file->size, bytes, size);
    file->size += size;
}

static void put_field(model_file *file, int64_t number, size_t size)
{
    CHECK(file->fields < FIELDS_MAX);
    file->field_offsets[file->fields] = file->size;
    file->field_sizes[file->fields++] = size;
    put_bytes(file, &number, size);
}

static void put_weights(model_file *file, dice *dice, int64_t count)
{
    for (int64_t i = 0; i < count; i++)
        put_bytes(file, &(float){(float)roll(dice, 6001) / 1000 - 3}, 4);
}

static void put_quantized(model_file *file, dice *dice, int64_t codes, int64_t dim, int64_t part_dim)
{
    const int64_t parts = (dim + part_dim - 1) / part_dim;
    for (int64_t i = 0; i < codes; i++)
        put_bytes(file, &(uint8_t){(uint8_t)(roll(dice, 4) ? roll(dice, CENTROIDS) : CENTROIDS - 1)}, 1);
    put_field(file, dim, 4);
    put_field(file, parts, 4);
    put_field(file, part_dim, 4);
    put_field(file, dim - (parts - 1) * part_dim, 4);
    put_weights(file, dice, CENTROIDS * dim);
}

static void put_matrix(model_file *file, dice *dice, int is_quantized, int64_t rows, int64_t dim)
{
    const int has_norms = (int)roll(dice, 2);
    const int64_t part_dim = 1 + (int64_t)roll(dice, 5);
    put_field(file, is_quantized, 1);
    if (is_quantized)
        put_field(file, has_norms, 1);
    put_field(file, rows, 8);
    put_field(file, dim, 8);
    if (!is_quantized) {
        put_weights(file, dice, rows * dim);
        return;
    }
    int64_t codes = rows * ((dim + part_dim - 1) / part_dim);
    if (codes && !roll(dice, 20)) {
        codes = (int64_t)roll(dice, (uint64_t)codes);
        file->is_miscounted = 1;
    }
    put_field(file, codes, 4);
    put_quantized(file, dice, codes, dim, part_dim);
    if (has_norms)
        put_quantized(file, dice, rows, 1, 1);
}

static void put_dictionary(model_file *file, dice *dice, int64_t words, int64_t labels, int64_t pruned, int64_t buckets)
{
    static const char *const texts[] = {"a", "</s>", "b", "ab", "\u044F", "", "a"};
    put_field(file, words + labels, 4);
    put_field(file, words, 4);
    put_field(file, labels, 4);
    put_field(file, 1000, 8);
    put_field(file, pruned, 8);
    for (int64_t entry = 0; entry < words + labels; entry++) {
        char label[32];
        sprintf(label, "__label__%d", (int)(entry - words));
        const char *text = entry < words ? texts[entry] : label;
        put_bytes(file, text, strlen(text));
        put_field(file, 0, 1);
        put_field(file, (int64_t)1 << (roll(dice, 4) ? words + labels - entry : 0), 8); /* these make a deep tree */
        put_field(file, entry >= words, 1);
    }
    for (int64_t row = 0; row < pruned; row++) {
        put_field(file, (int64_t)roll(dice, (uint64_t)buckets), 4);
        put_field(file, row, 4);
    }
}

static void make_model(model_file *file, dice *dice)
{
    const int64_t dim = 1 + (int64_t)roll(dice, roll(dice, 8) ? 20 : 100);
    const int64_t word_ngrams = 1 + (int64_t)roll(dice, roll(dice, 4) ? 2 : 16);
    const int64_t loss = 1 + (int64_t)roll(dice, 4);
    const int64_t min_n = (int64_t)roll(dice, 4);
    const int64_t max_n = (int64_t)roll(dice, roll(dice, 4) ? 6 : 65);
    const int64_t buckets = (max_n || word_ngrams > 1) + (int64_t)roll(dice, roll(dice, 4) ? 200 : 2);
    const int64_t words = (int64_t)roll(dice, 8);
    const int64_t labels = 1 + (int64_t)roll(dice, roll(dice, 4) ? 4 : 34);
    const int is_quantized = (int)roll(dice, 2);
    const int64_t pruned = is_quantized && roll(dice, 3) ? (int64_t)roll(dice, (uint64_t)buckets / 4 + 1) : -1;
    const int64_t head[] = {793712314, 12, dim, 5, 5, 1, 5, word_ngrams, loss, 3, buckets, min_n, max_n, 100};
    file->size = 0;
    file->fields = 0;
    file->is_miscounted = 0;
    for (size_t i = 0; i < sizeof head / sizeof *head; i++)
        put_field(file, head[i], 4);
    put_field(file, 0, 8);
    put_dictionary(file, dice, words, labels, pruned, buckets);
    put_matrix(file, dice, is_quantized, words + (pruned < 0 ? buckets : pruned), dim);
    put_matrix(file, dice, is_quantized && roll(dice, 2), labels, dim);
}

static void damage(const model_file *file, dice *dice, uint8_t *bytes, size_t size)
{
    static const int64_t borders[] = {0,
                                      1,
                                      2,
                                      -1,
                                      -2,
                                      16,
                                      17,
                                      64,
                                      65,
                                      1 << 16,
                                      INT32_MAX,
                                      INT32_MIN,
                                      INT64_MAX,
                                      INT64_MIN,
                                      (int64_t)1 << 32,
                                      (int64_t)1 << 62};
    static const uint32_t floats[] = {0x7FC00000, 0x7F800000, 0xFF800000, 0x7F7FFFFF, 0x49742000};
    const size_t field = roll(dice, file->fields);
    const size_t offset = file->field_offsets[field];
    const size_t field_size = file->field_sizes[field];
    const uint64_t kind = roll(dice, 8);
    if (kind == 0 && size) {
        const size_t at = roll(dice, size);
        bytes[at] = (uint8_t)roll(dice, 256);
    } else if (kind == 1 && size >= 4) {
        const size_t at = roll(dice, size - 3);
        memcpy(bytes + at, &floats[roll(dice, sizeof floats / sizeof *floats)], 4);
    } else if (offset + field_size <= size) {
        uint64_t number = 0;
        memcpy(&number, bytes + offset, field_size);
        number = kind < 5 ? number + roll(dice, 5) - 2 : (uint64_t)borders[roll(dice, sizeof borders / 8)];
        memcpy(bytes + offset, &number, field_size);
    }
}

static uint8_t *make_pieces(dice *dice, size_t size)
{
    static const char *const pieces[] = {"a",  "b", "\u044F", "\U0001F600", "\x80",        "\xFF",
                                         "\1", " ", "\n",     " a ",        " __label__0", "</s>"};
    const uint64_t kinds = 1 + roll(dice, sizeof pieces / sizeof *pieces); /* the first ones make long words */
    uint8_t *text = fresh(size + MR_FASTTEXT_SLACK);
    for (size_t at = 0; at < size + MR_FASTTEXT_SLACK;)
        for (const char *piece = pieces[roll(dice, kinds)]; *piece && at < size + MR_FASTTEXT_SLACK;)
            text[at++] = (uint8_t)*piece++;
    return text;
}

/* Unlike fresh_slots, it does not round the size up. */
static void *zeroed(size_t size)
{
    void *memory;
    CHECK(!posix_memalign(&memory, 64, size));
    return memset(memory, 0, size);
}

static void compare_predictions(mr_fasttext *plain, mr_fasttext *fast, dice *dice, int has_sound_weights)
{
    for (int round = 0; round < TEXTS; round++) {
        const size_t size = roll(dice, roll(dice, 8) ? 50 : 300);
        const int32_t wanted = roll(dice, 2) ? -1 : (int32_t)roll(dice, (uint64_t)plain->labels);
        uint8_t *text = make_pieces(dice, size);
        float probability;
        float fast_probability;
        const int32_t label = mr_fasttext_predict(plain, text, size, wanted, &probability);
        memset(text + size, (int)roll(dice, 256), MR_FASTTEXT_SLACK);
        const int32_t fast_label = mr_fasttext_predict(fast, text, size, wanted, &fast_probability);
        CHECK(label >= -1 && label < plain->labels && (label < 0 || wanted < 0 || label == wanted));
        CHECK(label < 0 || strlen(mr_fasttext_label(plain, label)) < FILE_ROOM);
        if (has_sound_weights) {
            CHECK(label == fast_label && !memcmp(&probability, &fast_probability, sizeof probability));
            CHECK(probability >= 0 && probability < 1.001f);
        }
        free(text);
    }
}

static mr_fasttext_fault try_model(const uint8_t *bytes, size_t size, dice *dice)
{
    mr_fasttext plain;
    mr_fasttext_fault fault = mr_fasttext_open(&plain, bytes, size);
    if (fault || plain.index_bytes > MEMORY_MAX || plain.decoded_bytes > MEMORY_MAX)
        return fault;
    fault = mr_fasttext_check_weights(&plain); /* workers do not repeat it, so bad weights must be safe too */
    mr_fasttext fast = plain;
    const size_t cache_bytes = roll(dice, 2) ? plain.entry_bytes * (1 + roll(dice, 8)) : roll(dice, 2000);
    void *plain_index = zeroed(plain.index_bytes);
    void *fast_index = zeroed(plain.index_bytes);
    void *decoded = plain.decoded_bytes ? zeroed(plain.decoded_bytes) : NULL;
    void *cache = zeroed(cache_bytes);
    mr_fasttext_index(&plain, plain_index, NULL, NULL, 0);
    mr_fasttext_index(&fast, fast_index, decoded, cache, cache_bytes);
    compare_predictions(&plain, &fast, dice, !fault);
    free(plain_index);
    free(fast_index);
    free(decoded);
    free(cache);
    return fault;
}

void check_fasttext(void)
{
    dice dice = {2016};
    model_file *file = fresh(sizeof *file);
    unsigned faults = 0;
    for (unsigned round = 0; round < MODELS; round++) {
        make_model(file, &dice);
        for (unsigned mutation = 0; mutation < MUTATIONS; mutation++) {
            const int is_truncated = mutation % 8 == 7;
            const size_t near_field = file->field_offsets[roll(&dice, file->fields)] + roll(&dice, 4);
            const size_t size = !is_truncated ? file->size : roll(&dice, 2) ? near_field : roll(&dice, file->size);
            uint8_t *bytes = exact(file->bytes, size);
            for (unsigned count = 0; count < mutation % 3; count++)
                damage(file, &dice, bytes, size);
            const mr_fasttext_fault fault = try_model(bytes, size, &dice);
            CHECK(mutation % 3 || (fault != MR_FASTTEXT_SOUND) == (is_truncated || file->is_miscounted));
            faults |= 1u << fault;
            free(bytes);
        }
    }
    CHECK(faults == (2u << MR_FASTTEXT_WEIGHT) - 1);
    free(file);
}
