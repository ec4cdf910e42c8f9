#include "formats/mr_json_string.h"

#include "base/mr_cpu.h"
#include "base/mr_utf8.h"
#include "expr/mr_vector.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))

enum {
    STEP = 64, /* bytes that are copied at a time */
    UNIT = 6   /* bytes of the escape of a UTF-16 code unit */
};

typedef struct {
    const uint8_t *at;
    size_t left; /* bytes of the text from `at` on */
    uint8_t *out;
    uint64_t high; /* not 0 if a byte so far, or perhaps a later one, is beyond ASCII */
} decoder;

/* Copies up to STEP bytes, and returns how many precede the first quote, backslash or control character. */
typedef size_t copy_fn(const uint8_t *from, uint8_t *to, uint64_t *high);

/* Decodes text that begins with the escape of a code unit, as far as that is quick; perhaps nothing. */
typedef void units_fn(decoder *state);

static const uint8_t MEANING[256] = {['"'] = '"', ['\\'] = '\\', ['/'] = '/', ['b'] = 8,
                                     ['t'] = 9,   ['n'] = 10,    ['f'] = 12,  ['r'] = 13};
static const uint8_t LETTER[256] = {['"'] = '"', ['\\'] = '\\', [8] = 'b', 't', 'n', [12] = 'f', 'r'};

INLINE void advance(decoder *state, size_t read, size_t written)
{
    state->at += read;
    state->left -= read;
    state->out += written;
}

int32_t mr_json_code_unit(const uint8_t *at)
{
    static const int8_t next[256] = {['0'] = 1, 2,  3,  4,  5,  6,          7,  8,  9,  10, ['A'] = 11,
                                     12,        13, 14, 15, 16, ['a'] = 11, 12, 13, 14, 15, 16};
    if (at[0] != '\\' || at[1] != 'u')
        return -1;
    return (next[at[2]] - 1) * 4096 | (next[at[3]] - 1) * 256 | (next[at[4]] - 1) * 16 | (next[at[5]] - 1);
}

/* Decodes the escape of a code unit, or those of a surrogate pair. Returns 0 if the text has something else. */
INLINE int take_point(decoder *state)
{
    int32_t point = state->left < UNIT ? -1 : mr_json_code_unit(state->at);
    size_t read = UNIT;
    if (point < 0)
        return 0;
    if (point >= 0xD800 && point < 0xE000) {
        const int32_t low = state->left < 2 * UNIT ? -1 : mr_json_code_unit(state->at + UNIT);
        if (point >= 0xDC00 || low < 0xDC00 || low >= 0xE000)
            return 0;
        point = 0x10000 + ((point & 0x3FF) << 10 | (low & 0x3FF));
        read += UNIT;
    }
    const unsigned size = mr_utf8_point_size((uint32_t)point);
    mr_utf8_put(state->out, (uint32_t)point, size);
    advance(state, read, size);
    return 1;
}

/* Decodes one byte or escape. Returns 0 where decoding stops. */
INLINE int take_one(decoder *state)
{
    if (!state->left || *state->at < ' ' || *state->at == '"')
        return 0;
    if (*state->at != '\\') {
        *state->out = *state->at;
        state->high |= *state->at & 0x80;
        advance(state, 1, 1);
        return 1;
    }
    if (state->left < 2 || !MEANING[state->at[1]])
        return take_point(state);
    *state->out = MEANING[state->at[1]];
    advance(state, 2, 1);
    return 1;
}

/* The output never runs ahead of the input, so it has room for any vector that the input has. */
INLINE mr_json_decoded decode(const uint8_t *text, size_t size, uint8_t *out, copy_fn copy, units_fn take_units)
{
    decoder state = {text, size, out, 0};
    while (state.left >= STEP + 2) {
        const size_t plain = copy(state.at, state.out, &state.high);
        advance(&state, plain, plain);
        /* Line breaks cannot be predicted, so a short escape takes the same branch as none, and truth values
         * are multiplied to avoid further branches. */
        const size_t is_whole = plain / STEP;
        const uint8_t meaning = MEANING[state.at[1]];
        *state.out = meaning;
        if (__builtin_expect(is_whole + (size_t)(*state.at == '\\') * meaning != 0, 1)) {
            advance(&state, 2 - 2 * is_whole, 1 - is_whole);
            continue;
        }
        if (*state.at != '\\')
            break;
        const uint8_t *before = state.at;
        take_units(&state);
        if (state.at == before)
            break;
    }
    while (take_one(&state))
        ;
    return (mr_json_decoded){size - state.left, (size_t)(state.out - out), !state.high};
}

