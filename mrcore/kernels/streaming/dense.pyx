"""Groups rows in an array indexed by an integer key with a narrow range (``csrc/streaming/mr_dense.h``).

The general group table also has an index for such keys, but stores its groups in order of appearance. A dense table is
in key order, so closing a window needs no sort, and panes (the time slices that make up windows) are merged element by
element. That about doubles the throughput of windows.
"""
from libc.string cimport memset

from mrcore.kernels.aggregates._c cimport mr_states
from mrcore.kernels.base._c cimport int64_t, mr_column, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby.grouping cimport States
from mrcore.kernels.join._c cimport mr_lookup_take
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.streaming.windows cimport Clock
from mrcore.kernels.values.columns cimport Columns


cdef enum:
    TEXT_WORDS = 64 << 10  # 64-bit words reserved for strings, if any aggregate state holds text


cdef uint64_t ROWS_MAX = 0xFFFFFFFF  # because null counts have 32 bits


cdef size_t arena_words(States states):
    """Returns the number of 64-bit words to reserve for the parts of aggregate states stored outside the array."""
    cdef mr_states *packed = &states.packed
    has_text = any(_c.mr_type_is_text(packed.state[i].type) for i in range(packed.count))
    return 2 * _c.MR_BATCH * packed.limbs + (TEXT_WORDS if has_text else 0)


def dense_bytes(States states not None, uint64_t size):
    """Returns the size in bytes of a dense table for ``size`` keys."""
    return (size * states.packed.words + arena_words(states)) * sizeof(uint64_t)


cdef class DenseTable:
    """An array of aggregate states, with one group for each key in ``[first, first + size)``.

    Args:
        by: the index of the key column, which must have an integer type.
        states: the layout of each group's aggregate states.
        first, size: the smallest key, and the number of possible keys, which must be less than 2**32.
    """

    def __init__(self, uint32_t by, States states not None, int64_t first, uint64_t size):
        if not 0 < size < 1 << 32:
            raise ValueError(
                f"cannot create a dense table for {size} keys: the size must be from 1 to 2**32 - 1"
            )
        self.states = states
        self.groups = Pages(dense_bytes(states, size))
        self.table.by = by
        self.table.first = first
        self.table.range = size
        self.table.states = &states.packed
        self.table.groups = <uint64_t *>self.groups.address
        self.begin()  # not clear(): new pages are already zeroed, and touching all of them at once is slow

    @property
    def keys(self):
        """The key range, as ``(smallest key, number of possible keys)``."""
        return self.table.first, self.table.range

    def add(self, Columns columns not None):
        """Adds a whole batch and returns True, or adds nothing and returns False, as for a key out of range."""
        if self.table.by >= columns.count or _c.mr_type_is_text(columns.column[self.table.by].type):
            raise ValueError(
                f"column {self.table.by} of {columns.types} cannot be the key of a dense table: it is missing or "
                "holds text"
            )
        return self.add_by_time(columns, None, NULL, 0)

    cdef bint add_by_time(self, Columns columns, DenseTable older, const uint64_t *times, int64_t border) except -1:
        """Adds a batch, sending the rows with a time before ``border`` to the table ``older``, if one is given.

        Returns whether the rows were added, which is all or nothing.
        """
        self.rows += columns.rows
        if older is not None:
            older.rows += columns.rows
            if older.rows > ROWS_MAX:
                return False
        return self.rows <= ROWS_MAX and _c.mr_dense_add(
            &self.table, NULL if older is None else &older.table, times, border, columns.column, columns.rows) != 0

    def count(self):
        """Returns ``(number of groups, smallest key, largest key)``. The keys are 0 if the table is empty."""
        cdef int64_t min_key = 0
        cdef int64_t max_key = 0
        return _c.mr_dense_count(&self.table, &min_key, &max_key), min_key, max_key

    def join(self, DenseTable other not None):
        """Merges the groups of another table into this one, and returns whether all of them fit.

        If they did not, the caller must clear this table. ``other`` must not change until this table is cleared.
        """
        if self.states is not other.states or not self.states.can_join:
            raise ValueError(
                "the dense tables cannot be joined: their aggregate states differ or do not support merging"
            )
        self.rows += other.rows
        return self.rows <= ROWS_MAX and _c.mr_dense_merge(&self.table, &other.table) != 0

    def records(self, size_t room=64 << 10):
        """Yields the groups in the order of their keys, as blocks of records with encoded states."""
        cdef uint64_t next = 0
        cdef size_t size
        cdef bytearray block = bytearray(room)
        while next < self.table.range:
            size = _c.mr_dense_records(&self.table, &next, <uint8_t *>block, len(block))
            if size:
                yield bytes(memoryview(block)[:size])
            elif next < self.table.range:
                block = bytearray(2 * len(block))

    def clear(self):
        """Empties the table, and keeps its memory."""
        memset(self.table.groups, 0, self.table.range * self.table.states.words * sizeof(uint64_t))
        self.begin()

    def begin(self):
        """Resets the row count and the arena. The groups must already be zeroed."""
        cdef size_t words = self.table.range * self.table.states.words
        self.rows = 0
        self.table.arena.at = self.table.groups + words
        self.table.arena.end = self.table.groups + self.groups.size // sizeof(uint64_t)


