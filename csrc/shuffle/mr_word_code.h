/* Compresses prefix words (mr_key.h) into short codes that keep their order, so that a radix sort needs two passes.
 *
 * Keys use few of the 256 values of a byte: digits, letters, or just two or three where a range of keys begins. A
 * sample shows which values occur at each position. A word's code is the mixed-radix number of the ranks of its bytes
 * among these, as far as MR_WORD_CODE_BITS hold it. A byte that the sample lacks gets the lowest code of the next
 * greater one.
 *
 * Invariant, for any words and any sample: a < b implies code(a) <= code(b). So only ties have to be sorted again.
 */
#ifndef MR_WORD_CODE_H
#define MR_WORD_CODE_H

#include "base/mr_key.h"

#define MR_WORD_CODE_BITS 22
#define MR_WORD_CODE_UNSEEN (1u << 28) /* added to the term of a byte that the sample lacks */

typedef struct {
    uint32_t term[MR_WORD_BYTES][256]; /* what a byte adds to the code, by position and value */
} mr_word_code;

/* Makes the code of n > 0 sampled words. */
void mr_word_code_make(mr_word_code *code, const uint64_t *sample, size_t n);

/* Does what mr_word_code_of() does, for a word with a byte that the sample lacks. */
uint32_t mr_word_code_of_unseen(const mr_word_code *code, uint64_t word);

/* Returns the code of a word. It takes the address, because loading single bytes is faster than shifting them out. */
static inline uint32_t mr_word_code_of(const mr_word_code *code, const uint64_t *word)
{
    const uint8_t *bytes = (const uint8_t *)word;
    uint32_t sum = 0;
#pragma GCC unroll 7
    for (int position = 0; position < MR_WORD_BYTES; position++)
        sum += code->term[position][bytes[__BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? 7 - position : position]];
    return __builtin_expect(sum < MR_WORD_CODE_UNSEEN, 1) ? sum : mr_word_code_of_unseen(code, *word);
}

#endif
