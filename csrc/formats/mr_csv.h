/* Reads rows of CSV into columns (RFC 4180, with any delimiter and quote).
 *
 * Masks of the delimiters, quotes and line ends of 64 bytes (mr_mask.h) give the separators that are not inside quotes,
 * and their positions give the fields. Values are converted one column after the other, and only those of wanted
 * columns; but the structure is checked for all fields, so it does not depend on the wanted columns which rows are
 * faulty.
 *
 *   A quoted field begins with a quote behind a separator, and ends with one before a separator; a quote in it is
 *   doubled. Everything else that has to do with quotes is a fault.
 *   An unquoted field without bytes is null, and so is one that equals a text in `nulls`. "" is the empty string.
 *   A CR before the LF belongs to the line end. Empty lines are left out if rows have more than one field.
 *   So are lines of blanks. Around a value that is no text there may be blanks, and "" is null there.
 *
 * A dialect (mr_csv_dialect) relaxes these rules. With escapes, comments, lazy quotes or spaces before quotes, the
 * number of quotes before a byte does not say whether it is inside quotes; text with quotes is then scanned byte by
 * byte.
 *
 * The caller gives a text that begins at the begin of a row, and calls mr_csv_read() until it returns no rows.
 */
#ifndef MR_CSV_H
#define MR_CSV_H

#include "base/mr_column.h"
#include "formats/mr_csv_ends.h"
#include "formats/mr_csv_numbers.h"
#include "base/mr_mask.h"
#include "base/mr_status.h"

/* Bytes whose separators are found at a time: a multiple of a lane, and fits the L1 cache. */
#define MR_CSV_SCAN 32768

/* What is wrong with a row. */
typedef enum {
    MR_CSV_SOUND = 0,
    MR_CSV_FEW_FIELDS = 1,
    MR_CSV_MANY_FIELDS = 2,
    MR_CSV_BARE_QUOTE = 3,   /* in an unquoted field */
    MR_CSV_AFTER_QUOTE = 4,  /* something between a closing quote and the separator */
    MR_CSV_OPEN_QUOTE = 5,   /* the text ends inside quotes */
    MR_CSV_NOT_A_NUMBER = 6, /* or another value that is not of its type */
    MR_CSV_TOO_LARGE = 7,    /* a number that int64 or a double cannot hold */
    MR_CSV_ZEROS_FIRST = 8,  /* a number such as 007 or +1 in a column whose type was guessed */
    MR_CSV_NOT_UTF8 = 9,     /* in a column of strings */
    MR_CSV_UNNAMED = 10      /* a value in one of the leading fields that must be empty */
} mr_csv_fault;

/* How a text differs from RFC 4180. All zeros: it does not. */
typedef struct {
    uint8_t escape;      /* inside quotes, this byte makes a quote or itself behind it text */
    uint8_t comment;     /* lines that begin with this byte are left out */
    uint8_t lazy_quotes; /* a quote is text unless it begins a well-formed quoted field; see quoted_end() */
    uint8_t skip_spaces; /* spaces at the beginning of a field are no part of it */
    uint8_t keeps_rows;  /* a line that begins with the comment byte is a row after all if it has all fields */
    uint8_t drop_empty;  /* rows of delimiters alone are left out */
    uint8_t growing;     /* more lines may follow a text that is given as final */
    uint32_t leading;    /* so many of the first fields of each row must be empty */
    uint32_t trailing;   /* a row may have so many more fields, if these are empty */
    mr_string header;    /* lines with these bytes are left out, also behind a byte order mark; empty: none are */
} mr_csv_dialect;

/* How the numbers of a column are written. All zeros: plainly. */
typedef struct {
    uint8_t decimal;   /* stands for the point */
    uint8_t thousands; /* may stand between groups of three digits; a space also means no-break spaces */
} mr_csv_separators;

/* Bits of mr_csv.guessed. */
enum {
    MR_CSV_GUESSED = 1,  /* a number such as 007 is a fault */
    MR_CSV_GAPS = 2,     /* markers of missing values are null, and +1 is a number */
    MR_CSV_SHORTEST = 4, /* floats with zeros at the end, which a copy drops, are counted */
    MR_CSV_EXACT = 8     /* numbers that lose digits as floats are counted */
};

/* What is no fault, but worth telling. */
typedef enum {
    MR_CSV_EMPTY_ROWS, /* of delimiters alone, which were read */
    MR_CSV_HEADERS,    /* lines that were left out */
    MR_CSV_COMMENTS,   /* the same */
    MR_CSV_MARKERS,    /* values that MR_CSV_GAPS made null */
    MR_CSV_RESPELLED,  /* numbers that a copy writes otherwise */
    MR_CSV_FINDINGS
} mr_csv_finding_kind;

typedef struct {
    size_t count;
    size_t at, size; /* of the first one in the text */
    uint32_t column;
} mr_csv_finding;

