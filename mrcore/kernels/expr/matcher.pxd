from mrcore.kernels.base._c cimport mr_column, mr_string, int64_t, mr_status, uint8_t, uint32_t, uint64_t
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

cdef extern from "expr/mr_backtrack.h" nogil:
    ctypedef struct mr_regex_instruction:
        uint32_t operation, a, b
    ctypedef struct mr_backtracker:
        const mr_shapes *shapes
        const mr_regex_instruction *program
        uint32_t slot_count
        uint64_t byte_sets[256]
        const uint64_t *symbol_sets
        int is_bytes
        int skips_empty
    int64_t mr_backtrack_budget(size_t size)
    mr_status mr_backtrack_search(const mr_backtracker *, mr_string text, size_t start, int64_t *budget,
                                  uint32_t *bounds, uint32_t *slots)

cdef extern from "base/mr_column.h" nogil:
    enum: MR_BATCH

cdef struct Span:
    uint32_t start, end  # both ABSENT if the group did not participate in the match

cdef extern from "stdint.h":
    const uint32_t ABSENT "UINT32_MAX"


cdef class Matcher:
    cdef mr_shapes shapes
    cdef object search, error
    cdef bytes required
    cdef bint is_literal
    cdef size_t groups, limit  # the groups reported per match, and the maximum number of matches per row
    cdef size_t slots, entries, cached  # the cache's hash slots, entries, and total bytes
    cdef Pages points
    cdef mr_backtracker backtracker  # has no program until the cache has missed too often
    cdef Pages instructions, symbol_sets
    cdef size_t lookups, misses  # cache statistics since the miss rate was last checked
    cdef size_t misses_max  # the number of misses at which the miss rate is checked
    cdef bint backtracks
    cdef Scratch table, cache_entries, cache_spans  # the cache: hash slots, entries, and the spans of their matches
    cdef Scratch pending  # shapes that the regex library has yet to search
    cdef Scratch queued_pieces, places  # queued pieces, and the text offset of each byte of their shapes
    cdef Scratch shape  # the shape being built
    cdef Scratch match_spans  # the result: a Span for each group of each match
    cdef uint32_t counts[MR_BATCH]  # the number of matches in each row
    cdef int match(self, const mr_column *column, size_t rows) except -1
    cdef int match_literal(self, mr_string text, size_t row, size_t offset) except -1
    cdef int check_miss_rate(self) except -1
    cdef int load_program(self) except -1
    cdef int backtrack(self, mr_string text, size_t row) except -1
    cdef int queue_pieces(self, mr_string text, size_t row) except -1
    cdef size_t entry_of(self, const uint8_t *shape, size_t size) except 0
    cdef int make_table(self, size_t slots) except -1
    cdef int finish(self) except -1
    cdef int resolve(self) except -1


cdef inline mr_string part_of(mr_string text, Span span) noexcept nogil:
    """Returns the substring that a group matched, or the empty string if the group is absent."""
    return mr_string(text.at + span.start, span.end - span.start) if span.end > span.start else mr_string(NULL, 0)
