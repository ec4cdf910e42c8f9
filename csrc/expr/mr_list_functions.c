#include "expr/mr_list_functions.h"

#include <math.h>

#include "values/mr_lines.h"
#include "expr/mr_nulls.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

#define NUMBER_ROOM (MR_FLOAT64_CHARS + MR_VALUE_CHARS) /* more than a number or a time takes with its separator */
#define FEW_ITEMS 24                                    /* that are compared one with each */

/* The work on one list. What is made grows at the beginning of the arena, and its end is lent as scratch memory. */
typedef struct {
    mr_list_call *call;
    mr_string list;
    mr_elements left;   /* of JSON */
    mr_members members; /* of a cell */
    size_t count;       /* of the elements that were put into a new list */
    mr_arena *arena;
    uint8_t *spare;
    size_t lent;
    mr_status status;
} walk;

static int fail(walk *w, mr_list_fault_kind kind, mr_string text)
{
    w->call->fault = (mr_list_fault){kind, text, 0};
    w->status = MR_CORRUPT;
    return 0;
}

static inline int has_room(walk *w, size_t more)
{
    if (mr_list_has_room(w->arena, w->lent + more))
        return 1;
    w->status = MR_NEED_ROOM;
    return 0;
}

static inline uint8_t *lend(walk *w, size_t size)
{
    if (!has_room(w, size))
        return NULL;
    w->lent += size;
    return w->arena->at + w->arena->room - w->lent;
}

/* These return 0 at the end of the list, and after a fault. */
static inline int take(walk *w, mr_element *element)
{
    if (w->call->layout) {
        element->is_plain = 0;
        return w->members.count &&
               (mr_members_take(&w->members, w->call->layout + 1, &element->text) || fail(w, MR_NO_LIST, w->list));
    }
    return w->left.at < w->left.end && (mr_elements_take(&w->left, element, ',') || fail(w, MR_NO_LIST, w->list));
}

static inline int fits(walk *w, mr_element element, mr_item *item)
{
    if (w->call->layout)
        return mr_member_read(w->call->layout + 1, element.text, w->call->type, item);
    return mr_element_read(element, w->call->type, w->call->converts, &w->spare, item);
}

static inline int read_item(walk *w, mr_element element, mr_item *item)
{
    return fits(w, element, item) || fail(w, MR_OTHER_ELEMENT, element.text);
}

static inline int next_item(walk *w, mr_item *item)
{
    mr_element element;
    return take(w, &element) && read_item(w, element, item);
}

static inline int64_t skip(walk *w, int64_t most)
{
    int64_t count = 0;
    if (w->members.width && most > 0) {
        count = most < w->members.count ? most : w->members.count;
        w->members.at += (size_t)count * w->members.width;
        w->members.count -= (uint32_t)count;
    }
    for (mr_element element; count < most && take(w, &element);)
        count++;
    return count;
}

static inline int64_t length_of(walk *w)
{
    if (w->call->layout)
        return w->members.count;
    const mr_elements all = w->left;
    const int64_t count = skip(w, INT64_MAX);
    w->left = all;
    return count;
}

static inline double real_of(mr_item item)
{
    double real;
    memcpy(&real, &item.number, sizeof real);
    return real;
}

static inline mr_item item_of_real(double real)
{
    mr_item item = {.number = 0};
    memcpy(&item.number, &real, sizeof real);
    return item;
}

static const mr_item NO_ITEM = {.is_null = 1};

/* Compares values that are not null. NaN is the largest float. */
static inline int compare(mr_type type, mr_item a, mr_item b)
{
    if (type == MR_TYPE_FLOAT) {
        const double x = real_of(a), y = real_of(b);
        return isnan(x) || isnan(y) ? !!isnan(x) - !!isnan(y) : (x > y) - (x < y);
    }
    if (!mr_type_is_text(type))
        return ((int64_t)a.number > (int64_t)b.number) - ((int64_t)a.number < (int64_t)b.number);
    const size_t size = a.size < b.size ? a.size : b.size;
    const int found = !size ? 0 : *a.at != *b.at ? *a.at - *b.at : memcmp(a.at, b.at, size);
    return found ? found : (a.size > b.size) - (a.size < b.size);
}

static inline int are_equal(mr_type type, mr_item a, mr_item b)
{
    if (a.is_null || b.is_null)
        return a.is_null && b.is_null;
    return mr_type_is_text(type) ? a.size == b.size && mr_bytes_same(a.at, b.at, a.size) : !compare(type, a, b);
}

