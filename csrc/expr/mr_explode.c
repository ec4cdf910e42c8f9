#include "expr/mr_explode.h"

#include "expr/mr_nulls.h"

/* Records an error in list column number `list`, and returns MR_CORRUPT. */
static mr_status fail(mr_explode *state, mr_list_fault_kind kind, mr_string text, uint32_t list)
{
    state->fault = (mr_list_fault){kind, text, list};
    return MR_CORRUPT;
}

static int is_exploded(const mr_explode *state, uint32_t column)
{
    for (uint32_t i = 0; i < state->lists; i++)
        if (state->places[i] == column)
            return 1;
    return 0;
}

static inline void set_row(mr_column *out, size_t row, mr_item item)
{
    out->nulls += out->null[row] = item.is_null;
    if (mr_type_is_text(out->type))
        out->strings[row] = (mr_string){item.at, item.size};
    else
        out->numbers[row] = item.number;
}

/* Copies row sources[i] of `in` to row i of `out`, for i in [0, count). */
static void gather_rows(mr_column *out, const mr_column *in, const uint16_t *sources, size_t count)
{
    if (mr_type_is_text(in->type))
        for (size_t i = 0; i < count; i++)
            out->strings[i] = in->strings[sources[i]];
    else
        for (size_t i = 0; i < count; i++)
            out->numbers[i] = in->numbers[sources[i]];
    out->nulls = 0;
    for (size_t i = 0; in->nulls && i < count; i++)
        out->nulls += out->null[i] = in->null[sources[i]];
}

/* Starts iterating over the list in one row. A null is treated as empty. Returns 0 if the value is not a list. */
static inline int open_list(mr_exploded *list, const mr_column *in, size_t row)
{
    list->elements = (mr_elements){0, 0, 0};
    list->members.count = 0;
    if (mr_is_null(in, row))
        return 1;
    return list->layout ? mr_members_open(&list->members, list->layout, in->strings[row])
                        : mr_elements_open(&list->elements, in->strings[row], '[');
}

/* Writes the next elements of a binary-encoded list to rows [*count, row_limit) of `out`, until the list ends, and
 * advances *count. */
static inline mr_status explode_cell(mr_explode *state, uint32_t list, mr_string cell, mr_column *out, size_t *count,
                                     size_t row_limit)
{
    const mr_layout *layout = state->left[list].layout + 1;
    const mr_type type = state->left[list].keeps_cells ? MR_TYPE_JSON : out->type;
    mr_members iterator = state->left[list].members;
    mr_column column = *out;
    size_t row = *count;
    for (; row < row_limit && iterator.count; row++) {
        mr_string member;
        mr_item item;
        if (!mr_members_take(&iterator, layout, &member))
            return fail(state, MR_NO_LIST, cell, list);
        if (!mr_member_read(layout, member, type, &item))
            return fail(state, MR_OTHER_ELEMENT, member, list);
        set_row(&column, row, item);
    }
    state->left[list].members = iterator;
    out->nulls = column.nulls;
    *count = row;
    return MR_OK;
}

/* Writes the next elements of a list to rows [*count, row_limit) of `out`, until the list ends, and advances *count. */
static inline mr_status explode_list(mr_explode *state, uint32_t list, mr_string text, mr_column *out, size_t *count,
                                     size_t row_limit, uint8_t **scratch)
{
    if (state->left[list].layout)
        return explode_cell(state, list, text, out, count, row_limit);
    mr_elements iterator = state->left[list].elements;
    mr_column column = *out;
    size_t row = *count;
    for (; row < row_limit && iterator.at < iterator.end; row++) {
        mr_element element;
        mr_item item;
        if (!mr_elements_take(&iterator, &element, ','))
            return fail(state, MR_NO_LIST, text, list);
        if (!mr_element_read(element, column.type, 0, scratch, &item))
            return fail(state, MR_OTHER_ELEMENT, element.text, list);
        set_row(&column, row, item);
    }
    state->left[list].elements = iterator;
    out->nulls = column.nulls;
    *count = row;
    return MR_OK;
}

mr_status mr_explode_next(mr_explode *state, const mr_column *in, size_t rows, mr_column *out, size_t *out_rows)
{
    const uint32_t *list_columns = state->places;
    uint16_t sources[MR_BATCH];
    uint8_t *scratch = state->spare;
    size_t count = 0, bytes = 0;
    for (uint32_t i = 0; i < state->lists; i++)
        out[list_columns[i]].nulls = 0;
    while (state->row < rows && count < MR_BATCH && bytes < MR_EXPLODE_BYTES) {
        const size_t row = state->row;
        size_t row_bytes = 0, row_limit = MR_BATCH, end = count;
        int row_has_more = 0;
        /* Limit the copies of this row, so that the repeated strings exceed MR_EXPLODE_BYTES by at most one row. */
        for (uint32_t c = 0; c < state->columns; c++)
            row_bytes += mr_type_is_text(in[c].type) && !is_exploded(state, c) ? in[c].strings[row].size : 0;
        if (row_bytes * MR_BATCH > MR_EXPLODE_BYTES - bytes &&
            (MR_EXPLODE_BYTES - bytes) / row_bytes < MR_BATCH - count)
            row_limit = count + (MR_EXPLODE_BYTES - bytes) / row_bytes + 1;
        /* Output the elements of each list column. All must have the same length. */
        for (uint32_t i = 0; i < state->lists; i++) {
            const mr_string text = in[list_columns[i]].strings[row];
            size_t list_end = count;
            if (!state->is_open && !open_list(&state->left[i], &in[list_columns[i]], row))
                return fail(state, MR_NO_LIST, text, i);
            if (explode_list(state, i, text, &out[list_columns[i]], &list_end, row_limit, &scratch))
                return MR_CORRUPT;
            const int has_more =
                state->left[i].members.count || state->left[i].elements.at != state->left[i].elements.end;
            if (i && (list_end != end || has_more != row_has_more))
                return fail(state, MR_OTHER_LENGTH, text, i);
            end = list_end;
            row_has_more = has_more;
        }
        /* A null or empty list optionally produces one row of nulls. */
        if (end == count && (mr_is_null(&in[*list_columns], row) ? state->keep_nulls : state->empty_as_null)) {
            for (uint32_t i = 0; i < state->lists; i++)
                set_row(&out[list_columns[i]], count, (mr_item){.is_null = 1});
            end++;
        }
        bytes += row_bytes * (end - count);
        while (count < end)
            sources[count++] = (uint16_t)row;
        state->is_open = row_has_more;
        state->row += !state->is_open;
    }
    /* Repeat the values of the other columns. */
    for (uint32_t c = 0; c < state->columns; c++)
        if (!is_exploded(state, c))
            gather_rows(&out[c], &in[c], sources, count);
    *out_rows = count;
    return MR_OK;
}
