/* Sets, numbers in text, vector loops and cached steps: each set, column and text is a block of its own. */
#include "driver.h"

#include "expr/mr_compute.h"
#include "base/mr_dispatch.h"
#include "formats/mr_selection.h"
#include "expr/mr_vector.h"

#define ROWS 8

static const char *const numbers[] = {"", "7", " +7\t", "NA", "\"", "\"\"", "\"7\"", "\" \"", "1e999", "7x", "-", "  "};

static mr_column column_of(mr_type type, size_t rows)
{
    return (mr_column){.type = type,
                       .null = fresh(rows),
                       .numbers = fresh((rows + 1) * sizeof(uint64_t)),
                       .strings = rows ? fresh(rows * sizeof(mr_string)) : NULL};
}

static void release(mr_column *columns, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(columns[i].null);
        free(columns[i].numbers);
        free(columns[i].strings);
    }
}

/* The set has the even numbers below 2 * count, or texts of as many letters. */
static void check_set(mr_type type, size_t count)
{
    uint8_t *letters = exact("aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa", 32);
    mr_column columns[] = {column_of(type, ROWS), column_of(type, count), column_of(MR_TYPE_BOOL, ROWS)};
    columns[1].numbers[0] = count;
    for (size_t i = 0; i < count; i++) {
        columns[1].numbers[i + 1] = 2 * i;
        columns[1].strings[i] = (mr_string){letters + 32 - 2 * i, 2 * i};
    }
    columns[1].codes = calloc(mr_set_slots(count) + !mr_set_slots(count), sizeof(uint32_t));
    mr_set_index(&columns[1]);
    for (size_t i = 0; i < ROWS; i++) {
        columns[0].numbers[i] = i;
        columns[0].strings[i] = (mr_string){i ? letters + 32 - i : NULL, i};
    }
    mr_computer computer = {.column = columns, .rows = ROWS};
    size_t failed;
    CHECK(mr_compute(&computer, &(mr_step){MR_IS_IN, 2, 0, 1, 0, 0, NULL}, 1, &failed) == MR_OK);
    for (size_t i = 0; i < ROWS; i++)
        CHECK(columns[2].numbers[i] == (i % 2 == 0 && i < 2 * count));
    free(columns[1].codes);
    release(columns, 3);
    free(letters);
}

static void check_parse(mr_type from, mr_type to, const char *text)
{
    mr_column columns[] = {column_of(from, 1), column_of(to, 1)};
    uint8_t *bytes = exact(text, strlen(text));
    columns[0].strings[0] = (mr_string){bytes, strlen(text)};
    mr_computer computer = {.column = columns, .rows = 1};
    size_t failed;
    mr_status status = mr_compute(&computer, &(mr_step){MR_PARSE, 1, 0, 0, 0, 0, NULL}, 1, &failed);
    CHECK(status == MR_OK ? computer.rows == 1 : status == MR_CORRUPT && computer.rows == 0);
    CHECK(status || to != MR_TYPE_INT || columns[1].numbers[0] == (columns[1].nulls ? 0 : 7));
    release(columns, 2);
    free(bytes);
}

static mr_string letters_of(dice *dice, size_t size)
{
    uint8_t *at = fresh(size);
    for (size_t i = 0; i < size; i++)
        at[i] = roll(dice, 8) ? 'a' : 'b';
    return (mr_string){at, size};
}

static void check_find(const mr_vector *vector, dice *dice)
{
    mr_string text = letters_of(dice, roll(dice, 150)), part = letters_of(dice, 1 + roll(dice, 40));
    size_t at = 0;
    while (at + part.size <= text.size && memcmp(text.at + at, part.at, part.size))
        at++;
    CHECK(vector->find(text, part) == (at + part.size <= text.size ? at : SIZE_MAX));
    free((void *)text.at);
    free((void *)part.at);
}

