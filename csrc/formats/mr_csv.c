#include "formats/mr_csv.h"

#include <string.h>

#include "values/mr_float_digits.h"
#include "values/mr_missing.h"
#include "values/mr_number.h"
#include "base/mr_utf8.h"
#include "values/mr_value.h"

#define LOOKBEHIND 16 /* bytes before a number that the fast parser may read */
#define BOM "\xEF\xBB\xBF"
#define NUMBER_MAX 64 /* maximum bytes in a number with a decimal comma or thousands separators */

void mr_csv_begin(mr_csv *csv, size_t offset)
{
    csv->ends[0] = (uint32_t)offset - 1;
    csv->found = 1;
    csv->before = csv->line = csv->line_count = 0;
    csv->next = csv->scanned = offset;
    csv->inside = csv->closed = 0;
    csv->edge = 1;
    csv->fault = MR_CSV_SOUND;
    /* Flag the bytes that can start a comment, a header or an empty row. */
    const mr_csv_dialect *dialect = &csv->dialect;
    memset(csv->is_suspect, dialect->leading ? 2 : 0, sizeof csv->is_suspect);
    csv->is_suspect[csv->quote] |= 1;
    if (dialect->header.size)
        csv->is_suspect[*dialect->header.at] |= 1, csv->is_suspect[(uint8_t)*BOM] |= 1;
    csv->is_suspect[csv->delimiter] = csv->is_suspect[dialect->comment] = 2;
}

/* ---- separators ------------------------------------------------------------------------ */

/* Records an error in the structure of a row. */
static void set_fault(mr_csv *csv, mr_csv_fault fault, size_t offset)
{
    csv->fault = fault;
    csv->fault_at = offset;
    csv->fault_column = MR_CSV_ROW;
}

/* Given bit masks of 64 bytes of text, returns the mask of the separators (delimiters and line ends) that are outside
 * quotes. If a quote is misplaced, records the error and returns only the separators before it. */
static uint64_t check_quotes(mr_csv *csv, uint64_t separators, uint64_t quotes, const uint8_t *text, size_t lane_start,
                             size_t len)
{
    uint64_t inside = mr_mask_parity(quotes) ^ csv->inside;
    uint64_t opening = quotes & inside, closing = quotes & ~inside;
    separators &= ~inside;
    /* An opening quote must follow a separator or a closing quote (a doubled quote closes and reopens). Likewise, a
     * closing quote must be followed by a separator or an opening quote. */
    uint64_t bad_opening = opening & ~((separators | closing) << 1 | csv->edge | csv->closed);
    uint64_t bad_after_closing = (closing << 1 | csv->closed) & ~(separators | opening);
    for (uint64_t remaining = bad_after_closing; remaining; remaining &= remaining - 1) {
        size_t next = lane_start + (size_t)__builtin_ctzll(remaining);
        if (next >= len || (text[next] == '\r' && (next + 1 >= len || text[next + 1] == '\n')))
            bad_after_closing &= ~(remaining & -remaining); /* CR LF and the end of the text are also allowed */
    }
    csv->inside = 0 - (inside >> 63);
    csv->closed = closing >> 63;
    if (!(bad_opening | bad_after_closing))
        return separators;
    uint64_t first_error = (bad_opening | bad_after_closing) & -(bad_opening | bad_after_closing);
    set_fault(csv, bad_opening & first_error ? MR_CSV_BARE_QUOTE : MR_CSV_AFTER_QUOTE,
              lane_start + (size_t)__builtin_ctzll(first_error));
    return separators & (first_error - 1);
}

/* Returns whether quoting is enabled and csv->masks shows a quote in the first `lanes` blocks of 64 bytes. */
static int has_quote(const mr_csv *csv, size_t lanes)
{
    uint64_t quotes = 0;
    for (size_t i = 0; i < lanes; i++)
        quotes |= csv->masks[i * MR_MASK_BYTES + 2];
    return csv->quotes && quotes;
}

/* Converts csv->masks, the bit masks of `lanes` blocks of 64 bytes, to the offsets of the unquoted delimiters and line
 * ends. Appends them to csv->ends, stopping at the first error. */
static void add_lanes(mr_csv *csv, size_t lanes, const uint8_t *text, size_t len)
{
    uint64_t *masks = csv->masks;
    /* Without quotes, every delimiter and LF is a separator, so the loop below is skipped. */
    size_t done = csv->inside || csv->closed || has_quote(csv, lanes) ? 0 : lanes;
    if (done)
        csv->edge = (masks[(done - 1) * MR_MASK_BYTES] | masks[(done - 1) * MR_MASK_BYTES + 1]) >> 63;
    for (; done < lanes && !csv->fault; done++, masks += MR_MASK_BYTES) {
        uint64_t separators = masks[0] | masks[1];
        if (masks[2] | csv->inside | csv->closed)
            separators = check_quotes(csv, separators, masks[2], text, csv->scanned + done * MR_MASK_LANE, len);
        csv->edge = separators >> 63;
        masks[0] &= separators, masks[1] &= separators;
    }
    uint32_t counts[2] = {csv->found, csv->line_count};
    csv->find_ends(csv->masks, done, (uint32_t)csv->scanned, csv->ends, csv->lines, counts);
    csv->found = counts[0], csv->line_count = counts[1];
    csv->scanned += done * MR_MASK_LANE;
}

/* Handles the end of the input: reports an unclosed quote, or adds a line end for a last row without LF. */
static void end_text(mr_csv *csv, size_t len)
{
    uint32_t last = csv->line_count ? csv->lines[csv->line_count - 1] : 0;
    if (csv->inside)
        set_fault(csv, MR_CSV_OPEN_QUOTE, (size_t)(uint32_t)(csv->ends[csv->found - 1] + 1));
    else if ((uint32_t)(csv->ends[last] + 1) < len) {
        csv->lines[csv->line_count++] = csv->found;
        csv->ends[csv->found++] = (uint32_t)len;
    }
}

