#include "text/mr_trie.h"

#include <string.h>

#define ROOT 0
#define NONE UINT32_MAX
#define GOLDEN_RATIO 0x9E3779B97F4A7C15ull

/* Returns the slot that has an edge's node, or else the empty one where it belongs. */
static inline uint32_t *slot_of(const mr_trie *trie, uint32_t parent, uint8_t byte)
{
    const size_t last = ((size_t)1 << trie->slot_bits) - 1;
    size_t slot = ((uint64_t)parent << 8 | byte) * GOLDEN_RATIO >> (64 - trie->slot_bits);
    for (uint32_t node; (node = trie->slots[slot]); slot = (slot + 1) & last)
        if (trie->nodes[node].parent == parent && trie->nodes[node].byte == byte)
            break;
    return &trie->slots[slot];
}

static inline uint32_t step(const mr_trie *trie, uint32_t node, uint8_t byte)
{
    for (;; node = trie->nodes[node].fallback) {
        const uint32_t child = *slot_of(trie, node, byte);
        if (child || node == ROOT)
            return child;
    }
}

/* Reads eight bytes. */
static inline size_t start_hash(const mr_trie *trie, const uint8_t *at)
{
    uint64_t bytes;
    memcpy(&bytes, at, sizeof bytes);
    return ((bytes | trie->case_bits) & trie->hashed_mask) * GOLDEN_RATIO >> (64 - trie->start_bits);
}

/* ---- building ---- */

static void mark_starts(mr_trie *trie, const uint8_t *literals, size_t count, mr_trie_cursor *cursors)
{
    trie->hashed_bytes = sizeof(uint64_t);
    for (uint32_t number = 0, at = 0; number < count; number++, at++) {
        cursors[number] = (mr_trie_cursor){at, ROOT};
        while (literals[at] != '\n')
            at++;
        if (at - cursors[number].next < trie->hashed_bytes)
            trie->hashed_bytes = at - cursors[number].next;
    }
    trie->hashed_mask = 0;
    memset(&trie->hashed_mask, 0xFF, trie->hashed_bytes);
    trie->case_bits = trie->ignores_case ? 0x2020202020202020ull : 0; /* it merges other bytes too, which is harmless */
    for (size_t number = 0; number < count; number++) {
        uint8_t first_bytes[sizeof(uint64_t)] = {0};
        memcpy(first_bytes, literals + cursors[number].next, trie->hashed_bytes);
        const size_t hash = start_hash(trie, first_bytes);
        trie->starts[hash / 8] |= (uint8_t)(1u << hash % 8);
    }
}

static uint32_t add_edge(mr_trie *trie, uint32_t parent, uint8_t byte)
{
    uint32_t *slot = slot_of(trie, parent, byte);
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
    mark_starts(trie, literals, count, cursors);
    trie->nodes[ROOT] = (mr_trie_node){.literal = NONE};
    trie->node_count = 1;
    /* All literals advance by one byte in a round, so a node is added after its fallback, which is less deep. */
    while (count) {
        size_t unfinished = 0;
        for (size_t number = 0; number < count; number++) {
            const mr_trie_cursor cursor = cursors[number];
            const uint8_t byte = trie->folded[literals[cursor.next]];
            if (byte == '\n')
                trie->nodes[cursor.node].literal = cursor.node;
            else
                cursors[unfinished++] = (mr_trie_cursor){cursor.next + 1, add_edge(trie, cursor.node, byte)};
        }
        count = unfinished;
    }
    for (uint32_t node = 1; node < trie->node_count; node++)
        if (trie->nodes[node].literal == NONE)
            trie->nodes[node].literal = trie->nodes[trie->nodes[node].fallback].literal;
}

/* ---- searching ---- */

/* Returns the first offset at which a literal may start. */
static inline size_t skip(const mr_trie *trie, mr_string text, size_t at)
{
    for (; at + sizeof(uint64_t) <= text.size; at++) {
        const size_t hash = start_hash(trie, text.at + at);
        if (trie->starts[hash / 8] >> hash % 8 & 1 && mr_byte_set_has(trie->before, mr_finder_byte(text, at - 1)))
            break;
    }
    return at;
}

/* Returns the start of the longest match that ends at an offset, where the search is at a node; SIZE_MAX: none does. */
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
    size_t candidate = skip(trie, text, from), at = candidate;
    uint32_t node = ROOT;
    match->start = SIZE_MAX;
    for (;;) {
        const size_t start = start_of_match(trie, text, at, node);
        if (start != SIZE_MAX && start <= match->start) {
            *match = (mr_match){start, at};
            if (!is_longest)
                return 1;
        }
        if (at == text.size)
            return match->start != SIZE_MAX;
        node = step(trie, node, trie->folded[text.at[at++]]);
        const size_t earliest = at - trie->nodes[node].depth; /* of any match that is still possible */
        if (earliest > match->start)
            return 1;
        if (match->start == SIZE_MAX && earliest > candidate && trie->nodes[node].depth < trie->hashed_bytes) {
            at = candidate = skip(trie, text, earliest);
            node = ROOT;
        }
    }
}
