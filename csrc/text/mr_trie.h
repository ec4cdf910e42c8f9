/* Finds any of many literals (Aho and Corasick, "Efficient string matching", CACM 18, 1975).
 *
 * The edges are in a hash table, so the memory is proportional to the bytes of the literals. A step through it is slow,
 * so a bitmap of the hashes of the literals' first bytes skips the offsets at which none starts. The search returns to
 * the bitmap only while it has matched fewer bytes than are hashed, so it reads no byte more than nine times.
 */
#ifndef MR_TRIE_H
#define MR_TRIE_H

#include "text/mr_finder.h"

typedef struct {
    uint32_t parent;
    uint32_t depth;
    uint32_t fallback; /* the node of the longest proper suffix */
    uint32_t literal;  /* the node of the longest suffix that is a literal; UINT32_MAX: none is */
    uint8_t byte;      /* of the edge from the parent */
} mr_trie_node;

/* The caller sets all fields above `node_count`, and zeroes the memory of `slots` and `starts`. */
typedef struct {
    mr_trie_node *nodes; /* one more than the literals have bytes; the first is the root */
    uint32_t *slots;     /* 2**slot_bits nodes, by the hash of their edge; more than there are nodes */
    uint8_t *starts;     /* 2**start_bits bits */
    unsigned slot_bits, start_bits;
    int ignores_case;                                /* of A-Z */
    uint8_t before[MR_BYTE_SET], after[MR_BYTE_SET]; /* the bytes that may be next to a match */

    uint32_t node_count;
    size_t hashed_bytes;
    uint64_t hashed_mask, case_bits;
    uint8_t folded[256];
} mr_trie;

/* A literal while the trie is built. */
typedef struct {
    uint32_t next; /* the offset of its next byte */
    uint32_t node;
} mr_trie_cursor;

/* Adds `count` literals, each of which ends with LF. Together they have fewer than 2**31 bytes. */
void mr_trie_build(mr_trie *trie, const uint8_t *literals, size_t count, mr_trie_cursor *cursors);

/* See mr_finder. */
int mr_trie_find(const void *trie, mr_string text, size_t from, int is_longest, mr_match *match);

#endif
