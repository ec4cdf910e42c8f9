/* Tokenizers: find where tokens begin and end in a block of bytes.
 *
 * In a word count, the combiner (shuffle/mr_table.h) calls the tokenizer for each block of its text.
 *
 * A tokenizer is a set of token bytes; every other byte is a separator.
 *   whitespace: every byte outside 0x09-0x0D and 0x20
 *   ascii:      [A-Za-z0-9_]
 *   lines:      every byte but LF
 * A token is a maximal run of token bytes. For `lines`, a token is what is between two separators, even if it is
 * empty: "a\n\nb" has the lines "a", "" and "b", "a\n" has one line, and "" has none.
 *
 * Text is scanned in blocks of at most MR_TOKEN_BLOCK bytes. `inside` carries an open token from one block to the
 * next, so a token may have any length. A kernel turns 64 bytes at a time into a bit mask of token bytes. `before` is
 * this mask shifted up by one byte, with `inside` in its lowest bit. Then runs start at mask & ~before and end at
 * ~mask & before; lines start at ~before and end at ~mask. Both are written as indices (Langdale and Lemire, "Parsing
 * gigabytes of JSON per second", 2019, section 3.1). No byte at or past text + len is read.
 */
#ifndef MR_TOKENIZE_H
#define MR_TOKENIZE_H

#include <stddef.h>
#include <stdint.h>

#define MR_TOKEN_BLOCK 4096 /* bytes; the index arrays of one block stay in the L1 cache */
#define MR_TOKEN_SLACK 64   /* a kernel may write this many entries past the last valid index */

typedef enum {
    MR_TOKENIZER_WHITESPACE = 0,
    MR_TOKENIZER_ASCII = 1,
    MR_TOKENIZER_LINES = 2,
    MR_TOKENIZERS = 3
} mr_tokenizer;

typedef struct {
    uint32_t inside; /* in and out: 1 if the byte before the block is a token byte */
    uint32_t starts; /* out: number of tokens that begin in this block */
    uint32_t ends;   /* out: number of tokens that end in this block, before its last byte */
    /* Empty lines can begin and end at every byte. The other tokenizers use at most half of these arrays. */
    uint16_t start[MR_TOKEN_BLOCK + MR_TOKEN_SLACK]; /* index of the first byte of each token */
    uint16_t end[MR_TOKEN_BLOCK + MR_TOKEN_SLACK];   /* index after the last byte of each token */
} mr_token_block;

/* Finds the token boundaries in text[0, len), len <= MR_TOKEN_BLOCK, in ascending order.
 *
 * A token that reaches the last byte of the block has no end in this block. It ends in a later block (at index 0 if
 * that begins with a separator), or the caller ends it at the end of the text. If `inside` is 1 on entry, the first end
 * belongs to a token that began earlier. A line begins at the byte after an LF; if the LF is the last byte of the
 * block, the line begins in the next block.
 */
typedef void (*mr_tokenize_fn)(const uint8_t *text, size_t len, mr_token_block *block);

void mr_tokenize_whitespace_scalar(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_ascii_scalar(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_lines_scalar(const uint8_t *text, size_t len, mr_token_block *block);
#if defined(__aarch64__)
void mr_tokenize_whitespace_neon(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_ascii_neon(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_lines_neon(const uint8_t *text, size_t len, mr_token_block *block);
#elif defined(__x86_64__)
void mr_tokenize_whitespace_avx2(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_ascii_avx2(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_lines_avx2(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_whitespace_avx512(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_ascii_avx512(const uint8_t *text, size_t len, mr_token_block *block);
void mr_tokenize_lines_avx512(const uint8_t *text, size_t len, mr_token_block *block);
#endif

/* Returns whether a byte is a token byte, as opposed to a separator. */
int mr_tokenize_is_token(mr_tokenizer tokenizer, uint8_t byte);

/* Returns the index of the first separator in text[0, len), or len. The separator of a line belongs to the line: the
 * next line begins after it. */
size_t mr_tokenize_skip(mr_tokenize_fn tokenize, const uint8_t *text, size_t len);

#endif
