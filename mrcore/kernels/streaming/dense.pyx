"""Groups rows by a whole number, if all of these lie close together (``csrc/streaming/mr_dense.h``).

The group table has an index for such keys, too, but keeps its groups in the order in which they appeared. A dense table
is in the order of its keys, so it closes without a sort, and panes are added element by element. That about doubles the
throughput of windows.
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
    TEXT_WORDS = 64 << 10  # room for the strings of a table's states, if there may be any


cdef uint64_t ROWS_MAX = 0xFFFFFFFF  # because numbers of nulls have 32 bits


cdef size_t arena_words(States states):
    cdef mr_states *packed = &states.packed
    has_text = any(_c.mr_type_is_text(packed.state[at].type) for at in range(packed.count))
    return 2 * _c.MR_BATCH * packed.limbs + (TEXT_WORDS if has_text else 0)


def dense_bytes(States states not None, uint64_t size):
    """Returns how many bytes a table for so many keys takes."""
    return (size * states.packed.words + arena_words(states)) * sizeof(uint64_t)


cdef class DenseTable:
    """The groups of rows.

    Args:
        by: index of the column that is the key. Its type must be one of whole numbers.
        states: what a group keeps.
        first, size: the least key, and how many there may be, less than 2**32.
    """

    def __init__(self, uint32_t by, States states not None, int64_t first, uint64_t size):
        if not 0 < size < 1 << 32:
            raise ValueError(f"a table for {size} keys")
        self.states = states
        self.groups = Pages(dense_bytes(states, size))
        self.table.by = by
        self.table.first = first
        self.table.range = size
        self.table.states = &states.packed
        self.table.groups = <uint64_t *>self.groups.address
        self.begin()  # the pages are zeroed, and touching all of them at once would take long

    @property
    def keys(self):
        """The least key, and how many there may be."""
        return self.table.first, self.table.range

    def add(self, Columns columns not None):
        """Adds the rows of a batch. Returns whether it did, which is all or nothing: keys may be out of range."""
        if self.table.by >= columns.count or _c.mr_type_is_text(columns.column[self.table.by].type):
            raise ValueError(f"column {self.table.by} of {columns.types} has no keys")
        return self.add_near(columns, None, NULL, 0)

    cdef bint add_near(self, Columns columns, DenseTable older, const uint64_t *times, int64_t border) except -1:
        """Does the same, with rows before the border for an older table."""
        self.rows += columns.rows
        if older is not None:
            older.rows += columns.rows
            if older.rows > ROWS_MAX:
                return False
        return self.rows <= ROWS_MAX and _c.mr_dense_add(
            &self.table, NULL if older is None else &older.table, times, border, columns.column, columns.rows) != 0

    def count(self):
        """Returns the number of groups, and their least and greatest key; these are 0 if there is none."""
        cdef int64_t least = 0
        cdef int64_t most = 0
        return _c.mr_dense_count(&self.table, &least, &most), least, most

    def join(self, DenseTable other not None):
        """Adds the groups of another table, which must not be changed before this one is cleared. Returns whether all
        fitted; if not, clear the table."""
        if self.states is not other.states or not self.states.can_join:
            raise ValueError("these states cannot be joined")
        self.rows += other.rows
        return self.rows <= ROWS_MAX and _c.mr_dense_join(&self.table, &other.table) != 0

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
        """Notes that the table is empty."""
        cdef size_t words = self.table.range * self.table.states.words
        self.rows = 0
        self.table.arena.at = self.table.groups + words
        self.table.arena.end = self.table.groups + self.groups.size // sizeof(uint64_t)


cdef class NearPanes:
    """Adds batches of rows to the dense tables of the two newest panes, if all rows are there and on time.

    Args:
        clock: of the partition whose rows come.
    """

    cdef Clock clock
    cdef DenseTable newer, older
    cdef _c.mr_near near
    cdef Columns newer_rows, older_rows
    cdef Pages taken

    def __init__(self, Clock clock not None):
        self.clock = clock
        self.newer_rows = Columns(clock.types)
        self.older_rows = Columns(clock.types)
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def choose(self, DenseTable newer, DenseTable older, int64_t begin, int64_t border, int64_t end, late):
        """Chooses the panes.

        Args:
            newer, older: their tables; None: there is none.
            begin, border, end: the older pane begins, the newer one begins, and ends.
            late: for both panes, the watermark from which on their rows are late for one of their windows.
        """
        self.newer = newer
        self.older = older
        self.near.begin = begin
        self.near.border = border
        self.near.end = end
        self.near.late[0], self.near.late[1] = late

    def take(self, Columns columns not None):
        """Moves the clock on by a batch, and adds its rows to their tables.

        Returns:
            Pairs of a pane's start and its rows, for those that did not fit the tables: all or none. None: nothing has
            changed, because rows are in other panes, or may be late.
        """
        cdef mr_column *time = &columns.column[self.clock.time]
        cdef int64_t border
        if columns.types != self.clock.types:
            raise ValueError(f"columns of {columns.types}, not of {self.clock.types}")
        if not _c.mr_places_near(&self.near, &self.clock.clock, time, columns.rows, &border):
            return None
        if border == _c.MR_PLACES_ALL:
            if self.newer is not None and self.newer.add_near(columns, None, NULL, 0):
                return ()
            return ((self.near.border, columns),)
        if (self.newer is not None and self.older is not None and
                self.newer.add_near(columns, self.older, time.numbers, border)):
            return ()
        return self.divided(columns, border)

    cdef object divided(self, Columns columns, int64_t border):
        """Returns the rows of each pane."""
        cdef uint32_t *taken = <uint32_t *>self.taken.address
        cdef size_t older = _c.mr_places_divide(&columns.column[self.clock.time], columns.rows, border, taken)
        cdef uint32_t at
        for at in range(columns.count):
            mr_lookup_take(&columns.column[at], taken, older, &self.older_rows.column[at])
            mr_lookup_take(&columns.column[at], taken + older, columns.rows - older, &self.newer_rows.column[at])
        self.newer_rows.rows = columns.rows - older
        self.older_rows.rows = older
        found = (self.near.begin, self.older_rows), (self.near.border, self.newer_rows)
        return found if self.newer_rows.rows else found[:1]
