/* Reads Thrift's compact protocol, in which Parquet writes its footer and its page headers.
 *
 *   struct := field* 00
 *   field  := (id delta << 4 | type) value | type zigzag(id) value     a bool is its type, and has no value
 *   list   := (count << 4 | type) value* | (F0 | type) varint(count) value*
 *   binary := varint(size) bytes
 *
 * Errors are sticky: after the first error, every function returns 0 and every loop ends, so the caller checks `status`
 * once, at the end. A value whose type differs from the expected type is an error.
 *
 *   for (mr_thrift_field field = {0}; mr_thrift_next(&in, &field);)
 *       if (field.id == 1) rows = mr_thrift_int(&in, field.type); else mr_thrift_skip(&in, field.type);
 */
#ifndef MR_THRIFT_H
#define MR_THRIFT_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_column.h"
#include "base/mr_status.h"

#define MR_THRIFT_DEPTH_MAX 32 /* nesting limit for skipped values; Parquet's own structs nest less than 10 deep */

typedef enum {
    MR_THRIFT_TRUE = 1,
    MR_THRIFT_FALSE = 2,
    MR_THRIFT_I8 = 3,
    MR_THRIFT_I16 = 4,
    MR_THRIFT_I32 = 5,
    MR_THRIFT_I64 = 6,
    MR_THRIFT_DOUBLE = 7,
    MR_THRIFT_BINARY = 8,
    MR_THRIFT_LIST = 9,
    MR_THRIFT_SET = 10,
    MR_THRIFT_MAP = 11,
    MR_THRIFT_STRUCT = 12,
    MR_THRIFT_UUID = 13
} mr_thrift_type;

typedef struct {
    const uint8_t *at, *end;
    mr_status status; /* MR_OK, MR_NEED_INPUT if a value goes beyond `end`, or MR_CORRUPT */
} mr_thrift;

typedef struct {
    int id, type;
} mr_thrift_field;

/* Records an error unless one is already recorded, and discards the remaining input. Returns 0. */
static inline int mr_thrift_fail(mr_thrift *in, mr_status status)
{
    if (in->status == MR_OK)
        in->status = status;
    in->at = in->end;
    return 0;
}

/* Consumes and returns the next `size` bytes, or returns NULL if the input is too short. */
static inline const uint8_t *mr_thrift_bytes(mr_thrift *in, uint64_t size)
{
    if (size > (size_t)(in->end - in->at)) {
        mr_thrift_fail(in, MR_NEED_INPUT);
        return NULL;
    }
    in->at += size;
    return in->at - size;
}

static inline uint8_t mr_thrift_byte(mr_thrift *in)
{
    return in->at < in->end ? *in->at++ : (uint8_t)mr_thrift_fail(in, MR_NEED_INPUT);
}

static inline uint64_t mr_thrift_varint(mr_thrift *in)
{
    uint64_t value = 0;
    for (unsigned shift = 0; shift < 64; shift += 7) {
        uint8_t byte = mr_thrift_byte(in);
        value |= (uint64_t)(byte & 0x7F) << shift;
        if (byte < 0x80)
            return in->status == MR_OK ? value : 0;
    }
    return (uint64_t)mr_thrift_fail(in, MR_CORRUPT);
}

static inline int64_t mr_thrift_zigzag(mr_thrift *in)
{
    uint64_t value = mr_thrift_varint(in);
    return (int64_t)(value >> 1 ^ (0 - (value & 1)));
}

/* Moves to the next field of a struct. Returns 0 at the end of the struct. */
static inline int mr_thrift_next(mr_thrift *in, mr_thrift_field *field)
{
    uint8_t head = mr_thrift_byte(in);
    if (!head)
        return 0;
    int64_t id = head >> 4 ? field->id + (head >> 4) : mr_thrift_zigzag(in);
    if (id < INT16_MIN || id > INT16_MAX)
        return mr_thrift_fail(in, MR_CORRUPT);
    *field = (mr_thrift_field){(int)id, head & 15};
    return in->status == MR_OK;
}

/* Returns 1 if `type` is a struct, whose fields come next. Otherwise records an error and returns 0. */
static inline int mr_thrift_struct(mr_thrift *in, int type)
{
    return type == MR_THRIFT_STRUCT || mr_thrift_fail(in, MR_CORRUPT);
}

