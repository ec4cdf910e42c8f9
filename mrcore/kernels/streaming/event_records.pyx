# cython: boundscheck=False, wraparound=False, cdivision=True
"""Events: rows and timers as records that sort by time, and the rows that keyed operators make of them.

The grammar is that of sort buffers in a stream's state. Words are big-endian, and a time has its sign bit inverted::

    event    := a bytes record (csrc/shuffle/mr_record.h) whose key is  time:word order
                and whose value is  hash:word kind:u8 length key row
    order    := input:u8 tie           a row
              | FE input:u8 tie        the check whether a row has found a partner
              | FF key                 the wake-up of a key that has timers
    tie      := position:word count:u32      of a source's row: its partition and batch, and its place among the rows
              | ordered*                     of another operator's row: the values by which that one orders its rows
              | ordered* position:word count:u32      the same, if several rows may have these values
    key      := ordered*
    ordered  := 00 | 01 word | 01 bytes 00 00      null, a number, a string in which 00 is written as 00 FF
    row      := nulls value*           one bit for each column; a value only for those that are not null
    value    := 8 bytes, little-endian | length bytes

In an as-of join, a right row that deletes its key has an empty ``row``. One that is late has the first time after its
watermark as ``time``, and its own time as a word before ``row``.

No two rows have the same time and order, and neither depends on who has read them or when.
"""
cimport cython
from libc.string cimport memcpy, memset

from array import array

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport mr_string
from mrcore.kernels.base.memory cimport numbers_of, room_for
from mrcore.kernels.shuffle._c cimport mr_varint_get, mr_varint_put
from mrcore.kernels.streaming.sorted_records cimport (
    VARINT_MAX, WORD, Record, RecordBuffer, get_time, get_word, put_time, put_word, read_record,
)

INPUTS_MAX = PARTNER_CHECK_TAG

cdef uint64_t SIGN = <uint64_t>1 << 63
cdef uint64_t INFINITY_BITS = <uint64_t>0x7FF << 52
cdef uint64_t NAN_BITS = <uint64_t>0xFFF << 51


cdef int damaged() except -1:
    raise CorruptionError("a row in keyed state does not parse")


cdef inline bint is_null(const mr_column *column, size_t row) noexcept nogil:
    return column.nulls and column.null[row]


# ---- keys

cdef inline uint64_t ordered_bits(mr_type kind, uint64_t bits) noexcept nogil:
    """Returns a word that sorts as a number does. There is one zero and one NaN."""
    if kind != _c.MR_TYPE_FLOAT:
        return bits ^ SIGN
    if bits == SIGN:
        bits = 0
    elif bits & ~SIGN > INFINITY_BITS:
        bits = NAN_BITS
    return ~bits if bits & SIGN else bits ^ SIGN


cdef bint put_ordered(Scratch out, Columns batch, const uint32_t *columns, size_t count, size_t row) except -1:
    """Appends some values of a row. Returns whether one of them is null."""
    cdef const mr_column *column
    cdef mr_string text
    cdef uint8_t *at
    cdef size_t index, byte
    cdef bint has_null = False
    for index in range(count):
        column = &batch.column[columns[index]]
        if is_null(column, row):
            room_for(out, 1)[0] = 0
            out.used += 1
            has_null = True
            continue
        if not _c.mr_type_is_text(column.type):
            at = room_for(out, 1 + WORD)
            at[0] = 1
            out.used = put_word(at + 1, ordered_bits(column.type, column.numbers[row])) - out.bytes
            continue
        text = column.strings[row]
        at = room_for(out, 2 * text.size + 3)
        at[0] = 1
        at += 1
        for byte in range(text.size):
            at[0] = text.at[byte]
            at[1] = 0xFF
            at += 1 + (text.at[byte] == 0)
        at[0] = 0
        at[1] = 0
        out.used = at + 2 - out.bytes
    return has_null


