/* Encodes the pairs that the mapper machine yields, byte for byte as mrcore/kernels/python/codec.pyx does.
 *
 * A pair that the shuffle might reject falls back to CPython, so that the error points to the line in the user's
 * generator.
 */
#ifndef MR_MAPPER_PAIRS_H
#define MR_MAPPER_PAIRS_H

#include "mapper/mr_mapper_text.h"
#include "shuffle/mr_record.h"

#define DEPTH_MAX 8         /* maximum nesting of tuples */
#define HEADER_BYTES_MAX 11 /* a tag byte and a LEB128 number */
#define NONE_HIGH_BYTES 32
#define NONE_SIGNATURE 0xFE9C4ED173B82AE5ull

enum { TAG_NONE, TAG_FALSE, TAG_TRUE, TAG_INT, TAG_FLOAT, TAG_STR, TAG_BYTES, TAG_TUPLE };

/* Appends the low `size` bytes of `number` to the text buffer, big-endian. Returns 0 if the buffer is full. */
ALWAYS_INLINE int put_big_endian(mr_mapper *machine, uint64_t number, size_t size)
{
    uint8_t *out = allocate_text(machine, size);
    for (size_t index = 0; out && index < size; index++)
        out[index] = (uint8_t)(number >> 8 * (size - 1 - index));
    return out != NULL;
}

/* Copies text in whole vectors. Returns 1 if it contains no zero byte. */
ALWAYS_INLINE int copy_text(uint8_t *out, value text)
{
    uint64_t zeros = 0;
    for (size_t offset = 0; offset < text.size; offset += VECTOR) {
        const vector bytes = vector_at(text.text + offset);
        zeros |= mask_of((vector)(bytes == 0)) & first_bits(text.size - offset);
        memcpy(out + offset, &bytes, VECTOR);
    }
    return !zeros;
}

/* Returns whether a key starts with FF. Such a key might equal the encoding of None, which the codec must check. */
ALWAYS_INLINE int may_imitate_none(value text)
{
    return text.text[0] == 0xFF && text.size;
}

/* A position in the key that is being encoded. */
typedef struct {
    const char *letters; /* the rest of the key's type signature, such as "(si)" for a tuple of str and int */
    uint32_t begun;      /* number of values and tuples that have started */
} key_cursor;

/* Consumes the next letter of the key's type signature, and returns whether it is `letter`. Any letter matches if the
 * key type is not known yet. */
ALWAYS_INLINE int expect_letter(const mr_mapper *machine, key_cursor *cursor, char letter)
{
    return !machine->key_type[0] || *cursor->letters++ == letter;
}

/* Appends the encoding of None, which may stand in place of any type. Returns 0 to fall back to CPython. */
NEVER_INLINE int put_none_key(mr_mapper *machine, key_cursor *cursor)
{
    for (int depth = 0; machine->key_type[0];) {
        const char letter = *cursor->letters++;
        depth += (letter == '(') - (letter == ')');
        if (!letter || letter == '|' || depth < 0)
            return 0;
        if (!depth)
            break;
    }
    uint8_t *high_bytes = allocate_text(machine, NONE_HIGH_BYTES);
    if (!high_bytes)
        return 0;
    memset(high_bytes, 0xFF, NONE_HIGH_BYTES);
    return put_big_endian(machine, NONE_SIGNATURE, 8) && put_big_endian(machine, ~(cursor->begun - 1), 4);
}

/* Appends the order-preserving encoding of a key or tuple element to the text buffer, checking it against the key type.
 * Returns 0 to fall back to CPython. */
static int put_key(mr_mapper *machine, value key, key_cursor *cursor, int depth)
{
    const uint64_t sign = (uint64_t)1 << 63;
    cursor->begun++;
    if (key.type & MR_MAPPER_TEXT) {
        uint8_t *out = allocate_text(machine, key.size);
        return out && expect_letter(machine, cursor, key.type == MR_MAPPER_STR ? 's' : 'b') && !may_imitate_none(key) &&
               copy_text(out, key) && put_big_endian(machine, 0, 2);
    }
    switch (key.type) {
    case MR_MAPPER_NONE:
        return (depth || !machine->is_descending) && put_none_key(machine, cursor);
    case MR_MAPPER_BOOL:
        return expect_letter(machine, cursor, '?') && put_big_endian(machine, (uint64_t)key.integer, 1);
    case MR_MAPPER_INT: /* the encoding of INT64_MAX starts like that of None */
        return expect_letter(machine, cursor, 'i') && key.integer != INT64_MAX &&
               put_big_endian(machine, (uint64_t)key.integer ^ sign, 8);
    case MR_MAPPER_FLOAT:
        key.real += 0.0; /* normalizes -0.0 to 0.0 */
        return expect_letter(machine, cursor, 'f') &&
               put_big_endian(machine, (uint64_t)key.integer ^ (key.integer < 0 ? UINT64_MAX : sign), 8);
    case MR_MAPPER_TUPLE:
        if (depth == DEPTH_MAX || !key.size || !expect_letter(machine, cursor, '('))
            return 0;
        for (size_t index = 0; index < key.size; index++)
            if (!put_key(machine, load(key.items + index), cursor, depth + 1))
                return 0;
        return expect_letter(machine, cursor, ')');
    default:
        return 0;
    }
}

