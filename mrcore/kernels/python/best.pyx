# cython: language_level=3
"""Folds groups of rows to the best of each: those that come first by their sort keys.

A value is a pair of bytes, the sort key, and anything else. A fold keeps the first ones in a heap whose root is the
worst of them, so a group may be far larger than memory. The values that are kept are the states.

It serves rows that functions make. Those of native code go through :mod:`mrcore.kernels.groupby.top_rows`.
"""
from libc.string cimport memcmp

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.codec cimport ValueCodec
from mrcore.kernels.python.fold cimport Folder
from mrcore.kernels.python.groups cimport Groups
from mrcore.kernels.shuffle._c cimport mr_rows_order

cdef enum:
    SPARE = 64 << 10  # bytes of values that are out, which may wait until they are cleared away


cdef int order(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size) noexcept:
    cdef int found = memcmp(a, b, min(a_size, b_size))
    return found if found else (a_size > b_size) - (a_size < b_size)


cdef class BestRows(Folder):
    """Keeps the first values of each group, by their sort keys; equal ones in input order.

    Args:
        limit: how many.
    """

    def __init__(self, size_t limit, ValueCodec codec not None):
        super().__init__("first", codec)
        self.limit = limit
        self.text = Scratch()
        self.heap = Scratch()

    cdef bint is_before(self, const entry *a, const entry *b) noexcept:
        cdef int found = order(self.text.bytes + a.key, a.key_size, self.text.bytes + b.key, b.key_size)
        return found < 0 or (found == 0 and a.turn < b.turn)

    cdef void sink(self, size_t place, size_t count) noexcept:
        """Moves an entry of the heap down to where it belongs."""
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

    cdef int add(self, size_t place, const uint8_t *at, const uint8_t *end, const uint8_t *key, size_t key_size,
                 uint64_t turn) except -1:
        """Sets an entry of the heap, and copies its value."""
        cdef entry *made = <entry *>self.heap.bytes + place
        made.at = self.text.used
        made.size = end - at
        made.turn = turn
        made.key = self.text.used + (key - at)
        made.key_size = key_size
        return self.text.put(at, end - at)

    cdef int clear_away(self) except -1:
        """Moves the values that are kept to the front of a new text."""
        cdef entry *heap = <entry *>self.heap.bytes
        cdef Scratch old = self.text
        cdef size_t index, at
        self.text = Scratch()
        for index in range(self.count):
            at = self.text.used
            self.text.put(old.bytes + heap[index].at, heap[index].size)
            heap[index].key = at + heap[index].key - heap[index].at
            heap[index].at = at
        return 0

    cdef int gather(self, Groups groups) except -1:
        """Finds the first values of a group, and sorts them."""
        cdef const uint8_t *at
        cdef const uint8_t *end
        cdef const uint8_t *key
        cdef entry *heap
        cdef entry last
        cdef uint64_t turn = 0
        cdef size_t live = 0
        cdef size_t place
        cdef size_t key_size = 0
        self.text.used = 0
        self.heap.used = 0
        self.count = 0
        while True:
            at = groups.next_value(&end)
            if at == NULL:
                break
            if mr_rows_order(at, end, &key, &key_size) == NULL:
                raise CorruptionError("a value without a sort key")
            turn += 1
            heap = <entry *>self.heap.bytes
            if self.count == self.limit:
                if not self.limit or order(key, key_size, self.text.bytes + heap[0].key, heap[0].key_size) >= 0:
                    continue
                live -= heap[0].size
                self.add(0, at, end, key, key_size, turn)
                self.sink(0, self.count)
            else:
                self.heap.reserve(sizeof(entry))
                self.heap.used += sizeof(entry)
                self.add(self.count, at, end, key, key_size, turn)
                self.count += 1
                if self.count == self.limit:  # only now their order matters
                    for place in range(self.count // 2, 0, -1):
                        self.sink(place - 1, self.count)
            live += end - at
            if self.text.used > 2 * live + SPARE:
                self.clear_away()
        heap = <entry *>self.heap.bytes
        if self.count < self.limit:
            for place in range(self.count // 2, 0, -1):
                self.sink(place - 1, self.count)
        for place in range(self.count, 1, -1):  # the worst one goes to the end
            last = heap[place - 1]
            heap[place - 1] = heap[0]
            heap[0] = last
            self.sink(0, place - 1)
        return 0

    cdef int put_states(self, Groups groups, Scratch out) except -1:
        cdef const entry *heap
        cdef size_t index
        self.gather(groups)
        heap = <entry *>self.heap.bytes
        for index in range(self.count):
            out.put(self.text.bytes + heap[index].at, heap[index].size)
        return 0

    cdef object result(self, Groups groups):
        """Returns the values that are kept, as a list."""
        cdef const entry *heap
        cdef const uint8_t *at
        cdef size_t index
        self.gather(groups)
        heap = <entry *>self.heap.bytes
        found = []
        for index in range(self.count):
            at = self.text.bytes + heap[index].at
            found.append(self.codec.decode(&at, at + heap[index].size))
        return found
