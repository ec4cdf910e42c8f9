#include "groupby/mr_gather.h"

#include <math.h>
#include <string.h>

#include "aggregates/mr_big.h"
#include "values/mr_cell.h"
#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"
#include "aggregates/mr_series.h"
#include "values/mr_value.h"
#include "groupby/mr_value_log.h"

#define TEXT_MAX ((size_t)1 << 20) /* a batch with more text is complete */
#define REGISTERS ((uint64_t)1 << MR_SERIES_PRECISION)

static int is_of_series(const mr_result *result)
{
    return result->kind >= MR_RESULT_LARGEST;
}

static int is_list(const mr_result *result)
{
    return result->kind >= MR_RESULT_TOP && result->kind <= MR_RESULT_ALL;
}

/* ---- a group --------------------------------------------------------------------------- */

/* Copies a string into the text of its result. */
static mr_status keep_string(mr_gather *gather, uint32_t r, mr_string string)
{
    mr_text *text = &gather->text[r];
    size_t start = text->used;
    mr_status status = mr_text_add(text, string);
    gather->table->column[r].strings[gather->rows] = (mr_string){(const uint8_t *)(uintptr_t)start, string.size};
    return status;
}

/* Whether the lists of a result are cells (mr_cell.h), and not JSON. */
static int has_cells(const mr_gather *gather, uint32_t r)
{
    return gather->table->column[r].type == MR_TYPE_BINARY;
}

static mr_status begin_list(mr_gather *gather, uint32_t r)
{
    static const uint8_t header[MR_CELL_HEADER];
    mr_text *text = &gather->text[r];
    return has_cells(gather, r) ? mr_text_add(text, (mr_string){header, sizeof header}) : mr_list_begin(text);
}

/* Appends a value `times` times. */
static mr_status add_to_list(mr_gather *gather, uint32_t r, mr_value value, uint64_t times)
{
    mr_text *text = &gather->text[r];
    if (!has_cells(gather, r))
        return mr_list_add(text, gather->style, value, times);
    const int is_text = mr_type_is_text(value.type);
    const size_t size = is_text ? value.text.size + (value.text.size >= 0x7F ? 5 : 1) : 1 + mr_plain_width(value.type);
    text->want = SIZE_MAX / 2;
    if (times > SIZE_MAX / 4 / size || !mr_text_has_room(text, times * size + MR_MEMBER_NUMBER_ROOM))
        return MR_NEED_ROOM;
    mr_room_left room = {text->at + text->used, text->at + text->room};
    for (; times; times--) {
        if (is_text) /* an empty string may have no address, which would make it a null */
            mr_member_put(&room, value.text.size ? value.text : (mr_string){text->at, 0});
        else
            mr_member_put_number(&room, value.type, value.number);
    }
    text->used = (size_t)(room.at - text->at);
    return MR_OK;
}

static void end_list(mr_gather *gather, uint32_t r)
{
    const mr_result *result = &gather->table->result[r];
    mr_text *text = &gather->text[r];
    size_t start = gather->gathered[r].start;
    if (has_cells(gather, r)) {
        const mr_state *states = gather->table->folder->states->state;
        const mr_type type = result->kind == MR_RESULT_TOP ? states[result->index].type : result->type;
        mr_room_left room = {text->at + text->used, text->at + text->room};
        mr_list_cell_finish(&room, text->at + start, mr_plain_width(type), result->kind == MR_RESULT_LARGEST);
        text->used = (size_t)(room.at - text->at);
    } else {
        mr_list_end(text, start, result->kind == MR_RESULT_LARGEST);
    }
    gather->table->column[r].strings[gather->rows] = (mr_string){(const uint8_t *)(uintptr_t)start, text->used - start};
}

