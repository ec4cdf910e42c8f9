"""Computes the watermarks of a partition, and assigns rows to windows (``csrc/streaming/mr_windows.h``)."""
from array import array

from libc.string cimport memset

from mrcore.kernels.base._c cimport int64_t, mr_column, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.join._c cimport mr_lookup_take
from mrcore.kernels.streaming cimport _c
from mrcore.kernels.streaming.seen cimport SeenIds
from mrcore.kernels.values.columns cimport Columns


cdef int64_t TIME_MAX = 0x7FFFFFFFFFFFFFFF

cdef enum:
    ROW_BITS = 40  # low bits of a sequence number, for the row's index; a partition has fewer than 2^40 rows

BEGINNING = (_c.MR_TIME_NONE, _c.MR_TIME_NONE, _c.MR_TIME_NONE)  # the state of a clock before the first row


cdef class Clock:
    """Tracks a partition's watermark, and appends two int columns: each row's time and the watermark before it.

    Times are in microseconds since 1970. Rows without a time are dropped.

    Args:
        types: the column types of a batch.
        time: the index of the event time column.
        multiply, divide: that column's unit is ``multiply / divide`` microseconds.
        disorder: how far a row may trail the latest time before it, or -1 for no bound.
        future: see :class:`mrcore.windowing.watermarks.PartitionClock`. With -1, every row advances the clock.
        seen: the table with which duplicate rows are dropped, or None to keep all rows.

    Attributes:
        left_out: the number of rows that were dropped because they have no time.
        latest: if ``tracks_latest`` is set, the latest time that :meth:`run` has seen, ignoring times past the horizon.
    """

    def __init__(self, types, uint32_t time, int64_t multiply=1, int64_t divide=1, int64_t disorder=-1,
                 int64_t future=-1, SeenIds seen=None):
        self.types = tuple(types)
        self.time = time
        self.all = list(range(len(types)))
        if time >= <uint32_t>len(self.types) or _c.mr_type_is_text(Columns((self.types[time],)).column.type):
            raise ValueError(
                f"column {time} of {self.types} cannot be the event time: it is missing or holds text"
            )
        if multiply < 1 or divide < 1:
            raise ValueError(f"the time unit must be positive, got a unit of {multiply}/{divide} microseconds")
        self.clock.multiply = multiply
        self.clock.divide = divide
        self.clock.disorder = disorder
        self.clock.future = future
        self.made = Columns((*self.types, "int", "int"))
        self.results = Columns((*self.types, "int", "int"))
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))
        self.seen = seen
        self.latest = _c.MR_TIME_NONE
        self.begin()

    def begin(self, horizon=TIME_MAX, later=(), *, continues=False):
        """Resets the clock for a new partition, or with ``continues`` moves on to the partition's next file.

        ``horizon`` and ``later`` are as for :class:`mrcore.windowing.watermarks.PartitionClock`.
        """
        self.state = self.state[:3] if continues else BEGINNING
        self.horizons = array("q", [number for pair in later for number in pair] + [0])
        self.clock.horizon = horizon
        self.clock.horizons = &self.horizons[0]
        if self.seen is not None and not continues:
            self.seen.clear()

    @property
    def state(self):
        """The clock's state as a tuple, in the format of :attr:`mrcore.windowing.watermarks.PartitionClock.state`."""
        cdef _c.mr_clock *clock = &self.clock
        return (
            clock.greatest, clock.ahead, clock.floor, clock.horizon, clock.rows, clock.future_rows, clock.future_least
        )

    @state.setter
    def state(self, times):
        cdef _c.mr_clock *clock = &self.clock
        clock.greatest, clock.ahead, clock.floor = times[:3]
        clock.horizon, clock.rows, clock.future_rows, clock.future_least = times[3:] or (TIME_MAX, 0, 0, TIME_MAX)

    @property
    def watermark(self):
        """The time up to which no more rows are expected, or -2**63 if it is not known yet."""
        if self.clock.greatest == _c.MR_TIME_NONE or self.clock.disorder < 0:
            return self.clock.floor
        return max(self.clock.floor, self.clock.greatest - self.clock.disorder - 1)

    def run(self, Columns columns not None):
        """Returns a batch with the time and watermark columns appended. The result is valid until the next call."""
        cdef uint32_t *selection = <uint32_t *>self.taken.address
        cdef size_t column_count = len(self.types)
        cdef size_t row_count, row
        cdef mr_column *time = &self.made.column[column_count]
        cdef mr_column *watermark = &self.made.column[column_count + 1]
        if columns.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {columns.types}")
        with nogil:
            row_count = _c.mr_clock_run(&self.clock, &columns.column[self.time], columns.rows, selection, time.numbers,
                                        watermark.numbers)
        self.left_out += columns.rows - row_count
        for row in range(row_count if self.tracks_latest else 0):
            if self.latest < <int64_t>time.numbers[row] <= self.clock.horizon:
                self.latest = <int64_t>time.numbers[row]
        if self.seen is not None:
            # With unbounded disorder no row is late, so a row's own time decides whether its id is still remembered.
            row_count = self.seen.take(columns, selection, time.numbers,
                                       time.numbers if self.clock.disorder < 0 else watermark.numbers, row_count,
                                       self.watermark)
        select_rows(columns, self.all, selection, row_count, row_count == columns.rows, self.made, self.results)
        self.results.column[column_count] = time[0]
        self.results.column[column_count + 1] = watermark[0]
        return self.results


