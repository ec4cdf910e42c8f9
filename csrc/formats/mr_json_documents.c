#include "formats/mr_json_documents.h"

#include <string.h>

#include "formats/mr_json_text.h"
#include "values/mr_missing.h"

static inline int is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}
static inline int is_open_bracket(uint8_t byte)
{
    return byte == '{' || byte == '[';
}
static inline int is_close_bracket(uint8_t byte)
{
    return byte == '}' || byte == ']';
}

/* Updates the quote and escape state for one byte inside a string. */
static inline void advance_in_string(mr_json_scan_state *state, uint8_t byte)
{
    state->in_string = state->is_escaped || byte != '"';
    state->is_escaped = !state->is_escaped && byte == '\\';
}

/* Converts a byte outside any row's brackets: punctuation between rows becomes a newline or a space, and other bytes
 * are copied. Returns the advanced `out`. */
static uint8_t *convert_top_level_byte(mr_json_scan_state *state, uint8_t byte, uint8_t *out)
{
    int is_bracket = byte == (state->in_array ? ']' : '[');
    if (is_bracket || byte == ',' || is_blank(byte)) {
        int ends_row = state->has_row && (!state->in_array || !is_blank(byte));
        state->has_row &= !ends_row;
        state->in_array ^= is_bracket;
        *out++ = ends_row ? '\n' : ' ';
        return out;
    }
    if (byte == '{' && state->has_row && !state->in_array)
        *out++ = '\n';
    state->has_row = 1;
    state->in_string = byte == '"';
    state->depth = is_open_bracket(byte);
    *out++ = byte;
    return out;
}

size_t mr_json_to_lines(mr_json_scan_state *saved_state, const uint8_t *text, size_t len, uint8_t *out)
{
    static const uint8_t is_special[256] = {['"'] = 1, ['\\'] = 1, ['\n'] = 1, ['{'] = 1,
                                            ['}'] = 1, ['['] = 1,  [']'] = 1};
    mr_json_scan_state state = *saved_state;
    uint8_t *begin = out;
    for (const uint8_t *end = text + len; text < end;) {
        if (state.depth && !state.is_escaped)
            while (text < end - 1 && !is_special[*text])
                *out++ = *text++;
        uint8_t byte = *text++;
        if (state.in_string) {
            advance_in_string(&state, byte);
            /* A raw CR is just as invalid in a string, but does not split the line. */
            *out++ = byte == '\n' ? '\r' : byte;
        } else if (state.depth) {
            state.in_string = byte == '"';
            state.depth += (uint64_t)(is_open_bracket(byte) - is_close_bracket(byte));
            *out++ = byte == '\n' ? ' ' : byte;
        } else {
            out = convert_top_level_byte(&state, byte, out);
        }
    }
    *saved_state = state;
    return (size_t)(out - begin);
}

size_t mr_json_outline(mr_json_scan_state *saved_state, const uint8_t *text, size_t len, uint64_t depth_max,
                       uint8_t *out)
{
    mr_json_scan_state state = *saved_state;
    uint8_t *begin = out;
    for (size_t i = 0; i < len; i++) {
        uint8_t byte = text[i];
        int is_kept = !state.left_depth;
        if (state.in_string) {
            if (!state.is_escaped) /* never truncate between a backslash and the next byte */
                state.string++;
            advance_in_string(&state, byte);
            is_kept &= !state.in_string || state.string <= MR_JSON_OUTLINE_STRING;
        } else if (byte == '"') {
            state.in_string = 1;
            state.string = 0;
        } else if (is_open_bracket(byte)) {
            state.depth++;
            if (is_kept && (byte == '[' || state.depth > depth_max))
                state.left_depth = state.depth;
        } else if (is_close_bracket(byte) && state.depth) {
            if (state.depth-- == state.left_depth)
                state.left_depth = 0;
            is_kept = !state.left_depth;
        } else if (is_blank(byte)) {
            is_kept = 0;
        }
        if (is_kept)
            *out++ = byte;
    }
    *saved_state = state;
    return (size_t)(out - begin);
}

/* Returns the closing quote of the JSON string that opens at `cursor`. If the string is not closed, returns the end of
 * the line or text. */
static const uint8_t *string_end(const uint8_t *cursor, const uint8_t *end)
{
    enum { SEARCH_BYTES = 1024 }; /* limits each search, because the next quote may be many lines away */
    for (cursor++; cursor < end;) {
        const size_t window = end - cursor < SEARCH_BYTES ? (size_t)(end - cursor) : SEARCH_BYTES;
        const uint8_t *quote = memchr(cursor, '"', window);
        const uint8_t *line_end = memchr(cursor, '\n', quote ? (size_t)(quote - cursor) : window);
        if (line_end)
            return line_end;
        size_t backslashes = 0;
        while (quote && *(quote - 1 - backslashes) == '\\')
            backslashes++;
        if (quote && backslashes % 2 == 0)
            return quote;
        cursor = quote ? quote + 1 : cursor + window;
    }
    return end;
}

/* Returns the closing bracket of the JSON array that opens at `cursor`. If the array is not closed, returns the end of
 * the line or text. */
static const uint8_t *array_end(const uint8_t *cursor, const uint8_t *end)
{
    for (size_t depth = 0; cursor < end && *cursor != '\n'; cursor++) {
        if (*cursor == '"' && ((cursor = string_end(cursor, end)) == end || *cursor == '\n'))
            break;
        depth += (size_t)((*cursor == '[') - (*cursor == ']'));
        if (!depth)
            break;
    }
    return cursor;
}

/* Returns the placeholder ([], "x", 1 or 1.5) for the token at `start`, and sets *token_end. Returns the token itself
 * for keys, possible missing-value markers, long ints and malformed tokens. */
static mr_string shape_of(const uint8_t *start, const uint8_t *end, const uint8_t **token_end)
{
    const uint8_t *last = start;
    if (*start == '"' || *start == '[') {
        last = *start == '"' ? string_end(start, end) : array_end(start, end);
        int is_closed = last < end && *last != '\n';
        const uint8_t *next = *token_end = last + is_closed;
        if (is_closed && *start == '[')
            return (mr_string){(const uint8_t *)"[]", 2};
        while (next < end && *next != '\n' && is_blank(*next))
            next++;
        mr_string content = {start + 1, (size_t)(last - start - 1)};
        if (is_closed && next < end && *next != ':' && !mr_is_missing(content) &&
            (content.size > 16 || !memchr(content.at, '\\', content.size)))
            return (mr_string){(const uint8_t *)"\"x\"", 3};
        return (mr_string){start, (size_t)(*token_end - start)};
    }
    int is_int = 1;
    for (; last < end && *last > ' ' && *last != ',' && *last != '}' && *last != '"'; last++)
        is_int &= *last <= '9' && *last != '.';
    mr_string text = {start, (size_t)((*token_end = last) - start)};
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
