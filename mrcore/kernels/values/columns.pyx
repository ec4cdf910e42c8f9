"""The columnar batch (``csrc/base/mr_column.h``) that readers fill and downstream kernels consume.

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
    WHOLE_ROW = 0xFFFFFFFF  # the column index for an error in the row as a whole; equals MR_CSV_ROW and MR_JSON_NONE


def _load_json(text):
    import json  # imported lazily, because text jobs also load this module

    return json.loads(text)


cdef object decoder_at(Columns columns, uint32_t column):
    """Returns the function that decodes a JSON or encoded column's bytes to objects, or None for other columns."""
    if ":" in <str>columns.types[column]:
        from mrcore.kernels.values.cells import decoder_of

        return decoder_of(columns.types[column])
    return columns.decode if columns.column[column].type == _c.MR_TYPE_JSON else None


cdef object value_at(mr_column *column, size_t row, object decode):
    """Returns one value of a column as a Python object. ``decode`` is the result of :func:`decoder_at`."""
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
    """Returns the column at the given index. Raises ValueError unless it exists and holds strings."""
    if column >= columns.count or not _c.mr_type_is_text(columns.column[column].type):
        raise ValueError(f"column {column} is not a column of strings")
    return &columns.column[column]


cdef class Columns:
    """A batch of up to :data:`BATCH` rows, stored by column.

    Args:
        types: each column's type: one of :data:`TYPES`, or an encoded type (:mod:`mrcore.kernels.values.cell_types`).
        decode: converts the bytes of a ``json`` value to a Python object.
        formats: for each column, the format with which text readers parse its dates or timestamps, or an empty string.

    Attributes:
        rows: the current number of rows.
    """

    def __init__(self, types, decode=_load_json, formats=()):
        cdef size_t address, column
        self.types = tuple(types)
        self.decode = decode
        self.count = len(self.types)
        # One allocation holds the column structs, the values, and last the null flags, which would break alignment.
        self.memory = Pages(max(self.count, 1) * (sizeof(mr_column) + _c.MR_BATCH * (sizeof(mr_string) + 1)))
        self.column = <mr_column *>self.memory.address
        address = <size_t>(self.column + self.count)
        for column in range(self.count):
            self.column[column].type = <_c.mr_type>number_of_type(self.types[column])
            if _c.mr_type_is_text(self.column[column].type):
                self.column[column].strings = <mr_string *>address
                address += _c.MR_BATCH * sizeof(mr_string)
            else:
                self.column[column].numbers = <uint64_t *>address
                address += _c.MR_BATCH * sizeof(uint64_t)
        for column in range(self.count):
            self.column[column].null = <uint8_t *>address
            address += _c.MR_BATCH
        self.formats = tuple([text.encode() for text in formats])
        for column in range(min(self.count, <size_t>len(self.formats))):
            if self.formats[column] and self.column[column].type in (_c.MR_TYPE_DATE, _c.MR_TYPE_TIMESTAMP):
                self.column[column].format = <bytes>self.formats[column]

    def values(self, uint32_t column):
        """Returns the values of a column as a list."""
        if column >= self.count:
            raise IndexError(f"column {column} of {self.count} is out of range")
        decode = decoder_at(self, column)
        return [value_at(&self.column[column], row, decode) for row in range(self.rows)]

    def address(self, uint32_t column):
        """Returns the address of a numeric column's :data:`BATCH` 64-bit values, so that other code can fill them."""
        if column >= self.count or _c.mr_type_is_text(self.column[column].type):
            raise ValueError(f"column {column} is not a column of numbers")
        return <size_t>self.column[column].numbers

    def text(self, uint32_t column):
        """Returns the non-null values of a string column as bytes, each followed by an LF."""
        cdef size_t row, size = 0
        cdef mr_string *strings
        cdef mr_column *source = strings_at(self, column)
        cdef uint8_t *out
        strings = source.strings
        for row in range(self.rows):
            size += strings[row].size + 1
        result = PyBytes_FromStringAndSize(NULL, size)
        out = <uint8_t *>PyBytes_AS_STRING(result)
        for row in range(self.rows):
            if source.nulls and source.null[row]:
                size -= 1
                continue
            memcpy(out, strings[row].at, strings[row].size)
            out += strings[row].size
            out[0] = c"\n"
            out += 1
        return result if size == <size_t>len(result) else result[:size]

    def copy_text(self, uint32_t column, size_t start, bytearray buffer not None):
        """Copies a column's non-null strings to ``buffer`` as lines, starting at row ``start``, while they fit.

        Returns the next row and the number of bytes written.
        """
        cdef const mr_column *source = strings_at(self, column)
        cdef uint8_t *out = buffer
        cdef size_t row = start
        cdef size_t size = 0
        cdef size_t capacity = len(buffer)
        while row < self.rows:
            if not (source.nulls and source.null[row]):
                if source.strings[row].size >= capacity - size:
                    break
                memcpy(out + size, source.strings[row].at, source.strings[row].size)
                size += source.strings[row].size + 1
                out[size - 1] = c"\n"
            row += 1
        return row, size

    def view(self, uint32_t column, size_t row):
        """Returns the bytes of a string without a copy. The view must be released before the next batch is read."""
        cdef const mr_column *source = strings_at(self, column)
        if row >= self.rows:
            raise IndexError(f"row {row} of {self.rows} is out of range")
        if not source.strings[row].size:
            return memoryview(b"")
        return PyMemoryView_FromMemory(<char *>source.strings[row].at, source.strings[row].size, PyBUF_READ)

    def keep(self, list rows not None):
        """Compacts the batch in place to the rows with the given ascending indices.

        The values must be in the batch's own storage, not shared with the reader's input.
        """
        cdef size_t column, new_row, row
        cdef mr_column *target
        if rows and not 0 <= rows[0] <= rows[-1] < self.rows:
            raise IndexError(f"rows {rows[0]} to {rows[-1]} of {self.rows} are out of range or not ascending")
        for column in range(self.count):
            target = &self.column[column]
            target.dictionary = NULL
            if target.nulls:
                target.nulls = 0
                for new_row, row in enumerate(rows):
                    target.null[new_row] = target.null[row]
                    target.nulls += target.null[new_row]
            if _c.mr_type_is_text(target.type):
                for new_row, row in enumerate(rows):
                    target.strings[new_row] = target.strings[row]
            else:
                for new_row, row in enumerate(rows):
                    if new_row != row:  # avoid writing, so that keeping a prefix also works on a read-only mapping
                        target.numbers[new_row] = target.numbers[row]
        self.rows = len(rows)

    def copy_rows(self, Columns source not None, size_t start, size_t stop):
        """Replaces the rows with the rows ``[start, stop)`` of ``source``. Strings still point into its memory."""
        cdef size_t column, row
        cdef mr_column *target
        cdef mr_column *source_column
        if source is self or source.types != self.types or not start <= stop <= source.rows:
            raise ValueError(
                f"cannot copy rows {start} to {stop} of {source.rows}: the range must be valid, and the source must "
                "be another batch with the same column types"
            )
        for column in range(self.count):
            target = &self.column[column]
            source_column = &source.column[column]
            target.nulls = 0
            for row in range(stop - start if source_column.nulls else 0):
                target.null[row] = source_column.null[start + row]
                target.nulls += target.null[row]
            if _c.mr_type_is_text(target.type):
                memcpy(target.strings, source_column.strings + start, (stop - start) * sizeof(mr_string))
            else:
                memcpy(target.numbers, source_column.numbers + start, (stop - start) * sizeof(uint64_t))
        self.rows = stop - start
        self.decode = source.decode
        self.owner = source

    def dicts(self, tuple names not None, size_t start=0, stop=None):
        """Returns the rows ``[start, stop)`` as a list of dicts, with ``names`` as their keys.

        Raises:
            Exception: any exception from ``decode``.
        """
        cdef size_t row
        cdef uint32_t column
        cdef dict row_dict
        if <uint32_t>len(names) != self.count:
            raise ValueError(f"got {len(names)} names for {self.count} columns")
        cdef list decoders = [decoder_at(self, column) for column in range(self.count)]
        row_dicts = []
        for row in range(start, self.rows if stop is None else min(stop, self.rows)):
            row_dict = {}
            for column in range(self.count):
                row_dict[names[column]] = value_at(&self.column[column], row, decoders[column])
            row_dicts.append(row_dict)
        return row_dicts