typedef struct {
    mr_mask_fn mask;
    mr_csv_ends_fn find_ends;
    mr_csv_numbers_fn numbers; /* may be NULL */
    mr_csv_dialect dialect;
    uint8_t delimiter, quote;
    int quotes;                          /* whether the quote has a meaning */
    uint32_t fields;                     /* of each row, at least 1 */
    uint32_t columns;                    /* number of wanted columns */
    const uint32_t *field;               /* for each wanted column, its field; `fields`: none, so it is null */
    const uint8_t *guessed;              /* for each wanted column, bits such as MR_CSV_GUESSED */
    const mr_csv_separators *separators; /* for each wanted column */
    mr_column *column;                   /* the wanted columns, with room for MR_BATCH rows; types are set */
    const mr_string *nulls;              /* unquoted texts that stand for null, besides the empty one */
    uint32_t null_texts;
    uint32_t *ends;  /* room for MR_CSV_ENDS(fields) positions, trailing fields included */
    uint32_t *lines; /* room for MR_CSV_SCAN + 1 indices, in `ends`, of line ends */
    uint64_t *masks; /* room for MR_CSV_SCAN / MR_MASK_LANE * MR_MASK_BYTES masks */
    uint8_t *spare;  /* room for quoted strings with quotes in them, as large as the text */

    mr_csv_fault fault;
    size_t fault_at;                         /* offset of the faulty byte */
    uint32_t fault_column;                   /* the wanted column with a faulty value; MR_CSV_ROW: the row itself */
    uint32_t fault_fields;                   /* of a row with too few fields, how many it has */
    mr_csv_finding finding[MR_CSV_FINDINGS]; /* grow with each call; the caller clears them */
    size_t next;              /* offset of the first row that was not read; behind a last row without LF, len + 1 */
    uint32_t first[MR_BATCH]; /* for each row that was read, the index of its first separator */

    /* Private. `ends` has the separators that were found up to `scanned`, and before them the byte before the next
     * row. `lines` has the line ends among them. */
    uint32_t found, before, line, line_count;
    size_t scanned;
    int has_empty;                 /* the rows that were found last may include some of delimiters alone */
    uint8_t is_suspect[256];       /* by its first byte, whether a line may be something else than a row: 1 if its size
                                    * suggests that too, 2 in any case */
    uint64_t inside, closed, edge; /* the last byte is inside quotes; is a closing quote; is a separator */
} mr_csv;

#define MR_CSV_ENDS(fields) (MR_CSV_SCAN + (size_t)(fields) + 8)
#define MR_CSV_ROW 0xFFFFFFFFu

/* Begins at the row at offset `at` of a text. */
void mr_csv_begin(mr_csv *csv, size_t at);

/* Reads the next rows of text[0, len), at most MR_BATCH, into the columns, and returns how many. Only rows that begin
 * before `stop` are read. `final`: the text ends with its last row. len must be less than 2^32 - 1.
 *
 * If it returns 0, csv->fault says whether the row at csv->next is faulty; if it is not, the text has no further
 * complete row before `stop`. After a fault, continue with mr_csv_begin(). */
size_t mr_csv_read(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final);

/* Passes over the rows that begin before `stop`, faulty or not, without reading their values. A row with a misplaced
 * quote ends with its first line. Returns the offset behind the last complete one. Call it after mr_csv_begin(). */
size_t mr_csv_skip(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final);

/* What the text of a value is as a number: one or more of these bits. */
enum {
    MR_CSV_IS_INT = 1,
    MR_CSV_IS_FLOAT = 2,      /* finite, and no int */
    MR_CSV_IS_NOT_FINITE = 4, /* nan or inf */
    MR_CSV_IS_MISSING = 8,    /* see mr_missing.h */
    MR_CSV_IS_TEXT = 16,      /* also a number with zeros in front, or one that is too large */
    MR_CSV_IS_CODE = 32,      /* a number that may be a code: +49, 12E3 */
    MR_CSV_IS_PADDED = 64,    /* its fraction ends with 0, and is more than that */
    MR_CSV_IS_LONG = 128      /* an int of more than 53 bits, or a float that loses digits */
};

/* Returns these bits for a value without its quotes. */
unsigned mr_csv_classify(mr_csv_separators separators, mr_string text);

/* Returns the offset of a row that was read last. */
static inline size_t mr_csv_row_start(const mr_csv *csv, size_t row)
{
    return (size_t)(uint32_t)(csv->ends[csv->first[row] - 1] + 1);
}

/* Returns the offset behind the row at csv->next, or 0 if that row has no certain end. */
static inline size_t mr_csv_row_end(const mr_csv *csv)
{
    return csv->line < csv->line_count ? (size_t)csv->ends[csv->lines[csv->line]] + 1 : 0;
}

#endif
