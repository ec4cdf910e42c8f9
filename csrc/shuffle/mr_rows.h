/* Rows in a shuffle: keys that sort, and values, as the functions of a job would write them.
 *
 * A row is the tuple of its values, in the code of mrcore/kernels/python/codec.pyx:
 *
 *   row   := 07, LEB128 number of values, value*
 *   value := 00 | 01 | 02                   null, false, true
 *          | 03, LEB128 of the zigzag form  int
 *          | 04, double
 *          | 05, LEB128 size, bytes         string
 *          | 06, LEB128 size, bytes         string of a binary column
 *          | 6 + type, LEB128 of zigzag     what a date, timestamp or decimal counts
 *
 * Rows that are sorted have the key
 *
 *   key   := (value of mr_ordered.h, 01)*   one for each column; if it descends, all its bytes are inverted
 *
 * and rows that are joined have the number of their side, 0 for the right one, in front of them:
 *
 *   row'  := 07 02, 03 and the zigzag form of the side, row
 *   key   := 'k', values of mr_ordered.h    | '0' or '1', the side, if one of them is null
 *
 * Rows of which only the best of each group are wanted have the key of their group, and in front of them the key by
 * which they are sorted there:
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
    uint8_t as_float; /* an int is written as a float, because it meets floats */
    uint8_t descends;
} mr_rows_key;

/* Returns the most bytes that mr_rows_put() writes for a row. */
size_t mr_rows_room(const mr_column *columns, uint32_t count, size_t row);

/* Returns the most bytes that mr_rows_put_key() writes for its key, and MR_RADIX_ADD_SLACK. */
size_t mr_rows_key_room(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row);

/* Writes a row of `count` columns; one of MR_ROWS_GROUPED with an empty sort key. Returns the byte after it. */
uint8_t *mr_rows_put(mr_rows_use use, const mr_column *columns, uint32_t count, size_t row, uint8_t *out);

/* Writes the key of a row's group, which consists of `count` columns. Returns the byte after it. */
uint8_t *mr_rows_put_key(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row, uint8_t *out);

/* Returns the byte after the sort key that is in front of a row, and sets *key and *size; NULL: there is none. */
const uint8_t *mr_rows_order(const uint8_t *at, const uint8_t *end, const uint8_t **key, size_t *size);

#endif
