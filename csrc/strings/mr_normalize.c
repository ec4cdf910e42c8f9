#include "strings/mr_normalize.h"

#include "strings/mr_normalize_tables.h"
#include "base/mr_utf8.h"

/* Hangul syllables are a leading consonant, a vowel and perhaps a trailing consonant (Unicode 16.0, section 3.12). */
enum { SYLLABLE_FIRST = 0xAC00, LEADING_FIRST = 0x1100, VOWEL_FIRST = 0x1161, TRAILING_NONE = 0x11A7 };
enum { LEADINGS = 19, VOWELS = 21, TRAILINGS = 28, SYLLABLES = LEADINGS * VOWELS * TRAILINGS };

enum { POINT_BITS = 21, POINT_MASK = (1 << POINT_BITS) - 1, CLASS_SHIFT = 24 };
enum { DECOMPOSED_MAX = 18 };     /* code points in the longest decomposition, that of U+FDFA */
enum { INSERTION_SORT_MAX = 32 }; /* longer runs of combining marks use a counting sort */

/* A code point with its combining class in the top byte. It is stored in the output buffer, so it may be unaligned. */
typedef uint32_t __attribute__((aligned(1), may_alias)) classed_point;

/* Returns a code point's combining class in the low byte, with its MR_NORMALIZE_... flags. */
static inline unsigned property_of(uint32_t point)
{
    if (point >= MR_NORMALIZE_END)
        return 0;
    return mr_normalize_properties[mr_normalize_property_index[point / 128] * 128u + point % 128];
}

/* Returns whether a character has combining class 0 and passes the form's quick check. */
static inline int is_stable(mr_normal_form form, unsigned property)
{
    return !(property & (0xFFu | (unsigned)MR_NORMALIZE_FAILS_CHECK << form));
}

/* Returns the size of the character at `start`, or 0 for invalid UTF-8. Unlike mr_utf8_size(), it accepts ASCII. */
static inline size_t character_size(const uint8_t *start, const uint8_t *end)
{
    return *start < 0x80 ? 1 : mr_utf8_size(start, (size_t)(end - start));
}

/* Returns the first non-ASCII byte at or after `cursor`, or `end`. */
static inline const uint8_t *skip_ascii(const uint8_t *cursor, const uint8_t *end)
{
    const uint64_t high_bits = 0x8080808080808080u;
    while (end - cursor >= 16 && !((mr_bytes_load(cursor, 8) | mr_bytes_load(cursor + 8, 8)) & high_bits))
        cursor += 16;
    while (end - cursor >= 8) {
        uint64_t non_ascii = mr_bytes_load(cursor, 8) & high_bits;
        if (non_ascii)
            return cursor + __builtin_ctzll(non_ascii) / 8;
        cursor += 8;
    }
    while (cursor < end && *cursor < 0x80)
        cursor++;
    return cursor;
}

/* Decodes the non-ASCII character at *cursor, and advances *cursor. Returns the code point, or 0 for invalid UTF-8. */
static inline uint32_t next_valid(const uint8_t **cursor, const uint8_t *end)
{
    /* Fast path for the three-byte characters of Asian scripts: one load decodes and validates. */
    if (end - *cursor >= 4) {
        uint32_t bytes = (uint32_t)mr_bytes_load(*cursor, 4);
        uint32_t point = (bytes & 0x0F) << 12 | (bytes >> 2 & 0xFC0) | (bytes >> 16 & 0x3F);
        if (__builtin_expect((bytes & 0xC0C0F0) == 0x8080E0 && point >= 0x800 && point >> 11 != 0xD800 >> 11, 1)) {
            *cursor += 3;
            return point;
        }
    }
    return mr_utf8_size(*cursor, (size_t)(end - *cursor)) ? mr_utf8_next(cursor) : 0;
}

/* Scans back from `cursor` to the nearest character of combining class 0, and returns its start. Stops at `valid_from`,
 * the position after the last invalid byte. */
static const uint8_t *segment_start(const uint8_t *valid_from, const uint8_t *cursor)
{
    while (cursor > valid_from) {
        do
            cursor--;
        while ((*cursor & 0xC0) == 0x80);
        const uint8_t *character = cursor;
        if (!(property_of(mr_utf8_next(&character)) & 0xFF))
            break;
    }
    return cursor;
}

