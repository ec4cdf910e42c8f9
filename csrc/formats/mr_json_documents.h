/* Lightweight transformations of JSON text that track little more than strings and brackets.
 *
 * The functions that take an mr_json_scan_state accept their input in blocks of any size, and buffer none of it. They
 * do not validate the text; the reader in mr_json.h does.
 */
#ifndef MR_JSON_DOCUMENTS_H
#define MR_JSON_DOCUMENTS_H

#include <stddef.h>
#include <stdint.h>

#define MR_JSON_OUTLINE_STRING 4096 /* maximum bytes of a string that mr_json_outline() keeps */

/* Scanner state that is carried from one block to the next. Zero it before the first block. */
typedef struct {
    uint64_t depth;      /* number of open objects and arrays, excluding the top-level array of rows */
    uint64_t left_depth; /* for mr_json_outline(): depth of the value whose content is being omitted, or 0 */
    uint64_t string;     /* for mr_json_outline(): bytes seen of the current string */
    uint8_t in_string, is_escaped;
    uint8_t in_array; /* inside a top-level array of rows */
    uint8_t has_row;  /* the current output line contains more than whitespace */
} mr_json_scan_state;

/* Converts JSON to JSON lines: each top-level value, or each element of a top-level array, becomes one line.
 *
 * Line numbers therefore equal row numbers. Each input byte becomes one output byte, which preserves offsets, except
 * that a newline is inserted between adjacent values such as {}{}. `out` must hold 2 * len bytes. Returns the number of
 * bytes written.
 */
size_t mr_json_to_lines(mr_json_scan_state *saved_state, const uint8_t *text, size_t len, uint8_t *out);

/* Copies JSON without the parts that do not affect schema inference: whitespace, array elements, the tails of long
 * strings, and the members of objects deeper than `depth_max`. `out` must hold `len` bytes. Returns the number of bytes
 * written. */
size_t mr_json_outline(mr_json_scan_state *saved_state, const uint8_t *text, size_t len, uint64_t depth_max,
                       uint8_t *out);

/* Normalizes JSON lines so that lines with the same keys and types become equal.
 *
 * Arrays are emptied, and each string or number is replaced by a placeholder of its type. Missing-value markers
 * (mr_missing.h) and ints of 16 or more digits are kept. `out` must hold `len` bytes. Returns the number of bytes
 * written.
 */
size_t mr_json_shapes(const uint8_t *text, size_t len, uint8_t *out);

#endif
