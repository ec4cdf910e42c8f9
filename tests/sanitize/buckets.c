/* Flat rows: columns into runs of buckets, through the reader's sort and back; and damaged runs. */
#include "driver.h"
#include "shuffle/mr_flat.h"
#include "values/mr_lines.h"

enum { COLUMNS = 4, RUNS_MAX = 4096 };

static const uint32_t types[COLUMNS] = {MR_TYPE_INT, MR_TYPE_BINARY, MR_TYPE_FLOAT, MR_TYPE_INT};
static const uint32_t in_place[COLUMNS] = {0, 1, 2, 3}, sections[COLUMNS] = {3, 0, 1, 2};

static void start_columns(mr_column *columns, size_t rows)
{
    for (uint32_t c = 0; c < COLUMNS; c++) {
        columns[c] = (mr_column){.type = (mr_type)types[c], .null = memset(fresh(rows), 0, rows)};
        if (mr_type_is_text(columns[c].type))
            columns[c].strings = fresh(rows * sizeof(mr_string));
        else
            columns[c].numbers = fresh(rows * sizeof(uint64_t));
    }
}

static void end_columns(mr_column *columns)
{
    for (uint32_t c = 0; c < COLUMNS; c++)
        free(columns[c].null), free(columns[c].numbers), free(columns[c].strings);
}

/* The last column has the number of the row. */
static void fill(mr_column *columns, size_t rows, dice *dice)
{
    static const uint64_t floats[] = {0, 1ull << 63, 0x7FF8000000000001, 0x3FF8000000000000, 0xC059000000000000};
    const uint64_t different = 1ull << roll(dice, 40);
    for (size_t row = 0; row < rows; row++) {
        for (uint32_t c = 0; c < 3; c++)
            columns[c].nulls += columns[c].null[row] = !roll(dice, 9);
        const size_t size = columns[1].null[row] ? 0 : roll(dice, roll(dice, 2000) ? 20 : 40000);
        uint8_t *text = fresh(size);
        for (size_t i = 0; i < size; i++)
            text[i] = (uint8_t)"\0\xff,aaaaaaaaaaaaaaaab"[roll(dice, 20)];
        columns[0].numbers[row] = columns[0].null[row] ? 0 : roll(dice, different) - different / 2;
        columns[1].strings[row] = (mr_string){text, size};
        columns[2].numbers[row] = columns[2].null[row] ? 0 : floats[roll(dice, 5)];
        columns[3].numbers[row] = row;
    }
}

static run spill(mr_buckets_buffer *buffer, dice *dice)
{
    const size_t ranges = mr_buckets_ranges(buffer->room, 1);
    buffer->keys = fresh(ranges * sizeof(mr_splitter));
    buffer->totals = fresh(ranges * sizeof(mr_buckets_total));
    buffer->splitters = (mr_splitters){0,
                                       0,
                                       fresh(MR_SPLITTER_LEVELS * ranges * sizeof(mr_splitter_word)),
                                       fresh((ranges + MR_SPLITTER_PAD) * sizeof(uint64_t)),
                                       fresh(MR_SPLITTER_TABLE * sizeof(uint16_t)),
                                       0};
    mr_buckets_distribute(buffer);
    run made = {0};
    for (size_t want = 1; want;) {
        const size_t room = want + roll(dice, 2) * roll(dice, 20000);
        uint8_t *out = fresh(room);
        const size_t size = mr_buckets_block(buffer, 0, out, room, &want);
        if (size)
            run_add(&made, out, size);
        free(out);
    }
    void *blocks[] = {buffer->keys, buffer->totals, buffer->splitters.words, buffer->splitters.top,
                      buffer->splitters.below};
    for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
        free(blocks[i]);
    buffer->used = buffer->count = 0;
    return made;
}

