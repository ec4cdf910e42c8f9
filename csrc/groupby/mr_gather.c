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

#define TEXT_MAX ((size_t)1 << 20) /* a batch ends once its strings and lists exceed this many bytes */
#define REGISTERS ((uint64_t)1 << MR_SERIES_PRECISION)

/* Returns whether a result is computed from the group's individual values, not only from its aggregate states. */
static int needs_series(const mr_result *result)
{
    return result->kind >= MR_RESULT_LARGEST;
}

static int is_list(const mr_result *result)
{
    return result->kind >= MR_RESULT_TOP && result->kind <= MR_RESULT_ALL;
}

/* ---- a group --------------------------------------------------------------------------- */

/* Copies a string into the text buffer of result `r`, and stores its offset and size in the open row. */
static mr_status store_string(mr_gather *gather, uint32_t r, mr_string string)
{
    mr_text *text = &gather->text[r];
    size_t start = text->used;
    mr_status status = mr_text_add(text, string);
    gather->table->column[r].strings[gather->rows] = (mr_string){(const uint8_t *)(uintptr_t)start, string.size};
    return status;
}

/* Returns whether result `r` encodes lists in binary (mr_cell.h) rather than as JSON. */
static int uses_binary_lists(const mr_gather *gather, uint32_t r)
{
    return gather->table->column[r].type == MR_TYPE_BINARY;
}

static mr_status begin_list(mr_gather *gather, uint32_t r)
{
    static const uint8_t header[MR_CELL_HEADER];
    mr_text *text = &gather->text[r];
    return uses_binary_lists(gather, r) ? mr_text_add(text, (mr_string){header, sizeof header}) : mr_list_begin(text);
}

/* Appends `times` copies of a value to the list of result `r`. */
static mr_status add_to_list(mr_gather *gather, uint32_t r, mr_value value, uint64_t times)
{
    mr_text *text = &gather->text[r];
    if (!uses_binary_lists(gather, r))
        return mr_list_add(text, gather->style, value, times);
    const int is_text = mr_type_is_text(value.type);
    const size_t size = is_text ? value.text.size + (value.text.size >= 0x7F ? 5 : 1) : 1 + mr_plain_width(value.type);
    text->want = SIZE_MAX / 2;
    if (times > SIZE_MAX / 4 / size || !mr_text_has_room(text, times * size + MR_MEMBER_NUMBER_ROOM))
        return MR_NEED_ROOM;
    mr_room_left free_space = {text->at + text->used, text->at + text->room};
    for (; times; times--) {
        if (is_text) /* an empty string may have a NULL pointer, which would be encoded as null */
            mr_member_put(&free_space, value.text.size ? value.text : (mr_string){text->at, 0});
        else
            mr_member_put_number(&free_space, value.type, value.number);
    }
    text->used = (size_t)(free_space.at - text->at);
    return MR_OK;
}

/* Closes the list of result `r`, and stores its offset and size in the open row. */
static void end_list(mr_gather *gather, uint32_t r)
{
    const mr_result *result = &gather->table->result[r];
    mr_text *text = &gather->text[r];
    size_t start = gather->gathered[r].start;
    if (uses_binary_lists(gather, r)) {
        const mr_state *states = gather->table->folder->states->state;
        const mr_type type = result->kind == MR_RESULT_TOP ? states[result->index].type : result->type;
        mr_room_left free_space = {text->at + text->used, text->at + text->room};
        mr_list_cell_finish(&free_space, text->at + start, mr_plain_width(type), result->kind == MR_RESULT_LARGEST);
        text->used = (size_t)(free_space.at - text->at);
    } else {
        mr_list_end(text, start, result->kind == MR_RESULT_LARGEST);
    }
    gather->table->column[r].strings[gather->rows] = (mr_string){(const uint8_t *)(uintptr_t)start, text->used - start};
}

