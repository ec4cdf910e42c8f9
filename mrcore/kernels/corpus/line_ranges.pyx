"""Describes the kept lines of a batch as byte ranges of the input, and gathers such ranges::

    ranges := (start:u32 stop:u32)*        in the machine's byte order, ascending, counted from the first kept line
"""
from libc.stdint cimport uint8_t, uint32_t, uint64_t
from libc.string cimport memmove

from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.corpus.documents cimport Documents, Row


def kept_ranges(Documents batch not None):
    """Describes the kept lines of a batch as byte ranges of their file, merging adjacent lines.

    Returns the file offset of the first kept line, the number of kept lines, their total size, and the ranges as uint32
    pairs ``(start, stop)`` relative to that offset.
    """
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
    """Moves the ``(start, stop)`` ranges in ``bounds`` to the front of ``text``, and returns their total size.

    Returns -1 if a range is empty, overlaps the previous range, or lies outside the text.
    """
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
