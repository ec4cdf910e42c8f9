#include "corpus/mr_document.h"

#include "base/mr_cpu.h"
#include "formats/mr_json_text.h"
#include "base/mr_utf8.h"

#if defined(__x86_64__)
#include <immintrin.h>
#endif

#define INLINE static inline __attribute__((always_inline))

enum { STEP = 64 };

/* Copies up to STEP bytes, and returns how many precede the first quote, backslash or control character. *high gets a
 * bit if one of them, or perhaps a later one, is not ASCII. */
typedef size_t copy_fn(const uint8_t *from, uint8_t *to, unsigned *high);

/* Decodes the string behind a quote to *out, which advances. Returns the byte behind it, or NULL. */
typedef const uint8_t *decode_fn(const uint8_t *at, uint8_t **out, int is_strict, unsigned *high);

static inline size_t copy_scalar(const uint8_t *from, uint8_t *to, unsigned *high)
{
    size_t size = 0;
    unsigned all = 0;
    for (uint8_t byte; size < STEP && (byte = from[size]) >= ' ' && byte != '"' && byte != '\\'; size++)
        all |= to[size] = byte;
    *high |= all >> 7;
    return size;
}

static const uint8_t MEANING[256] = {['"'] = '"', ['\\'] = '\\', ['/'] = '/', ['b'] = 8,
                                     ['t'] = 9,   ['n'] = 10,    ['f'] = 12,  ['r'] = 13};
static const uint8_t LETTER[256] = {['"'] = '"', ['\\'] = '\\', [8] = 'b', 't', 'n', [12] = 'f', 'r'};

/* Returns the code unit of an escape \uXXXX, or a negative number if it is none. */
INLINE int32_t code_unit(const uint8_t *at)
{
    static const int8_t next[256] = {['0'] = 1, 2,  3,  4,  5,  6,          7,  8,  9,  10, ['A'] = 11,
                                     12,        13, 14, 15, 16, ['a'] = 11, 12, 13, 14, 15, 16};
    if (at[0] != '\\' || at[1] != 'u')
        return -1;
    return (next[at[2]] - 1) * 4096 | (next[at[3]] - 1) * 256 | (next[at[4]] - 1) * 16 | (next[at[5]] - 1);
}

INLINE const uint8_t *decode(const uint8_t *at, uint8_t **to, int is_strict, unsigned *any_high, copy_fn copy)
{
    uint8_t *out = *to;
    unsigned high = 0;
    for (;;) {
        size_t plain = copy(at, out, &high);
        at += plain, out += plain;
        /* Line breaks cannot be predicted, so a short escape takes the same branch as none, and truth values
         * are multiplied to avoid further branches. */
        size_t is_whole = plain / STEP, meaning = *out = MEANING[at[1]];
        if (__builtin_expect(is_whole + (*at == '\\') * meaning != 0, 1)) {
            at += 2 - 2 * is_whole, out += 1 - is_whole;
            continue;
        }
        if (*at == '"')
            break;
        int32_t point, low;
        if ((point = code_unit(at)) >= 0) {
            do {
                at += 6;
                if (point >> 10 == 0x36 && (low = code_unit(at)) >> 10 == 0x37)
                    point = 0x10000 + ((point & 0x3FF) << 10 | (low & 0x3FF)), at += 6;
                else if (point >> 11 == 0x1B)
                    point = 0xFFFD;
                unsigned size = mr_utf8_point_size((uint32_t)point);
                mr_utf8_put(out, (uint32_t)point, size);
                out += size;
            } while ((point = code_unit(at)) >= 0);
        } else if (is_strict || *at == '\n') {
            return 0;
        } else {
            *out++ = *at++;
        }
    }
    *to = out, *any_high = high;
    return at + 1;
}

/* Whether a byte may not follow the three before it. It has no branches, so that compilers vectorize its loop. */
INLINE uint8_t misfits(uint8_t third, uint8_t second, uint8_t last, uint8_t byte)
{
    uint8_t must_continue = (last >= 0xC0) | (second >= 0xE0) | (third >= 0xF0);
    return (uint8_t)((must_continue ^ ((byte & 0xC0) == 0x80)) | ((byte & 0xFE) == 0xC0) | (byte > 0xF4) |
                     ((last == 0xE0) & (byte < 0xA0)) | ((last == 0xED) & (byte >= 0xA0)) |
                     ((last == 0xF0) & (byte < 0x90)) | ((last == 0xF4) & (byte >= 0x90)));
}