/* Reads an integer of any width, or an enum. */
static inline int64_t mr_thrift_int(mr_thrift *in, int type)
{
    if (type == MR_THRIFT_I8)
        return (int8_t)mr_thrift_byte(in);
    return type >= MR_THRIFT_I16 && type <= MR_THRIFT_I64 ? mr_thrift_zigzag(in) : mr_thrift_fail(in, MR_CORRUPT);
}

/* Reads a field of type bool. */
static inline int mr_thrift_bool(mr_thrift *in, int type)
{
    return type == MR_THRIFT_TRUE || (type != MR_THRIFT_FALSE && mr_thrift_fail(in, MR_CORRUPT));
}

static inline mr_string mr_thrift_binary(mr_thrift *in, int type)
{
    uint64_t size = type == MR_THRIFT_BINARY ? mr_thrift_varint(in) : (uint64_t)mr_thrift_fail(in, MR_CORRUPT);
    const uint8_t *bytes = mr_thrift_bytes(in, size);
    return bytes ? (mr_string){bytes, (size_t)size} : (mr_string){in->end, 0};
}

/* Returns the type that an item of a list or map is read as: a bool takes a whole byte there. */
static inline int mr_thrift_item_type(int type)
{
    return type == MR_THRIFT_TRUE || type == MR_THRIFT_FALSE ? MR_THRIFT_I8 : type;
}

/* Reads a list header and sets *item_type. Returns the item count, which never exceeds the remaining bytes. */
static inline size_t mr_thrift_list(mr_thrift *in, int type, int *item_type)
{
    *item_type = 0;
    if (type != MR_THRIFT_LIST && type != MR_THRIFT_SET)
        return (size_t)mr_thrift_fail(in, MR_CORRUPT);
    uint8_t head = mr_thrift_byte(in);
    uint64_t count = head >> 4 == 15 ? mr_thrift_varint(in) : (uint64_t)(head >> 4);
    *item_type = mr_thrift_item_type(head & 15);
    return count <= (size_t)(in->end - in->at) ? (size_t)count : (size_t)mr_thrift_fail(in, MR_NEED_INPUT);
}

/* Skips a value of any type recursively. Fails when `depth` reaches MR_THRIFT_DEPTH_MAX. */
static inline void mr_thrift_skip_nested(mr_thrift *in, int type, unsigned depth)
{
    int item_type;
    switch (depth < MR_THRIFT_DEPTH_MAX ? type : 0) {
    case MR_THRIFT_TRUE:
    case MR_THRIFT_FALSE:
        break;
    case MR_THRIFT_I8:
    case MR_THRIFT_I16:
    case MR_THRIFT_I32:
    case MR_THRIFT_I64:
        mr_thrift_int(in, type);
        break;
    case MR_THRIFT_DOUBLE:
        mr_thrift_bytes(in, 8);
        break;
    case MR_THRIFT_UUID:
        mr_thrift_bytes(in, 16);
        break;
    case MR_THRIFT_BINARY:
        mr_thrift_binary(in, type);
        break;
    case MR_THRIFT_LIST:
    case MR_THRIFT_SET:
        for (size_t left = mr_thrift_list(in, type, &item_type); left && in->status == MR_OK; left--)
            mr_thrift_skip_nested(in, item_type, depth + 1);
        break;
    case MR_THRIFT_MAP: {
        uint64_t left = mr_thrift_varint(in);
        for (uint8_t types = left ? mr_thrift_byte(in) : 0; left && in->status == MR_OK; left--) {
            mr_thrift_skip_nested(in, mr_thrift_item_type(types >> 4), depth + 1);
            mr_thrift_skip_nested(in, mr_thrift_item_type(types & 15), depth + 1);
        }
        break;
    }
    case MR_THRIFT_STRUCT:
        for (mr_thrift_field field = {0, 0}; mr_thrift_next(in, &field);)
            mr_thrift_skip_nested(in, field.type, depth + 1);
        break;
    default:
        mr_thrift_fail(in, MR_CORRUPT);
    }
}

static inline void mr_thrift_skip(mr_thrift *in, int type)
{
    mr_thrift_skip_nested(in, type, 0);
}

#endif
