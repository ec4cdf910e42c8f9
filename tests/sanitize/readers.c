/* Readers of rows: each CPU path gives the same columns, and reads and writes nothing outside of the memory it has. */
#include "driver.h"
#include "values/mr_base64.h"
#include "formats/mr_csv.h"
#include "formats/mr_json.h"
#include "formats/mr_json_string.h"
#include "base/mr_utf8.h"
#include "strings/mr_utf8_strings.h"

enum { FIELDS = 5, KEY_ROOM = 16 };

static const mr_type types[FIELDS] = {MR_TYPE_INT, MR_TYPE_FLOAT, MR_TYPE_STRING, MR_TYPE_JSON, MR_TYPE_BINARY};

typedef struct {
    mr_column column[FIELDS];
} batch;

static void batch_start(batch *batch)
{
    for (unsigned c = 0; c < FIELDS; c++) {
        int is_text = mr_type_is_text(types[c]);
        batch->column[c] = (mr_column){types[c],
                                       0,
                                       fresh(MR_BATCH),
                                       is_text ? 0 : fresh(MR_BATCH * sizeof(uint64_t)),
                                       is_text ? fresh(MR_BATCH * sizeof(mr_string)) : 0,
                                       0,
                                       0,
                                       0};
    }
}

static void batch_end(batch *batch)
{
    for (unsigned c = 0; c < FIELDS; c++) {
        free(batch->column[c].null);
        free(batch->column[c].numbers);
        free(batch->column[c].strings);
    }
}

static uint64_t mix(uint64_t sum, const void *bytes, size_t size)
{
    for (size_t i = 0; i < size; i++)
        sum = (sum ^ ((const uint8_t *)bytes)[i]) * 0x100000001B3u;
    return sum;
}

/* Adds all values of a batch to a sum, so that each byte of them is read. */
static uint64_t add_batch(uint64_t sum, const batch *batch, size_t rows)
{
    for (unsigned c = 0; c < FIELDS; c++)
        for (size_t row = 0; row < rows; row++) {
            const mr_column *column = &batch->column[c];
            uint8_t null = column->nulls ? column->null[row] : 0;
            sum = mix(sum, &null, 1);
            sum = column->strings ? mix(sum, column->strings[row].at, column->strings[row].size)
                                  : mix(sum, &column->numbers[row], sizeof(uint64_t));
        }
    return sum;
}

/* Reads all rows of a text; lines behind a fault are read, too. Returns the sum of all values and faults. */
static uint64_t read_csv(const mr_dispatch *dispatch, const uint8_t *text, size_t len, unsigned kind)
{
    static const uint32_t field[FIELDS] = {0, 1, 2, 3, 4};
    static const uint8_t guessed[FIELDS] = {1, MR_CSV_GUESSED | MR_CSV_GAPS | MR_CSV_SHORTEST | MR_CSV_EXACT, 1, 0};
    static const mr_csv_separators separators[4][FIELDS] = {
        {{0}}, {{0}}, {{0, ' '}, {0, ' '}}, {{'1', '.'}, {'1', '.'}}};
    const mr_csv_dialect dialects[5] = {{0},
                                        {.lazy_quotes = 1,
                                         .skip_spaces = 1,
                                         .trailing = 2,
                                         .comment = '1',
                                         .keeps_rows = 1,
                                         .header = {(const uint8_t *)"1,2.5,x,y,z", 11}},
                                        {.escape = '2', .comment = '-', .drop_empty = 1},
                                        {.leading = 1},
                                        {.from_right = 1}};
    batch batch;
    batch_start(&batch);
    mr_csv csv = {.dialect = dialects[kind % 5],
                  .mask = dispatch->mask,
                  .numbers = dispatch->csv_numbers,
                  .find_ends = dispatch->csv_ends,
                  .delimiter = ',',
                  .quote = '"',
                  .quotes = !dialects[kind % 5].from_right,
                  .fields = FIELDS,
                  .columns = FIELDS,
                  .field = field,
                  .guessed = guessed,
                  .separators = separators[kind % 4],
                  .column = batch.column,
                  .ends = fresh(MR_CSV_ENDS(FIELDS + 2) * sizeof(uint32_t)),
                  .lines = fresh((MR_CSV_SCAN + 1) * 4),
                  .masks = fresh(MR_CSV_SCAN / MR_MASK_LANE * MR_MASK_BYTES * sizeof(uint64_t)),
                  .spare = fresh(len)};
    uint64_t sum = 0;
    for (size_t at = 0; at < len;) {
        size_t rows;
        mr_csv_begin(&csv, at);
        while ((rows = mr_csv_read(&csv, text, len, len, 1)))
            sum = add_batch(sum, &batch, rows);
        uint64_t fault[3] = {csv.fault, csv.fault ? csv.fault_at : 0, csv.next};
        sum = mix(sum, fault, sizeof fault);
        CHECK(csv.next <= len + 1 && csv.fault_at <= len);
        at = csv.fault ? mr_csv_row_end(&csv) : len;
        at = at ? at : len;
    }
    for (int final = 0; final < 2; final++) {
        mr_csv_begin(&csv, 0);
        uint64_t end = mr_csv_skip(&csv, text, len, len - len / 3, final);
        CHECK(end <= len && (!final || end >= len - len / 3) && (!end || end == len || text[end - 1] == '\n'));
        sum = mix(sum, &end, sizeof end);
    }
    free(csv.ends);
    free(csv.lines);
    free(csv.masks);
    free(csv.spare);
    batch_end(&batch);
    return sum;
}

