#include "strings/mr_case.h"

#include <string.h>

#include "strings/mr_case_tables.h"
#include "base/mr_utf8.h"

#define EACH(byte) (0x0101010101010101ull * (byte)) /* the same byte in all eight */

/* Changes the case of the 26 letters from `first` on, in eight bytes of ASCII; mr_lower.h says how it finds them. */
static inline uint64_t flip8(uint64_t bytes, uint64_t first)
{
    uint64_t letters = ((bytes + EACH(0x80 - first)) ^ (bytes + EACH(0x80 - first - 26))) & EACH(0x80);
    return bytes ^ letters >> 2;
}

static uint32_t changed(uint32_t point, int is_upper)
{
    if (point >= MR_CASE_END)
        return point;
    uint8_t kind = mr_case_kind[mr_case_index[point >> 6] * 64u + (point & 63)];
    return point + (uint32_t)mr_case_step[kind][is_upper];
}

size_t mr_case_change(uint8_t *out, const uint8_t *text, size_t size, int is_upper)
{
    uint8_t *to = out, first = is_upper ? 'a' : 'A';
    for (size_t at = 0; at < size;) {
        uint64_t word = 0;
        size_t length = size - at < sizeof word ? size - at : sizeof word;
        memcpy(&word, text + at, length);
        if (!(word & EACH(0x80))) {
            word = flip8(word, first);
            memcpy(to, &word, length);
            at += length;
            to += length;
            continue;
        }
        length = text[at] < 0x80 ? 1 : mr_utf8_size(text + at, size - at);
        uint32_t point = text[at] & (length > 1 ? 0x7Fu >> length : 0xFFu);
        for (size_t i = 1; i < length; i++)
            point = point << 6 | (text[at + i] & 0x3F);
        at += length + !length;
        if (!length) {
            *to++ = (uint8_t)point;
            continue;
        }
        point = changed(point, is_upper);
        unsigned written = mr_utf8_point_size(point);
        mr_utf8_put(to, point, written);
        to += written;
    }
    return (size_t)(to - out);
}