/* Writes the values of a top-k aggregate state as the list of result `r`. */
static mr_status write_top_list(mr_gather *gather, uint32_t r)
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

/* Computes the index of the first sorted value that a top-k list or quantile needs, and the fraction to interpolate. */
static void locate_needed_values(const mr_result *result, mr_gathered *gathered)
{
    uint64_t values = gathered->values;
    if (result->kind == MR_RESULT_LARGEST)
        gathered->first = values > result->part ? values - result->part : 0;
    if (!values || result->kind < MR_RESULT_AT)
        return;
    unsigned __int128 scaled_index =
        (unsigned __int128)(result->kind == MR_RESULT_AT ? values : values - 1) * result->part;
    gathered->first = (uint64_t)(scaled_index / result->whole);
    gathered->part = (uint64_t)(scaled_index % result->whole);
    if (result->kind == MR_RESULT_AT && !gathered->part && gathered->first)
        /* Convert an exact count of values to a 0-based index. */
        gathered->first--;
    if (result->kind == MR_RESULT_BETWEEN && result->more[0]) { /* round to the nearer neighbour, ties upwards */
        gathered->first += gathered->part >= result->whole - gathered->part;
        gathered->part = 0;
    }
}

/* Initializes result `r` of the open row from the group's aggregate states. */
static mr_status begin_result(mr_gather *gather, uint32_t r)
{
    const mr_result *result = &gather->table->result[r];
    const uint64_t *group = gather->table->folder->row;
    mr_column *column = &gather->table->column[r];
    mr_gathered *gathered = &gather->gathered[r];
    if (!needs_series(result) && result->kind != MR_RESULT_TOP)
        return mr_type_is_text(column->type) ? store_string(gather, r, column->strings[gather->rows]) : MR_OK;
    *gathered = (mr_gathered){.start = gathered->start};
    gathered->values = group[0] - group[gather->table->folder->states->state[result->nulls].at];
    locate_needed_values(result, gathered);
    if (!is_list(result)) {
        if (!mr_type_is_text(column->type))
            column->numbers[gather->rows] = 0;
        return MR_OK;
    }
    mr_status status = begin_list(gather, r);
    return status == MR_OK && result->kind == MR_RESULT_TOP ? write_top_list(gather, r) : status;
}

/* Starts a new output row from the record that holds a group's key and aggregate states. */
static mr_status open_row(mr_gather *gather, const uint8_t *key, size_t key_size, const uint8_t *value,
                          size_t value_size)
{
    mr_result_table *table = gather->table;
    uint8_t *scratch = table->spare;
    for (uint32_t r = 0; r < table->results; r++) {
        table->column[r].null[gather->rows] = 0;
        gather->gathered[r].start = gather->text[r].used;
    }
    mr_status status = mr_result_read_group(table, key, key_size, value, value_size, gather->rows, &scratch);
    for (uint32_t r = 0; status == MR_OK && r < table->results; r++) {
        gather->needy = r;
        status = begin_result(gather, r);
    }
    if (status == MR_NEED_ROOM) /* roll back, because the caller retries this record */
        for (uint32_t r = 0; r < table->results; r++)
            gather->text[r].used = gather->gathered[r].start;
    gather->open = status == MR_OK;
    gather->key_size = key_size;
    return status;
}

/* ---- its series ------------------------------------------------------------------------ */

/* Decodes one of a group's values from [cursor, end), the end of the shuffle key that carries it. Returns 0 if it is
 * null or corrupt. */
static int get_value(const mr_result *result, const uint8_t *cursor, const uint8_t *end, mr_value *value)
{
    int null = 0;
    size_t escapes;
    value->type = result->type;
    if (result->kind == MR_RESULT_ALL) { /* skip the task and row numbers */
        for (int i = 0; cursor && i < 2; i++)
            cursor = mr_ordered_get(cursor, end, MR_TYPE_INT, 0, &null, &value->number, &value->text, &escapes);
        if (cursor && result->type == MR_TYPE_FLOAT) {
            if (end - cursor == 8)
                memcpy(&value->number, cursor, 8);
            return end - cursor == 8;
        }
    }
    cursor = cursor ? mr_ordered_get(cursor, end, result->type, 1, &null, &value->number, &value->text, &escapes) : 0;
    return cursor == end && !null;
}

