/* Computes new columns from those of a batch of rows, one operation after the other.
 *
 * Each operation makes one column of a whole batch, which stays in the cache, so a loop over the rows pays for deciding
 * what to do only once. mrcore/engine/expr/expressions.py says in Python what each operation means.
 *
 *   What is computed from a null is null, except by AND, OR, IS_NULL and CHOOSE.
 *   A division by zero gives null. An int, a decimal or a date that leaves its range is a fault.
 *   Decimals are computed as the ints of their units: the caller has given them one scale where that matters.
 *   Of floats, NaN equals itself and is larger than all others.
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
    MR_TO_FLOAT = 13,  /* the nearest one */
    MR_EQUAL_INT = 14, /* also of truth values */
    MR_LESS_INT = 15,
    MR_EQUAL_FLOAT = 16,
    MR_LESS_FLOAT = 17,
    MR_EQUAL_TEXT = 18,
    MR_LESS_TEXT = 19, /* by bytes, which is by code points */
    MR_AND = 20,       /* of three values, as SQL has them: false AND null is false */
    MR_OR = 21,
    MR_NOT = 22,
    MR_IS_NULL = 23,
    MR_CHOOSE = 24, /* b where a is true, else c */
    MR_LENGTH = 25, /* in code points, or of a binary column in bytes */
    MR_CONTAINS = 26,
    MR_STARTS = 27,
    MR_ENDS = 28,
    MR_LIKE = 29, /* % stands for any text, and _ for one character */
    MR_PART = 30, /* of a text: from character b on, counted from 1, c characters */
    MR_YEAR = 31, /* of a date or timestamp, and so on */
    MR_MONTH = 32,
    MR_DAY = 33,
    MR_HOUR = 34,
    MR_MINUTE = 35,
    MR_SECOND = 36,
    MR_TO_TIME = 37,     /* a date or timestamp of the other, or of text; null of other text */
    MR_SECONDS = 38,     /* between two timestamps, as a float */
    MR_KEEP = 39,        /* only the rows where a is true; TAKE must follow for each column that is used later */
    MR_TAKE = 40,        /* the kept rows of a column, in its own room */
    MR_NUMBER = 41,      /* the number of each row in the batch, from 0 */
    MR_IS_IN = 42,       /* whether a is in the set b */
    MR_REPEAT = 43,      /* in all rows, the constant that is the only value of the set a */
    MR_PARSE = 44,       /* the int or float in a text or in JSON; null of mr_is_missing() */
    MR_CALL = 45,        /* what the step's function makes */
    MR_PARSE_STRICT = 46 /* as PARSE, but a text with leading zeros is no number */
} mr_operation;

/* An operation that is defined elsewhere, with its options in `state`. The other arguments are those of
 * mr_convert(). */
typedef struct {
    mr_status (*call)(void *state, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c,
                      size_t rows, mr_arena *text);
    void *state;
} mr_function;

/* A set is a column without nulls whose numbers[0] says how many values it has, which may be more than MR_BATCH.
 * Numbers follow behind that one, ascending as uint64_t; of floats, zero is 0.0 and NaN is MR_SET_NAN. Texts are in
 * `strings`, and `codes` is their hash table: mr_set_slots() zeros, which mr_set_index() fills. */
#define MR_SET_NAN UINT64_C(0x7FF8000000000000)
size_t mr_set_slots(size_t count);
void mr_set_index(mr_column *set);

/* `operation` is an mr_operation or, of mr_convert.h, an mr_conversion. `out`, `a`, `b` and `c` are numbers of columns;
 * `out` is none of the others, except of TAKE. `cache` is 0, or 1 + the index of the step's mr_step_cache. */
typedef struct {
    uint32_t operation, out, a, b, c, cache;
    const mr_function *function; /* of CALL */
} mr_step;

/* Memory for a column of MR_BATCH rows. */
typedef struct {
    uint64_t *numbers; /* or */
    mr_string *strings;
    uint8_t *null;
    uint32_t *codes;
} mr_room;

#define MR_CACHE_ENTRIES (1 << 16) /* most entries of a dictionary whose results are cached */

/* The results of a step for each entry of a dictionary. Rows then look theirs up by code, and have codes in turn.
 * The step must read one column besides constants, and give null for a null. */
typedef struct {
    uint32_t source;    /* that column */
    mr_room room;       /* for MR_CACHE_ENTRIES + 1 values, without codes */
    mr_arena text;      /* for the text that the step makes of the entries */
    mr_dictionary made; /* the results; the caller sets the first serial, which counts up */
    uint64_t serial;    /* of the source's last dictionary; 0 at first */
    size_t rows;        /* with that dictionary so far */
    uint32_t nulls;     /* entries whose result is null */
    enum { MR_CACHE_EMPTY, MR_CACHE_FILLED, MR_CACHE_FAILED } state;
} mr_step_cache;

typedef struct {
    mr_column *column; /* of the batch, and of the results; the latter are in their rooms */
    const mr_room *room;
    mr_step_cache *cache;
    const struct mr_vector *vector;
    size_t rows;
    size_t dropped; /* by the last KEEP */
    mr_arena text;
    uint16_t kept[MR_BATCH];
} mr_computer;

/* Returns up to MR_BATCH entries of a dictionary from `first` on, as a column that must not be written. */
static inline mr_column mr_dictionary_column(const mr_dictionary *dictionary, mr_type type, size_t first)
{
    if (mr_type_is_text(type))
        return (mr_column){.type = type, .strings = (mr_string *)dictionary->strings + first};
    return (mr_column){.type = type, .numbers = (uint64_t *)dictionary->numbers + first};
}

/* Take a step on text, or on dates and timestamps; parts of mr_compute(). */
void mr_compute_text(const struct mr_vector *vector, const mr_step *step, mr_column *column, size_t rows);
void mr_compute_time(mr_operation operation, mr_column *out, const mr_column *a, const mr_column *b, size_t rows);

/* Takes `count` steps. MR_OVERFLOW: an int left its range in step *failed. MR_NEED_ROOM: `text` is too small; enlarge
 * it, and take all steps on the same batch again. MR_CORRUPT: PARSE found no number in step *failed; `rows` is the
 * number of that row. */
mr_status mr_compute(mr_computer *computer, const mr_step *steps, size_t count, size_t *failed);

#endif
