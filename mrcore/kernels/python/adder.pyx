# cython: language_level=3
"""Adds up the floats of each key before they reach a sort buffer, as :mod:`mrcore.kernels.python.pairs` does with ints.

A :class:`FloatAdder` stands between a chain and its writer. Keys wait in a batch, so that the cache lines of the
table are prefetched before they are needed. If most pairs bring a new key, the table has only costs. So after a trial
the pairs may bypass it for a while, which doubles each time that the next trial has the same result.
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
    TEXT = 64 << 10  # most bytes of the keys that wait
    KEY_MAX = 4096   # longer keys do not wait

cdef enum:
    START_BITS = 12        # 64 KiB of slots
    ARENA_CHUNK = 1 << 18  # size of the first chunk, which holds any entry; each further one doubles, up to
    ARENA_CHUNK_MAX = 64 << 20

cdef int64_t TRIAL_PAIRS = 1 << 16
# keys per pair: after the trial, and when the table is full
cdef double TRIAL_DISTINCT_MAX = 0.75
cdef double DISTINCT_MAX = 0.5
# pairs past the table: at first, and at most
cdef int64_t BYPASS_PAIRS = 1 << 20
cdef int64_t BYPASS_PAIRS_MAX = 1 << 24


@cython.final
cdef class AccumulatorTable:
    """The memory of a :class:`FloatAdder`'s table (``csrc/aggregates/mr_accumulate.h``), which is reused from task to
    task.

    Cost: 16 bytes per slot, of which at most two thirds are filled. Each key takes 32 bytes, and its own bytes rounded
    up to a multiple of 8; and 272 bytes more if its values are too far apart for a sum of 128 bits.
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
        """Gives the table what it has asked for: another chunk of the arena, or twice as many slots."""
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
        self.table.arena = <uint8_t *>chunk.address
        self.table.arena_room = chunk.size


@cython.final
cdef class FloatAdder(Sink):
    """Adds up the floats of each key, and gives the sums or means to a writer, together with all other pairs.

    Args:
        writer: takes the pairs whose value is not a float, and each key's state. Its fold must be ``"sum"`` or
            ``"mean"``.
        table: an empty one; it is empty again after :meth:`finish`.
        room: bytes that the table may have. When it is full, its keys go to the writer. If there were more than half
            as many keys as pairs, the next pairs go directly to the writer.
    """

    def __init__(self, PairWriter writer not None, AccumulatorTable table not None, size_t room):
        if writer.fold not in ("sum", "mean"):
            raise ValueError(f"the fold of the writer must be sum or mean, got {writer.fold}")
        self.writer = writer
        self.table = table
        self.room = room
        self.bypass_next = BYPASS_PAIRS
        self.pages = Pages(TEXT)
        self.terms = Scratch()
        self.text = <uint8_t *>self.pages.address

    cdef int take(self, object element) except -1:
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
        self.make_room()  # done first, because it overwrites self.writer.key, which may soon hold the key's bytes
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
        return self.wait(text, size, PyFloat_AS_DOUBLE(<object>value))

    cdef int take_float(self, const uint8_t *key, size_t size, double value) except -1:
        """Takes a pair whose key is encoded; see :meth:`PairWriter.take_int`."""
        if self.bypass:
            self.bypass -= 1
            self.writer.pairs += 1
            return self.writer.add_value(key, size, value)
        self.make_room()
        return self.wait(key, size, value)

    cdef inline int make_room(self) except -1:
        return self.pass_on() if self.waiting == BATCH or TEXT - self.used < KEY_MAX else 0

    cdef inline int wait(self, const uint8_t *key, size_t size, double value) except -1:
        """Adds a pair to those that wait, for which there must be room."""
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

    cdef int pass_on(self) except -1:
        """Adds the waiting pairs to the table."""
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
        if self.added - <int64_t>n < TRIAL_PAIRS <= self.added and (
                self.table.table.used > TRIAL_DISTINCT_MAX * self.added):
            self.flush_table()
        return 0

    cdef int flush_table(self) except -1:
        """Gives the table's keys and states to the writer."""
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
        """Gives the writer everything that waits or is in the table, after the last pair was taken."""
        self.pass_on()
        self.flush_table()
