#include "values/mr_lines.h"

#include <string.h>

#include "values/mr_base64.h"
#include "base/mr_bytes.h"
#include "values/mr_number_format.h"
#include "values/mr_value.h"

#define REPEAT_BYTE(byte) (0x0101010101010101ull * (byte)) /* a word with `byte` in all eight positions */
#define VALUE_MAX (MR_FLOAT64_CHARS > MR_VALUE_CHARS ? MR_FLOAT64_CHARS : MR_VALUE_CHARS)
/* Fields that are formatted at a time, in slots of MR_FIELD_SLOT bytes; they fit in the L1 cache. */
#define SLOTS 512
#define LONG_TEXT 64 /* from this many bytes on, memchr() is the faster way to find the next quote */
#define NO_SLOT 255  /* in place of a slot's size: the field must be written directly to the output */

/* Returns an upper bound for the output size of a row of `count` columns, excluding the text of long or escaped
 * strings. */
static size_t row_overhead_max(const mr_lines_style *style, uint32_t count)
{
    size_t size = 2 + (size_t)count * (VALUE_MAX + 5);
    for (uint32_t c = 0; style->form == MR_LINES_JSON && c < count; c++)
        size += style->before[c].size;
    return size;
}

/* Returns an upper bound for the size of a row's strings after escaping. */
static size_t text_size_max(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t row)
{
    size_t size = 0, expansion = style->form == MR_LINES_JSON ? sizeof "\\u0000" - 1 : 2; /* worst case per byte */
    for (uint32_t c = 0; c < count; c++)
        size += mr_type_is_text(columns[c].type) ? columns[c].strings[row].size : 0;
    return expansion * size;
}

/* Writes a TSV field, escaping backslash, TAB and LF. Returns the end of the output. */
static uint8_t *put_tsv_string(uint8_t *out, mr_string text)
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

/* Returns nonzero if any of the eight bytes equals `byte`. */
static inline uint64_t find8(uint64_t bytes, uint8_t byte)
{
    bytes ^= REPEAT_BYTE(byte);
    return (bytes - REPEAT_BYTE(1)) & ~bytes & REPEAT_BYTE(0x80);
}

/* Returns nonzero if any of the eight bytes requires quoting in CSV. */
static inline uint64_t find_special(uint64_t bytes, const mr_lines_style *style)
{
    return find8(bytes, style->delimiter) | find8(bytes, style->quote) | find8(bytes, '\n') | find8(bytes, '\r');
}

