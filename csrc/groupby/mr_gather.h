/* Makes rows of merged groups whose results need the series behind them (mr_series.h), or are lists.
 *
 * A row is open from the record of its group to that of the next group. Meanwhile the records of its series come, in
 * their order. How many values a series has is known from the states, so a quantile is the value at a known place, and
 * nothing is kept but what the row will hold. At the end of a series, there must have been as many values as promised.
 * If a series begins with packs, its values have no order. They are collected, and its quantiles are selected at its
 * end.
 *
 * Records may come in any number of blocks. So strings and lists are copied into texts that belong to the caller, and
 * until a batch is complete, `at` of a string is its offset in them.
 */
#ifndef MR_GATHER_H
#define MR_GATHER_H

#include "aggregates/mr_hyperloglog.h"
#include "values/mr_list.h"
#include "groupby/mr_result.h"
#include "aggregates/mr_select.h"

/* What is known of a result of the open row. */
typedef struct {
    uint64_t values; /* how many there are */
    uint64_t first;  /* the first one that is wanted, counted from 0; of a sketch the last register seen */
    uint64_t part;   /* of a number between two: how far behind the first one, of `whole` */
    uint64_t number; /* the first of these two; of a sketch the rank of that register */
    size_t start;    /* where its text begins */
    int complete;    /* its series is at its end */
    uint32_t ranks[MR_HYPERLOGLOG_RANKS]; /* how many registers of a sketch have each rank */
} mr_gathered;

typedef struct {
    mr_result_table *table;
    mr_text *text;         /* one for each result */
    mr_gathered *gathered; /* the same */
    mr_list_style style;
    size_t rows; /* complete rows of this batch */
    int open;    /* a row is open, whose group's key has `key_size` bytes */
    size_t key_size;
    int in_series; /* records of series `series` come, and there were `seen` values so far */
    uint64_t series, seen;
    uint32_t next;             /* the result that gets the current record next */
    uint32_t needy;            /* with MR_NEED_ROOM: the result whose text wants room */
    mr_selection *selection;   /* NULL: there are no packs. If its file fails, the status is MR_CORRUPT */
    const mr_result *quantile; /* one of the open series, if the selection has its values */
} mr_gather;

/* Reads records of a block from *at on, and advances *at. *rows is 0 until a batch is complete, which must be taken
 * before the next call. MR_NEED_ROOM: grow a text, then call again. Other errors are those of mr_result_read(). */
mr_status mr_gather_read(mr_gather *gather, const uint8_t *block, size_t size, size_t *at, size_t *rows);

/* Completes the last batch, which may have no rows. */
mr_status mr_gather_finish(mr_gather *gather, size_t *rows);

#endif
