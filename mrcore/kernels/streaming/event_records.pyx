# cython: boundscheck=False, wraparound=False, cdivision=True
"""Encodes rows and timers as events (records that sort by time), and buffers the output of keyed operators.

The sort buffers in a stream's state store events in this format. A word is 8 big-endian bytes, and a time has its sign
bit inverted::

    event    := a bytes record (csrc/shuffle/mr_record.h) whose key is  time:word order
                and whose value is  hash:word kind:u8 length key row
    order    := input:u8 tie           a row
              | FE input:u8 tie        the check whether a row has found a match in a join
              | FF key                 the wake-up of a key that has timers
    tie      := position:word count:u32      a source's row: its partition and batch, and its index among their rows
              | ordered*                     another operator's row: the values by which that operator orders its rows
              | ordered* position:word count:u32      likewise, if several rows may have the same values
    key      := ordered*
    ordered  := 00 | 01 word | 01 bytes 00 00      null, a number, a string in which 00 is written as 00 FF
    row      := nulls value*           one null bit for each column, then the non-null values
    value    := 8 bytes, little-endian | length bytes

In an as-of join, a right row that deletes its key has an empty ``row``. A late right row has its watermark plus one as
``time``, and its own time as a word before ``row``.

No two rows have the same time and order, and neither value depends on which worker read the rows, or when.
"""
cimport cython
from libc.string cimport memcpy, memset

from array import array

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport mr_string
from mrcore.kernels.base.memory cimport pack_uint32_array, reserve_scratch
from mrcore.kernels.shuffle._c cimport mr_varint_get, mr_varint_put
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, Record, RecordBuffer, get_time, get_word, put_time, put_word, read_record,
)

INPUTS_MAX = PARTNER_CHECK_TAG

cdef uint64_t SIGN = <uint64_t>1 << 63
cdef uint64_t INFINITY_BITS = <uint64_t>0x7FF << 52
cdef uint64_t NAN_BITS = <uint64_t>0xFFF << 51


cdef int raise_corrupt() except -1:
    raise CorruptionError("corrupt keyed state: a row does not parse")


cdef inline bint is_null(const mr_column *column, size_t row) noexcept nogil:
    return column.nulls and column.null[row]


# ---- keys

cdef inline uint64_t ordered_bits(mr_type kind, uint64_t bits) noexcept nogil:
    """Maps the bits of a number to a word whose unsigned order is the numeric order.

    -0.0 is normalized to 0.0, and all NaNs to a single NaN.
    """
    if kind != _c.MR_TYPE_FLOAT:
        return bits ^ SIGN
    if bits == SIGN:
        bits = 0
    elif bits & ~SIGN > INFINITY_BITS:
        bits = NAN_BITS
    return ~bits if bits & SIGN else bits ^ SIGN


cdef bint put_ordered(Scratch out, Columns batch, const uint32_t *columns, size_t count, size_t row) except -1:
    """Appends the given columns of a row to ``out`` as a normalized key. Returns whether any of them is null."""
    cdef const mr_column *column
    cdef mr_string text
    cdef uint8_t *cursor
    cdef size_t index, byte
    cdef bint has_null = False
    for index in range(count):
        column = &batch.column[columns[index]]
        if is_null(column, row):
            reserve_scratch(out, 1)[0] = 0
            out.used += 1
            has_null = True
            continue
        if not _c.mr_type_is_text(column.type):
            cursor = reserve_scratch(out, 1 + WORD)
            cursor[0] = 1
            out.used = put_word(cursor + 1, ordered_bits(column.type, column.numbers[row])) - out.bytes
            continue
        text = column.strings[row]
        cursor = reserve_scratch(out, 2 * text.size + 3)
        cursor[0] = 1
        cursor += 1
        # Escape 00 as 00 FF without a branch: always write the FF, and keep it only after a zero byte.
        for byte in range(text.size):
            cursor[0] = text.at[byte]
            cursor[1] = 0xFF
            cursor += 1 + (text.at[byte] == 0)
        cursor[0] = 0
        cursor[1] = 0
        out.used = cursor + 2 - out.bytes
    return has_null


