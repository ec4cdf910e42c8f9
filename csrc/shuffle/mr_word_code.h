/* Compresses prefix words (mr_key.h) into short order-preserving codes, so that a radix sort needs two passes.
 *
 * Keys use few of a byte's 256 values: digits, letters, or just two or three values in the first bytes of a key range.
 * A sample shows which values occur at each position. A word's code is a mixed-radix number: each digit is the rank of
 * a byte among the sampled values of its position, for as many positions as fit in MR_WORD_CODE_BITS. A byte value that
 * is not in the sample gets the lowest code of the next greater sampled value.
 *
 * Invariant, for any words and any sample: a < b implies code(a) <= code(b). So only ties have to be sorted again.
 */
#ifndef MR_WORD_CODE_H
#define MR_WORD_CODE_H

#include "base/mr_key.h"

/* Width of a code in bits, short enough for two radix sort passes. */
#define MR_WORD_CODE_BITS 22
#define MR_WORD_CODE_UNSEEN (1u << 28) /* added to the term of a byte value that is not in the sample */

typedef struct {
    uint32_t term[MR_WORD_BYTES][256]; /* a byte's contribution to the code, by position and value */
} mr_word_code;

/* Builds the code table from n > 0 sampled words. */
void mr_word_code_build(mr_word_code *code, const uint64_t *sample, size_t n);

/* Returns the code of a word that has a byte value not in the sample. This is the slow path of mr_word_code_of(). */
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