/* ---- separators, byte by byte ---------------------------------------------------------- */

/* Returns whether the dialect requires text with quotes to be scanned byte by byte. */
static int is_irregular(const mr_csv_dialect *dialect)
{
    return dialect->escape || dialect->comment || dialect->lazy_quotes || dialect->skip_spaces;
}

typedef struct {
    const uint8_t *at;
    size_t len;
    int final;
} input_text;

/* Sentinels that the functions below return in place of an offset. */
#define UNDECIDED SIZE_MAX        /* more text is needed */
#define NOT_QUOTED (SIZE_MAX - 1) /* the quote is a literal character */
#define FAULTY (SIZE_MAX - 2)     /* csv->fault has been set */

/* Counts the delimiters from `offset` to the end of the line, and returns the offset of the line end. */
static size_t count_delimiters(const mr_csv *csv, const input_text *text, size_t offset, size_t *count)
{
    for (*count = 0; offset < text->len && text->at[offset] != '\n'; offset++)
        *count += text->at[offset] == csv->delimiter;
    return offset;
}

/* Checks for a stray quote in TSV that would merge two rows.
 *
 * The quote is stray if, with quotes taken literally, the line at `row_start` and the next line are both complete rows.
 * Returns NOT_QUOTED if it is stray, 0 if it is not, and UNDECIDED if more text is needed.
 */
static size_t check_stray_quote(const mr_csv *csv, const input_text *text, size_t row_start)
{
    size_t first_count, second_count, end = count_delimiters(csv, text, row_start, &first_count);
    if (first_count + 1 != csv->fields)
        return 0;
    if (count_delimiters(csv, text, end + 1, &second_count) >= text->len && (!text->final || csv->dialect.growing))
        return UNDECIDED;
    return second_count == first_count ? NOT_QUOTED : 0;
}

/* Returns the offset of the separator after the quoted field that opens at `open`, or UNDECIDED, NOT_QUOTED or FAULTY.
 *
 * With lazy quotes, the result is NOT_QUOTED if other bytes follow the closing quote. In TSV, it is also NOT_QUOTED if
 * the quote is never closed or would merge two complete rows.
 */
static size_t quoted_end(mr_csv *csv, const input_text *text, size_t row_start, size_t open)
{
    const mr_csv_dialect *dialect = &csv->dialect;
    const uint8_t *bytes = text->at;
    size_t i = open + 1, len = text->len;
    int is_tsv = dialect->lazy_quotes && csv->delimiter == '\t', may_be_stray = is_tsv && csv->fields > 1;
    /* Find the closing quote, skipping doubled and escaped quotes. */
    for (; i < len; i++) {
        if (bytes[i] == csv->quote || (bytes[i] == dialect->escape && dialect->escape)) {
            if (i + 1 < len && (bytes[i + 1] == csv->quote || bytes[i + 1] == bytes[i]))
                i++;
            else if (bytes[i] == csv->quote)
                break;
        } else if (bytes[i] == '\n' && may_be_stray) {
            size_t verdict = check_stray_quote(csv, text, row_start);
            if (verdict)
                return verdict;
            may_be_stray = 0;
        }
    }
    /* The separator must come next, or after the CR of a CR LF. */
    size_t end = i + 1 + (i + 1 < len && bytes[i + 1] == '\r');
    if (end >= len && !text->final)
        return UNDECIDED;
    if (i >= len) {
        if (is_tsv)
            return dialect->growing ? UNDECIDED : NOT_QUOTED;
        set_fault(csv, MR_CSV_OPEN_QUOTE, open);
        return FAULTY;
    }
    if (end >= len || bytes[end] == '\n' || (end == i + 1 && bytes[end] == csv->delimiter))
        return end;
    if (dialect->lazy_quotes)
        return NOT_QUOTED;
    set_fault(csv, MR_CSV_AFTER_QUOTE, i + 1);
    return FAULTY;
}

/* Returns the offset of the separator after the field that starts at `offset`, or UNDECIDED or FAULTY. */
static size_t field_end(mr_csv *csv, const input_text *text, size_t row_start, size_t offset)
{
    const mr_csv_dialect *dialect = &csv->dialect;
    while (dialect->skip_spaces && offset < text->len && text->at[offset] == ' ')
        offset++;
    if (csv->quotes && offset < text->len && text->at[offset] == csv->quote) {
        size_t end = quoted_end(csv, text, row_start, offset);
        if (end != NOT_QUOTED)
            return end;
    }
    int is_strict = csv->quotes && !dialect->lazy_quotes;
    for (; offset < text->len && text->at[offset] != csv->delimiter && text->at[offset] != '\n'; offset++)
        if (text->at[offset] == csv->quote && is_strict) {
            set_fault(csv, MR_CSV_BARE_QUOTE, offset);
            return FAULTY;
        }
    return offset < text->len || text->final ? offset : UNDECIDED;
}

/* Writes the separators of one row to csv->ends, starting at index csv->found, and stores their count in *fields.
 * Returns the offset of the line end, or UNDECIDED or FAULTY. */
static size_t find_fields(mr_csv *csv, const input_text *text, size_t row_start, size_t *fields)
{
    size_t max_fields = csv->fields + csv->dialect.trailing, end = row_start - 1;
    *fields = 0;
    do {
        end = field_end(csv, text, row_start, end + 1);
        if (*fields < max_fields + 2) /* count just far enough to detect too many fields */
            ++*fields;
        csv->ends[csv->found + *fields - 1] = (uint32_t)end;
    } while (end < text->len && text->at[end] != '\n');
    return end;
}

/* Writes the field ends of a line that starts with the comment byte to csv->ends, and stores their count in *fields. A
 * comment counts as a single field, and quotes in it are ignored. With dialect.keeps_rows, a line that has all fields
 * is parsed as a row. Returns the offset of the line end, or UNDECIDED or FAULTY. */
