"""Finds the lines of a text that match, and writes them as records (``csrc/text/mr_grep.h``).

The text may be a mapped file. Whatever reads it raises :class:`mrcore.kernels.base.fault.TruncatedError` if that has
become shorter. No view of it is kept between calls, so the caller can always close the mapping.
"""
from cpython.bytes cimport PyBytes_FromStringAndSize
from libc.stdint cimport int64_t, uint8_t, uint32_t
from libc.string cimport memchr, memcpy

from mrcore.kernels.base.fault cimport guard_call, guard_install
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.text cimport _grep as _c
from mrcore.kernels.text.finders cimport DfaFinder, Finder

from mrcore.kernels.base.fault import TruncatedError

PLAIN = _c.MR_GREP_PLAIN
TERMINATED = _c.MR_GREP_TERMINATED
WRAPPED = _c.MR_GREP_WRAPPED
"""The forms of gathered lines: their bytes; with the LF; with each byte that is no word character between two LFs."""

cdef enum step:
    COPY
    NEXT_LINE
    COUNT
    FIND
    NARROW
    GATHER
    WRITE_LINES
    WRITE_MATCHES
    WRITE_DFA_MATCHES
    WRITE_MARKED

cdef struct guarded_call:  # the arguments of all steps, each of which takes some
    step step
    _c.mr_grep_lines found
    _c.mr_grep_layout layout
    _c.mr_grep_form form
    const _c.mr_finder *finder
    const _c.mr_dfa *reversed
    const _c.mr_dfa *anchored
    uint32_t *marks
    size_t count_max
    const uint8_t *marked
    int64_t *offsets
    uint8_t *out
    size_t result


cdef _c.mr_status run_step(void *context) noexcept nogil:
    cdef guarded_call *call = <guarded_call *>context
    cdef _c.mr_string text = call.found.text
    cdef const uint8_t *line_feed
    if call.step == COPY:
        memcpy(call.out, text.at, text.size)
    elif call.step == NEXT_LINE:
        line_feed = <const uint8_t *>memchr(text.at, 10, text.size)
        call.result = line_feed + 1 - text.at if line_feed != NULL else text.size
    elif call.step == COUNT:
        call.result = _c.mr_grep_count_lines(text)
    elif call.step == FIND:
        _c.mr_grep_find(&call.found, call.finder, call.count_max)
    elif call.step == NARROW:
        _c.mr_grep_narrow(&call.found, call.finder)
    elif call.step == GATHER:
        _c.mr_grep_gather(&call.found, call.form, call.out, call.offsets)
    elif call.step == WRITE_LINES:
        call.result = _c.mr_grep_write_lines(&call.found, &call.layout, call.out)
    elif call.step == WRITE_MATCHES:
        call.result = _c.mr_grep_write_matches(&call.found, &call.layout, call.finder, call.out)
    elif call.step == WRITE_DFA_MATCHES:
        call.result = _c.mr_grep_write_dfa_matches(&call.found, &call.layout, call.reversed, call.anchored,
                                                   call.marks, call.out)
    else:
        call.result = _c.mr_grep_write_marked(&call.found, &call.layout, call.form, call.marked, call.offsets, call.out)
    return _c.MR_OK


cdef size_t run(guarded_call *call, step step, const uint8_t[::1] data, size_t start, size_t stop) except? 1:
    """Runs a step on ``data[start:stop]``, which must not be empty, and returns its result."""
    cdef _c.mr_status status
    if not start < stop <= <size_t>data.shape[0]:
        raise IndexError(f"[{start}, {stop}) of {data.shape[0]} bytes")
    call.step = step
    call.result = 0
    call.found.text.at = &data[start]
    call.found.text.size = stop - start
    with nogil:
        status = guard_call(run_step, call, call.found.text.at, stop - start)
    if status == _c.MR_FAULT:
        raise TruncatedError
    return call.result


def copy_of(const uint8_t[::1] data not None, size_t start, size_t stop):
    """Returns ``data[start:stop]``, which is not empty."""
    cdef guarded_call call
    copy = PyBytes_FromStringAndSize(NULL, stop - start if start < stop <= <size_t>data.shape[0] else 0)
    call.out = copy
    guard_install()
    run(&call, COPY, data, start, stop)
    return copy


def next_line(const uint8_t[::1] data not None, size_t start, size_t stop):
    """Returns the offset behind the first LF in ``data[start:stop]``, which is not empty; ``stop`` if there is none."""
    cdef guarded_call call
    guard_install()
    return start + run(&call, NEXT_LINE, data, start, stop)


