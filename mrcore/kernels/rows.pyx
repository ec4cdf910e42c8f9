# cython: language_level=3
"""Rows in a shuffle of functions (``csrc/mr_rows.h``): the pairs that functions would make of them, and back.

Native code writes and reads them at either side. If a value was written by functions because it is no plain row,
:class:`RowGroups` says so with :class:`NotRows`, and functions read all of them. :class:`RowSink` makes columns
of the rows that functions return.
"""
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.string cimport memcmp, memcpy

from mrcore.kernels cimport _c
from mrcore.kernels._c cimport int64_t, mr_column, uint8_t, uint32_t, uint64_t
from mrcore.kernels.best cimport BestBounds, BestRows
from mrcore.kernels.chain cimport Sink
from mrcore.kernels.codec cimport ValueCodec
from mrcore.kernels.columns cimport Columns
from mrcore.kernels.groups cimport Groups
from mrcore.kernels.memory cimport Scratch, numbers_of, room_for
from mrcore.kernels.pairs cimport PairWriter
from mrcore.kernels.value cimport count_of

USES = ("right", "left", "sorted", "grouped")  # by their number in mr_rows.h
HOWS = ("", "inner", "left", "right", "outer", "semi", "anti")
SKIP = _c.MR_ROWS_SKIP

cdef enum:
    TEXT = 1 << 20  # bytes of text after which a batch ends
    SINK_TEXT = 128 << 10  # the same for rows of functions
    PAIRS = 64  # that are made at a time
    PAIRS_BYTES = 32 << 10  # of keys, or of values, after which no further one is made


# A row on its way into a shuffle. Its key, sort key and value are in texts, from one offset to the next.
cdef struct pair:
    size_t row
    size_t key, order, end
    size_t value, value_end
    uint64_t *slot  # of the bounds

cdef size_t NO_ROW = <size_t>-1


class NotRows(Exception):
    """A value is no plain row: functions wrote it, and only they can read it."""


