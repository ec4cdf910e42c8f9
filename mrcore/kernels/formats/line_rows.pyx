"""Reads lines of text as rows, whose columns are the whole line or the groups of a regular expression."""
from libc.string cimport memchr

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_status, mr_string, uint8_t, uint32_t
from mrcore.kernels.expr.matcher cimport ABSENT, Matcher, Span, part_of
from mrcore.kernels.formats cimport _c
from mrcore.kernels.values._c cimport mr_float64_parse, mr_int64_parse
from mrcore.kernels.values.columns cimport Columns, TextReader


cdef extern from "values/mr_value.h" nogil:
    mr_status mr_value_read(const mr_column *column, mr_string text, int64_t *value)

cdef enum:
    WHOLE = -1
    IS_MATCHED = -2

LINE = WHOLE
MATCHED = IS_MATCHED
cdef uint32_t NO_COLUMN = 0xFFFFFFFF


cdef class LineReader(TextReader):
    """Reads each line as a row, optionally extracting columns with a regular expression.

    Text that cannot be parsed as its column's type becomes null. The possible faults are ``not utf-8`` and ``too
    large``.

    Args:
        sources: for each column, the index of one of the matcher's groups, :data:`LINE` for the whole line, or
            :data:`MATCHED` for whether the line matched.
        is_text: whether lines must be valid UTF-8.

    Attributes:
        failures: maps a column index to the number of texts that failed to parse or match, and the first such text.
    """

    cdef Matcher matcher
    cdef Columns lines
    cdef tuple sources
    cdef bint is_text
    cdef public dict failures

    def __init__(self, Columns columns not None, sources, Matcher matcher=None, bint is_text=True):
        super().__init__(columns)
        self.matcher = matcher
        self.sources = tuple(sources)
        self.is_text = is_text
        self.failures = {}
        self.lines = Columns(["string"])
        for kind, source in zip(columns.types, self.sources, strict=True):
            if source == WHOLE and kind in ("string", "binary"):
                continue
            if matcher is None or not (0 <= source < matcher.groups or (source == IS_MATCHED and kind == "bool")):
                raise ValueError(
                    f"cannot fill a column of type {kind} from source {source} (a group index, LINE or MATCHED)"
                )

    def begin(self, data not None, size_t at=0):
        """Starts reading ``data`` at the line at offset ``at``."""
        self.open(data, at)

    def starts(self, size_t base):
        """Returns the offsets of the lines of the last batch, plus ``base``."""
        cdef size_t row
        return [base + (self.lines.column.strings[row].at - &self.data[0]) for row in range(self.columns.rows)]

    def read(self, size_t size, size_t stop, bint final):
        """Reads a batch of lines that begin before offset ``stop``, and returns the row count.

        Args:
            size: the number of valid bytes in the data.
            final: whether no more data follows, so that the last line needs no LF.
        """
        cdef mr_string *lines = self.lines.column.strings
        cdef size_t rows, count, offset = self.next
        cdef uint32_t column, faulty_column = NO_COLUMN
        self.check(size)
        self.columns.rows = 0
        if self.fault or offset >= min(size, stop):
            return 0
        count = self.split(size, min(size, stop), final)
        rows = count
        if self.matcher is not None:
            self.matcher.match(self.lines.column, rows)
        # Fill the numeric columns first: an overflow ends the batch, and the next batch starts at that row.
        for column in range(self.columns.count):
            if self.columns.column[column].type in (_c.MR_TYPE_INT, _c.MR_TYPE_FLOAT):
                count = self.fill(column, rows)
                faulty_column = column if count < rows else faulty_column
                rows = count
        if faulty_column != NO_COLUMN:
            offset = lines[rows].at - &self.data[0]
            self.set_outcome(offset, "too large", offset, faulty_column, min(size, offset + lines[rows].size + 1))
        for column in range(self.columns.count):
            if self.columns.column[column].type not in (_c.MR_TYPE_INT, _c.MR_TYPE_FLOAT):
                self.fill(column, rows)
            self.count_nulls(column, rows)
        self.columns.rows = rows
        return rows

    cdef size_t split(self, size_t size, size_t stop, bint final) except? 0:
        """Stores the next batch of lines in ``self.lines``, and returns their count. Stops before invalid UTF-8."""
        cdef const uint8_t *text = &self.data[0]
        cdef const uint8_t *end
        cdef mr_string *lines = self.lines.column.strings
        cdef size_t rows = 0
        cdef size_t first = self.next
        cdef size_t offset = first
        cdef size_t valid_end
        while rows < _c.MR_BATCH and offset < stop:
            end = <const uint8_t *>memchr(text + offset, c"\n", size - offset)
            if end == NULL and not final:
                break
            lines[rows] = mr_string(text + offset, size - offset if end == NULL else end - text - offset)
            offset = min(size, offset + lines[rows].size + 1)
            rows += 1
        valid_end = first + _c.mr_utf8_valid(text + first, offset - first) if self.is_text else offset
        self.next = offset
        if valid_end < offset:
            # Drop the line with the invalid byte, and all later lines.
            rows -= 1
            while lines[rows].at > text + valid_end:
                rows -= 1
            offset = lines[rows].at - text
            self.set_outcome(offset, "not utf-8", valid_end, NO_COLUMN, min(size, offset + lines[rows].size + 1))
        return rows

    cdef size_t fill(self, uint32_t index, size_t rows) except? 0:
        """Fills a column from the current lines. Returns the first row whose number overflows, or else ``rows``."""
        cdef mr_column *column = &self.columns.column[index]
        cdef mr_string *lines = self.lines.column.strings
        cdef Span *spans = NULL if self.matcher is None else <Span *>self.matcher.match_spans.bytes
        cdef int source = self.sources[index]
        cdef bint is_text = _c.mr_type_is_text(column.type)
        cdef mr_status status
        cdef mr_string text
        cdef size_t row
        for row in range(rows):
            column.null[row] = 0
            if source == WHOLE:
                column.strings[row] = lines[row]
                continue
            if source == IS_MATCHED:
                column.numbers[row] = self.matcher.counts[row]
                continue
            text = mr_string(NULL, 0)
            if self.matcher.counts[row]:
                text = part_of(lines[row], spans[source])
                column.null[row] = spans[source].start == ABSENT
                spans += self.matcher.groups
            else:
                column.null[row] = 1
            if is_text:
                column.strings[row] = text
                continue
            status = _c.MR_CORRUPT if column.null[row] else parse(column, text, row)
            if status == _c.MR_OVERFLOW and column.type in (_c.MR_TYPE_INT, _c.MR_TYPE_FLOAT):
                return row
            if status:
                column.numbers[row] = 0
                column.null[row] = 1
        return rows

    cdef int count_nulls(self, uint32_t index, size_t rows) except -1:
        """Sets a column's null count, and records the texts that failed to parse or match in ``failures``."""
        cdef mr_column *column = &self.columns.column[index]
        cdef mr_string *lines = self.lines.column.strings
        cdef Span *spans = NULL if self.matcher is None else <Span *>self.matcher.match_spans.bytes
        cdef int source = self.sources[index]
        cdef mr_string first = mr_string(NULL, 0)
        cdef size_t row, count = 0
        column.nulls = 0
        for row in range(rows if source != WHOLE else 0):
            column.nulls += column.null[row]
            if not self.matcher.counts[row]:
                if source == IS_MATCHED:
                    first = first if count else lines[row]
                    count = count + 1
                continue
            if column.null[row] and spans[source].start != ABSENT:
                first = first if count else part_of(lines[row], spans[source])
                count = count + 1
            spans += self.matcher.groups
        if count:
            example = (<const char *>first.at)[:first.size] if first.size else b""
            earlier_count, example = self.failures.get(index, (0, example))
            self.failures[index] = earlier_count + count, example
        return 0


cdef inline mr_status parse(mr_column *column, mr_string text, size_t row) noexcept:
    """Parses ``text`` as the column's type into the given row, and returns the status."""
    if not text.size:
        return _c.MR_CORRUPT
    if column.type == _c.MR_TYPE_INT:
        return mr_int64_parse(text.at, text.size, <int64_t *>&column.numbers[row])
    if column.type == _c.MR_TYPE_FLOAT:
        return mr_float64_parse(text.at, text.size, <double *>&column.numbers[row])
    return mr_value_read(column, text, <int64_t *>&column.numbers[row])
