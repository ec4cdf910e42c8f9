"""Fills batches of columns from the cursors over the column chunks of a Parquet row group."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport mr_column, mr_string, uint8_t, uint16_t, uint64_t
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats.parquet_pages cimport ColumnCursor
from mrcore.kernels.formats.scan_filter cimport Filter
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    BATCH = 1024
    BYTES_MAX = 2 << 20
assert BATCH == _c.MR_BATCH

BATCH_BYTES = BYTES_MAX  # of rows that are so long that fewer of them make a batch: later steps copy batches


cdef struct Window:
    uint64_t first_row
    size_t count  # of its rows in the batch
    bint is_whole  # no selection was written


cdef void fill_nulls(mr_column *column, size_t rows) noexcept nogil:
    cdef size_t row
    column.nulls = <unsigned>rows
    column.dictionary = NULL
    memset(column.null, 1, rows)
    if not _c.mr_type_is_text(column.type):
        memset(column.numbers, 0, rows * sizeof(uint64_t))
        return
    for row in range(rows):
        column.strings[row].at = column.null
        column.strings[row].size = 0


class FilteredColumns(Columns):
    """A batch to which the scan has applied its conditions."""


cdef size_t coded_rows_max(ColumnCursor cursor) noexcept:
    """Returns how many rows a batch may have if the cursor's page has codes, from the mean size of their entries."""
    cdef uint64_t size = cursor.dictionary_header.size
    cdef uint64_t entries = cursor.dictionary_header.count
    if cursor.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY or not cursor.has_dictionary or not size or not entries:
        return BATCH
    return max(<uint64_t>1, BYTES_MAX * entries // size)


cdef class Scan:
    """Reads a range of a row group: :meth:`begin`, then :meth:`read` until it returns 0.

    Attributes:
        columns: takes the values, except for the ``unused`` ones, which only conditions read.
        rejected: how many rows the filter has rejected since :meth:`begin`.
        first_row: the number in the file of the first row that was examined for the last batch.
    """

    cdef readonly Columns columns
    cdef readonly uint64_t first_row, rejected
    cdef list cursors, fetched
    cdef Filter filter
    cdef object draw
    cdef uint64_t next, stop  # numbers of rows in the file
    cdef uint64_t period, origin  # runs of rows are counted from the row `origin`
    cdef list copies  # of the batch's strings, by column, once their page has ended
    cdef size_t batch_rows
    cdef bint is_selective  # rows may be left out, so the batch has those that were selected of some windows
    cdef uint16_t selection[BATCH]
    cdef uint16_t selected[BATCH]  # the selections of these windows, one after the other
    cdef Window windows[BATCH]
    cdef size_t window_count

    def __init__(self, Columns columns not None, unused=()):
        self.columns = columns
        self.cursors = []
        self.fetched = [index not in unused for index in range(columns.count)]

    def begin(self, cursors, uint64_t first_row, uint64_t start, uint64_t stop, draw=None, size_t batch_rows=BATCH,
              Filter conditions=None, uint64_t period=0):
        """Begins the rows ``[start, stop)`` of a row group, whose first row has a number in its file.

        Args:
            cursors: for each column one that has just been opened; None: all its values are null.
            draw: takes a range of row numbers, and returns the ascending indices of those that are wanted.
            conditions: on the rows that are drawn.
            batch_rows: most rows of a batch.
            period: if not 0, batches are full, except the last one within each run of so many rows. So they end where
                those of a reader with record batches of this size do, whatever the file's pages are.
        """
        cdef ColumnCursor cursor
        self.cursors = list(cursors)
        if len(self.cursors) != self.columns.count or start > stop:
            raise ValueError(f"{len(self.cursors)} cursors for {self.columns.count} columns, rows {start} to {stop}")
        self.batch_rows = max(<size_t>1, min(batch_rows, <size_t>BATCH))
        self.columns.rows = 0
        self.next = first_row + start
        self.stop = first_row + stop
        self.draw = draw
        self.rejected = 0
        self.filter = conditions if conditions is not None and conditions.conditions else None
        self.period = period
        self.origin = first_row
        self.copies = [None] * self.columns.count
        self.columns.owner = self.cursors, self.copies
        self.is_selective = draw is not None or self.filter is not None
        for cursor in self.cursors:
            if cursor is not None and start:
                cursor.skip(start)

    def read(self):
        """Sets the columns to the next rows, and returns how many. Its errors are those of the cursors."""
        cdef ColumnCursor cursor
        cdef mr_column *into = self.columns.column
        cdef size_t filled = 0, window, count, index
        self.first_row = self.next
        self.columns.rows = 0
        self.window_count = 0
        while window := self.advance(filled):
            count = self.select(window, filled) if self.is_selective else window
            self.next += window
            for index in range(self.columns.count):
                cursor = self.cursors[index]
                if cursor is not None and self.fetched[index] is True:
                    cursor.append(&into[index], filled, NULL if count == window else self.selection, count)
            filled += count
            if filled > self.batch_rows // 2 and self.filter is not None:  # the rest needs ever smaller windows
                break
        for index in range(self.columns.count):
            if self.cursors[index] is None:
                fill_nulls(&into[index], filled)
        self.columns.rows = filled
        return filled

    cdef Py_ssize_t advance(self, size_t filled) except -1:
        """Moves all cursors to the next window of rows. Returns its size; 0: the batch is complete."""
        cdef ColumnCursor cursor
        cdef size_t window = min(<uint64_t>(self.batch_rows - filled), self.stop - self.next)
        cdef size_t index, available
        if self.period:
            if filled and not (self.next - self.origin) % self.period:
                return 0
            window = min(<uint64_t>window, self.period - (self.next - self.origin) % self.period)
        for index in range(self.columns.count):
            cursor = self.cursors[index]
            if cursor is not None and window:
                available = cursor.available(filled)
                if not available and filled and self.period:
                    self.copy_strings(index, filled)
                    available = cursor.available(0)
                window = min(window, available)
                if not self.period:
                    window = min(window, max(coded_rows_max(cursor), filled) - filled)
        if not window and not filled and self.next < self.stop:
            raise ValueError(f"a cursor ends at row {self.next}, before row {self.stop}")
        for cursor in self.cursors:
            if cursor is not None and window:
                cursor.advance(window)
        return window

    cdef int copy_strings(self, size_t index, size_t rows) except -1:
        """Moves the strings that a column of the batch has got since the last copy out of their page."""
        cdef mr_string *strings = self.columns.column[index].strings
        cdef size_t row, start, size = 0
        first_row, start, held = self.copies[index] or (None, 0, None)
        if first_row != self.first_row:
            start = 0
            held = []
        for row in range(start, rows):
            size += strings[row].size
        held.append(PyBytes_FromStringAndSize(NULL, size))
        cdef uint8_t *at = <uint8_t *>PyBytes_AS_STRING(held[-1])
        for row in range(start, rows):
            if strings[row].size:
                memcpy(at, strings[row].at, strings[row].size)
            strings[row].at = at
            at += strings[row].size
        self.copies[index] = self.first_row, rows, held
        return 0

    cdef Py_ssize_t select(self, size_t window, size_t filled) except -1:
        """Puts the wanted rows of the window into the selection, and returns how many they are."""
        cdef size_t count = window if self.draw is None else self.drawn(window)
        cdef size_t kept = count
        if self.filter is not None:
            kept = self.filter.narrow(self.cursors, window, self.stop - self.next, self.selection, count)
            self.rejected += count - kept
        if kept:
            self.windows[self.window_count] = Window(self.next, kept, kept == window)
            self.window_count += 1
            memcpy(self.selected + filled, self.selection, kept * sizeof(uint16_t))
        return kept

    cdef Py_ssize_t drawn(self, size_t window) except -1:
        cdef size_t count = 0, row
        for row in self.draw(range(self.next, self.next + window)):
            if row >= window or (count and row <= self.selection[count - 1]):
                raise ValueError(f"row {row} of {window} is out of order")
            self.selection[count] = <uint16_t>row
            count += 1
        return count

    def places(self):
        """Returns the number of each row of the last batch in its file."""
        cdef const Window *window
        cdef size_t index, row, at = 0
        cdef list found = []
        if not self.is_selective:
            return list(range(self.first_row, self.first_row + self.columns.rows))
        for index in range(self.window_count):
            window = &self.windows[index]
            for row in range(window.count):
                found.append(window.first_row + (row if window.is_whole else self.selected[at + row]))
            at += window.count
        return found
