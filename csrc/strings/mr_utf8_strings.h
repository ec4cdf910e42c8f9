/* Checks that strings are UTF-8. */
#ifndef MR_UTF8_STRINGS_H
#define MR_UTF8_STRINGS_H

#include "base/mr_column.h"

struct mr_vector;

int mr_utf8_is_valid(const struct mr_vector *vector, const uint8_t *text, size_t size);

/* Returns how many strings at the start are UTF-8.
 *
 * A loop over each string would mispredict its end. So short strings are copied into a buffer in the L1 cache, with
 * zeros between them, and checked as one text: a zero completes no character, and continues none. */
size_t mr_utf8_count_valid(const struct mr_vector *vector, const mr_string *strings, size_t count);

#endif
