/* Events that come again: which ids came not long ago, and with which time.
 *
 * mrcore/windowing/seen_ids.py says which event is new, and computes the same, one event at a time. An id is the values
 * of some columns in a row of a partition. The table holds its XXH3-128 instead, so an id takes 24 bytes however long
 * it is, and ids of all types and partitions are in one table. An event would be left out wrongly if its hash were that
 * of another id: with a billion ids in the table, this happens to one event of 10^29. Nobody gains by searching for ids
 * of one hash, because whoever can send an event can also send the id of another one.
 *
 * Slots are found by the upper bits of the hash and then one after the other. So the table is nearly sorted: a larger
 * one is filled from its beginning to its end. Old ids are taken out a few slots at a time, with each batch. A table
 * that has no room left is written into a file as it is. It is looked into from there, for ids that a Bloom filter has.
 *
 * The caller owns all memory.
 */
#ifndef MR_SEEN_H
#define MR_SEEN_H

#include "base/mr_bloom.h"
#include "base/mr_column.h"
#include "base/mr_hash.h"

typedef struct {
    mr_hash128 hash; /* its upper half is never 0 in a slot, so that zeros are an empty one; 0: a row has no id */
    int64_t time;    /* the greatest with which the id came */
} mr_seen_id;

typedef struct {
    mr_seen_id *slots; /* 2^bits of them, which the caller has zeroed; the fourth part or more is empty */
    unsigned bits;     /* 1 to 40 */
    uint64_t used;
    uint64_t swept; /* the slot at which mr_seen_forget() goes on */
    int64_t within; /* microseconds for which an id is known */
} mr_seen;

/* Writes the hashes of rows' ids. A row has none if one of its columns is null. */
void mr_seen_hash(const mr_column *columns, const uint32_t *by, size_t count, mr_hash128 partition,
                  const uint32_t *taken, size_t rows, mr_seen_id *ids);

/* Keeps of a batch what is new, in its order: the indices, times and watermarks of these rows. Returns how many.
 *
 * ids: of the rows; those that are new or have a later time than before are moved to the front, and *changed is set to
 *      their number.
 * late: is raised by the number of rows that are too old to know. */
size_t mr_seen_take(mr_seen *seen, mr_seen_id *ids, size_t rows, uint32_t *taken, uint64_t *times, uint64_t *watermarks,
                    size_t *changed, uint64_t *late);

/* Adds ids, or gives them a later time. */
void mr_seen_put(mr_seen *seen, const mr_seen_id *ids, size_t count);

/* Takes note of all ids of a table in a set, and returns their greatest time; MR_TIME_NONE: there are none. */
int64_t mr_seen_know(const mr_seen *seen, const mr_bloom *known);

/* Adds those ids of a batch that are in an older table, with their times, unless the table has them already.
 *
 * known: the ids of the older table, which may be in a file. */
void mr_seen_fetch(mr_seen *seen, const mr_seen *older, const mr_bloom *known, const mr_seen_id *ids, size_t rows);

/* Forgets the ids in the next slots that are not known any more behind a watermark. */
void mr_seen_forget(mr_seen *seen, int64_t watermark, uint64_t slots);

#endif
