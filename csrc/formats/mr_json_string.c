#include "formats/mr_json_string.h"

#include "base/mr_cpu.h"
#include "base/mr_utf8.h"
#include "expr/mr_vector.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))

enum {
    STEP = 64,      /* bytes copied at a time */
    ESCAPE_SIZE = 6 /* length of a \uXXXX escape */
};

typedef struct {
    const uint8_t *at;
    size_t remaining; /* input bytes starting at `at` */
    uint8_t *out;
    uint64_t non_ascii; /* nonzero if a non-ASCII byte was loaded, possibly one not yet consumed */
} decoder;

/* Copies up to STEP bytes, and returns how many precede the first quote, backslash or control character. */
typedef size_t copy_fn(const uint8_t *from, uint8_t *to, uint64_t *non_ascii);

/* Decodes text that starts with a \uXXXX escape for as long as the fast path applies. May consume nothing. */
typedef void units_fn(decoder *state);

static const uint8_t UNESCAPED[256] = {['"'] = '"', ['\\'] = '\\', ['/'] = '/', ['b'] = 8,
                                       ['t'] = 9,   ['n'] = 10,    ['f'] = 12,  ['r'] = 13};
static const uint8_t ESCAPE_LETTER[256] = {['"'] = '"', ['\\'] = '\\', [8] = 'b', 't', 'n', [12] = 'f', 'r'};

INLINE void advance(decoder *state, size_t read, size_t written)
{
    state->at += read;
    state->remaining -= read;
    state->out += written;
}

int32_t mr_json_code_unit(const uint8_t *text)
{
    /* The value of each hex digit plus 1. Any other byte is 0, which makes the result negative. */
    static const int8_t hex[256] = {['0'] = 1, 2,  3,  4,  5,  6,          7,  8,  9,  10, ['A'] = 11,
                                    12,        13, 14, 15, 16, ['a'] = 11, 12, 13, 14, 15, 16};
    if (text[0] != '\\' || text[1] != 'u')
        return -1;
    return (hex[text[2]] - 1) * 4096 | (hex[text[3]] - 1) * 256 | (hex[text[4]] - 1) * 16 | (hex[text[5]] - 1);
}

/* Decodes one \uXXXX escape or surrogate pair to UTF-8. Returns 0 if the input does not start with a valid one. */
INLINE int decode_code_point(decoder *state)
{
    int32_t point = state->remaining < ESCAPE_SIZE ? -1 : mr_json_code_unit(state->at);
    size_t read = ESCAPE_SIZE;
    if (point < 0)
        return 0;
    if (point >= 0xD800 && point < 0xE000) {
        const int32_t low = state->remaining < 2 * ESCAPE_SIZE ? -1 : mr_json_code_unit(state->at + ESCAPE_SIZE);
        if (point >= 0xDC00 || low < 0xDC00 || low >= 0xE000)
            return 0;
        point = 0x10000 + ((point & 0x3FF) << 10 | (low & 0x3FF));
        read += ESCAPE_SIZE;
    }
    const unsigned size = mr_utf8_point_size((uint32_t)point);
    mr_utf8_put(state->out, (uint32_t)point, size);
    advance(state, read, size);
    return 1;
}

/* Decodes one byte or escape. Returns 0 at a quote, a control character, an invalid escape or the end of the input. */
INLINE int decode_next(decoder *state)
{
    if (!state->remaining || *state->at < ' ' || *state->at == '"')
        return 0;
    if (*state->at != '\\') {
        *state->out = *state->at;
        state->non_ascii |= *state->at & 0x80;
        advance(state, 1, 1);
        return 1;
    }
    if (state->remaining < 2 || !UNESCAPED[state->at[1]])
        return decode_code_point(state);
    *state->out = UNESCAPED[state->at[1]];
    advance(state, 2, 1);
    return 1;
}

/* Unescapes JSON string content into `out` with the given SIMD helpers, up to the first quote, control character or
 * invalid escape. The output is never longer than the consumed input, so any vector that can be loaded can also be
 * stored. */
