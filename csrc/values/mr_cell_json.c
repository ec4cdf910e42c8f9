#include "values/mr_cell_json.h"

#include <math.h>

#include "expr/mr_elements.h"
#include "values/mr_lines.h"
#include "values/mr_number.h"
#include "values/mr_value.h"
#include "values/mr_wide.h"

#define LEAF_CHARS 64 /* more than any leaf with a fixed width takes, but for bytes */

static inline mr_status put_byte(mr_room_left *room, uint8_t byte)
{
    return mr_room_put_byte(room, byte) ? MR_OK : MR_NEED_ROOM;
}

/* ---- to JSON */

static uint8_t *put_word(uint8_t *at, const char *word)
{
    return (uint8_t *)memcpy(at, word, strlen(word)) + strlen(word);
}

static uint8_t *put_float(uint8_t *at, double real, mr_list_style style)
{
    if (isfinite(real))
        return at + mr_float64_format(real, at);
    return put_word(at, style == MR_LIST_NULLS ? "null" : isnan(real) ? "NaN" : real > 0 ? "Infinity" : "-Infinity");
}

/* Returns the byte behind the text, or NULL. */
static uint8_t *put_fixed(uint8_t *at, const mr_layout *layout, mr_string leaf, mr_list_style style)
{
    int64_t count;
    mr_wide units;
    switch (layout->kind) {
    case MR_LAYOUT_BOOL:
        return put_word(at, *leaf.at ? "true" : "false");
    case MR_LAYOUT_INT:
        return at + mr_int64_format(mr_cell_int(leaf), at);
    case MR_LAYOUT_UINT:
        return at + mr_wide_format(mr_cell_uint(leaf), 0, at);
    case MR_LAYOUT_FLOAT:
        return put_float(at, mr_cell_float(leaf), style);
    case MR_LAYOUT_DECIMAL:
        if (leaf.size > MR_WIDE_BYTES || layout->scale < 0 || layout->scale > MR_WIDE_DIGITS)
            return NULL;
        if (leaf.size == MR_WIDE_BYTES)
            memcpy(&units, leaf.at, sizeof units);
        else
            units = mr_cell_int(leaf);
        return at + mr_wide_format(units, (unsigned)layout->scale, at);
    case MR_LAYOUT_UUID:
        *at++ = '"';
        return put_word(at + mr_uuid_format(leaf.at, at), "\"");
    case MR_LAYOUT_DATE:
    case MR_LAYOUT_TIMESTAMP:
        if (!mr_cell_time(layout, leaf, &count))
            return NULL;
        *at++ = '"';
        at += layout->kind == MR_LAYOUT_DATE ? mr_date_format(count, at) : mr_timestamp_format(count, at);
        return put_word(at, layout->is_zoned ? "+00:00\"" : "\"");
    default:
        return NULL;
    }
}

static inline mr_status leaf_to_json(const mr_layout *layout, mr_string leaf, mr_list_style style, mr_room_left *room)
{
    if (layout->kind == MR_LAYOUT_STRING || layout->kind == MR_LAYOUT_BINARY) {
        const mr_type type = layout->kind == MR_LAYOUT_STRING ? MR_TYPE_STRING : MR_TYPE_BINARY;
        if (!mr_room_has(room, 6 * leaf.size + 4) && !mr_room_has(room, mr_lines_json_size(type, leaf)))
            return MR_NEED_ROOM;
        room->at = mr_lines_put_json(room->at, type, leaf);
        return MR_OK;
    }
    if (!mr_room_has(room, LEAF_CHARS))
        return MR_NEED_ROOM;
    uint8_t *end = put_fixed(room->at, layout, leaf, style);
    if (!end)
        return MR_CORRUPT;
    room->at = end;
    return MR_OK;
}

static mr_status nested_to_json(const mr_layout *layout, mr_string cell, mr_list_style style, mr_room_left *room)
{
    const int is_object = layout->kind == MR_LAYOUT_STRUCT;
    const mr_layout *child = layout + 1;
    mr_members members;
    if (!mr_members_open(&members, layout, cell))
        return MR_CORRUPT;
    mr_status status = put_byte(room, is_object ? '{' : '[');
    for (; !status && members.count; child += layout->kind == MR_LAYOUT_LIST ? 0 : child->nodes) {
        mr_string member;
        if (!mr_members_take(&members, child, &member))
            return MR_CORRUPT;
        if (is_object && !mr_room_put(room, child->key.at, child->key.size))
            return MR_NEED_ROOM;
        if (!member.at)
            status = mr_room_put(room, "null", 4) ? MR_OK : MR_NEED_ROOM;
        else
            status = (mr_layout_is_leaf(child) ? leaf_to_json : nested_to_json)(child, member, style, room);
        if (!status && members.count)
            status = put_byte(room, ',');
    }
    return status ? status : put_byte(room, is_object ? '}' : ']');
}

mr_status mr_cell_to_json(const mr_layout *layout, mr_string cell, mr_list_style style, mr_room_left *room)
{
    if (!mr_cell_fits(layout, cell))
        return MR_CORRUPT;
    return (mr_layout_is_leaf(layout) ? leaf_to_json : nested_to_json)(layout, cell, style, room);
}

/* ---- from JSON */

static mr_status value_from_json(const mr_layout *layout, mr_element value, mr_room_left *room);

