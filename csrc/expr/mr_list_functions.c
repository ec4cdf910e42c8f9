#include "expr/mr_list_functions.h"

#include <math.h>

#include "values/mr_lines.h"
#include "expr/mr_nulls.h"
#include "values/mr_number.h"
#include "values/mr_value.h"

#define NUMBER_BYTES_MAX (MR_FLOAT64_CHARS + MR_VALUE_CHARS) /* a formatted value and a separator */
/* Lists up to this length use insertion sort and pairwise deduplication. */
#define SMALL_LIST_MAX 24

/* The state of an operation on one list. Results grow from the start of the arena, and scratch memory is taken from its
 * end. */
typedef struct {
    mr_list_call *call;
    mr_string list;
    mr_elements elements; /* the iterator for JSON */
    mr_members members;   /* the iterator for a cell */
    size_t count;         /* elements appended to the result cell */
    mr_arena *arena;
    uint8_t *scratch;
    size_t scratch_bytes;
    mr_status status;
} list_context;

/* Records an error about `text` (a list or an element), and returns 0. */
static int fail(list_context *context, mr_list_fault_kind kind, mr_string text)
{
    context->call->fault = (mr_list_fault){kind, text, 0};
    context->status = MR_CORRUPT;
    return 0;
}

/* Returns whether the arena has `size` free bytes in addition to the scratch memory. If not, sets the status to
 * MR_NEED_ROOM. */
static inline int ensure_space(list_context *context, size_t size)
{
    if (mr_list_has_room(context->arena, context->scratch_bytes + size))
        return 1;
    context->status = MR_NEED_ROOM;
    return 0;
}

/* Allocates scratch memory for the current row from the end of the arena. Returns NULL if the arena is full. */
static inline uint8_t *allocate_scratch(list_context *context, size_t size)
{
    if (!ensure_space(context, size))
        return NULL;
    context->scratch_bytes += size;
    return context->arena->at + context->arena->room - context->scratch_bytes;
}

/* Reads the next element of the list without decoding it. Returns 0 at the end of the list, or after recording an
 * error. */
static inline int next_element(list_context *context, mr_element *element)
{
    if (context->call->layout) {
        element->is_plain = 0;
        return context->members.count &&
               (mr_members_take(&context->members, context->call->layout + 1, &element->text) ||
                fail(context, MR_NO_LIST, context->list));
    }
    return context->elements.at < context->elements.end &&
           (mr_elements_take(&context->elements, element, ',') || fail(context, MR_NO_LIST, context->list));
}

/* Decodes an element. Returns 0, without recording an error, if it has the wrong type. */
static inline int try_decode(list_context *context, mr_element element, mr_item *item)
{
    if (context->call->layout)
        return mr_member_read(context->call->layout + 1, element.text, context->call->type, item);
    return mr_element_read(element, context->call->type, context->call->converts, &context->scratch, item);
}

/* Decodes an element. Records an error and returns 0 if it has the wrong type. */
static inline int read_item(list_context *context, mr_element element, mr_item *item)
{
    return try_decode(context, element, item) || fail(context, MR_OTHER_ELEMENT, element.text);
}

/* Reads and decodes the next element. Returns 0 at the end of the list, or after recording an error. */
static inline int next_item(list_context *context, mr_item *item)
{
    mr_element element;
    return next_element(context, &element) && read_item(context, element, item);
}

/* Skips up to `max_count` elements, in constant time if they have a fixed width. Returns the number skipped. */
static inline int64_t skip_elements(list_context *context, int64_t max_count)
{
    int64_t count = 0;
    if (context->members.width && max_count > 0) {
        count = max_count < context->members.count ? max_count : context->members.count;
        context->members.at += (size_t)count * context->members.width;
        context->members.count -= (uint32_t)count;
    }
    for (mr_element element; count < max_count && next_element(context, &element);)
        count++;
    return count;
}

/* Returns the number of unread elements without consuming them. */
static inline int64_t remaining_length(list_context *context)
{
    if (context->call->layout)
        return context->members.count;
    const mr_elements saved = context->elements;
    const int64_t count = skip_elements(context, INT64_MAX);
    context->elements = saved;
    return count;
}

