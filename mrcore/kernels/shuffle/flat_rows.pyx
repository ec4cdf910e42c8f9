"""The rows of a sort or a join in the distribution shuffle (``csrc/shuffle/mr_flat.h``): from columns to records, and
back.

Python functions write the rows that native code cannot process, under the same keys. If a reduce task meets one,
:class:`ShuffledRows` raises ``NotRows``, and functions read all rows through :func:`tagged_blocks`.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport mr_column, uint8_t, uint32_t
from mrcore.kernels.base.memory cimport Pages, Scratch, numbers_of, room_for
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.python.codec cimport ValueCodec
from mrcore.kernels.shuffle cimport _c
from mrcore.kernels.shuffle._c cimport mr_flat_record
from mrcore.kernels.shuffle.buckets cimport BucketReader, BucketWriter
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport number_of_type

from mrcore.kernels.python.rows import NotRows, RowSink

ROLES = ("right", "left", "sorted", "grouped")  # by their number in mr_rows.h
HOWS = ("", "inner", "left", "right", "outer", "semi", "anti")
LAYOUTS_MAX = 32  # of each role in a shuffle
SKIP = _c.MR_FLAT_SKIP

cdef enum:
    SCRATCH_BYTES = 64 << 10  # for the records of a batch, unless one needs more
    SPARE_ROWS = 1024         # that a sort with a limit collects before it drops any
    TEXT = 1 << 20            # bytes of text after which a batch ends
    AHEAD = 32                # entries ahead whose records are prefetched
    BLOCK = 128 << 10         # bytes of records

cdef enum need:  # why rows stopped coming
    ROOM, LOAD, RIGHT_BLOCK, NOTHING


cdef class RowLayout:
    """How the rows of one input are stored.

    Args:
        types: of their columns.
        role: one of :data:`ROLES`. Rows of groups are packed with their sort key as a last column, which is stored
            first and not unpacked (``csrc/groupby/mr_top_rows.h``).
        keys: ``(column, as_float, descends)`` for each column of the key.
        number: tells layouts of the same role apart.
    """

    def __init__(self, types, str role, keys, uint32_t number=0):
        cdef int side = ROLES.index(role)
        cdef bint is_sort = role == "sorted"
        cdef bint has_order = role == "grouped"
        self.types = tuple(types)
        self.role = role
        self.stored_types = (*self.types, "binary") if has_order else self.types
        if number >= LAYOUTS_MAX or any([not 0 <= column < len(self.types) for column, _, _ in keys]):
            raise ValueError(f"layout {number} with {len(self.types)} columns, and the key {keys}")
        self.parts = bytearray((len(keys) + 1) * sizeof(_c.mr_flat_part))
        cdef _c.mr_flat_part *parts = <_c.mr_flat_part *><uint8_t *>self.parts
        in_key = set()
        for index, (column, as_float, descends) in enumerate(keys):
            as_float = as_float and self.types[column] == "int"
            parts[index] = _c.mr_flat_part(column, as_float, is_sort and descends, is_sort,
                                           not is_sort and index + 1 == len(keys))
            if not as_float:
                in_key.add(column)
        in_key -= {column for column, as_float, _ in keys if as_float and self.types[column] == "int"}
        others = [column for column in range(len(self.types)) if column not in in_key]
        if has_order:
            others.insert(0, len(self.types))
        self.numbers = numbers_of([number_of_type(name) for name in self.stored_types])
        self.columns = numbers_of([*others, *sorted(in_key)])
        self.in_place = numbers_of([*range(len(self.types)), SKIP])
        self.layout = _c.mr_flat_layout(
            parts, <uint32_t *><uint8_t *>self.numbers, <uint32_t *><uint8_t *>self.columns, len(keys), len(others),
            len(self.stored_types), _c.MR_FLAT_TAG | number << 2 | (side == 1) << 1, 0 if side > 1 else c"0" + side,
        )


cdef class RowPacker:
    """Adds batches of rows to a shuffle.

    Args:
        limit: only so many rows are wanted, which are the first in the order of their keys; 0: all are.
    """

    cdef BucketWriter writer
    cdef readonly RowLayout layout
    cdef Pages scratch
    cdef _c.mr_flat_batch batch
    cdef size_t limit
    cdef bytes bound  # `limit` rows have keys up to this one; None: no such key is known

    def __init__(self, BucketWriter writer not None, RowLayout layout not None, size_t limit=0):
        self.writer = writer
        self.layout = layout
        self.limit = limit
        self.scratch = Pages(SCRATCH_BYTES)

    def add(self, Columns columns not None):
        """Adds a batch.

        Raises:
            RecordTooLarge: there is no room for a row.
        """
        cdef _c.mr_flat_batch *batch = &self.batch
        cdef _c.mr_buckets_buffer *buffer = &self.writer.buffer
        cdef size_t row = 0, added, want
        if columns.types != self.layout.stored_types:
            raise ValueError(f"columns of the types {columns.types}, and a layout of {self.layout.stored_types}")
        while row < columns.rows:
            if self.bound is not None:
                row = _c.mr_flat_skip(
                    &self.layout.layout, columns.column, row, columns.rows, self.bound, len(self.bound)
                )
            want = _c.mr_flat_put_keys(&self.layout.layout, columns.column, row, columns.rows,
                                       <uint8_t *>self.scratch.address, self.scratch.size, batch)
            self.scratch.reserve(want)
            row += batch.count
            if self.bound is not None:
                _c.mr_flat_keep_below(batch, self.bound, len(self.bound))
            _c.mr_flat_put_values(&self.layout.layout, columns.column, batch)
            added = _c.mr_flat_add(batch, 0, buffer)
            while added < batch.count:
                self.writer.make_room(
                    batch.key_size[added], batch.end[added] - batch.key[added] - batch.key_size[added]
                )
                added = _c.mr_flat_add(batch, added, buffer)
            if buffer.count >= SPARE_ROWS and (buffer.count - SPARE_ROWS) // 2 >= self.limit:
                self.trim()

    cpdef trim(self):
        """Drops the rows beyond the limit from the writer's buffer."""
        cdef _c.mr_buckets_bound last
        if 0 < self.limit < self.writer.buffer.count:
            last = _c.mr_buckets_keep_first(&self.writer.buffer, self.limit)
            self.bound = (<const char *>last.key)[:last.len]