static size_t find_comment(mr_csv *csv, const input_text *text, size_t row_start, size_t *fields)
{
    size_t delimiters, line_end = count_delimiters(csv, text, row_start, &delimiters);
    if (line_end >= text->len && !text->final)
        return UNDECIDED;
    if (csv->dialect.keeps_rows) {
        size_t end = find_fields(csv, text, row_start, fields);
        int is_faulty_row = end == FAULTY && delimiters + 1 == csv->fields;
        if (end == UNDECIDED || is_faulty_row || (end != FAULTY && *fields >= csv->fields))
            return end;
        csv->fault = MR_CSV_SOUND;
    }
    *fields = 1;
    csv->ends[csv->found] = (uint32_t)line_end;
    return line_end;
}

/* Like find_fields(), but only the last delimiters of the line are separators; see dialect.from_right. */
static size_t find_fields_from_right(mr_csv *csv, const input_text *text, size_t row_start, size_t *fields)
{
    const uint8_t *newline = memchr(text->at + row_start, '\n', text->len - row_start);
    if (!newline && !text->final)
        return UNDECIDED;
    size_t end = newline ? (size_t)(newline - text->at) : text->len, start = end, delimiters = 0;
    while (start > row_start && delimiters + 1 < csv->fields)
        delimiters += text->at[--start] == csv->delimiter;
    uint32_t *ends = csv->ends + csv->found;
    for (; start < end; start++)
        if (text->at[start] == csv->delimiter)
            *ends++ = (uint32_t)start;
    *ends = (uint32_t)end;
    *fields = delimiters + 1;
    return end;
}

/* Finds the separators of complete rows byte by byte, starting after offset ends[0]. Returns whether it found a row or
 * an error. */
static int scan_rows(mr_csv *csv, const input_text *text)
{
    size_t row_start = (uint32_t)(csv->ends[0] + 1), scan_limit = row_start + MR_CSV_SCAN;
    csv->found = 1;
    while (row_start < text->len && row_start < scan_limit) {
        int may_be_comment = csv->dialect.comment && text->at[row_start] == csv->dialect.comment;
        size_t fields, end;
        if (may_be_comment)
            end = find_comment(csv, text, row_start, &fields);
        else if (csv->dialect.from_right)
            end = find_fields_from_right(csv, text, row_start, &fields);
        else
            end = find_fields(csv, text, row_start, &fields);
        if (end >= FAULTY)
            break;
        csv->found += (uint32_t)fields;
        csv->lines[csv->line_count++] = csv->found - 1;
        row_start = end + 1;
    }
    csv->scanned = row_start < text->len ? row_start : text->len;
    csv->inside = csv->closed = 0;
    csv->edge = 1;
    return csv->line_count || csv->fault;
}

/* Finds the separators in the next MR_CSV_SCAN bytes. Call it only after all complete rows have been consumed. Returns
 * 0 if more text is needed. */
static int scan(mr_csv *csv, const uint8_t *text, size_t len, int final)
{
    const uint8_t special_bytes[MR_MASK_BYTES] = {csv->delimiter, '\n', csv->quote};
    /* Keep only the separators of the incomplete last row. */
    csv->found -= csv->before;
    memmove(csv->ends, csv->ends + csv->before, csv->found * sizeof *csv->ends);
    csv->before = csv->line = csv->line_count = 0;
    if (csv->dialect.from_right)
        return scan_rows(csv, &(input_text){text, len, final});
    int has_too_many_fields = csv->found > csv->fields + csv->dialect.trailing;
    size_t scan_size = len - csv->scanned < MR_CSV_SCAN ? len - csv->scanned : MR_CSV_SCAN;
    size_t lanes = scan_size / MR_MASK_LANE, tail_size = scan_size % MR_MASK_LANE;
    csv->mask(text + csv->scanned, lanes, special_bytes, csv->masks);
    if (has_too_many_fields || (is_irregular(&csv->dialect) && (tail_size || has_quote(csv, lanes))))
        return scan_rows(csv, &(input_text){text, len, final});
    add_lanes(csv, lanes, text, len);
    if (!final || csv->fault || csv->scanned + tail_size < len)
        return 1;
    if (tail_size) { /* copy the partial lane: the page after the text may be unmapped */
        uint8_t lane[MR_MASK_LANE] = {0};
        memcpy(lane, text + csv->scanned, tail_size);
        csv->mask(lane, 1, special_bytes, csv->masks);
        for (unsigned b = 0; b < MR_MASK_BYTES; b++)
            csv->masks[b] &= ((uint64_t)1 << tail_size) - 1;
        add_lanes(csv, 1, text, len);
        csv->scanned = len;
    }
    if (!csv->fault)
        end_text(csv, len);
    return 1;
}

/* ---- values ---------------------------------------------------------------------------- */

typedef struct {
    const uint8_t *text;
    const uint32_t *first; /* for each row, the index of its first separator in csv->ends */
    size_t rows;
} row_list;

/* Returns the raw text of a field. If it is the last of its row, a trailing CR is removed. */
static inline mr_string field_at(const mr_csv *csv, const row_list *rows, size_t row, uint32_t field, int is_last)
{
    const uint32_t *end = csv->ends + rows->first[row] + field;
    uint32_t start = end[-1] + 1, stop = *end;
    if (is_last && stop > start && rows->text[stop - 1] == '\r')
        stop--;
    return (mr_string){rows->text + start, stop - start};
}

/* Returns whether a field is empty or equals one of the configured null strings. */
static int is_null(const mr_csv *csv, mr_string text)
{
    if (!text.size)
        return 1;
    for (uint32_t i = 0; i < csv->null_texts; i++)
        if (csv->nulls[i].size == text.size && !memcmp(csv->nulls[i].at, text.at, text.size))
            return 1;
    return 0;
}

/* Marks a row as null. The first null of a batch initializes the column's null flags. */
static void set_null(mr_column *column, size_t row, size_t rows)
{
    if (!column->nulls++)
        memset(column->null, 0, rows);
    column->null[row] = 1;
}

