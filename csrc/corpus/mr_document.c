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
    unsigned has_non_ascii; /* the text field needs UTF-8 validation */
} parser;

/* Decodes the JSON string whose contents start at `cursor` to *to, and advances *to. Returns a pointer past the closing
 * quote, or NULL if the string is invalid. Unless `is_strict`, bad escapes and control characters other than LF are
 * copied as they are. */
INLINE const uint8_t *decode_string(const parser *parser, const uint8_t *cursor, uint8_t **to, int is_strict,
                                    unsigned *has_non_ascii)
{
    *has_non_ascii = 0;
    for (uint8_t *out = *to;;) {
        const mr_json_decoded decoded = mr_json_decode(parser->vector, cursor, SIZE_MAX, out);
        cursor += decoded.read;
        out += decoded.written;
        *has_non_ascii |= !decoded.is_ascii;
        if (*cursor == '"') {
            *to = out;
            return cursor + 1;
        }
        if (mr_json_code_unit(cursor) >= 0) { /* an unpaired surrogate */
            mr_utf8_put(out, 0xFFFD, 3);
            cursor += 6;
            out += 3;
        } else if (is_strict || *cursor == '\n') {
            return 0;
        } else {
            *out++ = *cursor++;
        }
    }
}

INLINE const uint8_t *skip_whitespace(const uint8_t *cursor)
{
    while (*cursor <= ' ' && (*cursor == ' ' || *cursor == '\t' || *cursor == '\r'))
        cursor++;
    return cursor;
}

/* Skips a JSON number or keyword, including NaN and the infinities. Returns a pointer past it, or NULL if it is
 * invalid. */
static const uint8_t *skip_literal(const uint8_t *cursor)
{
    static const char *const keywords[] = {"null", "true", "false", "NaN", "Infinity", "-Infinity"};
    size_t size = 0;
    while (cursor[size] > ' ' && cursor[size] != ',' && cursor[size] != '}' && cursor[size] != ']')
        size++;
    int is_valid = mr_json_is_number((mr_string){cursor, size});
    for (size_t i = 0; !is_valid && i < sizeof keywords / sizeof *keywords; i++)
        is_valid = strlen(keywords[i]) == size && !memcmp(keywords[i], cursor, size);
    return is_valid ? cursor + size : 0;
}

/* Records a parse error and returns NULL. */
static const uint8_t *fail(parser *parser, mr_document_fault fault)
{
    parser->document->fault = fault;
    return 0;
}

static const uint8_t *parse_value(parser *parser, const uint8_t *cursor, uint32_t fields, size_t prefix_size,
                                  unsigned depth);

/* Parses one "key": value pair, and records the value if it is a selected field. `fields` has a bit for each selected
 * name whose first `prefix_size` bytes are the dotted path of the enclosing object. Returns a pointer past the value,
 * or NULL on error. */
INLINE const uint8_t *parse_member(parser *parser, const uint8_t *cursor, uint32_t fields, size_t prefix_size,
                                   unsigned depth)
{
    mr_document *document = parser->document;
    /* Decode the key into the unused part of the output buffer. */
    uint8_t *key = document->out + document->size, *out = key;
    unsigned has_non_ascii;
    if (*cursor != '"' || !(cursor = decode_string(parser, cursor + 1, &out, 0, &has_non_ascii)) ||
        *(cursor = skip_whitespace(cursor)) != ':')
        return 0;
    size_t key_size = (size_t)(out - key);
    /* Find the selected names that end with this key, and the names that continue inside its value. */
    uint32_t exact_matches = 0, nested_matches = 0;
    for (; fields; fields &= fields - 1) {
        mr_string name = document->names[__builtin_ctz(fields)];
        int is_whole = name.size == prefix_size + key_size;
        if ((is_whole || (name.size > prefix_size + key_size && name.at[prefix_size + key_size] == '.')) &&
            mr_bytes_same(name.at + prefix_size, key, key_size))
            *(is_whole ? &exact_matches : &nested_matches) |= fields & -fields;
    }
    const uint8_t *value = skip_whitespace(cursor + 1);
    int is_text = document->text >= 0 && exact_matches >> document->text & 1;
    if (is_text && document->values[document->text].size && !document->keeps_last)
        return fail(parser, MR_DOCUMENT_DUPLICATE);
    if (is_text && *value == '"') {
        out = document->out;
        /* If strict decoding fails, decode leniently to distinguish a bad escape from an unterminated string. */
        if (!(cursor = decode_string(parser, value + 1, &out, 1, &parser->has_non_ascii)))
            return decode_string(parser, value + 1, &out, 0, &has_non_ascii) ? fail(parser, MR_DOCUMENT_BAD_STRING) : 0;
        document->size = (size_t)(out - document->out);
    } else {
        cursor = parse_value(parser, value, nested_matches, prefix_size + key_size + 1, depth);
    }
    for (; cursor && exact_matches; exact_matches &= exact_matches - 1)
        document->values[__builtin_ctz(exact_matches)] = (mr_string){value, (size_t)(cursor - value)};
    return cursor;
}

/* Parses one JSON value, and records the selected fields inside it. `fields` has a bit for each selected name whose
 * first `prefix_size` bytes are the dotted path of this value. Returns a pointer past the value, or NULL on error. */