cdef class PairPacker(Sink):
    """Adds the ``(key bytes, value)`` pairs that functions make of rows to a shuffle.

    Args:
        packer: takes the rows that fit its layout. So it does not depend on batches whether native code can read them.
    """

    cdef BucketWriter writer
    cdef ValueCodec codec
    cdef Scratch value
    cdef Sink rows
    cdef bint is_pair  # a side or a sort key stands before each row

    def __init__(self, BucketWriter writer not None, ValueCodec codec not None, packer=None):
        self.writer = writer
        self.codec = codec
        self.value = Scratch()
        if packer is not None:
            self.rows = RowSink(range(len(packer.layout.types)), packer.layout.types, _refuse, packer.add)
            self.is_pair = packer.layout.role != "sorted"

    cdef int take(self, object element) except -1:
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


def _refuse(column, value):
    raise NotRows


cdef int put_record(Scratch to, const uint8_t *key, size_t key_size, const uint8_t *value, size_t size) except -1:
    cdef uint8_t *at = _c.mr_varint_put(room_for(to, key_size + size + _c.MR_RECORD_OVERHEAD + 8), key_size)
    _c.mr_bytes_copy(at, key, key_size)
    at = _c.mr_varint_put(at + key_size, size)
    _c.mr_bytes_copy(at, value, size)
    to.used = at + size - to.bytes
    return 0


cdef inline const uint8_t *record_ahead(const _c.mr_bucket_sorter *sorter, size_t at) noexcept:
    """Returns what to prefetch. The caller does that, because GCC drops a function that has no other effect."""
    return sorter.data + sorter.entries[min(at + AHEAD, sorter.count - 1)].at


cdef int unpack(RowLayout layout, const mr_flat_record *records, size_t count, bytearray into, Columns to) except -1:
    if _c.mr_flat_get(&layout.layout, records, count, <uint32_t *><uint8_t *>into, to.column) != _c.MR_OK:
        raise CorruptionError("a row of a shuffle does not parse")
    return 0


cdef void clear(Columns columns, size_t rows) noexcept:
    """Prepares columns for :func:`unpack`, which writes the flags of nulls only if there are any."""
    cdef uint32_t index
    for index in range(columns.count):
        columns.column[index].nulls = 0
        columns.column[index].dictionary = NULL
        memset(columns.column[index].null, 0, rows)


