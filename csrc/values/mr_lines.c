#include "values/mr_lines.h"

#include <string.h>

#include "values/mr_base64.h"
#include "base/mr_bytes.h"
#include "values/mr_number_format.h"
#include "values/mr_value.h"

#define EACH(byte) (0x0101010101010101ull * (byte)) /* the same byte in all eight */
#define VALUE_MAX (MR_FLOAT64_CHARS > MR_VALUE_CHARS ? MR_FLOAT64_CHARS : MR_VALUE_CHARS)
#define CELLS 512    /* that are filled at a time, inside the L1 cache */
#define LONG_TEXT 64 /* bytes from which a search for the next quote pays */
#define NO_CELL 255  /* as the size of a cell: the field is written directly */

/* Returns the most bytes that a row takes without the texts that fit no cell. */
static size_t size_without_text(const mr_lines_style *style, uint32_t count)
{
    size_t size = 2 + (size_t)count * (VALUE_MAX + 5);
    for (uint32_t c = 0; style->form == MR_LINES_JSON && c < count; c++)
        size += style->before[c].size;
    return size;
}

/* Returns the most bytes that the texts of a row take. */
static size_t size_of_text(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t row)
{
    size_t size = 0, most = style->form == MR_LINES_JSON ? sizeof "\\u0000" - 1 : 2; /* for a byte of text */
    for (uint32_t c = 0; c < count; c++)
        size += mr_type_is_text(columns[c].type) ? columns[c].strings[row].size : 0;
    return most * size;
}

static uint8_t *put_escaped(uint8_t *out, mr_string text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.at[i];
        if (byte == '\\' || byte == '\t' || byte == '\n') {
            *out++ = '\\';
            byte = byte == '\\' ? '\\' : byte == '\t' ? 't' : 'n';
        }
        *out++ = byte;
    }
    return out;
}

/* Returns 0 if none of eight bytes is this one. */
static inline uint64_t find8(uint64_t bytes, uint8_t byte)
{
    bytes ^= EACH(byte);
    return (bytes - EACH(1)) & ~bytes & EACH(0x80);
}

static inline uint64_t find_special(uint64_t bytes, const mr_lines_style *style)
{
    return find8(bytes, style->delimiter) | find8(bytes, style->quote) | find8(bytes, '\n') | find8(bytes, '\r');
}

/* Copies a text, in words that may overlap. Returns whether it needs quotes. */
static int copy_plain(uint8_t *out, mr_string text, const mr_lines_style *style)
{
    uint64_t bytes = 0, found = 0;
    if (text.size >= sizeof bytes) {
        for (size_t i = 0, last = text.size - sizeof bytes;; i = i + sizeof bytes < last ? i + sizeof bytes : last) {
            memcpy(&bytes, text.at + i, sizeof bytes);
            memcpy(out + i, &bytes, sizeof bytes);
            found |= find_special(bytes, style);
            if (i == last)
                return found != 0;
        }
    }
    uint32_t first, last;
    if (text.size >= sizeof first) {
        memcpy(&first, text.at, sizeof first);
        memcpy(&last, text.at + text.size - sizeof last, sizeof last);
        memcpy(out, &first, sizeof first);
        memcpy(out + text.size - sizeof last, &last, sizeof last);
        return find_special(first | (uint64_t)last << 32, style) != 0;
    }
    for (size_t i = 0; i < text.size; i++)
        bytes = bytes << 8 | (out[i] = text.at[i]);
    return !text.size || find_special(bytes, style);
}

static uint8_t *put_quoted(uint8_t *out, mr_string text, const mr_lines_style *style)
{
    if (!copy_plain(out, text, style))
        return out + text.size;
    *out++ = style->quote;
    size_t i = 0;
    while (text.size - i >= LONG_TEXT) {
        const uint8_t *quote = memchr(text.at + i, style->quote, text.size - i);
        const size_t size = quote ? (size_t)(quote + 1 - text.at) - i : text.size - i;
        mr_bytes_copy(out, text.at + i, size);
        out += size;
        i += size;
        if (quote)
            *out++ = style->quote;
    }
    for (; i < text.size; i++) {
        if (text.at[i] == style->quote)
            *out++ = style->quote;
        *out++ = text.at[i];
    }
    *out++ = style->quote;
    return out;
}