cdef class RowPairs:
    """Adds rows to a shuffle, each as a pair of its key and its values.

    Each step is taken for some dozens of rows before the next one. So their cache misses overlap, and no step reads bytes
    that are still on their way from the one before to the cache.

    Args:
        writer: takes the pairs.
        use: one of :data:`USES`: a side of a join, rows that are sorted, or rows of groups.
        keys: ``(column, as_float, descends)`` for each column of the key.
        order: the same, for the key by which rows of groups are sorted there.
        least: tells which keys are wanted, as :class:`mrcore.engine.shuffle.least_keys.LeastKeys` does; None: all.
        bounds: tells which rows of groups are wanted; None: all.
    """

    cdef PairWriter writer
    cdef bytearray order
    cdef uint32_t order_count
    cdef Scratch key_text, value_text
    cdef pair[PAIRS] pairs
    cdef BestBounds bounds
    cdef object least
    cdef bytes bound  # keys from this one on are not wanted; None: there is no such key
    cdef bytearray keys
    cdef uint32_t count, columns_least
    cdef _c.mr_rows_use use

    def __init__(self, PairWriter writer not None, str use, keys, order=(), least=None, BestBounds bounds=None):
        cdef int number = USES.index(use)
        self.writer, self.use, self.count = writer, <_c.mr_rows_use>number, len(keys)
        self.least, self.bounds = least, bounds
        self.order_count, self.key_text, self.value_text = len(order), Scratch(), Scratch()
        self.keys, self.order = self.keys_of(keys), self.keys_of(order)

    cdef bytearray keys_of(self, keys):
        cdef bytearray made = bytearray((len(keys) + 1) * sizeof(_c.mr_rows_key))
        cdef _c.mr_rows_key *key = <_c.mr_rows_key *><uint8_t *>made
        for index, (column, as_float, descends) in enumerate(keys):
            key[index] = _c.mr_rows_key(column, as_float, descends)
            self.columns_least = max(self.columns_least, <uint32_t>column + 1)
        return made

    def add(self, Columns columns not None):
        """Adds a batch.

        Raises:
            ValueError: the shuffle has keys of another type.
            RecordTooLarge: there is no room for a row.
        """
        cdef PairWriter writer = self.writer
        cdef size_t row = 0, count, added
        if columns.count < self.columns_least:
            raise IndexError(f"{columns.count} columns, and a key of column {self.columns_least - 1}")
        writer.keys.kinds = writer.keys.kinds or "b"
        if writer.keys.kinds != "b":
            raise ValueError("keys of rows are bytes, and the shuffle has others")
        while row < columns.rows:
            count = self.put_keys(columns, row)
            row += count
            count, added = self.keep_wanted(count), 0
            while added < count:
                added = self.add_pairs(added, self.put_values(columns, added, count))

    cdef size_t put_keys(self, Columns columns, size_t first) except 0:
        """Begins the pairs of the next rows. Returns how many."""
        cdef const _c.mr_rows_key *keys = <_c.mr_rows_key *><uint8_t *>self.keys
        cdef const _c.mr_rows_key *order = <_c.mr_rows_key *><uint8_t *>self.order
        cdef Scratch text = self.key_text
        cdef pair *made = self.pairs
        cdef size_t row = first, stop = min(first + PAIRS, columns.rows)
        cdef uint8_t *out
        text.used = 0
        while row < stop and text.used < PAIRS_BYTES:
            made.row, made.key = row, text.used
            out = room_for(text, _c.mr_rows_key_room(keys, self.count, columns.column, row))
            text.used += _c.mr_rows_put_key(self.use, keys, self.count, columns.column, row, out) - out
            made.order = text.used
            if self.use == _c.MR_ROWS_GROUPED:
                out = room_for(text, _c.mr_rows_key_room(order, self.order_count, columns.column, row))
                text.used += _c.mr_rows_put_key(_c.MR_ROWS_SORTED, order, self.order_count, columns.column, row,
                                                out) - out
            made.end = text.used
            made += 1
            row += 1
        return row - first

    cdef size_t keep_wanted(self, size_t count) except? 0:
        """Takes out the pairs that nobody wants. Returns how many are left."""
        cdef const uint8_t *text = self.key_text.bytes
        cdef pair *one
        cdef size_t index, kept = 0
        if self.least is None and self.bounds is None:
            return count
        for index in range(count):
            one = &self.pairs[index]
            if self.bounds is not None:
                one.slot = self.bounds.slot_of(text + one.key, one.order - one.key)
        for index in range(count):
            one = &self.pairs[index]
            if self.least is not None and not self.is_wanted(text + one.key, one.order - one.key):
                continue
            if self.bounds is not None and not self.bounds.take(one.slot, text + one.key, one.order - one.key,
                                                                text + one.order, one.end - one.order):
                continue
            self.pairs[kept] = one[0]
            kept += 1
        return kept

    cdef size_t put_values(self, Columns columns, size_t first, size_t count) except 0:
        """Writes the values of some pairs, from one on. Returns the index behind them."""
        cdef Scratch text = self.value_text
        cdef pair *one
        cdef size_t index = first, size
        cdef uint8_t *out
        text.used = 0
        while index < count and text.used < PAIRS_BYTES:
            one = &self.pairs[index]
            one.value, size = text.used, one.end - one.order
            out = room_for(text, size + _c.MR_ROWS_ORDER_MAX + _c.mr_rows_room(columns.column, columns.count, one.row))
            if self.use == _c.MR_ROWS_GROUPED:
                out = _c.mr_rows_put_order(self.key_text.bytes + one.order, size, out)
            text.used = _c.mr_rows_put(self.use, columns.column, columns.count, one.row, out) - text.bytes
            one.value_end = text.used
            index += 1
        return index

    cdef size_t add_pairs(self, size_t first, size_t stop) except 0:
        """Gives pairs to the writer. Returns ``stop``."""
        cdef pair *one
        cdef size_t index
        for index in range(first, stop):
            one = &self.pairs[index]
            self.writer.pairs += 1
            self.writer.add(self.key_text.bytes + one.key, one.order - one.key, self.value_text.bytes + one.value,
                            one.value_end - one.value)
        return stop

    cdef bint is_wanted(self, const uint8_t *key, size_t size) except -1:
        cdef size_t bound_size
        cdef int order
        if self.bound is not None:
            bound_size = len(self.bound)
            order = memcmp(key, <const char *>self.bound, min(size, bound_size))
            if order > 0 or (not order and size >= bound_size):
                return False
        if not self.least.take((<const char *>key)[:size]):
            return False
        self.bound = self.least.bound
        return True


