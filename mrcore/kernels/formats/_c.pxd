# Cython declarations for csrc/formats/. The kernels in this package cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "formats/mr_selection.h" nogil:
    size_t mr_selection_by_code(const uint32_t *codes, const uint8_t *passes, const uint16_t *selection, size_t count,
                                uint16_t *to)
    size_t mr_selection_by_value(const void *vector, const uint64_t *values, const uint16_t *selection, size_t count,
                                 uint16_t *to)

cdef extern from "formats/mr_csv.h" nogil:
    const int MR_CSV_SCAN
    const uint32_t MR_CSV_ROW
    size_t mr_csv_ends "MR_CSV_ENDS"(uint32_t fields)
    ctypedef enum mr_csv_fault:
        MR_CSV_SOUND
    enum:
        MR_CSV_FINDINGS
        MR_CSV_IS_MISSING
        MR_CSV_IS_TEXT
        MR_CSV_IS_CODE
        MR_CSV_IS_PADDED
        MR_CSV_IS_LONG
    ctypedef struct mr_csv_dialect:
        uint8_t escape
        uint8_t comment
        uint8_t lazy_quotes
        uint8_t skip_spaces
        uint8_t keeps_rows
        uint8_t drop_empty
        uint8_t from_right
        uint8_t growing
        uint32_t leading
        uint32_t trailing
        mr_string header
    ctypedef struct mr_csv_separators:
        uint8_t decimal
        uint8_t thousands
    ctypedef struct mr_csv_finding:
        size_t count
        size_t at
        size_t size
        uint32_t column
    ctypedef struct mr_csv:
        mr_mask_fn mask
        mr_csv_ends_fn find_ends
        mr_csv_numbers_fn numbers
        mr_csv_dialect dialect
        mr_csv_finding *finding
        uint32_t fault_fields
        uint8_t delimiter
        uint8_t quote
        int quotes
        uint32_t fields
        uint32_t columns
        const uint32_t *field
        const uint8_t *guessed
        const mr_csv_separators *separators
        mr_column *column
        const mr_string *nulls
        uint32_t null_texts
        uint32_t *ends
        uint32_t *lines
        uint64_t *masks
        uint8_t *spare
        mr_csv_fault fault
        size_t fault_at
        uint32_t fault_column
        size_t next
    void mr_csv_begin(mr_csv *csv, size_t at)
    size_t mr_csv_read(mr_csv *csv, const uint8_t *text, size_t size, size_t stop, int final)
    size_t mr_csv_skip(mr_csv *csv, const uint8_t *text, size_t size, size_t stop, int final)
    size_t mr_csv_row_start(const mr_csv *csv, size_t row)
    size_t mr_csv_row_end(const mr_csv *csv)
    unsigned mr_csv_classify(mr_csv_separators separators, mr_string text)

cdef extern from "formats/mr_json_marks.h" nogil:
    const int MR_JSON_SCAN
    const int MR_JSON_MASKS
    ctypedef struct mr_json_marks:
        mr_json_mask_fn mask
        uint32_t *at
        uint32_t room
        uint32_t *lines
        uint64_t *masks


cdef extern from "formats/mr_json.h" nogil:
    const uint32_t MR_JSON_NONE
    ctypedef enum mr_json_fault:
        MR_JSON_SOUND
    ctypedef struct mr_json_key:
        const uint8_t *at
        uint32_t size
        uint32_t column
        uint32_t object
    ctypedef struct mr_json_object:
        const mr_json_key *wanted
        uint32_t wanted_count
        uint32_t known_count
        uint32_t *slots
        uint32_t slot_count
        uint8_t *room
        uint8_t *room_end
        uint8_t *next
    const int MR_JSON_OTHERS
    ctypedef struct mr_json_null:
        mr_string text
    ctypedef struct mr_json_other:
        uint64_t hash
    ctypedef struct mr_json_scan_state:
        uint64_t depth
        uint8_t in_string
        uint8_t in_array
    size_t mr_json_to_lines(mr_json_scan_state *place, const uint8_t *text, size_t size, uint8_t *out)
    size_t mr_json_outline(mr_json_scan_state *place, const uint8_t *text, size_t size, uint64_t depth_max,
                           uint8_t *out)
    size_t mr_json_shapes(const uint8_t *text, size_t size, uint8_t *out)
    void mr_json_index(mr_json_object *object)
    ctypedef struct mr_json_rounded:
        size_t count
        size_t at
        size_t size
        uint32_t column
    ctypedef struct mr_json_missing:
        const uint8_t *expected
        bint is_fault
        uint8_t *exempt
        uint32_t *first
        size_t rows
    ctypedef struct mr_json:
        mr_json_missing missing
        mr_json_rounded rounded
        const mr_json_null *null
        uint32_t nulls
        mr_json_other *other
        mr_json_object *object
        uint32_t columns
        uint32_t rest
        const uint8_t *guessed
        mr_column *column
        uint32_t *seen
        uint8_t *spare
        mr_json_marks marks
        mr_json_fault fault
        size_t fault_at
        uint32_t fault_column
        size_t blank_lines
        size_t next
        size_t *start
    void mr_json_begin(mr_json *json, size_t at)
    mr_status mr_json_read(mr_json *json, const uint8_t *text, size_t size, size_t stop, int final, size_t *rows)
    size_t mr_json_row_end(const mr_json *json)

