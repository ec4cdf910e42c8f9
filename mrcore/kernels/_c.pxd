# All `cdef extern` declarations of the project are in this file; the kernels cimport it as `_c`.
from cpython.object cimport PyObject
from libc.stdint cimport int32_t, int64_t, uint8_t, uint16_t, uint32_t, uint64_t

# Functions that Cython's own declarations lack, or for which these count references that the functions give away.
cdef extern from "Python.h":
    const char *PyUnicode_AsUTF8AndSize(object text, Py_ssize_t *size) except NULL
    long long PyLong_AsLongLongAndOverflow(object number, int *overflow) except? -1
    object PyObject_CallOneArg(object function, object argument)
    bint PyGen_CheckExact(object item)
    ctypedef PyObject *(*iternextfunc)(PyObject *)
    ctypedef struct PyTypeObject:
        iternextfunc tp_iternext
    PyTypeObject *Py_TYPE(object item)
    PyObject *PyErr_Occurred()
    int PyErr_ExceptionMatches(PyObject *kind)
    void PyErr_Clear()
    PyObject *PyExc_StopIteration

cdef extern from "base/mr_status.h" nogil:
    ctypedef enum mr_status:
        MR_OK
        MR_NEED_ROOM
        MR_NEED_INPUT
        MR_NEED_FLUSH
        MR_CORRUPT
        MR_OVERFLOW
        MR_FAULT

cdef extern from "aggregates/mr_sum.h" nogil:
    enum:
        MR_SUM_LIMBS
        MR_SUM_HAS_PLUS_INFINITY
        MR_SUM_HAS_MINUS_INFINITY
        MR_SUM_HAS_NAN
    ctypedef struct mr_sum:
        uint32_t flags
    mr_status mr_sum_add(mr_sum *sum, uint64_t bits)
    mr_status mr_sum_add_integer(mr_sum *sum, int64_t number)
    void mr_sum_widen(mr_sum *sum, uint64_t *limbs)
    int mr_sum_take(mr_sum *sum, uint64_t *bits)
    mr_status mr_sum_divide(const mr_sum *sum, uint64_t count, uint64_t *bits)

cdef extern from "aggregates/mr_accumulate.h" nogil:
    ctypedef struct mr_accumulate_entry:
        mr_sum sum
        uint64_t count
        uint8_t *key
    ctypedef struct mr_accumulate_slot:
        uint32_t key_size
        mr_accumulate_entry *entry
    ctypedef struct mr_accumulate_table:
        mr_accumulate_slot *slots
        unsigned bits
        uint64_t used
        uint8_t *arena
        size_t arena_room
        size_t want_bytes
    mr_status mr_accumulate_add(mr_accumulate_table *table, const uint8_t *const *keys, const uint32_t *key_sizes,
                                const double *values, size_t count, size_t *next)
    void mr_accumulate_rehash(mr_accumulate_table *table, mr_accumulate_slot *slots, unsigned bits)

cdef extern from "base/mr_cpu.h" nogil:
    ctypedef enum mr_cpu_level:
        MR_CPU_SCALAR
        MR_CPU_NEON
        MR_CPU_AVX2
        MR_CPU_AVX512
    uint32_t mr_cpu_available()

cdef extern from "text/mr_tokenize.h" nogil:
    const int MR_TOKEN_BLOCK
    ctypedef enum mr_tokenizer:
        MR_TOKENIZER_WHITESPACE
        MR_TOKENIZER_ASCII
        MR_TOKENIZER_LINES
    ctypedef struct mr_token_block:
        uint32_t inside
        uint32_t starts
        uint32_t ends
        uint16_t *start
        uint16_t *end
    ctypedef void (*mr_tokenize_fn)(const uint8_t *text, size_t size, mr_token_block *block) noexcept nogil
    int mr_tokenize_is_token(mr_tokenizer tokenizer, uint8_t byte)
    size_t mr_tokenize_skip(mr_tokenize_fn tokenize, const uint8_t *text, size_t size)

cdef extern from "base/mr_mask.h" nogil:
    enum:
        MR_MASK_LANE
        MR_MASK_BYTES
    ctypedef void (*mr_mask_fn)(const uint8_t *text, size_t lanes, const uint8_t *wanted,
                                uint64_t *masks) noexcept nogil

    ctypedef void (*mr_json_mask_fn)(const uint8_t *text, size_t lanes, uint64_t *masks) noexcept nogil

cdef extern from "base/mr_dispatch.h" nogil:
    ctypedef void (*mr_csv_ends_fn)(const uint64_t *masks, size_t lanes, uint32_t at, uint32_t *ends, uint32_t *lines,
                                    uint32_t *counts) noexcept
    ctypedef struct mr_csv_numbers
    ctypedef size_t (*mr_csv_numbers_fn)(const mr_csv_numbers *column, size_t row, size_t rows,
                                         uint64_t *numbers) noexcept nogil
    ctypedef uint32_t (*mr_unpack_fn)(const uint8_t *packed, unsigned width, size_t groups, uint32_t *out) noexcept nogil
    ctypedef struct mr_dispatch:
        mr_unpack_fn unpack
        const void *document
        const void *shingles
        mr_tokenize_fn *tokenize
        mr_mask_fn mask
        mr_json_mask_fn mask_json
        mr_csv_ends_fn csv_ends
        mr_csv_numbers_fn csv_numbers
        const void *vector
    const mr_dispatch *mr_dispatch_at(mr_cpu_level level)

cdef extern from "base/mr_bloom.h" nogil:
    enum:
        MR_BLOOM_WORDS
        MR_BLOOM_KEYS
    ctypedef struct mr_bloom:
        uint32_t *words
        uint64_t blocks
    void mr_bloom_prefetch(const mr_bloom *set, uint64_t hash)
    void mr_bloom_add(const mr_bloom *set, uint64_t hash)
    bint mr_bloom_has(const mr_bloom *set, uint64_t hash)

cdef extern from "base/mr_bytes.h" nogil:
    void mr_bytes_copy(uint8_t *to, const uint8_t *source, size_t size)
    bint mr_bytes_same(const uint8_t *a, const uint8_t *b, size_t size)
    void mr_bytes_prefetch(const void *at)

cdef extern from "base/mr_hash.h" nogil:
    uint64_t mr_hash_xxh3(const uint8_t *data, size_t size, uint64_t seed)
    ctypedef struct mr_hash128:
        uint64_t low, high
    mr_hash128 mr_hash_xxh3_128(const uint8_t *data, size_t size)

