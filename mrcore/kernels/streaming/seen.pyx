"""Finds events that come again in batches of rows (``csrc/streaming/mr_seen.h``)."""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, numbers_of
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values.columns cimport Columns

from mrcore.errors import BudgetError

cdef enum:
    BITS_MIN = 12  # of a table that has room for some batches
    SWEPT = 4  # slots for each row, so that all are looked at while the table goes from half full to three quarters

BLOCK = 87_381 * sizeof(_c.mr_seen_id)  # bytes of a block of changes: just below 2 MiB


cdef class OlderIds:
    """A table that had no room left, in a file."""


cdef class SeenIds:
    """The ids of events that are known, with the greatest time of each.

    Partitions have ids of their own: :meth:`turn` says whose rows come. Without it, all rows are of one, and what
    its watermark has left behind is forgotten.

    Args:
        ids: indices of the columns that make an id.
        within: as of :class:`mrcore.windowing.seen_ids.SeenIds`.

    Attributes:
        memory: bytes that they may take, if there is a store.
        store: gets a table that has no room left, and returns the same bytes, which need not be in memory.
        late, repeated: numbers of rows that were left out: too old to know, and come again.
        full: blocks of changes for :meth:`put`, each with the greatest time in it, until somebody takes them away. The
            rest is in :meth:`changes_left`.
    """

    def __init__(self, ids, int64_t within, size_t memory=0, store=None):
        if within < 1:
            raise ValueError(f"ids that are known for {within} microseconds")
        self.by = numbers_of(ids)
        self.by_count = len(ids)
        self.memory = memory
        self.store = store
        self.seen.within = within
        self.ids = Pages(_c.MR_BATCH * sizeof(_c.mr_seen_id))
        self.clear()

    def clear(self):
        """Forgets all ids."""
        self.slots = Pages(sizeof(_c.mr_seen_id) << BITS_MIN)
        self.seen.slots = <_c.mr_seen_id *>self.slots.address
        self.seen.bits = BITS_MIN
        self.seen.used = 0
        self.seen.swept = 0
        self.is_alone = True
        self.past = _c.MR_TIME_NONE
        self.partition.low = 1
        self.partition.high = 1
        self.changes = None
        self.changed = 0
        self.full = []
        self.older = []

    def turn(self, const uint8_t[::1] name not None):
        """Says of which partition the next rows are. From now on, changes are kept."""
        self.partition = _c.mr_hash_xxh3_128(&name[0] if name.shape[0] else NULL, name.shape[0])
        self.is_alone = False
        if self.changes is None:
            self.changes = Pages(BLOCK)

    def forget(self, int64_t watermark):
        """Says that the watermark of no partition is less any more, so that older ids need not be known."""
        self.past = watermark

    def __len__(self):
        """How many ids there are; some of them may be too old, or counted twice."""
        return self.seen.used + sum([(<OlderIds>older).seen.used for older in self.older])

    @property
    def memory_bytes(self):
        """Bytes of memory that they take."""
        return self.slots.size + sum([(<OlderIds>older).pages.size for older in self.older])

    def changes_left(self):
        """Returns the ids that are new, or have a later time, since the last full block."""
        if self.changes is None:
            return b""
        return (<uint8_t *>self.changes.address)[:self.changed * sizeof(_c.mr_seen_id)]

    def put(self, const uint8_t[::1] block not None, *, bint goes_on=False):
        """Takes back a block of changes.

        Args:
            goes_on: the next changes follow it in the same block.

        Returns:
            The greatest time in it; -2**63: it is empty.
        """
        cdef size_t count = block.shape[0] // sizeof(_c.mr_seen_id)
        cdef const _c.mr_seen_id *ids
        if count * sizeof(_c.mr_seen_id) != block.shape[0] or block.shape[0] > BLOCK:
            raise ValueError(f"{block.shape[0]} bytes are no block of ids")
        if not count:
            return _c.MR_TIME_NONE
        ids = <const _c.mr_seen_id *>&block[0]
        self.make_room(count)
        _c.mr_seen_put(&self.seen, ids, count)
        if goes_on:
            self.changes = Pages(BLOCK)
            memcpy(self.changes.address, ids, block.shape[0])
            self.changed = count
        return greatest_of(ids, count)

    cdef int make_room(self, uint64_t more) except -1:
        """Makes room for further ids, with at least a quarter of the slots empty."""
        cdef _c.mr_seen old = self.seen
        cdef uint64_t size = <uint64_t>1 << old.bits
        cdef Pages slots
        if 4 * (old.used + more) <= 3 * size:
            return 0
        # While the table grows, both the old and the new one take memory.
        if self.store is not None and 3 * size * sizeof(_c.mr_seen_id) > self.memory // 2:
            self.put_away()
            old = self.seen
        while 4 * (old.used + more) > 3 * (<uint64_t>1 << self.seen.bits):
            self.seen.bits += 1
        if self.seen.bits == old.bits:
            return 0
        slots = Pages(sizeof(_c.mr_seen_id) << self.seen.bits)
        self.seen.slots = <_c.mr_seen_id *>slots.address
        self.seen.used = 0
        self.seen.swept = 0
        _c.mr_seen_put(&self.seen, old.slots, size)
        self.slots = slots
        return 0

    cdef int put_away(self) except -1:
        """Empties the table into a file. What tells whether an id may be in it stays, and takes two bytes for each id.

        Raises:
            BudgetError: all that stays would take more than half of the memory.
        """
        cdef OlderIds older = OlderIds()
        cdef size_t size = sizeof(_c.mr_seen_id) << self.seen.bits
        older.known.blocks = self.seen.used // _c.MR_BLOOM_KEYS + 1
        older.pages = Pages(older.known.blocks * _c.MR_BLOOM_WORDS * sizeof(uint32_t))
        if self.memory_bytes - self.slots.size + older.pages.size > self.memory // 2:
            raise BudgetError(
                f"too little memory: {len(self):,} ids kept for de-duplication: raise the executor's, as in "
                "mr.Local(memory='4GiB'), or --memory"
            )
        older.known.words = <uint32_t *>older.pages.address
        older.greatest = _c.mr_seen_know(&self.seen, &older.known)
        older.bytes = self.store(<const uint8_t[:size]>self.slots.address)
        older.seen = self.seen
        older.seen.slots = <_c.mr_seen_id *>&older.bytes[0]
        self.older.insert(0, older)
        memset(self.slots.address, 0, size)
        self.seen.used = 0
        self.seen.swept = 0
        return 0

    cdef int fetch(self, const _c.mr_seen_id *ids, size_t rows) except -1:
        """Takes the ids of rows back from files, the newest first: it has the greatest time of an id."""
        cdef OlderIds older
        for older in self.older[:]:
            if older.greatest + self.seen.within <= self.past:
                self.older.remove(older)
                continue
            with nogil:
                _c.mr_seen_fetch(&self.seen, &older.seen, &older.known, ids, rows)
        return 0

    cdef size_t take(self, Columns columns, uint32_t *taken, uint64_t *times, uint64_t *watermarks, size_t rows,
                     int64_t watermark) except? 0:
        """Keeps of rows what is new, as ``mr_seen_take()`` does. Returns how many.

        Args:
            watermark: behind them.
        """
        cdef _c.mr_seen_id *ids = <_c.mr_seen_id *>self.ids.address
        cdef const uint32_t *by = <const uint32_t *><uint8_t *>self.by
        cdef uint64_t late = 0
        cdef size_t found, changed = 0
        self.make_room(rows)
        with nogil:
            _c.mr_seen_hash(columns.column, by, self.by_count, self.partition, taken, rows, ids)
        if self.older:
            self.fetch(ids, rows)
        with nogil:
            found = _c.mr_seen_take(&self.seen, ids, rows, taken, times, watermarks, &changed, &late)
            if self.is_alone:
                self.past = watermark
            if self.seen.used >> (self.seen.bits - 1):
                _c.mr_seen_forget(&self.seen, self.past, SWEPT * rows)
        self.late += late
        self.repeated += rows - found - late
        if self.changes is not None:
            self.keep(ids, changed)
        return found

    cdef int keep(self, const _c.mr_seen_id *ids, size_t count) except -1:
        """Keeps changes."""
        cdef _c.mr_seen_id *kept = <_c.mr_seen_id *>self.changes.address
        cdef size_t room = min(count, BLOCK // sizeof(_c.mr_seen_id) - self.changed)
        memcpy(kept + self.changed, ids, room * sizeof(_c.mr_seen_id))
        self.changed += room
        if self.changed * sizeof(_c.mr_seen_id) == BLOCK:
            self.full.append(((<uint8_t *>kept)[:BLOCK], greatest_of(kept, self.changed)))
            memcpy(kept, ids + room, (count - room) * sizeof(_c.mr_seen_id))
            self.changed = count - room
        return 0


cdef int64_t greatest_of(const _c.mr_seen_id *ids, size_t count) noexcept:
    """Returns the greatest time in a block."""
    cdef int64_t greatest = _c.MR_TIME_NONE
    cdef size_t at
    for at in range(count):
        greatest = max(greatest, ids[at].time)
    return greatest
