/* The methods of str and bytes in the mapper machine.
 *
 * Records are short, so vectors wider than the baseline's 16 bytes would not be worth a runtime dispatch. The padding
 * around all text lets a loop read whole vectors and mask off the bytes past the end.
 */
#ifndef MR_MAPPER_TEXT_H
#define MR_MAPPER_TEXT_H

#include "base/mr_utf8.h"
#include "mapper/mr_mapper_values.h"
#include "strings/mr_utf8_strings.h"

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

/* Returns a mask with the top bit of each byte. */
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

/* Returns 0xFF for each byte in [first, last], and 0 for the others. */
ALWAYS_INLINE vector in_range(vector bytes, uint8_t first, uint8_t last)
{
    return (vector)(bytes - first <= (uint8_t)(last - first));
}

/* Returns a mask with the lowest `count` bits set; all 64 bits if `count` is larger. */
ALWAYS_INLINE uint64_t first_bits(size_t count)
{
    return (((uint64_t)1 << count % LANE) - 1) | (0 - (uint64_t)(count >= LANE));
}

/* Clears the lowest set bit of a mask, and returns its position. */
ALWAYS_INLINE size_t pop_bit(uint64_t *mask)
{
    const size_t position = (unsigned)__builtin_ctzll(*mask);
    *mask &= *mask - 1;
    return position;
}

/* Returns a mask of the bytes in lane[0, 64) whose value is in [first, last]. */
ALWAYS_INLINE uint64_t mask_of_range(const uint8_t *lane, uint8_t first, uint8_t last)
{
    uint64_t mask = 0;
    for (size_t offset = 0; offset < LANE; offset += VECTOR) {
        const vector bytes = vector_at(lane + offset);
        mask |= mask_of(first == last ? (vector)(bytes == first) : in_range(bytes, first, last)) << offset;
    }
    return mask;
}

ALWAYS_INLINE int is_continuation(uint8_t byte)
{
    return (byte & 0xC0) == 0x80;
}

/* Returns whether a bitmap of characters contains a code point. */
ALWAYS_INLINE int has_point(value bitmap, uint32_t point)
{
    return point / 8 < bitmap.size && bitmap.text[point / 8] >> point % 8 & 1;
}

/* Allocates `size` bytes from the text buffer. Returns NULL if it is full. */
ALWAYS_INLINE uint8_t *allocate_text(mr_mapper *machine, size_t size)
{
    uint8_t *start = machine->next_text;
    if ((size_t)(machine->text_end - start) < size)
        return NULL;
    machine->next_text += size;
    return start;
}

/* Copies text to the end of the text buffer. Returns 0 if it is full. */
ALWAYS_INLINE int append_text(mr_mapper *machine, value text)
{
    uint8_t *out = allocate_text(machine, text.size);
    if (out && text.size <= VECTOR) { /* most are words, for which a call would cost more than the copy */
        const vector bytes = vector_at(text.text);
        memcpy(out, &bytes, VECTOR);
    } else if (out) {
        memmove(out, text.text, text.size); /* stale text from an earlier record may overlap */
    }
    return out != NULL;
}

/* Returns the offset of the first `byte` in text[start:], or the text's size if there is none. */
ALWAYS_INLINE size_t find_byte(value text, size_t start, uint8_t byte)
{
    for (; start < text.size; start += VECTOR) {
        const uint64_t found = mask_of((vector)(vector_at(text.text + start) == byte)) & first_bits(text.size - start);
        if (found)
            return start + (size_t)__builtin_ctzll(found);
    }
    return text.size;
}

/* ---- split() ---- */

/* Returns a mask of the bytes in a 64-byte lane that belong to non-ASCII whitespace. *carry passes the remaining bytes
 * of a character that crosses a lane boundary from one call to the next. */
