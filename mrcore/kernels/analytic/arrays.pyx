"""Arrays that hold one column for all rows of a task (``csrc/analytic/mr_array.h``), in memory or temporary files."""
from libc.string cimport memcpy, memset

from mrcore.errors import CorruptionError, UsageError
from mrcore.kernels.base._c cimport uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.analytic cimport _c
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value cimport number_of_type

cdef enum:
    BLOCK_MIN = 4096  # minimum block size, one page; such blocks always stay in memory
    HUGE_PAGE = 2 << 20
    AMPLE_SHARE = 8  # blocks are rounded up to huge pages only while at most 1/8 of the budget is in use

cdef size_t BATCH_TEXT_MAX = 0xFFFFFFFF  # so that every string's size fits its 32-bit prefix


cdef class Block:
    """A buffer allocated by a :class:`Workspace`. It stays valid as long as this object lives."""


cdef class Workspace:
    """Allocates blocks in memory up to a budget, and in mapped temporary files beyond it. Released blocks are reused.

    Args:
        memory: the memory budget in bytes.
        map_file: takes a size, and returns a zeroed, writable buffer of that size that is backed by a file.

    Attributes:
        peak: the highest memory use so far, in bytes.
    """

    def __init__(self, size_t memory, map_file):
        self.memory = memory
        self.map_file = map_file
        self.spare = []

    cdef Block take(self, size_t size, bint is_zeroed=False):
        """Returns a block of at least ``size`` bytes: a released block, new memory or, over budget, a mapped file."""
        cdef Block block
        cdef Pages pages
        cdef uint8_t[::1] view
        size = max(size, <size_t>BLOCK_MIN)
        # Reuse a released block, unless more than half of it would be wasted.
        for block in self.spare:
            if size <= block.size <= 2 * size:
                self.spare.remove(block)
                if is_zeroed:
                    memset(block.address, 0, size)
                return block
        # Free released memory until the new block fits in the budget.
        for block in list(self.spare):
            if not block.is_file and self.held + size > self.memory:
                self.spare.remove(block)
                self.held -= block.size
                block.owner = None
        # Round up to whole huge pages, which avoids small pages at the ends and their page faults.
        if size >= <size_t>HUGE_PAGE and self.held + size <= self.memory // AMPLE_SHARE:
            size = (size + HUGE_PAGE - 1) // HUGE_PAGE * HUGE_PAGE
        block = Block()
        block.size = size
        block.is_file = self.held + size > self.memory and size > BLOCK_MIN
        if block.is_file:
            block.owner = self.map_file(size)
            view = block.owner
            block.address = &view[0]
        else:
            pages = Pages(size)
            block.owner = pages
            block.address = <uint8_t *>pages.address
            self.held += size
            self.peak = max(self.peak, self.held)
        return block

    cdef Block grown(self, Block block, size_t used, size_t size):
        """Returns ``block`` if it has ``size`` bytes, or else a larger replacement with its first ``used`` bytes."""
        if block is not None and size <= block.size:
            return block
        cdef Block larger = self.take(size if block is None else max(size, 2 * block.size))
        if block is not None:
            memcpy(larger.address, block.address, used)
            # The old block is freed instead of reused, because a growing buffer never needs that size again.
            self.held -= 0 if block.is_file else block.size
        return larger

    cdef int give(self, Block block) except -1:
        """Releases a block that is no longer in use, so that it can be reused. Ignores None."""
        if block is not None:
            self.spare.insert(len(self.spare) if block.is_file else 0, block)  # memory is reused first
        return 0


