"""Checks and merges streams of sorted lines, as ``sort -c`` and ``sort -m`` do.

A stream is an iterable of bytes-like blocks, which may end anywhere in a line. A block is released before the next is
requested, so its producer may reuse the buffer. Memory: for each stream, a block, its current line and that line's key.
"""
cimport cython
from cpython.object cimport PyObject
from libc.string cimport memchr, memcmp, memcpy

from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle.line_key cimport LineKeys

from mrcore.errors import BadRecordError

cdef enum:
    OUTPUT_BYTES = 256 << 10  # size of an output block
    LONG_LINE_BYTES = 64 << 10  # for lines this long, key buffers are sized exactly, and buffers are freed after use

cdef struct Line:
    const uint8_t *text  # without the terminator
    const uint8_t *key
    size_t size, key_size


def first_disorder(order, blocks):
    """Returns the number (from 1) and the text of the first line that is out of order, or None if there is none.

    With ``order.unique``, a line that equals the one before is out of order.

    Raises:
        BadRecordError: the stream ends inside a fixed-size record.
    """
    cdef LineKeys keys = LineKeys(order)
    cdef Cursor cursor = Cursor(keys, blocks, 0)
    cdef Previous previous = Previous()
    cdef int min_comparison = 1 if order.unique else 0
    cdef size_t line_number = 0
    while cursor.advance_in_block() or cursor.advance_across_blocks():
        line_number += 1
        if previous.is_set and compare(keys, &cursor.line, &previous.line) < min_comparison:
            return line_number, cursor.line.text[:cursor.line.size]
        previous.set(keys, &cursor.line)
    return None


def merge_streams(order, streams):
    """Merges streams of sorted lines, and yields blocks of bytes. Equal lines are ordered by stream.

    Every line gets a terminator. Pending output is yielded before another block is read from a stream.

    Raises:
        BadRecordError: a stream ends inside a fixed-size record.
    """
    cdef LineKeys keys = LineKeys(order)
    cdef Heap heap = Heap(keys, streams)
    cdef Previous previous = Previous() if order.unique else None
    cdef Scratch out = Scratch()
    cdef Cursor top
    cdef size_t start, size
    cdef uint8_t *target
    while heap.count:
        top = <Cursor>heap.cursors[0]
        if previous is None or previous.replace_if_different(keys, &top.line):
            start = 0
            while top.line.size - start > OUTPUT_BYTES - out.used:  # copy a long line in pieces, to bound memory
                size = OUTPUT_BYTES - out.used
                out.put(top.line.text + start, size)
                start += size
                yield take_bytes(out)
            target = reserve_scratch(out, top.line.size - start + 1)
            memcpy(target, top.line.text + start, top.line.size - start)
            target[top.line.size - start] = keys.order.terminator
            out.used += top.line.size - start + (keys.order.record_size == 0)
            if out.used >= OUTPUT_BYTES:
                yield take_bytes(out)
        # Advance the stream with the smallest line, and remove it from the heap if it has ended.
        if not top.advance_in_block():
            if out.used:
                yield take_bytes(out)
            if not top.advance_across_blocks():
                heap.count -= 1
                heap.cursors[0] = heap.cursors[heap.count]
        heap.sift_down(0)


cdef bytes take_bytes(Scratch out):
    """Returns the contents of ``out`` as bytes, and empties it."""
    cdef bytes block = out.bytes[:out.used]
    out.used = 0
    return block


