#include "formats/mr_csv.h"

#include <string.h>

#include "values/mr_float_digits.h"
#include "values/mr_missing.h"
#include "values/mr_number.h"
#include "base/mr_utf8.h"
#include "values/mr_value.h"

#define BEFORE 16 /* bytes before a number that its fast parser may read */
#define BOM "\xEF\xBB\xBF"
#define NUMBER_MAX 64 /* bytes of a number with a decimal comma or thousands separators */

void mr_csv_begin(mr_csv *csv, size_t at)
{
    csv->ends[0] = (uint32_t)at - 1;
    csv->found = 1;
    csv->before = csv->line = csv->line_count = 0;
    csv->next = csv->scanned = at;
    csv->inside = csv->closed = 0;
    csv->edge = 1;
    csv->fault = MR_CSV_SOUND;
    const mr_csv_dialect *dialect = &csv->dialect;
    memset(csv->is_suspect, dialect->leading ? 2 : 0, sizeof csv->is_suspect);
    csv->is_suspect[csv->quote] |= 1;
    if (dialect->header.size)
        csv->is_suspect[*dialect->header.at] |= 1, csv->is_suspect[(uint8_t)*BOM] |= 1;
    csv->is_suspect[csv->delimiter] = csv->is_suspect[dialect->comment] = 2;
}

/* ---- separators ------------------------------------------------------------------------ */

static void set_fault(mr_csv *csv, mr_csv_fault fault, size_t at)
{
    csv->fault = fault;
    csv->fault_at = at;
    csv->fault_column = MR_CSV_ROW;
}

/* Returns the separators of a lane that are not inside quotes. If a quote stands where none may be, sets the fault and
 * returns the separators before it. */
static uint64_t check_quotes(mr_csv *csv, uint64_t separators, uint64_t quotes, const uint8_t *text, size_t at,
                             size_t len)
{
    uint64_t inside = mr_mask_parity(quotes) ^ csv->inside;
    uint64_t opening = quotes & inside, closing = quotes & ~inside;
    separators &= ~inside;
    uint64_t bare = opening & ~((separators | closing) << 1 | csv->edge | csv->closed);
    uint64_t loose = (closing << 1 | csv->closed) & ~(separators | opening);
    for (uint64_t left = loose; left; left &= left - 1) {
        size_t next = at + (size_t)__builtin_ctzll(left);
        if (next >= len || (text[next] == '\r' && (next + 1 >= len || text[next + 1] == '\n')))
            loose &= ~(left & -left); /* the line ends with CR LF */
    }
    csv->inside = 0 - (inside >> 63);
    csv->closed = closing >> 63;
    if (!(bare | loose))
        return separators;
    uint64_t first = (bare | loose) & -(bare | loose);
    set_fault(csv, bare & first ? MR_CSV_BARE_QUOTE : MR_CSV_AFTER_QUOTE, at + (size_t)__builtin_ctzll(first));
    return separators & (first - 1);
}

static int has_quote(const mr_csv *csv, size_t lanes)
{
    uint64_t quotes = 0;
    for (size_t i = 0; i < lanes; i++)
        quotes |= csv->masks[i * MR_MASK_BYTES + 2];
    return csv->quotes && quotes;
}

