"""Event time in batches of rows (``csrc/streaming/mr_windows.h``): the clock of a partition, and the windows that rows
are in.
"""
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
    ROW_BITS = 40  # a partition has fewer rows than 2^40

BEGINNING = (_c.MR_TIME_NONE, _c.MR_TIME_NONE, _c.MR_TIME_NONE)  # the state of a clock before the first row


cdef class Clock:
    """Adds the time of each row, in microseconds since 1970, and the watermark before it, as columns of ints.

    Rows without a time are left out.

    Args:
        types: of the columns of a batch.
        time: index of the one with the time.
        multiply, divide: how many microseconds its unit has, as a fraction.
        disorder: by which a row may be behind the greatest time before it; -1: by any time.
        future: see :class:`mrcore.windowing.watermarks.PartitionClock`; -1: each row moves time.
        seen: leaves out rows that come again; None: each row counts.

    Attributes:
        left_out: number of rows that were left out because they have no time.
        latest: if ``tracks_latest`` is set, the greatest time that :meth:`run` has seen, up to the horizon.
    """

    def __init__(self, types, uint32_t time, int64_t multiply=1, int64_t divide=1, int64_t disorder=-1,
                 int64_t future=-1, SeenIds seen=None):
        self.types = tuple(types)
        self.time = time
        self.all = list(range(len(types)))
        if time >= <uint32_t>len(self.types) or _c.mr_type_is_text(Columns((self.types[time],)).column.type):
            raise ValueError(f"column {time} of {self.types} has no time")
        if multiply < 1 or divide < 1:
            raise ValueError(f"a unit of {multiply}/{divide} microseconds")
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
        """Begins a partition, or continues it with another file.

        The other arguments are those of :class:`mrcore.windowing.watermarks.PartitionClock`.
        """
        self.state = self.state[:3] if continues else BEGINNING
        self.horizons = array("q", [number for pair in later for number in pair] + [0])
        self.clock.horizon = horizon
        self.clock.horizons = &self.horizons[0]
        if self.seen is not None and not continues:
            self.seen.clear()

    @property
    def state(self):
        """See :attr:`mrcore.windowing.watermarks.PartitionClock.state`."""
        cdef _c.mr_clock *own = &self.clock
        return own.greatest, own.ahead, own.floor, own.horizon, own.rows, own.future_rows, own.future_least

    @state.setter
    def state(self, times):
        cdef _c.mr_clock *own = &self.clock
        own.greatest, own.ahead, own.floor = times[:3]
        own.horizon, own.rows, own.future_rows, own.future_least = times[3:] or (TIME_MAX, 0, 0, TIME_MAX)

    @property
    def watermark(self):
        """The time up to which no row is expected any more; -2**63 before any is known."""
        if self.clock.greatest == _c.MR_TIME_NONE or self.clock.disorder < 0:
            return self.clock.floor
        return max(self.clock.floor, self.clock.greatest - self.clock.disorder - 1)

    def run(self, Columns columns not None):
        """Returns the rows of a batch, which are valid until the next one."""
        cdef uint32_t *taken = <uint32_t *>self.taken.address
        cdef size_t count = len(self.types)
        cdef size_t found, row
        cdef mr_column *time = &self.made.column[count]
        cdef mr_column *watermark = &self.made.column[count + 1]
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        with nogil:
            found = _c.mr_clock_run(&self.clock, &columns.column[self.time], columns.rows, taken, time.numbers,
                                    watermark.numbers)
        self.left_out += columns.rows - found
        for row in range(found if self.tracks_latest else 0):
            if self.latest < <int64_t>time.numbers[row] <= self.clock.horizon:
                self.latest = <int64_t>time.numbers[row]
        if self.seen is not None:
            # Where no row is late, its own time says whether its id came within the horizon.
            found = self.seen.take(columns, taken, time.numbers,
                                   time.numbers if self.clock.disorder < 0 else watermark.numbers, found,
                                   self.watermark)
        take(columns, self.all, taken, found, found == columns.rows, self.made, self.results)
        self.results.column[count] = time[0]
        self.results.column[count + 1] = watermark[0]
        return self.results