/* Adds a HyperLogLog (register, rank) record to the histogram of ranks. Records are sorted, so a register's last record
 * has its maximum rank, and is counted when the next register starts. */
static mr_status count_register(mr_gathered *gathered, const uint8_t *suffix, size_t size)
{
    uint64_t register_index = size == 3 ? (uint64_t)suffix[0] << 8 | suffix[1] : REGISTERS;
    if (register_index >= REGISTERS || register_index < gathered->first || !suffix[2] ||
        suffix[2] > mr_hyperloglog_rank_max(MR_SERIES_PRECISION))
        return MR_CORRUPT;
    if (register_index != gathered->first)
        gathered->ranks[gathered->number]++;
    gathered->first = register_index;
    gathered->number = suffix[2];
    return MR_OK;
}

/* Sets `big` to an int or a finite double, given as its bit pattern. */
static void set_big(mr_big *big, mr_type type, uint64_t number)
{
    if (type == MR_TYPE_FLOAT)
        mr_big_set_double(big, number);
    else
        mr_big_set(big, &number, 1, 0);
}

/* Returns the bits of the double nearest to a + (b - a) * part / whole. If `a` or `b` is not finite, returns their sum
 * (or `a` if `part` is 0), so that an infinity dominates any finite number. */
static uint64_t interpolate(mr_type type, uint64_t a, uint64_t b, uint64_t part, uint64_t whole)
{
    mr_big big_a, big_b, weight, weighted_a, weighted_b, numerator, unit, denominator;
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
    /* Compute (a * (whole - part) + b * part) / (whole * decimal unit) exactly, and round once. */
    set_big(&big_a, type, a);
    set_big(&big_b, type, b);
    mr_big_set_word(&weight, whole - part, 0);
    mr_big_multiply(&weighted_a, &big_a, &weight);
    mr_big_set_word(&weight, part, 0);
    mr_big_multiply(&weighted_b, &big_b, &weight);
    weighted_b.negative = !weighted_b.negative;
    mr_big_subtract(&numerator, &weighted_a, &weighted_b);
    mr_big_set_word(&weight, whole, 0);
    mr_big_set_word(&unit, mr_decimal_unit(type), 0);
    mr_big_multiply(&denominator, &weight, &unit);
    return mr_big_nearest(&numerator, &denominator, 0) | (numerator.count && numerator.negative ? MR_SUM_SIGN : 0);
}

/* Updates aggregate `r` (a list, quantile or distinct count) with the group's next value, which is encoded in [suffix,
 * end) and occurs `times` times. */
static mr_status add_series_value(mr_gather *gather, uint32_t r, const uint8_t *suffix, const uint8_t *end,
                                  uint64_t times)
{
    const mr_result *result = &gather->table->result[r];
    mr_gathered *gathered = &gather->gathered[r];
    mr_column *column = &gather->table->column[r];
    uint64_t run_start = gather->seen, first = gathered->first, run_end = run_start + times;
    mr_value value;
    if (result->kind == MR_RESULT_ABOUT)
        return count_register(gathered, suffix, (size_t)(end - suffix));
    if (result->kind == MR_RESULT_DIFFERENT) {
        column->numbers[gather->rows]++;
        return MR_OK;
    }
    /* The value occupies indices [run_start, run_end). A list needs all indices from `first` onwards. A quantile needs
     * index `first`, and `first + 1` if it interpolates. */
    int is_upper_neighbour =
        result->kind == MR_RESULT_BETWEEN && gathered->part && run_start <= first + 1 && first + 1 < run_end;
    if (run_end <= first || (!is_list(result) && run_start > first && !is_upper_neighbour))
        return MR_OK;
    if (!get_value(result, suffix, end, &value))
        return MR_CORRUPT;
    if (is_list(result))
        return add_to_list(gather, r, value, run_start < first ? run_end - first : times);
    if (mr_type_is_text(column->type))
        return store_string(gather, r, value.text);
    if (result->kind == MR_RESULT_AT) {
        column->numbers[gather->rows] = value.number;
        return MR_OK;
    }
    if (run_start <= first)
        gathered->number = value.number;
    if (is_upper_neighbour || !gathered->part)
        column->numbers[gather->rows] =
            interpolate(result->type, gathered->number, value.number, gathered->part, result->whole);
    return MR_OK;
}