static inline double float_of_item(mr_item item)
{
    double value;
    memcpy(&value, &item.number, sizeof value);
    return value;
}

static inline mr_item item_of_float(double value)
{
    mr_item item = {.number = 0};
    memcpy(&item.number, &value, sizeof value);
    return item;
}

static const mr_item NULL_ITEM = {.is_null = 1};

/* Compares two non-null values, with the sign convention of memcmp(). NaN is the largest float. */
static inline int compare_items(mr_type type, mr_item a, mr_item b)
{
    if (type == MR_TYPE_FLOAT) {
        const double x = float_of_item(a), y = float_of_item(b);
        return isnan(x) || isnan(y) ? !!isnan(x) - !!isnan(y) : (x > y) - (x < y);
    }
    if (!mr_type_is_text(type))
        return ((int64_t)a.number > (int64_t)b.number) - ((int64_t)a.number < (int64_t)b.number);
    const size_t size = a.size < b.size ? a.size : b.size;
    int comparison = 0;
    if (size)
        comparison = *a.at != *b.at ? *a.at - *b.at : memcmp(a.at, b.at, size);
    return comparison ? comparison : (a.size > b.size) - (a.size < b.size);
}

/* Returns whether two elements are equal. Null equals null, and NaN equals NaN. */
static inline int are_equal(mr_type type, mr_item a, mr_item b)
{
    if (a.is_null || b.is_null)
        return a.is_null && b.is_null;
    return mr_type_is_text(type) ? a.size == b.size && mr_bytes_same(a.at, b.at, a.size) : !compare_items(type, a, b);
}

/* ---- results */

/* Appends bytes to the result. Returns 0 if the arena is full. */
static inline int put_text(list_context *context, const void *text, size_t size)
{
    if (!ensure_space(context, size))
        return 0;
    mr_bytes_copy(context->arena->at + context->arena->used, text, size);
    context->arena->used += size;
    return 1;
}

/* Returns the part of the arena between the results and the scratch memory. */
static inline mr_room_left free_space(const list_context *context)
{
    return (mr_room_left){context->arena->at + context->arena->used,
                          context->arena->at + context->arena->room - context->scratch_bytes};
}

/* Appends an element to a binary-encoded result list. Returns 0 if the arena is full. */
static inline int put_member(list_context *context, mr_item item)
{
    if (!ensure_space(context, MR_MEMBER_NUMBER_ROOM + (size_t)item.size))
        return 0;
    mr_room_left space = free_space(context);
    if (item.is_null || mr_type_is_text(context->call->type))
        mr_member_put(&space, (mr_string){item.is_null ? NULL : item.at, item.size});
    else
        mr_member_put_number(&space, context->call->type, item.number);
    context->arena->used = (size_t)(space.at - context->arena->at);
    context->count++;
    return 1;
}

/* Starts a result list with "[" or a placeholder for the binary header. Returns 0 on error. */
static inline int begin_list(list_context *context)
{
    return !context->status &&
           (context->call->layout ? put_text(context, "\0\0\0", MR_CELL_HEADER) : put_text(context, "[", 1));
}

