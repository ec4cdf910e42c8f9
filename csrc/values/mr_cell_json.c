#include "values/mr_cell_json.h"

#include <math.h>

#include "expr/mr_elements.h"
#include "values/mr_lines.h"
#include "values/mr_number.h"
#include "values/mr_value.h"
#include "values/mr_wide.h"

#define LEAF_CHARS 64 /* upper bound for the JSON size of a fixed-width scalar other than binary */

static inline mr_status put_byte(mr_room_left *out, uint8_t byte)
{
    return mr_room_put_byte(out, byte) ? MR_OK : MR_NEED_ROOM;
}

/* ---- to JSON */

static uint8_t *put_word(uint8_t *dest, const char *word)
{
    return (uint8_t *)memcpy(dest, word, strlen(word)) + strlen(word);
}

/* Writes a float as JSON, with NaN and infinities according to `style`. Returns the end of the output. */
static uint8_t *put_float(uint8_t *dest, double real, mr_list_style style)
{
    if (isfinite(real))
        return dest + mr_float64_format(real, dest);
    if (style == MR_LIST_NULLS)
        return put_word(dest, "null");
    if (isnan(real))
        return put_word(dest, "NaN");
    return put_word(dest, real > 0 ? "Infinity" : "-Infinity");
}

/* Writes a fixed-width scalar as JSON. Returns the end of the output, or NULL if the type or value is not supported. */
static uint8_t *put_fixed(uint8_t *dest, const mr_layout *layout, mr_string leaf, mr_list_style style)
{
    int64_t count;
    mr_wide units;
    switch (layout->kind) {
    case MR_LAYOUT_BOOL:
        return put_word(dest, *leaf.at ? "true" : "false");
    case MR_LAYOUT_INT:
        return dest + mr_int64_format(mr_cell_int(leaf), dest);
    case MR_LAYOUT_UINT:
        return dest + mr_wide_format(mr_cell_uint(leaf), 0, dest);
    case MR_LAYOUT_FLOAT:
        return put_float(dest, mr_cell_float(leaf), style);
    case MR_LAYOUT_DECIMAL:
        if (leaf.size > MR_WIDE_BYTES || layout->scale < 0 || layout->scale > MR_WIDE_DIGITS)
            return NULL;
        if (leaf.size == MR_WIDE_BYTES)
            memcpy(&units, leaf.at, sizeof units);
        else
            units = mr_cell_int(leaf);
        return dest + mr_wide_format(units, (unsigned)layout->scale, dest);
    case MR_LAYOUT_UUID:
        *dest++ = '"';
        return put_word(dest + mr_uuid_format(leaf.at, dest), "\"");
    case MR_LAYOUT_DATE:
    case MR_LAYOUT_TIMESTAMP:
        if (!mr_cell_time(layout, leaf, &count))
            return NULL;
        *dest++ = '"';
        dest += layout->kind == MR_LAYOUT_DATE ? mr_date_format(count, dest) : mr_timestamp_format(count, dest);
        return put_word(dest, layout->is_zoned ? "+00:00\"" : "\"");
    default:
        return NULL;
    }
}

/* Writes a non-null scalar as JSON. */
static inline mr_status leaf_to_json(const mr_layout *layout, mr_string leaf, mr_list_style style, mr_room_left *out)
{
    if (layout->kind == MR_LAYOUT_STRING || layout->kind == MR_LAYOUT_BINARY) {
        const mr_type type = layout->kind == MR_LAYOUT_STRING ? MR_TYPE_STRING : MR_TYPE_BINARY;
        /* Compute the exact size only if the worst case, six bytes per input byte, does not fit. */
        if (!mr_room_has(out, 6 * leaf.size + 4) && !mr_room_has(out, mr_lines_json_size(type, leaf)))
            return MR_NEED_ROOM;
        out->at = mr_lines_put_json(out->at, type, leaf);
        return MR_OK;
    }
    if (!mr_room_has(out, LEAF_CHARS))
        return MR_NEED_ROOM;
    uint8_t *end = put_fixed(out->at, layout, leaf, style);
    if (!end)
        return MR_CORRUPT;
    out->at = end;
    return MR_OK;
}

