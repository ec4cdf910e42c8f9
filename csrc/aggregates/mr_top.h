/* The largest values of a group, largest first: the state of mr.top_k() if only a few are wanted.
 *
 *   words of numbers   how many there are, the numbers in the order of mr_ordered.h
 *   words of strings   how many there are, address and size of each
 *
 *   top := LEB128 of how many, value*
 *   value := 8 bytes | LEB128 of the size, string
 */
#ifndef MR_TOP_H
#define MR_TOP_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_column.h"

#define MR_TOP_MAX 32 /* most values of such a state; for more, sorting all values costs less (mr_series.h) */

/* Adds a number, of which the larger one is the larger integer. */
void mr_top_add_number(uint64_t *words, uint32_t limit, uint64_t ordered);

/* Makes a place for a string, unless it is too small. Returns the two words of its address and size, which hold a
 * string that is no longer wanted, or zeros; NULL: it is too small. */
uint64_t *mr_top_place(uint64_t *words, uint32_t limit, mr_string text);

/* Returns the most bytes that the state takes, when encoded. */
size_t mr_top_size(const uint64_t *words, int is_text);

uint8_t *mr_top_put(const uint64_t *words, int is_text, uint8_t *out);

/* Adds an encoded state; without words it only skips it. Strings then point into these bytes. Returns the byte after
 * it, or NULL if the bytes are corrupt. */
const uint8_t *mr_top_merge(uint64_t *words, uint32_t limit, int is_text, const uint8_t *at, const uint8_t *end);

#endif
