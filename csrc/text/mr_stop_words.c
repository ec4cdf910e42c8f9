#include "text/mr_stop_words.h"

#include <string.h>

#include "base/mr_lower.h"

#define ALWAYS_INLINE static inline __attribute__((always_inline))

#define STEP 16 /* bytes that are copied at once; enough for most tokens */

/* Eight bytes may be read at `word`. */
ALWAYS_INLINE uint64_t head_of(const uint8_t *word, size_t size)
{
    static const uint8_t ones[16] = {255, 255, 255, 255, 255, 255, 255, 255};
    uint64_t head, mask;
    memcpy(&head, word, 8);
    memcpy(&mask, ones + 8 - (size < 8 ? size : 8), 8);
    return head & mask;
}

/* Returns the slot that has the word, or the free one where it belongs. */
ALWAYS_INLINE mr_stop_slot *slot_of(const mr_stop_set *set, const uint8_t *word, size_t size)
{
    const uint64_t odd = 0x9E3779B97F4A7C15ull;
    uint64_t head = head_of(word, size), hash = head * odd;
    for (size_t at = 8; at < size; at += 8)
        hash = (hash ^ hash >> 32 ^ head_of(word + at, size - at)) * odd;
    for (size_t at = (size_t)(hash >> (64 - set->bits));; at = (at + 1) & (((size_t)1 << set->bits) - 1)) {
        mr_stop_slot *slot = set->slots + at;
        if (!slot->size)
            return slot;
        if (slot->head == head && slot->size == size && (size <= 8 || !memcmp(set->text + slot->at, word, size)))
            return slot;
    }
}

void mr_stop_add(mr_stop_set *set, uint32_t at, uint32_t size)
{
    const uint8_t *word = set->text + at;
    *slot_of(set, word, size) = (mr_stop_slot){head_of(word, size), size, at};
}

/* Copies a token that is followed by `left` more bytes of text. May write up to STEP bytes behind it. */
ALWAYS_INLINE void copy(uint8_t *to, const uint8_t *from, size_t size, size_t left, int lower)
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

mr_status mr_stop_expand(const mr_stop_rule *given, const uint8_t *text, size_t len, int final, uint8_t *out,
                         size_t room, size_t *consumed, size_t *written, size_t *want)
{
    const mr_stop_rule rule = *given; /* which no store to `out` can change */
    mr_token_block block;
    size_t used = 0, after = 0, start = 0, need = 1; /* after: where the last token ends */
    int is_open = 0;                                 /* a token has begun at `start` */
    block.inside = 0;
    for (size_t base = 0; base < len; base += MR_TOKEN_BLOCK) {
        size_t size = len - base < MR_TOKEN_BLOCK ? len - base : MR_TOKEN_BLOCK, started = 0;
        rule.tokenize(text + base, size, &block);
        if (final && base + size == len && block.starts + (uint32_t)is_open > block.ends)
            block.end[block.ends++] = (uint16_t)size;
        for (size_t i = 0; i < block.ends; i++, is_open = 0) {
            size_t end = base + block.end[i];
            start = is_open ? start : base + block.start[started++];
            if (room - used < end - start + MR_STOP_SLACK) {
                need = end - start + MR_STOP_SLACK;
                goto full;
            }
            out[used] = '\n';
            used += rule.mark_lines && has_line_end(text, after, start);
            copy(out + used, text + start, end - start, len - end, rule.lower);
            size_t kept = slot_of(&rule.set, out + used, end - start)->size ? 0 : end - start + 1;
            out[used + end - start] = '\n';
            used += kept;
            after = end;
        }
        if (started < block.starts) {
            start = base + block.start[started];
            is_open = 1;
        }
    }
    start = is_open ? start : len;
    if (rule.mark_lines && has_line_end(text, after, start)) {
        if (used == room)
            goto full;
        out[used++] = '\n';
    }
    *consumed = start, *written = used, *want = 0;
    return MR_OK;
full:
    *consumed = rule.mark_lines ? after : start, *written = used, *want = used ? 0 : need;
    return MR_NEED_FLUSH;
}
