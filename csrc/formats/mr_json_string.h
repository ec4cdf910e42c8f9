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
    int is_ascii;         /* if set, the input that was read needs no UTF-8 validation */
} mr_json_decoded;

/* Unescapes `text` into `out`, stopping at the first quote, control character, invalid escape or unpaired surrogate.
 *
 * `out` must hold `size` bytes. If the text is known to contain such a stop, `size` may be SIZE_MAX. Up to 72 bytes are
 * then read past the stop, and up to 72 are overwritten past the result.
 */
mr_json_decoded mr_json_decode(const struct mr_vector *vector, const uint8_t *text, size_t size, uint8_t *out);

/* Returns the UTF-16 code unit of the six-byte \uXXXX escape at `text`, or a negative number if it is not one. */
int32_t mr_json_code_unit(const uint8_t *text);

/* Escapes `text` into `out` and returns the bytes written, at most 6 * size. May access 64 bytes past the end of both
 * the input and the output. */
size_t mr_json_escape(const struct mr_vector *vector, const uint8_t *text, size_t size, uint8_t *out);

#endif
