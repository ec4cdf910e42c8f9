/* The character classes that the quality rules distinguish. */
#ifndef MR_QUALITY_CHARACTERS_H
#define MR_QUALITY_CHARACTERS_H

#include "strings/mr_letter_tables.h"
#include "strings/mr_unicode_tables.h"

/* Returns the size of the UTF-8 character that starts with the byte `lead`. */
static inline unsigned mr_quality_width(uint8_t lead)
{
    return 1u + (lead >= 0xC0) + (lead >= 0xE0) + (lead >= 0xF0);
}

/* Returns the code point at `bytes`, which must be valid UTF-8. */
static inline uint32_t mr_quality_decode(const uint8_t *bytes)
{
    if (bytes[0] < 0xE0)
        return bytes[0] < 0x80 ? bytes[0] : (bytes[0] & 0x1Fu) << 6 | (bytes[1] & 0x3Fu);
    uint32_t point = (bytes[0] & 0x0Fu) << 12 | (bytes[1] & 0x3Fu) << 6 | (bytes[2] & 0x3Fu);
    return bytes[0] < 0xF0 ? point : point << 6 | (bytes[3] & 0x3Fu);
}

static inline int mr_quality_is_letter(uint32_t point)
{
    return point < mr_letter_end &&
           mr_letter_properties[mr_letter_index[point / 128] * 128 + point % 128] & MR_LETTER_ALPHABETIC;
}

/* Returns whether a character is a letter, combining mark or number. All others count as whitespace or symbols. */
static inline int mr_quality_is_alphanumeric(uint32_t point)
{
    return mr_quality_is_letter(point) ||
           (point < MR_UNICODE_TOKEN_END &&
            mr_unicode_token_bits[mr_unicode_token_index[point / 256] * 4 + point / 64 % 4] >> point % 64 & 1);
}

/* Returns whether a character is a line break, as defined by Python's str.splitlines(). */
static inline int mr_quality_is_break(uint32_t point)
{
    return point - '\n' < 4 || point - 0x1C < 3 || point == 0x85 || point - 0x2028 < 2;
}

/* Returns whether a character is whitespace, as defined by Python's str.split(). */
static inline int mr_quality_is_space(uint32_t point)
{
    return mr_quality_is_break(point) || point == '\t' || point - 0x1F < 2 || point == 0xA0 || point == 0x1680 ||
           point - 0x2000 < 11 || point == 0x202F || point == 0x205F || point == 0x3000;
}

/* Returns whether a character is sentence-ending punctuation. */
static inline int mr_quality_is_terminal(uint32_t point)
{
    static const uint16_t non_ascii[] = {
        0x0589, 0x061F, 0x06D4, 0x0964, 0x0965, 0x104B, 0x1362, 0x1367, 0x17D4, /* Armenian to Khmer */
        0x203C, 0x203D, 0x2047, 0x2048, 0x2049,                                 /* pairs of ! and ? */
        0x3002, 0xFF01, 0xFF0E, 0xFF1F, 0xFF61,                                 /* CJK */
    };
    for (size_t i = 0; i < sizeof non_ascii / sizeof *non_ascii && non_ascii[i] <= point; i++)
        if (non_ascii[i] == point)
            return 1;
    return point == '.' || point == '!' || point == '?';
}

#endif