/* Makes a list of the values that a state has. */
static mr_status list_top(mr_gather *gather, uint32_t r)
{
    const mr_state_folder *folder = gather->table->folder;
    const mr_state *state = &folder->states->state[gather->table->result[r].index];
    const uint64_t *words = folder->row + state->at;
    mr_status status = MR_OK;
    for (uint64_t i = 0; status == MR_OK && i < words[0]; i++) {
        mr_value value = {state->type, 0, {0, 0}};
        if (mr_type_is_text(state->type))
            value.text = (mr_string){(const uint8_t *)(uintptr_t)words[1 + 2 * i], (size_t)words[2 + 2 * i]};
        else
            value.number =
                state->type == MR_TYPE_FLOAT ? mr_float_of_ordered(words[1 + i]) : words[1 + i] ^ MR_ORDERED_SIGN;
        status = add_to_list(gather, r, value, 1);
    }
    if (status == MR_OK)
        end_list(gather, r);
    return status;
}

/* Finds out which values of its series a result wants. */
static void choose(const mr_result *result, mr_gathered *gathered)
{
    uint64_t values = gathered->values;
    if (result->kind == MR_RESULT_LARGEST)
        gathered->first = values > result->part ? values - result->part : 0;
    if (!values || result->kind < MR_RESULT_AT)
        return;
    unsigned __int128 place = (unsigned __int128)(result->kind == MR_RESULT_AT ? values : values - 1) * result->part;
    gathered->first = (uint64_t)(place / result->whole);
    gathered->part = (uint64_t)(place % result->whole);
    if (result->kind == MR_RESULT_AT && !gathered->part && gathered->first)
        gathered->first--;                                      /* so many values are at this place or before it */
    if (result->kind == MR_RESULT_BETWEEN && result->more[0]) { /* the nearer neighbour; of equals, the later one */
        gathered->first += gathered->part >= result->whole - gathered->part;
        gathered->part = 0;
    }
}

/* Begins what a result makes of the open row. */
static mr_status begin_result(mr_gather *gather, uint32_t r)
{
    const mr_result *result = &gather->table->result[r];
    const uint64_t *group = gather->table->folder->row;
    mr_column *column = &gather->table->column[r];
    mr_gathered *gathered = &gather->gathered[r];
    if (!is_of_series(result) && result->kind != MR_RESULT_TOP)
        return mr_type_is_text(column->type) ? keep_string(gather, r, column->strings[gather->rows]) : MR_OK;
    *gathered = (mr_gathered){.start = gathered->start};
    gathered->values = group[0] - group[gather->table->folder->states->state[result->nulls].at];
    choose(result, gathered);
    if (!is_list(result)) {
        if (!mr_type_is_text(column->type))
            column->numbers[gather->rows] = 0;
        return MR_OK;
    }
    mr_status status = begin_list(gather, r);
    return status == MR_OK && result->kind == MR_RESULT_TOP ? list_top(gather, r) : status;
}

static mr_status open_row(mr_gather *gather, const uint8_t *key, size_t key_size, const uint8_t *value,
                          size_t value_size)
{
    mr_result_table *table = gather->table;
    uint8_t *spare = table->spare;
    for (uint32_t r = 0; r < table->results; r++) {
        table->column[r].null[gather->rows] = 0;
        gather->gathered[r].start = gather->text[r].used;
    }
    mr_status status = mr_result_read_group(table, key, key_size, value, value_size, gather->rows, &spare);
    for (uint32_t r = 0; status == MR_OK && r < table->results; r++) {
        gather->needy = r;
        status = begin_result(gather, r);
    }
    if (status == MR_NEED_ROOM) /* the row will be opened anew */
        for (uint32_t r = 0; r < table->results; r++)
            gather->text[r].used = gather->gathered[r].start;
    gather->open = status == MR_OK;
    gather->key_size = key_size;
    return status;
}

/* ---- its series ------------------------------------------------------------------------ */

