"""The map and reduce sides of an aggregation's distribution shuffle.

:class:`GroupWriter` writes the shuffle records (``csrc/groupby/mr_group_records.h``). :func:`blocks_of` merges sorted
records with equal keys for :class:`mrcore.kernels.groupby.gather.GroupReader` (``csrc/groupby/mr_group_blocks.h``).
"""
from libc.string cimport memcpy, memmove

from mrcore.errors import CorruptionError
from mrcore.kernels.aggregates._c cimport MR_HYPERLOGLOG_RANKS, mr_hyperloglog_count, mr_hyperloglog_estimate
from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.groupby.grouping cimport GroupTable, States
from mrcore.kernels.shuffle.buckets cimport BucketReader, BucketWriter
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.values.value import TYPES

cdef extern from "base/mr_hash.h" nogil:
    void mr_hash_xxh3_all(const uint8_t **keys, const size_t *sizes, size_t count, uint64_t *hashes)

cdef extern from "aggregates/mr_hyperloglog.h" nogil:
    void add_hash "mr_hyperloglog_add"(uint8_t *registers, unsigned precision, uint64_t hash)

cdef extern from "groupby/mr_group_records.h" nogil:
    enum: RECORDS_MAX "MR_GROUP_RECORDS"
    ctypedef struct keyed_records "mr_group_records":
        size_t count
        const uint8_t **key
        size_t *key_size

cdef enum:
    TEXT_BYTES = 32 << 10    # buffer for one batch of records; grows for a larger record
    BLOCK_BYTES = 128 << 10  # output block size; fits in the L2 cache together with the loaded buckets


cdef class KeySketch:
    """A HyperLogLog sketch that estimates the number of distinct record keys.

    Attributes:
        keys: the number of keys added, including duplicates.
    """

    cdef Pages registers
    cdef readonly uint64_t keys

    def __init__(self):
        self.registers = Pages(1 << _c.MR_GROUP_SKETCH_PRECISION)

    cdef void add(self, const keyed_records *records) noexcept:
        cdef uint64_t hashes[RECORDS_MAX]
        cdef size_t index
        mr_hash_xxh3_all(records.key, records.key_size, records.count, hashes)
        for index in range(records.count):
            add_hash(<uint8_t *>self.registers.address, _c.MR_GROUP_SKETCH_PRECISION, hashes[index])
        self.keys += records.count

    @property
    def distinct(self):
        """The estimated number of distinct keys."""
        cdef uint32_t counts[MR_HYPERLOGLOG_RANKS]
        mr_hyperloglog_count(<uint8_t *>self.registers.address, _c.MR_GROUP_SKETCH_PRECISION, counts)
        return mr_hyperloglog_estimate(counts, _c.MR_GROUP_SKETCH_PRECISION)