cdef class Array:
    """The values of one column, for a fixed number of rows.

    Attributes:
        filled: the number of rows written. All rows must be written before any is read.
    """

    def __init__(self, Workspace workspace not None, str type not None, size_t rows):
        self.workspace = workspace
        self.type = type
        self.rows = rows
        self.array.type = <_c.mr_type>number_of_type(type)
        self.values = workspace.take(rows * sizeof(uint64_t))
        self.array.values = <uint64_t *>self.values.address

    def append(self, Columns batch not None, size_t column):
        """Writes a column of a batch to the next rows."""
        self.put(batch, column, NULL)

    def place(self, Columns batch not None, size_t column, size_t position_column, uint64_t first):
        """Writes each value of a batch's column to the row given by ``position_column`` minus ``first``.

        Raises:
            CorruptionError: a position is outside the array.
        """
        cdef size_t row
        cdef uint64_t[1024] positions
        if position_column >= batch.count or batch.column[position_column].type != _c.MR_TYPE_INT:
            raise ValueError(
                f"the position column must be an int column, got column {position_column} of {batch.types}"
            )
        for row in range(batch.rows):
            positions[row] = batch.column[position_column].numbers[row] - first
            if positions[row] >= self.rows:
                raise CorruptionError(
                    f"a window function produced a result for row {positions[row]}, but there are only {self.rows} "
                    "rows"
                )
        if not self.filled:  # corrupt positions could skip a row, which must still hold a valid value
            memset(self.array.values, 0, self.rows * sizeof(uint64_t))
        self.put(batch, column, positions)

    cpdef free(self):
        """Releases the values and null flags to the workspace. The text buffer stays, as other arrays may share it."""
        self.workspace.give(self.values)
        self.workspace.give(self.nulls)
        self.values = None
        self.nulls = None
        self.rows = 0
        self.filled = 0

    cdef int put(self, Columns batch, size_t column, const uint64_t *positions) except -1:
        """Copies a batch's column to the rows in ``positions`` or, if that is NULL, to the next unwritten rows."""
        cdef size_t size
        if column >= batch.count or batch.column[column].type != self.array.type:
            raise ValueError(f"column {column} of {batch.types} is not of type {self.type}")
        if batch.rows > self.rows - self.filled:
            raise CorruptionError(
                f"a window task received more than the {self.rows} rows that its input declared"
            )
        if batch.column[column].nulls and self.nulls is None:
            self.add_nulls(True)
        if _c.mr_type_is_text(self.array.type):
            size = _c.mr_array_text_size(&batch.column[column], batch.rows)
            if size > BATCH_TEXT_MAX:
                raise UsageError(
                    f"text values in a window function must total less than 4 GiB per batch, got {size:,} bytes: "
                    "shorten them first"
                )
            self.reserve_text(size)
        _c.mr_array_put(&self.array, &batch.column[column], batch.rows, self.filled, positions)
        self.filled += batch.rows
        return 0

    cdef int add_nulls(self, bint is_zeroed) except -1:
        """Allocates the null flags, one byte per row."""
        self.nulls = self.workspace.take(self.rows, is_zeroed)
        self.array.nulls = self.nulls.address
        return 0

    cdef int reserve_text(self, size_t size) except -1:
        """Ensures that ``size`` more bytes fit in the text buffer, which is created on first use."""
        if self.text is None:
            self.text = self.workspace.take(_c.MR_ARRAY_SIZE_BYTES + size)
            self.array.text_size = _c.MR_ARRAY_SIZE_BYTES
            memset(self.text.address, 0, _c.MR_ARRAY_SIZE_BYTES)  # the empty string
        self.text = self.workspace.grown(self.text, self.array.text_size, self.array.text_size + size)
        self.array.text = self.text.address
        return 0

    cdef int share_text(self, Array source) except -1:
        """Uses the text buffer of ``source``, so that string offsets can be copied from that array."""
        self.text = source.text
        self.array.text = source.array.text
        return 0

    cdef int check_full(self, size_t rows) except -1:
        """Checks that the array has exactly ``rows`` rows, all written, and prepares it for reading."""
        if self.values is None or self.rows != rows:
            raise ValueError(f"expected an allocated array of {rows} rows, got an array of {self.rows}")
        if self.filled != rows:
            raise CorruptionError(
                f"a window task received only {self.filled} of the {rows} rows that its input declared"
            )
        if self.text is None and _c.mr_type_is_text(self.array.type):
            self.reserve_text(0)
        return 0

    cdef Array moved(self, const uint64_t *order, bint is_gather):
        """Returns a permuted copy: ``copy[i] = self[order[i]]`` to gather, or else ``copy[order[i]] = self[i]``."""
        cdef Array copy = Array(self.workspace, self.type, self.rows)
        copy.share_text(self)
        copy.filled = self.rows
        if self.nulls is not None:
            copy.add_nulls(False)
        with nogil:
            if is_gather:
                _c.mr_array_gather(&self.array, order, self.rows, &copy.array)
            else:
                _c.mr_array_scatter(&self.array, order, self.rows, &copy.array)
        return copy


