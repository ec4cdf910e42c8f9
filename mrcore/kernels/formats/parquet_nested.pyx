"""Reads a nested Parquet column, assembling values only for selected rows (``csrc/formats/mr_parquet_nested.h``).

Each leaf column is read ahead into a buffer of *entries*, which have repetition and definition levels. The entries of a
row are then assembled into a *cell*, the binary encoding of a nested value.
"""
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport MR_BATCH, MR_CORRUPT, MR_NEED_ROOM, mr_column, uint8_t, uint16_t, uint32_t
from mrcore.kernels.formats._c cimport mr_parquet_page, mr_status
from mrcore.kernels.formats.parquet_pages cimport ColumnCursor, PageBuffer, damaged, new_buffer
from mrcore.kernels.values.cells cimport MR_LAYOUT_DATE, MR_LAYOUT_TIMESTAMP, CellCodec, mr_layout, mr_room_left
from mrcore.kernels.values.columns cimport Columns

from mrcore.errors import BudgetError
from mrcore.kernels.base.memory import TASK_MEMORY
from mrcore.kernels.formats.parquet_pages import BadValueError


cdef extern from "formats/mr_parquet_nested.h" nogil:
    const size_t MR_NESTED_SLACK
    ctypedef struct mr_nested_leaf:
        void *entries
        uint8_t *values
        uint32_t count, size, rows, first_row
        uint32_t *definitions
    ctypedef struct mr_nested_node:
        uint32_t definition, repetition
        mr_nested_leaf *leaf
    const size_t ENTRY_BYTES "sizeof(mr_nested_entry)"
    size_t mr_nested_size(const mr_column *, size_t)
    mr_status mr_nested_add(mr_nested_leaf *, const mr_layout *, mr_parquet_page *, const mr_column *, int)
    mr_status mr_nested_measure(mr_parquet_page *, const mr_column *, size_t *, size_t *)
    void mr_nested_compact(mr_nested_leaf *)
    mr_status mr_nested_fetch(const mr_layout *, const mr_nested_node *, const uint16_t *, size_t, mr_column *, size_t,
                              size_t *, mr_room_left *)

cdef enum:
    WINDOW_BYTES = 256 << 10  # approximate limit on a leaf's read-ahead, and on the cells of one batch
    BUFFER_BYTES_MAX = 1 << 29  # so that offsets and cells stay below 2 GiB
    ROW_SHARE = 3  # a row's entries may take a third of a task's memory, because its cell needs as much again


def row_bytes_max():
    """Returns the most bytes that the values and the levels of one row of a nested column may take in this task."""
    return TASK_MEMORY.get() // ROW_SHARE


def row_too_large(path, name, size):
    """Returns the error for a row of the column ``name`` that takes ``size`` bytes or more."""
    return BudgetError(
        f"a list or map of {size:,} bytes or more is too large: {path}, column {name}: a task has "
        f"{TASK_MEMORY.get():,} bytes of memory, and one row may take 1/{ROW_SHARE} of it: raise --memory (memory=), "
        "lower -j (workers=), or leave the column out"
    )


cdef PageBuffer ensure_capacity(ColumnCursor cursor, PageBuffer old, size_t used, size_t more):
    """Returns ``old`` if it can hold ``more`` extra bytes, or else a larger buffer with its first ``used`` bytes."""
    if old is not None and used + more <= old.size:
        return old
    if used + more > BUFFER_BYTES_MAX:
        raise BadValueError
    cdef PageBuffer buffer = new_buffer(cursor, 2 * used + more)
    if used:
        memcpy(buffer.at, old.at, used)
    return buffer


cdef class _Leaf:
    """The read-ahead buffer of one leaf column."""

    cdef mr_nested_leaf state
    cdef const mr_layout *layout
    cdef ColumnCursor cursor  # counts leaf entries as its rows
    cdef Columns window
    cdef PageBuffer entries, values

    cdef size_t complete_rows(self) noexcept:
        """Returns the number of unread buffered rows, excluding a last row that may have more entries."""
        cdef bint may_continue = self.cursor.page.max_repetition and 0 < self.cursor.row < self.cursor.rows
        return self.state.rows - self.state.first_row - may_continue

    cdef Py_ssize_t read_ahead(self, bint checks_times, size_t row_bytes) except -1:
        """Buffers about one batch of rows, or ``WINDOW_BYTES`` if that is less, but at least one complete row.

        Args:
            row_bytes: a lower bound on the bytes of the first row in the earlier leaves.

        Returns:
            That bound, including this leaf.
        """
        cdef mr_nested_leaf *state = &self.state
        cdef size_t count, size, own_bytes = 0
        checks_times &= self.layout.kind in (MR_LAYOUT_DATE, MR_LAYOUT_TIMESTAMP)
        if state.rows:
            mr_nested_compact(state)
        while state.rows < MR_BATCH and (count := self.cursor.available(0)):
            self.cursor.advance(count)
            self.cursor.peek(self.window.column, NULL, count)
            size = mr_nested_size(self.window.column, count) + MR_NESTED_SLACK
            self.values = ensure_capacity(self.cursor, self.values, state.size, size)
            self.entries = ensure_capacity(self.cursor, self.entries, state.count * ENTRY_BYTES,
                                           (count + 1) * ENTRY_BYTES)
            state.values = self.values.at
            state.entries = <void *>self.entries.at
            if status := mr_nested_add(state, self.layout, self.cursor.page, self.window.column, checks_times):
                raise damaged(self.cursor, "invalid repetition levels") if status == MR_CORRUPT else BadValueError
            size = state.size + state.count * ENTRY_BYTES
            if size > WINDOW_BYTES:
                if self.complete_rows():
                    break
                own_bytes = size
                if row_bytes + own_bytes > row_bytes_max():
                    raise row_too_large(self.cursor.path, self.cursor.name, row_bytes + own_bytes)
        if not self.complete_rows():
            raise damaged(self.cursor, "its pages have fewer rows than their row group")
        return row_bytes + own_bytes


