/* Searches all strings of a batch, or one long text, for the same part. */
#ifndef MR_FIND_H
#define MR_FIND_H

#include "expr/mr_vector.h"

/* Writes the offset of the first occurrence of a part, which is not empty, in each string; SIZE_MAX: there is none.
 *
 * Adjacent strings (mr_adjacent.h) are searched as one text, so a string without the part costs no call and no
 * branch. */
void mr_find_in_all(const mr_vector *vector, const mr_string *strings, size_t count, mr_string part, size_t *offsets);

/* Returns what vector->find does, faster if the text is long. */
size_t mr_find_in_long(const mr_vector *vector, mr_string text, mr_string part);

#endif
