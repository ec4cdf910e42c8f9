/* Keys of columns: values as bytes that sort as the values do.
 *
 *   key    := value of each column, one after the other
 *   value  := 01                          null, before all others
 *           | 18 - n, n bytes             a negative int: n is the size of its magnitude, whose complement follows
 *           | 18 + n, n bytes             another int, big-endian, without bytes for zeros in front
 *           | 30, 8 bytes                 a float: its bits, with the sign bit flipped if it is positive, else all
 *           | 40, bytes, 00               a string: 00 in it is written as 00 FF; the last column has no 00 at its end
 *           | 41, bytes, 00               a string of a binary column, in the same way
 *
 * All first bytes are from 01 to FE, so that what follows a string can never look like the FF after its 00. Of floats
 * there is one zero and one NaN, which comes after infinity. The code for ints keeps small ones short, so that a key of
 * a column or two often fits a prefix word (mr_key.h).
 */
#ifndef MR_ORDERED_H
#define MR_ORDERED_H

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_column.h"
#include "base/mr_key.h"

#define MR_ORDERED_NULL 0x01
#define MR_ORDERED_INT 0x18
#define MR_ORDERED_FLOAT 0x30
#define MR_ORDERED_STRING 0x40
#define MR_ORDERED_BINARY 0x41
#define MR_ORDERED_NUMBER_MAX 9 /* bytes of a number */

#define MR_ORDERED_SIGN ((uint64_t)1 << 63)

/* Returns an integer that compares, without a sign, as the double with these bits does. */
static inline uint64_t mr_ordered_of_float(uint64_t bits)
{
    if ((bits & ~MR_ORDERED_SIGN) > (uint64_t)0x7FF << 52)
        return (uint64_t)0xFFF8 << 48; /* NaN */
    if (bits == MR_ORDERED_SIGN)
        bits = 0; /* -0.0 */
    return bits & MR_ORDERED_SIGN ? ~bits : bits | MR_ORDERED_SIGN;
}

static inline uint64_t mr_float_of_ordered(uint64_t ordered)
{
    return ordered & MR_ORDERED_SIGN ? ordered ^ MR_ORDERED_SIGN : ~ordered;
}

/* Returns the size of an int's magnitude in bytes. */
static inline unsigned mr_ordered_int_size(int64_t value)
{
    uint64_t magnitude = value < 0 ? 0 - (uint64_t)value : (uint64_t)value;
    return magnitude ? (71 - (unsigned)__builtin_clzll(magnitude)) / 8 : 0;
}

/* Returns the bytes that follow the first one of an int, at the upper end of a word. */
static inline uint64_t mr_ordered_int_rest(int64_t value, unsigned size)
{
    /* In two's complement, value - 1 is the complement of the magnitude. */
    uint64_t rest = value < 0 ? (uint64_t)value - 1 : (uint64_t)value;
    return size ? rest << (64 - 8 * size) : 0;
}

/* Returns the prefix word (mr_key.h) of a key that is one int. It holds the whole key if size < MR_WORD_BYTES. */
static inline uint64_t mr_ordered_int_word(int64_t value, unsigned size)
{
    uint64_t first = value < 0 ? MR_ORDERED_INT - size : MR_ORDERED_INT + size;
    uint64_t length = size < MR_WORD_BYTES ? size + 2 : MR_WORD_MORE;
    return first << 56 | (mr_ordered_int_rest(value, size) >> 8 & ~(uint64_t)0xFF) | length;
}

/* Writes an int; always writes MR_ORDERED_NUMBER_MAX bytes. Returns the byte after it. */
static inline uint8_t *mr_ordered_put_int(uint8_t *out, int64_t value)
{
    unsigned size = mr_ordered_int_size(value);
    uint64_t rest = mr_ordered_int_rest(value, size);
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    rest = __builtin_bswap64(rest);
#endif
    out[0] = (uint8_t)(value < 0 ? MR_ORDERED_INT - size : MR_ORDERED_INT + size);
    memcpy(out + 1, &rest, 8);
    return out + 1 + size;
}

static inline uint8_t *mr_ordered_put_float(uint8_t *out, uint64_t bits)
{
    uint64_t ordered = mr_ordered_of_float(bits);
#if __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__
    ordered = __builtin_bswap64(ordered);
#endif
    out[0] = MR_ORDERED_FLOAT;
    memcpy(out + 1, &ordered, 8);
    return out + 9;
}

/* Returns the first byte of a string. */
static inline uint8_t mr_ordered_first(mr_type type)
{
    return type == MR_TYPE_BINARY ? MR_ORDERED_BINARY : MR_ORDERED_STRING;
}

/* Writes what follows the first byte of a string. Each 00 takes two bytes; `last`: it is the last column. */
static inline uint8_t *mr_ordered_put_string(uint8_t *out, mr_string text, int last)
{
    if (last || mr_bytes_are_plain(text.at, text.size)) {
        mr_bytes_copy(out, text.at, text.size);
        out += text.size;
        if (!last)
            *out++ = 0;
        return out;
    }
    const uint8_t *at = text.at, *end = at + text.size, *zero;
    while (at < end && (zero = memchr(at, 0, (size_t)(end - at)))) {
        memcpy(out, at, (size_t)(zero + 1 - at));
        out += zero + 1 - at;
        *out++ = 0xFF;
        at = zero + 1;
    }
    memcpy(out, at, (size_t)(end - at));
    out += end - at;
    *out++ = 0;
    return out;
}

/* Writes the value of a column in a row; `last`: it is the last one of the key. */
static inline uint8_t *mr_ordered_put(const mr_column *column, size_t row, int last, uint8_t *out)
{
    if (column->nulls && column->null[row]) {
        *out = MR_ORDERED_NULL;
        return out + 1;
    }
    if (mr_type_is_text(column->type)) {
        *out = mr_ordered_first(column->type);
        return mr_ordered_put_string(out + 1, column->strings[row], last);
    }
    return column->type == MR_TYPE_FLOAT ? mr_ordered_put_float(out, column->numbers[row])
                                         : mr_ordered_put_int(out, (int64_t)column->numbers[row]);
}

/* Reads one value of a key. Returns the byte after it, or NULL if the bytes are none of this type. A string is given
 * with the FF after each 00 in it, of which *escapes is the number. */
const uint8_t *mr_ordered_get(const uint8_t *at, const uint8_t *end, mr_type type, int last, int *null,
                              uint64_t *number, mr_string *text, size_t *escapes);

/* Returns the byte after a value of any type that ends by itself, or NULL. */
const uint8_t *mr_ordered_skip(const uint8_t *at, const uint8_t *end);

#endif
