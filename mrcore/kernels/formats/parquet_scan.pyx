"""Fills batches of columns from the cursors over the column chunks of a Parquet row group."""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from libc.string cimport memcpy, memset

from mrcore.kernels.base._c cimport mr_column, mr_string, uint8_t, uint16_t, uint64_t
from mrcore.kernels.formats cimport _c
from mrcore.kernels.formats.parquet_pages cimport ColumnCursor
from mrcore.kernels.formats.scan_filter cimport Filter
from mrcore.kernels.values.columns cimport Columns

cdef enum:
    BATCH = 1024  # the maximum rows in a batch; must equal MR_BATCH
    BYTES_MAX = 2 << 20  # the approximate size limit of a batch; see BATCH_BYTES
assert BATCH == _c.MR_BATCH

BATCH_BYTES = BYTES_MAX  # long rows are batched up to about this size, because later steps copy whole batches


cdef struct Window:
    uint64_t first_row
    size_t count  # the number of its rows that are in the batch
    bint is_whole  # all rows were selected, so no indexes were written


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
    """Returns the row limit that keeps a dictionary-encoded batch near ``BYTES_MAX``, from the mean entry size."""
    cdef uint64_t size = cursor.dictionary_header.size
    cdef uint64_t entries = cursor.dictionary_header.count
    if cursor.header.encoding != _c.MR_PARQUET_RLE_DICTIONARY or not cursor.has_dictionary or not size or not entries:
        return BATCH
    return max(<uint64_t>1, BYTES_MAX * entries // size)


cdef class Scan:
    """Reads a range of a row group: :meth:`begin`, then :meth:`read` until it returns 0.

    Attributes:
        columns: receives the values. The ``unused`` columns, which only conditions read, are not filled.
        rejected: the number of rows that the filter has rejected since :meth:`begin`.
        first_row: the file row number of the first row examined for the last batch.
    """

    cdef readonly Columns columns
    cdef readonly uint64_t first_row, rejected
    cdef list cursors, fetched
    cdef Filter filter
    cdef object draw
    cdef uint64_t next, stop  # row numbers in the file
    cdef uint64_t period, origin  # if `period` is not 0, a batch ends every `period` rows after `origin`
    cdef list copies  # for each column, the batch's strings that were copied out of finished pages
    cdef size_t batch_rows
    cdef bint is_selective  # whether sampling or a filter may drop rows
    cdef uint16_t selection[BATCH]
    cdef uint16_t selected[BATCH]  # the concatenated selections of the batch's windows
    cdef Window windows[BATCH]
    cdef size_t window_count

    def __init__(self, Columns columns not None, unused=()):
        self.columns = columns
        self.cursors = []
        self.fetched = [index not in unused for index in range(columns.count)]

    def begin(self, cursors, uint64_t first_row, uint64_t start, uint64_t stop, draw=None, size_t batch_rows=BATCH,
              Filter conditions=None, uint64_t period=0):
        """Starts reading rows ``[start, stop)`` of a row group that begins at row ``first_row`` of its file.

        Args:
            cursors: a newly opened cursor for each column, or None for an all-null column.
            draw: a sampling function that takes a range of row numbers, and returns the ascending indexes to keep.
            conditions: the filter to apply after sampling.
            batch_rows: the maximum number of rows in a batch.
            period: if not 0, all batches are full except the last in every ``period`` rows. Batch boundaries then match
                those of a reader with record batches of this size, regardless of page boundaries.
        """
        cdef ColumnCursor cursor
        self.cursors = list(cursors)
        if len(self.cursors) != self.columns.count or start > stop:
            raise ValueError(
                f"expected {self.columns.count} cursors and an ascending row range, got {len(self.cursors)} cursors "
                f"and rows {start} to {stop}"
            )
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
        """Reads the next batch into ``columns``, and returns its row count. Errors of the cursors propagate."""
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
            # With a filter, stop once the batch is half full: each further step could read only as many rows as still
            # fit.
            if filled > self.batch_rows // 2 and self.filter is not None:
                break
        for index in range(self.columns.count):
            if self.cursors[index] is None:
                fill_nulls(&into[index], filled)
        self.columns.rows = filled
        return filled

    cdef Py_ssize_t advance(self, size_t filled) except -1:
        """Moves all cursors to the next window of rows. Returns its size, or 0 if the batch is complete."""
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
                    # The batch must continue past the end of the page that its strings point into.
                    self.copy_strings(index, filled)
                    available = cursor.available(0)
                window = min(window, available)
                if not self.period:
                    window = min(window, max(coded_rows_max(cursor), filled) - filled)
        if not window and not filled and self.next < self.stop:
            raise ValueError(
                f"a Parquet column ends at row {self.next}, but the scan expects rows up to {self.stop}"
            )
        for cursor in self.cursors:
            if cursor is not None and window:
                cursor.advance(window)
        return window

    cdef int copy_strings(self, size_t index, size_t rows) except -1:
        """Copies the strings added to a column since the last copy, so that their page can be released."""
        cdef mr_string *strings = self.columns.column[index].strings
        cdef size_t row, start, size = 0
        first_row, start, buffers = self.copies[index] or (None, 0, None)
        if first_row != self.first_row:
            start = 0
            buffers = []
        for row in range(start, rows):
            size += strings[row].size
        buffers.append(PyBytes_FromStringAndSize(NULL, size))
        cdef uint8_t *out = <uint8_t *>PyBytes_AS_STRING(buffers[-1])
        for row in range(start, rows):
            if strings[row].size:
                memcpy(out, strings[row].at, strings[row].size)
            strings[row].at = out
            out += strings[row].size
        self.copies[index] = self.first_row, rows, buffers
        return 0

    cdef Py_ssize_t select(self, size_t window, size_t filled) except -1:
        """Applies sampling and the filter to the window, fills ``selection``, and returns the selected row count."""
        cdef size_t count = window if self.draw is None else self.sample_window(window)
        cdef size_t selected_count = count
        if self.filter is not None:
            selected_count = self.filter.narrow(self.cursors, window, self.stop - self.next, self.selection, count)
            self.rejected += count - selected_count
        if selected_count:
            self.windows[self.window_count] = Window(self.next, selected_count, selected_count == window)
            self.window_count += 1
            memcpy(self.selected + filled, self.selection, selected_count * sizeof(uint16_t))
        return selected_count

    cdef Py_ssize_t sample_window(self, size_t window) except -1:
        """Fills ``selection`` with the window's rows that the sampling function picks, and returns their count."""
        cdef size_t count = 0, row
        for row in self.draw(range(self.next, self.next + window)):
            if row >= window or (count and row <= self.selection[count - 1]):
                raise ValueError(f"sampled row {row} is out of order, or outside the window of {window} rows")
            self.selection[count] = <uint16_t>row
            count += 1
        return count

    def places(self):
        """Returns the file row number of each row in the last batch."""
        cdef const Window *window
        cdef size_t index, row, start = 0
        cdef list row_numbers = []
        if not self.is_selective:
            return list(range(self.first_row, self.first_row + self.columns.rows))
        for index in range(self.window_count):
            window = &self.windows[index]
            for row in range(window.count):
                row_numbers.append(window.first_row + (row if window.is_whole else self.selected[start + row]))
            start += window.count
        return row_numbers
