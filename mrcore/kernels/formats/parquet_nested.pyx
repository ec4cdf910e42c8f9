"""Reads a nested Parquet column as cells, which only the selected rows get (``csrc/formats/mr_parquet_nested.h``)."""
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport MR_BATCH, MR_CORRUPT, MR_NEED_ROOM, mr_column, uint8_t, uint16_t, uint32_t
from mrcore.kernels.formats._c cimport mr_parquet_page, mr_status
from mrcore.kernels.formats.parquet_pages cimport ColumnCursor, PageBuffer, damaged, new_buffer
from mrcore.kernels.values.cells cimport MR_LAYOUT_DATE, MR_LAYOUT_TIMESTAMP, CellCodec, mr_layout, mr_room_left
from mrcore.kernels.values.columns cimport Columns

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
    void mr_nested_compact(mr_nested_leaf *)
    mr_status mr_nested_fetch(const mr_layout *, const mr_nested_node *, const uint16_t *, size_t, mr_column *, size_t,
                              size_t *, mr_room_left *)

cdef enum:
    WINDOW_BYTES = 256 << 10  # about the most that a leaf reads ahead, and at which a batch of cells ends
    BUFFER_BYTES_MAX = 1 << 29  # so that offsets and cells stay below 2 GiB


cdef PageBuffer grown(ColumnCursor cursor, PageBuffer old, size_t used, size_t more):
    """Returns a buffer that has the used bytes of another, and room for more."""
    if old is not None and used + more <= old.size:
        return old
    if used + more > BUFFER_BYTES_MAX:
        raise BadValueError
    cdef PageBuffer buffer = new_buffer(cursor, 2 * used + more)
    if used:
        memcpy(buffer.at, old.at, used)
    return buffer


cdef class _Leaf:
    """The entries of a leaf that have been read ahead."""

    cdef mr_nested_leaf state
    cdef const mr_layout *layout
    cdef ColumnCursor cursor  # whose rows are entries
    cdef Columns window
    cdef PageBuffer entries, values

    cdef size_t complete_rows(self) noexcept:
        cdef bint may_continue = self.cursor.page.max_repetition and 0 < self.cursor.row < self.cursor.rows
        return self.state.rows - self.state.first_row - may_continue

    cdef int read_ahead(self, bint checks_times) except -1:
        """Reads at least one complete row."""
        cdef mr_nested_leaf *state = &self.state
        cdef size_t count, size
        checks_times &= self.layout.kind in (MR_LAYOUT_DATE, MR_LAYOUT_TIMESTAMP)
        if state.rows:
            mr_nested_compact(state)
        while state.rows < MR_BATCH and (count := self.cursor.available(0)):
            self.cursor.advance(count)
            self.cursor.peek(self.window.column, NULL, count)
            size = mr_nested_size(self.window.column, count) + MR_NESTED_SLACK
            self.values = grown(self.cursor, self.values, state.size, size)
            self.entries = grown(self.cursor, self.entries, state.count * ENTRY_BYTES, (count + 1) * ENTRY_BYTES)
            state.values = self.values.at
            state.entries = <void *>self.entries.at
            if status := mr_nested_add(state, self.layout, self.cursor.page, self.window.column, checks_times):
                raise damaged(self.cursor, "invalid repetition levels") if status == MR_CORRUPT else BadValueError
            if state.size + state.count * ENTRY_BYTES > WINDOW_BYTES and self.complete_rows():
                break
        if not self.complete_rows():
            raise damaged(self.cursor, "its pages have fewer rows than their row group")
        return 0


cdef class NestedCursor(ColumnCursor):
    """Reads a row group from its start, for a scan but not for its conditions. It also raises ``BadValueError``
    without arguments, for contradictory levels, a time out of range or a huge value.

    Args:
        levels: for each node of the codec's layout, its definition level and its repetition level.
        cursors: one for each leaf, just opened, and the type that it reads: for leaves of a fixed width, numbers.
        checks_times: dates and timestamps must be of the years 1 to 9999.
    """

    cdef CellCodec cells
    cdef bytearray nodes
    cdef list leaves, full_rooms
    cdef bint checks_times
    cdef size_t passed_rows, room_used
    cdef const mr_column *filled  # the column that has the cells of the window, if several share this cursor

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
                    raise ValueError(f"a cursor of type {kind} for a leaf of width {codec.nodes[index].width}")
                leaf.cursor.page.max_repetition = repetition
                leaf.cursor.page.definitions = leaf.state.definitions
                leaf.layout = &codec.nodes[index]
                leaf.window = Columns([kind])
                self.pool = leaf.cursor.pool
                self.leaves.append(leaf)
                leaf = _Leaf()
        self.room = new_buffer(self, WINDOW_BYTES // 4)

    cpdef Py_ssize_t available(self, size_t at) except -1:
        cdef _Leaf leaf
        cdef size_t rows = MR_BATCH
        for leaf in self.leaves:
            leaf.state.first_row += self.passed_rows
            if not leaf.complete_rows():
                leaf.read_ahead(self.checks_times)
            rows = min(rows, leaf.complete_rows())
        self.passed_rows = 0
        return 0 if at and self.room_used > WINDOW_BYTES else rows

    cpdef int advance(self, size_t rows) except -1:
        self.passed_rows = rows
        self.filled = NULL
        return 0

    cdef int append(self, mr_column *into, size_t at, const uint16_t *selection, size_t count) except -1:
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
            self.full_rooms = []
            self.room_used = 0
        cdef mr_room_left room = mr_room_left(self.room.at + self.room_used, self.room.at + self.room.size)
        while status := mr_nested_fetch(self.cells.nodes, nodes, selection, count, into, at, &done, &room):
            if status != MR_NEED_ROOM:
                raise BadValueError
            self.full_rooms.append(self.room)  # earlier cells of the batch are in it
            self.room = grown(self, None, 0, 2 * self.room.size)
            room = mr_room_left(self.room.at, self.room.at + self.room.size)
        self.room_used = room.at - self.room.at
        return 0