cdef class LineSearch:
    """Searches one text after the other, for one thread. All methods must get the ``data`` of the last :meth:`find`.

    Args:
        count_max: the most lines that it lists at a time. Each takes 16 bytes, and up to 48 more in records.
        is_inverted, is_numbered, is_bare, before, after: see ``mr_grep_layout``.
    """
    cdef guarded_call call
    cdef size_t count_max, start, stop
    cdef Pages lines, records, marks
    cdef bytearray gathered, offsets

    def __cinit__(self, size_t count_max, *, bint is_inverted=False, bint is_numbered=False, bint is_bare=False,
                  size_t before=0, size_t after=0):
        if not 0 < count_max < 1 << 30:
            raise ValueError(f"count_max is {count_max}")
        guard_install()
        self.count_max = count_max
        self.lines = Pages(count_max * sizeof(_c.mr_match))
        self.records = Pages()
        self.marks = Pages()
        self.gathered = bytearray()
        self.offsets = bytearray()
        self.call.found.lines = <_c.mr_match *>self.lines.address
        self.call.layout.is_inverted = is_inverted
        self.call.layout.is_numbered = is_numbered
        self.call.layout.is_bare = is_bare
        self.call.layout.before = before
        self.call.layout.after = after

    @property
    def count(self):
        """The number of listed lines."""
        return self.call.found.count

    def find(self, Finder finder, const uint8_t[::1] data not None, size_t start, size_t stop, size_t count_max):
        """Lists the lines of ``data[start:stop]`` that have a match; without a finder, all lines.

        Returns:
            Where the searched text ends: at ``stop``, or behind the line with which the list became full.
        """
        self.call.found.count = 0
        self.start = 0
        self.stop = 0
        self.call.finder = NULL
        if finder is not None:
            self.call.finder = finder_of(finder)
        self.call.count_max = max(<size_t>1, min(count_max, self.count_max))
        run(&self.call, FIND, data, start, stop)
        self.start = start
        self.stop = start + self.call.found.text.size
        return self.stop

    def narrow(self, Finder finder not None, const uint8_t[::1] data not None):
        """Keeps the listed lines in which another finder has a match too."""
        self.call.finder = finder_of(finder)
        run(&self.call, NARROW, data, self.start, self.stop)

    def count_lines(self, const uint8_t[::1] data not None):
        """Returns the number of all lines of the searched text."""
        return run(&self.call, COUNT, data, self.start, self.stop)

    def gather(self, const uint8_t[::1] data not None, _c.mr_grep_form form):
        """Returns a copy of the listed lines, and their offsets and its end as int64. The next call overwrites both."""
        cdef size_t index
        cdef size_t count = self.call.found.count
        cdef size_t size = count + 2
        for index in range(count):
            size += self.call.found.lines[index].end - self.call.found.lines[index].start
        self.gathered = with_room(self.gathered, 3 * size if form == _c.MR_GREP_WRAPPED else size)
        self.offsets = with_room(self.offsets, (count + 1) * sizeof(int64_t))
        self.call.form = form
        self.call.out = self.gathered
        self.call.offsets = <int64_t *><char *>self.offsets
        run(&self.call, GATHER, data, self.start, self.stop)
        offsets = memoryview(self.offsets)[: (count + 1) * sizeof(int64_t)].cast("q")
        return memoryview(self.gathered)[: offsets[count]], offsets

    def keep(self, const uint8_t[::1] bits not None, size_t group=1):
        """Keeps the listed lines whose bit is set. Each bit, from the lowest of a byte on, stands for a group."""
        if not 0 < group <= 1 << 30 or <size_t>bits.shape[0] * 8 * group < self.call.found.count:
            raise ValueError(f"{bits.shape[0]} bytes of bits for {self.call.found.count} lines in groups of {group}")
        if self.call.found.count:
            _c.mr_grep_keep(&self.call.found, &bits[0], group)

    def write_lines(self, const uint8_t[::1] data not None):
        """Returns the records of the selected lines, and of those that may be context."""
        return self.write(WRITE_LINES, data, self.stop - self.start + 1)

    def write_matches(self, Finder finder not None, const uint8_t[::1] data not None):
        """Returns the records of the matches in the listed lines."""
        cdef size_t size = self.stop - self.start
        if not isinstance(finder, DfaFinder):
            self.call.finder = finder_of(finder)
            return self.write(WRITE_MATCHES, data, 2 * size)
        cdef DfaFinder automata = finder
        if automata.backward is None or automata.anchored is None:
            raise ValueError("this finder tells only the lines")
        if size * sizeof(uint32_t) > self.marks.size:
            self.marks.reserve((size + size // 4) * sizeof(uint32_t))
        self.call.reversed = &automata.backward.table
        self.call.anchored = &automata.anchored.table
        self.call.marks = <uint32_t *>self.marks.address
        return self.write(WRITE_DFA_MATCHES, data, 2 * size)

    def write_marked(self, const uint8_t[::1] data not None, _c.mr_grep_form form, const uint8_t[::1] marked not None,
                     const int64_t[::1] offsets not None):
        """Does the same, from the listed lines with marks around the matches; see ``mr_grep_write_marked``."""
        cdef size_t index, count = self.call.found.count
        if <size_t>offsets.shape[0] <= count or offsets[0] < 0 or offsets[count] > marked.shape[0]:
            raise ValueError("the offsets do not fit the lines")
        for index in range(count):
            if offsets[index] > offsets[index + 1]:
                raise ValueError("the offsets do not ascend")
        self.call.form = form
        self.call.marked = &marked[0] if marked.shape[0] else <const uint8_t *>b""
        self.call.offsets = <int64_t *>&offsets[0]
        return self.write(WRITE_MARKED, data, marked.shape[0])

    cdef bytes write(self, step step, const uint8_t[::1] data, size_t text_bytes):
        cdef size_t room = text_bytes + _c.mr_grep_header_bytes(self.call.found.count)
        if room > self.records.size:
            self.records.reserve(room + room // 4)
        self.call.out = <uint8_t *>self.records.address
        cdef size_t size = run(&self.call, step, data, self.start, self.stop)
        records = PyBytes_FromStringAndSize(NULL, size)
        cdef uint8_t *copy = records
        if size < 1 << 16:  # then the copy takes less time than to get the GIL back
            memcpy(copy, self.call.out, size)
        else:
            with nogil:
                memcpy(copy, self.call.out, size)
        return records


cdef const _c.mr_finder *finder_of(Finder finder) except NULL:
    if finder.finder.tables == NULL:
        raise TypeError("Finder is only a base class")
    return &finder.finder


cdef bytearray with_room(bytearray buffer, size_t size):
    """Returns the buffer, or a larger one. It cannot be resized, because the caller may have views of it."""
    return buffer if <size_t>len(buffer) >= size else bytearray(size + size // 8)