cdef class Numbers:
    """Adds the number of each row as a column of ints, by which the first and the last value of a group are known.

    Args:
        types: of the columns of a batch.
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
        """Returns the rows of a batch, which are valid until the next one.

        Args:
            partition, row: numbers of the partition, and of the first row in it.
        """
        cdef mr_column *number = &self.made.column[len(self.all)]
        cdef uint64_t first = (partition << ROW_BITS) + row
        cdef size_t at
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        for at in range(columns.rows):
            number.numbers[at] = first + at
        take(columns, self.all, NULL, columns.rows, True, self.made, self.results)
        self.results.column[len(self.all)] = number[0]
        return self.results


cdef extern from "streaming/mr_overlaps.h" nogil:
    ctypedef struct mr_overlaps:
        size_t span
        size_t stride
        int only_last
    size_t mr_overlaps_run(const _c.mr_days *, const mr_overlaps *, const uint64_t *, const uint64_t *, size_t,
                           _c.mr_windows_at *, uint32_t *, uint64_t *, uint64_t *)


cdef class _Days:
    """Finds windows in an object such as :class:`mrcore.windowing.calendar_days.DayTable`."""

    cdef object table
    cdef const int64_t[::1] bounds
    cdef _c.mr_days known
    cdef mr_overlaps overlaps

    def __init__(self, table, int64_t grace, bint only_last):
        self.table = table
        self.known.grace = grace
        self.overlaps = mr_overlaps(table.span, table.stride, only_last)

    cdef size_t run(self, const uint64_t *times, const uint64_t *watermarks, size_t rows, _c.mr_windows_at *at,
                    uint32_t *taken, uint64_t *starts, uint64_t *ends) noexcept nogil:
        if self.overlaps.span == 1:
            return _c.mr_days_run(&self.known, times, watermarks, rows, at, taken, starts, ends)
        return mr_overlaps_run(&self.known, &self.overlaps, times, watermarks, rows, at, taken, starts, ends)

    cdef int learn(self, int64_t time) except -1:
        """Asks for the windows of a time."""
        self.bounds = self.table.with_time(time)
        self.known.count = self.bounds.shape[0] // 2
        self.known.bounds = &self.bounds[0]
        return 0


cdef class Windows:
    """Puts the rows that a :class:`Clock` gives into their windows, whose start and end become the last columns.

    Args:
        types: of the columns of a batch.
        times: indices of the two that the clock has added.
        kept: indices of those that stay.
        size, every, offset: microseconds; windows begin every so often, and one of them at the offset.
        grace: for which a window takes late rows, behind its end.
        together: yield each row once, with the ends of its first and its last window in place of the bounds.
        days: an object such as :class:`mrcore.windowing.calendar_days.DayTable`, which then says where windows lie.
        closed: yield only those windows of a row for which it is late, but kept.

    Attributes:
        late: number of rows that were late for all of their windows.
        due: the least watermark that is behind one of the windows that were yielded.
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
        if [self.types[at] for at in times] != ["int", "int"] or size < 1 or every < 1 or grace < 0:
            raise ValueError(f"windows of {size} every {every} for columns of {self.types}")
        self.windows.size = size
        self.windows.every = every
        self.windows.offset = offset
        self.windows.grace = grace
        self.days = None if days is None else _Days(days, grace, False)
        self.closed = closed
        self.due = TIME_MAX
        self.others = list(kept)
        made = (*[self.types[at] for at in self.others], "timestamp", "timestamp")
        self.made = Columns(made)
        self.results = Columns(made)
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def run(self, Columns columns not None):
        """Yields pairs of a row and a window in batches, each valid until the next one."""
        cdef uint32_t *taken = <uint32_t *>self.taken.address
        cdef size_t count = len(self.others)
        cdef size_t found
        cdef _c.mr_windows_at at
        cdef mr_column *start = &self.made.column[count]
        cdef mr_column *end = &self.made.column[count + 1]
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        memset(&at, 0, sizeof(at))
        while True:
            with nogil:
                if self.days is None:
                    found = _c.mr_windows_run(&self.windows, columns.column[self.time].numbers,
                                              columns.column[self.watermark].numbers, columns.rows, &at, taken,
                                              start.numbers, end.numbers)
                else:
                    found = self.days.run(columns.column[self.time].numbers, columns.column[self.watermark].numbers,
                                          columns.rows, &at, taken, start.numbers, end.numbers)
            if not found and at.row < columns.rows:
                self.days.learn(<int64_t>columns.column[self.time].numbers[at.row])
                continue
            if not found:
                self.late += at.late
                return
            if self.closed:
                found = self.keep_closed(taken, found, <const int64_t *>columns.column[self.watermark].numbers,
                                         <int64_t *>start.numbers, <int64_t *>end.numbers)
            # In windows that do not overlap, no row comes twice.
            is_whole = found == columns.rows and (self.windows.together or self.windows.size == self.windows.every)
            take(columns, self.others, taken, found, is_whole, self.made, self.results)
            self.results.column[count] = start[0]
            self.results.column[count + 1] = end[0]
            yield self.results

    cdef size_t keep_closed(self, uint32_t *taken, size_t found, const int64_t *watermarks, int64_t *starts,
                            int64_t *ends) noexcept:
        """Leaves out the windows that were open before their row. Returns how many are left."""
        cdef size_t at, kept = 0
        for at in range(found):
            if ends[at] - 1 <= watermarks[taken[at]]:
                taken[kept] = taken[at]
                starts[kept] = starts[at]
                ends[kept] = ends[at]
                self.due = min(self.due, ends[at] - 1)
                kept += 1
        return kept