cdef object key_object(const uint8_t *key, size_t size, Columns scratch):
    """Returns a key as users get it: the value of its one column, or a tuple. It overwrites a row of these columns."""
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
            damaged()
        column.null[0] = not key[0]
        column.nulls = column.null[0]
        key += 1
        if not column.nulls and _c.mr_type_is_text(column.type):
            start = key
            while end - key >= 2 and (key[0] or key[1]):
                key += 1 if key[0] else 2
            if end - key < 2:
                damaged()
            text = (<const char *>start)[:key - start].replace(b"\0\xFF", b"\0")
            column.strings[0] = mr_string(<const uint8_t *><const char *>text, len(text))
            key += 2
        elif not column.nulls:
            if end - key < WORD:
                damaged()
            bits = get_word(key)
            column.numbers[0] = ~bits if column.type == _c.MR_TYPE_FLOAT and not bits & SIGN else bits ^ SIGN
            key += WORD
        values += scratch.values(index)
    scratch.rows = 0
    return values[0] if len(values) == 1 else tuple(values)


# ---- rows

cdef inline size_t row_room(Columns batch, const uint32_t *columns, size_t count, size_t row) noexcept:
    cdef size_t index, size = count // 8 + 1 + count * VARINT_MAX
    cdef const mr_column *column
    for index in range(count):
        column = &batch.column[columns[index]]
        if _c.mr_type_is_text(column.type) and not is_null(column, row):
            size += column.strings[row].size
    return size


cdef inline uint8_t *put_row(uint8_t *out, Columns batch, const uint32_t *columns, size_t count, size_t row) noexcept:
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


cdef int read_row(const uint8_t *at, size_t size, mr_column *columns, uint32_t count, size_t row) except -1:
    """Sets a row of some columns, whose strings then point into the encoded one. A size of 0 stands for nulls.

    The caller must set ``nulls`` of the columns to 0 before their first row.
    """
    cdef const uint8_t *nulls = at
    cdef const uint8_t *end = at + size
    cdef mr_column *column
    cdef uint64_t length = 0
    cdef uint32_t index
    if size:
        if size < count // 8 + 1:
            damaged()
        at += count // 8 + 1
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
            at = mr_varint_get(at, end, &length)
            if at == NULL or length > <uint64_t>(end - at):
                damaged()
            column.strings[row] = mr_string(at, length)
            at += length
        else:
            if end - at < 8:
                damaged()
            memcpy(&column.numbers[row], at, 8)
            at += 8
    if at != end:
        damaged()
    return 0


# ---- events

cdef const uint8_t *read_event(const uint8_t *at, const uint8_t *end, Event *event) except NULL:
    """Returns the byte behind an event."""
    cdef Record record
    cdef uint64_t size = 0
    at = read_record(at, end, &record)
    end = record.value + record.value_size
    if record.value_size < WORD + 2 or record.key_size == WORD:
        damaged()
    event.time = get_time(record.key)
    event.order = record.key + WORD
    event.order_size = record.key_size - WORD
    event.hash = get_word(record.value)
    event.kind = record.value[WORD] & ~NULL_KEY
    event.has_null_key = record.value[WORD] & NULL_KEY
    event.key = mr_varint_get(record.value + WORD + 1, end, &size)
    if event.key == NULL or size > <uint64_t>(end - event.key) or event.kind > LATE_VERSION:
        damaged()
    event.key_size = size
    event.row = event.key + size
    event.row_size = end - event.row
    return at