/* Collects a group's unsorted numbers, from which its quantiles are selected later. If `times` is 0, adds the packed
 * array of values in [pack, pack_end). Otherwise adds the value in [suffix, suffix_end) `times` times. */
static mr_status collect_unordered(mr_gather *gather, const uint8_t *suffix, const uint8_t *suffix_end, uint64_t times,
                                   const uint8_t *pack, const uint8_t *pack_end)
{
    const mr_result_table *table = gather->table;
    mr_value value;
    /* Start the selection at the first record of the series. */
    for (uint32_t r = 0; !gather->quantile && r < table->results; r++) {
        const mr_result *result = &table->result[r];
        if (result->kind >= MR_RESULT_AT && result->index == gather->series && !mr_type_is_text(result->type) &&
            gather->selection && !gather->seen) {
            gather->quantile = result;
            mr_selection_begin(gather->selection, gather->gathered[r].values);
        }
    }
    if (!gather->quantile || (times && !get_value(gather->quantile, suffix, suffix_end, &value)))
        return MR_CORRUPT;
    int is_added = times ? mr_selection_add(gather->selection, mr_value_word(value.type, value.number), times)
                         : mr_selection_add_pack(gather->selection, pack, pack_end);
    gather->seen = gather->selection->seen;
    return is_added ? MR_OK : MR_CORRUPT;
}

/* Computes the quantile of result `r` from the collected unordered values. */
static mr_status select_quantile(mr_gather *gather, uint32_t r)
{
    const mr_result *result = &gather->table->result[r];
    const mr_gathered *gathered = &gather->gathered[r];
    const int interpolates = result->kind == MR_RESULT_BETWEEN && gathered->part;
    uint64_t words[2];
    if (result->kind < MR_RESULT_AT || !gathered->values ||
        !mr_selection_find(gather->selection, gathered->first, interpolates, words))
        return MR_CORRUPT;
    uint64_t a = mr_value_of_word(result->type, words[0]), b = mr_value_of_word(result->type, words[interpolates]);
    gather->table->column[r].numbers[gather->rows] =
        result->kind == MR_RESULT_AT ? a : interpolate(result->type, a, b, gathered->part, result->whole);
    return MR_OK;
}

/* Ends the current series, the values of one column for one group. Verifies their count, and finalizes their quantiles
 * and distinct-count estimates. */