/* Appends an element to the result list, followed by a comma in JSON. Returns 0 if the arena is full. */
static inline int put_item(list_context *context, mr_item item)
{
    const mr_type type = context->call->type;
    if (context->call->layout)
        return put_member(context, item);
    /* JSON escaping expands a byte to at most six. */
    if (!ensure_space(context, NUMBER_BYTES_MAX + (item.is_plain || type == MR_TYPE_JSON ? 1 : 6) * (size_t)item.size))
        return 0;
    uint8_t *out = context->arena->at + context->arena->used;
    const double float_value = float_of_item(item);
    if (item.is_null || (type == MR_TYPE_FLOAT && !isfinite(float_value))) {
        const char *keyword;
        if (item.is_null)
            keyword = "null";
        else if (isnan(float_value))
            keyword = "NaN";
        else
            keyword = float_value > 0 ? "Infinity" : "-Infinity";
        out = (uint8_t *)memcpy(out, keyword, strlen(keyword)) + strlen(keyword);
    } else if (item.is_plain || type == MR_TYPE_JSON) {
        const size_t size = item.is_plain ? item.size + 2u : item.size; /* copy an unescaped string with its quotes */
        mr_bytes_copy(out, item.at - item.is_plain, size);
        out += size;
    } else if (mr_type_is_text(type)) {
        out = mr_lines_put_json(out, type, (mr_string){item.at, item.size});
    } else if (type <= MR_TYPE_FLOAT) {
        out += type == MR_TYPE_INT ? mr_int64_format((int64_t)item.number, out) : mr_float64_format(float_value, out);
    } else {
        out = mr_lines_put_value(out, type, (int64_t)item.number, 1);
    }
    *out++ = ',';
    context->arena->used = (size_t)(out - context->arena->at);
    return 1;
}

/* Returns the bytes written to the arena since offset `start` as a string item, or a null item after an error. */
static inline mr_item output_since(const list_context *context, size_t start)
{
    return context->status
               ? NULL_ITEM
               : (mr_item){.at = context->arena->at + start, .size = (uint32_t)(context->arena->used - start)};
}

/* Finishes the result list that begins at arena offset `start`, and returns it. */
static inline mr_item end_list(list_context *context, size_t start)
{
    if (!context->status && context->call->layout) {
        const mr_type type = context->call->type;
        mr_room_left space = free_space(context);
        const uint32_t width = type == MR_TYPE_JSON ? context->call->layout[1].width : mr_plain_width(type);
        mr_list_cell_end(&space, context->arena->at + start, context->count, width);
        context->arena->used = (size_t)(space.at - context->arena->at);
    } else if (!context->status) {
        context->arena->used -= context->arena->used > start + 1; /* drop the trailing comma */
        put_text(context, "]", 1);
    }
    return output_since(context, start);
}

/* Returns an element that stays valid after this row: a string that was decoded into scratch memory is copied to the
 * results. */
static inline mr_item persist_item(list_context *context, mr_item item)
{
    const size_t start = context->arena->used;
    const int is_in_place = context->call->layout || item.is_plain || context->call->type == MR_TYPE_JSON;
    if (context->status || item.is_null || is_in_place || !mr_type_is_text(context->call->type))
        return item;
    put_text(context, item.at, item.size);
    return output_since(context, start);
}

/* ---- operations that stream over the elements */

/* Returns the value of the key `name` in a JSON object, or a null item if the key is absent. */
static mr_item field_of_json(list_context *context, mr_string name)
{
    const mr_item wanted_key = {.at = name.at, .size = (uint32_t)name.size};
    mr_element key, value, match = {{0, 0}, 0};
    mr_item item = NULL_ITEM;
    while (context->elements.at < context->elements.end) { /* if a key is repeated, the last value wins */
        uint8_t *scratch = context->scratch;
        if (!mr_elements_take(&context->elements, &key, ':') || !mr_elements_take(&context->elements, &value, ',') ||
            !mr_element_read(key, MR_TYPE_STRING, 0, &scratch, &item)) {
            fail(context, MR_OTHER_ELEMENT, context->list);
            return NULL_ITEM;
        }
        if (are_equal(MR_TYPE_STRING, item, wanted_key))
            match = value;
    }
    return match.text.size && read_item(context, match, &item) ? persist_item(context, item) : NULL_ITEM;
}

/* Looks for a key among `names`, each of which ends with NUL. It starts at *next and moves that past the match, because
 * objects usually have their keys in one order. */
static int find_name(mr_string names, mr_item key, size_t *next)
{
    for (size_t seen = 0; seen < names.size;) {
        const uint8_t *name = names.at + *next, *end = memchr(name, 0, names.size - *next);
        if (!end)
            return 0;
        size_t size = (size_t)(end - name);
        seen += size + 1;
        *next = *next + size + 1 < names.size ? *next + size + 1 : 0;
        if (size == key.size && (!size || !memcmp(name, key.at, size)))
            return 1;
    }
    return 0;
}

