#include "values/mr_cell_arrow.h"

#include "base/mr_utf8.h"

#define SHORT_TEXT 16 /* strings of up to this many bytes take a fixed-size copy */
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

/* Sets [*first, *stop) to the range of a list's elements or a string's bytes. Returns 0 if the range is reversed or
 * ends after `limit`. */
INLINE int find_range(const mr_arrow_source *source, uint64_t index, uint64_t limit, uint64_t *first, uint64_t *stop)
{
    const uint64_t slot = source->offset + index;
    const size_t width = source->offset_width;
    if (width == sizeof(uint32_t)) {
        uint32_t offsets[2];
        memcpy(offsets, source->values + slot * width, sizeof offsets);
        *first = offsets[0];
        *stop = offsets[1];
    } else if (width) {
        memcpy(first, source->values + slot * width, sizeof *first);
        memcpy(stop, source->values + (slot + 1) * width, sizeof *stop);
    } else {
        *first = slot * source->list_size;
        *stop = *first + source->list_size;
    }
    return *first <= *stop && *stop <= limit;
}

static inline int is_time(const mr_layout *layout)
{
    return layout->kind == MR_LAYOUT_DATE || layout->kind == MR_LAYOUT_TIMESTAMP;
}

/* Appends a short string with a fixed copy of SHORT_TEXT bytes, which avoids a branch on its size. Returns 0 without
 * appending if any of those bytes is not ASCII. */
INLINE int put_short_ascii(mr_room_left *out, mr_string text)
{
    uint64_t words[SHORT_TEXT / 8];
    memcpy(words, text.at, SHORT_TEXT);
    if ((words[0] | words[1]) & 0x8080808080808080u)
        return 0;
    memcpy(out->at, words, SHORT_TEXT);
    out->at += text.size;
    return 1;
}

/* Appends the bytes of a non-null scalar from an Arrow array. With `validate`, returns MR_OVERFLOW for invalid UTF-8 or
 * a time out of range. */
INLINE mr_status put_leaf(const mr_layout *layout, const mr_arrow_source *source, int validate, uint64_t index,
                          mr_room_left *out)
{
    mr_string leaf = {NULL, 0};
    if (layout->kind == MR_LAYOUT_BOOL)
        return mr_room_put_byte(out, (uint8_t)bit_at(source->values, source->offset + index)) ? MR_OK : MR_NEED_ROOM;
    if (layout->width) {
        int64_t count;
        leaf = (mr_string){source->values + (source->offset + index) * layout->width, layout->width};
        if (validate && is_time(layout) && !mr_cell_time(layout, leaf, &count))
            return MR_OVERFLOW;
    } else {
        uint64_t first, stop;
        if (!find_range(source, index, source->text_size, &first, &stop))
            return MR_CORRUPT;
        if (first == stop)
            return MR_OK;
        leaf = (mr_string){source->text + first, stop - first};
        const int has_slack = source->text_size - first >= SHORT_TEXT && mr_room_has(out, SHORT_TEXT);
        if (leaf.size <= SHORT_TEXT && has_slack && put_short_ascii(out, leaf))
            return MR_OK;
        if (validate && layout->kind == MR_LAYOUT_STRING && mr_utf8_valid(leaf.at, leaf.size) < leaf.size)
            return MR_OVERFLOW;
    }
    return mr_room_put(out, leaf.at, leaf.size) ? MR_OK : MR_NEED_ROOM;
}

static mr_status put_nested(const mr_layout *layout, const mr_arrow_source *source, int validate, uint64_t index,
                            mr_room_left *out);

/* Appends the encoding of a non-null Arrow value of any type. */
INLINE mr_status put_value(const mr_layout *layout, const mr_arrow_source *source, int validate, uint64_t index,
                           mr_room_left *out)
{
    if (mr_layout_is_leaf(layout))
        return put_leaf(layout, source, validate, index, out);
    mr_room_left local = *out; /* a copy, so that the caller's `out` can stay in registers */
    const mr_status status = put_nested(layout, source, validate, index, &local);
    out->at = local.at;
    return status;
}

/* Appends an Arrow value as a list element or struct field: with a size prefix, or as a single 0 if it is null. */
INLINE mr_status put_member(const mr_layout *layout, const mr_arrow_source *source, int validate, uint64_t index,
                            mr_room_left *out)
{
    uint8_t *start = out->at;
    if (!mr_room_put_byte(out, 0))
        return MR_NEED_ROOM;
    if (is_null(layout, source, index))
        return MR_OK;
    const mr_status status = put_value(layout, source, validate, index, out);
    if (status)
        return status;
    return mr_member_end(out, start) ? MR_OK : MR_NEED_ROOM;
}

