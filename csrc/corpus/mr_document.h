/* Parses a JSON Lines document in one pass: locates selected fields and decodes one of them, the text field. Other
 * values are not stored.
 *
 * The line must end with LF. Values that are not decoded are checked only for structure. An unpaired surrogate is
 * decoded as U+FFFD. The kernels may read MR_DOCUMENT_SLACK bytes past the end of any buffer, and write that far past
 * the end of an output.
 */
#ifndef MR_DOCUMENT_H
#define MR_DOCUMENT_H

#include "base/mr_column.h"
#include "base/mr_mask.h"

#define MR_DOCUMENT_SLACK 128   /* the bytes past the end of a buffer that a kernel may access */
#define MR_DOCUMENT_FIELDS 32   /* maximum number of selected fields: one bit each in a uint32_t */
#define MR_DOCUMENT_WINDOW 4096 /* the most bytes that mr_document_line_ends() searches at once */
#define MR_DOCUMENT_DEPTH 1000  /* maximum nesting of objects and arrays */

typedef enum {
    MR_DOCUMENT_SOUND = 0,     /* no error */
    MR_DOCUMENT_STRUCTURE = 1, /* the line is not a well-formed JSON object */
    MR_DOCUMENT_TOO_DEEP = 2,
    MR_DOCUMENT_BAD_STRING = 3, /* an invalid escape, or a control character */
    MR_DOCUMENT_NOT_UTF8 = 4,
    MR_DOCUMENT_DUPLICATE = 5, /* the text field occurs more than once */
    MR_DOCUMENT_NO_TEXT = 6    /* the text field is missing or is not a string */
} mr_document_fault;

typedef struct {
    mr_string names[MR_DOCUMENT_FIELDS]; /* the selected fields; a dot separates the keys of nested objects */
    uint32_t count;
    int text;          /* index of the text field in `names`, or -1 */
    int keeps_last;    /* if the text field is repeated, keep the last instead of failing */
    mr_string *values; /* output: the raw JSON of each field, with size 0 if it is absent */
    uint8_t *out;      /* output: the decoded text; must be as large as the line */
    size_t size;       /* output: the size of the decoded text */
    mr_document_fault fault;
} mr_document;

typedef struct mr_document_path {
    mr_document_fault (*parse)(mr_document *document, const uint8_t *line);
    int (*is_utf8)(const uint8_t *text, size_t size);
    /* Escapes text for use inside a JSON string. Returns the number of bytes written, at most 6 * size. */
    size_t (*escape)(const uint8_t *text, size_t size, uint8_t *out);
} mr_document_path;

extern const mr_document_path mr_document_scalar, mr_document_avx2;

/* Writes the offset after each LF in at most MR_DOCUMENT_WINDOW bytes of text, and returns their number. `ends` must
 * hold MR_DOCUMENT_WINDOW + 4 numbers. For short lines, this is several times as fast as a memchr() for each. */
size_t mr_document_line_ends(mr_mask_fn find, const uint8_t *text, size_t size, uint16_t *ends);

/* Returns the next non-blank line of [*next, end), without its LF, and advances *next. With `paragraphs`, returns all
 * lines up to the next blank line. Returns a string of size 0 at the end of the input. */
mr_string mr_document_next_unit(const uint8_t **next, const uint8_t *end, int paragraphs);

#endif
