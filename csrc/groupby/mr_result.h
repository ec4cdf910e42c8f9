/* Makes rows of the groups that a merge gives: their keys, and the results of their aggregates. */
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
    MR_RESULT_VARIANCE = 5,    /* of a sample; null if it has fewer than two values */
    MR_RESULT_DEVIATION = 6,   /* its square root */
    MR_RESULT_CORRELATION = 7, /* of two columns; null if one of them has fewer than two different values */

    /* The others need mr_gather.h. Lists are text in JSON. */
    MR_RESULT_TOP = 8,        /* a list of the largest values that a state has */
    MR_RESULT_LARGEST = 9,    /* the same from a series: the last `part` values of it */
    MR_RESULT_ALL = 10,       /* a list of all values of a series */
    MR_RESULT_DIFFERENT = 11, /* how many different values there are */
    MR_RESULT_ABOUT = 12,     /* the same as an estimate */
    MR_RESULT_AT = 13,        /* the value with `part` of `whole` of them at it or before it */
    MR_RESULT_BETWEEN = 14    /* the number at `part` of `whole` of the way from the first to the last value, on the
                               * straight line between its neighbours */
} mr_result_kind;

typedef struct {
    mr_result_kind kind;
    uint32_t index;   /* of the column in the key, of the state, or of the series */
    uint32_t nulls;   /* of the state that counts the nulls of its column */
    uint32_t more[4]; /* other states: of a variance the squares; of a correlation, whose own state is the sum of x,
                       * the sum of y, the squares of both, and the products */
    mr_type type;     /* of the values in a series */
    uint64_t part, whole;
} mr_result;

typedef struct {
    const mr_type *key; /* types of the key's columns */
    uint32_t key_count;
    int apart; /* each column of a key ends by itself (mr_series.h) */
    const mr_state_folder *folder;
    const mr_result *result;
    mr_column *column; /* one for each result, with room for MR_BATCH rows */
    uint32_t results;
    uint8_t *spare;      /* room for strings of keys with 00 in them: the size of a block */
    uint32_t overflowed; /* with MR_OVERFLOW: the result that is too large for its type */
} mr_result_table;

/* Returns the type of a result. */
mr_type mr_result_type(const mr_result *result, const mr_type *key, const mr_states *states);

/* Begins a batch of rows: no value is null so far. */
void mr_result_begin(mr_result_table *table);

/* Sets a result that is not of the key, from the states of a group in any form, unless it needs mr_gather.h. */
mr_status mr_result_put(mr_result_table *table, uint32_t r, const mr_states *states, const uint64_t *group, size_t row);

/* Makes rows of sorted groups whose entries have the addresses of their states, from number *next on, at most MR_BATCH,
 * and advances *next. The first two columns of the key are not in the entries: all rows have these bounds of a window.
 * `spare` has `room` bytes; if *rows is 0, the next group needs more. */
mr_status mr_result_entries(mr_result_table *table, const mr_states *states, const int64_t bounds[2],
                            const mr_entry *entries, size_t count, size_t *next, size_t room, size_t *rows);

/* Makes rows of `count` groups of a table from `first` on, at most MR_BATCH. MR_OVERFLOW as of mr_result_read(). */
struct mr_grouping_table;
mr_status mr_result_groups(mr_result_table *table, const struct mr_grouping_table *groups, uint64_t first,
                           size_t count);

/* Reads the key and the states of a group into a row, but only sets the nulls of results that need mr_gather.h. Strings
 * point into these bytes or to *spare, which is advanced. Errors are those of mr_result_read(). */
mr_status mr_result_read_group(mr_result_table *table, const uint8_t *key, size_t key_size, const uint8_t *value,
                               size_t value_size, size_t row, uint8_t **spare);

/* Reads up to MR_BATCH records of a block from *at on, advances *at, and sets *rows. Strings point into the block or to
 * `spare`. MR_CORRUPT: a record does not parse. MR_OVERFLOW: a sum of ints does not fit int64. */
mr_status mr_result_read(mr_result_table *table, const uint8_t *block, size_t size, size_t *at, size_t *rows);

#endif
