/* Stable sort of entries by the bytes of their keys.
 *
 * This is an out-of-place, most-significant-digit radix sort over the prefix words (mr_key.h), with insertion sort for
 * small groups. If all words of a group are equal and its keys are longer, the sort continues with the words seven
 * bytes deeper. It therefore reads keys, and misses the cache, only where prefixes are equal (McIlroy, Bostic and
 * McIlroy, "Engineering radix sort", Computing Systems 6(1), 1993; caching the words: Ng and Kakehi, "Cache efficient
 * radix sort for string sorting", IEICE 2007).
 *
 * A digit is not a byte of the word, but the top log2(n) bits of its distance from the group's smallest word. One pass
 * thus spreads n words over about n groups, regardless of their common prefix (Ross, "The spreadsort high-performance
 * general-case sorting algorithm", PDPTA 2002).
 *
 * Keys that share more than MR_SORT_DEPTH_MAX bytes are merge-sorted, which bounds stack and time for any input.
 */
#ifndef MR_SORT_H
#define MR_SORT_H

#include "base/mr_key.h"

#define MR_SORT_DEPTH_MAX (16 * MR_WORD_BYTES) /* keys with a longer common prefix are merge-sorted */

/* Sorts entries[0, n) by key, with n < 2^32. `scratch` must hold n entries. Each entry's `word` must hold the first
 * bytes of its key (mr_key.h). */
void mr_sort_entries(mr_entry *entries, size_t n, mr_entry *scratch);

#endif