/* Counts a reportable condition at `span`, and keeps the location of its earliest occurrence in `text`. */
static void add_finding(mr_csv *csv, mr_csv_finding_kind kind, const uint8_t *text, mr_string span, uint32_t column)
{
    mr_csv_finding *finding = &csv->finding[kind];
    size_t offset = (size_t)(span.at - text);
    if (!finding->count++ || offset < finding->at)
        *finding = (mr_csv_finding){finding->count, offset, span.size, column};
}

/* Returns whether the text has a plus sign or leading zeros, which would be lost if it were read as a number. */
static inline int has_plus_or_leading_zeros(mr_string text)
{
    return (text.size && *text.at == '+') || mr_has_leading_zeros(text);
}

static int is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

/* Returns the size in bytes of the thousands separator at `offset`, or 0 if there is none. A space also matches the
 * no-break spaces U+00A0 and U+202F. */
static size_t thousands_at(uint8_t separator, mr_string text, size_t offset)
{
    size_t remaining = text.size - offset;
    if (separator == ' ' && remaining >= 2 && !memcmp(text.at + offset, "\xC2\xA0", 2))
        return 2;
    if (separator == ' ' && remaining >= 3 && !memcmp(text.at + offset, "\xE2\x80\xAF", 3))
        return 3;
    return separator && text.at[offset] == separator;
}

/* Rewrites a number into `buffer` with a decimal point and without thousands separators.
 *
 * Returns the rewritten text, `text` itself if the column has the default format, or an empty string if the text is too
 * long or its separators are misplaced.
 */
static mr_string normalize_number(mr_csv_separators separators, mr_string text, uint8_t buffer[NUMBER_MAX])
{
    const mr_string invalid = {text.at, 0};
    if (!separators.decimal && !separators.thousands)
        return text;
    if (text.size > NUMBER_MAX)
        return invalid;
    size_t size = 0, digits = 0, groups = 0, i = 0, separator_size;
    if (text.size && (*text.at == '-' || *text.at == '+'))
        buffer[size++] = text.at[i++];
    /* Integer part: the first group has one to three digits, and every later group has exactly three. */
    for (; i < text.size; i++) {
        if (is_digit(text.at[i])) {
            buffer[size++] = text.at[i];
            digits++;
        } else if ((separator_size = thousands_at(separators.thousands, text, i))) {
            if (groups++ ? digits != 3 : digits < 1 || digits > 3)
                return invalid;
            digits = 0;
            i += separator_size - 1;
        } else
            break;
    }
    if (groups && digits != 3)
        return invalid;
    /* Fraction and exponent. */
    for (; i < text.size; i++) {
        if (separators.decimal && text.at[i] == '.')
            return invalid;
        buffer[size++] = separators.decimal && text.at[i] == separators.decimal ? '.' : text.at[i];
    }
    return (mr_string){buffer, size};
}

unsigned mr_csv_classify(mr_csv_separators separators, mr_string text)
{
    uint8_t buffer[NUMBER_MAX];
    mr_string number = normalize_number(separators, mr_trimmed(text), buffer);
    int64_t integer;
    double real;
    if (mr_has_leading_zeros(number))
        return MR_CSV_IS_TEXT;
    unsigned flags = number.size && *number.at == '+' ? MR_CSV_IS_CODE : 0;
    mr_status status = mr_int64_parse(number.at, number.size, &integer);
    if (status == MR_OK)
        return MR_CSV_IS_INT | flags |
               (integer > (int64_t)1 << 53 || integer < -((int64_t)1 << 53) ? MR_CSV_IS_LONG : 0);
    int has_point = number.size && memchr(number.at, '.', number.size);
    size_t digits = 0; /* length of the integer part, including its sign */
    while (digits < number.size && (is_digit(number.at[digits]) || (!digits && (flags || *number.at == '-'))))
        digits++;
    if (digits == number.size || mr_float64_parse(number.at, number.size, &real) != MR_OK)
        return mr_is_missing(text) ? MR_CSV_IS_MISSING : MR_CSV_IS_TEXT;
    if (real - real != 0)
        return MR_CSV_IS_NOT_FINITE;
    /* An integer followed by an unsigned exponent is more often an identifier (12E3, a hash) than a number. */
    if (!has_point && digits + 1 < number.size && is_digit(number.at[digits + 1]) && is_digit(*number.at) &&
        (number.at[digits] == 'E' || digits > 2))
        return MR_CSV_IS_FLOAT | MR_CSV_IS_CODE;
    size_t end = digits + 1;
    while (end < number.size && is_digit(number.at[end]))
        end++;
    flags |= mr_float_loses_digits(number, real) ? MR_CSV_IS_LONG : 0;
    return MR_CSV_IS_FLOAT | flags |
           (has_point && end > digits + 2 && number.at[end - 1] == '0' ? MR_CSV_IS_PADDED : 0);
}

/* Returns whether writing a parsed float back would change its digits. The flags MR_CSV_EXACT and MR_CSV_SHORTEST
 * enable the checks for lost precision and for trailing zeros. */
static inline int changes_on_round_trip(unsigned infer_flags, mr_string text, uint64_t bits)
{
    double value;
    memcpy(&value, &bits, sizeof value);
    if (infer_flags & MR_CSV_EXACT && text.size > MR_FLOAT_DIGITS_KEPT && mr_float_loses_digits(text, value))
        return 1;
    return infer_flags & MR_CSV_SHORTEST && text.at[text.size - 1] == '0' &&
           mr_csv_classify((mr_csv_separators){0}, text) & MR_CSV_IS_PADDED;
}

/* The classes of non-text types that have their own parsing loop. */
typedef enum { FLOATS, INTS, OTHERS } number_kind;

static number_kind kind_of(mr_type type)
{
    if (type == MR_TYPE_INT)
        return INTS;
    return type == MR_TYPE_FLOAT ? FLOATS : OTHERS;
}

/* Parses an int or a float and stores its bit pattern in *bits. Set `padded` to use a faster parser if the LOOKBEHIND
 * bytes before the text are readable. */
