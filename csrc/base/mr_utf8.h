/* Checks and writes UTF-8 (Unicode 16.0, section 3.9, table 3-7). */
#ifndef MR_UTF8_H
#define MR_UTF8_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include "base/mr_bytes.h"

static inline unsigned mr_utf8_point_size(uint32_t point)
{
    return 1u + (point >= 0x80) + (point >= 0x800) + (point >= 0x10000);
}

/* Writes a code point, whose size is that of mr_utf8_point_size(). */
static inline void mr_utf8_put(uint8_t *out, uint32_t point, unsigned size)
{
    static const uint8_t lead[] = {0, 0, 0xC0, 0xE0, 0xF0};
    for (unsigned i = size - 1; i; i--, point >>= 6)
        out[i] = (uint8_t)(0x80 | (point & 0x3F));
    out[0] = (uint8_t)(lead[size] | point);
}

/* Returns the code point at *at, which must be valid UTF-8, and advances *at. */
static inline uint32_t mr_utf8_next(const uint8_t **at)
{
    const uint8_t *from = *at;
    if (from[0] < 0x80)
        return *at += 1, from[0];
    if (from[0] < 0xE0)
        return *at += 2, (from[0] & 31u) << 6 | (from[1] & 63u);
    uint32_t first = (from[0] & 15u) << 12 | (from[1] & 63u) << 6 | (from[2] & 63u);
    return from[0] < 0xF0 ? (*at += 3, first) : (*at += 4, first << 6 | (from[3] & 63u));
}

/* Whether this byte may follow the lead byte. The third and fourth byte of a sequence have no further limits. */
static inline int mr_utf8_second_fits(uint8_t lead, uint8_t second)
{
    if ((second & 0xC0) != 0x80)
        return 0;
    switch (lead) {
    case 0xE0:
        return second >= 0xA0; /* otherwise a shorter sequence exists */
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

/* Returns the size of the character at `at`, which is not ASCII, or 0 if it is none. */
static inline size_t mr_utf8_size(const uint8_t *at, size_t left)
{
    size_t size = 2u + (at[0] >= 0xE0) + (at[0] >= 0xF0);
    if (at[0] < 0xC2 || at[0] > 0xF4 || left < size || !mr_utf8_second_fits(at[0], at[1]))
        return 0;
    for (size_t i = 2; i < size; i++)
        if ((at[i] & 0xC0) != 0x80)
            return 0;
    return size;
}

/* Returns how many bytes at the begin of the text are whole characters. */
static inline size_t mr_utf8_valid(const uint8_t *text, size_t len)
{
    size_t at = mr_bytes_are_plain(text, len) ? len : 0;
    while (at < len) {
        uint64_t word;
        if (len - at >= 8) {
            memcpy(&word, text + at, 8);
            if (!(word & 0x8080808080808080ull)) {
                at += 8;
                continue;
            }
        }
        size_t size = text[at] < 0x80 ? 1 : mr_utf8_size(text + at, len - at);
        if (!size)
            break;
        at += size;
    }
    return at;
}

#endif
