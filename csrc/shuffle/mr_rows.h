/* Encodes shuffled rows and their normalized keys exactly as a job's Python functions would.
 *
 * A row is the tuple of its values, in the encoding of mrcore/kernels/python/codec.pyx:
 *
 *   row   := 07, LEB128 number of values, value*
 *   value := 00 | 01 | 02                   null, false, true
 *          | 03, LEB128 of the zigzag form  int
 *          | 04, double
 *          | 05, LEB128 size, bytes         string
 *          | 06, LEB128 size, bytes         string of a binary column
 *          | 6 + type, LEB128 of zigzag     the integer of a date, timestamp or decimal
 *
 * In a sort, the key is:
 *
 *   key   := (value of mr_ordered.h, 01)*   one for each column; if it descends, all its bytes are inverted
 *
 * In a join, each row is paired with the number of its side (0 for the right):
 *
 *   row'  := 07 02, 03 and the zigzag form of the side, row
 *   key   := 'k', values of mr_ordered.h    | '0' or '1', the side, if a key column is null
 *
 * For the top rows of each group, the key is the group key, and each row is paired with its sort key:
 *
 *   row"  := 07 02, 06, LEB128 size, key of a sorted row, row
 *   key   := values of mr_ordered.h
 */
#ifndef MR_ROWS_H
#define MR_ROWS_H

#include "base/mr_column.h"
#include "shuffle/mr_radix.h"

typedef enum { MR_ROWS_RIGHT = 0, MR_ROWS_LEFT = 1, MR_ROWS_SORTED = 2, MR_ROWS_GROUPED = 3 } mr_rows_use;

typedef struct {
    uint32_t column;
    uint8_t as_float; /* write an int as a float, because it is compared with floats */
    uint8_t descends;
} mr_rows_key;

/* Returns an upper bound on the bytes that mr_rows_put() writes for a row. */
size_t mr_rows_size_max(const mr_column *columns, uint32_t count, size_t row);

/* Returns an upper bound on the bytes that mr_rows_put_key() writes, plus MR_RADIX_ADD_SLACK. */
size_t mr_rows_key_size_max(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row);

/* Encodes a row of `count` columns, and returns the end of the output. MR_ROWS_GROUPED rows get an empty sort key. */
uint8_t *mr_rows_put(mr_rows_use use, const mr_column *columns, uint32_t count, size_t row, uint8_t *out);

/* Writes the normalized group key of a row, from `count` columns. Returns the end of the output. */
uint8_t *mr_rows_put_key(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row, uint8_t *out);

/* Reads the sort key of an encoded (sort key, row) pair into *key and *size. Returns the start of the row, or NULL if
 * the input is not such a pair. */
const uint8_t *mr_rows_get_sort_key(const uint8_t *cursor, const uint8_t *end, const uint8_t **key, size_t *size);

#endif
