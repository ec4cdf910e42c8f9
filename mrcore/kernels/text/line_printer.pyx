"""Makes the output of ``mrcore grep`` from the records of a search (``csrc/text/mr_grep_print.h``)."""
from libc.stdint cimport uint8_t, uint64_t
from libc.string cimport memset

from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.text cimport _grep as _c

OUTPUT_BYTES = 256 << 10  # of a piece of output, unless a line is longer


cdef class LinePrinter:
    """Prints the records of one file after the other. Lines are counted from 0. The arguments are those of
    ``mr_grep_printer``."""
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
        """Starts a file, of which at most so many selected lines are printed. A name of None is not shown."""
        self.name = name or b""
        self.printer.shows_name = name is not None
        self.printer.name.at = self.name
        self.printer.name.size = len(self.name)
        self.printer.selected_left = selected_max
        self.printer.printed_stop = 0
        self.printer.context_stop = 0

    @property
    def context_stop(self):
        """The line behind the last selected one that was printed, and behind its context."""
        return self.printer.context_stop

    def feed(self, bytes records not None, uint64_t first_line, next_selected=None):
        """Takes the records that :meth:`read` prints. Returns their first selected line, or else ``next_selected``.

        Args:
            first_line: of the text that they are from.
            next_selected: the first selected line behind them, if it is known.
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
        """Returns the next piece of output; no bytes at the end of the records.

        Raises:
            ValueError: the records are damaged.
        """
        cdef size_t written = 0
        cdef size_t want = 0
        cdef _c.mr_status status = _c.MR_NEED_FLUSH
        cdef Pages out = self.out
        while status == _c.MR_NEED_FLUSH and not written:
            if want > out.size:  # for one long line, whose memory is not kept
                out = Pages(want)
            with nogil:
                status = _c.mr_grep_print(&self.printer, &self.cursor, <uint8_t *>out.address, out.size, &written,
                                          &want)
        if status == _c.MR_CORRUPT:
            raise ValueError("damaged records")
        return (<char *>out.address)[:written]
