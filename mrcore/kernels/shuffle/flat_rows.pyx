"""Packs the rows of a sort or a join into shuffle records, and unpacks them (``csrc/shuffle/mr_flat.h``).

Rows that native code cannot process are written by the Python fallback, with the same key encoding. If a reduce task
encounters such a row, :class:`ShuffledRows` raises ``NotRows``, and the fallback reads all rows through
:func:`tagged_blocks`.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport mr_column, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, Scratch, pack_uint32_array, reserve_scratch
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.python.codec cimport ValueCodec
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle._c cimport mr_flat_record
from mrcore.kernels.shuffle.buckets cimport BucketReader, BucketWriter
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport number_of_type

from mrcore.kernels.python.rows import NotRows, RowSink

ROLES = ("right", "left", "sorted", "grouped")  # indexed by their number in mr_rows.h
HOWS = ("", "inner", "left", "right", "outer", "semi", "anti")
LAYOUTS_MAX = 32  # maximum number of layouts per role in a shuffle
SKIP = _c.MR_FLAT_SKIP

cdef enum:
    SCRATCH_BYTES = 64 << 10  # size of the buffer for the records of a batch, unless one record needs more
    SPARE_ROWS = 1024         # a sort with a limit trims its buffer when it has 2 * limit + SPARE_ROWS rows
    BATCH_TEXT_MAX = 1 << 20  # bytes of text after which a batch ends
    PREFETCH_DISTANCE = 32    # how many entries ahead the records are prefetched
    BLOCK_BYTES = 128 << 10   # target size of a yielded or spilled block of records

cdef enum stop_reason:  # why select_sorted() or select_joined() returned
    LIMIT_REACHED, NEED_LOAD, NEED_RIGHT_BLOCK, END_OF_INPUT


cdef class RowLayout:
    """Describes how the rows of one input are encoded as shuffle records.

    Args:
        types: the column types.
        role: one of :data:`ROLES`. ``"grouped"`` rows are packed with their sort key as an extra last column, which is
            stored first and is not unpacked (``csrc/groupby/mr_top_rows.h``).
        keys: ``(column, as_float, descends)`` for each column of the key.
        number: distinguishes layouts that have the same role.
    """

    def __init__(self, types, str role, keys, uint32_t number=0):
        cdef int side = ROLES.index(role)
        cdef bint is_sort = role == "sorted"
        cdef bint has_order = role == "grouped"
        self.types = tuple(types)
        self.role = role
        self.stored_types = (*self.types, "binary") if has_order else self.types
        if number >= LAYOUTS_MAX or any([not 0 <= column < len(self.types) for column, _, _ in keys]):
            raise ValueError(
                f"layout {number} with {len(self.types)} columns and the key {keys} is invalid: its number must be "
                f"below {LAYOUTS_MAX}, and its key columns must exist"
            )
        self.parts = bytearray((len(keys) + 1) * sizeof(_c.mr_flat_part))
        cdef _c.mr_flat_part *parts = <_c.mr_flat_part *><uint8_t *>self.parts
        # Find the columns that can be decoded from the key. An int that is compared as a float cannot be.
        in_key = set()
        for index, (column, as_float, descends) in enumerate(keys):
            as_float = as_float and self.types[column] == "int"
            parts[index] = _c.mr_flat_part(column, as_float, is_sort and descends, is_sort,
                                           not is_sort and index + 1 == len(keys))
            if not as_float:
                in_key.add(column)
        in_key -= {column for column, as_float, _ in keys if as_float and self.types[column] == "int"}
        value_columns = [column for column in range(len(self.types)) if column not in in_key]
        if has_order:
            value_columns.insert(0, len(self.types))
        self.numbers = pack_uint32_array([number_of_type(name) for name in self.stored_types])
        self.columns = pack_uint32_array([*value_columns, *sorted(in_key)])
        self.in_place = pack_uint32_array([*range(len(self.types)), SKIP])
        # The last two fields are the tag byte that starts each value, and the key for join rows with a null key.
        self.layout = _c.mr_flat_layout(
            parts, <uint32_t *><uint8_t *>self.numbers, <uint32_t *><uint8_t *>self.columns, len(keys),
            len(value_columns),
            len(self.stored_types), _c.MR_FLAT_TAG | number << 2 | (side == 1) << 1, 0 if side > 1 else c"0" + side,
        )


cdef class RowPacker:
    """Adds batches of rows to a shuffle.

    Args:
        limit: if not 0, only the first ``limit`` rows in key order are needed, and the rest may be dropped.
    """

    cdef BucketWriter writer
    cdef readonly RowLayout layout
    cdef Pages scratch
    cdef _c.mr_flat_batch batch
    cdef size_t limit
    cdef bytes bound  # `limit` rows have keys up to this bound, so later keys can be dropped; None if unknown

    def __init__(self, BucketWriter writer not None, RowLayout layout not None, size_t limit=0):
        self.writer = writer
        self.layout = layout
        self.limit = limit
        self.scratch = Pages(SCRATCH_BYTES)

    def add(self, Columns columns not None):
        """Packs a batch of rows into records, and adds them to the shuffle writer.

        Raises:
            RecordTooLarge: a row does not fit in the memory budget.
        """
        cdef _c.mr_flat_batch *batch = &self.batch
        cdef _c.mr_buckets_buffer *buffer = &self.writer.buffer
        cdef size_t row = 0, added_count, needed
        if columns.types != self.layout.stored_types:
            raise ValueError(
                f"the batch has columns of the types {columns.types}, but the layout expects "
                f"{self.layout.stored_types}"
            )
        # Encode the keys first, so that rows beyond the limit are dropped before their values are encoded.
        while row < columns.rows:
            if self.bound is not None:
                row = _c.mr_flat_skip(
                    &self.layout.layout, columns.column, row, columns.rows, self.bound, len(self.bound)
                )
            needed = _c.mr_flat_put_keys(&self.layout.layout, columns.column, row, columns.rows,
                                         <uint8_t *>self.scratch.address, self.scratch.size, batch)
            self.scratch.reserve(needed)
            row += batch.count
            if self.bound is not None:
                _c.mr_flat_keep_below(batch, self.bound, len(self.bound))
            _c.mr_flat_put_values(&self.layout.layout, columns.column, batch)
            added_count = _c.mr_flat_add(batch, 0, buffer)
            while added_count < batch.count:
                self.writer.make_room(
                    batch.key_size[added_count],
                    batch.end[added_count] - batch.key[added_count] - batch.key_size[added_count]
                )
                added_count = _c.mr_flat_add(batch, added_count, buffer)
            if buffer.count >= SPARE_ROWS and (buffer.count - SPARE_ROWS) // 2 >= self.limit:
                self.trim()

    cpdef trim(self):
        """Drops the rows beyond the limit from the writer's buffer."""
        cdef _c.mr_buckets_bound last
        if 0 < self.limit < self.writer.buffer.count:
            last = _c.mr_buckets_keep_first(&self.writer.buffer, self.limit)
            self.bound = (<const char *>last.key)[:last.len]