cdef extern from "formats/mr_chunk.h" nogil:
    ctypedef struct mr_chunk:
        uint8_t *text
        size_t text_size
    size_t mr_chunk_text_size(const mr_column *column, const uint16_t *rows, size_t count)
    void mr_chunk_append(mr_chunk *chunk, size_t held, const mr_column *column, const uint16_t *rows, size_t count)
    void mr_chunk_hash(const mr_column *column, size_t rows, uint64_t *hashes)
    size_t mr_chunk_bound(const mr_chunk *chunk, size_t rows)
    size_t mr_chunk_encode(mr_chunk *chunk, size_t rows, uint64_t seed, uint8_t *out)
    mr_status mr_chunk_decode(const uint8_t *data, size_t size, size_t rows, uint64_t seed, mr_column *column,
                              uint8_t *text)

cdef extern from "formats/mr_thrift.h" nogil:
    enum:
        MR_THRIFT_STRUCT
    ctypedef struct mr_thrift:
        const uint8_t *at
        const uint8_t *end
        mr_status status
    ctypedef struct mr_thrift_field:
        int id, type
    bint mr_thrift_next(mr_thrift *stream, mr_thrift_field *field)
    bint mr_thrift_struct(mr_thrift *stream, int type)
    int64_t mr_thrift_int(mr_thrift *stream, int type)
    bint mr_thrift_bool(mr_thrift *stream, int type)
    mr_string mr_thrift_binary(mr_thrift *stream, int type)
    size_t mr_thrift_list(mr_thrift *stream, int type, int *item_type)
    void mr_thrift_skip(mr_thrift *stream, int type)

cdef extern from "formats/mr_snappy.h" nogil:
    mr_status mr_snappy_decompress(const uint8_t *block, size_t block_size, uint8_t *out, size_t out_size)

cdef extern from "formats/mr_parquet_page.h" nogil:
    enum:
        MR_PARQUET_INDEX_PAGE
        MR_PARQUET_DICTIONARY_PAGE
    enum:
        MR_PARQUET_PLAIN
        MR_PARQUET_DELTA_BYTE_ARRAY
        MR_PARQUET_RLE_DICTIONARY
    ctypedef int mr_parquet_type
    ctypedef int mr_parquet_calendar
    ctypedef struct mr_parquet_leaf:
        mr_parquet_type physical
        mr_type type
        uint32_t length, max_definition, bits
        bint is_unsigned, is_nanoseconds
        int64_t multiplier
        mr_parquet_calendar calendar
        bint is_clipped
        const void *vector
    ctypedef struct mr_parquet_dictionary:
        mr_dictionary entries
    ctypedef struct mr_parquet_header:
        size_t header_size
        uint32_t type, stored_size, size, count, encoding, levels_size, crc
        bint is_compressed, has_crc
    ctypedef struct mr_parquet_page:
        mr_parquet_leaf leaf
        mr_unpack_fn unpack
        const void *vector
        mr_parquet_dictionary dictionary
        int is_cut
        uint32_t max_repetition
        uint32_t *definitions
        const char *fault
        size_t room_size
        uint32_t *codes
    bint mr_parquet_leaf_is_valid(const mr_parquet_leaf *leaf)
    size_t mr_parquet_width(const mr_parquet_leaf *leaf)
    size_t mr_parquet_dictionary_buffer_size(const mr_parquet_leaf *leaf, size_t count)
    mr_status mr_parquet_dictionary_load(mr_parquet_dictionary *dictionary, const mr_parquet_leaf *leaf, uint8_t *page,
                                         size_t size, uint32_t count, void *room, int *is_cut)
    mr_status mr_parquet_header_read(mr_parquet_header *header, const uint8_t *at, size_t size)
    mr_status mr_parquet_page_begin(mr_parquet_page *page, const mr_parquet_header *header, const uint8_t *levels,
                                    const uint8_t *values, size_t size)
    void mr_parquet_page_expand(mr_parquet_page *page, uint8_t *room)
    size_t mr_parquet_page_capacity(mr_parquet_page *page, bint keeps_strings)
    mr_status mr_parquet_page_decode(mr_parquet_page *page, size_t first_row, size_t rows)
    bint mr_parquet_page_has_codes(const mr_parquet_page *page)
    mr_status mr_parquet_page_fetch(mr_parquet_page *page, const uint16_t *selection, size_t count, mr_column *into,
                                    size_t at, uint32_t *codes, size_t *bad_row)
