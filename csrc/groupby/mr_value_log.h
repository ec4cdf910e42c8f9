/* Collects a column's values for quantiles, and groups them without comparisons.
 *
 * Each row appends its value and its group id (mr_grouping.h). A counting sort by group id then gives each group a
 * contiguous list. Values are stored as order-preserving words (mr_ordered.h). A list is shuffled in packs, which are
 * records of its series (mr_series.h), and mr_select.h finds the quantiles in them:
 *
 *   pack := width:u8 base:u64 offset*      little-endian; each value is base + offset, of 1 to 8 bytes
 */
#ifndef MR_VALUE_LOG_H
#define MR_VALUE_LOG_H

#include "base/mr_column.h"
#include "values/mr_ordered.h"

#define MR_PACK_HEAD 9
#define MR_PACK_VALUES 512   /* maximum values per pack */
#define MR_TALLY_SLOTS 16384 /* maximum hash slots for counting a list's distinct values */

typedef struct {
    uint64_t value, times;
} mr_tally;

typedef struct {
    uint32_t *groups; /* `groups`, `values` and `sorted` each hold one entry per value */
    uint64_t *values, *sorted;
    size_t count;   /* less than 2^32 */
    uint32_t *ends; /* for each group, where its list ends in `sorted` */
} mr_value_log;

/* Converts the bits of an int or float to an unsigned word with the same sort order. */
static inline uint64_t mr_value_word(mr_type type, uint64_t number)
{
    return type == MR_TYPE_FLOAT ? mr_ordered_of_float(number) : number ^ MR_ORDERED_SIGN;
}

/* Converts an order-preserving word back to the bits of its int or float. */
static inline uint64_t mr_value_of_word(mr_type type, uint64_t word)
{
    return type == MR_TYPE_FLOAT ? mr_float_of_ordered(word) : word ^ MR_ORDERED_SIGN;
}

/* Appends the non-null values in rows [from, to) of a numeric column. Row i is in group group_ids[i]. */
void mr_value_log_add(mr_value_log *log, const mr_column *column, const uint32_t *group_ids, size_t from, size_t to);

/* Sorts the values by group into `sorted` and `ends`, and empties the log. `groups` is the number of groups. */
void mr_value_log_sort(mr_value_log *log, size_t groups);

/* Writes 1 to MR_PACK_VALUES values as a width byte, their minimum, and each value's offset from it in that many bytes.
 * Returns the end of the output. May overwrite up to 8 bytes after it. */
uint8_t *mr_pack_put(const uint64_t *values, size_t count, uint8_t *out);

/* Counts the occurrences of each distinct value into the front of `tallies`. Returns the number of distinct values, or
 * 0 if the list is too short or has too many distinct values to be worth counting. */
size_t mr_value_tally(const uint64_t *values, size_t count, mr_tally tallies[MR_TALLY_SLOTS]);

#endif
