#include "text/mr_grep_print.h"

#include <string.h>

#define DIGITS_MAX 20
#define SEPARATOR "--\n"
#define DECORATION_MAX (sizeof SEPARATOR + 1 + DIGITS_MAX + 1) /* maximum prefix of a line, without the file name */

/* Reads the record header at `offset`. Returns 0 if the header or its record is incomplete. */
static inline int read_header(mr_string records, size_t offset, mr_grep_header *header)
{
    if (records.size - offset < sizeof *header)
        return 0;
    memcpy(header, records.at + offset, sizeof *header);
    return header->size <= records.size - offset - sizeof *header;
}

uint64_t mr_grep_next_selected(const mr_grep_cursor *cursor, size_t offset)
{
    for (mr_grep_header header; read_header(cursor->records, offset, &header); offset += sizeof header + header.size)
        if (header.is_selected)
            return cursor->first_line + header.line;
    return cursor->next_selected;
}

/* Writes a number in decimal, and returns its end. `to` must have DIGITS_MAX writable bytes. */
static inline uint8_t *put_number(uint8_t *to, uint64_t number)
{
    uint8_t digits[2 * DIGITS_MAX] = {0}, *first = digits + DIGITS_MAX;
    do
        *--first = (uint8_t)('0' + number % 10);
    while (number /= 10);
    memcpy(to, first, DIGITS_MAX); /* a fixed-size copy is inlined */
    return to + (digits + DIGITS_MAX - first);
}

/* Writes an output line with its group separator, file name and line number, as enabled. `sign` is ':' for a selected
 * line and '-' for context. Returns the end of the output. */
static inline uint8_t *put_line(mr_grep_printer *printer, uint8_t *to, uint64_t line, mr_string bytes, uint8_t sign)
{
    if (printer->has_context && printer->has_printed && (!printer->printed_stop || line != printer->printed_stop))
        to = (uint8_t *)memcpy(to, SEPARATOR, sizeof SEPARATOR - 1) + sizeof SEPARATOR - 1;
    if (printer->shows_name) {
        to = (uint8_t *)memcpy(to, printer->name.at, printer->name.size) + printer->name.size;
        *to++ = sign;
    }
    if (printer->shows_numbers) {
        to = put_number(to, line + 1);
        *to++ = sign;
    }
    printer->has_printed = 1;
    printer->printed_stop = line + 1;
    return (uint8_t *)memcpy(to, bytes.at, bytes.size) + bytes.size;
}

/* Counts a selected line against the -m limit, and extends the trailing context. */
static inline void count_selected(mr_grep_printer *printer, uint64_t line)
{
    printer->selected_left--;
    printer->context_stop = line + 1 + printer->after;
}

/* Returns whether to print the cursor's line. After the -m limit, selected lines are printed only as context. */
static inline int is_printed(const mr_grep_printer *printer, const mr_grep_cursor *cursor)
{
    if (!printer->has_context)
        return printer->has_matches || printer->selected_left;
    if (cursor->line < printer->printed_stop)
        return 0;
    if (cursor->line < printer->context_stop)
        return 1;
    return printer->selected_left &&
           (cursor->is_selected || cursor->line + printer->before >= mr_grep_next_selected(cursor, cursor->record_end));
}

mr_status mr_grep_print(mr_grep_printer *printer, mr_grep_cursor *cursor, uint8_t *out, size_t capacity,
                        size_t *written, size_t *needed)
{
    *written = 0;
    while (cursor->at < cursor->records.size) {
        /* Start the next record, or stop if the -m limit is reached and no trailing context remains. */
        if (cursor->at == cursor->record_end) {
            mr_grep_header header;
            if (!read_header(cursor->records, cursor->at, &header))
                return MR_CORRUPT;
            cursor->line = cursor->first_line + header.line;
            if (!printer->selected_left && (!printer->has_context || cursor->line >= printer->context_stop))
                break;
            cursor->at += sizeof header;
            cursor->record_end = cursor->at + header.size;
            cursor->is_selected = header.is_selected;
            if (printer->has_matches)
                count_selected(printer, cursor->line);
            continue;
        }
        const uint8_t *start = cursor->records.at + cursor->at;
        const uint8_t *line_feed = memchr(start, '\n', cursor->record_end - cursor->at);
        if (!line_feed)
            return MR_CORRUPT;
        const mr_string bytes = {start, (size_t)(line_feed - start) + 1};
        if (is_printed(printer, cursor)) {
            if ((*needed = DECORATION_MAX + printer->name.size + bytes.size) > capacity - *written)
                return MR_NEED_FLUSH;
            const int is_selected = printer->has_matches || (cursor->is_selected && printer->selected_left);
            *written = (size_t)(put_line(printer, out + *written, cursor->line, bytes, is_selected ? ':' : '-') - out);
            if (is_selected && !printer->has_matches)
                count_selected(printer, cursor->line);
        }
        cursor->at += bytes.size;
        cursor->line += !printer->has_matches;
    }
    return MR_OK;
}
