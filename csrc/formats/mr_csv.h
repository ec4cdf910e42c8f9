/* Parses CSV rows into columns (RFC 4180, with a configurable delimiter and quote).
 *
 * A separator is a delimiter or line end outside quotes. Parsing has three steps:
 *
 * 1. For each lane of 64 bytes, bit masks of the delimiters, quotes and line ends (mr_mask.h) yield the offsets of the
 *    separators.
 * 2. The separators are grouped into rows. The structure of every field is checked, so structural errors do not depend
 *    on which columns are selected.
 * 3. The values of the selected columns are converted, one column at a time.
 *
 * Syntax:
 *
 * - A quoted field opens with a quote right after a separator and closes with a quote right before one. Quotes inside
 *   it are doubled. Any other use of a quote is an error.
 * - An unquoted field is null if it is empty or equals a string in `nulls`. "" is the empty string.
 * - A CR before the LF is part of the line end. Empty and blank lines are skipped if rows have more than one field.
 * - In a non-text column, whitespace around a value is ignored and "" is null.
 *
 * A dialect (mr_csv_dialect) relaxes these rules. With escapes, comments, lazy quotes or spaces before quotes, the
 * number of preceding quotes does not determine whether a byte is quoted, so text that contains quotes is scanned byte
 * by byte.
 *
 * The caller passes text that starts at a row boundary, and calls mr_csv_read() until it returns no rows.
 */
#ifndef MR_CSV_H
#define MR_CSV_H

#include "base/mr_column.h"
#include "formats/mr_csv_ends.h"
#include "formats/mr_csv_numbers.h"
#include "base/mr_mask.h"
#include "base/mr_status.h"

/* Bytes scanned for separators at a time. A multiple of the lane size that fits in the L1 cache. */
#define MR_CSV_SCAN 32768

/* The reason why a row is malformed. */
typedef enum {
    MR_CSV_SOUND = 0, /* no error */
    MR_CSV_FEW_FIELDS = 1,
    MR_CSV_MANY_FIELDS = 2,
    MR_CSV_BARE_QUOTE = 3,   /* a quote in an unquoted field */
    MR_CSV_AFTER_QUOTE = 4,  /* extra bytes between a closing quote and the separator */
    MR_CSV_OPEN_QUOTE = 5,   /* the text ends inside quotes */
    MR_CSV_NOT_A_NUMBER = 6, /* a value that does not parse as its column's type, numeric or not */
    MR_CSV_TOO_LARGE = 7,    /* a number that int64 or a double cannot hold */
    MR_CSV_ZEROS_FIRST = 8,  /* a number such as 007 or +1 in a column whose type was inferred */
    MR_CSV_NOT_UTF8 = 9,     /* invalid UTF-8 in a string column */
    MR_CSV_UNNAMED = 10      /* a value in one of the leading fields that must be empty */
} mr_csv_fault;

/* Deviations from RFC 4180. A zeroed struct means none. */
typedef struct {
    uint8_t escape;      /* inside quotes, this byte escapes a following quote or escape byte */
    uint8_t comment;     /* skip lines that start with this byte */
    uint8_t lazy_quotes; /* a quote is literal unless it opens a well-formed quoted field; see quoted_end() */
    uint8_t skip_spaces; /* ignore spaces at the start of a field */
    uint8_t keeps_rows;  /* treat a line that starts with the comment byte as a row if it has all fields */
    uint8_t drop_empty;  /* skip rows that consist only of delimiters */
    uint8_t from_right;  /* split lines from the right, so the first field may contain delimiters; without quotes */
    uint8_t growing;     /* more lines may be appended even to text that is passed as final */
    uint32_t leading;    /* number of fields at the start of each row that must be empty */
    uint32_t trailing;   /* number of extra fields allowed at the end of a row, if they are empty */
    mr_string header;    /* skip lines equal to this, with or without a byte order mark; empty to skip none */
} mr_csv_dialect;

/* The number format of a column. A zeroed struct means a decimal point and no digit grouping. */
typedef struct {
    uint8_t decimal;   /* the byte used in place of the decimal point */
    uint8_t thousands; /* allowed between groups of three digits; a space also matches no-break spaces */
} mr_csv_separators;

/* Flags in mr_csv.guessed, for columns whose type was inferred. */
enum {
    MR_CSV_GUESSED = 1,  /* a number such as 007 is an error */
    MR_CSV_GAPS = 2,     /* missing-value markers are null, and +1 is a number */
    MR_CSV_SHORTEST = 4, /* count floats with trailing zeros, which are lost when written back */
    MR_CSV_EXACT = 8     /* count numbers that lose digits as floats */
};

/* Conditions that are not errors but are worth reporting to the user. */
typedef enum {
    MR_CSV_EMPTY_ROWS, /* rows that were read although they consist only of delimiters */
    MR_CSV_HEADERS,    /* skipped header lines */
    MR_CSV_COMMENTS,   /* skipped comment lines */
    MR_CSV_MARKERS,    /* values read as null because of MR_CSV_GAPS */
    MR_CSV_RESPELLED,  /* numbers whose text would change when written back */
    MR_CSV_FINDINGS
} mr_csv_finding_kind;

