/* Cells: made of JSON, damaged or cut off, and given to each reader; and from cells to Arrow and back. */
#include "driver.h"
#include "expr/mr_cell_functions.h"
#include "expr/mr_list_functions.h"
#include "values/mr_cell_arrow.h"
#include "values/mr_cell_json.h"
#include "values/mr_wide.h"

#define ROUNDS 20000
#define ROOM 1024
#define NODES 7
#define KEY(name) {(const uint8_t *)"\"" name "\":", sizeof name + 2}

/* list<struct<s: string, n: list<int64>, b: bool, f: double>> */
static const mr_layout LAYOUT[NODES] = {
    {.kind = MR_LAYOUT_LIST, .children = 1, .nodes = 7},
    {.kind = MR_LAYOUT_STRUCT, .children = 4, .nodes = 6},
    {.kind = MR_LAYOUT_STRING, .nodes = 1, .key = KEY("s")},
    {.kind = MR_LAYOUT_LIST, .children = 1, .nodes = 2, .key = KEY("n")},
    {.kind = MR_LAYOUT_INT, .width = 8, .nodes = 1},
    {.kind = MR_LAYOUT_BOOL, .width = 1, .nodes = 1, .key = KEY("b")},
    {.kind = MR_LAYOUT_FLOAT, .width = 8, .nodes = 1, .key = KEY("f")},
};
static const mr_layout *const INTS = &LAYOUT[3];
static const char TEXT[] = "[{\"s\":\"a\\nb\",\"n\":[1,-2],\"b\":true,\"f\":0.5},null,"
                           "{\"s\":\"fifteen letters\",\"n\":[null,3],\"b\":null,\"f\":1e+300}]";

static mr_string copy_of(const void *bytes, size_t size)
{
    return (mr_string){exact(bytes, size), size};
}

static void release(mr_string string)
{
    free((void *)(uintptr_t)string.at);
}

/* Returns a copy that may be shorter, and may have other bytes. */
static mr_string damaged(dice *dice, mr_string whole)
{
    const size_t size = roll(dice, 4) ? whole.size : roll(dice, whole.size + 1);
    uint8_t *bytes = exact(whole.at, size);
    for (uint64_t changes = roll(dice, 3); size && changes; changes--)
        bytes[roll(dice, size)] = roll(dice, 2) ? (uint8_t)roll(dice, 256) : whole.at[roll(dice, whole.size)];
    return (mr_string){bytes, size};
}

static mr_string cell_of(const mr_layout *layout, const char *text)
{
    uint8_t bytes[ROOM];
    mr_room_left room = {bytes, bytes + ROOM};
    CHECK(mr_cell_from_json(layout, (mr_string){(const uint8_t *)text, strlen(text)}, &room) == MR_OK);
    return copy_of(bytes, (size_t)(room.at - bytes));
}

static void *zeros(size_t size)
{
    return memset(fresh(size), 0, size);
}

/* Makes arrays of a cell in buffers of exactly the counted sizes, and a cell of these. Returns 0 if it is refused. */
static int through_arrow(mr_string cell, mr_room_left *room)
{
    mr_arrow_target targets[NODES] = {{.offset_width = 4}, {0}, {.offset_width = 8}, {.offset_width = 4}};
    mr_arrow_source sources[NODES];
    if (mr_cell_to_arrow(LAYOUT, targets, cell, 0) != MR_OK)
        return 0;
    for (size_t node = 0; node < NODES; node++) {
        mr_arrow_target *target = &targets[node];
        const size_t bitmap_size = (target->length + 7) / 8;
        const size_t size = target->length * LAYOUT[node].width + (target->length + 1) * target->offset_width;
        target->valid = target->nulls ? zeros(bitmap_size) : NULL;
        target->values = zeros(LAYOUT[node].kind == MR_LAYOUT_BOOL ? bitmap_size : size);
        target->text = fresh(target->text_size);
        sources[node] = (mr_arrow_source){target->valid,  target->values,    target->text,         0,
                                          target->length, target->text_size, target->offset_width, 0};
        target->length = target->nulls = target->text_size = 0;
    }
    CHECK(mr_cell_to_arrow(LAYOUT, targets, cell, 1) == MR_OK);
    size_t row = 0;
    uint64_t end;
    const mr_status status = mr_cells_from_arrow(LAYOUT, sources, 1, &row, 1, room->at, room, &end);
    for (size_t node = 0; node < NODES; node++) {
        free(targets[node].valid);
        free(targets[node].values);
        free(targets[node].text);
    }
    return status == MR_OK;
}

