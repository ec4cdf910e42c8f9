/* The methods of str and bytes in the mapper machine.
 *
 * Records are short, so wider vectors than the baseline's 16 bytes would not repay a dispatch. The padding around all
 * text lets a loop read whole vectors, and mask off what lies past the end.
 */
#ifndef MR_MAPPER_TEXT_H
#define MR_MAPPER_TEXT_H

#include "base/mr_utf8.h"
#include "mapper/mr_mapper_values.h"

#if defined(__SSE2__)
#include <emmintrin.h>
#endif

#define VECTOR 16 /* bytes */
#define LANE 64   /* bytes, one for each bit of a mask */

typedef uint8_t vector __attribute__((vector_size(VECTOR)));

enum { LEFT = 1, RIGHT = 2 }; /* the sides of a text */

static const uint8_t ascii_space_bits[] = {0x00, 0x3E, 0x00, 0x00, 0x01}; /* 09 to 0D, and 20 */
static const value ascii_spaces = {.text = ascii_space_bits, .size = sizeof ascii_space_bits, .type = MR_MAPPER_BYTES};

ALWAYS_INLINE vector vector_at(const uint8_t *text)
{
    vector bytes;
    memcpy(&bytes, text, VECTOR);
    return bytes;
}

/* Returns the highest bit of each byte. */
ALWAYS_INLINE uint64_t mask_of(vector bytes)
{
#if defined(__SSE2__)
    return (uint32_t)_mm_movemask_epi8((__m128i)bytes);
#else
    const uint64_t high_bits = 0x8080808080808080ull;
    const uint64_t gather = 0x0002040810204081ull; /* moves them to the top byte of the product */
    uint64_t halves[2];
    memcpy(halves, &bytes, VECTOR);
    return (halves[0] & high_bits) * gather >> 56 | (halves[1] & high_bits) * gather >> 56 << 8;
#endif
}

ALWAYS_INLINE vector in_range(vector bytes, uint8_t first, uint8_t last)
{
    return (vector)(bytes - first <= (uint8_t)(last - first));
}

/* Returns the mask of the first bytes of a lane. */
ALWAYS_INLINE uint64_t first_bits(size_t count)
{
    return (((uint64_t)1 << count % LANE) - 1) | (0 - (uint64_t)(count >= LANE));
}

/* Removes the lowest bit of a mask, and returns its position. */
ALWAYS_INLINE size_t pop_bit(uint64_t *mask)
{
    const size_t position = (unsigned)__builtin_ctzll(*mask);
    *mask &= *mask - 1;
    return position;
}

ALWAYS_INLINE uint64_t mask_of_range(const uint8_t *lane, uint8_t first, uint8_t last)
{
    uint64_t mask = 0;
    for (size_t at = 0; at < LANE; at += VECTOR) {
        const vector bytes = vector_at(lane + at);
        mask |= mask_of(first == last ? (vector)(bytes == first) : in_range(bytes, first, last)) << at;
    }
    return mask;
}

