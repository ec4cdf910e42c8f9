/* Reads lines of JSON that are written as the one before was; a part of mr_json.c.
 *
 * Most files have lines of the same keys in the same order, with numbers, words and strings as values. Such a line
 * needs no marks: where the next key must be, a comparison finds it. A line that is any different is left to the walk
 * through the marks, which decides alone what is a fault. So whatever is accepted here must mean the same there.
 */
#ifndef MR_JSON_FLAT_H
#define MR_JSON_FLAT_H

#include "formats/mr_json_values.h"

#define LOOK 16                   /* bytes that are loaded at a time; the text must have them */
#define MANY 64                   /* lines in a row that make it likely that most are so */
#define DECODED_BYTES (128 << 10) /* that end a batch, so that its strings are still in the L2 cache when used */
#define GAP sizeof(((mr_json_gap *)0)->text)

#if defined(__SSE2__)
static inline int has_gap(const uint8_t *at, const mr_json_gap *gap)
{
    __m128i a = _mm_loadu_si128((const __m128i *)at), b = _mm_loadu_si128((const __m128i *)gap->text);
    return !(~(unsigned)_mm_movemask_epi8(_mm_cmpeq_epi8(a, b)) & ((1u << gap->size) - 1));
}

/* Returns the number of bytes before the first comma or brace, or LOOK. */
static inline size_t value_size(const uint8_t *at)
{
    __m128i text = _mm_loadu_si128((const __m128i *)at);
    __m128i ends = _mm_or_si128(_mm_cmpeq_epi8(text, _mm_set1_epi8(',')), _mm_cmpeq_epi8(text, _mm_set1_epi8('}')));
    return (size_t)__builtin_ctz((unsigned)_mm_movemask_epi8(ends) | 1u << LOOK);
}

/* Returns the number of bytes before the first quote, backslash or control character, or LOOK. `others` gets bits if
 * there are bytes beyond ASCII; those behind the end count, too. */
static inline size_t string_size(const uint8_t *at, int *others)
{
    __m128i text = _mm_loadu_si128((const __m128i *)at), controls = _mm_min_epu8(text, _mm_set1_epi8(0x1F));
    __m128i ends = _mm_or_si128(_mm_cmpeq_epi8(text, _mm_set1_epi8('"')), _mm_cmpeq_epi8(text, _mm_set1_epi8('\\')));
    ends = _mm_or_si128(ends, _mm_cmpeq_epi8(text, controls));
    *others |= _mm_movemask_epi8(text);
    return (size_t)__builtin_ctz((unsigned)_mm_movemask_epi8(ends) | 1u << LOOK);
}
#else
static inline int has_gap(const uint8_t *at, const mr_json_gap *gap)
{
    return !memcmp(at, gap->text, gap->size);
}

static inline size_t value_size(const uint8_t *at)
{
    size_t size = 0;
    while (size < LOOK && at[size] != ',' && at[size] != '}')
        size++;
    return size;
}

static inline size_t string_size(const uint8_t *at, int *others)
{
    size_t size = 0;
    for (; size < LOOK && at[size] != '"' && at[size] != '\\' && at[size] > 0x1F; size++)
        *others |= at[size] & 0x80;
    return size;
}
#endif

/* Reads a string with escapes whose content begins at `start`. Returns the offset behind its closing quote, or 0. */
static size_t take_flat_escaped(line_walk *walk, size_t start, uint32_t c)
{
    if (c == MR_JSON_NONE || walk->json->column[c].type != MR_TYPE_STRING) /* marks skip a string without decoding it */
        return 0;
    const size_t end = put_escaped(walk, c, start);
    if (!end)
        return 0;
    walk->spare += walk->json->column[c].strings[walk->row].size;
    return end + 1;
}

/* Reads a string whose opening quote is at `at`. Returns the offset behind the closing one, or 0. */
static inline size_t take_flat_string(line_walk *walk, size_t at, size_t len, uint32_t column)
{
    size_t start = ++at, size;
    int others = 0;
    do {
        if (at + LOOK > len)
            return 0;
        size = string_size(walk->text + at, &others);
        at += size;
    } while (size == LOOK);
    if (walk->text[at] != '"')
        return take_flat_escaped(walk, start, column);
    if (column == MR_JSON_NONE)
        return at + 1;
    mr_string content = {walk->text + start, at - start};
    if (walk->json->column[column].type != MR_TYPE_STRING ||
        (others && !mr_utf8_is_valid(walk->vector, content.at, content.size)))
        return 0;
    walk->json->column[column].strings[walk->row] = content;
    return at + 1;
}

