/* Fast path of mr_json.c for flat JSON lines that have the same layout as the previous line.
 *
 * In most files, all lines have the same keys in the same order, with numbers, literals and strings as values. Such a
 * line needs no scan for marks: the position of each key is known, and one comparison confirms it. Any other line falls
 * back to the general parser, which alone reports errors. Every line accepted here must give the same values there.
 */
#ifndef MR_JSON_FLAT_H
#define MR_JSON_FLAT_H

#include "formats/mr_json_values.h"

#define LOOK 16 /* bytes loaded at a time; they must all be within the text */
#define MANY 64 /* consecutive fast-path lines that suggest that most lines qualify */
/* Unescaped bytes at which a batch ends, so that its strings are still in the L2 cache when used. */
#define DECODED_BYTES (128 << 10)
#define GAP sizeof(((mr_json_gap *)0)->text)

#if defined(__SSE2__)
/* Returns whether the text at `cursor` starts with gap->text. */
static inline int has_gap(const uint8_t *cursor, const mr_json_gap *gap)
{
    __m128i a = _mm_loadu_si128((const __m128i *)cursor), b = _mm_loadu_si128((const __m128i *)gap->text);
    return !(~(unsigned)_mm_movemask_epi8(_mm_cmpeq_epi8(a, b)) & ((1u << gap->size) - 1));
}

/* Returns the number of bytes before the first comma or closing brace, at most LOOK. */
static inline size_t value_size(const uint8_t *cursor)
{
    __m128i text = _mm_loadu_si128((const __m128i *)cursor);
    __m128i ends = _mm_or_si128(_mm_cmpeq_epi8(text, _mm_set1_epi8(',')), _mm_cmpeq_epi8(text, _mm_set1_epi8('}')));
    return (size_t)__builtin_ctz((unsigned)_mm_movemask_epi8(ends) | 1u << LOOK);
}

/* Returns the number of bytes before the first quote, backslash or control character, at most LOOK. Sets bits in
 * *non_ascii if any loaded byte is not ASCII, even a byte after the string. */
static inline size_t string_size(const uint8_t *cursor, int *non_ascii)
{
    __m128i text = _mm_loadu_si128((const __m128i *)cursor), controls = _mm_min_epu8(text, _mm_set1_epi8(0x1F));
    __m128i ends = _mm_or_si128(_mm_cmpeq_epi8(text, _mm_set1_epi8('"')), _mm_cmpeq_epi8(text, _mm_set1_epi8('\\')));
    ends = _mm_or_si128(ends, _mm_cmpeq_epi8(text, controls));
    *non_ascii |= _mm_movemask_epi8(text);
    return (size_t)__builtin_ctz((unsigned)_mm_movemask_epi8(ends) | 1u << LOOK);
}
#else
/* Returns whether the text at `cursor` starts with gap->text. */
static inline int has_gap(const uint8_t *cursor, const mr_json_gap *gap)
{
    return !memcmp(cursor, gap->text, gap->size);
}

/* Returns the number of bytes before the first comma or closing brace, at most LOOK. */
static inline size_t value_size(const uint8_t *cursor)
{
    size_t size = 0;
    while (size < LOOK && cursor[size] != ',' && cursor[size] != '}')
        size++;
    return size;
}

/* Returns the number of bytes before the first quote, backslash or control character, at most LOOK. Sets a bit in
 * *non_ascii if any of those bytes is not ASCII. */
static inline size_t string_size(const uint8_t *cursor, int *non_ascii)
{
    size_t size = 0;
    for (; size < LOOK && cursor[size] != '"' && cursor[size] != '\\' && cursor[size] > 0x1F; size++)
        *non_ascii |= cursor[size] & 0x80;
    return size;
}
#endif

/* Unescapes the string whose content begins at `start` into column `c`. Returns the offset after its closing quote, or
 * 0 to fall back to the general parser. */
static size_t parse_flat_escaped(line_walk *walk, size_t start, uint32_t c)
{
    /* The general parser can skip a string without decoding it. */
    if (c == MR_JSON_NONE || walk->json->column[c].type != MR_TYPE_STRING)
        return 0;
    const size_t end = put_escaped(walk, c, start);
    if (!end)
        return 0;
    walk->spare += walk->json->column[c].strings[walk->row].size;
    return end + 1;
}

/* Parses the string that opens at `offset`. Returns the offset after its closing quote, or 0 to fall back to the
 * general parser. */
