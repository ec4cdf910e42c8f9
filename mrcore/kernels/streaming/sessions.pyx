"""Computes session windows from unordered rows (``csrc/streaming/mr_sessions.h``).

Map tasks group rows into partial sessions (*pieces*) by the columns that :class:`Pieces` adds. A :class:`SessionWriter`
then assembles sessions from the merged pieces. A stream makes repeated passes with :class:`KeptSessions`.
"""
from mrcore.errors import CorruptionError
from mrcore.kernels.aggregates._c cimport mr_state, mr_state_kind, mr_states
from mrcore.kernels.base._c cimport int64_t, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages, Scratch
from mrcore.kernels.groupby.grouping cimport States
from mrcore.kernels.groupby.grouping import KINDS
from mrcore.kernels.shuffle._c cimport MR_RADIX_CHUNK
from mrcore.kernels.shuffle.sort_buffer cimport SortBuffer
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.values.columns cimport Columns
from mrcore.kernels.values.value import TYPES

# Two extra aggregate states for stream results that may be updated: the pane's name, and the superseded windows.
PANES = (("min", "string"), ("min", "json"))
ADDED = ("cell", "doubt", "turn", "within", "number")  # the columns that Pieces adds; see csrc/streaming/mr_pieces.h

cdef int64_t TIME_MIN = _c.MR_TIME_NONE
cdef int64_t TIME_MAX = 0x7FFFFFFFFFFFFFFF

cdef enum:
    TASK_BITS = 40  # low bits of a sequence number, for the row's index; a task has fewer than 2^40 rows
    # Number of session keys that are sampled to choose the key ranges of the sort buffer.
    SAMPLE_KEYS = 8192


cdef class Pieces:
    """Appends the int columns :data:`ADDED` to rows. Grouping by them produces partial sessions.

    Args:
        types: the column types of a batch.
        times: the indices of the time and watermark columns from a :class:`mrcore.kernels.streaming.windows.Clock`.
        kept: the indices of the input columns to pass through.
        gap, grace: the session gap and the allowed lateness in microseconds; see :mod:`mrcore.windowing.sessions`.

    Attributes:
        due: the lowest watermark at which the session of any row seen so far may close.
    """

    cdef Columns storage, results
    cdef tuple types
    cdef list kept_columns
    cdef uint32_t time, watermark
    cdef int64_t gap, grace
    cdef uint64_t number
    cdef public int64_t due

    def __init__(self, types, times, kept, int64_t gap, int64_t grace=0):
        self.types = tuple(types)
        self.kept_columns = list(kept)
        self.gap = gap
        self.grace = grace
        self.due = TIME_MAX
        self.time, self.watermark = times
        if [self.types[index] for index in times] != ["int", "int"] or gap < 1 or grace < 0:
            raise ValueError(
                "sessions need a gap of at least 1, a non-negative grace and two int time columns, got a gap of "
                f"{gap}, a grace of {grace} and columns of {self.types}"
            )
        output_types = (*[self.types[index] for index in self.kept_columns], *["int"] * len(ADDED))
        self.storage = Columns(output_types)
        self.results = Columns(output_types)

    def begin(self, uint64_t task, uint64_t row=0):
        """Starts numbering the rows of a task at ``row``. Task numbers must ascend in input order."""
        self.number = (task << TASK_BITS) + row

    def run(self, Columns columns not None):
        """Returns the kept columns of a batch, followed by the columns that group its rows into partial sessions.

        These columns are listed in :data:`ADDED`. The result is valid until the next call.
        """
        cdef size_t index, column, count = len(self.kept_columns)
        cdef _c.mr_column *added_columns = &self.storage.column[count]
        cdef _c.mr_piece_columns outputs = _c.mr_piece_columns(
            added_columns[0].numbers, added_columns[1].numbers, added_columns[2].numbers, added_columns[3].numbers,
            added_columns[4].numbers,
        )
        if columns.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {columns.types}")
        with nogil:
            _c.mr_pieces_find(self.gap, self.grace, columns.column[self.time].numbers,
                              columns.column[self.watermark].numbers, self.number, columns.rows, &outputs)
        self.update_due(columns)
        self.number += columns.rows
        for index, column in enumerate(self.kept_columns):
            self.results.column[index] = columns.column[column]
        for index in range(len(ADDED)):
            self.results.column[count + index] = added_columns[index]
        self.results.rows = columns.rows
        self.results.owner = (self.storage, columns)
        return self.results

    cdef void update_due(self, Columns columns) noexcept:
        """Lowers ``due`` to the earliest watermark at which a session of this batch may close.

        A late row is due just after the watermark that preceded it.
        """
        cdef const int64_t *time = <const int64_t *>columns.column[self.time].numbers
        cdef const int64_t *watermark = <const int64_t *>columns.column[self.watermark].numbers
        cdef int64_t end, due = TIME_MAX
        cdef size_t row
        for row in range(columns.rows):
            end = time[row] + self.gap - 1
            due = min(due, end if end > watermark[row] else watermark[row] + 1)
        self.due = min(self.due, due)


