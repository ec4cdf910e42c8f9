"""Checks and merges streams of sorted lines, as ``sort -c`` and ``sort -m`` do.

A stream is an iterable of bytes-like blocks, which may end anywhere in a line. A block is released before the next is
requested, so its producer may reuse the buffer. Memory: for each stream, a block, its current line and that line's key.
"""
cimport cython
from cpython.object cimport PyObject
from libc.string cimport memchr, memcmp, memcpy

from mrcore.kernels.base._c cimport uint8_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle.line_key cimport LineKeys

from mrcore.errors import BadRecordError

cdef enum:
    OUTPUT_BYTES = 256 << 10  # of a block of output
    LONG_LINE_BYTES = 64 << 10  # from here on, a key gets the exact room, and buffers are freed after use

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
    cdef int least = 1 if order.unique else 0
    cdef size_t number = 0
    while cursor.advance_in_block() or cursor.advance_across_blocks():
        number += 1
        if previous.is_set and compare(keys, &cursor.line, &previous.line) < least:
            return number, cursor.line.text[:cursor.line.size]
        previous.set(keys, &cursor.line)
    return None


def merge_streams(order, streams):
    """Yields the merged lines in blocks of bytes. Of equal lines, those of an earlier stream come first.

    Every line gets a terminator. What is merged so far is yielded before a stream is asked for another block.

    Raises:
        BadRecordError: a stream ends inside a fixed-size record.
    """
    cdef LineKeys keys = LineKeys(order)
    cdef Heap heap = Heap(keys, streams)
    cdef Previous previous = Previous() if order.unique else None
    cdef Scratch out = Scratch()
    cdef Cursor top
    cdef size_t start, size
    cdef uint8_t *at
    while heap.count:
        top = <Cursor>heap.cursors[0]
        if previous is None or previous.replace_if_different(keys, &top.line):
            start = 0
            while top.line.size - start > OUTPUT_BYTES - out.used:  # never a whole copy of a long line
                size = OUTPUT_BYTES - out.used
                out.put(top.line.text + start, size)
                start += size
                yield take(out)
            at = room_for(out, top.line.size - start + 1)
            memcpy(at, top.line.text + start, top.line.size - start)
            at[top.line.size - start] = keys.order.terminator
            out.used += top.line.size - start + (keys.order.record_size == 0)
            if out.used >= OUTPUT_BYTES:
                yield take(out)
        if not top.advance_in_block():
            if out.used:
                yield take(out)
            if not top.advance_across_blocks():
                heap.count -= 1
                heap.cursors[0] = heap.cursors[heap.count]
        heap.sift_down(0)


cdef bytes take(Scratch out):
    cdef bytes block = out.bytes[:out.used]
    out.used = 0
    return block