static inline size_t parse_flat_string(line_walk *walk, size_t offset, size_t len, uint32_t column)
{
    size_t start = ++offset, size;
    int non_ascii = 0;
    do {
        if (offset + LOOK > len)
            return 0;
        size = string_size(walk->text + offset, &non_ascii);
        offset += size;
    } while (size == LOOK);
    if (walk->text[offset] != '"')
        return parse_flat_escaped(walk, start, column);
    if (column == MR_JSON_NONE)
        return offset + 1;
    mr_string content = {walk->text + start, offset - start};
    if (walk->json->column[column].type != MR_TYPE_STRING ||
        (non_ascii && !mr_utf8_is_valid(walk->vector, content.at, content.size)))
        return 0;
    walk->json->column[column].strings[walk->row] = content;
    return offset + 1;
}

/* Parses the scalar at `offset` into column `c`, or skips it if `c` is MR_JSON_NONE. Sets *is_null for a null in a
 * column. Returns the offset after the value, or 0 to fall back to the general parser. */
static inline size_t parse_flat_value(line_walk *walk, size_t offset, size_t len, uint32_t c, int *is_null)
{
    const uint8_t *text = walk->text + offset;
    if (*text == '"')
        return parse_flat_string(walk, offset, len, c);
    size_t size = value_size(text);
    if (size == LOOK || !size)
        return 0;
    mr_column *column = c == MR_JSON_NONE ? 0 : &walk->json->column[c];
    if (column && column->type <= MR_TYPE_FLOAT && put_short_number(walk, column, (mr_string){text, size}))
        return offset + size;
    if (size == 4 && !memcmp(text, "null", 4)) {
        *is_null = column != 0;
        return offset + size;
    }
    if (column && column->type != MR_TYPE_BOOL)
        return 0;
    int is_true = size == 4 && !memcmp(text, "true", 4);
    if (is_true || (size == 5 && !memcmp(text, "false", 5))) {
        if (column)
            column->numbers[walk->row] = (uint64_t)is_true;
        return offset + size;
    }
    if (column || offset < BEFORE)
        return 0;
    /* An unselected value only needs to be a valid number. */
    int64_t unused;
    int is_integer = *text != '0' && *text != '-' && MR_INT64_READ(text, size, &unused);
    return is_integer || mr_json_is_number((mr_string){text, size}) ? offset + size : 0;
}

/* Parses a short number at `offset` into a numeric column. Returns the offset after it, or 0 for any other value. */
static inline size_t parse_flat_number(line_walk *walk, size_t offset, mr_column *column)
{
    const uint8_t *text = walk->text + offset;
    uint64_t *number = &column->numbers[walk->row];
    size_t size = value_size(text);
    int negative = *text == '-';
    if (size == LOOK) /* the value is too long */
        return 0;
    if (column->type == MR_TYPE_INT) {
        int64_t integer;
        if (text[negative] == '0' || !MR_INT64_READ(text, size, &integer))
            return 0;
        memcpy(number, &integer, sizeof integer);
        return offset + size;
    }
    double real;
    const uint8_t *first = text + negative;
    if ((*first == '0' && first[1] != '.') || *first == '.' || text[size - 1] == '.' ||
        !MR_FLOAT64_READ(text, size, &real))
        return 0;
    memcpy(number, &real, sizeof real);
    return offset + size;
}

/* Checks for a closing brace and a line end at `offset`, then marks the row's null and missing columns as null.
 *
 * `null_keys` has one bit per cached key. Returns the offset after the line, or 0 to fall back to the general parser.
 */
static inline size_t end_flat_line(line_walk *walk, size_t offset, uint64_t null_keys, uint32_t filled_columns)
{
    mr_json *json = walk->json;
    const mr_json_object *object = &json->object[0];
    if (walk->text[offset++] != '}')
        return 0;
    offset += walk->text[offset] == '\r';
    if (walk->text[offset++] != '\n')
        return 0;
    if (filled_columns != json->columns && json->missing.is_fault)
        return 0;
    for (; null_keys; null_keys &= null_keys - 1)
        set_null(&json->column[object->known[__builtin_ctzll(null_keys)].column], walk->row);
    if (filled_columns == json->columns)
        return offset;
    for (uint32_t i = 0; i < object->known_count; i++)
        if (object->known[i].column != MR_JSON_NONE)
            json->seen[object->known[i].column] = (uint32_t)walk->row + 1;
    return fill_missing(walk) ? offset : 0;
}