/* Returns true, or records an error if a JSON object has a key that is not among `names`. */
static mr_item check_keys(list_context *context, mr_string names)
{
    mr_element key, value;
    mr_item item = NULL_ITEM;
    for (size_t next = 0; context->elements.at < context->elements.end && !context->status;) {
        uint8_t *scratch = context->scratch;
        if (!mr_elements_take(&context->elements, &key, ':') || !mr_elements_take(&context->elements, &value, ',') ||
            !mr_element_read(key, MR_TYPE_STRING, 0, &scratch, &item))
            fail(context, MR_OTHER_ELEMENT, context->list);
        else if (!find_name(names, item, &next))
            fail(context, MR_OTHER_KEY, key.text);
    }
    return (mr_item){.number = 1};
}

/* Returns field number call->field of a binary-encoded struct. */
static mr_item field_of_cell(list_context *context)
{
    const mr_layout *layout = context->call->layout + 1;
    mr_string member;
    mr_item item = NULL_ITEM;
    for (uint32_t index = 0;; index++, layout += layout->nodes) {
        if (!mr_members_take(&context->members, layout, &member)) {
            fail(context, MR_NO_LIST, context->list);
            return NULL_ITEM;
        }
        if (index == context->call->field)
            break;
    }
    if (!mr_member_read(layout, member, context->call->type, &item))
        fail(context, MR_OTHER_ELEMENT, member);
    return item;
}

/* Returns the element at `index`, which counts from the end if negative. An index out of bounds gives null if
 * call->second is set, and is otherwise an error. */
static mr_item get_element(list_context *context, int64_t index)
{
    const int64_t position = index < 0 ? index + remaining_length(context) : index;
    mr_item item;
    if (position >= 0 && !context->status && skip_elements(context, position) == position && next_item(context, &item))
        return persist_item(context, item);
    if (!context->status && !context->call->second) {
        fail(context, MR_NO_ELEMENT, context->list);
        context->call->fault.number = index;
    }
    return NULL_ITEM;
}

/* Returns a boolean item: whether the list contains the value of `b` at `row`. An element of another type is skipped if
 * call->second is set, and is otherwise an error. */
static mr_item list_contains(list_context *context, const mr_column *b, size_t row)
{
    mr_item item, needle = NULL_ITEM;
    if (!mr_is_null(b, row))
        needle = mr_type_is_text(b->type) ? (mr_item){.at = b->strings[row].at, .size = (uint32_t)b->strings[row].size}
                                          : (mr_item){.number = b->numbers[row]};
    for (mr_element element; next_element(context, &element);) {
        if (!try_decode(context, element, &item)) {
            if (!context->call->second && !fail(context, MR_OTHER_ELEMENT, element.text))
                break;
        } else if (are_equal(context->call->type, item, needle)) {
            return (mr_item){.number = 1};
        }
    }
    return (mr_item){.number = 0};
}

/* Joins the strings of the list with a separator. A null element is skipped if call->first is set, and otherwise makes
 * the result null. */
static mr_item join_strings(list_context *context, mr_string separator)
{
    const size_t start = context->arena->used;
    int is_first = 1, has_null = 0;
    for (mr_item item; next_item(context, &item);) {
        has_null |= item.is_null;
        if (item.is_null)
            continue;
        if (!(is_first || put_text(context, separator.at, separator.size)) || !put_text(context, item.at, item.size))
            break;
        is_first = 0;
    }
    return has_null && !context->call->first ? NULL_ITEM : output_since(context, start);
}

/* Returns the sum or the mean of the non-null elements. An int sum may wrap temporarily; only a final result out of
 * range sets MR_OVERFLOW. */
