/* Validates and unescapes the text of single JSON numbers and strings (RFC 8259, sections 6 and 7). */
#ifndef MR_JSON_TEXT_H
#define MR_JSON_TEXT_H

#include "base/mr_column.h"

/* Returns whether `text` is a valid JSON number. This is stricter than the general number parsers, which also accept
 * forms such as 007, 1. and nan. */
int mr_json_is_number(mr_string text);

/* Returns whether `text` contains a control character (below 0x20), which JSON requires to be escaped. */
int mr_json_has_control(mr_string text);

/* Unescapes a string into `out`, which must hold `len` bytes, and returns the unescaped size. Sets *bad to NULL on
 * success, or to the backslash of an invalid escape or unpaired surrogate. */
size_t mr_json_unescape(const uint8_t *text, size_t len, uint8_t *out, const uint8_t **bad);

#endif
