# Cython declarations for csrc/expr/. The kernels in this package cimport this file as `_c`.
from mrcore.kernels.base._c cimport *

cdef extern from "expr/mr_convert.h" nogil:
    ctypedef enum mr_conversion:
        MR_SPLIT_PART
        MR_STRIP
        MR_LOWER
        MR_UPPER
        MR_REPLACE
        MR_TO_TEXT
        MR_SORT_TEXT
        MR_ADD_KEY
        MR_DROP_KEY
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
        MR_PARSE_STRICT
        MR_CLAMPED_TIME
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
    ctypedef struct mr_column_buffers:
        uint64_t *numbers
        mr_string *strings
        uint8_t *null
        uint32_t *codes
    enum: MR_CACHE_ENTRIES
    ctypedef struct mr_step_cache:
        uint32_t source
        mr_column_buffers room
        mr_arena text
        mr_dictionary made
    ctypedef struct mr_computer:
        mr_column *column
        const mr_column_buffers *room
        mr_step_cache *cache
        const void *vector
        size_t rows
        mr_arena text
    mr_column mr_dictionary_column(const mr_dictionary *dictionary, mr_type type, size_t first)
    size_t mr_set_slots(size_t count)
    void mr_set_index(mr_column *set)
    mr_status mr_compute(mr_computer *computer, const mr_step *steps, size_t count, size_t *failed)
