cimport cython

from mrcore.kernels.base._c cimport int64_t


@cython.final
cdef class RecordFilter:
    cdef const int64_t[::1] listed
    cdef bint runs_only_listed
    cdef int64_t gap_start, gap_stop  # the positions in this half-open range are not listed
    cdef readonly int64_t base, current, previous
    cdef readonly object on_failure
    cdef bint is_listed(self, int64_t position) noexcept
    cdef int recover(self) except -1


cdef inline bint omits(RecordFilter records, int64_t offset) noexcept:
    """Whether the record at ``offset`` must not run."""
    cdef int64_t position = records.base + offset
    if records.gap_start <= position < records.gap_stop:
        return records.runs_only_listed
    return records.is_listed(position) != records.runs_only_listed


cdef inline void begin_record(RecordFilter records, int64_t offset) noexcept:
    """Makes the record at ``offset`` the current one. Several calls may share an offset."""
    cdef int64_t position = records.base + offset
    if position != records.current:
        records.previous = records.current
        records.current = position


cdef inline bint admits(RecordFilter records, int64_t offset) noexcept:
    """Whether the record at ``offset`` must run. If so, it becomes the current one."""
    if omits(records, offset):
        return False
    begin_record(records, offset)
    return True
