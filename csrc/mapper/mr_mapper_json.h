/* json.loads() in the mapper machine, and the members of the objects that it returns.
 *
 * The reader of JSON lines (formats/mr_json.h) checks only the structure of the values that it skips, whereas CPython
 * raises an error for a fault anywhere in the text. This parser therefore visits every value. It shares the reader's
 * kernels for strings and numbers. Arrays become lists, and a string without escapes stays a slice of the text.
 */
#ifndef MR_MAPPER_JSON_H
#define MR_MAPPER_JSON_H

#include "formats/mr_json_string.h"
#include "formats/mr_json_text.h"
#include "mapper/mr_mapper_numbers.h"
#include "mapper/mr_mapper_sequences.h"

#define JSON_DEPTH_MAX 64 /* far below the depth at which CPython raises RecursionError */

typedef struct {
    mr_mapper *machine;
    const uint8_t *next, *end;
} json_parser;

static int parse_json_value(json_parser *parser, value *result, int depth);

/* Skips white space, and returns the next byte without consuming it. Returns 0 at the end of the text. */
ALWAYS_INLINE uint8_t peek_token(json_parser *parser)
{
    for (; parser->next < parser->end; parser->next++) {
        const uint8_t byte = *parser->next;
        if (byte > ' ' || !(byte == ' ' || byte == '\t' || byte == '\n' || byte == '\r'))
            return byte;
    }
    return 0;
}

/* Consumes the next token if it is `token`, and returns whether it was. */
ALWAYS_INLINE int take_token(json_parser *parser, const char *token)
{
    const size_t size = strlen(token);
    if (peek_token(parser) != *token || (size_t)(parser->end - parser->next) < size ||
        memcmp(parser->next, token, size))
        return 0;
    parser->next += size;
    return 1;
}

/* Parses a string that has an escape, after its opening quote. Returns 0 if it is invalid or has a lone surrogate. */
NEVER_INLINE int parse_escaped_string(json_parser *parser, value *result)
{
    mr_mapper *machine = parser->machine;
    const size_t rest_size = (size_t)(parser->end - parser->next);
    uint8_t *out = allocate_text(machine, rest_size);
    if (!out)
        return 0;
    const mr_json_decoded decoded = mr_json_decode(machine->cpu_path->vector, parser->next, rest_size, out);
    if (decoded.read == rest_size || parser->next[decoded.read] != '"')
        return 0;
    parser->next += decoded.read + 1;
    machine->next_text = out + decoded.written;
    return set_text(machine, result, out, MR_MAPPER_STR);
}

/* Parses a string, after its opening quote. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int parse_json_string(json_parser *parser, value *result)
{
    const uint8_t *start = parser->next;
    for (const uint8_t *chunk = start; chunk < parser->end; chunk += VECTOR) {
        const vector bytes = vector_at(chunk);
        const uint64_t stops = mask_of((vector)((bytes == '"') | (bytes == '\\') | (bytes < ' ')));
        if (!stops)
            continue;
        const uint8_t *stop = chunk + __builtin_ctzll(stops);
        if (stop >= parser->end || *stop != '"')
            return parse_escaped_string(parser, result);
        parser->next = stop + 1;
        return set_value(result, (value){.text = start, .size = (uint32_t)(stop - start), .type = MR_MAPPER_STR});
    }
    return 0;
}

/* Parses a number. It is opaque if it fits neither an int64 nor a double. Returns 0 to fall back to CPython. */
ALWAYS_INLINE int parse_json_number(json_parser *parser, value *result)
{
    const uint8_t *start = parser->next;
    const uint8_t *stop = start;
    int is_float = 0;
    for (; stop < parser->end; stop++) {
        if (*stop == '.' || (*stop | 0x20) == 'e')
            is_float = 1;
        else if ((*stop < '0' || *stop > '9') && *stop != '-' && *stop != '+')
            break;
    }
    const value text = {.text = start, .size = (uint32_t)(stop - start), .type = MR_MAPPER_STR};
    if (text.size > NUMBER_BYTES_MAX || !mr_json_is_number((mr_string){text.text, text.size}))
        return 0;
    parser->next = stop;
    return (is_float ? to_float(result, text) : to_int(result, text)) ||
           set_value(result, (value){.type = MR_MAPPER_OPAQUE});
}

