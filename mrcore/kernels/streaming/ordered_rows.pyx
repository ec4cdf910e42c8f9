# cython: language_level=3
"""Rows whose keys ascend, as those of windows that have closed. They can be searched, so they need no table."""
from libc.string cimport memcmp

from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.shuffle._c cimport mr_rows_key, mr_rows_key_room, mr_rows_put_key
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values._c cimport mr_ordered_put_int
from mrcore.kernels.values.columns cimport Columns

cdef struct place:  # of a row
    uint64_t key  # where the bytes of its key end
    uint64_t start  # where its text begins
    int64_t end  # of its window


cdef class OrderedRows:
    """The keys of rows, the ends of their windows, and where the text of each row begins.

    Keys are those of :func:`mrcore.kernels.values.columns.encode_key`, with a byte behind each string.

    Args:
        by: indices of the columns of a key.
        end: index of the column with the end of the window.
        together: if there are as many rows, those of another window do not join them.

    Attributes:
        stop: where the text of the last row ends.
        least_end, end: the first end of a window, and the last one.
    """

    cdef bytearray by
    cdef uint32_t count, columns_least
    cdef Scratch keys, places
    cdef size_t rows, together
    cdef readonly uint64_t stop
    cdef readonly int64_t least_end, end

    def __init__(self, by, uint32_t end, size_t together=1):
        cdef mr_rows_key *key
        columns = [*by, end]  # the end is behind the key, so that no string is the last value
        self.count = len(columns)
        self.columns_least = max(columns) + 1
        self.together = together
        self.by = bytearray(len(columns) * sizeof(mr_rows_key))
        self.keys = Scratch()
        self.places = Scratch()
        key = <mr_rows_key *><uint8_t *>self.by
        for index, column in enumerate(columns):
            key[index] = mr_rows_key(column, False, False)

    def __len__(self):
        return self.rows

    @property
    def held(self):
        """Bytes of memory."""
        return self.keys.room + self.places.room

    def add(self, Columns columns not None, const uint64_t[::1] starts not None, size_t first=0):
        """Adds the rows of a batch from one on, up to the first whose key is not behind the last, or that may not join.

        Args:
            starts: where the text of each row begins, and where that of the last one ends.

        Returns:
            The number of the first row that was not added.
        """
        cdef const mr_rows_key *by = <mr_rows_key *><uint8_t *>self.by
        cdef const _c.mr_column *ends
        cdef size_t row, size
        cdef size_t before = 0
        cdef size_t before_size = 0
        cdef size_t end_size
        cdef int64_t end
        cdef uint8_t number[9]
        cdef uint8_t *key
        cdef int order
        if columns.count < self.columns_least or <size_t>starts.shape[0] <= columns.rows:
            raise IndexError(f"{columns.count} columns, {starts.shape[0]} offsets of {columns.rows} rows")
        ends = &columns.column[by[self.count - 1].column]
        if ends.nulls or first >= columns.rows:
            return first
        end = <int64_t>ends.numbers[first]
        if not self.rows:
            self.least_end = end
            self.end = end
        else:
            before = self.begin_of(self.rows - 1)
            before_size = self.size_of(self.rows - 1)
            end = (<place *>self.places.bytes)[self.rows - 1].end
        end_size = mr_ordered_put_int(number, end) - number
        self.places.reserve((columns.rows - first) * sizeof(place))
        for row in range(first, columns.rows):
            if <int64_t>ends.numbers[row] != end:
                if self.rows >= self.together:
                    return row
                end = <int64_t>ends.numbers[row]
                end_size = mr_ordered_put_int(number, end) - number
            self.keys.reserve(mr_rows_key_room(by, self.count, columns.column, row))
            key = self.keys.bytes + self.keys.used
            size = mr_rows_put_key(by, self.count, columns.column, row, key) - key - end_size
            if self.rows:
                order = memcmp(self.keys.bytes + before, key, min(before_size, size))
                if order > 0 or (order == 0 and before_size >= size):
                    return row
            before = self.keys.used
            before_size = size
            self.keys.used += size
            (<place *>self.places.bytes)[self.rows] = place(self.keys.used, starts[row], end)
            self.places.used += sizeof(place)
            self.rows += 1
            self.stop = starts[row + 1]
            self.least_end = min(self.least_end, end)
            self.end = max(self.end, end)
        return columns.rows

    cdef size_t begin_of(self, size_t row) noexcept:
        return (<place *>self.places.bytes)[row - 1].key if row else 0

    cdef size_t size_of(self, size_t row) noexcept:
        return (<place *>self.places.bytes)[row].key - self.begin_of(row)

    def find(self, const uint8_t[::1] key not None):
        """Returns how many rows have keys before this one."""
        cdef uint8_t nothing = 0
        cdef const uint8_t *wanted = &key[0] if key.shape[0] else &nothing  # memcmp() must not get NULL
        cdef size_t low = 0
        cdef size_t high = self.rows
        cdef size_t middle, size
        cdef size_t least = key.shape[0]
        cdef int order
        while low < high:
            middle = (low + high) // 2
            size = self.size_of(middle)
            order = memcmp(self.keys.bytes + self.begin_of(middle), wanted, min(size, least))
            if order < 0 or (order == 0 and size < least):
                low = middle + 1
            else:
                high = middle
        return low

    def key(self, size_t row):
        """Returns the key of a row."""
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows}")
        return (<const char *>self.keys.bytes + self.begin_of(row))[: self.size_of(row)]

    def end_of(self, size_t row):
        """Returns the end of the window of a row."""
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows}")
        return (<place *>self.places.bytes)[row].end

    def span(self, size_t row):
        """Returns where the text of a row begins, and where it ends."""
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows}")
        return (
            (<place *>self.places.bytes)[row].start,
            (<place *>self.places.bytes)[row + 1].start if row + 1 < self.rows else self.stop,
        )
