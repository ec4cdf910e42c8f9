/* Copies and compares short strings inline. Two possibly overlapping loads of n bytes cover any size from n to 2n. No
 * byte outside the strings is read or written.
 *
 * The C library handles short strings with masked vector instructions, which stall until earlier stores have left the
 * CPU's store buffer. That is slow for keys, which have usually just been written.
 */
#ifndef MR_BYTES_H
#define MR_BYTES_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define MR_BYTES_SHORT 16 /* maximum size for mr_bytes_ends() */

/* Loads `size` bytes, at most 8, into a zero-padded word. */
static inline uint64_t mr_bytes_load(const uint8_t *data, size_t size)
{
    uint64_t word = 0;
    memcpy(&word, data, size);
    return word;
}

/* Loads a string of 1 to MR_BYTES_SHORT bytes into two words, repeating bytes to fill them. Two strings of the same
 * size are equal exactly if their words are. */
static inline void mr_bytes_ends(const uint8_t *data, size_t size, uint64_t *first, uint64_t *last)
{
    if (size >= 8) {
        *first = mr_bytes_load(data, 8);
        *last = mr_bytes_load(data + size - 8, 8);
    } else if (size >= 4) {
        uint32_t halves[2];
        memcpy(&halves[0], data, 4);
        memcpy(&halves[1], data + size - 4, 4);
        *first = *last = (uint64_t)halves[1] << 32 | halves[0];
    } else {
        uint64_t half = (uint64_t)data[0] * 0x0101 | (uint64_t)data[size / 2] << 16 | (uint64_t)data[size - 1] << 24;
        *first = *last = half << 32 | half;
    }
}

/* Like memcpy(), but inline for short strings. The pointers may be NULL if `size` is 0. */
static inline void mr_bytes_copy(uint8_t *to, const uint8_t *from, size_t size)
{
    if (size > 32) {
        memcpy(to, from, size);
    } else if (size >= 16) {
        memcpy(to, from, 16);
        memcpy(to + size - 16, from + size - 16, 16);
    } else if (size >= 8) {
        memcpy(to, from, 8);
        memcpy(to + size - 8, from + size - 8, 8);
    } else if (size >= 4) {
        memcpy(to, from, 4);
        memcpy(to + size - 4, from + size - 4, 4);
    } else if (size) {
        to[0] = from[0];
        to[size / 2] = from[size / 2];
        to[size - 1] = from[size - 1];
    }
}

/* Returns whether a[0, size) equals b[0, size). */
static inline int mr_bytes_same(const uint8_t *a, const uint8_t *b, size_t size)
{
    uint64_t a_first, a_last, b_first, b_last;
    if (size - 1 >= MR_BYTES_SHORT)
        return !size || !memcmp(a, b, size);
    mr_bytes_ends(a, size, &a_first, &a_last);
    mr_bytes_ends(b, size, &b_first, &b_last);
    return !((a_first ^ b_first) | (a_last ^ b_last));
}

/* Prefetches a cache line for writing. */
static inline void mr_bytes_prefetch(const void *address)
{
    __builtin_prefetch(address, 1);
}

/* Returns whether a string has 1 to MR_BYTES_SHORT bytes, all of them ASCII and none of them NUL. This is a fast path:
 * if it returns 0, the caller must check the string itself. */
static inline int mr_bytes_are_short_ascii(const uint8_t *data, size_t size)
{
    const uint64_t ones = 0x0101010101010101ull;
    uint64_t first, last;
    if (size - 1 >= MR_BYTES_SHORT)
        return 0;
    mr_bytes_ends(data, size, &first, &last);
    return !((first | last | (first - ones) | (last - ones)) & ones << 7); /* 0x00 - 1 sets the top bit */
}

#endif
