"""Describes the kept lines of a batch as byte ranges of the input, and gathers such ranges::

    ranges := (start:u32 stop:u32)*        in the machine's byte order, ascending, counted from the first kept line
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memmove

from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.corpus.documents cimport Documents, Row


def kept_ranges(Documents batch not None):
    """Returns the offset of the first kept line in its file, the number of kept lines, their bytes, and the ranges."""
    cdef Scratch out = Scratch()
    cdef size_t index
    cdef size_t count = 0
    cdef size_t size = 0
    cdef size_t used = 0
    cdef uint64_t offset = 0
    cdef Row *row
    out.reserve(8 * batch.count + 8)
    cdef uint32_t *bounds = <uint32_t *>out.bytes
    for index in range(batch.count):
        if batch.reasons[index] is not None:
            continue
        row = &batch.rows[index]
        if not count:
            offset = row.place
        if not count or bounds[used - 1] != row.place - offset:
            bounds[used] = row.place - offset
            used += 2
        bounds[used - 1] = row.place - offset + row.size
        count += 1
        size += row.size
    return offset, count, size, out.bytes[:4 * used]


def compact(uint8_t[::1] text not None, const uint32_t[::1] bounds not None):
    """Moves ranges of a text to its beginning, and returns their bytes; -1 if one is empty, overlaps or is outside."""
    cdef Py_ssize_t index
    cdef size_t size = 0
    cdef uint32_t stop = 0
    for index in range(0, bounds.shape[0] - 1, 2):
        if not stop <= bounds[index] < bounds[index + 1] <= text.shape[0]:
            return -1
        stop = bounds[index + 1]
        memmove(&text[size], &text[bounds[index]], stop - bounds[index])
        size += stop - bounds[index]
    return size
