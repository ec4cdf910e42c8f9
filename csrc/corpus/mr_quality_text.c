#include "corpus/mr_quality_text.h"

#include "base/mr_cpu.h"
#include "corpus/mr_quality_characters.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

enum { APOSTROPHE = 0x2019, BULLET = 0x2022, ELLIPSIS = 0x2026 };

/* Returns the mask of those of 64 bytes that, with the bits of `fold` set, are from `low` to `high`. */
typedef uint64_t (*range_fn)(const uint8_t *at, uint8_t fold, uint8_t low, uint8_t high);

/* The masks of a lane. Except in `valid` and `continued`, a character has the bit of its first byte only. */
typedef struct {
    uint64_t valid, continued, space, feed, breaks, letter, alphanumeric, dot, dash, bullet, ellipsis, hash;
} classes;

/* What a lane passes on to the next one: a bit for each use of shifted() and reached(). */
typedef struct {
    uint64_t space, in_word, alphanumeric, joined, dot, dash, no_letter, symbols, indent, trailing;
} carries;

ALWAYS_INLINE uint32_t ones(uint64_t mask)
{
    return (uint32_t)__builtin_popcountll(mask);
}
ALWAYS_INLINE uint32_t lowest(uint64_t mask)
{
    return (uint32_t)__builtin_ctzll(mask);
}

/* Returns the bytes that directly follow those of the mask. */
ALWAYS_INLINE uint64_t shifted(uint64_t mask, uint64_t *carry)
{
    uint64_t moved = mask << 1 | *carry;
    *carry = mask >> 63;
    return moved;
}

/* Returns the bytes that follow one of `from` with only bytes of `through` between. The two masks are disjoint. */
ALWAYS_INLINE uint64_t reached(uint64_t from, uint64_t through, uint64_t *carry)
{
    uint64_t sum = through + shifted(from, carry);
    *carry |= sum < through;
    return sum ^ through;
}

