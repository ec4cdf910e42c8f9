from mrcore.kernels.base._c cimport mr_column, mr_string, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from libc.stdint cimport int32_t


cdef extern from "expr/mr_shapes.h" nogil:
    ctypedef struct mr_shapes:
        uint32_t bytes[256]
        uint32_t *points
        int32_t (*classify)(void *state, uint32_t point) noexcept
        void *state
        const void *vector
        mr_string required
        size_t shortest
        int is_anchored
        int has_context
        int is_prefix

cdef extern from "base/mr_column.h" nogil:
    enum: MR_BATCH

cdef struct Span:
    uint32_t start, end  # both ABSENT if a group has no part in a match

cdef extern from "stdint.h":
    const uint32_t ABSENT "UINT32_MAX"


cdef class Matcher:
    cdef mr_shapes shapes
    cdef object search, error
    cdef bytes required
    cdef bint is_literal
    cdef size_t groups, limit, slots, entries, cached
    cdef Pages points
    cdef Scratch table, known, known_spans, pending, visits, shape, places, found
    cdef uint32_t counts[MR_BATCH]  # of matches in each row; `found` has a Span for each group of each match
    cdef int match(self, const mr_column *column, size_t rows) except -1
    cdef int match_literal(self, mr_string text, size_t row) except -1
    cdef int visit(self, mr_string text, size_t row) except -1
    cdef size_t entry_of(self, const uint8_t *shape, size_t size) except 0
    cdef int make_table(self, size_t slots) except -1
    cdef int finish(self) except -1
    cdef int resolve(self) except -1


cdef inline mr_string part_of(mr_string text, Span span) noexcept nogil:
    """Returns what a group has matched; the empty string if it is absent."""
    return mr_string(text.at + span.start, span.end - span.start) if span.end > span.start else mr_string(NULL, 0)
