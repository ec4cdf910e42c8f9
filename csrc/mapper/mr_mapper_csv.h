/* csv.reader() of one line in the mapper machine, in the default dialect with any one-byte delimiter.
 *
 * A line falls back to CPython if a quote is not closed, if text follows a closing quote, or if it has a line break
 * other than at its end. What CPython does then depends on whether it reads a list or a file.
 */
#ifndef MR_MAPPER_CSV_H
#define MR_MAPPER_CSV_H

#include "mapper/mr_mapper_text.h"

/* Parses the field whose opening quote is at `start`. Returns the offset after its closing quote, or 0 to fall back to
 * CPython. */
ALWAYS_INLINE size_t parse_quoted_field(mr_mapper *machine, value *field, value line, size_t start)
{
    const uint8_t *unescaped = machine->next_text;
    for (size_t part = start + 1;;) {
        const size_t quote = find_byte(line, part, '"');
        if (quote == line.size)
            return 0;
        const int is_doubled = quote + 1 < line.size && line.text[quote + 1] == '"';
        if (!is_doubled && part == start + 1) { /* the field needs no copy */
            *field = text_between(line, part, quote);
            return quote + 1;
        }
        if (!append_text(machine, text_between(line, part, quote + (size_t)is_doubled)))
            return 0;
        if (!is_doubled) {
            set_text(machine, field, unescaped, line.type);
            return quote + 1;
        }
        part = quote + 2;
    }
}

/* Splits a line that has quotes, writing the fields at machine->next_item. Returns the end of the items, or NULL to
 * fall back to CPython. */
ALWAYS_INLINE value *split_with_quotes(mr_mapper *machine, value line, uint8_t delimiter)
{
    size_t start = 0;
    for (value *field = machine->next_item; field < machine->stack; field++) {
        size_t stop;
        if (start < line.size && line.text[start] == '"') {
            stop = parse_quoted_field(machine, field, line, start);
            if (!stop || (stop < line.size && line.text[stop] != delimiter))
                return NULL;
        } else { /* a quote inside such a field is an ordinary character */
            stop = find_byte(line, start, delimiter);
            *field = text_between(line, start, stop);
        }
        if (stop == line.size)
            return field + 1;
        start = stop + 1;
    }
    return NULL;
}

/* Computes next(csv.reader([line], delimiter=delimiter)). Returns 0 to fall back to CPython. */
NEVER_INLINE int parse_csv(mr_mapper *machine, value *result, value line, const value *delimiter,
                           const value *field_size_max)
{
    if (line.type != MR_MAPPER_STR || delimiter->type != MR_MAPPER_STR || delimiter->size != 1 ||
        line.size > field_size_max->integer)
        return 0;
    line.size -= line.size && line.text[line.size - 1] == '\n';
    line.size -= line.size && line.text[line.size - 1] == '\r';
    uint64_t quotes = 0;
    for (size_t offset = 0; offset < line.size; offset += VECTOR) {
        const vector bytes = vector_at(line.text + offset);
        const uint64_t valid_mask = first_bits(line.size - offset);
        if (mask_of((vector)((bytes == '\r') | (bytes == '\n'))) & valid_mask)
            return 0;
        quotes |= mask_of((vector)(bytes == '"')) & valid_mask;
    }
    value *end = machine->next_item; /* an empty line has no fields */
    if (quotes)
        end = split_with_quotes(machine, line, delimiter->text[0]);
    else if (line.size)
        end = split_at_separator(machine, line, SIZE_MAX, *delimiter);
    return end && set_list(machine, result, end);
}

#endif