/* Returns the number of runs. With a limit, each has only so many rows. */
static uint32_t write_runs(const mr_flat_layout *layout, const mr_column *columns, size_t rows, size_t limit,
                           dice *dice, run *runs)
{
    mr_buckets_buffer buffer = {.room = 8 * (16000 + roll(dice, 30000)), .partitions = 1};
    mr_flat_batch batch;
    uint32_t count = 0;
    buffer.data = fresh(buffer.room);
    for (size_t row = 0, room = 0; row < rows; row += batch.count) {
        uint8_t *scratch = fresh(room);
        room = mr_flat_put_keys(layout, columns, row, rows, scratch, room, &batch);
        room = room ? room : roll(dice, 30000);
        mr_flat_put_values(layout, columns, &batch);
        for (size_t added = 0; (added = mr_flat_add(&batch, added, &buffer)) < batch.count;)
            runs[count++] = spill(&buffer, dice);
        if (limit && buffer.count > limit) {
            const mr_buckets_bound last = mr_buckets_keep_first(&buffer, limit);
            CHECK(mr_flat_skip(layout, columns, 0, rows, last.key, last.len) < rows);
            CHECK(buffer.count == limit);
        }
        free(scratch);
    }
    runs[count++] = spill(&buffer, dice);
    free(buffer.data);
    return count;
}

static void write_lines(const mr_column *columns, size_t rows, mr_lines_form form)
{
    const mr_string before[COLUMNS] = {{(const uint8_t *)"{\"a\":", 5}};
    const mr_lines_style style = {form, ',', '"', before};
    size_t next = 0, written, room = 0;
    for (mr_status status = MR_NEED_FLUSH; status == MR_NEED_FLUSH;) {
        uint8_t *out = fresh(room);
        status = mr_lines_write(&style, columns, COLUMNS, rows, &next, out, room, &written, &room);
        free(out);
    }
}

/* Unpacks a load, and compares it with the rows that were written, if these are given. */
static mr_status unpack(const mr_flat_layout *layout, const mr_bucket_sorter *sorter, const mr_column *given)
{
    mr_status status = MR_OK;
    for (size_t first = 0; first < sorter->count && status == MR_OK; first += MR_BATCH) {
        const size_t n = sorter->count - first < MR_BATCH ? sorter->count - first : MR_BATCH;
        mr_flat_record *records = fresh(n * sizeof *records);
        mr_column found[COLUMNS];
        start_columns(found, n);
        const mr_bucket_entry *entries = sorter->entries + first;
        for (uint32_t i = 0; i < n; i++)
            records[i] = (mr_flat_record){sorter->data + entries[i].at, entries[i].len, i};
        status = mr_flat_get(layout, records, n, in_place, found);
        CHECK(!given || status == MR_OK);
        for (size_t i = 0; given && i < n; i++) {
            const size_t row = found[3].numbers[i];
            const mr_string text = given[1].strings[row];
            CHECK(found[0].numbers[i] == given[0].numbers[row] && found[2].numbers[i] == given[2].numbers[row]);
            CHECK(found[1].strings[i].size == text.size && !memcmp(found[1].strings[i].at, text.at, text.size));
            CHECK(!i || sorter->entries[first + i].word || found[3].numbers[i - 1] < row);
            for (uint32_t c = 0; c < COLUMNS; c++)
                CHECK(found[c].null[i] == given[c].null[row]);
        }
        end_columns(found);
        free(records);
    }
    return status;
}

/* Returns how many records it read before the end or a fault. */
static size_t read_runs(const mr_flat_layout *layout, const run *runs, uint32_t count, const mr_column *given,
                        dice *dice)
{
    size_t largest = 0, records = 0, *next = memset(fresh(count * sizeof *next), 0, count * sizeof *next);
    for (uint32_t r = 0; r < count; r++)
        for (size_t i = 0; i < runs[r].n; i++)
            largest = runs[r].size[i] > largest ? runs[r].size[i] : largest;
    mr_buckets_reader reader = {.load_weight = 1 + roll(dice, 100000), .run_count = count};
    const size_t weight = reader.load_weight + (count + 2) * (MR_BUCKETS_WEIGHT_MAX + 16);
    reader.sorter = (mr_bucket_sorter){.room = weight + largest, .capacity = weight / MR_BUCKETS_ENTRY};
    reader.sorter.data = fresh(reader.sorter.room + MR_BUCKET_SLACK);
    reader.sorter.entries = fresh(weight);
    reader.carry = fresh(reader.carry_room = count * MR_BUCKETS_WEIGHT_MAX);
    reader.runs = memset(fresh(count * sizeof *reader.runs), 0, count * sizeof *reader.runs);
    reader.heap = fresh(count * sizeof *reader.heap);
    mr_status status = MR_OK;
    for (uint32_t r = 0; r < count && status == MR_OK; r++)
        status = runs[r].n ? mr_buckets_feed(&reader, r, runs[r].block[0], runs[r].size[0]) : MR_OK;
    uint8_t *last = fresh(0);
    for (size_t last_len = 0; status == MR_OK && reader.heap_count;) {
        status = mr_buckets_begin(&reader);
        while (status == MR_OK && (status = mr_buckets_load(&reader)) == MR_NEED_INPUT) {
            const size_t r = reader.run, i = ++next[r];
            status = i < runs[r].n ? mr_buckets_feed(&reader, reader.run, runs[r].block[i], runs[r].size[i]) : MR_OK;
        }
        for (size_t i = 0; given && i < reader.sorter.count; i++) {
            const mr_bucket_entry entry = reader.sorter.entries[i];
            CHECK(mr_bytes_compare(last, last_len, reader.sorter.data + entry.at, entry.len) <= 0);
            free(last);
            last = exact(reader.sorter.data + entry.at, last_len = entry.len);
        }
        for (size_t want = 1; status == MR_OK && want;) {
            uint8_t *out = fresh(want);
            (roll(dice, 2) ? mr_buckets_put_chunks : mr_buckets_put_records)(&reader.sorter, out, want, &want);
            free(out);
        }
        status = status == MR_OK ? unpack(layout, &reader.sorter, given) : status;
        records += reader.sorter.count;
    }
    CHECK(!given || status == MR_OK);
    void *blocks[] = {last, next, reader.sorter.data, reader.sorter.entries, reader.carry, reader.runs, reader.heap};
    for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
        free(blocks[i]);
    return records;
}

