/* Series: the values of a group in an order, for aggregates that no small state can express.
 *
 * A median needs all values of its group, and these may be more than fit into memory. So each value travels as a record
 * of its own, whose key begins with that of the group. Sorting brings the values behind their group, in the order that
 * the aggregate wants, and whoever reads the merged records never holds more than one of them (mr_gather.h).
 *
 *   key of a group  := its columns in the code of mr_ordered.h, each of which ends by itself, also the last one
 *   key in a series := key of its group, number of the series as an int of mr_ordered.h, place
 *   place           := value in the same code, the last one                     MR_SERIES_SORTED
 *                    | number of the task, number of the row, value             MR_SERIES_INPUT
 *                    | register (2 bytes, big-endian), rank (1 byte)            MR_SERIES_SKETCH
 *                    | nothing                                                  a pack
 *   value of a record in a series := 00, LEB128 of how often this key occurs
 *                                  | 00 00, pack of values in no order (mr_value_log.h), for quantiles in batch jobs
 *
 * In MR_SERIES_INPUT, numbers are ints of mr_ordered.h, and a float is its eight bytes, because -0.0 stays what it is.
 * Nulls are in no series. All records of a group are in one partition, which follows from the group's key.
 */
#ifndef MR_SERIES_H
#define MR_SERIES_H

#include "base/mr_column.h"

typedef enum {
    MR_SERIES_SORTED = 0, /* values in their order, equal ones once */
    MR_SERIES_INPUT = 1,  /* values in the order of the input */
    MR_SERIES_SKETCH = 2  /* what a HyperLogLog keeps of the values (mr_hyperloglog.h) */
} mr_series_kind;

typedef struct {
    mr_series_kind kind;
    uint32_t column;  /* its index in a batch */
    uint32_t number;  /* among the series of a group */
    uint64_t task;    /* for MR_SERIES_INPUT: tasks, and rows inside each, ascend as the input does */
    uint64_t row;     /* number of the first row of the batch */
    uint32_t numbers; /* if rows come in another order: 1 + the index of a column with the number of each row; else 0 */
} mr_series;

#define MR_SERIES_PRECISION 14 /* of a sketch, see mr_hyperloglog.h */
#define MR_SERIES_KEY_MAX 40   /* most bytes behind the group's key, besides those of a string */

/* Writes what follows the key of the group, for a row whose value is not null. Returns the byte after it. */
uint8_t *mr_series_put(const mr_series *series, const mr_column *column, size_t row, uint8_t *out);

#endif