/* Reads the value that stands in the place of a record. Returns 0 if there is none. */
static int get_value(const mr_result *result, const uint8_t *at, const uint8_t *end, mr_value *found)
{
    int null = 0;
    size_t escapes;
    found->type = result->type;
    if (result->kind == MR_RESULT_ALL) { /* behind the numbers of task and row */
        for (int i = 0; at && i < 2; i++)
            at = mr_ordered_get(at, end, MR_TYPE_INT, 0, &null, &found->number, &found->text, &escapes);
        if (at && result->type == MR_TYPE_FLOAT) {
            if (end - at == 8)
                memcpy(&found->number, at, 8);
            return end - at == 8;
        }
    }
    at = at ? mr_ordered_get(at, end, result->type, 1, &null, &found->number, &found->text, &escapes) : 0;
    return at == end && !null;
}

/* Notes the rank of a register, of which the last record has the largest. */
static mr_status sketch(mr_gathered *gathered, const uint8_t *place, size_t size)
{
    uint64_t at = size == 3 ? (uint64_t)place[0] << 8 | place[1] : REGISTERS;
    if (at >= REGISTERS || at < gathered->first || !place[2] || place[2] > mr_hyperloglog_rank_max(MR_SERIES_PRECISION))
        return MR_CORRUPT;
    if (at != gathered->first)
        gathered->ranks[gathered->number]++;
    gathered->first = at;
    gathered->number = place[2];
    return MR_OK;
}

/* Sets a number to an int or a finite double. */
static void set_big(mr_big *big, mr_type type, uint64_t number)
{
    if (type == MR_TYPE_FLOAT)
        mr_big_set_double(big, number);
    else
        mr_big_set(big, &number, 1, 0);
}

/* Returns the bits of the double nearest to a + (b - a) part / whole. If one of them is no finite number, it is their
 * sum, in which an infinity outweighs any number. */
static uint64_t between(mr_type type, uint64_t a, uint64_t b, uint64_t part, uint64_t whole)
{
    mr_big one, other, weight, before, behind;
    double left, right;
    memcpy(&left, &a, sizeof left);
    memcpy(&right, &b, sizeof right);
    if (type == MR_TYPE_FLOAT && (left - left != 0 || right - right != 0)) {
        left += part ? right : 0;
        memcpy(&a, &left, sizeof a);
        return left != left ? MR_SUM_NAN : a;
    }
    if (type == MR_TYPE_FLOAT && !part)
        return a;
    if (type == MR_TYPE_FLOAT && part == whole - part && fabs(left + right) > 0x1p-1000 &&
        fabs(left + right) < INFINITY) {
        left = (left + right) / 2; /* rounded once, because halving is exact here */
        memcpy(&a, &left, sizeof a);
        return a;
    }
    set_big(&one, type, a);
    set_big(&other, type, b);
    mr_big_set_word(&weight, whole - part, 0);
    mr_big_multiply(&before, &one, &weight);
    mr_big_set_word(&weight, part, 0);
    mr_big_multiply(&behind, &other, &weight);
    behind.negative = !behind.negative;
    mr_big_subtract(&one, &before, &behind);
    mr_big_set_word(&before, whole, 0);
    mr_big_set_word(&behind, mr_decimal_unit(type), 0);
    mr_big_multiply(&weight, &before, &behind);
    return mr_big_nearest(&one, &weight, 0) | (one.count && one.negative ? MR_SUM_SIGN : 0);
}

/* Gives a result a value that occurs `times` times, behind `seen` others. */
static mr_status take(mr_gather *gather, uint32_t r, const uint8_t *place, const uint8_t *end, uint64_t times)
{
    const mr_result *result = &gather->table->result[r];
    mr_gathered *gathered = &gather->gathered[r];
    mr_column *column = &gather->table->column[r];
    uint64_t before = gather->seen, first = gathered->first, behind = before + times;
    mr_value found;
    if (result->kind == MR_RESULT_ABOUT)
        return sketch(gathered, place, (size_t)(end - place));
    if (result->kind == MR_RESULT_DIFFERENT) {
        column->numbers[gather->rows]++;
        return MR_OK;
    }
    int is_second = result->kind == MR_RESULT_BETWEEN && gathered->part && before <= first + 1 && first + 1 < behind;
    if (behind <= first || (!is_list(result) && before > first && !is_second))
        return MR_OK;
    if (!get_value(result, place, end, &found))
        return MR_CORRUPT;
    if (is_list(result))
        return add_to_list(gather, r, found, before < first ? behind - first : times);
    if (mr_type_is_text(column->type))
        return keep_string(gather, r, found.text);
    if (result->kind == MR_RESULT_AT) {
        column->numbers[gather->rows] = found.number;
        return MR_OK;
    }
    if (before <= first)
        gathered->number = found.number;
    if (is_second || !gathered->part)
        column->numbers[gather->rows] =
            between(result->type, gathered->number, found.number, gathered->part, result->whole);
    return MR_OK;
}

