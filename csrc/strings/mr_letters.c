#include "strings/mr_letters.h"

#include "strings/mr_case_tables.h"
#include "strings/mr_letter_tables.h"
#include "base/mr_utf8.h"

#define INLINE static inline __attribute__((always_inline))
#define REPEAT_BYTE(byte) (0x0101010101010101ull * (byte))

enum { SIGMA = 0x3A3, FINAL_SIGMA = 0x3C2, NON_JOINER = 0x200C, JOINER = 0x200D };

/* Decodes the code point at *pos, and advances *pos past it. */
INLINE uint32_t next_point(mr_string text, size_t *pos)
{
    uint32_t point = text.at[(*pos)++];
    if (point < 0x80)
        return point;
    unsigned left = 1u + (point >= 0xE0) + (point >= 0xF0);
    for (point &= 0x3Fu >> left; left && *pos < text.size; left--)
        point = point << 6 | (text.at[(*pos)++] & 0x3F);
    return point;
}

/* Returns the MR_LETTER_... bits of a code point. */
INLINE unsigned properties(uint32_t point)
{
    return point < mr_letter_end ? mr_letter_properties[mr_letter_index[point >> 7] * 128u + (point & 127)] : 0;
}

/* ---- case ------------------------------------------------------------------------------------ */

/* Copies up to 8 bytes, flipping the case of the 26 letters that start at `first` ('a' or 'A'); see mr_lower.h. Returns
 * the original bytes, so that the caller can check that they are ASCII. */
INLINE uint64_t flip_case(uint8_t *to, const uint8_t *from, size_t size, uint64_t first)
{
    uint64_t bytes = mr_bytes_load(from, size);
    uint64_t flipped =
        bytes ^
        (((bytes + REPEAT_BYTE(0x80 - first)) ^ (bytes + REPEAT_BYTE(0x80 - first - 26))) & REPEAT_BYTE(0x80)) >> 2;
    memcpy(to, &flipped, size);
    return bytes;
}

/* Converts the case of an ASCII prefix of the text, a word at a time. Returns the number of bytes converted. */
INLINE size_t flip_ascii(uint8_t *to, mr_string text, uint64_t first)
{
    size_t pos = 0, size = text.size;
    if (size >= 8) {
        for (; pos + 8 < size; pos += 8)
            if (flip_case(to + pos, text.at + pos, 8, first) & REPEAT_BYTE(0x80))
                return pos;
        uint8_t last[8];
        if (flip_case(last, text.at + size - 8, 8, first) & REPEAT_BYTE(0x80))
            return pos;
        memcpy(to + size - 8, last, 8);
        return size;
    }
    if (size < 4)
        return 0;
    return (flip_case(to, text.at, 4, first) | flip_case(to + size - 4, text.at + size - 4, 4, first)) &
                   REPEAT_BYTE(0x80)
               ? 0
               : size;
}

/* Returns whether the sigma at [start, end) ends a word: skipping case-ignorable characters, a cased letter precedes it
 * and none follows it. */
static int is_final_sigma(mr_string text, size_t start, size_t end)
{
    unsigned before = MR_LETTER_CASE_IGNORABLE, after = MR_LETTER_CASE_IGNORABLE;
    while (start && before & MR_LETTER_CASE_IGNORABLE) {
        while (--start && (text.at[start] & 0xC0) == 0x80)
            continue;
        before = properties(next_point(text, &(size_t){start}));
    }
    while (end < text.size && after & MR_LETTER_CASE_IGNORABLE)
        after = properties(next_point(text, &end));
    unsigned mask = MR_LETTER_CASED | MR_LETTER_CASE_IGNORABLE;
    return (before & mask) == MR_LETTER_CASED && (after & mask) != MR_LETTER_CASED;
}

INLINE uint8_t *put_utf8(uint8_t *to, uint32_t point)
{
    unsigned size = mr_utf8_point_size(point);
    mr_utf8_put(to, point, size);
    return to + size;
}

/* Writes the case mapping of an MR_LETTER_SPECIAL code point, found by binary search. Returns the end of the output. */
static uint8_t *put_special(uint8_t *to, uint32_t point, mr_letter_case target_case)
{
    size_t index = 0;
    for (size_t left = mr_letter_specials; left > 1; left -= left / 2)
        index += mr_letter_special[index + left / 2][0] <= point ? left / 2 : 0;
    const uint16_t *points = mr_letter_special[index] + 1 + 3 * target_case;
    for (size_t i = 0; i < 3 && points[i]; i++)
        to = put_utf8(to, points[i]);
    return to;
}

