#include "values/mr_cell_arrow.h"

#include "base/mr_utf8.h"

#define SHORT_TEXT 16
#define INLINE static inline __attribute__((always_inline)) /* so that only nested values cost a call */

static inline int bit_at(const uint8_t *bits, uint64_t index)
{
    return bits[index >> 3] >> (index & 7) & 1;
}

/* ---- from Arrow */

static inline int is_null(const mr_layout *layout, const mr_arrow_source *source, uint64_t index)
{
    return layout->kind == MR_LAYOUT_NULL || (source->valid && !bit_at(source->valid, source->offset + index));
}

INLINE int has_nulls(const mr_arrow_source *source, uint64_t first, uint64_t stop)
{
    for (uint64_t i = first; source->valid && i < stop; i++)
        if (!bit_at(source->valid, source->offset + i))
            return 1;
    return 0;
}

/* Finds the elements or the bytes of a value. Returns 0 unless they lie within the first `most`. */
INLINE int find_range(const mr_arrow_source *source, uint64_t index, uint64_t most, uint64_t *first, uint64_t *stop)
{
    const uint64_t place = source->offset + index;
    const size_t width = source->offset_width;
    if (width == sizeof(uint32_t)) {
        uint32_t offsets[2];
        memcpy(offsets, source->values + place * width, sizeof offsets);
        *first = offsets[0];
        *stop = offsets[1];
    } else if (width) {
        memcpy(first, source->values + place * width, sizeof *first);
        memcpy(stop, source->values + (place + 1) * width, sizeof *stop);
    } else {
        *first = place * source->list_size;
        *stop = *first + source->list_size;
    }
    return *first <= *stop && *stop <= most;
}

static inline int is_time(const mr_layout *layout)
{
    return layout->kind == MR_LAYOUT_DATE || layout->kind == MR_LAYOUT_TIMESTAMP;
}

/* Appends a short text with the bytes behind it, which takes no branch on its size. Returns 0 unless all are ASCII. */
INLINE int put_short_ascii(mr_room_left *room, mr_string text)
{
    uint64_t words[SHORT_TEXT / 8];
    memcpy(words, text.at, SHORT_TEXT);
    if ((words[0] | words[1]) & 0x8080808080808080u)
        return 0;
    memcpy(room->at, words, SHORT_TEXT);
    room->at += text.size;
    return 1;
}

INLINE mr_status put_leaf(const mr_layout *layout, const mr_arrow_source *source, int checks, uint64_t index,
                          mr_room_left *room)
{
    mr_string leaf = {NULL, 0};
    if (layout->kind == MR_LAYOUT_BOOL)
        return mr_room_put_byte(room, (uint8_t)bit_at(source->values, source->offset + index)) ? MR_OK : MR_NEED_ROOM;
    if (layout->width) {
        int64_t count;
        leaf = (mr_string){source->values + (source->offset + index) * layout->width, layout->width};
        if (checks && is_time(layout) && !mr_cell_time(layout, leaf, &count))
            return MR_OVERFLOW;
    } else {
        uint64_t first, stop;
        if (!find_range(source, index, source->text_size, &first, &stop))
            return MR_CORRUPT;
        if (first == stop)
            return MR_OK;
        leaf = (mr_string){source->text + first, stop - first};
        const int has_slack = source->text_size - first >= SHORT_TEXT && mr_room_has(room, SHORT_TEXT);
        if (leaf.size <= SHORT_TEXT && has_slack && put_short_ascii(room, leaf))
            return MR_OK;
        if (checks && layout->kind == MR_LAYOUT_STRING && mr_utf8_valid(leaf.at, leaf.size) < leaf.size)
            return MR_OVERFLOW;
    }
    return mr_room_put(room, leaf.at, leaf.size) ? MR_OK : MR_NEED_ROOM;
}

static mr_status put_nested(const mr_layout *layout, const mr_arrow_source *source, int checks, uint64_t index,
                            mr_room_left *room);

INLINE mr_status put_cell(const mr_layout *layout, const mr_arrow_source *source, int checks, uint64_t index,
                          mr_room_left *room)
{
    if (mr_layout_is_leaf(layout))
        return put_leaf(layout, source, checks, index, room);
    mr_room_left left = *room; /* the caller's room can stay in registers */
    const mr_status status = put_nested(layout, source, checks, index, &left);
    room->at = left.at;
    return status;
}