INLINE mr_json_decoded decode(const uint8_t *text, size_t size, uint8_t *out, copy_fn copy, units_fn decode_units)
{
    decoder state = {text, size, out, 0};
    while (state.remaining >= STEP + 2) {
        const size_t copied = copy(state.at, state.out, &state.non_ascii);
        advance(&state, copied, copied);
        /* Escaped line breaks are unpredictable, so a two-byte escape takes the same branch as a full step without an
         * escape. Multiplying by booleans avoids further branches. */
        const size_t is_full_step = copied / STEP;
        const uint8_t unescaped = UNESCAPED[state.at[1]];
        *state.out = unescaped;
        if (__builtin_expect(is_full_step + (size_t)(*state.at == '\\') * unescaped != 0, 1)) {
            advance(&state, 2 - 2 * is_full_step, 1 - is_full_step);
            continue;
        }
        if (*state.at != '\\')
            break;
        const uint8_t *before = state.at;
        decode_units(&state);
        if (state.at == before)
            break;
    }
    while (decode_next(&state))
        ;
    return (mr_json_decoded){size - state.remaining, (size_t)(state.out - out), !state.non_ascii};
}

/* Escapes text for a JSON string: copies ordinary bytes with `copy`, and escapes each byte at which it stops. Returns
 * the number of bytes written. */
INLINE size_t escape(const uint8_t *cursor, size_t size, uint8_t *out_start, copy_fn copy)
{
    const uint8_t *end = cursor + size;
    uint64_t non_ascii = 0;
    for (uint8_t *out = out_start;;) {
        size_t copied = copy(cursor, out, &non_ascii);
        if (copied >= (size_t)(end - cursor))
            return (size_t)(out - out_start + (end - cursor));
        cursor += copied;
        out += copied;
        if (copied == STEP)
            continue;
        uint8_t byte = *cursor++;
        *out++ = '\\';
        if (ESCAPE_LETTER[byte]) {
            *out++ = ESCAPE_LETTER[byte];
        } else {
            memcpy(out, byte < 16 ? "u000" : "u001", 4);
            out[4] = (uint8_t)"0123456789abcdef"[byte & 15];
            out += 5;
        }
    }
}

/* Copies up to STEP bytes, and returns how many precede the first quote, backslash or control character. The compiler's
 * generic vectors become NEON on arm64 and SSE2 on x86-64. */
INLINE size_t copy_baseline(const uint8_t *from, uint8_t *to, uint64_t *non_ascii)
{
    typedef uint8_t byte_vector __attribute__((vector_size(16)));
    typedef uint64_t word_vector __attribute__((vector_size(16)));
    for (size_t i = 0; i < STEP; i += 16) {
        byte_vector bytes;
        memcpy(&bytes, from + i, 16);
        memcpy(to + i, &bytes, 16);
        const word_vector words = (word_vector)bytes;
        const word_vector stops = (word_vector)((bytes < ' ') | (bytes == '"') | (bytes == '\\'));
        *non_ascii |= (words[0] | words[1]) & 0x8080808080808080u;
        if (stops[0] | stops[1])
            return i + (size_t)(stops[0] ? __builtin_ctzll(stops[0]) : 64 + __builtin_ctzll(stops[1])) / 8;
    }
    return STEP;
}

INLINE void decode_units_baseline(decoder *state)
{
    while (decode_code_point(state))
        ;
}

#if defined(__x86_64__)

#define SPLAT(byte) _mm256_set1_epi8((char)(byte))
#define MASK(bytes) ((uint32_t)_mm256_movemask_epi8(bytes))
/* Moves each byte `by` positions up, across the two 128-bit lanes. */
#define SHIFTED(bytes, by) _mm256_alignr_epi8(bytes, _mm256_permute2x128_si256(bytes, bytes, 0x08), 16 - (by))

