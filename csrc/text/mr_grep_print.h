/* Formats records (mr_grep.h) as grep output: adds file names, line numbers and context, and applies the -m limit.
 *
 * The printer receives a file's records in order. The context before a selected line may be in earlier records that it
 * has skipped. The caller then passes those records again, with the number of that line. No line is printed twice.
 */
#ifndef MR_GREP_PRINT_H
#define MR_GREP_PRINT_H

#include "base/mr_status.h"
#include "text/mr_grep.h"

#define MR_GREP_NO_LINE UINT64_MAX

/* The options and the state of the output. Line numbers count from 0 in the file. They, `before` and `after` are less
 * than 2**62. */
typedef struct {
    int shows_name, shows_numbers;
    int has_matches; /* the records hold matches (-o) instead of lines */
    int has_context; /* groups of lines are separated, even if `before` and `after` are 0 */
    uint64_t before, after;
    int has_printed; /* a line of any file has been printed */

    /* The caller sets the first two for each file, and zeroes the others. */
    mr_string name;
    uint64_t selected_left;
    uint64_t printed_stop; /* the line after the last printed line */
    uint64_t context_stop; /* the line after the trailing context of the last selected line */
} mr_grep_printer;

/* The records that are being printed. The caller sets the first three fields, and zeroes the others. */
typedef struct {
    mr_string records;
    uint64_t first_line;    /* number in the file of the first line of the searched text */
    uint64_t next_selected; /* the first selected line after these records, or MR_GREP_NO_LINE */

    size_t at; /* offset of the next byte to read */
    size_t record_end;
    uint64_t line;
    int is_selected;
} mr_grep_cursor;

/* Returns the number of the first selected line in the records from `offset` on, or cursor->next_selected if none. */
uint64_t mr_grep_next_selected(const mr_grep_cursor *cursor, size_t offset);

/* Formats whole lines into `out`, and sets *written. Returns MR_OK at the end, MR_CORRUPT, or MR_NEED_FLUSH with the
 * bytes that the next line needs in *needed. */
mr_status mr_grep_print(mr_grep_printer *printer, mr_grep_cursor *cursor, uint8_t *out, size_t capacity,
                        size_t *written, size_t *needed);

#endif
