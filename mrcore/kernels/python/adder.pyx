# cython: language_level=3
"""A combiner that sums the floats of each key, as :mod:`mrcore.kernels.python.pairs` does for ints.

A :class:`FloatAdder` sits between a chain of user functions and its writer. It buffers pairs in batches, so that the
hash table's cache lines can be prefetched. If most pairs have a new key, the table is pure overhead. After such a
trial, pairs bypass the table for a period that doubles with each consecutive failed trial.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.float cimport PyFloat_AS_DOUBLE
from cpython.object cimport PyObject
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE
from libc.string cimport memset

from mrcore.kernels.aggregates._c cimport mr_accumulate_add, mr_accumulate_rehash, mr_accumulate_slot
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.python.chain cimport END, Sink
from mrcore.kernels.python.codec cimport may_imitate_none
from mrcore.kernels.python.fold cimport put_floats, put_mean_state
from mrcore.kernels.python.pairs cimport PairWriter, take_word
from mrcore.kernels.shuffle._c cimport MR_RADIX_ADD_SLACK

cdef enum:
    KEY_BUFFER_BYTES = 64 << 10  # capacity for the keys of the buffered pairs
    KEY_MAX = 4096  # pairs with longer keys go straight to the writer

cdef enum:
    START_BITS = 12        # 64 KiB of slots
    ARENA_CHUNK = 1 << 18  # size of the first chunk, which fits any entry; later chunks double in size
    ARENA_CHUNK_MAX = 64 << 20  # arena chunks double in size up to this limit

# The number of pairs after which the table is first checked for too many distinct keys.
cdef int64_t TRIAL_PAIRS = 1 << 16
# Distinct keys per pair above which the table is bypassed: at that first check, and when the table is full.
cdef double TRIAL_DISTINCT_MAX = 0.75
cdef double DISTINCT_MAX = 0.5
# The initial and the maximum number of pairs in one bypass period.
cdef int64_t BYPASS_PAIRS = 1 << 20
cdef int64_t BYPASS_PAIRS_MAX = 1 << 24


@cython.final
cdef class AccumulatorTable:
    """The hash table of a :class:`FloatAdder` (``csrc/aggregates/mr_accumulate.h``), reused across tasks.

    Each slot takes 16 bytes, and at most two thirds of the slots are used. Each key takes 32 bytes plus its length
    rounded up to a multiple of 8, and 272 more bytes if its values differ too much in magnitude for a 128-bit sum.
    """

    def __cinit__(self):
        self.slots = Pages(sizeof(mr_accumulate_slot) << START_BITS)
        self.arena = []
        self.table.slots = <mr_accumulate_slot *>self.slots.address
        self.table.bits = START_BITS

    @property
    def memory_bytes(self):
        """Bytes of memory that the table has mapped."""
        return self.slots.size + sum((<Pages>pages).size for pages in self.arena)

    cdef int grow(self) except -1:
        """Adds an arena chunk or doubles the number of slots, whichever the C table has run out of."""
        cdef Pages pages
        if self.table.want_bytes:
            pages = Pages(min(ARENA_CHUNK << min(len(self.arena), 16), <size_t>ARENA_CHUNK_MAX))
            self.arena.append(pages)
            self.allocate_from(pages)
        else:
            pages = Pages(sizeof(mr_accumulate_slot) << (self.table.bits + 1))
            with nogil:
                mr_accumulate_rehash(&self.table, <mr_accumulate_slot *>pages.address, self.table.bits + 1)
            self.slots = pages
        return 0

    cdef int clear(self) except -1:
        """Removes all keys, but keeps the slots and the newest chunk of the arena."""
        memset(self.table.slots, 0, sizeof(mr_accumulate_slot) << self.table.bits)
        self.table.used = 0
        if self.arena:
            del self.arena[:-1]
            self.allocate_from(self.arena[0])
        return 0

    cdef void allocate_from(self, Pages chunk) noexcept:
        """Makes the table allocate its next entries from the start of ``chunk``."""
        self.table.arena = <uint8_t *>chunk.address
        self.table.arena_room = chunk.size


@cython.final
cdef class FloatAdder(Sink):
    """Sums the float values of each key before passing them to a writer, and forwards all other pairs.

    Args:
        writer: receives the pairs whose value is not a float, and each key's aggregate state. Its fold must be
            ``"sum"`` or ``"mean"``.
        table: an empty table, which is empty again after :meth:`finish`.
        room: the table's memory limit in bytes. A full table is flushed to the writer. If it had more than half as many
            keys as pairs, the next pairs bypass it.
    """

    def __init__(self, PairWriter writer not None, AccumulatorTable table not None, size_t room):
        if writer.fold not in ("sum", "mean"):
            raise ValueError(f"the fold of the writer must be sum or mean, got {writer.fold}")
        self.writer = writer
        self.table = table
        self.room = room
        self.bypass_next = BYPASS_PAIRS
        self.pages = Pages(KEY_BUFFER_BYTES)
        self.terms = Scratch()
        self.text = <uint8_t *>self.pages.address

    cdef int take(self, object element) except -1:
        """Consumes one pair, trying the writer's inline fast path first."""
        return 0 if take_word(self.writer, <PyObject *>element) else self.take_other(element)

    cdef int take_all(self, object items) except -1:
        cdef PairWriter writer = self.writer
        while True:
            element = next(items, END)
            if element is END:
                return 0
            if not take_word(writer, <PyObject *>element):
                self.take_other(element)

    cdef int take_other(self, object element) except -1:
        """Encodes the key of a ``(key, float)`` pair and buffers the pair. Other elements go to the writer."""
        cdef PyObject *value
        cdef const uint8_t *text
        cdef uint8_t[8] number
        cdef size_t size
        cdef uint64_t word = 0
        cdef int shift, overflow = 0
        if type(element) is not tuple or PyTuple_GET_SIZE(element) != 2:
            return self.writer.take_encoded(element)
        value = PyTuple_GET_ITEM(element, 1)
        if type(<object>value) is not float:
            return self.writer.take_encoded(element)
        if self.bypass:
            self.bypass -= 1
            return self.writer.take_encoded(element)
        self.make_room()  # must come first: a flush overwrites self.writer.key, which may hold the key below
        key = <object>PyTuple_GET_ITEM(element, 0)
        if self.plain == u"i" and type(key) is int:
            word = <uint64_t>_c.PyLong_AsLongLongAndOverflow(key, &overflow) ^ <uint64_t>1 << 63
        if self.plain == u"i" and type(key) is int and not overflow:  # the same bytes as KeyCodec writes
            for shift in range(8):
                number[shift] = <uint8_t>(word >> (56 - 8 * shift))
            text = number
            size = 8
        elif self.plain == u"b" and type(key) is bytes and PyBytes_GET_SIZE(key) <= KEY_MAX and (
                not may_imitate_none(PyBytes_AS_STRING(key))):
            text = <const uint8_t *>PyBytes_AS_STRING(key)
            size = PyBytes_GET_SIZE(key)
        else:
            self.writer.encode_key(key)
            text = self.writer.key.bytes
            size = self.writer.key.used
            if self.writer.place is None and len(self.writer.keys.kinds) == 1:
                self.plain = self.writer.keys.kinds[0]
        return self.buffer_pair(text, size, PyFloat_AS_DOUBLE(<object>value))

    cdef int take_float(self, const uint8_t *key, size_t size, double value) except -1:
        """Consumes a pair whose key is already encoded, like :meth:`PairWriter.take_int`."""
        if self.bypass:
            self.bypass -= 1
            self.writer.pairs += 1
            return self.writer.add_value(key, size, value)
        self.make_room()
        return self.buffer_pair(key, size, value)

    cdef inline int make_room(self) except -1:
        """Empties the buffer into the table if another pair might not fit."""
        return self.flush_buffer() if self.waiting == BATCH or KEY_BUFFER_BYTES - self.used < KEY_MAX else 0

    cdef inline int buffer_pair(self, const uint8_t *key, size_t size, double value) except -1:
        """Buffers a pair, or passes it to the writer if its key is too long. The buffer must have free space."""
        self.writer.pairs += 1
        if size > KEY_MAX:
            return self.writer.add_value(key, size, value)
        _c.mr_bytes_copy(self.text + self.used, key, size)
        self.keys[self.waiting] = self.text + self.used
        self.sizes[self.waiting] = size
        self.values[self.waiting] = value
        self.used += size
        self.waiting += 1
        return 0

    cdef int flush_buffer(self) except -1:
        """Adds the buffered pairs to the table, growing or flushing the table when it is full."""
        cdef size_t next = 0
        cdef size_t n = self.waiting
        self.waiting = 0
        self.used = 0
        self.added += n
        while mr_accumulate_add(&self.table.table, self.keys, self.sizes, self.values, n, &next) == _c.MR_NEED_ROOM:
            if self.table.table.used and self.table.memory_bytes * 2 > self.room:  # growing may double its size
                self.flush_table()
            else:
                self.table.grow()
        # At the end of the trial, flush early if most keys were distinct. This starts a bypass period.
        if self.added - <int64_t>n < TRIAL_PAIRS <= self.added and (
                self.table.table.used > TRIAL_DISTINCT_MAX * self.added):
            self.flush_table()
        return 0

    cdef int flush_table(self) except -1:
        """Moves the table's keys and sums to the writer. If few keys repeated, the next pairs bypass the table."""
        cdef size_t i
        cdef mr_accumulate_slot slot
        cdef bint is_mean = self.writer.fold == "mean"
        cdef Scratch key = self.writer.key
        cdef Scratch value = self.writer.value
        if self.table.table.used > DISTINCT_MAX * self.added:
            self.bypass = self.bypass_next
            self.bypass_next = min(2 * self.bypass_next, BYPASS_PAIRS_MAX)
        else:
            self.bypass_next = BYPASS_PAIRS
        self.added = 0
        for i in range(<size_t>1 << self.table.table.bits):
            slot = self.table.table.slots[i]
            if slot.entry == NULL:
                continue
            key.used = 0
            value.used = 0
            self.terms.used = 0
            key.put(slot.entry.key, slot.key_size)
            key.reserve(MR_RADIX_ADD_SLACK)
            if is_mean:
                put_mean_state(slot.entry.count, put_floats(&slot.entry.sum, self.terms), self.terms, value)
            else:
                put_floats(&slot.entry.sum, value)
            self.writer.add(key.bytes, key.used, value.bytes, value.used)
        self.table.clear()
        return 0

    def finish(self):
        """Flushes the buffered pairs and the table to the writer. Call it after the last pair."""
        self.flush_buffer()
        self.flush_table()