static inline mr_status parse(mr_string text, int is_int, int padded, uint64_t *bits)
{
    int64_t integer = 0;
    double real = 0;
    mr_status status;
    if (is_int)
        status =
            padded ? mr_int64_parse_before(text.at, text.size, &integer) : mr_int64_parse(text.at, text.size, &integer);
    else
        status =
            padded ? mr_float64_parse_before(text.at, text.size, &real) : mr_float64_parse(text.at, text.size, &real);
    if (is_int)
        memcpy(bits, &integer, sizeof *bits);
    else
        memcpy(bits, &real, sizeof *bits);
    return status;
}

/* Parses one value of a non-text column, handling nulls, quotes and surrounding whitespace. Returns the error, or
 * MR_CSV_SOUND. */
static mr_csv_fault read_number_slow(mr_csv *csv, const row_list *rows, uint32_t index, mr_string text, size_t row)
{
    mr_column *column = &csv->column[index];
    unsigned infer_flags = csv->guessed[index];
    uint8_t buffer[NUMBER_MAX];
    column->numbers[row] = 0;
    int is_raw_null = is_null(csv, text);
    text = mr_trimmed(text);
    if (csv->quotes && text.size > 1 && *text.at == csv->quote && text.at[text.size - 1] == csv->quote)
        text = mr_trimmed((mr_string){text.at + 1, text.size - 2});
    if (is_raw_null || is_null(csv, text)) {
        set_null(column, row, rows->rows);
        return MR_CSV_SOUND;
    }
    int is_number = kind_of(column->type) != OTHERS || mr_type_is_decimal(column->type);
    mr_string normalized = is_number ? normalize_number(csv->separators[index], text, buffer) : text;
    if (infer_flags &&
        (infer_flags & MR_CSV_GAPS ? mr_has_leading_zeros(normalized) : has_plus_or_leading_zeros(normalized)))
        return MR_CSV_ZEROS_FIRST;
    int64_t value = 0;
    mr_status status = kind_of(column->type) == OTHERS
                           ? mr_value_read(column, normalized, &value)
                           : parse(normalized, column->type == MR_TYPE_INT, 0, (uint64_t *)&value);
    if (status == MR_OK) {
        column->numbers[row] = (uint64_t)value;
        if (infer_flags && (*text.at == '+' || changes_on_round_trip(infer_flags, normalized, (uint64_t)value)))
            add_finding(csv, MR_CSV_RESPELLED, rows->text, text, index);
        return MR_CSV_SOUND;
    }
    /* The value does not parse. That is an error unless it is an accepted missing-value marker. */
    if (!(infer_flags & MR_CSV_GAPS) || !mr_is_missing(text))
        return status == MR_OVERFLOW ? MR_CSV_TOO_LARGE : MR_CSV_NOT_A_NUMBER;
    add_finding(csv, MR_CSV_MARKERS, rows->text, text, index);
    set_null(column, row, rows->rows);
    return MR_CSV_SOUND;
}

/* Returns whether a float's text ends in a 0 that does not directly follow the point. */
static inline int may_be_padded(mr_string text)
{
    const uint8_t *end = text.at + text.size;
    return (end[-1] == '0') & (end[-2] != '.');
}

/* Fast path: parses simple numbers starting at `row`, and returns the first row that needs the general parser.
 *
 * The loop makes no calls, so its state stays in registers. `row` must start at least LOOKBEHIND bytes into the text.
 */
static inline __attribute__((always_inline)) size_t read_numbers_fast(const mr_csv *csv, const row_list *rows,
                                                                      uint32_t column, size_t row, number_kind kind,
                                                                      int is_last)
{
    const uint32_t *ends = csv->ends + csv->field[column], *first = rows->first;
    const uint8_t *text = rows->text;
    uint64_t *numbers = csv->column[column].numbers;
    int infer_flags = csv->guessed[column];
    if (csv->numbers) {
        mr_csv_numbers simd_input = {
            text, ends, first, kind == FLOATS, is_last, infer_flags, infer_flags & MR_CSV_SHORTEST};
        row = csv->numbers(&simd_input, row, rows->rows, numbers);
    }
    for (size_t count = rows->rows; row < count; row++) {
        const uint32_t *end = ends + first[row];
        uint32_t start = end[-1] + 1, stop = *end;
        mr_string field = {text + start, stop - start - (is_last && stop > start && text[stop - 1] == '\r')};
        int64_t integer = 0;
        double real = 0;
        if (kind == INTS ? !MR_INT64_READ(field.at, field.size, &integer)
                         : !MR_FLOAT64_READ(field.at, field.size, &real))
            break;
        if (infer_flags && field.at[*field.at == '-'] == '0' && mr_has_leading_zeros(field))
            break;
        if (kind == FLOATS && infer_flags & MR_CSV_SHORTEST && may_be_padded(field))
            break;
        memcpy(&numbers[row], kind == INTS ? (void *)&integer : (void *)&real, sizeof *numbers);
    }
    return row;
}

/* Parses a non-text column. Returns the first row with an invalid value, or the row count. Callers pass constants for
 * `kind` and `is_last`, so that the compiler removes those tests from the loop. */
