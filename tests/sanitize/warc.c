/* The parser of WARC headers on sound, truncated and damaged ones, which end where their memory ends. */
#include "driver.h"
#include "corpus/mr_warc.h"

enum { ROUNDS = 20000, HEADER_ROOM = 512 };

static size_t make_header(dice *dice, char *header, uint64_t length)
{
    static const char *const lines[] = {"WARC-Record-ID:<urn:1>",
                                        "warc-target-uri : http://example.org/ ",
                                        "WARC-DATE:\t2024",
                                        "WARC-Date:",
                                        "Other: a",
                                        " folded",
                                        ":",
                                        "no colon",
                                        "WARC-Segment-Number: 1",
                                        "Other:WARC/1.0"};
    const char *end = roll(dice, 2) ? "\r\n" : "\n";
    int size = sprintf(header, "WARC/1.0%sWARC-Type: conversion%s", end, end);
    for (uint64_t count = roll(dice, 6); count; count--)
        size += sprintf(header + size, "%s%s", lines[roll(dice, sizeof lines / sizeof *lines)], end);
    return (size_t)(size + sprintf(header + size, "Content-Length: %llu%s%s", (unsigned long long)length, end, end));
}

static mr_warc_fault parse(const char *bytes, size_t size, mr_warc_header *header)
{
    uint8_t *record = exact(bytes, size);
    const mr_warc_fault fault = mr_warc_parse(record, size, header);
    if (fault == MR_WARC_SOUND) {
        const mr_string values[] = {header->type, header->id, header->url, header->date, header->segment};
        CHECK(header->size <= size && record[header->size - 1] == '\n' && header->type.size);
        for (size_t i = 0; i < sizeof values / sizeof *values; i++) {
            if (!values[i].size)
                continue;
            CHECK(values[i].at > record && values[i].at + values[i].size < record + header->size);
            CHECK(values[i].at[0] != '\n' && values[i].at[values[i].size - 1] != '\n');
        }
    }
    free(record);
    return fault;
}

void check_warc(void)
{
    static const char damage[] = "\n\n\r \t:.-09W\xFF"; /* with its NUL */
    dice dice = {28500};
    unsigned faults = 0;
    for (unsigned round = 0; round < ROUNDS; round++) {
        char bytes[HEADER_ROOM];
        mr_warc_header header;
        const uint64_t length = roll(&dice, (uint64_t)1 << roll(&dice, 60));
        const size_t size = make_header(&dice, bytes, length);
        CHECK(parse(bytes, size, &header) == MR_WARC_SOUND && header.size == size && header.length == length);
        CHECK(parse(bytes, roll(&dice, size), &header) == MR_WARC_INCOMPLETE);
        for (uint64_t count = 1 + roll(&dice, 3); count; count--) {
            const size_t at = roll(&dice, size);
            bytes[at] = damage[roll(&dice, sizeof damage)];
        }
        faults |= 1u << parse(bytes, size, &header);
        parse(bytes, roll(&dice, size), &header);
    }
    CHECK(faults == (2u << MR_WARC_NO_TYPE) - 1);
}