/* Copies a string unchanged, in words that may overlap. Returns whether it needs quotes in CSV. */
static int copy_and_check_quoting(uint8_t *out, mr_string text, const mr_lines_style *style)
{
    uint64_t bytes = 0, special = 0;
    if (text.size >= sizeof bytes) {
        for (size_t i = 0, last = text.size - sizeof bytes;; i = i + sizeof bytes < last ? i + sizeof bytes : last) {
            memcpy(&bytes, text.at + i, sizeof bytes);
            memcpy(out + i, &bytes, sizeof bytes);
            special |= find_special(bytes, style);
            if (i == last)
                return special != 0;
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

/* Writes a CSV field. If it needs quoting, encloses it in quotes and doubles those inside. Returns the end of the
 * output. */
static uint8_t *put_csv_string(uint8_t *out, mr_string text, const mr_lines_style *style)
{
    if (!copy_and_check_quoting(out, text, style))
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

static const char escape_letters[32] = {['\b'] = 'b', ['\t'] = 't', ['\n'] = 'n', ['\f'] = 'f', ['\r'] = 'r'};

size_t mr_lines_json_size(mr_type type, mr_string text)
{
    size_t size = text.size + 2;
    if (type == MR_TYPE_BINARY)
        return mr_base64_size(text.size) + 2;
    /* A short escape such as \n adds 1 byte, and \u00XX adds 5. */
    for (size_t i = 0; i < text.size; i++)
        size += text.at[i] < ' ' ? (escape_letters[text.at[i]] ? 1 : 5) : text.at[i] == '"' || text.at[i] == '\\';
    return size;
}

/* Writes one byte of a JSON string, escaped if necessary. Returns the end of the output. */
static inline uint8_t *put_json_byte(uint8_t *out, uint8_t byte)
{
    static const char digits[] = "0123456789abcdef";
    if (byte >= ' ' && byte != '"' && byte != '\\') {
        *out = byte;
        return out + 1;
    }
    *out++ = '\\';
    if (byte >= ' ' || escape_letters[byte]) {
        *out = byte >= ' ' ? byte : (uint8_t)escape_letters[byte];
        return out + 1;
    }
    memcpy(out, "u00", 3);
    out[3] = (uint8_t)digits[byte >> 4];
    out[4] = (uint8_t)digits[byte & 15];
    return out + 5;
}

typedef uint8_t byte_vector __attribute__((vector_size(16))); /* SSE2 or NEON, which need no dispatch */

/* Copies text, sixteen bytes at a time, up to the first byte that JSON must escape. Returns the number of bytes copied.
 * Leaves a tail of fewer than sixteen bytes to the caller, and may overwrite all of out[0, size). */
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
        const size_t copied = copy_unescaped(out, text.at + i, text.size - i - 1); /* leaves one for put_json_byte() */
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

/* Writes one value of any type, or a null, as a CSV, TSV or JSON field. Returns the end of the output. */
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
        if (style->form == MR_LINES_CSV)
            return put_csv_string(out, text, style);
        if (style->form == MR_LINES_TSV)
            return put_tsv_string(out, text);
        return mr_lines_put_json(out, column->type, text);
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

/* Copies short CSV strings to fixed-size slots, and sets their sizes. A string that is empty, too long or needs quotes
 * gets the size NO_SLOT, and is formatted later. */
static void fill_csv_strings(const mr_string *strings, size_t n, const mr_lines_style *style, uint8_t *slots,
                             uint8_t *restrict sizes)
{
    const uint8_t delimiter = style->delimiter, quote = style->quote;
    uint8_t has_special = 0;
    memset(slots, 0, n * MR_FIELD_SLOT);
    for (size_t i = 0; i < n; i++) {
        const mr_string text = strings[i];
        sizes[i] = text.size - 1 < MR_FIELD_SLOT - 1 ? (uint8_t)text.size : NO_SLOT;
        if (sizes[i] != NO_SLOT)
            mr_bytes_copy(slots + i * MR_FIELD_SLOT, text.at, text.size);
    }
    /* Scan all slots in one vectorizable loop, and check single strings only if it finds a special byte. */
    for (size_t pos = 0; pos < n * MR_FIELD_SLOT; pos++)
        has_special |=
            (uint8_t)-((slots[pos] == delimiter) | (slots[pos] == quote) | (slots[pos] == '\n') | (slots[pos] == '\r'));
    for (size_t i = 0; has_special && i < n; i++)
        if (sizes[i] != NO_SLOT && copy_and_check_quoting(slots + i * MR_FIELD_SLOT, strings[i], style))
            sizes[i] = NO_SLOT;
}

/* Formats booleans, decimals or times into fixed-size slots. A repeated value is copied from the previous slot, because
 * all rows of a window have the same bounds. */
static void fill_values(const mr_column *column, size_t first, size_t n, int is_json, uint8_t *slots, uint8_t *sizes)
{
    const uint64_t *numbers = column->numbers + first;
    for (size_t i = 0; i < n; i++, slots += MR_FIELD_SLOT) {
        if (i && numbers[i] == numbers[i - 1]) {
            memcpy(slots, slots - MR_FIELD_SLOT, MR_FIELD_SLOT);
            sizes[i] = sizes[i - 1];
            continue;
        }
        const size_t size = (size_t)(mr_lines_put_value(slots, column->type, (int64_t)numbers[i], is_json) - slots);
        sizes[i] = size < MR_FIELD_SLOT ? (uint8_t)size : NO_SLOT;
    }
}

/* Formats rows [first, first + n) of a column into fixed-size slots, and sets their sizes. Fields with the size NO_SLOT
 * are left to put_field(). May overwrite one extra slot. */
static void fill_slots(const mr_lines_style *style, const mr_column *column, size_t first, size_t n, uint8_t *slots,
                       uint8_t *sizes)
{
    if (column->type == MR_TYPE_INT)
        mr_int64_format_all(column->numbers + first, n, slots, sizes);
    else if (column->type == MR_TYPE_FLOAT)
        mr_float64_format_all(column->numbers + first, n, slots, sizes);
    else if (!mr_type_is_text(column->type))
        fill_values(column, first, n, style->form == MR_LINES_JSON, slots, sizes);
    else if (style->form == MR_LINES_CSV)
        fill_csv_strings(column->strings + first, n, style, slots, sizes);
    else
        memset(sizes, NO_SLOT, n);
    /* NaN and infinities must become null in JSON. */
    for (size_t i = 0; style->form == MR_LINES_JSON && column->type == MR_TYPE_FLOAT && i < n; i++)
        sizes[i] = (column->numbers[first + i] >> 52 & 0x7FF) == 0x7FF ? NO_SLOT : sizes[i];
    const uint8_t null_size = style->form == MR_LINES_CSV ? 0 : NO_SLOT;
    for (size_t i = 0; column->nulls && i < n; i++)
        sizes[i] = column->null[first + i] ? null_size : sizes[i];
}

/* The preformatted fields of a range of rows, in column-major order. Only the first `filled` columns have slots. */
typedef struct {
    size_t first, rows;
    uint32_t filled;
    uint8_t sizes[SLOTS], slots[(SLOTS + 1) * MR_FIELD_SLOT];
} grid;

/* Assembles lines from preformatted fields until the output is full, and advances *out. Returns the number of rows
 * written. `row_overhead` is the maximum size of a row without its long strings. */
static inline __attribute__((always_inline)) size_t put_rows(const mr_lines_style *style, const int is_json,
                                                             const mr_column *columns, uint32_t count,
                                                             const grid *fields, size_t row_overhead, uint8_t **out,
                                                             const uint8_t *end)
{
    const uint8_t delimiter = style->form == MR_LINES_TSV ? '\t' : style->delimiter;
    const size_t rows = fields->rows, filled = fields->filled;
    size_t i = 0;
    for (uint8_t *dest = *out; i < rows && row_overhead <= (size_t)(end - dest); i++, *out = dest) {
        for (size_t c = 0, slot = i; c < count; c++, slot += rows) {
            const size_t size = c < filled ? fields->sizes[slot] : NO_SLOT;
            if (is_json) {
                mr_bytes_copy(dest, style->before[c].at, style->before[c].size);
                dest += style->before[c].size;
            }
            if (__builtin_expect(size != NO_SLOT, 1)) {
                memcpy(dest, fields->slots + slot * MR_FIELD_SLOT, MR_FIELD_SLOT / 2);
                if (size > MR_FIELD_SLOT / 2)
                    memcpy(dest + MR_FIELD_SLOT / 2, fields->slots + slot * MR_FIELD_SLOT + MR_FIELD_SLOT / 2,
                           MR_FIELD_SLOT / 2);
                dest += size;
            } else if (row_overhead + text_size_max(style, &columns[c], 1, fields->first + i) <= (size_t)(end - dest)) {
                dest = put_field(dest, style, &columns[c], fields->first + i);
            } else {
                return i;
            }
            if (!is_json)
                *dest++ = delimiter;
        }
        if (is_json)
            *dest++ = '}';
        /* The LF replaces the last delimiter, if there is one. */
        dest += is_json || !count;
        dest[-1] = '\n';
    }
    return i;
}

/* Writes rows as CSV, TSV or JSON lines. Fields are formatted column by column, in loops without type dispatch, and
 * then copied to the output row by row. */
mr_status mr_lines_write(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t rows,
                         size_t *next, uint8_t *out, size_t capacity, size_t *written, size_t *needed)
{
    const size_t row_overhead = row_overhead_max(style, count),
                 rows_fitting = count && count < SLOTS ? SLOTS / count : 1;
    /* Numbers are formatted in groups of 32. */
    const size_t rows_per_grid = rows_fitting < 32 ? rows_fitting : rows_fitting / 32 * 32;
    uint8_t *dest = out;
    grid fields;
    fields.filled = count < SLOTS ? count : SLOTS;
    while (*next < rows) {
        fields.first = *next;
        fields.rows = rows - *next < rows_per_grid ? rows - *next : rows_per_grid;
        for (size_t c = 0, slot = 0; c < fields.filled; c++, slot += fields.rows)
            fill_slots(style, &columns[c], *next, fields.rows, fields.slots + slot * MR_FIELD_SLOT,
                       fields.sizes + slot);
        const size_t rows_done = style->form == MR_LINES_JSON
                                     ? put_rows(style, 1, columns, count, &fields, row_overhead, &dest, out + capacity)
                                     : put_rows(style, 0, columns, count, &fields, row_overhead, &dest, out + capacity);
        *next += rows_done;
        if (rows_done < fields.rows) {
            *written = (size_t)(dest - out);
            *needed = 2 * row_overhead + text_size_max(style, columns, count, *next);
            return MR_NEED_FLUSH;
        }
    }
    *written = (size_t)(dest - out);
    return MR_OK;
}
