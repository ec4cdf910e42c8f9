/* Kernels that read several strings as one text, the backtracker, and the bound of a top-N: none reads beside its
 * input. */
#include "driver.h"

#include "expr/mr_backtrack.h"
#include "expr/mr_find.h"
#include "groupby/mr_top_bound.h"
#include "base/mr_utf8.h"
#include "strings/mr_utf8_strings.h"

#define STRINGS 300

static size_t naive_find(mr_string text, mr_string part)
{
    for (size_t at = 0; at + part.size <= text.size; at++)
        if (!memcmp(text.at + at, part.at, part.size))
            return at;
    return SIZE_MAX;
}

/* Cuts one block into strings with small gaps, the first at its start and the last at its end. */
static uint8_t *cut_strings(dice *dice, mr_string *strings, size_t count)
{
    static const char *const characters[] = {"a", "a", "b", "\xC3\xA9", "\xF0\x9F\x98\x80"};
    size_t starts[STRINGS], used = 0, gap = roll(dice, 7);
    uint8_t *room = fresh(STRINGS * 1000 + 40000);
    for (size_t i = 0; i < count; i++) {
        for (size_t byte = 0; i && byte < gap; byte++)
            room[used++] = (uint8_t)"a\x90"[roll(dice, 2)];
        starts[i] = used;
        for (size_t left = i == 7 ? roll(dice, 9000) : roll(dice, 1 + roll(dice, 200)); left; left--) {
            const char *character = characters[roll(dice, 5)];
            memcpy(room + used, character, strlen(character));
            used += strlen(character);
        }
        used -= used > starts[i] && !roll(dice, 400); /* which may cut a character */
        strings[i].size = used - starts[i];
    }
    uint8_t *block = exact(room, used);
    for (size_t i = 0; i < count; i++)
        strings[i].at = block + starts[i];
    free(room);
    return block;
}

static void check_adjacent(dice *dice, const mr_vector *vector, size_t count)
{
    mr_string strings[STRINGS];
    size_t offsets[STRINGS], valid = 0;
    uint8_t *block = cut_strings(dice, strings, count);
    while (valid < count && mr_utf8_valid(strings[valid].at, strings[valid].size) == strings[valid].size)
        valid++;
    CHECK(mr_utf8_count_valid(vector, strings, count) == valid);
    const mr_string part = {(const uint8_t *)"abaabbaaba", 1 + roll(dice, 10)};
    mr_find_in_all(vector, strings, count, part, offsets);
    for (size_t i = 0; i < count; i++)
        CHECK(offsets[i] == naive_find(strings[i], part));
    free(block);
}

static int32_t classify(void *state, uint32_t point)
{
    return (void)state, (void)point, 1 | MR_SHAPE_BEGINS;
}

/* Searches for \b(.*)\b.+?$ in bytes of any kind. Set 0 has every character. */
static void check_backtrack(dice *dice)
{
    static const mr_regex_instruction program[] = {{MR_REGEX_BOUNDARY, 0, 0},
                                                   {MR_REGEX_SAVE, 0, 0},
                                                   {MR_REGEX_GREEDY, 0, MR_BACKTRACK_NONE},
                                                   {MR_REGEX_SAVE, 1, 0},
                                                   {MR_REGEX_BOUNDARY, 0, 0},
                                                   {MR_REGEX_CHARACTER, 0, 0},
                                                   {MR_REGEX_LAZY, 0, MR_BACKTRACK_NONE},
                                                   {MR_REGEX_TEXT_END, 0, 0},
                                                   {MR_REGEX_MATCH, 0, 0}};
    const uint64_t symbol_sets[] = {1, 1};
    mr_shapes *shapes = fresh_slots(sizeof *shapes);
    mr_backtracker backtracker = {.shapes = shapes, .program = program, .slot_count = 2, .symbol_sets = symbol_sets};
    shapes->points = fresh_slots(MR_SHAPE_POINTS * sizeof *shapes->points);
    shapes->classify = classify;
    for (unsigned byte = 0; byte < 256; byte++) {
        shapes->bytes[byte] = byte < 128 ? MR_SHAPE_BEGINS : MR_SHAPE_WIDE;
        backtracker.byte_sets[byte] = byte < 128 ? 1 | (uint64_t)(byte >= 'a') << MR_BACKTRACK_WORD : 0;
    }
    for (size_t round = 0; round < 2000; round++) {
        const size_t size = roll(dice, 12);
        uint8_t *text = fresh(size);
        uint32_t bounds[2], slots[2];
        int64_t budget = mr_backtrack_budget(size);
        for (size_t at = 0; at < size; at++)
            text[at] = (uint8_t)"aaa  \xC3\xA9\xA9\xE4\xF0"[roll(dice, 10)];
        backtracker.is_bytes = round % 4 == 0;
        mr_status status = mr_backtrack_search(&backtracker, (mr_string){text, size}, 0, &budget, bounds, slots);
        CHECK(status == MR_OK ? bounds[0] == slots[0] && slots[1] < size && bounds[1] == size : status != MR_CORRUPT);
        free(text);
    }
    free(shapes->points);
    free(shapes);
}

static void check_top_bound(dice *dice, size_t rows)
{
    mr_column column = {.type = MR_TYPE_INT, .numbers = fresh(rows * sizeof(uint64_t))};
    uint32_t *selection = fresh(rows * sizeof *selection);
    const mr_top_bound bound = {.descends = (int)roll(dice, 2), .number = roll(dice, 4) << 62};
    size_t before = 0;
    for (size_t i = 0; i < rows; i++) {
        const int64_t value = (int64_t)(column.numbers[i] = roll(dice, 4) << 62);
        before += bound.descends ? value > (int64_t)bound.number : value < (int64_t)bound.number;
    }
    CHECK(mr_top_bound_select(&bound, 1, 0, &column, rows, selection) == before);
    free(column.numbers);
    free(selection);
}

void check_strings(void)
{
    dice dice = {11};
    for (unsigned level = 0; level < MR_CPU_LEVELS; level++) {
        const mr_dispatch *dispatch = mr_dispatch_at((mr_cpu_level)level);
        for (size_t round = 0; dispatch && round < 60; round++)
            check_adjacent(&dice, dispatch->vector, round < 4 ? round : 1 + roll(&dice, STRINGS));
    }
    check_backtrack(&dice);
    for (size_t round = 0; round < 200; round++)
        check_top_bound(&dice, round % 2 ? round % 5 : MR_BATCH - round % 3);
}