@cython.final
cdef class EventWriter:
    """Makes events of the rows of one input of a keyed operator.

    Args:
        types: of the columns of a batch.
        times: indices of the columns with the time of a row, and with the watermark before it.
        key, row: indices of the columns of the key, and of those that the operator gets.
        order: indices of the columns that order rows of equal time; none: their positions do.
        number: of the input, by which rows of equal time are ordered first.
        side: 1 for the right side of a join; else 0.
        is_taken: False: the rows are only checked for a partner.
        check_after: microseconds after a row at which that is done; None: never.
        grace: microseconds by which a right row of an as-of join may be late, and still become an event.
        deleted: index of the bool column that says whether such a row deletes its key; -1: none does.

    Attributes:
        late: how many rows were not ahead of their watermark.
        breaks_ties: whether positions also order the rows that are equal in the columns of ``order``.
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
    cdef uint32_t count  # of the rows that have had this position
    cdef Scratch head, value
    cdef public size_t late
    cdef public bint breaks_ties

    def __init__(self, types, times, key, row, order, uint8_t number, uint8_t side=0, *, bint is_taken=True,
                 check_after=None, int64_t grace=0, int deleted=-1):
        self.types = tuple(types)
        if not all(0 <= index < len(self.types) for index in (*times, *key, *row, *order)):
            raise IndexError(f"a column that is not among {self.types}")
        if [self.types[index] for index in times] != ["int", "int"] or number >= PARTNER_CHECK_TAG or side > 1:
            raise ValueError(f"input {number} of side {side}, with times of {self.types}")
        if deleted >= len(self.types) or (deleted >= 0 and self.types[deleted] != "bool"):
            raise ValueError(f"column {deleted} of {self.types} is no bool")
        self.grace = grace
        self.deleted = deleted
        self.time, self.watermark = times
        self.key = numbers_of(key)
        self.key_count = len(key)
        self.row = numbers_of(row)
        self.row_count = len(row)
        self.order = numbers_of(order)
        self.order_count = len(order)
        self.number = number
        self.side = side
        self.is_taken = is_taken
        self.is_checked = check_after is not None
        self.check_after = check_after or 0
        self.head = Scratch()
        self.value = Scratch()

    def add(self, Columns batch not None, uint64_t position, RecordBuffer rows not None, RecordBuffer checks not None):
        """Adds the rows of a batch to a buffer, and their checks to another one, so that both stay nearly sorted.

        Args:
            position: rises in the order of a source's partitions and their records. Several batches may have the same.
        """
        cdef const int64_t *times
        cdef const int64_t *watermarks
        cdef size_t row
        cdef bint is_late
        if batch.types != self.types:
            raise ValueError(f"columns of {batch.types}, not of {self.types}")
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
            self.encode_head(batch, row)
            self.encode_value(batch, row, is_late)
            if self.is_taken:  # its key is the head without the first byte
                put_time(self.head.bytes + 1, watermarks[row] + 1 if is_late else times[row])
                memcpy(rows.begin(self.head.bytes + 1, self.head.used - 1, self.value.used), self.value.bytes,
                       self.value.used)
            if self.is_checked:
                put_time(self.head.bytes, add_time(times[row], self.check_after))[0] = PARTNER_CHECK_TAG
                self.value.bytes[WORD] += PARTNER_CHECK
                memcpy(checks.begin(self.head.bytes, self.head.used, self.value.used), self.value.bytes,
                       self.value.used)

    cdef int encode_head(self, Columns batch, size_t row) except -1:
        """Writes the order of a row, behind room for a time and a tag."""
        cdef uint8_t *out
        self.head.used = 0
        out = room_for(self.head, 2 + 3 * WORD) + WORD + 1
        out[0] = self.number
        self.head.used = WORD + 2
        if self.order_count:
            put_ordered(self.head, batch, <const uint32_t *><char *>self.order, self.order_count, row)
            if not self.breaks_ties:
                return 0
        put_word(put_word(room_for(self.head, 2 * WORD), self.position), <uint64_t>self.count << 32)
        self.head.used += WORD + 4
        self.count += 1
        return 0

    cdef int encode_value(self, Columns batch, size_t row, bint is_late) except -1:
        cdef const uint32_t *columns = <const uint32_t *><char *>self.row
        cdef size_t start = WORD + 2  # of a short key, whose length takes one byte
        cdef size_t key_size
        cdef uint8_t *out
        cdef bytes long_key
        self.value.used = 0
        room_for(self.value, start + VARINT_MAX)
        self.value.used = start
        has_null = put_ordered(self.value, batch, <const uint32_t *><char *>self.key, self.key_count, row)
        key_size = self.value.used - start
        put_word(self.value.bytes, _c.mr_hash_xxh3(self.value.bytes + start, key_size, 0))
        self.value.bytes[WORD] = (LATE_VERSION if is_late else ROW + self.side) + (NULL_KEY if has_null else 0)
        if key_size < 0x80:
            self.value.bytes[WORD + 1] = <uint8_t>key_size
        else:
            long_key = (<const char *>self.value.bytes + start)[:key_size]
            self.value.used = mr_varint_put(self.value.bytes + WORD + 1, key_size) - self.value.bytes
            self.value.put(long_key, key_size)
        if is_late:
            put_time(room_for(self.value, WORD), <int64_t>batch.column[self.time].numbers[row])
            self.value.used += WORD
        if self.deleted >= 0 and batch.column[self.deleted].numbers[row]:
            return 0
        out = room_for(self.value, row_room(batch, columns, self.row_count, row))
        self.value.used = put_row(out, batch, columns, self.row_count, row) - self.value.bytes
        return 0


def with_columns(bytes events not None, types, places):
    """Returns sorted events whose rows have other columns.

    Args:
        types: of the columns that they have.
        places: for each new column the index of the old one, or -1 for nulls.
    """
    cdef Columns batch = Columns((*types, "int"))
    cdef uint32_t index, count = batch.count - 1
    cdef bytes taken = array("I", [range(count)[place] if place >= 0 else count for place in places]).tobytes()
    cdef const uint32_t *columns = <const uint32_t *><char *>taken
    cdef size_t column_count = len(places)
    cdef const uint8_t *at = events
    cdef const uint8_t *end = at + len(events)
    cdef Scratch value = Scratch()
    cdef RecordBuffer changed = RecordBuffer()
    cdef Record record
    cdef Event event
    cdef uint8_t *out
    batch.column[count].nulls = 1
    batch.column[count].null[0] = 1
    while at < end:
        read_record(at, end, &record)
        at = read_event(at, end, &event)
        for index in range(count):
            batch.column[index].nulls = 0
        read_row(event.row, event.row_size, batch.column, count, 0)
        value.used = 0
        value.put(record.value, event.row - record.value)
        out = room_for(value, row_room(batch, columns, column_count, 0))
        value.used = put_row(out, batch, columns, column_count, 0) - value.bytes
        memcpy(changed.begin(record.key, record.key_size, value.used), value.bytes, value.used)
    return b"".join(changed.take_sorted(len(events) + 1))


# ---- results

cdef inline uint8_t *put_sized(uint8_t *out, const uint8_t *data, size_t size) noexcept nogil:
    out = mr_varint_put(out, size)
    if size:
        memcpy(out, data, size)
    return out + size


cdef inline const uint8_t *get_sized(const uint8_t *at, mr_string *text) noexcept nogil:
    cdef uint64_t size = 0
    text.at = mr_varint_get(at, at + VARINT_MAX, &size)
    text.size = size
    return text.at + size


cdef class OutputRows:
    """Holds the rows of a keyed operator until they are handed on.

    They have the left columns, the right ones, their time as an int, and bytes that order rows of equal time.
    """

    def __init__(self, left_types, right_types=()):
        self.rows = Scratch()
        self.columns = Columns((*left_types, *right_types, "int", "binary"))
        self.left_count = len(left_types)
        self.right_count = len(right_types)

    cdef int add(self, int64_t time, const uint8_t *order, size_t order_size, const uint8_t *later_order,
                 size_t later_size, const uint8_t *left, size_t left_size, const uint8_t *right,
                 size_t right_size) except -1:
        """Adds a row whose order has two parts. A side of size 0 is null."""
        cdef uint8_t *out = room_for(self.rows,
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
        """Yields the rows, and forgets them. Each batch is valid until the next one, and no row may be added meanwhile.
        """
        cdef size_t offset = 0
        while offset < self.rows.used:
            offset = fill_batch(self, offset)
            yield self.columns
        self.columns.rows = 0
        self.rows.used = 0


cdef size_t fill_batch(OutputRows output, size_t offset) except 0:
    """Fills the batch with the rows from an offset on. Returns the offset behind them."""
    cdef mr_column *columns = output.columns.column
    cdef mr_column *times = columns + output.left_count + output.right_count
    cdef const uint8_t *at = output.rows.bytes + offset
    cdef const uint8_t *end = output.rows.bytes + output.rows.used
    cdef mr_string side
    cdef size_t row = 0
    cdef uint32_t index
    output.columns.rows = 0
    output.columns.owner = output.rows
    for index in range(output.columns.count):
        columns[index].nulls = 0
    while at < end and row < _c.MR_BATCH:
        memcpy(&times.numbers[row], at, WORD)
        at = get_sized(get_sized(at + WORD, &times[1].strings[row]), &side)
        read_row(side.at, side.size, columns, output.left_count, row)
        at = get_sized(at, &side)
        read_row(side.at, side.size, columns + output.left_count, output.right_count, row)
        row += 1
    output.columns.rows = row
    return at - output.rows.bytes
