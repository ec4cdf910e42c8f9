"""Encodes and decodes the batches of a column file (:mod:`mrcore.storage.intermediate.column_file`).

A batch is the end offset of each column's chunk, followed by the chunks (``csrc/formats/mr_chunk.h``).
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport mr_column, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.memory cimport Pages, Scratch, numbers_of
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats._c cimport mr_chunk
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    ROWS_MAX = 1024  # MR_BATCH
    TEXT_MAX = 256 << 10  # a batch ends with the row that brings its strings to so many bytes
    ALL_TEXT_MAX = 4 << 20  # or those of all partitions, about
    PARTITIONS_MAX = 256
    VALUE_BYTES = 8


cdef class Pending:
    """The rows of one partition that are not yet a batch."""

    cdef Pages memory
    cdef mr_chunk *chunks
    cdef list texts
    cdef size_t rows, text_size

    def __init__(self, size_t columns):
        self.memory = Pages(columns * sizeof(mr_chunk))
        self.chunks = <mr_chunk *>self.memory.address
        self.texts = [Scratch() for _ in range(columns)]


cdef class BatchEncoder:
    """Collects the rows of each partition into full batches. Where they end depends only on the rows.

    Each partition that has rows holds 9 KiB for each column, and its strings.

    Args:
        types: of the columns.
        take: called with the partition, the number of rows and the bytes of each batch, which it must copy.
        by: indices of the columns whose values decide the partition of a row.

    Attributes:
        rows: how many were added.
        raw_bytes: 8 for each value, and the bytes of the strings.
    """

    cdef tuple types, by
    cdef list pending
    cdef object take
    cdef bytearray out
    cdef size_t text_max
    cdef uint16_t order[ROWS_MAX]
    cdef readonly size_t rows, raw_bytes

    def __init__(self, types, take, size_t partitions=1, by=()):
        cdef size_t row
        if not 0 < partitions <= PARTITIONS_MAX or not all([0 <= column < len(types) for column in by]):
            raise ValueError(f"{partitions} partitions by the columns {by} of {len(types)}")
        self.types = tuple(types)
        self.pending = [None] * partitions
        self.take = take
        self.out = bytearray()
        self.by = tuple(by)
        self.text_max = min(<size_t>TEXT_MAX, ALL_TEXT_MAX // partitions)
        for row in range(ROWS_MAX):
            self.order[row] = row

    def add(self, Columns columns not None):
        """Appends each row to its partition."""
        self.check(columns)
        if len(self.pending) == 1:
            self.append(columns, 0, self.order, columns.rows)
        else:
            self.scatter_by_hash(columns)

    def add_to(self, Columns columns not None, bytes partitions not None):
        """Appends each row to the partition that its byte names."""
        self.check(columns)
        if <size_t>len(partitions) != columns.rows:
            raise ValueError(f"{len(partitions)} partitions for {columns.rows} rows")
        self.scatter(columns, partitions)

    cdef int scatter_by_hash(self, Columns columns) except -1:
        cdef uint64_t hashes[ROWS_MAX]
        cdef uint8_t partitions[ROWS_MAX]
        cdef size_t row, column
        cdef uint32_t count = len(self.pending)
        memset(hashes, 0, sizeof(hashes))
        for column in self.by:
            _c.mr_chunk_hash(&columns.column[column], columns.rows, hashes)
        for row in range(columns.rows):
            partitions[row] = <uint32_t>hashes[row] % count
        return self.scatter(columns, partitions)

    cdef int scatter(self, Columns columns, const uint8_t *partitions) except -1:
        cdef uint32_t ends[PARTITIONS_MAX + 1]
        cdef size_t row, partition
        cdef size_t start = 0
        cdef size_t count = len(self.pending)
        memset(ends, 0, sizeof(ends))
        for row in range(columns.rows):  # a counting sort
            if partitions[row] >= count:
                raise ValueError(f"partition {partitions[row]} of {count}")
            ends[partitions[row] + 1] += 1
        for partition in range(count):
            ends[partition + 1] += ends[partition]
        for row in range(columns.rows):
            self.order[ends[partitions[row]]] = row
            ends[partitions[row]] += 1
        for partition in range(count):
            self.append(columns, partition, self.order + start, ends[partition] - start)
            start = ends[partition]
        return 0

    def finish(self):
        """Encodes the remaining rows of each partition."""
        for partition, pending in enumerate(self.pending):
            if pending is not None and (<Pending>pending).rows:
                self.encode(pending, partition)

    cdef int check(self, Columns columns) except -1:
        if columns.types != self.types or columns.rows > ROWS_MAX:
            raise ValueError(f"{columns.rows} rows of the types {columns.types}, not {self.types}")
        return 0

    cdef int append(self, Columns columns, size_t partition, const uint16_t *rows, size_t count) except -1:
        cdef Pending pending
        cdef Scratch text
        cdef size_t some, column, size
        if not count:
            return 0
        if self.pending[partition] is None:
            self.pending[partition] = Pending(columns.count)
        pending = self.pending[partition]
        while count:
            some = min(count, ROWS_MAX - pending.rows)
            size = text_size(columns, rows, some)
            if pending.text_size + size >= self.text_max:
                some = 0
                size = 0
                while pending.text_size + size < self.text_max:
                    size += text_size(columns, rows + some, 1)
                    some += 1
            for column in range(columns.count):
                if _c.mr_type_is_text(columns.column[column].type):
                    text = pending.texts[column]
                    text.used = pending.chunks[column].text_size
                    text.reserve(_c.mr_chunk_text_size(&columns.column[column], rows, some))
                    pending.chunks[column].text = text.bytes
                _c.mr_chunk_append(&pending.chunks[column], pending.rows, &columns.column[column], rows, some)
            pending.rows += some
            pending.text_size += size
            self.rows += some
            self.raw_bytes += some * columns.count * VALUE_BYTES + size
            rows += some
            count -= some
            if pending.rows == ROWS_MAX or pending.text_size >= self.text_max:
                self.encode(pending, partition)
        return 0

    cdef int encode(self, Pending pending, size_t partition) except -1:
        cdef size_t column
        cdef size_t count = len(self.types)
        cdef size_t rows = pending.rows
        cdef uint64_t size = count * sizeof(uint64_t)
        cdef uint64_t bound = size
        cdef uint8_t *out
        for column in range(count):
            bound += _c.mr_chunk_bound(&pending.chunks[column], rows)
        if bound > <size_t>len(self.out):
            self.out = bytearray(bound)
        out = self.out
        for column in range(count):
            size += _c.mr_chunk_encode(&pending.chunks[column], rows, column, out + size)
            memcpy(out + column * sizeof(uint64_t), &size, sizeof(uint64_t))
        if pending.text_size > 2 * self.text_max and len(self.pending) > 1:  # or each partition keeps its longest row
            pending.texts = [Scratch() for _ in range(count)]
        pending.rows = 0
        pending.text_size = 0
        self.take(partition, rows, memoryview(self.out)[:size])
        return 0


cdef size_t text_size(Columns columns, const uint16_t *rows, size_t count) noexcept:
    cdef size_t column, size = 0
    for column in range(columns.count):
        size += _c.mr_chunk_text_size(&columns.column[column], rows, count)
    return size


cdef struct Decoding:
    const uint8_t *data
    size_t size, rows, stored, count
    const uint32_t *wanted
    mr_column *columns
    uint8_t *text


cdef _c.mr_status decode_batch(void *context) noexcept nogil:
    cdef Decoding *batch = <Decoding *>context
    cdef uint64_t start, end
    cdef size_t at, column, first = batch.stored * sizeof(uint64_t)
    if batch.size < first:
        return _c.MR_CORRUPT
    for at in range(batch.count):
        column = batch.wanted[at]
        start = first
        if column:
            memcpy(&start, batch.data + (column - 1) * sizeof(uint64_t), sizeof(uint64_t))
        memcpy(&end, batch.data + column * sizeof(uint64_t), sizeof(uint64_t))
        if not first <= start <= end <= batch.size or _c.mr_chunk_decode(
            batch.data + start, end - start, batch.rows, column, &batch.columns[at], batch.text + start
        ):
            return _c.MR_CORRUPT
    return _c.MR_OK


cdef class BatchDecoder:
    """Fills ``columns`` from batches of ``stored`` columns, of which it touches only those with the indices ``wanted``.

    With ``is_numbered``, ``columns`` ends with one more column, of ints, which :meth:`number` fills.
    """

    cdef Columns columns
    cdef bytearray wanted
    cdef size_t stored, count
    cdef Pages text

    def __init__(self, Columns columns not None, size_t stored, wanted, bint is_numbered=False):
        self.count = len(wanted)
        if is_numbered and columns.types[-1:] != ("int",):
            raise ValueError(f"no column for numbers among {columns.types}")
        if self.count + is_numbered != columns.count or (wanted and not 0 <= min(wanted) <= max(wanted) < stored):
            raise ValueError(f"columns {wanted} of {stored}, for {columns.count}")
        guard_install()
        self.columns = columns
        self.stored = stored
        self.wanted = numbers_of(wanted)
        self.text = Pages(1)

    def decode(self, const uint8_t[::1] data not None, size_t start, size_t stop, size_t rows):
        """Decodes the batch in ``data[start:stop]``, which may be mapped. Returns False if it is damaged or gone."""
        cdef Decoding batch
        if not start <= stop <= <size_t>data.shape[0] or not data.shape[0] or rows > ROWS_MAX:
            raise ValueError(f"{rows} rows in bytes {start} to {stop} of {data.shape[0]}")
        self.columns.rows = 0
        if stop - start > self.text.size:
            self.text.reserve(max(stop - start, 2 * self.text.size))
        self.columns.owner = self.text
        batch = Decoding(
            &data[0] + start, stop - start, rows, self.stored, self.count,
            <uint32_t *><uint8_t *>self.wanted, self.columns.column, <uint8_t *>self.text.address,
        )
        if guard_call(decode_batch, &batch, batch.data, batch.size) != _c.MR_OK:
            return False
        self.columns.rows = rows
        return True

    def number(self, uint64_t first):
        """Numbers the rows of the last batch from ``first`` on."""
        cdef size_t row
        if self.count == self.columns.count:
            raise ValueError("no column for numbers")
        cdef _c.mr_column *column = &self.columns.column[self.count]
        column.nulls = 0
        column.dictionary = NULL
        for row in range(self.columns.rows):
            column.numbers[row] = first + row