cdef class RowNumberer:
    """Appends each row's sequence number as an int column, which determines the first and last value of a group.

    Args:
        types: the column types of a batch.
    """

    cdef Columns made, results
    cdef tuple types
    cdef list all

    def __init__(self, types):
        self.types = tuple(types)
        self.all = list(range(len(types)))
        self.made = Columns((*self.types, "int"))
        self.results = Columns((*self.types, "int"))

    def run(self, Columns columns not None, uint64_t partition, uint64_t row):
        """Returns a batch with the sequence numbers appended. The result is valid until the next call.

        Args:
            partition, row: the partition's number, and the index of the batch's first row in the partition.
        """
        cdef mr_column *number = &self.made.column[len(self.all)]
        cdef uint64_t first = (partition << ROW_BITS) + row
        cdef size_t i
        if columns.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {columns.types}")
        for i in range(columns.rows):
            number.numbers[i] = first + i
        select_rows(columns, self.all, NULL, columns.rows, True, self.made, self.results)
        self.results.column[len(self.all)] = number[0]
        return self.results


cdef extern from "streaming/mr_overlaps.h" nogil:
    ctypedef struct mr_overlaps:
        size_t span
        size_t stride
        int only_last
    size_t mr_overlaps_run(const _c.mr_days *, const mr_overlaps *, const uint64_t *, const uint64_t *, size_t,
                           _c.mr_windows_cursor *, uint32_t *, uint64_t *, uint64_t *)


cdef class _Days:
    """Assigns rows to calendar windows from a table such as :class:`mrcore.windowing.calendar_days.DayTable`."""

    cdef object table
    cdef const int64_t[::1] bounds
    cdef _c.mr_days loaded
    cdef mr_overlaps overlaps

    def __init__(self, table, int64_t grace, bint only_last):
        self.table = table
        self.loaded.grace = grace
        self.overlaps = mr_overlaps(table.span, table.stride, only_last)

    cdef size_t run(self, const uint64_t *times, const uint64_t *watermarks, size_t rows, _c.mr_windows_cursor *at,
                    uint32_t *taken, uint64_t *starts, uint64_t *ends) noexcept nogil:
        """Writes each row's index and window bounds to the three arrays, and returns the number of results.

        It stops at a row whose windows are not loaded yet, and leaves that row's index in ``at.row``.
        """
        if self.overlaps.span == 1:
            return _c.mr_days_run(&self.loaded, times, watermarks, rows, at, taken, starts, ends)
        return mr_overlaps_run(&self.loaded, &self.overlaps, times, watermarks, rows, at, taken, starts, ends)

    cdef int load_windows(self, int64_t time) except -1:
        """Fetches window bounds from the table that include the windows containing ``time``."""
        self.bounds = self.table.with_time(time)
        self.loaded.count = self.bounds.shape[0] // 2
        self.loaded.bounds = &self.bounds[0]
        return 0


