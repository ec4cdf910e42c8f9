"""A batch of rows as columns (``csrc/base/mr_column.h``): readers fill it, and the kernels behind them take it.

:class:`LineWriter` writes batches as text (``csrc/values/mr_lines.h``).
"""
from cpython.buffer cimport PyBUF_READ
from cpython.bytearray cimport PyByteArray_FromStringAndSize
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize
from cpython.memoryview cimport PyMemoryView_FromMemory
from libc.string cimport memcmp, memcpy

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Pages
from mrcore.kernels.values cimport _c
from mrcore.kernels.values.value cimport count_of, number_of_type, object_of

BATCH = _c.MR_BATCH
cdef enum:
    ROW = 0xFFFFFFFF  # a fault of the row itself, as MR_CSV_ROW and MR_JSON_NONE


def _load_json(text):
    import json  # jobs on text load this module, too

    return json.loads(text)


cdef object decoder_at(Columns columns, uint32_t column):
    """Returns what makes an object of the bytes of a value; None if the type of the column alone says that."""
    if ":" in <str>columns.types[column]:
        from mrcore.kernels.values.cells import decoder_of

        return decoder_of(columns.types[column])
    return columns.decode if columns.column[column].type == _c.MR_TYPE_JSON else None


cdef object value_at(mr_column *column, size_t row, object decode):
    cdef double real
    if column.nulls and column.null[row]:
        return None
    if _c.mr_type_is_text(column.type):
        text = (<const char *>column.strings[row].at)[:column.strings[row].size]
        if decode is not None:
            return decode(text)
        return text.decode() if column.type == _c.MR_TYPE_STRING else text
    if column.type != _c.MR_TYPE_FLOAT:
        return object_of(column.type, <int64_t>column.numbers[row])
    memcpy(&real, &column.numbers[row], sizeof(real))
    return real


cdef mr_column *strings_at(Columns columns, uint32_t column) except NULL:
    if column >= columns.count or not _c.mr_type_is_text(columns.column[column].type):
        raise ValueError(f"column {column} is not one of strings")
    return &columns.column[column]


