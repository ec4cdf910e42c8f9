/* Conversions of columns: texts in blocks of their own, and an arena that is always a little too small at first. */
#include "driver.h"

#include <math.h>

#include "strings/mr_case.h"
#include "expr/mr_convert.h"

#define ROWS 40

static const char *const pieces[] = {
    "a",
    "Z",
    " ",
    "\t",
    "12",
    "-",
    ".5",
    "e9",
    "abcdefgh",
    "\xC3\xA9",
    "\xC9\x90",
    "\xC4\xB0",
    "\xE1\xBA\x9E",
    "\xF0\x90\x90\x80", /* letters whose case has another size */
    "\xFF",
    "\xE4\xB8", /* no UTF-8 */
};

static mr_string text_of(dice *dice)
{
    char text[200];
    size_t size = 0;
    for (uint64_t n = roll(dice, 12); n; n--) {
        const char *piece = pieces[roll(dice, sizeof pieces / sizeof *pieces)];
        memcpy(text + size, piece, strlen(piece));
        size += strlen(piece);
    }
    return (mr_string){exact(text, size), size};
}

static mr_column column_of(mr_type type, dice *dice)
{
    mr_column made = {type, 0, fresh(ROWS), fresh(ROWS * sizeof(uint64_t)), fresh(ROWS * sizeof(mr_string)), 0,
                      0,    0};
    for (size_t i = 0; i < ROWS; i++) {
        uint64_t bits = roll(dice, 3) ? roll(dice, UINT64_MAX) : (uint64_t)(int64_t)((double)roll(dice, 2000) - 1000);
        double real = (double)(int64_t)bits / 1024;
        if (roll(dice, 2))
            real = ldexp((double)roll(dice, 1000), (int)roll(dice, 600) - 300);
        made.null[i] = !roll(dice, 5);
        made.nulls += made.null[i];
        made.strings[i] = type == MR_TYPE_STRING || type == MR_TYPE_BINARY ? text_of(dice) : (mr_string){0, 0};
        if (type == MR_TYPE_BOOL || type == MR_TYPE_DATE)
            bits = bits & 1;
        made.numbers[i] = bits;
        if (type == MR_TYPE_FLOAT)
            memcpy(&made.numbers[i], &real, sizeof real);
    }
    return made;
}

static void release(mr_column *column)
{
    for (size_t i = 0; (column->type == MR_TYPE_STRING || column->type == MR_TYPE_BINARY) && i < ROWS; i++)
        free((void *)column->strings[i].at);
    free(column->null);
    free(column->numbers);
    free(column->strings);
}

/* Converts a column into one of another type, with as little room as it needs. */
static void convert(mr_conversion operation, mr_type from, mr_type to, dice *dice)
{
    mr_column a = column_of(from, dice), b = column_of(MR_TYPE_STRING, dice), c = column_of(MR_TYPE_STRING, dice);
    mr_column count = column_of(MR_TYPE_INT, dice), out = column_of(to == MR_TYPE_STRING ? MR_TYPE_INT : to, dice);
    const mr_column *second = &a, *third = &a;
    if (operation == MR_ROUND)
        second = &count;
    if (operation == MR_REPLACE || operation == MR_SPLIT_PART) {
        second = &b;
        third = operation == MR_REPLACE ? &c : &count;
    }
    mr_arena arena = {fresh(1), 1, 0};
    mr_status status = MR_NEED_ROOM;
    out.type = to;
    for (int tries = 0; status == MR_NEED_ROOM; tries++) {
        CHECK(tries < 4 * ROWS);
        if (arena.used > arena.room) {
            free(arena.at);
            arena.room = arena.used;
            arena.at = fresh(arena.room);
        }
        arena.used = 0;
        status = mr_convert(operation, &out, &a, second, third, ROWS, &arena);
        CHECK(status != MR_NEED_ROOM || arena.used > arena.room);
    }
    CHECK(status == MR_OK || (status == MR_OVERFLOW && to == MR_TYPE_INT) || from >= MR_TYPE_DECIMAL);
    for (size_t i = 0; i < ROWS && status == MR_OK; i++) {
        CHECK(!(a.nulls && a.null[i]) || out.null[i]);
        if (to == MR_TYPE_STRING && out.strings[i].size) /* all of it can be read */
            free(exact(out.strings[i].at, out.strings[i].size));
    }
    free(arena.at);
    out.type = MR_TYPE_INT;
    release(&a), release(&b), release(&c), release(&count), release(&out);
}

/* No text becomes longer than the header says. */
static void check_case(dice *dice)
{
    for (int i = 0; i < 2000; i++) {
        mr_string text = text_of(dice);
        uint8_t *upper = fresh(MR_CASE_ROOM(text.size) + 1), *lower;
        size_t size = mr_case_change(upper, text.at, text.size, 1), again;
        CHECK(size <= MR_CASE_ROOM(text.size));
        lower = fresh(MR_CASE_ROOM(size) + 1);
        again = mr_case_change(lower, upper, size, 0);
        CHECK(again <= MR_CASE_ROOM(size));
        free(upper);
        free(lower);
        free((void *)text.at);
    }
}

void check_convert(void)
{
    dice dice = {11};
    for (int i = 0; i < 300; i++) {
        for (int operation = MR_SPLIT_PART; operation <= MR_REPLACE; operation++)
            convert((mr_conversion)operation, MR_TYPE_STRING, MR_TYPE_STRING, &dice);
        convert(MR_ADD_KEY, MR_TYPE_STRING, MR_TYPE_STRING, &dice);
        convert(MR_DROP_KEY, MR_TYPE_STRING, MR_TYPE_STRING, &dice);
        convert(MR_SORT_TEXT, MR_TYPE_FLOAT, MR_TYPE_STRING, &dice);
        for (mr_type type = MR_TYPE_INT; type <= MR_TYPE_DECIMAL + 3; type++) {
            int is_number = type == MR_TYPE_INT || type == MR_TYPE_FLOAT || type >= MR_TYPE_DECIMAL;
            if (type != MR_TYPE_STRING && type != MR_TYPE_JSON)
                convert(MR_TO_TEXT, type, MR_TYPE_STRING, &dice);
            if (is_number)
                convert(MR_ROUND, type, type, &dice);
            if (is_number || type == MR_TYPE_STRING)
                convert(MR_TO_INT, type, MR_TYPE_INT, &dice);
        }
        convert(MR_READ_FLOAT, MR_TYPE_STRING, MR_TYPE_FLOAT, &dice);
        convert(MR_TO_TEXT, MR_TYPE_BINARY, MR_TYPE_STRING, &dice);
    }
    check_case(&dice);
}
