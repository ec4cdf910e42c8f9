/* Splits the tokens of a block (mr_tokenize.h) into short ones, which fit in a prefix word (mr_key.h), and long ones.
 *
 * No variant branches on a token's length, which is unpredictable in natural text.
 */
#ifndef MR_TOKEN_WORDS_H
#define MR_TOKEN_WORDS_H

#include <stddef.h>
#include <stdint.h>

#define MR_TOKEN_WORDS_SLACK 4 /* a kernel may write this many entries past the end of each result array */

/* Splits the n tokens text[start[i], end[i]) by length, keeping their order. Writes the prefix words of tokens with up
 * to seven bytes to `words`, and the indices of the others to `longer`. Returns the number of short tokens. Reads eight
 * bytes at each start. */
typedef size_t (*mr_token_words_fn)(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n,
                                    uint64_t *words, uint16_t *longer);

size_t mr_token_words_scalar(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n, uint64_t *words,
                             uint16_t *longer);
#if defined(__x86_64__)
size_t mr_token_words_avx2(const uint8_t *text, const uint16_t *start, const uint16_t *end, size_t n, uint64_t *words,
                           uint16_t *longer);
#endif

#endif
