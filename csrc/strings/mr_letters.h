/* Context-sensitive transformations of UTF-8 text: full case mappings, and reversal by grapheme cluster. */
#ifndef MR_LETTERS_H
#define MR_LETTERS_H

#include "base/mr_column.h"

typedef enum { MR_LOWER_CASE, MR_UPPER_CASE, MR_TITLE_CASE } mr_letter_case;

/* Output capacity needed to convert `size` bytes: some two-byte letters map to three two-byte characters. */
#define MR_LETTERS_ROOM(size) (3 * (size))

/* Writes text in the target case (Unicode 16.0, section 3.13), and returns its size. For title case, a word starts
 * after each character that is not alphabetic. */
size_t mr_letters_change(uint8_t *out, mr_string text, mr_letter_case target_case);

/* Writes the extended grapheme clusters of a text (Unicode Standard Annex 29) in reverse order. */
void mr_letters_reverse(uint8_t *out, mr_string text);

#endif