cdef class RecentPanes:
    """A fast path that adds a batch directly to the dense tables of the two newest panes (time slices).

    It applies only if every row falls into one of these panes and is on time.

    Args:
        clock: the watermark clock of the partition that the rows come from.
    """

    cdef Clock clock
    cdef DenseTable newer, older
    cdef _c.mr_pane_pair near
    cdef Columns newer_rows, older_rows
    cdef Pages selection

    def __init__(self, Clock clock not None):
        self.clock = clock
        self.newer_rows = Columns(clock.types)
        self.older_rows = Columns(clock.types)
        self.selection = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def choose(self, DenseTable newer, DenseTable older, int64_t begin, int64_t border, int64_t end, late):
        """Sets the two panes (consecutive time slices of windows) that :meth:`take` adds rows to.

        Args:
            newer, older: the dense table of each pane, or None if it has none.
            begin, border, end: the older pane covers ``[begin, border)``, and the newer pane ``[border, end)``.
            late: for each pane, the watermark at which its rows become late for one of their windows.
        """
        self.newer = newer
        self.older = older
        self.near.begin = begin
        self.near.border = border
        self.near.end = end
        self.near.late[0], self.near.late[1] = late

    def take(self, Columns columns not None):
        """Advances the watermark over a batch, and adds the rows to the tables of their panes (time slices).

        Returns:
            An empty tuple if the rows were added. If they did not fit, ``(pane start, rows)`` pairs with all of the
            rows, for the caller to add. None, with nothing changed, if some rows are in other panes or may be late.
        """
        cdef mr_column *time = &columns.column[self.clock.time]
        cdef int64_t border
        if columns.types != self.clock.types:
            raise ValueError(f"expected columns of types {self.clock.types}, got {columns.types}")
        if not _c.mr_places_try_pane_pair(&self.near, &self.clock.clock, time, columns.rows, &border):
            return None
        if border == _c.MR_PLACES_ALL:
            # All rows are in the newer pane.
            if self.newer is not None and self.newer.add_by_time(columns, None, NULL, 0):
                return ()
            return ((self.near.border, columns),)
        if (self.newer is not None and self.older is not None and
                self.newer.add_by_time(columns, self.older, time.numbers, border)):
            return ()
        return self.split_by_pane(columns, border)

    cdef object split_by_pane(self, Columns columns, int64_t border):
        """Splits a batch at the time ``border`` into ``(pane start, rows)`` pairs. An empty newer pane is omitted."""
        cdef uint32_t *selection = <uint32_t *>self.selection.address
        cdef size_t older_count = _c.mr_places_divide(&columns.column[self.clock.time], columns.rows, border, selection)
        cdef uint32_t i
        for i in range(columns.count):
            mr_lookup_take(&columns.column[i], selection, older_count, &self.older_rows.column[i])
            mr_lookup_take(&columns.column[i], selection + older_count, columns.rows - older_count,
                           &self.newer_rows.column[i])
        self.newer_rows.rows = columns.rows - older_count
        self.older_rows.rows = older_count
        panes = (self.near.begin, self.older_rows), (self.near.border, self.newer_rows)
        return panes if self.newer_rows.rows else panes[:1]
