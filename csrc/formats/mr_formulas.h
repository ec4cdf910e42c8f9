/* Finds the cells of CSV and TSV that a spreadsheet would run as formulas (CSV injection, CWE-1236).
 *
 * A *sign* is =, +, - or @, or the full-width form of one. Both rules ignore whitespace before the sign, because
 * spreadsheets may trim it.
 *
 * The default rule finds functions, references and commands, and leaves ordinary text alone:
 *
 *   - An = that is followed by an operand, such as =A1, =1+1 or =-(x), but not ===== or =>.
 *   - A sign in a cell that has a |, which starts a program by DDE, or that calls a spreadsheet function, such as
 *     @SUM(A1) or +hyperlink("..."). A name that is also mathematical notation counts only in capitals, so -log(p) does
 *     not. Whitespace may precede the parenthesis, unless the name follows another word, as it does in a sentence.
 *
 * The strict rule finds every cell that begins with a sign, TAB or CR, except negative numbers.
 *
 * Under the default rule every formula contains a *mark*: =, ( or |. Bit masks (mr_mask.h) select the cells that have
 * one, so all other cells, such as negative numbers, cost nothing beyond the masks.
 */
#ifndef MR_FORMULAS_H
#define MR_FORMULAS_H

#include "base/mr_mask.h"

#define MR_FORMULA_MARKS "=(|"

typedef struct {
    mr_mask_fn mask;
    uint8_t delimiter;
    bool has_quotes; /* quotes protect separators. Without them, as in key TAB value lines, CR ends a cell too. */
    bool is_strict;
} mr_formula_search;

/* Writes the offset of each formula's text, after any opening quote, to `offsets`, and returns their number.
 *
 * The text must begin at the start of a cell. The search stops after `capacity` formulas, which is at least 1, and
 * ignores a last cell that has no separator yet. `*consumed` is the start of the first cell that was not examined.
 */
size_t mr_formulas_find(const mr_formula_search *search, const uint8_t *text, size_t size, size_t *offsets,
                        size_t capacity, size_t *consumed);

#endif
