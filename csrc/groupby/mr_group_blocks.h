/* Combines the sorted records of a bucket (mr_buckets.h) by key, into the blocks that mr_result.h and mr_gather.h read.
 *
 * The aggregate states of a group are concatenated into one value. The reader merges them anyway, so they are folded
 * (merged into one set of states) here only when the value grows long. The counts of equal values in a series are
 * summed. Packs (mr_value_log.h) remain separate records.
 *
 * A key may continue in the next batch of sorted records, so the last record stays open after the finished records.
 */
#ifndef MR_GROUP_BLOCKS_H
#define MR_GROUP_BLOCKS_H

#include "shuffle/mr_buckets.h"
#include "aggregates/mr_state.h"

typedef struct {
    const mr_state_folder *folder;
    uint8_t *out;
    size_t room, done;  /* capacity of `out`; out[0, done) holds finished records */
    size_t open;        /* size of the open record at out[done], or 0 if there is none */
    size_t first, size; /* size of the open value: as written in its length prefix, and now */
    size_t folded;      /* size of the open value after it was last folded */
    size_t want;        /* on MR_NEED_FLUSH: the capacity that is needed once `done` is 0 */
} mr_group_blocks;

/* Adds the sorted records, starting at sorter->next.
 *
 * On MR_NEED_FLUSH, consume out[0, done), move the open record to the front, and call again. Returns MR_CORRUPT if a
 * value is malformed.
 */
mr_status mr_group_blocks_add(mr_group_blocks *blocks, mr_bucket_sorter *sorter);

/* Finishes the open record. */
mr_status mr_group_blocks_finish(mr_group_blocks *blocks);

#endif
