#include "text/mr_unicode.h"

#include "strings/mr_unicode_tables.h"
#include "base/mr_utf8.h"

#define INLINE static inline __attribute__((always_inline))

/* The state of one call of mr_unicode_expand(). */
typedef struct {
    const uint8_t *text;
    size_t len;
    size_t pos;   /* offset of the next byte to read */
    size_t start; /* start of the open token, if `inside` */
    uint8_t *out; /* invariant: while `inside`, there is space for an LF */
    size_t capacity;
    size_t written;
    unsigned inside; /* 1 if the byte before `pos` is in a token */
    int final;
    int fold;
    unsigned mark_lines;
} scan;

/* A code point of the text, and how it is written. */
typedef struct {
    unsigned len;   /* bytes in the text; 0 if the text ends inside the sequence */
    unsigned token; /* whether it is in a token */
    unsigned size;  /* if so, number of bytes to write */
    uint32_t point; /* and the code point to write, folded or not */
} character;

INLINE int is_token(uint32_t point)
{
    if (point >= MR_UNICODE_TOKEN_END)
        return 0;
    uint64_t bits = mr_unicode_token_bits[mr_unicode_token_index[point >> 8] * 4u + (point >> 6 & 3)];
    return (int)(bits >> (point & 63) & 1);
}

INLINE uint32_t fold_point(uint32_t point)
{
    if (point >= MR_UNICODE_FOLD_END)
        return point;
    uint8_t kind = mr_unicode_fold_kind[mr_unicode_fold_index[point >> 6] * 64u + (point & 63)];
    return point + (uint32_t)mr_unicode_fold_step[kind];
}

int mr_unicode_is_token(uint32_t point)
{
    return is_token(point);
}

uint32_t mr_unicode_fold(uint32_t point)
{
    return fold_point(point);
}

/* Decodes the non-ASCII character at the start of text[0, len), len > 0. An invalid byte is a separator of length 1. */
INLINE character decode(const uint8_t *text, size_t len, int final)
{
    const character separator = {1, 0, 0, 0}, truncated = {0, 0, 0, 0};
    uint8_t lead = text[0];
    if (lead < 0xC2 || lead > 0xF4)
        return separator;
    unsigned size = 2u + (lead >= 0xE0) + (lead >= 0xF0);
    uint32_t point = lead & (0x7Fu >> size);
    for (unsigned i = 1; i < size; i++) {
        if (i >= len)
            return final ? separator : truncated;
        if (i == 1 ? !mr_utf8_second_fits(lead, text[1]) : (text[i] & 0xC0) != 0x80)
            return separator;
        point = point << 6 | (text[i] & 0x3F);
    }
    return (character){size, (unsigned)is_token(point), size, point};
}

/* Decodes, classifies and optionally folds the character at s->pos, without consuming it. */
INLINE character peek(const scan *s)
{
    uint8_t first = s->text[s->pos];
    if (first < 0x80) {
        uint8_t byte = mr_unicode_ascii[(s->fold ? 128 : 0) + first];
        return (character){1, byte != '\n', 1, byte};
    }
    character next = decode(s->text + s->pos, s->len - s->pos, s->final);
    if (s->fold && next.token) {
        next.point = next.point == MR_DOTTED_CAPITAL_I && s->fold == MR_FOLD_DOTTED_I ? 'i' : fold_point(next.point);
        next.size = mr_utf8_point_size(next.point);
    }
    return next;
}

/* Consumes one character, and writes its output. Returns 0 if the output is full or, with next->len == 0, if the text
 * ends inside the character. */
INLINE int expand_one(scan *s, character *next)
{
    *next = peek(s);
    if (!next->len)
        return 0;
    if (next->token) {
        if (s->capacity - s->written < next->size + 1u) /* an LF must fit after it */
            return 0;
        mr_utf8_put(s->out + s->written, next->point, next->size);
        s->written += next->size;
        s->start = s->inside ? s->start : s->pos;
        s->inside = 1;
    } else {
        if (s->inside)
            s->out[s->written++] = '\n';
        s->inside = 0; /* the token is complete even if the line mark does not fit */
        if (s->mark_lines && s->text[s->pos] == '\n') {
            if (s->written == s->capacity)
                return 0;
            s->out[s->written++] = '\n';
        }
    }
    s->pos += next->len;
    return 1;
}

/* Removes the unfinished token from the output, and rewinds the input to its start. A token contains no LF, so it
 * starts after the last LF of the output. */
static void discard_open_token(scan *s)
{
    if (!s->inside)
        return;
    while (s->written && s->out[s->written - 1] != '\n')
        s->written--;
    s->pos = s->start;
    s->inside = 0;
}

/* Returns the output size of the current token with its LF, given the `size_so_far` before s.pos. Returns 0 if the
 * token does not end in the text. */
static size_t token_output_size(scan s, size_t size_so_far)
{
    while (s.pos < s.len) {
        character next = peek(&s);
        if (!next.len)
            return 0;
        if (!next.token)
            return size_so_far + 1;
        size_so_far += next.size;
        s.pos += next.len;
    }
    return s.final ? size_so_far + 1 : 0;
}

/* Handles a character that does not fit in the output: discards its partial token and, if no other output remains, sets
 * *needed. Returns MR_NEED_FLUSH, or MR_OK if that token needs more text first. */
static mr_status handle_full_output(scan *s, const character *next, size_t *needed)
{
    scan rest = *s;
    discard_open_token(s);
    if (s->written)
        return MR_NEED_FLUSH;
    *needed = next->token ? token_output_size(rest, rest.written) : 1; /* a line mark needs 1 byte */
    return *needed ? MR_NEED_FLUSH : MR_OK;
}

mr_status mr_unicode_expand(const uint8_t *text, size_t len, int final, int fold, int mark_lines, uint8_t *out,
                            size_t capacity, size_t *consumed, size_t *written, size_t *needed)
{
    scan s = {text, len, 0, 0, out, capacity, 0, 0, final, fold, mark_lines != 0};
    character next = {0, 0, 0, 0};
    mr_status status = MR_OK;
    *needed = 0;
    while (s.pos < len) {
        if (!expand_one(&s, &next)) {
            if (next.len)
                status = handle_full_output(&s, &next, needed);
            break;
        }
    }
    if (s.pos == len && final && s.inside)
        out[s.written++] = '\n';
    else
        discard_open_token(&s);
    *consumed = s.pos;
    *written = s.written;
    return status;
}
