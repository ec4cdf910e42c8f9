#include "strings/mr_utf8_strings.h"

#include "base/mr_bytes.h"
#include "base/mr_cpu.h"
#include "expr/mr_vector.h"
#include "strings/mr_adjacent.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define JOINED_BYTES (12 << 10) /* size of the buffer in which short strings are validated together; fits in L1 */
#define IN_PLACE_MIN_BYTES 512  /* strings of at least this size are validated in place */
#define VECTOR_MIN_BYTES 35     /* one AVX2 vector plus the three bytes before it */

static int is_ascii(const uint8_t *text, size_t size)
{
    enum { BLOCK = 512 }; /* the bytes scanned between checks for an early exit */
    uint8_t bits = 0;
    for (; size >= BLOCK && bits < 0x80; text += BLOCK, size -= BLOCK)
        for (size_t i = 0; i < BLOCK; i++)
            bits |= text[i];
    for (size_t i = 0; i < size % BLOCK; i++)
        bits |= text[i];
    return bits < 0x80;
}

/* A shift-based DFA for UTF-8 (Unicode 16.0, table 3-7). Each byte value has a 64-bit row, and a state is the bit
 * position of the 6-bit field that holds the next state. A step costs one shift, whereas mr_utf8_valid() mispredicts a
 * branch for most characters. */
enum { INVALID = 0, ACCEPT = 6, NEEDS_1 = 12, NEEDS_2 = 18, NEEDS_3 = 24, E0 = 30, ED = 36, F0 = 42, F4 = 48 };

#define TRANSITION(from, to) ((uint64_t)(to) << (from))
#define AFTER_LEAD(b)        \
    ((b) < 0x80    ? ACCEPT  \
     : (b) < 0xC2  ? INVALID \
     : (b) < 0xE0  ? NEEDS_1 \
     : (b) == 0xE0 ? E0      \
     : (b) == 0xED ? ED      \
     : (b) < 0xF0  ? NEEDS_2 \
     : (b) == 0xF0 ? F0      \
     : (b) < 0xF4  ? NEEDS_3 \
     : (b) == 0xF4 ? F4      \
                   : INVALID)
#define CONTINUATION(b)                                                                          \
    (TRANSITION(NEEDS_1, ACCEPT) | TRANSITION(NEEDS_2, NEEDS_1) | TRANSITION(NEEDS_3, NEEDS_2) | \
     TRANSITION((b) < 0xA0 ? ED : E0, NEEDS_1) | TRANSITION((b) < 0x90 ? F4 : F0, NEEDS_2))
#define ROW(b) ((b) / 64 == 2 ? CONTINUATION(b) : TRANSITION(ACCEPT, AFTER_LEAD(b)))
#define ROWS_4(b) ROW(b), ROW(b + 1), ROW(b + 2), ROW(b + 3)
#define ROWS_16(b) ROWS_4(b), ROWS_4(b + 4), ROWS_4(b + 8), ROWS_4(b + 12)
#define ROWS_64(b) ROWS_16(b), ROWS_16(b + 16), ROWS_16(b + 32), ROWS_16(b + 48)
static const uint64_t utf8_rows[256] = {ROWS_64(0), ROWS_64(64), ROWS_64(128), ROWS_64(192)};

/* Validates UTF-8 with the shift-based DFA, skipping blocks of ASCII. */
static inline int is_utf8(const uint8_t *text, size_t size)
{
    const uint64_t high_bits = 0x8080808080808080ull;
    uint64_t state = ACCEPT, first = 0, last = 0;
    for (; size > MR_BYTES_SHORT; text += MR_BYTES_SHORT, size -= MR_BYTES_SHORT) {
        if ((state & 63) == ACCEPT && !((mr_bytes_load(text, 8) | mr_bytes_load(text + 8, 8)) & high_bits))
            continue;
        for (size_t i = 0; i < MR_BYTES_SHORT; i++)
            state = utf8_rows[text[i]] >> (state & 63);
    }
    if (size)
        mr_bytes_ends(text, size, &first, &last);
    for (size_t i = 0; (first | last) & high_bits && i < size; i++) /* ASCII cannot complete a character */
        state = utf8_rows[text[i]] >> (state & 63);
    return (state & 63) == ACCEPT;
}

/* Returns whether `byte` is invalid in UTF-8 after the three preceding bytes, of which `last` is the nearest. It is
 * branch-free, so that compilers vectorize the calling loop. */
static inline uint8_t is_invalid_after(uint8_t third, uint8_t second, uint8_t last, uint8_t byte)
{
    uint8_t must_continue = (last >= 0xC0) | (second >= 0xE0) | (third >= 0xF0);
    return (uint8_t)((must_continue ^ ((byte & 0xC0) == 0x80)) | ((byte & 0xFE) == 0xC0) | (byte > 0xF4) |
                     ((last == 0xE0) & (byte < 0xA0)) | ((last == 0xED) & (byte >= 0xA0)) |
                     ((last == 0xF0) & (byte < 0x90)) | ((last == 0xF4) & (byte >= 0x90)));
}

