/* Collects the values of a column for quantiles, and brings those of each group together without comparing them.
 *
 * A row costs an append of its value and the number of its group (mr_grouping.h). A counting sort by these numbers then
 * gives each group its list. Values are words that compare as the numbers do (mr_ordered.h). A list travels in packs,
 * as records of its series (mr_series.h), and mr_select.h finds the quantiles among them:
 *
 *   pack := width:u8 base:u64 offset*      little-endian; each value is base + offset, of 1 to 8 bytes
 */
#ifndef MR_VALUE_LOG_H
#define MR_VALUE_LOG_H

#include "base/mr_column.h"
#include "values/mr_ordered.h"

#define MR_PACK_HEAD 9
#define MR_PACK_VALUES 512   /* most values of a pack */
#define MR_TALLY_SLOTS 16384 /* most slots in which a list's values are counted */

typedef struct {
    uint64_t value, times;
} mr_tally;

typedef struct {
    uint32_t *groups; /* room for each value, as in the next two */
    uint64_t *values, *sorted;
    size_t count;   /* less than 2^32 */
    uint32_t *ends; /* for each group, where its list ends in `sorted` */
} mr_value_log;

static inline uint64_t mr_value_word(mr_type type, uint64_t number)
{
    return type == MR_TYPE_FLOAT ? mr_ordered_of_float(number) : number ^ MR_ORDERED_SIGN;
}

static inline uint64_t mr_value_of_word(mr_type type, uint64_t word)
{
    return type == MR_TYPE_FLOAT ? mr_float_of_ordered(word) : word ^ MR_ORDERED_SIGN;
}

/* Appends rows [from, to) of a column of numbers, without nulls. Row i is in group numbers[i]. */
void mr_value_log_add(mr_value_log *log, const mr_column *column, const uint32_t *numbers, size_t from, size_t to);

/* Fills `sorted` and `ends` for so many groups, and empties the log. */
void mr_value_log_sort(mr_value_log *log, size_t groups);

/* Writes a pack of 1 to MR_PACK_VALUES values, and up to 8 bytes behind it. Returns the byte after it. */
uint8_t *mr_pack_put(const uint64_t *values, size_t count, uint8_t *out);

/* Counts the values of a list if few of them differ, into the front of `tallies`. Returns how many differ; 0: too
 * many. */
size_t mr_value_tally(const uint64_t *values, size_t count, mr_tally tallies[MR_TALLY_SLOTS]);

#endif