size_t mr_normalize_check(mr_normal_form form, const uint8_t *text, size_t size)
{
    const uint8_t *cursor = text;
    const uint8_t *end = text + size;
    const uint8_t *valid_from = text;
    const unsigned fails_check = (unsigned)MR_NORMALIZE_FAILS_CHECK << form;
    unsigned last_class = 0;
    while (cursor < end) {
        if (*cursor < 0x80) {
            cursor = skip_ascii(cursor + 1, end);
            last_class = 0;
            continue;
        }
        const uint8_t *character = cursor;
        uint32_t point = next_valid(&cursor, end);
        if (__builtin_expect(!point, 0)) {
            valid_from = ++cursor;
            last_class = 0;
            continue;
        }
        /* Class 0 wraps around to 256 here, so it is never out of order. This avoids a branch on the class, which the
         * frequent marks of Thai would mispredict. */
        unsigned property = property_of(point);
        int is_out_of_order = last_class > (uint8_t)(property - 1) + 1u;
        if (__builtin_expect((property & fails_check) || is_out_of_order, 0))
            return (size_t)(segment_start(valid_from, character) - text);
        last_class = property & 0xFF;
    }
    return size;
}

/* ---- one segment ----------------------------------------------------------------------------- */

/* Returns a code point with its combining class in the top byte. */
static inline uint32_t with_class(uint32_t point)
{
    return point | (property_of(point) & 0xFF) << CLASS_SHIFT;
}

/* Writes the full decomposition of a code point, and returns its length. */
static size_t decompose(uint32_t point, int is_compatibility, classed_point *out)
{
    uint32_t syllable = point - SYLLABLE_FIRST;
    if (syllable < SYLLABLES) {
        out[0] = LEADING_FIRST + syllable / (VOWELS * TRAILINGS);
        out[1] = VOWEL_FIRST + syllable / TRAILINGS % VOWELS;
        out[2] = TRAILING_NONE + syllable % TRAILINGS;
        return syllable % TRAILINGS ? 3 : 2;
    }
    const uint32_t *entry = mr_normalize_decomposed;
    if (point < MR_NORMALIZE_END)
        entry += mr_normalize_entries[mr_normalize_entry_index[point / 128] * 128u + point % 128];
    const uint32_t *parts = entry + 1;
    size_t count = *entry & 0xFF;
    if (is_compatibility && *entry >> 8) {
        parts += count;
        count = *entry >> 8;
    }
    out[0] = with_class(point);
    for (size_t i = 0; i < count; i++)
        out[i] = with_class(parts[i]);
    return count ? count : 1;
}

/* Sorts combining marks stably by combining class. `scratch` must hold `count` entries. */
static void sort_marks(classed_point *marks, size_t count, classed_point *scratch)
{
    if (count <= INSERTION_SORT_MAX) {
        for (size_t i = 1; i < count; i++) {
            uint32_t mark = marks[i];
            size_t slot = i;
            for (; slot && marks[slot - 1] >> CLASS_SHIFT > mark >> CLASS_SHIFT; slot--)
                marks[slot] = marks[slot - 1];
            marks[slot] = mark;
        }
        return;
    }
    /* Counting sort: crawled text may have any number of marks on one letter, and insertion sort is quadratic. */
    size_t offsets[257] = {0};
    for (size_t i = 0; i < count; i++)
        offsets[(marks[i] >> CLASS_SHIFT) + 1]++;
    for (size_t i = 1; i < 257; i++)
        offsets[i] += offsets[i - 1];
    for (size_t i = 0; i < count; i++)
        scratch[offsets[marks[i] >> CLASS_SHIFT]++] = marks[i];
    memcpy(marks, scratch, count * sizeof *marks);
}

/* Sorts each run of combining marks by class. Uses the memory after points[count - 1] as scratch space. */
static void order_canonically(classed_point *points, size_t count)
{
    for (size_t start = 0; start < count; start++) {
        size_t end = start;
        while (end < count && points[end] >> CLASS_SHIFT)
            end++;
        if (end - start > 1)
            sort_marks(points + start, end - start, points + count);
        start = end;
    }
}

