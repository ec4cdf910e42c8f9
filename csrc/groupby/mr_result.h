/* Converts merged groups into output rows: decodes their keys and finalizes their aggregates. */
#ifndef MR_RESULT_H
#define MR_RESULT_H

#include "base/mr_column.h"
#include "base/mr_key.h"
#include "aggregates/mr_state.h"
#include "base/mr_status.h"

typedef enum {
    MR_RESULT_KEY = 0,         /* a column of the key */
    MR_RESULT_ROWS = 1,        /* the number of rows */
    MR_RESULT_VALUES = 2,      /* the number of values that are not null */
    MR_RESULT_STATE = 3,       /* the sum, min, max, first or last; null if all values are null */
    MR_RESULT_MEAN = 4,        /* a sum, divided by the number of values; null if there are none */
    MR_RESULT_VARIANCE = 5,    /* the sample variance; null for fewer than two values */
    MR_RESULT_DEVIATION = 6,   /* the sample standard deviation */
    MR_RESULT_CORRELATION = 7, /* null if either column has fewer than two distinct values */

    /* The remaining kinds are computed by mr_gather.h. Lists are JSON text, or binary (mr_cell.h) in a binary column.
     */
    MR_RESULT_TOP = 8,        /* a list of the largest values, from a top-k state */
    MR_RESULT_LARGEST = 9,    /* a list of the `part` largest values, from a sorted series */
    MR_RESULT_ALL = 10,       /* a list of all values of a series */
    MR_RESULT_DIFFERENT = 11, /* the exact number of distinct values */
    MR_RESULT_ABOUT = 12,     /* the estimated number of distinct values */
    MR_RESULT_AT = 13,        /* discrete quantile: the value with part / whole of all values at or before it */
    MR_RESULT_BETWEEN = 14    /* continuous quantile at part / whole, interpolated linearly */
} mr_result_kind;

/* Describes how one output column is computed. */
typedef struct {
    mr_result_kind kind;
    uint32_t index; /* index of the key column, the state or the series */
    uint32_t nulls; /* index of the state that counts the input column's nulls */
    /* Indices of additional states. Variance: the sum of squares. Correlation, where `index` is the sum of x: the sum
     * of y, the sums of squares of x and of y, and the sum of products. */
    uint32_t more[4];
    mr_type type; /* type of the values in the series */
    uint64_t part, whole;
} mr_result;

typedef struct {
    const mr_type *key; /* types of the key's columns */
    uint32_t key_count;
    int apart; /* even the last key column is terminated (mr_series.h) */
    const mr_state_folder *folder;
    const mr_result *result;
    mr_column *column; /* one output column per result, with capacity for MR_BATCH rows */
    uint32_t results;
    uint8_t *spare;      /* scratch for unescaping key strings that contain 00; as large as a block */
    uint32_t overflowed; /* on MR_OVERFLOW: the result that is too large for its type */
} mr_result_table;

/* Returns the type of a result. */
mr_type mr_result_type(const mr_result *result, const mr_type *key, const mr_states *states);

/* Starts a batch of rows by clearing all null flags. */
void mr_result_begin(mr_result_table *table);

/* Finalizes aggregate `r` from a group's states, packed or not, and stores it in `row`. For kinds that mr_gather.h
 * computes, it only sets the null flag. */
mr_status mr_result_put(mr_result_table *table, uint32_t r, const mr_states *states, const uint64_t *group, size_t row);

/* Builds up to MR_BATCH rows from sorted entries whose values point to aggregate states, starting at *next, and
 * advances *next.
 *
 * The entries omit the first two key columns, which are the window `bounds` in every row. table->spare holds
 * `scratch_size` bytes; if *rows is 0, the next group needs more.
 */
mr_status mr_result_entries(mr_result_table *table, const mr_states *states, const int64_t bounds[2],
                            const mr_entry *entries, size_t count, size_t *next, size_t scratch_size, size_t *rows);

struct mr_grouping_table;
/* Builds rows from groups [first, first + count) of a group table; `count` is at most MR_BATCH. Returns MR_OVERFLOW if
 * a sum of ints does not fit int64. */
mr_status mr_result_groups(mr_result_table *table, const struct mr_grouping_table *groups, uint64_t first,
                           size_t count);

/* Decodes one group's key and states into `row`. For kinds that mr_gather.h computes, it only sets the null flag.
 * Strings point into the input or into *scratch, which is advanced. Errors are as for mr_result_read(). */
mr_status mr_result_read_group(mr_result_table *table, const uint8_t *key, size_t key_size, const uint8_t *value,
                               size_t value_size, size_t row, uint8_t **scratch);

/* Decodes up to MR_BATCH records of a block into rows, starting at *offset. Advances *offset and sets *rows.
 *
 * Strings point into the block or into table->spare. Returns MR_CORRUPT if a record is malformed, and MR_OVERFLOW if a
 * sum of ints does not fit int64.
 */
mr_status mr_result_read(mr_result_table *table, const uint8_t *block, size_t size, size_t *offset, size_t *rows);

#endif