cdef class GroupWriter:
    """Encodes groups, rows and logged values as shuffle records.

    Args:
        buckets: the :class:`mrcore.kernels.shuffle.buckets.BucketWriter` that receives them. Its errors propagate.
        splitters: the keys at which the second and later partitions begin, or None for hash partitioning.
    """

    cdef _c.mr_group_records records
    cdef BucketWriter buckets
    cdef Pages text, bounds
    cdef KeySketch sketch  # counts the group keys in add_rows(), reusing the partitioning hashes
    cdef tuple splitters

    def __init__(self, BucketWriter buckets not None, splitters=None):
        cdef bytes key
        self.buckets = buckets
        self.sketch = KeySketch()
        self.splitters = tuple(splitters or ())
        if splitters is not None and len(splitters) + 1 != buckets.buffer.partitions:
            raise ValueError(
                f"expected {buckets.buffer.partitions - 1} splitters for {buckets.buffer.partitions} partitions, got "
                f"{len(splitters)} splitters"
            )
        self.bounds = Pages(len(self.splitters) * sizeof(_c.mr_string))
        for index, key in enumerate(self.splitters):
            (<_c.mr_string *>self.bounds.address)[<size_t>index] = _c.mr_string(key, len(key))
        self.set_text(TEXT_BYTES)

    cdef int set_text(self, size_t size) except -1:
        """Replaces the record buffer with one of ``size`` bytes, freeing the old buffer first."""
        self.text = None
        self.text = Pages(size)
        self.records.text = <uint8_t *>self.text.address
        self.records.room = size
        return 0

    cdef int distribute(self, uint8_t *sketch) except -1:
        """Adds the current batch of records to the shuffle buffer, and resizes the record buffer for the next."""
        cdef _c.mr_group_records *records = &self.records
        _c.mr_group_records_partition(
            records, self.buckets.buffer.partitions, <_c.mr_string *>self.bounds.address, sketch
        )
        while not _c.mr_group_records_distribute(records, &self.buckets.buffer):
            self.buckets.make_room(records.key_size[records.next], records.value_size[records.next])
        if records.want or records.room > TEXT_BYTES:
            self.set_text(max(records.want, <size_t>TEXT_BYTES))
        return 0

    def add_table(self, GroupTable table not None, KeySketch sketch=None):
        """Writes a table's groups (or a ``SeriesTable``'s values), and adds their keys to ``sketch`` if given."""
        cdef size_t next = 0
        while next < table.table.used:
            _c.mr_group_records_of_table(&self.records, &table.table, &next)
            if sketch is not None:
                sketch.add(<keyed_records *>&self.records)
            self.distribute(NULL)

    def add_values(self, GroupTable table not None, uint32_t series, KeySketch sketch=None):
        """Writes a shuffle record for each distinct value of each group, from a table that counts these values.

        ``series`` identifies the sorted sequence of values to which the records belong; an aggregate such as a quantile
        reads it. The table must use partial aggregates, and have the value as the last column of its key.
        """
        cdef size_t next = 0
        if not table.table.has_partials or not table.table.by_count or table.table.apart:
            raise ValueError(
                "expected a table of value counts, which has partial aggregates and the value as its last key column"
            )
        while next < table.table.used:
            _c.mr_group_records_of_values(&self.records, &table.table, series, &next)
            if sketch is not None:
                sketch.add(<keyed_records *>&self.records)
            self.distribute(NULL)

    def add_rows(self, GroupTable table not None, Columns columns not None, size_t first=0):
        """Writes a record per row from ``first`` on, in the table's format but without pre-aggregation.

        The keys count towards :attr:`distinct`, unless the table is a ``SeriesTable``.
        """
        cdef size_t next = first
        while next < columns.rows:
            _c.mr_group_records_of_rows(&self.records, &table.table, columns.column, columns.rows, &next)
            self.distribute(<uint8_t *>self.sketch.registers.address if table.table.series == NULL else NULL)

    def add_logs(self, GroupTable table not None, ValueLogs logs not None):
        """Writes the values that ``logs`` has buffered for the table's groups to the shuffle, and empties the logs."""
        cdef _c.mr_list_cursor cursor
        cdef _c.mr_value_log *log
        cdef size_t index
        cdef int type
        logs.peak_rows = max(logs.peak_rows, logs.rows, table.table.used)
        for index in range(len(logs.series) if logs.rows else 0):
            log = &logs.logs[index]
            cursor = _c.mr_list_cursor(0, 0, 0)
            with nogil:
                _c.mr_value_log_sort(log, table.table.used)
            number = logs.series[index][0]
            type = TYPES.index(logs.series[index][2])
            while cursor.group < table.table.used:
                _c.mr_group_records_of_log(&self.records, &table.table, log, number, <_c.mr_type>type,
                                           <_c.mr_tally *>logs.tallies.address, &cursor)
                self.distribute(NULL)
        logs.rows = 0

    @property
    def distinct(self):
        """The estimated number of groups in the rows added since :meth:`reset_distinct`."""
        return self.sketch.distinct

    def reset_distinct(self):
        """Sets :attr:`distinct` to 0."""
        self.sketch = KeySketch()


