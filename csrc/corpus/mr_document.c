#include "corpus/mr_document.h"

#include "base/mr_utf8.h"
#include "expr/mr_vector.h"
#include "formats/mr_json_string.h"
#include "formats/mr_json_text.h"
#include "strings/mr_utf8_strings.h"

#define INLINE static inline __attribute__((always_inline))

typedef struct {
    mr_document *document;
    const mr_vector *vector;
    unsigned high; /* the text needs a check for UTF-8 */
} walk;

/* Decodes the string behind a quote to *to, which advances. Returns the byte behind it, or NULL. */
INLINE const uint8_t *decode(const walk *walk, const uint8_t *at, uint8_t **to, int is_strict, unsigned *high)
{
    *high = 0;
    for (uint8_t *out = *to;;) {
        const mr_json_decoded decoded = mr_json_decode(walk->vector, at, SIZE_MAX, out);
        at += decoded.read;
        out += decoded.written;
        *high |= !decoded.is_ascii;
        if (*at == '"') {
            *to = out;
            return at + 1;
        }
        if (mr_json_code_unit(at) >= 0) { /* half of a surrogate pair */
            mr_utf8_put(out, 0xFFFD, 3);
            at += 6;
            out += 3;
        } else if (is_strict || *at == '\n') {
            return 0;
        } else {
            *out++ = *at++;
        }
    }
}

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
    if (*at != '"' || !(at = decode(walk, at + 1, &out, 0, &high)) || *(at = after_blanks(at)) != ':')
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
        if (!(at = decode(walk, value + 1, &out, 1, &walk->high)))
            return decode(walk, value + 1, &out, 0, &high) ? fail(walk, MR_DOCUMENT_BAD_STRING) : 0;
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
        return decode(walk, at + 1, &out, 0, &high);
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

static mr_document_fault parse(mr_document *document, const uint8_t *at, const mr_vector *vector)
{
    walk walk = {document, vector, 0};
    for (uint32_t i = 0; i < document->count; i++)
        document->values[i].size = 0;
    document->size = 0, document->fault = MR_DOCUMENT_STRUCTURE;
    uint32_t all = (uint32_t)((UINT64_C(1) << document->count) - 1);
    if (*(at = after_blanks(at)) != '{' || !(at = after_value(&walk, at, all, 0, 0)) || *after_blanks(at) != '\n')
        return document->fault;
    if (document->text >= 0 && !(document->values[document->text].size && *document->values[document->text].at == '"'))
        return MR_DOCUMENT_NO_TEXT;
    return walk.high && !mr_utf8_is_valid(vector, document->out, document->size) ? MR_DOCUMENT_NOT_UTF8
                                                                                 : MR_DOCUMENT_SOUND;
}

#define PATH(level)                                                                    \
    static mr_document_fault parse_##level(mr_document *document, const uint8_t *line) \
    {                                                                                  \
        return parse(document, line, &mr_vector_##level);                              \
    }                                                                                  \
    static int is_utf8_##level(const uint8_t *text, size_t size)                       \
    {                                                                                  \
        return mr_utf8_is_valid(&mr_vector_##level, text, size);                       \
    }                                                                                  \
    static size_t escape_##level(const uint8_t *text, size_t size, uint8_t *out)       \
    {                                                                                  \
        return mr_json_escape(&mr_vector_##level, text, size, out);                    \
    }                                                                                  \
    const mr_document_path mr_document_##level = {parse_##level, is_utf8_##level, escape_##level}

PATH(scalar);
#if defined(__x86_64__)
PATH(avx2);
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
