#include "strings/mr_letters.h"

#include "strings/mr_case_tables.h"
#include "strings/mr_letter_tables.h"
#include "base/mr_utf8.h"

#define INLINE static inline __attribute__((always_inline))
#define EACH(byte) (0x0101010101010101ull * (byte))

enum { SIGMA = 0x3A3, FINAL_SIGMA = 0x3C2, NON_JOINER = 0x200C, JOINER = 0x200D };

/* Returns the code point at *at, and moves behind it. */
INLINE uint32_t next(mr_string text, size_t *at)
{
    uint32_t point = text.at[(*at)++];
    if (point < 0x80)
        return point;
    unsigned left = 1u + (point >= 0xE0) + (point >= 0xF0);
    for (point &= 0x3Fu >> left; left && *at < text.size; left--)
        point = point << 6 | (text.at[(*at)++] & 0x3F);
    return point;
}

INLINE unsigned properties(uint32_t point)
{
    return point < mr_letter_end ? mr_letter_properties[mr_letter_index[point >> 7] * 128u + (point & 127)] : 0;
}

/* ---- case ------------------------------------------------------------------------------------ */

/* Changes the case of the 26 letters from `first` on, in `size` bytes; see mr_lower.h. Returns the old bytes. */
INLINE uint64_t flip(uint8_t *to, const uint8_t *from, size_t size, uint64_t first)
{
    uint64_t bytes = mr_bytes_load(from, size);
    uint64_t made = bytes ^ (((bytes + EACH(0x80 - first)) ^ (bytes + EACH(0x80 - first - 26))) & EACH(0x80)) >> 2;
    memcpy(to, &made, size);
    return bytes;
}

/* Returns how many bytes at the beginning of a text it has written in another case, all of them ASCII. */
INLINE size_t flip_ascii(uint8_t *to, mr_string text, uint64_t first)
{
    size_t at = 0, size = text.size;
    if (size >= 8) {
        for (; at + 8 < size; at += 8)
            if (flip(to + at, text.at + at, 8, first) & EACH(0x80))
                return at;
        uint8_t last[8];
        if (flip(last, text.at + size - 8, 8, first) & EACH(0x80))
            return at;
        memcpy(to + size - 8, last, 8);
        return size;
    }
    if (size < 4)
        return 0;
    return (flip(to, text.at, 4, first) | flip(to + size - 4, text.at + size - 4, 4, first)) & EACH(0x80) ? 0 : size;
}

/* Whether a sigma ends a word: apart from what case ignores, a cased letter is before it, and none behind it. */
static int is_final(mr_string text, size_t start, size_t end)
{
    unsigned before = MR_LETTER_CASE_IGNORABLE, behind = MR_LETTER_CASE_IGNORABLE;
    while (start && before & MR_LETTER_CASE_IGNORABLE) {
        while (--start && (text.at[start] & 0xC0) == 0x80)
            continue;
        before = properties(next(text, &(size_t){start}));
    }
    while (end < text.size && behind & MR_LETTER_CASE_IGNORABLE)
        behind = properties(next(text, &end));
    unsigned both = MR_LETTER_CASED | MR_LETTER_CASE_IGNORABLE;
    return (before & both) == MR_LETTER_CASED && (behind & both) != MR_LETTER_CASED;
}

INLINE uint8_t *put(uint8_t *to, uint32_t point)
{
    unsigned size = mr_utf8_point_size(point);
    mr_utf8_put(to, point, size);
    return to + size;
}

static uint8_t *put_special(uint8_t *to, uint32_t point, mr_letter_case wanted)
{
    size_t at = 0;
    for (size_t left = mr_letter_specials; left > 1; left -= left / 2)
        at += mr_letter_special[at + left / 2][0] <= point ? left / 2 : 0;
    const uint16_t *points = mr_letter_special[at] + 1 + 3 * wanted;
    for (size_t i = 0; i < 3 && points[i]; i++)
        to = put(to, points[i]);
    return to;
}