static mr_status member_from_json(const mr_layout *layout, mr_element value, mr_room_left *room)
{
    uint8_t *start = room->at;
    if (!mr_room_put_byte(room, 0))
        return MR_NEED_ROOM;
    if (value.text.size == 4 && !memcmp(value.text.at, "null", 4))
        return MR_OK;
    const mr_status status = value_from_json(layout, value, room);
    return status ? status : mr_member_end(room, start) ? MR_OK : MR_NEED_ROOM;
}

static mr_status list_from_json(const mr_layout *layout, mr_string text, mr_room_left *room)
{
    uint8_t *start = room->at;
    size_t count = 0;
    mr_elements left;
    if (!mr_elements_open(&left, text, '['))
        return MR_CORRUPT;
    if (!mr_list_cell_begin(room))
        return MR_NEED_ROOM;
    for (mr_element element; left.at < left.end; count++) {
        const mr_status status =
            mr_elements_take(&left, &element, ',') ? member_from_json(layout + 1, element, room) : MR_CORRUPT;
        if (status)
            return status;
    }
    mr_list_cell_end(room, start, count, layout[1].width);
    return MR_OK;
}

/* Finds the value of a field, from where the last one was found on: keys mostly have the order of the fields. */
static int find_field(const mr_layout *field, const mr_elements *all, mr_elements *left, uint32_t tries,
                      mr_element *value)
{
    for (mr_element key; tries; tries--) {
        if (left->at == left->end)
            *left = *all;
        if (left->at == left->end || !mr_elements_take(left, &key, ':') || !mr_elements_take(left, value, ','))
            return 0;
        if (key.text.size + 1 == field->key.size && mr_bytes_same(key.text.at, field->key.at, key.text.size))
            return 1;
    }
    return 0;
}

static int has_members(mr_elements left, uint32_t count)
{
    for (mr_element element; left.at < left.end; count--)
        if (!count || !mr_elements_take(&left, &element, ':') || !mr_elements_take(&left, &element, ','))
            return 0;
    return !count;
}

static mr_status struct_from_json(const mr_layout *layout, mr_string text, mr_room_left *room)
{
    mr_elements all, left;
    int is_ordered = 1;
    if (!mr_elements_open(&all, text, '{'))
        return MR_CORRUPT;
    left = all;
    for (const mr_layout *field = layout + 1; field < layout + layout->nodes; field += field->nodes) {
        mr_element value;
        if (!is_ordered || left.at == left.end || !find_field(field, &all, &left, 1, &value)) {
            if (is_ordered && !has_members(all, layout->children))
                return MR_CORRUPT;
            is_ordered = 0;
            if (!find_field(field, &all, &left, layout->children, &value))
                return MR_CORRUPT;
        }
        const mr_status status = member_from_json(field, value, room);
        if (status)
            return status;
    }
    return is_ordered && left.at < left.end ? MR_CORRUPT : MR_OK;
}

static mr_status leaf_from_json(const mr_layout *layout, mr_element value, mr_room_left *room)
{
    mr_type type;
    if (!mr_layout_type(layout, &type) || (layout->kind == MR_LAYOUT_DATE && layout->ticks != 1))
        return MR_CORRUPT;
    if (layout->kind == MR_LAYOUT_TIMESTAMP && layout->ticks != 1000000)
        return MR_CORRUPT;
    if (!mr_room_has(room, value.text.size + MR_WIDE_BYTES))
        return MR_NEED_ROOM;
    uint8_t *spare = room->at;
    mr_item item;
    if (!mr_element_read(value, type, 0, &spare, &item) || item.is_null)
        return MR_CORRUPT;
    if (mr_type_is_text(type)) {
        memmove(room->at, item.at, item.size);
        room->at += item.size;
        return layout->width && item.size != layout->width ? MR_CORRUPT : MR_OK;
    }
    const mr_wide number = (int64_t)item.number;
    const mr_string leaf = {room->at, layout->width};
    if (layout->width > MR_WIDE_BYTES || (type == MR_TYPE_FLOAT && layout->width != sizeof(double)))
        return MR_CORRUPT;
    memcpy(room->at, &number, layout->width);
    room->at += layout->width;
    if (layout->kind == MR_LAYOUT_UINT)
        return mr_cell_uint(leaf) == number ? MR_OK : MR_CORRUPT;
    return layout->width == MR_WIDE_BYTES || mr_cell_int(leaf) == number ? MR_OK : MR_CORRUPT;
}

static mr_status value_from_json(const mr_layout *layout, mr_element value, mr_room_left *room)
{
    switch (layout->kind) {
    case MR_LAYOUT_LIST:
        return list_from_json(layout, value.text, room);
    case MR_LAYOUT_STRUCT:
        return struct_from_json(layout, value.text, room);
    default:
        return leaf_from_json(layout, value, room);
    }
}

mr_status mr_cell_from_json(const mr_layout *layout, mr_string text, mr_room_left *room)
{
    mr_element value = {text, 0};
    if (!text.size || text.size > MR_CELL_BYTES_MAX)
        return MR_CORRUPT;
    if (mr_layout_is_leaf(layout) &&
        mr_element_end(text.at, text.at + text.size, &value.is_plain) != text.at + text.size)
        return MR_CORRUPT;
    return value_from_json(layout, value, room);
}
