/* Join tables of each kind, in a block of exactly their size: built in passes, probed, and probed again when
 * damaged. */
#include "driver.h"
#include "join/mr_lookup.h"

#define ROWS 300

static const uint8_t LETTERS[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";

static mr_column draw_column(dice *dice, mr_type type, size_t rows, uint64_t least, uint64_t span)
{
    mr_column column = {.type = type, .null = fresh(rows), .numbers = fresh(rows * 8), .strings = fresh(rows * 16)};
    for (size_t i = 0; i < rows; i++) {
        column.nulls += column.null[i] = !roll(dice, 9);
        column.numbers[i] = column.null[i] ? 0 : least + roll(dice, span);
        column.strings[i] = (mr_string){LETTERS + column.numbers[i] % 7, column.numbers[i] % 40};
    }
    return column;
}

static void free_column(mr_column *column)
{
    free(column->null);
    free(column->numbers);
    free(column->strings);
}

static int are_equal(const mr_column *a, size_t i, const mr_column *b, size_t j)
{
    if (a->type == MR_TYPE_INT)
        return a->numbers[i] == b->numbers[j];
    return a->strings[i].size == b->strings[j].size && !memcmp(a->strings[i].at, b->strings[j].at, a->strings[i].size);
}

static int is_pair(const mr_column *a, size_t i, const mr_column *b, size_t j)
{
    return !a->null[i] && !b->null[j] && are_equal(a, i, b, j);
}

/* Returns the block of a table with one column of text. */
static uint8_t *build(mr_lookup_table *table, mr_lookup_kind kind, const mr_column *keys, const mr_column *values,
                      size_t rows, size_t *size)
{
    mr_lookup_shape *shape = &table->shape;
    *shape = (mr_lookup_shape){.kind = kind,
                               .has_text_keys = keys->type != MR_TYPE_INT,
                               .least = INT64_MAX,
                               .most = INT64_MIN,
                               .has_starts = 1,
                               .columns = 1,
                               .width = 2};
    mr_lookup_measure(shape, keys, rows);
    shape->text_bytes = mr_lookup_text_bytes(values, rows);
    shape->keys = kind == MR_LOOKUP_DIRECT && shape->rows ? (uint64_t)(shape->most - shape->least) + 1 : shape->rows;
    shape->slots = kind == MR_LOOKUP_HASHED ? shape->rows + 1 : 0;
    shape->bloom_words = kind == MR_LOOKUP_HASHED ? shape->rows / 4 + 1 : 0;
    *size = mr_lookup_layout(table, NULL);
    CHECK(*size);
    uint8_t *block = memset(fresh(*size), 0, *size);
    mr_lookup_layout(table, block);
    uint64_t count = 0, placed = 0, text_end = 0;
    uint32_t numbers[ROWS];
    CHECK(mr_lookup_insert(table, keys, rows, &count) == MR_OK);
    if (kind == MR_LOOKUP_RANKED)
        mr_lookup_rank(table);
    mr_lookup_find(table, keys, rows, numbers);
    mr_lookup_count(table, numbers, rows);
    mr_lookup_sum(table, 1);
    mr_lookup_place(table, keys, rows, &placed, numbers);
    CHECK(mr_lookup_put(table, 0, values, NULL, numbers, rows, &text_end) == MR_OK);
    return block;
}

/* Joins the probes; compares the pairs with nested loops unless `keys` is NULL. */
static void probe(dice *dice, const mr_lookup_table *table, const mr_column *probes, const mr_column *keys,
                  const mr_column *values, size_t rows)
{
    uint32_t numbers[ROWS], mine[MR_BATCH], held[MR_BATCH];
    uint8_t passes[ROWS];
    mr_column got = draw_column(dice, MR_TYPE_STRING, MR_BATCH, 0, 1);
    mr_lookup_cursor cursor = {0};
    size_t found, next = 0; /* in the product of probes and rows */
    mr_lookup_find(table, probes, ROWS, numbers);
    mr_lookup_test(table, probes, ROWS, passes);
    while ((found = mr_lookup_pairs(table, MR_LOOKUP_INNER, numbers, ROWS, &cursor, mine, held))) {
        mr_lookup_get(table, 0, held, found, &got);
        for (size_t at = 0; at < found; at++, next++) {
            CHECK(got.strings[at].at + got.strings[at].size <= table->text + table->shape.text_bytes);
            if (!keys)
                continue;
            while (!is_pair(probes, next / rows, keys, next % rows))
                CHECK(++next < ROWS * rows);
            CHECK(passes[next / rows] && got.null[at] == values->null[next % rows]);
            CHECK(are_equal(&got, at, values, next % rows) && (cursor.is_identity || mine[at] == next / rows));
        }
    }
    for (; keys && next < ROWS * rows; next++)
        CHECK(!is_pair(probes, next / rows, keys, next % rows));
    free_column(&got);
}

void check_lookup(void)
{
    dice dice = {7};
    for (unsigned round = 0; round < 200; round++) {
        mr_type type = round % 4 == 3 ? MR_TYPE_STRING : MR_TYPE_INT;
        size_t rows = round < 8 ? round / 4 : 1 + roll(&dice, ROWS), size;
        uint64_t span = 1 + roll(&dice, round % 8 < 4 ? 20 : 2000), least = roll(&dice, 4000) - 2000;
        mr_column keys = draw_column(&dice, type, rows, least, span);
        mr_column values = draw_column(&dice, MR_TYPE_STRING, rows, 0, 1000);
        mr_column probes = draw_column(&dice, type, ROWS, least - 70, span + 140);
        mr_lookup_table table;
        uint8_t *block = build(&table, round % 4 == 3 ? MR_LOOKUP_HASHED : round % 4, &keys, &values, rows, &size);
        probe(&dice, &table, &probes, &keys, &values, rows);
        for (unsigned damage = 0; damage < 40; damage++)
            block[roll(&dice, size)] = (uint8_t)roll(&dice, 256);
        probe(&dice, &table, &probes, NULL, NULL, rows);
        free(block);
        free_column(&keys);
        free_column(&values);
        free_column(&probes);
    }
}
