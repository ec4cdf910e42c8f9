#include "text/mr_postings.h"

#define SHORT_MAX (2 * MR_POSTINGS_SPARE) /* longest piece that two stores of half this size cover */
#define TAIL_MAX 21                       /* colon, 19 digits, and a comma, TAB or LF */

mr_status mr_postings_pack(const uint8_t *value, size_t len, uint8_t *out, size_t *out_len)
{
    const uint8_t *in = value, *end = value + len;
    uint8_t *write_pos = out + MR_POSTINGS_HEAD, header[10];
    mr_postings_cursor cursor = {0};
    uint64_t documents = 0;
    int64_t count = 0; /* count of the document whose delta is already in `out`; 0 at first */
    do {
        uint64_t previous = cursor.document;
        if (!(in = mr_postings_next(&cursor, in, end)))
            return MR_CORRUPT;
        if (count && cursor.document == previous) {
            if (__builtin_add_overflow(count, cursor.count, &count))
                return MR_OVERFLOW;
            continue;
        }
        if (count)
            write_pos = mr_varint_put(write_pos, (uint64_t)count);
        write_pos = mr_varint_put(write_pos, cursor.document - previous);
        count = cursor.count;
        documents++;
    } while (in < end || cursor.left);
    write_pos = mr_varint_put(write_pos, (uint64_t)count);
    /* Write the document count, and move the body up to it. */
    size_t header_size = (size_t)(mr_varint_put(header, documents) - header);
    size_t body_size = (size_t)(write_pos - (out + MR_POSTINGS_HEAD));
    memcpy(out, header, header_size);
    memmove(out + header_size, out + MR_POSTINGS_HEAD, body_size);
    *out_len = header_size + body_size;
    return MR_OK;
}

/* The remaining budget of one call: the free output space, and the number of postings that it may still read. */
typedef struct {
    uint8_t *at, *end;
    size_t postings;
} sink;

static uint8_t *put_decimal(uint8_t *out, uint64_t value)
{
    uint8_t digits[20];
    size_t first = sizeof digits;
    do
        digits[--first] = (uint8_t)('0' + value % 10);
    while (value /= 10);
    memcpy(out, digits + first, sizeof digits - first);
    return out + (sizeof digits - first);
}

/* Writes ":count", unless the count is 0, and then a separator. Returns the end of the output. */
static inline uint8_t *put_tail(uint8_t *out, int64_t count, uint8_t separator)
{
    if (count) {
        *out++ = ':';
        if (count < 10)
            *out++ = (uint8_t)('0' + count);
        else
            out = put_decimal(out, (uint64_t)count);
    }
    *out++ = separator;
    return out;
}

/* Copies as many of the `left` bytes as fit into the output, and returns how many. */
static size_t put_some(sink *sink, const uint8_t *from, size_t left)
{
    size_t available = (size_t)(sink->end - sink->at), size = left < available ? left : available;
    if (size) /* `from` may be NULL if size is 0 */
        memcpy(sink->at, from, size);
    sink->at += size;
    return size;
}

/* Writes the output that did not fit earlier. Returns MR_NEED_FLUSH if some of it is still pending. */
static mr_status put_pending(mr_postings_text *text, sink *sink)
{
    size_t size = put_some(sink, text->piece, text->piece_left);
    if (text->piece_left -= size) {
        text->piece += size;
        return MR_NEED_FLUSH;
    }
    text->tail_at += put_some(sink, text->tail + text->tail_at, text->tail_end - text->tail_at);
    return text->tail_at < text->tail_end ? MR_NEED_FLUSH : MR_OK;
}

/* Writes a word or a path, followed by its optional count and a separator. max(readable, len) bytes are readable at
 * `piece`. Output that does not fit is saved in `text`, so the caller must not write it again after MR_NEED_FLUSH. */