/* Gives the selection a pack, or a value that follows packs. Only quantiles of numbers have them. */
static mr_status collect(mr_gather *gather, const uint8_t *place, const uint8_t *place_end, uint64_t times,
                         const uint8_t *pack, const uint8_t *pack_end)
{
    const mr_result_table *table = gather->table;
    mr_value found;
    for (uint32_t r = 0; !gather->quantile && r < table->results; r++) {
        const mr_result *result = &table->result[r];
        if (result->kind >= MR_RESULT_AT && result->index == gather->series && !mr_type_is_text(result->type) &&
            gather->selection && !gather->seen) {
            gather->quantile = result;
            mr_selection_begin(gather->selection, gather->gathered[r].values);
        }
    }
    if (!gather->quantile || (times && !get_value(gather->quantile, place, place_end, &found)))
        return MR_CORRUPT;
    int is_added = times ? mr_selection_add(gather->selection, mr_value_word(found.type, found.number), times)
                         : mr_selection_add_pack(gather->selection, pack, pack_end);
    gather->seen = gather->selection->seen;
    return is_added ? MR_OK : MR_CORRUPT;
}

static mr_status select_quantile(mr_gather *gather, uint32_t r)
{
    const mr_result *result = &gather->table->result[r];
    const mr_gathered *gathered = &gather->gathered[r];
    const int has_two = result->kind == MR_RESULT_BETWEEN && gathered->part;
    uint64_t words[2];
    if (result->kind < MR_RESULT_AT || !gathered->values ||
        !mr_selection_find(gather->selection, gathered->first, has_two, words))
        return MR_CORRUPT;
    uint64_t a = mr_value_of_word(result->type, words[0]), b = mr_value_of_word(result->type, words[has_two]);
    gather->table->column[r].numbers[gather->rows] =
        result->kind == MR_RESULT_AT ? a : between(result->type, a, b, gathered->part, result->whole);
    return MR_OK;
}

/* Completes the results of the series that is at its end. */
static mr_status end_series(mr_gather *gather)
{
    for (uint32_t r = 0; gather->in_series && r < gather->table->results; r++) {
        const mr_result *result = &gather->table->result[r];
        mr_gathered *gathered = &gather->gathered[r];
        if (!is_of_series(result) || result->index != gather->series)
            continue;
        if (gathered->values != gather->seen || (gather->quantile && select_quantile(gather, r) != MR_OK))
            return MR_CORRUPT;
        gathered->complete = 1;
        if (result->kind == MR_RESULT_ABOUT) {
            uint64_t empty = REGISTERS;
            gathered->ranks[gathered->number]++;
            gathered->ranks[0] = 0; /* before the first record, register 0 seemed to end */
            for (unsigned rank = 1; rank < MR_HYPERLOGLOG_RANKS; rank++)
                empty -= gathered->ranks[rank];
            gathered->ranks[0] = (uint32_t)empty;
            double estimate = rint(mr_hyperloglog_estimate(gathered->ranks, MR_SERIES_PRECISION));
            if (!(estimate < 0x1p63))
                return MR_CORRUPT;
            gather->table->column[r].numbers[gather->rows] = (uint64_t)estimate;
        }
    }
    gather->in_series = 0;
    gather->quantile = 0;
    return MR_OK;
}

