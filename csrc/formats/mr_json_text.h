/* The text of single values of JSON (RFC 8259, sections 6 and 7). */
#ifndef MR_JSON_TEXT_H
#define MR_JSON_TEXT_H

#include "base/mr_column.h"

/* Whether a text is a number of JSON. The parsers of numbers take more forms, such as 007, 1. and nan. */
int mr_json_is_number(mr_string text);

/* Whether a character below the blank is in a string; JSON has these only as escapes. */
int mr_json_has_control(mr_string text);

/* Writes what a string with escapes stands for to `out`, which needs as much room, and returns its size. *bad is NULL,
 * or the backslash of an escape that there is not, or that is half of a surrogate pair. */
size_t mr_json_unescape(const uint8_t *text, size_t len, uint8_t *out, const uint8_t **bad);

#endif
