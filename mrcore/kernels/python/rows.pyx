# cython: language_level=3
"""Converts the rows that user functions return to batches of columns."""
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.string cimport memcpy

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_column, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport count_of

cdef enum:
    SINK_TEXT = 128 << 10  # bytes of text after which a batch ends


class NotRows(Exception):
    """A value is not a native row: Python functions wrote it, and only Python code can read it."""


cdef class RowSink(Sink):
    """Copies Python rows into batches of columns. A row that causes an exception is not added.

    Args:
        names: the dict key or tuple index of each column's value in a row.
        convert: called with a column index and a value of the wrong type. It returns the converted value, or raises.
        flush: receives each batch, which is valid only during the call.

    Attributes:
        rows: the number of rows added so far.
    """

    cdef Columns columns
    cdef tuple names
    cdef object convert, flush
    cdef Scratch text
    cdef size_t batch_rows
    cdef readonly size_t rows

    def __init__(self, names, types, convert, flush):
        self.names = tuple(names)
        self.columns = Columns(types)
        self.text = Scratch()
        self.convert = convert
        self.flush = flush
        if len(self.names) != len(self.columns.types):
            raise ValueError(f"expected {self.columns.count} names, one per column, got {len(self.names)}")

    cdef int take(self, object element) except -1:
        cdef uint32_t index
        cdef mr_column *column
        for index in range(self.columns.count):
            column = &self.columns.column[index]
            value = element[self.names[index]]
            if not self.put(column, value) and not self.put(column, self.convert(index, value)):
                raise TypeError(f"{self.names[index]!r} must be {self.columns.types[index]}, got {value!r}")
        self.batch_rows += 1
        self.rows += 1
        if self.batch_rows == _c.MR_BATCH or self.text.used >= SINK_TEXT:
            self.finish()
        return 0

    cdef int put(self, mr_column *column, object value) except -1:
        """Writes a value to the next row of a column. Returns False if it does not fit the column's type."""
        cdef const char *text = NULL
        cdef Py_ssize_t size = 0
        cdef int64_t number = 0
        cdef int overflow = 0
        cdef double real
        column.null[self.batch_rows] = value is None
        if _c.mr_type_is_text(column.type):
            if column.type == _c.MR_TYPE_STRING and type(value) is str:
                text = PyUnicode_AsUTF8AndSize(value, &size)
            elif column.type != _c.MR_TYPE_STRING and type(value) is bytes:
                text = <bytes>value
                size = len(<bytes>value)
            elif value is not None:
                return False
            # The buffer may move as it grows, so store an offset until the batch is complete.
            column.strings[self.batch_rows] = _c.mr_string(<const uint8_t *>self.text.used, size)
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
        column.numbers[self.batch_rows] = <uint64_t>number
        return not overflow

    cpdef finish(self):
        """Passes the buffered rows to ``flush``, after counting nulls and turning string offsets into pointers."""
        cdef size_t row, rows = self.batch_rows
        cdef uint32_t index
        cdef mr_column *column
        reserve_scratch(self.text, 1)
        self.batch_rows = 0
        self.text.used = 0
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
