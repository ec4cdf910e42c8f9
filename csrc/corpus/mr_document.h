/* Finds some values in a line of JSON, and decodes one string, in a single pass and without memory for the others.
 *
 * The line must end with LF. Of values that are not decoded, only the structure is checked. Half of a surrogate pair
 * is decoded as U+FFFD. MR_DOCUMENT_SLACK bytes after every buffer may be read, and those after an output written.
 */
#ifndef MR_DOCUMENT_H
#define MR_DOCUMENT_H

#include "base/mr_column.h"

#define MR_DOCUMENT_SLACK 128
#define MR_DOCUMENT_FIELDS 32
#define MR_DOCUMENT_DEPTH 1000

typedef enum {
    MR_DOCUMENT_SOUND = 0,
    MR_DOCUMENT_STRUCTURE = 1,
    MR_DOCUMENT_TOO_DEEP = 2,
    MR_DOCUMENT_BAD_STRING = 3, /* an invalid escape, or a control character */
    MR_DOCUMENT_NOT_UTF8 = 4,
    MR_DOCUMENT_DUPLICATE = 5, /* of the text's key */
    MR_DOCUMENT_NO_TEXT = 6    /* it is missing, or no string */
} mr_document_fault;

typedef struct {
    mr_string names[MR_DOCUMENT_FIELDS]; /* a point may stand between the keys of nested objects */
    uint32_t count;
    int text;          /* the field to decode, or -1 */
    int keeps_last;    /* its key may occur twice */
    mr_string *values; /* as they are written; of size 0 if absent */
    uint8_t *out;      /* for the text, with room for the line */
    size_t size;       /* of the text */
    mr_document_fault fault;
} mr_document;

typedef struct mr_document_path {
    mr_document_fault (*parse)(mr_document *document, const uint8_t *line);
    int (*is_utf8)(const uint8_t *text, size_t size);
    /* Writes a text as the content of a JSON string, in at most 6 * size bytes, and returns their number. */
    size_t (*escape)(const uint8_t *text, size_t size, uint8_t *out);
} mr_document_path;

extern const mr_document_path mr_document_scalar, mr_document_avx2;

/* Returns the next line of [*at, end) that is not blank, without its LF, and advances *at. With `paragraphs`, all lines
 * up to the next blank one. The size is 0 if there is none. */
mr_string mr_document_unit(const uint8_t **at, const uint8_t *end, int paragraphs);

#endif