/* Appends the encoding of an Arrow list, in packed form if its elements have a fixed width and none is null. */
INLINE mr_status put_list(const mr_layout *layout, const mr_arrow_source *source, int validate, uint64_t index,
                          mr_room_left *out)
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
    if (!mr_room_put(out, &header, MR_CELL_HEADER))
        return MR_NEED_ROOM;
    /* Copy all elements at once, unless each must be converted or validated. */
    if (is_packed && first < stop && element->kind != MR_LAYOUT_BOOL && !(validate && is_time(element))) {
        const uint8_t *values = elements->values + (elements->offset + first) * element->width;
        return mr_room_put(out, values, (stop - first) * element->width) ? MR_OK : MR_NEED_ROOM;
    }
    mr_status status = MR_OK;
    for (uint64_t i = first; !status && i < stop; i++)
        status =
            is_packed ? put_leaf(element, elements, validate, i, out) : put_member(element, elements, validate, i, out);
    return status;
}

/* Appends the encoding of a non-null Arrow list or struct. */
static mr_status put_nested(const mr_layout *layout, const mr_arrow_source *source, int validate, uint64_t index,
                            mr_room_left *out)
{
    mr_room_left local = *out;
    mr_status status = MR_OK;
    if (layout->kind == MR_LAYOUT_LIST) {
        status = put_list(layout, source, validate, index, &local);
    } else {
        for (uint32_t node = 1; !status && node < layout->nodes; node += layout[node].nodes) {
            const int has_value = index < source[node].length;
            status = has_value ? put_member(layout + node, source + node, validate, index, &local) : MR_CORRUPT;
        }
    }
    out->at = local.at;
    return status;
}

mr_status mr_cells_from_arrow(const mr_layout *layout, const mr_arrow_source *source, int checks_values, size_t *row,
                              size_t stop, const uint8_t *base, mr_room_left *out, uint64_t *ends)
{
    if (stop > source->length)
        return MR_CORRUPT;
    for (; *row < stop; ++*row) {
        mr_room_left local = *out;
        if (!is_null(layout, source, *row)) {
            const mr_status status = put_value(layout, source, checks_values, *row, &local);
            if (status)
                return status;
            if ((size_t)(local.at - out->at) > MR_CELL_BYTES_MAX)
                return MR_OVERFLOW;
        }
        *out = local;
        ends[*row] = (uint64_t)(local.at - base);
    }
    return MR_OK;
}

/* ---- to Arrow */

static inline void set_bit(uint8_t *bits, uint64_t index)
{
    bits[index >> 3] |= (uint8_t)(1 << (index & 7));
}

/* Ends one value of an Arrow array: updates the counts and, with `fills`, writes its validity bit and end offset. */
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

/* Appends a null or, with `is_valid`, a zero value to an Arrow array. Its child arrays always get zero values, because
 * they may not be nullable. */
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

/* Appends a non-null scalar to an Arrow array. Without `fills`, only updates the counts. */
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

/* Appends an encoded value of any type, or a null, to an Arrow array. Without `fills`, only updates the counts. */
INLINE mr_status add_value(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills)
{
    if (!cell.at)
        add_empty(layout, target, 0, fills);
    else if (mr_layout_is_leaf(layout))
        add_leaf(layout, target, cell, fills);
    else
        return fills ? fill_nested(layout, target, cell) : count_nested(layout, target, cell);
    return MR_OK;
}

/* Appends all elements of a packed list to the Arrow child array with one copy. */
INLINE void add_packed(const mr_members *members, mr_arrow_target *elements, int fills)
{
    if (fills && members->count)
        mr_bytes_copy(elements->values + elements->length * members->width, members->at,
                      members->count * members->width);
    for (uint32_t i = 0; fills && elements->valid && i < members->count; i++)
        set_bit(elements->valid, elements->length + i);
    elements->length += members->count;
}

/* Appends the elements of a list of strings to the Arrow child array. Returns 0 if the list is corrupt. For speed, the
 * layout is a constant, and the counts are in a local copy that the written bytes cannot alias. */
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

/* Appends an encoded list or struct to an Arrow array and its children. Without `fills`, only updates the counts. */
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
                add_value(layout + node, target + node, member, fills))
                return MR_CORRUPT;
        }
    }
    end_value(layout, target, 1, fills);
    return MR_OK;
}

/* Adds the sizes of an encoded list or struct to the target's counts (first pass). */
static mr_status count_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell)
{
    return add_nested(layout, target, cell, 0);
}

/* Writes an encoded list or struct to the target's buffers (second pass). */
static mr_status fill_nested(const mr_layout *layout, mr_arrow_target *target, mr_string cell)
{
    return add_nested(layout, target, cell, 1);
}

mr_status mr_cell_to_arrow(const mr_layout *layout, mr_arrow_target *target, mr_string cell, int fills)
{
    return cell.at && !mr_cell_fits(layout, cell) ? MR_CORRUPT : add_value(layout, target, cell, fills);
}