ALWAYS_INLINE classes classify(const uint8_t *at, uint32_t left, range_fn range)
{
    uint64_t valid = left < 64 ? ~(UINT64_MAX << left) : UINT64_MAX;
    classes is = {.valid = valid};
    is.breaks = is.feed = range(at, 0, '\n', '\n') & valid;
    is.space = range(at, 0, ' ', ' ') | range(at, 0, '\t', '\t') | is.feed | ~valid;
    is.letter = range(at, 0x20, 'a', 'z') & valid;
    is.alphanumeric = range(at, 0, '0', '9') & valid;
    is.dot = range(at, 0, '.', '.') & valid;
    is.bullet = is.dash = range(at, 0, '-', '-') & valid;
    is.hash = range(at, 0, '#', '#') & valid;
    uint64_t others = ~(range(at, 0, ' ', 0x7F) | is.space);
    if (others) {
        is.continued = range(at, 0, 0x80, 0xBF) & valid;
        is.letter |= (range(at, 0, 0xD0, 0xD1) | range(at, 0, 0xE5, 0xE9)) & valid; /* most of Cyrillic and Han */
        for (others &= ~(is.continued | is.letter); others; others &= others - 1) {
            uint32_t i = lowest(others), point = mr_quality_decode(at + i);
            uint64_t bit = others & -others;
            if (mr_quality_is_letter(point)) {
                is.letter |= bit;
            } else if (mr_quality_is_space(point)) {
                is.space |= bit;
                if (mr_quality_is_break(point) && !(point == '\r' && i + 1 < left && at[i + 1] == '\n'))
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

/* Returns the characters that continue a word although symbols are words of their own. */
ALWAYS_INLINE uint64_t attached(const uint8_t *at, uint32_t left, const classes *is, carries *carry)
{
    uint64_t joined = is->alphanumeric, inner = reached(joined, is->continued, &carry->alphanumeric);
    for (inner &= ~(joined | is->continued | is->space | is->space >> 1); inner; inner &= inner - 1) {
        uint32_t i = lowest(inner), point = mr_quality_decode(at + i), next = i + mr_quality_width(at[i]);
        int joins = point == '.' || point == '_' || point == '/' || point == '\'' || point == ':' || point == '@' ||
                    point == APOSTROPHE;
        if (joins && next < left && mr_quality_is_alphanumeric(mr_quality_decode(at + next)))
            joined |= inner & -inner;
    }
    return (joined & reached(joined, is->continued, &carry->joined)) | (is->dot & shifted(is->dot, &carry->dot)) |
           (is->dash & shifted(is->dash, &carry->dash));
}

ALWAYS_INLINE void scan(mr_quality_text *text, int punctuation, range_fn range)
{
    mr_quality_text sum = {.bytes = text->bytes, .size = text->size, .lanes = text->lanes};
    carries carry = {.indent = 1};
    uint64_t last_dots = 0;
    uint32_t visible = 0, chunks = 0, no_letter = 0, symbol_words = 0, symbols = 0, next_ellipsis = 0;
    for (uint32_t at = 0; at <= sum.size; at += 64) {
        classes is = classify(sum.bytes + at, sum.size - at, range);
        uint64_t in_word = ~(is.space | (reached(is.space, is.continued, &carry.space) & is.continued));
        uint64_t shown = in_word & ~is.continued, chunk = in_word & ~shifted(in_word, &carry.in_word), starts = chunk;
        if (punctuation)
            starts |= shown & ~attached(sum.bytes + at, sum.size - at, &is, &carry);
        sum.lanes[at / 64] = (mr_quality_lane){
            {is.valid & ~is.continued, shown, starts, chunk, in_word, is.valid & ~is.feed, is.breaks},
            {sum.characters, visible, sum.words, chunks},
        };
        sum.characters += ones(is.valid & ~is.continued);
        visible += ones(shown);
        sum.words += ones(starts);
        chunks += ones(chunk);
        sum.hashes += ones(is.hash);

        /* A word lacks a class if its end can be reached from its start through other bytes. */
        uint64_t inner = in_word & ~starts;
        no_letter += ones(reached(starts & ~is.letter, inner & ~is.letter, &carry.no_letter) & ~inner);
        uint64_t ends = reached(starts & ~is.alphanumeric, inner & ~is.alphanumeric, &carry.symbols) & ~inner;
        uint64_t single = ends & starts << 1;
        symbol_words += ones(ends);
        symbols += ones(single);
        for (ends ^= single; ends; ends &= ends - 1) {
            uint32_t end = at + lowest(ends);
            symbols += mr_quality_count(text, MR_BYTE_VISIBLE, mr_quality_last(text, MR_BYTE_WORD, 0, end) - 1, end);
        }

        uint64_t third_dots = is.dot & (is.dot << 1 | last_dots >> 63) & (is.dot << 2 | last_dots >> 62);
        uint64_t blank = is.valid & ~(shown | is.breaks);
        last_dots = is.dot;
        sum.lines += ones(is.breaks);
        sum.bullet_lines += ones(reached(is.breaks, blank, &carry.indent) & is.bullet);
        if (third_dots | is.ellipsis | carry.trailing) {
            sum.ellipsis_lines += ones(reached(third_dots | is.ellipsis, blank, &carry.trailing) & ~(blank | shown));
            sum.ellipses += ones(is.ellipsis);
            for (; third_dots; third_dots &= third_dots - 1) {
                if (at + lowest(third_dots) >= next_ellipsis) {
                    next_ellipsis = at + lowest(third_dots) + 3;
                    sum.ellipses++;
                }
            }
        }
    }
    uint32_t last = mr_quality_last(text, MR_BYTE_CHARACTER, 0, sum.size);
    sum.lines += last && mr_quality_first(text, MR_BYTE_BREAK, last - 1, last) == last;
    sum.alphabetic_words = sum.words - no_letter;
    sum.alphanumeric_words = sum.words - symbol_words;
    sum.alphanumeric_word_chars = visible - symbols;
    *text = sum;
}

/* Appends the offsets of the bits of a mask. It writes `step` at a time, so that one round is mostly enough. */
ALWAYS_INLINE uint32_t *append_offsets(uint32_t *to, uint64_t mask, uint32_t at, unsigned step)
{
    uint32_t *end = to + ones(mask);
    do {
        for (unsigned i = 0; i < step; i++, mask &= mask - 1) {
            uint32_t offset = at + lowest(mask | UINT64_C(1) << 63);
            __asm__("" : "+r"(offset)); /* or GCC gathers them in a vector, which is slower */
            *to++ = offset;
        }
    } while (mask);
    return end;
}

ALWAYS_INLINE void find_runs(mr_quality_text *text)
{
    uint32_t *edge = text->edges;
    uint64_t carry = 0;
    for (uint32_t at = 0; at <= text->size; at += 64) {
        uint64_t in_line = text->lanes[at / 64].mask[MR_BYTE_IN_LINE];
        edge = append_offsets(edge, in_line ^ shifted(in_line, &carry), at, 6);
    }
    text->runs = (uint32_t)((edge - text->edges) / 2);
}

ALWAYS_INLINE void hash_words(mr_quality_text *text)
{
    uint32_t *ends = text->work, *start = text->starts, *end = ends;
    uint64_t carry = 0, prefix = text->prefixes[0] = 0;
    for (uint32_t at = 0; at <= text->size; at += 64) {
        const uint64_t *mask = text->lanes[at / 64].mask;
        uint64_t in_word = mask[MR_BYTE_IN_WORD];
        start = append_offsets(start, mask[MR_BYTE_WORD], at, 12);
        end = append_offsets(end, shifted(in_word, &carry) & (mask[MR_BYTE_WORD] | ~in_word), at, 12);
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

static inline uint64_t range_scalar(const uint8_t *at, uint8_t fold, uint8_t low, uint8_t high)
{
    const mr_quality_bytes bits = {1, 2, 4, 8, 16, 32, 64, 128, 1, 2, 4, 8, 16, 32, 64, 128};
    uint64_t mask = 0, halves[2];
    for (unsigned i = 0; i < 64; i += 16) {
        mr_quality_bytes found = bits & ((mr_quality_load(at + i) | fold) - low <= (uint8_t)(high - low));
        memcpy(halves, &found, sizeof halves);
        for (unsigned half = 0; half < 2; half++)
            mask |= halves[half] * 0x0101010101010101u >> 56 << (i + 8 * half); /* the sum of the bytes */
    }
    return mask;
}

DEFINE_PATH(scalar, )

#if defined(__x86_64__)
#include <immintrin.h>

MR_TARGET_AVX2 static inline uint64_t range_avx2(const uint8_t *at, uint8_t fold, uint8_t low, uint8_t high)
{
    uint64_t mask = 0;
    for (unsigned i = 0; i < 64; i += 32) {
        __m256i bytes = _mm256_or_si256(_mm256_loadu_si256((const void *)(at + i)), _mm256_set1_epi8((char)fold));
        __m256i raised = _mm256_add_epi8(bytes, _mm256_set1_epi8((char)(127 - high)));
        __m256i found = low == high ? _mm256_cmpeq_epi8(bytes, _mm256_set1_epi8((char)low))
                                    : _mm256_cmpgt_epi8(raised, _mm256_set1_epi8((char)(126 - high + low)));
        mask |= (uint64_t)(uint32_t)_mm256_movemask_epi8(found) << i;
    }
    return mask;
}

DEFINE_PATH(avx2, MR_TARGET_AVX2)
#endif
