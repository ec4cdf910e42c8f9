#include "strings/mr_case.h"

#include <string.h>

#include "strings/mr_case_tables.h"
#include "base/mr_utf8.h"

#define REPEAT_BYTE(byte) (0x0101010101010101ull * (byte)) /* a word with `byte` in all eight positions */

/* Flips the case of the 26 letters that start at `first` ('a' or 'A') in eight ASCII bytes. mr_lower.h explains the bit
 * trick. */
static inline uint64_t flip8(uint64_t bytes, uint64_t first)
{
    uint64_t letters =
        ((bytes + REPEAT_BYTE(0x80 - first)) ^ (bytes + REPEAT_BYTE(0x80 - first - 26))) & REPEAT_BYTE(0x80);
    return bytes ^ letters >> 2;
}

/* Returns the simple upper-case or lower-case mapping of a code point. */
static uint32_t convert_case(uint32_t point, int is_upper)
{
    if (point >= MR_CASE_END)
        return point;
    uint8_t kind = mr_case_kind[mr_case_index[point >> 6] * 64u + (point & 63)];
    return point + (uint32_t)mr_case_step[kind][is_upper];
}

size_t mr_case_change(uint8_t *out, const uint8_t *text, size_t size, int is_upper)
{
    uint8_t *to = out, first = is_upper ? 'a' : 'A';
    for (size_t pos = 0; pos < size;) {
        /* Fast path: up to eight ASCII bytes at once. */
        uint64_t word = 0;
        size_t length = size - pos < sizeof word ? size - pos : sizeof word;
        memcpy(&word, text + pos, length);
        if (!(word & REPEAT_BYTE(0x80))) {
            word = flip8(word, first);
            memcpy(to, &word, length);
            pos += length;
            to += length;
            continue;
        }
        /* Decode one character. A length of 0 means an invalid byte, which is copied. */
        length = text[pos] < 0x80 ? 1 : mr_utf8_size(text + pos, size - pos);
        uint32_t point = text[pos] & (length > 1 ? 0x7Fu >> length : 0xFFu);
        for (size_t i = 1; i < length; i++)
            point = point << 6 | (text[pos + i] & 0x3F);
        pos += length + !length;
        if (!length) {
            *to++ = (uint8_t)point;
            continue;
        }
        point = convert_case(point, is_upper);
        unsigned written = mr_utf8_point_size(point);
        mr_utf8_put(to, point, written);
        to += written;
    }
    return (size_t)(to - out);
}
