"""Selects the top rows of each group, on both sides of the distribution shuffle (``csrc/groupby/mr_top_rows.h``).

On the map side, :class:`TopPacker` keeps a heap per group with the sort key prefixes of its best rows. It drops rows
that are worse than all of them, and periodically prunes displaced rows from the shuffle buffer. On the reduce side,
:class:`TopRecords` sorts each group's remaining records, and keeps the first ``limit``.
"""
from libc.string cimport memmove, memset

from mrcore.errors import BudgetError, CorruptionError
from mrcore.kernels.base._c cimport uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.groupby cimport _c
from mrcore.kernels.groupby.grouping cimport GroupTable, States
from mrcore.kernels.shuffle._c cimport (
    MR_BUCKETS_RECORD_ROOM, MR_BUCKET_SLACK, MR_FLAT_LOSSY, MR_FLAT_TAG, mr_bucket_entry, mr_bucket_sorter,
    mr_buckets_buffer, mr_flat_batch, mr_flat_put_keys,
)
from mrcore.kernels.shuffle.buckets cimport BucketReader, BucketWriter
from mrcore.kernels.shuffle.flat_rows cimport RowLayout
from mrcore.kernels.values.columns cimport Columns

from mrcore.kernels.shuffle.flat_rows import RowPacker

cdef enum:
    SCRATCH_BYTES = 64 << 10  # buffer for the sort keys of a batch; grows for a longer key
    MEMORY_MIN = 1 << 20  # with a smaller budget, no rows are dropped on the map side
    PRUNE_MIN = 32 << 10  # the record count at which pruning of the shuffle buffer starts
    TRIAL_GROUPS = 256 << 10  # beyond this size, the table is cleared if over 90% of its rows began a new group
    PAUSE_FACTOR = 8  # if a table dropped few of its rows, this many times as many rows bypass it


