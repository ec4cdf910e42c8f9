/* Encodes a list, a struct or another Arrow value as one byte string (a "cell"), which kernels handle like text.
 *
 *   cell    := leaf | list | struct
 *   leaf    := the value's bytes in Arrow's memory format; a boolean is one byte
 *   list    := count:u32 member{count}              little-endian; a map is a list of pairs
 *            | (count + 2^31):u32 leaf{count}       packed: if the elements have a fixed width, and none is null
 *   struct  := member{fields}
 *   member  := 00                                   null
 *            | LEB128 of (size + 1), cell
 *
 * The encoding does not include the type; an mr_layout describes that. Each member is a complete cell, so an element or
 * a field can be extracted without a copy. Bitwise equal values have equal encodings, so the size of a row does not
 * depend on which code produced it.
 *
 * Cells are read back from disk and from the network, so every reader checks each length and never reads outside the
 * cell.
 */
#ifndef MR_CELL_H
#define MR_CELL_H

#include <string.h>

#include "base/mr_bytes.h"
#include "base/mr_column.h"
#include "base/mr_status.h"

#define MR_CELL_HEADER 4
#define MR_CELL_PACKED 0x80000000u
#define MR_CELL_BYTES_MAX 0x7FFFFFFFu

typedef enum {
    MR_LAYOUT_NULL = 0, /* Arrow's null type */
    MR_LAYOUT_BOOL,
    MR_LAYOUT_INT,
    MR_LAYOUT_UINT,
    MR_LAYOUT_FLOAT,
    MR_LAYOUT_STRING,
    MR_LAYOUT_BINARY,
    MR_LAYOUT_DATE,
    MR_LAYOUT_TIMESTAMP,
    MR_LAYOUT_DECIMAL,
    MR_LAYOUT_UUID,
    MR_LAYOUT_OPAQUE, /* a time of day or a duration, which kernels only copy */
    MR_LAYOUT_LIST,
    MR_LAYOUT_STRUCT,
    MR_LAYOUT_PAIR /* the entry of a map: a struct of two fields, which is an array in JSON */
} mr_layout_kind;

/* A node of a type tree. The nodes are stored consecutively, in preorder. */
typedef struct {
    mr_layout_kind kind;
    uint32_t width;    /* size of a leaf value in bytes; 0 if it varies */
    uint32_t children; /* a list has one */
    uint32_t nodes;    /* number of nodes in this subtree, and so the distance to the next sibling */
    int32_t scale;     /* decimal places of a decimal */
    int is_zoned;      /* whether a timestamp has a time zone */
    int64_t ticks;     /* units per day for a date, or per second for a timestamp */
    mr_string key;     /* a field's name as a JSON key, with quotes and colon */
} mr_layout;

static inline int mr_layout_is_leaf(const mr_layout *layout)
{
    return layout->kind < MR_LAYOUT_LIST;
}

/* Sets *type to the column type for scalars of this layout, provided that their values fit in 64 bits. Returns 0 if
 * there is no such type. */
int mr_layout_type(const mr_layout *layout, mr_type *type);

/* ---- reading */

/* An iterator over the members of an encoded list or struct. */
typedef struct {
    const uint8_t *at, *end;
    uint32_t count; /* number of members left */
    uint32_t width; /* element size of a packed list; otherwise 0 */
} mr_members;

/* Starts iterating over an encoded list or struct. Returns 0 if its size or header is corrupt. */
static inline int mr_members_open(mr_members *members, const mr_layout *layout, mr_string cell)
{
    if (cell.size > MR_CELL_BYTES_MAX || !cell.size)
        return 0;
    *members = (mr_members){cell.at, cell.at + cell.size, layout->children, 0};
    if (layout->kind != MR_LAYOUT_LIST)
        return 1;
    uint32_t header;
    if (cell.size < MR_CELL_HEADER)
        return 0;
    memcpy(&header, cell.at, MR_CELL_HEADER);
    members->at += MR_CELL_HEADER;
    members->count = header & ~MR_CELL_PACKED;
    const size_t size = cell.size - MR_CELL_HEADER;
    if (!(header & MR_CELL_PACKED))
        return members->count <= size && (members->count || !size);
    members->width = layout[1].width;
    return members->width && (uint64_t)members->count * members->width == size;
}

/* Reads the next member, whose type is `layout`; at least one must be left. For a null, member->at is NULL. Returns 0
 * if the encoding is corrupt. */
static inline int mr_members_take(mr_members *members, const mr_layout *layout, mr_string *member)
{
    size_t size = members->width;
    members->count--;
    if (!size) {
        /* Not packed: read the LEB128 of size + 1. The last member must end exactly at the end of the value. */
        for (unsigned shift = 0;; shift += 7) {
            if (members->at == members->end || shift > 28)
                return 0;
            const uint8_t byte = *members->at++;
            size |= (size_t)(byte & 0x7F) << shift;
            if (byte < 0x80)
                break;
        }
        if (!size--) {
            *member = (mr_string){NULL, 0};
            return members->count || members->at == members->end;
        }
        const size_t left = (size_t)(members->end - members->at);
        if (size > left || (!members->count && size != left))
            return 0;
        if ((layout->width && size != layout->width) || layout->kind == MR_LAYOUT_NULL)
            return 0;
    }
    *member = (mr_string){members->at, size};
    members->at += size;
    return 1;
}

