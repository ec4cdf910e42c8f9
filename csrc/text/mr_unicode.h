/* The Unicode tokenizer: turns text in UTF-8 into its tokens, one per line.
 *
 * A token is a maximal run of code points of general category L*, M* or N* (letters, marks, numbers) of Unicode 16.0.
 * Folding replaces each of its code points by its simple case folding: CaseFolding.txt, statuses C and S, one code
 * point for one, independent of the language. The folded UTF-8 may take more or fewer bytes: U+023A has two bytes and
 * folds to three, U+212A has three and folds to one. No code point grows by more than half.
 *
 * Simple case folding does not change U+0130, the capital I with a dot. MR_FOLD_DOTTED_I also maps it to i, which is
 * both its simple lowercase mapping in UnicodeData.txt and its folding of status T. With the full folding, i and
 * U+0307, a capitalized Turkish word would differ from the same word in lower case.
 *
 * Valid sequences are those of table 3-7 of the Unicode Standard, "Well-Formed UTF-8 Byte Sequences". A byte that
 * begins none of them is a separator by itself, and decoding continues at the next byte. This gives the same tokens
 * as the standard's "U+FFFD Substitution of Maximal Subparts" (section 3.9): after its first byte, a maximal subpart
 * has only continuation bytes, which begin no sequence and so are separators, too, and whatever comes next is kept.
 *
 * This is the scalar path: one code point at a time, with two-stage tables. mr_unicode_runs.h has the vector path.
 */
#ifndef MR_UNICODE_H
#define MR_UNICODE_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

enum { MR_FOLD_NONE, MR_FOLD_SIMPLE, MR_FOLD_DOTTED_I }; /* the values of `fold` */
#define MR_DOTTED_CAPITAL_I 0x130

/* Returns whether a code point is a letter, mark or number. Accepts any 32-bit value. */
int mr_unicode_is_token(uint32_t point);

/* Returns the simple case folding of a code point. */
uint32_t mr_unicode_fold(uint32_t point);

/* Writes every token that ends inside text[0, len), followed by LF, to out[0, capacity); with `final`, also a token
 * that reaches the end. With `mark_lines`, it also writes each LF of the text, after the tokens before it, so that an
 * empty output line marks the end of an input line.
 *
 * *consumed is the offset of the first byte that the caller must pass again: the start of an unfinished token, or of a
 * truncated sequence at the end. *written is the number of valid bytes in `out`; the bytes after them are undefined.
 *
 * MR_OK: all complete tokens were written. MR_NEED_FLUSH: the next token or line mark did not fit, and everything
 * before it is written and consumed. If *written is 0, the token needs a capacity of *needed bytes. Otherwise *needed
 * is 0, and the token may turn out to be unfinished. A call takes time proportional to `len`, however long the tokens
 * are.
 */
mr_status mr_unicode_expand(const uint8_t *text, size_t len, int final, int fold, int mark_lines, uint8_t *out,
                            size_t capacity, size_t *consumed, size_t *written, size_t *needed);

#endif
