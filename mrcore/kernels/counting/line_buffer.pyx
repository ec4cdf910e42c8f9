"""Collects output lines in chunks, and divides them among part files (``csrc/counting/mr_line_buffer.h``)."""
from mrcore.kernels.base._c cimport uint32_t


cdef class LineBuffer:
    """The state with which one thread writes lines into buffers of the caller.

    Args:
        chunk_bytes: a chunk ends once it has this size.
        entry_max: the size of the longest key or posting.
        parts: the number of hash partitions.
        has_counts: whether keys or postings are written with their counts.

    Attributes:
        size: the size that a buffer must have.
    """

    def __init__(self, size_t chunk_bytes, size_t entry_max, size_t parts, bint has_counts):
        if not (chunk_bytes and parts and chunk_bytes + entry_max < 1 << 30 and parts < 1 << 20):
            raise ValueError(f"cannot divide chunks of {chunk_bytes} bytes among {parts} parts")
        self.chunk_bytes = chunk_bytes
        self.entry_max = entry_max
        self.size = chunk_bytes + entry_max + _c.MR_LINE_SLACK
        self.parts = parts
        self.lines.has_counts = has_counts
        if parts > 1:
            self.undivided = Pages(self.size)
            self.places = Pages((chunk_bytes + 2) * sizeof(_c.mr_line_place))
            self.part_totals = Pages(2 * parts * sizeof(uint32_t))
            self.lines.places = <_c.mr_line_place *>self.places.address

    cdef int begin(self, uint8_t[::1] out, size_t entry_bytes, count_min) except -1:
        """Starts a chunk that will end up in ``out``, for a writer whose entries have up to ``entry_bytes``."""
        if <size_t>out.shape[0] < self.size or entry_bytes > self.entry_max:
            raise ValueError(f"a buffer of {out.shape[0]} bytes is too small for entries of {entry_bytes} bytes")
        self.lines.start = &out[0] if self.parts == 1 else <uint8_t *>self.undivided.address
        self.lines.out = self.lines.start
        self.lines.limit = self.lines.start + self.chunk_bytes
        self.lines.place_count = 0
        self.lines.records = 0
        self.lines.count_min = count_min
        return 0

    cdef list finish(self, uint8_t[::1] out):
        """Returns the size of each part's text in ``out``, with the number of the lines that begin there."""
        if self.parts == 1:
            return [(self.lines.out - self.lines.start, self.lines.records)]
        cdef uint32_t *sizes = <uint32_t *>self.part_totals.address
        cdef uint8_t *start = &out[0]
        cdef size_t part
        with nogil:
            _c.mr_divide_lines(&self.lines, self.parts, start, sizes, sizes + self.parts)
        totals = []
        for part in range(self.parts):
            totals.append((sizes[part], sizes[self.parts + part]))
        return totals
