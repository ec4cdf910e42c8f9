/* Substring search for one needle in all strings of a batch, or in one long text. */
#ifndef MR_FIND_H
#define MR_FIND_H

#include "expr/mr_vector.h"

/* Sets offsets[i] to the first occurrence of the non-empty `needle` in strings[i], or to SIZE_MAX if there is none.
 *
 * Strings that are adjacent in memory (mr_adjacent.h) are searched as one text, so a string without a match costs no
 * call and no branch.
 */
void mr_find_in_all(const mr_vector *vector, const mr_string *strings, size_t count, mr_string needle, size_t *offsets);

/* Returns the offset of the first occurrence of `needle`, or SIZE_MAX. Faster than vector->find on long texts. */
size_t mr_find_in_long(const mr_vector *vector, mr_string text, mr_string needle);

#endif
