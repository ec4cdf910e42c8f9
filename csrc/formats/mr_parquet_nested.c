#include "formats/mr_parquet_nested.h"

#define PREFIX_MAX 5  /* maximum bytes in a varint size prefix */
#define SHORT_TEXT 16 /* strings up to this size are copied with one fixed-size move */
#define INLINE static inline __attribute__((always_inline)) /* so that only nested members cost a call */

size_t mr_nested_size(const mr_column *values, size_t count)
{
    if (!mr_type_is_text(values->type))
        return count * sizeof(uint64_t);
    size_t size = count * PREFIX_MAX;
    for (size_t i = 0; i < count; i++)
        size += values->strings[i].size;
    return size;
}

mr_status mr_nested_add(mr_nested_leaf *leaf, const mr_layout *layout, mr_parquet_page *page, const mr_column *values,
                        int checks_times)
{
    const uint32_t count = (uint32_t)page->window_rows, max_definition = page->leaf.max_definition,
                   width = layout->width;
    uint32_t repetitions[MR_BATCH + MR_HYBRID_SLACK] = {0}, largest = 0, rows = leaf->rows;
    if (page->max_repetition && mr_hybrid_read(&page->repetitions, count, repetitions, &largest) != MR_OK)
        return MR_CORRUPT;
    if (largest > page->max_repetition || (!rows && repetitions[0]))
        return MR_CORRUPT;
    for (size_t i = 0; !page->nulls && i < count; i++)
        leaf->definitions[i] = max_definition;
    int64_t time;
    for (size_t i = 0; checks_times && i < count; i++)
        if (!mr_cell_time(layout, (mr_string){(const uint8_t *)&values->numbers[i], width}, &time))
            return MR_OVERFLOW;

    /* Short strings are copied as SHORT_TEXT bytes, which avoids branching on their size. Strings lie in ascending
     * order in their page or dictionary, so the extra bytes are readable if they end before the last string. */
    const mr_column column = *values;
    const mr_dictionary *dictionary = &page->dictionary.entries;
    const size_t string_count = page->encoding == MR_PARQUET_RLE_DICTIONARY ? dictionary->count : count - page->nulls;
    const uintptr_t last_string = !width && string_count ? (uintptr_t)page->values.strings[string_count - 1].at : 0;
    mr_nested_entry *const entries = leaf->entries;
    uint8_t *const base = leaf->values, *out = base + leaf->size;
    for (uint32_t i = 0, entry = leaf->count; i < count; i++, entry++) {
        const uint32_t has_value = leaf->definitions[i] == max_definition;
        entries[entry] = (mr_nested_entry){(uint32_t)(out - base), repetitions[i], leaf->definitions[i]};
        /* Repetition level 0 starts a new row. */
        leaf->row_starts[rows] = entry;
        rows += !repetitions[i];
        if (width) {
            memcpy(out, &column.numbers[i], sizeof(uint64_t));
            out += width * has_value;
            continue;
        }
        const mr_string text = column.strings[i];
        /* The prefix is a varint of size + 1, or 0 for null. */
        size_t prefix = text.size + has_value;
        for (; prefix >= 0x80; prefix >>= 7)
            *out++ = (uint8_t)(prefix | 0x80);
        *out++ = (uint8_t)prefix;
        if (text.size - 1 < SHORT_TEXT && (uintptr_t)text.at + SHORT_TEXT <= last_string)
            memcpy(out, text.at, SHORT_TEXT);
        else
            mr_bytes_copy(out, text.at, text.size);
        out += text.size;
    }
    leaf->rows = rows;
    leaf->count += count;
    leaf->size = (uint32_t)(out - base);
    leaf->row_starts[rows] = leaf->count;
    entries[leaf->count].offset = leaf->size;
    return MR_OK;
}

mr_status mr_nested_measure(mr_parquet_page *page, const mr_column *values, size_t *current, size_t *longest)
{
    uint32_t repetitions[MR_BATCH + MR_HYBRID_SLACK], largest = 0;
    if (mr_hybrid_read(&page->repetitions, page->window_rows, repetitions, &largest) != MR_OK)
        return MR_CORRUPT;
    const int is_text = mr_type_is_text(values->type);
    const size_t width = mr_parquet_width(&page->leaf);
    size_t row_bytes = *current, longest_bytes = *longest;
    for (size_t i = 0; i < page->window_rows; i++) {
        const size_t entry_bytes = sizeof(mr_nested_entry) + (is_text ? values->strings[i].size : width);
        row_bytes = (repetitions[i] ? row_bytes : 0) + entry_bytes;
        if (row_bytes > longest_bytes)
            longest_bytes = row_bytes;
    }
    *current = row_bytes;
    *longest = longest_bytes;
    return MR_OK;
}

void mr_nested_compact(mr_nested_leaf *leaf)
{
    const uint32_t first = leaf->row_starts[leaf->first_row], offset = leaf->entries[first].offset;
    leaf->count -= first;
    leaf->size -= offset;
    leaf->rows -= leaf->first_row;
    leaf->first_row = 0;
    memmove(leaf->values, leaf->values + offset, leaf->size);
    for (uint32_t i = 0; i < leaf->count; i++) {
        leaf->entries[i] = leaf->entries[first + i];
        leaf->entries[i].offset -= offset;
    }
}

