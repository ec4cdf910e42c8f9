/* The `str.*` operations of expressions. mrcore/engine/expr/str_operations.py defines each in Python. */
#ifndef MR_STR_H
#define MR_STR_H

#include "expr/mr_convert.h"

typedef enum {
    MR_STR_LOWER, /* the first three values equal those of mr_letter_case */
    MR_STR_UPPER,
    MR_STR_TITLE,
    MR_STR_REVERSE,
    MR_STR_PAD_START,
    MR_STR_PAD_END,
    MR_STR_ZFILL,
    MR_STR_JOIN,
    MR_STR_JOIN_PRESENT, /* null only if both a and b are */
    MR_STR_STRIP,        /* STRIP to TAIL return a substring of the input */
    MR_STR_STRIP_START,
    MR_STR_STRIP_END,
    MR_STR_STRIP_PREFIX,
    MR_STR_STRIP_SUFFIX,
    MR_STR_SLICE,
    MR_STR_HEAD,
    MR_STR_TAIL,
    MR_STR_LEN_BYTES, /* this and the following operations return a number */
    MR_STR_TO_INTEGER,
    MR_STR_CONTAINS_ANY
} mr_str_operation;

typedef struct {
    mr_str_operation operation;
    mr_string text;        /* the characters to strip, the padding character, or the separator */
    size_t number;         /* the length to pad to, or the base, from 2 to 36 */
    uint8_t has_byte[256]; /* whether each byte value occurs in `text` */

    /* The automaton of CONTAINS_ANY (Aho and Corasick, CACM 18(6), 1975). The start state is `number`, and the next
     * state is moves[state + byte_class[byte]]. State 0 means a match. */
    const uint32_t *moves;
    uint8_t byte_class[256];
} mr_str_options;

/* Computes a string operation into the preallocated column `out`. Pass `a` for unused operands. Returns MR_NEED_ROOM if
 * the arena is too small. */
mr_status mr_str(const mr_str_options *options, mr_column *out, const mr_column *a, const mr_column *b,
                 const mr_column *c, size_t rows, mr_arena *arena);

#endif
