"""Hash aggregation: groups rows by key columns, and updates each group's aggregate states.

:class:`States` describes the states of a group (``csrc/aggregates/mr_state.h``), and :class:`GroupTable` is the hash
table (``csrc/groupby/mr_grouping.h``). An aggregate that needs more than a state reads a *series*, the group's values
in a defined order, which a :class:`SeriesTable` produces (``csrc/aggregates/mr_series.h``).
:mod:`mrcore.kernels.groupby.gather` turns merged groups into result rows.
"""
from mrcore.kernels.aggregates._c cimport (
    MR_TOP_MAX, mr_series, mr_series_kind, mr_state, mr_state_kind, mr_states, mr_states_can_combine,
    mr_states_compute_layout,
)
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.shuffle._c cimport MR_RADIX_CHUNK
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer
from mrcore.kernels.values._c cimport MR_ORDERED_INT, MR_ORDERED_NULL
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.values.value import TYPES

KINDS = (  # in the order of mr_state_kind
    "rows", "nulls", "sum", "min", "max", "first", "last", "top", "squares", "products",
)  # fmt: skip
SERIES = ("sorted", "input", "sketch")  # in the order of mr_series_kind
TOP_MAX = MR_TOP_MAX

cdef enum:
    VALUE_BYTES = 4 << 10  # initial size of the buffer for a group's encoded states
    SAMPLE_KEYS_MAX = 8192  # limit on the sample from which key ranges are chosen
    SAMPLE_STRIDE = 256  # the sample has one key per this many records
    GROUPS_PER_COPY = 4096  # keeps one copy() call under a millisecond
    KEY_BYTES = 16 << 10  # initial size of the buffer for encoded keys

cdef uint64_t ROWS_MAX = 0xFFFFFFFF - _c.MR_BATCH  # null counts have 32 bits


cdef int64_t int_of(uint64_t word):
    """Decodes an int whose normalized key (``csrc/values/mr_ordered.h``) fits entirely in a 64-bit key prefix."""
    cdef int size = <int>(word >> 56) - MR_ORDERED_INT
    cdef uint64_t rest = (word << 8) >> (64 - 8 * abs(size)) if size else 0
    return <int64_t>rest if size >= 0 else <int64_t>rest - (<int64_t>1 << 8 * -size) + 1


cdef class States:
    """Describes the aggregate states of a group, and their memory layout.

    Args:
        kinds: ``(kind, type, column)`` for each state: one of :data:`KINDS`, and the type and index of the input
            column. The first state must be ``rows``. Two more items may follow: the second input column (the first
            again if there is none), and for ``top`` the number of values to keep, at most :data:`TOP_MAX`.

    Attributes:
        can_join: whether :meth:`mrcore.kernels.streaming.dense.DenseTable.join` supports these states.
    """

    def __init__(self, kinds):
        cdef mr_state *state
        cdef int kind_number, type_number
        self.kinds = tuple(kinds)
        if not self.kinds or self.kinds[0][0] != "rows":
            raise ValueError("the first state of a group must be its row count, 'rows'")
        cdef size_t count = len(self.kinds)
        self.memory = Pages(count * 2 * sizeof(mr_state))
        state = <mr_state *>self.memory.address
        for index, (kind, type, column, *extra) in enumerate(self.kinds):
            second_column, limit = extra or (column, 0)
            kind_number = KINDS.index(kind)
            type_number = TYPES.index(type)
            state[index] = mr_state(<mr_state_kind>kind_number, <_c.mr_type>type_number, column, second_column, limit,
                                    0, 0)
            state[count + index] = state[index]
        self.states = mr_states(state, count, 0, 0, False)
        self.packed = mr_states(state + count, count, 0, 0, True)
        mr_states_compute_layout(&self.states)
        mr_states_compute_layout(&self.packed)
        self.can_join = mr_states_can_combine(&self.packed) != 0
        self.folded = Pages((self.states.words + self.states.limbs) * sizeof(uint64_t))
        self.folder.states = &self.states
        self.folder.row = <uint64_t *>self.folded.address
        self.folder.limbs = self.folder.row + self.states.words


