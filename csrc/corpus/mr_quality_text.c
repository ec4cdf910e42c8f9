#include "corpus/mr_quality_text.h"

#include "base/mr_cpu.h"
#include "corpus/mr_quality_characters.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

enum { APOSTROPHE = 0x2019, BULLET = 0x2022, ELLIPSIS = 0x2026 };

/* Returns a mask of the bytes in data[0, 64) for which low <= (byte | fold) <= high. */
typedef uint64_t (*range_fn)(const uint8_t *data, uint8_t fold, uint8_t low, uint8_t high);

/* The character classes of 64 bytes, one bit per byte. `valid` marks the bytes inside the text, and `continuation` the
 * UTF-8 continuation bytes. The other masks mark only the first byte of a character. */
typedef struct {
    uint64_t valid, continuation, space, line_feed, breaks, letter, alphanumeric, dot, dash, bullet, ellipsis, hash;
} classes;

/* The carry bits from one 64-byte lane to the next: one for each call of next_positions() and propagate(). */
typedef struct {
    uint64_t space, in_word, alphanumeric, joined, dot, dash, no_letter, symbols, indent, trailing;
} carries;

ALWAYS_INLINE uint32_t popcount(uint64_t mask)
{
    return (uint32_t)__builtin_popcountll(mask);
}
ALWAYS_INLINE uint32_t lowest_bit(uint64_t mask)
{
    return (uint32_t)__builtin_ctzll(mask);
}

/* Returns the positions that directly follow a set bit of `mask`. *carry passes the top bit to the next 64 bytes. */
ALWAYS_INLINE uint64_t next_positions(uint64_t mask, uint64_t *carry)
{
    uint64_t moved = mask << 1 | *carry;
    *carry = mask >> 63;
    return moved;
}

/* Returns the positions that follow a bit of `from` with only bits of `through` in between, using the carry chain of an
 * addition. The masks must be disjoint. *carry continues the chain in the next 64 bytes. */
ALWAYS_INLINE uint64_t propagate(uint64_t from, uint64_t through, uint64_t *carry)
{
    uint64_t sum = through + next_positions(from, carry);
    *carry |= sum < through;
    return sum ^ through;
}

/* Computes the character class masks of the 64 bytes at `data`. `remaining` is the number of bytes left in the text. */
ALWAYS_INLINE classes classify(const uint8_t *data, uint32_t remaining, range_fn range)
{
    uint64_t valid = remaining < 64 ? ~(UINT64_MAX << remaining) : UINT64_MAX;
    classes is = {.valid = valid};
    is.breaks = is.line_feed = range(data, 0, '\n', '\n') & valid;
    is.space = range(data, 0, ' ', ' ') | range(data, 0, '\t', '\t') | is.line_feed | ~valid;
    is.letter = range(data, 0x20, 'a', 'z') & valid;
    is.alphanumeric = range(data, 0, '0', '9') & valid;
    is.dot = range(data, 0, '.', '.') & valid;
    is.bullet = is.dash = range(data, 0, '-', '-') & valid;
    is.hash = range(data, 0, '#', '#') & valid;
    /* Control characters and non-ASCII characters are decoded one at a time, unless the lead byte is conclusive. */
    uint64_t unclassified = ~(range(data, 0, ' ', 0x7F) | is.space);
    if (unclassified) {
        is.continuation = range(data, 0, 0x80, 0xBF) & valid;
        is.letter |= (range(data, 0, 0xD0, 0xD1) | range(data, 0, 0xE5, 0xE9)) & valid; /* most of Cyrillic and Han */
        for (unclassified &= ~(is.continuation | is.letter); unclassified; unclassified &= unclassified - 1) {
            uint32_t i = lowest_bit(unclassified), point = mr_quality_decode(data + i);
            uint64_t bit = unclassified & -unclassified;
            if (mr_quality_is_letter(point)) {
                is.letter |= bit;
            } else if (mr_quality_is_space(point)) {
                is.space |= bit;
                if (mr_quality_is_break(point) && !(point == '\r' && i + 1 < remaining && data[i + 1] == '\n'))
                    is.breaks |= bit;
            } else {
                is.alphanumeric |= mr_quality_is_alphanumeric(point) ? bit : 0;
                is.bullet |= point == BULLET ? bit : 0;
                is.ellipsis |= point == ELLIPSIS ? bit : 0;
            }
        }
    }
    is.alphanumeric |= is.letter;
    return is;
}

/* Returns a mask of the characters that do not start a new word when symbols count as separate words. These are all but
 * the first character of a run of alphanumerics, of dots or of dashes. An alphanumeric run may contain single joiners
 * (. _ / ' : @), as in "don't". */
