/* Reads the elements of a list as values of a column type. The list is either the text of a JSON array or a cell, the
 * binary encoding of mr_cell.h.
 *
 * The input may be arbitrary bytes: nothing outside it is read. mrcore/engine/expr/list_values.py defines the rules in
 * Python.
 */
#ifndef MR_ELEMENTS_H
#define MR_ELEMENTS_H

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_column.h"
#include "base/mr_status.h"
#include "values/mr_cell.h"

/* The reason why a list kernel returned MR_CORRUPT. */
typedef enum {
    MR_NO_LIST = 0,       /* the value is not a well-formed list */
    MR_OTHER_ELEMENT = 1, /* an element does not have the expected type */
    MR_NO_ELEMENT = 2,    /* an index is out of bounds */
    MR_OTHER_LENGTH = 3,  /* lists that are exploded together differ in length */
    MR_OTHER_KEY = 4      /* an object has an unexpected key */
} mr_list_fault_kind;

typedef struct {
    mr_list_fault_kind kind;
    mr_string text; /* the list, or the element */
    int64_t number; /* the requested index, or which of the exploded lists failed */
} mr_list_fault;

/* An iterator over a JSON array or object. `at` is the next value, and `end` the closing bracket. */
typedef struct {
    const uint8_t *at, *end;
    int is_long; /* the text has 8 bytes or more */
} mr_elements;

/* The raw text of one JSON value. */
typedef struct {
    mr_string text;
    int is_plain; /* a string without escapes */
} mr_element;

/* A decoded element. `place` is its original index, for stable sorting. If `is_plain`, it is a string without escapes
 * that points into the JSON text, between its quotes. */
typedef struct {
    union {
        uint64_t number;
        const uint8_t *at;
    };
    uint32_t size;
    uint32_t place : 30, is_null : 1, is_plain : 1;
} mr_item;

static inline int mr_elements_is_blank(uint8_t byte)
{
    return byte <= ' ';
}

static inline const uint8_t *mr_elements_skip_blanks(const uint8_t *cursor, const uint8_t *end)
{
    while (cursor < end && mr_elements_is_blank(*cursor))
        cursor++;
    return cursor;
}

/* Starts iterating over a JSON array or object. Returns 0 unless the text is enclosed in `bracket` ('[' or '{') and the
 * matching closing bracket. */
static inline int mr_elements_open(mr_elements *iterator, mr_string text, uint8_t bracket)
{
    if (text.size < 2 || text.size > INT32_MAX || text.at[0] != bracket || text.at[text.size - 1] != bracket + 2)
        return 0;
    iterator->end = text.at + text.size - 1;
    iterator->is_long = text.size >= 8;
    iterator->at = mr_elements_skip_blanks(text.at + 1, iterator->end);
    return 1;
}

/* Returns the end of the JSON value at `cursor`, or NULL if it is empty or unterminated. Sets *is_plain for a string
 * without escapes. This is the slow path of mr_elements_take(). */
const uint8_t *mr_element_end(const uint8_t *cursor, const uint8_t *end, int *is_plain);

/* Consumes the next JSON value, which must exist, and the separator after it. Returns 0 if the text is malformed. */
static inline int mr_elements_take(mr_elements *iterator, mr_element *element, uint8_t separator)
{
    const uint64_t ones = 0x0101010101010101ull;
    const uint8_t *start = iterator->at, *end = iterator->end, *value_end = NULL;
    element->is_plain = 1;
    /* Fast path for strings: find the first quote, backslash or control character, eight bytes at a time. */
    for (const uint8_t *next = start + 1; *start == '"' && iterator->is_long && next < end; next += 8) {
        const uint8_t *from = end - next < 7 ? end - 7 : next; /* the bracket at `end` may be read */
        const uint64_t word = mr_bytes_load(from, 8) >> 8 * (next - from);
        const uint64_t quote = word ^ ones * '"', backslash = word ^ ones * '\\';
        const uint64_t special = ((quote - ones) | (backslash - ones) | (word - ones * ' ')) & ~word & ones << 7;
        if (special) {
            next += __builtin_ctzll(special) / 8;
            value_end = next < end && *next == '"' ? next + 1 : NULL;
            break;
        }
    }
    if (!value_end && !(value_end = mr_element_end(start, end, &element->is_plain)))
        return 0;
    element->text = (mr_string){start, (size_t)(value_end - start)};
    /* Fast path for a separator without whitespace around it. */
    if (end - value_end > 1 && *value_end == separator && !mr_elements_is_blank(value_end[1])) {
        iterator->at = value_end + 1;
        return 1;
    }
    iterator->at = value_end = mr_elements_skip_blanks(value_end, end);
    if (value_end == end)
        return separator == ',';
    iterator->at = mr_elements_skip_blanks(value_end + 1, end);
    return *value_end == separator && iterator->at < end;
}

/* Decodes a JSON value as `type` into *item. Returns 0 if it has another type. This is the slow path of
 * mr_element_read(), for everything except unescaped strings that are read as strings. */
int mr_element_convert(mr_element element, mr_type type, int allow_casts, uint8_t **scratch, mr_item *item);

/* Decodes a JSON value as `type`. Returns 0 if it has another type. With `allow_casts`, a string can be read as a
 * number and an int as a string. A string with escapes is decoded to *scratch, which must have space for the element
 * and is advanced. */
static inline int mr_element_read(mr_element element, mr_type type, int allow_casts, uint8_t **scratch, mr_item *item)
{
    if (!element.is_plain || type != MR_TYPE_STRING)
        return mr_element_convert(element, type, allow_casts, scratch, item);
    *item = (mr_item){.at = element.text.at + 1, .size = (uint32_t)element.text.size - 2, .is_plain = 1};
    return 1;
}

/* Converts a binary-encoded scalar to the 64-bit word in which a column of `type` stores it. Returns 0 if it does not
 * fit. This is the slow path of mr_member_read(). */
int mr_member_convert(const mr_layout *layout, mr_string member, mr_type type, uint64_t *number);

/* Decodes one member of a binary-encoded list or struct (mr_cell.h). Returns 0 if its value does not fit `type`. The
 * type must be the layout's own (mr_layout_type), or float for an int, or MR_TYPE_JSON to leave the member encoded. */
static inline int mr_member_read(const mr_layout *layout, mr_string member, mr_type type, mr_item *item)
{
    *item = (mr_item){.is_null = !member.at};
    if (!member.at)
        return 1;
    if (mr_type_is_text(type)) {
        *item = (mr_item){.at = member.at, .size = (uint32_t)member.size};
        return 1;
    }
    if (member.size == sizeof item->number && layout->kind == (type == MR_TYPE_INT ? MR_LAYOUT_INT : MR_LAYOUT_FLOAT)) {
        memcpy(&item->number, member.at, sizeof item->number);
        return 1;
    }
    return mr_member_convert(layout, member, type, &item->number);
}

#endif
