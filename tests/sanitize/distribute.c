/* The distribution shuffle: text into buckets, buckets into blocks, and blocks through the bucket sort. */
#define _POSIX_C_SOURCE 200809L /* for open_memstream */
#include "driver.h"
#include "shuffle/mr_bucket_sort.h"
#include "shuffle/mr_word_code.h"

/* Sets up buckets whose splitters are some of the words, each in a malloc block of its own. */
static void start(mr_distributor *to, dice *dice, const words *all)
{
    uint32_t count = all->n ? (uint32_t)roll(dice, 70) : 0;
    mr_splitter *keys = fresh(count * sizeof *keys);
    for (uint32_t i = 0; i < count; i++) {
        const word *key = &all->words[all->n * i / count];
        keys[i] = (mr_splitter){exact(key->text, key->len), key->len, 0, 0};
    }
    *to = (mr_distributor){.room = 16384 + roll(dice, 30000), .chunk_bytes = 64u << roll(dice, 7), .hashed = 1};
    to->splitters = (mr_splitters){keys,
                                   count,
                                   fresh(MR_SPLITTER_LEVELS * count * sizeof(mr_splitter_word)),
                                   fresh((count + MR_SPLITTER_PAD) * sizeof(uint64_t)),
                                   fresh(MR_SPLITTER_TABLE * sizeof(uint16_t)),
                                   0};
    to->pool = fresh(to->room + MR_DISTRIBUTE_SLACK);
    to->chains = fresh((count + 1) * sizeof *to->chains);
    to->tails = fresh((count + 1) * sizeof *to->tails);
    mr_splitters_index(&to->splitters);
    mr_distribute_clear(to);
}

static void end(mr_distributor *to)
{
    for (uint32_t i = 0; i < to->splitters.count; i++)
        free((void *)to->splitters.keys[i].key);
    void *blocks[] = {(void *)to->splitters.keys,
                      to->splitters.words,
                      to->splitters.top,
                      to->splitters.below,
                      to->pool,
                      to->chains,
                      to->tails};
    for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
        free(blocks[i]);
}

/* Appends the chunks of each bucket to the run with its number, and empties the buckets. */
static void spill(mr_distributor *to, dice *dice, run *runs)
{
    for (uint32_t range = 0, bucket = 0; range <= to->splitters.count; range++) {
        for (size_t room = 100 + roll(dice, 5000), want = 0; bucket == range;) {
            uint8_t *out = fresh(room);
            size_t size = mr_distribute_block(to, &bucket, range + 1, out, room, &want);
            if (size)
                run_add(&runs[range], out, size);
            else
                room = want;
            free(out);
        }
    }
    mr_distribute_clear(to);
}

/* Sorts a bucket, appends its output to `result`, and returns the number of records. If `is_damaged`, any status is
 * allowed, but no bad access. */
static uint64_t sort_bucket(const run *blocks, uint32_t range, const mr_line_format *format, int is_damaged,
                            run *result)
{
    mr_bucket_sorter sorter = {.format = format};
    for (size_t i = 0; i < blocks->n; i++)
        sorter.room += blocks->size[i];
    sorter.capacity = sorter.room / 2;
    sorter.data = fresh(sorter.room + MR_BUCKET_SLACK);
    sorter.entries = fresh(sorter.capacity * sizeof *sorter.entries);
    mr_status status = MR_OK;
    for (size_t i = 0; i < blocks->n && !status; i++) {
        const uint8_t *at = blocks->block[i], *stop = at + blocks->size[i];
        status = mr_bucket_load(&sorter, range, &at, stop);
        CHECK(is_damaged || (!status && at == stop));
    }
    sorter.scratch = fresh(sorter.count * sizeof *sorter.scratch);
    mr_bucket_sort(&sorter);
    for (size_t room = 64, written, want; !status || status == MR_NEED_FLUSH; room = written ? 64 : want) {
        uint8_t *out = fresh(room);
        status = mr_bucket_write(&sorter, MR_EMIT_LINES, 1, out, room, &written, &want);
        run_add(result, out, written);
        free(out);
        if (!status)
            break;
    }
    CHECK(is_damaged || !status);
    free(sorter.data);
    free(sorter.entries);
    free(sorter.scratch);
    return sorter.records_out;
}

/* Compares the output with each word and its count, or with each line as often as it occurs. */
static void check_output(const run *result, const words *all, int is_lines, int reverse)
{
    char *text = 0, *expected = 0;
    size_t size = 0, expected_size = 0;
    FILE *got = open_memstream(&text, &size), *wanted = open_memstream(&expected, &expected_size);
    for (size_t i = 0; i < result->n; i++)
        fwrite(result->block[i], 1, result->size[i], got);
    for (size_t i = 0; i < all->n; i++) {
        const word *one = &all->words[reverse ? all->n - 1 - i : i];
        for (int64_t left = is_lines ? one->count : 1; left; left--) {
            fwrite(one->text, 1, one->len, wanted);
            if (!is_lines)
                fprintf(wanted, "\t%lld", (long long)one->count);
            fputc('\n', wanted);
        }
    }
    fclose(got);
    fclose(wanted);
    CHECK(size == expected_size && !memcmp(text, expected, size));
    free(text);
    free(expected);
}