/* Reads a value that begins at `at`. Returns the offset behind it, or 0. A null of a column sets *is_null. */
static inline size_t take_flat_value(line_walk *walk, size_t at, size_t len, uint32_t c, int *is_null)
{
    const uint8_t *text = walk->text + at;
    if (*text == '"')
        return take_flat_string(walk, at, len, c);
    size_t size = value_size(text);
    if (size == LOOK || !size)
        return 0;
    mr_column *column = c == MR_JSON_NONE ? 0 : &walk->json->column[c];
    if (column && column->type <= MR_TYPE_FLOAT && put_short_number(walk, column, (mr_string){text, size}))
        return at + size;
    if (size == 4 && !memcmp(text, "null", 4)) {
        *is_null = column != 0;
        return at + size;
    }
    if (column && column->type != MR_TYPE_BOOL)
        return 0;
    int is_true = size == 4 && !memcmp(text, "true", 4);
    if (is_true || (size == 5 && !memcmp(text, "false", 5))) {
        if (column)
            column->numbers[walk->row] = (uint64_t)is_true;
        return at + size;
    }
    if (column || at < BEFORE)
        return 0;
    int64_t unused;
    int is_whole = *text != '0' && *text != '-' && MR_INT64_READ(text, size, &unused);
    return is_whole || mr_json_is_number((mr_string){text, size}) ? at + size : 0;
}

/* Reads a value of a column of numbers as fast as can be, if it is a short one. Returns the offset behind it, or 0. */
static inline size_t take_flat_number(line_walk *walk, size_t at, mr_column *column)
{
    const uint8_t *text = walk->text + at;
    uint64_t *number = &column->numbers[walk->row];
    size_t size = value_size(text);
    int negative = *text == '-';
    if (size == LOOK) /* it goes on */
        return 0;
    if (column->type == MR_TYPE_INT) {
        int64_t whole;
        if (text[negative] == '0' || !MR_INT64_READ(text, size, &whole))
            return 0;
        memcpy(number, &whole, sizeof whole);
        return at + size;
    }
    double real;
    const uint8_t *first = text + negative;
    if ((*first == '0' && first[1] != '.') || *first == '.' || text[size - 1] == '.' ||
        !MR_FLOAT64_READ(text, size, &real))
        return 0;
    memcpy(number, &real, sizeof real);
    return at + size;
}

/* Finishes a row whose values have been read; the line ends at `at` but for its brace. Returns as take_flat_line(). */
static inline size_t end_flat_line(line_walk *walk, size_t at, uint64_t nulls, uint32_t filled)
{
    mr_json *json = walk->json;
    const mr_json_object *object = &json->object[0];
    if (walk->text[at++] != '}')
        return 0;
    at += walk->text[at] == '\r';
    if (walk->text[at++] != '\n')
        return 0;
    for (; nulls; nulls &= nulls - 1)
        set_null(&json->column[object->known[__builtin_ctzll(nulls)].column], walk->row);
    if (filled == json->columns)
        return at;
    for (uint32_t i = 0; i < object->known_count; i++)
        if (object->known[i].column != MR_JSON_NONE)
            json->seen[object->known[i].column] = (uint32_t)walk->row + 1;
    for (uint32_t c = 0; c < json->columns; c++)
        if (json->seen[c] != walk->row + 1)
            set_null(&json->column[c], walk->row);
    return at;
}