static void take_apart(dice *dice, mr_string cell, uint8_t *bytes, size_t size)
{
    static const mr_list_operation OPERATIONS[] = {MR_LEN, MR_GET, MR_SUM, MR_MAX, MR_SLICE, MR_SORT, MR_UNIQUE};
    mr_list_call call = {.operation = OPERATIONS[roll(dice, 7)], .type = MR_TYPE_INT, .layout = INTS};
    uint64_t index = roll(dice, 7) - 3;
    uint64_t number;
    uint8_t null;
    mr_string list;
    const mr_column lists = {.type = MR_TYPE_BINARY, .strings = &cell};
    const mr_column indices = {.type = MR_TYPE_INT, .numbers = &index};
    const mr_type type = call.operation >= MR_SLICE ? MR_TYPE_BINARY : MR_TYPE_INT;
    mr_column out = {.type = type, .null = &null, .numbers = &number, .strings = &list};
    mr_arena arena = {.at = bytes, .room = size};
    mr_list_compute(&call, &out, &lists, &indices, &indices, 1, &arena);
}

static void compute(dice *dice, mr_string cell, mr_room_left room)
{
    const mr_cell_operation operation = (mr_cell_operation)roll(dice, MR_WIDE_MULTIPLY + 1);
    const unsigned scale = (unsigned)roll(dice, MR_WIDE_DIGITS + 1);
    const mr_cell_call call = {operation,     INTS, (unsigned)roll(dice, 5), scale, (unsigned)roll(dice, 19),
                               MR_WIDE_DIGITS};
    uint64_t count = roll(dice, UINT64_MAX) >> roll(dice, 64);
    uint64_t number;
    uint8_t null;
    mr_string result;
    const mr_column cells = {.type = MR_TYPE_BINARY, .strings = &cell};
    const mr_column counts = {.type = MR_TYPE_INT, .numbers = &count};
    mr_column out = {.type = MR_TYPE_BINARY, .null = &null, .numbers = &number, .strings = &result};
    size_t row = 0;
    const mr_status status = mr_cell_compute(&call, &out, &cells, &counts, &counts, &row, 1, &room);
    CHECK(row == (status == MR_OK));
}

void check_cells(void)
{
    dice dice = {57};
    const mr_string text = {(const uint8_t *)TEXT, sizeof TEXT - 1};
    const mr_string cell = cell_of(LAYOUT, TEXT);
    const mr_string lists[2] = {cell_of(INTS, "[3,9223372036854775807,3]"), cell_of(INTS, "[2,null,1]")};
    uint8_t results[ROOM];
    mr_room_left room = {results, results + ROOM};
    CHECK(mr_cell_to_json(LAYOUT, cell, MR_LIST_NAMES, &room) == MR_OK);
    CHECK(room.at == results + text.size && !memcmp(results, text.at, text.size));
    room.at = results;
    CHECK(through_arrow(cell, &room) && room.at == results + cell.size && !memcmp(results, cell.at, cell.size));
    for (int round = 0; round < ROUNDS; round++) {
        const size_t size = roll(&dice, 2) ? ROOM : roll(&dice, text.size);
        uint8_t *bytes = fresh(size);
        const mr_room_left empty = {bytes, bytes + size};
        const mr_string bad_cell = damaged(&dice, cell);
        const mr_string bad_text = damaged(&dice, text);
        const mr_string bad_list = damaged(&dice, lists[round % 2]);
        const mr_string number = damaged(&dice, (mr_string){cell.at + roll(&dice, 20), MR_WIDE_BYTES + roll(&dice, 2)});
        room = empty;
        mr_cell_to_json(LAYOUT, bad_cell, MR_LIST_NULLS, &room);
        room = empty;
        through_arrow(bad_cell, &room);
        room = empty;
        mr_cell_from_json(LAYOUT, bad_text, &room);
        room = empty;
        mr_json_normalize(bad_text, MR_LIST_NAMES, &room);
        take_apart(&dice, bad_list, bytes, size);
        compute(&dice, bad_list, empty);
        compute(&dice, bad_text, empty);
        compute(&dice, number, empty);
        release(bad_cell);
        release(bad_text);
        release(bad_list);
        release(number);
        free(bytes);
    }
    release(cell);
    release(lists[0]);
    release(lists[1]);
}
