/* Makes the records that the map task of an aggregation distributes to buckets (mr_buckets.h).
 *
 * A record has the key of a group and its encoded states (mr_state.h), or belongs to a series (mr_series.h). It comes
 * from a group table, from a value log, or straight from a row: when nearly every row has a new key, a table would only
 * miss the cache. The states of one row are little more than its values.
 *
 * Each function below replaces the batch of records by the next one. If it makes none although some are left, `want` is
 * the size that `text` needs. A batch is complete before its keys are hashed, because a load that spans several recent
 * stores would wait for them.
 */
#ifndef MR_GROUP_RECORDS_H
#define MR_GROUP_RECORDS_H

#include "shuffle/mr_buckets.h"
#include "groupby/mr_grouping.h"
#include "groupby/mr_value_log.h"

#define MR_GROUP_RECORDS 256
#define MR_GROUP_SKETCH_PRECISION 12

typedef struct {
    uint8_t *text;
    size_t room, want;
    size_t count, next;                   /* of the batch, and the first record that is not distributed */
    const uint8_t *key[MR_GROUP_RECORDS]; /* its value follows it */
    size_t group_size[MR_GROUP_RECORDS];  /* the bytes of the key that decide the partition */
    size_t key_size[MR_GROUP_RECORDS], value_size[MR_GROUP_RECORDS];
    uint32_t partition[MR_GROUP_RECORDS];
} mr_group_records;

/* Where the lists of a value log continue. Zeroed, it is the beginning. */
typedef struct {
    size_t group, at; /* `at` is an index of the group's list, or of its tallies */
    size_t tallied;   /* number of its tallies; 0: it is written as packs */
} mr_list_cursor;

/* Makes records of the groups of a table from number *next on, or of the values of a table for series. */
void mr_group_records_of_table(mr_group_records *records, const mr_grouping_table *table, size_t *next);

/* Makes the records of a sorted series from a table with cells, whose key is that of the groups and then the column of
 * the series. Such a table is faster than one for series, which encodes the key of each row. */
void mr_group_records_of_values(mr_group_records *records, const mr_grouping_table *table, uint32_t series,
                                size_t *next);

/* Makes the records that a table would have if each of the rows [*next, rows) were the only one in it. */
void mr_group_records_of_rows(mr_group_records *records, const mr_grouping_table *table, const mr_column *columns,
                              size_t rows, size_t *next);

/* Makes records of a sorted log of the table's groups, for the series with this number and type. */
void mr_group_records_of_log(mr_group_records *records, const mr_grouping_table *table, const mr_value_log *log,
                             uint32_t series, mr_type type, mr_tally *tallies, mr_list_cursor *cursor);

/* Sets the partitions: by hash, or by partitions - 1 ascending splitters (mr_partition.h). If there is a sketch
 * (mr_hyperloglog.h), it counts the groups. */
void mr_group_records_partition(mr_group_records *records, uint32_t partitions, const mr_string *splitters,
                                uint8_t *sketch);

/* Adds the records from `next` on to a buffer. Returns 0 if it has no room for that one. */
int mr_group_records_distribute(mr_group_records *records, mr_buckets_buffer *buffer);

#endif