static inline __attribute__((always_inline)) size_t read_typed(mr_csv *csv, const row_list *rows, uint32_t column,
                                                               number_kind kind, int is_last)
{
    mr_column *output = &csv->column[column];
    uint32_t field = csv->field[column];
    unsigned infer_flags = csv->guessed[column];
    int has_default_format = !csv->null_texts && !csv->separators[column].decimal && !csv->separators[column].thousands;
    mr_string previous_text = {0, 0};
    for (size_t row = 0; row < rows->rows; row++) {
        if (kind != OTHERS && has_default_format && (uint32_t)(csv->ends[rows->first[row] - 1] + 1) >= LOOKBEHIND &&
            (row = read_numbers_fast(csv, rows, column, row, kind, is_last)) == rows->rows)
            break;
        mr_string text = field_at(csv, rows, row, field, is_last);
        if (kind == OTHERS) { /* dates and times often repeat and are slow to parse */
            if (text.size && text.size == previous_text.size && !memcmp(text.at, previous_text.at, text.size) &&
                !(output->nulls && output->null[row - 1])) {
                output->numbers[row] = output->numbers[row - 1];
                continue;
            }
            previous_text = text;
        }
        if (kind != OTHERS && (size_t)(text.at - rows->text) >= LOOKBEHIND &&
            !(infer_flags && has_plus_or_leading_zeros(text))) {
            if (__builtin_expect(parse(text, kind == INTS, 1, &output->numbers[row]) == MR_OK, 1) &&
                has_default_format) {
                if (kind == FLOATS && changes_on_round_trip(infer_flags, text, output->numbers[row]))
                    add_finding(csv, MR_CSV_RESPELLED, rows->text, text, column);
                continue;
            }
        }
        mr_csv_fault fault = read_number_slow(csv, rows, column, text, row);
        if (fault) {
            csv->fault = fault;
            csv->fault_at = (size_t)(text.at - rows->text);
            csv->fault_column = column;
            return row;
        }
    }
    return rows->rows;
}

/* Parses a non-text column with a loop specialized for its type. Returns the first row with an invalid value, or the
 * row count. */
static size_t read_numbers(mr_csv *csv, const row_list *rows, uint32_t column)
{
    int is_last = csv->field[column] + 1 == csv->fields;
    switch (kind_of(csv->column[column].type)) {
    case INTS:
        return is_last ? read_typed(csv, rows, column, INTS, 1) : read_typed(csv, rows, column, INTS, 0);
    case FLOATS:
        return is_last ? read_typed(csv, rows, column, FLOATS, 1) : read_typed(csv, rows, column, FLOATS, 0);
    default:
        return read_typed(csv, rows, column, OTHERS, is_last);
    }
}

/* Returns the content of a quoted field. If it contains doubled quotes, it is unescaped into *scratch, which is
 * advanced. */
static mr_string unquoted(const mr_csv *csv, mr_string text, uint8_t **scratch)
{
    const uint8_t *cursor = text.at + 1, *end = text.at + text.size - 1;
    const uint8_t *quote = memchr(cursor, csv->quote, (size_t)(end - cursor));
    if (!quote)
        return (mr_string){cursor, (size_t)(end - cursor)};
    uint8_t *out = *scratch;
    for (; quote; quote = memchr(cursor, csv->quote, (size_t)(end - cursor))) { /* keep one quote of each pair */
        size_t size = (size_t)(quote + 1 - cursor);
        memcpy(out, cursor, size);
        out += size;
        cursor = quote + 2;
    }
    memcpy(out, cursor, (size_t)(end - cursor));
    out += end - cursor;
    mr_string value = {*scratch, (size_t)(out - *scratch)};
    *scratch = out;
    return value;
}

/* Unescapes a quoted field into *scratch, for dialects with escapes or lazy quotes. Returns the content and advances
 * *scratch, or returns `text` unchanged if the field is not well-formed. */
static mr_string unescaped(const mr_csv *csv, mr_string text, uint8_t **scratch)
{
    uint8_t *out = *scratch, escape = csv->dialect.escape ? csv->dialect.escape : csv->quote;
    for (size_t i = 1; i < text.size; i++) {
        uint8_t byte = text.at[i];
        if (byte == csv->quote && i + 1 == text.size) {
            mr_string value = {*scratch, (size_t)(out - *scratch)};
            *scratch = out;
            return value;
        }
        int is_special = byte == csv->quote || byte == escape;
        if (is_special && i + 1 < text.size && (text.at[i + 1] == csv->quote || text.at[i + 1] == byte))
            byte = text.at[++i];
        else if (byte == csv->quote)
            break;
        *out++ = byte;
    }
    return text;
}

/* Returns whether a string of 1 to 16 bytes contains `byte`. */
static inline int has_byte(const uint8_t *text, size_t size, uint8_t byte)
{
    const uint64_t ones = 0x0101010101010101ull;
    uint64_t first, last;
    mr_bytes_ends(text, size, &first, &last);
    /* The XOR turns matching bytes into zeros, and the last line tests both words for a zero byte. */
    first ^= byte * ones, last ^= byte * ones;
    return ((((first - ones) & ~first) | ((last - ones) & ~last)) & ones << 7) != 0;
}

/* Fast path: reads non-null ASCII strings that are unquoted, or short and without inner quotes. Starts at `row`, and
 * returns the first row that may need the general path.
 *
 * `row` must start at least LOOKBEHIND bytes into the text: a field is checked backwards in blocks of that size, so a
 * block may start before the field.
 */
static size_t read_strings_fast(const mr_csv *csv, const row_list *rows, uint32_t column, size_t row)
{
    const uint32_t *ends = csv->ends + csv->field[column], *first = rows->first;
    const uint8_t *text = rows->text;
    const int is_last = csv->field[column] + 1 == csv->fields, quote = csv->quotes ? csv->quote : -1;
    mr_string *strings = csv->column[column].strings;
    for (size_t count = rows->rows; row < count; row++) {
        const uint32_t *end = ends + first[row];
        size_t start = end[-1] + 1, stop = *end - (is_last && *end > start && text[*end - 1] == '\r');
        uint64_t bytes = 0;
        for (size_t offset = stop; offset > start; offset -= LOOKBEHIND)
            bytes |= mr_bytes_load(text + offset - 8, 8) | mr_bytes_load(text + offset - LOOKBEHIND, 8);
        if (stop == start || bytes & 0x8080808080808080ull)
            break;
        if (text[start] == quote) {
            start++, stop--;
            if (stop - start - 1 >= MR_BYTES_SHORT || has_byte(text + start, stop - start, (uint8_t)quote))
                break;
        }
        strings[row] = (mr_string){text + start, stop - start};
    }
    return row;
}

