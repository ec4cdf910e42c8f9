#include "values/mr_cell.h"

#include <math.h>

#include "values/mr_decimal.h"
#include "values/mr_time.h"

#define SECOND_US 1000000

static size_t varint_size(uint64_t length)
{
    size_t size = 1;
    while (length >>= 7)
        size++;
    return size;
}

int mr_layout_type(const mr_layout *layout, mr_type *type)
{
    switch (layout->kind) {
    case MR_LAYOUT_BOOL:
        *type = MR_TYPE_BOOL;
        return 1;
    case MR_LAYOUT_INT:
    case MR_LAYOUT_UINT:
        *type = MR_TYPE_INT;
        return 1;
    case MR_LAYOUT_FLOAT:
        *type = MR_TYPE_FLOAT;
        return 1;
    case MR_LAYOUT_STRING:
        *type = MR_TYPE_STRING;
        return 1;
    case MR_LAYOUT_BINARY:
        *type = MR_TYPE_BINARY;
        return 1;
    case MR_LAYOUT_DATE:
        *type = MR_TYPE_DATE;
        return 1;
    case MR_LAYOUT_TIMESTAMP:
        *type = MR_TYPE_TIMESTAMP;
        return 1;
    case MR_LAYOUT_DECIMAL:
        *type = (mr_type)(MR_TYPE_DECIMAL + layout->scale);
        return layout->scale >= 0 && layout->scale <= MR_SCALE_MAX;
    default:
        return 0;
    }
}

double mr_cell_float(mr_string leaf)
{
    if (leaf.size == sizeof(double)) {
        double real;
        memcpy(&real, leaf.at, sizeof real);
        return real;
    }
    if (leaf.size == sizeof(float)) {
        float real;
        memcpy(&real, leaf.at, sizeof real);
        return real;
    }
    /* IEEE 754 binary16: a sign, 5 bits of exponent and 10 of fraction. */
    const unsigned bits = (unsigned)mr_cell_uint(leaf);
    const unsigned exponent = bits >> 10 & 31;
    const unsigned fraction = bits & 1023;
    double magnitude = fraction ? NAN : INFINITY;
    if (exponent < 31)
        magnitude = (exponent ? (double)(fraction + 1024) * (1u << (exponent - 1)) : fraction) / (1 << 24);
    return bits >> 15 ? -magnitude : magnitude;
}

static int64_t floor_divide(int64_t dividend, int64_t divisor)
{
    return dividend / divisor - (dividend % divisor < 0);
}

int mr_cell_time(const mr_layout *layout, mr_string leaf, int64_t *count)
{
    const int64_t ticks = mr_cell_int(leaf);
    if (layout->kind == MR_LAYOUT_DATE) {
        *count = layout->ticks == 1 ? ticks : floor_divide(ticks, layout->ticks);
        return MR_DATE_MIN <= *count && *count <= MR_DATE_MAX;
    }
    *count = ticks;
    if (layout->ticks > SECOND_US)
        *count = floor_divide(ticks, layout->ticks / SECOND_US);
    else if (layout->ticks < SECOND_US && __builtin_mul_overflow(ticks, SECOND_US / layout->ticks, count))
        return 0;
    return MR_DATE_MIN * MR_DAY_US <= *count && *count < (MR_DATE_MAX + 1) * MR_DAY_US;
}

int mr_member_end_long(mr_room_left *out, uint8_t *start)
{
    uint64_t length = (uint64_t)(out->at - start); /* the size of the contents, plus 1 */
    const size_t extra_bytes = varint_size(length) - 1;
    if (!mr_room_has(out, extra_bytes))
        return 0;
    memmove(start + 1 + extra_bytes, start + 1, length - 1);
    out->at += extra_bytes;
    for (; length >= 0x80; length >>= 7)
        *start++ = (uint8_t)(length | 0x80);
    *start = (uint8_t)length;
    return 1;
}

void mr_list_cell_end(mr_room_left *out, uint8_t *start, size_t count, uint32_t width)
{
    uint32_t header = (uint32_t)count;
    uint8_t *elements = start + MR_CELL_HEADER;
    const size_t prefix = varint_size((uint64_t)width + 1);
    /* Pack by dropping the size prefixes. A null is shorter than any other member, so the total size shows whether the
     * list has nulls. */
    if (width && (size_t)(out->at - elements) == count * (prefix + width)) {
        for (size_t i = 0; i < count; i++) {
            if (width == 8)
                memmove(elements + i * 8, elements + i * 9 + 1, 8);
            else
                memmove(elements + i * width, elements + i * (prefix + width) + prefix, width);
        }
        out->at = elements + count * width;
        header |= MR_CELL_PACKED;
    }
    memcpy(start, &header, MR_CELL_HEADER);
}

static void reverse_bytes(uint8_t *start, uint8_t *end)
{
    for (; start < end && start < --end; start++) {
        const uint8_t byte = *start;
        *start = *end;
        *end = byte;
    }
}

void mr_list_cell_finish(mr_room_left *out, uint8_t *start, uint32_t width, int reversed)
{
    static const mr_layout ANY_BYTES = {.kind = MR_LAYOUT_BINARY};
    uint8_t *const first = start + MR_CELL_HEADER;
    mr_members members = {first, out->at, UINT32_MAX, 0};
    size_t count = 0;
    for (mr_string member; members.at < members.end; count++) {
        uint8_t *member_start = first + (members.at - first);
        mr_members_take(&members, &ANY_BYTES, &member);
        if (reversed) /* reversing the whole list below restores each member's byte order */
            reverse_bytes(member_start, first + (members.at - first));
    }
    if (reversed)
        reverse_bytes(first, out->at);
    mr_list_cell_end(out, start, count, width);
}
