/* Series: the ordered values of a group, for aggregates that have no small state.
 *
 * A median needs all values of its group, which may not fit in memory. Each value is therefore shuffled as a separate
 * record whose key starts with the group key. Sorting places these records after their group's record, in the order
 * that the aggregate needs, so the reader of the merged records holds only one at a time (mr_gather.h).
 *
 *   group key    := the key columns, normalized by mr_ordered.h; each is self-delimiting, even the last
 *   series key   := group key, series number as a normalized int, suffix
 *   suffix       := the value, normalized as a last column           MR_SERIES_SORTED
 *                 | task number, row number, value                   MR_SERIES_INPUT
 *                 | register (2 bytes, big-endian), rank (1 byte)    MR_SERIES_SKETCH
 *                 | nothing                                          a pack
 *   record value := 00, LEB128 of how often this key occurs
 *                 | 00 00, pack of unordered values (mr_value_log.h), for quantiles in batch jobs
 *
 * In MR_SERIES_INPUT, task and row numbers are normalized ints, and a float value is stored as its raw eight bytes to
 * preserve -0.0. A series never contains nulls. The group key alone determines the partition, so all records of a group
 * stay together.
 */
#ifndef MR_SERIES_H
#define MR_SERIES_H

#include "base/mr_column.h"

typedef enum {
    MR_SERIES_SORTED = 0, /* values in sorted order, with one record for equal values */
    MR_SERIES_INPUT = 1,  /* values in input order */
    MR_SERIES_SKETCH = 2  /* HyperLogLog register updates (mr_hyperloglog.h) */
} mr_series_kind;

typedef struct {
    mr_series_kind kind;
    uint32_t column;  /* index of the value column in a batch */
    uint32_t number;  /* index of this series among the series of a group */
    uint64_t task;    /* for MR_SERIES_INPUT: the task number; (task, row) increases in input order */
    uint64_t row;     /* number of the first row of the batch */
    uint32_t numbers; /* if rows arrive out of input order, 1 + the index of the row-number column; otherwise 0 */
} mr_series;

#define MR_SERIES_PRECISION 14 /* HyperLogLog precision of MR_SERIES_SKETCH */
#define MR_SERIES_KEY_MAX 40   /* maximum bytes after the group key, not counting a string's contents */

/* Writes the part of a shuffle key that follows the group key, for an aggregate such as a median that shuffles each
 * value as its own record. The row's value must not be null. Returns the end of the output. */
uint8_t *mr_series_put(const mr_series *series, const mr_column *column, size_t row, uint8_t *out);

#endif
