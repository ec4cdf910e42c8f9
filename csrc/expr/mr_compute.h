/* The vectorized expression interpreter: computes new columns from a batch of rows, one step at a time.
 *
 * Each step computes one column for the whole batch, which stays in the cache, so the cost of dispatch is paid once per
 * batch rather than per row. mrcore/engine/expr/expressions.py defines each operation in Python. The general rules are:
 *
 * - A null operand gives a null result, except in AND, OR, IS_NULL and CHOOSE.
 * - Division by zero gives null. Overflow of an int, decimal or date is an error.
 * - Decimals are computed as unscaled integers. The caller aligns their scales where necessary.
 * - NaN equals itself and is greater than all other floats.
 */
#ifndef MR_COMPUTE_H
#define MR_COMPUTE_H

#include "base/mr_column.h"
#include "expr/mr_convert.h"
#include "base/mr_status.h"

typedef enum {
    MR_ADD_INT = 0,
    MR_SUBTRACT_INT = 1,
    MR_MULTIPLY_INT = 2,
    MR_FLOOR_INT = 3,     /* division, rounded down */
    MR_REMAINDER_INT = 4, /* has the sign of the divisor */
    MR_ABSOLUTE_INT = 5,
    MR_ADD_FLOAT = 6,
    MR_SUBTRACT_FLOAT = 7,
    MR_MULTIPLY_FLOAT = 8,
    MR_DIVIDE_FLOAT = 9,
    MR_FLOOR_FLOAT = 10,
    MR_REMAINDER_FLOAT = 11,
    MR_ABSOLUTE_FLOAT = 12,
    MR_TO_FLOAT = 13,  /* rounds to the nearest float */
    MR_EQUAL_INT = 14, /* also for booleans */
    MR_LESS_INT = 15,
    MR_EQUAL_FLOAT = 16,
    MR_LESS_FLOAT = 17,
    MR_EQUAL_TEXT = 18,
    MR_LESS_TEXT = 19, /* byte order, which equals code point order */
    MR_AND = 20,       /* three-valued logic, as in SQL: false AND null is false */
    MR_OR = 21,
    MR_NOT = 22,
    MR_IS_NULL = 23,
    MR_CHOOSE = 24, /* b where a is true, else c */
    MR_LENGTH = 25, /* in code points, or in bytes for a binary column */
    MR_CONTAINS = 26,
    MR_STARTS = 27,
    MR_ENDS = 28,
    MR_LIKE = 29, /* % matches any text, and _ matches one character */
    MR_PART = 30, /* the substring of a with c characters, starting at the 1-based position b */
    MR_YEAR = 31, /* YEAR to SECOND extract a field of a date or timestamp */
    MR_MONTH = 32,
    MR_DAY = 33,
    MR_HOUR = 34,
    MR_MINUTE = 35,
    MR_SECOND = 36,
    MR_TO_TIME = 37,      /* converts a date, timestamp or text to a date or timestamp; invalid text gives null */
    MR_SECONDS = 38,      /* the timestamp difference a - b in seconds, as a float */
    MR_KEEP = 39,         /* selects the rows where a is true; TAKE must follow for each column that is used later */
    MR_TAKE = 40,         /* compacts a column to the selected rows, in the column's own buffers */
    MR_NUMBER = 41,       /* the 0-based index of each row in the batch */
    MR_IS_IN = 42,        /* whether a is in the set b */
    MR_REPEAT = 43,       /* fills all rows with a constant, the only value of the set a */
    MR_PARSE = 44,        /* parses text or JSON as an int or float; text that satisfies mr_is_missing() gives null */
    MR_CALL = 45,         /* calls mr_step.function */
    MR_PARSE_STRICT = 46, /* like PARSE, but rejects leading zeros */
    MR_CLAMPED_TIME = 47  /* parses text with mr_time_parse_clamped(); b is "DMY", "MDY", "YMD" or empty */
} mr_operation;

