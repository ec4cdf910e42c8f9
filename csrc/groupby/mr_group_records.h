/* Builds the records that the map task of an aggregation distributes to buckets (mr_buckets.h).
 *
 * A record holds a group's key and encoded aggregate states (mr_state.h), or one value of a series (mr_series.h). It
 * comes from a group table, from a value log, or directly from a row: when nearly every row has a new key, a table
 * would only add cache misses, and the states of one row are barely larger than its values.
 *
 * Each mr_group_records_of_*() function replaces the current batch of records with the next. If it produces no record
 * although input remains, `text` must grow to `want` bytes. The whole batch is written before its keys are hashed,
 * because a load that spans several recent stores would stall.
 */
#ifndef MR_GROUP_RECORDS_H
#define MR_GROUP_RECORDS_H

#include "shuffle/mr_buckets.h"
#include "groupby/mr_grouping.h"
#include "groupby/mr_value_log.h"

#define MR_GROUP_RECORDS 256         /* maximum records per batch */
#define MR_GROUP_SKETCH_PRECISION 12 /* log2 of the number of HyperLogLog registers for counting groups */

typedef struct {
    uint8_t *text;
    size_t room, want;                    /* capacity of `text`, and the capacity that the next record needs */
    size_t count, next;                   /* number of records in the batch; first record not yet distributed */
    const uint8_t *key[MR_GROUP_RECORDS]; /* each key is directly followed by its value */
    size_t group_size[MR_GROUP_RECORDS];  /* length of the key prefix that determines the partition */
    size_t key_size[MR_GROUP_RECORDS], value_size[MR_GROUP_RECORDS];
    uint32_t partition[MR_GROUP_RECORDS];
} mr_group_records;

/* The position at which to resume reading a value log. Zero it to start at the beginning. */
typedef struct {
    size_t group, at; /* `at` indexes the group's values, or its (value, count) tallies */
    size_t tallied;   /* number of tallies of the group, or 0 if its values are written as packs */
} mr_list_cursor;

/* Builds one shuffle record per entry of a table, starting at *next, and advances *next. An entry is a group with its
 * aggregate states, or a (group, value) pair with its count. */
void mr_group_records_of_table(mr_group_records *records, const mr_grouping_table *table, size_t *next);

/* Builds one shuffle record per distinct (group, value) pair, with its count, starting at entry *next. `series`
 * identifies the value column in the records' keys.
 *
 * The table must use partial aggregates, and be keyed by the group columns plus the value column. That is faster than a
 * table with table->series set, which encodes the key of every row.
 */
void mr_group_records_of_values(mr_group_records *records, const mr_grouping_table *table, uint32_t series,
                                size_t *next);

/* Builds one record per row in [*next, rows), as if each row were alone in the table, and advances *next. */
void mr_group_records_of_rows(mr_group_records *records, const mr_grouping_table *table, const mr_column *columns,
                              size_t rows, size_t *next);

/* Builds shuffle records with each group's values, for quantiles. `log` holds the values, sorted by the table's groups.
 * `series` identifies the value column in the records' keys. */
void mr_group_records_of_log(mr_group_records *records, const mr_grouping_table *table, const mr_value_log *log,
                             uint32_t series, mr_type type, mr_tally *tallies, mr_list_cursor *cursor);

/* Assigns each record a partition: by range if there are `splitters` (partitions - 1 ascending keys, mr_partition.h),
 * and otherwise by hash. If `sketch` is not NULL, also adds the group keys to it (mr_hyperloglog.h). */
void mr_group_records_partition(mr_group_records *records, uint32_t partitions, const mr_string *splitters,
                                uint8_t *sketch);

/* Adds the records to `buffer`, starting at records->next. Returns 0 if the buffer fills up before the last record. */
int mr_group_records_distribute(mr_group_records *records, mr_buckets_buffer *buffer);

#endif
