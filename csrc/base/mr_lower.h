/* Lowercases A-Z, eight bytes at a time. Bytes of 0x80 and above are unchanged.
 *
 * Adding 0x80 - bound to the low seven bits of a byte sets the top bit exactly if they are >= bound, and never carries
 * into the next byte. The top bits of the sums for 'A' and for 'Z' + 1 therefore differ only for uppercase letters.
 * Shifted right by two, that bit becomes 0x20, which lowercases the letter.
 */
#ifndef MR_LOWER_H
#define MR_LOWER_H

#include <stdint.h>
#include <string.h>

/* Lowercases A-Z in each of the eight bytes of a word. */
static inline __attribute__((always_inline)) uint64_t mr_lower8(uint64_t bytes)
{
    const uint64_t ones = 0x0101010101010101ull;
    uint64_t low_7_bits = bytes & (ones * 0x7F);
    uint64_t from_a = low_7_bits + ones * (0x80 - 'A');
    uint64_t past_z = low_7_bits + ones * (0x80 - 'Z' - 1);
    uint64_t upper = (from_a ^ past_z) & ~bytes & (ones * 0x80);
    return bytes | upper >> 2;
}

/* Copies text, lowercasing A-Z if `lower` is set. Compilers vectorize the loop. */
static inline void mr_copy_folded(uint8_t *restrict to, const uint8_t *restrict text, size_t len, int lower)
{
    if (!lower) {
        memcpy(to, text, len);
        return;
    }
    for (size_t i = 0; i < len; i++)
        to[i] = text[i] | ((uint8_t)(text[i] - 'A') < 26 ? 0x20 : 0);
}

#endif
