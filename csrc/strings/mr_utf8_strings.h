/* Checks that strings are UTF-8. */
#ifndef MR_UTF8_STRINGS_H
#define MR_UTF8_STRINGS_H

#include "base/mr_column.h"

struct mr_vector;

/* Returns whether the text is valid UTF-8. `vector` selects the instruction set. */
int mr_utf8_is_valid(const struct mr_vector *vector, const uint8_t *text, size_t size);

/* Returns the index of the first string that is not valid UTF-8, or `count`.
 *
 * A loop over each string would mispredict its end. So short strings are copied into a buffer in the L1 cache,
 * separated by zeros, and validated as one text. The zeros keep a character from spanning two strings.
 */
size_t mr_utf8_count_valid(const struct mr_vector *vector, const mr_string *strings, size_t count);

#endif