/* Parses an array, after its opening bracket. It is opaque if an element is. Returns 0 to fall back to CPython. */
static int parse_json_array(json_parser *parser, value *result, int depth)
{
    const int64_t mark = stack_size(parser->machine);
    uint32_t types = 0;
    if (!take_token(parser, "]")) {
        do {
            value element;
            if (!parse_json_value(parser, &element, depth) || !push(parser->machine, load(&element)))
                return 0;
            types |= element.type;
        } while (take_token(parser, ","));
        if (!take_token(parser, "]"))
            return 0;
    }
    if (!collect(parser->machine, result, mark))
        return 0;
    return !(types & MR_MAPPER_OPAQUE) || set_value(result, (value){.type = MR_MAPPER_OPAQUE});
}

/* Parses an object, after its opening brace. Returns 0 to fall back to CPython. */
static int parse_json_object(json_parser *parser, value *result, int depth)
{
    const int64_t mark = stack_size(parser->machine);
    if (!take_token(parser, "}")) {
        do {
            value key, member;
            if (!take_token(parser, "\"") || !parse_json_string(parser, &key) || !push(parser->machine, load(&key)))
                return 0;
            if (!take_token(parser, ":") || !parse_json_value(parser, &member, depth) ||
                !push(parser->machine, load(&member)))
                return 0;
        } while (take_token(parser, ","));
        if (!take_token(parser, "}"))
            return 0;
    }
    value items;
    return collect(parser->machine, &items, mark) &&
           set_value(result, (value){.items = items.items, .size = items.size / 2, .type = MR_MAPPER_OBJECT});
}

/* Parses any value inside `depth` arrays and objects. Returns 0 to fall back to CPython. */
static int parse_json_value(json_parser *parser, value *result, int depth)
{
    switch (peek_token(parser)) {
    case '"':
        parser->next++;
        return parse_json_string(parser, result);
    case '{':
        parser->next++;
        return depth < JSON_DEPTH_MAX && parse_json_object(parser, result, depth + 1);
    case '[':
        parser->next++;
        return depth < JSON_DEPTH_MAX && parse_json_array(parser, result, depth + 1);
    case 't':
        return take_token(parser, "true") && set_bool(result, 1);
    case 'f':
        return take_token(parser, "false") && set_bool(result, 0);
    case 'n':
        return take_token(parser, "null") && set_value(result, (value){.type = MR_MAPPER_NONE});
    default:
        if (parse_json_number(parser, result))
            return 1;
        return (take_token(parser, "NaN") || take_token(parser, "Infinity") || take_token(parser, "-Infinity")) &&
               set_value(result, (value){.type = MR_MAPPER_OPAQUE});
    }
}

/* Computes json.loads(text). Returns 0 to fall back to CPython.
 *
 * CPython detects UTF-16 and UTF-32 in bytes by a byte order mark or by zero bytes. Neither is valid here.
 */
NEVER_INLINE int parse_json(mr_mapper *machine, value *result, value text)
{
    if (text.type != MR_MAPPER_STR && !decode(machine, &text, text))
        return 0;
    json_parser parser = {machine, text.text, text.text + text.size};
    value parsed;
    if (!parse_json_value(&parser, &parsed, 0) || parsed.type == MR_MAPPER_OPAQUE)
        return 0;
    peek_token(&parser);
    return parser.next == parser.end && set_value(result, parsed);
}

/* Returns the value of a key in an object, or NULL. Of repeated keys the last one counts, as in CPython. */
ALWAYS_INLINE const value *member_of(mr_mapper *machine, value object, value key)
{
    machine->work_left -= (int64_t)object.size * (1 + key.size / VECTOR);
    for (size_t index = object.size; index--;) {
        const value *name = object.items + 2 * index;
        if (name->size == key.size && name->type == MR_MAPPER_STR && mr_bytes_same(name->text, key.text, key.size))
            return name + 1;
    }
    return NULL;
}

/* Computes object.get(key, *if_absent), or object[key] if `if_absent` is NULL. Returns 0 to fall back to CPython. */
NEVER_INLINE int get_member(mr_mapper *machine, value *result, value object, value key, const value *if_absent)
{
    if (object.type != MR_MAPPER_OBJECT || key.type != MR_MAPPER_STR)
        return 0;
    const value *member = member_of(machine, object, key);
    if (!member)
        member = if_absent;
    return member && member->type != MR_MAPPER_OPAQUE && set_value(result, load(member));
}

/* Computes `key in object`. Returns 0 to fall back to CPython. */
NEVER_INLINE int has_member(mr_mapper *machine, value *result, value key, value object)
{
    return object.type == MR_MAPPER_OBJECT && key.type == MR_MAPPER_STR &&
           set_bool(result, member_of(machine, object, key) != NULL);
}

#endif