/* Returns whether a top-level encoded value has the size that its layout requires. */
static inline int mr_cell_fits(const mr_layout *layout, mr_string cell)
{
    return layout->kind != MR_LAYOUT_NULL && (!layout->width || cell.size == layout->width);
}

/* Decodes a signed int of 1, 2, 4 or 8 bytes. */
static inline int64_t mr_cell_int(mr_string leaf)
{
    int64_t value64;
    int32_t value32;
    int16_t value16;
    switch (leaf.size) {
    case 8:
        memcpy(&value64, leaf.at, 8);
        return value64;
    case 4:
        memcpy(&value32, leaf.at, 4);
        return value32;
    case 2:
        memcpy(&value16, leaf.at, 2);
        return value16;
    default:
        return (int8_t)*leaf.at;
    }
}

/* Decodes an unsigned int of 1, 2, 4 or 8 bytes. */
static inline uint64_t mr_cell_uint(mr_string leaf)
{
    return (uint64_t)mr_cell_int(leaf) & UINT64_MAX >> (64 - 8 * leaf.size);
}

/* Decodes a floating-point number of 2, 4 or 8 bytes. */
double mr_cell_float(mr_string leaf);

/* Decodes a date as days, or a timestamp as microseconds, rounding down. Returns 0 outside the years 1 to 9999. */
int mr_cell_time(const mr_layout *layout, mr_string leaf, int64_t *count);

/* ---- writing. These return 0 if the buffer is full; the caller then grows it and restarts the value. */

/* The free part of an output buffer. */
typedef struct {
    uint8_t *at, *end;
} mr_room_left;

/* Returns whether `size` more bytes fit in the buffer. */
static inline int mr_room_has(const mr_room_left *out, size_t size)
{
    return size <= (size_t)(out->end - out->at);
}

/* Appends bytes to the buffer. Returns 0 if they do not fit. */
static inline int mr_room_put(mr_room_left *out, const void *bytes, size_t size)
{
    if (!mr_room_has(out, size))
        return 0;
    mr_bytes_copy(out->at, bytes, size);
    out->at += size;
    return 1;
}

/* Appends one byte to the buffer. Returns 0 if the buffer is full. */
static inline int mr_room_put_byte(mr_room_left *out, uint8_t byte)
{
    if (out->at == out->end)
        return 0;
    *out->at++ = byte;
    return 1;
}

/* Finishes a list element or struct field whose size prefix needs several bytes, moving its contents to fit. Returns 0
 * if the buffer is full. */
int mr_member_end_long(mr_room_left *out, uint8_t *start);

/* Finishes a list element or struct field by writing its size prefix. One byte was reserved for that at `start`, and
 * the contents extend to out->at. Returns 0 if the buffer is full. */
static inline int mr_member_end(mr_room_left *out, uint8_t *start)
{
    if (out->at - start >= 0x80)
        return mr_member_end_long(out, start);
    *start = (uint8_t)(out->at - start);
    return 1;
}

/* Appends an encoded value, or a null if cell.at is NULL, to a list or struct. Returns 0 if the buffer is full. */
static inline int mr_member_put(mr_room_left *out, mr_string cell)
{
    uint8_t *start = out->at;
    if (!mr_room_put_byte(out, 0))
        return 0;
    return !cell.at || (mr_room_put(out, cell.at, cell.size) && mr_member_end(out, start));
}

/* Returns the size of a column's value as a list element: the width of its default Arrow type, or 0 for text. */
static inline uint32_t mr_plain_width(mr_type type)
{
    if (mr_type_is_text(type))
        return 0;
    if (type == MR_TYPE_BOOL)
        return 1;
    if (type == MR_TYPE_DATE)
        return 4;
    return mr_type_is_decimal(type) ? 16 : 8;
}

/* The size of the widest numeric member: a one-byte prefix and 16 bytes. */
#define MR_MEMBER_NUMBER_ROOM 17
/* Appends a column's number as a member of mr_plain_width() bytes. Returns 0 unless MR_MEMBER_NUMBER_ROOM bytes are
 * free, because it always stores the sign-extended 128-bit value. */
static inline int mr_member_put_number(mr_room_left *out, mr_type type, uint64_t number)
{
    const uint64_t halves[2] = {number, 0 - (number >> 63)};
    if (!mr_room_has(out, MR_MEMBER_NUMBER_ROOM))
        return 0;
    *out->at = (uint8_t)(mr_plain_width(type) + 1);
    memcpy(out->at + 1, halves, sizeof halves);
    out->at += *out->at;
    return 1;
}

/* Starts an encoded list by reserving its header. Returns 0 if the buffer is full. */
static inline int mr_list_cell_begin(mr_room_left *out)
{
    return mr_room_put(out, "\0\0\0", MR_CELL_HEADER);
}

/* Finishes the list of `count` members that begins at `start`, and packs it if possible. `width` is the element size,
 * or 0 if that varies. */
void mr_list_cell_end(mr_room_left *out, uint8_t *start, size_t count, uint32_t width);

/* Finishes the encoded list at `start`: counts its elements, writes its header, and packs it if possible. With
 * `reversed`, also reverses their order. `width` is the element size, or 0 if that varies. */
void mr_list_cell_finish(mr_room_left *out, uint8_t *start, uint32_t width, int reversed);

#endif
