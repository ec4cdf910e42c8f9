/* Base64 with padding (RFC 4648, section 4), which represents binary values in JSON. */
#ifndef MR_BASE64_H
#define MR_BASE64_H

#include "base/mr_column.h"
#include "base/mr_status.h"

/* Returns the length of the base64 encoding of `size` bytes. */
static inline size_t mr_base64_size(size_t size)
{
    return (size + 2) / 3 * 4;
}

/* Encodes bytes as base64. Returns the end of the output. */
uint8_t *mr_base64_put(uint8_t *out, mr_string bytes);

/* Decodes base64 text to out[0, *size). `out` needs 3 bytes for every 4 of the text, and may be the text itself.
 * Returns MR_CORRUPT if the text is not valid base64. */
mr_status mr_base64_get(mr_string text, uint8_t *out, size_t *size);

#endif
