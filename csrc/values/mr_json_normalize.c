/* mr_json_normalize() of mr_cell_json.h: a recursive descent over RFC 8259, which copies what is canonical already. */
#include "values/mr_cell_json.h"

#include "base/mr_utf8.h"
#include "formats/mr_json_text.h"
#include "values/mr_lines.h"
#include "values/mr_number.h"

#define DEPTH_MAX 200
#define KEYS_MAX 2048      /* of all objects that are open */
#define INT_DIGITS_MAX 600 /* Python may be set to refuse ints of more than 640 digits */
#define EXACT_DIGITS 15    /* a number with at most so many is the shortest for its double */

typedef struct {
    const uint8_t *at, *end;
    mr_room_left room;
    mr_list_style style;
    size_t keys;
    uint32_t hashes[KEYS_MAX]; /* of these keys */
} parser;

/* Returns the next byte that is no blank, without taking it; 0 at the end. */
static inline uint8_t peek(parser *p)
{
    for (; p->at < p->end; p->at++)
        if (*p->at > ' ' || (*p->at != ' ' && *p->at != '\t' && *p->at != '\n' && *p->at != '\r'))
            return *p->at;
    return 0;
}

static inline mr_status copy(parser *p, size_t size)
{
    p->at += size;
    return mr_room_put(&p->room, p->at - size, size) ? MR_OK : MR_NEED_ROOM;
}

static inline mr_status copy_byte(parser *p)
{
    return mr_room_put_byte(&p->room, *p->at++) ? MR_OK : MR_NEED_ROOM;
}

static mr_status copy_word(parser *p, const char *word, int is_finite)
{
    const size_t size = strlen(word);
    if ((size_t)(p->end - p->at) < size || memcmp(p->at, word, size))
        return MR_CORRUPT;
    if (is_finite || p->style == MR_LIST_NAMES)
        return copy(p, size);
    p->at += size;
    return mr_room_put(&p->room, "null", 4) ? MR_OK : MR_NEED_ROOM;
}

/* Writes a string again from what its escapes stand for, which waits at the end of the room. */
static mr_status respell_string(parser *p, mr_string inside)
{
    const uint8_t *bad = NULL;
    if (!mr_room_has(&p->room, 2 * inside.size + 2)) /* canonical escapes are the shortest ones */
        return MR_NEED_ROOM;
    uint8_t *spare = p->room.end - inside.size;
    const mr_string text = {spare, mr_json_unescape(inside.at, inside.size, spare, &bad)};
    if (bad)
        return MR_CORRUPT;
    p->room.at = mr_lines_put_json(p->room.at, MR_TYPE_STRING, text);
    p->at += inside.size + 2;
    return MR_OK;
}

static inline mr_status copy_string(parser *p)
{
    const uint8_t *at = p->at + 1;
    uint8_t all_bits = 0;
    int is_canonical = 1;
    for (; at < p->end && *at != '"'; at++) {
        if (*at < ' ')
            return MR_CORRUPT;
        all_bits |= *at;
        if (*at == '\\') {
            if (++at == p->end)
                return MR_CORRUPT;
            is_canonical &= memchr("\"\\bfnrt", *at, 7) != NULL;
        }
    }
    const mr_string inside = {p->at + 1, (size_t)(at - p->at) - 1};
    if (at == p->end || (all_bits >= 0x80 && mr_utf8_valid(inside.at, inside.size) < inside.size))
        return MR_CORRUPT;
    return is_canonical ? copy(p, inside.size + 2) : respell_string(p, inside);
}

static inline const uint8_t *skip_digits(const uint8_t *at, const uint8_t *end)
{
    while (at < end && (uint8_t)(*at - '0') < 10)
        at++;
    return at;
}

static mr_status copy_number(parser *p)
{
    const uint8_t *digits = p->at + (*p->at == '-');
    if (digits < p->end && *digits == 'I')
        return copy_word(p, "-Infinity", 0);
    const uint8_t *point = skip_digits(digits, p->end);
    const uint8_t *at = point;
    if (point == digits || (*digits == '0' && point - digits > 1) || point - digits > INT_DIGITS_MAX)
        return MR_CORRUPT;
    if (at < p->end && *at == '.' && (at = skip_digits(at + 1, p->end)) == point + 1)
        return MR_CORRUPT;
    if (at < p->end && (*at | 0x20) == 'e') {
        const uint8_t *exponent = at + 1 + (at + 1 < p->end && (at[1] == '+' || at[1] == '-'));
        if ((at = skip_digits(exponent, p->end)) == exponent)
            return MR_CORRUPT;
    } else if (at == point) {
        p->at = *digits == '0' ? digits : p->at; /* ints have one zero */
        return copy(p, (size_t)(at - p->at));
    } else if (at - digits <= EXACT_DIGITS + 1 && (at[-1] != '0' || at == point + 2)) {
        const int is_tiny = *digits == '0' && at - point > 4 && !memcmp(point, ".0000", 5); /* it gets an exponent */
        if (!is_tiny)
            return copy(p, (size_t)(at - p->at));
    }
    double real;
    if (mr_float64_parse(p->at, (size_t)(at - p->at), &real))
        return MR_CORRUPT;
    if (!mr_room_has(&p->room, MR_FLOAT64_CHARS))
        return MR_NEED_ROOM;
    p->room.at += mr_float64_format(real, p->room.at);
    p->at = at;
    return MR_OK;
}

/* Copies a key and its colon. One that may be in its object already is left to Python, where the last value counts. */
static inline mr_status copy_key(parser *p, size_t first_key)
{
    const uint8_t *key = p->room.at;
    const mr_status status = peek(p) == '"' ? copy_string(p) : MR_CORRUPT;
    if (status)
        return status;
    uint32_t hash = 2166136261u; /* FNV-1a */
    int is_known = 0;
    for (; key < p->room.at; key++)
        hash = (hash ^ *key) * 16777619u;
    for (size_t i = first_key; i < p->keys; i++)
        is_known |= p->hashes[i] == hash;
    if (is_known || p->keys == KEYS_MAX || peek(p) != ':')
        return MR_CORRUPT;
    p->hashes[p->keys++] = hash;
    return copy_byte(p);
}

static mr_status copy_value(parser *p, unsigned depth);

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
    return status ? status : peek(p) == closing ? copy_byte(p) : MR_CORRUPT;
}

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

mr_status mr_json_normalize(mr_string text, mr_list_style style, mr_room_left *room)
{
    if (!text.size)
        return MR_CORRUPT;
    parser p; /* without an initializer, which would clear all hashes */
    p.at = text.at;
    p.end = text.at + text.size;
    p.room = *room;
    p.style = style;
    p.keys = 0;
    const mr_status status = copy_value(&p, 0);
    if (status)
        return status;
    peek(&p);
    *room = p.room;
    return p.at == p.end ? MR_OK : MR_CORRUPT;
}
