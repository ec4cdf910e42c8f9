/* Stores the values of a JSON line in columns. Part of mr_json.c. */
#ifndef MR_JSON_VALUES_H
#define MR_JSON_VALUES_H

#include <string.h>

#include "values/mr_base64.h"
#include "values/mr_float_digits.h"
#include "formats/mr_json.h"
#include "formats/mr_json_string.h"
#include "formats/mr_json_text.h"
#include "strings/mr_utf8_strings.h"
#include "values/mr_missing.h"
#include "values/mr_number.h"
#include "base/mr_utf8.h"
#include "values/mr_value.h"

#define BEFORE 16 /* bytes before a number that the fast parser may read */

/* The parser's state as it steps through the marks (offsets of structural characters) of a line. */
typedef struct {
    mr_json *json;
    const struct mr_vector *vector;
    const uint8_t *text;
    size_t len;
    const uint32_t *mark; /* the next mark; a line's last mark is its line end */
    size_t row;
    uint8_t *spare; /* next free byte of json->spare; the bytes used never exceed the input consumed */
    unsigned depth;
    size_t others;   /* number of non-column keys in the line; counted only if there is a `rest` column */
    size_t deep_at;  /* offset of the line's last value that exceeds MR_JSON_DEPTH, or 0 */
    uint32_t within; /* the JSON column whose value is being parsed, or MR_JSON_NONE */
    size_t end;      /* offset of the line end, which may be the end of the text */
} line_walk;

/* Returns the next structural character of the JSON line, or LF at its end. */
static inline uint8_t next_byte(const line_walk *walk)
{
    return *walk->mark < walk->end ? walk->text[*walk->mark] : '\n';
}

/* Records a parse error and returns 0. */
static int fail(line_walk *walk, mr_json_fault fault, size_t offset, uint32_t column)
{
    walk->json->fault = fault;
    walk->json->fault_at = offset;
    walk->json->fault_column = column;
    return 0;
}

static int is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

/* Returns whether two byte strings are equal. `size` must be at least 4. */
static inline int are_equal(const uint8_t *a, const uint8_t *b, size_t size)
{
    uint32_t first[2], last[2];
    if (size > 8)
        return !memcmp(a, b, size);
    memcpy(&first[0], a, 4);
    memcpy(&first[1], b, 4);
    memcpy(&last[0], a + size - 4, 4);
    memcpy(&last[1], b + size - 4, 4);
    return !((first[0] ^ first[1]) | (last[0] ^ last[1]));
}

/* Returns whether text[from, to) contains only whitespace. */
static int all_blank(const uint8_t *text, size_t from, size_t to)
{
    while (from < to && is_blank(text[from]))
        from++;
    return from >= to;
}

/* Returns text[from, to) without leading and trailing whitespace. */
static mr_string trimmed(const uint8_t *text, size_t from, size_t to)
{
    while (from < to && is_blank(text[from]))
        from++;
    while (to > from && is_blank(text[to - 1]))
        to--;
    return (mr_string){text + from, to - from};
}

/* Consumes the string that opens at offset *walk->mark, and sets *content to the raw text between its quotes. Only
 * whitespace may lie between `from` and the string. Returns 0 on error. */
static int take_string(line_walk *walk, size_t from, mr_string *content)
{
    size_t start = *walk->mark;
    mr_string quoted = trimmed(walk->text, start, walk->mark[1]);
    if ((start != from && !all_blank(walk->text, from, start)) || quoted.size < 2 || quoted.at[quoted.size - 1] != '"')
        return fail(walk, MR_JSON_STRUCTURE, start, MR_JSON_NONE);
    *content = (mr_string){quoted.at + 1, quoted.size - 2};
    walk->mark++;
    return 1;
}

/* Unescapes *text into the scratch buffer and points *text at the result. Returns 0 on an invalid escape. */
static int unescape(line_walk *walk, mr_string *text)
{
    const uint8_t *bad;
    size_t size = mr_json_unescape(text->at, text->size, walk->spare, &bad);
    if (bad)
        return fail(walk, MR_JSON_BAD_ESCAPE, (size_t)(bad - walk->text), MR_JSON_NONE);
    *text = (mr_string){walk->spare, size};
    walk->spare += size;
    return 1;
}

static void set_null(mr_column *column, size_t row)
{
    column->null[row] = 1;
    column->nulls++;
    if (column->strings)
        column->strings[row] = (mr_string){0, 0};
    else
        column->numbers[row] = 0;
}