cdef extern from "aggregates/mr_hyperloglog.h" nogil:
    enum:
        MR_HYPERLOGLOG_PRECISION_MIN
        MR_HYPERLOGLOG_PRECISION_MAX
        MR_HYPERLOGLOG_RANKS
    ctypedef struct mr_hyperloglog:
        uint8_t *registers
        unsigned precision
        uint8_t *room
        size_t room_size
        size_t want
        uint64_t tokens
    unsigned mr_hyperloglog_rank_max(unsigned precision)
    void mr_hyperloglog_add(uint8_t *registers, unsigned precision, uint64_t hash)
    mr_status mr_hyperloglog_feed(mr_hyperloglog *sketch, mr_tokenize_fn tokenize, const uint8_t *text, size_t size,
                                  int final, int lower, size_t *consumed)
    mr_status mr_hyperloglog_merge(uint8_t *registers, const uint8_t *others, unsigned precision)
    void mr_hyperloglog_count(const uint8_t *registers, unsigned precision, uint32_t *counts)
    double mr_hyperloglog_estimate(const uint32_t *counts, unsigned precision)

cdef extern from "base/mr_key.h" nogil:
    enum:
        MR_WORD_BYTES
    uint64_t mr_load64_be(const uint8_t *at)
    uint64_t mr_word_short(uint64_t loaded, size_t len)
    uint64_t mr_word_at(const uint8_t *key, size_t len, size_t depth)
    ctypedef struct mr_entry:
        uint64_t word
        uint64_t ref
        int64_t value
    size_t mr_word_length(uint64_t word)
    void mr_word_store(uint64_t word, uint8_t *out)
    mr_entry mr_entry_of(const uint8_t *key, size_t size, int64_t value)

cdef extern from "values/mr_number.h" nogil:
    enum:
        MR_INT64_CHARS
        MR_FLOAT64_CHARS
    mr_status mr_int64_parse(const uint8_t *at, size_t size, int64_t *value)
    mr_status mr_float64_parse(const uint8_t *at, size_t size, double *value)
    mr_status mr_int64_parse_before(const uint8_t *at, size_t size, int64_t *value)
    mr_status mr_float64_parse_before(const uint8_t *at, size_t size, double *value)
    int mr_int64_read_word(const uint8_t *at, size_t size, int64_t *value)
    int mr_float64_read_word(const uint8_t *at, size_t size, double *value)
    size_t mr_int64_format(int64_t value, uint8_t *out)
    size_t mr_float64_format(double value, uint8_t *out)

cdef extern from "shuffle/mr_partition.h" nogil:
    ctypedef struct mr_partitioner:
        uint32_t count
        const mr_entry *splitters
    size_t mr_partition_end(const mr_partitioner *partitioner, uint32_t p, const mr_entry *entries, size_t n)

cdef extern from "shuffle/mr_table.h" nogil:
    const int MR_TABLE_BITS_MIN
    ctypedef enum mr_table_part:
        MR_PART_SHORT
        MR_PART_MIDDLE
        MR_PART_LONG
        MR_PART_ARENA
    ctypedef struct mr_slots:
        void *slots
        unsigned bits
        uint64_t used
    ctypedef struct mr_table:
        mr_slots *part
        uint8_t *arena
        size_t arena_room
        mr_table_part want
        size_t want_bytes
        uint64_t tokens, long_tokens
    size_t mr_table_slot_size(mr_table_part part)
    uint64_t mr_table_used(const mr_table *table)
    mr_status mr_table_feed(mr_table *table, mr_tokenize_fn tokenize, const uint8_t *text, size_t size, int final,
                            int lower, size_t *consumed)
    const int MR_TABLE_ADD_SLACK
    const int MR_TABLE_ADD_MAX
    mr_status mr_table_add(mr_table *table, const uint8_t *text, const uint32_t *offset, const int64_t *values, size_t n,
                           size_t *next)
    void mr_table_rehash(mr_table *table, mr_table_part part, void *slots, unsigned bits)
    ctypedef struct mr_table_cursor:
        uint32_t part
        uint64_t slot
        uint64_t hash
    const int MR_TABLE_SCRATCH
    const uint8_t *mr_table_next(const mr_table *table, mr_table_cursor *cursor, uint8_t *scratch, size_t *size,
                                 int64_t *count)
    size_t mr_table_sample(const mr_table *table, uint64_t *words, size_t n)
    void mr_table_clear(mr_table *table)

cdef extern from "shuffle/mr_sort.h" nogil:
    void mr_sort_entries(mr_entry *entries, size_t n, mr_entry *scratch)

cdef extern from "shuffle/mr_record.h" nogil:
    ctypedef enum mr_value_kind:
        MR_VALUE_SUM
        MR_VALUE_POSTING
        MR_VALUE_BYTES
        MR_VALUE_STATES
    const int MR_RECORD_OVERHEAD
    const int MR_RECORD_VALUES
    uint8_t *mr_varint_put(uint8_t *out, uint64_t value)
    const uint8_t *mr_varint_get(const uint8_t *at, const uint8_t *end, uint64_t *value)
    uint64_t mr_zigzag(int64_t value)
    int64_t mr_unzigzag(uint64_t coded)
    int mr_int64_add(int64_t a, int64_t b, int64_t *sum)
    mr_status mr_record_encode(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t room,
                               size_t *written, size_t *want)
    mr_status mr_record_encode_postings(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t room,
                                        size_t *written, size_t *want, size_t *records)
    mr_status mr_record_encode_values(const mr_entry *entries, size_t n, size_t *next, uint8_t *out, size_t room,
                                      size_t *written, size_t *want, size_t *records)
    mr_status mr_record_combine(mr_entry *entries, size_t *n)
    const uint8_t *mr_record_decode(const uint8_t *next, const uint8_t *end, const uint8_t **key, size_t *size,
                                    int64_t *value)
    const uint8_t *mr_record_decode_bytes(const uint8_t *next, const uint8_t *end, const uint8_t **key, size_t *size,
                                          const uint8_t **value, size_t *value_size)

cdef extern from "shuffle/mr_radix.h" nogil:
    const int MR_RADIX_CHUNK
    const int MR_RADIX_SLACK
    const int MR_RADIX_RANGES_MAX
    ctypedef struct mr_bucket:
        pass
    ctypedef struct mr_radix:
        uint8_t *pool
        uint32_t chunks
        uint32_t used
        uint32_t spares
        mr_bucket *buckets
        uint32_t hashed
        uint32_t ranges
        const uint64_t *splitters
        uint16_t *first_range
        mr_value_kind kind
        uint8_t tag
        uint64_t tokens
        size_t long_size
    ctypedef struct mr_radix_cursor:
        const uint8_t *at
        const uint8_t *end
        uint32_t chunk
        int begun
    void mr_radix_index(mr_radix *radix)
    void mr_radix_clear(mr_radix *radix)
    void mr_radix_clear_bucket(mr_radix *radix, uint32_t bucket)
    mr_status mr_radix_feed(mr_radix *radix, mr_tokenize_fn tokenize, const uint8_t *text, size_t size, int final,
                            int lower, size_t *consumed)
    mr_status mr_radix_take(mr_radix *radix, const mr_table *table, uint32_t document, mr_table_cursor *cursor,
                            uint32_t *want)
    const int MR_RADIX_ADD_SLACK
    mr_status mr_radix_add(mr_radix *radix, const uint8_t *key, size_t size, const uint64_t *hash, const uint8_t *value,
                           size_t value_size, uint32_t *want)
    size_t mr_radix_load(const mr_radix *radix, uint32_t bucket, mr_radix_cursor *cursor, mr_entry *entries,
                         size_t room)
    int mr_radix_at_end(const mr_radix *radix, uint32_t bucket, const mr_radix_cursor *cursor)
    uint64_t mr_radix_size(const mr_radix *radix, uint32_t bucket)

