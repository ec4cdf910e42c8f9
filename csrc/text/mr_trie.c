#include "text/mr_trie.h"

#include <string.h>

#define ROOT 0
#define NONE UINT32_MAX
#define GOLDEN_RATIO 0x9E3779B97F4A7C15ull

/* Returns the slot with the child of `parent` for a byte, or the empty slot in which to insert that child. */
static inline uint32_t *find_edge_slot(const mr_trie *trie, uint32_t parent, uint8_t byte)
{
    const size_t mask = ((size_t)1 << trie->slot_bits) - 1;
    size_t slot = ((uint64_t)parent << 8 | byte) * GOLDEN_RATIO >> (64 - trie->slot_bits);
    for (uint32_t node; (node = trie->slots[slot]); slot = (slot + 1) & mask)
        if (trie->nodes[node].parent == parent && trie->nodes[node].byte == byte)
            break;
    return &trie->slots[slot];
}

/* Returns the automaton's next node after a byte, following failure links as needed. */
static inline uint32_t step(const mr_trie *trie, uint32_t node, uint8_t byte)
{
    for (;; node = trie->nodes[node].fallback) {
        const uint32_t child = *find_edge_slot(trie, node, byte);
        if (child || node == ROOT)
            return child;
    }
}

/* Returns the prefilter's bit index for the first trie->hashed_bytes bytes at `start`. Always reads eight bytes. */
static inline size_t start_hash(const mr_trie *trie, const uint8_t *start)
{
    uint64_t bytes;
    memcpy(&bytes, start, sizeof bytes);
    return ((bytes | trie->case_bits) & trie->hashed_mask) * GOLDEN_RATIO >> (64 - trie->start_bits);
}

/* ---- building ---- */

/* Sets a prefilter bit for each literal's prefix, and points each cursor at the start of its literal. The prefixes are
 * as long as the shortest literal, but at most eight bytes. */
static void build_prefilter(mr_trie *trie, const uint8_t *literals, size_t count, mr_trie_cursor *cursors)
{
    trie->hashed_bytes = sizeof(uint64_t);
    for (uint32_t i = 0, pos = 0; i < count; i++, pos++) {
        cursors[i] = (mr_trie_cursor){pos, ROOT};
        while (literals[pos] != '\n')
            pos++;
        if (pos - cursors[i].next < trie->hashed_bytes)
            trie->hashed_bytes = pos - cursors[i].next;
    }
    trie->hashed_mask = 0;
    memset(&trie->hashed_mask, 0xFF, trie->hashed_bytes);
    trie->case_bits = trie->ignores_case ? 0x2020202020202020ull : 0; /* it merges other bytes too, which is harmless */
    for (size_t i = 0; i < count; i++) {
        uint8_t first_bytes[sizeof(uint64_t)] = {0};
        memcpy(first_bytes, literals + cursors[i].next, trie->hashed_bytes);
        const size_t hash = start_hash(trie, first_bytes);
        trie->starts[hash / 8] |= (uint8_t)(1u << hash % 8);
    }
}

/* Returns the child of `parent` for a byte. If it is missing, creates it along with its failure link. */
static uint32_t add_edge(mr_trie *trie, uint32_t parent, uint8_t byte)
{
    uint32_t *slot = find_edge_slot(trie, parent, byte);
    if (!*slot) {
        const uint32_t fallback = parent == ROOT ? ROOT : step(trie, trie->nodes[parent].fallback, byte);
        trie->nodes[trie->node_count] = (mr_trie_node){parent, trie->nodes[parent].depth + 1, fallback, NONE, byte};
        *slot = trie->node_count++;
    }
    return *slot;
}

void mr_trie_build(mr_trie *trie, const uint8_t *literals, size_t count, mr_trie_cursor *cursors)
{
    for (unsigned byte = 0; byte < 256; byte++)
        trie->folded[byte] = (uint8_t)(trie->ignores_case && byte - 'A' < 26 ? byte | 0x20 : byte);
    build_prefilter(trie, literals, count, cursors);
    trie->nodes[ROOT] = (mr_trie_node){.literal = NONE};
    trie->node_count = 1;
    /* Insert breadth-first, one byte of every literal per round, so that a node's failure target already exists. */
    while (count) {
        size_t unfinished = 0;
        for (size_t i = 0; i < count; i++) {
            const mr_trie_cursor cursor = cursors[i];
            const uint8_t byte = trie->folded[literals[cursor.next]];
            if (byte == '\n')
                trie->nodes[cursor.node].literal = cursor.node;
            else
                cursors[unfinished++] = (mr_trie_cursor){cursor.next + 1, add_edge(trie, cursor.node, byte)};
        }
        count = unfinished;
    }
    /* A node that does not end a literal inherits the match of its failure target. */
    for (uint32_t node = 1; node < trie->node_count; node++)
        if (trie->nodes[node].literal == NONE)
            trie->nodes[node].literal = trie->nodes[trie->nodes[node].fallback].literal;
}

/* ---- searching ---- */

/* Returns the first offset at or after `pos` at which a literal may start. */
static inline size_t next_candidate(const mr_trie *trie, mr_string text, size_t pos)
{
    for (; pos + sizeof(uint64_t) <= text.size; pos++) {
        const size_t hash = start_hash(trie, text.at + pos);
        if (trie->starts[hash / 8] >> hash % 8 & 1 && mr_byte_set_has(trie->before, mr_finder_byte(text, pos - 1)))
            break;
    }
    return pos;
}

/* Returns the start of the longest match that ends at `end`, given the automaton's node there, or SIZE_MAX if none. */
static inline size_t start_of_match(const mr_trie *trie, mr_string text, size_t end, uint32_t node)
{
    uint32_t literal = trie->nodes[node].literal;
    if (literal == NONE || !mr_byte_set_has(trie->after, mr_finder_byte(text, end)))
        return SIZE_MAX;
    while (literal != NONE) {
        const size_t start = end - trie->nodes[literal].depth;
        if (mr_byte_set_has(trie->before, mr_finder_byte(text, start - 1)))
            return start;
        literal = literal == ROOT ? NONE : trie->nodes[trie->nodes[literal].fallback].literal;
    }
    return SIZE_MAX;
}

int mr_trie_find(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match)
{
    const mr_trie *trie = tables;
    size_t candidate = next_candidate(trie, text, from), pos = candidate;
    uint32_t node = ROOT;
    match->start = SIZE_MAX;
    for (;;) {
        const size_t start = start_of_match(trie, text, pos, node);
        if (start != SIZE_MAX && start <= match->start) {
            *match = (mr_match){start, pos};
            if (!is_longest)
                return 1;
        }
        if (pos == text.size)
            return match->start != SIZE_MAX;
        node = step(trie, node, trie->folded[text.at[pos++]]);
        const size_t earliest = pos - trie->nodes[node].depth; /* the earliest start of any match still in progress */
        if (earliest > match->start)
            return 1;
        /* The candidate has failed, and few bytes are matched: return to the prefilter. */
        if (match->start == SIZE_MAX && earliest > candidate && trie->nodes[node].depth < trie->hashed_bytes) {
            pos = candidate = next_candidate(trie, text, earliest);
            node = ROOT;
        }
    }
}
