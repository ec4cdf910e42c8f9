"""Reverses or slices a batch in place. The values must be in the batch's own storage, not shared with its input."""
from libc.string cimport memmove

from mrcore.kernels.base._c cimport mr_column, mr_string, uint64_t
from mrcore.kernels.values cimport _c
from mrcore.kernels.values.columns cimport Columns


def reverse_rows(Columns batch not None):
    """Reverses the order of the rows in place."""
    cdef size_t index, row, mirror, rows = batch.rows
    cdef mr_column *column
    for index in range(batch.count):
        column = &batch.column[index]
        column.dictionary = NULL
        for row in range(rows // 2 if column.nulls else 0):
            mirror = rows - 1 - row
            column.null[row], column.null[mirror] = column.null[mirror], column.null[row]
        if _c.mr_type_is_text(column.type):
            for row in range(rows // 2):
                mirror = rows - 1 - row
                column.strings[row], column.strings[mirror] = column.strings[mirror], column.strings[row]
        else:
            for row in range(rows // 2):
                mirror = rows - 1 - row
                column.numbers[row], column.numbers[mirror] = column.numbers[mirror], column.numbers[row]


def keep_rows(Columns batch not None, size_t start, size_t stop):
    """Keeps the rows ``[start, stop)``."""
    cdef size_t index, row, rows = stop - start
    cdef mr_column *column
    if not start <= stop <= batch.rows:
        raise ValueError(f"cannot keep rows {start} to {stop} of {batch.rows}: the range is invalid")
    for index in range(batch.count):
        column = &batch.column[index]
        column.dictionary = NULL
        if column.nulls:
            memmove(column.null, column.null + start, rows)
            column.nulls = 0
            for row in range(rows):
                column.nulls += column.null[row]
        if _c.mr_type_is_text(column.type):
            memmove(column.strings, column.strings + start, rows * sizeof(mr_string))
        else:
            memmove(column.numbers, column.numbers + start, rows * sizeof(uint64_t))
    batch.rows = rows