cdef extern from "base/mr_column.h" nogil:
    const int MR_BATCH
    ctypedef enum mr_type:
        MR_TYPE_INT
        MR_TYPE_FLOAT
        MR_TYPE_STRING
        MR_TYPE_BOOL
        MR_TYPE_JSON
        MR_TYPE_DATE
        MR_TYPE_TIMESTAMP
        MR_TYPE_DECIMAL
        MR_TYPE_BINARY
    int mr_type_is_text(mr_type type)
    int mr_type_is_decimal(mr_type type)
    unsigned mr_type_scale(mr_type type)
    ctypedef struct mr_string:
        const uint8_t *at
        size_t size
    ctypedef struct mr_dictionary:
        uint64_t serial
        uint32_t count
        const uint64_t *numbers
        const mr_string *strings
    ctypedef struct mr_column:
        mr_type type
        uint32_t nulls
        uint8_t *null
        uint64_t *numbers
        mr_string *strings
        const char *format
        const mr_dictionary *dictionary
        uint32_t *codes

cdef extern from "shuffle/mr_rows.h" nogil:
    ctypedef enum mr_rows_use:
        MR_ROWS_RIGHT
        MR_ROWS_LEFT
        MR_ROWS_SORTED
        MR_ROWS_GROUPED
    ctypedef struct mr_rows_key:
        uint32_t column
        uint8_t as_float
        uint8_t descends
    size_t mr_rows_room(const mr_column *columns, uint32_t count, size_t row)
    size_t mr_rows_key_room(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row)
    uint8_t *mr_rows_put(mr_rows_use use, const mr_column *columns, uint32_t count, size_t row, uint8_t *out)
    uint8_t *mr_rows_put_key(const mr_rows_key *keys, uint32_t count, const mr_column *columns, size_t row, uint8_t *out)
    const uint8_t *mr_rows_order(const uint8_t *at, const uint8_t *end, const uint8_t **key, size_t *size)

cdef extern from "expr/mr_convert.h" nogil:
    ctypedef enum mr_conversion:
        MR_SPLIT_PART
        MR_STRIP
        MR_LOWER
        MR_UPPER
        MR_REPLACE
        MR_TO_TEXT
        MR_TO_INT
        MR_READ_FLOAT
        MR_ROUND
    ctypedef struct mr_arena:
        uint8_t *at
        size_t room
        size_t used

cdef extern from "expr/mr_compute.h" nogil:
    ctypedef enum mr_operation:
        MR_ADD_INT
        MR_SUBTRACT_INT
        MR_MULTIPLY_INT
        MR_FLOOR_INT
        MR_REMAINDER_INT
        MR_ABSOLUTE_INT
        MR_ADD_FLOAT
        MR_SUBTRACT_FLOAT
        MR_MULTIPLY_FLOAT
        MR_DIVIDE_FLOAT
        MR_FLOOR_FLOAT
        MR_REMAINDER_FLOAT
        MR_ABSOLUTE_FLOAT
        MR_TO_FLOAT
        MR_EQUAL_INT
        MR_LESS_INT
        MR_EQUAL_FLOAT
        MR_LESS_FLOAT
        MR_EQUAL_TEXT
        MR_LESS_TEXT
        MR_AND
        MR_OR
        MR_NOT
        MR_IS_NULL
        MR_CHOOSE
        MR_LENGTH
        MR_CONTAINS
        MR_STARTS
        MR_ENDS
        MR_LIKE
        MR_PART
        MR_YEAR
        MR_MONTH
        MR_DAY
        MR_HOUR
        MR_MINUTE
        MR_SECOND
        MR_TO_TIME
        MR_SECONDS
        MR_KEEP
        MR_TAKE
        MR_NUMBER
        MR_IS_IN
        MR_REPEAT
        MR_PARSE
        MR_CALL
    ctypedef struct mr_function:
        mr_status (*call)(
            void *, mr_column *, const mr_column *, const mr_column *, const mr_column *, size_t, mr_arena *
        ) noexcept nogil
        void *state
    ctypedef struct mr_step:
        uint32_t operation
        uint32_t out
        uint32_t a
        uint32_t b
        uint32_t c
        uint32_t cache
        const mr_function *function
    ctypedef struct mr_room:
        uint64_t *numbers
        mr_string *strings
        uint8_t *null
        uint32_t *codes
    enum: MR_CACHE_ENTRIES
    ctypedef struct mr_step_cache:
        uint32_t source
        mr_room room
        mr_arena text
        mr_dictionary made
    ctypedef struct mr_computer:
        mr_column *column
        const mr_room *room
        mr_step_cache *cache
        const void *vector
        size_t rows
        mr_arena text
    mr_column mr_dictionary_column(const mr_dictionary *dictionary, mr_type type, size_t first)
    mr_status mr_compute(mr_computer *computer, const mr_step *steps, size_t count, size_t *failed)

cdef extern from "formats/mr_selection.h" nogil:
    size_t mr_selection_by_code(const uint32_t *codes, const uint8_t *passes, const uint16_t *selection, size_t count,
                                uint16_t *to)
    size_t mr_selection_by_value(const void *vector, const uint64_t *values, const uint16_t *selection, size_t count,
                                 uint16_t *to)

cdef extern from "values/mr_value.h" nogil:
    ctypedef struct mr_date:
        int64_t year
        unsigned month
        unsigned day
    const int64_t MR_DAY_US
    const int64_t MR_DATE_MIN
    const int64_t MR_DATE_MAX
    mr_date mr_date_of(int64_t days)
    int64_t mr_date_days(mr_date date)
    int64_t mr_time_day(int64_t us)
    size_t mr_decimal_format(int64_t units, unsigned scale, uint8_t *out)
    int mr_type_is_counted(mr_type type)
    mr_status mr_value_parse(mr_type type, mr_string text, int64_t *value)
    ctypedef enum mr_time_kind:
        MR_TIME_TIMESTAMP
    mr_status mr_time_parse(const uint8_t *at, size_t len, const char *format, mr_time_kind kind, int64_t *value)
    mr_status mr_time_parse_spelled(const uint8_t *at, size_t len, char first, mr_time_kind kind, int64_t *value)