INLINE mr_status put_member(const mr_layout *layout, const mr_arrow_source *source, int checks, uint64_t index,
                            mr_room_left *room)
{
    uint8_t *start = room->at;
    if (!mr_room_put_byte(room, 0))
        return MR_NEED_ROOM;
    if (is_null(layout, source, index))
        return MR_OK;
    const mr_status status = put_cell(layout, source, checks, index, room);
    return status ? status : mr_member_end(room, start) ? MR_OK : MR_NEED_ROOM;
}

INLINE mr_status put_list(const mr_layout *layout, const mr_arrow_source *source, int checks, uint64_t index,
                          mr_room_left *room)
{
    const mr_layout *element = layout + 1;
    const mr_arrow_source *elements = source + 1;
    uint64_t first, stop;
    if (!find_range(source, index, elements->length, &first, &stop))
        return MR_CORRUPT;
    if (stop - first > MR_CELL_BYTES_MAX)
        return MR_OVERFLOW;
    const int is_packed = element->width && !has_nulls(elements, first, stop);
    const uint32_t header = (uint32_t)(stop - first) | (is_packed ? MR_CELL_PACKED : 0);
    if (!mr_room_put(room, &header, MR_CELL_HEADER))
        return MR_NEED_ROOM;
    if (is_packed && first < stop && element->kind != MR_LAYOUT_BOOL && !(checks && is_time(element))) {
        const uint8_t *values = elements->values + (elements->offset + first) * element->width;
        return mr_room_put(room, values, (stop - first) * element->width) ? MR_OK : MR_NEED_ROOM;
    }
    mr_status status = MR_OK;
    for (uint64_t i = first; !status && i < stop; i++)
        status =
            is_packed ? put_leaf(element, elements, checks, i, room) : put_member(element, elements, checks, i, room);
    return status;
}

static mr_status put_nested(const mr_layout *layout, const mr_arrow_source *source, int checks, uint64_t index,
                            mr_room_left *room)
{
    mr_room_left left = *room;
    mr_status status = MR_OK;
    if (layout->kind == MR_LAYOUT_LIST) {
        status = put_list(layout, source, checks, index, &left);
    } else {
        for (uint32_t node = 1; !status && node < layout->nodes; node += layout[node].nodes) {
            const int has_value = index < source[node].length;
            status = has_value ? put_member(layout + node, source + node, checks, index, &left) : MR_CORRUPT;
        }
    }
    room->at = left.at;
    return status;
}

mr_status mr_cells_from_arrow(const mr_layout *layout, const mr_arrow_source *source, int checks_values, size_t *row,
                              size_t stop, const uint8_t *base, mr_room_left *room, uint64_t *ends)
{
    if (stop > source->length)
        return MR_CORRUPT;
    for (; *row < stop; ++*row) {
        mr_room_left left = *room;
        if (!is_null(layout, source, *row)) {
            const mr_status status = put_cell(layout, source, checks_values, *row, &left);
            if (status)
                return status;
            if ((size_t)(left.at - room->at) > MR_CELL_BYTES_MAX)
                return MR_OVERFLOW;
        }
        *room = left;
        ends[*row] = (uint64_t)(left.at - base);
    }
    return MR_OK;
}

/* ---- to Arrow */

static inline void set_bit(uint8_t *bits, uint64_t index)
{
    bits[index >> 3] |= (uint8_t)(1 << (index & 7));
}

/* Counts a value of an array, whose elements or bytes end at an offset. */
INLINE void end_value(const mr_layout *layout, mr_arrow_target *target, int is_valid, int fills)
{
    if (fills && is_valid && target->valid)
        set_bit(target->valid, target->length);
    target->nulls += !is_valid;
    target->length++;
    if (!fills || !target->offset_width)
        return;
    const uint64_t end = layout->kind == MR_LAYOUT_LIST ? target[1].length : target->text_size;
    if (target->offset_width == sizeof end)
        memcpy(target->values + target->length * sizeof end, &end, sizeof end);
    else
        memcpy(target->values + target->length * sizeof(uint32_t), &(uint32_t){(uint32_t)end}, sizeof(uint32_t));
}

