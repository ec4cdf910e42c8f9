/* Finds strings that follow each other in one buffer, as those of a Parquet page do. Kernels can read them as one
 * text. */
#ifndef MR_ADJACENT_H
#define MR_ADJACENT_H

#include "base/mr_column.h"

/* most bytes between two of them: a length. So few share a page of memory with one of the two. */
#define MR_ADJACENT_GAP 4

/* Returns the end of the adjacent strings from `first` on, which is not empty, as far as they span at most `most` bytes
 * beyond the first one's start. That one counts whatever its size. */
static inline size_t mr_adjacent_end(const mr_string *strings, size_t first, size_t count, size_t most)
{
    const uintptr_t start = (uintptr_t)strings[first].at;
    uintptr_t end = start + strings[first].size;
    size_t next = first + 1;
    for (; next < count && (uintptr_t)strings[next].at - end <= MR_ADJACENT_GAP; next++) {
        end = (uintptr_t)strings[next].at + strings[next].size;
        if (end - start > most)
            break;
    }
    while (!strings[next - 1].size) /* the address of an empty string proves nothing of the bytes before it */
        next--;
    return next;
}

#endif
