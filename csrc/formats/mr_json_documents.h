/* Passes over JSON that know little more than its strings and brackets. Those with a place take a text in pieces of any
 * size, and keep nothing of it. None checks the text: mr_json.h does that.
 */
#ifndef MR_JSON_DOCUMENTS_H
#define MR_JSON_DOCUMENTS_H

#include <stddef.h>
#include <stdint.h>

#define MR_JSON_OUTLINE_STRING 4096 /* bytes of a string that an outline keeps */

/* Where a pass is in its text; all zero at the beginning. */
typedef struct {
    uint64_t depth;      /* open objects and arrays; the array of rows does not count */
    uint64_t left_depth; /* of an outline: the depth of the value whose content is left out; 0: none */
    uint64_t string;     /* of an outline: bytes of the present string so far */
    uint8_t in_string, is_escaped;
    uint8_t in_array; /* inside an array of rows */
    uint8_t has_row;  /* the present line has something that is not blank */
} mr_json_place;

/* Writes the values of a text as lines: those that follow each other, and the elements of arrays at the top level. So
 * the number of a line is that of its row. Each byte becomes one byte, so offsets stay; only between values that touch,
 * as in {}{}, a line end is added. `out` has room for 2 * len bytes. Returns the number of bytes written. */
size_t mr_json_to_lines(mr_json_place *place, const uint8_t *text, size_t len, uint8_t *out);

/* Writes a value without what its columns do not depend on: blanks, the elements of arrays, the end of long strings,
 * and the members of objects that are more than `depth_max` deep. `out` has room for len bytes. Returns the number of
 * bytes written. */
size_t mr_json_outline(mr_json_place *place, const uint8_t *text, size_t len, uint64_t depth_max, uint8_t *out);

/* Writes lines so that those with the same keys and types are equal: arrays are empty, and a string or number stands
 * for all of its type. Only markers (mr_missing.h) and ints of 16 digits or more stay. `out` has room for len bytes.
 * Returns the number of bytes written. */
size_t mr_json_shapes(const uint8_t *text, size_t len, uint8_t *out);

#endif