INLINE size_t escape(const uint8_t *at, size_t size, uint8_t *to, copy_fn copy)
{
    const uint8_t *end = at + size;
    uint64_t high = 0;
    for (uint8_t *out = to;;) {
        size_t plain = copy(at, out, &high);
        if (plain >= (size_t)(end - at))
            return (size_t)(out - to + (end - at));
        at += plain;
        out += plain;
        if (plain == STEP)
            continue;
        uint8_t byte = *at++;
        *out++ = '\\';
        if (LETTER[byte]) {
            *out++ = LETTER[byte];
        } else {
            memcpy(out, byte < 16 ? "u000" : "u001", 4);
            out[4] = (uint8_t)"0123456789abcdef"[byte & 15];
            out += 5;
        }
    }
}

/* The compiler's generic vectors become NEON on arm64, and SSE2 on x86-64. */
INLINE size_t copy_baseline(const uint8_t *from, uint8_t *to, uint64_t *high)
{
    typedef uint8_t byte_vector __attribute__((vector_size(16)));
    typedef uint64_t word_vector __attribute__((vector_size(16)));
    for (size_t i = 0; i < STEP; i += 16) {
        byte_vector bytes;
        memcpy(&bytes, from + i, 16);
        memcpy(to + i, &bytes, 16);
        const word_vector words = (word_vector)bytes;
        const word_vector stops = (word_vector)((bytes < ' ') | (bytes == '"') | (bytes == '\\'));
        *high |= (words[0] | words[1]) & 0x8080808080808080u;
        if (stops[0] | stops[1])
            return i + (size_t)(stops[0] ? __builtin_ctzll(stops[0]) : 64 + __builtin_ctzll(stops[1])) / 8;
    }
    return STEP;
}

INLINE void take_units_baseline(decoder *state)
{
    while (take_point(state))
        ;
}

#if defined(__x86_64__)

#define ALL(byte) _mm256_set1_epi8((char)(byte))
#define MASK(bytes) ((uint32_t)_mm256_movemask_epi8(bytes))
/* Moves each byte to a later position, across the two lanes. */
#define DELAYED(bytes, by) _mm256_alignr_epi8(bytes, _mm256_permute2x128_si256(bytes, bytes, 0x08), 16 - (by))

/* For each mask of eight bytes, the shuffle that moves the chosen ones to the front. PEXT is too slow before Zen 3. */
#define PICK(m, i) ((uint64_t)((m) >> (i) & 1) * (i) << 8 * __builtin_popcount((m) & ((1 << (i)) - 1)))
#define SHUFFLE(m) (PICK(m, 1) | PICK(m, 2) | PICK(m, 3) | PICK(m, 4) | PICK(m, 5) | PICK(m, 6) | PICK(m, 7))
#define SHUFFLES_4(m) SHUFFLE(m), SHUFFLE(m + 1), SHUFFLE(m + 2), SHUFFLE(m + 3)
#define SHUFFLES_16(m) SHUFFLES_4(m), SHUFFLES_4(m + 4), SHUFFLES_4(m + 8), SHUFFLES_4(m + 12)
#define SHUFFLES_64(m) SHUFFLES_16(m), SHUFFLES_16(m + 16), SHUFFLES_16(m + 32), SHUFFLES_16(m + 48)
static const uint64_t COMPACTION[256] = {SHUFFLES_64(0), SHUFFLES_64(64), SHUFFLES_64(128), SHUFFLES_64(192)};

/* Writes the bytes whose bits are set in `kept`, and perhaps others behind them, up to 32 in all. */
MR_TARGET_AVX2 INLINE void store_compacted(uint8_t *out, __m256i bytes, uint32_t kept)
{
    const __m128i lower = _mm256_castsi256_si128(bytes);
    const __m128i upper = _mm256_extracti128_si256(bytes, 1);
    const __m128i quarters[4] = {lower, _mm_srli_si128(lower, 8), upper, _mm_srli_si128(upper, 8)};
    for (int i = 0; i < 4; i++, kept >>= 8) {
        const __m128i shuffle = _mm_loadl_epi64((const __m128i *)&COMPACTION[kept & 255]);
        _mm_storel_epi64((__m128i *)out, _mm_shuffle_epi8(quarters[i], shuffle));
        out += __builtin_popcount(kept & 255);
    }
}

MR_TARGET_AVX2 INLINE __m256i in_range(__m256i bytes, int first, int count)
{
    return _mm256_cmpgt_epi8(ALL(count - 128), _mm256_add_epi8(bytes, ALL(128 - first)));
}