/* Sets the columns that got no value in this row to null, and records the expected ones. Returns 0 on error. */
static inline int fill_missing(line_walk *walk)
{
    mr_json *json = walk->json;
    mr_json_missing *missing = &json->missing;
    const uint32_t row_number = (uint32_t)walk->row + 1;
    size_t is_incomplete = 0;
    for (uint32_t c = 0; c < json->columns; c++) {
        if (json->seen[c] == row_number)
            continue;
        if (missing->expected && missing->expected[c] && json->seen[c] != row_number + MR_JSON_BELOW_NULL &&
            !missing->exempt[walk->row]) {
            if (missing->is_fault)
                return fail(walk, MR_JSON_MISSING, walk->end, c);
            if (!missing->first[c])
                missing->first[c] = row_number;
            is_incomplete = 1;
        }
        set_null(&json->column[c], walk->row);
    }
    missing->rows += is_incomplete;
    return 1;
}

/* Fast path: stores a number with few digits and no exponent in a column. Returns 0 for any other text. */
static inline int put_short_number(line_walk *walk, mr_column *column, mr_string text)
{
    const uint8_t *digits = text.at + (*text.at == '-'), *last = text.at + text.size - 1;
    uint64_t *number = &column->numbers[walk->row];
    if (digits > last || (size_t)(text.at - walk->text) < BEFORE ||
        (*digits == '0' && digits < last && digits[1] != '.') || *digits == '.' || *last == '.')
        return 0;
    if (column->type == MR_TYPE_INT) {
        int64_t integer = 0;
        int is_short = MR_INT64_READ(text.at, text.size, &integer);
        memcpy(number, &integer, sizeof integer);
        return is_short;
    }
    double real = 0;
    int is_short = MR_FLOAT64_READ(text.at, text.size, &real);
    memcpy(number, &real, sizeof real);
    return is_short;
}

static int is_word(mr_string text, const char *word)
{
    return text.size == strlen(word) && !memcmp(text.at, word, text.size);
}

static int is_not_finite(mr_string text)
{
    return is_word(text, "NaN") || is_word(text, "Infinity") || is_word(text, "-Infinity");
}

/* Returns whether `text` is a valid unquoted scalar: a number, null, true, false, NaN or an infinity. */
static int is_plain(mr_string text)
{
    return mr_json_is_number(text) || is_word(text, "null") || is_word(text, "true") || is_word(text, "false") ||
           is_not_finite(text);
}

/* Stores null in column `c` if `text` is one of the configured null strings. Returns whether it did. */
static int put_null(line_walk *walk, uint32_t c, mr_string text)
{
    for (const mr_json_null *null = walk->json->null, *end = null + walk->json->nulls; null < end; null++)
        if (null->text.size == text.size && !memcmp(null->text.at, text.at, text.size)) {
            set_null(&walk->json->column[c], walk->row);
            return 1;
        }
    return 0;
}

/* Returns whether `text` is an integer of magnitude above 2^53, where doubles cannot represent every integer. */
static int is_long_int(mr_string text)
{
    int64_t integer;
    mr_status status = text.size < 16 ? MR_CORRUPT : mr_int64_parse(text.at, text.size, &integer);
    if (status == MR_OK)
        return integer > INT64_C(1) << 53 || integer < -(INT64_C(1) << 53);
    for (size_t i = 1; status == MR_OVERFLOW && i < text.size; i++)
        if (text.at[i] < '0' || text.at[i] > '9')
            return 0;
    return status == MR_OVERFLOW;
}

/* Counts a number that loses digits as a float, and records the location of the first one. */
static void count_rounded(line_walk *walk, uint32_t c, mr_string text)
{
    mr_json_rounded *rounded = &walk->json->rounded;
    if (!rounded->count++)
        *rounded = (mr_json_rounded){1, (size_t)(text.at - walk->text), text.size, c};
}

/* Counts a number inside a value of JSON column `c` if decoding that value would round it. Ints are never rounded. */
static void check_digits(line_walk *walk, uint32_t c, mr_string text)
{
    double real;
    if (text.size > MR_FLOAT_DIGITS_KEPT && c != MR_JSON_NONE && memchr(text.at, '.', text.size) &&
        mr_float64_parse(text.at, text.size, &real) == MR_OK && mr_float_loses_digits(text, real))
        count_rounded(walk, c, text);
}

