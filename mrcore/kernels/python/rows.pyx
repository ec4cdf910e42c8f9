# cython: language_level=3
"""Makes columns of the rows that functions return."""
from cpython.long cimport PyLong_AsLongLongAndOverflow
from cpython.unicode cimport PyUnicode_AsUTF8AndSize
from libc.string cimport memcpy

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_column, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport count_of

cdef enum:
    SINK_TEXT = 128 << 10  # bytes of text after which a batch ends


class NotRows(Exception):
    """A value is no plain row: functions wrote it, and only they can read it."""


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
        self.names = tuple(names)
        self.columns = Columns(types)
        self.text = Scratch()
        self.convert = convert
        self.flush = flush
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
            elif column.type != _c.MR_TYPE_STRING and type(value) is bytes:
                text = <bytes>value
                size = len(<bytes>value)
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
        self.held = 0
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