/* Writes an encoded struct as a JSON object, or a list or map entry as a JSON array. */
static mr_status nested_to_json(const mr_layout *layout, mr_string cell, mr_list_style style, mr_room_left *out)
{
    const int is_object = layout->kind == MR_LAYOUT_STRUCT;
    const mr_layout *child = layout + 1;
    mr_members members;
    if (!mr_members_open(&members, layout, cell))
        return MR_CORRUPT;
    mr_status status = put_byte(out, is_object ? '{' : '[');
    for (; !status && members.count; child += layout->kind == MR_LAYOUT_LIST ? 0 : child->nodes) {
        mr_string member;
        if (!mr_members_take(&members, child, &member))
            return MR_CORRUPT;
        if (is_object && !mr_room_put(out, child->key.at, child->key.size))
            return MR_NEED_ROOM;
        if (!member.at)
            status = mr_room_put(out, "null", 4) ? MR_OK : MR_NEED_ROOM;
        else
            status = (mr_layout_is_leaf(child) ? leaf_to_json : nested_to_json)(child, member, style, out);
        if (!status && members.count)
            status = put_byte(out, ',');
    }
    return status ? status : put_byte(out, is_object ? '}' : ']');
}

mr_status mr_cell_to_json(const mr_layout *layout, mr_string cell, mr_list_style style, mr_room_left *out)
{
    if (!mr_cell_fits(layout, cell))
        return MR_CORRUPT;
    return (mr_layout_is_leaf(layout) ? leaf_to_json : nested_to_json)(layout, cell, style, out);
}

/* ---- from JSON */

static mr_status value_from_json(const mr_layout *layout, mr_element value, mr_room_left *out);

/* Encodes a JSON value as a list element or struct field: with a size prefix, or as a single 0 if it is null. */
static mr_status member_from_json(const mr_layout *layout, mr_element value, mr_room_left *out)
{
    uint8_t *start = out->at;
    if (!mr_room_put_byte(out, 0))
        return MR_NEED_ROOM;
    if (value.text.size == 4 && !memcmp(value.text.at, "null", 4))
        return MR_OK;
    const mr_status status = value_from_json(layout, value, out);
    if (status)
        return status;
    return mr_member_end(out, start) ? MR_OK : MR_NEED_ROOM;
}

/* Encodes a JSON array as a list. */
static mr_status list_from_json(const mr_layout *layout, mr_string text, mr_room_left *out)
{
    uint8_t *start = out->at;
    size_t count = 0;
    mr_elements remaining;
    if (!mr_elements_open(&remaining, text, '['))
        return MR_CORRUPT;
    if (!mr_list_cell_begin(out))
        return MR_NEED_ROOM;
    for (mr_element element; remaining.at < remaining.end; count++) {
        const mr_status status =
            mr_elements_take(&remaining, &element, ',') ? member_from_json(layout + 1, element, out) : MR_CORRUPT;
        if (status)
            return status;
    }
    mr_list_cell_end(out, start, count, layout[1].width);
    return MR_OK;
}

/* Searches up to `tries` members of a JSON object for a field's key, and sets *value. Returns whether it was found. The
 * search resumes at *remaining and wraps around, because keys are usually in field order. */
static int find_field(const mr_layout *field, const mr_elements *object, mr_elements *remaining, uint32_t tries,
                      mr_element *value)
{
    for (mr_element key; tries; tries--) {
        if (remaining->at == remaining->end)
            *remaining = *object;
        if (remaining->at == remaining->end || !mr_elements_take(remaining, &key, ':') ||
            !mr_elements_take(remaining, value, ','))
            return 0;
        if (key.text.size + 1 == field->key.size && mr_bytes_same(key.text.at, field->key.at, key.text.size))
            return 1;
    }
    return 0;
}