/* How often an mr_csv_finding_kind occurred, and where it occurred first. */
typedef struct {
    size_t count;
    size_t at, size; /* offset and size of the first occurrence in the text */
    uint32_t column;
} mr_csv_finding;

/* A CSV reader: its settings and caller-allocated buffers, the results of the last call, and its scan state. */
typedef struct {
    mr_mask_fn mask;
    mr_csv_ends_fn find_ends;
    mr_csv_numbers_fn numbers; /* vectorized number parser, or NULL */
    mr_csv_dialect dialect;
    uint8_t delimiter, quote;
    int quotes;                          /* whether quoting is enabled */
    uint32_t fields;                     /* fields per row, at least 1 */
    uint32_t columns;                    /* number of selected columns */
    const uint32_t *field;               /* field index of each column; `fields` if it is absent, and so all null */
    const uint8_t *guessed;              /* flags of each column, such as MR_CSV_GUESSED */
    const mr_csv_separators *separators; /* number format of each column */
    mr_column *column;                   /* output columns for MR_BATCH rows; the caller sets their types */
    const mr_string *nulls;              /* unquoted strings that mean null, in addition to the empty string */
    uint32_t null_texts;
    uint32_t *ends;  /* separator offsets; capacity MR_CSV_ENDS(fields), counting trailing fields */
    uint32_t *lines; /* index in `ends` of each line end; capacity MR_CSV_SCAN + 1 */
    uint64_t *masks; /* capacity MR_CSV_SCAN / MR_MASK_LANE * MR_MASK_BYTES */
    uint8_t *spare;  /* scratch buffer for unescaped strings, as large as the text */

    mr_csv_fault fault;
    size_t fault_at;                         /* offset of the offending byte */
    uint32_t fault_column;                   /* column with the invalid value, or MR_CSV_ROW for the whole row */
    uint32_t fault_fields;                   /* field count of a row that has too few fields */
    mr_csv_finding finding[MR_CSV_FINDINGS]; /* accumulated across calls; the caller clears them */
    size_t next;                             /* offset of the first unread row; len + 1 after a last row without LF */
    uint32_t first[MR_BATCH];                /* for each row that was read, the index of its first separator */

    /* Private. ends[0, found) holds the separators up to offset `scanned`, and ends[before] is the offset of the byte
     * before the next row. lines[line, line_count) indexes the ends of the unread lines. */
    uint32_t found, before, line, line_count;
    size_t scanned;
    int has_empty; /* the current batch may include rows that consist only of delimiters */
    /* Indexed by a line's first byte: whether the line may be special (a comment, a header or an empty row). 0: no; 1:
     * only if its size also suggests it; 2: yes. */
    uint8_t is_suspect[256];
    uint64_t inside, closed, edge; /* whether the last scanned byte is quoted, a closing quote, a separator */
} mr_csv;

#define MR_CSV_ENDS(fields) (MR_CSV_SCAN + (size_t)(fields) + 8)
#define MR_CSV_ROW 0xFFFFFFFFu

/* Resets the reader to the row that starts at `offset` in the text. */
void mr_csv_begin(mr_csv *csv, size_t offset);

/* Reads up to MR_BATCH rows of text[0, len) into the columns, and returns the row count.
 *
 * Only rows that start before offset `stop` are read. Set `final` if no more input follows the text. `len` must be less
 * than 2^32 - 1.
 *
 * If it returns 0 and csv->fault is set, the row at csv->next is malformed; call mr_csv_begin() to resume. If it
 * returns 0 without a fault, no further complete row starts before `stop`.
 */
size_t mr_csv_read(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final);

/* Skips all rows that start before `stop`, including malformed ones, without parsing their values. A row with a
 * misplaced quote ends at its first line end. Returns the offset after the last complete row. Call mr_csv_begin()
 * first. */
size_t mr_csv_skip(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final);

/* Flags that classify the text of a value for schema inference. Several may be set. */
enum {
    MR_CSV_IS_INT = 1,
    MR_CSV_IS_FLOAT = 2,      /* finite and not an int */
    MR_CSV_IS_NOT_FINITE = 4, /* nan or inf */
    MR_CSV_IS_MISSING = 8,    /* see mr_missing.h */
    MR_CSV_IS_TEXT = 16,      /* includes numbers that have leading zeros or are too large */
    MR_CSV_IS_CODE = 32,      /* a number that may really be an identifier: +49, 12E3 */
    MR_CSV_IS_PADDED = 64,    /* a fraction of two or more digits that ends in 0 */
    MR_CSV_IS_LONG = 128      /* an int of more than 53 bits, or a float that loses digits */
};

/* Returns the MR_CSV_IS_* flags of a value whose quotes have been removed. */
unsigned mr_csv_classify(mr_csv_separators separators, mr_string text);

/* Returns the start offset of a row of the most recent batch. */
static inline size_t mr_csv_row_start(const mr_csv *csv, size_t row)
{
    return (size_t)(uint32_t)(csv->ends[csv->first[row] - 1] + 1);
}

/* Returns the offset after the row at csv->next, or 0 if the end of that row is unknown. */
static inline size_t mr_csv_row_end(const mr_csv *csv)
{
    return csv->line < csv->line_count ? (size_t)csv->ends[csv->lines[csv->line]] + 1 : 0;
}

#endif
