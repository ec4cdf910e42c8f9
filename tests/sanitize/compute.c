/* Sets and the reading of numbers: each set and each text is a block of its own. */
#include "driver.h"

#include "mr_compute.h"

#define ROWS 8

static const char *const numbers[] = {"", "7", " +7\t", "NA", "\"", "\"\"", "\"7\"", "\" \"", "1e999", "7x", "-", "  "};

static mr_column column_of(mr_type type, size_t rows)
{
    return (mr_column){.type = type, .null = fresh(rows), .numbers = fresh((rows + 1) * sizeof(uint64_t)),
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
    uint8_t *letters = exact("aaaaaaaaaaaaaaaa", 16);
    mr_column columns[] = {column_of(type, ROWS), column_of(type, count), column_of(MR_TYPE_BOOL, ROWS)};
    columns[1].numbers[0] = count;
    for (size_t i = 0; i < count; i++) {
        columns[1].numbers[i + 1] = 2 * i;
        columns[1].strings[i] = (mr_string){letters + 16 - 2 * i, 2 * i};
    }
    for (size_t i = 0; i < ROWS; i++) {
        columns[0].numbers[i] = i;
        columns[0].strings[i] = (mr_string){i ? letters + 16 - i : NULL, i};
    }
    mr_computer computer = {.column = columns, .rows = ROWS};
    size_t failed;
    CHECK(mr_compute(&computer, &(mr_step){MR_IS_IN, 2, 0, 1, 0}, 1, &failed) == MR_OK);
    for (size_t i = 0; i < ROWS; i++)
        CHECK(columns[2].numbers[i] == (i % 2 == 0 && i < 2 * count));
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
    mr_status status = mr_compute(&computer, &(mr_step){MR_PARSE, 1, 0, 0, 0}, 1, &failed);
    CHECK(status == MR_OK ? computer.rows == 1 : status == MR_CORRUPT && computer.rows == 0);
    CHECK(status || to != MR_TYPE_INT || columns[1].numbers[0] == (columns[1].nulls ? 0 : 7));
    release(columns, 2);
    free(bytes);
}

void check_compute(void)
{
    for (size_t count = 0; count <= ROWS; count++) {
        check_set(MR_TYPE_INT, count);
        check_set(MR_TYPE_STRING, count);
    }
    for (size_t i = 0; i < 4 * sizeof numbers / sizeof *numbers; i++)
        check_parse(i & 1 ? MR_TYPE_JSON : MR_TYPE_STRING, i & 2 ? MR_TYPE_FLOAT : MR_TYPE_INT, numbers[i / 4]);
}
