"""Joins batches of rows with rows that are held in memory (``csrc/mr_lookup.h``)."""
from libc.string cimport memcpy, memset

from mrcore.kernels cimport _c
from mrcore.kernels._c cimport mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.columns cimport Columns
from mrcore.kernels.memory cimport Pages, Scratch, numbers_of

HOWS = ("inner", "left", "semi", "anti")  # by their number in mr_lookup.h

cdef enum:
    ROWS_MAX = 0x7FFFFFFF


cdef class Held:
    """The values of one column."""

    cdef Scratch values, null, text
    cdef bint is_text

    def __init__(self, bint is_text):
        self.values, self.null, self.text, self.is_text = Scratch(), Scratch(), Scratch(), is_text

    cdef int add(self, const mr_column *column, size_t rows) except -1:
        cdef mr_string string
        cdef size_t row
        self.null.reserve(rows)
        if column.nulls:
            memcpy(self.null.bytes + self.null.used, column.null, rows)
        else:
            memset(self.null.bytes + self.null.used, 0, rows)
        self.null.used += rows
        if not self.is_text:
            return self.values.put(<const uint8_t *>column.numbers, rows * sizeof(uint64_t))
        for row in range(rows):
            string = column.strings[row]
            self.text.put(string.at, string.size)
            string.at = <const uint8_t *>(self.text.used - string.size)  # until the text moves no more
            self.values.put(<const uint8_t *>&string, sizeof(string))
        return 0

    cdef size_t size(self):
        return self.values.room + self.null.room + self.text.room


cdef class LookupTable:
    """Rows by their key: :meth:`add` them, then :meth:`close` the table.

    Args:
        types: of the columns.
        by: indices of those that make the key.
        bytes_max: most bytes that the table may hold.

    Attributes:
        rows: how many there are.
    """

    cdef readonly tuple types
    cdef readonly size_t rows
    cdef list held
    cdef Pages columns, slots, links
    cdef Scratch bytes, ends, null
    cdef bytearray by
    cdef uint32_t by_count
    cdef size_t bytes_max
    cdef bint is_whole  # the key is one number
    cdef _c.mr_lookup_table table

    def __init__(self, types, by, size_t bytes_max):
        cdef Columns like = Columns(types)
        cdef mr_column *column
        self.types, self.bytes_max, self.by_count = tuple(types), bytes_max, len(by)
        if not by or max(by) >= like.count:
            raise IndexError(f"a key of columns {by}, and {like.count} columns")
        self.by = numbers_of(by)
        self.held = [Held(_c.mr_type_is_text(like.column[index].type)) for index in range(like.count)]
        self.columns = Pages(like.count * sizeof(mr_column))
        memcpy(self.columns.address, like.column, like.count * sizeof(mr_column))
        self.bytes, self.ends, self.null, self.slots = Scratch(), Scratch(), Scratch(), Pages()
        column = <mr_column *>self.columns.address + <size_t>by[0]
        self.is_whole = len(by) == 1 and column.type != _c.MR_TYPE_FLOAT and not _c.mr_type_is_text(column.type)
        memset(&self.table, 0, sizeof(self.table))
        self.ends.reserve(sizeof(uint64_t))
        memset(self.ends.bytes, 0, sizeof(uint64_t))  # the first key begins at 0
        self.ends.used = sizeof(uint64_t)

    @property
    def memory_bytes(self):
        """Bytes of memory in use."""
        cdef size_t found = self.bytes.room + self.ends.room + self.null.room + self.slots.size
        return found + sum([(<Held>held).size() for held in self.held]) + 8 * self.rows

    def add(self, Columns columns not None):
        """Adds a batch.

        Raises:
            MemoryError: the rows do not fit the memory.
        """
        cdef const uint32_t *by = <const uint32_t *><uint8_t *>self.by
        cdef size_t rows = columns.rows, size
        cdef uint32_t index
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        for index in range(columns.count):
            (<Held>self.held[index]).add(&columns.column[index], rows)
        if not self.is_whole:
            self.bytes.reserve(_c.mr_lookup_room(columns.column, by, self.by_count, rows))
            self.ends.reserve(rows * sizeof(uint64_t))
            self.null.reserve(rows)
            size = _c.mr_lookup_encode(
                columns.column, by, self.by_count, rows, self.bytes.bytes + self.bytes.used, self.bytes.used,
                <uint64_t *>(self.ends.bytes + self.ends.used), self.null.bytes + self.null.used,
            )
            self.bytes.used += size
            self.ends.used += rows * sizeof(uint64_t)
            self.null.used += rows
        self.rows += rows
        if self.memory_bytes > self.bytes_max or self.rows > ROWS_MAX:
            raise MemoryError(f"{self.rows:,} rows or more on the build side, and only {self.bytes_max:,} bytes")

    def close(self):
        """Ends the table: no row may follow."""
        cdef mr_column *column = <mr_column *>self.columns.address
        cdef mr_string *strings
        cdef Held held
        cdef size_t row, bits = max(1, (2 * self.rows).bit_length())
        cdef uint32_t index, first = (<const uint32_t *><uint8_t *>self.by)[0]
        for index in range(<uint32_t>len(self.held)):
            held = self.held[index]
            held.text.reserve(1)
            held.values.reserve(1)
            held.null.reserve(1)
            column[index].null = held.null.bytes
            column[index].nulls = (<const char *>held.null.bytes)[:self.rows].count(b"\1")
            column[index].numbers, column[index].strings = NULL, NULL
            if held.is_text:
                strings = <mr_string *>held.values.bytes
                column[index].strings = strings
                for row in range(self.rows):
                    strings[row].at = held.text.bytes + <size_t>strings[row].at
            else:
                column[index].numbers = <uint64_t *>held.values.bytes
        self.table.keys.numbers = column[first].numbers if self.is_whole else NULL
        self.table.keys.bytes, self.table.keys.end = self.bytes.bytes, <const uint64_t *>self.ends.bytes
        self.table.keys.null = column[first].null if self.is_whole else self.null.bytes
        self.slots, self.links = Pages(8 << bits), Pages(max(1, 2 * self.rows) * sizeof(uint32_t))
        self.table.slots, self.table.bits = <uint64_t *>self.slots.address, bits
        self.table.next = <uint32_t *>self.links.address
        self.table.last = self.table.next + self.rows
        with nogil:
            _c.mr_lookup_build(&self.table, self.rows)