/* ---- results */

static inline int put_text(walk *w, const void *text, size_t size)
{
    if (!has_room(w, size))
        return 0;
    mr_bytes_copy(w->arena->at + w->arena->used, text, size);
    w->arena->used += size;
    return 1;
}

static inline mr_room_left room_of(const walk *w)
{
    return (mr_room_left){w->arena->at + w->arena->used, w->arena->at + w->arena->room - w->lent};
}

static inline int put_member(walk *w, mr_item item)
{
    if (!has_room(w, MR_MEMBER_NUMBER_ROOM + (size_t)item.size))
        return 0;
    mr_room_left room = room_of(w);
    if (item.is_null || mr_type_is_text(w->call->type))
        mr_member_put(&room, (mr_string){item.is_null ? NULL : item.at, item.size});
    else
        mr_member_put_number(&room, w->call->type, item.number);
    w->arena->used = (size_t)(room.at - w->arena->at);
    w->count++;
    return 1;
}

static inline int begin_list(walk *w)
{
    return !w->status && (w->call->layout ? put_text(w, "\0\0\0", MR_CELL_HEADER) : put_text(w, "[", 1));
}

/* Appends an element; in JSON, with a comma. */
static inline int put_item(walk *w, mr_item item)
{
    const mr_type type = w->call->type;
    if (w->call->layout)
        return put_member(w, item);
    if (!has_room(w, NUMBER_ROOM + (item.is_plain || type == MR_TYPE_JSON ? 1 : 6) * (size_t)item.size))
        return 0;
    uint8_t *at = w->arena->at + w->arena->used;
    const double real = real_of(item);
    if (item.is_null || (type == MR_TYPE_FLOAT && !isfinite(real))) {
        const char *word = item.is_null ? "null" : isnan(real) ? "NaN" : real > 0 ? "Infinity" : "-Infinity";
        at = (uint8_t *)memcpy(at, word, strlen(word)) + strlen(word);
    } else if (item.is_plain || type == MR_TYPE_JSON) {
        const size_t size = item.is_plain ? item.size + 2u : item.size; /* a plain string is copied with its quotes */
        mr_bytes_copy(at, item.at - item.is_plain, size);
        at += size;
    } else if (mr_type_is_text(type)) {
        at = mr_lines_put_json(at, type, (mr_string){item.at, item.size});
    } else if (type <= MR_TYPE_FLOAT) {
        at += type == MR_TYPE_INT ? mr_int64_format((int64_t)item.number, at) : mr_float64_format(real, at);
    } else {
        at = mr_lines_put_value(at, type, (int64_t)item.number, 1);
    }
    *at++ = ',';
    w->arena->used = (size_t)(at - w->arena->at);
    return 1;
}

/* Returns the text that was made since the arena had this size. */
static inline mr_item made_since(const walk *w, size_t start)
{
    return w->status ? NO_ITEM : (mr_item){.at = w->arena->at + start, .size = (uint32_t)(w->arena->used - start)};
}

static inline mr_item end_list(walk *w, size_t start)
{
    if (!w->status && w->call->layout) {
        const mr_type type = w->call->type;
        mr_room_left room = room_of(w);
        const uint32_t width = type == MR_TYPE_JSON ? w->call->layout[1].width : mr_plain_width(type);
        mr_list_cell_end(&room, w->arena->at + start, w->count, width);
        w->arena->used = (size_t)(room.at - w->arena->at);
    } else if (!w->status) {
        w->arena->used -= w->arena->used > start + 1; /* the last comma */
        put_text(w, "]", 1);
    }
    return made_since(w, start);
}

/* Returns an element as a result, whose text must not stay in the spare memory. */
static inline mr_item kept(walk *w, mr_item item)
{
    const size_t start = w->arena->used;
    const int is_in_place = w->call->layout || item.is_plain || w->call->type == MR_TYPE_JSON;
    if (w->status || item.is_null || is_in_place || !mr_type_is_text(w->call->type))
        return item;
    put_text(w, item.at, item.size);
    return made_since(w, start);
}

/* ---- operations that look at one element after the other */