ALWAYS_INLINE uint64_t word_continuations(const uint8_t *data, uint32_t remaining, const classes *is, carries *carry)
{
    uint64_t joined = is->alphanumeric, candidates = propagate(joined, is->continuation, &carry->alphanumeric);
    for (candidates &= ~(joined | is->continuation | is->space | is->space >> 1); candidates;
         candidates &= candidates - 1) {
        uint32_t i = lowest_bit(candidates), point = mr_quality_decode(data + i), next = i + mr_quality_width(data[i]);
        int joins = point == '.' || point == '_' || point == '/' || point == '\'' || point == ':' || point == '@' ||
                    point == APOSTROPHE;
        if (joins && next < remaining && mr_quality_is_alphanumeric(mr_quality_decode(data + next)))
            joined |= candidates & -candidates;
    }
    return (joined & propagate(joined, is->continuation, &carry->joined)) |
           (is->dot & next_positions(is->dot, &carry->dot)) | (is->dash & next_positions(is->dash, &carry->dash));
}

/* Fills text->lanes and counts characters, words and lines in one pass, 64 bytes at a time. With `punctuation`, symbols
 * count as separate words. */
ALWAYS_INLINE void scan(mr_quality_text *text, int punctuation, range_fn range)
{
    mr_quality_text result = {.bytes = text->bytes, .size = text->size, .lanes = text->lanes};
    carries carry = {.indent = 1};
    uint64_t last_dots = 0;
    uint32_t visible = 0, chunks = 0, letterless_words = 0, symbol_words = 0, symbol_characters = 0, next_ellipsis = 0;
    for (uint32_t offset = 0; offset <= result.size; offset += 64) {
        /* Find the word starts, and store this lane's masks and running counts. */
        classes is = classify(result.bytes + offset, result.size - offset, range);
        uint64_t in_word = ~(is.space | (propagate(is.space, is.continuation, &carry.space) & is.continuation));
        uint64_t visible_mask = in_word & ~is.continuation, chunk = in_word & ~next_positions(in_word, &carry.in_word),
                 starts = chunk;
        if (punctuation)
            starts |= visible_mask & ~word_continuations(result.bytes + offset, result.size - offset, &is, &carry);
        result.lanes[offset / 64] = (mr_quality_lane){
            {is.valid & ~is.continuation, visible_mask, starts, chunk, in_word, is.valid & ~is.line_feed, is.breaks},
            {result.characters, visible, result.words, chunks},
        };
        result.characters += popcount(is.valid & ~is.continuation);
        visible += popcount(visible_mask);
        result.words += popcount(starts);
        chunks += popcount(chunk);
        result.hashes += popcount(is.hash);

        /* Count the words without a letter, and the words of only symbols. A word lacks a class if a bit propagates
         * from its start to its end through bytes outside that class. */
        uint64_t inner = in_word & ~starts;
        letterless_words += popcount(propagate(starts & ~is.letter, inner & ~is.letter, &carry.no_letter) & ~inner);
        uint64_t ends = propagate(starts & ~is.alphanumeric, inner & ~is.alphanumeric, &carry.symbols) & ~inner;
        uint64_t single_byte_ends = ends & starts << 1;
        symbol_words += popcount(ends);
        symbol_characters += popcount(single_byte_ends);
        for (ends ^= single_byte_ends; ends; ends &= ends - 1) {
            uint32_t end = offset + lowest_bit(ends);
            symbol_characters +=
                mr_quality_count(text, MR_BYTE_VISIBLE, mr_quality_last(text, MR_BYTE_WORD, 0, end) - 1, end);
        }

        /* Count lines, lines that start with a bullet or end with an ellipsis, and non-overlapping ellipses. */
        uint64_t third_dots = is.dot & (is.dot << 1 | last_dots >> 63) & (is.dot << 2 | last_dots >> 62);
        uint64_t blank = is.valid & ~(visible_mask | is.breaks);
        last_dots = is.dot;
        result.lines += popcount(is.breaks);
        result.bullet_lines += popcount(propagate(is.breaks, blank, &carry.indent) & is.bullet);
        if (third_dots | is.ellipsis | carry.trailing) {
            result.ellipsis_lines +=
                popcount(propagate(third_dots | is.ellipsis, blank, &carry.trailing) & ~(blank | visible_mask));
            result.ellipses += popcount(is.ellipsis);
            for (; third_dots; third_dots &= third_dots - 1) {
                if (offset + lowest_bit(third_dots) >= next_ellipsis) {
                    next_ellipsis = offset + lowest_bit(third_dots) + 3;
                    result.ellipses++;
                }
            }
        }
    }
    /* Count a last line that has no line break. */
    uint32_t last = mr_quality_last(text, MR_BYTE_CHARACTER, 0, result.size);
    result.lines += last && mr_quality_first(text, MR_BYTE_BREAK, last - 1, last) == last;
    result.alphabetic_words = result.words - letterless_words;
    result.alphanumeric_words = result.words - symbol_words;
    result.alphanumeric_word_chars = visible - symbol_characters;
    *text = result;
}

/* Appends base + i to `to` for each set bit i of `mask`, and returns the new end. Writes `step` entries at a time,
 * possibly past that end, so that the loop usually runs once. */
