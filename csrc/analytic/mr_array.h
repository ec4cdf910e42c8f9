/* Arrays: one column over all rows of a window task, stored as one 64-bit word per row.
 *
 * A number is stored as in a batch (mr_column.h). A string is stored as its offset in the array's text buffer, so
 * kernels that only move values treat all types alike:
 *
 *     text   = string*
 *     string = size:u32 bytes
 *
 * The text buffer starts with the empty string, so a null is stored as the word 0 in every type.
 */
#ifndef MR_ARRAY_H
#define MR_ARRAY_H

#include "base/mr_bytes.h"
#include "base/mr_column.h"

#define MR_ARRAY_SIZE_BYTES 4
#define MR_ARRAY_NO_ROW UINT64_MAX /* a row position that produces a null */

typedef struct {
    mr_type type;
    uint64_t *values;
    uint8_t *nulls; /* one flag per row, or NULL if there are no nulls */
    uint8_t *text;
    size_t text_size;
} mr_array;

static inline int mr_array_is_null(const mr_array *array, size_t row)
{
    return array->nulls && array->nulls[row];
}

/* Returns the length-prefixed string at offset `word` of the array's text buffer. */
static inline mr_string mr_array_string(const mr_array *array, uint64_t word)
{
    uint32_t size;
    memcpy(&size, array->text + word, sizeof size);
    return (mr_string){array->text + word + MR_ARRAY_SIZE_BYTES, size};
}

/* Appends a string shorter than 4 GiB to the text buffer, which must have enough free space. Returns its offset. */
static inline uint64_t mr_array_add_string(mr_array *array, mr_string string)
{
    const uint64_t word = array->text_size;
    const uint32_t size = (uint32_t)string.size;
    memcpy(array->text + word, &size, sizeof size);
    mr_bytes_copy(array->text + word + MR_ARRAY_SIZE_BYTES, string.at, size);
    array->text_size += MR_ARRAY_SIZE_BYTES + (size_t)size;
    return word;
}

/* Compares strings by their bytes, as memcmp does. */
static inline int mr_array_compare_strings(mr_string a, mr_string b)
{
    const size_t common = a.size < b.size ? a.size : b.size;
    const int order = common ? memcmp(a.at, b.at, common) : 0;
    return order ? order : (a.size > b.size) - (a.size < b.size);
}

/* Returns an upper bound on the bytes that a batch's strings need in a text buffer. */
size_t mr_array_text_size(const mr_column *column, size_t rows);

/* Copies a batch into the array: to the rows listed in `positions`, or if that is NULL, to consecutive rows starting at
 * `first`. The text buffer must have enough free space. If the batch has nulls, array->nulls must exist. It must start
 * zeroed, because batches without nulls do not write to it. */
void mr_array_put(mr_array *array, const mr_column *column, size_t rows, size_t first, const uint64_t *positions);

/* Copies rows of the array into a batch: the rows listed in `positions`, or if that is NULL, consecutive rows starting
 * at `first`. */
void mr_array_get(const mr_array *array, size_t first, const uint64_t *positions, size_t rows, mr_column *column);

/* Permute the values and null flags. Gather sets to[i] = from[order[i]], and scatter sets to[order[i]] = from[i]. */
void mr_array_gather(const mr_array *from, const uint64_t *order, size_t rows, const mr_array *to);
void mr_array_scatter(const mr_array *from, const uint64_t *order, size_t rows, const mr_array *to);

/* Factors a permutation into two, so that order[i] = within[across[i]]. The rows are divided into at most 256 blocks:
 * `within` moves rows only inside their block, and `across` reads each block sequentially. Neither step needs the whole
 * array in the page cache. */
void mr_array_factor(const uint64_t *order, size_t rows, uint64_t *within, uint64_t *across);

#endif