def tagged_blocks(BucketReader reader not None, layouts):
    """Yields blocks of sorted records in which each flat row has become the value that functions write of it."""
    cdef _c.mr_bucket_sorter *sorter = reader.sorter
    cdef Scratch block = Scratch()
    cdef Scratch key = Scratch()
    cdef Scratch tagged = Scratch()
    cdef mr_flat_record record
    cdef RowLayout layout
    cdef Columns row
    cdef const uint8_t *value
    cdef uint8_t *out
    cdef size_t at, size
    known = {(<RowLayout?>one).layout.tag: (one, Columns(one.types)) for one in layouts}
    while reader.load():
        for at in range(sorter.count):
            record = mr_flat_record(sorter.data + sorter.entries[at].at, sorter.entries[at].len, 0)
            value = _c.mr_buckets_value(record.key + record.key_size, &size)
            if not size or value[0] < _c.MR_FLAT_TAG:
                put_record(block, record.key, record.key_size, value, size)
            elif (found := known.get(value[0] & ~_c.MR_FLAT_LOSSY)) is None:
                raise CorruptionError("a row of a shuffle has an unknown layout")
            else:
                layout, row = found
                key.used = 0
                key.put(record.key, record.key_size)  # which unpacking may change
                clear(row, 1)
                unpack(layout, &record, 1, layout.in_place, row)
                out = room_for(tagged, _c.mr_rows_room(row.column, row.count, 0))
                size = _c.mr_rows_put(use_of(layout), row.column, row.count, 0, out) - out
                put_record(block, key.bytes, key.used, out, size)
            if block.used >= BLOCK:
                yield (<const char *>block.bytes)[:block.used]
                block.used = 0
    if block.used:
        yield (<const char *>block.bytes)[:block.used]


cdef inline _c.mr_rows_use use_of(RowLayout layout) noexcept:
    if layout.layout.null_key:
        return <_c.mr_rows_use>(layout.layout.null_key - c"0")
    return _c.MR_ROWS_SORTED if layout.layout.count == len(layout.types) else _c.MR_ROWS_GROUPED


