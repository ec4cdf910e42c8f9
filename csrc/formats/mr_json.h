/* Reads JSON lines into columns (RFC 8259; one object a line).
 *
 * A recursive descent goes from mark to mark (mr_json_marks.h), so it skips most bytes.
 *
 * Wanted columns are paths of keys, such as user.name. They form a tree of objects, and each of these remembers the
 * keys of the line before. As long as a line has the same keys in the same order, one comparison a key finds its
 * column. Other keys are looked up in a hash table.
 *
 *   A missing key and the value null are null. An empty line is left out.
 *   NaN, Infinity and -Infinity are floats, as Python writes them.
 *   Of keys that are not wanted, only the structure is checked: they may be there twice, and their values of any depth.
 */
#ifndef MR_JSON_H
#define MR_JSON_H

#include "base/mr_column.h"
#include "formats/mr_json_documents.h"
#include "formats/mr_json_marks.h"

#define MR_JSON_DEPTH 200   /* most objects and arrays inside each other */
#define MR_JSON_KEYS 128    /* most keys that an object remembers */
#define MR_JSON_OTHERS 1024 /* most keys of a line, beside its columns, of which none may be there twice */
#define MR_JSON_NONE 0xFFFFFFFFu

/* What is wrong with a line. */
typedef enum {
    MR_JSON_SOUND = 0,
    MR_JSON_STRUCTURE = 1, /* something is missing, or too much */
    MR_JSON_DUPLICATE = 2, /* an object has a key twice */
    MR_JSON_TOO_DEEP = 3,
    MR_JSON_OTHER_TYPE = 4, /* a value of another type than its column */
    MR_JSON_TOO_LARGE = 5,  /* a number that int64 or a double cannot hold */
    MR_JSON_NOT_UTF8 = 6,
    MR_JSON_BAD_ESCAPE = 7, /* a backslash before something else, or half of a surrogate pair */
    MR_JSON_CONTROL = 8,    /* a character below the blank in a string, which must be escaped */
    MR_JSON_INEXACT = 9     /* an int beyond 2^53 in a column that was guessed to have floats */
} mr_json_fault;

/* A key of an object. */
typedef struct {
    const uint8_t *at;
    uint32_t size;
    uint32_t column; /* that has its value; MR_JSON_NONE: it is not wanted */
    uint32_t object; /* of the tree, if columns are inside its value; else MR_JSON_NONE */
} mr_json_key;

typedef struct {
    const mr_json_key *wanted;
    uint32_t wanted_count, known_count;
    uint32_t *slots;                 /* hash table: 1 + an index of `wanted`, or 0 */
    uint32_t slot_count;             /* a power of two, more than `wanted_count` */
    uint64_t line;                   /* the last one that has this object */
    uint8_t *room, *room_end;        /* for the bytes of known keys */
    mr_json_key known[MR_JSON_KEYS]; /* of the last line; wanted ones are all different */
} mr_json_object;

/* What stands before a value in the last line, from the end of the value before it: such as `, "name": `. */
typedef struct {
    uint8_t text[16];
    uint32_t size;
    uint32_t column;
} mr_json_gap;

#define MR_JSON_GAPS 64

/* A string, number or word that stands for null. */
typedef struct {
    mr_string text;
} mr_json_null;

/* What a column takes beside the values of its type. */
typedef enum {
    MR_JSON_STATED = 0,  /* strings take all values as they are written, and floats numbers in quotes */
    MR_JSON_GUESSED = 1, /* nothing, and floats take no int that they would round */
    MR_JSON_PARSED = 2   /* ints and floats take numbers in quotes, and markers (mr_missing.h), which are null */
} mr_json_taking;

/* The hash of a key that is no column, and the line that has it. */
typedef struct {
    uint64_t hash, line;
} mr_json_other;

/* The numbers that lose digits as floats: in columns that were guessed to have floats, and in values of type JSON. */
typedef struct {
    size_t count;
    size_t at, size; /* of the first one in the text */
    uint32_t column;
} mr_json_rounded;

typedef struct {
    mr_json_object *object; /* the tree; the first one is the line itself */
    uint32_t columns;
    uint32_t rest;          /* a column of JSON that has the whole line if it has a key that is not wanted, and else
                             * null; MR_JSON_NONE: there is none */
    const uint8_t *guessed; /* for each column, an mr_json_taking */
    mr_column *column;      /* with room for MR_BATCH rows; types are set */
    uint32_t *seen;         /* for each column, 1 + the last row that has a value for it */
    uint8_t *spare;         /* room for strings with escapes in them, as large as the text */
    const mr_json_null *null;
    uint32_t nulls;
    mr_json_other *other; /* a hash table of 2 * MR_JSON_OTHERS, all zero at first, if there is a `rest` */
    uint64_t line;        /* counts the lines that were walked through */
    mr_json_marks marks;
    uint32_t gaps; /* number of them, or 0 if one is longer than it can be */
    mr_json_gap gap[MR_JSON_GAPS];

    mr_json_fault fault;
    size_t fault_at;
    uint32_t fault_column;   /* MR_JSON_NONE: the line itself is faulty */
    mr_json_rounded rounded; /* grows with each call; the caller clears it */
    size_t next;             /* offset of the first line that was not read */
    size_t start[MR_BATCH];  /* offsets of the rows that were read */
} mr_json;

/* Enters the wanted keys of an object into its slots, which are all zero. */
void mr_json_index(mr_json_object *object);

/* Begins at the line at offset `at` of a text. */
void mr_json_begin(mr_json *json, size_t at);

/* Reads the next lines, as mr_csv_read() does. MR_NEED_ROOM: a line has more marks than there is room for; give the
 * marks more room, with their content, and call again. */
mr_status mr_json_read(mr_json *json, const uint8_t *text, size_t len, size_t stop, int final, size_t *rows);

/* Returns the offset behind the line at json->next, or 0 if its end is not known. */
static inline size_t mr_json_row_end(const mr_json *json)
{
    const mr_json_marks *marks = &json->marks;
    return marks->line < marks->line_count ? mr_json_behind(marks, marks->lines[marks->line]) : 0;
}

#endif
