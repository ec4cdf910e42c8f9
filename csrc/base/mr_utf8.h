/* Validates, decodes and encodes UTF-8 (Unicode 16.0, section 3.9, table 3-7). */
#ifndef MR_UTF8_H
#define MR_UTF8_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/mr_bytes.h"

/* Returns the number of bytes in the UTF-8 encoding of a code point. */
static inline unsigned mr_utf8_point_size(uint32_t point)
{
    return 1u + (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
}

/* Encodes a code point as UTF-8. `size` must be mr_utf8_point_size(point). */
static inline void mr_utf8_put(uint8_t *out, uint32_t point, unsigned size)
{
    static const uint8_t lead[] = {0, 0, 0xC0, 0xE0, 0xF0};
    for (unsigned i = size - 1; i; i--, point >>= 6)
        out[i] = (uint8_t)(0x80 | (point & 0x3F));
    out[0] = (uint8_t)(lead[size] | point);
}

/* Decodes the code point at *cursor, which must be valid UTF-8, and advances *cursor past it. */
static inline uint32_t mr_utf8_next(const uint8_t **cursor)
{
    const uint8_t *bytes = *cursor;
    if (bytes[0] < 0x80)
        return *cursor += 1, bytes[0];
    if (bytes[0] < 0xE0)
        return *cursor += 2, (bytes[0] & 31u) << 6 | (bytes[1] & 63u);
    uint32_t first_three = (bytes[0] & 15u) << 12 | (bytes[1] & 63u) << 6 | (bytes[2] & 63u);
    return bytes[0] < 0xF0 ? (*cursor += 3, first_three) : (*cursor += 4, first_three << 6 | (bytes[3] & 63u));
}

/* Returns whether `second` may follow the lead byte of a UTF-8 sequence. The third and fourth bytes only need to be
 * continuation bytes. */
static inline int mr_utf8_second_fits(uint8_t lead, uint8_t second)
{
    if ((second & 0xC0) != 0x80)
        return 0;
    switch (lead) {
    case 0xE0:
        return second >= 0xA0; /* otherwise the encoding is overlong */
    case 0xED:
        return second < 0xA0; /* otherwise it is a surrogate */
    case 0xF0:
        return second >= 0x90;
    case 0xF4:
        return second < 0x90; /* up to U+10FFFF */
    default:
        return 1;
    }
}

/* Returns the size of the multi-byte UTF-8 sequence at `bytes`, or 0 if it is invalid or longer than `available`. */
static inline size_t mr_utf8_size(const uint8_t *bytes, size_t available)
{
    size_t size = 2u + (bytes[0] >= 0xE0) + (bytes[0] >= 0xF0);
    if (bytes[0] < 0xC2 || bytes[0] > 0xF4 || available < size || !mr_utf8_second_fits(bytes[0], bytes[1]))
        return 0;
    for (size_t i = 2; i < size; i++)
        if ((bytes[i] & 0xC0) != 0x80)
            return 0;
    return size;
}

/* Returns the length of the longest prefix of the text that is valid UTF-8. */
static inline size_t mr_utf8_valid(const uint8_t *text, size_t len)
{
    size_t offset = mr_bytes_are_short_ascii(text, len) ? len : 0;
    while (offset < len) {
        uint64_t word;
        if (len - offset >= 8) {
            memcpy(&word, text + offset, 8);
            if (!(word & 0x8080808080808080ull)) {
                offset += 8;
                continue;
            }
        }
        size_t size = text[offset] < 0x80 ? 1 : mr_utf8_size(text + offset, len - offset);
        if (!size)
            break;
        offset += size;
    }
    return offset;
}

#endif
