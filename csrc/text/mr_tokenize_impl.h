/* The loop that all tokenizer variants share: turns lanes of 64 bytes into token boundaries.
 *
 * Each csrc/text/mr_tokenize*.c includes it once, after it has defined MR_TARGET, the function attribute of its
 * instruction set (empty for the baseline). A variant provides
 *   a lane_mask_fn  for each tokenizer: which of 64 bytes are token bytes, and
 *   a lane_write_fn: the positions of a mask's bits as 16-bit indices.
 * lanes_scan() is inlined with both, so that the loop calls no function pointer.
 */
#ifndef MR_TOKENIZE_IMPL_H
#define MR_TOKENIZE_IMPL_H

#include <string.h>

#include "text/mr_tokenize.h"

#define MR_LANE 64 /* bytes, one for each bit of a mask */
#define MR_INLINE static inline __attribute__((always_inline)) MR_TARGET

/* Returns a mask in which bit i is set if lane[i] is a token byte. Reads 64 bytes. */
typedef uint64_t (*lane_mask_fn)(const uint8_t *lane);

/* Writes base + i for every set bit i, in ascending order, and returns the number of set bits. Adjacent bits can be set
 * only for the `lines` tokenizer, so a variant may have two such functions: one for at most 32 set bits, and one for
 * 64. Each may store that many entries regardless of its result; MR_TOKEN_SLACK reserves the space. */
typedef uint32_t (*lane_write_fn)(uint16_t *out, uint64_t bits, uint32_t base);

/* Returns the token mask of fewer than 64 bytes. Uses a padded copy, because the next page may be unmapped. */
MR_INLINE uint64_t mask_of_rest(const uint8_t *text, size_t len, lane_mask_fn mask)
{
    uint8_t lane[MR_LANE];
    memset(lane, ' ', sizeof lane);
    memcpy(lane, text, len);
    return mask(lane);
}

/* Finds the starts and ends of the tokens in a block, 64 bytes at a time.
 *
 * A token starts at a token byte that follows a separator, and ends at a separator that follows a token byte. With
 * `allow_empty`, a token starts after every separator, and every separator ends one; `write` must then accept 64 set
 * bits.
 */
MR_INLINE void lanes_scan(const uint8_t *text, size_t len, mr_token_block *into, lane_mask_fn mask, lane_write_fn write,
                          int allow_empty)
{
    const uint64_t any = allow_empty ? ~(uint64_t)0 : 0;
    /* The counters are local, so that they stay in registers; a store through `into` would reload them. */
    size_t pos = 0;
    uint32_t starts = 0, ends = 0;
    uint64_t inside = into->inside & 1;
    for (; len - pos >= MR_LANE; pos += MR_LANE) {
        uint64_t token = mask(text + pos);
        uint64_t before = token << 1 | inside;
        starts += write(into->start + starts, ~before & (token | any), (uint32_t)pos);
        ends += write(into->end + ends, ~token & (before | any), (uint32_t)pos);
        inside = token >> 63;
    }
    if (pos < len) {
        size_t rest = len - pos;
        uint64_t token = mask_of_rest(text + pos, rest, mask);
        uint64_t valid = ((uint64_t)1 << rest) - 1; /* masks out the boundaries in the padding */
        uint64_t before = token << 1 | inside;
        starts += write(into->start + starts, ~before & (token | any) & valid, (uint32_t)pos);
        ends += write(into->end + ends, ~token & (before | any) & valid, (uint32_t)pos);
        inside = token >> (rest - 1) & 1;
    }
    into->inside = (uint32_t)inside;
    into->starts = starts;
    into->ends = ends;
}
#endif