static mr_status end_series(mr_gather *gather)
{
    for (uint32_t r = 0; gather->in_series && r < gather->table->results; r++) {
        const mr_result *result = &gather->table->result[r];
        mr_gathered *gathered = &gather->gathered[r];
        if (!needs_series(result) || result->index != gather->series)
            continue;
        if (gathered->values != gather->seen || (gather->quantile && select_quantile(gather, r) != MR_OK))
            return MR_CORRUPT;
        gathered->complete = 1;
        if (result->kind == MR_RESULT_ABOUT) {
            uint64_t empty = REGISTERS;
            gathered->ranks[gathered->number]++;
            gathered->ranks[0] = 0; /* discard the placeholder that was counted before the first record */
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

/* Passes one record of a series (the values of one column for one group) to every aggregate that uses that series.
 * [cursor, end) is the record's key after the group key. */
static mr_status read_series(mr_gather *gather, const uint8_t *cursor, const uint8_t *end, const uint8_t *value,
                             const uint8_t *value_end)
{
    int null = 1;
    uint64_t series_id, times = 0;
    mr_string text;
    size_t escapes;
    cursor = gather->open ? mr_ordered_get(cursor, end, MR_TYPE_INT, 0, &null, &series_id, &text, &escapes) : 0;
    value = mr_varint_get(value + 1, value_end, &times);
    if (!cursor || null || !value || (times && value != value_end))
        return MR_CORRUPT;
    if (!gather->in_series || series_id != gather->series) {
        mr_status status = end_series(gather);
        if (status != MR_OK)
            return status;
        gather->in_series = 1;
        gather->series = series_id;
        gather->seen = 0;
    }
    if (!times || gather->quantile)
        return collect_unordered(gather, cursor, end, times, value, value_end);
    for (; gather->next < gather->table->results; gather->next++) {
        const mr_result *result = &gather->table->result[gather->next];
        mr_status status = MR_OK;
        if (needs_series(result) && result->index == series_id)
            status = add_series_value(gather, gather->needy = gather->next, cursor, end, times);
        if (status != MR_OK)
            return status;
    }
    gather->next = 0;
    gather->seen += times;
    return MR_OK;
}

/* Finishes the current group's output row, if any. Returns MR_CORRUPT if some of the group's values did not arrive. */
static mr_status close_row(mr_gather *gather)
{
    if (!gather->open)
        return MR_OK;
    mr_status status = end_series(gather);
    for (uint32_t r = 0; status == MR_OK && r < gather->table->results; r++) {
        const mr_result *result = &gather->table->result[r];
        if (needs_series(result) && gather->gathered[r].values && !gather->gathered[r].complete)
            return MR_CORRUPT;
        if (needs_series(result) && is_list(result))
            end_list(gather, r);
    }
    gather->rows += status == MR_OK;
    gather->open = 0;
    return status;
}

/* ---- batches --------------------------------------------------------------------------- */

/* Returns whether the batch has reached its row or text limit. No row may be open. */
static int is_full(const mr_gather *gather)
{
    size_t text = 0;
    for (uint32_t r = 0; r < gather->table->results; r++)
        text += gather->text[r].used;
    return gather->rows == MR_BATCH || text > TEXT_MAX;
}

/* Counts the batch's nulls, converts its string offsets to pointers, and starts a new batch. Returns the row count. */
static size_t finish_batch(mr_gather *gather)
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

mr_status mr_gather_read(mr_gather *gather, const uint8_t *block, size_t size, size_t *offset, size_t *rows)
{
    const uint8_t *end = block + size, *key, *value;
    size_t key_size, value_size;
    for (*rows = 0; *offset < size;) {
        const uint8_t *next = mr_record_decode_bytes(block + *offset, end, &key, &key_size, &value, &value_size);
        mr_status status = next && value_size ? MR_OK : MR_CORRUPT;
        /* A value that starts with a 0 byte belongs to a series. Any other record starts a new group. */
        if (status == MR_OK && !*value) {
            status = key_size > gather->key_size
                         ? read_series(gather, key + gather->key_size, key + key_size, value, value + value_size)
                         : MR_CORRUPT;
        } else if (status == MR_OK) {
            status = close_row(gather);
            if (status == MR_OK && is_full(gather)) {
                *rows = finish_batch(gather);
                return MR_OK;
            }
            status = status == MR_OK ? open_row(gather, key, key_size, value, value_size) : status;
        }
        if (status != MR_OK)
            return status;
        *offset = (size_t)(next - block);
    }
    return MR_OK;
}

mr_status mr_gather_finish(mr_gather *gather, size_t *rows)
{
    mr_status status = close_row(gather);
    *rows = status == MR_OK ? finish_batch(gather) : 0;
    return status;
}
