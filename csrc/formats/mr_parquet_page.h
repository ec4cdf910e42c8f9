/* Decodes the pages of a leaf of a Parquet column (Apache Parquet format 2.11, README.md and Encodings.md).
 *
 *   chunk   := [dictionary page] data page*
 *   page    := header body                           the header is a Thrift struct
 *   body v1 := compressed([u32 size, levels] values)
 *   body v2 := levels compressed(values)
 *
 * The caller reads and decompresses a page. It is then decoded in windows of up to MR_BATCH rows, in ascending order:
 * mr_parquet_page_decode() finds the nulls and the codes or values of a window, and mr_parquet_page_fetch() converts
 * selected rows of it into a column. Rows between windows are skipped without being converted.
 *
 * Every length, count and dictionary code is validated. On MR_CORRUPT, page->fault describes the problem.
 */
#ifndef MR_PARQUET_PAGE_H
#define MR_PARQUET_PAGE_H

#include "formats/mr_parquet_bits.h"
#include "formats/mr_parquet_values.h"

typedef enum {
    MR_PARQUET_DATA_PAGE = 0,
    MR_PARQUET_INDEX_PAGE = 1,
    MR_PARQUET_DICTIONARY_PAGE = 2,
    MR_PARQUET_DATA_PAGE_V2 = 3
} mr_parquet_page_type;

typedef enum {
    MR_PARQUET_PLAIN = 0,
    MR_PARQUET_PLAIN_DICTIONARY = 2,
    MR_PARQUET_RLE = 3,
    MR_PARQUET_DELTA_BINARY_PACKED = 5,
    MR_PARQUET_DELTA_LENGTH_BYTE_ARRAY = 6,
    MR_PARQUET_DELTA_BYTE_ARRAY = 7,
    MR_PARQUET_RLE_DICTIONARY = 8,
    MR_PARQUET_BYTE_STREAM_SPLIT = 9
} mr_parquet_encoding;

typedef struct {
    size_t header_size;
    uint32_t type;
    uint32_t stored_size, size; /* size of the body in the file, and after decompression */
    uint32_t count;             /* number of rows, or of dictionary entries */
    uint32_t encoding;          /* PLAIN_DICTIONARY is translated to PLAIN or RLE_DICTIONARY, by page type */
    uint32_t level_encoding;
    uint32_t repetition_size, levels_size; /* version 2: bytes of the repetition levels, and of all levels */
    int is_compressed;
    int has_crc;
    uint32_t crc; /* CRC-32 of the body in the file */
} mr_parquet_header;

/* Parses a page header. Returns MR_NEED_INPUT if the header extends past `size` bytes. */
mr_status mr_parquet_header_read(mr_parquet_header *header, const uint8_t *data, size_t size);

typedef struct {
    /* Set by the caller. */
    mr_parquet_leaf leaf;
    mr_unpack_fn unpack;
    const struct mr_vector *vector;
    mr_parquet_dictionary dictionary; /* must be loaded before a dictionary-encoded page begins */
    int is_cut;                       /* becomes true when nanoseconds are dropped */
    uint32_t max_repetition;          /* if nonzero, each "row" here is an entry of a leaf (mr_parquet_nested.h) */
    uint32_t *definitions;            /* if not NULL, receives the definition levels of a window that has nulls */

    /* The current page. */
    const char *fault;
    uint32_t encoding;
    size_t rows, next_row;
    mr_hybrid repetitions, levels, runs;
    mr_delta deltas, prefixes; /* `deltas` decodes integers, or the lengths of strings or suffixes */
    const uint8_t *at, *end;   /* the unread value bytes */
    uint8_t *room;             /* DELTA_BYTE_ARRAY: `longest` bytes for the previous string, then decoded strings */
    size_t room_size, room_used, longest;
    int has_room_for_all;

    /* The current window of rows. */
    size_t window_rows, nulls;
    mr_parquet_values values;                   /* the non-null values */
    uint32_t codes[MR_BATCH + MR_HYBRID_SLACK]; /* one per row, if the page is dictionary-encoded */
    uint8_t null[MR_BATCH];                     /* valid only if there are nulls */
    union {
        mr_string strings[MR_BATCH];
        uint64_t wide[MR_BATCH];
        uint32_t narrow[MR_BATCH + MR_HYBRID_SLACK];
    } decoded;
} mr_parquet_page;

/* Starts decoding a data page.
 *
 * For version 2, `levels` is the start of the body and `values` is the decompressed remainder. For version 1, `values`
 * is the whole decompressed body. On MR_NEED_ROOM, call mr_parquet_page_expand() with a buffer of page->room_size
 * bytes.
 */
mr_status mr_parquet_page_begin(mr_parquet_page *page, const mr_parquet_header *header, const uint8_t *levels,
                                const uint8_t *values, size_t size);

/* Provides the buffer in which a DELTA_BYTE_ARRAY or BYTE_STREAM_SPLIT page reconstructs its values. */
void mr_parquet_page_expand(mr_parquet_page *page, uint8_t *buffer);

/* Returns how many more rows of a DELTA_BYTE_ARRAY page can be decoded without overflowing its string buffer. Unless
 * `keeps_strings` is set, the strings decoded earlier are discarded first, and the result is at least 1. */
size_t mr_parquet_page_capacity(mr_parquet_page *page, int keeps_strings);

/* Decodes `rows` rows, starting at `first_row`. They become the page's window, from which the caller fetches values.
 * They must be within the page and after the previous window. */
mr_status mr_parquet_page_decode(mr_parquet_page *page, size_t first_row, size_t rows);

/* Returns whether the decoded rows have codes into a dictionary that kernels may use. */
static inline int mr_parquet_page_has_codes(const mr_parquet_page *page)
{
    return page->encoding == MR_PARQUET_RLE_DICTIONARY && page->dictionary.is_sound;
}

/* Converts `count` rows of the window (the rows decoded last) into `output`, starting at its row `out_row`.
 *
 * `selection` lists the rows in ascending order; NULL selects the first `count`. If `codes` is not NULL, it must hold
 * MR_BATCH entries and receives the dictionary codes, and the column keeps its dictionary as long as all its rows have
 * codes. Returns MR_OVERFLOW, and sets *bad_row to the row in the window, if a value does not fit the column's type.
 */
mr_status mr_parquet_page_fetch(mr_parquet_page *page, const uint16_t *selection, size_t count, mr_column *output,
                                size_t out_row, uint32_t *codes, size_t *bad_row);

#endif