cdef extern from "streaming/mr_windows.h" nogil:
    const int64_t MR_TIME_NONE
    ctypedef struct mr_clock:
        int64_t multiply, divide, disorder, future, greatest, ahead, floor, horizon, rows, future_rows, future_least
        const int64_t *horizons
    ctypedef struct mr_windows:
        int64_t size, every, offset, grace
        int together
    ctypedef struct mr_windows_at:
        size_t row, late
        int64_t end, last
        int inside
    size_t mr_clock_run(mr_clock *clock, const mr_column *time, size_t rows, uint32_t *taken, uint64_t *times,
                        uint64_t *watermarks)
    size_t mr_windows_run(const mr_windows *windows, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                          mr_windows_at *at, uint32_t *taken, uint64_t *starts, uint64_t *ends)
    ctypedef struct mr_days:
        const int64_t *bounds
        size_t count
        int64_t grace
    size_t mr_days_run(const mr_days *days, const uint64_t *times, const uint64_t *watermarks, size_t rows,
                       mr_windows_at *at, uint32_t *taken, uint64_t *starts, uint64_t *ends)

cdef extern from "streaming/mr_seen.h" nogil:
    ctypedef struct mr_seen_id:
        mr_hash128 hash
        int64_t time
    ctypedef struct mr_seen:
        mr_seen_id *slots
        unsigned bits
        uint64_t used, swept
        int64_t within
    void mr_seen_hash(const mr_column *columns, const uint32_t *by, size_t count, mr_hash128 partition,
                      const uint32_t *taken, size_t rows, mr_seen_id *ids)
    size_t mr_seen_take(mr_seen *seen, mr_seen_id *ids, size_t rows, uint32_t *taken, uint64_t *times,
                        uint64_t *watermarks, size_t *changed, uint64_t *late)
    void mr_seen_put(mr_seen *seen, const mr_seen_id *ids, size_t count)
    int64_t mr_seen_know(const mr_seen *seen, const mr_bloom *known)
    void mr_seen_fetch(mr_seen *seen, const mr_seen *older, const mr_bloom *known, const mr_seen_id *ids, size_t rows)
    void mr_seen_forget(mr_seen *seen, int64_t watermark, uint64_t slots)

cdef extern from "streaming/mr_places.h" nogil:
    const size_t MR_PLACES
    ctypedef struct mr_places:
        int64_t last
        size_t rows[9]
    void mr_places_run(const mr_windows *windows, int64_t pane, const uint64_t *times, const uint64_t *watermarks,
                       size_t rows, uint32_t *taken, mr_places *found)
    const int64_t MR_PLACES_ALL
    ctypedef struct mr_near:
        int64_t begin, border, end
        int64_t *late
    int mr_places_near(const mr_near *near, mr_clock *clock, const mr_column *time, size_t rows, int64_t *border)
    size_t mr_places_divide(const mr_column *time, size_t rows, int64_t border, uint32_t *taken)

cdef extern from "join/mr_lookup.h" nogil:
    enum:
        MR_LOOKUP_DIRECT
        MR_LOOKUP_RANKED
        MR_LOOKUP_HASHED
        MR_LOOKUP_BLOOM
        MR_LOOKUP_COUNT_MAX
    ctypedef enum mr_lookup_how:
        MR_LOOKUP_INNER
    ctypedef struct mr_lookup_shape:
        uint64_t kind, has_text_keys, rows, keys, slots, bloom_words, key_bytes, has_starts, columns, width
        uint64_t entries, text_bytes
        int64_t least, most
    ctypedef struct mr_lookup_coding:
        uint32_t first, count
    ctypedef struct mr_lookup_table:
        mr_lookup_shape shape
        mr_lookup_coding *codings
        uint64_t *entries
        uint32_t *key_ends
        uint8_t *text
    ctypedef struct mr_lookup_texts:
        uint32_t *slots
        uint32_t mask, count
        uint64_t *entries
        uint8_t *text
        size_t text_bytes
    ctypedef struct mr_lookup_cursor:
        int is_identity
    size_t mr_lookup_layout(mr_lookup_table *table, uint8_t *base)
    size_t mr_lookup_room(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows)
    void mr_lookup_encode(const mr_column *columns, const uint32_t *by, uint32_t count, size_t rows, uint8_t *out,
                          mr_column *keys)
    void mr_lookup_intern(mr_lookup_texts *texts, const mr_column *column, size_t rows, uint32_t *codes)
    void mr_lookup_rehash(mr_lookup_texts *texts)
    size_t mr_lookup_text_bytes(const mr_column *column, size_t rows)
    void mr_lookup_measure(mr_lookup_shape *shape, const mr_column *keys, size_t rows)
    mr_status mr_lookup_insert(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *count)
    void mr_lookup_rank(const mr_lookup_table *table)
    void mr_lookup_count(const mr_lookup_table *table, const uint32_t *numbers, size_t rows)
    void mr_lookup_sum(const mr_lookup_table *table, int will_place)
    void mr_lookup_place(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint64_t *placed,
                         uint32_t *numbers)
    mr_status mr_lookup_put(const mr_lookup_table *table, uint32_t column, const mr_column *from_,
                            const uint32_t *codes, const uint32_t *places, size_t rows, uint64_t *text_end)
    void mr_lookup_find(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *numbers)
    void mr_lookup_find_coded(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint32_t *cache,
                              uint32_t *numbers)
    size_t mr_lookup_test(const mr_lookup_table *table, const mr_column *keys, size_t rows, uint8_t *passes)
    size_t mr_lookup_select(const uint8_t *passes, size_t rows, uint32_t *mine)
    size_t mr_lookup_pairs(const mr_lookup_table *table, mr_lookup_how how, const uint32_t *numbers, size_t rows,
                           mr_lookup_cursor *cursor, uint32_t *mine, uint32_t *held)
    void mr_lookup_entries(const mr_lookup_table *table, mr_string *strings)
    void mr_lookup_get(const mr_lookup_table *table, uint32_t column, const uint32_t *held, size_t rows,
                       mr_column *into)
    void mr_lookup_take(const mr_column *from_, const uint32_t *rows, size_t count, mr_column *into)

cdef extern from "values/mr_ordered.h" nogil:
    const int MR_ORDERED_NULL
    const int MR_ORDERED_INT
    const int MR_ORDERED_STRING
    const int MR_ORDERED_BINARY
    uint8_t *mr_ordered_put_int(uint8_t *out, int64_t value)
    uint8_t *mr_ordered_put_float(uint8_t *out, uint64_t bits)
    const uint8_t *mr_ordered_skip(const uint8_t *at, const uint8_t *end)

cdef extern from "values/mr_lines.h" nogil:
    ctypedef enum mr_lines_form:
        MR_LINES_JSON
    ctypedef struct mr_lines_style:
        mr_lines_form form
        uint8_t delimiter
        uint8_t quote
        const mr_string *before
    mr_status mr_lines_write(const mr_lines_style *style, const mr_column *columns, uint32_t count, size_t rows,
                             size_t *next, uint8_t *out, size_t room, size_t *written, size_t *want)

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