static mr_status read_series(mr_gather *gather, const uint8_t *at, const uint8_t *end, const uint8_t *value,
                             const uint8_t *value_end)
{
    int null = 1;
    uint64_t number, times = 0;
    mr_string text;
    size_t escapes;
    at = gather->open ? mr_ordered_get(at, end, MR_TYPE_INT, 0, &null, &number, &text, &escapes) : 0;
    value = mr_varint_get(value + 1, value_end, &times);
    if (!at || null || !value || (times && value != value_end))
        return MR_CORRUPT;
    if (!gather->in_series || number != gather->series) {
        mr_status status = end_series(gather);
        if (status != MR_OK)
            return status;
        gather->in_series = 1;
        gather->series = number;
        gather->seen = 0;
    }
    if (!times || gather->quantile)
        return collect(gather, at, end, times, value, value_end);
    for (; gather->next < gather->table->results; gather->next++) {
        const mr_result *result = &gather->table->result[gather->next];
        mr_status status = MR_OK;
        if (is_of_series(result) && result->index == number)
            status = take(gather, gather->needy = gather->next, at, end, times);
        if (status != MR_OK)
            return status;
    }
    gather->next = 0;
    gather->seen += times;
    return MR_OK;
}

static mr_status close_row(mr_gather *gather)
{
    if (!gather->open)
        return MR_OK;
    mr_status status = end_series(gather);
    for (uint32_t r = 0; status == MR_OK && r < gather->table->results; r++) {
        const mr_result *result = &gather->table->result[r];
        if (is_of_series(result) && gather->gathered[r].values && !gather->gathered[r].complete)
            return MR_CORRUPT;
        if (is_of_series(result) && is_list(result))
            end_list(gather, r);
    }
    gather->rows += status == MR_OK;
    gather->open = 0;
    return status;
}

/* ---- batches --------------------------------------------------------------------------- */

/* Whether the batch is complete; none of its rows is open. */
static int is_full(const mr_gather *gather)
{
    size_t text = 0;
    for (uint32_t r = 0; r < gather->table->results; r++)
        text += gather->text[r].used;
    return gather->rows == MR_BATCH || text > TEXT_MAX;
}

/* Gives away the rows of a batch, and begins another one. */
static size_t take_rows(mr_gather *gather)
{
    size_t rows = gather->rows;
    for (uint32_t r = 0; r < gather->table->results; r++) {
        mr_column *column = &gather->table->column[r];
        column->nulls = 0;
        for (size_t row = 0; row < rows; row++)
            column->nulls += column->null[row];
        for (size_t row = 0; mr_type_is_text(column->type) && row < rows; row++)
            column->strings[row].at = gather->text[r].at + (uintptr_t)column->strings[row].at;
        gather->text[r].used = 0;
    }
    gather->rows = 0;
    return rows;
}

mr_status mr_gather_read(mr_gather *gather, const uint8_t *block, size_t size, size_t *at, size_t *rows)
{
    const uint8_t *end = block + size, *key, *value;
    size_t key_size, value_size;
    for (*rows = 0; *at < size;) {
        const uint8_t *next = mr_record_decode_bytes(block + *at, end, &key, &key_size, &value, &value_size);
        mr_status status = next && value_size ? MR_OK : MR_CORRUPT;
        if (status == MR_OK && !*value) {
            status = key_size > gather->key_size
                         ? read_series(gather, key + gather->key_size, key + key_size, value, value + value_size)
                         : MR_CORRUPT;
        } else if (status == MR_OK) {
            status = close_row(gather);
            if (status == MR_OK && is_full(gather)) {
                *rows = take_rows(gather);
                return MR_OK;
            }
            status = status == MR_OK ? open_row(gather, key, key_size, value, value_size) : status;
        }
        if (status != MR_OK)
            return status;
        *at = (size_t)(next - block);
    }
    return MR_OK;
}

mr_status mr_gather_finish(mr_gather *gather, size_t *rows)
{
    mr_status status = close_row(gather);
    *rows = status == MR_OK ? take_rows(gather) : 0;
    return status;
}
