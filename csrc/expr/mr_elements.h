/* Reads the elements of a list as values of a column's type. The list is the text of a JSON array, or a cell
 * (mr_cell.h).
 *
 * Its bytes may be anything: none outside of it is read. mrcore/engine/expr/list_values.py has the rules in Python.
 */
#ifndef MR_ELEMENTS_H
#define MR_ELEMENTS_H

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_column.h"
#include "base/mr_status.h"
#include "values/mr_cell.h"

/* Why a kernel on lists has returned MR_CORRUPT. */
typedef enum {
    MR_NO_LIST = 0,
    MR_OTHER_ELEMENT = 1, /* one does not fit the type */
    MR_NO_ELEMENT = 2,    /* an index is out of bounds */
    MR_OTHER_LENGTH = 3   /* of lists that explode together */
} mr_list_fault_kind;

typedef struct {
    mr_list_fault_kind kind;
    mr_string text; /* the list, or the element */
    int64_t number; /* the index, or which of the lists that explode */
} mr_list_fault;

/* What is left of an array or an object: from its next value up to its closing bracket. */
typedef struct {
    const uint8_t *at, *end;
    int is_long; /* the text has 8 bytes or more */
} mr_elements;

/* A value as it is written. */
typedef struct {
    mr_string text;
    int is_plain; /* a string without escapes */
} mr_element;

/* A value that was read. A string that is plain lies between its quotes. */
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

static inline const uint8_t *mr_elements_skip_blanks(const uint8_t *at, const uint8_t *end)
{
    while (at < end && mr_elements_is_blank(*at))
        at++;
    return at;
}

/* Returns 0 unless the text is between this bracket, '[' or '{', and its partner. */
static inline int mr_elements_open(mr_elements *left, mr_string text, uint8_t bracket)
{
    if (text.size < 2 || text.size > INT32_MAX || text.at[0] != bracket || text.at[text.size - 1] != bracket + 2)
        return 0;
    left->end = text.at + text.size - 1;
    left->is_long = text.size >= 8;
    left->at = mr_elements_skip_blanks(text.at + 1, left->end);
    return 1;
}

/* Returns the end of a value that is no short plain string; NULL if it has none. */
const uint8_t *mr_element_end(const uint8_t *at, const uint8_t *end, int *is_plain);

/* Takes the next value, of which there must be one, and the separator behind it. Returns 0 if the text is faulty. */
static inline int mr_elements_take(mr_elements *left, mr_element *element, uint8_t separator)
{
    const uint64_t ones = 0x0101010101010101ull;
    const uint8_t *at = left->at, *end = left->end, *behind = NULL;
    element->is_plain = 1;
    for (const uint8_t *next = at + 1; *at == '"' && left->is_long && next < end; next += 8) {
        const uint8_t *from = end - next < 7 ? end - 7 : next; /* the bracket at `end` may be read */
        const uint64_t word = mr_bytes_load(from, 8) >> 8 * (next - from);
        const uint64_t quote = word ^ ones * '"', slash = word ^ ones * '\\';
        const uint64_t found = ((quote - ones) | (slash - ones) | (word - ones * ' ')) & ~word & ones << 7;
        if (found) {
            next += __builtin_ctzll(found) / 8;
            behind = next < end && *next == '"' ? next + 1 : NULL;
            break;
        }
    }
    if (!behind && !(behind = mr_element_end(at, end, &element->is_plain)))
        return 0;
    element->text = (mr_string){at, (size_t)(behind - at)};
    if (end - behind > 1 && *behind == separator && !mr_elements_is_blank(behind[1])) {
        left->at = behind + 1;
        return 1;
    }
    left->at = behind = mr_elements_skip_blanks(behind, end);
    if (behind == end)
        return separator == ',';
    left->at = mr_elements_skip_blanks(behind + 1, end);
    return *behind == separator && left->at < end;
}

/* Does mr_element_read() for all but plain strings that are read as strings. */
int mr_element_convert(mr_element element, mr_type type, int converts, uint8_t **spare, mr_item *item);

/* Reads a value; returns 0 if it does not fit the type. With `converts`, a string may have a number, and an int may
 * become a string. A string with escapes goes to *spare, which needs room for the element, and moves on. */
static inline int mr_element_read(mr_element element, mr_type type, int converts, uint8_t **spare, mr_item *item)
{
    if (!element.is_plain || type != MR_TYPE_STRING)
        return mr_element_convert(element, type, converts, spare, item);
    *item = (mr_item){.at = element.text.at + 1, .size = (uint32_t)element.text.size - 2, .is_plain = 1};
    return 1;
}

/* Does mr_member_read() for the leaves that are not copied as they are. */
int mr_member_convert(const mr_layout *layout, mr_string member, mr_type type, uint64_t *number);

/* Reads a member of a cell; returns 0 if its value does not fit the type. That must be the type of its layout
 * (mr_layout_type), float for ints, or MR_TYPE_JSON, with which the member stays a cell. */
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
