/* Parses JSON lines into columns (RFC 8259; one object per line).
 *
 * A recursive descent parser steps through the marks of a line, which are the offsets of its structural characters
 * (mr_json_marks.h), so it skips most bytes.
 *
 * The selected columns are key paths, such as user.name, and form a tree of objects. Each object caches the keys that
 * it had in the previous line. While a line has the same keys in the same order, one comparison per key finds its
 * column. Other keys are looked up in a hash table.
 *
 * - A missing key and the value null are both null, unless mr_json_missing says otherwise. Empty lines are skipped.
 * - NaN, Infinity and -Infinity, which Python writes, are floats.
 * - Unselected keys are checked for structure only: they may be duplicated, and their values may be nested to any
 *   depth.
 */
#ifndef MR_JSON_H
#define MR_JSON_H

#include "base/mr_column.h"
#include "formats/mr_json_documents.h"
#include "formats/mr_json_marks.h"

#define MR_JSON_DEPTH 200   /* maximum nesting depth of objects and arrays */
#define MR_JSON_KEYS 128    /* maximum number of keys that an object caches */
#define MR_JSON_OTHERS 1024 /* maximum number of non-column keys per line that are checked for duplicates */
#define MR_JSON_NONE 0xFFFFFFFFu

/* The reason why a line is malformed. */
typedef enum {
    MR_JSON_SOUND = 0,     /* no error */
    MR_JSON_STRUCTURE = 1, /* a missing or unexpected token */
    MR_JSON_DUPLICATE = 2, /* a duplicate key in an object */
    MR_JSON_TOO_DEEP = 3,
    MR_JSON_OTHER_TYPE = 4, /* a value that does not match its column's type */
    MR_JSON_TOO_LARGE = 5,  /* a number that int64 or a double cannot hold */
    MR_JSON_NOT_UTF8 = 6,
    MR_JSON_BAD_ESCAPE = 7, /* an unknown escape sequence or an unpaired surrogate */
    MR_JSON_CONTROL = 8,    /* an unescaped control character in a string */
    MR_JSON_INEXACT = 9,    /* an int beyond 2^53 in a column inferred as float */
    MR_JSON_MISSING = 10    /* no key for an expected column */
} mr_json_fault;

/* A key of an object. */
typedef struct {
    const uint8_t *at;
    uint32_t size;
    uint32_t column; /* column that receives the value, or MR_JSON_NONE if the key is not selected */
    uint32_t object; /* index in mr_json.object if the value contains columns, else MR_JSON_NONE */
} mr_json_key;

/* A node in the tree of selected paths: its selected keys (`wanted`) and a cache of recent keys (`known`). */
typedef struct {
    const mr_json_key *wanted;
    uint32_t wanted_count, known_count;
    uint32_t *slots;                 /* hash table: 1 + an index into `wanted`, or 0 if empty */
    uint32_t slot_count;             /* a power of two greater than `wanted_count` */
    uint64_t line;                   /* number of the last line that contained this object */
    uint8_t *room, *room_end;        /* buffer for the text of the cached keys */
    mr_json_key known[MR_JSON_KEYS]; /* the previous line's keys in order; no selected key occurs twice */
} mr_json_object;

/* The text between a value and the preceding value in the previous line, such as `, "name": `. */
typedef struct {
    uint8_t text[16];
    uint32_t size;
    uint32_t column;
} mr_json_gap;

#define MR_JSON_GAPS 64 /* maximum keys per line on the fast path, which has one bit per key in its null mask */

/* A string, number or literal that is read as null. */
typedef struct {
    mr_string text;
} mr_json_null;

/* The coercions that a column allows for values of another type. */
typedef enum {
    MR_JSON_STATED = 0,  /* declared type: strings accept any value verbatim, and floats accept quoted numbers */
    MR_JSON_GUESSED = 1, /* inferred type: no coercion, and floats reject ints that would be rounded */
    MR_JSON_PARSED = 2   /* ints and floats accept quoted numbers, and missing-value markers (mr_missing.h) as null */
} mr_json_coercion;

/* The hash of a non-column key and the number of the line that contains it, for detecting duplicates. */
typedef struct {
    uint64_t hash, line;
} mr_json_other;

/* Counts the numbers that lose digits as floats, in columns inferred as float and inside values of type JSON. */
typedef struct {
    size_t count;
    size_t at, size; /* offset and size of the first such number in the text */
    uint32_t column;
} mr_json_rounded;

/* Finds the rows that lack the key of an expected column. A key below an object that is null does not count. */
typedef struct {
    const uint8_t *expected;  /* for each column, whether rows should have its key; NULL if none is expected */
    int is_fault;             /* whether such a row is malformed */
    uint8_t exempt[MR_BATCH]; /* for each row of the next batch, whether it may lack any key */
    uint32_t *first;          /* for each column, 1 + the first row of the batch that lacks it, or 0 */
    size_t rows;              /* number of such rows in the batch */
} mr_json_missing;

#define MR_JSON_BELOW_NULL 0x80000000u /* added in mr_json.seen if an object on the column's path is null */

/* A JSON lines reader: its settings and caller-allocated buffers, its scan state, and the results of the last call. */
typedef struct {
    mr_json_object *object; /* tree of selected paths; object[0] is the line's top-level object */
    uint32_t columns;
    /* A JSON column that receives the whole line if the line has an unselected key, and null otherwise. MR_JSON_NONE if
     * there is no such column. */
    uint32_t rest;
    const uint8_t *guessed; /* for each column, an mr_json_coercion */
    mr_column *column;      /* output columns for MR_BATCH rows; the caller sets their types */
    uint32_t *seen;         /* for each column, 1 + the last row that has a value for it */
    uint8_t *spare;         /* scratch buffer for unescaped strings, as large as the text */
    const mr_json_null *null;
    uint32_t nulls;
    mr_json_other *other; /* zero-initialized hash table of 2 * MR_JSON_OTHERS entries; needed only with `rest` */
    uint64_t line;        /* number of lines that the general parser has visited */
    mr_json_marks marks;
    uint32_t gaps; /* number of entries in `gap`, or 0 if any gap is too long to store */
    mr_json_gap gap[MR_JSON_GAPS];

    mr_json_fault fault;
    size_t fault_at;
    uint32_t fault_column;   /* column with the invalid value, or MR_JSON_NONE for the whole line */
    mr_json_rounded rounded; /* accumulated across calls; the caller clears it */
    size_t blank_lines;      /* accumulated across calls */
    size_t next;             /* offset of the first unread line */
    size_t start[MR_BATCH];  /* offsets of the rows that were read */
    mr_json_missing missing;
} mr_json;

/* Builds the hash table of an object's selected keys. Its slots must be zeroed. */
void mr_json_index(mr_json_object *object);

/* Resets the reader to the line that starts at `offset` in the text. */
void mr_json_begin(mr_json *json, size_t offset);

/* Reads the next batch of lines into the columns, as mr_csv_read() does, and stores the row count in *rows.
 *
 * Returns MR_NEED_ROOM if a line has more structural characters than json->marks.at can hold. Grow that array,
 * preserving its content, and call again.
 */
mr_status mr_json_read(mr_json *json, const uint8_t *text, size_t len, size_t stop, int final, size_t *rows);

/* Returns the offset after the line at json->next, or 0 if its end is unknown. */
static inline size_t mr_json_row_end(const mr_json *json)
{
    const mr_json_marks *marks = &json->marks;
    return marks->line < marks->line_count ? mr_json_offset_after(marks, marks->lines[marks->line]) : 0;
}

#endif