cdef class Lookup:
    """Joins batches with the rows of a table, whose key has the same types.

    Args:
        types: of the columns of a batch.
        by: indices of those that make the key.
        how: one of :data:`HOWS`.
        taken: indices of the table's columns that come out, behind those of the batch.
    """

    cdef LookupTable table
    cdef Columns made, results
    cdef tuple types, taken
    cdef _c.mr_lookup_how how
    cdef bytearray by
    cdef uint32_t by_count
    cdef Scratch bytes, ends
    cdef Pages numbers  # uint32: the first partner of each row, and both sides of the pairs

    def __init__(self, LookupTable table not None, types, by, str how, taken=()):
        cdef int number = HOWS.index(how)
        self.table, self.types, self.taken, self.how = table, tuple(types), tuple(taken), <_c.mr_lookup_how>number
        wanted = [table.types[index] for index in numbers_in(table.by)]
        if [types[index] for index in by] != wanted:
            raise ValueError(f"a key of {[types[index] for index in by]}, not of {wanted}")
        made = (*self.types, *[table.types[index] for index in self.taken])
        self.made, self.results = Columns(made), Columns(made)
        self.by, self.by_count = numbers_of(by), len(by)
        self.bytes, self.ends = Scratch(), Scratch()
        self.ends.reserve((_c.MR_BATCH + 1) * 9)
        self.numbers = Pages(3 * _c.MR_BATCH * sizeof(uint32_t))

    cdef int find(self, Columns columns, uint32_t *first) except -1:
        cdef const uint32_t *by = <const uint32_t *><uint8_t *>self.by
        cdef const mr_column *key = &columns.column[by[0]]
        cdef _c.mr_lookup_keys keys
        cdef uint64_t *ends = <uint64_t *>self.ends.bytes
        cdef uint8_t *null = self.ends.bytes + (_c.MR_BATCH + 1) * 8
        memset(&keys, 0, sizeof(keys))
        if self.table.is_whole:
            keys.numbers, keys.null = key.numbers, key.null if key.nulls else NULL
        else:
            self.bytes.reserve(_c.mr_lookup_room(columns.column, by, self.by_count, columns.rows))
            ends[0] = 0
            _c.mr_lookup_encode(columns.column, by, self.by_count, columns.rows, self.bytes.bytes, 0, ends + 1, null)
            keys.bytes, keys.end, keys.null = self.bytes.bytes, ends, null
        with nogil:
            _c.mr_lookup_find(&self.table.table, &keys, columns.rows, first)
        return 0

    def run(self, Columns columns not None):
        """Yields the joined rows of a batch in batches, each valid until the next one."""
        cdef uint32_t *first = <uint32_t *>self.numbers.address
        cdef uint32_t *mine = first + _c.MR_BATCH
        cdef uint32_t *held = mine + _c.MR_BATCH
        cdef const mr_column *others = <const mr_column *>self.table.columns.address
        cdef size_t row = 0, found, index, count = len(self.types)
        cdef uint32_t partner = 0
        cdef bint is_same  # each row comes out once
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        self.find(columns, first)
        while True:
            found = _c.mr_lookup_pairs(&self.table.table, self.how, first, columns.rows, &row, &partner, mine, held)
            if not found:
                return
            is_same = found == columns.rows
            for index in range(found):
                is_same = is_same and mine[index] == index
            for index in range(count):
                self.results.column[index] = columns.column[index]
                if not is_same:
                    _c.mr_lookup_take(&columns.column[index], mine, found, &self.made.column[index])
                    self.results.column[index] = self.made.column[index]
            for index in range(<size_t>len(self.taken)):
                _c.mr_lookup_take(&others[<size_t>self.taken[index]], held, found, &self.made.column[count + index])
                self.results.column[count + index] = self.made.column[count + index]
            self.results.rows, self.results.owner = found, (self, columns)
            yield self.results


cdef list numbers_in(bytearray numbers):
    cdef const uint32_t *at = <const uint32_t *><uint8_t *>numbers
    return [at[index] for index in range(len(numbers) // sizeof(uint32_t) - 1)]