size_t mr_letters_change(uint8_t *out, mr_string text, mr_letter_case wanted)
{
    size_t at = wanted == MR_TITLE_CASE ? 0 : flip_ascii(out, text, wanted == MR_UPPER_CASE ? 'a' : 'A');
    uint8_t *to = out + at;
    for (mr_letter_case now = wanted; at < text.size;) {
        size_t start = at;
        uint32_t point = next(text, &at);
        unsigned is_alphabetic = (point | 0x20) - 'a' < 26;
        if (point < 0x80) {
            *to++ = (uint8_t)((point | is_alphabetic << 5) ^ (is_alphabetic & (now != MR_LOWER_CASE)) << 5);
        } else {
            unsigned found = properties(point);
            is_alphabetic = !!(found & MR_LETTER_ALPHABETIC);
            if (found & MR_LETTER_SPECIAL) {
                to = put_special(to, point, now);
            } else if (point == SIGMA && now == MR_LOWER_CASE && is_final(text, start, at)) {
                to = put(to, FINAL_SIGMA);
            } else {
                unsigned kind = point < MR_CASE_END ? mr_case_kind[mr_case_index[point >> 6] * 64u + (point & 63)] : 0;
                to = put(to, point + (uint32_t)mr_case_step[kind][now != MR_LOWER_CASE]);
            }
        }
        now = (mr_letter_case)(wanted & ~(is_alphabetic << 1)); /* behind a letter, title case is lower case */
    }
    return (size_t)(to - out);
}

/* ---- grapheme clusters ----------------------------------------------------------------------- */

/* Rules GB6 to GB8: the parts of a Hangul syllable. */
static int is_syllable(mr_break before, mr_break now)
{
    if (before == MR_BREAK_L)
        return now >= MR_BREAK_L && now <= MR_BREAK_LVT && now != MR_BREAK_T;
    if (before == MR_BREAK_LV || before == MR_BREAK_V)
        return now == MR_BREAK_V || now == MR_BREAK_T;
    return (before == MR_BREAK_LVT || before == MR_BREAK_T) && now == MR_BREAK_T;
}

/* Returns the end of the cluster that begins at `at`. */
static size_t cluster_end(mr_string text, size_t at)
{
    uint32_t last = next(text, &at);
    mr_break before = properties(last) & MR_LETTER_BREAK, base = before; /* the last one that does not extend */
    if (before == MR_BREAK_CONTROL)
        return at + (last == '\r' && at < text.size && text.at[at] == '\n');
    for (int is_linked = 0; at < text.size;) {
        size_t end = at;
        uint32_t point = next(text, &at);
        mr_break now = properties(point) & MR_LETTER_BREAK;
        int is_flag = now == MR_BREAK_REGIONAL && before == now && base == now;
        int is_joined = now >= MR_BREAK_SPACING || (before == MR_BREAK_PREPEND && now != MR_BREAK_CONTROL) || is_flag ||
                        (now == MR_BREAK_PICTOGRAPHIC && base == now && last == JOINER) ||
                        (now == MR_BREAK_CONSONANT && base == now && is_linked) || is_syllable(before, now);
        if (!is_joined)
            return end;
        if (now < MR_BREAK_EXTEND)
            base = is_flag ? MR_BREAK_OTHER : now;
        else if (base == MR_BREAK_CONSONANT ? point == NON_JOINER : last == JOINER)
            base = MR_BREAK_OTHER;
        is_linked = now == MR_BREAK_LINKER || (is_linked && now == MR_BREAK_EXTEND);
        before = now;
        last = point;
    }
    return at;
}

void mr_letters_reverse(uint8_t *out, mr_string text)
{
    for (size_t at = 0; at < text.size;) {
        uint8_t byte = text.at[at], following = at + 1 < text.size ? text.at[at + 1] : 0;
        if (byte != '\r' && (byte | following) < 0x80) {
            out[text.size - ++at] = byte;
            continue;
        }
        size_t end = cluster_end(text, at);
        mr_bytes_copy(out + text.size - end, text.at + at, end - at);
        at = end;
    }
}
