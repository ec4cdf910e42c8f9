#include "shuffle/mr_record.h"

#include "base/mr_bytes.h"

#define AHEAD 12 /* prefetch distance, in entries */

mr_status mr_record_encode(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t capacity,
                           size_t *written, size_t *bytes_needed)
{
    uint8_t *cursor = out, *end = out + capacity;
    size_t i = *next;
    mr_status status = MR_OK;
    for (; i < n; i++) {
        const mr_entry *entry = &entries[i];
        if (i + AHEAD < n)
            __builtin_prefetch((const void *)(uintptr_t)(entries[i + AHEAD].ref & 0xFFFFFFFFFFFFull));
        /* A key of up to seven bytes is stored in the prefix word itself. */
        if (mr_word_is_whole(entry->word)) {
            if ((size_t)(end - cursor) < MR_RECORD_OVERHEAD + 8) {
                *bytes_needed = MR_RECORD_OVERHEAD + 8;
                status = MR_NEED_FLUSH;
                break;
            }
            size_t len = mr_word_length(entry->word);
            *cursor++ = (uint8_t)len;
            mr_word_store(entry->word, cursor);
            cursor += len;
        } else {
            size_t len;
            const uint8_t *key = mr_ref_key(entry->ref, &len);
            if ((size_t)(end - cursor) < MR_RECORD_OVERHEAD || (size_t)(end - cursor) - MR_RECORD_OVERHEAD < len) {
                *bytes_needed = len + MR_RECORD_OVERHEAD;
                status = MR_NEED_FLUSH;
                break;
            }
            cursor = mr_varint_put(cursor, len);
            mr_key_copy(cursor, key, len);
            cursor += len;
        }
        cursor = mr_varint_put(cursor, mr_zigzag(entry->value));
    }
    *next = i;
    *written = (size_t)(cursor - out);
    return status;
}

mr_status mr_record_combine(mr_entry *entries, size_t *n)
{
    size_t last = 0;
    for (size_t i = 1; i < *n; i++) {
        if (!mr_entry_same(&entries[last], &entries[i]))
            entries[++last] = entries[i];
        else if (__builtin_add_overflow(entries[last].value, entries[i].value, &entries[last].value))
            return MR_OVERFLOW;
    }
    if (*n)
        *n = last + 1;
    return MR_OK;
}

/* Consumes the entries of the next document in entries[*i, end). Returns the document, and its total in *count. */
static uint32_t next_posting(const mr_entry *entries, size_t *i, size_t end, uint64_t *count)
{
    uint32_t document = (uint32_t)((uint64_t)entries[*i].value >> 32);
    *count = 0;
    while (*i < end && (uint32_t)((uint64_t)entries[*i].value >> 32) == document)
        *count += (uint64_t)entries[(*i)++].value & 0xFFFFFFFF;
    return document;
}

/* Encodes entries[i, end), which share one key, as a document count and (document delta, count) pairs. If `out` is
 * NULL, only returns the encoded size; otherwise the return value is not meaningful. */
static size_t put_posting_group(const mr_entry *entries, size_t i, size_t end, uint64_t documents, uint8_t *out)
{
    uint64_t count;
    uint32_t last = 0;
    size_t size = mr_varint_size(documents);
    if (out)
        out = mr_varint_put(out, documents);
    while (i < end) {
        uint32_t document = next_posting(entries, &i, end, &count);
        if (out)
            out = mr_varint_put(mr_varint_put(out, document - last), count);
        else
            size += mr_varint_size(document - last) + mr_varint_size(count);
        last = document;
    }
    return size;
}

mr_status mr_record_encode_postings(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t capacity,
                                    size_t *written, size_t *bytes_needed, size_t *records)
{
    uint8_t *cursor = out;
    *written = *records = 0;
    while (*next < n) {
        size_t i = *next, end = i + 1, len;
        uint64_t documents = 0, count;
        uint8_t scratch[8];
        while (end < n && mr_entry_same(&entries[i], &entries[end]))
            end++;
        for (size_t j = i; j < end; documents++)
            next_posting(entries, &j, end, &count);
        size_t group_size = put_posting_group(entries, i, end, documents, 0);
        const uint8_t *key = mr_entry_key(&entries[i], scratch, &len);
        *bytes_needed = MR_RECORD_OVERHEAD + len + group_size;
        if (capacity - *written < *bytes_needed)
            return MR_NEED_FLUSH;
        cursor = mr_varint_put(cursor, len);
        memcpy(cursor, key, len);
        cursor = mr_varint_put(cursor + len, group_size);
        put_posting_group(entries, i, end, documents, cursor);
        cursor += group_size;
        *next = end;
        *written = (size_t)(cursor - out);
        ++*records;
    }
    return MR_OK;
}

/* Returns the length-prefixed value that an entry points to, and sets *len. */
static const uint8_t *value_of(const mr_entry *entry, size_t *len)
{
    const uint8_t *cursor = (const uint8_t *)(uintptr_t)entry->value;
    uint64_t size = 0;
    for (int shift = 0;; shift += 7) { /* mr_radix.c wrote the number, so it needs no checks */
        uint8_t byte = *cursor++;
        size |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80)
            break;
    }
    *len = (size_t)size;
    return cursor;
}

mr_status mr_record_encode_values(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t capacity,
                                  size_t *written, size_t *bytes_needed, size_t *records)
{
    uint8_t *cursor = out;
    *written = *records = 0;
    while (*next < n) {
        size_t i = *next, end = i + 1, len, total_size, value_size;
        uint8_t scratch[8];
        value_of(&entries[i], &total_size);
        for (; end < n && mr_entry_same(&entries[i], &entries[end]); end++) {
            value_of(&entries[end], &value_size);
            if (total_size + value_size > MR_RECORD_VALUES)
                break;
            total_size += value_size;
        }
        const uint8_t *key = mr_entry_key(&entries[i], scratch, &len);
        *bytes_needed = MR_RECORD_OVERHEAD + len + total_size;
        if (capacity - *written < *bytes_needed)
            return MR_NEED_FLUSH;
        cursor = mr_varint_put(cursor, len);
        mr_bytes_copy(cursor, key, len);
        cursor = mr_varint_put(cursor + len, total_size);
        for (; i < end; i++) {
            const uint8_t *value = value_of(&entries[i], &value_size);
            mr_bytes_copy(cursor, value, value_size);
            cursor += value_size;
        }
        *next = end;
        *written = (size_t)(cursor - out);
        ++*records;
    }
    return MR_OK;
}
