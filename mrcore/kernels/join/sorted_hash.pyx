"""An in-memory hash join with the output order of a shuffle join: by partition, key, left row and right row.

One hash table numbers the keys of both inputs, and a counting sort groups the rows by key number, so only the distinct
keys are compared and sorted. Keys that contain a null get number 0 on the right and 1 on the left, so they never match.

Rows are read in a different order than they were added. Each row is therefore packed into a record, which costs one
cache miss instead of one per column::

    batch = Entry{rows} record{rows}
    record = field{columns}
    field = size:u8 bytes | LONG size:u32 bytes | NULL_FIELD     a number omits its high zero bytes
"""
cimport cython
from libc.stdint cimport UINT32_MAX
from libc.string cimport memcpy, memset

from mrcore.kernels.analytic cimport _c
from mrcore.kernels.analytic.arrays cimport Array, Block, Workspace
from mrcore.kernels.analytic.partition_order cimport PartitionKeys, Partitions, RowOrder
from mrcore.kernels.base._c cimport mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.values.columns cimport Columns

cdef extern from "values/mr_ordered.h":
    uint8_t *mr_ordered_put(const mr_column *column, size_t row, int last, uint8_t *out) noexcept
    uint64_t mr_bytes_load(const uint8_t *at, size_t size) noexcept
    int __builtin_clzll(unsigned long long number) noexcept

cdef enum:
    RIGHT = 0  # as in mrcore.engine.operators.row_shuffles
    NULL_KEYS = 2  # key numbers below this are reserved for null keys
    ROWS_MAX = 1024  # MR_BATCH
    RANGES_MAX = 256  # limit on the number of key ranges
    LONG = 254
    NULL_FIELD = 255
    FIELD_BYTES_MAX = 9  # excluding string data
    SLACK = 64  # padding after the last record, for loads that are wider than a value
    BLOCK_BYTES_MAX = 16 << 20  # limit on one allocation for records, unless a single batch needs more
    STEP_ROWS = 32  # rows unpacked together, column by column, while their records stay in the L1 cache

cdef uint64_t[9] LOW_BYTES = [int.from_bytes(b"\xff" * size) for size in range(9)]

ctypedef const uint8_t *Record

cdef struct Entry:
    uint32_t key
    uint32_t offset  # the record's offset from the start of its batch


class JoinTooLarge(Exception):
    """The rows do not fit in the join's memory."""


def _refuse_to_spill(size):
    raise JoinTooLarge