static mr_item sum_or_mean(list_context *context)
{
    const int is_float = context->call->type == MR_TYPE_FLOAT;
    int64_t int_sum = 0, carry = 0, count = 0;
    double float_sum = 0;
    for (mr_item item; next_item(context, &item); count += !item.is_null) { /* the value of a null is 0 */
        if (is_float)
            float_sum += float_of_item(item);
        else if (__builtin_add_overflow(int_sum, (int64_t)item.number, &int_sum))
            carry += (int64_t)item.number < 0 ? -1 : 1;
    }
    if (context->call->operation == MR_MEAN)
        return count ? item_of_float((is_float ? float_sum : (double)int_sum) / (double)count) : NULL_ITEM;
    if (carry && !context->status)
        context->status = MR_OVERFLOW;
    return is_float ? item_of_float(float_sum) : (mr_item){.number = (uint64_t)int_sum};
}

/* Returns the first minimum (`sign` is -1) or maximum (`sign` is 1). Ignores nulls, and ignores NaN unless all values
 * are NaN. */
static mr_item min_or_max(list_context *context, int sign)
{
    const mr_type type = context->call->type;
    mr_item best = NULL_ITEM;
    for (mr_item item; next_item(context, &item);) {
        if (item.is_null || (type == MR_TYPE_FLOAT && isnan(float_of_item(item)) && !best.is_null))
            continue;
        if (best.is_null || (type == MR_TYPE_FLOAT && isnan(float_of_item(best))) ||
            sign * compare_items(type, item, best) > 0)
            best = item;
    }
    return persist_item(context, best);
}

/* Returns `length` elements starting at `offset`. A negative offset counts from the end, and a negative length means
 * all the rest. If call->first is set, pads the result with nulls. */
static mr_item slice(list_context *context, int64_t offset, int64_t length)
{
    const size_t start = context->arena->used;
    offset += offset < 0 ? remaining_length(context) : 0;
    if (length < 0)
        length = INT64_MAX;
    else if (offset < 0) /* positions before the start of the list count toward the length */
        length += offset;
    skip_elements(context, offset);
    if (begin_list(context))
        for (mr_item item; length > 0 && next_item(context, &item) && put_item(context, item);)
            length--;
    while (context->call->first && length > 0 && !context->status && put_item(context, NULL_ITEM)) /* padded_slice */
        length--;
    return end_list(context, start);
}

/* ---- operations that materialize all elements */

typedef enum { BY_POSITION, BY_VALUE } sort_order;

/* Returns whether `a` sorts before `b`. call->first means descending, and call->second means nulls last. Ties are
 * broken by original position, which makes any sort stable. */
static inline int is_before(const mr_list_call *call, sort_order by, mr_item a, mr_item b)
{
    int comparison = 0;
    if (by == BY_VALUE && (a.is_null || b.is_null))
        comparison = (b.is_null - a.is_null) * (call->second ? -1 : 1);
    else if (by == BY_VALUE)
        comparison = call->first ? compare_items(call->type, b, a) : compare_items(call->type, a, b);
    return comparison ? comparison < 0 : a.place < b.place;
}

/* Restores the max-heap items[0, count) by moving items[parent] down. */
static void sift_down(const mr_list_call *call, sort_order by, mr_item *items, size_t parent, size_t count)
{
    const mr_item item = items[parent];
    for (size_t child; (child = 2 * parent + 1) < count; parent = child) {
        child += child + 1 < count && is_before(call, by, items[child], items[child + 1]);
        if (!is_before(call, by, item, items[child]))
            break;
        items[parent] = items[child];
    }
    items[parent] = item;
}

/* Sorts in place, with insertion sort for short lists and heapsort for longer ones. */
static void sort_items(const mr_list_call *call, sort_order by, mr_item *items, size_t count)
{
    if (count <= SMALL_LIST_MAX) {
        for (size_t i = 1; i < count; i++) {
            const mr_item item = items[i];
            size_t position = i;
            for (; position && is_before(call, by, item, items[position - 1]); position--)
                items[position] = items[position - 1];
            items[position] = item;
        }
        return;
    }
    for (size_t position = count / 2; position--;)
        sift_down(call, by, items, position, count);
    while (--count) {
        const mr_item largest = items[0];
        items[0] = items[count];
        items[count] = largest;
        sift_down(call, by, items, 0, count);
    }
}

