/* Encodes the pairs that the mapper machine yields, with the bytes that mrcore/kernels/python/codec.pyx gives them.
 *
 * A pair that the shuffle might refuse falls back, so that the error names the line of the user's generator.
 */
#ifndef MR_MAPPER_PAIRS_H
#define MR_MAPPER_PAIRS_H

#include "mapper/mr_mapper_text.h"
#include "shuffle/mr_record.h"

#define DEPTH_MAX 8         /* of tuples in tuples */
#define HEADER_BYTES_MAX 11 /* of a tag and a LEB128 */

enum { TAG_NONE, TAG_FALSE, TAG_TRUE, TAG_INT, TAG_FLOAT, TAG_STR, TAG_BYTES, TAG_TUPLE };

ALWAYS_INLINE int put_big_endian(mr_mapper *machine, uint64_t number, size_t size)
{
    uint8_t *room = allocate_text(machine, size);
    for (size_t index = 0; room && index < size; index++)
        room[index] = (uint8_t)(number >> 8 * (size - 1 - index));
    return room != NULL;
}

/* Copies text, and returns whether it has no zero byte. */
ALWAYS_INLINE int copy_text(uint8_t *room, value text)
{
    uint64_t zeros = 0;
    for (size_t at = 0; at < text.size; at += VECTOR) {
        const vector bytes = vector_at(text.text + at);
        zeros |= mask_of((vector)(bytes == 0)) & first_bits(text.size - at);
        memcpy(room + at, &bytes, VECTOR);
    }
    return !zeros;
}

/* The codec checks that a key which begins with FF does not have the bytes of None. */
ALWAYS_INLINE int may_imitate_none(value text)
{
    return text.text[0] == 0xFF && text.size;
}

/* Consumes the next letter of the keys' type, which must be this one. Without a type, any letter passes. */
ALWAYS_INLINE int expect_letter(const mr_mapper *machine, const char **letters, char letter)
{
    return !machine->key_type[0] || *(*letters)++ == letter;
}

/* Appends a key that is not plain text, or an element of a key. */
static int put_key(mr_mapper *machine, value key, const char **letters, int depth)
{
    const uint64_t sign = (uint64_t)1 << 63;
    if (key.type & MR_MAPPER_TEXT) {
        uint8_t *room = allocate_text(machine, key.size);
        return room && expect_letter(machine, letters, key.type == MR_MAPPER_STR ? 's' : 'b') &&
               !may_imitate_none(key) && copy_text(room, key) && put_big_endian(machine, 0, 2);
    }
    switch (key.type) {
    case MR_MAPPER_BOOL:
        return expect_letter(machine, letters, '?') && put_big_endian(machine, (uint64_t)key.integer, 1);
    case MR_MAPPER_INT: /* the largest one begins as None does */
        return expect_letter(machine, letters, 'i') && key.integer != INT64_MAX &&
               put_big_endian(machine, (uint64_t)key.integer ^ sign, 8);
    case MR_MAPPER_FLOAT:
        key.real += 0.0; /* -0.0 is 0.0 */
        return expect_letter(machine, letters, 'f') &&
               put_big_endian(machine, (uint64_t)key.integer ^ (key.integer < 0 ? UINT64_MAX : sign), 8);
    case MR_MAPPER_TUPLE:
        if (depth == DEPTH_MAX || !key.size || !expect_letter(machine, letters, '('))
            return 0;
        for (size_t index = 0; index < key.size; index++)
            if (!put_key(machine, load(key.items + index), letters, depth + 1))
                return 0;
        return expect_letter(machine, letters, ')');
    default:
        return 0;
    }
}

static int put_value(mr_mapper *machine, value element, int depth)
{
    uint8_t *at = allocate_text(machine, (size_t)HEADER_BYTES_MAX + element.size);
    if (!at || depth == DEPTH_MAX)
        return 0;
    switch (element.type) {
    case MR_MAPPER_NONE:
        *at++ = TAG_NONE;
        break;
    case MR_MAPPER_BOOL:
        *at++ = element.integer ? TAG_TRUE : TAG_FALSE;
        break;
    case MR_MAPPER_INT:
        *at++ = TAG_INT;
        at = mr_varint_put(at, mr_zigzag(element.integer));
        break;
    case MR_MAPPER_FLOAT:
        *at++ = TAG_FLOAT;
        memcpy(at, &element.real, sizeof(double));
        at += sizeof(double);
        break;
    case MR_MAPPER_STR:
    case MR_MAPPER_BYTES:
        *at++ = element.type == MR_MAPPER_STR ? TAG_STR : TAG_BYTES;
        at = mr_varint_put(at, element.size);
        copy_text(at, element);
        at += element.size;
        break;
    case MR_MAPPER_TUPLE:
        *at++ = TAG_TUPLE;
        machine->next_text = mr_varint_put(at, element.size);
        for (size_t index = 0; index < element.size; index++)
            if (!put_value(machine, load(element.items + index), depth + 1))
                return 0;
        return 1;
    default:
        return 0;
    }
    machine->next_text = at;
    return 1;
}

/* Returns the type of the keys if they are text, which is its own encoding and need not be copied; else 0. */
ALWAYS_INLINE uint32_t plain_key_type(const mr_mapper *machine)
{
    if (machine->key_type[0] == 's')
        return MR_MAPPER_STR;
    return machine->key_type[0] == 'b' ? MR_MAPPER_BYTES : 0;
}

ALWAYS_INLINE int set_pair_key(mr_mapper *machine, mr_mapper_pair *pair, value key, uint32_t plain_type)
{
    if (__builtin_expect(key.type == plain_type, 1)) {
        pair->key = key.text;
        pair->key_size = key.size;
        return !may_imitate_none(key);
    }
    const char *letters = machine->key_type;
    pair->key = machine->next_text;
    const int is_encoded = put_key(machine, key, &letters, 0);
    pair->key_size = (uint32_t)(machine->next_text - pair->key);
    return is_encoded;
}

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

ALWAYS_INLINE int emit(mr_mapper *machine, value key, value element, uint32_t plain_type)
{
    if (machine->next_pair == machine->pairs_end)
        return 0;
    mr_mapper_pair *pair = machine->next_pair++;
    return set_pair_key(machine, pair, key, plain_type) && set_pair_value(machine, pair, element);
}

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
