/* The classes of characters that quality rules tell apart. */
#ifndef MR_QUALITY_CHARACTERS_H
#define MR_QUALITY_CHARACTERS_H

#include "strings/mr_letter_tables.h"
#include "strings/mr_unicode_tables.h"

static inline unsigned mr_quality_width(uint8_t lead)
{
    return 1u + (lead >= 0xC0) + (lead >= 0xE0) + (lead >= 0xF0);
}

static inline uint32_t mr_quality_decode(const uint8_t *at)
{
    if (at[0] < 0xE0)
        return at[0] < 0x80 ? at[0] : (at[0] & 0x1Fu) << 6 | (at[1] & 0x3Fu);
    uint32_t point = (at[0] & 0x0Fu) << 12 | (at[1] & 0x3Fu) << 6 | (at[2] & 0x3Fu);
    return at[0] < 0xF0 ? point : point << 6 | (at[3] & 0x3Fu);
}

static inline int mr_quality_is_letter(uint32_t point)
{
    return point < mr_letter_end &&
           mr_letter_properties[mr_letter_index[point / 128] * 128 + point % 128] & MR_LETTER_ALPHABETIC;
}

/* A letter, a combining mark or a number. Any other character is white space or a symbol. */
static inline int mr_quality_is_alphanumeric(uint32_t point)
{
    return mr_quality_is_letter(point) ||
           (point < MR_UNICODE_TOKEN_END &&
            mr_unicode_token_bits[mr_unicode_token_index[point / 256] * 4 + point / 64 % 4] >> point % 64 & 1);
}

/* As for Python's str.splitlines(). */
static inline int mr_quality_is_break(uint32_t point)
{
    return point - '\n' < 4 || point - 0x1C < 3 || point == 0x85 || point - 0x2028 < 2;
}

/* As for Python's str.split(). */
static inline int mr_quality_is_space(uint32_t point)
{
    return mr_quality_is_break(point) || point == '\t' || point - 0x1F < 2 || point == 0xA0 || point == 0x1680 ||
           point - 0x2000 < 11 || point == 0x202F || point == 0x205F || point == 0x3000;
}

/* Whether the character ends a sentence. */
static inline int mr_quality_is_terminal(uint32_t point)
{
    static const uint16_t others[] = {
        0x0589, 0x061F, 0x06D4, 0x0964, 0x0965, 0x104B, 0x1362, 0x1367, 0x17D4, /* Armenian to Khmer */
        0x203C, 0x203D, 0x2047, 0x2048, 0x2049,                                 /* pairs of ! and ? */
        0x3002, 0xFF01, 0xFF0E, 0xFF1F, 0xFF61,                                 /* CJK */
    };
    for (size_t i = 0; i < sizeof others / sizeof *others && others[i] <= point; i++)
        if (others[i] == point)
            return 1;
    return point == '.' || point == '!' || point == '?';
}

#endif
