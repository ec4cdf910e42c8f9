"""Formats the records of a search as the output of ``mrcore grep`` (``csrc/text/mr_grep_print.h``)."""
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memset

from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.text cimport _grep as _c

OUTPUT_BYTES = 256 << 10  # size of the output buffer, unless a single line needs more


cdef class LinePrinter:
    """Formats the records of a search as grep output, one file at a time.

    Line numbers count from 0. The arguments set the fields of ``mr_grep_printer`` with the same names.
    """
    cdef _c.mr_grep_printer printer
    cdef _c.mr_grep_cursor cursor
    cdef bytes name, records
    cdef Pages out

    def __cinit__(self, *, bint shows_numbers=False, bint has_matches=False, bint has_context=False, uint64_t before=0,
                  uint64_t after=0):
        self.printer.shows_numbers = shows_numbers
        self.printer.has_matches = has_matches
        self.printer.has_context = has_context
        self.printer.before = before
        self.printer.after = after
        self.out = Pages(OUTPUT_BYTES)

    def begin_file(self, bytes name, uint64_t selected_max):
        """Starts a file, of which at most ``selected_max`` selected lines are printed.

        If ``name`` is None, the lines are printed without a file name.
        """
        self.name = name or b""
        self.printer.shows_name = name is not None
        self.printer.name.at = self.name
        self.printer.name.size = len(self.name)
        self.printer.selected_left = selected_max
        self.printer.printed_stop = 0
        self.printer.context_stop = 0

    @property
    def context_stop(self):
        """The number of the first line after the last printed selected line and its trailing context."""
        return self.printer.context_stop

    def feed(self, bytes records not None, uint64_t first_line, next_selected=None):
        """Sets the records for :meth:`read`. Returns their first selected line's number, or else ``next_selected``.

        Args:
            first_line: the number of the first line of the text that the records come from.
            next_selected: the number of the first selected line after the records, if it is known.
        """
        self.records = records
        memset(&self.cursor, 0, sizeof(self.cursor))
        self.cursor.records.at = records
        self.cursor.records.size = len(records)
        self.cursor.first_line = first_line
        self.cursor.next_selected = _c.MR_GREP_NO_LINE if next_selected is None else next_selected
        cdef uint64_t first_selected = _c.mr_grep_next_selected(&self.cursor, 0)
        return None if first_selected == _c.MR_GREP_NO_LINE else first_selected

    def read(self):
        """Returns the next piece of output, or empty bytes at the end of the records.

        Raises:
            ValueError: the records are corrupt.
        """
        cdef size_t written = 0
        cdef size_t needed = 0
        cdef _c.mr_status status = _c.MR_NEED_FLUSH
        cdef Pages out = self.out
        while status == _c.MR_NEED_FLUSH and not written:
            if needed > out.size:  # a long line gets a temporary buffer
                out = Pages(needed)
            with nogil:
                status = _c.mr_grep_print(&self.printer, &self.cursor, <uint8_t *>out.address, out.size, &written,
                                          &needed)
        if status == _c.MR_CORRUPT:
            raise ValueError("cannot print the matches: the search records are corrupt")
        return (<char *>out.address)[:written]
