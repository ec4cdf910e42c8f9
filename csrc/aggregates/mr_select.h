/* Selection: finds the k-th smallest of a collection of unsigned 64-bit values, without sorting them.
 *
 * If all values fit in memory, it uses quickselect (Hoare, "Algorithm 65: Find", CACM 4, 1961) with a branch-free
 * partition step. Otherwise it stores (value, count) pairs, spills them to a file through the caller's callbacks, and
 * uses radix selection: each pass builds a histogram of the candidate range and keeps the bin that contains the rank,
 * which narrows the range by MR_SELECT_BITS bits.
 */
#ifndef MR_SELECT_H
#define MR_SELECT_H

#include <stddef.h>
#include <stdint.h>

#define MR_SELECT_BITS 16 /* the bits by which one histogram pass narrows the range */

typedef struct {
    uint64_t *words;
    size_t used, room;    /* words in use, and the capacity, which must be even and at least 2 */
    uint64_t values;      /* number of values expected */
    uint64_t seen;        /* number of values added so far */
    uint64_t least, most; /* smallest and largest value; tracked only when storing pairs */
    uint64_t *counts;     /* the histogram, with 2^MR_SELECT_BITS bins */
    uint64_t spilled;     /* words in the file */
    void *file;
    /* Callbacks that write or read words[0, count) at a file offset given in words. They return 0 on failure. */
    int (*write)(void *file, uint64_t offset, size_t count);
    int (*read)(void *file, uint64_t offset, size_t count);
} mr_selection;

/* Clears the selection and sets the number of values that will be added. */
void mr_selection_begin(mr_selection *selection, uint64_t values);

/* Adds a value `times` times. Returns 0 on an I/O error, or if there are more values than expected. */
int mr_selection_add(mr_selection *selection, uint64_t value, uint64_t times);

/* Adds the packed values (mr_value_log.h) in [cursor, end). Returns 0 on an I/O error, if there are more values than
 * expected, or if the pack is corrupt. */
int mr_selection_add_pack(mr_selection *selection, const uint8_t *cursor, const uint8_t *end);

/* Sets result[0] to the value with the 0-based `rank` and, if `wants_next`, result[1] to the value with rank + 1. All
 * values must have been added, and the ranks must exist. Returns 0 on an I/O error. */
int mr_selection_find(mr_selection *selection, uint64_t rank, int wants_next, uint64_t result[2]);

#endif
