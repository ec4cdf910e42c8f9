/* N-grams: writes every n tokens that follow one another in a line as lines of text.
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
 * Text is cut into tokens one block at a time. A queue holds the tokens of the current line, from the first one whose
 * n-grams are not written yet. Where a line ends, the n-grams of all queued tokens are written, and the queue is
 * emptied. Where a block ends, the n-grams of each token that has n_max - 1 tokens after it are written. The other
 * tokens, at most n_max - 1, move to the front of the queue. So the queue never holds more than these and the tokens
 * of one block, however long tokens, gaps and lines are. Each byte is read once to find tokens, and once more if it
 * is in a gap.
 *
 * Tokens are copied 16 bytes at a time where text and output go on that far. This copies up to 15 bytes too many,
 * which the next output overwrites. A longer n-gram is made of the previous one, copied from the output, and one more
 * token.
 *
 * Nothing is kept between calls. A call stops before the first head for which the text or the output is too short,
 * and the next call begins there. The alternative would be two passes over a window: first the token borders, then
 * the n-grams. But the borders of a window that is large enough to be worth it do not fit into the L1 cache, and
 * those of one block do.
 */
#ifndef MR_NGRAMS_H
#define MR_NGRAMS_H

#include "base/mr_status.h"
#include "text/mr_tokenize.h"

#define MR_NGRAMS_MAX 64 /* tokens of one n-gram */

typedef struct {
    uint32_t n_min, n_max;   /* 1 <= n_min <= n_max <= MR_NGRAMS_MAX */
    uint32_t newlines_break; /* LF bytes in a gap that end the line; 0: lines never end */
} mr_ngrams_rule;

/* Writes the n-grams of text[0, len) to out[0, room). Of each head, either all n-grams are written or none. No token
 * may be open where the text begins. A head is decided when n_max tokens, counted from it, have ended, or when the
 * line has ended. With `final`, the end of the text ends the token and the line. `lower` folds A-Z. Reads nothing
 * past len; may write anywhere below room.
 *
 * *consumed is where the next call must begin, with more text or, after MR_NEED_FLUSH, with an empty output. It is
 * the first byte of the first head whose n-grams are still to be written, or of the unfinished token, or len. The
 * first *written bytes of out are valid. MR_NEED_FLUSH: the next head needs *want bytes, more than were left. If
 * *written is 0, it needs a larger output. */
mr_status mr_ngrams_expand(mr_tokenize_fn tokenize, const uint8_t *text, size_t len, int final, int lower,
                           const mr_ngrams_rule *rule, uint8_t *out, size_t room, size_t *consumed, size_t *written,
                           size_t *want);

#endif
