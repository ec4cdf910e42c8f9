/* The loop that all tokenizer variants share: turns lanes of 64 bytes into token borders.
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

/* Writes base + i for every set bit i, in ascending order, and returns how many bits are set. Only where lines can be
 * empty may two neighbouring bits be set. So a variant may have two of these functions: one for at most 32 set bits,
 * and one for 64. Each may write as many entries, whatever number it returns; MR_TOKEN_SLACK makes room for them. */
typedef uint32_t (*lane_write_fn)(uint16_t *out, uint64_t bits, uint32_t base);

/* Returns the mask of less than a lane. The page after the text may not exist, so it is copied to a padded lane. */
MR_INLINE uint64_t mask_of_rest(const uint8_t *text, size_t len, lane_mask_fn mask)
{
    uint8_t lane[MR_LANE];
    memset(lane, ' ', sizeof lane);
    memcpy(lane, text, len);
    return mask(lane);
}

/* A token starts at a token byte that follows a separator, and ends at a separator that follows a token byte. With
 * `empty`, where tokens may be empty, a token starts after every separator, and every separator ends one; then
 * `write` must accept 64 set bits. */
MR_INLINE void lanes_scan(const uint8_t *text, size_t len, mr_token_block *into, lane_mask_fn mask, lane_write_fn write,
                          int empty)
{
    const uint64_t any = empty ? ~(uint64_t)0 : 0;
    /* The counters are local, so that they stay in registers; a store through `into` would reload them. */
    size_t at = 0;
    uint32_t starts = 0, ends = 0;
    uint64_t inside = into->inside & 1;
    for (; len - at >= MR_LANE; at += MR_LANE) {
        uint64_t token = mask(text + at);
        uint64_t before = token << 1 | inside;
        starts += write(into->start + starts, ~before & (token | any), (uint32_t)at);
        ends += write(into->end + ends, ~token & (before | any), (uint32_t)at);
        inside = token >> 63;
    }
    if (at < len) {
        size_t rest = len - at;
        uint64_t token = mask_of_rest(text + at, rest, mask);
        uint64_t real = ((uint64_t)1 << rest) - 1; /* the borders in the padding are masked out */
        uint64_t before = token << 1 | inside;
        starts += write(into->start + starts, ~before & (token | any) & real, (uint32_t)at);
        ends += write(into->end + ends, ~token & (before | any) & real, (uint32_t)at);
        inside = token >> (rest - 1) & 1;
    }
    into->inside = (uint32_t)inside;
    into->starts = starts;
    into->ends = ends;
}
#endif
