/* Normalized keys: encodes column values as bytes that sort as the values do. Bytes are shown in hexadecimal.
 *
 *   key    := the values of all columns, concatenated
 *   value  := 01                  null, which sorts first
 *           | 18 - n, n bytes     a negative int: the complement of its n-byte magnitude
 *           | 18 + n, n bytes     any other int: big-endian, without leading zero bytes
 *           | 30, 8 bytes         a float: the sign bit is flipped if it is positive, and all bits otherwise
 *           | 40, bytes, 00       a string, with 00 escaped as 00 FF; the last column has no escapes or terminator
 *           | 41, bytes, 00       a binary string, encoded in the same way
 *
 * All first bytes are in 01 to FE, so the value after a string's terminator cannot be mistaken for the FF of an escape.
 * Floats have a single zero and a single NaN, which sorts after infinity. Small ints are short, so a key of one or two
 * columns often fits in a prefix word (mr_key.h).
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
#define MR_ORDERED_NUMBER_MAX 9 /* maximum size of an encoded number */

#define MR_ORDERED_SIGN ((uint64_t)1 << 63)

/* Maps the bits of a double to an unsigned integer with the same sort order. -0.0 equals 0.0, and NaNs sort last. */
static inline uint64_t mr_ordered_of_float(uint64_t bits)
{
    if ((bits & ~MR_ORDERED_SIGN) > (uint64_t)0x7FF << 52)
        return (uint64_t)0xFFF8 << 48; /* NaN */
    if (bits == MR_ORDERED_SIGN)
        bits = 0; /* -0.0 */
    return bits & MR_ORDERED_SIGN ? ~bits : bits | MR_ORDERED_SIGN;
}

/* Returns the bits of a double, given the result of mr_ordered_of_float(). */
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

/* Returns the `size` bytes that follow an int's tag byte in a normalized key, left-aligned in a word. */
static inline uint64_t mr_ordered_int_rest(int64_t value, unsigned size)
{
    /* In two's complement, value - 1 is the complement of the magnitude. */
    uint64_t rest = value < 0 ? (uint64_t)value - 1 : (uint64_t)value;
    return size ? rest << (64 - 8 * size) : 0;
}

/* Returns the first seven bytes of an int's normalized key, packed with a length byte into a sortable integer
 * (mr_key.h). `size` is the bytes of the int's magnitude. The result holds the whole key if size < MR_WORD_BYTES. */
static inline uint64_t mr_ordered_int_word(int64_t value, unsigned size)
{
    uint64_t first = value < 0 ? MR_ORDERED_INT - size : MR_ORDERED_INT + size;
    uint64_t length = size < MR_WORD_BYTES ? size + 2 : MR_WORD_MORE;
    return first << 56 | (mr_ordered_int_rest(value, size) >> 8 & ~(uint64_t)0xFF) | length;
}

/* Appends an int to a normalized key, and returns its end. Always stores MR_ORDERED_NUMBER_MAX bytes. */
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

/* Appends a double, given as its bits, to a normalized key. Returns its end. */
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

/* Returns the tag byte that starts a string or binary value in a normalized key. */
static inline uint8_t mr_ordered_string_tag(mr_type type)
{
    return type == MR_TYPE_BINARY ? MR_ORDERED_BINARY : MR_ORDERED_STRING;
}

/* Appends a string to a normalized key, after its tag byte, and returns its end. Unless it is the key's `last` column,
 * each 00 is escaped as 00 FF, and a terminating 00 is added. */
static inline uint8_t *mr_ordered_put_string(uint8_t *out, mr_string text, int last)
{
    if (last || mr_bytes_are_short_ascii(text.at, text.size)) {
        mr_bytes_copy(out, text.at, text.size);
        out += text.size;
        if (!last)
            *out++ = 0;
        return out;
    }
    const uint8_t *cursor = text.at, *end = cursor + text.size, *zero;
    while (cursor < end && (zero = memchr(cursor, 0, (size_t)(end - cursor)))) {
        memcpy(out, cursor, (size_t)(zero + 1 - cursor));
        out += zero + 1 - cursor;
        *out++ = 0xFF;
        cursor = zero + 1;
    }
    memcpy(out, cursor, (size_t)(end - cursor));
    out += end - cursor;
    *out++ = 0;
    return out;
}

/* Appends a column's value in a row to a normalized key, and returns its end. `last` marks the key's last column. */
static inline uint8_t *mr_ordered_put(const mr_column *column, size_t row, int last, uint8_t *out)
{
    if (column->nulls && column->null[row]) {
        *out = MR_ORDERED_NULL;
        return out + 1;
    }
    if (mr_type_is_text(column->type)) {
        *out = mr_ordered_string_tag(column->type);
        return mr_ordered_put_string(out + 1, column->strings[row], last);
    }
    return column->type == MR_TYPE_FLOAT ? mr_ordered_put_float(out, column->numbers[row])
                                         : mr_ordered_put_int(out, (int64_t)column->numbers[row]);
}

/* Decodes one value of a normalized key. Returns its end, or NULL if the bytes are not a value of this type. A string
 * is returned still escaped, and *escapes is the number of its 00 FF pairs. */
const uint8_t *mr_ordered_get(const uint8_t *key, const uint8_t *end, mr_type type, int last, int *null,
                              uint64_t *number, mr_string *text, size_t *escapes);

/* Skips a self-delimiting value of any type in a normalized key. Returns its end, or NULL if it is corrupt. */
const uint8_t *mr_ordered_skip(const uint8_t *key, const uint8_t *end);

#endif
