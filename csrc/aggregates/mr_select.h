/* Selection: finds the value of a given rank among unsigned words, without sorting them.
 *
 * If all values fit into memory, it is quickselect (Hoare, "Algorithm 65: Find", CACM 4, 1961), with a partition step
 * that has no branch. Otherwise the words are pairs of a value and how often it occurs, which the caller spills to a
 * file. Each pass over the pairs then narrows the range of the wanted value by MR_SELECT_BITS bits.
 */
#ifndef MR_SELECT_H
#define MR_SELECT_H

#include <stddef.h>
#include <stdint.h>

#define MR_SELECT_BITS 16

typedef struct {
    uint64_t *words;
    size_t used, room;    /* the room is even, and at least 2 */
    uint64_t values;      /* how many there will be */
    uint64_t seen;        /* how many there are so far */
    uint64_t least, most; /* of pairs */
    uint64_t *counts;     /* 2^MR_SELECT_BITS words */
    uint64_t spilled;     /* words in the file */
    void *file;
    /* Write and read `count` words at the front of `words`, at an offset in words. They return 0 if that fails. */
    int (*write)(void *file, uint64_t offset, size_t count);
    int (*read)(void *file, uint64_t offset, size_t count);
} mr_selection;

/* Empties the selection, which then expects so many values. */
void mr_selection_begin(mr_selection *selection, uint64_t values);

/* Adds a value `times` times. Returns 0 if the file fails, or if there are more values than expected. */
int mr_selection_add(mr_selection *selection, uint64_t value, uint64_t times);

/* Adds the values of a pack (mr_value_log.h). Returns 0 as above, or if it does not parse. */
int mr_selection_add_pack(mr_selection *selection, const uint8_t *at, const uint8_t *end);

/* Sets found[0] to the value of a rank, counted from 0, and found[1] to the next one if `wants_next`. All values must
 * be there, and the ranks must exist. Returns 0 if the file fails. */
int mr_selection_find(mr_selection *selection, uint64_t rank, int wants_next, uint64_t found[2]);

#endif