cdef class GroupTable:
    """A hash table that maps each group's key to its aggregate states.

    Args:
        by: the indexes of the key columns.
        states: the aggregate states of a group.
        bytes_max: the table's memory limit.
        apart: whether the groups also have series in a :class:`SeriesTable`, whose key encoding must then be used.
        windows: the window size and slide, if the first two key columns are the end times of a row's first and last
            window. :meth:`move` then emits each group once per window.
        inner: the number of trailing key columns that do not affect partitioning.
        partials: whether rows are first added to partial aggregates (``csrc/aggregates/mr_partials.h``). This is
            faster, but :meth:`mrcore.kernels.groupby.gather.GroupReader.results` cannot read such a table.

    Attributes:
        full: whether the last :meth:`add` ran out of space. Empty the table with :meth:`move`, then add the remaining
            rows.
    """

    def __init__(self, by, States states not None, size_t bytes_max, *, bint apart=False, windows=(0, 0),
                 uint32_t inner=0, bint partials=False):
        self.states = states
        self.table.inner = inner
        self.table.has_partials = partials
        self.table.window, self.table.every = windows
        self.open(by, &states.packed, bytes_max, apart)

    cdef int open(self, by, const mr_states *states, size_t bytes_max, bint apart) except -1:
        """Allocates the table's memory, and initializes the C table for the key columns ``by``."""
        cdef uint32_t *key_columns
        self.bytes_max = bytes_max
        self.table.apart = apart
        self.columns = Pages((len(by) + 1) * sizeof(uint32_t))
        key_columns = <uint32_t *>self.columns.address
        for position, column in enumerate(by):
            key_columns[position] = column
        self.table.by = key_columns
        self.table.by_count = len(by)
        self.table.states = states
        self.value = bytearray(VALUE_BYTES)
        self.key_room = Pages(KEY_BYTES)
        self.groups = Pages(bytes_max)
        self.table.keys = <uint8_t *>self.key_room.address
        self.table.keys_room = self.key_room.size
        if not _c.mr_grouping_open(&self.table, <uint64_t *>self.groups.address, bytes_max // sizeof(uint64_t)):
            raise MemoryError(f"a row is too large for a group table of {bytes_max:,} bytes")
        return 0

    @property
    def distinct(self):
        """The number of groups."""
        return self.table.used

    @property
    def memory_bytes(self):
        """Bytes of memory in use."""
        return self.key_room.size + _c.mr_grouping_bytes(&self.table)

    def add(self, Columns columns not None, size_t first=0):
        """Adds the rows of a batch from ``first`` on; returns the first row that was not added.

        Raises:
            MemoryError: a row is too large for the whole table.
        """
        cdef _c.mr_status status
        self.full = self.rows >= ROWS_MAX
        if self.full:
            return first
        start_row = first
        while first < columns.rows:
            with nogil:
                status = _c.mr_grouping_add(&self.table, columns.column, columns.rows, &first)
            if status == _c.MR_OK:
                break
            if self.table.want_keys:
                self.grow_key_buffer()
            else:
                if not self.table.used:
                    raise MemoryError(f"a row is too large for a group table of {self.bytes_max:,} bytes")
                self.full = True
                break
        self.rows += first - start_row
        return first

    cdef int grow_key_buffer(self) except -1:
        """Replaces the buffer for encoded keys with one of twice the size that the kernel requested."""
        self.key_room = Pages(2 * self.table.want_keys)
        self.table.keys = <uint8_t *>self.key_room.address
        self.table.keys_room = self.key_room.size
        return 0

    def keys(self):
        """Returns the encoded keys of all groups, in insertion order."""
        cdef uint64_t group
        cdef size_t size = 0
        cdef const uint8_t *key
        encoded_keys = []
        for group in range(self.table.used):
            key = _c.mr_grouping_key(&self.table, group, &size)
            encoded_keys.append((<const char *>key)[:size])
        return encoded_keys

    def bounds(self):
        """Returns the group count, minimum key and maximum key of a table keyed by one integer column.

        Null keys, and keys that need seven bytes or more, are ignored.
        """
        cdef Pages sample = Pages((self.table.used + 1) * sizeof(uint64_t))
        cdef uint64_t *words = <uint64_t *>sample.address
        cdef uint64_t minimum = 0
        cdef uint64_t maximum = 0
        cdef uint64_t count = 0
        cdef size_t i
        for i in range(_c.mr_grouping_sample(&self.table, words, 2 * self.table.used + 1)):
            if words[i] >> 56 == MR_ORDERED_NULL or words[i] & 0xFF >= 9:
                continue
            minimum = words[i] if not count or words[i] < minimum else minimum
            maximum = words[i] if words[i] > maximum else maximum
            count += 1
        if not count:
            return 0, 0, 0
        return count, int_of(minimum), int_of(maximum)

    def choose_ranges(self, SortBuffer buffer not None, uint64_t records):
        """Sets an empty sort buffer's key ranges from a sample of this table, expecting about ``records`` groups."""
        sample_size = min(<uint64_t>SAMPLE_KEYS_MAX, records // SAMPLE_STRIDE + 64)  # about 30 per range
        buffer.set_ranges(_c.mr_grouping_sample(&self.table, buffer.sample_buffer(), sample_size), records)

    def move(self, SortBuffer buffer not None):
        """Moves all groups to a sort buffer, and returns True once the table is empty.

        Returns False if the buffer fills up. The caller must then clear the buffer and call again.

        Raises:
            MemoryError: a group is larger than the whole buffer.
        """
        if not self.take(buffer, &self.moved, self.table.used):
            return False
        self.clear()
        return True

    def copy(self, SortBuffer buffer not None, uint64_t group=0):
        """Copies a limited number of groups to a sort buffer, starting at group number ``group``.

        Returns:
            The group at which to continue (0 if all were copied), and whether the buffer must be cleared first.

        Raises:
            MemoryError: a group is larger than the whole buffer.
        """
        cdef bint is_full = not self.take(buffer, &group, min(group + GROUPS_PER_COPY, self.table.used))
        return group if group < self.table.used else 0, is_full

    cdef bint take(self, SortBuffer buffer, uint64_t *group, uint64_t stop) except -1:
        """Adds groups ``group[0]`` to ``stop`` to a sort buffer, advancing ``group``. Returns False if it fills up."""
        cdef uint32_t needed_chunks = 0
        cdef size_t needed_bytes = 0, capacity
        cdef _c.mr_status status
        cdef uint8_t *value
        while True:
            value = <uint8_t *>self.value
            capacity = len(self.value)
            with nogil:
                status = _c.mr_grouping_take(&self.table, &buffer.radix, group, stop, value, capacity, &needed_chunks,
                                             &needed_bytes)
            if status == _c.MR_OK:
                return True
            if not needed_bytes:
                break
            self.value = bytearray(2 * needed_bytes)
        if needed_chunks > buffer.radix.chunks:
            raise MemoryError(f"a group needs {<uint64_t>needed_chunks * MR_RADIX_CHUNK} bytes, but the buffer has "
                              f"{buffer.pool_bytes}")
        return False

    def clear(self):
        """Empties the table, and keeps its memory."""
        _c.mr_grouping_clear(&self.table)
        self.moved = 0
        self.rows = 0


cdef class SeriesTable(GroupTable):
    """A table that counts the values of each group, keyed by the group key followed by the value.

    Args:
        by, inner: the same as for the groups' :class:`GroupTable`.
        series: ``(kind, column index)`` for each series, where the kind is one of :data:`SERIES`.
        bytes_max: the table's memory limit.
        numbers: the index of a column with the original row numbers if the rows were reordered, or else -1.
    """

    cdef mr_states counts
    cdef Pages memory
    cdef uint32_t count

    def __init__(self, by, series, size_t bytes_max, *, uint32_t inner=0, int numbers=-1):
        cdef int kind_number
        cdef mr_series *descriptors
        self.memory = Pages(len(series) * sizeof(mr_series))
        self.count = len(series)
        descriptors = <mr_series *>self.memory.address
        for index, (kind, column) in enumerate(series):
            kind_number = SERIES.index(kind)
            descriptors[index] = mr_series(<mr_series_kind>kind_number, column, index, 0, 0, numbers + 1)
        self.counts.words = _c.MR_GROUPING_SERIES_WORDS
        self.table.inner = inner
        self.table.series = descriptors
        self.open(by, &self.counts, bytes_max, True)

    def choose(self, uint32_t series, uint64_t task, uint64_t row):
        """Selects the series (the per-group sequence of one column's values) to which the next rows are added.

        Args:
            task: the task number. Tasks are numbered in input order.
            row: the number of the batch's first row within this task.
        """
        cdef mr_series *descriptors = <mr_series *>self.memory.address
        if series >= self.count:
            raise IndexError(
                f"value sequence {series} is out of range: the aggregates collect {self.count} sequences per group"
            )
        descriptors[series].task = task
        descriptors[series].row = row
        self.table.series = &descriptors[series]

    def skip(self, Columns columns not None, SortBuffer buffer not None, size_t first=0):
        """Adds rows directly to a sort buffer, bypassing the table. Returns the first row that was not added.

        If rows remain, the buffer is full. The caller must then clear it and add the remaining rows.

        Raises:
            MemoryError: a row is larger than the whole buffer.
        """
        cdef uint32_t needed_chunks = 0
        cdef _c.mr_status status
        while True:
            with nogil:
                status = _c.mr_grouping_bypass(&self.table, columns.column, columns.rows, &first, &buffer.radix,
                                               &needed_chunks)
            if status == _c.MR_OK or needed_chunks:
                break
            self.grow_key_buffer()
        if needed_chunks > buffer.radix.chunks:
            raise MemoryError(f"a row needs {<uint64_t>needed_chunks * MR_RADIX_CHUNK} bytes, but the buffer has "
                              f"{buffer.pool_bytes}")
        return first
