/* Folds A-Z to a-z, eight bytes at once. Bytes of 0x80 and above stay as they are.
 *
 * The low seven bits of a byte plus 0x80 - bound have the top bit set if the bits are >= bound, and the sum never
 * carries into the next byte. So the top bits of the sums for 'A' and for 'Z' + 1 differ only for letters. Shifted
 * right by two, they are the 0x20 that turns an upper-case letter into a lower-case one.
 */
#ifndef MR_LOWER_H
#define MR_LOWER_H

#include <stdint.h>
#include <string.h>

static inline __attribute__((always_inline)) uint64_t mr_lower8(uint64_t bytes)
{
    const uint64_t ones = 0x0101010101010101ull;
    uint64_t seven = bytes & (ones * 0x7F);
    uint64_t from_a = seven + ones * (0x80 - 'A');
    uint64_t past_z = seven + ones * (0x80 - 'Z' - 1);
    uint64_t upper = (from_a ^ past_z) & ~bytes & (ones * 0x80);
    return bytes | upper >> 2;
}

/* Copies text, and folds it if `lower` is set. Compilers vectorize the loop. */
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
