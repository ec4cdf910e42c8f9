"""Finds the lines of a text that match, and writes them as records (``csrc/text/mr_grep.h``).

The text may be a mapped file. Every function that reads it raises :class:`mrcore.kernels.base.fault.TruncatedError` if
the file has been truncated. No view of the text is kept between calls, so the caller can always close the mapping.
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
"""The formats of gathered lines: without the LF, with the LF, or with each non-word byte enclosed in two LFs."""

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

cdef struct guarded_call:  # the arguments of all steps; each step uses only some of them
    step step
    _c.mr_grep_lines listing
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
    """Calls the C function that a ``guarded_call`` selects with ``step``. This is a callback for ``guard_call``."""
    cdef guarded_call *call = <guarded_call *>context
    cdef _c.mr_string text = call.listing.text
    cdef const uint8_t *line_feed
    if call.step == COPY:
        memcpy(call.out, text.at, text.size)
    elif call.step == NEXT_LINE:
        line_feed = <const uint8_t *>memchr(text.at, 10, text.size)
        call.result = line_feed + 1 - text.at if line_feed != NULL else text.size
    elif call.step == COUNT:
        call.result = _c.mr_grep_count_lines(text)
    elif call.step == FIND:
        _c.mr_grep_find(&call.listing, call.finder, call.count_max)
    elif call.step == NARROW:
        _c.mr_grep_narrow(&call.listing, call.finder)
    elif call.step == GATHER:
        _c.mr_grep_gather(&call.listing, call.form, call.out, call.offsets)
    elif call.step == WRITE_LINES:
        call.result = _c.mr_grep_write_lines(&call.listing, &call.layout, call.out)
    elif call.step == WRITE_MATCHES:
        call.result = _c.mr_grep_write_matches(&call.listing, &call.layout, call.finder, call.out)
    elif call.step == WRITE_DFA_MATCHES:
        call.result = _c.mr_grep_write_dfa_matches(&call.listing, &call.layout, call.reversed, call.anchored,
                                                   call.marks, call.out)
    else:
        call.result = _c.mr_grep_write_marked(&call.listing, &call.layout, call.form, call.marked, call.offsets,
                                              call.out)
    return _c.MR_OK


cdef size_t run(guarded_call *call, step step, const uint8_t[::1] data, size_t start, size_t stop) except? 1:
    """Runs a step on the non-empty ``data[start:stop]``, guarded against truncation, and returns its result."""
    cdef _c.mr_status status
    if not start < stop <= <size_t>data.shape[0]:
        raise IndexError(
            f"the range [{start}, {stop}) is empty or invalid for a buffer of {data.shape[0]} bytes"
        )
    call.step = step
    call.result = 0
    call.listing.text.at = &data[start]
    call.listing.text.size = stop - start
    with nogil:
        status = guard_call(run_step, call, call.listing.text.at, stop - start)
    if status == _c.MR_FAULT:
        raise TruncatedError
    return call.result


def copy_of(const uint8_t[::1] data not None, size_t start, size_t stop):
    """Returns a copy of the non-empty ``data[start:stop]``. Raises TruncatedError if a mapped file has shrunk."""
    cdef guarded_call call
    copy = PyBytes_FromStringAndSize(NULL, stop - start if start < stop <= <size_t>data.shape[0] else 0)
    call.out = copy
    guard_install()
    run(&call, COPY, data, start, stop)
    return copy


def next_line(const uint8_t[::1] data not None, size_t start, size_t stop):
    """Returns the offset after the first LF in the non-empty ``data[start:stop]``, or ``stop`` if there is none."""
    cdef guarded_call call
    guard_install()
    return start + run(&call, NEXT_LINE, data, start, stop)


cdef class LineSearch:
    """Builds a list of the matching lines of a text, filters it, and writes it as records. It is not thread-safe.

    It can be reused for many texts. Every method must be given the same ``data`` as the last :meth:`find`.

    Args:
        count_max: the capacity of the list. Each line takes 16 bytes, and up to 48 more in records.
        is_inverted, is_numbered, is_bare, before, after: see ``mr_grep_layout``.
    """
    cdef guarded_call call
    cdef size_t count_max, start, stop
    cdef Pages lines, records, marks
    cdef bytearray gathered, offsets

    def __cinit__(self, size_t count_max, *, bint is_inverted=False, bint is_numbered=False, bint is_bare=False,
                  size_t before=0, size_t after=0):
        if not 0 < count_max < 1 << 30:
            raise ValueError(f"count_max is {count_max}, but must be positive and less than 2**30")
        guard_install()
        self.count_max = count_max
        self.lines = Pages(count_max * sizeof(_c.mr_match))
        self.records = Pages()
        self.marks = Pages()
        self.gathered = bytearray()
        self.offsets = bytearray()
        self.call.listing.lines = <_c.mr_match *>self.lines.address
        self.call.layout.is_inverted = is_inverted
        self.call.layout.is_numbered = is_numbered
        self.call.layout.is_bare = is_bare
        self.call.layout.before = before
        self.call.layout.after = after

    @property
    def count(self):
        """The number of listed lines."""
        return self.call.listing.count

    def find(self, Finder finder, const uint8_t[::1] data not None, size_t start, size_t stop, size_t count_max):
        """Lists the lines of ``data[start:stop]`` that have a match, or all lines if ``finder`` is None.

        Returns:
            The end of the searched text: ``stop``, or the offset after the line that filled the list.
        """
        self.call.listing.count = 0
        self.start = 0
        self.stop = 0
        self.call.finder = NULL
        if finder is not None:
            self.call.finder = finder_of(finder)
        self.call.count_max = max(<size_t>1, min(count_max, self.count_max))
        run(&self.call, FIND, data, start, stop)
        self.start = start
        self.stop = start + self.call.listing.text.size
        return self.stop

    def narrow(self, Finder finder not None, const uint8_t[::1] data not None):
        """Keeps the listed lines in which another finder has a match too."""
        self.call.finder = finder_of(finder)
        run(&self.call, NARROW, data, self.start, self.stop)

    def count_lines(self, const uint8_t[::1] data not None):
        """Returns the total number of lines in the searched text, whether they match or not."""
        return run(&self.call, COUNT, data, self.start, self.stop)

    def gather(self, const uint8_t[::1] data not None, _c.mr_grep_form form):
        """Copies the listed lines into one buffer. Returns it, and int64 offsets of each line and of the end.

        The next call overwrites both.
        """
        cdef size_t index
        cdef size_t count = self.call.listing.count
        cdef size_t size = count + 2
        for index in range(count):
            size += self.call.listing.lines[index].end - self.call.listing.lines[index].start
        self.gathered = ensure_capacity(self.gathered, 3 * size if form == _c.MR_GREP_WRAPPED else size)
        self.offsets = ensure_capacity(self.offsets, (count + 1) * sizeof(int64_t))
        self.call.form = form
        self.call.out = self.gathered
        self.call.offsets = <int64_t *><char *>self.offsets
        run(&self.call, GATHER, data, self.start, self.stop)
        offsets = memoryview(self.offsets)[: (count + 1) * sizeof(int64_t)].cast("q")
        return memoryview(self.gathered)[: offsets[count]], offsets

    def keep(self, const uint8_t[::1] bits not None, size_t group=1):
        """Keeps the listed lines whose bit is set. Each bit, least significant first, covers ``group`` lines."""
        if not 0 < group <= 1 << 30 or <size_t>bits.shape[0] * 8 * group < self.call.listing.count:
            raise ValueError(
                f"the bitmap must cover all lines in groups of 1 to 2**30, got {bits.shape[0]} bytes of bits for "
                f"{self.call.listing.count} lines in groups of {group}"
            )
        if self.call.listing.count:
            _c.mr_grep_keep(&self.call.listing, &bits[0], group)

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
            raise ValueError(
                "this finder only selects lines: locating matches needs the backward and anchored automata"
            )
        if size * sizeof(uint32_t) > self.marks.size:
            self.marks.reserve((size + size // 4) * sizeof(uint32_t))
        self.call.reversed = &automata.backward.table
        self.call.anchored = &automata.anchored.table
        self.call.marks = <uint32_t *>self.marks.address
        return self.write(WRITE_DFA_MATCHES, data, 2 * size)

    def write_marked(self, const uint8_t[::1] data not None, _c.mr_grep_form form, const uint8_t[::1] marked not None,
                     const int64_t[::1] offsets not None):
        """Returns the records of the matches, given a copy of the listed lines with marks around each match.

        ``mr_grep_write_marked`` describes the format.
        """
        cdef size_t index, count = self.call.listing.count
        if <size_t>offsets.shape[0] <= count or offsets[0] < 0 or offsets[count] > marked.shape[0]:
            raise ValueError("the offsets do not fit the lines: there are too few, or they are out of bounds")
        for index in range(count):
            if offsets[index] > offsets[index + 1]:
                raise ValueError("the line offsets do not ascend")
        self.call.form = form
        self.call.marked = &marked[0] if marked.shape[0] else <const uint8_t *>b""
        self.call.offsets = <int64_t *>&offsets[0]
        return self.write(WRITE_MARKED, data, marked.shape[0])

    cdef bytes write(self, step step, const uint8_t[::1] data, size_t text_bytes):
        """Runs a step that writes records with at most ``text_bytes`` bytes of text, and returns a copy of them."""
        cdef size_t capacity = text_bytes + _c.mr_grep_header_bytes(self.call.listing.count)
        if capacity > self.records.size:
            self.records.reserve(capacity + capacity // 4)
        self.call.out = <uint8_t *>self.records.address
        cdef size_t size = run(&self.call, step, data, self.start, self.stop)
        records = PyBytes_FromStringAndSize(NULL, size)
        cdef uint8_t *copy = records
        if size < 1 << 16:  # a small copy is faster than reacquiring the GIL
            memcpy(copy, self.call.out, size)
        else:
            with nogil:
                memcpy(copy, self.call.out, size)
        return records


cdef const _c.mr_finder *finder_of(Finder finder) except NULL:
    """Returns a finder's C struct. Raises TypeError for an instance of the base class."""
    if finder.finder.tables == NULL:
        raise TypeError("Finder is only a base class: use a subclass such as LiteralFinder")
    return &finder.finder


cdef bytearray ensure_capacity(bytearray buffer, size_t size):
    """Returns ``buffer`` if it has ``size`` bytes, or else a new one. Live views may prevent resizing it in place."""
    return buffer if <size_t>len(buffer) >= size else bytearray(size + size // 8)
