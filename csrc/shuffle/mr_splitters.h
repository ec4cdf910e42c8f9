/* Finds the range of a key among ascending splitters: the number of splitters that are not greater than the key.
 *
 * Equal keys are ordered by their position in the input. So a frequent key can be spread over several ranges, and the
 * ranges, one after the other, are still a stable sort.
 *
 * The search compares prefix words (mr_key.h) and skips the bytes that all remaining splitters share. Splitters with
 * the key's word are searched again at the next level, behind their own common prefix, so long common prefixes cost
 * little. At the first level, a table indexed by the first two bytes of the word leaves few splitters, which are
 * searched without branches.
 */
#ifndef MR_SPLITTERS_H
#define MR_SPLITTERS_H

#include "base/mr_key.h"

#define MR_SPLITTER_LEVELS 4 /* below these, whole keys are compared */
#define MR_SPLITTER_TABLE 65537
#define MR_SPLITTER_PAD 8
#define MR_KEY_BATCH 256

typedef struct {
    const uint8_t *key;
    size_t len;
    uint64_t document, offset; /* the position: which input, and the byte in it */
} mr_splitter;

/* A splitter at one level, where it belongs to a group of splitters with the same words at all levels above. */
typedef struct {
    uint64_t word;  /* at `depth` */
    uint32_t depth; /* length of the common prefix of the group */
    uint32_t end;   /* the next splitter of the group with another word, or the end of the group */
} mr_splitter_word;

typedef struct {
    const mr_splitter *keys; /* ascending by key and position; each shorter than 4 GiB */
    uint32_t count;          /* less than 65536 */
    mr_splitter_word *words; /* room for MR_SPLITTER_LEVELS * count */
    uint64_t *top;           /* the words of the first level, and MR_SPLITTER_PAD more */
    uint16_t *below;         /* MR_SPLITTER_TABLE: how many of them begin with less */
    uint32_t widest;         /* most of them that begin with the same two bytes */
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

/* Fills `words`, `top`, `below` and `widest`. */
void mr_splitters_index(mr_splitters *splitters);

/* Returns the range of one key. Reads only key[0, len). */
uint32_t mr_splitters_find(const mr_splitters *splitters, const mr_splitter *key);

/* Sets the range of each key of the batch. */
void mr_splitters_find_all(const mr_splitters *splitters, mr_key_batch *batch);

#endif
