/* Writes rows as lines of text.
 *
 *   CSV    A string is quoted if it contains a delimiter, a quote, CR or LF. So is the empty string, because an empty
 *          field is a null.
 *   JSON   Each row is an object. NaN and infinities, which JSON lacks, are written as null, and bytes as base64.
 *   TSV    TAB separates the fields. In a string, backslash, TAB and LF are written as \\, \t and \n; a null is \N.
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
    uint8_t delimiter, quote; /* for CSV */
    const mr_string *before;  /* for JSON: the text before each column's value, such as ,"name": */
} mr_lines_style;

/* Writes rows [*next, rows) of a batch until `out` is full, and advances *next.
 *
 * After MR_NEED_FLUSH, consume out[0, *written) and call again. If *written is 0, the next row alone needs *needed
 * bytes.
 */
mr_status mr_lines_write(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t rows,
                         size_t *next, uint8_t *out, size_t capacity, size_t *written, size_t *needed);

/* Writes text as a quoted JSON string, or binary data as quoted base64. Returns the end of the output. */
uint8_t *mr_lines_put_json(uint8_t *out, mr_type type, mr_string text);

/* Writes a boolean, decimal, date or timestamp; in JSON, the last two are quoted. Returns the end of the output. */
uint8_t *mr_lines_put_value(uint8_t *out, mr_type type, int64_t value, int is_json);

/* Returns how many bytes a string takes in JSON. */
size_t mr_lines_json_size(mr_type type, mr_string text);

#endif