cdef extern from "values/mr_missing.h" nogil:
    int mr_is_missing(mr_string text)

cdef extern from "base/mr_utf8.h" nogil:
    size_t mr_utf8_valid(const uint8_t *text, size_t len)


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
    ctypedef struct mr_json_place:
        uint64_t depth
        uint8_t in_string
        uint8_t in_array
    size_t mr_json_to_lines(mr_json_place *place, const uint8_t *text, size_t size, uint8_t *out)
    size_t mr_json_outline(mr_json_place *place, const uint8_t *text, size_t size, uint64_t depth_max, uint8_t *out)
    size_t mr_json_shapes(const uint8_t *text, size_t size, uint8_t *out)
    void mr_json_index(mr_json_object *object)
    ctypedef struct mr_json_rounded:
        size_t count
        size_t at
        size_t size
        uint32_t column
    ctypedef struct mr_json:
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
        size_t next
        size_t *start
    void mr_json_begin(mr_json *json, size_t at)
    mr_status mr_json_read(mr_json *json, const uint8_t *text, size_t size, size_t stop, int final, size_t *rows)
    size_t mr_json_row_end(const mr_json *json)

cdef extern from "aggregates/mr_state.h" nogil:
    ctypedef enum mr_state_kind:
        MR_STATE_ROWS
    ctypedef struct mr_state:
        mr_state_kind kind
        mr_type type
        uint32_t column
        uint32_t other
        uint32_t limit
        uint32_t at
        uint32_t shift
    ctypedef struct mr_states:
        mr_state *state
        uint32_t count
        uint32_t words
        uint32_t limbs
        int packed
    ctypedef struct mr_state_arena:
        uint64_t *at
        uint64_t *end
    ctypedef struct mr_state_folder:
        const mr_states *states
        uint64_t *row
        uint64_t *limbs
    void mr_states_place(mr_states *states)
    int mr_states_can_join(const mr_states *states)

cdef extern from "streaming/mr_sessions.h" nogil:
    ctypedef struct mr_session:
        int64_t start, end
    ctypedef struct mr_shown:
        int64_t start, end
    ctypedef struct mr_sessions:
        int64_t gap, border, before, grace
        bint early, replaces
        const mr_state_folder *folder
        mr_session *held
        uint8_t *bytes
        uint8_t *open
        uint8_t *values
        mr_shown *shown
        size_t held_room, bytes_room, open_room, values_room, shown_room
        size_t want_held, want_bytes, want_open, want_values, want_shown
        uint64_t late

cdef extern from "streaming/mr_pieces.h" nogil:
    const int MR_PIECES_TIMES
    ctypedef struct mr_piece_columns:
        uint64_t *cell
        uint64_t *doubt
        uint64_t *turn
        uint64_t *within
        uint64_t *number
    void mr_pieces_find(int64_t gap, int64_t grace, const uint64_t *times, const uint64_t *watermarks,
                        uint64_t first, size_t rows, const mr_piece_columns *columns)
    ctypedef struct mr_session_writer:
        mr_sessions sessions
        const mr_states *shown
        bint begun
        mr_radix *kept
        int64_t due
        bint panes, kept_is_full
        uint32_t by_count
        int apart
        uint8_t *key
        uint8_t *out
        uint8_t *text
        size_t key_room, out_room, text_room, want_key, want_out, want_text
        uint32_t want_chunks
        uint64_t *sample
        size_t sample_room, sampled
        uint64_t records
    mr_status mr_session_writer_read(mr_session_writer *writer, const uint8_t *block, size_t size, size_t *at,
                                     mr_radix *radix)
    mr_status mr_session_writer_finish(mr_session_writer *writer, mr_radix *radix)

cdef extern from "aggregates/mr_series.h" nogil:
    ctypedef enum mr_series_kind:
        MR_SERIES_SORTED
    ctypedef struct mr_series:
        mr_series_kind kind
        uint32_t column
        uint32_t number
        uint64_t task
        uint64_t row
        uint32_t numbers

cdef extern from "aggregates/mr_top.h" nogil:
    const int MR_TOP_MAX

cdef extern from "groupby/mr_grouping.h" nogil:
    const int MR_GROUPING_SERIES_WORDS
    ctypedef struct mr_grouping_table:
        const uint32_t *by
        uint32_t by_count
        int apart
        uint32_t inner
        const mr_series *series
        const mr_states *states
        int has_partials
        uint8_t *keys
        size_t keys_room
        int64_t window, every
        uint32_t *numbers
        uint64_t used
        size_t want_keys
    int mr_grouping_open(mr_grouping_table *table, uint64_t *memory, size_t words)
    void mr_grouping_clear(mr_grouping_table *table)
    size_t mr_grouping_bytes(const mr_grouping_table *table)
    mr_status mr_grouping_add(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next)
    mr_status mr_grouping_pass(mr_grouping_table *table, const mr_column *columns, size_t rows, size_t *next,
                               mr_radix *radix, uint32_t *want)
    const uint8_t *mr_grouping_key(const mr_grouping_table *table, uint64_t group, size_t *size)
    const uint64_t *mr_grouping_states(const mr_grouping_table *table, uint64_t group)
    void mr_grouping_column(const mr_grouping_table *table, uint32_t k, uint64_t first, size_t count, mr_column *column)
    size_t mr_grouping_sample(const mr_grouping_table *table, uint64_t *words, size_t n)
    size_t mr_grouping_keys_size(const mr_grouping_table *table)
    void mr_grouping_entries(const mr_grouping_table *table, mr_entry *entries, uint8_t *keys)
    mr_status mr_grouping_take(mr_grouping_table *table, mr_radix *radix, uint64_t *group, uint64_t stop, uint8_t *out,
                               size_t room, uint32_t *want, size_t *want_bytes)

cdef extern from "groupby/mr_result.h" nogil:
    ctypedef enum mr_result_kind:
        MR_RESULT_KEY
    ctypedef struct mr_result:
        mr_result_kind kind
        uint32_t index
        uint32_t nulls
        uint32_t *more
        mr_type type
        uint64_t part
        uint64_t whole
    ctypedef struct mr_result_table:
        const mr_type *key
        uint32_t key_count
        int apart
        const mr_state_folder *folder
        const mr_result *result
        mr_column *column
        uint32_t results
        uint8_t *spare
        uint32_t overflowed
    mr_type mr_result_type(const mr_result *result, const mr_type *key, const mr_states *states)
    mr_status mr_result_read(mr_result_table *table, const uint8_t *block, size_t size, size_t *at, size_t *rows)
    mr_status mr_result_groups(mr_result_table *table, const mr_grouping_table *groups, uint64_t first, size_t count)
    mr_status mr_result_entries(mr_result_table *table, const mr_states *states, const int64_t *bounds,
                                const mr_entry *entries, size_t count, size_t *next, size_t room, size_t *rows)

