/* Finds any of many literals (Aho and Corasick, "Efficient string matching", CACM 18, 1975).
 *
 * The edges are in a hash table, so memory is proportional to the total size of the literals. A step through the table
 * is slow, so a prefilter skips the offsets at which no literal starts: a bitmap of the hashes of the literals' first
 * bytes. The search returns to the prefilter only while it has matched fewer bytes than are hashed, so it reads no byte
 * more than nine times.
 */
#ifndef MR_TRIE_H
#define MR_TRIE_H

#include "text/mr_finder.h"

typedef struct {
    uint32_t parent;
    uint32_t depth;
    uint32_t fallback; /* the failure link: the node of the longest proper suffix */
    uint32_t literal;  /* the node of the longest suffix that is a literal, or UINT32_MAX */
    uint8_t byte;      /* label of the edge from the parent */
} mr_trie_node;

/* The caller sets all fields above `node_count`, and zeroes the memory of `slots` and `starts`. */
typedef struct {
    mr_trie_node *nodes; /* capacity: the total bytes of the literals, plus 1; nodes[0] is the root */
    uint32_t *slots;     /* edge table of 2**slot_bits node indices; must have more slots than there are nodes */
    uint8_t *starts;     /* the prefilter: a bitmap of 2**start_bits bits */
    unsigned slot_bits, start_bits;
    int ignores_case;                                /* applies only to A-Z */
    uint8_t before[MR_BYTE_SET], after[MR_BYTE_SET]; /* the bytes that may be next to a match */

    uint32_t node_count;
    size_t hashed_bytes;
    uint64_t hashed_mask, case_bits;
    uint8_t folded[256];
} mr_trie;

/* The progress of inserting one literal. */
typedef struct {
    uint32_t next; /* the offset of its next byte */
    uint32_t node;
} mr_trie_cursor;

/* Builds the automaton from `count` LF-terminated literals, of fewer than 2**31 bytes in total. `cursors` is scratch
 * space for `count` entries. */
void mr_trie_build(mr_trie *trie, const uint8_t *literals, size_t count, mr_trie_cursor *cursors);

/* Finds the next occurrence of any literal in an mr_trie; implements mr_finder.find. */
int mr_trie_find(const void *trie, mr_string text, size_t from, int is_longest, mr_match *match);

#endif