cdef object key_object(const uint8_t *key, size_t size, Columns scratch):
    """Decodes a normalized key to the object that user functions get: one value, or a tuple for several columns.

    ``scratch`` has the types of the key columns. Its first row is overwritten.
    """
    cdef const uint8_t *end = key + size
    cdef const uint8_t *start
    cdef mr_column *column
    cdef uint64_t bits
    cdef uint32_t index
    cdef bytes text
    values = []
    scratch.rows = 1
    for index in range(scratch.count):
        column = &scratch.column[index]
        if key == end:
            raise_corrupt()
        column.null[0] = not key[0]
        column.nulls = column.null[0]
        key += 1
        if not column.nulls and _c.mr_type_is_text(column.type):
            # A string ends with 00 00, and 00 FF is an escaped zero byte.
            start = key
            while end - key >= 2 and (key[0] or key[1]):
                key += 1 if key[0] else 2
            if end - key < 2:
                raise_corrupt()
            text = (<const char *>start)[:key - start].replace(b"\0\xFF", b"\0")
            column.strings[0] = mr_string(<const uint8_t *><const char *>text, len(text))
            key += 2
        elif not column.nulls:
            if end - key < WORD:
                raise_corrupt()
            bits = get_word(key)
            # The inverse of ordered_bits().
            column.numbers[0] = ~bits if column.type == _c.MR_TYPE_FLOAT and not bits & SIGN else bits ^ SIGN
            key += WORD
        values += scratch.values(index)
    scratch.rows = 0
    return values[0] if len(values) == 1 else tuple(values)


# ---- rows

cdef inline size_t row_size_bound(Columns batch, const uint32_t *columns, size_t count, size_t row) noexcept:
    """Returns an upper bound on the bytes that :func:`put_row` writes for a row."""
    cdef size_t index, size = count // 8 + 1 + count * VARINT_MAX
    cdef const mr_column *column
    for index in range(count):
        column = &batch.column[columns[index]]
        if _c.mr_type_is_text(column.type) and not is_null(column, row):
            size += column.strings[row].size
    return size