@cython.final
cdef class _PackedRows:
    """The packed rows of one input. After :meth:`group`, key k has ``records[starts[k] : starts[k + 1]]``."""

    cdef Workspace workspace
    cdef PartitionKeys keys
    cdef tuple by
    cdef list blocks
    cdef list batches  # (address, row count) of each packed batch
    cdef uint8_t *unused  # the rest of the last block
    cdef size_t unused_bytes, rows
    cdef Record *records
    cdef uint64_t *starts
    cdef Record null_row  # a record whose fields are all null
    cdef Record[ROWS_MAX] chosen  # the records for unpack() to decode
    cdef Columns columns

    def __init__(self, Workspace workspace, types, by):
        self.workspace = workspace
        self.keys = PartitionKeys(workspace, types, by)
        self.by = tuple(by)
        self.blocks = []
        self.batches = []
        self.null_row = <Record>memset(self.allocate(len(types) + SLACK, False), NULL_FIELD, len(types))
        self.columns = Columns(types)

    cdef uint8_t *allocate(self, size_t size, bint is_zeroed) except NULL:
        cdef Block block = self.workspace.take(size, is_zeroed)
        self.blocks.append(block)
        return block.address

    cdef int pack(self, Columns batch, const uint64_t *keys, const uint32_t *rows, size_t count) except -1:
        """Packs the ``count`` rows listed in ``rows``. ``keys`` has the key number of every row in the batch."""
        cdef const mr_column *columns = batch.column
        cdef size_t index, column, width = batch.count
        cdef size_t size = count * (sizeof(Entry) + width * FIELD_BYTES_MAX) + SLACK
        for column in range(width):
            size += text_bytes(batch, column)
        if size > UINT32_MAX:
            raise JoinTooLarge
        if size > self.unused_bytes:
            self.unused_bytes = max(size, min(self.workspace.held, self.workspace.memory // 8, <size_t>BLOCK_BYTES_MAX))
            self.unused = self.allocate(self.unused_bytes, False)
        cdef Entry *entries = <Entry *>self.unused
        cdef uint8_t *out = <uint8_t *>(entries + count)
        for index in range(count):
            entries[index] = Entry(keys[rows[index]], out - <uint8_t *>entries)
            for column in range(width):
                out = put_field(&columns[column], rows[index], out)
        self.batches.append((<size_t>entries, count))
        self.rows += count
        size = (out - self.unused + 7) // 8 * 8
        self.unused += size
        self.unused_bytes -= size
        return 0

    cdef int group(self, size_t key_count) except -1:
        """Sorts the records by key number with a stable counting sort, filling ``records`` and ``starts``."""
        cdef size_t address, count, index
        cdef Entry entry
        self.records = <Record *>self.allocate(self.rows * sizeof(Record), False)
        self.starts = <uint64_t *>self.allocate((key_count + 2) * sizeof(uint64_t), True)
        cdef uint64_t *next_record = self.starts + 1  # each key's write position ends up as the next key's start
        for address, count in self.batches:
            for index in range(count):
                next_record[(<Entry *>address)[index].key + 1] += 1
        for index in range(key_count):
            next_record[index + 1] += next_record[index]
        for address, count in self.batches:
            for index in range(count):
                entry = (<Entry *>address)[index]
                self.records[next_record[entry.key]] = <Record>address + entry.offset
                next_record[entry.key] += 1
        return 0

    cdef inline size_t count_of(self, size_t key) noexcept:
        return self.starts[key + 1] - self.starts[key]

    cdef Columns unpack(self, size_t rows):
        """Decodes the first ``rows`` records in ``chosen``, and returns them as a batch."""
        cdef size_t first, stop, row, column, width = self.columns.count
        for column in range(width):
            self.columns.column[column].nulls = 0
            memset(self.columns.column[column].null, 0, rows)
        for first in range(0, rows, STEP_ROWS):
            stop = min(first + STEP_ROWS, rows)
            for column in range(width):
                row = stop + column  # each column prefetches its share of the next step
                while row < min(stop + STEP_ROWS, rows):
                    _c.mr_bytes_prefetch(self.chosen[row])
                    _c.mr_bytes_prefetch(self.chosen[row] + 48)
                    row += width
                get_fields(self.chosen, first, stop, &self.columns.column[column])
        self.columns.rows = rows
        return self.columns

    cdef int append_keys(self, Array sort_keys, size_t start, size_t stop, size_t partitions) except -1:
        """Appends a sort key for each key number in ``[start, stop)``.

        A sort key is the partition as one byte, followed by the shuffle key of ``csrc/shuffle/mr_flat.h``.
        """
        cdef Columns encoded = Columns(["binary"])
        cdef const uint32_t *by = <uint32_t *><uint8_t *>self.keys.by
        cdef size_t first, row, key, part, size, parts = len(self.by)
        cdef uint8_t *out
        cdef uint8_t *end
        for first in range(start, stop, ROWS_MAX):
            encoded.rows = min(stop - first, <size_t>ROWS_MAX)
            # Unpack one row per key, to get the key's values.
            for key in range(first, first + encoded.rows):
                self.chosen[key - first] = self.records[self.starts[key]] if self.count_of(key) else self.null_row
            self.unpack(encoded.rows)
            size = encoded.rows * (2 + parts * FIELD_BYTES_MAX)
            for part in range(parts):
                size += 2 * text_bytes(self.columns, by[part])  # a zero byte is escaped as two bytes
            self.keys.scratch = self.workspace.grown(self.keys.scratch, 0, size)
            end = self.keys.scratch.address
            for row in range(encoded.rows):
                key = first + row
                out = end
                out[1] = c"0" + key if key < NULL_KEYS else c"k"
                end += 2
                for part in range(0 if key < NULL_KEYS else parts):
                    end = mr_ordered_put(&self.columns.column[by[part]], row, part + 1 == parts, end)
                out[0] = _c.mr_hash_xxh3(out + 1, end - out - 1, 0) % partitions if partitions > 1 else 0
                encoded.column.strings[row] = mr_string(out, end - out)
            sort_keys.append(encoded, 0)
        return 0


cdef size_t text_bytes(Columns batch, size_t column) noexcept:
    """Returns an upper bound on the size of a column's string data, or 0 if it is not text."""
    cdef const mr_column *values = &batch.column[column]
    return _c.mr_array_text_size(values, batch.rows) if _c.mr_type_is_text(values.type) else 0


cdef inline uint8_t *put_field(const mr_column *column, size_t row, uint8_t *out) noexcept:
    """Writes a row's value as a size-prefixed field at ``out``, and returns the position after it."""
    cdef uint32_t size
    cdef uint64_t number
    cdef mr_string text
    if column.nulls and column.null[row]:
        out[0] = NULL_FIELD
        return out + 1
    if not _c.mr_type_is_text(column.type):
        number = column.numbers[row]
        size = 8 - (__builtin_clzll(number | 1) >> 3)
        out[0] = size
        memcpy(out + 1, &number, sizeof(number))
        return out + 1 + size
    text = column.strings[row]
    size = text.size
    out[0] = min(size, <uint32_t>LONG)
    if size >= LONG:
        memcpy(out + 1, &size, sizeof(size))
        out += sizeof(size)
    _c.mr_bytes_copy(out + 1, text.at, size)
    return out + 1 + size


cdef inline void get_fields(Record *records, size_t first, size_t stop, mr_column *column) noexcept:
    """Decodes the next field of records ``[first, stop)`` into a column, and advances their pointers past it."""
    cdef mr_string *strings = column.strings if _c.mr_type_is_text(column.type) else NULL
    cdef uint64_t *numbers = column.numbers
    cdef size_t row, size
    cdef Record value
    for row in range(first, stop):
        size = records[row][0]
        value = records[row] + 1
        if size == NULL_FIELD:
            column.null[row] = True
            column.nulls += 1
            size = 0
        if strings == NULL:
            numbers[row] = mr_bytes_load(value, 8) & LOW_BYTES[size]
        else:
            if size == LONG:
                size = mr_bytes_load(value, sizeof(uint32_t))
                value += sizeof(uint32_t)
            strings[row] = mr_string(value, size)
        records[row] = value + size


@cython.final
cdef class SortedHashJoin:
    """Joins two inputs in memory: add the build side, add the probe side, call :meth:`sort`, then read the batches.

    Each batch is valid until the next is requested. The keys are divided into ranges that depend only on the build
    side, so several tasks agree on them. Any method may raise :class:`JoinTooLarge`, except those that yield batches.

    Args:
        merging: a :class:`mrcore.engine.operators.program.RowMerging`.
        build: which input is the build side; 0 is the right input.
        new_keys_max: the number of distinct unmatched probe keys beyond which the join gives up, unless these keys
            repeat. A shuffle is faster in that case.
    """

    cdef readonly Workspace workspace
    cdef Partitions table
    cdef _PackedRows left, right, build, probe
    cdef tuple taken
    cdef Columns joined
    cdef bint keeps_left, keeps_right, keeps_matches, is_filter
    cdef size_t build_keys  # the build side has the key numbers below this
    cdef size_t new_keys_max, probe_rows_seen
    cdef RowOrder order
    cdef list bounds  # the rank of each range's first key, followed by the number of keys

    def __init__(self, merging, int build, size_t bytes_max, size_t new_keys_max):
        left, right, how, taken, keys = merging
        self.workspace = Workspace(bytes_max, _refuse_to_spill)
        self.left = _PackedRows(self.workspace, left, [column for column, _ in keys])
        self.right = _PackedRows(self.workspace, right, [column for _, column in keys])
        if not keys or self.left.keys.key_types != self.right.keys.key_types:
            raise ValueError(
                f"both sides need non-empty join keys of the same types, got {self.left.keys.key_types} and "
                f"{self.right.keys.key_types}"
            )
        self.build = self.right if build == RIGHT else self.left
        self.probe = self.left if build == RIGHT else self.right
        self.table = Partitions(self.build.keys, 0)
        self.new_keys_max = new_keys_max
        self.taken = tuple(taken)
        self.joined = Columns([*left, *[right[column] for column in taken]])
        self.keeps_left = how in ("left", "outer", "anti")
        self.keeps_right = how in ("right", "outer")
        self.keeps_matches = how != "anti"
        self.is_filter = how in ("semi", "anti")
        self.table.table.count = NULL_KEYS
        self.build_keys = NULL_KEYS

    def add_build(self, Columns batch not None):
        """Adds rows of the build side."""
        self.add(self.build, batch, True, True)
        self.build_keys = self.table.table.count

    def add_probe(self, Columns batch not None):
        """Adds rows of the probe side, and drops those that cannot affect the result."""
        if self.table.table.count - self.build_keys > max(self.new_keys_max, self.probe_rows_seen // 4):
            raise JoinTooLarge
        self.probe_rows_seen += batch.rows
        if self.probe is self.left:
            self.add(self.probe, batch, self.keeps_matches, self.keeps_left)
        else:
            self.add(self.probe, batch, True, self.keeps_right)

    cdef int add(self, _PackedRows side, Columns batch, bint keeps_matched, bint keeps_unmatched) except -1:
        """Numbers the keys of a batch, and stores its matched rows, its unmatched rows, or both, in ``side``."""
        cdef uint64_t[ROWS_MAX] keys
        cdef uint32_t[ROWS_MAX] rows
        cdef size_t row, column, count = 0
        side.keys.encode(batch)
        if keeps_unmatched:
            if self.table.table.count + ROWS_MAX >= UINT32_MAX:
                raise JoinTooLarge
            self.table.keys = side.keys
            self.table.reserve()
            _c.mr_partition_insert(&self.table.table, &side.keys.keys, keys)
        else:
            _c.mr_partition_find(&self.table.table, &side.keys.keys, keys)
        # A key with a null gets the number reserved for its side.
        for column in side.by:
            for row in range(batch.rows if batch.column[column].nulls else 0):
                keys[row] = <uint64_t>(side is self.left) if batch.column[column].null[row] else keys[row]
        # List the rows to keep, without branching.
        for row in range(batch.rows):
            rows[count] = row
            count += keeps_matched if (keys[row] >= NULL_KEYS) & (keys[row] < self.build_keys) else keeps_unmatched
        return side.pack(batch, keys, rows, count) if count else 0

    def sort(self, uint8_t partitions):
        """Sorts the keys as a shuffle into ``partitions`` partitions would. Returns the probe rows per key range."""
        cdef size_t key_count = self.table.table.count
        self.build.group(key_count)
        self.probe.group(key_count)
        sort_keys = Array(self.workspace, "binary", key_count)
        self.build.append_keys(sort_keys, 0, self.build_keys, partitions)
        self.probe.append_keys(sort_keys, self.build_keys, key_count, partitions)
        all_keys = Partitions(PartitionKeys(self.workspace, (), ()), key_count)
        all_keys.added = key_count
        self.order = RowOrder(all_keys, [(sort_keys, False, False)], key_count)
        return self.divide(self.order.entries(), key_count)

    cdef list divide(self, const uint64_t *ranked_keys, size_t key_count):
        """Divides the sorted keys into ranges of equally many build keys, and returns each range's probe row count."""
        cdef size_t stride = self.build_keys // RANGES_MAX + 1
        cdef size_t rank, rows = 0
        cdef size_t build_keys_seen = 0
        sizes = []
        self.bounds = [0]
        for rank in range(key_count):
            rows += self.probe.count_of(ranked_keys[rank])
            build_keys_seen += ranked_keys[rank] < self.build_keys
            if build_keys_seen == stride:
                self.bounds.append(rank + 1)
                sizes.append(rows)
                rows = 0
                build_keys_seen = 0
        self.bounds.append(key_count)
        return [*sizes, rows]

    def probe_rows(self):
        """Yields the probe side, sorted by key."""
        cdef size_t key_count = self.bounds[-1]
        cdef const uint64_t *ranked_keys = self.order.entries()
        cdef size_t rank, index, rows = 0
        for rank in range(key_count):
            for index in range(self.probe.starts[ranked_keys[rank]], self.probe.starts[ranked_keys[rank] + 1]):
                self.probe.chosen[rows] = self.probe.records[index]
                rows += 1
                if rows == ROWS_MAX:
                    yield self.probe.unpack(rows)
                    rows = 0
        if rows:
            yield self.probe.unpack(rows)

    def joined_rows(self, first_range, stop_range):
        """Yields the joined batches of key ranges ``[first_range, stop_range)``."""
        cdef size_t start = self.bounds[min(first_range, len(self.bounds) - 1)]
        cdef size_t rank, stop = self.bounds[min(stop_range, len(self.bounds) - 1)]
        cdef const uint64_t *ranked_keys = self.order.entries()
        cdef size_t key, left_count, right_count, left_row, right_row, rows = 0
        cdef const Record *lefts
        cdef const Record *rights
        for rank in range(start, stop):
            key = ranked_keys[rank]
            left_count = self.left.count_of(key)
            right_count = self.right.count_of(key)
            if not self.keeps(left_count, right_count):
                continue
            lefts = self.left.records + self.left.starts[key] if left_count else &self.left.null_row
            rights = self.right.records + self.right.starts[key] if right_count else &self.right.null_row
            for left_row in range(left_count or 1):
                for right_row in range(1 if self.is_filter else right_count or 1):
                    self.left.chosen[rows] = lefts[left_row]
                    self.right.chosen[rows] = rights[right_row]
                    rows += 1
                    if rows == ROWS_MAX:
                        yield self.unpack(rows)
                        rows = 0
        if rows:
            yield self.unpack(rows)

    cdef inline bint keeps(self, size_t left_count, size_t right_count) noexcept:
        """Returns whether a key with these numbers of left and right rows appears in the output."""
        if left_count:
            return self.keeps_matches if right_count else self.keeps_left
        return right_count != 0 and self.keeps_right

    cdef Columns unpack(self, size_t rows):
        """Decodes the chosen left and right records, and returns them as one joined batch."""
        cdef Columns left = self.left.unpack(rows)
        cdef Columns right = self.right.unpack(rows if self.taken or self.keeps_right else 0)
        cdef size_t column, right_column
        if self.keeps_right:
            for column, right_column in zip(self.left.by, self.right.by):
                fill_nulls(&left.column[column], &right.column[right_column], rows)
        memcpy(self.joined.column, left.column, left.count * sizeof(mr_column))
        for column, right_column in enumerate(self.taken, left.count):
            self.joined.column[column] = right.column[right_column]
        self.joined.rows = rows
        return self.joined


cdef void fill_nulls(mr_column *left_key, const mr_column *right_key, size_t rows) noexcept:
    """Replaces null left keys with the right key, for the unmatched right rows of an outer join."""
    cdef size_t row
    for row in range(rows if left_key.nulls else 0):
        if left_key.null[row] and not right_key.null[row]:
            left_key.null[row] = False
            left_key.nulls -= 1
            if _c.mr_type_is_text(left_key.type):
                left_key.strings[row] = right_key.strings[row]
            else:
                left_key.numbers[row] = right_key.numbers[row]
