#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* memrchr */
#endif
#include "text/mr_grep.h"

#include <string.h>

#include "expr/mr_find.h"

int mr_grep_find_literal(const void *tables, mr_string text, size_t from, int is_longest, mr_match *match)
{
    (void)is_longest;
    const mr_grep_literal *literal = tables;
    const mr_string rest = {text.at + from, text.size - from};
    const size_t offset = mr_find_in_long(literal->vector, rest, literal->bytes);
    *match = (mr_match){from + offset, from + offset + literal->bytes.size};
    return offset != SIZE_MAX;
}

static size_t count_line_feeds(const uint8_t *bytes, size_t size)
{
    size_t total = 0;
    while (size) { /* compilers vectorize a sum in one byte best; 240 is the largest multiple of 16 that fits */
        const size_t chunk_size = size < 240 ? size : 240;
        uint8_t count = 0;
        for (size_t i = 0; i < chunk_size; i++)
            count += bytes[i] == '\n';
        total += count;
        bytes += chunk_size;
        size -= chunk_size;
    }
    return total;
}

size_t mr_grep_count_lines(mr_string text)
{
    return text.size ? count_line_feeds(text.at, text.size - 1) + 1 : 0;
}

static inline mr_string without_last_line_feed(mr_string text)
{
    return (mr_string){text.at, text.size - (text.at[text.size - 1] == '\n')};
}

/* Returns the offset of the first LF at or after `offset`, or text.size if there is none. */
static inline size_t line_end(mr_string text, size_t offset)
{
    const uint8_t *end = memchr(text.at + offset, '\n', text.size - offset);
    return end ? (size_t)(end - text.at) : text.size;
}

/* Returns the start of the line that contains `offset`. `earliest` is the start of that line or an earlier line. */
static inline size_t line_start(mr_string text, size_t earliest, size_t offset)
{
    const uint8_t *line_feed = memrchr(text.at + earliest, '\n', offset - earliest);
    return line_feed ? (size_t)(line_feed - text.at) + 1 : earliest;
}

void mr_grep_find(mr_grep_lines *list, const mr_finder *finder, size_t count_max)
{
    const mr_string text = without_last_line_feed(list->text);
    size_t from = 0, count = 0;
    while (from <= text.size && count < count_max) {
        mr_match match = {from, from};
        if (finder && !finder->find(finder->tables, text, from, 0, &match))
            break;
        const size_t end = line_end(text, match.end);
        list->lines[count++] = (mr_match){match.start == from ? from : line_start(text, from, match.start), end};
        from = end + 1;
    }
    list->count = count;
    if (count == count_max && from < list->text.size)
        list->text.size = from;
}

void mr_grep_narrow(mr_grep_lines *list, const mr_finder *finder)
{
    size_t count = 0;
    for (size_t index = 0; index < list->count; index++) {
        const mr_match span = list->lines[index];
        const mr_string line = {list->text.at + span.start, span.end - span.start};
        mr_match match;
        list->lines[count] = span;
        count += (size_t)finder->find(finder->tables, line, 0, 0, &match);
    }
    list->count = count;
}

/* ---- for RE2 ---- */

static inline int is_word(uint8_t byte)
{
    return ((uint8_t)((byte | 0x20) - 'a') < 26) | ((uint8_t)(byte - '0') < 10) | (byte == '_');
}

/* Copies a line, putting each non-word byte between two LFs. Returns the end of the output. */
static inline uint8_t *copy_wrapped(uint8_t *to, const uint8_t *line, size_t size)
{
    for (size_t i = 0; i < size; i++) { /* branch-free, because every word would cause a misprediction */
        const int is_plain = is_word(line[i]);
        to[0] = to[2] = '\n';
        to[!is_plain] = line[i];
        to += 3 - 2 * is_plain;
    }
    return to;
}

void mr_grep_gather(const mr_grep_lines *list, mr_grep_form form, uint8_t *out, int64_t *offsets)
{
    uint8_t *to = out;
    offsets[0] = 0;
    for (size_t index = 0; index < list->count; index++) {
        const uint8_t *line = list->text.at + list->lines[index].start;
        const size_t size = list->lines[index].end - list->lines[index].start;
        to = form == MR_GREP_WRAPPED ? copy_wrapped(to, line, size) : (uint8_t *)memcpy(to, line, size) + size;
        if (form == MR_GREP_TERMINATED)
            *to++ = '\n';
        offsets[index + 1] = to - out;
    }
}

void mr_grep_keep(mr_grep_lines *list, const uint8_t *bits, size_t group)
{
    size_t count = 0;
    for (size_t index = 0, bit = 0; index < list->count; bit++) {
        const size_t is_kept = bits[bit / 8] >> bit % 8 & 1;
        for (size_t left = group; left && index < list->count; left--) {
            list->lines[count] = list->lines[index++];
            count += is_kept;
        }
    }
    list->count = count;
}

/* ---- records ---- */

typedef struct {
    mr_string text; /* without the last LF, so a range of lines may end one byte past it */
    const mr_grep_layout *layout;
    uint8_t *to;
    uint8_t *header; /* header of the record being written */
    size_t counted;  /* the offset of the line with the number `line` */
    uint64_t line;
} writer;

static inline writer new_writer(const mr_grep_lines *list, const mr_grep_layout *layout, uint8_t *out)
{
    return (writer){.text = without_last_line_feed(list->text), .layout = layout, .to = out};
}