static void check_ints(const mr_vector *vector, dice *dice, size_t rows)
{
    mr_column columns[] = {column_of(MR_TYPE_INT, rows), column_of(MR_TYPE_INT, rows), column_of(MR_TYPE_INT, rows)};
    int64_t *x = (int64_t *)columns[0].numbers, *y = (int64_t *)columns[1].numbers, made;
    unsigned shift = (unsigned)roll(dice, 64);
    int64_t divisor = 1 + (int64_t)(roll(dice, INT64_MAX) >> shift);
    for (size_t i = 0; i < rows; i++) {
        x[i] = (int64_t)roll(dice, UINT64_MAX) >> (roll(dice, 2) ? 0 : 63 - shift) >> (63 - shift);
        y[i] = (int64_t)roll(dice, UINT64_MAX) >> shift;
    }
    mr_computer computer = {.column = columns, .vector = vector, .rows = rows};
    size_t failed;
    for (uint32_t operation = MR_ADD_INT; operation <= MR_MULTIPLY_INT; operation++) {
        int overflows = 0;
        mr_status status = mr_compute(&computer, &(mr_step){operation, 2, 0, 1, 0, 0, NULL}, 1, &failed);
        for (size_t i = 0; i < rows; i++) {
            overflows |= operation == MR_ADD_INT        ? __builtin_add_overflow(x[i], y[i], &made)
                         : operation == MR_SUBTRACT_INT ? __builtin_sub_overflow(x[i], y[i], &made)
                                                        : __builtin_mul_overflow(x[i], y[i], &made);
            CHECK(columns[2].numbers[i] == (uint64_t)made);
        }
        CHECK(status == (overflows ? MR_OVERFLOW : MR_OK));
    }
    for (size_t i = 0; i < rows; i++) {
        x[i] = i < 4 ? (int64_t[]){INT64_MIN, INT64_MAX, -divisor, divisor - 1}[i] : (int64_t)roll(dice, UINT64_MAX);
        y[i] = divisor;
    }
    CHECK(mr_compute(&computer, &(mr_step){MR_FLOOR_INT, 2, 0, 1, 0, 0, NULL}, 1, &failed) == MR_OK);
    for (size_t i = 0; i < rows; i++)
        CHECK((int64_t)columns[2].numbers[i] == x[i] / divisor - (x[i] % divisor < 0));
    release(columns, 3);
}

/* Takes the length of a coded text with nulls, and keeps about `share` of 64 rows. */
static void check_codes(const mr_vector *vector, dice *dice, size_t rows, uint32_t entries, uint64_t share)
{
    mr_column columns[] = {column_of(MR_TYPE_STRING, rows), column_of(MR_TYPE_BOOL, rows), column_of(MR_TYPE_INT, rows),
                           column_of(MR_TYPE_STRING, entries), column_of(MR_TYPE_INT, entries + 1)};
    uint8_t *letters = exact("aaaaaaaa", 8);
    uint32_t *codes = fresh(rows * sizeof *codes), *original = fresh(rows * sizeof *codes);
    mr_column_buffers room[3] = {
        {columns[0].numbers, columns[0].strings, columns[0].null, codes},
        {0},
        {columns[2].numbers, columns[2].strings, columns[2].null, fresh(rows * sizeof *codes)}};
    mr_dictionary dictionary = {1, entries, NULL, columns[3].strings};
    mr_step_cache cache = {.room = {.numbers = columns[4].numbers, .null = columns[4].null}};
    for (size_t i = 0; i < entries; i++)
        columns[3].strings[i] = (mr_string){letters, i % 9};
    columns[0].dictionary = &dictionary;
    columns[0].codes = codes;
    for (size_t i = 0; i < rows; i++) {
        original[i] = codes[i] = (uint32_t)roll(dice, entries + 1);
        columns[0].nulls += columns[0].null[i] = codes[i] == entries;
        columns[0].strings[i] = codes[i] == entries ? (mr_string){0, 0} : dictionary.strings[codes[i]];
        columns[1].numbers[i] = roll(dice, 64) < share && (share == 64 || i / 20 != 9); /* with one long gap */
    }
    const mr_step steps[] = {{MR_LENGTH, 2, 0, 0, 0, 1, NULL},
                             {MR_KEEP, 1, 1, 1, 1, 0, NULL},
                             {MR_TAKE, 0, 0, 0, 0, 0, NULL},
                             {MR_TAKE, 2, 2, 2, 2, 0, NULL}};
    mr_computer computer = {.column = columns, .room = room, .cache = &cache, .vector = vector, .rows = rows};
    size_t failed, kept = 0;
    CHECK(mr_compute(&computer, steps, 4, &failed) == MR_OK);
    CHECK((columns[2].dictionary != NULL) == (rows >= entries));
    for (size_t i = 0; i < rows; i++) {
        if (!columns[1].numbers[i])
            continue;
        size_t size = original[i] == entries ? 0 : original[i] % 9;
        CHECK(codes[kept] == original[i] && columns[0].strings[kept].size == size && columns[2].numbers[kept] == size);
        CHECK((columns[2].nulls && columns[2].null[kept]) == (original[i] == entries));
        CHECK(!columns[2].dictionary || columns[2].codes[kept] == original[i]);
        kept++;
    }
    CHECK(kept == computer.rows);
    release(columns, 5);
    free(letters);
    free(codes);
    free(original);
    free(room[2].codes);
}