cdef class TextReader:
    """The base class of readers that parse text into batches: call ``begin()``, then ``read()`` until it returns 0.

    The text must start at the beginning of a row.

    Attributes:
        next: the offset of the first unread row.
        fault: the parse error in that row, one of the reader's ``FAULTS``, or empty if there is none.
        fault_at: the offset of the offending byte.
        fault_end: the offset after the malformed row, or 0 if its end is uncertain.
        fault_column: the column with the invalid value, or -1 if the row as a whole is malformed.
    """

    def __init__(self, Columns columns not None):
        self.columns = columns
        self.spare = Pages()

    cdef int open(self, const uint8_t[::1] data, size_t at) except -1:
        """Starts reading ``data`` at offset ``at``, and reserves a scratch buffer ``spare`` of the same size."""
        if at > <size_t>data.shape[0] or data.shape[0] >= 0xFFFFFFFF:
            raise ValueError(
                f"cannot read from offset {at} of a text of {data.shape[0]} bytes: the offset must be inside the "
                "text, and the text smaller than 4 GiB"
            )
        self.columns.rows = 0
        self.data = data
        self.spare.reserve(data.shape[0])
        self.columns.owner = (data.base, self.spare)
        return self.set_outcome(at, "", 0, WHOLE_ROW, 0)

    cdef int check(self, size_t size) except -1:
        """Raises ValueError if ``size`` exceeds the size of the current text."""
        if size > <size_t>self.data.shape[0]:
            raise ValueError(f"cannot read {size} bytes of {self.data.shape[0]}: the text is too short")
        return 0

    cdef int set_outcome(self, size_t next, str fault, size_t at, uint32_t column, size_t end) except -1:
        """Records the outcome of a read: the next row's offset, and the kind and location of any parse error."""
        self.next = next
        self.fault = fault
        self.fault_at = at
        self.fault_end = end
        self.fault_column = -1 if column == WHOLE_ROW else column
        return 0

    def end(self):
        """Releases the text, and empties the columns."""
        self.columns.rows = 0
        self.columns.owner = None
        self.data = None


