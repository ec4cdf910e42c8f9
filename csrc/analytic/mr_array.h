/* Arrays: the values of one column in all rows of a window task, as one word for each row.
 *
 * A number is the word that a batch has for it (mr_column.h). A string is its offset in the array's text, so kernels
 * that only move values treat all types alike:
 *
 *     text   = string*
 *     string = size:u32 bytes
 *
 * The text begins with the empty string. So the word of a null is 0 in every type.
 */
#ifndef MR_ARRAY_H
#define MR_ARRAY_H

#include "base/mr_bytes.h"
#include "base/mr_column.h"

#define MR_ARRAY_SIZE_BYTES 4
#define MR_ARRAY_NO_ROW UINT64_MAX /* in a list of rows: a null */

typedef struct {
    mr_type type;
    uint64_t *values;
    uint8_t *nulls; /* for each row, whether it is null; NULL: none is */
    uint8_t *text;
    size_t text_size;
} mr_array;

static inline int mr_array_is_null(const mr_array *array, size_t row)
{
    return array->nulls && array->nulls[row];
}

/* Returns the string for which a word of the array stands. */
static inline mr_string mr_array_string(const mr_array *array, uint64_t word)
{
    uint32_t size;
    memcpy(&size, array->text + word, sizeof size);
    return (mr_string){array->text + word + MR_ARRAY_SIZE_BYTES, size};
}

/* Appends a string of less than 4 GiB to the text, which has room for it. Returns its word. */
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

/* Returns the bytes that the strings of a batch take in a text. */
size_t mr_array_text_size(const mr_column *column, size_t rows);

/* Writes a batch to the rows from `first` on, or to the rows `positions` unless that is NULL. The array has room for
 * its text, and has `nulls` if the batch has any. Flags are only set, so they must be 0 at first. */
void mr_array_put(mr_array *array, const mr_column *column, size_t rows, size_t first, const uint64_t *positions);

/* Fills a batch with the rows from `first` on, or with the rows `positions` unless that is NULL. */
void mr_array_get(const mr_array *array, size_t first, const uint64_t *positions, size_t rows, mr_column *column);

/* Move the words and the flags of all rows: to[i] = from[order[i]], and to[order[i]] = from[i]. */
void mr_array_gather(const mr_array *from, const uint64_t *order, size_t rows, const mr_array *to);
void mr_array_scatter(const mr_array *from, const uint64_t *order, size_t rows, const mr_array *to);

/* Factors a permutation into two, so that order[i] = within[across[i]]. `within` moves rows only inside each of 256
 * blocks, and `across` takes those of each block in their order. Neither needs a whole array in the page cache. */
void mr_array_factor(const uint64_t *order, size_t rows, uint64_t *within, uint64_t *across);

#endif