NEVER_INLINE uint64_t mask_of_wide_spaces(value spaces, const uint8_t *lane, uint64_t valid_mask, uint64_t *carry)
{
    /* Only characters that start with C2, E1 9A, E2 or E3 80 are looked up. A test verifies on each Python version that
     * no other character is whitespace. */
    uint64_t candidates = 0;
    for (size_t offset = 0; offset < LANE; offset += VECTOR) {
        const vector first = vector_at(lane + offset);
        const vector second = vector_at(lane + offset + 1);
        const vector by_first = (vector)((first == 0xC2) | (first == 0xE2));
        const vector by_both = (vector)(((first == 0xE1) & (second == 0x9A)) | ((first == 0xE3) & (second == 0x80)));
        candidates |= mask_of(by_first | by_both) << offset;
    }
    uint64_t mask = *carry;
    *carry = 0;
    for (candidates &= valid_mask; candidates;) {
        const size_t offset = pop_bit(&candidates);
        const uint8_t *end = lane + offset;
        if (has_point(spaces, mr_utf8_next(&end))) {
            const uint64_t bytes = first_bits((size_t)(end - lane) - offset);
            mask |= bytes << offset;
            *carry = bytes >> 1 >> (LANE - 1 - offset);
        }
    }
    return mask;
}

/* Returns a mask of the bytes in a 64-byte lane that are whitespace or lie past the remaining `size` bytes of text. */
ALWAYS_INLINE uint64_t mask_of_spaces(const mr_mapper *machine, const uint8_t *lane, size_t size, int is_str,
                                      uint64_t *carry)
{
    uint64_t mask = ~first_bits(size);
    vector all_bytes = {0};
    for (size_t offset = 0; offset < LANE; offset += VECTOR) {
        const vector bytes = vector_at(lane + offset);
        /* In a str, the separators 1C to 1F are white space too. */
        const vector blanks = is_str ? in_range(bytes, 0x1C, ' ') : (vector)(bytes == ' ');
        mask |= mask_of(blanks | in_range(bytes, '\t', '\r')) << offset;
        all_bytes |= bytes;
    }
    if (is_str && mask_of(all_bytes))
        mask |= mask_of_wide_spaces(machine->spaces, lane, first_bits(size), carry);
    return mask;
}

/* Returns whether the item buffer, starting at `item`, can hold all items split from 64 more bytes of text, plus a
 * final item. */
ALWAYS_INLINE int has_room_for_lane(const mr_mapper *machine, const value *item)
{
    return machine->stack - item > LANE;
}

/* Splits text at whitespace, writing the words at machine->next_item. Returns the end of the items, or NULL if the
 * buffer is full. May stop early once there are more than `splits_max` items. */
ALWAYS_INLINE value *split_at_spaces(const mr_mapper *machine, value text, size_t splits_max, int is_str)
{
    value *item = machine->next_item;
    uint64_t carry = 0;
    uint64_t after_space = 1; /* whether the byte before the lane is white space */
    size_t open_start = 0;    /* start of a word that began in an earlier lane */
    for (size_t lane = 0; lane <= text.size && (size_t)(item - machine->next_item) <= splits_max; lane += LANE) {
        if (!has_room_for_lane(machine, item))
            return NULL;
        const uint64_t spaces = mask_of_spaces(machine, text.text + lane, text.size - lane, is_str, &carry);
        const uint64_t follows_space = spaces << 1 | after_space;
        uint64_t starts = ~spaces & follows_space;
        uint64_t ends = spaces & ~follows_space;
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

/* Returns whether `part` occurs in `text` at `offset`, and charges the comparison to the work budget. */
ALWAYS_INLINE int text_matches_at(mr_mapper *machine, value text, size_t offset, value part)
{
    machine->work_left -= part.size;
    return text.size - offset >= part.size && mr_bytes_same(text.text + offset, part.text, part.size);
}

/* Splits text at a separator, writing the fields at machine->next_item. Returns the end of the items, or NULL if the
 * buffer or work budget is exhausted. May stop early once there are more than `splits_max` items. */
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
            const size_t offset = lane + pop_bit(&candidates);
            if (separator.size == 1 || (offset >= start && text_matches_at(machine, text, offset, separator))) {
                *item++ = text_between(text, start, offset);
                start = offset + separator.size;
            }
        }
    }
    *item++ = text_between(text, start, text.size);
    return item;
}