ALWAYS_INLINE int is_continuation(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

ALWAYS_INLINE int has_point(value bitmap, uint32_t point)
{
    return point / 8 < bitmap.size && bitmap.text[point / 8] >> point % 8 & 1;
}

/* Returns room for new text, or NULL if there is none. */
ALWAYS_INLINE uint8_t *allocate_text(mr_mapper *machine, size_t size)
{
    uint8_t *room = machine->next_text;
    if ((size_t)(machine->text_end - room) < size)
        return NULL;
    machine->next_text += size;
    return room;
}

/* ---- split() ---- */

/* Returns the bytes of a lane that belong to white space above ASCII. *overhang has those of a character that began in
 * the lane before, and gets those in the next lane. */
NEVER_INLINE uint64_t mask_of_wide_spaces(value spaces, const uint8_t *lane, uint64_t inside, uint64_t *overhang)
{
    /* Only characters that begin with C2, E1 9A, E2 or E3 80 are looked up. A test tries all others on each Python. */
    uint64_t candidates = 0;
    for (size_t at = 0; at < LANE; at += VECTOR) {
        const vector first = vector_at(lane + at);
        const vector second = vector_at(lane + at + 1);
        const vector by_first = (vector)((first == 0xC2) | (first == 0xE2));
        const vector by_both = (vector)(((first == 0xE1) & (second == 0x9A)) | ((first == 0xE3) & (second == 0x80)));
        candidates |= mask_of(by_first | by_both) << at;
    }
    uint64_t mask = *overhang;
    *overhang = 0;
    for (candidates &= inside; candidates;) {
        const size_t at = pop_bit(&candidates);
        const uint8_t *end = lane + at;
        if (has_point(spaces, mr_utf8_next(&end))) {
            const uint64_t bytes = first_bits((size_t)(end - lane) - at);
            mask |= bytes << at;
            *overhang = bytes >> 1 >> (LANE - 1 - at);
        }
    }
    return mask;
}

/* Returns the bytes of a lane that are white space, or lie past the `size` bytes that are left of the text. */
ALWAYS_INLINE uint64_t mask_of_spaces(const mr_mapper *machine, const uint8_t *lane, size_t size, int is_str,
                                      uint64_t *overhang)
{
    uint64_t mask = ~first_bits(size);
    vector all_bytes = {0};
    for (size_t at = 0; at < LANE; at += VECTOR) {
        const vector bytes = vector_at(lane + at);
        /* In a str, the separators 1C to 1F are white space too. */
        const vector blanks = is_str ? in_range(bytes, 0x1C, ' ') : (vector)(bytes == ' ');
        mask |= mask_of(blanks | in_range(bytes, '\t', '\r')) << at;
        all_bytes |= bytes;
    }
    if (is_str && mask_of(all_bytes))
        mask |= mask_of_wide_spaces(machine->spaces, lane, first_bits(size), overhang);
    return mask;
}

/* Whether the items of one more lane, and a last one, fit from `item` on. */
ALWAYS_INLINE int has_room_for_lane(const mr_mapper *machine, const value *item)
{
    return machine->items_end - item > LANE;
}

/* This function and the next write items from machine->next_item on, and return their end, or NULL without room. They
 * may stop once they have more than `splits_max`. */
ALWAYS_INLINE value *split_at_spaces(const mr_mapper *machine, value text, size_t splits_max, int is_str)
{
    value *item = machine->next_item;
    uint64_t overhang = 0;
    uint64_t after_space = 1; /* whether the byte before the lane is white space */
    size_t open_start = 0;    /* of a word that reaches into the lane */
    for (size_t lane = 0; lane <= text.size && (size_t)(item - machine->next_item) <= splits_max; lane += LANE) {
        if (!has_room_for_lane(machine, item))
            return NULL;
        const uint64_t spaces = mask_of_spaces(machine, text.text + lane, text.size - lane, is_str, &overhang);
        const uint64_t before = spaces << 1 | after_space;
        uint64_t starts = ~spaces & before;
        uint64_t ends = spaces & ~before;
        if (!after_space && ends)
            *item++ = text_between(text, open_start, lane + pop_bit(&ends));
        while (ends)
            *item++ = text_between(text, lane + pop_bit(&starts), lane + pop_bit(&ends));
        if (starts)
            open_start = lane + pop_bit(&starts);
        after_space = spaces >> (LANE - 1);
    }
    return item;
}

/* Whether a text has a part at this offset, where its first byte is known to be. */
ALWAYS_INLINE int continues_at(mr_mapper *machine, value text, size_t at, value part)
{
    machine->work_left -= part.size;
    return text.size - at >= part.size && mr_bytes_same(text.text + at, part.text, part.size);
}

ALWAYS_INLINE value *split_at_separator(mr_mapper *machine, value text, size_t splits_max, value separator)
{
    const uint8_t first_byte = separator.text[0];
    value *item = machine->next_item;
    size_t start = 0;
    for (size_t lane = 0; lane <= text.size && (size_t)(item - machine->next_item) <= splits_max; lane += LANE) {
        if (!has_room_for_lane(machine, item) || machine->work_left < 0)
            return NULL;
        uint64_t candidates = mask_of_range(text.text + lane, first_byte, first_byte) & first_bits(text.size - lane);
        while (candidates) {
            const size_t at = lane + pop_bit(&candidates);
            if (separator.size == 1 || (at >= start && continues_at(machine, text, at, separator))) {
                *item++ = text_between(text, start, at);
                start = at + separator.size;
            }
        }
    }
    *item++ = text_between(text, start, text.size);
    return item;
}

NEVER_INLINE int split(mr_mapper *machine, value *result, value text, const value *separator, const value *limit)
{
    if (limit->type != MR_MAPPER_INT)
        return 0;
    const size_t splits_max = (size_t)limit->integer; /* a negative one becomes too large to matter */
    value *items = machine->next_item;
    value *end = NULL;
    if (separator->type == MR_MAPPER_NONE && text.type == MR_MAPPER_STR)
        end = split_at_spaces(machine, text, splits_max, 1);
    else if (separator->type == MR_MAPPER_NONE && text.type == MR_MAPPER_BYTES)
        end = split_at_spaces(machine, text, splits_max, 0);
    else if (are_text(text, *separator) && separator->size)
        end = split_at_separator(machine, text, splits_max, *separator);
    if (!end)
        return 0;
    if ((size_t)(end - items) > splits_max) { /* the last item takes the rest */
        end = items + splits_max + 1;
        end[-1] = text_between(text, (size_t)(end[-1].text - text.text), text.size);
    }
    machine->next_item = end;
    return set_value(result, (value){.items = items, .size = (uint32_t)(end - items), .type = MR_MAPPER_LIST});
}

/* ---- strip() ---- */

/* Strips bytes, which is also right for a str if the bitmap has only ASCII. */
ALWAYS_INLINE value strip_bytes(value text, value bitmap, int sides)
{
    size_t start = 0;
    size_t stop = text.size;
    while ((sides & LEFT) && start < stop && has_point(bitmap, text.text[start]))
        start++;
    while ((sides & RIGHT) && start < stop && has_point(bitmap, text.text[stop - 1]))
        stop--;
    return text_between(text, start, stop);
}

ALWAYS_INLINE value strip_characters(value text, value bitmap, int sides)
{
    const uint8_t *start = text.text;
    const uint8_t *stop = start + text.size;
    while ((sides & LEFT) && start < stop) {
        const uint8_t *next = start;
        if (!has_point(bitmap, mr_utf8_next(&next)) || next > stop)
            break;
        start = next;
    }
    while ((sides & RIGHT) && start < stop) {
        const uint8_t *last = stop - 1;
        while (is_continuation(*last) && last > start)
            last--;
        const uint8_t *next = last;
        if (!has_point(bitmap, mr_utf8_next(&next)))
            break;
        stop = last;
    }
    return text_between(text, (size_t)(start - text.text), (size_t)(stop - text.text));
}

ALWAYS_INLINE int strip(const mr_mapper *machine, value *result, value text, value characters, value bitmap, int sides)
{
    if (characters.type == MR_MAPPER_NONE && (text.type & MR_MAPPER_TEXT))
        bitmap = text.type == MR_MAPPER_STR ? machine->spaces : ascii_spaces;
    else if (!are_text(text, characters) || bitmap.type != MR_MAPPER_BYTES)
        return 0;
    if (text.type == MR_MAPPER_BYTES || bitmap.size <= 0x80 / 8)
        return set_value(result, strip_bytes(text, bitmap, sides));
    return set_value(result, strip_characters(text, bitmap, sides));
}

/* ---- lower() ---- */

/* Lowers the characters above ASCII, in a copy of the text. */
NEVER_INLINE int lower_wide(const mr_mapper *machine, value text, uint8_t *copy)
{
    uint32_t *cache = machine->lower_cache;
    for (size_t lane = 0; lane < text.size; lane += LANE) {
        uint64_t leads = mask_of_range(text.text + lane, 0xC0, 0xFF) & first_bits(text.size - lane);
        while (leads) {
            const size_t at = lane + pop_bit(&leads);
            const uint8_t *next = text.text + at;
            const uint32_t point = mr_utf8_next(&next);
            const int is_cached = point < MR_MAPPER_CACHED_POINTS;
            uint32_t lowered = is_cached ? cache[point] : 0;
            if (lowered == point)
                continue;
            if (!lowered)
                lowered = machine->lower(point);
            if (is_cached)
                cache[point] = lowered;
            if (lowered == MR_MAPPER_UNUSUAL_CASE)
                return 0;
            mr_utf8_put(copy + at, lowered, mr_utf8_point_size(lowered));
        }
    }
    return 1;
}

ALWAYS_INLINE int lower(mr_mapper *machine, value *result, value text)
{
    uint8_t *copy = text.type & MR_MAPPER_TEXT ? allocate_text(machine, text.size) : NULL;
    if (!copy)
        return 0;
    vector all_bytes = {0}; /* and some past the end, which at worst cause a needless call */
    for (size_t at = 0; at < text.size; at += VECTOR) {
        vector bytes = vector_at(text.text + at);
        all_bytes |= bytes;
        bytes |= in_range(bytes, 'A', 'Z') & 0x20;
        memcpy(copy + at, &bytes, VECTOR);
    }
    if (text.type == MR_MAPPER_STR && (mask_of(all_bytes) & first_bits(text.size)) && !lower_wide(machine, text, copy))
        return 0;
    text.text = copy;
    return set_value(result, text);
}

/* ---- searching and joining ---- */

/* Does startswith() or endswith(). */
ALWAYS_INLINE int has_affix(mr_mapper *machine, value *result, value text, value affixes, int side)
{
    const int is_tuple = affixes.type == MR_MAPPER_TUPLE;
    for (size_t index = 0; index < (is_tuple ? affixes.size : 1); index++) {
        const value affix = is_tuple ? affixes.items[index] : affixes;
        if (!are_text(text, affix))
            return 0;
        machine->work_left -= affix.size;
        if (affix.size <= text.size &&
            mr_bytes_same(text.text + (side == LEFT ? 0 : text.size - affix.size), affix.text, affix.size))
            return set_bool(result, 1);
    }
    return (text.type & MR_MAPPER_TEXT) && set_bool(result, 0);
}

NEVER_INLINE int is_substring(mr_mapper *machine, value *result, value part, value text)
{
    machine->work_left -= text.size;
    if (text.type == MR_MAPPER_BYTES && part.type == MR_MAPPER_INT && (uint64_t)part.integer <= 0xFF)
        return set_bool(result, memchr(text.text, (int)part.integer, text.size) != NULL);
    if (!are_text(part, text))
        return 0;
    for (size_t lane = 0; part.size && lane < text.size; lane += LANE) {
        const uint8_t first_byte = part.text[0];
        uint64_t candidates = mask_of_range(text.text + lane, first_byte, first_byte) & first_bits(text.size - lane);
        while (candidates)
            if (continues_at(machine, text, lane + pop_bit(&candidates), part))
                return set_bool(result, 1);
        if (machine->work_left < 0)
            return 0;
    }
    return set_bool(result, !part.size);
}

NEVER_INLINE int concatenate(mr_mapper *machine, value *result, value left, value right)
{
    uint8_t *joined = are_text(left, right) ? allocate_text(machine, (size_t)left.size + right.size) : NULL;
    if (!joined)
        return 0;
    memmove(joined, left.text, left.size); /* text of an earlier record may overlap */
    memmove(joined + left.size, right.text, right.size);
    return set_value(result, (value){.text = joined, .size = left.size + right.size, .type = left.type});
}

#endif