cdef class Windows:
    """Assigns the rows from a :class:`Clock` to their windows, and appends each window's start and end as columns.

    Args:
        types: the column types of a batch.
        times: the indices of the time and watermark columns that the clock has added.
        kept: the indices of the input columns to pass through.
        size, every, offset: in microseconds. Windows of length ``size`` start at ``offset`` plus multiples of
            ``every``.
        grace: the allowed lateness: for how long after its end a window accepts late rows.
        together: whether to yield each row only once, with the ends of its first and last window instead of the bounds.
        days: if given, a table such as :class:`mrcore.windowing.calendar_days.DayTable` that defines the windows.
        closed: whether to yield only the windows for which a row is late, but within the allowed lateness.

    Attributes:
        late: the number of rows that were late for all of their windows.
        due: with ``closed``, the lowest watermark at which one of the yielded windows closes.
    """

    cdef Columns made, results
    cdef tuple types
    cdef list others
    cdef uint32_t time, watermark
    cdef _c.mr_windows windows
    cdef _Days days
    cdef Pages taken
    cdef bint closed
    cdef public size_t late
    cdef public int64_t due

    def __init__(self, types, times, kept, int64_t size, int64_t every, int64_t offset=0, int64_t grace=0, *,
                 bint together=False, days=None, bint closed=False):
        self.types = tuple(types)
        self.windows.together = together
        self.time, self.watermark = times
        if [self.types[index] for index in times] != ["int", "int"] or size < 1 or every < 1 or grace < 0:
            raise ValueError(
                "windows need a positive size and interval, a non-negative grace and two int time columns, got "
                f"windows of {size} every {every} with a grace of {grace} for columns of {self.types}"
            )
        self.windows.size = size
        self.windows.every = every
        self.windows.offset = offset
        self.windows.grace = grace
        self.days = None if days is None else _Days(days, grace, False)
        self.closed = closed
        self.due = TIME_MAX
        self.others = list(kept)
        output_types = (*[self.types[index] for index in self.others], "timestamp", "timestamp")
        self.made = Columns(output_types)
        self.results = Columns(output_types)
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def run(self, Columns columns not None):
        """Yields batches with one row for each pair of an input row and a window. Each is valid until the next one."""
        cdef uint32_t *selection = <uint32_t *>self.taken.address
        cdef size_t column_count = len(self.others)
        cdef size_t row_count
        cdef _c.mr_windows_cursor cursor
        cdef mr_column *start = &self.made.column[column_count]
        cdef mr_column *end = &self.made.column[column_count + 1]
        if columns.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {columns.types}")
        memset(&cursor, 0, sizeof(cursor))
        while True:
            with nogil:
                if self.days is None:
                    row_count = _c.mr_windows_run(
                        &self.windows, columns.column[self.time].numbers, columns.column[self.watermark].numbers,
                        columns.rows, &cursor, selection, start.numbers, end.numbers,
                    )
                else:
                    row_count = self.days.run(
                        columns.column[self.time].numbers, columns.column[self.watermark].numbers,
                        columns.rows, &cursor, selection, start.numbers, end.numbers,
                    )
            if not row_count and cursor.row < columns.rows:
                # The calendar windows of the next row are not loaded yet.
                self.days.load_windows(<int64_t>columns.column[self.time].numbers[cursor.row])
                continue
            if not row_count:
                self.late += cursor.late
                return
            if self.closed:
                row_count = self.keep_closed(
                    selection, row_count, <const int64_t *>columns.column[self.watermark].numbers,
                    <int64_t *>start.numbers, <int64_t *>end.numbers,
                )
            # If no row can appear twice, an unchanged row count means that the columns need no copy.
            has_all_rows = row_count == columns.rows and (
                self.windows.together or self.windows.size == self.windows.every
            )
            select_rows(columns, self.others, selection, row_count, has_all_rows, self.made, self.results)
            self.results.column[column_count] = start[0]
            self.results.column[column_count + 1] = end[0]
            yield self.results

    cdef size_t keep_closed(self, uint32_t *selection, size_t count, const int64_t *watermarks, int64_t *starts,
                            int64_t *ends) noexcept:
        """Compacts the arrays to the windows that had closed before their row arrived. Returns how many remain."""
        cdef size_t i, closed_count = 0
        for i in range(count):
            if ends[i] - 1 <= watermarks[selection[i]]:
                selection[closed_count] = selection[i]
                starts[closed_count] = starts[i]
                ends[closed_count] = ends[i]
                self.due = min(self.due, ends[i] - 1)
                closed_count += 1
        return closed_count


cdef class LateForDays:
    """Selects the rows from a :class:`Clock` that are too late for their calendar windows (days or months).

    Args:
        types, times, days, grace: as for :class:`Windows`.
    """

    cdef Columns made, results, bounds
    cdef tuple types
    cdef list all
    cdef uint32_t time, watermark
    cdef _Days days
    cdef Pages taken, late_rows

    def __init__(self, types, times, days, int64_t grace=0):
        self.types = tuple(types)
        self.all = list(range(len(types)))
        self.days = _Days(days, grace, True)
        self.time, self.watermark = times
        if [self.types[index] for index in times] != ["int", "int"] or grace < 0:
            raise ValueError(
                f"calendar windows need a non-negative grace and two int time columns, got a grace of {grace} and "
                f"columns of {self.types}"
            )
        self.made = Columns(self.types)
        self.results = Columns(self.types)
        self.bounds = Columns(("int", "int"))
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))
        self.late_rows = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def run(self, Columns columns not None):
        """Returns the late rows of a batch. The result is valid until the next call."""
        cdef uint32_t *accepted_rows = <uint32_t *>self.taken.address
        cdef uint32_t *late_rows = <uint32_t *>self.late_rows.address
        cdef uint64_t *starts = self.bounds.column[0].numbers
        cdef uint64_t *ends = self.bounds.column[1].numbers
        cdef size_t row
        cdef size_t accepted_count = 0
        cdef size_t next_accepted = 0
        cdef size_t late_count = 0
        cdef _c.mr_windows_cursor cursor
        if columns.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {columns.types}")
        memset(&cursor, 0, sizeof(cursor))
        # List the rows that a window accepts, in ascending order. All other rows are late.
        while True:
            accepted_count += self.days.run(
                columns.column[self.time].numbers, columns.column[self.watermark].numbers, columns.rows, &cursor,
                accepted_rows + accepted_count, starts + accepted_count, ends + accepted_count,
            )
            if cursor.row == columns.rows:
                break
            self.days.load_windows(<int64_t>columns.column[self.time].numbers[cursor.row])
        for row in range(columns.rows):
            if next_accepted < accepted_count and accepted_rows[next_accepted] == row:
                next_accepted += 1
            else:
                late_rows[late_count] = row
                late_count += 1
        select_rows(columns, self.all, late_rows, late_count, late_count == columns.rows, self.made, self.results)
        return self.results