/* Computes text.split(separator, limit). Returns 0 to fall back to CPython. */
NEVER_INLINE int split(mr_mapper *machine, value *result, value text, const value *separator, const value *limit)
{
    if (limit->type != MR_MAPPER_INT)
        return 0;
    const size_t splits_max = (size_t)limit->integer; /* a negative limit wraps around to "unlimited" */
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
    return set_list(machine, result, end);
}

/* ---- strip() ---- */

/* Strips the bytes in `bitmap` from the given sides. Also correct for a str if the bitmap contains only ASCII. */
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

/* Strips the code points in `bitmap` from the given sides of UTF-8 text. */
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

/* Computes strip(), lstrip() or rstrip(). `bitmap` is the set of `characters`, unless that is None. Returns 0 to fall
 * back to CPython. */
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

/* Lowercases the non-ASCII characters of `text` into `copy`. Returns 0 at a character that has an unusual case. */
NEVER_INLINE int lower_wide(const mr_mapper *machine, value text, uint8_t *copy)
{
    uint32_t *cache = machine->lower_cache;
    for (size_t lane = 0; lane < text.size; lane += LANE) {
        uint64_t leads = mask_of_range(text.text + lane, 0xC0, 0xFF) & first_bits(text.size - lane);
        while (leads) {
            const size_t offset = lane + pop_bit(&leads);
            const uint8_t *next = text.text + offset;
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
            mr_utf8_put(copy + offset, lowered, mr_utf8_point_size(lowered));
        }
    }
    return 1;
}

/* Writes the lower case of `text` to `copy`: ASCII with vectors, then any other characters. Returns 0 at a character
 * that has an unusual case. */
ALWAYS_INLINE int lower_usual(const mr_mapper *machine, value text, uint8_t *copy)
{
    vector all_bytes = {0}; /* includes bytes past the end, which at worst cause a needless lower_wide() */
    for (size_t offset = 0; offset < text.size; offset += VECTOR) {
        vector bytes = vector_at(text.text + offset);
        all_bytes |= bytes;
        bytes |= in_range(bytes, 'A', 'Z') & 0x20;
        memcpy(copy + offset, &bytes, VECTOR);
    }
    return text.type != MR_MAPPER_STR || !(mask_of(all_bytes) & first_bits(text.size)) ||
           lower_wide(machine, text, copy);
}

/* Computes text.lower() for a str that has an unusual case, and writes it at `lowered`, the last allocation of text.
 * Returns 0 to fall back to CPython.
 *
 * A single capital sigma must not send a whole document to CPython, so only its piece goes to the interpreter's
 * method. Pieces end at spaces, because the case of a sigma depends on no letter beyond a space.
 */
NEVER_INLINE int lower_in_pieces(mr_mapper *machine, value *result, value text, uint8_t *lowered)
{
    machine->next_text = lowered;
    for (size_t start = 0, stop; start < text.size; start = stop) {
        stop = find_byte(text, start + LANE, ' ');
        const value piece = text_between(text, start, stop);
        uint8_t *out = allocate_text(machine, piece.size);
        if (!out)
            return 0;
        if (lower_usual(machine, piece, out))
            continue;
        const ptrdiff_t size = machine->lower_text(piece.text, piece.size, out, (size_t)(machine->text_end - out));
        if (size < 0)
            return 0;
        machine->next_text = out + size;
    }
    return set_text(machine, result, lowered, MR_MAPPER_STR);
}

/* Computes text.lower(). Returns 0 to fall back to CPython. */
ALWAYS_INLINE int lower(mr_mapper *machine, value *result, value text)
{
    uint8_t *copy = text.type & MR_MAPPER_TEXT ? allocate_text(machine, text.size) : NULL;
    if (!copy)
        return 0;
    if (!lower_usual(machine, text, copy))
        return lower_in_pieces(machine, result, text, copy);
    text.text = copy;
    return set_value(result, text);
}

