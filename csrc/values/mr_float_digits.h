/* Whether a float keeps the digits of the text from which it was parsed.
 *
 * A double keeps any 15 significant digits. A longer text may still stand for a double: programs print doubles with the
 * fewest digits that identify them, or with a fixed 17 or 19, as in 0.10000000000000001. Only a text that is neither
 * has digits of its own, as amounts from a database do, and loses some as a float.
 */
#ifndef MR_FLOAT_DIGITS_H
#define MR_FLOAT_DIGITS_H

#include "base/mr_column.h"

#define MR_FLOAT_DIGITS_KEPT 15 /* no text of so many bytes or fewer loses a digit */

/* Whether digits are lost. mr_float64_parse() must have accepted the text, and returned `value`. */
int mr_float_loses_digits(mr_string text, double value);

#endif
