#include "mr_shapes.h"

#include "mr_utf8.h"

#define PLANE_SHIFT 24 /* an entry of `points` has 1 + the plane of its character above the class */

/* Returns the class of the character at `at`, or -1, and sets its size. A byte that begins none counts as U+FFFD. */
static inline int32_t class_at(const mr_shapes *shapes, mr_string text, size_t at, size_t *size)
{
    uint32_t point = text.at[at];
    *size = 1;
    if (point < 0x80)
        return (int32_t)shapes->bytes[point];
    size_t count = 2u + (point >= 0xE0) + (point >= 0xF0), taken = 1;
    int is_lead = point >= 0xC2;
    for (point &= 0x7Fu >> count; taken < count && at + taken < text.size; taken++) {
        if ((text.at[at + taken] & 0xC0) != 0x80)
            break;
        point = point << 6 | (text.at[at + taken] & 0x3F);
    }
    if (is_lead && taken == count && point <= 0x10FFFF)
        *size = count;
    else
        point = 0xFFFD;
    uint32_t *entry = &shapes->points[point % MR_SHAPE_POINTS], plane = 1 + point / MR_SHAPE_POINTS;
    if (*entry >> PLANE_SHIFT != plane) {
        int32_t found = shapes->classify(shapes->state, point);
        if (found < 0)
            return found;
        *entry = (uint32_t)found | plane << PLANE_SHIFT;
    }
    return (int32_t)(*entry & ((1u << PLANE_SHIFT) - 1));
}

/* Appends the symbol of a class, and returns the new size of the shape. A stray byte must not make the shape longer
 * than its room, so it gets no symbol of several bytes. */
static inline size_t put(uint8_t *shape, uint32_t *places, size_t used, int32_t class, size_t at, size_t size)
{
    uint32_t symbol = (uint32_t)class & (size == 1 ? 0x7F : 0xFFFF);
    unsigned count = mr_utf8_point_size(symbol);
    mr_utf8_put(shape + used, symbol, count);
    for (unsigned i = 0; i < count; i++)
        places[used++] = (uint32_t)at;
    return used;
}

/* Returns where the next piece may begin at the earliest, or SIZE_MAX. */
static inline size_t earliest(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor)
{
    size_t at = cursor->at;
    if (!shapes->required.size || cursor->found > at)
        return at;
    size_t found = mr_shapes_find(shapes, text, at);
    if (found == SIZE_MAX)
        return found;
    cursor->found = found + 1;
    if (shapes->is_anchored)
        return at;
    while (found > at && !(shapes->bytes[text.at[found]] & MR_SHAPE_ENDS))
        found--;
    return found;
}

mr_status mr_shapes_next(const mr_shapes *shapes, mr_string text, mr_shape_cursor *cursor, uint8_t *restrict shape,
                         uint32_t *restrict places, size_t *size)
{
    const uint32_t *bytes = shapes->bytes;
    while (cursor->at <= text.size && text.size - cursor->at >= shapes->shortest) {
        size_t at = earliest(shapes, text, cursor), before = at, used = 0, step = 0;
        int32_t class = 0;
        if (at == SIZE_MAX)
            break;
        for (; at < text.size; before = at, at += step) {
            while (!shapes->is_anchored && at + 1 < text.size
                   && !(bytes[text.at[at]] & (MR_SHAPE_BEGINS | MR_SHAPE_WIDE)))
                before = at++;
            if ((class = class_at(shapes, text, at, &step)) < 0)
                return MR_CORRUPT;
            if (class & MR_SHAPE_BEGINS)
                break;
            if (shapes->is_anchored)
                return MR_NEED_INPUT;
        }
        if (at == text.size && shapes->shortest)
            break;
        if (shapes->has_context && before < at) {
            if ((class = class_at(shapes, text, before, &step)) < 0)
                return MR_CORRUPT;
            used = put(shape, places, 0, class, before, step);
        }
        size_t first = at;
        uint32_t run = 0; /* the last class, with the flag RUNS */
        for (;; at += step) {
            for (; at < text.size; at++) {
                uint32_t narrow = bytes[text.at[at]];
                if (narrow & (MR_SHAPE_ENDS | MR_SHAPE_WIDE))
                    break;
                shape[used] = (uint8_t)narrow;
                places[used] = (uint32_t)at;
                used += narrow != run;
                run = narrow | MR_SHAPE_RUNS;
            }
            if (at == text.size)
                break;
            if ((class = class_at(shapes, text, at, &step)) < 0)
                return MR_CORRUPT;
            if (class & MR_SHAPE_ENDS)
                break;
            if ((uint32_t)class != run)
                used = put(shape, places, used, class, at, step);
            run = (uint32_t)class | MR_SHAPE_RUNS;
        }
        cursor->at = shapes->is_anchored || at == text.size ? text.size + 1 : at;
        if (at - first < shapes->shortest)
            continue;
        if (shapes->has_context && at < text.size) {
            used = put(shape, places, used, class, at, step);
            at += step;
        }
        places[used] = (uint32_t)at;
        *size = used;
        return MR_OK;
    }
    return MR_NEED_INPUT;
}