/* Returns the mask of quotes, backslashes and control characters. */
MR_TARGET_AVX2 INLINE uint32_t stops_of(__m256i bytes)
{
    /* Flipping bit 1 puts the quote next to the control characters, and bit 7 makes the comparison unsigned. */
    return MASK(_mm256_cmpgt_epi8(ALL(0x21 - 128), bytes ^ ALL(2 - 128)) | _mm256_cmpeq_epi8(bytes, ALL('\\')));
}

MR_TARGET_AVX2 INLINE size_t copy_avx2(const uint8_t *from, uint8_t *to, uint64_t *high)
{
    uint64_t stops = 0;
    for (int half = 0; half < STEP; half += 32) {
        const __m256i bytes = _mm256_loadu_si256((const __m256i *)(from + half));
        _mm256_storeu_si256((__m256i *)(to + half), bytes);
        stops |= (uint64_t)stops_of(bytes) << half;
        *high |= MASK(bytes);
    }
    return _tzcnt_u64(stops);
}

/* Decodes 32 bytes at a time in which code units and plain text alternate, as in the words of most scripts. A loop over
 * the escapes would mispredict the end of each word.
 *
 * The bytes of UTF-8 replace the last three digits of each escape, and its other bytes are dropped:
 *
 *     offset               3         4         5
 *     `pairs`              aaaabbbb  bbbbcccc  ccccdddd     for the digits a, b, c and d
 *     from U+0800 on       1110aaaa  10bbbbcc  10ccdddd
 *     U+0080 to U+07FF     dropped   110bbbcc  10ccdddd
 */
MR_TARGET_AVX2 INLINE void take_units_avx2(decoder *state)
{
    while (state->left > 32) {
        const __m256i bytes = _mm256_loadu_si256((const __m256i *)state->at);
        const __m256i next = _mm256_loadu_si256((const __m256i *)(state->at + 1));
        const __m256i starts = _mm256_cmpeq_epi8(bytes, ALL('\\')) & _mm256_cmpeq_epi8(next, ALL('u'));
        const __m256i letters = in_range(bytes | ALL(0x20), 'a', 6);
        const __m256i digits = _mm256_add_epi8(bytes, letters & ALL(9)) & ALL(15);
        const __m256i pairs = _mm256_slli_epi16(DELAYED(digits, 1), 4) | digits;
        const __m256i below_8 = in_range(pairs, 0, 8);

        const __m256i middle = (_mm256_srli_epi16(pairs, 2) & ALL(0x3F)) | (DELAYED(below_8, 1) & ALL(0x40));
        __m256i utf8 = _mm256_blendv_epi8(bytes, DELAYED(digits, 1) | ALL(0xE0), DELAYED(starts, 3));
        utf8 = _mm256_blendv_epi8(utf8, middle | ALL(0x80), DELAYED(starts, 4));
        utf8 = _mm256_blendv_epi8(utf8, (pairs & ALL(0x3F)) | ALL(0x80), DELAYED(starts, 5));

        /* Where the next vector begins follows from `starts` alone, so that it need not wait for the digits. */
        const uint32_t units = MASK(starts) & ((1u << (32 - UNIT + 1)) - 1);
        const unsigned read = _tzcnt_u32(stops_of(bytes) & ~units);
        const uint32_t hex = MASK(letters | in_range(bytes, '0', 10));
        const uint32_t small = MASK(below_8);
        const uint32_t invalid = ~(hex >> 2 & hex >> 3 & hex >> 4 & hex >> 5);
        const uint32_t ascii_or_surrogate = ((small & small >> 1) | MASK(in_range(pairs, 0xD8, 8))) >> 3;
        if (_bzhi_u32(units & (invalid | ascii_or_surrogate), read))
            break;
        const uint32_t kept = _bzhi_u32(~(units * 7 | (units << 3 & small)), read);
        store_compacted(state->out, utf8, kept);
        state->high |= MASK(bytes);
        advance(state, read, (size_t)__builtin_popcount(kept));
        if (read <= 32 - UNIT)
            return;
    }
    take_units_baseline(state);
}

MR_TARGET_AVX2 static mr_json_decoded decode_avx2(const uint8_t *text, size_t size, uint8_t *out)
{
    return decode(text, size, out, copy_avx2, take_units_avx2);
}

MR_TARGET_AVX2 static size_t escape_avx2(const uint8_t *text, size_t size, uint8_t *out)
{
    return escape(text, size, out, copy_avx2);
}

#endif

/* Not inlined, or every call of the other path would first save registers for this one. */
__attribute__((noinline)) static mr_json_decoded decode_baseline(const uint8_t *text, size_t size, uint8_t *out)
{
    return decode(text, size, out, copy_baseline, take_units_baseline);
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
