# cython: language_level=3
"""Folds each group to its top rows by sort key.

Each value is a ``(sort key bytes, payload)`` pair. The fold keeps the best values in a heap with the worst of them at
the root, so a group may be far larger than memory. The retained values also serve as the aggregate state.

This module handles rows from user functions. Native rows go through :mod:`mrcore.kernels.groupby.top_rows`.
"""
from libc.string cimport memcmp

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport ValueCodec
from mrcore.kernels.python.fold cimport Folder
from mrcore.kernels.python.groups cimport Groups
from mrcore.kernels.shuffle._c cimport mr_rows_get_sort_key

cdef enum:
    GARBAGE_BYTES = 64 << 10  # compaction starts once evicted values exceed the live values by this size


cdef int compare_bytes(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept:
    cdef int comparison = memcmp(a, b, min(a_size, b_size))
    return comparison if comparison else (a_size > b_size) - (a_size < b_size)


cdef class BestRows(Folder):
    """Keeps the first ``limit`` values of each group by sort key. Ties stay in input order."""

    def __init__(self, size_t limit, ValueCodec codec not None):
        super().__init__("first", codec)
        self.limit = limit
        self.text = Scratch()
        self.heap = Scratch()

    cdef bint is_before(self, const entry *a, const entry *b) noexcept:
        """Returns whether ``a`` sorts before ``b``: by sort key, then by input position."""
        cdef int comparison = compare_bytes(self.text.bytes + a.key, a.key_size, self.text.bytes + b.key, b.key_size)
        return comparison < 0 or (comparison == 0 and a.turn < b.turn)

    cdef void sift_down(self, size_t place, size_t count) noexcept:
        """Sifts the entry at index ``place`` down a max-heap of ``count`` entries."""
        cdef entry *heap = <entry *>self.heap.bytes
        cdef entry moved = heap[place]
        cdef size_t child
        while 2 * place + 1 < count:
            child = 2 * place + 1
            child += child + 1 < count and self.is_before(&heap[child], &heap[child + 1])
            if not self.is_before(&moved, &heap[child]):
                break
            heap[place] = heap[child]
            place = child
        heap[place] = moved

    cdef int add(self, size_t index, const uint8_t *start, const uint8_t *end, const uint8_t *key, size_t key_size,
                 uint64_t position) except -1:
        """Copies a value to ``text``, and points heap entry ``index`` at it, without restoring the heap order."""
        cdef entry *slot = <entry *>self.heap.bytes + index
        slot.at = self.text.used
        slot.size = end - start
        slot.turn = position
        slot.key = self.text.used + (key - start)
        slot.key_size = key_size
        return self.text.put(start, end - start)

    cdef int compact_values(self) except -1:
        """Copies the values still in the heap to a new buffer, to reclaim the space of evicted values."""
        cdef entry *heap = <entry *>self.heap.bytes
        cdef Scratch old = self.text
        cdef size_t index, offset
        self.text = Scratch()
        for index in range(self.count):
            offset = self.text.used
            self.text.put(old.bytes + heap[index].at, heap[index].size)
            heap[index].key = offset + heap[index].key - heap[index].at
            heap[index].at = offset
        return 0

    cdef int gather(self, Groups groups) except -1:
        """Reads the current group, and leaves its first ``limit`` values in ``heap``, in sorted order."""
        cdef const uint8_t *start
        cdef const uint8_t *end
        cdef const uint8_t *key
        cdef entry *heap
        cdef entry last
        cdef uint64_t position = 0
        cdef size_t live_bytes = 0
        cdef size_t index
        cdef size_t key_size = 0
        self.text.used = 0
        self.heap.used = 0
        self.count = 0
        while True:
            start = groups.next_value(&end)
            if start == NULL:
                break
            if mr_rows_get_sort_key(start, end, &key, &key_size) == NULL:
                raise CorruptionError("a shuffle record is corrupt: it has a value without a sort key")
            position += 1
            heap = <entry *>self.heap.bytes
            if self.count == self.limit:
                # The heap is full: replace its worst value if the new value is better.
                if not self.limit or compare_bytes(key, key_size, self.text.bytes + heap[0].key, heap[0].key_size) >= 0:
                    continue
                live_bytes -= heap[0].size
                self.add(0, start, end, key, key_size, position)
                self.sift_down(0, self.count)
            else:
                self.heap.reserve(sizeof(entry))
                self.heap.used += sizeof(entry)
                self.add(self.count, start, end, key, key_size, position)
                self.count += 1
                if self.count == self.limit:  # build the heap only once it is full
                    for index in range(self.count // 2, 0, -1):
                        self.sift_down(index - 1, self.count)
            live_bytes += end - start
            if self.text.used > 2 * live_bytes + GARBAGE_BYTES:
                self.compact_values()
        heap = <entry *>self.heap.bytes
        if self.count < self.limit:
            for index in range(self.count // 2, 0, -1):
                self.sift_down(index - 1, self.count)
        for index in range(self.count, 1, -1):  # heapsort: move the worst entry to the end
            last = heap[index - 1]
            heap[index - 1] = heap[0]
            heap[0] = last
            self.sift_down(0, index - 1)
        return 0

    cdef int put_states(self, Groups groups, Scratch out) except -1:
        """Appends the encoded top values of the current group to ``out``."""
        cdef const entry *heap
        cdef size_t index
        self.gather(groups)
        heap = <entry *>self.heap.bytes
        for index in range(self.count):
            out.put(self.text.bytes + heap[index].at, heap[index].size)
        return 0

    cdef object result(self, Groups groups):
        """Returns the top values of the current group as a list."""
        cdef const entry *heap
        cdef const uint8_t *cursor
        cdef size_t index
        self.gather(groups)
        heap = <entry *>self.heap.bytes
        values = []
        for index in range(self.count):
            cursor = self.text.bytes + heap[index].at
            values.append(self.codec.decode(&cursor, cursor + heap[index].size))
        return values
