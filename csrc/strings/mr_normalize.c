#include "strings/mr_normalize.h"

#include "strings/mr_normalize_tables.h"
#include "base/mr_utf8.h"

/* Hangul syllables are a leading consonant, a vowel and perhaps a trailing consonant (Unicode 16.0, section 3.12). */
enum { SYLLABLE_FIRST = 0xAC00, LEADING_FIRST = 0x1100, VOWEL_FIRST = 0x1161, TRAILING_NONE = 0x11A7 };
enum { LEADINGS = 19, VOWELS = 21, TRAILINGS = 28, SYLLABLES = LEADINGS * VOWELS * TRAILINGS };

enum { POINT_BITS = 21, POINT_MASK = (1 << POINT_BITS) - 1, CLASS_SHIFT = 24 };
enum { DECOMPOSED_MAX = 18 /* of U+FDFA */, INSERTION_SORT_MAX = 32 };

/* A code point below its combining class. It lies in the output, at any address. */
typedef uint32_t __attribute__((aligned(1), may_alias)) classed_point;

static inline unsigned property_of(uint32_t point)
{
    if (point >= MR_NORMALIZE_END)
        return 0;
    return mr_normalize_properties[mr_normalize_property_index[point / 128] * 128u + point % 128];
}

static inline int is_stable(mr_normal_form form, unsigned property)
{
    return !(property & (0xFFu | (unsigned)MR_NORMALIZE_FAILS_CHECK << form));
}

/* Returns the size of the character at `at`, or 0 if there is none. Unlike mr_utf8_size(), it takes ASCII too. */
static inline size_t character_size(const uint8_t *at, const uint8_t *end)
{
    return *at < 0x80 ? 1 : mr_utf8_size(at, (size_t)(end - at));
}

static inline const uint8_t *skip_ascii(const uint8_t *at, const uint8_t *end)
{
    const uint64_t high_bits = 0x8080808080808080u;
    while (end - at >= 16 && !((mr_bytes_load(at, 8) | mr_bytes_load(at + 8, 8)) & high_bits))
        at += 16;
    while (end - at >= 8) {
        uint64_t beyond_ascii = mr_bytes_load(at, 8) & high_bits;
        if (beyond_ascii)
            return at + __builtin_ctzll(beyond_ascii) / 8;
        at += 8;
    }
    while (at < end && *at < 0x80)
        at++;
    return at;
}

/* Returns the code point at *at, which is not ASCII, and advances *at; or 0, if that is not UTF-8. */
static inline uint32_t next_valid(const uint8_t **at, const uint8_t *end)
{
    if (end - *at >= 4) { /* the scripts of Asia have three bytes, which one load decodes and checks */
        uint32_t bytes = (uint32_t)mr_bytes_load(*at, 4);
        uint32_t point = (bytes & 0x0F) << 12 | (bytes >> 2 & 0xFC0) | (bytes >> 16 & 0x3F);
        if (__builtin_expect((bytes & 0xC0C0F0) == 0x8080E0 && point >= 0x800 && point >> 11 != 0xD800 >> 11, 1)) {
            *at += 3;
            return point;
        }
    }
    return mr_utf8_size(*at, (size_t)(end - *at)) ? mr_utf8_next(at) : 0;
}

/* Returns the start of the last stable character before `at`, or of the characters behind the last invalid byte. */
static const uint8_t *segment_start(const uint8_t *valid_from, const uint8_t *at)
{
    while (at > valid_from) {
        do
            at--;
        while ((*at & 0xC0) == 0x80);
        const uint8_t *character = at;
        if (!(property_of(mr_utf8_next(&character)) & 0xFF))
            break;
    }
    return at;
}

