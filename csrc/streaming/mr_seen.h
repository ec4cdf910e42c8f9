/* Event deduplication: a hash table of recently seen ids and their latest event times.
 *
 * mrcore/windowing/seen_ids.py defines which events are new, and implements the same rule one event at a time. An id
 * consists of a row's partition and its values in the id columns. The table stores the id's XXH3-128 hash, so every
 * entry takes 24 bytes, and ids of all types and partitions share one table. A hash collision would wrongly drop an
 * event: with a billion ids in the table, this happens to one event in 10^29. An attacker gains nothing from finding
 * collisions, because a sender can already reuse the id of another event.
 *
 * The table uses linear probing from the slot given by the upper bits of the hash. It is therefore nearly sorted, and
 * rehashing fills a larger table sequentially. Each batch sweeps a few slots for expired ids. A full table is spilled
 * to a file unchanged, and probed there only for ids that pass its Bloom filter.
 *
 * The caller owns all memory.
 */
#ifndef MR_SEEN_H
#define MR_SEEN_H

#include "base/mr_bloom.h"
#include "base/mr_column.h"
#include "base/mr_hash.h"

typedef struct {
    mr_hash128 hash; /* hash.high is 0 only in an empty slot, or for a row without an id */
    int64_t time;    /* the latest event time seen with this id */
} mr_seen_id;

typedef struct {
    mr_seen_id *slots; /* 2^bits slots, zeroed by the caller; at least a quarter must stay empty */
    unsigned bits;     /* 1 to 40 */
    uint64_t used;
    uint64_t swept; /* the slot at which mr_seen_expire() resumes */
    int64_t within; /* retention of an id, in microseconds */
} mr_seen;

/* Hashes the `count` id columns `by` of the selected rows into `ids`. A row with a null in any of them has no id. */
void mr_seen_hash(const mr_column *columns, const uint32_t *by, size_t count, mr_hash128 partition,
                  const uint32_t *selection, size_t rows, mr_seen_id *ids);

/* Removes duplicate and late rows from a batch by compacting `selection`, `times` and `watermarks` in place, in order.
 * Returns the number of rows left.
 *
 * ids: the rows' ids. Ids that are new or have a later time than before move to the front; *changed is their count.
 * late: incremented for each row that is older than the retention, and so cannot be checked.
 */
size_t mr_seen_deduplicate(mr_seen *seen, mr_seen_id *ids, size_t rows, uint32_t *selection, uint64_t *times,
                           uint64_t *watermarks, size_t *changed, uint64_t *late);

/* Inserts ids. An id that is already present keeps the later of the two times. */
void mr_seen_put(mr_seen *seen, const mr_seen_id *ids, size_t count);

/* Adds all ids of the table to a Bloom filter. Returns their latest time, or MR_TIME_NONE if the table is empty. */
int64_t mr_seen_fill_bloom(const mr_seen *seen, const mr_bloom *filter);

/* Copies the entries for a batch's ids from the table `older` to `seen`, unless `seen` already has them.
 *
 * filter: the Bloom filter of `older`, which avoids most probes of a table that may be in a file.
 */
void mr_seen_fetch(mr_seen *seen, const mr_seen *older, const mr_bloom *filter, const mr_seen_id *ids, size_t rows);

/* Sweeps the next `slots` slots, and removes the ids that have expired at `watermark`. */
void mr_seen_expire(mr_seen *seen, int64_t watermark, uint64_t slots);

#endif
