/* Detects numbers that lose digits when they are parsed as floats.
 *
 * A double preserves any 15 significant digits. A longer text may still be a printed double: programs print the fewest
 * digits that identify the double, or a fixed 17 or 19, as in 0.10000000000000001. Any other long text, such as a money
 * amount from a database, has more precision than a double can hold.
 */
#ifndef MR_FLOAT_DIGITS_H
#define MR_FLOAT_DIGITS_H

#include "base/mr_column.h"

#define MR_FLOAT_DIGITS_KEPT 15 /* a text of at most this many bytes never loses a digit */

/* Returns whether parsing `text` as a float lost digits. `value` must come from a successful mr_float64_parse(). */
int mr_float_loses_digits(mr_string text, double value);

#endif
