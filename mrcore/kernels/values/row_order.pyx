"""Reverses or cuts a batch in place. Its reader must have written the values into its own columns."""
from libc.string cimport memmove

from mrcore.kernels.base._c cimport mr_column, mr_string, uint64_t
from mrcore.kernels.values cimport _c
from mrcore.kernels.values.columns cimport Columns


def reverse_rows(Columns batch not None):
    """Puts the last row first."""
    cdef size_t index, row, other, rows = batch.rows
    cdef mr_column *column
    for index in range(batch.count):
        column = &batch.column[index]
        column.dictionary = NULL
        for row in range(rows // 2 if column.nulls else 0):
            other = rows - 1 - row
            column.null[row], column.null[other] = column.null[other], column.null[row]
        if _c.mr_type_is_text(column.type):
            for row in range(rows // 2):
                other = rows - 1 - row
                column.strings[row], column.strings[other] = column.strings[other], column.strings[row]
        else:
            for row in range(rows // 2):
                other = rows - 1 - row
                column.numbers[row], column.numbers[other] = column.numbers[other], column.numbers[row]


def keep_rows(Columns batch not None, size_t start, size_t stop):
    """Keeps the rows ``[start, stop)``."""
    cdef size_t index, row, rows = stop - start
    cdef mr_column *column
    if not start <= stop <= batch.rows:
        raise ValueError(f"rows {start} to {stop} of {batch.rows}")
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
