/* Stable sort of entries by the bytes of their keys.
 *
 * This is a most-significant-digit radix sort over the prefix words (mr_key.h). It is out of place and uses insertion
 * sort for small groups. If the words of a group are equal and its keys are longer, the sort continues with the words
 * seven bytes deeper. So it reads keys, and misses the cache, only where prefixes are equal (McIlroy, Bostic and
 * McIlroy, "Engineering radix sort", Computing Systems 6(1), 1993; caching the words: Ng and Kakehi, "Cache efficient
 * radix sort for string sorting", IEICE 2007). A digit is not a byte of the word, but the upper log2(n) bits of its
 * distance from the least word of the group. So one pass spreads n words over about n groups, whatever prefix they
 * share (Ross, "The spreadsort high-performance general-case sorting algorithm", PDPTA 2002). Where keys share more
 * than MR_SORT_DEPTH_MAX bytes, a merge sort takes over. This bounds stack and time for any input. Equal keys keep
 * their order.
 */
#ifndef MR_SORT_H
#define MR_SORT_H

#include "base/mr_key.h"

#define MR_SORT_DEPTH_MAX (16 * MR_WORD_BYTES)

/* Sorts entries[0, n), n < 2^32; scratch has room for n entries, too. The entries must hold their words at depth 0. */
void mr_sort_entries(mr_entry *entries, size_t n, mr_entry *scratch);

#endif