/* For each 8-bit mask, the shuffle that moves the selected bytes to the front. PEXT is too slow before Zen 3. */
#define PICK(m, i) ((uint64_t)((m) >> (i) & 1) * (i) << 8 * __builtin_popcount((m) & ((1 << (i)) - 1)))
#define SHUFFLE(m) (PICK(m, 1) | PICK(m, 2) | PICK(m, 3) | PICK(m, 4) | PICK(m, 5) | PICK(m, 6) | PICK(m, 7))
#define SHUFFLES_4(m) SHUFFLE(m), SHUFFLE(m + 1), SHUFFLE(m + 2), SHUFFLE(m + 3)
#define SHUFFLES_16(m) SHUFFLES_4(m), SHUFFLES_4(m + 4), SHUFFLES_4(m + 8), SHUFFLES_4(m + 12)
#define SHUFFLES_64(m) SHUFFLES_16(m), SHUFFLES_16(m + 16), SHUFFLES_16(m + 32), SHUFFLES_16(m + 48)
static const uint64_t COMPACTION[256] = {SHUFFLES_64(0), SHUFFLES_64(64), SHUFFLES_64(128), SHUFFLES_64(192)};

/* Stores the bytes selected by `keep_mask` contiguously. May write garbage after them, up to 32 bytes in total. */
MR_TARGET_AVX2 INLINE void store_compacted(uint8_t *out, __m256i bytes, uint32_t keep_mask)
{
    const __m128i lower = _mm256_castsi256_si128(bytes);
    const __m128i upper = _mm256_extracti128_si256(bytes, 1);
    const __m128i quarters[4] = {lower, _mm_srli_si128(lower, 8), upper, _mm_srli_si128(upper, 8)};
    for (int i = 0; i < 4; i++, keep_mask >>= 8) {
        const __m128i shuffle = _mm_loadl_epi64((const __m128i *)&COMPACTION[keep_mask & 255]);
        _mm_storel_epi64((__m128i *)out, _mm_shuffle_epi8(quarters[i], shuffle));
        out += __builtin_popcount(keep_mask & 255);
    }
}

/* Returns 0xFF for each byte in [first, first + count), and 0 for the others. */
MR_TARGET_AVX2 INLINE __m256i in_range(__m256i bytes, int first, int count)
{
    return _mm256_cmpgt_epi8(SPLAT(count - 128), _mm256_add_epi8(bytes, SPLAT(128 - first)));
}

/* Returns the mask of quotes, backslashes and control characters. */
MR_TARGET_AVX2 INLINE uint32_t stops_of(__m256i bytes)
{
    /* Flipping bit 1 puts the quote next to the control characters, and bit 7 makes the comparison unsigned. */
    return MASK(_mm256_cmpgt_epi8(SPLAT(0x21 - 128), bytes ^ SPLAT(2 - 128)) | _mm256_cmpeq_epi8(bytes, SPLAT('\\')));
}

/* Copies STEP bytes, and returns how many precede the first quote, backslash or control character. */
MR_TARGET_AVX2 INLINE size_t copy_avx2(const uint8_t *from, uint8_t *to, uint64_t *non_ascii)
{
    uint64_t stops = 0;
    for (int half = 0; half < STEP; half += 32) {
        const __m256i bytes = _mm256_loadu_si256((const __m256i *)(from + half));
        _mm256_storeu_si256((__m256i *)(to + half), bytes);
        stops |= (uint64_t)stops_of(bytes) << half;
        *non_ascii |= MASK(bytes);
    }
    return _tzcnt_u64(stops);
}

/* Decodes a mix of \uXXXX escapes and plain text, as found in most non-Latin scripts, 32 bytes at a time. A loop over
 * the escapes would mispredict the end of each word.
 *
 * The UTF-8 bytes replace the last three digits of each escape, and its other bytes are dropped:
 *
 *     offset               3         4         5
 *     `pairs`              aaaabbbb  bbbbcccc  ccccdddd     for the digits a, b, c and d
 *     from U+0800 on       1110aaaa  10bbbbcc  10ccdddd
 *     U+0080 to U+07FF     dropped   110bbbcc  10ccdddd
 */
