"""Running totals: what each key of a stream has so far (``csrc/streaming/mr_totals.h``).

Changes come as blocks of sorted records, as merges and sort buffers give them. The new totals go out in the same order.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.stdint cimport INT64_MIN
from libc.string cimport memcmp, memcpy, memset

from mrcore.errors import CorruptionError, MrcoreError
from mrcore.kernels.base._c cimport int64_t, mr_entry, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.groupby.grouping cimport States
from mrcore.kernels.shuffle._c cimport (
    MR_EMIT_LINES, MR_EMIT_RECORDS, MR_VALUE_SUM, mr_record_decode, mr_record_decode_bytes, mr_record_encode,
    mr_record_encode_values, mr_sort_entries, mr_value_kind, mr_varint_get,
)
from mrcore.kernels.shuffle.merge import KINDS
from mrcore.kernels.streaming cimport _c

cdef enum:
    START_BITS = 10
    OUT_BYTES = 256 << 10

SORTED = 1 << 18
"""Totals that are sorted at a time: 16 MiB of entries."""


cdef class Totals:
    """The totals of keys, within a budget.

    Args:
        bytes_max: the memory that it may hold.
        kind: of the values: ``"sum"`` or ``"states"``.
        states: what states consist of.
        lines: :meth:`add` gives lines ``key TAB total LF``; else records. Only sums have lines.
        least: smaller sums are kept, but not given.

    Attributes:
        added: how far the last call has come in its block.
        records: how many totals :meth:`add` has given.
    """

    cdef _c.mr_totals table
    cdef _c.mr_totals_output output
    cdef States states
    cdef Pages slots, arena
    cdef Scratch out
    cdef size_t slots_max
    cdef readonly size_t added, records

    def __init__(self, size_t bytes_max, str kind="sum", *, States states=None, bint lines=False,
                 int64_t least=INT64_MIN):
        if kind not in ("sum", "states") or (states is None) != (kind == "sum") or (lines and kind != "sum"):
            raise ValueError(f"totals of {kind}")
        cdef int what = KINDS.index(kind)
        self.states = states
        self.slots_max = bytes_max // 4
        self.arena = Pages(max(bytes_max * 5 // 8, <size_t>4096))
        self.out = Scratch()
        memset(&self.table, 0, sizeof(self.table))
        memset(&self.output, 0, sizeof(self.output))
        self.table.kind = <mr_value_kind>what
        self.table.folder = NULL if states is None else &states.folder
        self.table.room = self.arena.size
        self.table.arena = <uint8_t *>self.arena.address
        self.output.emit = MR_EMIT_LINES if lines else MR_EMIT_RECORDS
        self.output.least = least
        self.out.reserve(OUT_BYTES)
        self.start()

    cdef int start(self) except -1:
        self.slots = Pages(sizeof(uint64_t) << START_BITS)
        self.table.slots = <uint64_t *>self.slots.address
        self.table.bits = START_BITS
        return 0

    def __len__(self):
        return self.table.used

    @property
    def changed(self):
        """How many totals have changed since :meth:`write` gave them."""
        return self.table.changed

    def add(self, const uint8_t[::1] block not None, size_t start=0):
        """Adds the changes of a block from an offset on. Yields the new totals in pieces, each valid until the next
        one.

        If there is no room, it ends before :attr:`added` has reached the end of the block.

        Raises:
            CorruptionError: a record does not parse.
            MrcoreError: a sum overflowed int64.
        """
        cdef _c.mr_status status
        cdef size_t size = block.shape[0]
        self.added = start
        while self.added < size:
            self.output.at = self.added
            self.output.done = 0
            self.output.want = 0
            self.output.records = 0
            self.output.room = self.out.room
            self.output.out = self.out.bytes
            with nogil:
                status = _c.mr_totals_add(&self.table, &block[0], size, &self.output)
            self.added = self.output.at
            self.records += self.output.records
            if self.output.done:
                yield memoryview(<uint8_t[:self.output.done]>self.out.bytes)
            if status == _c.MR_OVERFLOW:
                raise MrcoreError("an integer sum overflowed int64")
            if status == _c.MR_CORRUPT:
                raise CorruptionError("a record of changes does not parse")
            if status == _c.MR_NEED_FLUSH and self.output.want > self.out.room:
                self.out.reserve(self.output.want)
            elif status == _c.MR_NEED_ROOM and not self.grow():
                return

    def put(self, const uint8_t[::1] block not None):
        """Takes totals that were written down, unless their keys are there. Returns False if there is no room for all.

        Raises:
            CorruptionError: a record does not parse.
        """
        cdef _c.mr_status status
        cdef size_t size = block.shape[0]
        cdef size_t at = 0
        while at < size:
            with nogil:
                status = _c.mr_totals_put(&self.table, &block[0], size, &at)
            if status == _c.MR_CORRUPT:
                raise CorruptionError("a record of totals does not parse")
            if status == _c.MR_NEED_ROOM and not self.grow():
                return False
        return True

    cdef bint grow(self) except -1:
        """Makes room. Returns False if that would exceed the limit."""
        cdef Pages larger
        cdef size_t size = sizeof(uint64_t) << self.table.bits
        if self.table.used * 2 > <uint64_t>1 << self.table.bits and 2 * size <= self.slots_max:
            larger = Pages(2 * size)
            with nogil:
                _c.mr_totals_rehash(&self.table, <uint64_t *>larger.address, self.table.bits + 1)
            self.slots = larger
            return True
        if self.table.dead * 8 <= self.table.room:  # moving all totals for less would take too long
            return False
        with nogil:
            _c.mr_totals_compact(&self.table)
        return True

    def missing(self, const uint8_t[::1] block not None):
        """Returns those records of a block whose keys have no total here.

        Raises:
            CorruptionError: a record does not parse.
        """
        cdef size_t size = block.shape[0]
        cdef size_t done = 0
        cdef object made = PyBytes_FromStringAndSize(NULL, size)
        cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(made)
        if size and _c.mr_totals_missing(&self.table, &block[0], size, out, &done) != _c.MR_OK:
            raise CorruptionError("a record of changes does not parse")
        return made[:done]

    def write(self, size_t block_size, size_t most=SORTED):
        """Yields the totals that have changed since the last call, in sorted runs: each is a list of blocks of records.

        All runs must be taken before anything else happens to the totals. No key is in two of them.

        Args:
            most: totals in a run.
        """
        cdef size_t start = 0, found
        cdef Pages entries
        while self.table.changed:
            found = min(self.table.changed, <uint64_t>most)
            entries = Pages(2 * found * sizeof(mr_entry))
            with nogil:
                found = _c.mr_totals_changed(&self.table, &start, <mr_entry *>entries.address, found)
                mr_sort_entries(<mr_entry *>entries.address, found, <mr_entry *>entries.address + found)
            yield self.encode(<mr_entry *>entries.address, found, block_size)

    cdef list encode(self, const mr_entry *entries, size_t count, size_t block_size):
        cdef size_t next = 0
        cdef size_t written = 0
        cdef size_t want = 0
        cdef size_t records = 0
        cdef _c.mr_status status
        cdef list blocks = []
        self.out.reserve(block_size)
        while next < count:
            if self.table.kind == MR_VALUE_SUM:
                status = mr_record_encode(entries, count, &next, self.out.bytes, block_size, &written, &want)
            else:
                status = mr_record_encode_values(
                    entries, count, &next, self.out.bytes, block_size, &written, &want, &records
                )
            if written:
                blocks.append((<const char *>self.out.bytes)[:written])
            elif status == _c.MR_NEED_FLUSH:
                block_size = max(2 * block_size, want)
                self.out.reserve(block_size)
        return blocks

    def clear(self):
        """Forgets all totals."""
        self.table.filled = 0
        self.table.dead = 0
        self.table.used = 0
        self.table.changed = 0
        self.start()


cdef mr_value_kind kind_of(str kind) except *:
    cdef int found = KINDS.index(kind)
    return <mr_value_kind>found


def match(const uint8_t[::1] block not None, const uint8_t[::1] other not None, str kind not None):
    """Returns those records of a sorted block whose keys are in another one.

    Raises:
        CorruptionError: a record does not parse.
    """
    cdef size_t size = block.shape[0]
    cdef size_t done = 0
    cdef object made = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(made)
    if size and other.shape[0] and _c.mr_totals_match(
            kind_of(kind), &block[0], size, &other[0], other.shape[0], out, &done) != _c.MR_OK:
        raise CorruptionError("a record of totals does not parse")
    return made[:done]


def leave_out(const uint8_t[::1] block not None, bytes found not None, str kind not None):
    """Returns a sorted block without those of its records that :func:`match` has found.

    Raises:
        CorruptionError: a record does not parse.
    """
    cdef size_t size = block.shape[0]
    cdef size_t left = len(found)
    cdef size_t key_size = 0
    cdef size_t value_size = 0
    cdef size_t done = 0
    cdef size_t record
    cdef object made = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(made)
    cdef const uint8_t *known = <const uint8_t *>PyBytes_AS_STRING(found)
    cdef const uint8_t *at = &block[0] if size else NULL
    cdef const uint8_t *end = at + size
    cdef const uint8_t *next
    cdef const uint8_t *part
    cdef int64_t sum = 0
    cdef bint has_sum = kind_of(kind) == MR_VALUE_SUM
    while at < end:
        if has_sum:
            next = mr_record_decode(at, end, &part, &key_size, &sum)
        else:
            next = mr_record_decode_bytes(at, end, &part, &key_size, &part, &value_size)
        if next == NULL:
            raise CorruptionError("a record of changes does not parse")
        record = next - at
        if record <= left and not memcmp(at, known, record):
            known += record
            left -= record
        else:
            memcpy(out + done, at, record)
            done += record
        at = next
    return made[:done]


def seek(const uint8_t[::1] block not None, size_t start, bytes key not None, str kind not None):
    """Returns the offset of the first record of a sorted block, from ``start`` on, whose key is not before ``key``.

    Raises:
        CorruptionError: a record does not parse.
    """
    if start >= <size_t>block.shape[0]:
        return start
    cdef size_t found = _c.mr_totals_seek(
        kind_of(kind), &block[0], block.shape[0], start, <const uint8_t *>PyBytes_AS_STRING(key), len(key))
    if found == ~<size_t>0:
        raise CorruptionError("a record of changes does not parse")
    return found


def first_key(const uint8_t[::1] block not None):
    """Returns the key of the first record of a block, of any kind.

    Raises:
        CorruptionError: it does not parse.
    """
    cdef uint64_t size = 0
    cdef const uint8_t *end = &block[0] + block.shape[0]
    cdef const uint8_t *key = mr_varint_get(&block[0], end, &size)
    if key == NULL or size > <uint64_t>(end - key):
        raise CorruptionError("the first record of a block does not parse")
    return (<const char *>key)[:size]
