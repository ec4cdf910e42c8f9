"""Collects batches of columns in the buffers of Apache Arrow, so that Python handles few, large record batches.

Where a record batch ends depends on the rows alone, never on the batches in which they came. This module knows only
the layout of the buffers, so it needs no Arrow.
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
    # pyarrow encodes Parquet in steps of so many rows, so record batches of whole steps leave no trace.
    STEP_ROWS = 1024
    LONG_STEP_BYTES = 64 << 20  # of text, at which a record batch ends even inside a step
    OFFSET_MAX = 0x7FFFFFFF

cdef uint64_t LOW_BITS = 0x7F7F7F7F7F7F7F7F
cdef uint64_t GATHER_BITS = 0x0102040810204080  # a product with it has the lowest bit of each byte in its top byte


cdef class _Buffer:
    """Bytes that grow at their end. They are not initialized."""

    cdef bytearray data
    cdef size_t size

    cdef uint8_t *extend(self, size_t more) except NULL:
        """Returns the address of so many new bytes."""
        cdef size_t start = self.size
        self.size += more
        if self.data is None:
            self.data = PyByteArray_FromStringAndSize(NULL, self.size)
        elif not start and Py_REFCNT(<PyObject *>self.data) > 1:  # the last record batch still lives
            self.data = PyByteArray_FromStringAndSize(NULL, len(self.data))
        if self.size > <size_t>len(self.data):
            PyByteArray_Resize(self.data, max(self.size, start + start // 2))
        return <uint8_t *>PyByteArray_AS_STRING(self.data) + start

    cdef object take(self):
        """Returns the bytes, and starts anew. Their memory is reused once they are dropped, which saves page faults."""
        view = memoryview(self.data)[: self.size]
        self.size = 0
        return view

    cdef bytearray take_bits(self, bint of_zeros):
        """Returns a bit for each byte, and starts anew. The bits of the zeros are set, or those of the other bytes."""
        cdef size_t size = (self.size + 7) // 8
        cdef bytearray packed = PyByteArray_FromStringAndSize(NULL, size)
        cdef uint8_t *bits = <uint8_t *>PyByteArray_AS_STRING(packed)
        cdef size_t padding = 8 * size - self.size
        cdef uint64_t eight
        cdef size_t index
        memset(self.extend(padding), of_zeros, padding)
        cdef const char *flags = PyByteArray_AS_STRING(self.data)
        for index in range(size):
            memcpy(&eight, flags + 8 * index, 8)
            eight = (((eight & LOW_BITS) + LOW_BITS) | eight) & ~LOW_BITS  # the high bit of each byte that is not 0
            bits[index] = <uint8_t>((eight >> 7) * GATHER_BITS >> 56) ^ (0xFF if of_zeros else 0)
        self.size = 0
        return packed


cdef class _PoolBuffer(_Buffer):
    """Bytes in a resizable buffer of pyarrow, which :meth:`take` gives away."""

    cdef object allocate, buffer
    cdef size_t address, capacity

    def __init__(self, allocate):
        self.allocate = allocate

    cdef uint8_t *extend(self, size_t more) except NULL:
        self.size += more
        if self.buffer is None or self.size > self.capacity:
            self.capacity = max(self.size, self.capacity if self.buffer is None else 2 * self.capacity, <size_t>1)
            self.buffer = self.buffer or self.allocate(self.capacity, resizable=True)
            self.buffer.resize(self.capacity)
            self.address = self.buffer.address
        return <uint8_t *>self.address + self.size - more

    cdef object take(self):
        buffer = self.buffer
        if self.size < self.capacity:
            buffer.resize(self.size, shrink_to_fit=self.size < self.capacity - self.capacity // 8)
            self.capacity = self.size + self.size // 32  # the next record batch is probably similar
        self.buffer = None
        self.size = 0
        return buffer


cdef class _ArrayBuilder:
    """The buffers of one column."""

    cdef _Buffer null  # a byte for each row; empty until there is a null
    cdef _Buffer values  # of strings, their offsets; of bools, a byte each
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
        cdef size_t earlier = self.rows - self.null.size
        cdef uint8_t *null = self.null.extend(earlier + count)
        memset(null, 0, earlier + count)
        if column.nulls:
            memcpy(null + earlier, column.null + first, count)
        return 0

    cdef int append_strings(self, const mr_column *column, size_t first, size_t count) except -1:
        cdef size_t start = self.text.size
        cdef size_t size = text_size(column, first, count)
        cdef size_t row
        if start + size > OFFSET_MAX:
            raise OverflowError(f"{size} bytes of text in {count} rows")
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
        valid = self.null.take_bits(True) if self.null.size else None
        values = self.values.take_bits(False) if kind == _c.MR_TYPE_BOOL else self.values.take()
        text = self.text.take() if _c.mr_type_is_text(kind) else None
        self.rows = 0
        return valid, values, text


cdef size_t value_size(_c.mr_type kind) noexcept:
    """Returns the bytes of a row in the buffer of values."""
    if kind == _c.MR_TYPE_BOOL:
        return 1
    if kind == _c.MR_TYPE_DATE or _c.mr_type_is_text(kind):
        return 4
    return 16 if _c.mr_type_is_decimal(kind) else 8


cdef size_t text_size(const mr_column *column, size_t first, size_t count) noexcept:
    cdef size_t size = 0
    cdef size_t row
    if _c.mr_type_is_text(column.type):
        for row in range(first, first + count):
            size += column.strings[row].size
    return size


cdef class ArrowBuilder:
    """Builds record batches: :meth:`add` until :attr:`is_full`, then :meth:`take`.

    Args:
        count: how many first columns of each batch are wanted. They must have the same types in all batches.
        rows_max: a record batch ends after each multiple of so many rows in all.
        bytes_max: it also ends with the first step of 1,024 rows that reaches this size.

    Attributes:
        rows: that it holds.
        is_full: the record batch is complete, and must be taken before more rows are added.
        allocate: ``pyarrow.allocate_buffer`` for record batches that are kept; set it before the first row.
    """

    cdef list arrays
    cdef list kinds
    cdef size_t rows_max
    cdef size_t bytes_max
    cdef size_t rows_added
    cdef size_t text_bytes
    cdef size_t row_bytes  # without text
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
        """Copies rows of a batch from ``first`` on, until the record batch is full; returns the first that is left.

        Raises:
            OverflowError: a single value has about 2 GiB.
        """
        cdef size_t count
        cdef uint32_t index
        self.check_types(columns)
        while first < columns.rows and not self.is_full:
            count = min(
                columns.rows - first, STEP_ROWS - self.rows % STEP_ROWS, self.rows_max - self.rows_added % self.rows_max
            )
            count = self.count_text(columns, first, count)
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
        """Returns the buffers of each column, and starts the next record batch. It must hold a row.

        They are: bits that are 0 for nulls, or None; the values, or of strings their offsets in 32 bits; and the text
        of strings, else None. Dates have 32 bits, and decimals 128.
        """
        if not self.rows:
            raise ValueError("no rows were added")
        self.rows = 0
        self.text_bytes = 0
        self.is_full = False
        return [(<_ArrayBuilder>array).take(kind) for array, kind in zip(self.arrays, self.kinds)]

    cdef int check_types(self, Columns columns) except -1:
        cdef uint32_t index
        if columns.count < len(self.arrays):
            raise ValueError(f"{columns.count} columns for {len(self.arrays)} arrays")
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

    cdef size_t count_text(self, Columns columns, size_t first, size_t count) noexcept:
        """Counts the text of the next rows, up to the one that reaches the limit; returns how many rows these are."""
        cdef size_t size = self.text_of(columns, first, count)
        cdef size_t taken = 0
        if self.text_bytes + size < LONG_STEP_BYTES:
            self.text_bytes += size
            return count
        while self.text_bytes < LONG_STEP_BYTES:
            self.text_bytes += self.text_of(columns, first + taken, 1)
            taken += 1
        return taken

    cdef size_t text_of(self, Columns columns, size_t first, size_t count) noexcept:
        cdef size_t size = 0
        cdef uint32_t index
        for index in range(len(self.arrays)):
            size += text_size(&columns.column[index], first, count)
        return size


cdef size_t layout_of(_c.mr_type kind) noexcept:
    """Returns a number that is equal for types whose buffers are alike."""
    return 0 if _c.mr_type_is_text(kind) else value_size(kind)