static const uint8_t *parse_value(parser *parser, const uint8_t *cursor, uint32_t fields, size_t prefix_size,
                                  unsigned depth)
{
    if (*cursor == '"') {
        uint8_t *out = parser->document->out + parser->document->size;
        unsigned has_non_ascii;
        return decode_string(parser, cursor + 1, &out, 0, &has_non_ascii);
    }
    if (*cursor != '{' && *cursor != '[')
        return skip_literal(cursor);
    if (depth++ == MR_DOCUMENT_DEPTH)
        return fail(parser, MR_DOCUMENT_TOO_DEEP);
    const uint8_t closing = *cursor == '{' ? '}' : ']';
    if (*(cursor = skip_whitespace(cursor + 1)) == closing)
        return cursor + 1;
    for (;; cursor = skip_whitespace(cursor + 1)) {
        cursor = closing == '}' ? parse_member(parser, cursor, fields, prefix_size, depth)
                                : parse_value(parser, cursor, 0, 0, depth);
        if (!cursor)
            return 0;
        if (*(cursor = skip_whitespace(cursor)) != ',')
            return *cursor == closing ? cursor + 1 : 0;
    }
}

/* Parses one line as a JSON object, and fills in the document's values and text. Returns the error, or
 * MR_DOCUMENT_SOUND if there is none. */
static mr_document_fault parse(mr_document *document, const uint8_t *cursor, const mr_vector *vector)
{
    parser parser = {document, vector, 0};
    for (uint32_t i = 0; i < document->count; i++)
        document->values[i].size = 0;
    document->size = 0, document->fault = MR_DOCUMENT_STRUCTURE;
    uint32_t all_fields = (uint32_t)((UINT64_C(1) << document->count) - 1);
    if (*(cursor = skip_whitespace(cursor)) != '{' || !(cursor = parse_value(&parser, cursor, all_fields, 0, 0)) ||
        *skip_whitespace(cursor) != '\n')
        return document->fault;
    if (document->text >= 0 && !(document->values[document->text].size && *document->values[document->text].at == '"'))
        return MR_DOCUMENT_NO_TEXT;
    return parser.has_non_ascii && !mr_utf8_is_valid(vector, document->out, document->size) ? MR_DOCUMENT_NOT_UTF8
                                                                                            : MR_DOCUMENT_SOUND;
}

size_t mr_document_line_ends(mr_mask_fn find, const uint8_t *text, size_t size, uint16_t *ends)
{
    uint64_t masks[MR_MASK_BYTES * MR_DOCUMENT_WINDOW / MR_MASK_LANE];
    const size_t lanes = (size + MR_MASK_LANE - 1) / MR_MASK_LANE;
    uint16_t *next = ends;
    find(text, lanes, (const uint8_t *)"\n\n\n", masks);
    if (size % MR_MASK_LANE)
        masks[MR_MASK_BYTES * (lanes - 1)] &= ((uint64_t)1 << size % MR_MASK_LANE) - 1;
    for (size_t lane = 0; lane < lanes; lane++) {
        uint64_t bits = masks[MR_MASK_BYTES * lane];
        /* Always store four, because a branch for each LF is mispredicted. */
        do {
            for (int unrolled = 0; unrolled < 4; unrolled++) {
                *next = (uint16_t)(lane * MR_MASK_LANE + (size_t)__builtin_ctzll(bits | (uint64_t)1 << 63) + 1);
                next += bits != 0;
                bits &= bits - 1;
            }
        } while (bits);
    }
    return (size_t)(next - ends);
}

#define DEFINE_CPU_PATH(level)                                                         \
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

DEFINE_CPU_PATH(scalar);
#if defined(__x86_64__)
DEFINE_CPU_PATH(avx2);
#endif

/* Returns whether text is UTF-8 and consists only of characters with the Unicode property White_Space. */
static int is_blank(const uint8_t *cursor, const uint8_t *end)
{
    if (cursor < end && (int8_t)end[-1] > ' ')
        return 0;
    while (cursor < end) {
        if (*cursor >= 0x80 && !mr_utf8_size(cursor, (size_t)(end - cursor)))
            return 0;
        uint32_t point = mr_utf8_next(&cursor);
        if (point != ' ' && point - '\t' > 4 && point != 0x85 && point != 0xA0 && point != 0x1680 &&
            point - 0x2000 > 10 && point - 0x2028 > 1 && point != 0x202F && point != 0x205F && point != 0x3000)
            return 0;
    }
    return 1;
}

mr_string mr_document_next_unit(const uint8_t **next, const uint8_t *end, int paragraphs)
{
    mr_string unit = {0, 0};
    while (*next < end) {
        const uint8_t *line = *next, *line_end = memchr(line, '\n', (size_t)(end - line));
        *next = line_end ? line_end + 1 : (line_end = end);
        int has_content = !is_blank(line, line_end);
        if (has_content) {
            unit.at = unit.at ? unit.at : line;
            unit.size = (size_t)(line_end - unit.at);
        }
        if (unit.at && !(has_content && paragraphs))
            break;
    }
    return unit;
}