cdef class ValueLogs:
    """Buffers ``(group number, value)`` pairs for the columns whose quantiles are computed by selection.

    See ``csrc/groupby/mr_value_log.h``.

    Args:
        table: the table that numbers the groups. It points into this object, so it must not receive rows once this
            object is freed.
        series: ``(series number, column, type)`` for each logged column.
        bytes_max: the memory limit.

    Attributes:
        rows: the number of rows added since the last :meth:`GroupWriter.add_logs`.
        room: the maximum number of rows, and also of groups in the table.
    """

    cdef _c.mr_value_log *logs
    cdef GroupTable table
    cdef Pages memory, tallies
    cdef list arrays
    cdef tuple series
    cdef uint32_t *numbers
    cdef size_t peak_rows
    cdef readonly size_t rows, room

    def __init__(self, GroupTable table not None, series, size_t bytes_max):
        cdef size_t index, count = len(series)
        self.table = table
        self.series = tuple(series)
        self.arrays = []
        # A row takes 12 bytes per log, and 12 more in the sort arrays that the logs share.
        self.room = min(max(bytes_max // (12 * (count + 1)), <size_t>2 * _c.MR_BATCH), <size_t>1 << 31)
        self.tallies = Pages(_c.MR_TALLY_SLOTS * sizeof(_c.mr_tally))
        self.memory = Pages(count * sizeof(_c.mr_value_log) + _c.MR_BATCH * sizeof(uint32_t))
        self.logs = <_c.mr_value_log *>self.memory.address
        self.numbers = <uint32_t *>(self.logs + count)
        table.table.numbers = self.numbers
        cdef void *sorted = self.new_array(8)
        cdef void *ends = self.new_array(4)
        for index in range(count):
            self.logs[index].groups = <uint32_t *>self.new_array(4)
            self.logs[index].values = <uint64_t *>self.new_array(8)
            self.logs[index].sorted = <uint64_t *>sorted
            self.logs[index].ends = <uint32_t *>ends

    cdef void *new_array(self, size_t item_size) except NULL:
        cdef Pages pages = Pages(self.room * item_size)
        self.arrays.append(pages)
        return pages.address

    @property
    def memory_bytes(self):
        """The peak memory use in bytes."""
        return 12 * (len(self.series) + 1) * max(self.peak_rows, self.rows)

    def add(self, Columns columns not None, size_t first, size_t stop):
        """Logs rows ``[first, stop)`` of a batch, which must just have been added to the group table."""
        cdef size_t index
        if not first <= stop <= columns.rows or max(self.rows + stop - first, self.table.table.used) > self.room:
            raise IndexError(
                f"cannot add rows {first} to {stop} to a value log of {self.rows} rows: the range is invalid, or the "
                "log is full"
            )
        for index in range(len(self.series)):
            _c.mr_value_log_add(
                &self.logs[index], &columns.column[<size_t>self.series[index][1]], self.numbers, first, stop
            )
        self.rows += stop - first


def blocks_of(BucketReader reader not None, States states not None):
    """Merges the reader's sorted records into one record per key, and yields them in blocks.

    Each block is a view of a buffer that the next block overwrites.

    Raises:
        CorruptionError: a record does not parse.
    """
    cdef bytearray larger, out = bytearray(BLOCK_BYTES)
    cdef _c.mr_group_blocks blocks = _c.mr_group_blocks(&states.folder, out, BLOCK_BYTES, 0, 0, 0, 0, 0, 0)
    cdef _c.mr_status status = _c.MR_OK
    while status == _c.MR_NEED_FLUSH or (status == _c.MR_OK and reader.load()):
        with nogil:
            status = _c.mr_group_blocks_add(&blocks, reader.sorter)
        if status == _c.MR_NEED_FLUSH and blocks.done:
            # Yield the finished records, and move the unfinished record to the front.
            yield memoryview(out)[:blocks.done]
            memmove(blocks.out, blocks.out + blocks.done, blocks.open)
            blocks.done = 0
        elif status == _c.MR_NEED_FLUSH:
            # A single record does not fit in the buffer.
            larger = bytearray(blocks.want + BLOCK_BYTES)
            memcpy(<uint8_t *>larger, blocks.out, blocks.open)
            out = larger
            blocks.out = out
            blocks.room = len(out)
    if status != _c.MR_OK or _c.mr_group_blocks_finish(&blocks) != _c.MR_OK:
        raise CorruptionError("corrupt intermediate data: a record of grouped rows does not parse")
    if blocks.done:
        yield memoryview(out)[:blocks.done]
