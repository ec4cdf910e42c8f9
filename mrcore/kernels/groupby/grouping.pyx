"""Groups rows by the values of columns, and keeps the states of aggregates for each group.

:class:`States` describes what a group keeps (``csrc/aggregates/mr_state.h``), :class:`GroupTable` finds the groups of
rows (``csrc/groupby/mr_grouping.h``). Aggregates that need more than a state get the values of a group in an order: a
:class:`SeriesTable` makes such series (``csrc/aggregates/mr_series.h``). :mod:`mrcore.kernels.groupby.gather` makes
rows of merged groups.
"""
from mrcore.kernels.aggregates._c cimport (
    MR_TOP_MAX, mr_series, mr_series_kind, mr_state, mr_state_kind, mr_states, mr_states_can_join, mr_states_place,
)
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.shuffle._c cimport MR_RADIX_CHUNK
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer
from mrcore.kernels.values._c cimport MR_ORDERED_INT, MR_ORDERED_NULL
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.values.value import TYPES

KINDS = (  # of states, by their number in mr_state.h
    "rows", "nulls", "sum", "min", "max", "first", "last", "top", "squares", "products",
)  # fmt: skip
SERIES = ("sorted", "input", "sketch")  # kinds of series, by their number in mr_series.h
TOP_MAX = MR_TOP_MAX

cdef enum:
    VALUE_BYTES = 4 << 10  # room for the encoded states of a group at first
    SAMPLE = 8192
    SAMPLED = 256          # one of so many keys is in a sample
    COPIED = 4096          # groups that are copied at a time, which takes less than a millisecond
    KEY_BYTES = 16 << 10   # room for encoded keys at first

cdef uint64_t ROWS_MAX = 0xFFFFFFFF - _c.MR_BATCH  # because numbers of nulls have 32 bits


cdef int64_t int_of(uint64_t word):
    """Returns the whole number of a prefix word (``csrc/values/mr_ordered.h``) that has all of it."""
    cdef int size = <int>(word >> 56) - MR_ORDERED_INT
    cdef uint64_t rest = (word << 8) >> (64 - 8 * abs(size)) if size else 0
    return <int64_t>rest if size >= 0 else <int64_t>rest - (<int64_t>1 << 8 * -size) + 1


cdef class States:
    """The states that a group keeps.

    Args:
        kinds: ``(kind, type, column)`` of each state: one of :data:`KINDS`, the type of the column, and its index in a
            batch. The first must be ``rows``. Two more numbers may follow: the other column of a pair, or the same one;
            and for ``top`` how many values, at most :data:`TOP_MAX`.

    Attributes:
        can_join: whether :meth:`mrcore.kernels.streaming.dense.DenseTable.join` knows these states.
    """

    def __init__(self, kinds):
        cdef mr_state *state
        cdef int kind_number, type_number
        self.kinds = tuple(kinds)
        if not self.kinds or self.kinds[0][0] != "rows":
            raise ValueError("the first state of a group is the number of its rows")
        cdef size_t count = len(self.kinds)
        self.memory = Pages(count * 2 * sizeof(mr_state))
        state = <mr_state *>self.memory.address
        for index, (kind, type, column, *more) in enumerate(self.kinds):
            other, limit = more or (column, 0)
            kind_number = KINDS.index(kind)
            type_number = TYPES.index(type)
            state[index] = mr_state(<mr_state_kind>kind_number, <_c.mr_type>type_number, column, other, limit, 0, 0)
            state[count + index] = state[index]
        self.states = mr_states(state, count, 0, 0, False)
        self.packed = mr_states(state + count, count, 0, 0, True)
        mr_states_place(&self.states)
        mr_states_place(&self.packed)
        self.can_join = mr_states_can_join(&self.packed) != 0
        self.folded = Pages((self.states.words + self.states.limbs) * sizeof(uint64_t))
        self.folder.states = &self.states
        self.folder.row = <uint64_t *>self.folded.address
        self.folder.limbs = self.folder.row + self.states.words


