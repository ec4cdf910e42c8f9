/* Records: the bytes of one (key, value) pair inside a block of a run file.
 *
 *   record := length key value
 *   length := LEB128, the key's size in bytes
 *   value  := LEB128 of the zigzag form of an int64 ((v << 1) ^ (v >> 63))     (MR_VALUE_SUM)
 *           | LEB128 of the groups' size in bytes, posting groups              (MR_VALUE_POSTING)
 *           | LEB128 of the values' size in bytes, values                      (MR_VALUE_BYTES)
 *           | LEB128 of the states' size in bytes, states of aggregates        (MR_VALUE_STATES)
 *
 * mr_postings.h defines posting groups, and mr_state.h defines aggregate states. MR_VALUE_BYTES values are
 * self-delimiting byte strings. A record holds one or more values of its key, and a key may have several records, which
 * keep its values in order. All records of a file are of the same kind.
 *
 * LEB128 is the unsigned form of DWARF 5 (section 7.6): seven bits per byte, the lowest first, with the top bit set
 * in all bytes but the last. A number has at most ten bytes and at most 64 bits.
 *
 * Every kind except MR_VALUE_SUM has a length-prefixed value. Such a record is called a bytes record:
 *
 *   bytes record := length key length value
 */
#ifndef MR_RECORD_H
#define MR_RECORD_H

#include "base/mr_key.h"
#include "base/mr_status.h"

typedef enum { MR_VALUE_SUM = 0, MR_VALUE_POSTING = 1, MR_VALUE_BYTES = 2, MR_VALUE_STATES = 3 } mr_value_kind;

#define MR_RECORD_OVERHEAD 20 /* maximum bytes in the two LEB128 numbers of a record */

/* Returns how many bytes mr_varint_put() writes. */
static inline size_t mr_varint_size(uint64_t value)
{
    size_t size = 1;
    while (value >>= 7)
        size++;
    return size;
}

/* Writes a LEB128 number and returns its end. */
static inline uint8_t *mr_varint_put(uint8_t *out, uint64_t value)
{
    while (value >= 0x80) {
        *out++ = (uint8_t)(value | 0x80);
        value >>= 7;
    }
    *out++ = (uint8_t)value;
    return out;
}

/* Reads a LEB128 number. Returns its end, or NULL if it is truncated by `end` or exceeds 64 bits. */
static inline const uint8_t *mr_varint_get(const uint8_t *in, const uint8_t *end, uint64_t *value)
{
    uint64_t result = 0;
    for (int shift = 0; in < end && shift < 64; shift += 7) {
        uint8_t byte = *in++;
        if (shift == 63 && byte > 1)
            return 0;
        result |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80) {
            *value = result;
            return in;
        }
    }
    return 0;
}

static inline uint64_t mr_zigzag(int64_t value)
{
    return ((uint64_t)value << 1) ^ (value < 0 ? ~(uint64_t)0 : 0);
}

static inline int64_t mr_unzigzag(uint64_t coded)
{
    return (int64_t)(coded >> 1) ^ -(int64_t)(coded & 1);
}

/* Writes 64 bits, such as those of a double, little-endian. Returns out + 8. */
static inline uint8_t *mr_double_put(uint8_t *out, uint64_t bits)
{
    for (unsigned i = 0; i < 8; i++)
        out[i] = (uint8_t)(bits >> 8 * i);
    return out + 8;
}

/* Reads 64 little-endian bits, such as those of a double. */
static inline uint64_t mr_double_get(const uint8_t *bytes)
{
    uint64_t bits = 0;
    for (unsigned i = 0; i < 8; i++)
        bits |= (uint64_t)bytes[i] << 8 * i;
    return bits;
}

/* Sets *sum to a + b and returns 1. On overflow, returns 0 and leaves *sum unchanged. */
static inline int mr_int64_add(int64_t a, int64_t b, int64_t *sum)
{
    int64_t result;
    if (__builtin_add_overflow(a, b, &result))
        return 0;
    *sum = result;
    return 1;
}

/* Encodes entries[*next, n) as sum records until `out` is full, and advances *next.
 *
 * On MR_NEED_FLUSH, consume out[0, *written) and call again. If *written is 0, the next record alone needs
 * *bytes_needed bytes.
 */
mr_status mr_record_encode(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t capacity,
                           size_t *written, size_t *bytes_needed);

/* Like mr_record_encode(), for postings: each entry's value is document << 32 | count.
 *
 * The entries of a key, which must ascend by document, become one record with one posting group. Counts of the same
 * document are summed. Sets *records to the number of records written.
 */
mr_status mr_record_encode_postings(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t capacity,
                                    size_t *written, size_t *bytes_needed, size_t *records);

#define MR_RECORD_VALUES 16384 /* values of one key share a record up to this many bytes */

/* Like mr_record_encode(), for byte strings: each entry's value is the address of a LEB128 length and the bytes. Values
 * of the same key share a record, up to MR_RECORD_VALUES bytes. */
mr_status mr_record_encode_values(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t capacity,
                                  size_t *written, size_t *bytes_needed, size_t *records);

/* Sums adjacent entries with equal keys in place, and updates *n. Returns MR_OVERFLOW if a sum overflows int64. */
mr_status mr_record_combine(mr_entry *entries, size_t *n);

/* Decodes the sum record at `in`; *key points into the input. Returns the record's end, or NULL if it is malformed. */
static inline const uint8_t *mr_record_decode(const uint8_t *in, const uint8_t *end, const uint8_t **key, size_t *len,
                                              int64_t *value)
{
    uint64_t size, coded;
    in = mr_varint_get(in, end, &size);
    if (!in || size > (uint64_t)(end - in))
        return 0;
    *key = in;
    *len = (size_t)size;
    in = mr_varint_get(in + size, end, &coded);
    if (in)
        *value = mr_unzigzag(coded);
    return in;
}

/* Decodes the bytes record at `in`; *key and *value point into the input. Returns the record's end, or NULL if it is
 * malformed. */
static inline const uint8_t *mr_record_decode_bytes(const uint8_t *in, const uint8_t *end, const uint8_t **key,
                                                    size_t *len, const uint8_t **value, size_t *value_len)
{
    uint64_t size, value_size;
    in = mr_varint_get(in, end, &size);
    if (!in || size > (uint64_t)(end - in))
        return 0;
    *key = in;
    *len = (size_t)size;
    in = mr_varint_get(in + size, end, &value_size);
    if (!in || value_size > (uint64_t)(end - in))
        return 0;
    *value = in;
    *value_len = (size_t)value_size;
    return in + value_size;
}

#endif
