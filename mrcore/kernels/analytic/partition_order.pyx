"""Finds the partitions of a window (``csrc/analytic/mr_partition_table.h``), and sorts their rows (``mr_over_sort.h``).
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport numbers_of
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.analytic.arrays cimport Array, Block, Workspace
from mrcore.kernels.values.columns cimport Columns

TASKS_MAX = 256

cdef enum:
    SLOT_BITS_MIN = 13


cdef class PartitionKeys:
    """Makes the keys of batches with these types, from the columns with the indices ``by``."""

    def __init__(self, Workspace workspace not None, types, by):
        self.workspace = workspace
        self.types = tuple(types)
        self.by = numbers_of(by)
        self.key_types = tuple([self.types[column] for column in by])

    def spread(self, Columns batch not None, uint32_t tasks):
        """Returns a byte for each row: the task, of at most :data:`TASKS_MAX`, that gets all rows with its key."""
        if not 0 < tasks <= TASKS_MAX:
            raise ValueError(f"{tasks} tasks")
        self.encode(batch)
        assigned = PyBytes_FromStringAndSize(NULL, batch.rows)
        _c.mr_partition_spread(&self.keys, tasks, <uint8_t *>PyBytes_AS_STRING(assigned))
        return assigned

    cdef int encode(self, Columns batch) except -1:
        if batch.types != self.types:
            raise ValueError(f"columns of {batch.types}, not of {self.types}")
        cdef const uint32_t *by = <uint32_t *><uint8_t *>self.by
        cdef uint32_t count = len(self.key_types)
        cdef size_t size = _c.mr_partition_scratch_size(batch.column, by, count, batch.rows)
        self.scratch = self.workspace.grown(self.scratch, 0, size)
        _c.mr_partition_encode(batch.column, by, count, batch.rows, self.scratch.address, &self.keys)
        return 0


cdef class Partitions:
    """The partitions of a known number of rows. With a key of no columns, all rows are in one.

    Attributes:
        added: how many rows it has got.
        largest: the rows of the largest partition, once all have been added.
    """

    def __init__(self, PartitionKeys keys not None, size_t rows):
        self.workspace = keys.workspace
        self.keys = keys
        self.rows = rows
        self.table.count = 1
        self.table.text_size = _c.MR_PARTITION_TEXT_START
        if keys.key_types:
            self.numbers = self.workspace.take(rows * sizeof(uint64_t))
            self.reserve()

    def add(self, Columns batch not None):
        """Takes the next rows."""
        if batch.rows > self.rows - self.added:
            raise CorruptionError(f"a window gets more than the {self.rows} rows that its input has declared")
        if self.numbers is not None:
            self.keys.encode(batch)
            self.reserve()
            _c.mr_partition_insert(&self.table, &self.keys.keys, <uint64_t *>self.numbers.address + self.added)
        self.added += batch.rows

    def forget_keys(self):
        """Frees the table of keys, once all rows have been added and if no other rows are looked up."""
        self.bounds()
        self.workspace.give(self.slots)
        self.workspace.give(self.text)
        self.slots = None
        self.text = None

    cdef int reserve(self) except -1:
        """Makes room for the keys of a batch. At most half of the slots are used."""
        cdef Block slots
        cdef unsigned slot_bits = max(<unsigned>SLOT_BITS_MIN, self.table.slot_bits + 1)
        if self.slots is None or 2 * (self.table.count + _c.MR_BATCH) > <uint64_t>1 << self.table.slot_bits:
            # If most rows so far have had a new key, those to come probably have one, too.
            if self.table.count > self.added // 2 and <uint64_t>1 << slot_bits < self.rows:
                slot_bits += 1
            slots = self.workspace.take(sizeof(_c.mr_partition_slot) << slot_bits, True)
            _c.mr_partition_rehash(&self.table, <_c.mr_partition_slot *>slots.address, slot_bits)
            self.workspace.give(self.slots)
            self.slots = slots
        cdef size_t text_size = self.table.text_size + self.keys.keys.text_size
        self.text = self.workspace.grown(self.text, self.table.text_size, text_size)
        self.table.text = self.text.address
        return 0

    cdef uint64_t *bounds(self) except NULL:
        """Returns the offset of each partition among the sorted rows, and of their end."""
        if self.offsets is not None:
            return <uint64_t *>self.offsets.address
        if self.added != self.rows:
            raise CorruptionError(f"a window gets {self.added} of the {self.rows} rows that its input has declared")
        self.offsets = self.workspace.take((self.table.count + 1) * sizeof(uint64_t), True)
        cdef uint64_t *offsets = <uint64_t *>self.offsets.address
        if self.numbers is None:
            self.largest = self.rows
            offsets[1] = self.rows
            return offsets
        with nogil:
            self.largest = _c.mr_partition_offsets(
                <uint64_t *>self.numbers.address, self.rows, self.table.count, offsets
            )
        return offsets

    cdef int find(self, PartitionKeys keys, Columns batch, uint64_t *numbers) except -1:
        """Writes the number of the partition that has the key of each row of a batch."""
        if keys.key_types != self.keys.key_types:
            raise ValueError(f"a key of {keys.key_types}, not of {self.keys.key_types}")
        if self.numbers is None:
            memset(numbers, 0, batch.rows * sizeof(uint64_t))
            return 0
        if self.slots is None:
            raise ValueError("the keys were forgotten")
        keys.encode(batch)
        _c.mr_partition_find(&self.table, &keys.keys, numbers)
        return 0


cdef class RowOrder:
    """The rows by partition, within each by some keys, and then by their position.

    Args:
        keys: triples of an array, whether it descends, and whether its nulls are last.
        local_rows: arrays of more rows are moved in two passes, neither of which jumps through a whole array.
    """

    def __init__(self, Partitions partitions not None, keys, size_t local_rows):
        cdef uint64_t *offsets = partitions.bounds()
        self.partitions = partitions
        self.local_rows = local_rows
        if partitions.numbers is not None:
            self.order = partitions.workspace.take(partitions.rows * sizeof(uint64_t))
            with nogil:
                _c.mr_partition_order(<uint64_t *>partitions.numbers.address, partitions.rows, partitions.table.count,
                                      offsets, <uint64_t *>self.order.address)
        if keys:
            self.sort(keys)

    @property
    def moves_rows(self):
        """False if the rows are known to be in this order already."""
        return self.order is not None

    cpdef Array arranged(self, Array array):
        """Returns a new array with the same rows in this order."""
        array.check_full(self.partitions.rows)
        if not self.factor():
            return array.moved(self.entries(), True)
        staged = array.moved(<uint64_t *>self.within.address, True)
        try:
            return staged.moved(<uint64_t *>self.across.address, True)
        finally:
            staged.free()

    def restored(self, Array array not None):
        """Undoes :meth:`arranged`."""
        array.check_full(self.partitions.rows)
        if not self.factor():
            return array.moved(self.entries(), False)
        staged = array.moved(<uint64_t *>self.across.address, False)
        try:
            return staged.moved(<uint64_t *>self.within.address, False)
        finally:
            staged.free()

    def free(self):
        """Gives its memory back to the workspace. Afterwards it is the order of the input."""
        self.drop_factors()
        self.partitions.workspace.give(self.order)
        self.order = None

    cdef uint64_t *entries(self) except NULL:
        """Returns the position of each sorted row."""
        cdef size_t row
        cdef uint64_t *order
        if self.order is None:
            self.order = self.partitions.workspace.take(self.partitions.rows * sizeof(uint64_t))
            order = <uint64_t *>self.order.address
            for row in range(self.partitions.rows):
                order[row] = row
        return <uint64_t *>self.order.address

    cdef int factor(self) except -1:
        """Returns whether rows are moved by the two factors of the order."""
        cdef size_t rows = self.partitions.rows
        if rows > self.local_rows and self.within is None:
            self.across = self.partitions.workspace.take(rows * sizeof(uint64_t))
            self.within = self.partitions.workspace.take(rows * sizeof(uint64_t))
            _c.mr_array_factor(self.entries(), rows, <uint64_t *>self.within.address, <uint64_t *>self.across.address)
        return self.within is not None

    cdef int drop_factors(self) except -1:
        self.partitions.workspace.give(self.within)
        self.partitions.workspace.give(self.across)
        self.within = None
        self.across = None
        return 0

    cdef int sort(self, keys) except -1:
        cdef Partitions partitions = self.partitions
        cdef Workspace workspace = partitions.workspace
        cdef Array key, words
        cdef bint descends, nulls_last
        cdef Block starts = workspace.take(partitions.rows)
        cdef Block spare_words = workspace.take(partitions.largest * sizeof(uint64_t))
        cdef Block spare_entries = workspace.take(partitions.largest * sizeof(uint64_t))
        cdef _c.mr_over_sorter sorter = _c.mr_over_sorter(
            partitions.rows, self.entries(), starts.address, <uint64_t *>spare_words.address,
            <uint64_t *>spare_entries.address,
        )
        _c.mr_over_sort_begin(&sorter, partitions.bounds(), partitions.table.count)
        for key, descends, nulls_last in keys:
            if key.nulls is not None:
                words = self.arranged(key)
                with nogil:
                    _c.mr_over_sort_nulls(&sorter, words.array.nulls, nulls_last, words.array.values)
                words.free()
                self.drop_factors()
            words = self.arranged(key)
            with nogil:
                _c.mr_over_sort_values(&sorter, &key.array, descends, words.array.values)
            words.free()
            self.drop_factors()
        workspace.give(starts)
        workspace.give(spare_words)
        workspace.give(spare_entries)
        return 0
