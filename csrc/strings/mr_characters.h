/* Counts and locates UTF-8 characters, eight bytes at a time. */
#ifndef MR_CHARACTERS_H
#define MR_CHARACTERS_H

#include "base/mr_bytes.h"
#include "base/mr_column.h"

#define MR_EACH_BYTE UINT64_C(0x0101010101010101)

/* Returns whether a byte is a UTF-8 continuation byte. */
static inline int mr_is_continuation_byte(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

/* Loads eight bytes, and returns a word with 1 in each byte that starts a character. The first byte is the lowest. */
static inline uint64_t mr_character_start_flags(const uint8_t *bytes)
{
    uint64_t word = mr_bytes_load(bytes, 8);
#if __BYTE_ORDER__ == __ORDER_BIG_ENDIAN__
    word = __builtin_bswap64(word);
#endif
    return (~word >> 7 | word >> 6) & MR_EACH_BYTE;
}

/* Returns the number of characters in UTF-8 text. Multiplying the start flags by MR_EACH_BYTE computes their prefix
 * sums, so the top byte is the count for the word. */
static inline size_t mr_characters_count(mr_string text)
{
    size_t count = 0, pos = 0;
    if (text.size < 8) {
        for (; pos < text.size; pos++)
            count += !mr_is_continuation_byte(text.at[pos]);
        return count;
    }
    for (; pos + 8 < text.size; pos += 8)
        count += mr_character_start_flags(text.at + pos) * MR_EACH_BYTE >> 56;
    /* The last word may overlap the previous one: shift out the bytes already counted. */
    return count +
           ((mr_character_start_flags(text.at + text.size - 8) >> 8 * (pos + 8 - text.size)) * MR_EACH_BYTE >> 56);
}

/* Finds the first byte of character *number, counted from 0, and returns the number of bytes before it.
 *
 * With `from_end`, counts characters from the end of the text, and returns the number of bytes after that byte. If the
 * text is too short, returns its size and subtracts its character count from *number.
 */
static inline __attribute__((always_inline)) size_t mr_characters_find(mr_string text, uint64_t *number, int from_end)
{
    size_t pos = 0;
    for (; text.size >= 8 && pos < text.size; pos += 8) {
        size_t start = pos + 8 < text.size ? pos : text.size - 8; /* the last word overlaps the one before */
        uint64_t start_flags = mr_character_start_flags(text.at + (from_end ? text.size - 8 - start : start));
        uint64_t prefix_sums =
            ((from_end ? __builtin_bswap64(start_flags) : start_flags) >> 8 * (pos - start)) * MR_EACH_BYTE;
        /* Adding 0x7F - *number sets the top bit of each prefix sum that exceeds *number. */
        if (prefix_sums >> 56 > *number)
            return pos +
                   (size_t)__builtin_ctzll((prefix_sums + (0x7F - *number) * MR_EACH_BYTE) & MR_EACH_BYTE << 7) / 8;
        *number -= prefix_sums >> 56;
    }
    for (; pos < text.size; pos++) {
        int begins = !mr_is_continuation_byte(text.at[from_end ? text.size - 1 - pos : pos]);
        if (begins && !*number)
            return pos;
        *number -= (uint64_t)begins;
    }
    return text.size;
}

#endif
