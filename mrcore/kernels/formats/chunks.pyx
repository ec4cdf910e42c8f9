"""Encodes and decodes the batches of a column file (:mod:`mrcore.storage.intermediate.column_file`).

A batch is the end offset of each column's chunk, followed by the chunks (``csrc/formats/mr_chunk.h``).
"""
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport mr_column, uint8_t, uint16_t, uint32_t, uint64_t
from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.memory cimport Pages, Scratch, pack_uint32_array
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats._c cimport mr_chunk
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    ROWS_MAX = 1024  # MR_BATCH
    TEXT_MAX = 256 << 10  # a batch ends with the row that brings its strings to this many bytes
    ALL_TEXT_MAX = 4 << 20  # approximate limit on the buffered strings of all partitions together
    PARTITIONS_MAX = 256  # the maximum partitions; sizes an array on the stack
    VALUE_BYTES = 8


cdef class Pending:
    """The buffered rows of one partition that have not been encoded yet."""

    cdef Pages memory
    cdef mr_chunk *chunks
    cdef list texts
    cdef size_t rows, text_size

    def __init__(self, size_t columns):
        self.memory = Pages(columns * sizeof(mr_chunk))
        self.chunks = <mr_chunk *>self.memory.address
        self.texts = [Scratch() for _ in range(columns)]


cdef class BatchEncoder:
    """Buffers rows by partition, and encodes each full batch. Batch boundaries depend only on the rows.

    Each non-empty partition uses 9 KiB per column, plus its strings.

    Args:
        types: the column types.
        take: called with the partition, row count and bytes of each encoded batch. It must copy the bytes.
        by: the indexes of the columns that are hashed to choose a row's partition.

    Attributes:
        rows: the number of rows added.
        raw_bytes: their size before encoding: 8 bytes per value, plus the string data.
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
            raise ValueError(
                f"expected 1 to {PARTITIONS_MAX} partitions and key column indexes below {len(types)}, got "
                f"{partitions} partitions and indexes {by}"
            )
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
        """Appends row i to partition ``partitions[i]``."""
        self.check(columns)
        if <size_t>len(partitions) != columns.rows:
            raise ValueError(
                f"expected one partition number per row, got {len(partitions)} for {columns.rows} rows"
            )
        self.scatter(columns, partitions)

    cdef int scatter_by_hash(self, Columns columns) except -1:
        """Appends each row to the partition chosen by the hash of its key columns."""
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
        """Groups the rows by ``partitions[row]``, and appends each group to its partition."""
        cdef uint32_t ends[PARTITIONS_MAX + 1]
        cdef size_t row, partition
        cdef size_t start = 0
        cdef size_t count = len(self.pending)
        memset(ends, 0, sizeof(ends))
        for row in range(columns.rows):  # a counting sort
            if partitions[row] >= count:
                raise ValueError(f"partition {partitions[row]} is out of range: there are {count} partitions")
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
            raise ValueError(
                f"expected at most {ROWS_MAX} rows of types {self.types}, got {columns.rows} rows of types "
                f"{columns.types}"
            )
        return 0

    cdef int append(self, Columns columns, size_t partition, const uint16_t *rows, size_t count) except -1:
        """Copies the rows with the given indexes to a partition's buffer, encoding a batch whenever it fills up."""
        cdef Pending pending
        cdef Scratch text
        cdef size_t to_copy, column, size
        if not count:
            return 0
        if self.pending[partition] is None:
            self.pending[partition] = Pending(columns.count)
        pending = self.pending[partition]
        while count:
            to_copy = min(count, ROWS_MAX - pending.rows)
            size = text_size(columns, rows, to_copy)
            if pending.text_size + size >= self.text_max:
                # Stop at the row that reaches the limit on string data.
                to_copy = 0
                size = 0
                while pending.text_size + size < self.text_max:
                    size += text_size(columns, rows + to_copy, 1)
                    to_copy += 1
            for column in range(columns.count):
                if _c.mr_type_is_text(columns.column[column].type):
                    text = pending.texts[column]
                    text.used = pending.chunks[column].text_size
                    text.reserve(_c.mr_chunk_text_size(&columns.column[column], rows, to_copy))
                    pending.chunks[column].text = text.bytes
                _c.mr_chunk_append(&pending.chunks[column], pending.rows, &columns.column[column], rows, to_copy)
            pending.rows += to_copy
            pending.text_size += size
            self.rows += to_copy
            self.raw_bytes += to_copy * columns.count * VALUE_BYTES + size
            rows += to_copy
            count -= to_copy
            if pending.rows == ROWS_MAX or pending.text_size >= self.text_max:
                self.encode(pending, partition)
        return 0

    cdef int encode(self, Pending pending, size_t partition) except -1:
        """Encodes a partition's buffered rows as one batch, passes it to ``take``, and empties the buffer."""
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
        # Free oversized buffers, or every partition would keep enough memory for its longest row.
        if pending.text_size > 2 * self.text_max and len(self.pending) > 1:
            pending.texts = [Scratch() for _ in range(count)]
        pending.rows = 0
        pending.text_size = 0
        self.take(partition, rows, memoryview(self.out)[:size])
        return 0