/* Reads the line at `start` if it also has the blanks of the last line. Returns as take_flat_line(). */
static inline size_t take_equal_line(line_walk *walk, size_t start, size_t len)
{
    mr_json *json = walk->json;
    uint64_t nulls = 0;
    uint32_t filled = 0;
    size_t at = start;
    for (uint32_t i = 0; i < json->gaps; i++) {
        const mr_json_gap *gap = &json->gap[i];
        if (at + GAP + 2 * LOOK > len || !has_gap(walk->text + at, gap))
            return 0;
        at += gap->size;
        size_t behind = 0;
        if (gap->column != MR_JSON_NONE && json->column[gap->column].type <= MR_TYPE_FLOAT)
            behind = take_flat_number(walk, at, &json->column[gap->column]);
        if (!behind) {
            int is_null = 0;
            behind = take_flat_value(walk, at, len, gap->column, &is_null);
            if (!behind)
                return 0;
            nulls |= (uint64_t)is_null << i;
        }
        at = behind;
        filled += gap->column != MR_JSON_NONE;
    }
    return at + 3 > len ? 0 : end_flat_line(walk, at, nulls, filled);
}

/* Reads the line at `start` if it has exactly the keys that the object of the last line remembers, and notes its gaps.
 * Returns the offset behind the line, or 0. */
static size_t take_flat_line(line_walk *walk, size_t start, size_t len)
{
    mr_json *json = walk->json;
    const mr_json_object *object = &json->object[0];
    const uint8_t *text = walk->text;
    uint64_t nulls = 0;
    uint32_t filled = 0;
    int is_short = 1;
    size_t at = start;
    json->gaps = 0;
    for (uint32_t i = 0; i < object->known_count; i++) {
        const mr_json_key *key = &object->known[i];
        size_t before = at;
        if (at + key->size + 4 + 2 * LOOK > len || text[at++] != (i ? ',' : '{'))
            return 0;
        at += text[at] == ' ';
        if (!key->size || !are_equal(text + at, key->at - 1, key->size + 3))
            return 0;
        at += key->size + 3;
        at += text[at] == ' ';
        mr_json_gap *gap = &json->gap[i];
        gap->size = (uint32_t)(at - before);
        gap->column = key->column;
        is_short &= gap->size < GAP;
        memcpy(gap->text, text + before, gap->size < GAP ? gap->size : GAP);
        int is_null = 0;
        at = take_flat_value(walk, at, len, key->column, &is_null);
        if (!at)
            return 0;
        nulls |= (uint64_t)is_null << i;
        filled += key->column != MR_JSON_NONE;
    }
    json->gaps = is_short ? object->known_count : 0;
    return at + 3 > len ? 0 : end_flat_line(walk, at, nulls, filled);
}

/* Whether the last line had only values that may be read so. */
static int is_flat(const mr_json *json)
{
    const mr_json_object *object = &json->object[0];
    if (!object->known_count || object->known_count > MR_JSON_GAPS || json->nulls)
        return 0;
    for (uint32_t i = 0; i < object->known_count; i++) {
        const mr_json_key *key = &object->known[i];
        if (key->object != MR_JSON_NONE || (key->column == MR_JSON_NONE && json->rest != MR_JSON_NONE) ||
            (key->column != MR_JSON_NONE && json->column[key->column].type == MR_TYPE_JSON))
            return 0;
    }
    return 1;
}

/* Reads such lines from json->next on, until one is different or the batch is full. */
static void take_flat_lines(line_walk *walk, size_t len, size_t stop, size_t *rows)
{
    mr_json *json = walk->json;
    size_t next = json->next, first = *rows;
    if (!is_flat(json))
        return;
    json->gaps = 0; /* the walk through the marks may have learned other keys */
    while (*rows < MR_BATCH && next < stop && walk->spare - json->spare < DECODED_BYTES) {
        uint8_t *spare = walk->spare; /* each attempt that fails gives its room back */
        walk->row = *rows;
        size_t behind = json->gaps && next >= BEFORE ? take_equal_line(walk, next, len) : 0;
        if (!behind) {
            walk->spare = spare;
            behind = take_flat_line(walk, next, len);
        }
        if (!behind) {
            walk->spare = spare;
            break;
        }
        json->start[(*rows)++] = next;
        next = behind;
    }
    if (*rows == first)
        return;
    json->next = next;
    mr_json_marks_begin(&json->marks, next);
    if (*rows - first >= MANY)
        json->marks.wanted = MR_JSON_SCAN_LEAST; /* few lines need marks */
}

#endif