def longest_row_bytes(ColumnCursor cursor not None, str kind, uint32_t max_repetition):
    """Returns the bytes of the longest row in a repeated leaf, which a newly opened cursor reads as ``kind``."""
    cdef _Leaf leaf = _Leaf()
    cdef Columns window = Columns([kind])
    cdef size_t count, current = 0, longest = 0
    if not max_repetition:
        raise ValueError("only a repeated leaf has rows of several entries")
    cursor.page.max_repetition = max_repetition
    cursor.page.definitions = leaf.state.definitions
    try:
        while count := cursor.available(0):
            cursor.advance(count)
            cursor.peek(window.column, NULL, count)
            if mr_nested_measure(cursor.page, window.column, &current, &longest):
                raise damaged(cursor, "invalid repetition levels")
    finally:
        cursor.page.definitions = NULL
        cursor.page.max_repetition = 0
        cursor.close()
    return longest


cdef class NestedCursor(ColumnCursor):
    """A cursor that assembles the values of a nested column from the cursors of its leaves.

    It must read a row group from the start, and cannot be used in a scan's conditions. In addition to the errors of its
    base class, it raises ``BadValueError`` without arguments for inconsistent levels, a time out of range, or an
    oversized value.

    Args:
        levels: the definition and repetition level of each node of the codec's layout.
        cursors: for each leaf, a newly opened cursor and the type that it reads, which is numeric for fixed-width
            leaves.
        checks_times: whether dates and timestamps must be in the years 1 to 9999.
    """

    cdef CellCodec cells
    cdef bytearray nodes
    cdef list leaves, full_buffers
    cdef bint checks_times
    cdef size_t passed_rows, buffer_used
    # The column that already holds this window's values, for other columns that share the cursor.
    cdef const mr_column *filled

    def __init__(self, CellCodec codec not None, levels, cursors, bint checks_times):
        cdef _Leaf leaf = _Leaf()
        cdef size_t index
        self.cells = codec
        self.checks_times = checks_times
        self.leaves = []
        self.nodes = bytearray(codec.nodes.nodes * sizeof(mr_nested_node))
        for index in range(codec.nodes.nodes):
            definition, repetition = levels[index]
            (<mr_nested_node *><uint8_t *>self.nodes)[index] = mr_nested_node(definition, repetition, &leaf.state)
            if not codec.nodes[index].children:
                leaf.cursor, kind = cursors[len(self.leaves)]
                if (kind in ("string", "binary")) == bool(codec.nodes[index].width):
                    raise ValueError(
                        f"a cursor of type {kind} cannot read a leaf of width {codec.nodes[index].width}"
                    )
                leaf.cursor.page.max_repetition = repetition
                leaf.cursor.page.definitions = leaf.state.definitions
                leaf.layout = &codec.nodes[index]
                leaf.window = Columns([kind])
                self.pool = leaf.cursor.pool
                self.leaves.append(leaf)
                leaf = _Leaf()
        self.room = new_buffer(self, WINDOW_BYTES // 4)

    cpdef Py_ssize_t available(self, size_t at) except -1:
        """Returns the number of rows that all leaves have buffered, or 0 if the current batch is large enough."""
        cdef _Leaf leaf
        cdef size_t rows = MR_BATCH, row_bytes = 0
        for leaf in self.leaves:
            leaf.state.first_row += self.passed_rows
            if not leaf.complete_rows():
                row_bytes = leaf.read_ahead(self.checks_times, row_bytes)
            rows = min(rows, leaf.complete_rows())
        self.passed_rows = 0
        return 0 if at and self.buffer_used > WINDOW_BYTES else rows

    cpdef int advance(self, size_t rows) except -1:
        self.passed_rows = rows
        self.filled = NULL
        return 0

    cdef int append(self, mr_column *into, size_t at, const uint16_t *selection, size_t count) except -1:
        """Assembles the selected rows of the window, and writes them to ``into`` starting at row ``at``."""
        cdef const mr_nested_node *nodes = <mr_nested_node *><uint8_t *>self.nodes
        cdef size_t done = 0
        cdef mr_status status
        if self.filled:
            memcpy(into.strings + at, self.filled.strings + at, count * sizeof(into.strings[0]))
            memcpy(into.null + at, self.filled.null + at, count)
            into.nulls = self.filled.nulls
            return 0
        self.filled = into
        if not at:
            into.nulls = 0
            self.full_buffers = []
            self.buffer_used = 0
        cdef mr_room_left free_space = mr_room_left(self.room.at + self.buffer_used, self.room.at + self.room.size)
        while status := mr_nested_fetch(self.cells.nodes, nodes, selection, count, into, at, &done, &free_space):
            if status != MR_NEED_ROOM:
                raise BadValueError
            self.full_buffers.append(self.room)  # earlier rows of the batch still point into it
            self.room = ensure_capacity(self, None, 0, 2 * self.room.size)
            free_space = mr_room_left(self.room.at, self.room.at + self.room.size)
        self.buffer_used = free_space.at - self.room.at
        return 0