cdef extern from "streaming/mr_dense.h" nogil:
    ctypedef struct mr_dense:
        uint32_t by
        int64_t first
        uint64_t range
        const mr_states *states
        uint64_t *groups
        mr_state_arena arena
    int mr_dense_add(mr_dense *table, mr_dense *older, const uint64_t *times, int64_t border, const mr_column *columns,
                     size_t rows)
    uint64_t mr_dense_count(const mr_dense *table, int64_t *least, int64_t *most)
    int mr_dense_join(mr_dense *table, const mr_dense *other)
    size_t mr_dense_records(const mr_dense *table, uint64_t *next, uint8_t *out, size_t room)
    mr_status mr_dense_results(const mr_dense *table, uint64_t *next, const int64_t *bounds, mr_result_table *results,
                               size_t *rows)

cdef extern from "values/mr_list.h" nogil:
    ctypedef enum mr_list_style:
        MR_LIST_NULLS
        MR_LIST_NAMES
    ctypedef struct mr_text:
        uint8_t *at
        size_t used
        size_t room
        size_t want

cdef extern from "aggregates/mr_select.h" nogil:
    const int MR_SELECT_BITS
    ctypedef struct mr_selection:
        uint64_t *words
        size_t room
        uint64_t *counts
        void *file
        int (*write)(void *file, uint64_t offset, size_t count) noexcept nogil
        int (*read)(void *file, uint64_t offset, size_t count) noexcept nogil

cdef extern from "groupby/mr_gather.h" nogil:
    ctypedef struct mr_gathered:
        size_t start
    ctypedef struct mr_gather:
        mr_result_table *table
        mr_text *text
        mr_gathered *gathered
        mr_list_style style
        uint32_t needy
        mr_selection *selection
    mr_status mr_gather_read(mr_gather *gather, const uint8_t *block, size_t size, size_t *at, size_t *rows)
    mr_status mr_gather_finish(mr_gather *gather, size_t *rows)

cdef extern from "shuffle/mr_merge.h" nogil:
    ctypedef enum mr_emit:
        MR_EMIT_LINES
        MR_EMIT_RECORDS
        MR_EMIT_NOTHING
    ctypedef struct mr_run:
        pass
    ctypedef struct mr_loser:
        pass
    ctypedef struct mr_merge:
        mr_run *runs
        mr_loser *loser
        uint32_t k
        uint32_t dry
        mr_emit emit
        mr_value_kind kind
        int keeps_first
        int64_t value_min
        const mr_state_folder *folder
        uint8_t *out
        size_t room
        size_t done
        size_t want
        uint32_t changed_from
        uint64_t records_in
        uint64_t records_out
    void mr_merge_start(mr_merge *merge)
    void mr_merge_refill(mr_merge *merge, uint32_t run, const uint8_t *block, size_t size)
    void mr_merge_flushed(mr_merge *merge, uint8_t *out, size_t room)
    size_t mr_merge_pending(const mr_merge *merge)
    mr_status mr_merge_run(mr_merge *merge, uint64_t records)

cdef extern from "streaming/mr_totals.h" nogil:
    ctypedef struct mr_totals:
        mr_value_kind kind
        const mr_state_folder *folder
        uint64_t *slots
        unsigned bits
        uint64_t used
        uint64_t changed
        uint8_t *arena
        size_t filled
        size_t room
        size_t dead
    ctypedef struct mr_totals_output:
        mr_emit emit
        int64_t least
        size_t at
        uint8_t *out
        size_t room
        size_t done
        size_t want
        size_t records
    mr_status mr_totals_add(mr_totals *totals, const uint8_t *block, size_t size, mr_totals_output *output)
    mr_status mr_totals_put(mr_totals *totals, const uint8_t *block, size_t size, size_t *at)
    mr_status mr_totals_missing(const mr_totals *totals, const uint8_t *block, size_t size, uint8_t *out, size_t *done)
    size_t mr_totals_changed(mr_totals *totals, size_t *start, mr_entry *entries, size_t n)
    void mr_totals_compact(mr_totals *totals)
    void mr_totals_rehash(mr_totals *totals, uint64_t *slots, unsigned bits)
    mr_status mr_totals_match(mr_value_kind kind, const uint8_t *block, size_t size, const uint8_t *other,
                              size_t other_size, uint8_t *out, size_t *done)
    size_t mr_totals_seek(mr_value_kind kind, const uint8_t *block, size_t size, size_t at, const uint8_t *key,
                          size_t length)

cdef extern from "text/mr_postings.h" nogil:
    const int MR_POSTINGS_ONE_MAX
    const int MR_POSTINGS_HEAD
    const int MR_POSTINGS_SPARE
    ctypedef enum mr_postings_fault:
        MR_POSTINGS_SOUND
    ctypedef struct mr_postings_cursor:
        uint64_t left
        uint64_t document
        int64_t count
        mr_postings_fault fault
    ctypedef struct mr_postings_text:
        const uint8_t *paths
        const uint64_t *offset
        uint64_t documents
        int with_counts
        size_t at
        size_t key_at
        size_t key_len
        mr_postings_cursor cursor
    const uint8_t *mr_postings_next(mr_postings_cursor *cursor, const uint8_t *next, const uint8_t *end)
    mr_status mr_postings_pack(const uint8_t *value, size_t size, uint8_t *out, size_t *out_size)
    mr_status mr_postings_format(mr_postings_text *text, const uint8_t *block, size_t size, uint8_t *out, size_t room,
                                 size_t *written)

cdef extern from "text/mr_ngrams.h" nogil:
    const int MR_NGRAMS_MAX
    ctypedef struct mr_ngrams_rule:
        uint32_t n_min
        uint32_t n_max
        uint32_t newlines_break
    mr_status mr_ngrams_expand(mr_tokenize_fn tokenize, const uint8_t *text, size_t size, int final, int lower,
                               const mr_ngrams_rule *rule, uint8_t *out, size_t room, size_t *consumed,
                               size_t *written, size_t *want)

cdef extern from "base/mr_fault.h" nogil:
    int mr_fault_install()
    mr_status mr_fault_call(mr_status (*kernel)(void *) noexcept nogil, void *context, const void *base, size_t size)

cdef extern from "system/mr_shared.h" nogil:
    int64_t mr_shared_add(int64_t *counter, int64_t delta)
    int64_t mr_shared_add_below(int64_t *counter, int64_t delta, int64_t limit)
    void mr_shared_max(int64_t *counter, int64_t value)

cdef extern from "<stdatomic.h>" nogil:
    const int memory_order_seq_cst
    void atomic_signal_fence(int order)

cdef extern from "text/mr_unicode.h" nogil:
    int mr_unicode_is_token(uint32_t point)
    uint32_t mr_unicode_fold(uint32_t point)
    mr_status mr_unicode_expand(const uint8_t *text, size_t size, int final, int fold, int mark_lines, uint8_t *out,
                                size_t room, size_t *consumed, size_t *written, size_t *want)