/* Appends the values of the leaf's next `count` entries to `buffer`. Returns 0 if they do not fit. */
INLINE int put_values(mr_nested_leaf *leaf, uint32_t count, mr_room_left *buffer)
{
    const mr_nested_entry *entry = leaf->entries + leaf->next;
    const size_t size = entry[count].offset - entry->offset;
    if (!mr_room_has(buffer, size + MR_NESTED_SLACK))
        return 0;
    if (size <= MR_NESTED_SLACK)
        memcpy(buffer->at, leaf->values + entry->offset, MR_NESTED_SLACK);
    else
        memcpy(buffer->at, leaf->values + entry->offset, size);
    buffer->at += size;
    leaf->next += count;
    return 1;
}

/* Skips a null or an empty list, which has exactly one entry in each leaf under it. */
static mr_status skip_entry(const mr_layout *layout, const mr_nested_node *node)
{
    for (uint32_t i = 0; i < layout->nodes; i++)
        node[i].leaf->next += mr_layout_is_leaf(layout + i);
    return MR_OK;
}

static mr_status put_nested_member(const mr_layout *layout, const mr_nested_node *node, mr_room_left *buffer);

/* Appends the next struct field or list element to `buffer`: its size prefix and value, or a 0 byte if it is null. */
INLINE mr_status put_member(const mr_layout *layout, const mr_nested_node *node, mr_room_left *buffer)
{
    mr_nested_leaf *leaf = node->leaf;
    if (leaf->next >= leaf->stop)
        return MR_CORRUPT;
    const int is_null = leaf->entries[leaf->next].definition < node->definition;
    if (!mr_layout_is_leaf(layout)) {
        if (is_null)
            return mr_room_put_byte(buffer, 0) ? skip_entry(layout, node) : MR_NEED_ROOM;
        return put_nested_member(layout, node, buffer);
    }
    if (layout->width && !mr_room_put_byte(buffer, is_null ? 0 : (uint8_t)(layout->width + 1)))
        return MR_NEED_ROOM;
    return put_values(leaf, 1, buffer) ? MR_OK : MR_NEED_ROOM;
}

/* Appends the next non-null struct or list to `buffer`, without a size prefix. */
INLINE mr_status put_cell(const mr_layout *layout, const mr_nested_node *node, mr_room_left *buffer)
{
    mr_status status = MR_OK;
    if (layout->kind != MR_LAYOUT_LIST) {
        for (uint32_t field = 1; !status && field < layout->nodes; field += layout[field].nodes)
            status = put_member(layout + field, node + field, buffer);
        return status;
    }
    const mr_nested_entry *entry = node->leaf->entries + node->leaf->next;
    const uint32_t entries_left = node->leaf->stop - node->leaf->next, width = layout[1].width;
    const int has_leaf_elements = mr_layout_is_leaf(layout + 1);
    /* Count the list's elements from the levels of its first leaf. */
    uint32_t count = entry->definition > node->definition;
    if (has_leaf_elements && !node->repetition) /* an outermost list of leaves owns the rest of the row */
        count *= entries_left;
    else
        for (uint32_t i = 1; i < entries_left && entry[i].repetition > node->repetition; i++)
            count += entry[i].repetition == node->repetition + 1;
    /* Fixed-width elements stay packed if none is null. */
    const int is_packed = width && entry[count].offset - entry->offset == (size_t)count * width;
    if (!mr_room_put(buffer, &(uint32_t){count | (is_packed ? MR_CELL_PACKED : 0)}, MR_CELL_HEADER))
        return MR_NEED_ROOM;
    if (!count)
        return skip_entry(layout, node);
    if (is_packed || (has_leaf_elements && !width))
        return put_values(node->leaf, count, buffer) ? MR_OK : MR_NEED_ROOM;
    while (!status && count--)
        status = put_member(layout + 1, node + 1, buffer);
    return status;
}

/* Appends the next non-null struct or list to `buffer`, then fills in its size prefix. */
static mr_status put_nested_member(const mr_layout *layout, const mr_nested_node *node, mr_room_left *buffer)
{
    uint8_t *start = buffer->at;
    const mr_status status = mr_room_put_byte(buffer, 0) ? put_cell(layout, node, buffer) : MR_NEED_ROOM;
    if (status)
        return status;
    return mr_member_end(buffer, start) ? MR_OK : MR_NEED_ROOM;
}

mr_status mr_nested_fetch(const mr_layout *layout, const mr_nested_node *node, const uint16_t *selection, size_t count,
                          mr_column *output, size_t out_row, size_t *done, mr_room_left *buffer)
{
    for (size_t index = *done; index < count; *done = ++index) {
        for (uint32_t i = 1; i < layout->nodes; i++) {
            mr_nested_leaf *leaf = node[i].leaf;
            const uint32_t *start = leaf->row_starts + leaf->first_row + (selection ? selection[index] : index);
            leaf->next = start[0];
            leaf->stop = start[1];
        }
        const uint8_t *cell = buffer->at;
        const int is_null = node->leaf->entries[node->leaf->next].definition < node->definition;
        const mr_status status = is_null ? skip_entry(layout, node) : put_cell(layout, node, buffer);
        if (status)
            return status;
        /* Every leaf must have consumed exactly the entries of this row. */
        for (uint32_t i = 1; i < layout->nodes; i++)
            if (node[i].leaf->next != node[i].leaf->stop)
                return MR_CORRUPT;
        output->strings[out_row + index] = (mr_string){cell, (size_t)(buffer->at - cell)};
        output->null[out_row + index] = (uint8_t)is_null;
        output->nulls += (uint32_t)is_null;
    }
    return MR_OK;
}
