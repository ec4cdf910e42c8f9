/* Counts the characters of UTF-8, eight bytes at once. */
#ifndef MR_CHARACTERS_H
#define MR_CHARACTERS_H

#include "base/mr_bytes.h"
#include "base/mr_column.h"

#define MR_EACH_BYTE UINT64_C(0x0101010101010101)

static inline int mr_continues(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

/* Returns a word with 1 in each of eight bytes that begins a character. The first of them is the lowest. */
static inline uint64_t mr_characters_begun(const uint8_t *at)
{
    uint64_t word = mr_bytes_load(at, 8);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return (~word >> 7 | word >> 6) & MR_EACH_BYTE;
}

/* Multiplying by MR_EACH_BYTE gives each byte the sum of those up to it. */
static inline size_t mr_characters_count(mr_string text)
{
    size_t count = 0, at = 0;
    if (text.size < 8) {
        for (; at < text.size; at++)
            count += !mr_continues(text.at[at]);
        return count;
    }
    for (; at + 8 < text.size; at += 8)
        count += mr_characters_begun(text.at + at) * MR_EACH_BYTE >> 56;
    return count + ((mr_characters_begun(text.at + text.size - 8) >> 8 * (at + 8 - text.size)) * MR_EACH_BYTE >> 56);
}

/* Finds the beginning of a character by its number, counted from 0 at the start of a text, or at its end. Returns how
 * many bytes lie before that byte, or behind it. If there is none, it returns the size, and takes the number of the
 * characters off *number. */
static inline __attribute__((always_inline)) size_t mr_characters_find(mr_string text, uint64_t *number, int from_end)
{
    size_t at = 0;
    for (; text.size >= 8 && at < text.size; at += 8) {
        size_t start = at + 8 < text.size ? at : text.size - 8; /* the last word overlaps the one before */
        uint64_t begun = mr_characters_begun(text.at + (from_end ? text.size - 8 - start : start));
        uint64_t sums = ((from_end ? __builtin_bswap64(begun) : begun) >> 8 * (at - start)) * MR_EACH_BYTE;
        if (sums >> 56 > *number)
            return at + (size_t)__builtin_ctzll((sums + (0x7F - *number) * MR_EACH_BYTE) & MR_EACH_BYTE << 7) / 8;
        *number -= sums >> 56;
    }
    for (; at < text.size; at++) {
        int begins = !mr_continues(text.at[from_end ? text.size - 1 - at : at]);
        if (begins && !*number)
            return at;
        *number -= (uint64_t)begins;
    }
    return text.size;
}

#endif
