"""Finds sessions without an order of rows (``csrc/streaming/mr_sessions.h``).

Map tasks group rows into pieces of sessions, by the columns that :class:`Pieces` adds, and a :class:`SessionWriter`
makes sessions of the merged pieces. A stream does the same again and again with :class:`KeptSessions`.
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

# States of the rows of a stream that may change: kind, and replaced windows.
PANES = (("min", "string"), ("min", "json"))
ADDED = ("cell", "doubt", "turn", "within", "number")  # the columns that rows get, see csrc/streaming/mr_pieces.h

cdef int64_t TIME_MIN = _c.MR_TIME_NONE
cdef int64_t TIME_MAX = 0x7FFFFFFFFFFFFFFF

cdef enum:
    TASK_BITS = 40  # a task has fewer rows than 2^40
    SAMPLE = 8192


cdef class Pieces:
    """Adds the columns :data:`ADDED` to rows, as ints behind the others.

    Args:
        types: of the columns of a batch.
        times: indices of the two that a :class:`mrcore.kernels.streaming.windows.Clock` has added.
        kept: indices of those that stay.
        gap, grace: microseconds; see :mod:`mrcore.windowing.sessions`.

    Attributes:
        due: the least watermark at which the session of a row so far may close.
    """

    cdef Columns made, results
    cdef tuple types
    cdef list others
    cdef uint32_t time, watermark
    cdef int64_t gap, grace
    cdef uint64_t number
    cdef public int64_t due

    def __init__(self, types, times, kept, int64_t gap, int64_t grace=0):
        self.types = tuple(types)
        self.others = list(kept)
        self.gap = gap
        self.grace = grace
        self.due = TIME_MAX
        self.time, self.watermark = times
        if [self.types[at] for at in times] != ["int", "int"] or gap < 1 or grace < 0:
            raise ValueError(f"sessions with a gap of {gap} for columns of {self.types}")
        made = (*[self.types[at] for at in self.others], *["int"] * len(ADDED))
        self.made = Columns(made)
        self.results = Columns(made)

    def begin(self, uint64_t task, uint64_t row=0):
        """Begins a task, or goes on with a row of it. Numbers of tasks ascend as their input does."""
        self.number = (task << TASK_BITS) + row

    def run(self, Columns columns not None):
        """Returns the rows of a batch, which are valid until the next one."""
        cdef size_t index, column, count = len(self.others)
        cdef _c.mr_column *added = &self.made.column[count]
        cdef _c.mr_piece_columns into = _c.mr_piece_columns(
            added[0].numbers, added[1].numbers, added[2].numbers, added[3].numbers, added[4].numbers
        )
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        with nogil:
            _c.mr_pieces_find(self.gap, self.grace, columns.column[self.time].numbers,
                              columns.column[self.watermark].numbers, self.number, columns.rows, &into)
        self.note_due(columns)
        self.number += columns.rows
        for index, column in enumerate(self.others):
            self.results.column[index] = columns.column[column]
        for index in range(len(ADDED)):
            self.results.column[count + index] = added[index]
        self.results.rows = columns.rows
        self.results.owner = (self.made, columns)
        return self.results

    cdef void note_due(self, Columns columns) noexcept:
        """Notes when the sessions of a batch may close. The turn of a late row comes later."""
        cdef const int64_t *time = <const int64_t *>columns.column[self.time].numbers
        cdef const int64_t *watermark = <const int64_t *>columns.column[self.watermark].numbers
        cdef int64_t end, due = TIME_MAX
        cdef size_t row
        for row in range(columns.rows):
            end = time[row] + self.gap - 1
            due = min(due, end if end > watermark[row] else watermark[row] + 1)
        self.due = min(self.due, due)


cdef class SessionWriter:
    """Makes sessions of merged pieces, and adds them to a sort buffer: their keys with the states of aggregates.

    Args:
        by_count: number of columns in the key of a group.
        states: what a piece has. Behind the number of rows, the first two are the least and the greatest time in its
            cell. Sessions have the others.
        gap: microseconds.
        bytes_max: most bytes that one key may need for the session at work, and for rows whose session is not decided.
        apart: as of :class:`mrcore.kernels.groupby.grouping.GroupTable`, for the groups of sessions.
    """

    cdef _c.mr_session_writer writer
    cdef mr_states shown
    cdef States states
    cdef Scratch key, out, held, bytes, open, values, text, windows
    cdef Pages memory, sample
    cdef SortBuffer kept
    cdef size_t bytes_max, at

    def __init__(self, uint32_t by_count, States states not None, int64_t gap, size_t bytes_max, *, bint apart=False):
        if [kind for kind, *_ in states.kinds[1:3]] != ["min", "max"] or gap < 1:
            raise ValueError(f"pieces of sessions with a gap of {gap} and states {states.kinds[:3]}")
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
        self.sample = Pages(SAMPLE * sizeof(uint64_t))
        self.writer.sample = <uint64_t *>self.sample.address
        self.writer.sample_room = SAMPLE
        self.show()

    cdef int show(self) except -1:
        """Chooses the states that sessions have. A first value needs no place any more."""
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
        """Whether there were so many sessions that their keys are a sample of all."""
        return self.writer.sampled == SAMPLE

    @property
    def memory_bytes(self):
        """Bytes of memory in use."""
        return (self.key.room + self.out.room + self.held.room + self.bytes.room + self.open.room + self.values.room
                + self.text.room + self.windows.room)

    def choose_ranges(self, SortBuffer buffer not None, uint64_t records):
        """Chooses the key ranges of an empty sort buffer by the keys of the first sessions, for about ``records``."""
        cdef uint64_t *words = buffer.sampled()
        cdef size_t index
        for index in range(self.writer.sampled):
            words[index] = self.writer.sample[index]
        buffer.set_ranges(self.writer.sampled, records)

    def read(self, const uint8_t[::1] block not None, SortBuffer buffer not None):
        """Reads a block of merged pieces. Returns False if the buffer is full: clear it and repeat the call.

        Raises:
            CorruptionError: a record does not parse.
            MemoryError: a key needs too much memory, or a session is larger than the whole buffer.
        """
        cdef _c.mr_status status
        cdef size_t size = block.shape[0]
        while True:
            with nogil:
                status = _c.mr_session_writer_read(
                    &self.writer, &block[0] if size else NULL, size, &self.at, &buffer.radix
                )
            if self.is_done(status, buffer):
                self.at = 0
                return True
            if self.writer.want_chunks:
                return False

    def finish(self, SortBuffer buffer not None):
        """Adds the last sessions, when all blocks were read. Results and errors are those of :meth:`read`."""
        cdef _c.mr_status status
        while True:
            with nogil:
                status = _c.mr_session_writer_finish(&self.writer, &buffer.radix)
            if self.is_done(status, buffer):
                return True
            if self.writer.want_chunks:
                return False

    cdef bint is_done(self, _c.mr_status status, SortBuffer buffer) except -1:
        """Gives the writer the memory that it wants."""
        if status == _c.MR_OK:
            return True
        if status != _c.MR_NEED_ROOM:
            raise CorruptionError("a piece of a session does not parse")
        cdef SortBuffer full = self.kept if self.writer.kept_is_full else buffer
        if self.writer.want_chunks > full.radix.chunks:
            raise MemoryError(f"a session needs {<uint64_t>self.writer.want_chunks * MR_RADIX_CHUNK} bytes of a sort "
                              f"buffer of {full.pool_bytes}")
        self.grow()
        return False

    cdef int grow(self) except -1:
        cdef _c.mr_sessions *sessions = &self.writer.sessions
        wanted = max(self.writer.want_key + self.writer.want_out + sessions.want_held * sizeof(_c.mr_session),
                     self.writer.want_text + sessions.want_shown * sizeof(_c.mr_shown),
                     sessions.want_bytes, sessions.want_open, sessions.want_values)
        if self.memory_bytes + wanted > self.bytes_max:
            what = "the values of a session" if sessions.want_values else "rows far behind others of their files"
            raise MemoryError(f"a key needs more than {self.bytes_max:,} bytes for {what}")
        self.key.reserve(self.writer.want_key)
        self.out.reserve(self.writer.want_out)
        self.held.reserve(sessions.want_held * sizeof(_c.mr_session))
        self.bytes.reserve(sessions.want_bytes)
        self.open.reserve(sessions.want_open)
        self.values.reserve(sessions.want_values)
        self.text.reserve(self.writer.want_text)
        self.windows.reserve(sessions.want_shown * sizeof(_c.mr_shown))
        self.writer.text_room = self.text.room
        self.writer.text = self.text.bytes
        sessions.shown = <_c.mr_shown *>self.windows.bytes
        sessions.shown_room = self.windows.room // sizeof(_c.mr_shown)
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
    """The same for a stream, which looks at its sessions again and again.

    Sessions that may still change become pieces again, which belong to the pieces of the next look.

    Args:
        kept: a sort buffer that takes these pieces. If :meth:`read` or :meth:`finish` returns False, and
            :attr:`is_kept_full`, it is the full one.
        grace: microseconds for which late rows change a session that is closed.
        panes: rows say of which kind they are, and whose place they take. Their keys then have a kind behind the end of
            the session, and two more states, of :data:`PANES`.
    """

    def __init__(self, uint32_t by_count, States states not None, int64_t gap, size_t bytes_max,
                 SortBuffer kept not None, *, bint apart=False, int64_t grace=0, bint panes=False):
        self.writer.panes = panes
        self.writer.sessions.replaces = panes
        super().__init__(by_count, states, gap, bytes_max, apart=apart)
        self.kept = kept
        self.writer.kept = &kept.radix
        self.writer.sessions.grace = grace

    cdef int show(self) except -1:
        cdef mr_state *state
        cdef size_t index
        cdef int kind, type
        SessionWriter.show(self)
        if self.writer.panes:  # the texts take the words of the times of a piece
            for index, (name, text) in enumerate(PANES):
                kind = KINDS.index(name)
                type = TYPES.index(text)
                state = &self.shown.state[self.shown.count]
                state[0] = self.states.states.state[_c.MR_PIECES_TIMES + index]
                state.kind = <mr_state_kind>kind
                state.type = <_c.mr_type>type
                self.shown.count += 1
        return 0

    @property
    def due(self):
        """The least watermark at which a session that is kept gives a row; 2**63 - 1: there is none."""
        return self.writer.due

    @property
    def is_kept_full(self):
        """Whether it is the buffer for pieces that is full."""
        return self.writer.kept_is_full

    def look(self, int64_t before, int64_t border, *, bint early=False, bint prompt=False):
        """Begins to look at all sessions.

        Args:
            before: the border of the last look.
            border: all rows have come whose partitions had a watermark below this time, less one microsecond, before
                them. Sessions that end here or before are closed.
            early: open sessions that have changed give rows, too.
            prompt: so have the rows whose partitions were just there.
        """
        self.writer.sessions.prompt = prompt
        self.writer.sessions.before = before
        self.writer.sessions.border = border
        self.writer.sessions.early = early
        self.writer.begun = False
        self.writer.records = 0
        self.writer.due = TIME_MAX
