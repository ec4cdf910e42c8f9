"""Assigns rows to window partitions, and sorts the rows within each partition.

``csrc/analytic/mr_partition_table.h`` and ``mr_over_sort.h`` describe the algorithms.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport pack_uint32_array
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.analytic.arrays cimport Array, Block, Workspace
from mrcore.kernels.values.columns cimport Columns

TASKS_MAX = 256  # a row's task number is stored in one byte

cdef enum:
    SLOT_BITS_MIN = 13  # the hash table of partition keys starts with at least 2**13 slots


cdef class PartitionKeys:
    """Encodes the partition keys of batches. ``types`` are the column types, and ``by`` the key columns' indices."""

    def __init__(self, Workspace workspace not None, types, by):
        self.workspace = workspace
        self.types = tuple(types)
        self.by = pack_uint32_array(by)
        self.key_types = tuple([self.types[column] for column in by])

    def spread(self, Columns batch not None, uint32_t tasks):
        """Assigns rows to at most :data:`TASKS_MAX` tasks by key hash. Returns one byte per row: its task number."""
        if not 0 < tasks <= TASKS_MAX:
            raise ValueError(f"the number of tasks must be from 1 to {TASKS_MAX}, got {tasks}")
        self.encode(batch)
        assigned = PyBytes_FromStringAndSize(NULL, batch.rows)
        _c.mr_partition_assign_tasks(&self.keys, tasks, <uint8_t *>PyBytes_AS_STRING(assigned))
        return assigned

    cdef int encode(self, Columns batch) except -1:
        """Encodes the partition keys of a batch into ``self.keys``."""
        if batch.types != self.types:
            raise ValueError(f"expected a batch with the types {self.types}, got {batch.types}")
        cdef const uint32_t *by = <uint32_t *><uint8_t *>self.by
        cdef uint32_t count = len(self.key_types)
        cdef size_t size = _c.mr_partition_scratch_size(batch.column, by, count, batch.rows)
        self.scratch = self.workspace.grown(self.scratch, 0, size)
        _c.mr_partition_encode(batch.column, by, count, batch.rows, self.scratch.address, &self.keys)
        return 0


cdef class Partitions:
    """Assigns a fixed number of rows to partitions by key. Without key columns, all rows form one partition.

    Attributes:
        added: the number of rows added so far.
        largest: the row count of the largest partition, once all rows have been added.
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
        """Assigns the rows of the next batch to their partitions."""
        if batch.rows > self.rows - self.added:
            raise CorruptionError(
                f"a window task received more than the {self.rows} rows that its input declared"
            )
        if self.numbers is not None:
            self.keys.encode(batch)
            self.reserve()
            _c.mr_partition_insert(&self.table, &self.keys.keys, <uint64_t *>self.numbers.address + self.added)
        self.added += batch.rows

    def forget_keys(self):
        """Frees the hash table of keys. All rows must have been added, and no key can be looked up afterwards."""
        self.bounds()
        self.workspace.give(self.slots)
        self.workspace.give(self.text)
        self.slots = None
        self.text = None

    cdef int reserve(self) except -1:
        """Grows the hash table and its text buffer for one more batch of keys. The table stays at most half full."""
        cdef Block slots
        cdef unsigned slot_bits = max(<unsigned>SLOT_BITS_MIN, self.table.slot_bits + 1)
        if self.slots is None or 2 * (self.table.count + _c.MR_BATCH) > <uint64_t>1 << self.table.slot_bits:
            # If most rows so far had a new key, later rows probably will too, so grow fourfold.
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
        """Returns the start offset of each partition among the sorted rows, followed by the end of the last."""
        if self.offsets is not None:
            return <uint64_t *>self.offsets.address
        if self.added != self.rows:
            raise CorruptionError(
                f"a window task received only {self.added} of the {self.rows} rows that its input declared"
            )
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
        """Writes each row's partition number to ``numbers``, or the partition count if its key is unknown."""
        if keys.key_types != self.keys.key_types:
            raise ValueError(
                f"expected a partition key with the types {self.keys.key_types}, got {keys.key_types}"
            )
        if self.numbers is None:
            memset(numbers, 0, batch.rows * sizeof(uint64_t))
            return 0
        if self.slots is None:
            raise ValueError("cannot look up partitions after forget_keys()")
        keys.encode(batch)
        _c.mr_partition_find(&self.table, &keys.keys, numbers)
        return 0


cdef class RowOrder:
    """The permutation that sorts rows by partition, then by sort keys, then by input position.

    Args:
        keys: the sort keys, as triples ``(array, descending, nulls_last)``.
        local_rows: longer arrays are permuted in two passes, which avoids random access across a whole array.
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
        """Whether sorting may move rows; False if the input is known to be in this order already."""
        return self.order is not None

    cpdef Array arranged(self, Array array):
        """Returns a copy of an array with its rows in sorted order."""
        array.check_full(self.partitions.rows)
        if not self.factor():
            return array.moved(self.entries(), True)
        staged = array.moved(<uint64_t *>self.within.address, True)
        try:
            return staged.moved(<uint64_t *>self.across.address, True)
        finally:
            staged.free()

    def restored(self, Array array not None):
        """Returns a copy of a sorted array with its rows back in input order; the inverse of :meth:`arranged`."""
        array.check_full(self.partitions.rows)
        if not self.factor():
            return array.moved(self.entries(), False)
        staged = array.moved(<uint64_t *>self.across.address, False)
        try:
            return staged.moved(<uint64_t *>self.within.address, False)
        finally:
            staged.free()

    def free(self):
        """Releases the permutation's memory to the workspace. Afterwards this object represents the input order."""
        self.drop_factors()
        self.partitions.workspace.give(self.order)
        self.order = None

    cdef uint64_t *entries(self) except NULL:
        """Returns the input position of each sorted row. Creates the identity permutation if there is none yet."""
        cdef size_t row
        cdef uint64_t *order
        if self.order is None:
            self.order = self.partitions.workspace.take(self.partitions.rows * sizeof(uint64_t))
            order = <uint64_t *>self.order.address
            for row in range(self.partitions.rows):
                order[row] = row
        return <uint64_t *>self.order.address

    cdef int factor(self) except -1:
        """Splits a large permutation into two passes with good locality (``mr_array_factor``), unless already done.

        Returns whether the passes ``within`` and ``across`` are to be used.
        """
        cdef size_t rows = self.partitions.rows
        if rows > self.local_rows and self.within is None:
            self.across = self.partitions.workspace.take(rows * sizeof(uint64_t))
            self.within = self.partitions.workspace.take(rows * sizeof(uint64_t))
            _c.mr_array_factor(self.entries(), rows, <uint64_t *>self.within.address, <uint64_t *>self.across.address)
        return self.within is not None

    cdef int drop_factors(self) except -1:
        """Releases the two-pass form of the permutation, which is stale once the order changes."""
        self.partitions.workspace.give(self.within)
        self.partitions.workspace.give(self.across)
        self.within = None
        self.across = None
        return 0

    cdef int sort(self, keys) except -1:
        """Sorts the rows of each partition by the triples ``(array, descending, nulls_last)`` in ``keys``."""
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
        # Each pass sorts only the rows that are still tied: by the key's null flags, then by its values. A pass changes
        # the order, so the key is arranged again for the next pass.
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