cdef extern from "sys/mman.h" nogil:
    const int PROT_READ
    const int PROT_WRITE
    const int MAP_PRIVATE
    const int MAP_ANONYMOUS
    const int MADV_DONTNEED
    const int MADV_HUGEPAGE
    void *MAP_FAILED
    void *mmap(void *address, size_t size, int protection, int flags, int fd, int64_t offset)
    int munmap(void *address, size_t size)
    int madvise(void *address, size_t size, int advice)

cdef extern from "sys/resource.h" nogil:
    const int RLIMIT_DATA
    struct rlimit:
        unsigned long rlim_cur
        unsigned long rlim_max
    int getrlimit(int what, rlimit *limits)
    int setrlimit(int what, const rlimit *limits)

cdef extern from "fcntl.h" nogil:
    const unsigned int SYNC_FILE_RANGE_WRITE
    int fallocate(int fd, int mode, int64_t offset, int64_t size)
    int sync_file_range(int fd, int64_t offset, int64_t size, unsigned int flags)

cdef extern from "sys/prctl.h" nogil:
    const int PR_SET_PDEATHSIG
    int prctl(int option, unsigned long a, unsigned long b, unsigned long c, unsigned long d)

cdef extern from "sys/inotify.h" nogil:
    const int IN_CLOEXEC
    const int IN_NONBLOCK
    int inotify_init1(int flags)
    int inotify_add_watch(int fd, const char *path, uint32_t events)
    int inotify_rm_watch(int fd, int watch)

cdef extern from "system/mr_file_status.h" nogil:
    ctypedef struct mr_file_status:
        uint64_t device
        uint64_t inode
        int64_t born_ns
        int64_t size
        int64_t written_ns
        int64_t changed_ns
        uint32_t mode
        uint32_t links
    int mr_file_status_get(int fd, const char *path, mr_file_status *status)

cdef extern from "system/mr_children.h" nogil:
    int mr_children_adopt()
    int mr_children_end()
    int mr_children_end_with(int parent)

cdef extern from "system/mr_descriptors.h" nogil:
    int mr_memfd_create(const char *name)
    int mr_pidfd_open(int pid)
    int mr_pidfd_send_signal(int fd, int number)

cdef extern from "system/mr_clone.h" nogil:
    int mr_clone()
    int mr_clone_mark(const char *entry)

cdef extern from "strings/mr_case.h" nogil:
    size_t MR_CASE_ROOM(size_t size)
    size_t mr_case_change(uint8_t *out, const uint8_t *text, size_t size, int is_upper)

cdef extern from "shuffle/mr_line_key.h" nogil:
    ctypedef enum mr_ordering:
        pass
    ctypedef enum mr_ignore:
        pass
    ctypedef struct mr_key_field:
        size_t start_field, start_char, end_field, end_char
        mr_ordering ordering
        mr_ignore ignore
        uint8_t skip_start_blanks, skip_end_blanks, ignore_case, reverse
    ctypedef struct mr_line_order:
        const mr_key_field *fields
        size_t field_count
        int separator
        uint8_t terminator
        size_t record_size
    size_t mr_line_key_bound(const mr_line_order *order, size_t len)
    size_t mr_line_key_room(const mr_line_order *order, const uint8_t *line, size_t len)
    size_t mr_line_key(const mr_line_order *order, const uint8_t *line, size_t len, uint8_t *out)

cdef extern from "shuffle/mr_line_record.h" nogil:
    ctypedef struct mr_line_format:
        const mr_line_order *order
        int has_last_resort, reverse
    uint8_t *mr_line_of_record(const mr_line_format *format, const uint8_t *key, size_t key_len, const uint8_t *value,
                               size_t value_len, uint8_t *out)

cdef extern from "shuffle/mr_splitters.h" nogil:
    const int MR_SPLITTER_LEVELS, MR_SPLITTER_TABLE, MR_SPLITTER_PAD
    ctypedef struct mr_splitter:
        const uint8_t *key
        size_t len
        uint64_t document, offset
    ctypedef struct mr_splitter_word:
        pass
    ctypedef struct mr_splitters:
        const mr_splitter *keys
        uint32_t count
        mr_splitter_word *words
        uint64_t *top
        uint16_t *below
    void mr_splitters_index(mr_splitters *splitters)
    uint32_t mr_splitters_find(const mr_splitters *splitters, const mr_splitter *key)

cdef extern from "shuffle/mr_distribute.h" nogil:
    const int MR_CHUNK_HEAD, MR_CHUNK_MAX, MR_CHUNK_RECORDS, MR_DISTRIBUTE_SLACK
    ctypedef struct mr_chain_tail:
        uint16_t records
    ctypedef struct mr_chain:
        uint64_t records, text_bytes
    ctypedef struct mr_distributor:
        uint8_t *pool
        size_t used, room, wanted, long_size
        uint32_t chunk_bytes, hashed
        mr_splitters splitters
        mr_chain *chains
        mr_chain_tail *tails
        uint64_t tokens
    ctypedef struct mr_line_feed:
        mr_line_format format
        uint8_t *scratch
        size_t room
        uint64_t document, offset
    void mr_distribute_clear(mr_distributor *to)
    mr_status mr_distribute_tokens(mr_distributor *to, mr_tokenize_fn tokenize, const uint8_t *text, size_t len,
                                   int final, int lower, size_t *consumed)
    mr_status mr_distribute_table(mr_distributor *to, const mr_table *table, mr_table_cursor *cursor)
    mr_status mr_distribute_lines(mr_distributor *to, const mr_line_feed *feed, const uint8_t *text, size_t len,
                                  int final, size_t *consumed)
    size_t mr_distribute_block(mr_distributor *to, uint32_t *bucket, uint32_t stop, uint8_t *out, size_t room,
                               size_t *want)

cdef extern from "shuffle/mr_bucket_sort.h" nogil:
    const int MR_BUCKET_SLACK
    ctypedef struct mr_bucket_entry:
        uint64_t word
        uint32_t at, len
    ctypedef struct mr_bucket_sorter:
        uint8_t *data
        size_t used, room, count, capacity, next
        mr_bucket_entry *entries
        mr_bucket_entry *scratch
        const mr_line_format *format
        int unique
        uint64_t records_out
    uint64_t mr_double_get(const uint8_t *at)
    mr_status mr_bucket_load(mr_bucket_sorter *sorter, uint32_t range, const uint8_t **at, const uint8_t *end)
    void mr_bucket_sort(mr_bucket_sorter *sorter)
    mr_status mr_bucket_write(mr_bucket_sorter *sorter, mr_emit emit, int64_t least, uint8_t *out, size_t room,
                              size_t *written, size_t *want)