static uint64_t read_json(const mr_dispatch *dispatch, const uint8_t *text, size_t len)
{
    const uint8_t *names = (const uint8_t *)"abcde";
    const mr_json_key root[4] = {{names, 1, 0, MR_JSON_NONE},
                                 {names + 1, 1, 1, MR_JSON_NONE},
                                 {names + 3, 1, 3, 1},
                                 {names + 4, 1, 4, MR_JSON_NONE}};
    const mr_json_key inner[1] = {{names + 2, 1, 2, MR_JSON_NONE}};
    const uint8_t guessed[FIELDS] = {1 + len % 5 % 2, len % 7 % 3, 1, 0};
    const mr_json_null nulls[2] = {{{(const uint8_t *)"17", 2}}, {{names, 1}}};
    uint32_t slots[10] = {0};
    uint8_t *room = fresh(2 * KEY_ROOM);
    mr_json_object *tree = fresh(2 * sizeof *tree);
    for (unsigned i = 0; i < 2; i++) {
        tree[i].wanted = i ? inner : root;
        tree[i].wanted_count = i ? 1 : 4;
        tree[i].known_count = 0;
        tree[i].line = 0;
        tree[i].room = room + i * KEY_ROOM;
        tree[i].room_end = tree[i].room + KEY_ROOM;
        tree[i].slot_count = i ? 2 : 8;
        tree[i].slots = slots + 8 * i;
        mr_json_index(&tree[i]);
    }
    batch batch;
    batch_start(&batch);
    mr_json json = {.object = tree,
                    .columns = FIELDS,
                    .rest = MR_JSON_NONE,
                    .guessed = guessed,
                    .column = batch.column,
                    .seen = fresh(FIELDS * sizeof(uint32_t)),
                    .spare = fresh(len)};
    json.nulls = len % 3 ? 0 : 2;
    json.null = nulls;
    if (len % 2) { /* the column of JSON has whole lines, too */
        json.rest = 3;
        json.other = memset(fresh(2 * MR_JSON_OTHERS * sizeof *json.other), 0, 2 * MR_JSON_OTHERS * sizeof *json.other);
    }
    json.marks.mask = dispatch->mask_json;
    json.marks.room = 2 * MR_JSON_SCAN;
    json.marks.at = fresh(json.marks.room * sizeof(uint32_t));
    json.marks.lines = fresh((MR_JSON_SCAN + 2) * sizeof(uint32_t));
    json.marks.masks = fresh(MR_JSON_SCAN / MR_MASK_LANE * MR_JSON_MASKS * sizeof(uint64_t));
    uint64_t sum = 0;
    for (size_t at = 0; at < len;) {
        size_t rows;
        mr_json_begin(&json, at);
        while (mr_json_read(&json, text, len, len, 1, &rows) == MR_OK && rows)
            sum = add_batch(sum, &batch, rows);
        uint64_t fault[3] = {json.fault, json.fault ? json.fault_at : 0, json.next};
        sum = mix(sum, fault, sizeof fault);
        CHECK(json.next <= len && json.fault_at <= len);
        at = json.fault ? mr_json_row_end(&json) : len;
        CHECK(at);
    }
    free(json.other);
    free(json.seen);
    free(json.spare);
    free(json.marks.at);
    free(json.marks.lines);
    free(json.marks.masks);
    batch_end(&batch);
    free(tree);
    free(room);
    return sum;
}