/* Parses a number into the int or float column `c`. Returns 0 on error. */
static int put_number(line_walk *walk, uint32_t c, mr_string text)
{
    mr_column *column = &walk->json->column[c];
    if (put_short_number(walk, column, text))
        return 1;
    int fast = (size_t)(text.at - walk->text) >= BEFORE;
    int64_t integer = 0;
    double real = 0;
    mr_status status = MR_CORRUPT;
    if (mr_json_is_number(text) && column->type == MR_TYPE_INT)
        status =
            fast ? mr_int64_parse_before(text.at, text.size, &integer) : mr_int64_parse(text.at, text.size, &integer);
    else if (column->type == MR_TYPE_FLOAT && (mr_json_is_number(text) || is_not_finite(text)))
        status =
            fast ? mr_float64_parse_before(text.at, text.size, &real) : mr_float64_parse(text.at, text.size, &real);
    if (column->type == MR_TYPE_INT)
        memcpy(&column->numbers[walk->row], &integer, sizeof integer);
    else
        memcpy(&column->numbers[walk->row], &real, sizeof real);
    if ((real >= 0x1p53 || real <= -0x1p53) && walk->json->guessed[c] == MR_JSON_GUESSED && is_long_int(text))
        return fail(walk, MR_JSON_INEXACT, (size_t)(text.at - walk->text), c);
    if (status == MR_OK && column->type == MR_TYPE_FLOAT && walk->json->guessed[c] && mr_float_loses_digits(text, real))
        count_rounded(walk, c, text);
    if (status == MR_OK)
        return 1;
    return fail(walk, status == MR_OVERFLOW ? MR_JSON_TOO_LARGE : MR_JSON_OTHER_TYPE, (size_t)(text.at - walk->text),
                c);
}

/* Stores `text` verbatim in column `c`. Returns 0 if it is not valid UTF-8. */
static int put_text(line_walk *walk, uint32_t c, mr_string text)
{
    if (!mr_bytes_are_short_ascii(text.at, text.size) && !mr_utf8_is_valid(walk->vector, text.at, text.size))
        return fail(walk, MR_JSON_NOT_UTF8, (size_t)(text.at - walk->text) + mr_utf8_valid(text.at, text.size), c);
    walk->json->column[c].strings[walk->row] = text;
    return 1;
}

/* Parses a date, timestamp or decimal into column `c`. Returns 0 on error. */
static int put_value(line_walk *walk, uint32_t c, mr_string text)
{
    mr_column *column = &walk->json->column[c];
    int64_t value = 0;
    mr_status status = mr_value_read(column, text, &value);
    column->numbers[walk->row] = (uint64_t)value;
    if (status == MR_OK)
        return 1;
    return fail(walk, status == MR_OVERFLOW ? MR_JSON_TOO_LARGE : MR_JSON_OTHER_TYPE, (size_t)(text.at - walk->text),
                c);
}

/* Decodes base64 text into column `c`, after unescaping it: some programs escape every slash. Returns 0 on error. */
static int put_binary(line_walk *walk, uint32_t c, mr_string text)
{
    size_t start = (size_t)(text.at - walk->text), size;
    uint8_t *out = walk->spare; /* unescape() also writes here; the longer text is then decoded in place */
    if (memchr(text.at, '\\', text.size) && !unescape(walk, &text))
        return 0;
    if (mr_base64_get(text, out, &size) != MR_OK)
        return fail(walk, MR_JSON_OTHER_TYPE, start, c);
    walk->spare = out + size;
    walk->json->column[c].strings[walk->row] = (mr_string){out, size};
    return 1;
}

/* Stores an unquoted scalar (a number, boolean or null) in column `c`. Returns 0 on error. */
static int put_plain(line_walk *walk, uint32_t c, mr_string text)
{
    mr_column *column = &walk->json->column[c];
    if (*text.at == 'n' && is_word(text, "null")) {
        set_null(column, walk->row);
        return 1;
    }
    if (put_null(walk, c, text))
        return 1;
    if (column->type == MR_TYPE_INT || column->type == MR_TYPE_FLOAT)
        return put_number(walk, c, text);
    if (column->type == MR_TYPE_BOOL && (is_word(text, "true") || is_word(text, "false"))) {
        column->numbers[walk->row] = *text.at == 't';
        return 1;
    }
    if ((mr_type_is_decimal(column->type) || column->format) && mr_json_is_number(text))
        return put_value(walk, c, text);
    if (column->type == MR_TYPE_JSON)
        check_digits(walk, c, text);
    if (column->type == MR_TYPE_JSON || (column->type == MR_TYPE_STRING && !walk->json->guessed[c]))
        return put_text(walk, c, text);
    return fail(walk, MR_JSON_OTHER_TYPE, (size_t)(text.at - walk->text), c);
}

