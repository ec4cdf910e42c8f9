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
 * Every length, count and code is checked. MR_CORRUPT comes with a description in `fault`.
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
    uint32_t stored_size, size; /* of the body in the file, and decompressed */
    uint32_t count;             /* of rows, or of a dictionary's entries */
    uint32_t encoding;          /* PLAIN_DICTIONARY is given as PLAIN or RLE_DICTIONARY, whichever it means */
    uint32_t level_encoding;
    uint32_t repetition_size, levels_size; /* version 2: bytes of the repetition levels, and of all levels */
    int is_compressed;
    int has_crc;
    uint32_t crc; /* CRC-32 of the body in the file */
} mr_parquet_header;

/* Parses a page header. MR_NEED_INPUT: it has more than `size` bytes. */
mr_status mr_parquet_header_read(mr_parquet_header *header, const uint8_t *at, size_t size);

typedef struct {
    /* Set by the caller. */
    mr_parquet_leaf leaf;
    mr_unpack_fn unpack;
    const struct mr_vector *vector;
    mr_parquet_dictionary dictionary; /* before it begins a page of codes */
    int is_cut;                       /* becomes true when nanoseconds are dropped */
    uint32_t max_repetition;          /* if not 0, a row here is an entry of mr_parquet_nested.h */
    uint32_t *definitions;            /* if not NULL, takes the levels of a window that has nulls */

    /* The page. */
    const char *fault;
    uint32_t encoding;
    size_t rows, next_row;
    mr_hybrid repetitions, levels, runs;
    mr_delta deltas, prefixes; /* `deltas` has integers, or the lengths of strings or suffixes */
    const uint8_t *at, *end;   /* the bytes of the next value */
    uint8_t *room;             /* DELTA_BYTE_ARRAY: the last value in `longest` bytes, then those of the windows */
    size_t room_size, room_used, longest;
    int has_room_for_all;

    /* The window. */
    size_t window_rows, nulls;
    mr_parquet_values values;                   /* without the nulls */
    uint32_t codes[MR_BATCH + MR_HYBRID_SLACK]; /* for each row, if the page has codes */
    uint8_t null[MR_BATCH];                     /* valid only if there are nulls */
    union {
        mr_string strings[MR_BATCH];
        uint64_t wide[MR_BATCH];
        uint32_t narrow[MR_BATCH + MR_HYBRID_SLACK];
    } decoded;
} mr_parquet_page;

/* Begins a data page. `levels` is the start of the body of version 2, and `values` the decompressed rest; of version 1
 * it is the whole decompressed body. MR_NEED_ROOM: call mr_parquet_page_expand() with `room_size` bytes next. */
mr_status mr_parquet_page_begin(mr_parquet_page *page, const mr_parquet_header *header, const uint8_t *levels,
                                const uint8_t *values, size_t size);

/* Gives a page the room in which it puts its values together. */
void mr_parquet_page_expand(mr_parquet_page *page, uint8_t *room);

/* Returns how many rows the next window of a DELTA_BYTE_ARRAY page may have, so that their strings fit the room. That
 * is at least 1 unless the strings of earlier windows must be kept. */
size_t mr_parquet_page_capacity(mr_parquet_page *page, int keeps_strings);

/* Makes `rows` rows from `first_row` on the window. They lie in the page, behind the last window. */
mr_status mr_parquet_page_decode(mr_parquet_page *page, size_t first_row, size_t rows);

/* Whether the window's `codes` refer to a dictionary that kernels may use. */
static inline int mr_parquet_page_has_codes(const mr_parquet_page *page)
{
    return page->encoding == MR_PARQUET_RLE_DICTIONARY && page->dictionary.is_sound;
}

/* Writes `count` rows of the window to a column from its row `at` on: those of `selection`, which ascend, or the first
 * ones if it is NULL. The column keeps a dictionary as long as all its rows have codes, which go to `codes`, MR_BATCH
 * of them; NULL: none are wanted. MR_OVERFLOW: the column's type cannot hold the value in the window's row `bad_row`.
 */
mr_status mr_parquet_page_fetch(mr_parquet_page *page, const uint16_t *selection, size_t count, mr_column *into,
                                size_t at, uint32_t *codes, size_t *bad_row);

#endif