INLINE int is_utf8(const uint8_t *text, size_t size)
{
    if (size < STEP)
        return mr_utf8_valid(text, size) == size;
    uint8_t wrong = misfits(0, 0, 0, text[0]) | misfits(0, 0, text[0], text[1]) | misfits(0, text[0], text[1], text[2]);
    /* or the compiler reuses loads, and cannot vectorize */
    const uint8_t *volatile before[] = {text, text + 1, text + 2};
    const uint8_t *third = before[0], *second = before[1], *last = before[2];
    for (size_t i = 0; i < size - 3; i++)
        wrong |= misfits(third[i], second[i], last[i], text[i + 3]);
    return !(wrong | misfits(text[size - 3], text[size - 2], text[size - 1], 0));
}

INLINE size_t escape(const uint8_t *at, size_t size, uint8_t *to, copy_fn copy)
{
    const uint8_t *end = at + size;
    unsigned high = 0;
    for (uint8_t *out = to;;) {
        size_t plain = copy(at, out, &high);
        if (plain >= (size_t)(end - at))
            return (size_t)(out - to + (end - at));
        at += plain, out += plain;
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

typedef struct {
    mr_document *document;
    decode_fn *decode;
    unsigned high;
} walk;

INLINE const uint8_t *after_blanks(const uint8_t *at)
{
    while (*at <= ' ' && (*at == ' ' || *at == '\t' || *at == '\r'))
        at++;
    return at;
}

static const uint8_t *after_word(const uint8_t *at)
{
    static const char *const words[] = {"null", "true", "false", "NaN", "Infinity", "-Infinity"};
    size_t size = 0;
    while (at[size] > ' ' && at[size] != ',' && at[size] != '}' && at[size] != ']')
        size++;
    int is_known = mr_json_is_number((mr_string){at, size});
    for (size_t i = 0; !is_known && i < sizeof words / sizeof *words; i++)
        is_known = strlen(words[i]) == size && !memcmp(words[i], at, size);
    return is_known ? at + size : 0;
}

static const uint8_t *fail(walk *walk, mr_document_fault fault)
{
    walk->document->fault = fault;
    return 0;
}

/* `fields` has a bit for each name whose first `known` bytes lead to this place. */
static const uint8_t *after_value(walk *walk, const uint8_t *at, uint32_t fields, size_t known, unsigned depth);

INLINE const uint8_t *after_member(walk *walk, const uint8_t *at, uint32_t fields, size_t known, unsigned depth)
{
    mr_document *document = walk->document;
    uint8_t *key = document->out + document->size, *out = key;
    unsigned high;
    if (*at != '"' || !(at = walk->decode(at + 1, &out, 0, &high)) || *(at = after_blanks(at)) != ':')
        return 0;
    size_t size = (size_t)(out - key);
    uint32_t here = 0, inside = 0;
    for (; fields; fields &= fields - 1) {
        mr_string name = document->names[__builtin_ctz(fields)];
        int is_whole = name.size == known + size;
        if ((is_whole || (name.size > known + size && name.at[known + size] == '.')) &&
            mr_bytes_same(name.at + known, key, size))
            *(is_whole ? &here : &inside) |= fields & -fields;
    }
    const uint8_t *value = after_blanks(at + 1);
    int is_text = document->text >= 0 && here >> document->text & 1;
    if (is_text && document->values[document->text].size && !document->keeps_last)
        return fail(walk, MR_DOCUMENT_DUPLICATE);
    if (is_text && *value == '"') {
        out = document->out;
        if (!(at = walk->decode(value + 1, &out, 1, &walk->high)))
            return walk->decode(value + 1, &out, 0, &high) ? fail(walk, MR_DOCUMENT_BAD_STRING) : 0;
        document->size = (size_t)(out - document->out);
    } else {
        at = after_value(walk, value, inside, known + size + 1, depth);
    }
    for (; at && here; here &= here - 1)
        document->values[__builtin_ctz(here)] = (mr_string){value, (size_t)(at - value)};
    return at;
}

static const uint8_t *after_value(walk *walk, const uint8_t *at, uint32_t fields, size_t known, unsigned depth)
{
    if (*at == '"') {
        uint8_t *out = walk->document->out + walk->document->size;
        unsigned high;
        return walk->decode(at + 1, &out, 0, &high);
    }
    if (*at != '{' && *at != '[')
        return after_word(at);
    if (depth++ == MR_DOCUMENT_DEPTH)
        return fail(walk, MR_DOCUMENT_TOO_DEEP);
    const uint8_t closing = *at == '{' ? '}' : ']';
    if (*(at = after_blanks(at + 1)) == closing)
        return at + 1;
    for (;; at = after_blanks(at + 1)) {
        at = closing == '}' ? after_member(walk, at, fields, known, depth) : after_value(walk, at, 0, 0, depth);
        if (!at)
            return 0;
        if (*(at = after_blanks(at)) != ',')
            return *at == closing ? at + 1 : 0;
    }
}

static mr_document_fault parse(mr_document *document, const uint8_t *at, decode_fn decode, const mr_document_path *path)
{
    walk walk = {document, decode, 0};
    for (uint32_t i = 0; i < document->count; i++)
        document->values[i].size = 0;
    document->size = 0, document->fault = MR_DOCUMENT_STRUCTURE;
    uint32_t all = (uint32_t)((UINT64_C(1) << document->count) - 1);
    if (*(at = after_blanks(at)) != '{' || !(at = after_value(&walk, at, all, 0, 0)) || *after_blanks(at) != '\n')
        return document->fault;
    if (document->text >= 0 && !(document->values[document->text].size && *document->values[document->text].at == '"'))
        return MR_DOCUMENT_NO_TEXT;
    return walk.high && !path->is_utf8(document->out, document->size) ? MR_DOCUMENT_NOT_UTF8 : MR_DOCUMENT_SOUND;
}

#define PATH(level, target)                                                                                   \
    target static const uint8_t *decode_##level(const uint8_t *at, uint8_t **out, int strict, unsigned *high) \
    {                                                                                                         \
        return decode(at, out, strict, high, copy_##level);                                                   \
    }                                                                                                         \
    static mr_document_fault parse_##level(mr_document *document, const uint8_t *line)                        \
    {                                                                                                         \
        return parse(document, line, decode_##level, &mr_document_##level);                                   \
    }                                                                                                         \
    target static int is_utf8_##level(const uint8_t *text, size_t size)                                       \
    {                                                                                                         \
        return is_utf8(text, size);                                                                           \
    }                                                                                                         \
    target static size_t escape_##level(const uint8_t *text, size_t size, uint8_t *out)                       \
    {                                                                                                         \
        return escape(text, size, out, copy_##level);                                                         \
    }                                                                                                         \
    const mr_document_path mr_document_##level = {parse_##level, is_utf8_##level, escape_##level}

PATH(scalar, );

#if defined(__x86_64__)
MR_TARGET_AVX2 static inline size_t copy_avx2(const uint8_t *from, uint8_t *to, unsigned *high)
{
    uint64_t stops = 0;
    for (int half = 0; half < STEP; half += 32) {
        __m256i bytes = _mm256_loadu_si256((const __m256i *)(from + half));
        _mm256_storeu_si256((__m256i *)(to + half), bytes);
        /* Flipping bit 1 puts the quote next to the control characters, and bit 7 makes the comparison unsigned. */
        __m256i low =
            _mm256_cmpgt_epi8(_mm256_set1_epi8(0x21 - 128), _mm256_xor_si256(bytes, _mm256_set1_epi8(2 - 128)));
        __m256i found = _mm256_or_si256(low, _mm256_cmpeq_epi8(bytes, _mm256_set1_epi8('\\')));
        stops |= (uint64_t)(uint32_t)_mm256_movemask_epi8(found) << half;
        *high |= (unsigned)_mm256_movemask_epi8(bytes);
    }
    return _tzcnt_u64(stops);
}

PATH(avx2, MR_TARGET_AVX2);
#endif

/* Whether UTF-8 has only characters with the property White_Space. */
static int is_blank(const uint8_t *at, const uint8_t *end)
{
    if (at < end && (int8_t)end[-1] > ' ')
        return 0;
    while (at < end) {
        uint32_t point = mr_utf8_next(&at);
        if (point != ' ' && point - '\t' > 4 && point != 0x85 && point != 0xA0 && point != 0x1680 &&
            point - 0x2000 > 10 && point - 0x2028 > 1 && point != 0x202F && point != 0x205F && point != 0x3000)
            return 0;
    }
    return 1;
}

mr_string mr_document_unit(const uint8_t **next, const uint8_t *end, int paragraphs)
{
    mr_string unit = {0, 0};
    while (*next < end) {
        const uint8_t *line = *next, *stop = memchr(line, '\n', (size_t)(end - line));
        *next = stop ? stop + 1 : (stop = end);
        int is_filled = !is_blank(line, stop);
        if (is_filled) {
            unit.at = unit.at ? unit.at : line;
            unit.size = (size_t)(stop - unit.at);
        }
        if (unit.at && !(is_filled && paragraphs))
            break;
    }
    return unit;
}