cdef class GroupTable:
    """Finds the groups of rows by their key, and adds the rows to the states of their groups.

    Args:
        by: indices of the columns that make the key.
        states: what a group keeps.
        bytes_max: most bytes that the table may hold.
        apart: a :class:`SeriesTable` has the series of the groups, so keys must have its form.
        windows: size of windows, and how often one begins, if the first two columns of the key are the ends of the
            first and the last window of a row: :meth:`move` gives each window its groups.
        inner: number of the last columns of the key that do not decide the partition of a group.
        partials: rows go to partial aggregates first (``csrc/aggregates/mr_partials.h``), which is faster;
            :meth:`mrcore.kernels.groupby.gather.GroupReader.results` cannot read such a table.

    Attributes:
        full: the last :meth:`add` found no room: empty the table with :meth:`move`, then add the rest.
    """

    def __init__(self, by, States states not None, size_t bytes_max, *, bint apart=False, windows=(0, 0),
                 uint32_t inner=0, bint partials=False):
        self.states = states
        self.table.inner = inner
        self.table.has_partials = partials
        self.table.window, self.table.every = windows
        self.open(by, &states.packed, bytes_max, apart)

    cdef int open(self, by, const mr_states *states, size_t bytes_max, bint apart) except -1:
        cdef uint32_t *index
        self.bytes_max = bytes_max
        self.table.apart = apart
        self.columns = Pages((len(by) + 1) * sizeof(uint32_t))
        index = <uint32_t *>self.columns.address
        for place, column in enumerate(by):
            index[place] = column
        self.table.by = index
        self.table.by_count = len(by)
        self.table.states = states
        self.value = bytearray(VALUE_BYTES)
        self.key_room = Pages(KEY_BYTES)
        self.groups = Pages(bytes_max)
        self.table.keys = <uint8_t *>self.key_room.address
        self.table.keys_room = self.key_room.size
        if not _c.mr_grouping_open(&self.table, <uint64_t *>self.groups.address, bytes_max // sizeof(uint64_t)):
            raise MemoryError(f"a row is too large for a table of {bytes_max:,} bytes")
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
        before = first
        while first < columns.rows:
            with nogil:
                status = _c.mr_grouping_add(&self.table, columns.column, columns.rows, &first)
            if status == _c.MR_OK:
                break
            if self.table.want_keys:
                self.make_key_room()
            else:
                if not self.table.used:
                    raise MemoryError(f"a row is too large for a table of {self.bytes_max:,} bytes")
                self.full = True
                break
        self.rows += first - before
        return first

    cdef int make_key_room(self) except -1:
        self.key_room = Pages(2 * self.table.want_keys)
        self.table.keys = <uint8_t *>self.key_room.address
        self.table.keys_room = self.key_room.size
        return 0

    def keys(self):
        """Returns the keys of all groups, in the order in which they appeared."""
        cdef uint64_t group
        cdef size_t size = 0
        cdef const uint8_t *key
        found = []
        for group in range(self.table.used):
            key = _c.mr_grouping_key(&self.table, group, &size)
            found.append((<const char *>key)[:size])
        return found

    def bounds(self):
        """Returns the number of groups, and their least and greatest key, if the key is one column of whole numbers.
        Nulls, and numbers of seven bytes or more, are left out."""
        cdef Pages sample = Pages((self.table.used + 1) * sizeof(uint64_t))
        cdef uint64_t *words = <uint64_t *>sample.address
        cdef uint64_t least = 0
        cdef uint64_t most = 0
        cdef uint64_t count = 0
        cdef size_t at
        for at in range(_c.mr_grouping_sample(&self.table, words, 2 * self.table.used + 1)):
            if words[at] >> 56 == MR_ORDERED_NULL or words[at] & 0xFF >= 9:
                continue
            least = words[at] if not count or words[at] < least else least
            most = words[at] if words[at] > most else most
            count += 1
        if not count:
            return 0, 0, 0
        return count, int_of(least), int_of(most)

    def choose_ranges(self, SortBuffer buffer not None, uint64_t records):
        """Chooses the key ranges of an empty sort buffer by the keys of this table, for about ``records`` groups."""
        wanted = min(<uint64_t>SAMPLE, records // SAMPLED + 64)  # some 30 for each range
        buffer.set_ranges(_c.mr_grouping_sample(&self.table, buffer.sampled(), wanted), records)

    def move(self, SortBuffer buffer not None):
        """Moves the groups to a sort buffer of values. If that becomes full, returns False: clear it and repeat the
        call.

        Raises:
            MemoryError: a group is larger than the whole buffer.
        """
        if not self.take(buffer, &self.moved, self.table.used):
            return False
        self.clear()
        return True

    def copy(self, SortBuffer buffer not None, uint64_t group=0):
        """Copies some groups of the table to a sort buffer of values.

        Args:
            group: the number of the first one.

        Returns:
            With which group to continue, 0 if there are no more; and whether the buffer must be cleared before that.

        Raises:
            MemoryError: a group is larger than the whole buffer.
        """
        cdef bint is_full = not self.take(buffer, &group, min(group + COPIED, self.table.used))
        return group if group < self.table.used else 0, is_full

    cdef bint take(self, SortBuffer buffer, uint64_t *group, uint64_t stop) except -1:
        """Adds the groups before ``stop`` to a sort buffer. Returns False if that becomes full."""
        cdef uint32_t want = 0
        cdef size_t want_bytes = 0, room
        cdef _c.mr_status status
        cdef uint8_t *value
        while True:
            value = <uint8_t *>self.value
            room = len(self.value)
            with nogil:
                status = _c.mr_grouping_take(&self.table, &buffer.radix, group, stop, value, room, &want, &want_bytes)
            if status == _c.MR_OK:
                return True
            if not want_bytes:
                break
            self.value = bytearray(2 * want_bytes)
        if want > buffer.radix.chunks:
            raise MemoryError(f"a group needs {<uint64_t>want * MR_RADIX_CHUNK} bytes of a sort buffer of "
                              f"{buffer.pool_bytes}")
        return False

    def clear(self):
        """Empties the table, and keeps its memory."""
        _c.mr_grouping_clear(&self.table)
        self.moved = 0
        self.rows = 0


cdef class SeriesTable(GroupTable):
    """Counts the values of series, each behind the key of its group.

    Args:
        by, inner: as of the groups' own table.
        series: kind and column of each: one of :data:`SERIES`, and its index in a batch.
        bytes_max: most bytes that the table may hold.
        numbers: index of a column with the numbers of rows, if these come in another order; -1: there is none.
    """

    cdef mr_states counts
    cdef Pages memory
    cdef uint32_t count

    def __init__(self, by, series, size_t bytes_max, *, uint32_t inner=0, int numbers=-1):
        cdef int kind_number
        cdef mr_series *made
        self.memory = Pages(len(series) * sizeof(mr_series))
        self.count = len(series)
        made = <mr_series *>self.memory.address
        for index, (kind, column) in enumerate(series):
            kind_number = SERIES.index(kind)
            made[index] = mr_series(<mr_series_kind>kind_number, column, index, 0, 0, numbers + 1)
        self.counts.words = _c.MR_GROUPING_SERIES_WORDS
        self.table.inner = inner
        self.table.series = made
        self.open(by, &self.counts, bytes_max, True)

    def choose(self, uint32_t series, uint64_t task, uint64_t row):
        """Chooses the series for the next rows.

        Args:
            task: number of the task; tasks ascend as the input does.
            row: number of the batch's first row in this task.
        """
        cdef mr_series *found = <mr_series *>self.memory.address
        if series >= self.count:
            raise IndexError(f"series {series} of {self.count}")
        found[series].task = task
        found[series].row = row
        self.table.series = &found[series]

    def skip(self, Columns columns not None, SortBuffer buffer not None, size_t first=0):
        """Adds rows of a batch directly to a sort buffer of values; returns the first row that was not added.

        If that is not the end of the batch, the buffer is full: clear it and add the rest.

        Raises:
            MemoryError: a row is larger than the whole buffer.
        """
        cdef uint32_t want = 0
        cdef _c.mr_status status
        while True:
            with nogil:
                status = _c.mr_grouping_pass(&self.table, columns.column, columns.rows, &first, &buffer.radix, &want)
            if status == _c.MR_OK or want:
                break
            self.make_key_room()
        if want > buffer.radix.chunks:
            raise MemoryError(f"a row needs {<uint64_t>want * MR_RADIX_CHUNK} bytes of a sort buffer of "
                              f"{buffer.pool_bytes}")
        return first