cdef inline int compare_bytes(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept:
    cdef int sign = memcmp(a, b, min(a_size, b_size))
    return sign if sign else (a_size > b_size) - (a_size < b_size)


cdef inline int compare(LineKeys keys, const Line *a, const Line *b) noexcept:
    """Compares two lines by key, and returns a sign like memcmp.

    If the order has GNU sort's last-resort comparison, lines with equal keys are compared byte by byte.
    """
    cdef int sign = compare_bytes(a.key, a.key_size, b.key, b.key_size) if keys.order.field_count else 0
    if sign or not keys.has_last_resort:
        return sign
    if keys.reverse:
        a, b = b, a
    return compare_bytes(a.text, a.size, b.text, b.size)


@cython.final
cdef class Cursor:
    """Reads a stream line by line. The current line is in ``block``, or in ``spanning_line`` if it spans blocks."""

    cdef LineKeys keys
    cdef object blocks
    cdef const uint8_t[::1] block
    cdef const uint8_t *at
    cdef size_t remaining, index
    cdef Scratch spanning_line, key
    cdef Line line

    def __init__(self, LineKeys keys, blocks, size_t index):
        self.keys = keys
        self.blocks = iter(blocks)
        self.index = index
        self.spanning_line = Scratch()
        self.key = Scratch()

    cdef inline const uint8_t *find_end(self, size_t prefix_size) noexcept:
        """Returns the end of the line in this block, or NULL. ``prefix_size`` bytes of it were in earlier blocks."""
        cdef size_t record_size = self.keys.order.record_size
        if not self.remaining:
            return NULL
        if record_size:
            return self.at + (record_size - prefix_size) if record_size - prefix_size <= self.remaining else NULL
        return <const uint8_t *>memchr(self.at, self.keys.order.terminator, self.remaining)

    cdef inline void skip_line(self, const uint8_t *end) noexcept:
        """Advances to ``end``, and past the terminator there unless the input has fixed-size records."""
        end += self.keys.order.record_size == 0
        self.remaining -= end - self.at
        self.at = end

    cdef inline int advance_in_block(self) except -1:
        """Moves to the next line if it is entirely within the current block. Returns whether it moved."""
        cdef const uint8_t *end = self.find_end(0)
        if end == NULL:
            return False
        self.set_line(self.at, end - self.at)
        self.skip_line(end)
        return True

    cdef int advance_across_blocks(self) except -1:
        """Moves to the line that starts with the rest of this block. Returns false at the end of the stream."""
        cdef const uint8_t *end = NULL
        if self.spanning_line.room > LONG_LINE_BYTES:
            self.spanning_line = Scratch()
            self.key = Scratch()
        self.spanning_line.used = 0
        while end == NULL:
            self.spanning_line.put(self.at, self.remaining)
            self.block = None
            self.remaining = 0
            self.block = next(self.blocks, None)
            if self.block is None:
                return self.take_last_line()
            self.remaining = self.block.shape[0]
            self.at = &self.block[0] if self.remaining else NULL
            end = self.find_end(self.spanning_line.used)
        self.spanning_line.put(self.at, end - self.at)
        self.skip_line(end)
        self.set_line(self.spanning_line.bytes, self.spanning_line.used)
        return True

    cdef int take_last_line(self) except -1:
        """Makes the bytes left at the end of the stream the current line. Returns False if there are none.

        The last line needs no terminator, but an incomplete fixed-size record raises BadRecordError.
        """
        self.blocks = iter(())
        if not self.spanning_line.used:
            return False
        if self.keys.order.record_size:
            raise BadRecordError(
                f"input {self.index + 1} ends with an incomplete record of {self.spanning_line.used} bytes: "
                f"its size must be a multiple of the record size, {self.keys.order.record_size}"
            )
        self.set_line(self.spanning_line.bytes, self.spanning_line.used)
        return True

    cdef inline int set_line(self, const uint8_t *text, size_t size) except -1:
        """Makes ``text`` the current line, and computes its normalized key."""
        cdef const _c.mr_line_order *order = &self.keys.order
        cdef uint8_t *key
        self.line.text = text
        self.line.size = size
        if order.field_count:
            key = reserve_scratch(
                self.key,
                _c.mr_line_key_bound(order, size) if size < LONG_LINE_BYTES
                else _c.mr_line_key_tight_bound(order, text, size),
            )
            self.line.key_size = _c.mr_line_key(order, text, size, key)
            self.line.key = key
        return 0


@cython.final
cdef class Previous:
    """A copy of the previous line's key, and of its text if comparisons need that."""

    cdef Scratch copy
    cdef Line line
    cdef bint is_set

    def __init__(self):
        self.copy = Scratch()

    cdef inline int set(self, LineKeys keys, const Line *line) except -1:
        """Saves a copy of the line's key, and of its text if the order has a last-resort comparison."""
        self.line.key_size = line.key_size
        self.line.size = line.size if keys.has_last_resort else 0
        cdef uint8_t *buffer = reserve_scratch(self.copy, self.line.key_size + self.line.size)
        self.line.key = buffer
        self.line.text = buffer + line.key_size
        self.is_set = True
        if line.key_size:
            memcpy(buffer, line.key, line.key_size)
        memcpy(buffer + line.key_size, line.text, self.line.size)
        return 0

    cdef inline int replace_if_different(self, LineKeys keys, const Line *line) except -1:
        """Saves ``line`` unless it compares equal to the saved line. Returns whether it was saved."""
        if self.is_set and not compare(keys, line, &self.line):
            return False
        self.set(keys, line)
        return True


@cython.final
cdef class Heap:
    """A binary min-heap of the cursors that have a line."""

    cdef LineKeys keys
    cdef list owned
    cdef Scratch array
    cdef PyObject **cursors  # borrowed from ``owned``
    cdef size_t count

    def __init__(self, LineKeys keys, streams):
        cdef Cursor cursor
        self.keys = keys
        self.array = Scratch()
        self.owned = [Cursor(keys, blocks, index) for index, blocks in enumerate(streams)]
        self.cursors = <PyObject **>reserve_scratch(self.array, len(self.owned) * sizeof(PyObject *))
        for cursor in self.owned:
            if cursor.advance_across_blocks():
                self.cursors[self.count] = <PyObject *>cursor
                self.count += 1
        for index in reversed(range(self.count // 2)):
            self.sift_down(index)

    cdef inline bint is_before(self, size_t a, size_t b) noexcept:
        """Returns whether the line at heap index ``a`` sorts before the one at ``b``. The earlier stream wins ties."""
        cdef int sign = compare(self.keys, &(<Cursor>self.cursors[a]).line, &(<Cursor>self.cursors[b]).line)
        return sign < 0 if sign else (<Cursor>self.cursors[a]).index < (<Cursor>self.cursors[b]).index

    cdef inline void sift_down(self, size_t parent) noexcept:
        cdef size_t child = 2 * parent + 1
        while child < self.count:
            child += child + 1 < self.count and self.is_before(child + 1, child)
            if not self.is_before(child, parent):
                return
            self.cursors[parent], self.cursors[child] = self.cursors[child], self.cursors[parent]
            parent = child
            child = 2 * child + 1