cdef class PairPacker(Sink):
    """Adds the ``(key bytes, value)`` pairs that the Python fallback creates from rows to a shuffle.

    Args:
        packer: packs every row that fits its layout, so that whether native code can read a row does not depend on the
            other rows of its batch.
    """

    cdef BucketWriter writer
    cdef ValueCodec codec
    cdef Scratch value
    cdef Sink rows
    cdef bint is_pair  # whether each value is (join side or sort key, row) instead of just the row

    def __init__(self, BucketWriter writer not None, ValueCodec codec not None, packer=None):
        self.writer = writer
        self.codec = codec
        self.value = Scratch()
        if packer is not None:
            self.rows = RowSink(range(len(packer.layout.types)), packer.layout.types, _raise_not_rows, packer.add)
            self.is_pair = packer.layout.role != "sorted"

    cdef int take(self, object element) except -1:
        """Adds a ``(key, value)`` pair to the shuffle.

        A row that matches the column types is packed in the native row format. Any other value is encoded by the codec.
        """
        cdef bytes key
        key, value = element
        row = value[1] if self.is_pair else value
        if self.rows is not None and type(row) is tuple:
            try:
                self.rows.take(row)
            except (NotRows, UnicodeEncodeError):
                pass
            else:
                self.rows.finish()
                return 0
        self.value.used = 0
        self.codec.encode(value, self.value)
        return self.writer.add(key, len(key), self.value.bytes, self.value.used)


