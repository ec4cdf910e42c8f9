/* Makes the output of grep from records (mr_grep.h): file names, line numbers, context, and the limit of -m.
 *
 * A printer gets the records of a file in order. Context before a selected line may be in earlier records, which it has
 * skipped. The caller then passes those again, with the number of that line. No line is printed twice.
 */
#ifndef MR_GREP_PRINT_H
#define MR_GREP_PRINT_H

#include "base/mr_status.h"
#include "text/mr_grep.h"

#define MR_GREP_NO_LINE UINT64_MAX

/* Line numbers count from 0 in the file. They and the amounts of context are less than 2**62. */
typedef struct {
    int shows_name, shows_numbers;
    int has_matches; /* the records are those of -o */
    int has_context; /* groups of lines are separated, even if `before` and `after` are 0 */
    uint64_t before, after;
    int has_printed; /* in any file */

    /* The caller sets the first two for each file, and zeroes the others. */
    mr_string name;
    uint64_t selected_left;
    uint64_t printed_stop; /* the line behind the last one that was printed */
    uint64_t context_stop; /* the line behind the context of the last selected one */
} mr_grep_printer;

/* The records that are being printed. The caller sets the first three fields, and zeroes the others. */
typedef struct {
    mr_string records;
    uint64_t first_line;    /* of the text that they are from */
    uint64_t next_selected; /* the first selected line behind them, or MR_GREP_NO_LINE */

    size_t at; /* the next byte */
    size_t record_end;
    uint64_t line;
    int is_selected;
} mr_grep_cursor;

/* Returns the first selected line of the records from an offset on, or else `next_selected`. */
uint64_t mr_grep_next_selected(const mr_grep_cursor *cursor, size_t offset);

/* Prints whole lines. Returns MR_OK at the end, MR_CORRUPT, or MR_NEED_FLUSH with the next line's room in `want`. */
mr_status mr_grep_print(mr_grep_printer *printer, mr_grep_cursor *cursor, uint8_t *out, size_t room, size_t *written,
                        size_t *want);

#endif
