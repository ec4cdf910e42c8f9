/* Column chunks of each width: appended in pieces, encoded, decoded, and decoded again when damaged or cut off. */
#include "driver.h"
#include "formats/mr_chunk.h"
#include "base/mr_hash.h"

#define SEED 7
#define TEXT_SIZE 300

static mr_column empty_column(mr_type type, size_t rows)
{
    return (mr_column){
        .type = type, .null = fresh(rows), .numbers = fresh(rows * 8), .strings = fresh(rows * sizeof(mr_string))};
}

static void free_column(mr_column *column)
{
    free(column->null);
    free(column->numbers);
    free(column->strings);
}

static mr_column draw_column(dice *dice, mr_type type, size_t rows, const uint8_t *text)
{
    static const uint64_t SPANS[] = {1, 200, 60000, 1ull << 31, UINT64_MAX};
    uint64_t base = roll(dice, UINT64_MAX), span = SPANS[roll(dice, 5)], has_nulls = roll(dice, 2);
    mr_column column = empty_column(type, rows);
    for (size_t i = 0; i < rows; i++) {
        column.nulls += column.null[i] = has_nulls && !roll(dice, 50);
        column.numbers[i] = column.null[i] ? 0 : base + roll(dice, span);
        size_t size = column.numbers[i] % TEXT_SIZE;
        column.strings[i] = (mr_string){text + TEXT_SIZE - size, size};
    }
    return column;
}

static void compare(const mr_column *found, const mr_column *wanted, const uint16_t *order, size_t rows)
{
    for (size_t i = 0; i < rows; i++) {
        mr_string text = wanted->strings[order[i]];
        CHECK((found->nulls && found->null[i]) == wanted->null[order[i]]);
        if (mr_type_is_text(wanted->type))
            CHECK(found->strings[i].size == text.size && !memcmp(found->strings[i].at, text.at, text.size));
        else
            CHECK(found->numbers[i] == wanted->numbers[order[i]]);
    }
}

/* Decodes a changed chunk whose checksum holds, so that only the checks of its lengths protect the reader. */
static void damage(dice *dice, const uint8_t *chunk, size_t size, mr_type type, size_t rows)
{
    size = roll(dice, 3) ? size : 5 + roll(dice, size - 4);
    rows = roll(dice, 3) ? rows : 1 + roll(dice, MR_BATCH);
    uint8_t *data = exact(chunk, size), *text = fresh(size);
    mr_column column = empty_column(type, rows);
    data[4 + roll(dice, size > 24 && roll(dice, 2) ? 20 : size - 4)] ^= (uint8_t)(1 << roll(dice, 8));
    CHECK(mr_chunk_decode(data, size, rows, SEED, &column, text) == MR_CORRUPT);
    uint32_t check = (uint32_t)(mr_hash_xxh3(data + 4, size - 4, 0) + SEED);
    memcpy(data, &check, 4);
    if (mr_chunk_decode(data, size, rows, SEED, &column, text) == MR_OK && mr_type_is_text(type))
        for (size_t i = 0; i < rows; i++)
            CHECK(column.strings[i].at >= text &&
                  column.strings[i].size <= (size_t)(text + size - column.strings[i].at));
    free_column(&column);
    free(data);
    free(text);
}

static void round_trip(dice *dice, mr_chunk *chunk, mr_type type, size_t rows, const uint8_t *text)
{
    mr_column column = draw_column(dice, type, rows, text), found = empty_column(type, rows);
    uint16_t *order = fresh(rows * sizeof(*order));
    for (size_t i = 0; i < rows; i++)
        order[i] = (uint16_t)roll(dice, rows);
    chunk->text = fresh(mr_chunk_text_size(&column, order, rows));
    for (size_t held = 0, count; held < rows; held += count) {
        count = 1 + roll(dice, rows - held);
        mr_column piece = column;
        piece.nulls = 0;
        for (size_t i = 0; i < count; i++)
            piece.nulls += column.null[order[held + i]];
        mr_chunk_append(chunk, held, &piece, order + held, count);
    }
    uint8_t *out = fresh(mr_chunk_bound(chunk, rows));
    size_t size = mr_chunk_encode(chunk, rows, SEED, out);
    uint8_t *data = exact(out, size), *strings = fresh(size);
    CHECK(mr_chunk_decode(data, size, rows, SEED + 1, &found, strings) == MR_CORRUPT);
    CHECK(mr_chunk_decode(data, size, rows, SEED, &found, strings) == MR_OK);
    compare(&found, &column, order, rows);

    uint64_t *before = memset(fresh(rows * 8), 0, rows * 8), *after = memset(fresh(rows * 8), 0, rows * 8);
    mr_chunk_hash(&column, rows, before);
    mr_chunk_hash(&found, rows, after);
    for (size_t i = 0; i < rows; i++)
        CHECK(after[i] == before[order[i]]);

    for (int i = 0; i < 20; i++)
        damage(dice, data, size, type, rows);
    void *blocks[] = {order, chunk->text, out, data, strings, before, after};
    for (size_t i = 0; i < sizeof blocks / sizeof *blocks; i++)
        free(blocks[i]);
    free_column(&column);
    free_column(&found);
}

void check_chunks(void)
{
    static const size_t ROWS[] = {1, 7, 8, 9, 100, MR_BATCH - 1, MR_BATCH};
    dice dice = {5};
    uint8_t *text = make_text(&dice, TEXT_SIZE);
    mr_chunk *chunk = memset(fresh(sizeof(*chunk)), 0, sizeof(*chunk));
    for (size_t i = 0; i < 280; i++)
        round_trip(&dice, chunk, i % 2 ? MR_TYPE_STRING : MR_TYPE_INT, ROWS[i % 7], text);
    free(chunk);
    free(text);
}
