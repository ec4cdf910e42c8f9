/* Bytes as text where JSON holds them: base64 with padding, as RFC 4648 has it in section 4. */
#ifndef MR_BASE64_H
#define MR_BASE64_H

#include "base/mr_column.h"
#include "base/mr_status.h"

/* Returns the length of the text of so many bytes. */
static inline size_t mr_base64_size(size_t size)
{
    return (size + 2) / 3 * 4;
}

/* Writes bytes as text. Returns the byte after it. */
uint8_t *mr_base64_put(uint8_t *out, mr_string bytes);

/* Writes the bytes that a text stands for to out[0, *size), which may be where the text is, and needs 3 bytes for 4 of
 * the text. MR_CORRUPT: the text is none. */
mr_status mr_base64_get(mr_string text, uint8_t *out, size_t *size);

#endif
