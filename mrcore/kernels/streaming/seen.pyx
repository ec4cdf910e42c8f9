"""Drops duplicate events from batches of rows, using a hash table of their ids (``csrc/streaming/mr_seen.h``)."""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, pack_uint32_array
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values.columns cimport Columns

from mrcore.errors import BudgetError

cdef enum:
    BITS_MIN = 12  # log2 of the initial number of slots, which is enough for a few batches
    # Slots checked for expired ids per row, so that a sweep completes while the table grows from 1/2 to 3/4 full.
    SWEEP_SLOTS_PER_ROW = 4

BLOCK = 87_381 * sizeof(_c.mr_seen_id)  # bytes of a block of changes: just below 2 MiB


cdef class SpilledIds:
    """A full table of ids that was spilled to a file, with an in-memory Bloom filter."""


cdef class SeenIds:
    """The ids of the events seen so far, with the latest event time of each.

    Each partition has its own ids: :meth:`turn` selects the partition of the next rows. If it is never called, all rows
    belong to one partition, and ids expire by that partition's watermark.

    Args:
        ids: the indices of the columns that form an id.
        within: for how many microseconds an id is remembered, as in :class:`mrcore.windowing.seen_ids.SeenIds`.

    Attributes:
        memory: the memory budget in bytes. It applies only if ``store`` is set.
        store: spills a full table. It receives the table's bytes and returns an equal buffer, which may be file-backed.
        late, repeated: the number of rows that were dropped as too old to check, and as duplicates.
        full: the completed blocks of the change log, each with its latest time, until the caller removes them.
            :meth:`changes_left` returns the incomplete block, and :meth:`put` restores blocks.
    """

    def __init__(self, ids, int64_t within, size_t memory=0, store=None):
        if within < 1:
            raise ValueError(f"ids must be remembered for at least 1 microsecond, got {within} microseconds")
        self.by = pack_uint32_array(ids)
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
        """Selects the partition that the next rows belong to, and starts logging changes."""
        self.partition = _c.mr_hash_xxh3_128(&name[0] if name.shape[0] else NULL, name.shape[0])
        self.is_alone = False
        if self.changes is None:
            self.changes = Pages(BLOCK)

    def forget(self, int64_t watermark):
        """Sets the minimum watermark of all partitions, which allows older ids to expire."""
        self.past = watermark

    def __len__(self):
        """Returns the number of stored ids, some of which may be expired or counted twice."""
        return self.seen.used + sum([(<SpilledIds>older).seen.used for older in self.older])

    @property
    def memory_bytes(self):
        """The size of the table and of the spilled tables' Bloom filters, in bytes."""
        return self.slots.size + sum([(<SpilledIds>older).pages.size for older in self.older])

    def changes_left(self):
        """Returns the change log's incomplete block: the ids added or given a later time since the last full block."""
        if self.changes is None:
            return b""
        return (<uint8_t *>self.changes.address)[:self.changed * sizeof(_c.mr_seen_id)]

    def put(self, const uint8_t[::1] block not None, *, bint goes_on=False):
        """Restores the ids from a block of the change log.

        Args:
            goes_on: whether the block is the incomplete one, to which the next changes are appended.

        Returns:
            The latest time in the block, or -2**63 if it is empty.
        """
        cdef size_t count = block.shape[0] // sizeof(_c.mr_seen_id)
        cdef const _c.mr_seen_id *ids
        if count * sizeof(_c.mr_seen_id) != block.shape[0] or block.shape[0] > BLOCK:
            raise ValueError(f"{block.shape[0]} bytes are not a valid size for a block of ids")
        if not count:
            return _c.MR_TIME_NONE
        ids = <const _c.mr_seen_id *>&block[0]
        self.make_room(count)
        _c.mr_seen_put(&self.seen, ids, count)
        if goes_on:
            self.changes = Pages(BLOCK)
            memcpy(self.changes.address, ids, block.shape[0])
            self.changed = count
        return latest_time(ids, count)

    cdef int make_room(self, uint64_t extra_ids) except -1:
        """Grows or spills the table, so that it is at most three quarters full after adding ``extra_ids`` ids."""
        cdef _c.mr_seen old = self.seen
        cdef uint64_t size = <uint64_t>1 << old.bits
        cdef Pages slots
        if 4 * (old.used + extra_ids) <= 3 * size:
            return 0
        # While the table grows, both the old and the new one take memory.
        if self.store is not None and 3 * size * sizeof(_c.mr_seen_id) > self.memory // 2:
            self.spill_table()
            old = self.seen
        while 4 * (old.used + extra_ids) > 3 * (<uint64_t>1 << self.seen.bits):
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

    cdef int spill_table(self) except -1:
        """Spills the table to a file and empties it. A Bloom filter of two bytes per id stays in memory.

        Raises:
            BudgetError: the Bloom filters would take more than half of the memory budget.
        """
        cdef SpilledIds older = SpilledIds()
        cdef size_t size = sizeof(_c.mr_seen_id) << self.seen.bits
        older.known.blocks = self.seen.used // _c.MR_BLOOM_KEYS + 1
        older.pages = Pages(older.known.blocks * _c.MR_BLOOM_WORDS * sizeof(uint32_t))
        if self.memory_bytes - self.slots.size + older.pages.size > self.memory // 2:
            raise BudgetError(
                f"too little memory for the {len(self):,} ids kept for de-duplication: raise the executor's memory, "
                "as in mr.Local(memory='4GiB'), or --memory"
            )
        older.known.words = <uint32_t *>older.pages.address
        older.greatest = _c.mr_seen_fill_bloom(&self.seen, &older.known)
        older.bytes = self.store(<const uint8_t[:size]>self.slots.address)
        older.seen = self.seen
        older.seen.slots = <_c.mr_seen_id *>&older.bytes[0]
        self.older.insert(0, older)
        memset(self.slots.address, 0, size)
        self.seen.used = 0
        self.seen.swept = 0
        return 0

    cdef int fetch(self, const _c.mr_seen_id *ids, size_t rows) except -1:
        """Copies the given ids from the spilled tables back into memory, and drops spilled tables that have expired.

        The newest table is searched first, because it has an id's latest time.
        """
        cdef SpilledIds older
        for older in self.older[:]:
            if older.greatest + self.seen.within <= self.past:
                self.older.remove(older)
                continue
            with nogil:
                _c.mr_seen_fetch(&self.seen, &older.seen, &older.known, ids, rows)
        return 0

    cdef size_t take(self, Columns columns, uint32_t *taken, uint64_t *times, uint64_t *watermarks, size_t rows,
                     int64_t watermark) except? 0:
        """Drops duplicate and late rows, using ``mr_seen_deduplicate()``. Returns the number of rows that remain.

        Args:
            taken, times, watermarks: each row's index, time and preceding watermark. They are compacted in place.
            watermark: the watermark after these rows.
        """
        cdef _c.mr_seen_id *ids = <_c.mr_seen_id *>self.ids.address
        cdef const uint32_t *by = <const uint32_t *><uint8_t *>self.by
        cdef uint64_t late = 0
        cdef size_t new_count, changed = 0
        self.make_room(rows)
        with nogil:
            _c.mr_seen_hash(columns.column, by, self.by_count, self.partition, taken, rows, ids)
        if self.older:
            self.fetch(ids, rows)
        with nogil:
            new_count = _c.mr_seen_deduplicate(&self.seen, ids, rows, taken, times, watermarks, &changed, &late)
            if self.is_alone:
                self.past = watermark
            # Sweep for expired ids once the table is half full.
            if self.seen.used >> (self.seen.bits - 1):
                _c.mr_seen_expire(&self.seen, self.past, SWEEP_SLOTS_PER_ROW * rows)
        self.late += late
        self.repeated += rows - new_count - late
        if self.changes is not None:
            self.keep(ids, changed)
        return new_count

    cdef int keep(self, const _c.mr_seen_id *ids, size_t count) except -1:
        """Appends ids to the change log, moving the current block to ``full`` when it fills up."""
        cdef _c.mr_seen_id *block = <_c.mr_seen_id *>self.changes.address
        cdef size_t fitting_count = min(count, BLOCK // sizeof(_c.mr_seen_id) - self.changed)
        memcpy(block + self.changed, ids, fitting_count * sizeof(_c.mr_seen_id))
        self.changed += fitting_count
        if self.changed * sizeof(_c.mr_seen_id) == BLOCK:
            self.full.append(((<uint8_t *>block)[:BLOCK], latest_time(block, self.changed)))
            memcpy(block, ids + fitting_count, (count - fitting_count) * sizeof(_c.mr_seen_id))
            self.changed = count - fitting_count
        return 0


cdef int64_t latest_time(const _c.mr_seen_id *ids, size_t count) noexcept:
    """Returns the latest time in a block of ids, or MR_TIME_NONE if it is empty."""
    cdef int64_t greatest = _c.MR_TIME_NONE
    cdef size_t i
    for i in range(count):
        greatest = max(greatest, ids[i].time)
    return greatest
