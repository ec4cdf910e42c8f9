/* The shuffle of aggregations: rows into records, blocks and results; quantiles; and the top rows of groups. */
#include "driver.h"
#include "groupby/mr_group_blocks.h"
#include "groupby/mr_group_records.h"
#include "groupby/mr_result.h"
#include "aggregates/mr_select.h"
#include "groupby/mr_top_rows.h"

static int compare_words(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) - (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* ---- quantiles ------------------------------------------------------------------------- */

typedef struct {
    mr_selection *selection;
    uint64_t *words;
} file;

static int write_words(void *to, uint64_t offset, size_t count)
{
    return memcpy(((file *)to)->words + offset, ((file *)to)->selection->words, 8 * count) != 0;
}

static int read_words(void *from, uint64_t offset, size_t count)
{
    return memcpy(((file *)from)->selection->words, ((file *)from)->words + offset, 8 * count) != 0;
}

static void check_list(dice *dice, uint64_t *values, size_t count, mr_selection *selection)
{
    mr_tally *tallies = fresh(MR_TALLY_SLOTS * sizeof *tallies);
    const size_t half = count / 2, tallied = mr_value_tally(values, half, tallies);
    mr_selection_begin(selection, count);
    for (size_t at = tallied ? half : 0, some; at < count; at += some) {
        some = 1 + roll(dice, count - at < MR_PACK_VALUES ? count - at : MR_PACK_VALUES);
        uint8_t *room = fresh(MR_PACK_HEAD + 8 * some + 8);
        const size_t size = (size_t)(mr_pack_put(values + at, some, room) - room);
        uint8_t *pack = exact(room, size);
        CHECK(!mr_selection_add_pack(selection, pack, pack + roll(dice, MR_PACK_HEAD)));
        CHECK(mr_selection_add_pack(selection, pack, pack + size));
        free(room), free(pack);
    }
    for (size_t i = 0; i < tallied; i++)
        CHECK(mr_selection_add(selection, tallies[i].value, tallies[i].times));
    CHECK(!mr_selection_add(selection, 0, 1));
    qsort(values, count, sizeof *values, compare_words);
    for (int i = 0; i < 3; i++) {
        const size_t rank = i ? roll(dice, count) : count - 1, has_next = rank + 1 < count;
        uint64_t found[2];
        CHECK(mr_selection_find(selection, rank, (int)has_next, found));
        CHECK(found[0] == values[rank] && found[has_next] == values[rank + has_next]);
    }
    free(tallies);
}

static void check_quantiles(dice *dice)
{
    const size_t rows = 1 + roll(dice, 4000), groups = 1 + roll(dice, 3), room = 2 + 2 * roll(dice, rows);
    const uint64_t different = (uint64_t)1 << roll(dice, 1 + roll(dice, 64)),
                   factor = roll(dice, 2) ? 1 : UINT64_MAX / 3;
    mr_column column = {.type = MR_TYPE_INT, .null = fresh(rows), .numbers = fresh(8 * rows)};
    uint32_t *numbers = fresh(4 * rows);
    for (size_t row = 0; row < rows; row++) {
        column.nulls += column.null[row] = !roll(dice, 9);
        column.numbers[row] = roll(dice, different) * factor;
        numbers[row] = (uint32_t)roll(dice, groups);
    }
    mr_value_log log = {fresh(4 * rows), fresh(8 * rows), fresh(8 * rows), 0, fresh(4 * groups)};
    mr_value_log_add(&log, &column, numbers, 0, rows);
    mr_value_log_sort(&log, groups);
    CHECK(log.ends[groups - 1] == rows - column.nulls);
    mr_selection selection = {.words = fresh(8 * room), .room = room, .counts = fresh(8 << MR_SELECT_BITS)};
    file spilled = {&selection, fresh(16 * rows)};
    selection.file = &spilled, selection.write = write_words, selection.read = read_words;
    for (size_t group = 0, first = 0; group < groups; first = log.ends[group++])
        if (log.ends[group] > first)
            check_list(dice, log.sorted + first, log.ends[group] - first, &selection);
    void *blocks[] = {column.null, column.numbers, numbers,         log.groups,       log.values,
                      log.sorted,  log.ends,       selection.words, selection.counts, spilled.words};
    for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
        free(blocks[i]);
}

/* ---- rows, records and results --------------------------------------------------------- */

/* Returns the records of a buffer, sorted, in memory of their own. */
static mr_bucket_sorter sorted_records(const mr_buckets_buffer *buffer)
{
    mr_bucket_sorter sorter = {.data = memcpy(fresh(buffer->used + MR_BUCKET_SLACK), buffer->data, buffer->used)};
    sorter.entries = fresh(buffer->count * sizeof *sorter.entries);
    sorter.scratch = fresh(2 * buffer->count * sizeof *sorter.scratch);
    for (const uint8_t *at = sorter.data; sorter.count < buffer->count;) {
        size_t len, size;
        const uint8_t *key = mr_buckets_value(at, &len);
        at = mr_buckets_value(key + len, &size);
        at += size;
        sorter.entries[sorter.count++] =
            (mr_bucket_entry){mr_word_padded(key, len), (uint32_t)(key - sorter.data), (uint32_t)len};
    }
    mr_bucket_sort(&sorter);
    return sorter;
}

/* Reads a block of groups, and adds up their rows and their sums. */
static void add_results(mr_result_table *table, const uint8_t *out, size_t size, uint64_t totals[2])
{
    uint8_t *block = exact(out, size);
    table->spare = fresh(size);
    for (size_t at = 0, rows; at < size;) {
        CHECK(mr_result_read(table, block, size, &at, &rows) == MR_OK);
        for (size_t row = 0; row < rows; row++)
            totals[0] += table->column[2].numbers[row], totals[1] += table->column[3].numbers[row];
    }
    free(block), free(table->spare);
}

static void check_groups(dice *dice, const mr_column *columns, size_t rows, mr_buckets_buffer *buffer)
{
    const uint32_t by[] = {0, 1};
    const mr_type types[] = {MR_TYPE_BINARY, MR_TYPE_INT};
    mr_state state[] = {{.kind = MR_STATE_ROWS},
                        {MR_STATE_NULLS, MR_TYPE_INT, 2, 2, 0, 0, 0},
                        {MR_STATE_SUM, MR_TYPE_INT, 2, 2, 0, 0, 0},
                        {MR_STATE_SQUARES, MR_TYPE_INT, 1, 1, 0, 0, 0},
                        {MR_STATE_MAX, MR_TYPE_BINARY, 3, 3, 0, 0, 0},
                        {MR_STATE_TOP, MR_TYPE_BINARY, 3, 3, 2, 0, 0}};
    mr_states states = {.state = state, .count = 6};
    mr_states_compute_layout(&states);
    const mr_grouping_table table = {.by = by, .by_count = 2, .states = &states};
    mr_group_records records = {.text = fresh(1), .room = 1};
    for (size_t next = 0; next < rows;) {
        mr_group_records_of_rows(&records, &table, columns, rows, &next);
        mr_group_records_partition(&records, 1, 0, 0);
        CHECK(mr_group_records_distribute(&records, buffer));
        if (records.want)
            free(records.text), records.text = fresh(records.room = records.want + roll(dice, 2) * roll(dice, 3000));
    }
    const mr_state_folder folder = {&states, fresh(8 * states.words), fresh(8 * states.limbs)};
    const mr_result result[] = {{.kind = MR_RESULT_KEY},
                                {.kind = MR_RESULT_KEY, .index = 1},
                                {.kind = MR_RESULT_ROWS},
                                {.kind = MR_RESULT_STATE, .index = 2, .nulls = 1}};
    static uint8_t null[4][MR_BATCH];
    static uint64_t numbers[4][MR_BATCH];
    static mr_string strings[MR_BATCH];
    mr_column made[4];
    for (int r = 0; r < 4; r++)
        made[r] =
            (mr_column){.type = r ? MR_TYPE_INT : types[0], .null = null[r], .numbers = numbers[r], .strings = strings};
    mr_result_table results = {
        .key = types, .key_count = 2, .folder = &folder, .result = result, .column = made, .results = 4};
    mr_bucket_sorter sorter = sorted_records(buffer);
    mr_group_blocks blocks = {.folder = &folder, .out = fresh(1), .room = 1};
    uint64_t totals[2] = {0};
    for (mr_status status; (status = mr_group_blocks_add(&blocks, &sorter)) != MR_OK;) {
        CHECK(status == MR_NEED_FLUSH);
        add_results(&results, blocks.out, blocks.done, totals);
        uint8_t *out =
            memcpy(fresh(blocks.room = blocks.want + roll(dice, 2) * 9000), blocks.out + blocks.done, blocks.open);
        free(blocks.out);
        blocks.out = out, blocks.done = 0;
    }
    CHECK(mr_group_blocks_finish(&blocks) == MR_OK);
    add_results(&results, blocks.out, blocks.done, totals);
    CHECK(totals[0] == rows && totals[1] == rows * (rows - 1) / 2);
    free(records.text), free(folder.row), free(folder.limbs), free(blocks.out);
    free(sorter.data), free(sorter.entries), free(sorter.scratch);
}

/* All rows are of one group. Their sort keys are column 3, and their numbers column 2. */
static void check_top(dice *dice, const mr_column *columns, size_t rows, mr_buckets_buffer *buffer)
{
    const uint32_t types[] = {MR_TYPE_BINARY, MR_TYPE_INT, MR_TYPE_INT, MR_TYPE_BINARY}, stored[] = {3, 2};
    const mr_flat_layout layout = {.types = types, .columns = stored, .first_count = 2, .count = 4, .tag = MR_FLAT_TAG};
    const size_t limit = 1 + roll(dice, 20);
    const mr_top_bounds bounds = {memset(fresh(16 * limit), 0, 16 * limit), limit, 1};
    uint32_t *zeros = memset(fresh(4 * rows), 0, 4 * rows);
    uint8_t *scratch = fresh(1 << 16);
    size_t best = 0;
    for (size_t row = 0; row < rows; row++) {
        const mr_string key = columns[3].strings[row], least = columns[3].strings[best];
        best = mr_bytes_compare(key.at, key.size, least.at, least.size) < 0 ? row : best;
        mr_flat_batch batch = {.count = 1, .key = {memcpy(scratch, key.at, key.size)}, .key_size = {key.size}};
        mr_top_rows_filter(&bounds, zeros, &batch);
        if (!batch.count)
            continue;
        CHECK(!mr_flat_put_keys(&layout, columns, row, row + 1, scratch, 1 << 16, &batch));
        mr_flat_put_values(&layout, columns, &batch);
        CHECK(mr_flat_add(&batch, 0, buffer) == 1);
    }
    size_t known = roll(dice, buffer->count + 1);
    mr_top_rows_prune(&bounds, &layout, zeros, &known, buffer);
    mr_bucket_sorter sorter = sorted_records(buffer);
    const mr_top_selector selector = {
        limit, {1, 1}, fresh(buffer->used + 4 * sorter.count + MR_BUCKET_SLACK), sorter.scratch};
    CHECK(mr_top_rows_select(&selector, sorter.data, sorter.entries, &sorter.count) == MR_OK);
    CHECK(sorter.count == (rows < limit ? rows : limit));
    const uint32_t into[] = {MR_FLAT_SKIP, MR_FLAT_SKIP, 0, MR_FLAT_SKIP};
    mr_flat_layout read = layout;
    read.count = 2;
    uint64_t number;
    mr_column first = {.null = &(uint8_t){0}, .numbers = &number};
    CHECK(mr_flat_get(&read, &(mr_flat_record){sorter.data + sorter.entries->at, 0, 0}, 1, into, &first) == MR_OK);
    CHECK(number == best);
    free(bounds.heaps), free(zeros), free(scratch), free(selector.keys);
    free(sorter.data), free(sorter.entries), free(sorter.scratch);
}

static mr_string some_text(dice *dice, size_t size, const char *letters)
{
    uint8_t *text = fresh(size);
    for (size_t i = 0; i < size; i++)
        text[i] = (uint8_t)letters[roll(dice, 8)];
    return (mr_string){text, size};
}

static void check_rows(dice *dice)
{
    const size_t rows = 1 + roll(dice, MR_BATCH), longest = 1 + roll(dice, 1 + roll(dice, 40)),
                 size = 1 + roll(dice, 24);
    const uint64_t different = (uint64_t)1 << roll(dice, 1 + roll(dice, 64));
    mr_column columns[4];
    for (int c = 0; c < 4; c++)
        columns[c] = (mr_column){.type = c % 3 ? MR_TYPE_INT : MR_TYPE_BINARY,
                                 .null = fresh(rows),
                                 .numbers = fresh(8 * rows),
                                 .strings = fresh(rows * sizeof(mr_string))};
    for (size_t row = 0; row < rows; row++) {
        columns[0].nulls += columns[0].null[row] = !roll(dice, 9);
        columns[0].strings[row] = some_text(dice, roll(dice, longest),
                                            "\0\xff"
                                            "aaaaaa");
        columns[1].numbers[row] = roll(dice, different) - different / 2;
        columns[2].numbers[row] = row;
        columns[3].strings[row] = some_text(dice, size, "abbbbbbb"); /* of one size, so that none begins with another */
    }
    mr_buckets_buffer buffer = {.data = fresh(1 << 19), .room = 1 << 19, .partitions = 1};
    check_groups(dice, columns, rows, &buffer);
    buffer.used = buffer.count = 0;
    check_top(dice, columns, rows, &buffer);
    for (size_t row = 0; row < rows; row++)
        free((void *)columns[0].strings[row].at), free((void *)columns[3].strings[row].at);
    for (int c = 0; c < 4; c++)
        free(columns[c].null), free(columns[c].numbers), free(columns[c].strings);
    free(buffer.data);
}

void check_group_shuffle(void)
{
    dice dice = {36};
    for (int round = 0; round < 60; round++) {
        check_quantiles(&dice);
        check_rows(&dice);
    }
}