cdef class LateForDays:
    """Keeps those rows of a :class:`Clock` that come too late for the calendar days or months that they are in.

    Args:
        types, times, days, grace: as of :class:`Windows`.
    """

    cdef Columns made, results, bounds
    cdef tuple types
    cdef list all
    cdef uint32_t time, watermark
    cdef _Days days
    cdef Pages taken, left

    def __init__(self, types, times, days, int64_t grace=0):
        self.types = tuple(types)
        self.all = list(range(len(types)))
        self.days = _Days(days, grace, True)
        self.time, self.watermark = times
        if [self.types[at] for at in times] != ["int", "int"] or grace < 0:
            raise ValueError(f"days for columns of {self.types}")
        self.made = Columns(self.types)
        self.results = Columns(self.types)
        self.bounds = Columns(("int", "int"))
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))
        self.left = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def run(self, Columns columns not None):
        """Returns the rows of a batch, which are valid until the next one."""
        cdef uint32_t *taken = <uint32_t *>self.taken.address
        cdef uint32_t *left = <uint32_t *>self.left.address
        cdef uint64_t *starts = self.bounds.column[0].numbers
        cdef uint64_t *ends = self.bounds.column[1].numbers
        cdef size_t row
        cdef size_t found = 0
        cdef size_t others = 0
        cdef size_t late = 0
        cdef _c.mr_windows_at at
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        memset(&at, 0, sizeof(at))
        while True:
            found += self.days.run(columns.column[self.time].numbers, columns.column[self.watermark].numbers,
                                   columns.rows, &at, taken + found, starts + found, ends + found)
            if at.row == columns.rows:
                break
            self.days.learn(<int64_t>columns.column[self.time].numbers[at.row])
        for row in range(columns.rows):
            if others < found and taken[others] == row:
                others += 1
            else:
                left[late] = row
                late += 1
        take(columns, self.all, left, late, late == columns.rows, self.made, self.results)
        return self.results


cdef class Places:
    """Divides the rows that a :class:`Clock` gives among the panes of windows (``csrc/streaming/mr_places.h``).

    Args:
        types: of the columns of a batch.
        times: indices of the two that the clock has added.
        kept: indices of the columns that rows in panes keep.
        size, every, offset: as of :class:`Windows`.
        pane: microseconds; it divides size and every.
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
        if [self.types[at] for at in times] != ["int", "int"] or pane < 1 or size % pane or every % pane:
            raise ValueError(f"panes of {pane} for windows of {size} every {every}, and columns of {self.types}")
        self.windows.size = size
        self.windows.every = every
        self.windows.offset = offset
        self.pane = pane
        made = tuple([self.types[at] for at in self.kept])
        self.made = Columns(made)
        self.results = Columns(made)
        self.whole = Columns(self.types)
        self.others = Columns(self.types)
        self.taken = Pages(_c.MR_BATCH * sizeof(uint32_t))

    def run(self, Columns columns not None):
        """Yields the start of a pane and its rows, pane after pane; and at last None, and the rows that are left.

        Those are in older panes, or late for one of their windows; they have all columns. Rows are valid until the next
        ones.
        """
        cdef const uint32_t *taken = <const uint32_t *>self.taken.address
        cdef _c.mr_places found
        cdef size_t place, at = 0
        if columns.types != self.types:
            raise ValueError(f"columns of {columns.types}, not of {self.types}")
        if not columns.rows:
            return
        with nogil:
            _c.mr_places_run(&self.windows, self.pane, columns.column[self.time].numbers,
                             columns.column[self.watermark].numbers, columns.rows, <uint32_t *>self.taken.address,
                             &found)
        for place in range(_c.MR_PLACES):
            if found.rows[place]:
                take(columns, self.kept, taken + at, found.rows[place], found.rows[place] == columns.rows, self.made,
                     self.results)
                yield found.last - <int64_t>place * self.pane, self.results
                at += found.rows[place]
        if found.rows[_c.MR_PLACES]:
            take(columns, self.all, taken + at, found.rows[_c.MR_PLACES], at == 0, self.whole, self.others)
            yield None, self.others


cdef int take(Columns columns, list wanted, const uint32_t *taken, size_t found, bint is_whole, Columns made,
              Columns into) except -1:
    """Sets the first columns of a batch to rows and columns of another one, without a copy if these are all rows."""
    cdef size_t index, column
    for index, column in enumerate(wanted):
        if is_whole:
            into.column[index] = columns.column[column]
        else:
            mr_lookup_take(&columns.column[column], taken, found, &made.column[index])
            into.column[index] = made.column[index]
    into.rows = found
    into.owner = (made, columns)
    return 0