/* Starts a record for the line at offset `start`: updates the line number, and reserves space for the header. */
static inline void begin_record(writer *records, size_t start)
{
    if (records->layout->is_numbered) {
        records->line += count_line_feeds(records->text.at + records->counted, start - records->counted);
        records->counted = start;
    }
    records->header = records->to;
    records->to += records->layout->is_bare ? 0 : sizeof(mr_grep_header);
}

/* Fills in the header of the current record, now that its size is known. */
static inline void end_record(writer *records, int is_selected)
{
    if (records->layout->is_bare)
        return;
    const size_t size = (size_t)(records->to - records->header) - sizeof(mr_grep_header);
    const mr_grep_header header = {records->line, size, (uint64_t)is_selected};
    memcpy(records->header, &header, sizeof header);
}

static inline void put_line(writer *records, const uint8_t *bytes, size_t size)
{
    memcpy(records->to, bytes, size);
    records->to[size] = '\n';
    records->to += size + 1;
}

/* Writes the lines in [start, stop) as one record, unless the range is empty. */
static inline void write_run(writer *records, size_t start, size_t stop, int is_selected)
{
    if (start == stop)
        return;
    begin_record(records, start);
    put_line(records, records->text.at + start, stop - start - 1);
    end_record(records, is_selected);
}

/* Writes the lines in [start, stop) if they are selected. Otherwise writes only the first and last few, which may be
 * context. */
static inline void write_range(writer *records, size_t start, size_t stop, int is_selected)
{
    if (is_selected) {
        write_run(records, start, stop, 1);
        return;
    }
    const mr_string text = {records->text.at, stop - 1}; /* bounds the scan, even if a mapped file changes */
    size_t head_stop = start, tail_start = stop;
    for (uint64_t left = records->layout->after; left && head_stop < stop; left--)
        head_stop = line_end(text, head_stop) + 1;
    for (uint64_t left = records->layout->before; left && tail_start > head_stop; left--)
        tail_start = line_start(text, head_stop, tail_start - 1);
    write_run(records, start, head_stop, 0);
    write_run(records, tail_start, stop, 0);
}

size_t mr_grep_write_lines(const mr_grep_lines *list, const mr_grep_layout *layout, uint8_t *out)
{
    writer records = new_writer(list, layout, out);
    size_t done = 0;
    /* Alternate between a run of unlisted lines and a run of consecutive listed lines. */
    for (size_t index = 0; index < list->count;) {
        const size_t start = list->lines[index].start;
        write_range(&records, done, start, layout->is_inverted);
        do
            done = list->lines[index++].end + 1;
        while (index < list->count && list->lines[index].start == done);
        write_range(&records, start, done, !layout->is_inverted);
    }
    write_range(&records, done, records.text.size + 1, layout->is_inverted);
    return (size_t)(records.to - out);
}

size_t mr_grep_write_matches(const mr_grep_lines *list, const mr_grep_layout *layout, const mr_finder *finder,
                             uint8_t *out)
{
    writer records = new_writer(list, layout, out);
    for (size_t index = 0; index < list->count; index++) {
        const mr_match span = list->lines[index];
        const mr_string line = {list->text.at + span.start, span.end - span.start};
        mr_match match;
        begin_record(&records, span.start);
        for (size_t from = 0; from < line.size && finder->find(finder->tables, line, from, 1, &match);) {
            if (match.end > match.start)
                put_line(&records, line.at + match.start, match.end - match.start);
            from = match.end + (match.end == match.start);
        }
        end_record(&records, 1);
    }
    return (size_t)(records.to - out);
}

size_t mr_grep_write_dfa_matches(const mr_grep_lines *list, const mr_grep_layout *layout, const mr_dfa *reversed,
                                 const mr_dfa *anchored, uint32_t *marks, uint8_t *out)
{
    writer records = new_writer(list, layout, out);
    for (size_t index = 0; index < list->count; index++) {
        const mr_match span = list->lines[index];
        const mr_string line = {list->text.at + span.start, span.end - span.start};
        mr_dfa_mark_starts(reversed, line, marks);
        begin_record(&records, span.start);
        for (size_t pos = 0; pos < line.size;) {
            const size_t end = marks[pos] & MR_DFA_ACCEPTS ? mr_dfa_longest(anchored, line, pos, marks) : pos;
            if (end > pos)
                put_line(&records, line.at + pos, end - pos);
            pos = end + (end == pos);
        }
        end_record(&records, 1);
    }
    return (size_t)(records.to - out);
}

size_t mr_grep_write_marked(const mr_grep_lines *list, const mr_grep_layout *layout, mr_grep_form form,
                            const uint8_t *marked, const int64_t *offsets, uint8_t *out)
{
    writer records = new_writer(list, layout, out);
    for (size_t index = 0; index < list->count; index++) {
        const uint8_t *cursor = marked + offsets[index], *end = marked + offsets[index + 1];
        int is_in_match = 0;
        begin_record(&records, list->lines[index].start);
        while (cursor < end) {
            uint8_t byte = *cursor++;
            /* Unwrap "LF byte LF". A wrapped word character is a match marker, and becomes LF. */
            if (byte == '\n' && form == MR_GREP_WRAPPED && end - cursor >= 2) {
                byte = is_word(*cursor) ? '\n' : *cursor;
                cursor += 2;
            }
            if (is_in_match) /* the closing mark becomes the end of the output line */
                *records.to++ = byte;
            is_in_match ^= byte == '\n';
        }
        end_record(&records, 1);
    }
    return (size_t)(records.to - out);
}
