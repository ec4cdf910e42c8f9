/* Changes of text that depend on the neighbours of a character: full case mappings, and reversal. Text is UTF-8. */
#ifndef MR_LETTERS_H
#define MR_LETTERS_H

#include "base/mr_column.h"

typedef enum { MR_LOWER_CASE, MR_UPPER_CASE, MR_TITLE_CASE } mr_letter_case;

/* Room for text of `size` bytes in another case: some letters of two bytes become three of these. */
#define MR_LETTERS_ROOM(size) (3 * (size))

/* Writes text in a case, as section 3.13 of Unicode 16.0 has it, and returns its size. In title case, a word begins
 * behind each character that is not alphabetic. */
size_t mr_letters_change(uint8_t *out, mr_string text, mr_letter_case wanted);

/* Writes the extended grapheme clusters of a text (Unicode Standard Annex 29) in reverse order. */
void mr_letters_reverse(uint8_t *out, mr_string text);

#endif
