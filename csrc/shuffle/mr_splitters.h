/* Finds the range of a key among ascending splitters: the number of splitters that are not greater than the key.
 *
 * Equal keys are ordered by their position in the input. A frequent key can therefore be spread over several ranges,
 * and the concatenated ranges still form a stable sort.
 *
 * The search compares prefix words (mr_key.h), skipping the bytes that all remaining splitters share. If the key's word
 * ties with some splitters, those are searched at the next level, after their own common prefix, so long common
 * prefixes cost little. At the first level, a table indexed by the first two bytes of the word narrows the search to a
 * few splitters, which are searched without branches.
 */
#ifndef MR_SPLITTERS_H
#define MR_SPLITTERS_H

#include "base/mr_key.h"

#define MR_SPLITTER_LEVELS 4    /* levels of prefix words; remaining ties compare whole keys */
#define MR_SPLITTER_TABLE 65537 /* one entry per 2-byte prefix, plus an end marker */
#define MR_SPLITTER_PAD 8       /* width of the unrolled binary search, and so the padding of `top` */
#define MR_KEY_BATCH 256        /* keys searched at a time */

typedef struct {
    const uint8_t *key;
    size_t len;
    uint64_t document, offset; /* tie-breaker: the input's number and the byte offset in it */
} mr_splitter;

/* A splitter's entry at one level. Its group is the splitters whose words equal its own at all earlier levels. */
typedef struct {
    uint64_t word;  /* prefix word at offset `depth` */
    uint32_t depth; /* length of the common prefix of the group */
    uint32_t end;   /* index of the group's next splitter with a different word, or the group's end */
} mr_splitter_word;

typedef struct {
    const mr_splitter *keys; /* ascending by key and position; each shorter than 4 GiB */
    uint32_t count;          /* less than 65536 */
    mr_splitter_word *words; /* capacity MR_SPLITTER_LEVELS * count */
    uint64_t *top;           /* the first-level words, followed by MR_SPLITTER_PAD sentinels */
    uint16_t *below;         /* for each 2-byte prefix, the number of words in `top` with a smaller prefix */
    uint32_t widest;         /* maximum number of words in `top` that share a 2-byte prefix */
} mr_splitters;

/* Keys of one input. Eight bytes must be readable at the start of each. */
typedef struct {
    size_t count;
    uint64_t document;
    const uint8_t *key[MR_KEY_BATCH];
    size_t len[MR_KEY_BATCH];
    uint64_t offset[MR_KEY_BATCH];
    uint32_t range[MR_KEY_BATCH];
} mr_key_batch;

/* Builds the search index (`words`, `top`, `below` and `widest`) from the splitters. */
void mr_splitters_index(mr_splitters *splitters);

/* Returns the range of one key. Reads only key[0, len). */
uint32_t mr_splitters_find(const mr_splitters *splitters, const mr_splitter *key);

/* Sets the range of each key of the batch. */
void mr_splitters_find_all(const mr_splitters *splitters, mr_key_batch *batch);

#endif