static mr_item field(walk *w, mr_string name)
{
    const mr_item wanted = {.at = name.at, .size = (uint32_t)name.size};
    mr_element key, value, found = {{0, 0}, 0};
    mr_item item = NO_ITEM;
    while (w->left.at < w->left.end) { /* the last of equal keys counts */
        uint8_t *spare = w->spare;
        if (!mr_elements_take(&w->left, &key, ':') || !mr_elements_take(&w->left, &value, ',') ||
            !mr_element_read(key, MR_TYPE_STRING, 0, &spare, &item)) {
            fail(w, MR_OTHER_ELEMENT, w->list);
            return NO_ITEM;
        }
        if (are_equal(MR_TYPE_STRING, item, wanted))
            found = value;
    }
    return found.text.size && read_item(w, found, &item) ? kept(w, item) : NO_ITEM;
}

static mr_item field_of_cell(walk *w)
{
    const mr_layout *layout = w->call->layout + 1;
    mr_string member;
    mr_item item = NO_ITEM;
    for (uint32_t number = 0;; number++, layout += layout->nodes) {
        if (!mr_members_take(&w->members, layout, &member)) {
            fail(w, MR_NO_LIST, w->list);
            return NO_ITEM;
        }
        if (number == w->call->field)
            break;
    }
    if (!mr_member_read(layout, member, w->call->type, &item))
        fail(w, MR_OTHER_ELEMENT, member);
    return item;
}

static mr_item get(walk *w, int64_t index)
{
    const int64_t at = index < 0 ? index + length_of(w) : index;
    mr_item item;
    if (at >= 0 && !w->status && skip(w, at) == at && next_item(w, &item))
        return kept(w, item);
    if (!w->status && !w->call->second) {
        fail(w, MR_NO_ELEMENT, w->list);
        w->call->fault.number = index;
    }
    return NO_ITEM;
}

static mr_item has(walk *w, const mr_column *b, size_t row)
{
    mr_item item, wanted = NO_ITEM;
    if (!mr_is_null(b, row))
        wanted = mr_type_is_text(b->type) ? (mr_item){.at = b->strings[row].at, .size = (uint32_t)b->strings[row].size}
                                          : (mr_item){.number = b->numbers[row]};
    for (mr_element element; take(w, &element);) {
        if (!fits(w, element, &item)) {
            if (!w->call->second && !fail(w, MR_OTHER_ELEMENT, element.text))
                break;
        } else if (are_equal(w->call->type, item, wanted)) {
            return (mr_item){.number = 1};
        }
    }
    return (mr_item){.number = 0};
}

static mr_item join(walk *w, mr_string separator)
{
    const size_t start = w->arena->used;
    int is_first = 1, has_null = 0;
    for (mr_item item; next_item(w, &item);) {
        has_null |= item.is_null;
        if (item.is_null)
            continue;
        if (!(is_first || put_text(w, separator.at, separator.size)) || !put_text(w, item.at, item.size))
            break;
        is_first = 0;
    }
    return has_null && !w->call->first ? NO_ITEM : made_since(w, start);
}

static mr_item add_up(walk *w)
{
    const int is_float = w->call->type == MR_TYPE_FLOAT;
    int64_t whole = 0, carry = 0, count = 0;
    double real = 0;
    for (mr_item item; next_item(w, &item); count += !item.is_null) { /* the value of a null is 0 */
        if (is_float)
            real += real_of(item);
        else if (__builtin_add_overflow(whole, (int64_t)item.number, &whole))
            carry += (int64_t)item.number < 0 ? -1 : 1;
    }
    if (w->call->operation == MR_MEAN)
        return count ? item_of_real((is_float ? real : (double)whole) / (double)count) : NO_ITEM;
    if (carry && !w->status)
        w->status = MR_OVERFLOW;
    return is_float ? item_of_real(real) : (mr_item){.number = (uint64_t)whole};
}

/* Returns the first of the least or the largest values. NaN counts only if there is nothing else. */
static mr_item extreme(walk *w, int sign)
{
    const mr_type type = w->call->type;
    mr_item best = NO_ITEM;
    for (mr_item item; next_item(w, &item);) {
        if (item.is_null || (type == MR_TYPE_FLOAT && isnan(real_of(item)) && !best.is_null))
            continue;
        if (best.is_null || (type == MR_TYPE_FLOAT && isnan(real_of(best))) || sign * compare(type, item, best) > 0)
            best = item;
    }
    return kept(w, best);
}

static mr_item slice(walk *w, int64_t offset, int64_t length)
{
    const size_t start = w->arena->used;
    offset += offset < 0 ? length_of(w) : 0;
    length = length < 0 ? INT64_MAX : offset < 0 ? length + offset : length;
    skip(w, offset);
    if (begin_list(w))
        for (mr_item item; length > 0 && next_item(w, &item) && put_item(w, item);)
            length--;
    while (w->call->first && length > 0 && !w->status && put_item(w, NO_ITEM)) /* padded_slice */
        length--;
    return end_list(w, start);
}