@cython.final
cdef class ShuffledRows:
    """Makes batches of the records of a sort, or joins those of two inputs, in the order of their keys.

    A batch ends after so many rows or so much text, whatever the loads are, because Parquet files show its end. The
    right rows of a key come before its left ones. If a key spans loads, they are held, or spilled and read again for
    each left row, which costs no more than to write the joined rows.

    Args:
        left: of the left rows, or of those that were sorted.
        how: one of :data:`HOWS`; empty: the rows were sorted.
        taken: indices of the right columns that follow the left ones.
        keys: of a key's columns, pairs of the index in left and in right rows. Where there is no left row, they come
            from the right one.
        spill: a :class:`mrcore.engine.rows.spilled_rows.SpilledRows`, for right rows beyond ``held_max`` bytes.

    Attributes:
        columns: the rows of the last batch.
    """

    cdef BucketReader reader
    cdef RowLayout left, right
    cdef readonly Columns columns
    cdef bytearray into_right, into_alone, left_only
    cdef list texts  # that strings of the batch point into
    cdef bint keeps_left, keeps_right, is_filter, wants_partner, has_text, is_over
    # The rows of the batch that are not unpacked yet.
    cdef mr_flat_record[1024] lefts, rights, alone
    cdef size_t left_count, right_count, alone_count, rows, unpacked, copied
    # The right rows of the present key: entries of the load, or else in `held`, or else in `spill`.
    cdef size_t next, first_right, right_rows, held_max
    cdef Scratch held
    cdef object spill, blocks
    cdef bint is_held, is_spilled, is_met
    # The left row that is being paired with them, or one without a key; and the next right row.
    cdef bint is_pairing
    cdef mr_flat_record partner
    cdef size_t next_right
    cdef Scratch block

    def __init__(self, BucketReader reader not None, RowLayout left not None, RowLayout right=None, str how="",
                 taken=(), keys=(), spill=None, size_t held_max=0):
        if how not in HOWS or (right is None) != (how == ""):
            raise ValueError(f"no join {how!r}")
        self.reader = reader
        self.left = left
        self.right = right
        self.spill = spill
        self.held_max = held_max
        self.is_filter = how in ("semi", "anti")
        self.wants_partner = how == "semi"
        self.keeps_left = how in ("left", "outer")
        self.keeps_right = how in ("right", "outer")
        self.columns = Columns([*left.types, *[right.types[index] for index in taken]])
        self.held = Scratch()
        self.has_text = any([_c.mr_type_is_text(self.columns.column[at].type) for at in range(self.columns.count)])
        if right is None:
            return
        places = {index: place for place, index in enumerate(taken, len(left.types))}
        met = {index: place for place, index in keys if self.keeps_right and index not in places}
        if any([left.types[place] != right.types[index] for index, place in met.items()]):
            raise ValueError("the key columns of the inputs have different types")
        self.into_right = numbers_of([places.get(index, SKIP) for index in range(len(right.types))])
        self.into_alone = numbers_of([places.get(index, met.get(index, SKIP)) for index in range(len(right.types))])
        self.left_only = bytearray([place not in met.values() for place in range(len(left.types))])

    def read(self):
        """Reads the next rows into :attr:`columns`. Returns how many; 0: there are no more.

        Raises:
            NotRows: functions must read the records, from the first on.
            CorruptionError: a record does not parse.
        """
        cdef size_t text = 0
        cdef int why = ROOM
        clear(self.columns, _c.MR_BATCH)
        self.rows = 0
        self.unpacked = 0
        self.copied = 0
        self.columns.rows = 0
        self.texts = []
        while self.rows < <size_t>_c.MR_BATCH and text < TEXT and why != NOTHING:
            if why != ROOM:
                self.copy_text()
                self.load() if why == LOAD else self.next_block()
            why = self.sort(TEXT - text) if self.right is None else self.join(TEXT - text)
            text += self.unpack()
        self.columns.rows = self.rows
        self.columns.owner = (self.texts, self.reader, self.held, self.block)
        return self.rows

    # ---- choosing records: each call ends before their bytes exceed `room` by more than a row -------------

    cdef int sort(self, size_t room) except -1:
        cdef _c.mr_bucket_sorter *sorter = self.reader.sorter
        cdef size_t size = 0
        cdef size_t value_size
        cdef size_t row = self.rows
        cdef size_t at = self.next
        cdef size_t count = 0
        cdef size_t stop = min(sorter.count, at + _c.MR_BATCH - row)
        cdef const uint8_t *value
        cdef uint8_t *key
        while at < stop and size < room:
            value = record_ahead(sorter, at)
            _c.mr_bytes_prefetch(value)
            _c.mr_bytes_prefetch(value + 32)
            key = sorter.data + sorter.entries[at].at
            value = _c.mr_buckets_value(key + sorter.entries[at].len, &value_size)
            if value[0] < _c.MR_FLAT_TAG:
                raise NotRows
            self.lefts[count] = mr_flat_record(key, sorter.entries[at].len, row + count)
            size += value + value_size - key
            at = at + 1
            count = count + 1
        self.next = at
        self.left_count = count
        self.rows = row + count
        return ROOM if at < sorter.count else NOTHING if self.is_over else LOAD

    cdef int join(self, size_t room) except -1:
        cdef _c.mr_bucket_sorter *sorter = self.reader.sorter
        cdef size_t size = 0, value_size
        cdef mr_flat_record record, none = mr_flat_record(NULL, 0, 0)
        cdef _c.mr_bucket_entry *entry
        cdef const uint8_t *value
        cdef const uint8_t *ahead
        while self.rows < <size_t>_c.MR_BATCH and size < room:
            if self.is_pairing:
                if self.take_right(&record):
                    size += self.add(self.partner, record)
                elif self.is_spilled:
                    return RIGHT_BLOCK
                else:
                    self.is_pairing = False
                continue
            entry = sorter.entries + self.next
            if self.next == sorter.count and not self.is_over:
                return LOAD
            if self.right_rows and (self.next == sorter.count or entry.word):  # their key has ended
                if self.keeps_right and not self.is_met:
                    self.pair(none)
                    continue
                if self.is_spilled:
                    self.spill.clear()
                self.right_rows = False
                self.is_met = False
                self.is_held = False
                self.is_spilled = False
            if self.next == sorter.count:
                return NOTHING
            record = mr_flat_record(sorter.data + entry.at, entry.len, 0)
            value = _c.mr_buckets_value(record.key + record.key_size, &value_size)
            self.next += 1
            ahead = record_ahead(sorter, self.next)
            _c.mr_bytes_prefetch(ahead)
            _c.mr_bytes_prefetch(ahead + 48)
            if value[0] & ~_c.MR_FLAT_LOSSY == self.right.layout.tag:
                if record.key[0] == self.right.layout.null_key:
                    size += self.add(none, record) if self.keeps_right else 0
                    continue
                if self.is_held:
                    self.hold(self.next - 1)
                elif not self.right_rows:
                    self.first_right = self.next - 1
                self.right_rows += 1
            elif value[0] < _c.MR_FLAT_TAG:
                raise NotRows
            elif self.is_filter or not self.right_rows:
                if (self.right_rows > 0) == self.wants_partner if self.is_filter else self.keeps_left:
                    size += self.add(record, none)
            elif self.right_rows == 1 and not self.is_held:
                entry = sorter.entries + self.first_right
                size += self.add(record, mr_flat_record(sorter.data + entry.at, entry.len, 0))
                self.is_met = True
            else:
                self.pair(record)
        return ROOM

    cdef inline size_t add(self, mr_flat_record left, mr_flat_record right) noexcept:
        """Adds a joined row, of which one side may be missing. Returns at least the size of its text."""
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
            self.alone[self.alone_count] = right
            self.alone_count += 1
            self.set_null(right.row, 0, self.left.layout.count, self.left_only)
        _c.mr_buckets_value(right.key + right.key_size, &value_size)
        return size + right.key_size + value_size

    cdef void set_null(self, size_t row, uint32_t start, uint32_t stop, const uint8_t *is_chosen) noexcept:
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

    cdef int pair(self, mr_flat_record left) except -1:
        self.partner = left
        self.is_pairing = True
        self.is_met = True
        self.next_right = 0
        if self.is_spilled:
            self.write_held()
            self.blocks = self.spill.blocks()
            self.next_right = self.block.used
        return 0

    cdef inline bint take_right(self, mr_flat_record *record) except -1:
        """Sets the next right row for the partner. Returns False if there is none in memory."""
        cdef _c.mr_bucket_entry *entry
        cdef const uint8_t *key
        cdef const uint8_t *value
        cdef size_t key_size, size
        if not self.is_held:
            if self.next_right == self.right_rows:
                return False
            entry = self.reader.sorter.entries + self.first_right + self.next_right
            record[0] = mr_flat_record(self.reader.sorter.data + entry.at, entry.len, 0)
            self.next_right += 1
            return True
        cdef uint8_t *start = self.block.bytes if self.is_spilled else self.held.bytes
        cdef size_t used = self.block.used if self.is_spilled else self.held.used
        if self.next_right == used:
            return False
        if _c.mr_record_decode_bytes(start + self.next_right, start + used, &key, &key_size, &value, &size) == NULL:
            raise CorruptionError("a spilled row of a join does not parse")
        record[0] = mr_flat_record(<uint8_t *>key, key_size, 0)
        self.next_right = value + size - start
        return True

    cdef int next_block(self) except -1:
        cdef const uint8_t[::1] block = next(self.blocks, b"")
        self.block.used = 0
        self.next_right = 0
        self.is_pairing = block.shape[0] > 0
        if self.is_pairing:
            self.block.reserve(block.shape[0] + 8)
            self.block.put(&block[0], block.shape[0])
        return 0

    cdef int hold(self, size_t at) except -1:
        """Copies a right row of the load. A filter needs to know only that there is one."""
        cdef _c.mr_bucket_entry entry = self.reader.sorter.entries[at]
        cdef const uint8_t *key = self.reader.sorter.data + entry.at
        cdef size_t size
        cdef const uint8_t *value = _c.mr_buckets_value(key + entry.len, &size)
        if self.is_filter:
            return 0
        put_record(self.held, key, entry.len, value, size)
        if self.spill is not None and self.held.used > (<size_t>BLOCK if self.is_spilled else self.held_max):
            self.block = self.block or Scratch()
            self.is_spilled = True
            self.write_held()
        return 0

    cdef int write_held(self) except -1:
        cdef const uint8_t *key
        cdef const uint8_t *value
        cdef size_t start = 0
        cdef size_t at = 0
        cdef size_t key_size, size
        cdef size_t records = 0
        while at < self.held.used:
            at = _c.mr_record_decode_bytes(self.held.bytes + at, self.held.bytes + self.held.used, &key, &key_size,
                                           &value, &size) - self.held.bytes
            records += 1
            if at - start >= BLOCK or at == self.held.used:
                self.spill.add((<const char *>self.held.bytes)[start:at], records)
                start = at
                records = 0
        self.held.used = 0
        return 0

    cdef int load(self) except -1:
        cdef size_t at
        if self.right_rows and not self.is_held:
            self.is_held = True
            self.held.used = 0
            for at in range(self.first_right, self.first_right + self.right_rows):
                self.hold(at)
        self.is_over = not self.reader.load()
        self.next = 0
        return 0

    # ---- filling the columns --------------------------------------------------------------------

    cdef size_t unpack(self) except? 0:
        """Unpacks the chosen records. Returns the size of their text."""
        unpack(self.left, self.lefts, self.left_count, self.left.in_place, self.columns)
        if self.right is not None:
            unpack(self.right, self.rights, self.right_count, self.into_right, self.columns)
            unpack(self.right, self.alone, self.alone_count, self.into_alone, self.columns)
        self.left_count = 0
        self.right_count = 0
        self.alone_count = 0
        cdef size_t first = self.unpacked
        self.unpacked = self.rows
        return self.text_size(first)

    cdef size_t text_size(self, size_t first) noexcept:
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
        """Copies the strings of the batch out of the records, before these are overwritten."""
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