/* The JSON of a string is that of its single bytes, and needs no room beyond its size. */
static void check_json_strings(void)
{
    dice dice = {37};
    for (int round = 0; round < 5000; round++) {
        const size_t size = roll(&dice, 100);
        uint8_t *bytes = fresh(size);
        for (size_t i = 0; i < size; i++)
            bytes[i] = roll(&dice, 3) ? 'a' : (uint8_t)roll(&dice, 256);
        const mr_string text = {bytes, size};
        const size_t room = mr_lines_json_size(MR_TYPE_STRING, text);
        uint8_t *out = fresh(room);
        CHECK(mr_lines_put_json(out, MR_TYPE_STRING, text) == out + room);
        const uint8_t *at = out + 1;
        for (size_t i = 0; i < size; i++) {
            uint8_t quoted[8];
            const uint8_t *end = mr_lines_put_json(quoted, MR_TYPE_STRING, (mr_string){bytes + i, 1});
            const size_t escaped_size = (size_t)(end - quoted) - 2;
            CHECK(!memcmp(at, quoted + 1, escaped_size));
            at += escaped_size;
        }
        free(out);
        free(bytes);
    }
}

void check_buckets(void)
{
    check_json_strings();
    dice dice = {36};
    static run runs[RUNS_MAX];
    for (int round = 0; round < 24; round++) {
        const uint8_t is_sort = round % 2, text_last = round / 2 % 2;
        mr_flat_part parts[3];
        for (uint32_t p = 0; p < 3; p++)
            parts[p] =
                (mr_flat_part){(p + 2u * text_last) % 3, 0, is_sort && roll(&dice, 2), is_sort, !is_sort && p == 2};
        const mr_flat_layout layout = {parts, types, sections, 3, 1, COLUMNS, MR_FLAT_TAG, is_sort ? 0 : '0'};
        const size_t rows = round < 4 ? (size_t)round : roll(&dice, 8000);
        const size_t limit = round % 6 == 5 ? 1 + roll(&dice, 200) : 0;
        mr_column columns[COLUMNS];
        start_columns(columns, rows);
        fill(columns, rows, &dice);
        write_lines(columns, rows, (mr_lines_form)(round % 3));
        const uint32_t count = write_runs(&layout, columns, rows, limit, &dice, runs);
        const size_t found = read_runs(&layout, runs, count, columns, &dice);
        CHECK(limit ? found >= (limit < rows ? limit : rows) : found == rows);
        for (int damage = 0; damage < 20 && runs[0].n; damage++) {
            uint8_t *byte = runs[0].block[0] + roll(&dice, runs[0].size[0]), before = *byte;
            *byte = (uint8_t)roll(&dice, 256);
            read_runs(&layout, &(run){runs[0].block, runs[0].size, 1}, 1, 0, &dice);
            *byte = before;
        }
        for (uint32_t r = 0; r < count; r++)
            run_free(&runs[r]);
        for (size_t row = 0; row < rows; row++)
            free((void *)columns[1].strings[row].at);
        end_columns(columns);
    }
}