/* Removes duplicates in place, keeping first occurrences, and returns the new count. For MR_UNIQUE, the original order
 * is preserved. */
static size_t keep_unique(const mr_list_call *call, mr_item *items, size_t count)
{
    const int is_long = count > SMALL_LIST_MAX;
    size_t unique_count = 0;
    /* Sort a long list, so that each item needs to be compared only with the last unique item. */
    if (is_long)
        sort_items(call, BY_VALUE, items, count);
    for (size_t i = 0; i < count; i++) {
        size_t j = is_long && unique_count ? unique_count - 1 : 0;
        while (j < unique_count && !are_equal(call->type, items[j], items[i]))
            j++;
        if (j == unique_count)
            items[unique_count++] = items[i];
    }
    if (is_long && call->operation == MR_UNIQUE)
        sort_items(call, BY_POSITION, items, unique_count);
    return unique_count;
}

/* Decodes the whole list into scratch memory. Returns it sorted, reversed or deduplicated, or returns the number of its
 * distinct values. */
static mr_item compute_materialized(list_context *context)
{
    const mr_list_operation operation = context->call->operation;
    const size_t start = context->arena->used;
    size_t count = 1 + context->members.count;
    for (size_t i = 0; !context->call->layout && i < context->list.size; i++)
        count += context->list.at[i] == ','; /* an upper bound on the number of elements */
    uint8_t *memory = allocate_scratch(context, (count + 1) * sizeof(mr_item));
    if (!memory)
        return NULL_ITEM;
    /* Align the array; one extra item was allocated for this. */
    mr_item *items = (mr_item *)(void *)(memory + (0 - (uintptr_t)memory) % sizeof(mr_item));
    for (count = 0; next_item(context, &items[count]); count++)
        items[count].place = count & 0x3FFFFFFF;
    if (operation == MR_SORT)
        sort_items(context->call, BY_VALUE, items, count);
    else if (operation != MR_REVERSE)
        count = keep_unique(context->call, items, count);
    if (operation == MR_COUNT_UNIQUE)
        return (mr_item){.number = count};
    if (begin_list(context))
        for (size_t i = 0; i < count && put_item(context, items[operation == MR_REVERSE ? count - 1 - i : i]);)
            i++;
    return end_list(context, start);
}

/* Returns the result of the list operation for one row, whose list is already open. */
static mr_item compute_row(list_context *context, const mr_column *b, const mr_column *c, size_t row)
{
    switch (context->call->operation) {
    case MR_FIELD:
        return context->call->layout ? field_of_cell(context) : field_of_json(context, b->strings[row]);
    case MR_CHECK_KEYS:
        return check_keys(context, b->strings[row]);
    case MR_LEN:
        return (mr_item){.number = (uint64_t)remaining_length(context)};
    case MR_GET:
        return get_element(context, (int64_t)b->numbers[row]);
    case MR_HAS:
        return list_contains(context, b, row);
    case MR_JOIN:
        return join_strings(context, b->strings[row]);
    case MR_SUM:
    case MR_MEAN:
        return sum_or_mean(context);
    case MR_MIN:
        return min_or_max(context, -1);
    case MR_MAX:
        return min_or_max(context, 1);
    case MR_SLICE:
        return slice(context, (int64_t)b->numbers[row], (int64_t)c->numbers[row]);
    case MR_CAST:
        return slice(context, 0, -1);
    default:
        return compute_materialized(context);
    }
}

/* ---- fast paths for the most common operations on cells */

/* Writes the length of each binary-encoded list, starting at `row`. Returns the first row that is null or corrupt, or
 * `rows`. */
static size_t count_elements(const mr_layout *layout, mr_column *out, const mr_string *cells, size_t row, size_t rows)
{
    uint64_t *counts = out->numbers;
    for (mr_members members; row < rows && mr_members_open(&members, layout, cells[row]); row++)
        counts[row] = members.count;
    return row;
}