cdef class Columns:
    """The values of some columns in up to :data:`BATCH` rows.

    Args:
        types: for each column one of :data:`TYPES`, or a type of cells (:mod:`mrcore.kernels.values.cell_types`).
        decode: makes an object of a value of type ``json``, which is given as bytes.
        formats: for each column, the format in which readers of text find its dates or timestamps, or an empty text.

    Attributes:
        rows: number of rows that the columns hold now.
    """

    def __init__(self, types, decode=_load_json, formats=()):
        cdef size_t at, column
        self.types = tuple(types)
        self.decode = decode
        self.count = len(self.types)
        # Numbers and strings come first, because the flags of the nulls would spoil their alignment.
        self.memory = Pages(max(self.count, 1) * (sizeof(mr_column) + _c.MR_BATCH * (sizeof(mr_string) + 1)))
        self.column = <mr_column *>self.memory.address
        at = <size_t>(self.column + self.count)
        for column in range(self.count):
            self.column[column].type = <_c.mr_type>number_of_type(self.types[column])
            if _c.mr_type_is_text(self.column[column].type):
                self.column[column].strings = <mr_string *>at
                at += _c.MR_BATCH * sizeof(mr_string)
            else:
                self.column[column].numbers = <uint64_t *>at
                at += _c.MR_BATCH * sizeof(uint64_t)
        for column in range(self.count):
            self.column[column].null = <uint8_t *>at
            at += _c.MR_BATCH
        self.formats = tuple([text.encode() for text in formats])
        for column in range(min(self.count, <size_t>len(self.formats))):
            if self.formats[column] and self.column[column].type in (_c.MR_TYPE_DATE, _c.MR_TYPE_TIMESTAMP):
                self.column[column].format = <bytes>self.formats[column]

    def values(self, uint32_t column):
        """Returns the values of a column as a list."""
        if column >= self.count:
            raise IndexError(f"column {column} of {self.count}")
        decode = decoder_at(self, column)
        return [value_at(&self.column[column], row, decode) for row in range(self.rows)]

    def address(self, uint32_t column):
        """Returns where a column has its numbers, 64 bits for each of :data:`BATCH` rows, for code that fills them."""
        if column >= self.count or _c.mr_type_is_text(self.column[column].type):
            raise ValueError(f"column {column} is not one of numbers")
        return <size_t>self.column[column].numbers

    def text(self, uint32_t column):
        """Returns the values of a column of strings as lines of one text. Nulls are left out."""
        cdef size_t row, size = 0
        cdef mr_string *strings
        cdef mr_column *found = strings_at(self, column)
        cdef uint8_t *at
        strings = found.strings
        for row in range(self.rows):
            size += strings[row].size + 1
        made = PyBytes_FromStringAndSize(NULL, size)
        at = <uint8_t *>PyBytes_AS_STRING(made)
        for row in range(self.rows):
            if found.nulls and found.null[row]:
                size -= 1
                continue
            memcpy(at, strings[row].at, strings[row].size)
            at += strings[row].size
            at[0] = c"\n"
            at += 1
        return made if size == <size_t>len(made) else made[:size]

    def copy_text(self, uint32_t column, size_t start, bytearray buffer not None):
        """Copies the lines of :meth:`text` from a row on, as many as fit. Returns the next row, and their bytes."""
        cdef const mr_column *found = strings_at(self, column)
        cdef uint8_t *into = buffer
        cdef size_t row = start
        cdef size_t size = 0
        cdef size_t room = len(buffer)
        while row < self.rows:
            if not (found.nulls and found.null[row]):
                if found.strings[row].size >= room - size:
                    break
                memcpy(into + size, found.strings[row].at, found.strings[row].size)
                size += found.strings[row].size + 1
                into[size - 1] = c"\n"
            row += 1
        return row, size

    def view(self, uint32_t column, size_t row):
        """Returns the bytes of a string without a copy. The view must be released before the next batch is read."""
        cdef const mr_column *found = strings_at(self, column)
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows}")
        if not found.strings[row].size:
            return memoryview(b"")
        return PyMemoryView_FromMemory(<char *>found.strings[row].at, found.strings[row].size, PyBUF_READ)

    def keep(self, list rows not None):
        """Keeps some of the rows, whose indices ascend. The reader must have written the values into these columns."""
        cdef size_t column, at, row
        cdef mr_column *found
        if rows and not 0 <= rows[0] <= rows[-1] < self.rows:
            raise IndexError(f"rows {rows[0]} to {rows[-1]} of {self.rows}")
        for column in range(self.count):
            found = &self.column[column]
            found.dictionary = NULL
            if found.nulls:
                found.nulls = 0
                for at, row in enumerate(rows):
                    found.null[at] = found.null[row]
                    found.nulls += found.null[at]
            if _c.mr_type_is_text(found.type):
                for at, row in enumerate(rows):
                    found.strings[at] = found.strings[row]
            else:
                for at, row in enumerate(rows):
                    if at != row:  # the first rows can be kept of numbers in a read-only mapping, too
                        found.numbers[at] = found.numbers[row]
        self.rows = len(rows)

    def copy_rows(self, Columns source not None, size_t start, size_t stop):
        """Replaces the rows by a range of those of ``source``. They are valid as long as the rows there."""
        cdef size_t column, row
        cdef mr_column *to
        cdef mr_column *found
        if source is self or source.types != self.types or not start <= stop <= source.rows:
            raise ValueError(f"rows {start} to {stop} of {source.rows}, or columns of other types")
        for column in range(self.count):
            to = &self.column[column]
            found = &source.column[column]
            to.nulls = 0
            for row in range(stop - start if found.nulls else 0):
                to.null[row] = found.null[start + row]
                to.nulls += to.null[row]
            if _c.mr_type_is_text(to.type):
                memcpy(to.strings, found.strings + start, (stop - start) * sizeof(mr_string))
            else:
                memcpy(to.numbers, found.numbers + start, (stop - start) * sizeof(uint64_t))
        self.rows = stop - start
        self.decode = source.decode
        self.owner = source

    def dicts(self, tuple names not None, size_t start=0, stop=None):
        """Returns the rows, or some of them, as a list of dicts, whose keys are the names of the columns.

        Raises:
            Exception: what ``decode`` raises.
        """
        cdef size_t row
        cdef uint32_t column
        cdef dict made
        if <uint32_t>len(names) != self.count:
            raise ValueError(f"{len(names)} names of {self.count} columns")
        cdef list decoders = [decoder_at(self, column) for column in range(self.count)]
        found = []
        for row in range(start, self.rows if stop is None else min(stop, self.rows)):
            made = {}
            for column in range(self.count):
                made[names[column]] = value_at(&self.column[column], row, decoders[column])
            found.append(made)
        return found