/* Two conditions, by code and by value, in both orders. */
static void check_selection(const mr_vector *vector, dice *dice, size_t rows)
{
    uint32_t *codes = fresh(rows * sizeof *codes);
    uint16_t *selection = fresh(MR_BATCH * sizeof *selection);
    uint8_t *passes = exact("\0\1\0\1", 4);
    size_t count = rows, wanted = 0, by_code = roll(dice, 2);
    for (size_t i = 0; i < rows; i++)
        wanted += (codes[i] = (uint32_t)roll(dice, 4)) == 3;
    for (int is_second = 0; is_second < 2; is_second++, by_code = !by_code) {
        const uint16_t *from = is_second ? selection : NULL;
        uint64_t *values = fresh(count * sizeof *values);
        for (size_t i = 0; i < count; i++)
            values[i] = codes[from ? from[i] : i] >> 1;
        count = by_code ? mr_selection_by_code(codes, passes, from, count, selection)
                        : mr_selection_by_value(vector, values, from, count, selection);
        free(values);
    }
    CHECK(count == wanted);
    for (size_t i = 0; i < count; i++)
        CHECK(codes[selection[i]] == 3 && (!i || selection[i - 1] < selection[i]));
    free(codes);
    free(selection);
    free(passes);
}

static void check_vector(const mr_vector *vector)
{
    static const size_t sizes[] = {0, 1, 3, 4, 5, 7, 8, 9, 15, 16, 17, 100, MR_BATCH - 1, MR_BATCH};
    dice dice = {36};
    for (size_t i = 0; i < 3000; i++)
        check_find(vector, &dice);
    for (size_t i = 0; i < 20 * sizeof sizes / sizeof *sizes; i++) {
        check_ints(vector, &dice, sizes[i / 20]);
        check_selection(vector, &dice, sizes[i / 20]);
        check_codes(vector, &dice, sizes[i / 20], (uint32_t[]){0, 1, 20, MR_BATCH}[i % 4],
                    (uint64_t[]){1, 32, 50, 63, 64}[i % 5]);
    }
}

void check_compute(void)
{
    for (mr_cpu_level level = 0; level < MR_CPU_LEVELS; level++)
        if (mr_dispatch_at(level))
            check_vector(mr_dispatch_at(level)->vector);
    for (size_t count = 0; count <= 2 * ROWS; count++) {
        check_set(MR_TYPE_INT, count);
        check_set(MR_TYPE_STRING, count);
    }
    for (size_t i = 0; i < 4 * sizeof numbers / sizeof *numbers; i++)
        check_parse(i & 1 ? MR_TYPE_JSON : MR_TYPE_STRING, i & 2 ? MR_TYPE_FLOAT : MR_TYPE_INT, numbers[i / 4]);
}