/* ---- operations that hold all elements */

typedef enum { BY_PLACE, BY_VALUE } order;

/* Equal values stay in their order. */
static inline int is_before(const mr_list_call *call, order by, mr_item a, mr_item b)
{
    int found = 0;
    if (by == BY_VALUE && (a.is_null || b.is_null))
        found = (b.is_null - a.is_null) * (call->second ? -1 : 1);
    else if (by == BY_VALUE)
        found = call->first ? compare(call->type, b, a) : compare(call->type, a, b);
    return found ? found < 0 : a.place < b.place;
}

static void sift(const mr_list_call *call, order by, mr_item *items, size_t at, size_t count)
{
    const mr_item item = items[at];
    for (size_t child; (child = 2 * at + 1) < count; at = child) {
        child += child + 1 < count && is_before(call, by, items[child], items[child + 1]);
        if (!is_before(call, by, item, items[child]))
            break;
        items[at] = items[child];
    }
    items[at] = item;
}

/* Sorts in place: a few items by insertion, and more of them in a heap. */
static void sort(const mr_list_call *call, order by, mr_item *items, size_t count)
{
    if (count <= FEW_ITEMS) {
        for (size_t i = 1; i < count; i++) {
            const mr_item item = items[i];
            size_t at = i;
            for (; at && is_before(call, by, item, items[at - 1]); at--)
                items[at] = items[at - 1];
            items[at] = item;
        }
        return;
    }
    for (size_t at = count / 2; at--;)
        sift(call, by, items, at, count);
    while (--count) {
        const mr_item last = items[0];
        items[0] = items[count];
        items[count] = last;
        sift(call, by, items, 0, count);
    }
}

/* Keeps the first of equal items, in their order. Returns how many. */
static size_t keep_unique(const mr_list_call *call, mr_item *items, size_t count)
{
    const int are_many = count > FEW_ITEMS;
    size_t left = 0;
    if (are_many)
        sort(call, BY_VALUE, items, count);
    for (size_t i = 0; i < count; i++) {
        size_t at = are_many && left ? left - 1 : 0;
        while (at < left && !are_equal(call->type, items[at], items[i]))
            at++;
        if (at == left)
            items[left++] = items[i];
    }
    if (are_many && call->operation == MR_UNIQUE)
        sort(call, BY_PLACE, items, left);
    return left;
}

static mr_item rearranged(walk *w)
{
    const mr_list_operation operation = w->call->operation;
    const size_t start = w->arena->used;
    size_t count = 1 + w->members.count;
    for (size_t i = 0; !w->call->layout && i < w->list.size; i++)
        count += w->list.at[i] == ','; /* more than there are elements, or as many */
    uint8_t *room = lend(w, (count + 1) * sizeof(mr_item));
    if (!room)
        return NO_ITEM;
    mr_item *items = (mr_item *)(void *)(room + (0 - (uintptr_t)room) % sizeof(mr_item));
    for (count = 0; next_item(w, &items[count]); count++)
        items[count].place = count & 0x3FFFFFFF;
    if (operation == MR_SORT)
        sort(w->call, BY_VALUE, items, count);
    else if (operation != MR_REVERSE)
        count = keep_unique(w->call, items, count);
    if (operation == MR_COUNT_UNIQUE)
        return (mr_item){.number = count};
    if (begin_list(w))
        for (size_t i = 0; i < count && put_item(w, items[operation == MR_REVERSE ? count - 1 - i : i]);)
            i++;
    return end_list(w, start);
}

static mr_item compute(walk *w, const mr_column *b, const mr_column *c, size_t row)
{
    switch (w->call->operation) {
    case MR_FIELD:
        return w->call->layout ? field_of_cell(w) : field(w, b->strings[row]);
    case MR_LEN:
        return (mr_item){.number = (uint64_t)length_of(w)};
    case MR_GET:
        return get(w, (int64_t)b->numbers[row]);
    case MR_HAS:
        return has(w, b, row);
    case MR_JOIN:
        return join(w, b->strings[row]);
    case MR_SUM:
    case MR_MEAN:
        return add_up(w);
    case MR_MIN:
        return extreme(w, -1);
    case MR_MAX:
        return extreme(w, 1);
    case MR_SLICE:
        return slice(w, (int64_t)b->numbers[row], (int64_t)c->numbers[row]);
    case MR_CAST:
        return slice(w, 0, -1);
    default:
        return rearranged(w);
    }
}