/* ---- searching and joining ---- */

/* Computes startswith() for LEFT or endswith() for RIGHT. Returns 0 to fall back to CPython. */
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

/* Returns the offset of the first `part` in text[start:], or the text's size if there is none or the work budget is
 * exhausted. The part must not be empty. */
ALWAYS_INLINE size_t find_part(mr_mapper *machine, value text, size_t start, value part)
{
    for (; machine->work_left >= 0; start++) {
        start = find_byte(text, start, part.text[0]);
        if (start == text.size || part.size == 1 || text_matches_at(machine, text, start, part))
            return start;
    }
    return text.size;
}

/* Computes `part in text`. Returns 0 to fall back to CPython. */
NEVER_INLINE int is_substring(mr_mapper *machine, value *result, value part, value text)
{
    machine->work_left -= text.size;
    if (text.type == MR_MAPPER_BYTES && part.type == MR_MAPPER_INT && (uint64_t)part.integer <= 0xFF)
        return set_bool(result, memchr(text.text, (int)part.integer, text.size) != NULL);
    if (!are_text(part, text))
        return 0;
    const int is_found = !part.size || find_part(machine, text, 0, part) < text.size;
    return machine->work_left >= 0 && set_bool(result, is_found);
}

/* Computes text.count(part). Returns 0 to fall back to CPython. */
NEVER_INLINE int count_parts(mr_mapper *machine, value *result, value text, value part)
{
    int64_t count = 0;
    if (!are_text(text, part) || !part.size)
        return 0;
    for (size_t offset = 0; (offset = find_part(machine, text, offset, part)) < text.size; offset += part.size)
        count++;
    return machine->work_left >= 0 && set_int(result, count);
}

/* Computes text.replace(part, replacement). Returns 0 to fall back to CPython. */
NEVER_INLINE int replace(mr_mapper *machine, value *result, value text, const value *part, const value *replacement)
{
    const uint8_t *replaced = machine->next_text;
    size_t start = 0;
    if (!are_text(text, *part) || !are_text(text, *replacement) || !part->size)
        return 0;
    for (size_t stop; (stop = find_part(machine, text, start, *part)) < text.size; start = stop + part->size)
        if (!append_text(machine, text_between(text, start, stop)) || !append_text(machine, *replacement))
            return 0;
    if (machine->work_left < 0)
        return 0;
    if (!start)
        return set_value(result, text);
    return append_text(machine, text_between(text, start, text.size)) && set_text(machine, result, replaced, text.type);
}

/* Computes separator.join(parts) for a list or a tuple. Returns 0 to fall back to CPython. */
NEVER_INLINE int join(mr_mapper *machine, value *result, value separator, value parts)
{
    const uint8_t *joined = machine->next_text;
    if (!(separator.type & MR_MAPPER_TEXT) || !(parts.type & MR_MAPPER_SEQUENCE))
        return 0;
    for (size_t index = 0; index < parts.size; index++) {
        const value part = load(parts.items + index);
        if (!are_text(separator, part) || (index && !append_text(machine, separator)) || !append_text(machine, part))
            return 0;
    }
    return set_text(machine, result, joined, separator.type);
}

/* Computes left + right for two str or two bytes. Returns 0 to fall back to CPython. */
NEVER_INLINE int concatenate(mr_mapper *machine, value *result, value left, value right)
{
    const uint8_t *joined = machine->next_text;
    return are_text(left, right) && append_text(machine, left) && append_text(machine, right) &&
           set_text(machine, result, joined, left.type);
}

/* Computes bytes.decode() for UTF-8. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int decode(const mr_mapper *machine, value *result, value bytes)
{
    return bytes.type == MR_MAPPER_BYTES && mr_utf8_is_valid(machine->cpu_path->vector, bytes.text, bytes.size) &&
           set_value(result, (value){.text = bytes.text, .size = bytes.size, .type = MR_MAPPER_STR});
}

#endif