cdef class RowGroups:
    """Makes rows of the pairs that :class:`RowPairs` wrote, in the order of their keys: sorted rows, or joined ones.

    Args:
        blocks: as of :class:`mrcore.kernels.groups.Groups`. The right rows of a key come before its left ones.
        left: types of the columns of left rows, or of those that were sorted.
        right: types of the columns of right rows.
        how: one of :data:`HOWS`; empty: the rows were sorted.
        taken: indices of the columns of right rows that come out, behind those of left rows.
        keys: of a key's columns, pairs of the index in left and in right rows. Where there is no left row, they come
            from the right one.
        best: how many rows are wanted of each group, whose rows have sort keys; 0: they have none.

    Attributes:
        columns: the rows of the last batch.
    """

    cdef Groups groups
    cdef readonly Columns columns
    cdef Scratch text, rights, left
    cdef bytearray into_left, into_right, into_alone, others
    cdef uint32_t left_count, right_count, other_count
    cdef size_t rows, next_right, right_rows, like
    cdef size_t shared  # bytes of text that several rows of the batch have in common, for each of them but the first
    cdef bint joins, keeps_left, keeps_right, takes_left, wants_partner
    cdef bint inside, met, alone
    cdef BestRows best

    def __init__(self, blocks, left, right=(), str how="", taken=(), keys=(), size_t best=0):
        if how not in HOWS:
            raise ValueError(f"no join {how!r}")
        left, right, taken = tuple(left), tuple(right), tuple(taken)
        self.groups = Groups(blocks)
        self.best = BestRows(best, ValueCodec(None, None)) if best else None
        self.text, self.rights, self.left = Scratch(), Scratch(), Scratch()
        self.text.reserve(1)
        self.joins, self.takes_left, self.wants_partner = how != "", how in ("semi", "anti"), how == "semi"
        self.keeps_left, self.keeps_right = how in ("left", "outer"), how in ("right", "outer")
        self.columns = Columns([*left, *[right[index] for index in taken]])
        self.left_count, self.right_count = len(left), len(right)
        places = {index: place for place, index in enumerate(taken, len(left))}
        self.into_left = numbers_of(range(len(left)))
        self.into_right = numbers_of([places.get(index, SKIP) for index in range(len(right))])
        met = {index: place for place, index in keys}
        self.into_alone = numbers_of([places.get(index, met.get(index, SKIP)) for index in range(len(right))])
        others = [place for place in range(len(left)) if place not in met.values()]
        self.others, self.other_count = numbers_of(others), len(others)

    def read(self):
        """Reads the next rows into :attr:`columns`. Returns how many; 0: there are no more.

        Raises:
            NotRows: functions must read the pairs, from the first on.
            CorruptionError: a record does not parse.
        """
        cdef mr_column *column
        cdef uint32_t index
        cdef size_t row
        self.rows = self.text.used = self.shared = 0
        self.like = NO_ROW
        for index in range(self.columns.count):
            self.columns.column[index].nulls = 0
        while self.rows < <size_t>_c.MR_BATCH and self.text.used + self.shared < TEXT and self.step():
            self.rows += 1
        for index in range(self.columns.count):
            column = &self.columns.column[index]
            if _c.mr_type_is_text(column.type):
                for row in range(self.rows):
                    column.strings[row].at = self.text.bytes + <size_t>column.strings[row].at
        self.columns.rows, self.columns.owner = self.rows, self.text
        return self.rows

    cdef bint step(self) except -1:
        """Adds a row. Returns False if there is none."""
        cdef const uint8_t *value
        cdef const uint8_t *end = NULL
        cdef _c.mr_rows_use side = _c.MR_ROWS_SORTED
        if self.best is not None:
            return self.step_best()
        while self.next_right == self.rights.used:  # else the next right row is due
            value = self.groups.next_value(&end) if self.inside else NULL
            if value == NULL:
                if not self.next_key():
                    return False
                continue
            if self.joins:
                value = _c.mr_rows_side(value, end, &side)
                if value == NULL:
                    raise NotRows
                if side == _c.MR_ROWS_RIGHT:
                    self.rights.put(value, end - value)
                    self.next_right = self.rights.used
                    self.right_rows += 1
                    continue
                self.met = True
                if self.takes_left and (self.rights.used > 0) != self.wants_partner:
                    continue
                if not self.takes_left and self.right_rows == 1:
                    self.take(value, end, self.left_count, self.into_left)
                    self.take_only_right()
                    return True
                if not self.takes_left and self.rights.used:
                    self.left.used = self.next_right = 0
                    self.left.put(value, end - value)
                    break
                if not self.takes_left and not self.keeps_left:
                    continue
            self.take(value, end, self.left_count, self.into_left)
            self.leave_out(NULL, self.left_count, self.columns.count)
            return True
        self.take_right()
        return True

    cdef bint step_best(self) except -1:
        """Adds the next of the rows that are wanted of a group, which are in ``rights``."""
        cdef const uint8_t *key
        cdef const uint8_t *end
        cdef const uint8_t *at
        cdef size_t size
        while self.next_right == self.rights.used:
            if not self.groups.next_group():
                return False
            self.rights.used = self.next_right = 0
            self.best.put_states(self.groups, self.rights)
        end = self.rights.bytes + self.rights.used
        at = _c.mr_rows_order(self.rights.bytes + self.next_right, end, &key, &size)
        self.next_right = self.take(at, end, self.left_count, self.into_left) - self.rights.bytes
        return True

    cdef bint next_key(self) except -1:
        """Goes on to the right rows that met no left one, if they are wanted, or else to the next key."""
        if self.inside and self.keeps_right and not self.met and self.rights.used:
            self.inside, self.alone, self.next_right = False, True, 0
            return True
        self.rights.used = self.next_right = self.right_rows = 0
        self.like = NO_ROW
        self.met = self.alone = False
        self.inside = self.groups.next_group()
        return self.inside

    cdef int take_only_right(self) except -1:
        """Adds the only right row of a key to a left one. Most joins have many rows that are alike in this."""
        cdef mr_column *column
        cdef uint32_t index
        if self.like == NO_ROW:
            self.take(self.rights.bytes, self.rights.bytes + self.rights.used, self.right_count, self.into_right)
            self.like = self.rows
            return 0
        for index in range(self.left_count, self.columns.count):
            column = &self.columns.column[index]
            column.null[self.rows] = column.null[self.like]
            column.nulls += column.null[self.like]
            if _c.mr_type_is_text(column.type):
                column.strings[self.rows] = column.strings[self.like]
                self.shared += column.strings[self.like].size
            else:
                column.numbers[self.rows] = column.numbers[self.like]
        return 0

    cdef int take_right(self) except -1:
        """Adds the next right row, with the left one if there is one."""
        cdef const uint8_t *at = self.rights.bytes + self.next_right
        cdef const uint8_t *end = self.rights.bytes + self.rights.used
        if self.alone:
            self.leave_out(<const uint32_t *><uint8_t *>self.others, 0, self.other_count)
        else:
            self.take(self.left.bytes, self.left.bytes + self.left.used, self.left_count, self.into_left)
        end = self.take(at, end, self.right_count, self.into_alone if self.alone else self.into_right)
        self.next_right = end - self.rights.bytes
        return 0

    cdef const uint8_t *take(self, const uint8_t *at, const uint8_t *end, uint32_t count, bytearray into) except NULL:
        """Reads a row into the columns, and returns the byte after it."""
        room_for(self.text, end - at)
        at = _c.mr_rows_get(at, end, count, <const uint32_t *><uint8_t *>into, self.columns.column, self.rows,
                            self.text.bytes, &self.text.used)
        if at == NULL:
            raise NotRows
        return at

    cdef void leave_out(self, const uint32_t *places, uint32_t start, uint32_t stop) noexcept:
        """Sets some columns of a row to null."""
        cdef mr_column *column
        cdef uint32_t index
        for index in range(start, stop):
            column = &self.columns.column[index if places == NULL else places[index]]
            column.null[self.rows] = 1
            column.nulls += 1
            if _c.mr_type_is_text(column.type):
                column.strings[self.rows] = _c.mr_string(NULL, 0)
            else:
                column.numbers[self.rows] = 0