cdef size_t text_size(Columns columns, const uint16_t *rows, size_t count) noexcept:
    """Returns the total size of the strings in the given rows."""
    cdef size_t column, size = 0
    for column in range(columns.count):
        size += _c.mr_chunk_text_size(&columns.column[column], rows, count)
    return size


# The arguments of decode_batch().
cdef struct Decoding:
    const uint8_t *data
    size_t size, rows, stored, count
    const uint32_t *wanted
    mr_column *columns
    uint8_t *text


cdef _c.mr_status decode_batch(void *context) noexcept nogil:
    """Decodes the requested columns of the batch that a ``Decoding`` struct describes."""
    cdef Decoding *batch = <Decoding *>context
    cdef uint64_t start, end
    cdef size_t index, column, header_size = batch.stored * sizeof(uint64_t)
    if batch.size < header_size:
        return _c.MR_CORRUPT
    for index in range(batch.count):
        column = batch.wanted[index]
        start = header_size
        if column:
            memcpy(&start, batch.data + (column - 1) * sizeof(uint64_t), sizeof(uint64_t))
        memcpy(&end, batch.data + column * sizeof(uint64_t), sizeof(uint64_t))
        if not header_size <= start <= end <= batch.size or _c.mr_chunk_decode(
            batch.data + start, end - start, batch.rows, column, &batch.columns[index], batch.text + start
        ):
            return _c.MR_CORRUPT
    return _c.MR_OK


cdef class BatchDecoder:
    """Decodes selected columns of encoded batches, without reading the other columns.

    Args:
        columns: receives the decoded values.
        stored: the number of columns in an encoded batch.
        wanted: the indexes of the columns to decode.
        is_numbered: whether ``columns`` ends with an extra int column for row numbers, which :meth:`number` fills.
    """

    cdef Columns columns
    cdef bytearray wanted
    cdef size_t stored, count
    cdef Pages text

    def __init__(self, Columns columns not None, size_t stored, wanted, bint is_numbered=False):
        self.count = len(wanted)
        if is_numbered and columns.types[-1:] != ("int",):
            raise ValueError(
                f"is_numbered needs a last column of type int for row numbers, got {columns.types}"
            )
        if self.count + is_numbered != columns.count or (wanted and not 0 <= min(wanted) <= max(wanted) < stored):
            raise ValueError(
                f"cannot decode columns {wanted} of {stored} stored columns into {columns.count} output columns"
            )
        guard_install()
        self.columns = columns
        self.stored = stored
        self.wanted = pack_uint32_array(wanted)
        self.text = Pages(1)

    def decode(self, const uint8_t[::1] data not None, size_t start, size_t stop, size_t rows):
        """Decodes the batch in ``data[start:stop]``, which may be memory-mapped.

        Returns False if the batch is corrupt, or its mapped pages can no longer be read.
        """
        cdef Decoding batch
        if not start <= stop <= <size_t>data.shape[0] or not data.shape[0] or rows > ROWS_MAX:
            raise ValueError(
                f"invalid batch: {rows} rows in bytes {start} to {stop} of a buffer of {data.shape[0]} bytes"
            )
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
        """Fills the row number column of the last decoded batch, counting up from ``first``."""
        cdef size_t row
        if self.count == self.columns.count:
            raise ValueError("the decoder has no column for row numbers: create it with is_numbered=True")
        cdef _c.mr_column *column = &self.columns.column[self.count]
        column.nulls = 0
        column.dictionary = NULL
        for row in range(self.columns.rows):
            column.numbers[row] = first + row
