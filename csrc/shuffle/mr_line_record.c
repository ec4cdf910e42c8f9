#include "shuffle/mr_line_record.h"
#include "base/mr_bytes.h"

size_t mr_line_record(const mr_line_format *format, const uint8_t *line, size_t len, uint8_t *out, size_t *key_len)
{
    const mr_line_order *order = format->order;
    size_t sort_key_size = order->field_count ? mr_line_key(order, line, len, out) : 0;
    uint8_t *cursor = out + sort_key_size;
    if (!format->has_last_resort) {
        *key_len = sort_key_size;
        cursor = mr_varint_put(cursor, len);
        mr_bytes_copy(cursor, line, len);
        return (size_t)(cursor + len - out);
    }
    if (format->reverse) {
        const uint8_t absent_byte = order->record_size ? 0 : order->terminator;
        for (size_t i = 0; i < len; i++)
            cursor[i] = (uint8_t)(255 - line[i] - (line[i] < absent_byte));
        if (!order->record_size)
            cursor[len++] = 255;
    } else {
        mr_bytes_copy(cursor, line, len);
    }
    cursor += len;
    *key_len = (size_t)(cursor - out);
    uint8_t *end = order->field_count ? mr_varint_put(cursor + 1, sort_key_size) : cursor + 1;
    *cursor = (uint8_t)(end - cursor - 1);
    return (size_t)(end - out);
}

uint8_t *mr_line_of_record(const mr_line_format *format, const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len, uint8_t *out)
{
    const mr_line_order *order = format->order;
    const uint8_t *line = value;
    size_t len = value_len;
    if (format->has_last_resort) {
        uint64_t sort_key_size = 0;
        if (value_len && (!mr_varint_get(value, value + value_len, &sort_key_size) || sort_key_size > key_len))
            return 0;
        line = key + sort_key_size;
        len = key_len - (size_t)sort_key_size;
    }
    if (format->has_last_resort && format->reverse) {
        const uint8_t absent_byte = order->record_size ? 0 : order->terminator;
        if (!order->record_size && !len--)
            return 0;
        for (size_t i = 0; i < len; i++)
            out[i] = (uint8_t)(255 - line[i] - ((uint8_t)(254 - line[i]) < absent_byte));
    } else {
        mr_bytes_copy(out, line, len);
    }
    out[len] = order->terminator;
    return out + len + !order->record_size;
}
