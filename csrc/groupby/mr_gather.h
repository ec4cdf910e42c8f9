/* Builds result rows for aggregates that are lists or need all values of a group, such as quantiles and distinct
 * counts.
 *
 * In the merged input, each group's record is followed by its series: the group's values, in order, as separate records
 * (mr_series.h). A row stays open from its group's record until the next group's record.
 *
 * The aggregate states give the number of values in each series, so a quantile is the value at a known index, and only
 * values that end up in the row are retained. That number is verified at the end of the series. A series that starts
 * with packs (mr_value_log.h) is unordered: its values are collected, and its quantiles are selected at its end.
 *
 * Records may span any number of blocks, so strings and lists are copied into text buffers that the caller owns. Until
 * a batch is complete, the `at` of each string holds its offset in that buffer.
 */
#ifndef MR_GATHER_H
#define MR_GATHER_H

#include "aggregates/mr_hyperloglog.h"
#include "values/mr_list.h"
#include "groupby/mr_result.h"
#include "aggregates/mr_select.h"

/* The progress of one result of the open row. */
typedef struct {
    uint64_t values; /* expected number of values in the series */
    uint64_t first;  /* 0-based index of the first value needed; for a sketch, the last register seen */
    uint64_t part;   /* for interpolation: the quantile lies part / mr_result.whole past index `first` */
    uint64_t number; /* the value at index `first`; for a sketch, the rank of the last register */
    size_t start;    /* offset of the result in its text buffer */
    int complete;    /* the whole series has been read */
    uint32_t ranks[MR_HYPERLOGLOG_RANKS]; /* how many registers of a sketch have each rank */
} mr_gathered;

typedef struct {
    mr_result_table *table;
    mr_text *text;         /* one text buffer per result */
    mr_gathered *gathered; /* one entry per result */
    mr_list_style style;
    size_t rows; /* complete rows of this batch */
    int open;    /* whether a row is open; its group key has `key_size` bytes */
    size_t key_size;
    int in_series; /* whether series number `series` is being read; `seen` counts its values so far */
    uint64_t series, seen;
    uint32_t next;             /* the next result to receive the current record, for resuming */
    uint32_t needy;            /* on MR_NEED_ROOM: the result whose text buffer must grow */
    mr_selection *selection;   /* NULL if there are no packs; an error on its file is reported as MR_CORRUPT */
    const mr_result *quantile; /* a quantile of the current series, if `selection` is collecting its values */
} mr_gather;

/* Reads the records of a block, starting at *offset, and advances *offset.
 *
 * *rows stays 0 until a batch is complete; the caller must consume that batch before the next call. On MR_NEED_ROOM,
 * grow text[needy] and call again. Other errors are as for mr_result_read().
 */
mr_status mr_gather_read(mr_gather *gather, const uint8_t *block, size_t size, size_t *offset, size_t *rows);

/* Completes the last batch, which may have no rows. */
mr_status mr_gather_finish(mr_gather *gather, size_t *rows);

#endif