/* Reads a text or binary column, unquoting its values. Returns the first row with invalid UTF-8, or the row count. */
static inline __attribute__((always_inline)) size_t read_strings(mr_csv *csv, const row_list *rows, uint32_t column,
                                                                 uint8_t **scratch, int irregular)
{
    mr_column *output = &csv->column[column];
    uint32_t field = csv->field[column];
    int is_last = field + 1 == csv->fields, is_binary = output->type == MR_TYPE_BINARY;
    size_t next_fast_row = irregular || csv->null_texts ? SIZE_MAX : 0;
    for (size_t row = 0; row < rows->rows; row++) {
        if (row >= next_fast_row && (uint32_t)(csv->ends[rows->first[row] - 1] + 1) >= LOOKBEHIND) {
            size_t stop = read_strings_fast(csv, rows, column, row);
            /* Back off: a fast path that rarely applies costs more than it saves. */
            next_fast_row = stop == row ? row + 16 : 0;
            if ((row = stop) == rows->rows)
                break;
        }
        mr_string text = field_at(csv, rows, row, field, is_last);
        while (irregular && csv->dialect.skip_spaces && text.size && *text.at == ' ')
            text = (mr_string){text.at + 1, text.size - 1};
        output->strings[row] = text;
        if (csv->quotes && text.size && *text.at == csv->quote) {
            output->strings[row] = irregular ? unescaped(csv, text, scratch) : unquoted(csv, text, scratch);
        } else if (!text.size || (csv->null_texts && is_null(csv, text))) {
            output->strings[row].size = 0;
            set_null(output, row, rows->rows);
        }
        size_t valid_size = is_binary ? text.size : mr_utf8_valid(text.at, text.size);
        if (valid_size < text.size) {
            csv->fault = MR_CSV_NOT_UTF8;
            csv->fault_at = (size_t)(text.at - rows->text) + valid_size;
            csv->fault_column = column;
            return row;
        }
    }
    return rows->rows;
}

/* ---- rows ------------------------------------------------------------------------------ */

/* Returns whether text[offset, stop) contains only delimiters, spaces, CRs and empty quoted fields. */
static int is_empty(const mr_csv *csv, const uint8_t *text, size_t offset, size_t stop)
{
    for (; offset < stop; offset++) {
        if (csv->quotes && text[offset] == csv->quote && offset + 1 < stop && text[offset + 1] == csv->quote &&
            (offset + 2 == stop || text[offset + 2] != csv->quote))
            offset++;
        else if (text[offset] != csv->delimiter && text[offset] != ' ' && text[offset] != '\r')
            return 0;
    }
    return 1;
}

static int is_blank(mr_string line)
{
    return !mr_trimmed(line).size;
}

/* Returns whether a line equals the header, ignoring a byte order mark. */
static int is_header(const mr_csv *csv, mr_string line)
{
    mr_string header = csv->dialect.header;
    if (line.size == header.size + 3 && !memcmp(line.at, BOM, 3))
        line = (mr_string){line.at + 3, header.size};
    return line.size == header.size && header.size && !memcmp(line.at, header.at, header.size);
}

typedef enum { ROW, SKIPPED, NEXT_BATCH } line_kind;

/* Classifies the next line as a row, a line to skip, or a line that ends the batch.
 *
 * Comments, headers and errors are recorded only before the first row of a batch (`is_first`), because later lines may
 * be scanned again and would be counted twice. Elsewhere they yield NEXT_BATCH.
 */
static line_kind classify_line(mr_csv *csv, const uint8_t *text, int is_first)
{
    const mr_csv_dialect *dialect = &csv->dialect;
    const uint32_t *ends = csv->ends + csv->before;
    uint32_t start = ends[0] + 1, field_count = csv->lines[csv->line] - csv->before, stop = ends[field_count];
    mr_string line = {text + start, stop - start - (stop > start && text[stop - 1] == '\r')};
    int has_all_fields = field_count >= csv->fields && field_count <= csv->fields + dialect->trailing &&
                         is_empty(csv, text, ends[csv->fields], stop);
    int is_comment =
        dialect->comment && line.size && *line.at == dialect->comment && !(dialect->keeps_rows && has_all_fields);
    if (is_comment || is_header(csv, line)) {
        if (is_first)
            add_finding(csv, is_comment ? MR_CSV_COMMENTS : MR_CSV_HEADERS, text, line, MR_CSV_ROW);
        return is_first ? SKIPPED : NEXT_BATCH;
    }
    if (field_count != csv->fields && is_blank(line) && (field_count == 1 || field_count > csv->fields))
        return SKIPPED;
    if (field_count > 1 && is_empty(csv, text, start, stop)) {
        if (dialect->drop_empty)
            return SKIPPED;
        csv->has_empty = 1;
    }
    mr_csv_fault fault = MR_CSV_SOUND;
    size_t fault_offset = start;
    if (field_count < csv->fields)
        fault = MR_CSV_FEW_FIELDS, fault_offset = stop;
    else if (field_count > csv->fields + dialect->trailing || !is_empty(csv, text, ends[csv->fields], stop))
        fault = MR_CSV_MANY_FIELDS, fault_offset = ends[csv->fields];
    else if (dialect->leading && !is_empty(csv, text, start, ends[dialect->leading]))
        fault = MR_CSV_UNNAMED;
    if (fault && is_first) {
        set_fault(csv, fault, fault_offset);
        csv->fault_fields = field_count;
    }
    return fault ? NEXT_BATCH : ROW;
}

/* Returns whether a line that has the right field count may still be a comment, a header or an empty row. The first
 * size test matches a header (plus byte order mark and CR), and the second a row of empty quoted fields. */
static inline int may_be_special(const mr_csv *csv, const uint8_t *line, size_t size)
{
    return size - csv->dialect.header.size <= 4 || size <= 3 * (size_t)csv->fields || csv->is_suspect[*line] > 1;
}

/* Fast path: accepts up to `max_rows` consecutive lines that are certainly ordinary rows. Stores the index of each
 * row's first separator in `first`, and returns the row count. */
