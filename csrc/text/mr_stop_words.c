#include "text/mr_stop_words.h"

#include <string.h>

#include "base/mr_lower.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

#define STEP 16 /* bytes that are copied at once; enough for most tokens */

/* Returns the first eight bytes of a word, padded with zeros. Eight bytes must be readable at `word`. */
ALWAYS_INLINE uint64_t load_prefix(const uint8_t *word, size_t size)
{
    static const uint8_t ones[16] = {255, 255, 255, 255, 255, 255, 255, 255};
    uint64_t head, mask;
    memcpy(&head, word, 8);
    memcpy(&mask, ones + 8 - (size < 8 ? size : 8), 8);
    return head & mask;
}

/* Returns the slot of a word, or the free slot in which to insert it. */
ALWAYS_INLINE mr_stop_slot *find_slot(const mr_stop_set *set, const uint8_t *word, size_t size)
{
    const uint64_t multiplier = 0x9E3779B97F4A7C15ull;
    uint64_t head = load_prefix(word, size), hash = head * multiplier;
    for (size_t i = 8; i < size; i += 8)
        hash = (hash ^ hash >> 32 ^ load_prefix(word + i, size - i)) * multiplier;
    for (size_t i = (size_t)(hash >> (64 - set->bits));; i = (i + 1) & (((size_t)1 << set->bits) - 1)) {
        mr_stop_slot *slot = set->slots + i;
        if (!slot->size)
            return slot;
        if (slot->head == head && slot->size == size && (size <= 8 || !memcmp(set->text + slot->at, word, size)))
            return slot;
    }
}

void mr_stop_add(mr_stop_set *set, uint32_t offset, uint32_t size)
{
    const uint8_t *word = set->text + offset;
    *find_slot(set, word, size) = (mr_stop_slot){load_prefix(word, size), size, offset};
}

/* Copies a token, folding A-Z if `lower` is set. `left` more bytes are readable after it. May write up to STEP bytes
 * past the end of the copy. */
ALWAYS_INLINE void copy_token(uint8_t *to, const uint8_t *from, size_t size, size_t left, int lower)
{
    if (left < STEP) {
        for (size_t i = 0; i < size; i++)
            to[i] = from[i] | (lower && (uint8_t)(from[i] - 'A') < 26 ? 0x20 : 0);
        return;
    }
    size_t i = 0;
    do {
        uint64_t words[STEP / 8];
        memcpy(words, from + i, STEP);
        for (int w = 0; lower && w < STEP / 8; w++)
            words[w] = mr_lower8(words[w]);
        memcpy(to + i, words, STEP);
        i += STEP;
    } while (i < size);
}

ALWAYS_INLINE int has_line_end(const uint8_t *text, size_t start, size_t stop)
{
    while (start < stop && text[start] != '\n')
        start++;
    return start < stop;
}

mr_status mr_stop_expand(const mr_stop_rule *shared_rule, const uint8_t *text, size_t len, int final, uint8_t *out,
                         size_t capacity, size_t *consumed, size_t *written, size_t *needed)
{
    const mr_stop_rule rule = *shared_rule; /* a local copy, which stores to `out` cannot alias */
    mr_token_block block;
    size_t used = 0, previous_end = 0, start = 0, next_size = 1;
    int is_open = 0; /* a token has begun at `start` */
    block.inside = 0;
    for (size_t base = 0; base < len; base += MR_TOKEN_BLOCK) {
        size_t size = len - base < MR_TOKEN_BLOCK ? len - base : MR_TOKEN_BLOCK, start_index = 0;
        rule.tokenize(text + base, size, &block);
        /* The end of the input ends an open token. */
        if (final && base + size == len && block.starts + (uint32_t)is_open > block.ends)
            block.end[block.ends++] = (uint16_t)size;
        for (size_t i = 0; i < block.ends; i++, is_open = 0) {
            size_t end = base + block.end[i];
            start = is_open ? start : base + block.start[start_index++];
            if (capacity - used < end - start + MR_STOP_SLACK) {
                next_size = end - start + MR_STOP_SLACK;
                goto full;
            }
            /* Write the line mark and the token unconditionally, and advance only past the bytes to keep. */
            out[used] = '\n';
            used += rule.mark_lines && has_line_end(text, previous_end, start);
            copy_token(out + used, text + start, end - start, len - end, rule.lower);
            size_t advance = find_slot(&rule.set, out + used, end - start)->size ? 0 : end - start + 1;
            out[used + end - start] = '\n';
            used += advance;
            previous_end = end;
        }
        if (start_index < block.starts) {
            start = base + block.start[start_index];
            is_open = 1;
        }
    }
    start = is_open ? start : len;
    if (rule.mark_lines && has_line_end(text, previous_end, start)) {
        if (used == capacity)
            goto full;
        out[used++] = '\n';
    }
    *consumed = start, *written = used, *needed = 0;
    return MR_OK;
full:
    *consumed = rule.mark_lines ? previous_end : start, *written = used, *needed = used ? 0 : next_size;
    return MR_NEED_FLUSH;
}