size_t mr_letters_change(uint8_t *out, mr_string text, mr_letter_case target_case)
{
    size_t pos = target_case == MR_TITLE_CASE ? 0 : flip_ascii(out, text, target_case == MR_UPPER_CASE ? 'a' : 'A');
    uint8_t *to = out + pos;
    for (mr_letter_case current_case = target_case; pos < text.size;) {
        size_t start = pos;
        uint32_t point = next_point(text, &pos);
        unsigned is_alphabetic = (point | 0x20) - 'a' < 26;
        if (point < 0x80) {
            /* For an ASCII letter, set the lower-case bit, then clear it unless lower case is required. */
            *to++ = (uint8_t)((point | is_alphabetic << 5) ^ (is_alphabetic & (current_case != MR_LOWER_CASE)) << 5);
        } else {
            unsigned flags = properties(point);
            is_alphabetic = !!(flags & MR_LETTER_ALPHABETIC);
            if (flags & MR_LETTER_SPECIAL) {
                to = put_special(to, point, current_case);
            } else if (point == SIGMA && current_case == MR_LOWER_CASE && is_final_sigma(text, start, pos)) {
                to = put_utf8(to, FINAL_SIGMA);
            } else {
                unsigned kind = point < MR_CASE_END ? mr_case_kind[mr_case_index[point >> 6] * 64u + (point & 63)] : 0;
                to = put_utf8(to, point + (uint32_t)mr_case_step[kind][current_case != MR_LOWER_CASE]);
            }
        }
        /* After a letter, title case becomes lower case. */
        current_case = (mr_letter_case)(target_case & ~(is_alphabetic << 1));
    }
    return (size_t)(to - out);
}

/* ---- grapheme clusters ----------------------------------------------------------------------- */

/* Returns whether two adjacent characters belong to one Hangul syllable (UAX #29, rules GB6 to GB8). */
static int continues_syllable(mr_break previous, mr_break current)
{
    if (previous == MR_BREAK_L)
        return current >= MR_BREAK_L && current <= MR_BREAK_LVT && current != MR_BREAK_T;
    if (previous == MR_BREAK_LV || previous == MR_BREAK_V)
        return current == MR_BREAK_V || current == MR_BREAK_T;
    return (previous == MR_BREAK_LVT || previous == MR_BREAK_T) && current == MR_BREAK_T;
}

/* Returns the end of the extended grapheme cluster (UAX #29) that starts at `pos`. */
static size_t cluster_end(mr_string text, size_t pos)
{
    uint32_t last = next_point(text, &pos);
    /* `base` is the class of the last non-extending character. */
    mr_break previous = properties(last) & MR_LETTER_BREAK, base = previous;
    if (previous == MR_BREAK_CONTROL)
        return pos + (last == '\r' && pos < text.size && text.at[pos] == '\n');
    for (int is_linked = 0; pos < text.size;) {
        size_t end = pos;
        uint32_t point = next_point(text, &pos);
        mr_break current = properties(point) & MR_LETTER_BREAK;
        /* The cluster continues before a mark, after a prepended character, and inside a flag, an emoji sequence, an
         * Indic conjunct or a Hangul syllable. */
        int is_flag = current == MR_BREAK_REGIONAL && previous == current && base == current;
        int is_joined = current >= MR_BREAK_SPACING || (previous == MR_BREAK_PREPEND && current != MR_BREAK_CONTROL) ||
                        is_flag || (current == MR_BREAK_PICTOGRAPHIC && base == current && last == JOINER) ||
                        (current == MR_BREAK_CONSONANT && base == current && is_linked) ||
                        continues_syllable(previous, current);
        if (!is_joined)
            return end;
        /* Reset `base` once a flag is complete, or a conjunct or emoji sequence is interrupted. */
        if (current < MR_BREAK_EXTEND)
            base = is_flag ? MR_BREAK_OTHER : current;
        else if (base == MR_BREAK_CONSONANT ? point == NON_JOINER : last == JOINER)
            base = MR_BREAK_OTHER;
        is_linked = current == MR_BREAK_LINKER || (is_linked && current == MR_BREAK_EXTEND);
        previous = current;
        last = point;
    }
    return pos;
}

void mr_letters_reverse(uint8_t *out, mr_string text)
{
    for (size_t pos = 0; pos < text.size;) {
        uint8_t byte = text.at[pos], following = pos + 1 < text.size ? text.at[pos + 1] : 0;
        /* Fast path: an ASCII byte other than CR is a whole cluster if ASCII follows it. */
        if (byte != '\r' && (byte | following) < 0x80) {
            out[text.size - ++pos] = byte;
            continue;
        }
        size_t end = cluster_end(text, pos);
        mr_bytes_copy(out + text.size - end, text.at + pos, end - pos);
        pos = end;
    }
}