cdef class PaneAssigner:
    """Splits the rows from a :class:`Clock` by pane, a time slice of windows (``csrc/streaming/mr_places.h``).

    Args:
        types: the column types of a batch.
        times: the indices of the time and watermark columns that the clock has added.
        kept: the indices of the columns to pass through for rows that are assigned to a pane.
        size, every, offset: as for :class:`Windows`.
        pane: the length of a pane in microseconds. It must divide ``size`` and ``every``.
    """

    cdef Columns made, results, whole, others
    cdef tuple types
    cdef list kept, all
    cdef uint32_t time, watermark
    cdef _c.mr_windows windows
    cdef int64_t pane
    cdef Pages taken

    def __init__(self, types, times, kept, int64_t size, int64_t every, int64_t offset, int64_t pane):
        self.types = tuple(types)
        self.kept = list(kept)
        self.all = list(range(len(types)))
        self.time, self.watermark = times
        if [self.types[index] for index in times] != ["int", "int"] or pane < 1 or size % pane or every % pane:
            raise ValueError(
                f"panes must divide the window size and interval, and need two int time columns, got panes of {pane} "
                f"for windows of {size} every {every}, and columns of {self.types}"
            )
        self.windows.size = size
        self.windows.every = every
        self.windows.offset = offset
        self.pane = pane
        output_types = tuple([self.types[index] for index in self.kept])
        self.made = Columns(output_types)
        self.results = Columns(output_types)
        self.whole = Columns(self.types)
        self.others = Columns(self.types)
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def run(self, Columns columns not None):
        """Splits a batch by pane, a time slice of windows.

        Yields ``(pane start, rows)`` for each recent pane, newest first, and then ``(None, remaining rows)``.

        The remaining rows, if any, are in older panes or late for one of their windows, and keep all their columns.
        Each batch is valid until the next one.
        """
        cdef const uint32_t *selection = <const uint32_t *>self.taken.address
        cdef _c.mr_places panes
        cdef size_t age, offset = 0
        if columns.types != self.types:
            raise ValueError(f"expected columns of types {self.types}, got {columns.types}")
        if not columns.rows:
            return
        with nogil:
            _c.mr_places_group_by_pane(&self.windows, self.pane, columns.column[self.time].numbers,
                                       columns.column[self.watermark].numbers, columns.rows,
                                       <uint32_t *>self.taken.address,
                                       &panes)
        for age in range(_c.MR_BATCH_PANES_MAX):
            if panes.rows[age]:
                select_rows(columns, self.kept, selection + offset, panes.rows[age], panes.rows[age] == columns.rows,
                            self.made, self.results)
                yield panes.last - <int64_t>age * self.pane, self.results
                offset += panes.rows[age]
        if panes.rows[_c.MR_BATCH_PANES_MAX]:
            select_rows(columns, self.all, selection + offset, panes.rows[_c.MR_BATCH_PANES_MAX], offset == 0,
                        self.whole,
                        self.others)
            yield None, self.others


cdef int select_rows(Columns columns, list column_indices, const uint32_t *selection, size_t row_count,
                     bint has_all_rows, Columns storage, Columns out) except -1:
    """Sets the leading columns of ``out`` to the selected rows and columns of ``columns``.

    With ``has_all_rows``, the columns are shared. Otherwise the rows in ``selection`` are copied to ``storage``.
    """
    cdef size_t index, column
    for index, column in enumerate(column_indices):
        if has_all_rows:
            out.column[index] = columns.column[column]
        else:
            mr_lookup_take(&columns.column[column], selection, row_count, &storage.column[index])
            out.column[index] = storage.column[index]
    out.rows = row_count
    out.owner = (storage, columns)
    return 0