/* The passes stay in their room, and give the same for a text in two pieces. */
static void check_documents(const uint8_t *text, size_t len, size_t cut)
{
    uint8_t *shapes = fresh(len);
    CHECK(mr_json_shapes(text, len, shapes) <= len);
    free(shapes);
    for (int is_outline = 0; is_outline < 2; is_outline++) {
        uint64_t sums[2] = {0};
        for (int pieces = 0; pieces < 2; pieces++) {
            mr_json_scan_state place = {0};
            for (size_t at = 0, size = pieces ? cut : len; at < len; at += size, size = len - at) {
                uint8_t *out = fresh(is_outline ? size : 2 * size);
                size_t made = is_outline ? mr_json_outline(&place, text + at, size, 2, out)
                                         : mr_json_to_lines(&place, text + at, size, out);
                CHECK(is_outline || made >= size);
                for (size_t i = 0; i < made; i++)
                    sums[pieces] = sums[pieces] * 31 + out[i];
                free(out);
            }
        }
        CHECK(sums[0] == sums[1]);
    }
}

/* Text of pieces that are likely to meet in files of rows. */
static uint8_t *make_rows(dice *dice, const char *const *pieces, size_t count, size_t len)
{
    uint8_t *text = fresh(len);
    for (size_t at = 0; at < len;) {
        const char *piece = pieces[roll(dice, count)];
        size_t size = strlen(piece) < len - at ? strlen(piece) : len - at;
        memcpy(text + at, piece, size);
        at += size;
        if (!roll(dice, 50))
            text[at - 1] = (uint8_t)roll(dice, 256);
    }
    return text;
}

/* Bytes come back from their text, also into its place; and any text is read in the room that it needs. */
static void check_base64(dice *dice)
{
    size_t size = roll(dice, 70), len = mr_base64_size(size), read, whole = 4 * roll(dice, 9);
    uint8_t *bytes = make_text(dice, size), *text = fresh(len), *others = fresh(whole), *out = fresh(whole / 4 * 3);
    CHECK(mr_base64_put(text, (mr_string){bytes, size}) == text + len);
    CHECK(mr_base64_get((mr_string){text, len}, text, &read) == MR_OK && read == size && !memcmp(text, bytes, size));
    for (size_t i = 0; i < whole; i++)
        others[i] = roll(dice, 30) ? (uint8_t)"ABCxyz0189+/="[roll(dice, 13)] : (uint8_t)roll(dice, 256);
    CHECK(mr_base64_get((mr_string){others, whole}, out, &read) != MR_OK || read <= whole / 4 * 3);
    free(bytes);
    free(text);
    free(others);
    free(out);
}

