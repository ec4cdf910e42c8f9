/* Implements mr_json_normalize() (mr_cell_json.h): a recursive descent parser for RFC 8259 that copies canonical text
 * and rewrites the rest. */
#include "values/mr_cell_json.h"

#include "base/mr_utf8.h"
#include "formats/mr_json_text.h"
#include "values/mr_lines.h"
#include "values/mr_number.h"

#define DEPTH_MAX 200      /* deeper nesting falls back to Python */
#define KEYS_MAX 2048      /* total keys of all open objects; more fall back to Python */
#define INT_DIGITS_MAX 600 /* Python may be set to refuse ints of more than 640 digits */
#define EXACT_DIGITS 15    /* a number with at most this many digits is the shortest form of its double */

typedef struct {
    const uint8_t *at, *end;
    mr_room_left out;
    mr_list_style style;
    size_t keys;
    uint32_t hashes[KEYS_MAX]; /* hashes of the `keys` keys of all open objects, to detect duplicates */
} parser;

/* Skips whitespace, and returns the next byte without consuming it, or 0 at the end. */
static inline uint8_t peek(parser *p)
{
    for (; p->at < p->end; p->at++)
        if (*p->at > ' ' || (*p->at != ' ' && *p->at != '\t' && *p->at != '\n' && *p->at != '\r'))
            return *p->at;
    return 0;
}

/* Consumes `size` bytes of input, and appends them to the output. */
static inline mr_status copy(parser *p, size_t size)
{
    p->at += size;
    return mr_room_put(&p->out, p->at - size, size) ? MR_OK : MR_NEED_ROOM;
}

static inline mr_status copy_byte(parser *p)
{
    return mr_room_put_byte(&p->out, *p->at++) ? MR_OK : MR_NEED_ROOM;
}

/* Consumes the literal `word` and copies it. NaN and infinities become null unless the style is MR_LIST_NAMES. */
static mr_status copy_word(parser *p, const char *word, int is_finite)
{
    const size_t size = strlen(word);
    if ((size_t)(p->end - p->at) < size || memcmp(p->at, word, size))
        return MR_CORRUPT;
    if (is_finite || p->style == MR_LIST_NAMES)
        return copy(p, size);
    p->at += size;
    return mr_room_put(&p->out, "null", 4) ? MR_OK : MR_NEED_ROOM;
}

/* Consumes a JSON string, and writes it with canonical escapes. Uses the end of the output buffer as scratch space for
 * the unescaped text. */
static mr_status reescape_string(parser *p, mr_string contents)
{
    const uint8_t *invalid_escape = NULL;
    if (!mr_room_has(&p->out, 2 * contents.size + 2)) /* canonical escapes are the shortest ones */
        return MR_NEED_ROOM;
    uint8_t *scratch = p->out.end - contents.size;
    const mr_string text = {scratch, mr_json_unescape(contents.at, contents.size, scratch, &invalid_escape)};
    if (invalid_escape)
        return MR_CORRUPT;
    p->out.at = mr_lines_put_json(p->out.at, MR_TYPE_STRING, text);
    p->at += contents.size + 2;
    return MR_OK;
}

/* Validates the JSON string at p->at, and writes it in canonical form. */
static inline mr_status copy_string(parser *p)
{
    const uint8_t *cursor = p->at + 1;
    uint8_t all_bits = 0;
    int is_canonical = 1;
    for (; cursor < p->end && *cursor != '"'; cursor++) {
        if (*cursor < ' ')
            return MR_CORRUPT;
        all_bits |= *cursor;
        if (*cursor == '\\') {
            if (++cursor == p->end)
                return MR_CORRUPT;
            is_canonical &= memchr("\"\\bfnrt", *cursor, 7) != NULL;
        }
    }
    const mr_string contents = {p->at + 1, (size_t)(cursor - p->at) - 1};
    if (cursor == p->end || (all_bits >= 0x80 && mr_utf8_valid(contents.at, contents.size) < contents.size))
        return MR_CORRUPT;
    return is_canonical ? copy(p, contents.size + 2) : reescape_string(p, contents);
}

static inline const uint8_t *skip_digits(const uint8_t *cursor, const uint8_t *end)
{
    while (cursor < end && (uint8_t)(*cursor - '0') < 10)
        cursor++;
    return cursor;
}

/* Validates the JSON number at p->at, and writes it in canonical form. Integers and short decimals are copied; other
 * floats are parsed and formatted again. */