/* Stores a quoted number in numeric column `c`, or null for a missing-value marker. Returns 0 if `text` is neither. */
static int put_parsed(line_walk *walk, uint32_t c, mr_string text)
{
    mr_column *column = &walk->json->column[c];
    int64_t integer = 0;
    double real = 0;
    text = mr_trimmed(text);
    if (mr_is_missing(text)) {
        set_null(column, walk->row);
        return 1;
    }
    int is_int = column->type == MR_TYPE_INT;
    mr_status status =
        is_int ? mr_int64_parse(text.at, text.size, &integer) : mr_float64_parse(text.at, text.size, &real);
    memcpy(&column->numbers[walk->row], is_int ? (void *)&integer : (void *)&real, sizeof integer);
    return status == MR_OK;
}

/* Unescapes the string whose content begins at `start` into walk->spare, and stores it in column `c`. The caller
 * advances walk->spare. Returns the offset of the closing quote, or 0 if the string is invalid. */
static size_t put_escaped(line_walk *walk, uint32_t c, size_t start)
{
    const mr_json_decoded decoded = mr_json_decode(walk->vector, walk->text + start, walk->len - start, walk->spare);
    const size_t end = start + decoded.read;
    if (end == walk->len || walk->text[end] != '"' ||
        !(decoded.is_ascii || mr_utf8_is_valid(walk->vector, walk->spare, decoded.written)))
        return 0;
    walk->json->column[c].strings[walk->row] = (mr_string){walk->spare, decoded.written};
    return end;
}

/* Converts a JSON string to the type of column `c` and stores it. `content` is the raw text between the quotes. Returns
 * 0 on error. */
static int put_string(line_walk *walk, uint32_t c, mr_string content)
{
    mr_type type = walk->json->column[c].type;
    int allows_quoted_numbers = type <= MR_TYPE_FLOAT && walk->json->guessed[c] == MR_JSON_PARSED;
    if (walk->json->nulls || allows_quoted_numbers) {
        mr_string text = content;
        uint8_t *saved_scratch = walk->spare;
        if (memchr(text.at, '\\', text.size) && !unescape(walk, &text))
            walk->json->fault = MR_JSON_SOUND; /* the column's type decides below whether this is an error */
        walk->spare = saved_scratch;
        if (put_null(walk, c, text) || (allows_quoted_numbers && put_parsed(walk, c, text)))
            return 1;
    }
    if (type == MR_TYPE_JSON)
        return put_text(walk, c, (mr_string){content.at - 1, content.size + 2});
    if (type == MR_TYPE_BINARY)
        return put_binary(walk, c, content);
    if (type >= MR_TYPE_DATE)
        return put_value(walk, c, content);
    if (type == MR_TYPE_FLOAT && !walk->json->guessed[c] && (mr_json_is_number(content) || is_not_finite(content)))
        return put_number(walk, c, content);
    if (type != MR_TYPE_STRING)
        return fail(walk, MR_JSON_OTHER_TYPE, (size_t)(content.at - 1 - walk->text), c);
    mr_string *value = &walk->json->column[c].strings[walk->row];
    const size_t start = (size_t)(content.at - walk->text);
    const int has_escapes = memchr(content.at, '\\', content.size) != 0;
    if (has_escapes && put_escaped(walk, c, start) == start + content.size) {
        walk->spare += value->size;
        return 1;
    }
    /* A string without escapes is not copied. A string with escapes gets here only if it is invalid, and these checks
     * identify the error. */
    if (!put_text(walk, c, content))
        return 0;
    if (mr_json_has_control(content))
        return fail(walk, MR_JSON_CONTROL, start, c);
    return !has_escapes || unescape(walk, value);
}

/* Stores the object or array at [from, to) verbatim in column `c`. Returns 0 on error. */
static int put_nested(line_walk *walk, uint32_t c, size_t from, size_t to)
{
    mr_type type = walk->json->column[c].type;
    if (type == MR_TYPE_JSON || (type == MR_TYPE_STRING && !walk->json->guessed[c]))
        return put_text(walk, c, (mr_string){walk->text + from, to - from});
    return fail(walk, MR_JSON_OTHER_TYPE, from, c);
}

#endif
