#include "corpus/mr_warc.h"

#include <string.h>

enum { LENGTH_DIGITS_MAX = 18 };

static int is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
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

static int is_named(mr_string name, const char *lower_case)
{
    if (name.size != strlen(lower_case))
        return 0;
    for (size_t i = 0; i < name.size; i++) {
        const uint8_t byte = name.at[i];
        if ((byte >= 'A' && byte <= 'Z' ? byte | 0x20 : byte) != lower_case[i])
            return 0;
    }
    return 1;
}

static int is_version(mr_string line)
{
    if (line.size < 8 || memcmp(line.at, "WARC/", 5) || !is_digit(line.at[5]) || !is_digit(line.at[line.size - 1]))
        return 0;
    size_t points = 0;
    for (size_t i = 6; i < line.size; i++) {
        if (!is_digit(line.at[i]) && line.at[i] != '.')
            return 0;
        points += line.at[i] == '.';
    }
    return points == 1;
}

static void keep_first(mr_string *field, mr_string value)
{
    if (!field->at)
        *field = value;
}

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
    int lengths = 0;
    memset(header, 0, sizeof *header);
    if (memcmp(record, "WARC/", size < 5 ? size : 5))
        return MR_WARC_NO_VERSION;
    for (const uint8_t *at = record, *newline;; at = newline + 1) {
        if (!(newline = memchr(at, '\n', (size_t)(end - at))))
            return MR_WARC_INCOMPLETE;
        const mr_string line = trimmed(at, newline);
        if (at == record) {
            if (!is_version(line))
                return MR_WARC_NO_VERSION;
            continue;
        }
        if (!line.size) {
            header->size = (size_t)(newline + 1 - record);
            return lengths != 1 ? MR_WARC_BAD_LENGTH : header->type.size ? MR_WARC_SOUND : MR_WARC_NO_TYPE;
        }
        if (line.at != at)
            continue;
        const uint8_t *colon = memchr(at, ':', line.size);
        if (!colon)
            return MR_WARC_BAD_LINE;
        const mr_string name = trimmed(at, colon);
        const mr_string value = trimmed(colon + 1, newline);
        if (is_named(name, "content-length")) {
            if (lengths++ || !read_length(value, &header->length))
                return MR_WARC_BAD_LENGTH;
        } else if (is_named(name, "warc-type")) {
            keep_first(&header->type, value);
        } else if (is_named(name, "warc-record-id")) {
            keep_first(&header->id, value);
        } else if (is_named(name, "warc-target-uri")) {
            keep_first(&header->url, value);
        } else if (is_named(name, "warc-date")) {
            keep_first(&header->date, value);
        }
    }
}
