"""Running totals: the aggregate so far of each key in a stream (``csrc/streaming/mr_totals.h``).

Updates arrive as blocks of sorted records, from merges and sort buffers. The new totals are emitted in the same order.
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
    # Log2 of the initial number of slots.
    START_BITS = 10
    # Initial size of the output buffer.
    OUT_BYTES = 256 << 10

SORTED = 1 << 18
"""The number of totals that are sorted at once, which takes 16 MiB of sort entries."""


cdef class Totals:
    """A hash table of running totals by key, within a memory budget.

    Args:
        bytes_max: the memory budget.
        kind: the kind of the values: ``"sum"`` or ``"states"``.
        states: the layout of the aggregate states, for the kind ``"states"``.
        lines: whether :meth:`add` yields lines ``key TAB total LF`` instead of records. Only for sums.
        least: sums below this value are stored, but not emitted.

    Attributes:
        added: the offset that the last :meth:`add` has reached in its block.
        records: the number of totals that :meth:`add` has emitted.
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
            raise ValueError(
                f"invalid options for totals of {kind}: use the kind 'sum' without states=, or 'states' with states= "
                "and without lines="
            )
        cdef int value_kind = KINDS.index(kind)
        self.states = states
        # The slots get 1/4 of the budget and the arena 5/8. That leaves 1/8 for the old slots during a rehash.
        self.slots_max = bytes_max // 4
        self.arena = Pages(max(bytes_max * 5 // 8, <size_t>4096))
        self.out = Scratch()
        memset(&self.table, 0, sizeof(self.table))
        memset(&self.output, 0, sizeof(self.output))
        self.table.kind = <mr_value_kind>value_kind
        self.table.folder = NULL if states is None else &states.folder
        self.table.room = self.arena.size
        self.table.arena = <uint8_t *>self.arena.address
        self.output.emit = MR_EMIT_LINES if lines else MR_EMIT_RECORDS
        self.output.least = least
        self.out.reserve(OUT_BYTES)
        self.start()

    cdef int start(self) except -1:
        """Replaces the slots with an empty array of the initial size."""
        self.slots = Pages(sizeof(uint64_t) << START_BITS)
        self.table.slots = <uint64_t *>self.slots.address
        self.table.bits = START_BITS
        return 0

    def __len__(self):
        return self.table.used

    @property
    def changed(self):
        """The number of totals that have changed since the last :meth:`write`."""
        return self.table.changed

    def add(self, const uint8_t[::1] block not None, size_t start=0):
        """Applies the updates in ``block[start:]``, and yields the new totals in chunks, each valid until the next.

        If the table becomes full, it stops early, and :attr:`added` is less than the size of the block.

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
                raise CorruptionError("corrupt update of running totals: a record does not parse")
            if status == _c.MR_NEED_FLUSH and self.output.want > self.out.room:
                self.out.reserve(self.output.want)
            elif status == _c.MR_NEED_ROOM and not self.grow():
                return

    def put(self, const uint8_t[::1] block not None):
        """Loads saved totals, skipping keys that are already present. Returns False if not all of them fit.

        Raises:
            CorruptionError: a record does not parse.
        """
        cdef _c.mr_status status
        cdef size_t size = block.shape[0]
        cdef size_t offset = 0
        while offset < size:
            with nogil:
                status = _c.mr_totals_put(&self.table, &block[0], size, &offset)
            if status == _c.MR_CORRUPT:
                raise CorruptionError("corrupt running totals: a record does not parse")
            if status == _c.MR_NEED_ROOM and not self.grow():
                return False
        return True

    cdef bint grow(self) except -1:
        """Doubles the slots or compacts the arena. Returns False if neither can provide space within the budget."""
        cdef Pages larger
        cdef size_t size = sizeof(uint64_t) << self.table.bits
        if self.table.used * 2 > <uint64_t>1 << self.table.bits and 2 * size <= self.slots_max:
            larger = Pages(2 * size)
            with nogil:
                _c.mr_totals_rehash(&self.table, <uint64_t *>larger.address, self.table.bits + 1)
            self.slots = larger
            return True
        if self.table.dead * 8 <= self.table.room:  # compaction moves all totals, which is too slow for a small gain
            return False
        with nogil:
            _c.mr_totals_compact(&self.table)
        return True

    def missing(self, const uint8_t[::1] block not None):
        """Returns the records of a block whose keys are not in the table.

        Raises:
            CorruptionError: a record does not parse.
        """
        cdef size_t size = block.shape[0]
        cdef size_t out_size = 0
        cdef object result = PyBytes_FromStringAndSize(NULL, size)
        cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(result)
        if size and _c.mr_totals_missing(&self.table, &block[0], size, out, &out_size) != _c.MR_OK:
            raise CorruptionError("corrupt update of running totals: a record does not parse")
        return result[:out_size]

    def write(self, size_t block_size, size_t most=SORTED):
        """Yields the totals that have changed since the last call, in sorted runs: each is a list of blocks of records.

        The caller must consume all runs before using the table again. No key occurs in two runs.

        Args:
            most: the maximum number of totals in a run.
        """
        cdef size_t start = 0, count
        cdef Pages entries
        while self.table.changed:
            count = min(self.table.changed, <uint64_t>most)
            entries = Pages(2 * count * sizeof(mr_entry))
            with nogil:
                count = _c.mr_totals_changed(&self.table, &start, <mr_entry *>entries.address, count)
                mr_sort_entries(<mr_entry *>entries.address, count, <mr_entry *>entries.address + count)
            yield self.encode(<mr_entry *>entries.address, count, block_size)

    cdef list encode(self, const mr_entry *entries, size_t count, size_t block_size):
        """Encodes sorted entries as a list of blocks of records. ``block_size`` grows if a record does not fit."""
        cdef size_t next = 0
        cdef size_t written = 0
        cdef size_t needed = 0
        cdef size_t records = 0
        cdef _c.mr_status status
        cdef list blocks = []
        self.out.reserve(block_size)
        while next < count:
            if self.table.kind == MR_VALUE_SUM:
                status = mr_record_encode(entries, count, &next, self.out.bytes, block_size, &written, &needed)
            else:
                status = mr_record_encode_values(
                    entries, count, &next, self.out.bytes, block_size, &written, &needed, &records
                )
            if written:
                blocks.append((<const char *>self.out.bytes)[:written])
            elif status == _c.MR_NEED_FLUSH:
                block_size = max(2 * block_size, needed)
                self.out.reserve(block_size)
        return blocks

    def clear(self):
        """Removes all totals."""
        self.table.filled = 0
        self.table.dead = 0
        self.table.used = 0
        self.table.changed = 0
        self.start()


cdef mr_value_kind kind_of(str kind) except *:
    cdef int index = KINDS.index(kind)
    return <mr_value_kind>index


def match(const uint8_t[::1] block not None, const uint8_t[::1] other not None, str kind not None):
    """Returns the records of the sorted ``block`` whose keys also occur in the sorted block ``other``.

    Raises:
        CorruptionError: a record does not parse.
    """
    cdef size_t size = block.shape[0]
    cdef size_t out_size = 0
    cdef object result = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(result)
    if size and other.shape[0] and _c.mr_totals_match(
            kind_of(kind), &block[0], size, &other[0], other.shape[0], out, &out_size) != _c.MR_OK:
        raise CorruptionError("corrupt running totals: a record does not parse")
    return result[:out_size]


def leave_out(const uint8_t[::1] block not None, bytes found not None, str kind not None):
    """Returns ``block`` without the records in ``found``, which must be a result of :func:`match` for it.

    Raises:
        CorruptionError: a record does not parse.
    """
    cdef size_t size = block.shape[0]
    cdef size_t excluded_size = len(found)
    cdef size_t key_size = 0
    cdef size_t value_size = 0
    cdef size_t out_size = 0
    cdef size_t record_size
    cdef object result = PyBytes_FromStringAndSize(NULL, size)
    cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(result)
    cdef const uint8_t *excluded = <const uint8_t *>PyBytes_AS_STRING(found)
    cdef const uint8_t *cursor = &block[0] if size else NULL
    cdef const uint8_t *end = cursor + size
    cdef const uint8_t *record_end
    cdef const uint8_t *unused
    cdef int64_t sum = 0
    cdef bint has_sum = kind_of(kind) == MR_VALUE_SUM
    while cursor < end:
        if has_sum:
            record_end = mr_record_decode(cursor, end, &unused, &key_size, &sum)
        else:
            record_end = mr_record_decode_bytes(cursor, end, &unused, &key_size, &unused, &value_size)
        if record_end == NULL:
            raise CorruptionError("corrupt update of running totals: a record does not parse")
        record_size = record_end - cursor
        if record_size <= excluded_size and not memcmp(cursor, excluded, record_size):
            excluded += record_size
            excluded_size -= record_size
        else:
            memcpy(out + out_size, cursor, record_size)
            out_size += record_size
        cursor = record_end
    return result[:out_size]


def seek(const uint8_t[::1] block not None, size_t start, bytes key not None, str kind not None):
    """Returns the offset of the first record with a key ``>= key`` in a sorted block, scanning from ``start``.

    Raises:
        CorruptionError: a record does not parse.
    """
    if start >= <size_t>block.shape[0]:
        return start
    cdef size_t offset = _c.mr_totals_seek(
        kind_of(kind), &block[0], block.shape[0], start, <const uint8_t *>PyBytes_AS_STRING(key), len(key))
    if offset == ~<size_t>0:
        raise CorruptionError("corrupt update of running totals: a record does not parse")
    return offset


def first_key(const uint8_t[::1] block not None):
    """Returns the key of the first record of a block, of any kind.

    Raises:
        CorruptionError: the record does not parse.
    """
    cdef uint64_t size = 0
    cdef const uint8_t *end = &block[0] + block.shape[0]
    cdef const uint8_t *key = mr_varint_get(&block[0], end, &size)
    if key == NULL or size > <uint64_t>(end - key):
        raise CorruptionError("the first record of a block does not parse")
    return (<const char *>key)[:size]