/* Returns whether a JSON object has exactly `count` members. */
static int has_member_count(mr_elements remaining, uint32_t count)
{
    for (mr_element element; remaining.at < remaining.end; count--)
        if (!count || !mr_elements_take(&remaining, &element, ':') || !mr_elements_take(&remaining, &element, ','))
            return 0;
    return !count;
}

/* Encodes a JSON object as a struct. Expects the keys in field order; at the first mismatch, checks the number of
 * members and switches to searching for each field. */
static mr_status struct_from_json(const mr_layout *layout, mr_string text, mr_room_left *out)
{
    mr_elements object, remaining;
    int is_ordered = 1;
    if (!mr_elements_open(&object, text, '{'))
        return MR_CORRUPT;
    remaining = object;
    for (const mr_layout *field = layout + 1; field < layout + layout->nodes; field += field->nodes) {
        mr_element value;
        if (!is_ordered || remaining.at == remaining.end || !find_field(field, &object, &remaining, 1, &value)) {
            if (is_ordered && !has_member_count(object, layout->children))
                return MR_CORRUPT;
            is_ordered = 0;
            if (!find_field(field, &object, &remaining, layout->children, &value))
                return MR_CORRUPT;
        }
        const mr_status status = member_from_json(field, value, out);
        if (status)
            return status;
    }
    return is_ordered && remaining.at < remaining.end ? MR_CORRUPT : MR_OK;
}

/* Encodes a non-null JSON scalar. Returns MR_CORRUPT if it does not fit the layout, or the layout is not supported. */
static mr_status leaf_from_json(const mr_layout *layout, mr_element value, mr_room_left *out)
{
    mr_type type;
    if (!mr_layout_type(layout, &type) || (layout->kind == MR_LAYOUT_DATE && layout->ticks != 1))
        return MR_CORRUPT;
    if (layout->kind == MR_LAYOUT_TIMESTAMP && layout->ticks != 1000000)
        return MR_CORRUPT;
    if (!mr_room_has(out, value.text.size + MR_WIDE_BYTES))
        return MR_NEED_ROOM;
    uint8_t *scratch = out->at;
    mr_item item;
    if (!mr_element_read(value, type, 0, &scratch, &item) || item.is_null)
        return MR_CORRUPT;
    if (mr_type_is_text(type)) {
        memmove(out->at, item.at, item.size);
        out->at += item.size;
        return layout->width && item.size != layout->width ? MR_CORRUPT : MR_OK;
    }
    const mr_wide number = (int64_t)item.number;
    const mr_string leaf = {out->at, layout->width};
    if (layout->width > MR_WIDE_BYTES || (type == MR_TYPE_FLOAT && layout->width != sizeof(double)))
        return MR_CORRUPT;
    /* Store the low bytes, then read them back to check that the number fits the width. */
    memcpy(out->at, &number, layout->width);
    out->at += layout->width;
    if (layout->kind == MR_LAYOUT_UINT)
        return mr_cell_uint(leaf) == number ? MR_OK : MR_CORRUPT;
    return layout->width == MR_WIDE_BYTES || mr_cell_int(leaf) == number ? MR_OK : MR_CORRUPT;
}

static mr_status value_from_json(const mr_layout *layout, mr_element value, mr_room_left *out)
{
    switch (layout->kind) {
    case MR_LAYOUT_LIST:
        return list_from_json(layout, value.text, out);
    case MR_LAYOUT_STRUCT:
        return struct_from_json(layout, value.text, out);
    default:
        return leaf_from_json(layout, value, out);
    }
}

mr_status mr_cell_from_json(const mr_layout *layout, mr_string text, mr_room_left *out)
{
    mr_element value = {text, 0};
    if (!text.size || text.size > MR_CELL_BYTES_MAX)
        return MR_CORRUPT;
    if (mr_layout_is_leaf(layout) &&
        mr_element_end(text.at, text.at + text.size, &value.is_plain) != text.at + text.size)
        return MR_CORRUPT;
    return value_from_json(layout, value, out);
}
