/* What each letter is in lower and in upper case: the simple mappings of Unicode 16.0.0, of one letter to one.
 *
 * Written by generate_case_tables.py: change that, not this. The tables are as those of mr_unicode_tables.h. Code
 * points from MR_CASE_END on have no case.
 */
#ifndef MR_CASE_TABLES_H
#define MR_CASE_TABLES_H

#include <stdint.h>

#define MR_CASE_END 0x1e980

/* The delta to add to a code point: step[kind[index[point / 64] * 64 + point % 64]][is_upper]. */
extern const uint8_t mr_case_index[];
extern const uint8_t mr_case_kind[];
extern const int32_t mr_case_step[][2];

#endif