/* Validates at least VECTOR_MIN_BYTES of UTF-8 with a loop that compilers can vectorize. */
static int is_long_utf8(const uint8_t *text, size_t size)
{
    uint8_t errors = is_invalid_after(0, 0, 0, text[0]) | is_invalid_after(0, 0, text[0], text[1]) |
                     is_invalid_after(0, text[0], text[1], text[2]);
    /* Without `volatile`, the compiler reuses loads across iterations and cannot vectorize the loop. */
    const uint8_t *volatile before[] = {text, text + 1, text + 2};
    const uint8_t *third = before[0], *second = before[1], *last = before[2];
    for (size_t i = 0; i < size - 3; i++)
        errors |= is_invalid_after(third[i], second[i], last[i], text[i + 3]);
    return !(errors | is_invalid_after(text[size - 3], text[size - 2], text[size - 1], 0));
}

#if defined(__x86_64__)

/* The possible errors in two consecutive bytes. Three tables, indexed by the first byte's upper and lower nibble and by
 * the second byte's upper nibble, each give the errors that the nibble allows. Their AND is the set of actual errors
 * (Keiser and Lemire, "Validating UTF-8 in less than one instruction per byte", 2021). */
enum {
    TOO_SHORT = 1,           /* a lead byte without a continuation */
    TOO_LONG = 2,            /* a continuation after ASCII */
    OVERLONG_2 = 4,          /* C0 or C1 */
    OVERLONG_3 = 8,          /* E0 80 to E0 9F */
    SURROGATE = 16,          /* ED A0 to ED BF */
    BEYOND_90 = 32,          /* F4 and above, before 90 to BF */
    BEYOND_80 = 64,          /* F0, or F5 and above, before 80 to 8F */
    TWO_CONTINUATIONS = 128, /* valid only inside a character of 3 or 4 bytes */
    ANY_LOWER = TOO_SHORT | TOO_LONG | TWO_CONTINUATIONS,
    HIGH_LEAD = ANY_LOWER | BEYOND_90 | BEYOND_80,
    ANY_CONTINUATION = TOO_LONG | OVERLONG_2 | TWO_CONTINUATIONS
};
static const uint8_t by_first_upper[16] = {TOO_LONG,
                                           TOO_LONG,
                                           TOO_LONG,
                                           TOO_LONG,
                                           TOO_LONG,
                                           TOO_LONG,
                                           TOO_LONG,
                                           TOO_LONG,
                                           TWO_CONTINUATIONS,
                                           TWO_CONTINUATIONS,
                                           TWO_CONTINUATIONS,
                                           TWO_CONTINUATIONS,
                                           TOO_SHORT | OVERLONG_2,
                                           TOO_SHORT,
                                           TOO_SHORT | OVERLONG_3 | SURROGATE,
                                           TOO_SHORT | BEYOND_90 | BEYOND_80};
static const uint8_t by_first_lower[16] = {ANY_LOWER | OVERLONG_2 | OVERLONG_3 | BEYOND_80,
                                           ANY_LOWER | OVERLONG_2,
                                           ANY_LOWER,
                                           ANY_LOWER,
                                           ANY_LOWER | BEYOND_90,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD,
                                           HIGH_LEAD | SURROGATE,
                                           HIGH_LEAD,
                                           HIGH_LEAD};
static const uint8_t by_second_upper[16] = {TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            ANY_CONTINUATION | OVERLONG_3 | BEYOND_80,
                                            ANY_CONTINUATION | OVERLONG_3 | BEYOND_90,
                                            ANY_CONTINUATION | SURROGATE | BEYOND_90,
                                            ANY_CONTINUATION | SURROGATE | BEYOND_90,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT,
                                            TOO_SHORT};

MR_TARGET_AVX2 static inline __m256i load(const uint8_t *at)
{
    return _mm256_loadu_si256((const __m256i *)at);
}

/* Looks up the low nibble of each byte in a 16-entry table. */
MR_TARGET_AVX2 static inline __m256i look_up(const uint8_t *table, __m256i nibbles)
{
    const __m256i entries = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)table));
    return _mm256_shuffle_epi8(entries, _mm256_and_si256(nibbles, _mm256_set1_epi8(15)));
}