cdef class TextReader:
    """Reads rows from texts that begin with one: ``begin()``, then ``read()`` until it returns 0.

    Attributes:
        next: offset of the first row that was not read.
        fault: what is wrong with that row, one of the reader's ``FAULTS``; empty if nothing is.
        fault_at: offset of the faulty byte.
        fault_end: offset behind that row; 0 if it has no certain end.
        fault_column: the column whose value is faulty; -1: the row itself is.
    """

    def __init__(self, Columns columns not None):
        self.columns = columns
        self.spare = Pages()

    cdef int open(self, const uint8_t[::1] data, size_t at) except -1:
        """Takes a text of which rows from offset ``at`` on are wanted, with ``spare`` as large as the text."""
        if at > <size_t>data.shape[0] or data.shape[0] >= 0xFFFFFFFF:
            raise ValueError(f"offset {at} of a text of {data.shape[0]} bytes")
        self.columns.rows = 0
        self.data = data
        self.spare.reserve(data.shape[0])
        self.columns.owner = (data.base, self.spare)
        return self.say(at, "", 0, ROW, 0)

    cdef int check(self, size_t size) except -1:
        if size > <size_t>self.data.shape[0]:
            raise ValueError(f"{size} bytes of {self.data.shape[0]}")
        return 0

    cdef int say(self, size_t next, str fault, size_t at, uint32_t column, size_t end) except -1:
        """Sets the attributes."""
        self.next = next
        self.fault = fault
        self.fault_at = at
        self.fault_end = end
        self.fault_column = -1 if column == ROW else column
        return 0

    def end(self):
        """Lets go of the text, and empties the columns."""
        self.columns.rows = 0
        self.columns.owner = None
        self.data = None


def encode_key(list values not None):
    """Returns the key of these values of a row, in the form of ``csrc/values/mr_ordered.h``.

    Raises:
        TypeError: a value is not None, an int, a float, a bool, a str, bytes, a date, a datetime without a zone, or a
            Decimal that a column can have.
        OverflowError: an int does not fit int64.
    """
    cdef bytearray key = bytearray()
    cdef uint8_t number[9]
    cdef double real
    cdef uint64_t bits
    cdef uint8_t *end
    cdef int64_t count = 0
    for index, value in enumerate(values):
        if value is None:
            key.append(_c.MR_ORDERED_NULL)
        elif type(value) is str or type(value) is bytes:
            text = value if type(value) is bytes else value.encode()
            key.append(_c.MR_ORDERED_BINARY if type(value) is bytes else _c.MR_ORDERED_STRING)
            key += text if index + 1 == len(values) else text.replace(b"\0", b"\0\xFF") + b"\0"
        elif type(value) is int or type(value) is float or type(value) is bool:
            if type(value) is not float:
                end = _c.mr_ordered_put_int(number, value)
            else:
                real = value
                memcpy(&bits, &real, sizeof(bits))
                end = _c.mr_ordered_put_float(number, bits)
            key += (<const char *>number)[:end - number]
        elif count_of(value, &count) >= 0:
            end = _c.mr_ordered_put_int(number, count)
            key += (<const char *>number)[:end - number]
        else:
            raise TypeError(f"a group key must be a scalar, got {type(value).__name__}: {value!r}")
    return bytes(key)


FORMS = ("csv", "tsv", "jsonl")  # by their number in mr_lines.h


cdef bint has_text(const mr_column *column, size_t row, bytes text):
    if (column.nulls and column.null[row]) or column.strings[row].size != <size_t>len(text):
        return False
    return not text or not memcmp(column.strings[row].at, <const char *>text, len(text))


