#include "formats/mr_json_documents.h"

#include <string.h>

#include "formats/mr_json_text.h"
#include "values/mr_missing.h"

static inline int is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}
static inline int opens(uint8_t byte)
{
    return byte == '{' || byte == '[';
}
static inline int closes(uint8_t byte)
{
    return byte == '}' || byte == ']';
}

static inline void pass_in_string(mr_json_place *place, uint8_t byte)
{
    place->in_string = place->is_escaped || byte != '"';
    place->is_escaped = !place->is_escaped && byte == '\\';
}

/* Writes what a byte becomes that is in no row's brackets. */
static uint8_t *put_between(mr_json_place *place, uint8_t byte, uint8_t *out)
{
    int is_bracket = byte == (place->in_array ? ']' : '[');
    if (is_bracket || byte == ',' || is_blank(byte)) {
        int ends_row = place->has_row && (!place->in_array || !is_blank(byte));
        place->has_row &= !ends_row;
        place->in_array ^= is_bracket;
        *out++ = ends_row ? '\n' : ' ';
        return out;
    }
    if (byte == '{' && place->has_row && !place->in_array)
        *out++ = '\n';
    place->has_row = 1;
    place->in_string = byte == '"';
    place->depth = opens(byte);
    *out++ = byte;
    return out;
}

size_t mr_json_to_lines(mr_json_place *kept, const uint8_t *text, size_t len, uint8_t *out)
{
    static const uint8_t matters[256] = {['"'] = 1, ['\\'] = 1, ['\n'] = 1, ['{'] = 1, ['}'] = 1, ['['] = 1, [']'] = 1};
    mr_json_place place = *kept;
    uint8_t *begin = out;
    for (const uint8_t *end = text + len; text < end;) {
        if (place.depth && !place.is_escaped)
            while (text < end - 1 && !matters[*text])
                *out++ = *text++;
        uint8_t byte = *text++;
        if (place.in_string) {
            pass_in_string(&place, byte);
            *out++ = byte == '\n' ? '\r' : byte; /* which a string must not have either */
        } else if (place.depth) {
            place.in_string = byte == '"';
            place.depth += (uint64_t)(opens(byte) - closes(byte));
            *out++ = byte == '\n' ? ' ' : byte;
        } else {
            out = put_between(&place, byte, out);
        }
    }
    *kept = place;
    return (size_t)(out - begin);
}

size_t mr_json_outline(mr_json_place *kept, const uint8_t *text, size_t len, uint64_t depth_max, uint8_t *out)
{
    mr_json_place place = *kept;
    uint8_t *begin = out;
    for (size_t i = 0; i < len; i++) {
        uint8_t byte = text[i];
        int is_kept = !place.left_depth;
        if (place.in_string) {
            if (!place.is_escaped) /* a backslash and the byte behind it stay together */
                place.string++;
            pass_in_string(&place, byte);
            is_kept &= !place.in_string || place.string <= MR_JSON_OUTLINE_STRING;
        } else if (byte == '"') {
            place.in_string = 1;
            place.string = 0;
        } else if (opens(byte)) {
            place.depth++;
            if (is_kept && (byte == '[' || place.depth > depth_max))
                place.left_depth = place.depth;
        } else if (closes(byte) && place.depth) {
            if (place.depth-- == place.left_depth)
                place.left_depth = 0;
            is_kept = !place.left_depth;
        } else if (is_blank(byte)) {
            is_kept = 0;
        }
        if (is_kept)
            *out++ = byte;
    }
    *kept = place;
    return (size_t)(out - begin);
}

/* Returns the end of the string whose quote is at `at`: its closing quote, or the end of its line or of the text. */
static const uint8_t *string_end(const uint8_t *at, const uint8_t *end)
{
    enum { SEARCHED = 1024 }; /* bytes at a time: the next quote may be many lines away */
    for (at++; at < end;) {
        const size_t most = end - at < SEARCHED ? (size_t)(end - at) : SEARCHED;
        const uint8_t *quote = memchr(at, '"', most);
        const uint8_t *line_end = memchr(at, '\n', quote ? (size_t)(quote - at) : most);
        if (line_end)
            return line_end;
        size_t backslashes = 0;
        while (quote && *(quote - 1 - backslashes) == '\\')
            backslashes++;
        if (quote && backslashes % 2 == 0)
            return quote;
        at = quote ? quote + 1 : at + most;
    }
    return end;
}

/* Does the same for an array. */
static const uint8_t *array_end(const uint8_t *at, const uint8_t *end)
{
    for (size_t depth = 0; at < end && *at != '\n'; at++) {
        if (*at == '"' && ((at = string_end(at, end)) == end || *at == '\n'))
            break;
        depth += (size_t)((*at == '[') - (*at == ']'));
        if (!depth)
            break;
    }
    return at;
}

/* Returns what stands for the value or key that begins at `at`, and sets *behind. */
static mr_string shape_of(const uint8_t *at, const uint8_t *end, const uint8_t **behind)
{
    const uint8_t *last = at;
    if (*at == '"' || *at == '[') {
        last = *at == '"' ? string_end(at, end) : array_end(at, end);
        int is_closed = last < end && *last != '\n';
        const uint8_t *next = *behind = last + is_closed;
        if (is_closed && *at == '[')
            return (mr_string){(const uint8_t *)"[]", 2};
        while (next < end && *next != '\n' && is_blank(*next))
            next++;
        mr_string content = {at + 1, (size_t)(last - at - 1)};
        if (is_closed && next < end && *next != ':' && !mr_is_missing(content) &&
            (content.size > 16 || !memchr(content.at, '\\', content.size)))
            return (mr_string){(const uint8_t *)"\"x\"", 3};
        return (mr_string){at, (size_t)(*behind - at)};
    }
    int is_int = 1;
    for (; last < end && *last > ' ' && *last != ',' && *last != '}' && *last != '"'; last++)
        is_int &= *last <= '9' && *last != '.';
    mr_string text = {at, (size_t)((*behind = last) - at)};
    if (!mr_json_is_number(text) || (is_int && text.size >= 16))
        return text;
    return (mr_string){(const uint8_t *)"1.5", is_int ? 1 : 3};
}

size_t mr_json_shapes(const uint8_t *text, size_t len, uint8_t *out)
{
    uint8_t *begin = out;
    for (const uint8_t *end = text + len; text < end;) {
        if (*text != '"' && *text != '[' && *text != '-' && (*text < '0' || *text > '9')) {
            *out++ = *text++;
            continue;
        }
        mr_string shape = shape_of(text, end, &text);
        memcpy(out, shape.at, shape.size);
        out += shape.size;
    }
    return (size_t)(out - begin);
}
