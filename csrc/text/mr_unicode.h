/* The Unicode tokenizer: turns text in UTF-8 into its tokens, one per line.
 *
 * A token is a maximal run of code points of general category L*, M* or N* (letters, marks, numbers) of Unicode 16.0.
 * Folding replaces each of its code points by its simple case folding: CaseFolding.txt, statuses C and S, one code
 * point for one, independent of the language. The folded UTF-8 may take more or fewer bytes: U+023A has two bytes and
 * folds to three, U+212A has three and folds to one. No code point grows by more than half.
 *
 * Simple case folding leaves U+0130, the capital I with a dot. MR_FOLD_DOTTED_I also replaces that by i, which is both
 * its simple lowercase mapping in UnicodeData.txt and its folding of status T. The full folding, i and U+0307, would
 * keep a capitalized Turkish word apart from the same word in lower case.
 *
 * Valid sequences are those of table 3-7 of the Unicode Standard, "Well-Formed UTF-8 Byte Sequences". A byte that
 * begins none of them is a separator by itself, and decoding continues at the next byte. This gives the same tokens
 * as the standard's "U+FFFD Substitution of Maximal Subparts" (section 3.9): after its first byte, a maximal subpart
 * has only continuation bytes, which begin no sequence and so are separators, too, and whatever comes next is kept.
 *
 * This file goes one code point at a time, through two-stage tables. mr_unicode_runs.h has the vector path.
 */
#ifndef MR_UNICODE_H
#define MR_UNICODE_H

#include <stddef.h>
#include <stdint.h>

#include "base/mr_status.h"

enum { MR_FOLD_NONE, MR_FOLD_SIMPLE, MR_FOLD_DOTTED_I }; /* the values of `fold` */
#define MR_DOTTED_CAPITAL_I 0x130

/* Whether this code point (any value) is in a token. */
int mr_unicode_is_token(uint32_t point);

/* Returns the simple case folding of a code point. */
uint32_t mr_unicode_fold(uint32_t point);

/* Writes every token that ends inside text[0, len), followed by LF, to out[0, room); with `final`, also a token that
 * reaches the end. With `mark_lines`, it also writes each LF of the text, after the tokens before it. Then an empty
 * line of the output stands for an end of line of the text.
 *
 * *consumed is the offset of the first byte that the caller must give again: the first byte of an unfinished token,
 * or of an unfinished sequence at the end. *written is the number of bytes in out; the contents after them are
 * undefined.
 *
 * MR_OK: the text was expanded as far as its end allows. MR_NEED_FLUSH: the next token or mark did not fit into out;
 * everything before it is in out and consumed. If that is nothing (*written == 0), the token needs *want bytes of
 * room. Otherwise *want is 0, and the token may turn out to be unfinished. The time of one call is proportional to
 * len, however long the tokens are. */
mr_status mr_unicode_expand(const uint8_t *text, size_t len, int final, int fold, int mark_lines, uint8_t *out,
                            size_t room, size_t *consumed, size_t *written, size_t *want);

#endif