/* Appends a null, or a value of zeros. The children of a null get the latter, because they may not be nullable. */
static void add_empty(const mr_layout *layout, mr_arrow_target *target, int is_valid, int fills)
{
    if (layout->kind == MR_LAYOUT_LIST) {
        for (uint32_t i = 0; !target->offset_width && i < target->list_size; i++)
            add_empty(layout + 1, target + 1, 1, fills);
    } else {
        for (uint32_t node = 1; node < layout->nodes; node += layout[node].nodes)
            add_empty(layout + node, target + node, 1, fills);
    }
    end_value(layout, target, is_valid && layout->kind != MR_LAYOUT_NULL, fills);
}

INLINE void add_leaf(const mr_layout *layout, mr_arrow_target *target, mr_string leaf, int fills)
{
    if (fills && layout->kind == MR_LAYOUT_BOOL) {
        if (*leaf.at)
            set_bit(target->values, target->length);
    } else if (fills && layout->width) {
        mr_bytes_copy(target->values + target->length * layout->width, leaf.at, leaf.size);
    } else if (fills && leaf.size) {
        mr_bytes_copy(target->text + target->text_size, leaf.at, leaf.size);
    }
    target->text_size += layout->width ? 0 : leaf.size;
    end_value(layout, target, 1, fills);
}

static mr_status count_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell);
static mr_status fill_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell);

INLINE mr_status add_cell(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills)
{
    if (!cell.at)
        add_empty(layout, target, 0, fills);
    else if (mr_layout_is_leaf(layout))
        add_leaf(layout, target, cell, fills);
    else
        return fills ? fill_nested(layout, target, cell) : count_nested(layout, target, cell);
    return MR_OK;
}

INLINE void add_packed(const mr_members *members, mr_arrow_target *elements, int fills)
{
    if (fills && members->count)
        mr_bytes_copy(elements->values + elements->length * members->width, members->at,
                      members->count * members->width);
    for (uint32_t i = 0; fills && elements->valid && i < members->count; i++)
        set_bit(elements->valid, elements->length + i);
    elements->length += members->count;
}

/* The loop for lists of strings. Its layout is a constant, and the bytes that it writes cannot alias its counts. */
INLINE int add_strings(mr_members members, mr_arrow_target *elements, int fills)
{
    const mr_layout layout = {.kind = MR_LAYOUT_STRING};
    mr_arrow_target target = *elements;
    for (mr_string member; members.count;) {
        if (!mr_members_take(&members, &layout, &member))
            return 0;
        if (member.at)
            add_leaf(&layout, &target, member, fills);
        else
            end_value(&layout, &target, 0, fills);
    }
    *elements = target;
    return 1;
}

INLINE mr_status add_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills)
{
    const int is_list = layout->kind == MR_LAYOUT_LIST;
    mr_members members;
    if (!mr_members_open(&members, layout, cell))
        return MR_CORRUPT;
    if (is_list && !target->offset_width && members.count != target->list_size)
        return MR_CORRUPT;
    if (members.width && layout[1].kind != MR_LAYOUT_BOOL) {
        add_packed(&members, target + 1, fills);
    } else if (is_list && layout[1].kind == MR_LAYOUT_STRING && !members.width) {
        if (!add_strings(members, target + 1, fills))
            return MR_CORRUPT;
    } else {
        for (uint32_t node = 1; members.count; node += is_list ? 0 : layout[node].nodes) {
            mr_string member;
            if (!mr_members_take(&members, layout + node, &member) ||
                add_cell(layout + node, target + node, member, fills))
                return MR_CORRUPT;
        }
    }
    end_value(layout, target, 1, fills);
    return MR_OK;
}

static mr_status count_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell)
{
    return add_nested(layout, target, cell, 0);
}

static mr_status fill_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell)
{
    return add_nested(layout, target, cell, 1);
}

mr_status mr_cell_to_arrow(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills)
{
    return cell.at && !mr_cell_fits(layout, cell) ? MR_CORRUPT : add_cell(layout, target, cell, fills);
}