/* Vectors decode what pieces too short for a vector do, and find the faults of UTF-8 that the plain loop finds. */
static void check_json_string(dice *dice)
{
    static const char *const pieces[] = {"\\u0436",
                                         "\\u4E2d",
                                         " ",
                                         "\\u07ff\\u0800",
                                         "\xC3\xA9",
                                         "u00e9",
                                         "\\n",
                                         "\\\\",
                                         "\\u007f\\u0080",
                                         "\\ud83d\\ude00",
                                         "\xF4\x8F\xBF\xBF",
                                         "\\ud7ff\\ue000"};
    const size_t count = 1 + roll(dice, sizeof pieces / sizeof *pieces), len = 1 + roll(dice, 400);
    uint8_t *text = fresh(len), *expected = fresh(len), *out = fresh(len);
    for (size_t at = 0; at < len;)
        for (const char *piece = pieces[roll(dice, count)]; *piece && at < len;)
            text[at++] = (uint8_t)*piece++;
    for (size_t left = roll(dice, 3); left; left--)
        text[roll(dice, len)] = (uint8_t)roll(dice, 256);
    size_t read = 0, written = 0;
    mr_json_decoded step;
    do {
        step = mr_json_decode(mr_dispatch_at(MR_CPU_SCALAR)->vector, text + read, len - read < 12 ? len - read : 12,
                              expected + written);
        read += step.read;
        written += step.written;
    } while (step.read);
    for (int level = 0; level < MR_CPU_LEVELS; level++) {
        const mr_dispatch *dispatch = mr_dispatch_at((mr_cpu_level)level);
        if (!dispatch)
            continue;
        const mr_json_decoded all = mr_json_decode(dispatch->vector, text, len, out);
        CHECK(all.read == read && all.written == written && !memcmp(out, expected, written));
        CHECK(!all.is_ascii || mr_utf8_valid(out, written) == written);
        CHECK(mr_utf8_is_valid(dispatch->vector, text, len) == (mr_utf8_valid(text, len) == len));
        CHECK(mr_utf8_is_valid(dispatch->vector, out, written) == (mr_utf8_valid(text, read) == read));
    }
    free(text);
    free(expected);
    free(out);
}

void check_readers(void)
{
    static const char *const csv[] = {"1,2.5,x,y,z\n",
                                      "1,2.5,x,y,\xFF\n",
                                      "-77,1e9,\"a \"\"b\"\",,\n",
                                      ",,,,\n",
                                      "\"",
                                      "\n",
                                      "\r\n",
                                      ",",
                                      "123456789012",
                                      "0.25",
                                      "\xC3\xA9",
                                      "\"two\nlines\",",
                                      " 7"};
    static const char *const json[] = {"{\"a\":1,\"b\":2.5,\"d\":{\"c\":\"x\"}}\n",
                                       "{\"a\":1,\"b\":-0.25e3}\n",
                                       "{",
                                       "}",
                                       "\"",
                                       "\\",
                                       "\n",
                                       ":",
                                       ",",
                                       "[",
                                       "]",
                                       "\"a\"",
                                       "{\"d\":{\"c\":\"\\u00e9\\n\"}}\n",
                                       "{\"x\":[1,{}],\"b\":null}\n",
                                       "{\"e\":\"/+Bc\",\"a\":1}\n",
                                       "{\"e\":\"\\/w==\"}\n",
                                       " ",
                                       "17",
                                       "{\"b\":NaN,\"\\q\":-Infinity}\n",
                                       "{\"b\":9007199254740993}\n",
                                       "{\"b\":\"2.5\",\"a\":\"a\"}\n",
                                       "\\ud83d\\ude00"};
    dice dice = {23};
    for (size_t round = 0; round < 20000; round++)
        check_base64(&dice);
    for (size_t round = 0; round < 100000; round++)
        check_json_string(&dice);
    for (size_t round = 0; round < 1200; round++) {
        size_t len = 1 + roll(&dice, round % 100 ? 300 : 3 * MR_CSV_SCAN);
        uint8_t *rows = make_rows(&dice, csv, sizeof csv / sizeof *csv, len);
        uint8_t *lines = make_rows(&dice, json, sizeof json / sizeof *json, len);
        const mr_dispatch *scalar = mr_dispatch_at(MR_CPU_SCALAR);
        uint64_t of_rows = read_csv(scalar, rows, len, round / 2), of_lines = read_json(scalar, lines, len);
        for (int level = 0; level < MR_CPU_LEVELS; level++) {
            const mr_dispatch *dispatch = mr_dispatch_at((mr_cpu_level)level);
            CHECK(!dispatch || read_csv(dispatch, rows, len, round / 2) == of_rows);
            CHECK(!dispatch || read_json(dispatch, lines, len) == of_lines);
        }
        check_documents(lines, len, 1 + roll(&dice, len));
        free(rows);
        free(lines);
    }
}
