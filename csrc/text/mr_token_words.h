/* Divides the tokens of a block (mr_tokenize.h) into those that a prefix word (mr_key.h) holds whole, and longer ones.
 *
 * No variant branches on a token's length, which is unpredictable in natural text.
 */
#ifndef MR_TOKEN_WORDS_H
#define MR_TOKEN_WORDS_H

#include <stddef.h>
#include <stdint.h>

#define MR_TOKEN_WORDS_SLACK 4 /* a kernel may write so many entries past the last one of each array */

/* Of the n tokens text[start[i], end[i]), writes the prefix words of those with up to seven bytes, and returns their
 * number. `longer` gets the indices i of the others. Both keep their order. Reads eight bytes at each start. */
typedef size_t (*mr_token_words_fn)(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n,
                                    uint64_t *words, uint16_t *longer);

size_t mr_token_words_scalar(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n, uint64_t *words,
                             uint16_t *longer);
#if defined(__x86_64__)
size_t mr_token_words_avx2(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n, uint64_t *words,
                           uint16_t *longer);
#endif

#endif
