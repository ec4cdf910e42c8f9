#include "shuffle/mr_rows.h"

#include <string.h>

#include "values/mr_ordered.h"
#include "shuffle/mr_record.h"

/* The type tags of mrcore/kernels/python/codec.pyx. */
enum { NONE = 0, FALSE = 1, TRUE = 2, INT = 3, FLOAT = 4, STRING = 5, BYTES = 6, TUPLE = 7, TYPE_TAG_BASE = 6 };

#define VALUE_MAX 11 /* maximum bytes of a tagged number, or of a string's tag and size */
#define HEAD_MAX 16  /* maximum header bytes of a row (its side and tuple header) or of a key */

/* Returns the codec tag for values of a type; TRUE for booleans. */
static uint8_t tag_of(mr_type type)
{
    static const uint8_t tags[] = {INT, FLOAT, STRING, TRUE, STRING};
    if (type < MR_TYPE_DATE)
        return tags[type];
    return type == MR_TYPE_BINARY ? BYTES : (uint8_t)(TYPE_TAG_BASE + type);
}

static size_t text_size(const mr_column *column, size_t row)
{
    return mr_type_is_text(column->type) ? column->strings[row].size : 0;
}

size_t mr_rows_size_max(const mr_column *columns, uint32_t count, size_t row)
{
    size_t size = HEAD_MAX;
    for (uint32_t c = 0; c < count; c++)
        size += VALUE_MAX + text_size(&columns[c], row);
    return size;
}

size_t mr_rows_key_size_max(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row)
{
    size_t size = HEAD_MAX + MR_RADIX_ADD_SLACK;
    for (uint32_t k = 0; k < count; k++) /* each 00 byte is escaped as two bytes */
        size += VALUE_MAX + 2 * text_size(&columns[keys[k].column], row);
    return size;
}

/* ---- writing --------------------------------------------------------------------------- */

/* Writes one value with its type tag, and returns the end of the output. */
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

const uint8_t *mr_rows_get_sort_key(const uint8_t *cursor, const uint8_t *end, const uint8_t **key, size_t *size)
{
    uint64_t key_size;
    if (end - cursor < 4 || cursor[0] != TUPLE || cursor[1] != 2 || cursor[2] != BYTES)
        return 0;
    cursor = mr_varint_get(cursor + 3, end, &key_size);
    if (!cursor || key_size > (uint64_t)(end - cursor))
        return 0;
    *key = cursor;
    *size = (size_t)key_size;
    return cursor + key_size;
}