cdef inline uint8_t *put_row(uint8_t *out, Columns batch, const uint32_t *columns, size_t count, size_t row) noexcept:
    """Encodes the given columns of a row as a null bitmap and the non-null values. Returns the end of the output."""
    cdef uint8_t *nulls = out
    cdef const mr_column *column
    cdef size_t index
    memset(nulls, 0, count // 8 + 1)
    out += count // 8 + 1
    for index in range(count):
        column = &batch.column[columns[index]]
        if is_null(column, row):
            nulls[index // 8] |= 1 << index % 8
        elif not _c.mr_type_is_text(column.type):
            memcpy(out, &column.numbers[row], 8)
            out += 8
        else:
            out = mr_varint_put(out, column.strings[row].size)
            if column.strings[row].size:
                memcpy(out, column.strings[row].at, column.strings[row].size)
                out += column.strings[row].size
    return out


cdef int read_row(const uint8_t *cursor, size_t size, mr_column *columns, uint32_t count, size_t row) except -1:
    """Decodes an encoded row into index ``row`` of ``columns``. A ``size`` of 0 decodes to a row of nulls.

    The strings point into the encoded row. The caller must reset each column's ``nulls`` to 0 before the first row.
    """
    cdef const uint8_t *nulls = cursor
    cdef const uint8_t *end = cursor + size
    cdef mr_column *column
    cdef uint64_t length = 0
    cdef uint32_t index
    if size:
        if size < count // 8 + 1:
            raise_corrupt()
        cursor += count // 8 + 1
    for index in range(count):
        column = &columns[index]
        column.null[row] = not size or nulls[index // 8] >> index % 8 & 1
        if column.null[row]:
            column.nulls += 1
            if _c.mr_type_is_text(column.type):
                column.strings[row] = mr_string(nulls, 0)
            else:
                column.numbers[row] = 0
        elif _c.mr_type_is_text(column.type):
            cursor = mr_varint_get(cursor, end, &length)
            if cursor == NULL or length > <uint64_t>(end - cursor):
                raise_corrupt()
            column.strings[row] = mr_string(cursor, length)
            cursor += length
        else:
            if end - cursor < 8:
                raise_corrupt()
            memcpy(&column.numbers[row], cursor, 8)
            cursor += 8
    if cursor != end:
        raise_corrupt()
    return 0


# ---- events

cdef const uint8_t *read_event(const uint8_t *cursor, const uint8_t *end, Event *event) except NULL:
    """Decodes the record at ``cursor`` into ``event``, and returns a pointer to the next record."""
    cdef Record record
    cdef uint64_t size = 0
    cursor = read_record(cursor, end, &record)
    end = record.value + record.value_size
    if record.value_size < WORD + 2 or record.key_size == WORD:
        raise_corrupt()
    event.time = get_time(record.key)
    event.order = record.key + WORD
    event.order_size = record.key_size - WORD
    event.hash = get_word(record.value)
    event.kind = record.value[WORD] & ~NULL_KEY
    event.has_null_key = record.value[WORD] & NULL_KEY
    event.key = mr_varint_get(record.value + WORD + 1, end, &size)
    if event.key == NULL or size > <uint64_t>(end - event.key) or event.kind > LATE_VERSION:
        raise_corrupt()
    event.key_size = size
    event.row = event.key + size
    event.row_size = end - event.row
    return cursor


@cython.final
cdef class EventWriter:
    """Encodes the rows of one input of a keyed operator as events.

    Args:
        types: the column types of a batch.
        times: the indices of two columns: the row's event time, and the watermark before the row.
        key, row: the indices of the key columns, and of the columns that the operator receives.
        order: the indices of the columns that order rows of equal time. If empty, their input positions do.
        number: the input's number, which is the first tie-breaker for rows of equal time.
        side: 1 for the right side of a join, otherwise 0.
        is_taken: whether to write an event for the row itself. If False, only its match check is written.
        check_after: how many microseconds after a row's time to check whether it has a match, or None for no check.
        grace: how many microseconds a right row of an as-of join may be late and still become an event.
        deleted: the index of the bool column that marks such a row as a deletion of its key, or -1 for none.

    Attributes:
        late: the number of rows whose time was at or before their watermark.
        breaks_ties: whether input positions break ties between rows that are equal in the ``order`` columns.
    """

    cdef tuple types
    cdef bytearray key, row, order
    cdef size_t key_count, row_count, order_count
    cdef uint32_t time, watermark
    cdef uint8_t number, side
    cdef bint is_taken, is_checked
    cdef int64_t check_after, grace
    cdef int deleted
    cdef uint64_t position
    cdef uint32_t count  # number of rows encoded so far at `position`
    cdef Scratch record_key, value
    cdef public size_t late
    cdef public bint breaks_ties

    def __init__(self, types, times, key, row, order, uint8_t number, uint8_t side=0, *, bint is_taken=True,
                 check_after=None, int64_t grace=0, int deleted=-1):
        self.types = tuple(types)
        if not all(0 <= index < len(self.types) for index in (*times, *key, *row, *order)):
            raise IndexError(
                f"a time, key, row or order column index is out of range for columns of {self.types}"
            )
        if [self.types[index] for index in times] != ["int", "int"] or number >= PARTNER_CHECK_TAG or side > 1:
            raise ValueError(
                f"invalid input {number} of side {side} with columns of {self.types}: the input number must be below "
                f"{INPUTS_MAX}, the side 0 or 1, and both time columns int"
            )
        if deleted >= len(self.types) or (deleted >= 0 and self.types[deleted] != "bool"):
            raise ValueError(f"the deletion marker, column {deleted} of {self.types}, is not a bool")
        self.grace = grace
        self.deleted = deleted
        self.time, self.watermark = times
        self.key = pack_uint32_array(key)
        self.key_count = len(key)
        self.row = pack_uint32_array(row)
        self.row_count = len(row)
        self.order = pack_uint32_array(order)
        self.order_count = len(order)
        self.number = number
        self.side = side
        self.is_taken = is_taken
        self.is_checked = check_after is not None
        self.check_after = check_after or 0
        self.record_key = Scratch()
        self.value = Scratch()

    def add(self, Columns batch not None, uint64_t position, RecordBuffer rows not None, RecordBuffer checks not None):
        """Encodes each row of a batch as an event, a record that sorts by time, and adds it to ``rows``.

        If a join must check later whether the row has found a match, an event for that check is added to ``checks``.
        The buffers are separate so that each stays nearly sorted.

        Args:
            position: the batch's place in the input. It increases in the order of a source's partitions and their
                records. Several batches may share a position.
        """
        cdef const int64_t *times
        cdef const int64_t *watermarks
        cdef size_t row
        cdef bint is_late
        if batch.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {batch.types}")
        if position != self.position:
            self.position = position
            self.count = 0
        times = <const int64_t *>batch.column[self.time].numbers
        watermarks = <const int64_t *>batch.column[self.watermark].numbers
        for row in range(batch.rows):
            is_late = times[row] <= watermarks[row]
            if is_late:
                self.late += 1
                if add_time(times[row], self.grace) <= watermarks[row]:
                    continue
            self.encode_record_key(batch, row)
            self.encode_value(batch, row, is_late)
            if self.is_taken:  # a row has no tag byte, so its record key starts one byte later
                put_time(self.record_key.bytes + 1, watermarks[row] + 1 if is_late else times[row])
                memcpy(rows.begin(self.record_key.bytes + 1, self.record_key.used - 1, self.value.used),
                       self.value.bytes, self.value.used)
            if self.is_checked:
                put_time(self.record_key.bytes, add_time(times[row], self.check_after))[0] = PARTNER_CHECK_TAG
                self.value.bytes[WORD] += PARTNER_CHECK
                memcpy(checks.begin(self.record_key.bytes, self.record_key.used, self.value.used), self.value.bytes,
                       self.value.used)

    cdef int encode_record_key(self, Columns batch, size_t row) except -1:
        """Writes a row's tie-breaking bytes to ``record_key``, leaving space before them for a time and a tag byte."""
        cdef uint8_t *out
        self.record_key.used = 0
        out = reserve_scratch(self.record_key, 2 + 3 * WORD) + WORD + 1
        out[0] = self.number
        self.record_key.used = WORD + 2
        if self.order_count:
            put_ordered(self.record_key, batch, <const uint32_t *><char *>self.order, self.order_count, row)
            if not self.breaks_ties:
                return 0
        put_word(put_word(reserve_scratch(self.record_key, 2 * WORD), self.position), <uint64_t>self.count << 32)
        self.record_key.used += WORD + 4
        self.count += 1
        return 0

    cdef int encode_value(self, Columns batch, size_t row, bint is_late) except -1:
        """Encodes the value of a row's event into ``value``: the key's hash, the event kind, the key and the row."""
        cdef const uint32_t *columns = <const uint32_t *><char *>self.row
        cdef size_t start = WORD + 2  # the offset of the key, assuming that its length fits in one byte
        cdef size_t key_size
        cdef uint8_t *out
        cdef bytes long_key
        self.value.used = 0
        reserve_scratch(self.value, start + VARINT_MAX)
        self.value.used = start
        has_null = put_ordered(self.value, batch, <const uint32_t *><char *>self.key, self.key_count, row)
        key_size = self.value.used - start
        put_word(self.value.bytes, _c.mr_hash_xxh3(self.value.bytes + start, key_size, 0))
        self.value.bytes[WORD] = (LATE_VERSION if is_late else ROW + self.side) + (NULL_KEY if has_null else 0)
        if key_size < 0x80:
            self.value.bytes[WORD + 1] = <uint8_t>key_size
        else:
            # The length needs more than one byte, so move the key.
            long_key = (<const char *>self.value.bytes + start)[:key_size]
            self.value.used = mr_varint_put(self.value.bytes + WORD + 1, key_size) - self.value.bytes
            self.value.put(long_key, key_size)
        if is_late:
            put_time(reserve_scratch(self.value, WORD), <int64_t>batch.column[self.time].numbers[row])
            self.value.used += WORD
        if self.deleted >= 0 and batch.column[self.deleted].numbers[row]:
            return 0
        out = reserve_scratch(self.value, row_size_bound(batch, columns, self.row_count, row))
        self.value.used = put_row(out, batch, columns, self.row_count, row) - self.value.bytes
        return 0


def with_columns(bytes events not None, types, places):
    """Re-encodes the rows of sorted events with a new list of columns, and returns the events.

    Args:
        types: the current column types.
        places: for each new column, the index of the old column, or -1 to fill it with nulls.
    """
    # The extra last column is always null. It is the source of the columns that did not exist before.
    cdef Columns batch = Columns((*types, "int"))
    cdef uint32_t index, count = batch.count - 1
    cdef bytes source_indices = array(
        "I", [range(count)[place] if place >= 0 else count for place in places]
    ).tobytes()
    cdef const uint32_t *columns = <const uint32_t *><char *>source_indices
    cdef size_t column_count = len(places)
    cdef const uint8_t *cursor = events
    cdef const uint8_t *end = cursor + len(events)
    cdef Scratch value = Scratch()
    cdef RecordBuffer rewritten = RecordBuffer()
    cdef Record record
    cdef Event event
    cdef uint8_t *out
    batch.column[count].nulls = 1
    batch.column[count].null[0] = 1
    while cursor < end:
        read_record(cursor, end, &record)
        cursor = read_event(cursor, end, &event)
        for index in range(count):
            batch.column[index].nulls = 0
        read_row(event.row, event.row_size, batch.column, count, 0)
        value.used = 0
        value.put(record.value, event.row - record.value)
        out = reserve_scratch(value, row_size_bound(batch, columns, column_count, 0))
        value.used = put_row(out, batch, columns, column_count, 0) - value.bytes
        memcpy(rewritten.begin(record.key, record.key_size, value.used), value.bytes, value.used)
    return b"".join(rewritten.take_sorted(len(events) + 1))


# ---- results

cdef inline uint8_t *put_sized(uint8_t *out, const uint8_t *data, size_t size) noexcept nogil:
    """Writes ``size`` as a varint, followed by the data. Returns the end of the output."""
    out = mr_varint_put(out, size)
    if size:
        memcpy(out, data, size)
    return out + size


cdef inline const uint8_t *get_sized(const uint8_t *cursor, mr_string *text) noexcept nogil:
    """Reads a size-prefixed string into ``text``, without bounds checks. Returns a pointer to the byte after it."""
    cdef uint64_t size = 0
    text.at = mr_varint_get(cursor, cursor + VARINT_MAX, &size)
    text.size = size
    return text.at + size


cdef class OutputRows:
    """Buffers the output rows of a keyed operator until they are passed downstream.

    A row has the left columns, the right columns, its time as an int, and bytes that order rows of equal time.
    """

    def __init__(self, left_types, right_types=()):
        self.rows = Scratch()
        self.columns = Columns((*left_types, *right_types, "int", "binary"))
        self.left_count = len(left_types)
        self.right_count = len(right_types)

    cdef int add(self, int64_t time, const uint8_t *order, size_t order_size, const uint8_t *later_order,
                 size_t later_size, const uint8_t *left, size_t left_size, const uint8_t *right,
                 size_t right_size) except -1:
        """Adds a row whose tie-breaker is ``order`` followed by ``later_order``. A side of size 0 is all nulls."""
        cdef uint8_t *out = reserve_scratch(self.rows,
                                            WORD + 3 * VARINT_MAX + order_size + later_size + left_size + right_size)
        memcpy(out, &time, WORD)
        out = mr_varint_put(out + WORD, order_size + later_size)
        memcpy(out, order, order_size)
        if later_size:
            memcpy(out + order_size, later_order, later_size)
        out = put_sized(out + order_size + later_size, left, left_size)
        self.rows.used = put_sized(out, right, right_size) - self.rows.bytes
        return 0

    def batches(self):
        """Yields the buffered rows in batches, and then empties the buffer.

        Each batch is valid only until the next one. No row may be added during the iteration.
        """
        cdef size_t offset = 0
        while offset < self.rows.used:
            offset = fill_batch(self, offset)
            yield self.columns
        self.columns.rows = 0
        self.rows.used = 0


cdef size_t fill_batch(OutputRows output, size_t offset) except 0:
    """Decodes one batch of buffered rows at ``offset`` into ``output.columns``. Returns the next row's offset."""
    cdef mr_column *columns = output.columns.column
    cdef mr_column *times = columns + output.left_count + output.right_count
    cdef const uint8_t *cursor = output.rows.bytes + offset
    cdef const uint8_t *end = output.rows.bytes + output.rows.used
    cdef mr_string side
    cdef size_t row = 0
    cdef uint32_t index
    output.columns.rows = 0
    output.columns.owner = output.rows
    for index in range(output.columns.count):
        columns[index].nulls = 0
    while cursor < end and row < _c.MR_BATCH:
        memcpy(&times.numbers[row], cursor, WORD)
        cursor = get_sized(get_sized(cursor + WORD, &times[1].strings[row]), &side)
        read_row(side.at, side.size, columns, output.left_count, row)
        cursor = get_sized(cursor, &side)
        read_row(side.at, side.size, columns + output.left_count, output.right_count, row)
        row += 1
    output.columns.rows = row
    return cursor - output.rows.bytes