MR_TARGET_AVX2 INLINE void decode_units_avx2(decoder *state)
{
    while (state->remaining > 32) {
        const __m256i bytes = _mm256_loadu_si256((const __m256i *)state->at);
        const __m256i next = _mm256_loadu_si256((const __m256i *)(state->at + 1));
        const __m256i starts = _mm256_cmpeq_epi8(bytes, SPLAT('\\')) & _mm256_cmpeq_epi8(next, SPLAT('u'));
        const __m256i letters = in_range(bytes | SPLAT(0x20), 'a', 6);
        const __m256i digits = _mm256_add_epi8(bytes, letters & SPLAT(9)) & SPLAT(15);
        const __m256i pairs = _mm256_slli_epi16(SHIFTED(digits, 1), 4) | digits;
        const __m256i below_8 = in_range(pairs, 0, 8);

        const __m256i middle = (_mm256_srli_epi16(pairs, 2) & SPLAT(0x3F)) | (SHIFTED(below_8, 1) & SPLAT(0x40));
        __m256i utf8 = _mm256_blendv_epi8(bytes, SHIFTED(digits, 1) | SPLAT(0xE0), SHIFTED(starts, 3));
        utf8 = _mm256_blendv_epi8(utf8, middle | SPLAT(0x80), SHIFTED(starts, 4));
        utf8 = _mm256_blendv_epi8(utf8, (pairs & SPLAT(0x3F)) | SPLAT(0x80), SHIFTED(starts, 5));

        /* The next load's offset depends only on where escapes start, so it need not wait for the digits. */
        const uint32_t units = MASK(starts) & ((1u << (32 - ESCAPE_SIZE + 1)) - 1);
        const unsigned read = _tzcnt_u32(stops_of(bytes) & ~units);
        const uint32_t hex = MASK(letters | in_range(bytes, '0', 10));
        const uint32_t small = MASK(below_8);
        const uint32_t invalid = ~(hex >> 2 & hex >> 3 & hex >> 4 & hex >> 5);
        const uint32_t ascii_or_surrogate = ((small & small >> 1) | MASK(in_range(pairs, 0xD8, 8))) >> 3;
        /* Invalid escapes, ASCII code points and surrogates fall back to the scalar loop. */
        if (_bzhi_u32(units & (invalid | ascii_or_surrogate), read))
            break;
        const uint32_t keep_mask = _bzhi_u32(~(units * 7 | (units << 3 & small)), read);
        store_compacted(state->out, utf8, keep_mask);
        state->non_ascii |= MASK(bytes);
        advance(state, read, (size_t)__builtin_popcount(keep_mask));
        if (read <= 32 - ESCAPE_SIZE)
            return;
    }
    decode_units_baseline(state);
}

MR_TARGET_AVX2 static mr_json_decoded decode_avx2(const uint8_t *text, size_t size, uint8_t *out)
{
    return decode(text, size, out, copy_avx2, decode_units_avx2);
}

MR_TARGET_AVX2 static size_t escape_avx2(const uint8_t *text, size_t size, uint8_t *out)
{
    return escape(text, size, out, copy_avx2);
}

#endif

/* Unescapes JSON string content on any CPU. If this were inlined, calls that take the AVX2 path would also pay for
 * saving its registers. */
__attribute__((noinline)) static mr_json_decoded decode_baseline(const uint8_t *text, size_t size, uint8_t *out)
{
    return decode(text, size, out, copy_baseline, decode_units_baseline);
}

mr_json_decoded mr_json_decode(const mr_vector *vector, const uint8_t *text, size_t size, uint8_t *out)
{
#if defined(__x86_64__)
    if (vector != &mr_vector_scalar)
        return decode_avx2(text, size, out);
#endif
    (void)vector;
    return decode_baseline(text, size, out);
}

size_t mr_json_escape(const mr_vector *vector, const uint8_t *text, size_t size, uint8_t *out)
{
#if defined(__x86_64__)
    if (vector != &mr_vector_scalar)
        return escape_avx2(text, size, out);
#endif
    (void)vector;
    return escape(text, size, out, copy_baseline);
}
