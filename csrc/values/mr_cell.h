/* Cells: a list, a struct or another value of Arrow as one string of bytes, which kernels carry as they carry text.
 *
 *   cell    := leaf | list | struct
 *   leaf    := the bytes that Arrow has in memory; a truth value is one byte
 *   list    := count:u32 member{count}              little-endian; a map is a list of pairs
 *            | (count + 2^31):u32 leaf{count}       packed: if the elements have a fixed width, and none is null
 *   struct  := member{fields}
 *   member  := 00                                   null
 *            | LEB128 of (size + 1), cell
 *
 * A cell does not say its type: a layout does. A member is a cell by itself, so an element or a field is taken without
 * a copy. Equal bits have equal cells, so the size of rows does not depend on which code has made them.
 *
 * Cells come back from disk and from the network. Every reader checks each length, and reads no byte outside of the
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
    MR_LAYOUT_NULL = 0, /* Arrow's type without values */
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

/* A node of a type. The nodes of a tree are consecutive, each before its children. */
typedef struct {
    mr_layout_kind kind;
    uint32_t width;    /* of a leaf's cells; 0: they differ in size */
    uint32_t children; /* a list has one */
    uint32_t nodes;    /* of its tree, so that its next sibling is so many behind it */
    int32_t scale;     /* places of a decimal */
    int is_zoned;      /* of a timestamp */
    int64_t ticks;     /* of a date in a day, or of a timestamp in a second */
    mr_string key;     /* of a field: its name in JSON, with quotes and a colon */
} mr_layout;

static inline int mr_layout_is_leaf(const mr_layout *layout)
{
    return layout->kind < MR_LAYOUT_LIST;
}

/* Finds the type of a column that has such leaves, as far as they fit 64 bits. Returns 0 if there is none. */
int mr_layout_type(const mr_layout *layout, mr_type *type);

/* ---- reading */

/* What is left of a list or a struct. */
typedef struct {
    const uint8_t *at, *end;
    uint32_t count; /* of members */
    uint32_t width; /* of each in a packed list; otherwise 0 */
} mr_members;

/* Opens a list or a struct. Returns 0 if the cell is none. */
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

/* Takes the next member, of which there must be one. A null has no address. Returns 0 if the cell is faulty. */
static inline int mr_members_take(mr_members *members, const mr_layout *layout, mr_string *member)
{
    size_t size = members->width;
    members->count--;
    if (!size) {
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

/* Whether a cell that is no member has the size that its layout asks for. */
static inline int mr_cell_fits(const mr_layout *layout, mr_string cell)
{
    return layout->kind != MR_LAYOUT_NULL && (!layout->width || cell.size == layout->width);
}

/* Returns the signed int in a leaf of 1, 2, 4 or 8 bytes. */
static inline int64_t mr_cell_int(mr_string leaf)
{
    int64_t wide;
    int32_t middle;
    int16_t narrow;
    switch (leaf.size) {
    case 8:
        memcpy(&wide, leaf.at, 8);
        return wide;
    case 4:
        memcpy(&middle, leaf.at, 4);
        return middle;
    case 2:
        memcpy(&narrow, leaf.at, 2);
        return narrow;
    default:
        return (int8_t)*leaf.at;
    }
}

static inline uint64_t mr_cell_uint(mr_string leaf)
{
    return (uint64_t)mr_cell_int(leaf) & UINT64_MAX >> (64 - 8 * leaf.size);
}

/* Returns the number in a leaf of 2, 4 or 8 bytes. */
double mr_cell_float(mr_string leaf);

/* Finds the days of a date, or the microseconds of a timestamp, rounded down. Returns 0 outside of the years 1 to
 * 9999. */
int mr_cell_time(const mr_layout *layout, mr_string leaf, int64_t *count);

/* ---- writing. These return 0 if there is too little room; the caller makes more, and begins the cell again. */

typedef struct {
    uint8_t *at, *end;
} mr_room_left;

static inline int mr_room_has(const mr_room_left *room, size_t size)
{
    return size <= (size_t)(room->end - room->at);
}

static inline int mr_room_put(mr_room_left *room, const void *bytes, size_t size)
{
    if (!mr_room_has(room, size))
        return 0;
    mr_bytes_copy(room->at, bytes, size);
    room->at += size;
    return 1;
}

static inline int mr_room_put_byte(mr_room_left *room, uint8_t byte)
{
    if (room->at == room->end)
        return 0;
    *room->at++ = byte;
    return 1;
}

/* Does mr_member_end() for a member whose size takes more than one byte. */
int mr_member_end_long(mr_room_left *room, uint8_t *start);

/* Ends a member. At `start`, one byte was left for its size, and its cell follows up to the room. */
static inline int mr_member_end(mr_room_left *room, uint8_t *start)
{
    if (room->at - start >= 0x80)
        return mr_member_end_long(room, start);
    *start = (uint8_t)(room->at - start);
    return 1;
}

/* Appends a member whose cell is at hand; one without an address is null. */
static inline int mr_member_put(mr_room_left *room, mr_string cell)
{
    uint8_t *start = room->at;
    if (!mr_room_put_byte(room, 0))
        return 0;
    return !cell.at || (mr_room_put(room, cell.at, cell.size) && mr_member_end(room, start));
}

/* Returns the width of the leaves in which a column's values are elements: that of their plain type in Arrow. */
static inline uint32_t mr_plain_width(mr_type type)
{
    if (mr_type_is_text(type))
        return 0;
    return type == MR_TYPE_BOOL ? 1 : type == MR_TYPE_DATE ? 4 : mr_type_is_decimal(type) ? 16 : 8;
}

/* Appends a member with a column's number as such a leaf. It needs room for the widest one. */
#define MR_MEMBER_NUMBER_ROOM 17
static inline int mr_member_put_number(mr_room_left *room, mr_type type, uint64_t number)
{
    const uint64_t halves[2] = {number, 0 - (number >> 63)};
    if (!mr_room_has(room, MR_MEMBER_NUMBER_ROOM))
        return 0;
    *room->at = (uint8_t)(mr_plain_width(type) + 1);
    memcpy(room->at + 1, halves, sizeof halves);
    room->at += *room->at;
    return 1;
}

static inline int mr_list_cell_begin(mr_room_left *room)
{
    return mr_room_put(room, "\0\0\0", MR_CELL_HEADER);
}

/* Ends the list that begins at `start`, and packs it if it can. `width` is that of its elements. */
void mr_list_cell_end(mr_room_left *room, uint8_t *start, size_t count, uint32_t width);

/* Does the same for members that nobody has counted, and turns their order round if they are `reversed`. */
void mr_list_cell_finish(mr_room_left *room, uint8_t *start, uint32_t width, int reversed);

#endif