/* Parses the line at `start` if its keys and whitespace match the previous line (json->gap). Returns the offset after
 * the line, or 0 if it does not match. */
static inline size_t parse_same_layout_line(line_walk *walk, size_t start, size_t len)
{
    mr_json *json = walk->json;
    uint64_t null_keys = 0;
    uint32_t filled_columns = 0;
    size_t offset = start;
    for (uint32_t i = 0; i < json->gaps; i++) {
        const mr_json_gap *gap = &json->gap[i];
        if (offset + GAP + 2 * LOOK > len || !has_gap(walk->text + offset, gap))
            return 0;
        offset += gap->size;
        size_t value_end = 0;
        if (gap->column != MR_JSON_NONE && json->column[gap->column].type <= MR_TYPE_FLOAT)
            value_end = parse_flat_number(walk, offset, &json->column[gap->column]);
        if (!value_end) {
            int is_null = 0;
            value_end = parse_flat_value(walk, offset, len, gap->column, &is_null);
            if (!value_end)
                return 0;
            null_keys |= (uint64_t)is_null << i;
        }
        offset = value_end;
        filled_columns += gap->column != MR_JSON_NONE;
    }
    return offset + 3 > len ? 0 : end_flat_line(walk, offset, null_keys, filled_columns);
}

/* Parses the line at `start` if it has exactly the cached keys, and records the text between its values in json->gap.
 * Returns the offset after the line, or 0 to fall back to the general parser. */
static size_t parse_flat_line(line_walk *walk, size_t start, size_t len)
{
    mr_json *json = walk->json;
    const mr_json_object *object = &json->object[0];
    const uint8_t *text = walk->text;
    uint64_t null_keys = 0;
    uint32_t filled_columns = 0;
    int all_gaps_fit = 1;
    size_t offset = start;
    json->gaps = 0;
    for (uint32_t i = 0; i < object->known_count; i++) {
        const mr_json_key *key = &object->known[i];
        size_t gap_start = offset;
        if (offset + key->size + 4 + 2 * LOOK > len || text[offset++] != (i ? ',' : '{'))
            return 0;
        offset += text[offset] == ' ';
        if (!key->size || !are_equal(text + offset, key->at - 1, key->size + 3))
            return 0;
        offset += key->size + 3;
        offset += text[offset] == ' ';
        mr_json_gap *gap = &json->gap[i];
        gap->size = (uint32_t)(offset - gap_start);
        gap->column = key->column;
        all_gaps_fit &= gap->size < GAP;
        memcpy(gap->text, text + gap_start, gap->size < GAP ? gap->size : GAP);
        int is_null = 0;
        offset = parse_flat_value(walk, offset, len, key->column, &is_null);
        if (!offset)
            return 0;
        null_keys |= (uint64_t)is_null << i;
        filled_columns += key->column != MR_JSON_NONE;
    }
    json->gaps = all_gaps_fit ? object->known_count : 0;
    return offset + 3 > len ? 0 : end_flat_line(walk, offset, null_keys, filled_columns);
}

/* Returns whether the previous line's keys allow the fast path. Three things rule it out: a nested or JSON column, an
 * unselected key when there is a catch-all `rest` column, and custom null strings. */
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

/* Parses lines on the fast path, starting at json->next, until a line does not match or the batch is full. */
static void parse_flat_lines(line_walk *walk, size_t len, size_t stop, size_t *rows)
{
    mr_json *json = walk->json;
    size_t next = json->next, first_row = *rows;
    if (!is_flat(json))
        return;
    json->gaps = 0; /* the general parser may have changed the cached keys */
    while (*rows < MR_BATCH && next < stop && walk->spare - json->spare < DECODED_BYTES) {
        uint8_t *saved_scratch = walk->spare; /* a failed attempt releases its scratch space */
        walk->row = *rows;
        size_t line_end = json->gaps && next >= BEFORE ? parse_same_layout_line(walk, next, len) : 0;
        if (!line_end) {
            walk->spare = saved_scratch;
            line_end = parse_flat_line(walk, next, len);
        }
        if (!line_end) {
            walk->spare = saved_scratch;
            break;
        }
        json->start[(*rows)++] = next;
        next = line_end;
    }
    if (*rows == first_row)
        return;
    json->next = next;
    mr_json_marks_begin(&json->marks, next);
    if (*rows - first_row >= MANY)
        json->marks.wanted = MR_JSON_SCAN_MIN; /* few lines need marks */
}

#endif