static size_t plain_rows(const mr_csv *csv, const uint8_t *text, size_t stop, size_t max_rows, uint32_t *restrict first)
{
    const uint32_t *ends = csv->ends, *lines = csv->lines + csv->line, fields = csv->fields;
    uint32_t before = csv->before;
    size_t rows = 0;
    for (; rows < max_rows; rows++, before += fields) {
        uint32_t start = ends[before] + 1;
        if (lines[rows] != before + fields || start >= stop ||
            (csv->is_suspect[text[start]] && may_be_special(csv, text + start, ends[before + fields] - start)))
            break;
        first[rows] = before + 1;
    }
    return rows;
}

/* Collects the next batch of rows from the scanned lines. Stores the index of each row's first separator in `first`,
 * and returns the row count. */
static size_t next_rows(mr_csv *csv, const uint8_t *text, size_t stop, uint32_t *first)
{
    size_t rows = 0;
    csv->has_empty = 0;
    for (;; csv->before = csv->lines[csv->line++]) {
        size_t lines_left = csv->line_count - csv->line,
               max_rows = lines_left < MR_BATCH - rows ? lines_left : MR_BATCH - rows;
        size_t accepted = plain_rows(csv, text, stop, max_rows, first + rows);
        rows += accepted, csv->line += (uint32_t)accepted, csv->before += (uint32_t)accepted * csv->fields;
        if (accepted == max_rows || (uint32_t)(csv->ends[csv->before] + 1) >= stop)
            break;
        line_kind kind = classify_line(csv, text, !rows);
        if (kind == NEXT_BATCH)
            break;
        if (kind == ROW)
            first[rows++] = csv->before + 1;
    }
    return rows;
}

static void count_empty_rows(mr_csv *csv, const row_list *rows)
{
    for (size_t row = 0; row < rows->rows; row++) {
        size_t start = mr_csv_row_start(csv, row), stop = csv->ends[rows->first[row] + csv->fields - 1];
        if (is_empty(csv, rows->text, start, stop))
            add_finding(csv, MR_CSV_EMPTY_ROWS, rows->text, (mr_string){rows->text + start, stop - start}, MR_CSV_ROW);
    }
}

/* Fills a column that the file lacks with nulls. */
static void read_absent(mr_column *column, const row_list *rows)
{
    column->nulls = (uint32_t)rows->rows;
    memset(column->null, 1, rows->rows);
    for (size_t row = 0; row < rows->rows; row++) {
        if (mr_type_is_text(column->type))
            column->strings[row] = (mr_string){rows->text, 0};
        else
            column->numbers[row] = 0;
    }
}

/* Parses all selected columns. At an invalid value, truncates `rows` to the rows before it. */
static void read_columns(mr_csv *csv, row_list *rows)
{
    uint8_t *scratch = csv->spare;
    int irregular = is_irregular(&csv->dialect);
    for (uint32_t c = 0; c < csv->columns; c++) {
        csv->column[c].nulls = 0;
        if (csv->field[c] == csv->fields)
            read_absent(&csv->column[c], rows);
        else if (!mr_type_is_text(csv->column[c].type))
            rows->rows = read_numbers(csv, rows, c);
        else
            rows->rows = irregular ? read_strings(csv, rows, c, &scratch, 1) : read_strings(csv, rows, c, &scratch, 0);
    }
}

/* Rewinds the reader to the scanned row whose first separator has index `first` in csv->ends. */
static void rewind_to_row(mr_csv *csv, uint32_t first)
{
    csv->before = first - 1;
    while (csv->line && csv->lines[csv->line - 1] >= first)
        csv->line--;
}

size_t mr_csv_read(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final)
{
    row_list rows = {text, csv->first, 0};
    /* Scan until there is at least one complete row. */
    while (!(rows.rows = next_rows(csv, text, stop, csv->first))) {
        csv->next = (size_t)(uint32_t)(csv->ends[csv->before] + 1);
        size_t unscanned = len - csv->scanned;
        if (csv->next >= stop)
            csv->fault = MR_CSV_SOUND; /* ignore errors in rows past `stop` */
        if (csv->fault || csv->next >= stop || (final ? !unscanned : unscanned < MR_MASK_LANE))
            return 0;
        if (!scan(csv, text, len, final))
            return 0;
    }
    mr_csv_fault pending_fault = csv->fault; /* found by scan() in a row after this batch */
    size_t pending_offset = csv->fault_at, row_count = rows.rows;
    mr_csv_finding saved_findings[MR_CSV_FINDINGS];
    memcpy(saved_findings, csv->finding, sizeof saved_findings);
    read_columns(csv, &rows);
    if (rows.rows < row_count) {
        /* A value is invalid. Parse the rows before it again, to discard the findings of later rows. */
        rewind_to_row(csv, csv->first[rows.rows]);
        memcpy(csv->finding, saved_findings, sizeof saved_findings);
        read_columns(csv, &rows);
    }
    if (csv->has_empty)
        count_empty_rows(csv, &rows);
    if (rows.rows) /* defer the error: the next call starts at the malformed row and finds it again */
        set_fault(csv, pending_fault, pending_offset);
    csv->next = (size_t)(uint32_t)(csv->ends[csv->before] + 1);
    return rows.rows;
}

size_t mr_csv_skip(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final)
{
    for (;;) {
        while (csv->line < csv->line_count && (uint32_t)(csv->ends[csv->before] + 1) < stop)
            csv->before = csv->lines[csv->line++];
        size_t next = (uint32_t)(csv->ends[csv->before] + 1), unscanned = len - csv->scanned;
        if (next >= stop || next >= len)
            return next < len ? next : len;
        if (csv->fault) {
            const uint8_t *end = memchr(text + next, '\n', len - next);
            if (!end)
                return final ? len : next;
            mr_csv_begin(csv, (size_t)(end + 1 - text));
        } else if ((final ? !unscanned : unscanned < MR_MASK_LANE) || !scan(csv, text, len, final))
            return next;
    }
}