/* Appends the tagged encoding of a value to the text buffer. Returns 0 to fall back to CPython. */
static int put_value(mr_mapper *machine, value element, int depth)
{
    uint8_t *out = allocate_text(machine, (size_t)HEADER_BYTES_MAX + element.size);
    if (!out || depth == DEPTH_MAX)
        return 0;
    switch (element.type) {
    case MR_MAPPER_NONE:
        *out++ = TAG_NONE;
        break;
    case MR_MAPPER_BOOL:
        *out++ = element.integer ? TAG_TRUE : TAG_FALSE;
        break;
    case MR_MAPPER_INT:
        *out++ = TAG_INT;
        out = mr_varint_put(out, mr_zigzag(element.integer));
        break;
    case MR_MAPPER_FLOAT:
        *out++ = TAG_FLOAT;
        memcpy(out, &element.real, sizeof(double));
        out += sizeof(double);
        break;
    case MR_MAPPER_STR:
    case MR_MAPPER_BYTES:
        *out++ = element.type == MR_MAPPER_STR ? TAG_STR : TAG_BYTES;
        out = mr_varint_put(out, element.size);
        copy_text(out, element);
        out += element.size;
        break;
    case MR_MAPPER_TUPLE:
        *out++ = TAG_TUPLE;
        machine->next_text = mr_varint_put(out, element.size);
        for (size_t index = 0; index < element.size; index++)
            if (!put_value(machine, load(element.items + index), depth + 1))
                return 0;
        return 1;
    default:
        return 0;
    }
    machine->next_text = out;
    return 1;
}

/* Returns the key type if it is str or bytes, which need no encoding or copy. Otherwise returns 0. */
ALWAYS_INLINE uint32_t plain_key_type(const mr_mapper *machine)
{
    if (machine->key_type[0] == 's')
        return MR_MAPPER_STR;
    return machine->key_type[0] == 'b' ? MR_MAPPER_BYTES : 0;
}

/* Sets a pair's key: by reference if its type is `plain_type`, otherwise encoded. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int set_pair_key(mr_mapper *machine, mr_mapper_pair *pair, value key, uint32_t plain_type)
{
    if (__builtin_expect(key.type == plain_type, 1)) {
        pair->key = key.text;
        pair->key_size = key.size;
        return !may_imitate_none(key);
    }
    key_cursor cursor = {.letters = machine->key_type};
    pair->key = machine->next_text;
    const int is_encoded = put_key(machine, key, &cursor, 0);
    pair->key_size = (uint32_t)(machine->next_text - pair->key);
    return is_encoded;
}

/* Sets a pair's value: inline for an int, otherwise encoded. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int set_pair_value(mr_mapper *machine, mr_mapper_pair *pair, value element)
{
    if (element.type == MR_MAPPER_INT || !machine->value_types) {
        pair->integer = machine->value_types ? element.integer : 1;
        pair->value_size = 0;
        return 1;
    }
    pair->value = machine->next_text;
    const int is_encoded = (element.type & machine->value_types) && put_value(machine, element, 0);
    pair->value_size = (uint32_t)(machine->next_text - pair->value);
    return is_encoded;
}

/* Implements `yield key, element`. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int emit(mr_mapper *machine, value key, value element, uint32_t plain_type)
{
    if (machine->next_pair == machine->pairs_end)
        return 0;
    mr_mapper_pair *pair = machine->next_pair++;
    return set_pair_key(machine, pair, key, plain_type) && set_pair_value(machine, pair, element);
}

/* Implements `for key in keys: yield key, element`, encoding the value once. Returns 0 to fall back to CPython. */
NEVER_INLINE int emit_each(mr_mapper *machine, value keys, value element, uint32_t plain_type)
{
    mr_mapper_pair *pair = machine->next_pair;
    mr_mapper_pair shared;
    if (keys.type != MR_MAPPER_LIST || keys.size > machine->pairs_end - pair ||
        !set_pair_value(machine, &shared, element))
        return 0;
    for (const value *key = keys.items; key < keys.items + keys.size; key++, pair++) {
        pair->integer = shared.integer;
        pair->value_size = shared.value_size;
        if (!set_pair_key(machine, pair, *key, plain_type))
            return 0;
    }
    machine->next_pair = pair;
    return 1;
}

#endif