static const char letters[32] = {['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r'};

size_t mr_lines_json_size(mr_type type, mr_string text)
{
    size_t size = text.size + 2;
    if (type == MR_TYPE_BINARY)
        return mr_base64_size(text.size) + 2;
    for (size_t i = 0; i < text.size; i++)
        size += text.at[i] < ' ' ? (letters[text.at[i]] ? 1 : 5) : text.at[i] == '"' || text.at[i] == '\\';
    return size;
}

static inline uint8_t *put_json_byte(uint8_t *out, uint8_t byte)
{
    static const char digits[] = "0123456789abcdef";
    if (byte >= ' ' && byte != '"' && byte != '\\') {
        *out = byte;
        return out + 1;
    }
    *out++ = '\\';
    if (byte >= ' ' || letters[byte]) {
        *out = byte >= ' ' ? byte : (uint8_t)letters[byte];
        return out + 1;
    }
    memcpy(out, "u00", 3);
    out[3] = (uint8_t)digits[byte >> 4];
    out[4] = (uint8_t)digits[byte & 15];
    return out + 5;
}

typedef uint8_t byte_vector __attribute__((vector_size(16))); /* SSE2 or NEON, which need no dispatch */

/* Copies the bytes before the first that JSON escapes, sixteen at a time, and returns their number. It leaves a rest of
 * less than sixteen to the caller, and may write further bytes of `out`, but not beyond `size`. */
static inline size_t copy_unescaped(uint8_t *out, const uint8_t *text, size_t size)
{
    size_t copied = 0;
    for (; size - copied >= sizeof(byte_vector); copied += sizeof(byte_vector)) {
        byte_vector bytes;
        memcpy(&bytes, text + copied, sizeof bytes);
        memcpy(out + copied, &bytes, sizeof bytes);
        const byte_vector is_escaped = (byte_vector)((bytes < ' ') | (bytes == '"') | (bytes == '\\'));
        uint64_t halves[2];
        memcpy(halves, &is_escaped, sizeof halves);
        if (halves[0] | halves[1]) {
            const size_t half = !halves[0];
            return copied + 8 * half + (size_t)__builtin_ctzll(halves[half]) / 8;
        }
    }
    return copied;
}

uint8_t *mr_lines_put_json(uint8_t *out, mr_type type, mr_string text)
{
    *out++ = '"';
    if (type == MR_TYPE_BINARY) {
        out = mr_base64_put(out, text);
        text.size = 0;
    }
    size_t i = 0;
    while (text.size - i > sizeof(byte_vector)) {
        const size_t copied = copy_unescaped(out, text.at + i, text.size - i - 1); /* leaves a byte for the next line */
        out = put_json_byte(out + copied, text.at[i + copied]);
        i += copied + 1;
    }
    for (; i < text.size; i++)
        out = put_json_byte(out, text.at[i]);
    *out++ = '"';
    return out;
}

static uint8_t *put_word(uint8_t *out, const char *word)
{
    size_t size = strlen(word);
    memcpy(out, word, size);
    return out + size;
}

uint8_t *mr_lines_put_value(uint8_t *out, mr_type type, int64_t value, int is_json)
{
    int quoted = is_json && (type == MR_TYPE_DATE || type == MR_TYPE_TIMESTAMP);
    if (quoted)
        *out++ = '"';
    out += mr_value_format(type, value, out);
    if (quoted)
        *out++ = '"';
    return out;
}

static uint8_t *put_field(uint8_t *out, const mr_lines_style *style, const mr_column *column, size_t row)
{
    static const char *const nulls[] = {"", "\\N", "null"};
    if (column->nulls && column->null[row])
        return put_word(out, nulls[style->form]);
    if (mr_type_is_text(column->type)) {
        mr_string text = column->strings[row];
        if (style->form == MR_LINES_JSON && column->type == MR_TYPE_JSON) {
            memcpy(out, text.at, text.size);
            return out + text.size;
        }
        return style->form == MR_LINES_CSV   ? put_quoted(out, text, style)
               : style->form == MR_LINES_TSV ? put_escaped(out, text)
                                             : mr_lines_put_json(out, column->type, text);
    }
    if (column->type == MR_TYPE_INT)
        return out + mr_int64_format((int64_t)column->numbers[row], out);
    if (column->type != MR_TYPE_FLOAT)
        return mr_lines_put_value(out, column->type, (int64_t)column->numbers[row], style->form == MR_LINES_JSON);
    double real;
    memcpy(&real, &column->numbers[row], sizeof real);
    if (style->form == MR_LINES_JSON && real - real != 0)
        return put_word(out, nulls[style->form]);
    return out + mr_float64_format(real, out);
}

/* Copies short strings that need no quotes. They are searched afterwards, together, with vector instructions. */
static void fill_csv_strings(const mr_string *strings, size_t n, const mr_lines_style *style, uint8_t *cells,
                             uint8_t *restrict sizes)
{
    const uint8_t delimiter = style->delimiter, quote = style->quote;
    uint8_t found = 0;
    memset(cells, 0, n * MR_CELL);
    for (size_t i = 0; i < n; i++) {
        const mr_string text = strings[i];
        sizes[i] = text.size - 1 < MR_CELL - 1 ? (uint8_t)text.size : NO_CELL;
        if (sizes[i] != NO_CELL)
            mr_bytes_copy(cells + i * MR_CELL, text.at, text.size);
    }
    for (size_t at = 0; at < n * MR_CELL; at++)
        found |=
            (uint8_t)-((cells[at] == delimiter) | (cells[at] == quote) | (cells[at] == '\n') | (cells[at] == '\r'));
    for (size_t i = 0; found && i < n; i++)
        if (sizes[i] != NO_CELL && copy_plain(cells + i * MR_CELL, strings[i], style))
            sizes[i] = NO_CELL;
}

/* Formats truth values, decimals or times. A repeated one is copied: the rows of a window all have its bounds. */
static void fill_values(const mr_column *column, size_t first, size_t n, int is_json, uint8_t *cells, uint8_t *sizes)
{
    const uint64_t *numbers = column->numbers + first;
    for (size_t i = 0; i < n; i++, cells += MR_CELL) {
        if (i && numbers[i] == numbers[i - 1]) {
            memcpy(cells, cells - MR_CELL, MR_CELL);
            sizes[i] = sizes[i - 1];
            continue;
        }
        const size_t size = (size_t)(mr_lines_put_value(cells, column->type, (int64_t)numbers[i], is_json) - cells);
        sizes[i] = size < MR_CELL ? (uint8_t)size : NO_CELL;
    }
}

/* Writes the fields of some rows of a column to cells. It may overwrite one cell more. */
static void fill_cells(const mr_lines_style *style, const mr_column *column, size_t first, size_t n, uint8_t *cells,
                       uint8_t *sizes)
{
    if (column->type == MR_TYPE_INT)
        mr_int64_format_all(column->numbers + first, n, cells, sizes);
    else if (column->type == MR_TYPE_FLOAT)
        mr_float64_format_all(column->numbers + first, n, cells, sizes);
    else if (!mr_type_is_text(column->type))
        fill_values(column, first, n, style->form == MR_LINES_JSON, cells, sizes);
    else if (style->form == MR_LINES_CSV)
        fill_csv_strings(column->strings + first, n, style, cells, sizes);
    else
        memset(sizes, NO_CELL, n);
    for (size_t i = 0; style->form == MR_LINES_JSON && column->type == MR_TYPE_FLOAT && i < n; i++)
        sizes[i] = (column->numbers[first + i] >> 52 & 0x7FF) == 0x7FF ? NO_CELL : sizes[i];
    const uint8_t null = style->form == MR_LINES_CSV ? 0 : NO_CELL;
    for (size_t i = 0; column->nulls && i < n; i++)
        sizes[i] = column->null[first + i] ? null : sizes[i];
}

/* The fields of some rows: those of a column are consecutive. Columns from `filled` on have no cells. */
typedef struct {
    size_t first, rows;
    uint32_t filled;
    uint8_t sizes[CELLS], cells[(CELLS + 1) * MR_CELL];
} grid;

/* Writes the rows of a grid that fit, and returns how many. `least` is the size of a row without its long texts. */
static inline __attribute__((always_inline)) size_t put_rows(const mr_lines_style *style, const int is_json,
                                                             const mr_column *columns, uint32_t count,
                                                             const grid *fields, size_t least, uint8_t **out,
                                                             const uint8_t *end)
{
    const uint8_t delimiter = style->form == MR_LINES_TSV ? '\t' : style->delimiter;
    const size_t rows = fields->rows, filled = fields->filled;
    size_t i = 0;
    for (uint8_t *at = *out; i < rows && least <= (size_t)(end - at); i++, *out = at) {
        for (size_t c = 0, cell = i; c < count; c++, cell += rows) {
            const size_t size = c < filled ? fields->sizes[cell] : NO_CELL;
            if (is_json) {
                mr_bytes_copy(at, style->before[c].at, style->before[c].size);
                at += style->before[c].size;
            }
            if (__builtin_expect(size != NO_CELL, 1)) {
                memcpy(at, fields->cells + cell * MR_CELL, MR_CELL / 2);
                if (size > MR_CELL / 2)
                    memcpy(at + MR_CELL / 2, fields->cells + cell * MR_CELL + MR_CELL / 2, MR_CELL / 2);
                at += size;
            } else if (least + size_of_text(style, &columns[c], 1, fields->first + i) <= (size_t)(end - at)) {
                at = put_field(at, style, &columns[c], fields->first + i);
            } else {
                return i;
            }
            if (!is_json)
                *at++ = delimiter;
        }
        if (is_json)
            *at++ = '}';
        at += is_json || !count;
        at[-1] = '\n';
    }
    return i;
}

/* Fields are formatted column by column, in loops without a dispatch on their type, and then copied row by row. */
mr_status mr_lines_write(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t rows,
                         size_t *next, uint8_t *out, size_t room, size_t *written, size_t *want)
{
    const size_t least = size_without_text(style, count), fitting = count && count < CELLS ? CELLS / count : 1;
    const size_t most = fitting < 32 ? fitting : fitting / 32 * 32; /* numbers are formatted in such groups */
    uint8_t *at = out;
    grid fields;
    fields.filled = count < CELLS ? count : CELLS;
    while (*next < rows) {
        fields.first = *next;
        fields.rows = rows - *next < most ? rows - *next : most;
        for (size_t c = 0, cell = 0; c < fields.filled; c++, cell += fields.rows)
            fill_cells(style, &columns[c], *next, fields.rows, fields.cells + cell * MR_CELL, fields.sizes + cell);
        const size_t done = style->form == MR_LINES_JSON
                                ? put_rows(style, 1, columns, count, &fields, least, &at, out + room)
                                : put_rows(style, 0, columns, count, &fields, least, &at, out + room);
        *next += done;
        if (done < fields.rows) {
            *written = (size_t)(at - out);
            *want = 2 * least + size_of_text(style, columns, count, *next);
            return MR_NEED_FLUSH;
        }
    }
    *written = (size_t)(at - out);
    return MR_OK;
}