/* An operation implemented outside the interpreter. `state` holds its options; the other arguments are as for
 * mr_convert(). */
typedef struct {
    mr_status (*call)(void *state, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c,
                      size_t rows, mr_arena *text);
    void *state;
} mr_function;

/* A set is stored as a column without nulls. numbers[0] is its size, which may exceed MR_BATCH. Numeric values follow
 * from numbers[1], sorted as uint64_t, with -0.0 stored as 0.0 and every NaN as MR_SET_NAN. String values are in
 * `strings`, and `codes` is their hash table: the caller provides mr_set_slots() zeroed slots, and mr_set_index() fills
 * them. */
#define MR_SET_NAN UINT64_C(0x7FF8000000000000)
size_t mr_set_slots(size_t count);
void mr_set_index(mr_column *set);

/* One instruction. `operation` is an mr_operation or an mr_conversion (mr_convert.h). `out`, `a`, `b` and `c` are
 * column indices; `out` differs from the operands, except in TAKE. `cache` is 1 + the index of the step's
 * mr_step_cache, or 0 if it has none. */
typedef struct {
    uint32_t operation, out, a, b, c, cache;
    const mr_function *function; /* for MR_CALL */
} mr_step;

/* The buffers for a column of MR_BATCH rows. */
typedef struct {
    uint64_t *numbers; /* for numeric types; text types use `strings` */
    mr_string *strings;
    uint8_t *null;
    uint32_t *codes;
} mr_column_buffers;

#define MR_CACHE_ENTRIES (1 << 16) /* results are cached only for dictionaries up to this size */

/* Caches a step's result for each entry of its input's dictionary. Rows then look up their result by code, and the
 * output is dictionary-encoded too. The step must have only one non-constant input, and must map null to null. */
typedef struct {
    uint32_t source;        /* index of the non-constant input column */
    mr_column_buffers room; /* buffers for MR_CACHE_ENTRIES + 1 results, without codes */
    mr_arena text;          /* memory for string results */
    mr_dictionary made;     /* the result dictionary; the caller sets its first serial, and each fill increments it */
    uint64_t serial;        /* serial of the input's latest dictionary; initially 0 */
    size_t rows;            /* rows seen with that dictionary so far */
    uint32_t nulls;         /* entries whose result is null */
    enum { MR_CACHE_EMPTY, MR_CACHE_FILLED, MR_CACHE_FAILED } state;
} mr_step_cache;

/* The state of the interpreter. */
typedef struct {
    mr_column *column; /* the input and result columns; result i is stored in the buffers room[i] */
    const mr_column_buffers *room;
    mr_step_cache *cache;
    const struct mr_vector *vector;
    size_t rows;
    size_t dropped; /* rows removed by the last KEEP */
    mr_arena text;
    uint16_t kept[MR_BATCH]; /* indices of the rows that the last KEEP selected */
} mr_computer;

/* Returns a read-only column view of up to MR_BATCH dictionary entries, starting at index `first`. */
static inline mr_column mr_dictionary_column(const mr_dictionary *dictionary, mr_type type, size_t first)
{
    if (mr_type_is_text(type))
        return (mr_column){.type = type, .strings = (mr_string *)dictionary->strings + first};
    return (mr_column){.type = type, .numbers = (uint64_t *)dictionary->numbers + first};
}

/* Helpers of mr_compute() that run one step on strings, or on dates and timestamps. */
void mr_compute_text(const struct mr_vector *vector, const mr_step *step, mr_column *column, size_t rows);
void mr_compute_time(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows);

/* Runs `count` steps on the batch. On an error, *failed is the index of the step:
 *
 * - MR_OVERFLOW: an integer overflowed.
 * - MR_NEED_ROOM: computer->text is too small. Grow it, and rerun all steps on the same batch.
 * - MR_CORRUPT: PARSE found text that is not a number. computer->rows is the index of that row.
 */
mr_status mr_compute(mr_computer *computer, const mr_step *steps, size_t count, size_t *failed);

#endif