cdef class SessionWriter:
    """Assembles sessions from merged partial sessions, and adds their keys and aggregate states to a sort buffer.

    Args:
        by_count: the number of columns in the group key.
        states: the aggregate states of a partial session. The two after the row count are its minimum and maximum time
            within its time bucket. The emitted sessions have all states except these two.
        gap: the session gap in microseconds.
        bytes_max: the memory limit for one key's current session and its rows that are not yet assigned to a session.
        apart: as for :class:`mrcore.kernels.groupby.grouping.GroupTable`, applied to the emitted sessions.
    """

    cdef _c.mr_session_writer writer
    cdef mr_states shown
    cdef States states
    cdef Scratch key, out, held, bytes, open, values, text, windows
    cdef Pages memory, sample
    cdef SortBuffer kept
    cdef size_t bytes_max, block_offset

    def __init__(self, uint32_t by_count, States states not None, int64_t gap, size_t bytes_max, *, bint apart=False):
        if [kind for kind, *_ in states.kinds[1:3]] != ["min", "max"] or gap < 1:
            raise ValueError(
                "partial sessions need a gap of at least 1, and 'min' and 'max' states after the row count, got a "
                f"gap of {gap} and states {states.kinds[:3]}"
            )
        self.states = states
        self.bytes_max = bytes_max
        self.writer.by_count = by_count
        self.writer.apart = apart
        self.writer.sessions.gap = gap
        self.writer.sessions.folder = &states.folder
        self.writer.sessions.border = TIME_MAX
        self.writer.sessions.before = TIME_MIN
        self.key, self.out, self.held, self.bytes, self.open, self.values = [Scratch() for _ in range(6)]
        self.text = Scratch()
        self.windows = Scratch()
        self.sample = Pages(SAMPLE_KEYS * sizeof(uint64_t))
        self.writer.sample = <uint64_t *>self.sample.address
        self.writer.sample_room = SAMPLE_KEYS
        self.select_output_states()

    cdef int select_output_states(self) except -1:
        """Selects the aggregate states of emitted sessions: all except the minimum and maximum time.

        The states ``first`` and ``last`` no longer need the position of their row.
        """
        cdef mr_state *state
        cdef size_t index, count = 0
        self.memory = Pages((self.states.states.count + 2) * sizeof(mr_state))
        state = <mr_state *>self.memory.address
        for index in range(self.states.states.count):
            if _c.MR_PIECES_TIMES <= index < _c.MR_PIECES_TIMES + 2:
                continue
            state[count] = self.states.states.state[index]
            if self.states.kinds[index][0] in ("first", "last"):
                state[count].other = state[count].column
            count += 1
        self.shown = self.states.states
        self.shown.state = state
        self.shown.count = count
        self.writer.shown = &self.shown
        return 0

    @property
    def late(self):
        """The number of rows that were late for all sessions."""
        return self.writer.sessions.late

    @property
    def records(self):
        """The number of sessions so far."""
        return self.writer.records

    @property
    def sampled(self):
        """Whether the sample of session keys for :meth:`choose_ranges` is complete."""
        return self.writer.sampled == SAMPLE_KEYS

    @property
    def memory_bytes(self):
        """Bytes of memory in use."""
        return (self.key.room + self.out.room + self.held.room + self.bytes.room + self.open.room + self.values.room
                + self.text.room + self.windows.room)

    def choose_ranges(self, SortBuffer buffer not None, uint64_t records):
        """Chooses an empty sort buffer's key ranges from the first sessions' keys, for about ``records`` records."""
        cdef uint64_t *words = buffer.sample_buffer()
        cdef size_t index
        for index in range(self.writer.sampled):
            words[index] = self.writer.sample[index]
        buffer.set_ranges(self.writer.sampled, records)

    def read(self, const uint8_t[::1] block not None, SortBuffer buffer not None):
        """Reads a block of merged partial sessions, and adds the completed sessions to ``buffer``.

        Returns False if the buffer is full. The caller must then spill and clear it, and repeat the call.

        Raises:
            CorruptionError: a record does not parse.
            MemoryError: a key needs too much memory, or a session is larger than the whole buffer.
        """
        cdef _c.mr_status status
        cdef size_t size = block.shape[0]
        while True:
            with nogil:
                status = _c.mr_session_writer_read(
                    &self.writer, &block[0] if size else NULL, size, &self.block_offset, &buffer.radix
                )
            if self.handle_status(status, buffer):
                self.block_offset = 0
                return True
            if self.writer.want_chunks:
                return False

    def finish(self, SortBuffer buffer not None):
        """Adds the remaining sessions to ``buffer`` after the last block. Raises the same errors as :meth:`read`.

        Returns False if the buffer is full. The caller must then spill and clear it, and repeat the call.
        """
        cdef _c.mr_status status
        while True:
            with nogil:
                status = _c.mr_session_writer_finish(&self.writer, &buffer.radix)
            if self.handle_status(status, buffer):
                return True
            if self.writer.want_chunks:
                return False

    cdef bint handle_status(self, _c.mr_status status, SortBuffer buffer) except -1:
        """Returns whether the C writer has finished, given the status that it returned.

        For MR_NEED_ROOM, grows the writer's buffers and returns False. Any other failure raises.
        """
        if status == _c.MR_OK:
            return True
        if status != _c.MR_NEED_ROOM:
            raise CorruptionError("corrupt intermediate data: a partial session does not parse")
        cdef SortBuffer full_buffer = self.kept if self.writer.kept_is_full else buffer
        if self.writer.want_chunks > full_buffer.radix.chunks:
            raise MemoryError(f"a session needs {<uint64_t>self.writer.want_chunks * MR_RADIX_CHUNK} bytes, but the "
                              f"sort buffer has only {full_buffer.pool_bytes}")
        self.grow()
        return False

    cdef int grow(self) except -1:
        """Grows the buffers to the sizes that the C writer requests. Raises MemoryError beyond ``bytes_max``."""
        cdef _c.mr_sessions *sessions = &self.writer.sessions
        needed = max(self.writer.want_key + self.writer.want_out + sessions.want_held * sizeof(_c.mr_session),
                     self.writer.want_text + sessions.want_shown * sizeof(_c.mr_emitted_window),
                     sessions.want_bytes, sessions.want_open, sessions.want_values)
        if self.memory_bytes + needed > self.bytes_max:
            purpose = "the values of a session" if sessions.want_values else "rows that are far out of time order"
            raise MemoryError(f"a key needs more than {self.bytes_max:,} bytes for {purpose}")
        self.key.reserve(self.writer.want_key)
        self.out.reserve(self.writer.want_out)
        self.held.reserve(sessions.want_held * sizeof(_c.mr_session))
        self.bytes.reserve(sessions.want_bytes)
        self.open.reserve(sessions.want_open)
        self.values.reserve(sessions.want_values)
        self.text.reserve(self.writer.want_text)
        self.windows.reserve(sessions.want_shown * sizeof(_c.mr_emitted_window))
        # The buffers may have moved, so update all pointers and capacities.
        self.writer.text_room = self.text.room
        self.writer.text = self.text.bytes
        sessions.shown = <_c.mr_emitted_window *>self.windows.bytes
        sessions.shown_room = self.windows.room // sizeof(_c.mr_emitted_window)
        self.writer.key_room = self.key.room
        self.writer.key = self.key.bytes
        self.writer.out_room = self.out.room
        self.writer.out = self.out.bytes
        sessions.held_room = self.held.room // sizeof(_c.mr_session)
        sessions.held = <_c.mr_session *>self.held.bytes
        sessions.bytes_room = self.bytes.room
        sessions.bytes = self.bytes.bytes
        sessions.open_room = self.open.room
        sessions.open = self.open.bytes
        sessions.values_room = self.values.room
        sessions.values = self.values.bytes
        return 0


