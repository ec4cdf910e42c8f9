/* Joins the sorted records of a bucket (mr_buckets.h) by key, into the blocks that mr_result.h and mr_gather.h read.
 *
 * The states of a group follow each other in one value. Its reader adds them up, so they are folded here only when they
 * become long. The counts of a value in a series are added. Packs (mr_value_log.h) stay records of their own.
 *
 * A key may continue in the next load, so the last record stays open behind the finished ones.
 */
#ifndef MR_GROUP_BLOCKS_H
#define MR_GROUP_BLOCKS_H

#include "shuffle/mr_buckets.h"
#include "aggregates/mr_state.h"

typedef struct {
    const mr_state_folder *folder;
    uint8_t *out;
    size_t room, done;  /* out[0, done) has finished records */
    size_t open;        /* bytes of the open record behind them; 0: there is none */
    size_t first, size; /* of its value: the size that its length states, and the present one */
    size_t folded;      /* the size after it was last folded */
    size_t want;        /* with MR_NEED_FLUSH: the room that is needed if `done` is 0 */
} mr_group_blocks;

/* Adds the records from sorter->next on. MR_NEED_FLUSH: take out[0, done), move the open record to the front, and call
 * again. MR_CORRUPT: a value does not parse. */
mr_status mr_group_blocks_add(mr_group_blocks *blocks, mr_bucket_sorter *sorter);

/* Finishes the open record. */
mr_status mr_group_blocks_finish(mr_group_blocks *blocks);

#endif
