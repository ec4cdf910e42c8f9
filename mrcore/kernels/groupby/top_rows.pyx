"""The first rows of each group in some order, at both ends of the distribution shuffle
(``csrc/groupby/mr_top_rows.h``).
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
    SCRATCH_BYTES = 64 << 10  # for the sort keys of a batch, unless one needs more
    MEMORY_MIN = 1 << 20      # with less, no row is dropped
    PRUNE_MIN = 32 << 10      # records from which the buffer is pruned
    TRIAL_GROUPS = 256 << 10  # from so many groups on, a table in which nine of ten rows were new is given up
    PAUSE = 8                 # if a table dropped few rows, so many times as many bypass it


cdef class TopPacker:
    """Adds those rows to a shuffle that may be among the first of their group. Call :meth:`trim` at the end.

    Args:
        layout: of the role ``grouped``.
        order: ``(column, as_float, descends)`` for each column of the sort key.
        limit: how many rows of a group are wanted, at least one.
        bytes_max: the memory that it may hold.
    """

    cdef BucketWriter writer
    cdef readonly RowLayout layout
    cdef RowLayout order
    cdef object packer
    cdef GroupTable table
    cdef Columns chosen  # with their sort keys as a last column
    cdef Pages scratch, heaps, owners
    cdef _c.mr_top_bounds bounds
    cdef mr_flat_batch batch
    cdef uint32_t[1024] numbers, rows
    cdef size_t known, kept  # records of the buffer that have owners, and that were left when it was pruned
    cdef uint64_t written    # by the writer, when these were counted
    cdef uint64_t passed     # of the table's rows
    cdef uint64_t pause      # rows that are still to bypass the table

    def __init__(self, BucketWriter writer not None, RowLayout layout not None, order, size_t limit, size_t bytes_max):
        if layout.role != "grouped" or not limit:
            raise ValueError(f"the first {limit} rows of groups, in a layout of the role {layout.role}")
        self.writer = writer
        self.layout = layout
        self.packer = RowPacker(writer, layout)
        self.order = RowLayout(layout.types, "sorted", order)
        self.order.layout.count = 0  # no values follow these keys
        self.chosen = Columns(layout.stored_types)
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
        """Adds a batch.

        Raises:
            RecordTooLarge: there is no room for a row.
        """
        cdef size_t first = 0, stop
        if columns.types != self.layout.types:
            raise ValueError(f"columns of the types {columns.types}, and a layout of {self.layout.types}")
        while first < columns.rows and self.table is not None and not self.pause:
            try:
                stop = self.table.add(columns, first)
            except MemoryError:  # a key is larger than the table
                break
            self.choose(columns, first, stop, True)
            if stop < columns.rows or self.table.table.used > max(<uint64_t>TRIAL_GROUPS, self.table.rows // 10 * 9):
                self.clear()
            first = stop
        self.choose(columns, first, columns.rows, False)
        self.pause -= min(self.pause, columns.rows - first)

    cdef int clear(self) except -1:
        """Forgets all groups."""
        self.trim()
        self.pause = PAUSE * self.table.rows if 4 * self.passed > 3 * self.table.rows else 0
        self.known = 0
        self.passed = 0
        memset(self.heaps.address, 0, min(self.table.table.used, self.bounds.groups) * self.bounds.limit
               * _c.MR_TOP_ROWS_RANK_BYTES)
        self.table.clear()

    cdef int choose(self, Columns columns, size_t row, size_t stop, bint has_groups) except -1:
        """Makes the sort keys of some rows, and sends those that pass."""
        cdef mr_flat_batch *batch = &self.batch
        cdef _c.mr_string *keys = self.chosen.column[columns.count].strings
        cdef uint8_t *at
        cdef size_t count, want, i
        while row < stop:
            at = <uint8_t *>self.scratch.address
            count = 0
            while row < stop:
                want = mr_flat_put_keys(&self.order.layout, columns.column, row, stop, at,
                                        <uint8_t *>self.scratch.address + self.scratch.size - at, batch)
                if want:
                    break
                row += batch.count
                if has_groups:
                    _c.mr_top_rows_filter(&self.bounds, self.numbers, batch)
                for i in range(batch.count):
                    memmove(at, batch.key[i], batch.key_size[i])
                    keys[count] = _c.mr_string(at, batch.key_size[i])
                    self.rows[count] = batch.row[i]
                    at = at + batch.key_size[i]
                    count = count + 1
            if count:
                self.send(columns, count, has_groups)
            self.scratch.reserve(want)
        return 0

    cdef int send(self, Columns columns, size_t count, bint has_groups) except -1:
        cdef mr_buckets_buffer *buffer = &self.writer.buffer
        cdef uint32_t *owners
        cdef size_t behind
        _c.mr_top_rows_take(columns.column, columns.count, self.rows, count, self.chosen.column)
        self.chosen.rows = count
        self.packer.add(self.chosen)
        if not has_groups:
            return 0
        self.note_written()
        self.passed += count
        owners = <uint32_t *>self.owners.address
        while self.known < min(buffer.count, self.owners.size // sizeof(uint32_t)):
            behind = buffer.count - self.known  # earlier records are those of functions, or have bypassed the table
            owners[self.known] = self.numbers[self.rows[count - behind]] if behind <= count else _c.MR_TOP_ROWS_NO_GROUP
            self.known += 1
        if buffer.count >= max(<size_t>PRUNE_MIN, 2 * self.kept) or (
            4 * buffer.count > 5 * self.kept
            and buffer.used + buffer.count * MR_BUCKETS_RECORD_ROOM > buffer.room // 8 * 7
        ):
            self.trim()
        return 0

    cdef void note_written(self) noexcept:
        if self.written != self.writer.records:
            self.written = self.writer.records
            self.known = 0
            self.kept = 0

    cpdef trim(self):
        """Drops the rows from the writer's buffer that later ones have displaced."""
        cdef size_t before = self.writer.buffer.count
        self.note_written()
        if self.known:
            _c.mr_top_rows_prune(&self.bounds, &self.layout.layout, <uint32_t *>self.owners.address, &self.known,
                                 &self.writer.buffer)
        self.kept = self.writer.buffer.count
        self.passed -= min(self.passed, before - self.kept)