cdef class RowSink(Sink):
    """Copies rows into a batch of columns.

    A row that raises leaves nothing behind.

    Args:
        names: under which a row has the value of each column: keys of a dict, or indices of a tuple.
        convert: gets the index of a column and a value of another class, and returns it as the column's type or raises.
        flush: gets each batch, which is valid until it returns.

    Attributes:
        rows: how many were taken so far.
    """

    cdef Columns columns
    cdef tuple names
    cdef object convert, flush
    cdef Scratch text
    cdef size_t held
    cdef readonly size_t rows

    def __init__(self, names, types, convert, flush):
        self.names, self.columns, self.text = tuple(names), Columns(types), Scratch()
        self.convert, self.flush = convert, flush
        if len(self.names) != len(self.columns.types):
            raise ValueError(f"{len(self.names)} names of {self.columns.count} columns")

    cdef int take(self, object element) except -1:
        cdef uint32_t index
        cdef mr_column *column
        for index in range(self.columns.count):
            column = &self.columns.column[index]
            value = element[self.names[index]]
            if not self.put(column, value) and not self.put(column, self.convert(index, value)):
                raise TypeError(f"{self.names[index]!r} must be {self.columns.types[index]}, got {value!r}")
        self.held += 1
        self.rows += 1
        if self.held == _c.MR_BATCH or self.text.used >= SINK_TEXT:
            self.finish()
        return 0

    cdef int put(self, mr_column *column, object value) except -1:
        """Writes a value into the next row. Returns whether it is of the column's type."""
        cdef const char *text = NULL
        cdef Py_ssize_t size = 0
        cdef int64_t number = 0
        cdef int overflow = 0
        cdef double real
        column.null[self.held] = value is None
        if _c.mr_type_is_text(column.type):
            if column.type == _c.MR_TYPE_STRING and type(value) is str:
                text = PyUnicode_AsUTF8AndSize(value, &size)
            elif column.type == _c.MR_TYPE_BINARY and type(value) is bytes:
                text, size = <bytes>value, len(<bytes>value)
            elif value is not None:
                return False
            # The text may move as it grows, so a string has its offset until the batch is complete.
            column.strings[self.held] = _c.mr_string(<const uint8_t *>self.text.used, size)
            if size:
                self.text.put(<const uint8_t *>text, size)
            return True
        if column.type == _c.MR_TYPE_INT and type(value) is int:
            number = PyLong_AsLongLongAndOverflow(value, &overflow)
        elif column.type == _c.MR_TYPE_FLOAT and type(value) is float:
            real = value
            memcpy(&number, &real, sizeof(number))
        elif column.type == _c.MR_TYPE_BOOL and type(value) is bool:
            number = value is True
        elif value is not None and count_of(value, &number) != <int>column.type:
            return False
        column.numbers[self.held] = <uint64_t>number
        return not overflow

    cpdef finish(self):
        """Flushes the rows that it holds."""
        cdef size_t row, rows = self.held
        cdef uint32_t index
        cdef mr_column *column
        room_for(self.text, 1)
        self.held = self.text.used = 0
        for index in range(self.columns.count):
            column = &self.columns.column[index]
            column.nulls = 0
            for row in range(rows):
                column.nulls += column.null[row]
            if _c.mr_type_is_text(column.type):
                for row in range(rows):
                    column.strings[row].at = self.text.bytes + <size_t>column.strings[row].at
        self.columns.rows = rows
        if rows:
            self.flush(self.columns)
