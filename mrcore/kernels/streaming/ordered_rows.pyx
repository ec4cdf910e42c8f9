# cython: language_level=3
"""Indexes rows that arrive in key order, such as those of closed windows, for binary search without a hash table."""
from libc.string cimport memcmp

from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.shuffle._c cimport mr_rows_key, mr_rows_key_size_max, mr_rows_put_key
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values._c cimport mr_ordered_put_int
from mrcore.kernels.values.columns cimport Columns

cdef struct RowEntry:
    uint64_t key  # the end offset of the row's key in `keys`
    uint64_t start  # the start offset of the row's text
    int64_t end  # the end time of the row's window


cdef class OrderedRows:
    """A sorted index of rows, which stores each row's key, the end of its window and the offset of its text.

    Keys are encoded as by :func:`mrcore.kernels.values.columns.encode_key`, with a terminator byte after each string.

    Args:
        by: the indices of the key columns.
        end: the index of the column with the end of the window.
        together: once the index has this many rows, it accepts no rows of a different window.

    Attributes:
        stop: the end offset of the last row's text.
        least_end, end: the earliest and the latest end of a window.
    """

    cdef bytearray by
    cdef uint32_t count, columns_min
    cdef Scratch keys, entries
    cdef size_t rows, together
    cdef readonly uint64_t stop
    cdef readonly int64_t least_end, end

    def __init__(self, by, uint32_t end, size_t together=1):
        cdef mr_rows_key *key
        columns = [*by, end]  # with the window end encoded last, every string of the key gets a terminator
        self.count = len(columns)
        self.columns_min = max(columns) + 1
        self.together = together
        self.by = bytearray(len(columns) * sizeof(mr_rows_key))
        self.keys = Scratch()
        self.entries = Scratch()
        key = <mr_rows_key *><uint8_t *>self.by
        for index, column in enumerate(columns):
            key[index] = mr_rows_key(column, False, False)

    def __len__(self):
        return self.rows

    @property
    def held(self):
        """The allocated memory in bytes."""
        return self.keys.room + self.entries.room

    def add(self, Columns columns not None, const uint64_t[::1] starts not None, size_t first=0):
        """Adds the rows of a batch, starting at row ``first``, as long as their keys are strictly ascending.

        It also stops at a row of a different window, if the index already has ``together`` rows.

        Args:
            starts: the start offset of each row's text, followed by the end offset of the last row.

        Returns:
            The index of the first row that was not added.
        """
        cdef const mr_rows_key *by = <mr_rows_key *><uint8_t *>self.by
        cdef const _c.mr_column *ends
        cdef size_t row, size
        cdef size_t previous_start = 0
        cdef size_t previous_size = 0
        cdef size_t end_size
        cdef int64_t end
        cdef uint8_t encoded_end[9]
        cdef uint8_t *key
        cdef int order
        if columns.count < self.columns_min or <size_t>starts.shape[0] <= columns.rows:
            raise IndexError(
                f"expected at least {self.columns_min} columns and more offsets than rows, got {columns.count} "
                f"columns and {starts.shape[0]} offsets for {columns.rows} rows"
            )
        ends = &columns.column[by[self.count - 1].column]
        if ends.nulls or first >= columns.rows:
            return first
        end = <int64_t>ends.numbers[first]
        if not self.rows:
            self.least_end = end
            self.end = end
        else:
            previous_start = self.key_start(self.rows - 1)
            previous_size = self.key_size(self.rows - 1)
            end = (<RowEntry *>self.entries.bytes)[self.rows - 1].end
        end_size = mr_ordered_put_int(encoded_end, end) - encoded_end
        self.entries.reserve((columns.rows - first) * sizeof(RowEntry))
        for row in range(first, columns.rows):
            if <int64_t>ends.numbers[row] != end:
                if self.rows >= self.together:
                    return row
                end = <int64_t>ends.numbers[row]
                end_size = mr_ordered_put_int(encoded_end, end) - encoded_end
            self.keys.reserve(mr_rows_key_size_max(by, self.count, columns.column, row))
            key = self.keys.bytes + self.keys.used
            # Encode the key columns and the window end, then cut the window end off.
            size = mr_rows_put_key(by, self.count, columns.column, row, key) - key - end_size
            if self.rows:
                order = memcmp(self.keys.bytes + previous_start, key, min(previous_size, size))
                if order > 0 or (order == 0 and previous_size >= size):
                    return row
            previous_start = self.keys.used
            previous_size = size
            self.keys.used += size
            (<RowEntry *>self.entries.bytes)[self.rows] = RowEntry(self.keys.used, starts[row], end)
            self.entries.used += sizeof(RowEntry)
            self.rows += 1
            self.stop = starts[row + 1]
            self.least_end = min(self.least_end, end)
            self.end = max(self.end, end)
        return columns.rows

    cdef size_t key_start(self, size_t row) noexcept:
        return (<RowEntry *>self.entries.bytes)[row - 1].key if row else 0

    cdef size_t key_size(self, size_t row) noexcept:
        return (<RowEntry *>self.entries.bytes)[row].key - self.key_start(row)

    def find(self, const uint8_t[::1] key not None):
        """Returns the number of rows whose key is less than ``key``."""
        cdef uint8_t placeholder = 0
        cdef const uint8_t *target = &key[0] if key.shape[0] else &placeholder  # memcmp() must not get NULL
        cdef size_t low = 0
        cdef size_t high = self.rows
        cdef size_t middle, size
        cdef size_t target_size = key.shape[0]
        cdef int order
        while low < high:
            middle = (low + high) // 2
            size = self.key_size(middle)
            order = memcmp(self.keys.bytes + self.key_start(middle), target, min(size, target_size))
            if order < 0 or (order == 0 and size < target_size):
                low = middle + 1
            else:
                high = middle
        return low

    def key(self, size_t row):
        """Returns the key of a row."""
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows} is out of range")
        return (<const char *>self.keys.bytes + self.key_start(row))[: self.key_size(row)]

    def end_of(self, size_t row):
        """Returns the end of the window of a row."""
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows} is out of range")
        return (<RowEntry *>self.entries.bytes)[row].end

    def span(self, size_t row):
        """Returns the start and end offsets of a row's text."""
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows} is out of range")
        return (
            (<RowEntry *>self.entries.bytes)[row].start,
            (<RowEntry *>self.entries.bytes)[row + 1].start if row + 1 < self.rows else self.stop,
        )
