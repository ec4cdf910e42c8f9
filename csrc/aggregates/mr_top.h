/* The state of mr.top_k() for small k: the largest values of a group, kept in descending order by insertion sort.
 *
 * In memory, the first word is the number of values. It is followed by one word per number (normalized by
 * mr_ordered.h), or by two words per string (address and size). The encoded form is:
 *
 *   top   := LEB128 of the number of values, value*
 *   value := 8 bytes | LEB128 of the size, string
 */
#ifndef MR_TOP_H
#define MR_TOP_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_column.h"

#define MR_TOP_MAX 32 /* largest supported k; above it, sorting all values is cheaper (mr_series.h) */

/* Inserts a number into a top-k state if it is among the `limit` largest. `ordered` must be normalized to compare as an
 * unsigned integer. */
void mr_top_add_number(uint64_t *words, uint32_t limit, uint64_t ordered);

/* Opens a slot at the sorted position of `text`, and returns its two words (address and size) for the caller to fill.
 * They hold the evicted string, whose memory can be reused, or zeros. Returns NULL if `text` is not among the `limit`
 * largest. */
uint64_t *mr_top_reserve_string(uint64_t *words, uint32_t limit, mr_string text);

/* Returns an upper bound on the encoded size of the state, in bytes. */
size_t mr_top_size(const uint64_t *words, int is_text);

/* Encodes the state at `out`. Returns the end of the output. */
uint8_t *mr_top_put(const uint64_t *words, int is_text, uint8_t *out);

/* Merges the encoded state at `cursor` into `words`, or only skips it if `words` is NULL. Strings then point into the
 * input. Returns a pointer past the state, or NULL if it is corrupt. */
const uint8_t *mr_top_merge(uint64_t *words, uint32_t limit, int is_text, const uint8_t *cursor, const uint8_t *end);

#endif
