/* N-grams: writes every sequence of n consecutive tokens within a line as a line of text.
 *
 * An n-gram is n tokens (mr_tokenize.h) without a line end between them. It is written as its tokens, joined by one
 * space each, and LF. Its first token is its head. Heads come in the order of the text, and the n-grams of one head
 * in ascending n.
 *
 * The number of LF bytes in the gap between two tokens decides whether a line ends there:
 *   newlines_break 1   for ordinary text: one LF or more
 *   newlines_break 2   for tokens that are each followed by an LF (tokenizer `lines`): an empty line
 *   newlines_break 0   never: n-grams cross lines
 * Empty tokens, which only the tokenizer `lines` has, do not count as tokens here.
 *
 * The text is tokenized one block at a time. A queue holds the tokens of the current line, starting with the first
 * token whose n-grams are not yet written. At the end of a line, the n-grams of all queued tokens are written, and the
 * queue is emptied. At the end of a block, the n-grams of each token that has n_max - 1 tokens after it are written.
 * The remaining tokens, at most n_max - 1, move to the front of the queue. So the queue never holds more than those
 * tokens and the tokens of one block, however long tokens, gaps and lines are. Each byte is read once to find tokens,
 * and once more if it is in a gap.
 *
 * Tokens are copied 16 bytes at a time, except near the end of the text or the output. This copies up to 15 extra
 * bytes, which the next write overwrites. A longer n-gram is built from the previous n-gram, copied from the output,
 * plus one token.
 *
 * No state is kept between calls. A call stops before the first head for which the text or the output is too short, and
 * the next call begins there. The alternative would be two passes over a large window: first the token boundaries, then
 * the n-grams. But the boundaries of a worthwhile window do not fit in the L1 cache, and those of one block do.
 */
#ifndef MR_NGRAMS_H
#define MR_NGRAMS_H

#include "base/mr_status.h"
#include "text/mr_tokenize.h"

#define MR_NGRAMS_MAX 64 /* maximum tokens in an n-gram */

typedef struct {
    uint32_t n_min, n_max;   /* 1 <= n_min <= n_max <= MR_NGRAMS_MAX */
    uint32_t newlines_break; /* LF bytes in a gap that end the line; 0: lines never end */
} mr_ngrams_rule;

/* Writes the n-grams of text[0, len) to out[0, capacity). The text must not begin inside a token.
 *
 * The n-grams that start at one token (their head) are written all together, once n_max tokens from the head are
 * complete or the line has ended. With `final`, the end of the text ends the last token and line. `lower` folds A-Z.
 * Reads nothing past `len`, but may write anywhere below `capacity`.
 *
 * *consumed is the offset at which the next call must begin, with more text or, after MR_NEED_FLUSH, with an empty
 * output. It is the start of the first unwritten head, or else of the unfinished token, or else `len`. The first
 * *written bytes of `out` are valid. MR_NEED_FLUSH means that the next head needs *needed bytes, more than were left;
 * if *written is 0, the output buffer must grow.
 */
mr_status mr_ngrams_expand(mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                           const mr_ngrams_rule *rule, uint8_t *out, size_t capacity, size_t *consumed, size_t *written,
                           size_t *needed);

#endif