/* Sums lists of packed int64 values, starting at `row`. Returns the first row that is not packed or overflows, or
 * `rows`. */
static size_t sum_packed_ints(const mr_layout *layout, mr_column *out, const mr_string *cells, size_t row, size_t rows)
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

/* Extracts a struct field, or the list element at a non-negative index, from each binary-encoded value starting at
 * `row`. Returns the first row that needs the general path, or `rows`. */
static size_t get_members(const mr_list_call *call, mr_column *out, const mr_string *cells, const mr_column *indices,
                          size_t row, size_t rows)
{
    const mr_layout *const layout = call->layout;
    const mr_type type = call->type;
    const int is_field = call->operation == MR_FIELD;
    for (mr_members members; row < rows && mr_members_open(&members, layout, cells[row]); row++) {
        const mr_layout *member_layout = layout + 1;
        uint64_t to_skip = is_field ? call->field : indices->numbers[row];
        mr_string member;
        mr_item item;
        if (to_skip >= members.count || (members.width && to_skip))
            return row;
        for (;; to_skip--, member_layout += is_field ? member_layout->nodes : 0) {
            if (!mr_members_take(&members, member_layout, &member))
                return row;
            if (!to_skip)
                break;
        }
        if (!member.at || mr_is_null(out, row) || !mr_member_read(member_layout, member, type, &item))
            return row;
        if (mr_type_is_text(type))
            out->strings[row] = member;
        else
            out->numbers[row] = item.number;
    }
    return row;
}

/* Computes rows starting at `row` with a specialized loop, if the operation has one. Returns the first row that needs
 * the general path, or `rows`. */
static inline size_t compute_fast_path(const mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                                       size_t row, size_t rows)
{
    const mr_layout *element = call->layout + 1;
    switch (call->operation) {
    case MR_LEN:
        return count_elements(call->layout, out, a->strings, row, rows);
    case MR_FIELD:
    case MR_GET:
        return get_members(call, out, a->strings, b, row, rows);
    case MR_SUM:
        if (call->type != MR_TYPE_INT || element->kind != MR_LAYOUT_INT || element->width != sizeof(int64_t))
            return row;
        return sum_packed_ints(call->layout, out, a->strings, row, rows);
    default:
        return row;
    }
}

mr_status mr_list_compute(mr_list_call *call, mr_column *out, const mr_column *a, const mr_column *b,
                          const mr_column *c, size_t rows, mr_arena *arena)
{
    if (call->operation <= MR_SPLIT_GET)
        return mr_split_compute(call, out, a, b, c, rows, arena);
    const int is_object = call->operation == MR_FIELD || call->operation == MR_CHECK_KEYS;
    const int is_text = mr_type_is_text(out->type);
    mr_nulls_join(out, a, call->operation == MR_HAS && call->first ? a : b, rows);
    for (size_t row = 0; row < rows; row++) {
        /* Run the fast path as far as it goes, then handle one row on the general path. */
        if (call->layout)
            row = compute_fast_path(call, out, a, b, row, rows);
        if (row == rows)
            break;
        list_context context = {.call = call, .list = a->strings[row], .arena = arena};
        mr_item result = NULL_ITEM;
        if (!mr_is_null(out, row) && !mr_is_null(c, row)) {
            if (call->layout) {
                if (mr_members_open(&context.members, call->layout, context.list) ||
                    fail(&context, MR_NO_LIST, context.list))
                    result = compute_row(&context, b, c, row);
            } else if (mr_elements_open(&context.elements, context.list, is_object ? '{' : '[')) {
                if ((context.scratch = allocate_scratch(&context, context.list.size)))
                    result = compute_row(&context, b, c, row);
            } else if (!is_object) {
                fail(&context, MR_NO_LIST, context.list);
            }
        }
        if (context.status)
            return context.status;
        if (result.is_null)
            mr_nulls_add(out, row, rows);
        else if (is_text)
            out->strings[row] = (mr_string){result.at, result.size};
        else
            out->numbers[row] = result.number;
    }
    mr_nulls_zero_values(out, rows);
    return MR_OK;
}