/* Finds the separators of the lanes whose masks are set, up to the first fault. */
static void add_lanes(mr_csv *csv, size_t lanes, const uint8_t *text, size_t len)
{
    uint64_t *masks = csv->masks;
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

/* Adds the end of a last row that has no LF. */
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

static int is_irregular(const mr_csv_dialect *dialect)
{
    return dialect->escape || dialect->comment || dialect->lazy_quotes || dialect->skip_spaces;
}

typedef struct {
    const uint8_t *at;
    size_t len;
    int final;
} whole_text;

/* Results of the functions below that are no offsets. */
#define UNDECIDED SIZE_MAX        /* more text is needed */
#define NOT_QUOTED (SIZE_MAX - 1) /* the quote is text */
#define FAULTY (SIZE_MAX - 2)

/* Counts the delimiters from an offset to the end of its line, and returns the offset of that end. */
static size_t count_delimiters(const mr_csv *csv, const whole_text *text, size_t at, size_t *count)
{
    for (*count = 0; at < text->len && text->at[at] != '\n'; at++)
        *count += text->at[at] == csv->delimiter;
    return at;
}

/* Whether the line at `row` and the next one are both complete rows if quotes are text. Then a quote in TSV that would
 * join them is a stray one. Returns NOT_QUOTED if so, UNDECIDED, or 0. */
static size_t would_swallow_row(const mr_csv *csv, const whole_text *text, size_t row)
{
    size_t first, second, end = count_delimiters(csv, text, row, &first);
    if (first + 1 != csv->fields)
        return 0;
    if (count_delimiters(csv, text, end + 1, &second) >= text->len && (!text->final || csv->dialect.growing))
        return UNDECIDED;
    return second == first ? NOT_QUOTED : 0;
}

/* Returns the offset of the separator behind the quoted field that opens at `open`, in the row that begins at `row`. */
static size_t quoted_end(mr_csv *csv, const whole_text *text, size_t row, size_t open)
{
    const mr_csv_dialect *dialect = &csv->dialect;
    const uint8_t *at = text->at;
    size_t i = open + 1, len = text->len;
    int is_tsv = dialect->lazy_quotes && csv->delimiter == '\t', checks = is_tsv && csv->fields > 1;
    for (; i < len; i++) {
        if (at[i] == csv->quote || (at[i] == dialect->escape && dialect->escape)) {
            if (i + 1 < len && (at[i + 1] == csv->quote || at[i + 1] == at[i]))
                i++;
            else if (at[i] == csv->quote)
                break;
        } else if (at[i] == '\n' && checks) {
            size_t verdict = would_swallow_row(csv, text, row);
            if (verdict)
                return verdict;
            checks = 0;
        }
    }
    size_t end = i + 1 + (i + 1 < len && at[i + 1] == '\r');
    if (end >= len && !text->final)
        return UNDECIDED;
    if (i >= len) {
        if (is_tsv)
            return dialect->growing ? UNDECIDED : NOT_QUOTED;
        set_fault(csv, MR_CSV_OPEN_QUOTE, open);
        return FAULTY;
    }
    if (end >= len || at[end] == '\n' || (end == i + 1 && at[end] == csv->delimiter))
        return end;
    if (dialect->lazy_quotes)
        return NOT_QUOTED;
    set_fault(csv, MR_CSV_AFTER_QUOTE, i + 1);
    return FAULTY;
}

/* Returns the offset of the separator behind the field at `at`. */
static size_t field_end(mr_csv *csv, const whole_text *text, size_t row, size_t at)
{
    const mr_csv_dialect *dialect = &csv->dialect;
    while (dialect->skip_spaces && at < text->len && text->at[at] == ' ')
        at++;
    if (csv->quotes && at < text->len && text->at[at] == csv->quote) {
        size_t end = quoted_end(csv, text, row, at);
        if (end != NOT_QUOTED)
            return end;
    }
    int is_strict = csv->quotes && !dialect->lazy_quotes;
    for (; at < text->len && text->at[at] != csv->delimiter && text->at[at] != '\n'; at++)
        if (text->at[at] == csv->quote && is_strict) {
            set_fault(csv, MR_CSV_BARE_QUOTE, at);
            return FAULTY;
        }
    return at < text->len || text->final ? at : UNDECIDED;
}

/* Writes the separators of the row at `row` behind the last ones found. Returns the last of them, and sets *fields. */
static size_t find_fields(mr_csv *csv, const whole_text *text, size_t row, size_t *fields)
{
    size_t most = csv->fields + csv->dialect.trailing, end = row - 1;
    *fields = 0;
    do {
        end = field_end(csv, text, row, end + 1);
        if (*fields < most + 2) /* enough to show that a row has too many */
            ++*fields;
        csv->ends[csv->found + *fields - 1] = (uint32_t)end;
    } while (end < text->len && text->at[end] != '\n');
    return end;
}

/* Does the same for a line that begins with the comment byte. A comment is one field, whatever quotes it has. */
static size_t find_comment(mr_csv *csv, const whole_text *text, size_t row, size_t *fields)
{
    size_t delimiters, line_end = count_delimiters(csv, text, row, &delimiters);
    if (line_end >= text->len && !text->final)
        return UNDECIDED;
    if (csv->dialect.keeps_rows) {
        size_t end = find_fields(csv, text, row, fields);
        int is_faulty_row = end == FAULTY && delimiters + 1 == csv->fields;
        if (end == UNDECIDED || is_faulty_row || (end != FAULTY && *fields >= csv->fields))
            return end;
        csv->fault = MR_CSV_SOUND;
    }
    *fields = 1;
    csv->ends[csv->found] = (uint32_t)line_end;
    return line_end;
}

/* Finds the separators of whole rows, from the row behind `ends[0]` on. Returns whether there was a row or a fault. */
static int scan_rows(mr_csv *csv, const whole_text *text)
{
    size_t row = (uint32_t)(csv->ends[0] + 1), until = row + MR_CSV_SCAN;
    csv->found = 1;
    while (row < text->len && row < until) {
        int may_be_comment = csv->dialect.comment && text->at[row] == csv->dialect.comment;
        size_t fields, end = (may_be_comment ? find_comment : find_fields)(csv, text, row, &fields);
        if (end >= FAULTY)
            break;
        csv->found += (uint32_t)fields;
        csv->lines[csv->line_count++] = csv->found - 1;
        row = end + 1;
    }
    csv->scanned = row < text->len ? row : text->len;
    csv->inside = csv->closed = 0;
    csv->edge = 1;
    return csv->line_count || csv->fault;
}

/* Finds the separators of the next bytes. All complete rows have been read. Returns 0 if that needs more text. */
static int scan(mr_csv *csv, const uint8_t *text, size_t len, int final)
{
    const uint8_t wanted[MR_MASK_BYTES] = {csv->delimiter, '\n', csv->quote};
    csv->found -= csv->before;
    memmove(csv->ends, csv->ends + csv->before, csv->found * sizeof *csv->ends);
    csv->before = csv->line = csv->line_count = 0;
    int has_many = csv->found > csv->fields + csv->dialect.trailing; /* so many delimiters, and no line end */
    size_t left = len - csv->scanned < MR_CSV_SCAN ? len - csv->scanned : MR_CSV_SCAN;
    size_t lanes = left / MR_MASK_LANE, rest = left % MR_MASK_LANE;
    csv->mask(text + csv->scanned, lanes, wanted, csv->masks);
    if (has_many || (is_irregular(&csv->dialect) && (rest || has_quote(csv, lanes))))
        return scan_rows(csv, &(whole_text){text, len, final});
    add_lanes(csv, lanes, text, len);
    if (!final || csv->fault || csv->scanned + rest < len)
        return 1;
    if (rest) { /* the page after the text may not exist */
        uint8_t lane[MR_MASK_LANE] = {0};
        memcpy(lane, text + csv->scanned, rest);
        csv->mask(lane, 1, wanted, csv->masks);
        for (unsigned b = 0; b < MR_MASK_BYTES; b++)
            csv->masks[b] &= ((uint64_t)1 << rest) - 1;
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

/* Returns the text of a field. `last`: it is the last of its row, so a CR may be behind it. */
static inline mr_string field_at(const mr_csv *csv, const row_list *rows, size_t row, uint32_t field, int last)
{
    const uint32_t *end = csv->ends + rows->first[row] + field;
    uint32_t start = end[-1] + 1, stop = *end;
    if (last && stop > start && rows->text[stop - 1] == '\r')
        stop--;
    return (mr_string){rows->text + start, stop - start};
}

static int is_null(const mr_csv *csv, mr_string text)
{
    if (!text.size)
        return 1;
    for (uint32_t i = 0; i < csv->null_texts; i++)
        if (csv->nulls[i].size == text.size && !memcmp(csv->nulls[i].at, text.at, text.size))
            return 1;
    return 0;
}

static void set_null(mr_column *column, size_t row, size_t rows)
{
    if (!column->nulls++)
        memset(column->null, 0, rows);
    column->null[row] = 1;
}

static void add_finding(mr_csv *csv, mr_csv_finding_kind kind, const uint8_t *text, mr_string found, uint32_t column)
{
    mr_csv_finding *finding = &csv->finding[kind];
    size_t at = (size_t)(found.at - text);
    if (!finding->count++ || at < finding->at)
        *finding = (mr_csv_finding){finding->count, at, found.size, column};
}

/* Whether a text would lose something as a number. */
static inline int would_lose(mr_string text)
{
    return (text.size && *text.at == '+') || mr_has_leading_zeros(text);
}

static int is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

/* Returns the size of the thousands separator at an offset of a text, or 0 if there is none. */
static size_t thousands_at(uint8_t separator, mr_string text, size_t at)
{
    size_t left = text.size - at;
    if (separator == ' ' && left >= 2 && !memcmp(text.at + at, "\xC2\xA0", 2))
        return 2;
    if (separator == ' ' && left >= 3 && !memcmp(text.at + at, "\xE2\x80\xAF", 3))
        return 3;
    return separator && text.at[at] == separator;
}

/* Returns a number with a point and without thousands separators, in `room` if that changes it; empty if it is none. */
static mr_string plain_number(mr_csv_separators separators, mr_string text, uint8_t room[NUMBER_MAX])
{
    const mr_string none = {text.at, 0};
    if (!separators.decimal && !separators.thousands)
        return text;
    if (text.size > NUMBER_MAX)
        return none;
    size_t size = 0, digits = 0, groups = 0, i = 0, gap;
    if (text.size && (*text.at == '-' || *text.at == '+'))
        room[size++] = text.at[i++];
    for (; i < text.size; i++) {
        if (is_digit(text.at[i])) {
            room[size++] = text.at[i];
            digits++;
        } else if ((gap = thousands_at(separators.thousands, text, i))) {
            if (groups++ ? digits != 3 : digits < 1 || digits > 3)
                return none;
            digits = 0;
            i += gap - 1;
        } else
            break;
    }
    if (groups && digits != 3)
        return none;
    for (; i < text.size; i++) {
        if (separators.decimal && text.at[i] == '.')
            return none;
        room[size++] = separators.decimal && text.at[i] == separators.decimal ? '.' : text.at[i];
    }
    return (mr_string){room, size};
}

unsigned mr_csv_classify(mr_csv_separators separators, mr_string text)
{
    uint8_t room[NUMBER_MAX];
    mr_string number = plain_number(separators, mr_trimmed(text), room);
    int64_t whole;
    double real;
    if (mr_has_leading_zeros(number))
        return MR_CSV_IS_TEXT;
    unsigned plus = number.size && *number.at == '+' ? MR_CSV_IS_CODE : 0;
    mr_status status = mr_int64_parse(number.at, number.size, &whole);
    if (status == MR_OK)
        return MR_CSV_IS_INT | plus | (whole > (int64_t)1 << 53 || whole < -((int64_t)1 << 53) ? MR_CSV_IS_LONG : 0);
    int has_point = number.size && memchr(number.at, '.', number.size);
    size_t digits = 0;
    while (digits < number.size && (is_digit(number.at[digits]) || (!digits && (plus || *number.at == '-'))))
        digits++;
    if (digits == number.size || mr_float64_parse(number.at, number.size, &real) != MR_OK)
        return mr_is_missing(text) ? MR_CSV_IS_MISSING : MR_CSV_IS_TEXT;
    if (real - real != 0)
        return MR_CSV_IS_NOT_FINITE;
    /* An exponent without a sign behind an int is more often a code, such as 12E3 or a hash, than a number. */
    if (!has_point && digits + 1 < number.size && is_digit(number.at[digits + 1]) && is_digit(*number.at) &&
        (number.at[digits] == 'E' || digits > 2))
        return MR_CSV_IS_FLOAT | MR_CSV_IS_CODE;
    size_t end = digits + 1;
    while (end < number.size && is_digit(number.at[end]))
        end++;
    plus |= mr_float_loses_digits(number, real) ? MR_CSV_IS_LONG : 0;
    return MR_CSV_IS_FLOAT | plus | (has_point && end > digits + 2 && number.at[end - 1] == '0' ? MR_CSV_IS_PADDED : 0);
}

/* Whether a copy writes other digits than a float's text has, as far as the bits of `guessed` ask for that. */
static inline int is_respelled(unsigned guessed, mr_string plain, uint64_t bits)
{
    double value;
    memcpy(&value, &bits, sizeof value);
    if (guessed & MR_CSV_EXACT && plain.size > MR_FLOAT_DIGITS_KEPT && mr_float_loses_digits(plain, value))
        return 1;
    return guessed & MR_CSV_SHORTEST && plain.at[plain.size - 1] == '0' &&
           mr_csv_classify((mr_csv_separators){0}, plain) & MR_CSV_IS_PADDED;
}

/* The types between which loops are chosen. */
typedef enum { FLOATS, INTS, OTHERS } number_kind;

static number_kind kind_of(mr_type type)
{
    return type == MR_TYPE_INT ? INTS : type == MR_TYPE_FLOAT ? FLOATS : OTHERS;
}

/* Writes the bits of a number. `behind`: BEFORE bytes before the text may be read, which is faster. */
static inline mr_status parse(mr_string text, int is_int, int behind, uint64_t *bits)
{
    int64_t whole = 0;
    double real = 0;
    mr_status status;
    if (is_int)
        status =
            behind ? mr_int64_parse_before(text.at, text.size, &whole) : mr_int64_parse(text.at, text.size, &whole);
    else
        status =
            behind ? mr_float64_parse_before(text.at, text.size, &real) : mr_float64_parse(text.at, text.size, &real);
    if (is_int)
        memcpy(bits, &whole, sizeof *bits);
    else
        memcpy(bits, &real, sizeof *bits);
    return status;
}

/* Reads a value that may be null, be quoted, or have blanks around it. */
static mr_csv_fault read_number_apart(mr_csv *csv, const row_list *rows, uint32_t index, mr_string text, size_t row)
{
    mr_column *column = &csv->column[index];
    unsigned guessed = csv->guessed[index];
    uint8_t room[NUMBER_MAX];
    column->numbers[row] = 0;
    int is_none = is_null(csv, text);
    text = mr_trimmed(text);
    if (csv->quotes && text.size > 1 && *text.at == csv->quote && text.at[text.size - 1] == csv->quote)
        text = mr_trimmed((mr_string){text.at + 1, text.size - 2});
    if (is_none || is_null(csv, text)) {
        set_null(column, row, rows->rows);
        return MR_CSV_SOUND;
    }
    int is_number = kind_of(column->type) != OTHERS || mr_type_is_decimal(column->type);
    mr_string plain = is_number ? plain_number(csv->separators[index], text, room) : text;
    if (guessed && (guessed & MR_CSV_GAPS ? mr_has_leading_zeros(plain) : would_lose(plain)))
        return MR_CSV_ZEROS_FIRST;
    int64_t value = 0;
    mr_status status = kind_of(column->type) == OTHERS
                           ? mr_value_read(column, plain, &value)
                           : parse(plain, column->type == MR_TYPE_INT, 0, (uint64_t *)&value);
    if (status == MR_OK) {
        column->numbers[row] = (uint64_t)value;
        if (guessed && (*text.at == '+' || is_respelled(guessed, plain, (uint64_t)value)))
            add_finding(csv, MR_CSV_RESPELLED, rows->text, text, index);
        return MR_CSV_SOUND;
    }
    if (!(guessed & MR_CSV_GAPS) || !mr_is_missing(text))
        return status == MR_OVERFLOW ? MR_CSV_TOO_LARGE : MR_CSV_NOT_A_NUMBER;
    add_finding(csv, MR_CSV_MARKERS, rows->text, text, index);
    set_null(column, row, rows->rows);
    return MR_CSV_SOUND;
}

/* Whether a float may have zeros at its end. */
static inline int may_be_padded(mr_string text)
{
    const uint8_t *end = text.at + text.size;
    return (end[-1] == '0') & (end[-2] != '.');
}

/* Reads plain numbers from a row on, and returns the first row that needs more. The loop has no call, so all that it
 * needs stays in registers. The row must begin behind the first BEFORE bytes. */
static inline __attribute__((always_inline)) size_t read_plain(const mr_csv *csv, const row_list *rows, uint32_t column,
                                                               size_t row, number_kind kind, int last)
{
    const uint32_t *ends = csv->ends + csv->field[column], *first = rows->first;
    const uint8_t *text = rows->text;
    uint64_t *numbers = csv->column[column].numbers;
    int guessed = csv->guessed[column];
    if (csv->numbers) {
        mr_csv_numbers short_ones = {text, ends, first, kind == FLOATS, last, guessed, guessed & MR_CSV_SHORTEST};
        row = csv->numbers(&short_ones, row, rows->rows, numbers);
    }
    for (size_t count = rows->rows; row < count; row++) {
        const uint32_t *end = ends + first[row];
        uint32_t start = end[-1] + 1, stop = *end;
        mr_string field = {text + start, stop - start - (last && stop > start && text[stop - 1] == '\r')};
        int64_t whole = 0;
        double real = 0;
        if (kind == INTS ? !MR_INT64_READ(field.at, field.size, &whole) : !MR_FLOAT64_READ(field.at, field.size, &real))
            break;
        if (guessed && field.at[*field.at == '-'] == '0' && mr_has_leading_zeros(field))
            break;
        if (kind == FLOATS && guessed & MR_CSV_SHORTEST && may_be_padded(field))
            break;
        memcpy(&numbers[row], kind == INTS ? (void *)&whole : (void *)&real, sizeof *numbers);
    }
    return row;
}

/* Reads a column without text; returns the first faulty row, or the number of rows. The last two arguments are
 * constants for the compiler, so that the loop does not test them. */
static inline __attribute__((always_inline)) size_t read_typed(mr_csv *csv, const row_list *rows, uint32_t column,
                                                               number_kind kind, int last)
{
    mr_column *into = &csv->column[column];
    uint32_t field = csv->field[column];
    unsigned guessed = csv->guessed[column];
    int is_plain = !csv->null_texts && !csv->separators[column].decimal && !csv->separators[column].thousands;
    mr_string before = {0, 0};
    for (size_t row = 0; row < rows->rows; row++) {
        if (kind != OTHERS && is_plain && (uint32_t)(csv->ends[rows->first[row] - 1] + 1) >= BEFORE &&
            (row = read_plain(csv, rows, column, row, kind, last)) == rows->rows)
            break;
        mr_string text = field_at(csv, rows, row, field, last);
        if (kind == OTHERS) { /* times often come again, and take long to read */
            if (text.size && text.size == before.size && !memcmp(text.at, before.at, text.size) &&
                !(into->nulls && into->null[row - 1])) {
                into->numbers[row] = into->numbers[row - 1];
                continue;
            }
            before = text;
        }
        if (kind != OTHERS && (size_t)(text.at - rows->text) >= BEFORE && !(guessed && would_lose(text))) {
            if (__builtin_expect(parse(text, kind == INTS, 1, &into->numbers[row]) == MR_OK, 1) && is_plain) {
                if (kind == FLOATS && is_respelled(guessed, text, into->numbers[row]))
                    add_finding(csv, MR_CSV_RESPELLED, rows->text, text, column);
                continue;
            }
        }
        mr_csv_fault fault = read_number_apart(csv, rows, column, text, row);
        if (fault) {
            csv->fault = fault;
            csv->fault_at = (size_t)(text.at - rows->text);
            csv->fault_column = column;
            return row;
        }
    }
    return rows->rows;
}

static size_t read_numbers(mr_csv *csv, const row_list *rows, uint32_t column)
{
    int last = csv->field[column] + 1 == csv->fields;
    switch (kind_of(csv->column[column].type)) {
    case INTS:
        return last ? read_typed(csv, rows, column, INTS, 1) : read_typed(csv, rows, column, INTS, 0);
    case FLOATS:
        return last ? read_typed(csv, rows, column, FLOATS, 1) : read_typed(csv, rows, column, FLOATS, 0);
    default:
        return read_typed(csv, rows, column, OTHERS, last);
    }
}

/* Returns the value of a quoted field. If there are quotes in it, the value is in `spare`. */
static mr_string unquoted(const mr_csv *csv, mr_string text, uint8_t **spare)
{
    const uint8_t *at = text.at + 1, *end = text.at + text.size - 1;
    const uint8_t *quote = memchr(at, csv->quote, (size_t)(end - at));
    if (!quote)
        return (mr_string){at, (size_t)(end - at)};
    uint8_t *to = *spare;
    for (; quote; quote = memchr(at, csv->quote, (size_t)(end - at))) { /* one of two quotes is left out */
        size_t size = (size_t)(quote + 1 - at);
        memcpy(to, at, size);
        to += size;
        at = quote + 2;
    }
    memcpy(to, at, (size_t)(end - at));
    to += end - at;
    mr_string made = {*spare, (size_t)(to - *spare)};
    *spare = to;
    return made;
}

/* The same in a dialect with escapes or lazy quotes, where a field that is not well-formed is its own value. */
static mr_string unescaped(const mr_csv *csv, mr_string text, uint8_t **spare)
{
    uint8_t *to = *spare, escape = csv->dialect.escape ? csv->dialect.escape : csv->quote;
    for (size_t i = 1; i < text.size; i++) {
        uint8_t byte = text.at[i];
        if (byte == csv->quote && i + 1 == text.size) {
            mr_string made = {*spare, (size_t)(to - *spare)};
            *spare = to;
            return made;
        }
        int is_special = byte == csv->quote || byte == escape;
        if (is_special && i + 1 < text.size && (text.at[i + 1] == csv->quote || text.at[i + 1] == byte))
            byte = text.at[++i];
        else if (byte == csv->quote)
            break;
        *to++ = byte;
    }
    return text;
}

/* Whether a string of 1 to 16 bytes has a byte. */
static inline int has_byte(const uint8_t *at, size_t size, uint8_t byte)
{
    const uint64_t ones = 0x0101010101010101ull;
    uint64_t first, last;
    mr_bytes_ends(at, size, &first, &last);
    first ^= byte * ones, last ^= byte * ones;
    return ((((first - ones) & ~first) | ((last - ones) & ~last)) & ones << 7) != 0;
}

/* Reads strings that are ASCII, not null, and either unquoted or short and without inner quotes, from a row on. Returns
 * the first row that may need more. The row must begin behind the first BEFORE bytes, because a field is checked in
 * pieces of that size, of which the first may begin before it. */
static size_t read_plain_strings(const mr_csv *csv, const row_list *rows, uint32_t column, size_t row)
{
    const uint32_t *ends = csv->ends + csv->field[column], *first = rows->first;
    const uint8_t *text = rows->text;
    const int last = csv->field[column] + 1 == csv->fields, quote = csv->quotes ? csv->quote : -1;
    mr_string *strings = csv->column[column].strings;
    for (size_t count = rows->rows; row < count; row++) {
        const uint32_t *end = ends + first[row];
        size_t start = end[-1] + 1, stop = *end - (last && *end > start && text[*end - 1] == '\r');
        uint64_t bytes = 0;
        for (size_t at = stop; at > start; at -= BEFORE)
            bytes |= mr_bytes_load(text + at - 8, 8) | mr_bytes_load(text + at - BEFORE, 8);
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

static inline __attribute__((always_inline)) size_t read_strings(mr_csv *csv, const row_list *rows, uint32_t column,
                                                                 uint8_t **spare, int irregular)
{
    mr_column *into = &csv->column[column];
    uint32_t field = csv->field[column];
    int last = field + 1 == csv->fields, is_binary = into->type == MR_TYPE_BINARY;
    size_t plain_from = irregular || csv->null_texts ? SIZE_MAX : 0;
    for (size_t row = 0; row < rows->rows; row++) {
        if (row >= plain_from && (uint32_t)(csv->ends[rows->first[row] - 1] + 1) >= BEFORE) {
            size_t stop = read_plain_strings(csv, rows, column, row);
            plain_from = stop == row ? row + 16 : 0; /* where plain strings are rare, trying costs more than it saves */
            if ((row = stop) == rows->rows)
                break;
        }
        mr_string text = field_at(csv, rows, row, field, last);
        while (irregular && csv->dialect.skip_spaces && text.size && *text.at == ' ')
            text = (mr_string){text.at + 1, text.size - 1};
        into->strings[row] = text;
        if (csv->quotes && text.size && *text.at == csv->quote) {
            into->strings[row] = irregular ? unescaped(csv, text, spare) : unquoted(csv, text, spare);
        } else if (!text.size || (csv->null_texts && is_null(csv, text))) {
            into->strings[row].size = 0;
            set_null(into, row, rows->rows);
        }
        size_t valid = is_binary ? text.size : mr_utf8_valid(text.at, text.size);
        if (valid < text.size) {
            csv->fault = MR_CSV_NOT_UTF8;
            csv->fault_at = (size_t)(text.at - rows->text) + valid;
            csv->fault_column = column;
            return row;
        }
    }
    return rows->rows;
}

/* ---- rows ------------------------------------------------------------------------------ */

/* Whether bytes have nothing but delimiters, blanks and empty quoted fields. */
static int is_empty(const mr_csv *csv, const uint8_t *text, size_t at, size_t stop)
{
    for (; at < stop; at++) {
        if (csv->quotes && text[at] == csv->quote && at + 1 < stop && text[at + 1] == csv->quote &&
            (at + 2 == stop || text[at + 2] != csv->quote))
            at++;
        else if (text[at] != csv->delimiter && text[at] != ' ' && text[at] != '\r')
            return 0;
    }
    return 1;
}

static int is_blank(mr_string line)
{
    return !mr_trimmed(line).size;
}

static int is_header(const mr_csv *csv, mr_string line)
{
    mr_string header = csv->dialect.header;
    if (line.size == header.size + 3 && !memcmp(line.at, BOM, 3))
        line = (mr_string){line.at + 3, header.size};
    return line.size == header.size && header.size && !memcmp(line.at, header.at, header.size);
}

typedef enum { ROW, LEFT_OUT, NEXT_BATCH } line_kind;

/* Decides what the next line is. What is counted or is a fault must be the first line of a batch, because only such a
 * line is never looked at again. */
static line_kind examine(mr_csv *csv, const uint8_t *text, int is_first)
{
    const mr_csv_dialect *dialect = &csv->dialect;
    const uint32_t *ends = csv->ends + csv->before;
    uint32_t start = ends[0] + 1, found = csv->lines[csv->line] - csv->before, stop = ends[found];
    mr_string line = {text + start, stop - start - (stop > start && text[stop - 1] == '\r')};
    int has_all_fields = found >= csv->fields && found <= csv->fields + dialect->trailing &&
                         is_empty(csv, text, ends[csv->fields], stop);
    int is_comment =
        dialect->comment && line.size && *line.at == dialect->comment && !(dialect->keeps_rows && has_all_fields);
    if (is_comment || is_header(csv, line)) {
        if (is_first)
            add_finding(csv, is_comment ? MR_CSV_COMMENTS : MR_CSV_HEADERS, text, line, MR_CSV_ROW);
        return is_first ? LEFT_OUT : NEXT_BATCH;
    }
    if (found != csv->fields && is_blank(line) && (found == 1 || found > csv->fields))
        return LEFT_OUT;
    if (found > 1 && is_empty(csv, text, start, stop)) {
        if (dialect->drop_empty)
            return LEFT_OUT;
        csv->has_empty = 1;
    }
    mr_csv_fault fault = MR_CSV_SOUND;
    size_t at = start;
    if (found < csv->fields)
        fault = MR_CSV_FEW_FIELDS, at = stop;
    else if (found > csv->fields + dialect->trailing || !is_empty(csv, text, ends[csv->fields], stop))
        fault = MR_CSV_MANY_FIELDS, at = ends[csv->fields];
    else if (dialect->leading && !is_empty(csv, text, start, ends[dialect->leading]))
        fault = MR_CSV_UNNAMED;
    if (fault && is_first) {
        set_fault(csv, fault, at);
        csv->fault_fields = found;
    }
    return fault ? NEXT_BATCH : ROW;
}

/* Whether a line of the right number of fields may be no ordinary row, although its first byte suggests that. */
static inline int may_be_special(const mr_csv *csv, const uint8_t *line, size_t size)
{
    return size - csv->dialect.header.size <= 4 || size <= 3 * (size_t)csv->fields || csv->is_suspect[*line] > 1;
}

/* Writes the first separators of the next lines that are certainly rows, at most `most`. Returns how many. */
static size_t plain_rows(const mr_csv *csv, const uint8_t *text, size_t stop, size_t most, uint32_t *restrict first)
{
    const uint32_t *ends = csv->ends, *lines = csv->lines + csv->line, fields = csv->fields;
    uint32_t before = csv->before;
    size_t rows = 0;
    for (; rows < most; rows++, before += fields) {
        uint32_t start = ends[before] + 1;
        if (lines[rows] != before + fields || start >= stop ||
            (csv->is_suspect[text[start]] && may_be_special(csv, text + start, ends[before + fields] - start)))
            break;
        first[rows] = before + 1;
    }
    return rows;
}

/* Finds the next rows among the complete lines, and returns how many there are. */
static size_t next_rows(mr_csv *csv, const uint8_t *text, size_t stop, uint32_t *first)
{
    size_t rows = 0;
    csv->has_empty = 0;
    for (;; csv->before = csv->lines[csv->line++]) {
        size_t left = csv->line_count - csv->line, most = left < MR_BATCH - rows ? left : MR_BATCH - rows;
        size_t plain = plain_rows(csv, text, stop, most, first + rows);
        rows += plain, csv->line += (uint32_t)plain, csv->before += (uint32_t)plain * csv->fields;
        if (plain == most || (uint32_t)(csv->ends[csv->before] + 1) >= stop)
            break;
        line_kind kind = examine(csv, text, !rows);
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

/* Fills a column that the file lacks. */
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

/* Reads the values of rows. After a faulty row, only the rows before it count. */
static void read_columns(mr_csv *csv, row_list *rows)
{
    uint8_t *spare = csv->spare;
    int irregular = is_irregular(&csv->dialect);
    for (uint32_t c = 0; c < csv->columns; c++) {
        csv->column[c].nulls = 0;
        if (csv->field[c] == csv->fields)
            read_absent(&csv->column[c], rows);
        else if (!mr_type_is_text(csv->column[c].type))
            rows->rows = read_numbers(csv, rows, c);
        else
            rows->rows = irregular ? read_strings(csv, rows, c, &spare, 1) : read_strings(csv, rows, c, &spare, 0);
    }
}

/* Goes back to a row that was found. */
static void go_back(mr_csv *csv, uint32_t first)
{
    csv->before = first - 1;
    while (csv->line && csv->lines[csv->line - 1] >= first)
        csv->line--;
}

size_t mr_csv_read(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final)
{
    row_list rows = {text, csv->first, 0};
    while (!(rows.rows = next_rows(csv, text, stop, csv->first))) {
        csv->next = (size_t)(uint32_t)(csv->ends[csv->before] + 1);
        size_t left = len - csv->scanned;
        if (csv->next >= stop)
            csv->fault = MR_CSV_SOUND; /* of a row that is not wanted */
        if (csv->fault || csv->next >= stop || (final ? !left : left < MR_MASK_LANE))
            return 0;
        if (!scan(csv, text, len, final))
            return 0;
    }
    mr_csv_fault later = csv->fault; /* scan() found it, in a row behind these */
    size_t later_at = csv->fault_at, found = rows.rows;
    mr_csv_finding before[MR_CSV_FINDINGS];
    memcpy(before, csv->finding, sizeof before);
    read_columns(csv, &rows);
    if (rows.rows < found) {
        go_back(csv, csv->first[rows.rows]);
        memcpy(csv->finding, before, sizeof before); /* some may be of rows behind the faulty one */
        read_columns(csv, &rows);
    }
    if (csv->has_empty)
        count_empty_rows(csv, &rows);
    if (rows.rows) /* the next call finds the faulty row again, as its first */
        set_fault(csv, later, later_at);
    csv->next = (size_t)(uint32_t)(csv->ends[csv->before] + 1);
    return rows.rows;
}

size_t mr_csv_skip(mr_csv *csv, const uint8_t *text, size_t len, size_t stop, int final)
{
    for (;;) {
        while (csv->line < csv->line_count && (uint32_t)(csv->ends[csv->before] + 1) < stop)
            csv->before = csv->lines[csv->line++];
        size_t next = (uint32_t)(csv->ends[csv->before] + 1), left = len - csv->scanned;
        if (next >= stop || next >= len)
            return next < len ? next : len;
        if (csv->fault) {
            const uint8_t *end = memchr(text + next, '\n', len - next);
            if (!end)
                return final ? len : next;
            mr_csv_begin(csv, (size_t)(end + 1 - text));
        } else if ((final ? !left : left < MR_MASK_LANE) || !scan(csv, text, len, final))
            return next;
    }
}