def encode_key(list values not None):
    """Returns the normalized key of a list of values, in the format of ``csrc/values/mr_ordered.h``.

    Raises:
        TypeError: a value is not None, an int, a float, a bool, a str, bytes, a date, a naive datetime, or a Decimal
            that fits in a column.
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
            # Only a string that is not the last value needs escapes and a terminator.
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


FORMS = ("csv", "tsv", "jsonl")  # indexed by their number in mr_lines.h


cdef bint equals_text(const mr_column *column, size_t row, bytes text):
    """Returns whether the string in a row is not null and equals ``text``."""
    if (column.nulls and column.null[row]) or column.strings[row].size != <size_t>len(text):
        return False
    return not text or not memcmp(column.strings[row].at, <const char *>text, len(text))


cdef class LineWriter:
    """Formats batches as lines of CSV, TSV or JSON.

    Args:
        form: one of :data:`FORMS`, or ``tabs`` for CSV with TAB as the delimiter. ``tsv`` uses escapes, like a job's
            intermediate files.
        names: the column names. In CSV, a row of strings that equals the names has all its fields quoted, so that no
            reader mistakes it for a repeated header.
        delimiter, quote: single bytes, for ``csv``.
        room: the approximate size of an output chunk in bytes.
    """

    cdef _c.mr_lines_style style
    cdef bytearray out, key_prefixes
    cdef bytes keys
    cdef list names
    cdef size_t filled

    def __init__(self, form="csv", names=(), *, bytes delimiter=b",", bytes quote=b'"', size_t room=256 << 10):
        cdef mr_string *key_prefixes
        cdef const uint8_t *key
        if form == "tabs":
            form = "csv"
            delimiter = b"\t"
        self.out = bytearray(room)
        import json

        # In JSON, each value is preceded by `{"name":` or `,"name":`.
        texts = [
            (b"," if index else b"{") + json.dumps(name, ensure_ascii=False).encode() + b":"
            for index, name in enumerate(names)
        ]
        self.keys = b"".join(texts)
        self.key_prefixes = bytearray((len(texts) + 1) * sizeof(mr_string))
        key_prefixes = <mr_string *><uint8_t *>self.key_prefixes
        key = <const uint8_t *><const char *>self.keys
        for index, text in enumerate(texts):
            key_prefixes[index] = mr_string(key, len(text))
            key += len(text)
        self.style = _c.mr_lines_style(<_c.mr_lines_form><int>FORMS.index(form), delimiter[0], quote[0], key_prefixes)
        self.names = [name.encode() for name in names] if form == "csv" else []

    cdef size_t find_header(self, Columns columns, size_t start):
        """Returns the first row at or after ``start`` that equals the column names, or else the number of rows."""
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
            # Reject most rows by the size and the first byte of their first value.
            if (
                first_values[row].size != first_size
                or (first_size and first_values[row].at[0] != <uint8_t>first_name[0])
            ):
                continue
            for index in range(columns.count):
                if not equals_text(&columns.column[index], row, self.names[index]):
                    break
            else:
                return row
        return columns.rows

    cdef bytes quoted_names(self):
        """Returns the column names as a CSV line in which every field is quoted."""
        cdef bytes quote = bytes([self.style.quote])
        cdef list fields = [quote + name.replace(quote, 2 * quote) + quote for name in self.names]
        return bytes([self.style.delimiter]).join(fields) + b"\n"

    def write(self, Columns columns not None):
        """Formats a batch, and yields the chunks that fill up. Each is a view that the next chunk overwrites."""
        cdef size_t next = 0
        cdef size_t written = 0
        cdef size_t needed = 0
        cdef size_t stop = self.find_header(columns, 0)
        cdef _c.mr_status status
        cdef uint8_t *out
        if self.style.form == _c.MR_LINES_JSON and columns.count * sizeof(mr_string) >= <size_t>len(self.key_prefixes):
            raise ValueError(
                f"JSON lines need a name for each column, got {columns.count} columns, and fewer names"
            )
        while True:
            out = <uint8_t *>self.out
            status = _c.mr_lines_write(&self.style, columns.column, columns.count, stop, &next,
                                       out + self.filled, len(self.out) - self.filled, &written, &needed)
            self.filled += written
            if status == _c.MR_OK and stop == columns.rows:
                return
            if status == _c.MR_OK:
                # Row `stop` looks like the header, so write it with quotes.
                yield from self.finish()
                yield memoryview(self.quoted_names())
                next = stop + 1
                stop = self.find_header(columns, next)
            elif self.filled:
                yield from self.finish()
            elif needed > <size_t>len(self.out):
                self.out = PyByteArray_FromStringAndSize(NULL, needed)  # sized for the worst case; mostly untouched

    def finish(self):
        """Yields the remaining buffered text, if there is any."""
        if self.filled:
            filled = self.filled
            self.filled = 0
            yield memoryview(self.out)[:filled]