cdef class KeptSessions(SessionWriter):
    """A session writer for streams, which make repeated passes over their sessions.

    Sessions that may still change are retained: they are written back as partial sessions for the next pass.

    Args:
        kept: the sort buffer for retained sessions. If :meth:`read` or :meth:`finish` returns False,
            :attr:`is_kept_full` shows whether this is the buffer that is full.
        grace: for how many microseconds late rows may still update a closed session.
        panes: whether output rows include their pane (early, on time or late) and the windows that they supersede. The
            key then has the pane after the session's end, and the two states of :data:`PANES` are added.
    """

    def __init__(self, uint32_t by_count, States states not None, int64_t gap, size_t bytes_max,
                 SortBuffer kept not None, *, bint apart=False, int64_t grace=0, bint panes=False):
        self.writer.panes = panes
        self.writer.sessions.replaces = panes
        super().__init__(by_count, states, gap, bytes_max, apart=apart)
        self.kept = kept
        self.writer.kept = &kept.radix
        self.writer.sessions.grace = grace

    cdef int select_output_states(self) except -1:
        """Selects the aggregate states of emitted sessions.

        If results may be updated, two string states are added (:data:`PANES`): whether the result is early, on time or
        late, and the windows that it supersedes.
        """
        cdef mr_state *state
        cdef size_t index
        cdef int kind, type
        SessionWriter.select_output_states(self)
        if self.writer.panes:  # the two strings reuse the storage of the minimum and maximum time
            for index, (kind_name, type_name) in enumerate(PANES):
                kind = KINDS.index(kind_name)
                type = TYPES.index(type_name)
                state = &self.shown.state[self.shown.count]
                state[0] = self.states.states.state[_c.MR_PIECES_TIMES + index]
                state.kind = <mr_state_kind>kind
                state.type = <_c.mr_type>type
                self.shown.count += 1
        return 0

    @property
    def due(self):
        """The lowest watermark at which a retained session emits a row, or 2**63 - 1 if there is none."""
        return self.writer.due

    @property
    def is_kept_full(self):
        """Whether the sort buffer that became full is the one for retained sessions."""
        return self.writer.kept_is_full

    def begin_pass(self, int64_t before, int64_t border, *, bint early=False, bint prompt=False):
        """Begins a pass over all sessions.

        Args:
            before: the ``border`` of the previous pass.
            border: sessions that end at or before this time are closed. Every row whose preceding watermark in its
                partition is less than ``border - 1`` (in microseconds) must have arrived.
            early: whether to also emit open sessions that have changed.
            prompt: whether the rows whose preceding watermark is exactly ``border - 1`` have arrived too.
        """
        self.writer.sessions.prompt = prompt
        self.writer.sessions.before = before
        self.writer.sessions.border = border
        self.writer.sessions.early = early
        self.writer.begun = False
        self.writer.records = 0
        self.writer.due = TIME_MAX
