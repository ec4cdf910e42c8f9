/* Finds strings that follow each other in one buffer, as those of a Parquet page do. Kernels can read them as one
 * text. */
#ifndef MR_ADJACENT_H
#define MR_ADJACENT_H

#include "base/mr_column.h"

/* Maximum bytes between adjacent strings: the size of a length prefix. Such a short gap is safe to read, because it
 * shares its memory page with one of the two strings. */
#define MR_ADJACENT_GAP 4

/* Returns the index after the run of adjacent strings that starts at strings[first], which must not be empty. The run
 * spans at most `max_bytes`, but always includes the first string. */
static inline size_t mr_adjacent_end(const mr_string *strings, size_t first, size_t count, size_t max_bytes)
{
    const uintptr_t start = (uintptr_t)strings[first].at;
    uintptr_t end = start + strings[first].size;
    size_t next = first + 1;
    for (; next < count && (uintptr_t)strings[next].at - end <= MR_ADJACENT_GAP; next++) {
        end = (uintptr_t)strings[next].at + strings[next].size;
        if (end - start > max_bytes)
            break;
    }
    while (!strings[next - 1].size) /* the bytes before an empty string's address may not be readable */
        next--;
    return next;
}

#endif