static mr_status copy_number(parser *p)
{
    const uint8_t *digits = p->at + (*p->at == '-');
    if (digits < p->end && *digits == 'I')
        return copy_word(p, "-Infinity", 0);
    const uint8_t *point = skip_digits(digits, p->end);
    const uint8_t *cursor = point;
    if (point == digits || (*digits == '0' && point - digits > 1) || point - digits > INT_DIGITS_MAX)
        return MR_CORRUPT;
    if (cursor < p->end && *cursor == '.' && (cursor = skip_digits(cursor + 1, p->end)) == point + 1)
        return MR_CORRUPT;
    if (cursor < p->end && (*cursor | 0x20) == 'e') {
        const uint8_t *exponent = cursor + 1 + (cursor + 1 < p->end && (cursor[1] == '+' || cursor[1] == '-'));
        if ((cursor = skip_digits(exponent, p->end)) == exponent)
            return MR_CORRUPT;
    } else if (cursor == point) {
        p->at = *digits == '0' ? digits : p->at; /* -0 becomes 0 */
        return copy(p, (size_t)(cursor - p->at));
    } else if (cursor - digits <= EXACT_DIGITS + 1 && (cursor[-1] != '0' || cursor == point + 2)) {
        /* The canonical form of a number below 0.0001 has an exponent, so such a number cannot be copied. */
        const int is_tiny = *digits == '0' && cursor - point > 4 && !memcmp(point, ".0000", 5);
        if (!is_tiny)
            return copy(p, (size_t)(cursor - p->at));
    }
    double real;
    if (mr_float64_parse(p->at, (size_t)(cursor - p->at), &real))
        return MR_CORRUPT;
    if (!mr_room_has(&p->out, MR_FLOAT64_CHARS))
        return MR_NEED_ROOM;
    p->out.at += mr_float64_format(real, p->out.at);
    p->at = cursor;
    return MR_OK;
}

/* Copies an object key and its colon. The object's earlier keys start at p->hashes[first_key]. A possible duplicate
 * returns MR_CORRUPT, to fall back to Python, where the last value wins. */
static inline mr_status copy_key(parser *p, size_t first_key)
{
    const uint8_t *key = p->out.at;
    const mr_status status = peek(p) == '"' ? copy_string(p) : MR_CORRUPT;
    if (status)
        return status;
    uint32_t hash = 2166136261u; /* FNV-1a */
    int may_be_duplicate = 0;
    for (; key < p->out.at; key++)
        hash = (hash ^ *key) * 16777619u;
    for (size_t i = first_key; i < p->keys; i++)
        may_be_duplicate |= p->hashes[i] == hash;
    if (may_be_duplicate || p->keys == KEYS_MAX || peek(p) != ':')
        return MR_CORRUPT;
    p->hashes[p->keys++] = hash;
    return copy_byte(p);
}

static mr_status copy_value(parser *p, unsigned depth);

/* Validates and copies the JSON array or object at p->at. `closing` is its closing bracket. */
static mr_status copy_members(parser *p, uint8_t closing, unsigned depth)
{
    const size_t first_key = p->keys;
    mr_status status = depth < DEPTH_MAX ? copy_byte(p) : MR_CORRUPT;
    if (!status && peek(p) != closing) {
        do {
            if (closing == '}' && (status = copy_key(p, first_key)))
                return status;
            if ((status = copy_value(p, depth + 1)))
                return status;
        } while (peek(p) == ',' && !(status = copy_byte(p)));
    }
    p->keys = first_key;
    if (status)
        return status;
    return peek(p) == closing ? copy_byte(p) : MR_CORRUPT;
}

/* Validates the next JSON value, and writes it in canonical form. */
static mr_status copy_value(parser *p, unsigned depth)
{
    switch (peek(p)) {
    case 0:
        return MR_CORRUPT;
    case '"':
        return copy_string(p);
    case '[':
        return copy_members(p, ']', depth);
    case '{':
        return copy_members(p, '}', depth);
    case 't':
        return copy_word(p, "true", 1);
    case 'f':
        return copy_word(p, "false", 1);
    case 'n':
        return copy_word(p, "null", 1);
    case 'N':
        return copy_word(p, "NaN", 0);
    case 'I':
        return copy_word(p, "Infinity", 0);
    default:
        return copy_number(p);
    }
}

mr_status mr_json_normalize(mr_string text, mr_list_style style, mr_room_left *out)
{
    if (!text.size)
        return MR_CORRUPT;
    parser p; /* without an initializer, which would clear all hashes */
    p.at = text.at;
    p.end = text.at + text.size;
    p.out = *out;
    p.style = style;
    p.keys = 0;
    const mr_status status = copy_value(&p, 0);
    if (status)
        return status;
    peek(&p);
    *out = p.out;
    return p.at == p.end ? MR_OK : MR_CORRUPT;
}
