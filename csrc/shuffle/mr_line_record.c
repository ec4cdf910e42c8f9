#include "shuffle/mr_line_record.h"
#include "base/mr_bytes.h"

size_t mr_line_record(const mr_line_format *format, const uint8_t *line, size_t len, uint8_t *out, size_t *key_len)
{
    const mr_line_order *order = format->order;
    size_t fields = order->field_count ? mr_line_key(order, line, len, out) : 0;
    uint8_t *at = out + fields;
    if (!format->has_last_resort) {
        *key_len = fields;
        at = mr_varint_put(at, len);
        mr_bytes_copy(at, line, len);
        return (size_t)(at + len - out);
    }
    if (format->reverse) {
        const uint8_t gap = order->record_size ? 0 : order->terminator;
        for (size_t i = 0; i < len; i++)
            at[i] = (uint8_t)(255 - line[i] - (line[i] < gap));
        if (!order->record_size)
            at[len++] = 255;
    } else {
        mr_bytes_copy(at, line, len);
    }
    at += len;
    *key_len = (size_t)(at - out);
    uint8_t *end = order->field_count ? mr_varint_put(at + 1, fields) : at + 1;
    *at = (uint8_t)(end - at - 1);
    return (size_t)(end - out);
}

uint8_t *mr_line_of_record(const mr_line_format *format, const uint8_t *key, size_t key_len, const uint8_t *value,
                           size_t value_len, uint8_t *out)
{
    const mr_line_order *order = format->order;
    const uint8_t *line = value;
    size_t len = value_len;
    if (format->has_last_resort) {
        uint64_t fields = 0;
        if (value_len && (!mr_varint_get(value, value + value_len, &fields) || fields > key_len))
            return 0;
        line = key + fields;
        len = key_len - (size_t)fields;
    }
    if (format->has_last_resort && format->reverse) {
        const uint8_t gap = order->record_size ? 0 : order->terminator;
        if (!order->record_size && !len--)
            return 0;
        for (size_t i = 0; i < len; i++)
            out[i] = (uint8_t)(255 - line[i] - ((uint8_t)(254 - line[i]) < gap));
    } else {
        mr_bytes_copy(out, line, len);
    }
    out[len] = order->terminator;
    return out + len + !order->record_size;
}
