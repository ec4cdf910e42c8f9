#include "shuffle/mr_rows.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"

enum { NONE = 0, FALSE = 1, TRUE = 2, INT = 3, FLOAT = 4, STRING = 5, BYTES = 6, TUPLE = 7, COUNTED = 6 }; /* tags */

#define VALUE_MAX 11 /* bytes of a number, or before a string */
#define HEAD_MAX 16  /* bytes of a side and the head of a tuple, or of a key's */

/* Returns the tag of the values of a type, of truth values that of true. */
static uint8_t tag_of(mr_type type)
{
    static const uint8_t tags[] = {INT, FLOAT, STRING, TRUE, STRING};
    return type < MR_TYPE_DATE ? tags[type] : type == MR_TYPE_BINARY ? BYTES : (uint8_t)(COUNTED + type);
}

static size_t text_size(const mr_column *column, size_t row)
{
    return mr_type_is_text(column->type) ? column->strings[row].size : 0;
}

size_t mr_rows_room(const mr_column *columns, uint32_t count, size_t row)
{
    size_t room = HEAD_MAX;
    for (uint32_t c = 0; c < count; c++)
        room += VALUE_MAX + text_size(&columns[c], row);
    return room;
}

size_t mr_rows_key_room(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row)
{
    size_t room = HEAD_MAX + MR_RADIX_ADD_SLACK;
    for (uint32_t k = 0; k < count; k++) /* a 00 in a text takes two bytes */
        room += VALUE_MAX + 2 * text_size(&columns[keys[k].column], row);
    return room;
}

/* ---- writing --------------------------------------------------------------------------- */

static uint8_t *put_value(const mr_column *column, size_t row, uint8_t *out)
{
    if (column->nulls && column->null[row]) {
        *out = NONE;
        return out + 1;
    }
    if (mr_type_is_text(column->type)) {
        mr_string text = column->strings[row];
        *out = tag_of(column->type);
        out = mr_varint_put(out + 1, text.size);
        mr_bytes_copy(out, text.at, text.size);
        return out + text.size;
    }
    uint64_t number = column->numbers[row];
    if (column->type == MR_TYPE_BOOL) {
        *out = number ? TRUE : FALSE;
        return out + 1;
    }
    *out = tag_of(column->type);
    if (column->type != MR_TYPE_FLOAT)
        return mr_varint_put(out + 1, mr_zigzag((int64_t)number));
    memcpy(out + 1, &number, 8);
    return out + 9;
}

uint8_t *mr_rows_put(mr_rows_use use, const mr_column *columns, uint32_t count, size_t row, uint8_t *out)
{
    if (use != MR_ROWS_SORTED) {
        const uint8_t head[] = {TUPLE, 2, use == MR_ROWS_GROUPED ? BYTES : INT, use == MR_ROWS_LEFT ? 2 : 0};
        memcpy(out, head, sizeof head);
        out += sizeof head;
    }
    *out = TUPLE;
    out = mr_varint_put(out + 1, count);
    for (uint32_t c = 0; c < count; c++)
        out = put_value(&columns[c], row, out);
    return out;
}

uint8_t *mr_rows_put_key(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row, uint8_t *out)
{
    for (uint32_t k = 0; k < count; k++)
        out = mr_ordered_put(&columns[keys[k].column], row, k + 1 == count, out);
    return out;
}

/* ---- reading --------------------------------------------------------------------------- */

const uint8_t *mr_rows_order(const uint8_t *at, const uint8_t *end, const uint8_t **key, size_t *size)
{
    uint64_t found;
    if (end - at < 4 || at[0] != TUPLE || at[1] != 2 || at[2] != BYTES)
        return 0;
    at = mr_varint_get(at + 3, end, &found);
    if (!at || found > (uint64_t)(end - at))
        return 0;
    *key = at;
    *size = (size_t)found;
    return at + found;
}