cdef class LineWriter:
    """Writes batches as lines.

    Args:
        form: one of :data:`FORMS`; ``tsv`` has escapes, as a job's intermediate files do. Or ``tabs``: CSV with TAB
            between the fields.
        names: of the columns. In CSV, a row of strings that equal them has all its fields in quotes, so that no reader
            takes it for a repeated header.
        delimiter, quote: single bytes, for ``csv``.
        room: bytes of a chunk, about.
    """

    cdef _c.mr_lines_style style
    cdef bytearray out, before
    cdef bytes keys
    cdef list names
    cdef size_t filled

    def __init__(self, form="csv", names=(), *, bytes delimiter=b",", bytes quote=b'"', size_t room=256 << 10):
        cdef mr_string *before
        cdef const uint8_t *key
        if form == "tabs":
            form = "csv"
            delimiter = b"\t"
        self.out = bytearray(room)
        import json

        texts = [
            (b"," if index else b"{") + json.dumps(name, ensure_ascii=False).encode() + b":"
            for index, name in enumerate(names)
        ]
        self.keys = b"".join(texts)
        self.before = bytearray((len(texts) + 1) * sizeof(mr_string))
        before = <mr_string *><uint8_t *>self.before
        key = <const uint8_t *><const char *>self.keys
        for index, text in enumerate(texts):
            before[index] = mr_string(key, len(text))
            key += len(text)
        self.style = _c.mr_lines_style(<_c.mr_lines_form><int>FORMS.index(form), delimiter[0], quote[0], before)
        self.names = [name.encode() for name in names] if form == "csv" else []

    cdef size_t find_header(self, Columns columns, size_t start):
        """Returns the first row from ``start`` on whose values are the names of the columns; else the number of rows.
        """
        cdef uint32_t index
        cdef size_t row, first_size
        if not columns.count or <size_t>len(self.names) != columns.count:
            return columns.rows
        for index in range(columns.count):
            if columns.column[index].type != _c.MR_TYPE_STRING:
                return columns.rows
        cdef const mr_string *first_values = columns.column[0].strings
        cdef const char *first_name = <bytes>self.names[0]
        first_size = len(self.names[0])
        for row in range(start, columns.rows):
            if (
                first_values[row].size != first_size
                or (first_size and first_values[row].at[0] != <uint8_t>first_name[0])
            ):
                continue
            for index in range(columns.count):
                if not has_text(&columns.column[index], row, self.names[index]):
                    break
            else:
                return row
        return columns.rows

    cdef bytes quoted_names(self):
        cdef bytes quote = bytes([self.style.quote])
        cdef list fields = [quote + name.replace(quote, 2 * quote) + quote for name in self.names]
        return bytes([self.style.delimiter]).join(fields) + b"\n"

    def write(self, Columns columns not None):
        """Yields full chunks of text, each a view that the next one overwrites."""
        cdef size_t next = 0
        cdef size_t written = 0
        cdef size_t want = 0
        cdef size_t stop = self.find_header(columns, 0)
        cdef _c.mr_status status
        cdef uint8_t *out
        if self.style.form == _c.MR_LINES_JSON and columns.count * sizeof(mr_string) >= <size_t>len(self.before):
            raise ValueError(f"{columns.count} columns, and fewer names")
        while True:
            out = <uint8_t *>self.out
            status = _c.mr_lines_write(&self.style, columns.column, columns.count, stop, &next,
                                       out + self.filled, len(self.out) - self.filled, &written, &want)
            self.filled += written
            if status == _c.MR_OK and stop == columns.rows:
                return
            if status == _c.MR_OK:
                yield from self.finish()
                yield memoryview(self.quoted_names())
                next = stop + 1
                stop = self.find_header(columns, next)
            elif self.filled:
                yield from self.finish()
            elif want > <size_t>len(self.out):
                self.out = PyByteArray_FromStringAndSize(NULL, want)  # the worst case, of which little is touched

    def finish(self):
        """Yields what is left."""
        if self.filled:
            filled = self.filled
            self.filled = 0
            yield memoryview(self.out)[:filled]