ALWAYS_INLINE uint32_t *append_offsets(uint32_t *to, uint64_t mask, uint32_t base, unsigned step)
{
    uint32_t *end = to + popcount(mask);
    do {
        for (unsigned i = 0; i < step; i++, mask &= mask - 1) {
            uint32_t offset = base + lowest_bit(mask | UINT64_C(1) << 63);
            __asm__("" : "+r"(offset)); /* stops GCC from vectorizing the stores, which is slower */
            *to++ = offset;
        }
    } while (mask);
    return end;
}

/* Writes the start and end offsets of each non-empty, LF-delimited line to text->edges. */
ALWAYS_INLINE void find_runs(mr_quality_text *text)
{
    uint32_t *edge = text->edges;
    uint64_t carry = 0;
    for (uint32_t offset = 0; offset <= text->size; offset += 64) {
        uint64_t in_line = text->lanes[offset / 64].mask[MR_BYTE_IN_LINE];
        edge = append_offsets(edge, in_line ^ next_positions(in_line, &carry), offset, 6);
    }
    text->runs = (uint32_t)((edge - text->edges) / 2);
}

/* Finds the boundaries of all words, and fills text->starts and the prefix hashes text->prefixes. */
ALWAYS_INLINE void hash_words(mr_quality_text *text)
{
    uint32_t *ends = text->work, *start = text->starts, *end = ends;
    uint64_t carry = 0, prefix = text->prefixes[0] = 0;
    for (uint32_t offset = 0; offset <= text->size; offset += 64) {
        const uint64_t *mask = text->lanes[offset / 64].mask;
        uint64_t in_word = mask[MR_BYTE_IN_WORD];
        start = append_offsets(start, mask[MR_BYTE_WORD], offset, 12);
        end = append_offsets(end, next_positions(in_word, &carry) & (mask[MR_BYTE_WORD] | ~in_word), offset, 12);
    }
    start[0] = start[1] = start[2] = start[3] = text->size;
    for (size_t i = 0; i < text->words; i++) {
        prefix = prefix * MR_QUALITY_BASE + mr_quality_hash(text->bytes + text->starts[i], ends[i] - text->starts[i]);
        text->prefixes[i + 1] = prefix;
    }
}

#define DEFINE_PATH(name, TARGET)                                          \
    TARGET static void scan_##name(mr_quality_text *text, int punctuation) \
    {                                                                      \
        scan(text, punctuation, range_##name);                             \
    }                                                                      \
    TARGET static void find_runs_##name(mr_quality_text *text)             \
    {                                                                      \
        find_runs(text);                                                   \
    }                                                                      \
    TARGET static void hash_words_##name(mr_quality_text *text)            \
    {                                                                      \
        hash_words(text);                                                  \
    }                                                                      \
    const mr_quality_path mr_quality_##name = {scan_##name, find_runs_##name, hash_words_##name};

/* Returns a mask of the bytes in data[0, 64) for which low <= (byte | fold) <= high. */
static inline uint64_t range_scalar(const uint8_t *data, uint8_t fold, uint8_t low, uint8_t high)
{
    const mr_quality_bytes bits = {1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128};
    uint64_t mask = 0, halves[2];
    for (unsigned i = 0; i < 64; i += 16) {
        mr_quality_bytes matches = bits & ((mr_quality_load(data + i) | fold) - low <= (uint8_t)(high - low));
        memcpy(halves, &matches, sizeof halves);
        for (unsigned half = 0; half < 2; half++)
            mask |= halves[half] * 0x0101010101010101u >> 56 << (i + 8 * half); /* the multiplication sums the bytes */
    }
    return mask;
}

DEFINE_PATH(scalar, )

#if defined(__x86_64__)
#include <immintrin.h>

/* Returns a mask of the bytes in data[0, 64) for which low <= (byte | fold) <= high. */
MR_TARGET_AVX2 static inline uint64_t range_avx2(const uint8_t *data, uint8_t fold, uint8_t low, uint8_t high)
{
    uint64_t mask = 0;
    for (unsigned i = 0; i < 64; i += 32) {
        __m256i bytes = _mm256_or_si256(_mm256_loadu_si256((const void *)(data + i)), _mm256_set1_epi8((char)fold));
        /* Map `high` to 127, so that one signed comparison tests both bounds. */
        __m256i biased = _mm256_add_epi8(bytes, _mm256_set1_epi8((char)(127 - high)));
        __m256i matches = low == high ? _mm256_cmpeq_epi8(bytes, _mm256_set1_epi8((char)low))
                                      : _mm256_cmpgt_epi8(biased, _mm256_set1_epi8((char)(126 - high + low)));
        mask |= (uint64_t)(uint32_t)_mm256_movemask_epi8(matches) << i;
    }
    return mask;
}

DEFINE_PATH(avx2, MR_TARGET_AVX2)
#endif
