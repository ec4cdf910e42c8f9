# cython: language_level=3
"""Tells a feed of records which of them to omit, and whether to continue after one has failed.

Records mostly arrive in the order of their offsets, so the filter remembers the gap between the two listed positions
around the last record. Most records then cost two comparisons and no Python object.
"""
cimport cython
from libc.stdint cimport INT64_MAX

from mrcore.kernels.base._c cimport int64_t


cdef int raise_pending() except -1:
    return -1


@cython.final
cdef class RecordFilter:
    """Selects the records of one input by their *positions*, which are their offsets plus ``base``.

    Args:
        listed: the positions to omit, in ascending order.
        on_failure: called with the exception of the current record. If it returns True, the feed continues with the
            next record. Otherwise the exception propagates.
        runs_only_listed: omit the positions that are not listed instead.
        current: the position of the last record that ran before this input, or -1.

    Attributes:
        current, previous: the positions of the last two records that began to run, or -1.
    """

    def __init__(self, const int64_t[::1] listed not None, on_failure not None, *, bint runs_only_listed=False,
                 int64_t base=0, int64_t current=-1):
        self.listed = listed
        self.on_failure = on_failure
        self.runs_only_listed = runs_only_listed
        self.base = base
        self.current = current
        self.previous = -1

    def admits(self, int64_t offset):
        """Returns whether the record at ``offset`` must run. If so, it becomes the current one."""
        return admits(self, offset)

    cdef int recover(self) except -1:
        """Passes the pending exception to ``on_failure``, and raises it again unless the feed may continue."""
        try:
            raise_pending()
        except BaseException as error:
            if not self.on_failure(error):
                raise
        return 0

    cdef bint is_listed(self, int64_t position) noexcept:
        """Searches for a position, and remembers the gap that contains or follows it."""
        cdef Py_ssize_t low = 0
        cdef Py_ssize_t high = self.listed.shape[0]
        cdef Py_ssize_t middle
        while low < high:
            middle = (low + high) // 2
            if self.listed[middle] <= position:
                low = middle + 1
            else:
                high = middle
        self.gap_start = self.listed[low - 1] + 1 if low else 0
        self.gap_stop = self.listed[low] if low < self.listed.shape[0] else INT64_MAX
        return low > 0 and self.listed[low - 1] == position
