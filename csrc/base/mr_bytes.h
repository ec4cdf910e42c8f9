/* Copies and compares a few bytes without a call: two loads of a fixed size, which may overlap, cover any size between
 * that and twice as much. No byte outside the strings is read or written.
 *
 * The C library takes short strings with masked vector instructions, which wait until earlier stores have left the
 * processor's store buffer. Keys have mostly just been written.
 */
#ifndef MR_BYTES_H
#define MR_BYTES_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#define MR_BYTES_SHORT 16 /* most bytes for mr_bytes_ends() */

static inline uint64_t mr_bytes_load(const uint8_t *at, size_t size)
{
    uint64_t word = 0;
    memcpy(&word, at, size);
    return word;
}

/* Sets two words that together have each byte of a string of 1 to MR_BYTES_SHORT bytes, and no other byte. Strings of
 * one size are equal if their words are. */
static inline void mr_bytes_ends(const uint8_t *at, size_t size, uint64_t *first, uint64_t *last)
{
    if (size >= 8) {
        *first = mr_bytes_load(at, 8);
        *last = mr_bytes_load(at + size - 8, 8);
    } else if (size >= 4) {
        uint32_t halves[2];
        memcpy(&halves[0], at, 4);
        memcpy(&halves[1], at + size - 4, 4);
        *first = *last = (uint64_t)halves[1] << 32 | halves[0];
    } else {
        uint64_t half = (uint64_t)at[0] * 0x0101 | (uint64_t)at[size / 2] << 16 | (uint64_t)at[size - 1] << 24;
        *first = *last = half << 32 | half;
    }
}

/* As memcpy; with a size of 0, the addresses may be NULL. */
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

/* Whether two strings of one size are equal. */
static inline int mr_bytes_same(const uint8_t *a, const uint8_t *b, size_t size)
{
    uint64_t a_first, a_last, b_first, b_last;
    if (size - 1 >= MR_BYTES_SHORT)
        return !size || !memcmp(a, b, size);
    mr_bytes_ends(a, size, &a_first, &a_last);
    mr_bytes_ends(b, size, &b_first, &b_last);
    return !((a_first ^ b_first) | (a_last ^ b_last));
}

/* Has the processor fetch bytes that will be changed soon. */
static inline void mr_bytes_prefetch(const void *at)
{
    __builtin_prefetch(at, 1);
}

/* Whether a string is short, and its bytes are from 01 to 7F. Otherwise it has to be looked at. */
static inline int mr_bytes_are_plain(const uint8_t *at, size_t size)
{
    const uint64_t ones = 0x0101010101010101ull;
    uint64_t first, last;
    if (size - 1 >= MR_BYTES_SHORT)
        return 0;
    mr_bytes_ends(at, size, &first, &last);
    return !((first | last | (first - ones) | (last - ones)) & ones << 7); /* 00 less 01 has its upper bit set */
}

#endif
