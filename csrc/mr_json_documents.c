#include "mr_json_documents.h"

static inline int is_blank(uint8_t byte) { return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n'; }
static inline int opens(uint8_t byte) { return byte == '{' || byte == '['; }
static inline int closes(uint8_t byte) { return byte == '}' || byte == ']'; }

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
