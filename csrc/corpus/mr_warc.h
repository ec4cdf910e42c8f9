/* Parses the header of a WARC record (ISO 28500), as in Common Crawl's WARC and WET files.
 *
 *   record := "WARC/" digits "." digits EOL (name ":" value EOL)* EOL content EOL EOL
 *
 * The standard's EOL is CR LF; LF alone is accepted. Letter case does not count. A line that begins with a blank
 * continues the value before it. As in warcio, a line of only blanks ends the header, the first value of a repeated
 * field counts, and a line without a colon is ignored: ClueWeb09 has line ends in URLs. The content has as many bytes
 * as Content-Length says.
 */
#ifndef MR_WARC_H
#define MR_WARC_H

#include "base/mr_column.h"

typedef enum {
    MR_WARC_SOUND = 0,
    MR_WARC_INCOMPLETE = 1, /* the bytes end inside the header */
    MR_WARC_NO_VERSION = 2,
    MR_WARC_BAD_LINE = 3,   /* another record begins inside the header */
    MR_WARC_BAD_LENGTH = 4, /* it is missing, no number of up to 18 digits, or stated twice */
    MR_WARC_NO_TYPE = 5
} mr_warc_fault;

typedef struct {
    mr_string type, id, url, date, segment; /* trimmed, but still folded; of size 0 if absent */
    uint64_t length;                        /* of the content */
    size_t size;                            /* of the header, with its empty line */
} mr_warc_header;

mr_warc_fault mr_warc_parse(const uint8_t *record, size_t size, mr_warc_header *header);

#endif
