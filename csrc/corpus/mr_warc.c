#include "corpus/mr_warc.h"

#include <string.h>

enum { LENGTH_DIGITS_MAX = 18 }; /* the maximum digits in a Content-Length */

static int is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

static int is_digit(uint8_t byte)
{
    return byte >= '0' && byte <= '9';
}

static mr_string trimmed(const uint8_t *start, const uint8_t *end)
{
    while (start < end && is_blank(*start))
        start++;
    while (start < end && is_blank(end[-1]))
        end--;
    return (mr_string){start, (size_t)(end - start)};
}

/* Returns whether the first `size` bytes of `text` match `lower_case`, ignoring ASCII case. */
static int has_prefix(const uint8_t *text, const char *lower_case, size_t size)
{
    for (size_t i = 0; i < size; i++) {
        const uint8_t byte = text[i];
        if ((byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte) != lower_case[i])
            return 0;
    }
    return 1;
}

static int equals_ignoring_case(mr_string name, const char *lower_case)
{
    return name.size == strlen(lower_case) && has_prefix(name.at, lower_case, name.size);
}

/* Returns whether a line has the form WARC/<digits>.<digits>. */
static int is_version(mr_string line)
{
    if (line.size < 8 || !has_prefix(line.at, "warc/", 5) || !is_digit(line.at[5]) || !is_digit(line.at[line.size - 1]))
        return 0;
    size_t dots = 0;
    for (size_t i = 6; i < line.size; i++) {
        if (!is_digit(line.at[i]) && line.at[i] != '.')
            return 0;
        dots += line.at[i] == '.';
    }
    return dots == 1;
}

/* Returns whether a line contains "WARC/", which indicates a new record after a truncated header. */
static int contains_record_start(mr_string line)
{
    for (size_t i = 0; i + 5 <= line.size; i++)
        if (has_prefix(line.at + i, "warc/", 5))
            return 1;
    return 0;
}

/* Returns the member of `header` that stores the named field, or NULL if the field is ignored. */
static mr_string *field_named(mr_warc_header *header, mr_string name)
{
    if (equals_ignoring_case(name, "warc-type"))
        return &header->type;
    if (equals_ignoring_case(name, "warc-record-id"))
        return &header->id;
    if (equals_ignoring_case(name, "warc-target-uri"))
        return &header->url;
    if (equals_ignoring_case(name, "warc-date"))
        return &header->date;
    return equals_ignoring_case(name, "warc-segment-number") ? &header->segment : NULL;
}

/* Parses a Content-Length. Returns 0 unless it consists of 1 to LENGTH_DIGITS_MAX digits. */
static int read_length(mr_string value, uint64_t *length)
{
    *length = 0;
    for (size_t i = 0; i < value.size; i++) {
        if (!is_digit(value.at[i]) || i == LENGTH_DIGITS_MAX)
            return 0;
        *length = 10 * *length + (uint64_t)(value.at[i] - '0');
    }
    return value.size > 0;
}

mr_warc_fault mr_warc_parse(const uint8_t *record, size_t size, mr_warc_header *header)
{
    const uint8_t *end = record + size;
    mr_string length = {NULL, 0};
    mr_string *value = NULL; /* the last field's value, which the next line may continue */
    memset(header, 0, sizeof *header);
    if (!has_prefix(record, "warc/", size < 5 ? size : 5))
        return MR_WARC_NO_VERSION;
    for (const uint8_t *line_start = record, *newline;; line_start = newline + 1) {
        if (!(newline = memchr(line_start, '\n', (size_t)(end - line_start))))
            return MR_WARC_INCOMPLETE;
        const mr_string line = trimmed(line_start, newline);
        if (line_start == record) {
            if (!is_version(line))
                return MR_WARC_NO_VERSION;
            continue;
        }
        if (!line.size) {
            header->size = (size_t)(newline + 1 - record);
            if (!read_length(length, &header->length))
                return MR_WARC_BAD_LENGTH;
            return header->type.size ? MR_WARC_SOUND : MR_WARC_NO_TYPE;
        }
        /* Leading whitespace marks a continuation line. */
        if (line.at != line_start) {
            if (value)
                *value = trimmed(value->at, newline);
            continue;
        }
        value = NULL;
        const uint8_t *colon = memchr(line_start, ':', line.size);
        if (!colon) {
            if (contains_record_start(line))
                return MR_WARC_BAD_LINE;
            continue;
        }
        const mr_string name = trimmed(line_start, colon);
        mr_string *field = equals_ignoring_case(name, "content-length") ? &length : field_named(header, name);
        if (field == &length && length.at)
            return MR_WARC_BAD_LENGTH;
        if (field && !field->at) {
            value = field;
            *value = trimmed(colon + 1, newline);
        }
    }
}