static inline mr_status put_field(mr_postings_text *text, sink *sink, const uint8_t *piece, size_t len, size_t readable,
                                  int64_t count, uint8_t separator)
{
    if (len <= SHORT_MAX && readable >= MR_POSTINGS_SPARE && sink->end - sink->at >= SHORT_MAX + TAIL_MAX) {
        size_t second = len > MR_POSTINGS_SPARE ? len - MR_POSTINGS_SPARE : 0;
        memcpy(sink->at, piece, MR_POSTINGS_SPARE);
        memcpy(sink->at + second, piece + second, MR_POSTINGS_SPARE);
        sink->at = put_tail(sink->at + len, count, separator);
        return MR_OK;
    }
    text->piece = piece;
    text->piece_left = len;
    text->tail_at = 0;
    text->tail_end = (size_t)(put_tail(text->tail, count, separator) - text->tail);
    return put_pending(text, sink);
}

/* Writes a document's path, its count if counts are enabled, and a separator. */
static inline mr_status put_file(mr_postings_text *text, sink *sink, uint64_t document, int64_t count,
                                 uint8_t separator)
{
    uint64_t from = text->offset[document];
    size_t len = (size_t)(text->offset[document + 1] - from);
    return put_field(text, sink, text->paths + from, len, MR_POSTINGS_SPARE, text->with_counts ? count : 0, separator);
}

/* Starts the record at text->at: writes its word and a TAB. */
static mr_status format_key(mr_postings_text *text, const uint8_t *block, size_t len, sink *sink)
{
    const uint8_t *key, *value;
    size_t key_len, value_len;
    text->key_at = text->key_len = 0;
    if (!mr_record_decode_bytes(block + text->at, block + len, &key, &key_len, &value, &value_len)) {
        text->cursor.fault = MR_POSTINGS_RECORD;
        return MR_CORRUPT;
    }
    text->key_at = (size_t)(key - block);
    text->key_len = key_len;
    text->at = (size_t)(value - block);
    text->value_end = text->at + value_len;
    text->cursor = (mr_postings_cursor){0};
    text->held_count = 0;
    return put_field(text, sink, key, key_len, (size_t)(block + len - key), 0, '\t');
}

/* Formats the postings of the current record, except for the last one, which stays pending in text->held. */
static mr_status format_postings(mr_postings_text *text, const uint8_t *block, sink *sink)
{
    const uint8_t *in = block + text->at, *end = block + text->value_end, *next;
    mr_postings_cursor cursor = text->cursor;
    uint64_t pending = text->held;
    int64_t pending_count = text->held_count;
    mr_status status = MR_OK;
    while (!status && (in < end || cursor.left)) {
        if (!sink->postings) {
            status = MR_NEED_FLUSH;
            break;
        }
        sink->postings--;
        if (!(next = mr_postings_next(&cursor, in, end))) {
            status = MR_CORRUPT;
            break;
        }
        if (cursor.document >= text->documents) {
            cursor.fault = MR_POSTINGS_DOCUMENT;
            status = MR_CORRUPT;
            break;
        }
        in = next;
        if (pending_count && cursor.document == pending) {
            if (__builtin_add_overflow(pending_count, cursor.count, &pending_count))
                status = MR_OVERFLOW;
            continue;
        }
        if (pending_count)
            status = put_file(text, sink, pending, pending_count, ',');
        pending = cursor.document;
        pending_count = cursor.count;
    }
    text->at = (size_t)(in - block);
    text->cursor = cursor;
    text->held = pending;
    text->held_count = pending_count;
    return status;
}

/* Ends the current record: writes its last file and LF. */
static mr_status format_last(mr_postings_text *text, sink *sink)
{
    if (!text->held_count) { /* the value has no bytes */
        text->cursor.fault = MR_POSTINGS_EMPTY;
        return MR_CORRUPT;
    }
    text->value_end = 0;
    return put_file(text, sink, text->held, text->held_count, '\n');
}

mr_status mr_postings_format(mr_postings_text *text, const uint8_t *block, size_t len, uint8_t *out, size_t capacity,
                             size_t *written)
{
    sink sink = {out, out + capacity, MR_POSTINGS_PER_CALL};
    mr_status status = put_pending(text, &sink);
    while (!status && (text->value_end || text->at < len)) {
        if (!text->value_end)
            status = format_key(text, block, len, &sink);
        if (!status)
            status = format_postings(text, block, &sink);
        if (!status)
            status = format_last(text, &sink);
    }
    if (!status)
        text->at = 0;
    *written = (size_t)(sink.at - out);
    return status;
}
