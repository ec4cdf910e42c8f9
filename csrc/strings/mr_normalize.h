/* The normalization forms of Unicode 16.0 (UAX #15), on UTF-8. Bytes that are not UTF-8 stay as they are.
 *
 * A character is *stable* in a form if it has the combining class 0 and passes the form's quick check: nothing before
 * it interacts with it or with what follows. Text is copied, except for the segments between stable characters that
 * fail the quick check. These are decomposed, put into canonical order and perhaps composed.
 */
#ifndef MR_NORMALIZE_H
#define MR_NORMALIZE_H

#include <stddef.h>
#include <stdint.h>

typedef enum { MR_NFC, MR_NFD, MR_NFKC, MR_NFKD } mr_normal_form;

#define MR_NORMALIZE_NO_ROOM SIZE_MAX

/* Returns the size of a prefix that normalization is known not to change. For most normalized texts this is `size`. */
size_t mr_normalize_check(mr_normal_form form, const uint8_t *text, size_t size);

/* Writes the normalized text and returns its size. Returns MR_NORMALIZE_NO_ROOM if the caller must retry with a larger
 * `capacity`. The space after the result is used as scratch memory, 8 bytes for each code point of a decomposed
 * segment. `unchanged` is 0, or the result of mr_normalize_check(). Runs in linear time. */
size_t mr_normalize(mr_normal_form form, const uint8_t *text, size_t size, size_t unchanged, uint8_t *out,
                    size_t capacity);

#endif