/* Returns all zeros if each of 32 bytes is valid in UTF-8 after the three bytes that precede it. */
MR_TARGET_AVX2 static inline __m256i errors_at(const uint8_t *bytes)
{
    const __m256i first = load(bytes - 1);
    __m256i pairs = look_up(by_first_upper, _mm256_srli_epi16(first, 4));
    pairs = _mm256_and_si256(pairs, look_up(by_first_lower, first));
    pairs = _mm256_and_si256(pairs, look_up(by_second_upper, _mm256_srli_epi16(load(bytes), 4)));
    /* The top bit is set where a byte must be the third or the fourth of a character. */
    const __m256i is_third = _mm256_subs_epu8(load(bytes - 2), _mm256_set1_epi8(0xE0 - 0x80));
    const __m256i is_fourth = _mm256_subs_epu8(load(bytes - 3), _mm256_set1_epi8(0xF0 - 0x80));
    const __m256i expected =
        _mm256_and_si256(_mm256_or_si256(is_third, is_fourth), _mm256_set1_epi8((char)TWO_CONTINUATIONS));
    return _mm256_xor_si256(pairs, expected);
}

/* Validates at least VECTOR_MIN_BYTES of UTF-8 with AVX2, after skipping leading ASCII. */
MR_TARGET_AVX2 static int is_long_utf8_avx2(const uint8_t *text, size_t size)
{
    const uint8_t *end = text + size;
    const uint8_t *cursor = text;
    while (end - cursor >= 64 && !_mm256_movemask_epi8(_mm256_or_si256(load(cursor), load(cursor + 32))))
        cursor += 64;
    uint64_t state = ACCEPT;
    for (; cursor < text + 3; cursor++) /* a vector would read before the text */
        state = utf8_rows[*cursor] >> (state & 63);
    __m256i errors = errors_at(end - 32);
    for (; cursor < end - 32; cursor += 32)
        errors = _mm256_or_si256(errors, errors_at(cursor));
    const int is_truncated = end[-1] >= 0xC0 || end[-2] >= 0xE0 || end[-3] >= 0xF0;
    return (state & 63) != INVALID && !is_truncated && _mm256_testz_si256(errors, errors);
}

#endif

int mr_utf8_is_valid(const mr_vector *vector, const uint8_t *text, size_t size)
{
    if (size < VECTOR_MIN_BYTES)
        return is_utf8(text, size);
#if defined(__x86_64__)
    if (vector != &mr_vector_scalar)
        return is_long_utf8_avx2(text, size);
#endif
    (void)vector;
    return is_ascii(text, size) || is_long_utf8(text, size);
}

/* Copies adjacent strings to `joined` in one step, and zeroes the gaps between them. Returns the bytes copied, or 0 if
 * a string starts with a continuation byte and no gap separates it from the previous string. */
static size_t join_adjacent(const mr_string *strings, size_t count, uint8_t *joined)
{
    const uint8_t *start = strings[0].at;
    const size_t size = (size_t)(strings[count - 1].at + strings[count - 1].size - start);
    mr_bytes_copy(joined, start, size);
    for (size_t i = 1; i < count; i++) {
        const size_t end = (size_t)(strings[i - 1].at + strings[i - 1].size - start);
        const size_t gap = (size_t)(strings[i].at - start) - end;
        if (gap == MR_ADJACENT_GAP)
            memset(joined + end, 0, MR_ADJACENT_GAP);
        else if (gap)
            memset(joined + end, 0, gap);
        else if ((joined[end] & 0xC0) == 0x80)
            return 0;
    }
    return size;
}

/* Validates strings in bulk. Returns 1 if all are UTF-8, or 0 if the caller must check them one by one. */
static int are_all_utf8(const mr_vector *vector, const mr_string *strings, size_t count)
{
    _Alignas(32) uint8_t joined[JOINED_BYTES + 1];
    size_t used = 0;
    for (size_t first = 0, stop; first < count; first = stop) {
        stop = first + 1;
        if (!strings[first].size)
            continue;
        if (strings[first].size >= IN_PLACE_MIN_BYTES) {
            if (!mr_utf8_is_valid(vector, strings[first].at, strings[first].size))
                return 0;
            continue;
        }
        if (used + strings[first].size > JOINED_BYTES) {
            if (!mr_utf8_is_valid(vector, joined, used))
                return 0;
            used = 0;
        }
        stop = mr_adjacent_end(strings, first, count, JOINED_BYTES - used);
        const size_t size = join_adjacent(strings + first, stop - first, joined + used);
        if (!size)
            return 0;
        joined[used + size] = 0;
        used += size + 1;
    }
    return !used || mr_utf8_is_valid(vector, joined, used);
}

size_t mr_utf8_count_valid(const mr_vector *vector, const mr_string *strings, size_t count)
{
    if (are_all_utf8(vector, strings, count))
        return count;
    size_t valid = 0;
    while (valid < count && is_utf8(strings[valid].at, strings[valid].size))
        valid++;
    return valid;
}