/* ---- loops for the most common operations on cells. Each stops at a row that is rare or faulty, and returns it. */

static size_t count_elements(const mr_layout *layout, mr_column *out, const mr_string *cells, size_t row, size_t rows)
{
    uint64_t *counts = out->numbers;
    for (mr_members members; row < rows && mr_members_open(&members, layout, cells[row]); row++)
        counts[row] = members.count;
    return row;
}

static size_t add_packed_ints(const mr_layout *layout, mr_column *out, const mr_string *cells, size_t row, size_t rows)
{
    uint64_t *sums = out->numbers;
    for (mr_members members; row < rows && mr_members_open(&members, layout, cells[row]) && members.width; row++) {
        int64_t sum = 0;
        for (; members.at < members.end; members.at += sizeof sum)
            if (__builtin_add_overflow(sum, mr_cell_int((mr_string){members.at, sizeof sum}), &sum))
                return row;
        sums[row] = (uint64_t)sum;
    }
    return row;
}

/* Takes a field, or an element that is counted from the beginning. */
static size_t take_members(const mr_list_call *call, mr_column *out, const mr_string *cells, const mr_column *indices,
                           size_t row, size_t rows)
{
    const mr_layout *const layout = call->layout;
    const mr_type type = call->type;
    const int is_field = call->operation == MR_FIELD;
    for (mr_members members; row < rows && mr_members_open(&members, layout, cells[row]); row++) {
        const mr_layout *inner = layout + 1;
        uint64_t skipped = is_field ? call->field : indices->numbers[row];
        mr_string member;
        mr_item item;
        if (skipped >= members.count || (members.width && skipped))
            return row;
        for (;; skipped--, inner += is_field ? inner->nodes : 0) {
            if (!mr_members_take(&members, inner, &member))
                return row;
            if (!skipped)
                break;
        }
        if (!member.at || mr_is_null(out, row) || !mr_member_read(inner, member, type, &item))
            return row;
        if (mr_type_is_text(type))
            out->strings[row] = member;
        else
            out->numbers[row] = item.number;
    }
    return row;
}

static inline size_t compute_common_rows(const mr_list_call *call, mr_column *out, const mr_column *a,
                                         const mr_column *b, size_t row, size_t rows)
{
    const mr_layout *element = call->layout + 1;
    switch (call->operation) {
    case MR_LEN:
        return count_elements(call->layout, out, a->strings, row, rows);
    case MR_FIELD:
    case MR_GET:
        return take_members(call, out, a->strings, b, row, rows);
    case MR_SUM:
        if (call->type != MR_TYPE_INT || element->kind != MR_LAYOUT_INT || element->width != sizeof(int64_t))
            return row;
        return add_packed_ints(call->layout, out, a->strings, row, rows);
    default:
        return row;
    }
}

mr_status mr_list_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t rows, mr_arena *arena)
{
    if (call->operation <= MR_SPLIT_GET)
        return mr_split_compute(call, out, a, b, c, rows, arena);
    const int is_object = call->operation == MR_FIELD, is_text = mr_type_is_text(out->type);
    mr_nulls_join(out, a, call->operation == MR_HAS && call->first ? a : b, rows);
    for (size_t row = 0; row < rows; row++) {
        if (call->layout)
            row = compute_common_rows(call, out, a, b, row, rows);
        if (row == rows)
            break;
        walk w = {.call = call, .list = a->strings[row], .arena = arena};
        mr_item made = NO_ITEM;
        if (!mr_is_null(out, row) && !mr_is_null(c, row)) {
            if (call->layout) {
                if (mr_members_open(&w.members, call->layout, w.list) || fail(&w, MR_NO_LIST, w.list))
                    made = compute(&w, b, c, row);
            } else if (mr_elements_open(&w.left, w.list, is_object ? '{' : '[')) {
                if ((w.spare = lend(&w, w.list.size)))
                    made = compute(&w, b, c, row);
            } else if (!is_object) {
                fail(&w, MR_NO_LIST, w.list);
            }
        }
        if (w.status)
            return w.status;
        if (made.is_null)
            mr_nulls_add(out, row, rows);
        else if (is_text)
            out->strings[row] = (mr_string){made.at, made.size};
        else
            out->numbers[row] = made.number;
    }
    mr_nulls_clear(out, rows);
    return MR_OK;
}
