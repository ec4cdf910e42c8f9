"""Accumulates batches of columns in Apache Arrow buffers, so that Python handles few, large record batches.

The boundaries of record batches depend only on the rows, never on how the input was batched. This module writes the
buffer layout directly, so it does not depend on pyarrow.
"""
from cpython.bytearray cimport PyByteArray_AS_STRING, PyByteArray_FromStringAndSize, PyByteArray_Resize
from cpython.ref cimport PyObject
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport int32_t, int64_t, mr_bytes_copy, mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.values cimport _c
from mrcore.kernels.values.columns cimport Columns

cdef extern from "Python.h":
    Py_ssize_t Py_REFCNT(PyObject *)

cdef enum:
    # pyarrow encodes Parquet in steps of this many rows, so record batch boundaries between steps do not affect a file.
    STEP_ROWS = 1024
    LONG_STEP_BYTES = 64 << 20  # this much text ends a record batch even in the middle of a step
    OFFSET_MAX = 0x7FFFFFFF

cdef uint64_t LOW_BITS = 0x7F7F7F7F7F7F7F7F
cdef uint64_t GATHER_BITS = 0x0102040810204080  # multiplying by this gathers each byte's lowest bit in the top byte


cdef class _Buffer:
    """An append-only byte buffer. New bytes are not initialized."""

    cdef bytearray data
    cdef size_t size

    cdef uint8_t *extend(self, size_t extra_size) except NULL:
        """Appends ``extra_size`` uninitialized bytes, and returns their address."""
        cdef size_t start = self.size
        self.size += extra_size
        if self.data is None:
            self.data = PyByteArray_FromStringAndSize(NULL, self.size)
        elif not start and Py_REFCNT(<PyObject *>self.data) > 1:  # the previous record batch still uses the memory
            self.data = PyByteArray_FromStringAndSize(NULL, len(self.data))
        if self.size > <size_t>len(self.data):
            PyByteArray_Resize(self.data, max(self.size, start + start // 2))
        return <uint8_t *>PyByteArray_AS_STRING(self.data) + start

    cdef object take(self):
        """Returns a view of the bytes, and empties the buffer.

        The memory is reused once the view is released, which saves page faults.
        """
        view = memoryview(self.data)[: self.size]
        self.size = 0
        return view

    cdef bytearray take_bits(self, bint is_inverted):
        """Returns a bitmap with a bit for each byte, and empties the buffer.

        A bit is set for a non-zero byte, or with ``is_inverted`` for a zero byte.
        """
        cdef size_t size = (self.size + 7) // 8
        cdef bytearray packed = PyByteArray_FromStringAndSize(NULL, size)
        cdef uint8_t *bits = <uint8_t *>PyByteArray_AS_STRING(packed)
        cdef size_t padding = 8 * size - self.size
        cdef uint64_t word
        cdef size_t index
        memset(self.extend(padding), is_inverted, padding)
        cdef const char *flags = PyByteArray_AS_STRING(self.data)
        for index in range(size):
            memcpy(&word, flags + 8 * index, 8)
            word = (((word & LOW_BITS) + LOW_BITS) | word) & ~LOW_BITS  # the high bit of each byte that is not 0
            bits[index] = <uint8_t>((word >> 7) * GATHER_BITS >> 56) ^ (0xFF if is_inverted else 0)
        self.size = 0
        return packed


cdef class _PoolBuffer(_Buffer):
    """A buffer in pyarrow's memory pool. :meth:`take` transfers its ownership to the caller."""

    cdef object allocate, buffer
    cdef size_t address, capacity

    def __init__(self, allocate):
        self.allocate = allocate

    cdef uint8_t *extend(self, size_t extra_size) except NULL:
        """Appends ``extra_size`` uninitialized bytes, growing the pyarrow buffer if needed. Returns their address."""
        self.size += extra_size
        if self.buffer is None or self.size > self.capacity:
            self.capacity = max(self.size, self.capacity if self.buffer is None else 2 * self.capacity, <size_t>1)
            self.buffer = self.buffer or self.allocate(self.capacity, resizable=True)
            self.buffer.resize(self.capacity)
            self.address = self.buffer.address
        return <uint8_t *>self.address + self.size - extra_size

    cdef object take(self):
        """Returns the pyarrow buffer, trimmed to its used size. The next append allocates a new one."""
        buffer = self.buffer
        if self.size < self.capacity:
            buffer.resize(self.size, shrink_to_fit=self.size < self.capacity - self.capacity // 8)
            self.capacity = self.size + self.size // 32  # the next record batch is probably similar
        self.buffer = None
        self.size = 0
        return buffer


cdef class _ArrayBuilder:
    """The buffers of one column."""

    cdef _Buffer null  # a null flag byte for each row; empty until the first null
    cdef _Buffer values  # offsets for strings; one byte per value for bools
    cdef _Buffer text
    cdef size_t rows

    def __cinit__(self):
        self.null = _Buffer()
        self.values = _Buffer()
        self.text = _Buffer()

    cdef int append(self, const mr_column *column, size_t first, size_t count) except -1:
        if column.nulls or self.null.size:
            self.append_nulls(column, first, count)
        if _c.mr_type_is_text(column.type):
            self.append_strings(column, first, count)
        else:
            self.append_numbers(column, first, count)
        self.rows += count
        return 0

    cdef int append_nulls(self, const mr_column *column, size_t first, size_t count) except -1:
        """Appends the null flags of ``count`` rows, after zero flags for any earlier rows that have none yet."""
        cdef size_t backfill = self.rows - self.null.size
        cdef uint8_t *null = self.null.extend(backfill + count)
        memset(null, 0, backfill + count)
        if column.nulls:
            memcpy(null + backfill, column.null + first, count)
        return 0

    cdef int append_strings(self, const mr_column *column, size_t first, size_t count) except -1:
        """Copies ``count`` strings to the text buffer, and appends their 32-bit end offsets."""
        cdef size_t start = self.text.size
        cdef size_t size = text_size(column, first, count)
        cdef size_t row
        if start + size > OFFSET_MAX:
            raise OverflowError(
                f"{size} bytes of text in {count} rows overflow the 32-bit offsets of an Arrow array"
            )
        if not self.values.size:
            memset(self.values.extend(sizeof(uint32_t)), 0, sizeof(uint32_t))
        cdef uint32_t *ends = <uint32_t *>self.values.extend(count * sizeof(uint32_t))
        cdef uint8_t *text = self.text.extend(size) - start
        cdef const mr_string *strings = column.strings + first
        for row in range(count):
            size = strings[row].size
            mr_bytes_copy(text + start, strings[row].at, size)
            start += size
            ends[row] = <uint32_t>start
        return 0

    cdef int append_numbers(self, const mr_column *column, size_t first, size_t count) except -1:
        """Appends ``count`` values: bools as bytes, dates as int32, decimals as int128, and others unchanged."""
        cdef const uint64_t *numbers = column.numbers + first
        cdef uint8_t *values = self.values.extend(count * value_size(column.type))
        cdef size_t row
        if column.type == _c.MR_TYPE_BOOL:
            for row in range(count):
                values[row] = numbers[row] != 0
        elif column.type == _c.MR_TYPE_DATE:  # years end at 9999, so days fit
            for row in range(count):
                (<int32_t *>values)[row] = <int32_t><int64_t>numbers[row]
        elif _c.mr_type_is_decimal(column.type):
            for row in range(count):
                (<uint64_t *>values)[2 * row] = numbers[row]
                (<uint64_t *>values)[2 * row + 1] = 0 - (numbers[row] >> 63)
        else:
            memcpy(values, numbers, count * sizeof(uint64_t))
        return 0

    cdef tuple take(self, _c.mr_type kind):
        """Returns the validity bitmap, the values and the string data (None where absent), and starts a new array."""
        valid = self.null.take_bits(True) if self.null.size else None
        values = self.values.take_bits(False) if kind == _c.MR_TYPE_BOOL else self.values.take()
        text = self.text.take() if _c.mr_type_is_text(kind) else None
        self.rows = 0
        return valid, values, text


cdef size_t value_size(_c.mr_type kind) noexcept:
    """Returns the bytes per row in the value buffer of a type. For strings, this is the size of an offset."""
    if kind == _c.MR_TYPE_BOOL:
        return 1
    if kind == _c.MR_TYPE_DATE or _c.mr_type_is_text(kind):
        return 4
    return 16 if _c.mr_type_is_decimal(kind) else 8


cdef size_t text_size(const mr_column *column, size_t first, size_t count) noexcept:
    """Returns the total size of the strings in ``count`` rows, or 0 if the column does not hold text."""
    cdef size_t size = 0
    cdef size_t row
    if _c.mr_type_is_text(column.type):
        for row in range(first, first + count):
            size += column.strings[row].size
    return size


cdef class ArrowBuilder:
    """Builds record batches: :meth:`add` until :attr:`is_full`, then :meth:`take`.

    Args:
        count: the number of leading columns to copy from each batch. Their types must be the same in all batches.
        rows_max: a record batch ends whenever the total number of added rows is a multiple of this.
        bytes_max: a record batch also ends at the first multiple of 1,024 rows at which it has reached this size.

    Attributes:
        rows: the number of rows in the current record batch.
        is_full: whether the record batch is complete, and must be taken before more rows are added.
        allocate: set this to ``pyarrow.allocate_buffer`` before the first row if the caller retains the record batches.
    """

    cdef list arrays
    cdef list kinds
    cdef size_t rows_max
    cdef size_t bytes_max
    cdef size_t rows_added
    cdef size_t text_bytes
    cdef size_t row_bytes  # bytes per row, excluding string data
    cdef readonly size_t rows
    cdef readonly bint is_full
    cdef public object allocate

    def __init__(self, uint32_t count, size_t rows_max, size_t bytes_max):
        if not rows_max:
            raise ValueError("a record batch needs at least one row")
        self.arrays = [_ArrayBuilder() for _ in range(count)]
        self.rows_max = rows_max
        self.bytes_max = bytes_max

    def add(self, Columns columns not None, size_t first=0):
        """Copies rows, starting at ``first``, until the record batch is full. Returns the first row not copied.

        Raises:
            OverflowError: a single value has about 2 GiB.
        """
        cdef size_t count
        cdef uint32_t index
        self.check_types(columns)
        while first < columns.rows and not self.is_full:
            # Copy only up to the next row at which the record batch may end.
            count = min(
                columns.rows - first, STEP_ROWS - self.rows % STEP_ROWS, self.rows_max - self.rows_added % self.rows_max
            )
            count = self.admit_rows(columns, first, count)
            for index in range(len(self.arrays)):
                (<_ArrayBuilder>self.arrays[index]).append(&columns.column[index], first, count)
            first += count
            self.rows += count
            self.rows_added += count
            self.is_full = (
                self.rows_added % self.rows_max == 0
                or self.text_bytes >= LONG_STEP_BYTES
                or (self.rows % STEP_ROWS == 0 and self.text_bytes + self.rows * self.row_bytes >= self.bytes_max)
            )
        return first

    def take(self):
        """Returns three buffers for each column, and starts the next record batch. There must be at least one row.

        The buffers are the validity bitmap (None without nulls), the values (32-bit offsets for strings), and the
        string data (None for other types). Dates have 32 bits, and decimals 128.
        """
        if not self.rows:
            raise ValueError("cannot take an empty record batch: no rows were added")
        self.rows = 0
        self.text_bytes = 0
        self.is_full = False
        return [(<_ArrayBuilder>array).take(kind) for array, kind in zip(self.arrays, self.kinds)]

    cdef int check_types(self, Columns columns) except -1:
        """Sets up the arrays from the first batch's types, and checks that later batches have the same layouts."""
        cdef uint32_t index
        if columns.count < len(self.arrays):
            raise ValueError(
                f"the batch has too few columns: got {columns.count} columns for {len(self.arrays)} arrays"
            )
        if self.kinds is None:
            self.kinds = [columns.column[index].type for index in range(len(self.arrays))]
            self.row_bytes = sum([value_size(kind) for kind in self.kinds])
            for array, kind in zip(self.arrays, self.kinds):
                if self.allocate is not None and kind != _c.MR_TYPE_BOOL:
                    (<_ArrayBuilder>array).values = _PoolBuffer(self.allocate)
                    (<_ArrayBuilder>array).text = _PoolBuffer(self.allocate)
        for index in range(len(self.arrays)):
            if layout_of(columns.column[index].type) != layout_of(self.kinds[index]):
                raise ValueError(f"column {index} has changed its type to {columns.types[index]}")
        return 0

    cdef size_t admit_rows(self, Columns columns, size_t first, size_t count) noexcept:
        """Returns how many of the next ``count`` rows to add, and adds their text size to ``text_bytes``.

        It stops after the row with which the text reaches ``LONG_STEP_BYTES``.
        """
        cdef size_t size = self.total_text_size(columns, first, count)
        cdef size_t row_count = 0
        if self.text_bytes + size < LONG_STEP_BYTES:
            self.text_bytes += size
            return count
        while self.text_bytes < LONG_STEP_BYTES:
            self.text_bytes += self.total_text_size(columns, first + row_count, 1)
            row_count += 1
        return row_count

    cdef size_t total_text_size(self, Columns columns, size_t first, size_t count) noexcept:
        cdef size_t size = 0
        cdef uint32_t index
        for index in range(len(self.arrays)):
            size += text_size(&columns.column[index], first, count)
        return size


cdef size_t layout_of(_c.mr_type kind) noexcept:
    """Returns a number that is equal for types with the same buffer layout: 0 for text, else the value size."""
    return 0 if _c.mr_type_is_text(kind) else value_size(kind)