/* Returns the primary composite of two code points, or 0. */
static uint32_t composite_of(uint32_t first, uint32_t second)
{
    if (!(property_of(second) & MR_NORMALIZE_COMPOSES_BACKWARD))
        return 0;
    /* Hangul syllables are computed: leading consonant + vowel, then syllable + trailing consonant. */
    if (first - LEADING_FIRST < LEADINGS && second - VOWEL_FIRST < VOWELS)
        return SYLLABLE_FIRST + ((first - LEADING_FIRST) * VOWELS + second - VOWEL_FIRST) * TRAILINGS;
    if (first - SYLLABLE_FIRST < SYLLABLES && (first - SYLLABLE_FIRST) % TRAILINGS == 0)
        return second - TRAILING_NONE - 1 < TRAILINGS - 1 ? first + second - TRAILING_NONE : 0;
    /* Look up all other pairs by binary search. */
    const uint64_t pair = (uint64_t)first << POINT_BITS | second;
    const uint64_t *entry = mr_normalize_composites;
    for (size_t count = mr_normalize_composite_count; count > 1; count -= count / 2)
        entry += entry[count / 2] >> POINT_BITS <= pair ? count / 2 : 0;
    return *entry >> POINT_BITS == pair ? (uint32_t)(*entry & POINT_MASK) : 0;
}

/* Applies the canonical composition algorithm (Unicode 16.0, D117) in place, and returns the new length. */
static size_t compose(classed_point *points, size_t count)
{
    classed_point *starter = NULL;
    classed_point *out = points;
    for (size_t i = 0; i < count; i++) {
        uint32_t point = points[i];
        int reaches_starter = starter && (out == starter + 1 || out[-1] >> CLASS_SHIFT < point >> CLASS_SHIFT);
        uint32_t composite = reaches_starter ? composite_of(*starter, point & POINT_MASK) : 0;
        if (composite) {
            *starter = composite;
            continue;
        }
        if (!(point >> CLASS_SHIFT))
            starter = out;
        *out++ = point;
    }
    return (size_t)(out - points);
}

/* Normalizes the text from *cursor up to the next stable character, which cannot interact with the text before it.
 * Advances *cursor, and returns the number of bytes written, or MR_NORMALIZE_NO_ROOM. */
static size_t normalize_segment(mr_normal_form form, const uint8_t **cursor, const uint8_t *end, uint8_t *out,
                                size_t capacity)
{
    classed_point *points = (classed_point *)out;
    size_t count = 0;
    while (*cursor < end && character_size(*cursor, end)) {
        const uint8_t *next = *cursor;
        uint32_t point = mr_utf8_next(&next);
        if (count && is_stable(form, property_of(point)))
            break;
        if (2 * (count + DECOMPOSED_MAX) * sizeof *points > capacity)
            return MR_NORMALIZE_NO_ROOM;
        count += decompose(point, form >= MR_NFKC, points + count);
        *cursor = next;
    }
    order_canonically(points, count);
    if (form == MR_NFC || form == MR_NFKC)
        count = compose(points, count);
    size_t size = 0;
    for (size_t i = 0; i < count; i++) { /* encode in place: at most 4 bytes each, so no unread point is overwritten */
        uint32_t point = points[i] & POINT_MASK;
        mr_utf8_put(out + size, point, mr_utf8_point_size(point));
        size += mr_utf8_point_size(point);
    }
    return size;
}

size_t mr_normalize(mr_normal_form form, const uint8_t *text, size_t size, size_t unchanged, uint8_t *out,
                    size_t capacity)
{
    const uint8_t *cursor = text;
    const uint8_t *end = text + size;
    size_t used = 0;
    if (!unchanged)
        unchanged = mr_normalize_check(form, text, size);
    /* Alternate between copying unchanged text and normalizing one segment. */
    while (unchanged <= capacity - used) {
        if (unchanged)
            memcpy(out + used, cursor, unchanged);
        used += unchanged;
        cursor += unchanged;
        if (cursor == end)
            return used;
        size_t written = normalize_segment(form, &cursor, end, out + used, capacity - used);
        if (written == MR_NORMALIZE_NO_ROOM)
            break;
        used += written;
        unchanged = mr_normalize_check(form, cursor, (size_t)(end - cursor));
    }
    return MR_NORMALIZE_NO_ROOM;
}