cdef class ArrayReader:
    """Builds batches from selected columns of an input batch, followed by rows of arrays.

    Each result is valid until the next read.

    Args:
        arrays: the arrays to read, all of the same length.
        types: the column types of the input batches.
        carried: the indices of the input columns to pass through.
    """

    def __init__(self, arrays, types=(), carried=()):
        cdef Array array
        self.arrays = tuple(arrays)
        self.carried = tuple(carried)
        self.rows = self.arrays[0].rows if self.arrays else 0
        for array in self.arrays:
            array.check_full(self.rows)
        self.own = Columns([array.type for array in self.arrays])
        self.joined = Columns([*[types[column] for column in self.carried], *self.own.types])

    def read(self, size_t first, size_t rows, Columns batch=None):
        """Returns the pass-through columns of ``batch``, followed by the arrays' rows ``[first, first + rows)``.

        ``batch`` must have ``rows`` rows too.
        """
        if rows > <size_t>_c.MR_BATCH or first > self.rows or rows > self.rows - first:
            raise ValueError(
                f"cannot read {rows} rows from row {first} as one batch: the arrays have {self.rows} rows"
            )
        return self.fill(batch, first, NULL, rows)

    cdef Columns fill(self, Columns batch, size_t first, const uint64_t *positions, size_t rows):
        """Returns the pass-through columns of ``batch``, followed by the arrays' rows at ``positions``.

        If ``positions`` is NULL, reads consecutive rows starting at ``first``.
        """
        cdef size_t column, index = 0
        cdef Array array
        for column in self.carried:
            if batch is None or batch.rows != rows or column >= batch.count:
                raise ValueError(f"expected an input batch with {rows} rows and a column {column}")
            if batch.column[column].type != self.joined.column[index].type:
                raise ValueError(f"column {column} of {batch.types} is not of type {self.joined.types[index]}")
            self.joined.column[index] = batch.column[column]
            index += 1
        for column, array in enumerate(self.arrays):
            array.check_full(self.rows)
            _c.mr_array_get(&array.array, first, positions, rows, &self.own.column[column])
            self.joined.column[index + column] = self.own.column[column]
        self.joined.rows = rows
        self.joined.owner = batch, self.own, self.arrays  # the result points into these, and may outlive the reader
        return self.joined


cdef class RowNumbers:
    """Appends a row number column, starting at ``first``, to batches with the given column types."""

    cdef Columns own, joined
    cdef uint64_t next_number

    def __init__(self, types, uint64_t first):
        self.own = Columns(["int"])
        self.joined = Columns([*types, "int"])
        self.next_number = first

    def add(self, Columns batch not None):
        """Returns the batch with its row numbers appended. The result is valid until the next call."""
        cdef size_t row, column
        if batch.types != self.joined.types[:-1]:
            raise ValueError(f"expected a batch with the types {self.joined.types[:-1]}, got {batch.types}")
        for column in range(batch.count):
            self.joined.column[column] = batch.column[column]
        for row in range(batch.rows):
            self.own.column[0].numbers[row] = self.next_number + row
        self.next_number += batch.rows
        self.joined.column[batch.count] = self.own.column[0]
        self.joined.rows = batch.rows
        self.joined.owner = batch, self.own
        return self.joined
