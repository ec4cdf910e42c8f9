#include "shuffle/mr_word_code.h"

static inline uint8_t byte_at(uint64_t word, int position)
{
    return (uint8_t)(word >> (56 - 8 * position));
}

void mr_word_code_make(mr_word_code *code, const uint64_t *sample, size_t n)
{
    /* The codes that words with equal bytes before the position share. One is spared for words above all sampled
     * ones. */
    uint32_t span = (1u << MR_WORD_CODE_BITS) - 1;
    for (int position = 0; position < MR_WORD_BYTES; position++) {
        uint32_t *term = code->term[position];
        if (span == 1) { /* the codes are used up */
            memset(term, 0, sizeof code->term[position]);
            continue;
        }
        uint8_t is_seen[256] = {0};
        uint32_t values = 0;
        for (size_t i = 0; i < n; i++)
            is_seen[byte_at(sample[i], position)] = 1;
        for (int value = 0; value < 256; value++)
            values += is_seen[value];
        /* The codes of each value, with 8 bits of fraction. If it has less than one, neighbouring values share
         * theirs. */
        const uint32_t step = span >= values ? span / values << 8 : (span << 8) / values;
        for (uint32_t value = 0, below = 0; value < 256; value++) {
            term[value] = (below >> 8) + (is_seen[value] ? 0 : MR_WORD_CODE_UNSEEN);
            below += is_seen[value] ? step : 0;
        }
        span = span >= values ? span / values : 1;
    }
}

uint32_t mr_word_code_of_unseen(const mr_word_code *code, uint64_t word)
{
    uint32_t sum = 0;
    for (int position = 0; position < MR_WORD_BYTES && sum < MR_WORD_CODE_UNSEEN; position++)
        sum += code->term[position][byte_at(word, position)];
    return sum % MR_WORD_CODE_UNSEEN;
}
