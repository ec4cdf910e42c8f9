/* Writes rows as lines of text.
 *
 *   CSV    A string is quoted if it holds a delimiter, a quote, CR or LF, or nothing, because a field without bytes is
 *          a null.
 *   JSON   Each row is an object. NaN and infinities, which JSON has not, are written as null, and bytes as base64.
 *   TSV    TAB is between the fields. In a string, backslash, TAB and LF are written as \\, \t and \n; a null is \N.
 *
 * Numbers are decimal; a float is the shortest text that reads back as the same number.
 */
#ifndef MR_LINES_H
#define MR_LINES_H

#include "base/mr_column.h"
#include "base/mr_status.h"

typedef enum { MR_LINES_CSV = 0, MR_LINES_TSV = 1, MR_LINES_JSON = 2 } mr_lines_form;

typedef struct {
    mr_lines_form form;
    uint8_t delimiter, quote; /* of CSV */
    const mr_string *before;  /* of JSON: the text in front of each column's value, such as ,"name": */
} mr_lines_style;

/* Writes rows [*next, rows) of a batch until `out` is full, and advances *next. MR_NEED_FLUSH: take out[0, *written)
 * away and call again; if *written is 0, the next row alone needs *want bytes. */
mr_status mr_lines_write(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t rows,
                         size_t *next, uint8_t *out, size_t room, size_t *written, size_t *want);

/* Writes a string as JSON has it, with its quotes. Returns the byte after it. */
uint8_t *mr_lines_put_json(uint8_t *out, mr_type type, mr_string text);

/* Writes a truth value, a decimal, or a time, which is a string in JSON. */
uint8_t *mr_lines_put_value(uint8_t *out, mr_type type, int64_t value, int is_json);

/* Returns how many bytes a string takes in JSON. */
size_t mr_lines_json_size(mr_type type, mr_string text);

#endif
