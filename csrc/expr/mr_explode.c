#include "expr/mr_explode.h"

#include "expr/mr_nulls.h"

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

static inline void put(mr_column *out, size_t row, mr_item item)
{
    out->nulls += out->null[row] = item.is_null;
    if (mr_type_is_text(out->type))
        out->strings[row] = (mr_string){item.at, item.size};
    else
        out->numbers[row] = item.number;
}

static void repeat(mr_column *out, const mr_column *in, const uint16_t *sources, size_t count)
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

/* Returns 0 if a value is no list. */
static inline int open_list(mr_exploded *list, const mr_column *in, size_t row)
{
    list->elements = (mr_elements){0, 0, 0};
    list->members.count = 0;
    if (mr_is_null(in, row))
        return 1;
    return list->layout ? mr_members_open(&list->members, list->layout, in->strings[row])
                        : mr_elements_open(&list->elements, in->strings[row], '[');
}

/* Does what take() does, for a cell. */
static inline mr_status take_members(mr_explode *state, uint32_t list, mr_string cell, mr_column *out, size_t *count,
                                     size_t most)
{
    const mr_layout *layout = state->left[list].layout + 1;
    const mr_type type = state->left[list].keeps_cells ? MR_TYPE_JSON : out->type;
    mr_members left = state->left[list].members;
    mr_column column = *out;
    size_t row = *count;
    for (; row < most && left.count; row++) {
        mr_string member;
        mr_item item;
        if (!mr_members_take(&left, layout, &member))
            return fail(state, MR_NO_LIST, cell, list);
        if (!mr_member_read(layout, member, type, &item))
            return fail(state, MR_OTHER_ELEMENT, member, list);
        put(&column, row, item);
    }
    state->left[list].members = left;
    out->nulls = column.nulls;
    *count = row;
    return MR_OK;
}

/* Puts elements of one list into rows [*count, most) of its column, as far as it has some. */
static inline mr_status take(mr_explode *state, uint32_t list, mr_string text, mr_column *out, size_t *count,
                             size_t most, uint8_t **spare)
{
    if (state->left[list].layout)
        return take_members(state, list, text, out, count, most);
    mr_elements left = state->left[list].elements;
    mr_column column = *out;
    size_t row = *count;
    for (; row < most && left.at < left.end; row++) {
        mr_element element;
        mr_item item;
        if (!mr_elements_take(&left, &element, ','))
            return fail(state, MR_NO_LIST, text, list);
        if (!mr_element_read(element, column.type, 0, spare, &item))
            return fail(state, MR_OTHER_ELEMENT, element.text, list);
        put(&column, row, item);
    }
    state->left[list].elements = left;
    out->nulls = column.nulls;
    *count = row;
    return MR_OK;
}

mr_status mr_explode_next(mr_explode *state, const mr_column *in, size_t rows, mr_column *out, size_t *made)
{
    const uint32_t *places = state->places;
    uint16_t sources[MR_BATCH];
    uint8_t *spare = state->spare;
    size_t count = 0, bytes = 0;
    for (uint32_t i = 0; i < state->lists; i++)
        out[places[i]].nulls = 0;
    while (state->row < rows && count < MR_BATCH && bytes < MR_EXPLODE_BYTES) {
        const size_t row = state->row;
        size_t size = 0, most = MR_BATCH, end = count;
        int more = 0;
        for (uint32_t c = 0; c < state->columns; c++)
            size += mr_type_is_text(in[c].type) && !is_exploded(state, c) ? in[c].strings[row].size : 0;
        if (size * MR_BATCH > MR_EXPLODE_BYTES - bytes && (MR_EXPLODE_BYTES - bytes) / size < MR_BATCH - count)
            most = count + (MR_EXPLODE_BYTES - bytes) / size + 1;
        for (uint32_t i = 0; i < state->lists; i++) {
            const mr_string text = in[places[i]].strings[row];
            size_t taken = count;
            if (!state->is_open && !open_list(&state->left[i], &in[places[i]], row))
                return fail(state, MR_NO_LIST, text, i);
            if (take(state, i, text, &out[places[i]], &taken, most, &spare))
                return MR_CORRUPT;
            const int has_more =
                state->left[i].members.count || state->left[i].elements.at != state->left[i].elements.end;
            if (i && (taken != end || has_more != more))
                return fail(state, MR_OTHER_LENGTH, text, i);
            end = taken;
            more = has_more;
        }
        if (end == count && (mr_is_null(&in[*places], row) ? state->keep_nulls : state->empty_as_null)) {
            for (uint32_t i = 0; i < state->lists; i++)
                put(&out[places[i]], count, (mr_item){.is_null = 1});
            end++;
        }
        bytes += size * (end - count);
        while (count < end)
            sources[count++] = (uint16_t)row;
        state->is_open = more;
        state->row += !state->is_open;
    }
    for (uint32_t c = 0; c < state->columns; c++)
        if (!is_exploded(state, c))
            repeat(&out[c], &in[c], sources, count);
    *made = count;
    return MR_OK;
}
