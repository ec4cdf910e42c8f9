# Cython declarations for csrc/values/. The kernels in this directory cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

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
    int mr_type_is_int_backed(mr_type type)
    mr_status mr_value_parse(mr_type type, mr_string text, int64_t *value)
    ctypedef enum mr_time_kind:
        MR_TIME_TIMESTAMP
    mr_status mr_time_parse(const uint8_t *at, size_t len, const char *format, mr_time_kind kind, int64_t *value)
    mr_status mr_time_parse_clamped(const uint8_t *at, size_t len, char first, mr_time_kind kind, int64_t *value)
    mr_status mr_time_parse_common(const uint8_t *at, size_t len, char first, mr_time_kind kind, int64_t *value)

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

cdef extern from "values/mr_missing.h" nogil:
    int mr_is_missing(mr_string text)

cdef extern from "values/mr_list.h" nogil:
    ctypedef enum mr_list_style:
        MR_LIST_NULLS
        MR_LIST_NAMES
    ctypedef struct mr_text:
        uint8_t *at
        size_t used
        size_t room
        size_t want