cdef extern from "shuffle/mr_buckets.h" nogil:
    const int MR_BUCKETS_ENTRY, MR_BUCKETS_WEIGHT, MR_BUCKETS_WEIGHT_MAX, MR_BUCKETS_RECORD_ROOM
    ctypedef struct mr_buckets_total:
        uint32_t end
    ctypedef struct mr_buckets_buffer:
        uint8_t *data
        size_t room, used, count
        uint32_t partitions
        mr_splitter *keys
        mr_splitters splitters
        mr_buckets_total *totals
    size_t mr_buckets_ranges(size_t weight, uint32_t partitions)
    size_t mr_buckets_room(size_t key_size, size_t value_size)
    bint mr_buckets_add(mr_buckets_buffer *buffer, uint32_t partition, const uint8_t *key, size_t key_size,
                        const uint8_t *value, size_t value_size)
    void mr_buckets_distribute(mr_buckets_buffer *buffer)
    size_t mr_buckets_block(mr_buckets_buffer *buffer, uint32_t partition, uint8_t *out, size_t room, size_t *want)
    ctypedef struct mr_buckets_bound:
        const uint8_t *key
        size_t len
    mr_buckets_bound mr_buckets_keep_first(mr_buckets_buffer *buffer, size_t count)
    ctypedef struct mr_buckets_run:
        pass
    ctypedef struct mr_buckets_reader:
        mr_bucket_sorter sorter
        size_t load_weight, carry_room
        uint8_t *carry
        mr_buckets_run *runs
        uint32_t *heap
        uint32_t run_count, heap_count, run
        mr_buckets_bound start, stop
    mr_status mr_buckets_feed(mr_buckets_reader *reader, uint32_t run, const uint8_t *block, size_t size)
    mr_status mr_buckets_begin(mr_buckets_reader *reader)
    mr_status mr_buckets_load(mr_buckets_reader *reader)
    size_t mr_buckets_put_chunks(mr_bucket_sorter *sorter, uint8_t *out, size_t room, size_t *want)
    size_t mr_buckets_put_records(mr_bucket_sorter *sorter, uint8_t *out, size_t room, size_t *want)
    const uint8_t *mr_buckets_value(const uint8_t *key_end, size_t *size)

cdef extern from "shuffle/mr_flat.h" nogil:
    const int MR_FLAT_TAG, MR_FLAT_LOSSY
    const uint32_t MR_FLAT_SKIP
    ctypedef struct mr_flat_part:
        uint32_t column
        uint8_t as_float, descends, terminated, is_open
    ctypedef struct mr_flat_layout:
        const mr_flat_part *parts
        const uint32_t *types
        const uint32_t *columns
        uint32_t part_count, first_count, count
        uint8_t tag, null_key
    ctypedef struct mr_flat_batch:
        size_t count
        uint32_t *row
        uint8_t **key
        uint8_t **end
        size_t *key_size
    ctypedef struct mr_flat_record:
        uint8_t *key
        uint32_t key_size, row
    size_t mr_flat_put_keys(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                            uint8_t *scratch, size_t room, mr_flat_batch *batch)
    void mr_flat_move(mr_flat_batch *batch, size_t to, size_t source)
    size_t mr_flat_skip(const mr_flat_layout *layout, const mr_column *columns, size_t first, size_t stop,
                        const uint8_t *bound, size_t size)
    void mr_flat_keep_below(mr_flat_batch *batch, const uint8_t *bound, size_t size)
    void mr_flat_put_values(const mr_flat_layout *layout, const mr_column *columns, mr_flat_batch *batch)
    size_t mr_flat_add(const mr_flat_batch *batch, size_t first, mr_buckets_buffer *buffer)
    mr_status mr_flat_get(const mr_flat_layout *layout, const mr_flat_record *records, size_t count,
                          const uint32_t *into, mr_column *columns)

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
        const char *fault
        size_t room_size
        uint32_t *codes
    bint mr_parquet_leaf_is_valid(const mr_parquet_leaf *leaf)
    size_t mr_parquet_width(const mr_parquet_leaf *leaf)
    size_t mr_parquet_dictionary_room(const mr_parquet_leaf *leaf, size_t count)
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

cdef extern from "groupby/mr_value_log.h" nogil:
    const int MR_TALLY_SLOTS
    ctypedef struct mr_tally:
        pass
    ctypedef struct mr_value_log:
        uint32_t *groups
        uint64_t *values
        uint64_t *sorted
        uint32_t *ends
    void mr_value_log_add(mr_value_log *log, const mr_column *column, const uint32_t *numbers, size_t first, size_t stop)
    void mr_value_log_sort(mr_value_log *log, size_t groups)

cdef extern from "groupby/mr_group_records.h" nogil:
    const int MR_GROUP_SKETCH_PRECISION
    ctypedef struct mr_group_records:
        uint8_t *text
        size_t room, want, next
        size_t *key_size
        size_t *value_size
    ctypedef struct mr_list_cursor:
        size_t group, at, tallied
    void mr_group_records_of_table(mr_group_records *records, const mr_grouping_table *table, size_t *next)
    void mr_group_records_of_rows(mr_group_records *records, const mr_grouping_table *table, const mr_column *columns,
                                  size_t rows, size_t *next)
    void mr_group_records_of_log(mr_group_records *records, const mr_grouping_table *table, const mr_value_log *log,
                                 uint32_t series, mr_type type, mr_tally *tallies, mr_list_cursor *cursor)
    void mr_group_records_partition(mr_group_records *records, uint32_t partitions, const mr_string *splitters,
                                    uint8_t *sketch)
    bint mr_group_records_distribute(mr_group_records *records, mr_buckets_buffer *buffer)

cdef extern from "groupby/mr_group_blocks.h" nogil:
    ctypedef struct mr_group_blocks:
        const mr_state_folder *folder
        uint8_t *out
        size_t room, done, open, first, size, folded, want
    mr_status mr_group_blocks_add(mr_group_blocks *blocks, mr_bucket_sorter *sorter)
    mr_status mr_group_blocks_finish(mr_group_blocks *blocks)

cdef extern from "groupby/mr_top_rows.h" nogil:
    const uint32_t MR_TOP_ROWS_NO_GROUP
    const size_t MR_TOP_ROWS_RANK_BYTES
    ctypedef struct mr_top_bounds:
        void *heaps
        size_t limit, groups
    ctypedef struct mr_top_selector:
        size_t limit
        uint32_t *heads
        uint8_t *keys
        mr_bucket_entry *scratch
    void mr_top_rows_filter(const mr_top_bounds *bounds, const uint32_t *numbers, mr_flat_batch *batch)
    void mr_top_rows_take(const mr_column *source, uint32_t columns, const uint32_t *rows, size_t count, mr_column *to)
    void mr_top_rows_prune(const mr_top_bounds *bounds, const mr_flat_layout *layout, uint32_t *owners, size_t *known,
                           mr_buckets_buffer *buffer)
    mr_status mr_top_rows_select(const mr_top_selector *selector, const uint8_t *data, mr_bucket_entry *entries,
                                 size_t *count)
    size_t mr_top_rows_move(const uint8_t *data, mr_bucket_entry *entries, size_t count, uint8_t *out, size_t at)
