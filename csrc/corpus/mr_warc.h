/* Parses the header of a WARC record (ISO 28500), as in Common Crawl's WARC and WET files.
 *
 *   record := "WARC/" digits "." digits EOL (name ":" value EOL)* EOL content EOL EOL
 *
 * The standard's EOL is CR LF, but a bare LF is accepted. Names are case-insensitive. A line that starts with
 * whitespace continues the previous value. As in warcio, a whitespace-only line ends the header, the first value of a
 * repeated field wins, and a line without a colon is ignored, because ClueWeb09 has line breaks in URLs. Content-Length
 * gives the size of the content.
 */
#ifndef MR_WARC_H
#define MR_WARC_H

#include "base/mr_column.h"

typedef enum {
    MR_WARC_SOUND = 0,      /* no error */
    MR_WARC_INCOMPLETE = 1, /* the input ends inside the header */
    MR_WARC_NO_VERSION = 2,
    MR_WARC_BAD_LINE = 3,   /* another record begins inside the header */
    MR_WARC_BAD_LENGTH = 4, /* Content-Length is missing, repeated, or not a number of up to 18 digits */
    MR_WARC_NO_TYPE = 5
} mr_warc_fault;

typedef struct {
    mr_string type, id, url, date, segment; /* trimmed, with continuation lines as written; size 0 if absent */
    uint64_t length;                        /* size of the content */
    size_t size;                            /* size of the header, including its empty line */
} mr_warc_header;

/* Parses the header at the start of record[0, size). The strings in `header` point into `record`. */
mr_warc_fault mr_warc_parse(const uint8_t *record, size_t size, mr_warc_header *header);

#endif