static void round_trip(dice *dice, int source)
{
    enum { TOKENS, TABLE, LINES };
    size_t size = roll(dice, 40000), consumed;
    uint8_t *text = make_text(dice, size);
    words all = words_of_text(text, size, source == LINES ? MR_TOKENIZER_LINES : MR_TOKENIZER_WHITESPACE);
    mr_line_order order = {.separator = -1, .terminator = '\n'};
    mr_line_feed feed = {{&order, 1, source == LINES && roll(dice, 2)}, fresh(12000), 12000, 0, 0};
    mr_distributor to;
    start(&to, dice, &all);
    const mr_splitter *splitters = to.splitters.keys;
    const int has_hash_ranges = source != LINES && !roll(dice, 3);
    if (has_hash_ranges)
        to.splitters.keys = 0;
    uint64_t records = 0;
    run runs[70] = {{0}}, result = {0}, ignored = {0};
    if (source == TABLE) {
        static counter counted;
        mr_table_cursor cursor = {0};
        counter_start(&counted);
        counter_feed(&counted, dice, mr_tokenize_whitespace_scalar, text, size, 0);
        while (mr_distribute_table(&to, &counted.table, &cursor))
            spill(&to, dice, runs);
        counter_end(&counted);
    }
    for (size_t at = 0; source != TABLE && at < size; at += consumed) {
        size_t piece = 1 + roll(dice, size - at);
        uint8_t *copy = exact(text + at, piece);
        int final = at + piece == size;
        if (source == LINES
                ? mr_distribute_lines(&to, &feed, copy, piece, final, &consumed)
                : mr_distribute_tokens(&to, mr_tokenize_whitespace_scalar, copy, piece, final, 0, &consumed)) {
            CHECK(!to.long_size);
            spill(&to, dice, runs);
        }
        free(copy);
    }
    spill(&to, dice, runs);
    for (uint32_t range = 0; range <= to.splitters.count; range++) {
        run *blocks = &runs[range];
        records += sort_bucket(blocks, range, source == LINES ? &feed.format : 0, 0, &result);
        for (size_t i = 0; i < blocks->n; i++)
            blocks->block[i][roll(dice, blocks->size[i])] = (uint8_t)roll(dice, 256);
        sort_bucket(blocks, range, source == LINES ? &feed.format : 0, 1, &ignored);
        run_free(blocks);
    }
    if (has_hash_ranges)
        CHECK(records == all.n);
    else
        check_output(&result, &all, source == LINES, feed.format.reverse);
    to.splitters.keys = splitters;
    run_free(&result);
    run_free(&ignored);
    end(&to);
    free(feed.scratch);
    free(all.words);
    free(text);
}

/* Codes must keep the order of any words, whichever bytes the sample has, and fit their bits. */
static void code_round(dice *dice)
{
    enum { WORDS = 300 };
    uint64_t words[WORDS] = {0};
    for (int position = 0; position < MR_WORD_BYTES; position++) {
        const size_t values = (size_t)1 << roll(dice, 9);
        const size_t least = roll(dice, 257 - values);
        for (size_t i = 0; i < WORDS; i++)
            words[i] |= (uint64_t)(roll(dice, 20) ? least + roll(dice, values) : roll(dice, 256))
                        << (56 - 8 * position);
    }
    mr_word_code code;
    uint32_t codes[WORDS];
    mr_word_code_build(&code, words, 1 + roll(dice, WORDS));
    for (size_t i = 0; i < WORDS; i++) {
        codes[i] = mr_word_code_of(&code, &words[i]);
        CHECK(!(codes[i] >> MR_WORD_CODE_BITS));
        for (size_t j = 0; j < i; j++)
            CHECK(words[j] < words[i] ? codes[j] <= codes[i] : codes[j] >= codes[i]);
    }
}

/* Sorts enough keys for packed entries, in blocks of exactly their size. */
static void packed_round(dice *dice, size_t n)
{
    enum { KEY = 9 };
    uint8_t *data = memset(fresh(n * KEY + MR_BUCKET_SLACK), 0, n * KEY + MR_BUCKET_SLACK);
    mr_bucket_entry *entries = fresh(n * sizeof *entries);
    mr_bucket_entry *scratch = fresh(n * sizeof *scratch);
    for (size_t i = 0; i < n * KEY; i++)
        data[i] = (uint8_t)(roll(dice, 500) ? 'a' + roll(dice, 9) : roll(dice, 256));
    for (size_t i = 0; i < n; i++) {
        const size_t len = roll(dice, KEY + 1);
        entries[i] = (mr_bucket_entry){mr_word_padded(data + i * KEY, len), (uint32_t)(i * KEY), (uint32_t)len};
    }
    mr_bucket_sort(&(mr_bucket_sorter){.data = data, .entries = entries, .scratch = scratch, .count = n});
    for (const mr_bucket_entry *key = entries + 1; key < entries + n; key++) {
        const int order = mr_bytes_compare(data + key[-1].at, key[-1].len, data + key->at, key->len);
        CHECK(order ? order < 0 && key->word : key[-1].at < key->at && !key->word);
    }
    free(data);
    free(entries);
    free(scratch);
}

void check_distribute(void)
{
    dice dice = {35};
    for (int round = 0; round < 200; round++)
        code_round(&dice);
    for (size_t n = 1023; n < 40000; n += n < 1025 ? 1 : n)
        packed_round(&dice, n);
    for (int round = 0; round < 240; round++)
        round_trip(&dice, round % 3);
}