def _raise_not_rows(column, value):
    """Raises NotRows. ``RowSink`` calls this for a value that does not fit its column's type."""
    raise NotRows


cdef int put_record(Scratch out, const uint8_t *key, size_t key_size, const uint8_t *value, size_t size) except -1:
    """Appends a record to ``out``: the key and the value, each preceded by its size as a varint."""
    cdef uint8_t *cursor = _c.mr_varint_put(reserve_scratch(out, key_size + size + _c.MR_RECORD_OVERHEAD + 8), key_size)
    _c.mr_bytes_copy(cursor, key, key_size)
    cursor = _c.mr_varint_put(cursor + key_size, size)
    _c.mr_bytes_copy(cursor, value, size)
    out.used = cursor + size - out.bytes
    return 0


cdef inline const uint8_t *record_ahead(const _c.mr_bucket_sorter *sorter, size_t index) noexcept:
    """Returns the address of the record to prefetch while entry ``index`` is processed.

    The caller issues the prefetch, because GCC drops a function that has no other effect.
    """
    return sorter.data + sorter.entries[min(index + PREFETCH_DISTANCE, sorter.count - 1)].at


cdef int unpack(RowLayout layout, const mr_flat_record *records, size_t count, bytearray targets,
                Columns out) except -1:
    """Decodes records into ``out``. ``targets`` has the output index of each column of the layout, or SKIP."""
    if _c.mr_flat_get(&layout.layout, records, count, <uint32_t *><uint8_t *>targets, out.column) != _c.MR_OK:
        raise CorruptionError("corrupt shuffle data: a row does not parse")
    return 0


cdef void clear(Columns columns, size_t rows) noexcept:
    """Resets the null flags and dictionaries of columns for :func:`unpack`, which sets flags but never clears them."""
    cdef uint32_t index
    for index in range(columns.count):
        columns.column[index].nulls = 0
        columns.column[index].dictionary = NULL
        memset(columns.column[index].null, 0, rows)


def tagged_blocks(BucketReader reader not None, layouts):
    """Yields blocks of sorted records, with each natively packed row re-encoded for the Python fallback to read."""
    cdef _c.mr_bucket_sorter *sorter = reader.sorter
    cdef Scratch block = Scratch()
    cdef Scratch key = Scratch()
    cdef Scratch tagged = Scratch()
    cdef mr_flat_record record
    cdef RowLayout layout
    cdef Columns row
    cdef const uint8_t *value
    cdef uint8_t *out
    cdef size_t index, size
    layouts_by_tag = {
        (<RowLayout?>row_layout).layout.tag: (row_layout, Columns(row_layout.types)) for row_layout in layouts
    }
    while reader.load():
        for index in range(sorter.count):
            record = mr_flat_record(sorter.data + sorter.entries[index].at, sorter.entries[index].len, 0)
            value = _c.mr_buckets_value(record.key + record.key_size, &size)
            if not size or value[0] < _c.MR_FLAT_TAG:
                # The fallback wrote this record, so it needs no conversion.
                put_record(block, record.key, record.key_size, value, size)
            elif (layout_and_row := layouts_by_tag.get(value[0] & ~_c.MR_FLAT_LOSSY)) is None:
                raise CorruptionError("corrupt shuffle data: a row has an unknown layout")
            else:
                layout, row = layout_and_row
                key.used = 0
                key.put(record.key, record.key_size)  # copied, because unpacking may modify the key in place
                clear(row, 1)
                unpack(layout, &record, 1, layout.in_place, row)
                out = reserve_scratch(tagged, _c.mr_rows_size_max(row.column, row.count, 0))
                size = _c.mr_rows_put(native_role(layout), row.column, row.count, 0, out) - out
                put_record(block, key.bytes, key.used, out, size)
            if block.used >= BLOCK_BYTES:
                yield (<const char *>block.bytes)[:block.used]
                block.used = 0
    if block.used:
        yield (<const char *>block.bytes)[:block.used]


cdef inline _c.mr_rows_use native_role(RowLayout layout) noexcept:
    """Returns a layout's role (right, left, sorted or grouped) as an ``mr_rows_use``."""
    if layout.layout.null_key:
        return <_c.mr_rows_use>(layout.layout.null_key - c"0")
    return _c.MR_ROWS_SORTED if layout.layout.count == len(layout.types) else _c.MR_ROWS_GROUPED


