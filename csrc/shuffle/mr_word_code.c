#include "shuffle/mr_word_code.h"

/* Returns one byte of a word. Position 0 is the most significant byte. */
static inline uint8_t byte_at(uint64_t word, int position)
{
    return (uint8_t)(word >> (56 - 8 * position));
}

void mr_word_code_build(mr_word_code *code, const uint64_t *sample, size_t n)
{
    /* The number of codes available to the words that agree in all bytes before `position`. One code is reserved for
     * words greater than every sampled word. */
    uint32_t span = (1u << MR_WORD_CODE_BITS) - 1;
    for (int position = 0; position < MR_WORD_BYTES; position++) {
        uint32_t *term = code->term[position];
        if (span == 1) { /* the codes are used up */
            memset(term, 0, sizeof code->term[position]);
            continue;
        }
        uint8_t is_seen[256] = {0};
        uint32_t distinct_values = 0;
        for (size_t i = 0; i < n; i++)
            is_seen[byte_at(sample[i], position)] = 1;
        for (int value = 0; value < 256; value++)
            distinct_values += is_seen[value];
        /* Divide the span evenly among the sampled values. `step` is the number of codes per value, in fixed point with
         * 8 fractional bits. If it is less than 1, neighbouring values share a code. */
        const uint32_t step = span >= distinct_values ? span / distinct_values << 8 : (span << 8) / distinct_values;
        for (uint32_t value = 0, first_code = 0; value < 256; value++) {
            term[value] = (first_code >> 8) + (is_seen[value] ? 0 : MR_WORD_CODE_UNSEEN);
            first_code += is_seen[value] ? step : 0;
        }
        span = span >= distinct_values ? span / distinct_values : 1;
    }
}

uint32_t mr_word_code_of_unseen(const mr_word_code *code, uint64_t word)
{
    uint32_t sum = 0;
    /* Stop at the first unseen byte: adding the terms of later bytes could break the order. */
    for (int position = 0; position < MR_WORD_BYTES && sum < MR_WORD_CODE_UNSEEN; position++)
        sum += code->term[position][byte_at(word, position)];
    return sum % MR_WORD_CODE_UNSEEN;
}