cdef class TopPacker:
    """Writes to a shuffle only the rows that may be among the first of their group. Call :meth:`trim` at the end.

    Args:
        layout: a row layout with the role ``grouped``.
        order: ``(column, as_float, descends)`` for each column of the sort key.
        limit: the number of rows to keep per group, at least 1.
        bytes_max: the memory limit.
    """

    cdef BucketWriter writer
    cdef readonly RowLayout layout
    cdef RowLayout order
    cdef object packer
    cdef GroupTable table
    cdef Columns survivors  # the rows that passed, with their sort keys as an extra last column
    cdef Pages scratch, heaps, owners
    cdef _c.mr_top_bounds bounds
    cdef mr_flat_batch batch
    cdef uint32_t[1024] numbers, rows
    cdef size_t tracked  # the number of buffered records whose group is recorded in `owners`
    cdef size_t pruned_count  # the number of buffered records after the last pruning
    cdef uint64_t written  # `writer.records` when the two counts above were last reset
    cdef uint64_t passed  # the number of the table's rows that were not dropped
    cdef uint64_t pause  # the number of upcoming rows that bypass the table

    def __init__(self, BucketWriter writer not None, RowLayout layout not None, order, size_t limit, size_t bytes_max):
        if layout.role != "grouped" or not limit:
            raise ValueError(
                f"expected a positive limit and a layout with the role grouped, got {limit} and {layout.role}"
            )
        self.writer = writer
        self.layout = layout
        self.packer = RowPacker(writer, layout)
        self.order = RowLayout(layout.types, "sorted", order)
        self.order.layout.count = 0  # no values follow these keys
        self.survivors = Columns(layout.stored_types)
        self.scratch = Pages(SCRATCH_BYTES)
        self.bounds.limit = limit
        self.bounds.groups = bytes_max // 3 // _c.MR_TOP_ROWS_RANK_BYTES // limit
        if bytes_max < MEMORY_MIN or not self.bounds.groups or not layout.layout.part_count:
            return
        by = [layout.layout.parts[part].column for part in range(layout.layout.part_count)]
        self.table = GroupTable(by, States([("rows", "int", 0)]), bytes_max // 2, partials=True)
        self.heaps = Pages(bytes_max // 3)
        self.owners = Pages(bytes_max // 6)
        self.table.table.numbers = self.numbers
        self.bounds.heaps = self.heaps.address

    def add(self, Columns columns not None):
        """Writes the rows of a batch that may be among the first of their group to the shuffle.

        Raises:
            RecordTooLarge: a row does not fit in the shuffle buffer.
        """
        cdef size_t first = 0, stop
        if columns.types != self.layout.types:
            raise ValueError(f"expected columns of types {self.layout.types}, got {columns.types}")
        while first < columns.rows and self.table is not None and not self.pause:
            try:
                stop = self.table.add(columns, first)
            except MemoryError:  # a key is larger than the table
                break
            self.filter_and_send(columns, first, stop, True)
            if stop < columns.rows or self.table.table.used > max(<uint64_t>TRIAL_GROUPS, self.table.rows // 10 * 9):
                self.clear()
            first = stop
        # The remaining rows bypass the table, and are sent unfiltered.
        self.filter_and_send(columns, first, columns.rows, False)
        self.pause -= min(self.pause, columns.rows - first)

    cdef int clear(self) except -1:
        """Empties the table and the heaps, and pauses filtering if it dropped less than a quarter of the rows."""
        self.trim()
        self.pause = PAUSE_FACTOR * self.table.rows if 4 * self.passed > 3 * self.table.rows else 0
        self.tracked = 0
        self.passed = 0
        memset(self.heaps.address, 0, min(self.table.table.used, self.bounds.groups) * self.bounds.limit
               * _c.MR_TOP_ROWS_RANK_BYTES)
        self.table.clear()

    cdef int filter_and_send(self, Columns columns, size_t row, size_t stop, bint has_groups) except -1:
        """Encodes the sort keys of rows ``[row, stop)``, and shuffles the rows that may be among their group's top.

        Without ``has_groups``, the rows have no group numbers, and all are sent.
        """
        cdef mr_flat_batch *batch = &self.batch
        cdef _c.mr_string *keys = self.survivors.column[columns.count].strings
        cdef uint8_t *out
        cdef size_t count, needed, i
        while row < stop:
            out = <uint8_t *>self.scratch.address
            count = 0
            while row < stop:
                needed = mr_flat_put_keys(&self.order.layout, columns.column, row, stop, out,
                                          <uint8_t *>self.scratch.address + self.scratch.size - out, batch)
                if needed:
                    break
                row += batch.count
                if has_groups:
                    _c.mr_top_rows_filter(&self.bounds, self.numbers, batch)
                # Compact the keys of the passing rows, to reuse the space of the dropped ones.
                for i in range(batch.count):
                    memmove(out, batch.key[i], batch.key_size[i])
                    keys[count] = _c.mr_string(out, batch.key_size[i])
                    self.rows[count] = batch.row[i]
                    out = out + batch.key_size[i]
                    count = count + 1
            if count:
                self.send(columns, count, has_groups)
            self.scratch.reserve(needed)
        return 0

    cdef int send(self, Columns columns, size_t count, bint has_groups) except -1:
        """Writes the ``count`` rows listed in ``self.rows`` to the shuffle buffer, and prunes it when that is due."""
        cdef mr_buckets_buffer *buffer = &self.writer.buffer
        cdef uint32_t *owners
        cdef size_t from_end
        _c.mr_top_rows_take(columns.column, columns.count, self.rows, count, self.survivors.column)
        self.survivors.rows = count
        self.packer.add(self.survivors)
        if not has_groups:
            return 0
        self.reset_if_flushed()
        self.passed += count
        owners = <uint32_t *>self.owners.address
        # Record the group of each new record, which pruning needs.
        while self.tracked < min(buffer.count, self.owners.size // sizeof(uint32_t)):
            from_end = buffer.count - self.tracked
            if from_end <= count:
                owners[self.tracked] = self.numbers[self.rows[count - from_end]]
            else:  # an earlier record, which came from a user function or bypassed the table
                owners[self.tracked] = _c.MR_TOP_ROWS_NO_GROUP
            self.tracked += 1
        # Prune if the record count has doubled, or has grown by a quarter and the buffer is over 7/8 full.
        if buffer.count >= max(<size_t>PRUNE_MIN, 2 * self.pruned_count) or (
            4 * buffer.count > 5 * self.pruned_count
            and buffer.used + buffer.count * MR_BUCKETS_RECORD_ROOM > buffer.room // 8 * 7
        ):
            self.trim()
        return 0

    cdef void reset_if_flushed(self) noexcept:
        """Resets the counts of buffered records if the writer has flushed its buffer since the last call."""
        if self.written != self.writer.records:
            self.written = self.writer.records
            self.tracked = 0
            self.pruned_count = 0

    cpdef trim(self):
        """Removes the rows from the writer's buffer that better rows of their group have displaced."""
        cdef size_t count_before = self.writer.buffer.count
        self.reset_if_flushed()
        if self.tracked:
            _c.mr_top_rows_prune(&self.bounds, &self.layout.layout, <uint32_t *>self.owners.address, &self.tracked,
                                 &self.writer.buffer)
        self.pruned_count = self.writer.buffer.count
        self.passed -= min(self.passed, count_before - self.pruned_count)


cdef class TopRecords(BucketReader):
    """Wraps a shuffle reader, and returns only the first ``limit`` records of each key, ordered by sort key.

    It buffers up to ``2 * limit`` records of one key.

    Args:
        layouts: the layouts of the records that are flat rows.
        limit: the number of records to keep per key, at least 1.
    """

    cdef BucketReader source
    cdef _c.mr_top_selector selector
    cdef Scratch records, spare, entry_buffer, sort_keys, scratch
    cdef size_t count  # the number of entries in `entry_buffer`
    cdef size_t open_start  # the first entry of the last key, which may continue in the next load

    def __init__(self, BucketReader source not None, layouts, size_t limit):
        cdef RowLayout layout
        if not limit:
            raise ValueError("the limit must be at least one row per group")
        self.source = source
        self.selector.limit = limit
        self.sorter = &self.reader.sorter
        self.room = source.room
        self.records, self.spare, self.entry_buffer, self.sort_keys, self.scratch = [Scratch() for _ in range(5)]
        for layout in layouts:
            self.selector.heads[layout.layout.tag - MR_FLAT_TAG] = (layout.layout.first_count + 1) // 2
            self.selector.heads[layout.layout.tag - MR_FLAT_TAG + MR_FLAT_LOSSY] = (layout.layout.first_count + 1) // 2

    cdef bint load(self) except -1:
        """Loads the top records of the next complete keys into ``sorter``. Returns False at the end of the input."""
        cdef mr_bucket_entry *entries
        cdef size_t carried_over
        self.sorter.count = 0
        self.sorter.next = 0
        while not self.sorter.count and not self.is_over:
            if self.open_start or self.count // 2 > self.selector.limit:
                self.keep_open()
            carried_over = self.count
            self.is_over = not self.source.load()
            self.records_in = self.source.records_in
            self.append()
            entries = <mr_bucket_entry *>self.entry_buffer.bytes
            # Hold back the last key, unless the input has ended. A nonzero `word` marks the first entry of a key.
            self.open_start = self.count
            if not self.is_over:
                self.open_start -= 1
                while self.open_start >= max(carried_over, <size_t>1) and not entries[self.open_start].word:
                    self.open_start -= 1
                self.open_start = self.open_start if self.open_start >= carried_over else 0
            self.sorter.data = self.records.bytes
            self.sorter.entries = entries
            self.sorter.count = self.select(entries, self.open_start)
        self.records_out += self.sorter.count
        return self.sorter.count > 0

    cdef int append(self) except -1:
        """Appends the records that the source has just loaded to this reader's buffers."""
        cdef const mr_bucket_sorter *load = self.source.sorter
        if self.records.used + load.used >= <size_t>3 << 30:
            raise BudgetError(
                f"the first {self.selector.limit:,} rows of a group exceed 1.5 GiB: use sort_by() instead"
            )
        self.entry_buffer.used = self.count * sizeof(mr_bucket_entry)
        self.entry_buffer.put(<const uint8_t *>load.entries, load.count * sizeof(mr_bucket_entry))
        self.records.reserve(load.used + MR_BUCKET_SLACK)
        self.records.used = _c.mr_top_rows_move(load.data, <mr_bucket_entry *>self.entry_buffer.bytes + self.count,
                                                load.count, self.records.bytes, self.records.used)
        self.count += load.count
        return 0

    cdef int keep_open(self) except -1:
        """Discards the finished keys, and compacts the unfinished last key to its top ``limit`` records."""
        cdef mr_bucket_entry *entries = <mr_bucket_entry *>self.entry_buffer.bytes
        self.count = self.select(entries + self.open_start, self.count - self.open_start)
        memmove(entries, entries + self.open_start, self.count * sizeof(mr_bucket_entry))
        self.open_start = 0
        self.spare.used = 0
        self.spare.reserve(self.records.used)
        self.spare.used = _c.mr_top_rows_move(self.records.bytes, entries, self.count, self.spare.bytes, 0)
        self.records, self.spare = self.spare, self.records
        return 0

    cdef size_t select(self, mr_bucket_entry *entries, size_t count) except? 0:
        """Reduces ``entries`` in place to the top ``limit`` of each key, and returns how many remain."""
        self.sort_keys.reserve(self.records.used + 4 * count + MR_BUCKET_SLACK)
        self.scratch.reserve(2 * count * sizeof(mr_bucket_entry))
        self.selector.keys = self.sort_keys.bytes
        self.selector.scratch = <mr_bucket_entry *>self.scratch.bytes
        if _c.mr_top_rows_select(&self.selector, self.records.bytes, entries, &count) != _c.MR_OK:
            raise CorruptionError("corrupt shuffle data: a row has no sort key")
        return count