@cython.final
cdef class ShuffledRows:
    """Reads shuffled records as batches of rows in key order, for a sort or for a sort-merge join of two inputs.

    A batch ends at a fixed number of rows or amount of text. Its end does not depend on the loads (the groups of
    records that the reader sorts at once), because batch boundaries are visible in Parquet files.

    In a join, the right rows of a key come before its left rows. If a key spans loads, its right rows are copied to a
    buffer. If that grows too large, they are spilled and reread for each left row, which costs no more than writing the
    joined rows.

    Args:
        left: the layout of the left rows, or of the sorted rows.
        how: the join type, one of :data:`HOWS`, or empty for a sort.
        taken: the indices of the right columns that follow the left columns in the output.
        keys: ``(left index, right index)`` for each key column. An output row without a left row gets its key columns
            from the right row.
        spill: a :class:`mrcore.engine.rows.spilled_rows.SpilledRows`, for right rows beyond ``held_max`` bytes.

    Attributes:
        columns: the rows of the last batch.
    """

    cdef BucketReader reader
    cdef RowLayout left, right
    cdef readonly Columns columns
    cdef bytearray right_targets, unmatched_targets, left_only
    cdef list texts  # the buffers that the strings of the batch point into
    cdef bint keeps_left, keeps_right, is_semi_or_anti, is_semi, has_text, is_exhausted
    # The records of the batch that are not unpacked yet. `unmatched` has the right rows without a left row.
    cdef mr_flat_record[1024] lefts, rights, unmatched
    cdef size_t left_count, right_count, unmatched_count, rows, unpacked, copied
    # The right rows of the current key are entries of the current load, or else in `right_buffer`, or else in `spill`.
    cdef size_t next, first_right, right_rows, held_max
    cdef Scratch right_buffer
    cdef object spill, blocks
    cdef bint is_buffered, is_spilled, is_matched
    # The left row that is being paired with those right rows (its key is NULL if they are unmatched), and the position
    # of the next right row.
    cdef bint is_pairing
    cdef mr_flat_record current_left
    cdef size_t next_right
    cdef Scratch block

    def __init__(self, BucketReader reader not None, RowLayout left not None, RowLayout right=None, str how="",
                 taken=(), keys=(), spill=None, size_t held_max=0):
        if how not in HOWS or (right is None) != (how == ""):
            raise ValueError(
                f"invalid join type {how!r}: use '' without a right layout, or another of {HOWS} with one"
            )
        self.reader = reader
        self.left = left
        self.right = right
        self.spill = spill
        self.held_max = held_max
        self.is_semi_or_anti = how in ("semi", "anti")
        self.is_semi = how == "semi"
        self.keeps_left = how in ("left", "outer")
        self.keeps_right = how in ("right", "outer")
        self.columns = Columns([*left.types, *[right.types[index] for index in taken]])
        self.right_buffer = Scratch()
        self.has_text = any([_c.mr_type_is_text(self.columns.column[i].type) for i in range(self.columns.count)])
        if right is None:
            return
        # Map right columns to output columns. An unmatched right row also fills the left side's key columns.
        output_of = {index: output for output, index in enumerate(taken, len(left.types))}
        key_output_of = {index: output for output, index in keys if self.keeps_right and index not in output_of}
        if any([left.types[output] != right.types[index] for index, output in key_output_of.items()]):
            raise ValueError("the key columns of the inputs have different types")
        self.right_targets = pack_uint32_array([output_of.get(index, SKIP) for index in range(len(right.types))])
        self.unmatched_targets = pack_uint32_array(
            [output_of.get(index, key_output_of.get(index, SKIP)) for index in range(len(right.types))]
        )
        self.left_only = bytearray([output not in key_output_of.values() for output in range(len(left.types))])

    def read(self):
        """Reads the next batch into :attr:`columns`. Returns its number of rows, or 0 at the end.

        Raises:
            NotRows: a record is not a flat row, so the Python fallback must reread all records from the start.
            CorruptionError: a record does not parse.
        """
        cdef size_t text_bytes = 0
        cdef int reason = LIMIT_REACHED
        clear(self.columns, _c.MR_BATCH)
        self.rows = 0
        self.unpacked = 0
        self.copied = 0
        self.columns.rows = 0
        self.texts = []
        while self.rows < <size_t>_c.MR_BATCH and text_bytes < BATCH_TEXT_MAX and reason != END_OF_INPUT:
            if reason != LIMIT_REACHED:
                self.copy_text()
                if reason == NEED_LOAD:
                    self.load()
                else:
                    self.next_block()
            if self.right is None:
                reason = self.select_sorted(BATCH_TEXT_MAX - text_bytes)
            else:
                reason = self.select_joined(BATCH_TEXT_MAX - text_bytes)
            text_bytes += self.unpack()
        self.columns.rows = self.rows
        self.columns.owner = (self.texts, self.reader, self.right_buffer, self.block)
        return self.rows

    # ---- selecting the records of a batch

    cdef int select_sorted(self, size_t room) except -1:
        """Selects the next sorted records for the batch, and returns a ``stop_reason``.

        Their total size exceeds ``room`` bytes by at most one row.
        """
        cdef _c.mr_bucket_sorter *sorter = self.reader.sorter
        cdef size_t size = 0
        cdef size_t value_size
        cdef size_t row = self.rows
        cdef size_t index = self.next
        cdef size_t count = 0
        cdef size_t stop = min(sorter.count, index + _c.MR_BATCH - row)
        cdef const uint8_t *value
        cdef uint8_t *key
        while index < stop and size < room:
            value = record_ahead(sorter, index)
            _c.mr_bytes_prefetch(value)
            _c.mr_bytes_prefetch(value + 32)
            key = sorter.data + sorter.entries[index].at
            value = _c.mr_buckets_value(key + sorter.entries[index].len, &value_size)
            if value[0] < _c.MR_FLAT_TAG:
                raise NotRows
            self.lefts[count] = mr_flat_record(key, sorter.entries[index].len, row + count)
            size += value + value_size - key
            index = index + 1
            count = count + 1
        self.next = index
        self.left_count = count
        self.rows = row + count
        if index < sorter.count:
            return LIMIT_REACHED
        return END_OF_INPUT if self.is_exhausted else NEED_LOAD

    cdef int select_joined(self, size_t room) except -1:
        """Advances the merge join, selecting pairs of records for the batch, and returns a ``stop_reason``.

        The right rows of a key arrive first and are remembered. Each left row of that key is then paired with all of
        them. The total size of the selected records exceeds ``room`` bytes by at most one output row.
        """
        cdef _c.mr_bucket_sorter *sorter = self.reader.sorter
        cdef size_t size = 0, value_size
        cdef mr_flat_record record, no_row = mr_flat_record(NULL, 0, 0)
        cdef _c.mr_bucket_entry *entry
        cdef const uint8_t *value
        cdef const uint8_t *ahead
        while self.rows < <size_t>_c.MR_BATCH and size < room:
            # Finish pairing the current left row before reading another record.
            if self.is_pairing:
                if self.next_right_row(&record):
                    size += self.add(self.current_left, record)
                elif self.is_spilled:
                    return NEED_RIGHT_BLOCK
                else:
                    self.is_pairing = False
                continue
            entry = sorter.entries + self.next
            if self.next == sorter.count and not self.is_exhausted:
                return NEED_LOAD
            if self.right_rows and (self.next == sorter.count or entry.word):  # the key of the right rows has ended
                if self.keeps_right and not self.is_matched:
                    self.start_pairing(no_row)
                    continue
                if self.is_spilled:
                    self.spill.clear()
                self.right_rows = False
                self.is_matched = False
                self.is_buffered = False
                self.is_spilled = False
            if self.next == sorter.count:
                return END_OF_INPUT
            record = mr_flat_record(sorter.data + entry.at, entry.len, 0)
            value = _c.mr_buckets_value(record.key + record.key_size, &value_size)
            self.next += 1
            ahead = record_ahead(sorter, self.next)
            _c.mr_bytes_prefetch(ahead)
            _c.mr_bytes_prefetch(ahead + 48)
            if value[0] & ~_c.MR_FLAT_LOSSY == self.right.layout.tag:
                # A right row: remember it, unless its key is null and so matches nothing.
                if record.key[0] == self.right.layout.null_key:
                    size += self.add(no_row, record) if self.keeps_right else 0
                    continue
                if self.is_buffered:
                    self.buffer_right_row(self.next - 1)
                elif not self.right_rows:
                    self.first_right = self.next - 1
                self.right_rows += 1
            elif value[0] < _c.MR_FLAT_TAG:
                raise NotRows
            elif self.is_semi_or_anti or not self.right_rows:
                # A left row without right columns. A semi join keeps it if it has a match; an anti, left or outer join
                # keeps it if it has none.
                if (self.right_rows > 0) == self.is_semi if self.is_semi_or_anti else self.keeps_left:
                    size += self.add(record, no_row)
            elif self.right_rows == 1 and not self.is_buffered:
                # Fast path for a left row with exactly one match.
                entry = sorter.entries + self.first_right
                size += self.add(record, mr_flat_record(sorter.data + entry.at, entry.len, 0))
                self.is_matched = True
            else:
                self.start_pairing(record)
        return LIMIT_REACHED

    cdef inline size_t add(self, mr_flat_record left, mr_flat_record right) noexcept:
        """Adds a joined row to the batch, and returns an upper bound on its text size.

        A missing side has a NULL key.
        """
        cdef size_t size = 0, value_size
        left.row = self.rows
        right.row = self.rows
        self.rows += 1
        if left.key != NULL:
            self.lefts[self.left_count] = left
            self.left_count += 1
            _c.mr_buckets_value(left.key + left.key_size, &value_size)
            size = left.key_size + value_size
        if right.key == NULL:
            self.set_null(left.row, self.left.layout.count, self.columns.count, NULL)
            return size
        if left.key != NULL:
            self.rights[self.right_count] = right
            self.right_count += 1
        else:
            self.unmatched[self.unmatched_count] = right
            self.unmatched_count += 1
            self.set_null(right.row, 0, self.left.layout.count, self.left_only)
        _c.mr_buckets_value(right.key + right.key_size, &value_size)
        return size + right.key_size + value_size

    cdef void set_null(self, size_t row, uint32_t start, uint32_t stop, const uint8_t *is_chosen) noexcept:
        """Sets a row to null in the columns ``[start, stop)``, filtered by the optional mask ``is_chosen``."""
        cdef mr_column *column
        cdef uint32_t index
        for index in range(start, stop):
            if is_chosen != NULL and not is_chosen[index]:
                continue
            column = &self.columns.column[index]
            column.null[row] = 1
            column.nulls += 1
            if _c.mr_type_is_text(column.type):
                column.strings[row] = _c.mr_string(<const uint8_t *>b"", 0)
            else:
                column.numbers[row] = 0

    # ---- the right rows of a key ----------------------------------------------------------------

    cdef int start_pairing(self, mr_flat_record left) except -1:
        """Starts pairing a left row with the right rows of the current key, rewinding to the first right row."""
        self.current_left = left
        self.is_pairing = True
        self.is_matched = True
        self.next_right = 0
        if self.is_spilled:
            self.spill_right_buffer()
            self.blocks = self.spill.blocks()
            self.next_right = self.block.used
        return 0

    cdef inline bint next_right_row(self, mr_flat_record *record) except -1:
        """Stores the current key's next right row in ``record``. Returns False if no more are in memory."""
        cdef _c.mr_bucket_entry *entry
        cdef const uint8_t *key
        cdef const uint8_t *value
        cdef size_t key_size, size
        if not self.is_buffered:
            if self.next_right == self.right_rows:
                return False
            entry = self.reader.sorter.entries + self.first_right + self.next_right
            record[0] = mr_flat_record(self.reader.sorter.data + entry.at, entry.len, 0)
            self.next_right += 1
            return True
        cdef uint8_t *start = self.block.bytes if self.is_spilled else self.right_buffer.bytes
        cdef size_t used = self.block.used if self.is_spilled else self.right_buffer.used
        if self.next_right == used:
            return False
        if _c.mr_record_decode_bytes(start + self.next_right, start + used, &key, &key_size, &value, &size) == NULL:
            raise CorruptionError("a spilled row of a join does not parse")
        record[0] = mr_flat_record(<uint8_t *>key, key_size, 0)
        self.next_right = value + size - start
        return True

    cdef int next_block(self) except -1:
        """Reads the next block of spilled right rows, or ends the pairing if there is none."""
        cdef const uint8_t[::1] block = next(self.blocks, b"")
        self.block.used = 0
        self.next_right = 0
        self.is_pairing = block.shape[0] > 0
        if self.is_pairing:
            self.block.reserve(block.shape[0] + 8)
            self.block.put(&block[0], block.shape[0])
        return 0

    cdef int buffer_right_row(self, size_t index) except -1:
        """Copies the right row at sort entry ``index`` to ``right_buffer``, and spills that if it grows too large.

        Semi and anti joins copy nothing, because they only need to know that a right row exists.
        """
        cdef _c.mr_bucket_entry entry = self.reader.sorter.entries[index]
        cdef const uint8_t *key = self.reader.sorter.data + entry.at
        cdef size_t size
        cdef const uint8_t *value = _c.mr_buckets_value(key + entry.len, &size)
        if self.is_semi_or_anti:
            return 0
        put_record(self.right_buffer, key, entry.len, value, size)
        cdef size_t buffer_max = <size_t>BLOCK_BYTES if self.is_spilled else self.held_max
        if self.spill is not None and self.right_buffer.used > buffer_max:
            self.block = self.block or Scratch()
            self.is_spilled = True
            self.spill_right_buffer()
        return 0

    cdef int spill_right_buffer(self) except -1:
        """Writes the buffered right rows to the spill file in blocks, and empties the buffer."""
        cdef const uint8_t *key
        cdef const uint8_t *value
        cdef size_t start = 0
        cdef size_t offset = 0
        cdef size_t key_size, size
        cdef size_t records = 0
        while offset < self.right_buffer.used:
            offset = _c.mr_record_decode_bytes(
                self.right_buffer.bytes + offset, self.right_buffer.bytes + self.right_buffer.used, &key, &key_size,
                &value, &size,
            ) - self.right_buffer.bytes
            records += 1
            if offset - start >= BLOCK_BYTES or offset == self.right_buffer.used:
                self.spill.add((<const char *>self.right_buffer.bytes)[start:offset], records)
                start = offset
                records = 0
        self.right_buffer.used = 0
        return 0

    cdef int load(self) except -1:
        """Loads the next sorted records, after saving the current key's right rows, which the load overwrites."""
        cdef size_t index
        if self.right_rows and not self.is_buffered:
            self.is_buffered = True
            self.right_buffer.used = 0
            for index in range(self.first_right, self.first_right + self.right_rows):
                self.buffer_right_row(index)
        self.is_exhausted = not self.reader.load()
        self.next = 0
        return 0

    # ---- filling the columns --------------------------------------------------------------------

    cdef size_t unpack(self) except? 0:
        """Decodes the selected records into the columns. Returns the total size of their strings."""
        unpack(self.left, self.lefts, self.left_count, self.left.in_place, self.columns)
        if self.right is not None:
            unpack(self.right, self.rights, self.right_count, self.right_targets, self.columns)
            unpack(self.right, self.unmatched, self.unmatched_count, self.unmatched_targets, self.columns)
        self.left_count = 0
        self.right_count = 0
        self.unmatched_count = 0
        cdef size_t first = self.unpacked
        self.unpacked = self.rows
        return self.text_size(first)

    cdef size_t text_size(self, size_t first) noexcept:
        """Returns the total size of the strings in the batch, starting at row ``first``."""
        cdef size_t size = 0, row
        cdef uint32_t index
        cdef mr_column *column
        for index in range(self.columns.count if self.has_text else 0):
            column = &self.columns.column[index]
            if _c.mr_type_is_text(column.type):
                for row in range(first, self.rows):
                    size += column.strings[row].size
        return size

    cdef int copy_text(self) except -1:
        """Copies the strings of the batch out of the records, before the next load or block overwrites them."""
        cdef size_t row
        cdef uint32_t index
        cdef _c.mr_string *strings
        if not self.has_text or self.copied == self.rows:
            return 0
        text = PyBytes_FromStringAndSize(NULL, self.text_size(self.copied) + 8)
        cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(text)
        self.texts.append(text)
        for index in range(self.columns.count):
            if _c.mr_type_is_text(self.columns.column[index].type):
                strings = self.columns.column[index].strings
                for row in range(self.copied, self.rows):
                    _c.mr_bytes_copy(out, strings[row].at, strings[row].size)
                    strings[row].at = out
                    out += strings[row].size
        self.copied = self.rows
        return 0