cdef class TopRecords(BucketReader):
    """Has the first records of each key that another reader sorts, in the order of their sort keys.

    It holds up to twice as many records of one key as are wanted.

    Args:
        layouts: of the flat rows among them.
        limit: how many are wanted, at least one.
    """

    cdef BucketReader source
    cdef _c.mr_top_selector selector
    cdef Scratch records, spare, listed, sort_keys, scratch
    cdef size_t count, open  # of the entries in `listed`; the first of the key that the next load may continue

    def __init__(self, BucketReader source not None, layouts, size_t limit):
        cdef RowLayout layout
        if not limit:
            raise ValueError("at least one row of each group is wanted")
        self.source = source
        self.selector.limit = limit
        self.sorter = &self.reader.sorter
        self.room = source.room
        self.records, self.spare, self.listed, self.sort_keys, self.scratch = [Scratch() for _ in range(5)]
        for layout in layouts:
            self.selector.heads[layout.layout.tag - MR_FLAT_TAG] = (layout.layout.first_count + 1) // 2
            self.selector.heads[layout.layout.tag - MR_FLAT_TAG + MR_FLAT_LOSSY] = (layout.layout.first_count + 1) // 2

    cdef bint load(self) except -1:
        cdef mr_bucket_entry *entries
        cdef size_t held
        self.sorter.count = 0
        self.sorter.next = 0
        while not self.sorter.count and not self.is_over:
            if self.open or self.count // 2 > self.selector.limit:
                self.keep_open()
            held = self.count
            self.is_over = not self.source.load()
            self.records_in = self.source.records_in
            self.append()
            entries = <mr_bucket_entry *>self.listed.bytes
            self.open = self.count
            if not self.is_over:
                self.open -= 1
                while self.open >= max(held, <size_t>1) and not entries[self.open].word:
                    self.open -= 1
                self.open = self.open if self.open >= held else 0
            self.sorter.data = self.records.bytes
            self.sorter.entries = entries
            self.sorter.count = self.select(entries, self.open)
        self.records_out += self.sorter.count
        return self.sorter.count > 0

    cdef int append(self) except -1:
        """Copies the records of the source's load."""
        cdef const mr_bucket_sorter *load = self.source.sorter
        if self.records.used + load.used >= <size_t>3 << 30:
            raise BudgetError(
                f"the first {self.selector.limit:,} rows of a group exceed 1.5 GiB: use sort_by() instead"
            )
        self.listed.used = self.count * sizeof(mr_bucket_entry)
        self.listed.put(<const uint8_t *>load.entries, load.count * sizeof(mr_bucket_entry))
        self.records.reserve(load.used + MR_BUCKET_SLACK)
        self.records.used = _c.mr_top_rows_move(load.data, <mr_bucket_entry *>self.listed.bytes + self.count,
                                                load.count, self.records.bytes, self.records.used)
        self.count += load.count
        return 0

    cdef int keep_open(self) except -1:
        """Drops all records but the first ones of the open key."""
        cdef mr_bucket_entry *entries = <mr_bucket_entry *>self.listed.bytes
        self.count = self.select(entries + self.open, self.count - self.open)
        memmove(entries, entries + self.open, self.count * sizeof(mr_bucket_entry))
        self.open = 0
        self.spare.used = 0
        self.spare.reserve(self.records.used)
        self.spare.used = _c.mr_top_rows_move(self.records.bytes, entries, self.count, self.spare.bytes, 0)
        self.records, self.spare = self.spare, self.records
        return 0

    cdef size_t select(self, mr_bucket_entry *entries, size_t count) except? 0:
        self.sort_keys.reserve(self.records.used + 4 * count + MR_BUCKET_SLACK)
        self.scratch.reserve(2 * count * sizeof(mr_bucket_entry))
        self.selector.keys = self.sort_keys.bytes
        self.selector.scratch = <mr_bucket_entry *>self.scratch.bytes
        if _c.mr_top_rows_select(&self.selector, self.records.bytes, entries, &count) != _c.MR_OK:
            raise CorruptionError("a row of a shuffle has no sort key")
        return count