size_t mr_normalize_check(mr_normal_form form, const uint8_t *text, size_t size)
{
    const uint8_t *at = text;
    const uint8_t *end = text + size;
    const uint8_t *valid_from = text;
    const unsigned fails_check = (unsigned)MR_NORMALIZE_FAILS_CHECK << form;
    unsigned last_class = 0;
    while (at < end) {
        if (*at < 0x80) {
            at = skip_ascii(at + 1, end);
            last_class = 0;
            continue;
        }
        const uint8_t *character = at;
        uint32_t point = next_valid(&at, end);
        if (__builtin_expect(!point, 0)) {
            valid_from = ++at;
            last_class = 0;
            continue;
        }
        /* A stable character has the class 0, which wraps around here. Marks are too frequent in Thai for a branch. */
        unsigned property = property_of(point);
        int is_out_of_order = last_class > (uint8_t)(property - 1) + 1u;
        if (__builtin_expect((property & fails_check) || is_out_of_order, 0))
            return (size_t)(segment_start(valid_from, character) - text);
        last_class = property & 0xFF;
    }
    return size;
}

/* ---- one segment ----------------------------------------------------------------------------- */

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

/* Sorts combining marks by their classes, stably. `spare` has room for as many. */
static void sort_marks(classed_point *marks, size_t count, classed_point *spare)
{
    if (count <= INSERTION_SORT_MAX) {
        for (size_t i = 1; i < count; i++) {
            uint32_t mark = marks[i];
            size_t place = i;
            for (; place && marks[place - 1] >> CLASS_SHIFT > mark >> CLASS_SHIFT; place--)
                marks[place] = marks[place - 1];
            marks[place] = mark;
        }
        return;
    }
    /* Crawled text may have any number of marks on one letter, on which an insertion sort would be quadratic. */
    size_t places[257] = {0};
    for (size_t i = 0; i < count; i++)
        places[(marks[i] >> CLASS_SHIFT) + 1]++;
    for (size_t i = 1; i < 257; i++)
        places[i] += places[i - 1];
    for (size_t i = 0; i < count; i++)
        spare[places[marks[i] >> CLASS_SHIFT]++] = marks[i];
    memcpy(marks, spare, count * sizeof *marks);
}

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
    if (first - LEADING_FIRST < LEADINGS && second - VOWEL_FIRST < VOWELS)
        return SYLLABLE_FIRST + ((first - LEADING_FIRST) * VOWELS + second - VOWEL_FIRST) * TRAILINGS;
    if (first - SYLLABLE_FIRST < SYLLABLES && (first - SYLLABLE_FIRST) % TRAILINGS == 0)
        return second - TRAILING_NONE - 1 < TRAILINGS - 1 ? first + second - TRAILING_NONE : 0;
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

/* Normalizes the character at *at and those up to the next stable one, and advances *at. Returns as mr_normalize(). */
static size_t normalize_segment(mr_normal_form form, const uint8_t **at, const uint8_t *end, uint8_t *out, size_t room)
{
    classed_point *points = (classed_point *)out;
    size_t count = 0;
    while (*at < end && character_size(*at, end)) {
        const uint8_t *next = *at;
        uint32_t point = mr_utf8_next(&next);
        if (count && is_stable(form, property_of(point)))
            break;
        if (2 * (count + DECOMPOSED_MAX) * sizeof *points > room)
            return MR_NORMALIZE_NO_ROOM;
        count += decompose(point, form >= MR_NFKC, points + count);
        *at = next;
    }
    order_canonically(points, count);
    if (form == MR_NFC || form == MR_NFKC)
        count = compose(points, count);
    size_t size = 0;
    for (size_t i = 0; i < count; i++) { /* UTF-8 has at most 4 bytes, so it never overtakes the points */
        uint32_t point = points[i] & POINT_MASK;
        mr_utf8_put(out + size, point, mr_utf8_point_size(point));
        size += mr_utf8_point_size(point);
    }
    return size;
}

size_t mr_normalize(mr_normal_form form, const uint8_t *text, size_t size, size_t unchanged, uint8_t *out, size_t room)
{
    const uint8_t *at = text;
    const uint8_t *end = text + size;
    size_t used = 0;
    if (!unchanged)
        unchanged = mr_normalize_check(form, text, size);
    while (unchanged <= room - used) {
        if (unchanged)
            memcpy(out + used, at, unchanged);
        used += unchanged;
        at += unchanged;
        if (at == end)
            return used;
        size_t written = normalize_segment(form, &at, end, out + used, room - used);
        if (written == MR_NORMALIZE_NO_ROOM)
            break;
        used += written;
        unchanged = mr_normalize_check(form, at, (size_t)(end - at));
    }
    return MR_NORMALIZE_NO_ROOM;
}