cdef inline int compare_bytes(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept:
    cdef int sign = memcmp(a, b, min(a_size, b_size))
    return sign if sign else (a_size > b_size) - (a_size < b_size)


cdef inline int compare(LineKeys keys, const Line *a, const Line *b) noexcept:
    cdef int sign = compare_bytes(a.key, a.key_size, b.key, b.key_size) if keys.order.field_count else 0
    if sign or not keys.has_last_resort:
        return sign
    if keys.reverse:
        a, b = b, a
    return compare_bytes(a.text, a.size, b.text, b.size)


@cython.final
cdef class Cursor:
    """The current line of a stream. It lies in the block, or in ``joined`` if it spans blocks."""

    cdef LineKeys keys
    cdef object blocks
    cdef const uint8_t[::1] block
    cdef const uint8_t *at
    cdef size_t left, index
    cdef Scratch joined, key
    cdef Line line

    def __init__(self, LineKeys keys, blocks, size_t index):
        self.keys = keys
        self.blocks = iter(blocks)
        self.index = index
        self.joined = Scratch()
        self.key = Scratch()

    cdef inline const uint8_t *find_end(self, size_t held) noexcept:
        """Returns the end in this block of a line that has ``held`` bytes in earlier blocks, or NULL."""
        cdef size_t record_size = self.keys.order.record_size
        if not self.left:
            return NULL
        if record_size:
            return self.at + (record_size - held) if record_size - held <= self.left else NULL
        return <const uint8_t *>memchr(self.at, self.keys.order.terminator, self.left)

    cdef inline void skip_line(self, const uint8_t *end) noexcept:
        end += self.keys.order.record_size == 0
        self.left -= end - self.at
        self.at = end

    cdef inline int advance_in_block(self) except -1:
        """Moves to the next line, and returns true, if all of that line is in this block."""
        cdef const uint8_t *end = self.find_end(0)
        if end == NULL:
            return False
        self.set_line(self.at, end - self.at)
        self.skip_line(end)
        return True

    cdef int advance_across_blocks(self) except -1:
        """Moves to the line that starts with the rest of this block. Returns false at the end of the stream."""
        cdef const uint8_t *end = NULL
        if self.joined.room > LONG_LINE_BYTES:
            self.joined = Scratch()
            self.key = Scratch()
        self.joined.used = 0
        while end == NULL:
            self.joined.put(self.at, self.left)
            self.block = None
            self.left = 0
            self.block = next(self.blocks, None)
            if self.block is None:
                return self.take_last_line()
            self.left = self.block.shape[0]
            self.at = &self.block[0] if self.left else NULL
            end = self.find_end(self.joined.used)
        self.joined.put(self.at, end - self.at)
        self.skip_line(end)
        self.set_line(self.joined.bytes, self.joined.used)
        return True

    cdef int take_last_line(self) except -1:
        """A last line needs no terminator, but a last record needs all its bytes."""
        self.blocks = iter(())
        if not self.joined.used:
            return False
        if self.keys.order.record_size:
            raise BadRecordError(
                f"input {self.index + 1} ends with an incomplete record of {self.joined.used} bytes: "
                f"its size must be a multiple of the record size, {self.keys.order.record_size}"
            )
        self.set_line(self.joined.bytes, self.joined.used)
        return True

    cdef inline int set_line(self, const uint8_t *text, size_t size) except -1:
        cdef const _c.mr_line_order *order = &self.keys.order
        cdef uint8_t *key
        self.line.text = text
        self.line.size = size
        if order.field_count:
            key = room_for(
                self.key,
                _c.mr_line_key_bound(order, size) if size < LONG_LINE_BYTES else _c.mr_line_key_room(order, text, size),
            )
            self.line.key_size = _c.mr_line_key(order, text, size, key)
            self.line.key = key
        return 0


@cython.final
cdef class Previous:
    """A copy of as much of a line as a comparison reads."""

    cdef Scratch copy
    cdef Line line
    cdef bint is_set

    def __init__(self):
        self.copy = Scratch()

    cdef inline int set(self, LineKeys keys, const Line *line) except -1:
        self.line.key_size = line.key_size
        self.line.size = line.size if keys.has_last_resort else 0
        cdef uint8_t *at = room_for(self.copy, self.line.key_size + self.line.size)
        self.line.key = at
        self.line.text = at + line.key_size
        self.is_set = True
        if line.key_size:
            memcpy(at, line.key, line.key_size)
        memcpy(at + line.key_size, line.text, self.line.size)
        return 0

    cdef inline int replace_if_different(self, LineKeys keys, const Line *line) except -1:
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
        self.cursors = <PyObject **>room_for(self.array, len(self.owned) * sizeof(PyObject *))
        for cursor in self.owned:
            if cursor.advance_across_blocks():
                self.cursors[self.count] = <PyObject *>cursor
                self.count += 1
        for index in reversed(range(self.count // 2)):
            self.sift_down(index)

    cdef inline bint is_before(self, size_t a, size_t b) noexcept:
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
