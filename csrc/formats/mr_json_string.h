/* Decodes and encodes the content of JSON strings (RFC 8259, section 7).
 *
 * One pass copies the text, replaces its escapes and finds its end. `vector` chooses the CPU path (mr_dispatch.h).
 */
#ifndef MR_JSON_STRING_H
#define MR_JSON_STRING_H

#include "base/mr_column.h"

struct mr_vector;

typedef struct {
    size_t read, written; /* in bytes */
    int is_ascii;         /* if set, the bytes that were read need no check for UTF-8 */
} mr_json_decoded;

/* Decodes a text up to its first quote, control character, invalid escape or half of a surrogate pair.
 *
 * `out` has room for `size` bytes. A text that is sure to stop so may have the size SIZE_MAX: at most 72 bytes behind
 * the stop are read, and as many behind the result are overwritten. */
mr_json_decoded mr_json_decode(const struct mr_vector *vector, const uint8_t *text, size_t size, uint8_t *out);

/* Returns the code unit of six bytes if they are an escape with four hexadecimal digits; else a negative number. */
int32_t mr_json_code_unit(const uint8_t *at);

/* Writes a text with escapes, in at most 6 * size bytes, and returns their number. Touches 64 bytes behind both. */
size_t mr_json_escape(const struct mr_vector *vector, const uint8_t *text, size_t size, uint8_t *out);

#endif
