# cython: language_level=3
"""Writes the elements of a Python job as lines of text or as encoded values, alone or with a key.

A line is ``key TAB value`` for a pair, or one column. The first value of a column determines its type::

    str, bytes   as they are, but backslash, TAB and LF as \\\\, \\t, \\n
    int, float   decimal; the shortest that reads back
    number       both of them: an int has no point, a float has one, an exponent or letters
    literal      of all other types: a Python literal, escaped in the same way

The first column, which has the keys, may also be of these types. In other columns such values are pickled::

    date, datetime, time    ISO 8601
    decimal                 as ``str`` shows it
    repr                    literals, and the ``repr`` of dates, times, timedeltas, Decimals and tuples with them

Some values are written after a mark with which no escaped text begins: those of another type than their column, and
those that no literal can express. The mark is ``\\:`` before a literal, and ``\\!`` before the base64 of a pickle. If
the only column is text, of type ``str line`` or ``bytes line``, its lines are the elements as they are. Then nothing
is escaped or marked, and an element that is not a line of that type is refused.

*Keyed* output consists of value records (``csrc/shuffle/mr_record.h``) whose values are lines or encoded elements, so
that its files can be merged by key.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from libc.math cimport isfinite
from libc.string cimport memchr

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.codec cimport ValueCodec, is_none_key, utf8_of, value_end
from mrcore.kernels.python.groups cimport Values, ValuesIterator
from mrcore.kernels.shuffle._c cimport MR_RECORD_OVERHEAD, mr_record_decode_bytes, mr_varint_put
from mrcore.kernels.values._c cimport MR_INT64_CHARS, mr_int64_format

from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

cdef enum:
    WRITE_BYTES = 256 << 10   # text is written in pieces of about this size
    RECORD_BYTES = 32 << 10   # size of a keyed record, about
    BLOCK_BYTES = 48 << 10    # least size of a block of such records, about that of a run file's
    NESTED_MAX = 20           # levels of tuples in a literal

cdef enum:  # how a value can be written, where that of a tuple is the last one among those of its elements
    AS_LITERAL, AS_CALL, AS_PICKLE

INT_PLAIN = 1 << 63  # a larger int may be too long for a literal

cdef dict _SCALARS = {str: "str", bytes: "bytes", int: "int", float: "float"}
_KEY_SCALARS = {date: "date", datetime: "datetime", time: "time", Decimal: "decimal"}
_LITERALS = ("literal", "repr")
ONLY_NONE = "none"  # the type of keyed lines that have only the key None so far, and are written as literals
_NUMBERS = ("int", "float", "number")
# the types of a column of text
STR_LINE = "str line"
BYTES_LINE = "bytes line"
LINES = (STR_LINE, BYTES_LINE)
SHOWN = 60  # most characters of an element in a message


cdef class Output(Sink):
    """Takes the elements of a task's output.

    Args:
        write: called with a view of finished bytes, which the next call overwrites. These are text or, with
            ``keyed``, a block of whole records.
        codec: encodes elements, if ``columns`` is 0.
        columns: 2 for lines of pairs, 1 for lines of one column, 0 for encoded elements; -1 if each element is bytes
            that are written as they are.
        keyed: whether the output is keyed, as described above; :meth:`begin` sets the key.
        literal: ``literal(value, marked)`` returns the text of a value, with the mark that it needs.
        types: the types of the columns, if the first values are not to determine them.
        limit, enough: raise ``enough`` instead of taking more than ``limit`` elements.

    ``records`` is the number of elements. ``payload_bytes`` is the size of keyed elements without their keys; their sum
    over all tasks of a stage does not depend on how the tasks divide the elements.
    """

    def __init__(self, write, ValueCodec codec=None, *, int columns=2, bint keyed=False, literal=None,
                 limit=None, enough=None, types=()):
        self.write = write
        self.codec = codec
        self.literal = literal
        self.text = columns != 0
        self.keyed = keyed
        self.columns = columns
        self.limit = -1 if limit is None else limit
        self.enough = enough
        self.kinds = list(types) if types else [None] * max(columns, 0)
        self.key = Scratch()
        self.payload = Scratch()
        self.block = Scratch()

    @property
    def types(self):
        """The type of each column; None before its first value."""
        return tuple(self.kinds)

    cdef int take(self, object element) except -1:
        if self.records == self.limit:
            raise self.enough
        if type(element) is tuple and len(element) == 2:
            value = (<tuple>element)[1]
            if type(value) is Values or type(value) is ValuesIterator:
                element = ((<tuple>element)[0], list(value))
        if self.text:
            self.put_line(element)
        else:
            self.codec.encode(element, self.payload)
        self.records += 1
        if self.keyed:
            if self.payload.used >= RECORD_BYTES:
                self.close_record()
        elif self.payload.used >= WRITE_BYTES:
            self.flush()
        return 0

    cdef int put_line(self, object element) except -1:
        if self.columns < 0:
            return self.payload.put(<const uint8_t *>PyBytes_AS_STRING(element), PyBytes_GET_SIZE(element))
        if self.columns == 1:
            self.put_element(element)
        else:
            if type(element) is not tuple or len(element) != 2:
                raise YieldError(f"this output needs (key, value) pairs, got {type(element).__name__}")
            self.put_column((<tuple>element)[0], 0)
            self.payload.put(<const uint8_t *>b"\t", 1)
            self.put_column((<tuple>element)[1], 1)
        return self.payload.put(<const uint8_t *>b"\n", 1)

    cdef int put_element(self, object element) except -1:
        """Writes the only column of a line: text as it is, everything else like a column of pairs."""
        cdef const char *text
        cdef Py_ssize_t size
        kind = STR_LINE if isinstance(element, str) else BYTES_LINE if isinstance(element, (bytes, bytearray)) else None
        if self.kinds[0] is None and kind is not None:
            self.kinds[0] = kind
        if kind is None and self.kinds[0] not in LINES:
            return self.put_column(element, 0)
        if kind != self.kinds[0]:
            raise YieldError(mixed_lines(self.kinds[0], type(element).__name__))
        if kind is STR_LINE:
            try:
                text = _c.PyUnicode_AsUTF8AndSize(element, &size)
            except UnicodeEncodeError:
                raise YieldError(f"cannot be written as UTF-8: {element[:SHOWN]!a}: text cannot hold lone "
                                 "surrogates: encode it to bytes") from None
        else:
            element = bytes(element)
            text = PyBytes_AS_STRING(element)
            size = PyBytes_GET_SIZE(element)
        if size and memchr(text, c"\n", size) != NULL:
            raise YieldError(f"an element contains a newline: {element[:SHOWN]!r}: write_text writes one line each: "
                             "split it with flat_map(), or escape it, as json.dumps does")
        return self.payload.put(<const uint8_t *>text, size)

    cdef int put_column(self, object value, int column) except -1:
        cdef str kind = _SCALARS.get(type(value), "literal")
        if kind is self.kinds[column] and kind != "literal":
            return self.put_plain(value)
        if column == 0 and (kind == "literal" or self.kinds[0] is ONLY_NONE):
            if self.keyed and self.kinds[0] is None and value is None and (
                    is_none_key(self.key.bytes, self.key.used)):
                self.kinds[0] = ONLY_NONE
            if self.kinds[0] is ONLY_NONE:
                if value is None:
                    return self.put_literal(value, False)
                self.kinds[0] = "literal"
            if way_of(value, 0) == AS_CALL:
                return self.put_call(value)
        if self.kinds[column] is None:
            self.kinds[column] = kind
        if kind != self.kinds[column] and not (kind == "literal" and self.kinds[column] == "repr"):
            if kind not in _NUMBERS or self.kinds[column] not in _NUMBERS:
                return self.put_literal(value, True)
            self.kinds[column] = "number"
        if kind == "literal":
            return self.put_literal(value, False)
        return self.put_plain(value)

    cdef int put_call(self, object value) except -1:
        """Writes a value of the first column that is or has a date, a time or a Decimal."""
        kind = _KEY_SCALARS.get(type(value), "repr")
        if kind in ("datetime", "time") and value.fold:
            kind = "repr"
        if self.kinds[0] is None:
            self.kinds[0] = kind
        if kind == self.kinds[0] != "repr":
            text = (str(value) if kind == "decimal" else value.isoformat()).encode()
            return self.payload.put(<const uint8_t *>PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
        if self.kinds[0] in _LITERALS:
            self.kinds[0] = "repr"
        elif self.kinds[0] not in _KEY_SCALARS.values():  # such a file may have a version that knows no calls
            return self.put_literal(value, True)
        else:
            self.payload.put(<const uint8_t *>b"\\:", 2)
        text = repr(value).encode("utf-8", "backslashreplace")
        return put_escaped(self.payload, <const uint8_t *>PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))

    cdef int put_plain(self, object value) except -1:
        cdef const char *text
        cdef Py_ssize_t size
        cdef int overflow = 0
        cdef int64_t number
        if type(value) is bytes:
            return put_escaped(self.payload, <const uint8_t *>PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
        if type(value) is str:
            text = utf8_of(value, &size)
            if text == NULL:  # lone surrogates, for which a literal has escapes
                return self.put_literal(value, True)
            return put_escaped(self.payload, <const uint8_t *>text, size)
        if type(value) is int:
            number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
            if not overflow:
                size = mr_int64_format(number, room_for(self.payload, MR_INT64_CHARS))
                self.payload.used += size
                return 0
            try:
                shown = str(value)
            except ValueError:  # it has more digits than Python converts
                return self.put_literal(value, True)
        else:
            shown = repr(value)
        text = _c.PyUnicode_AsUTF8AndSize(shown, &size)
        return self.payload.put(<const uint8_t *>text, size)

    cdef int put_literal(self, object value, bint marked) except -1:
        cdef bytes text
        cdef size_t start = self.payload.used
        if type(value) is list or type(value) is tuple:  # mostly the values of a group, which are frequent
            if marked:
                self.payload.put(<const uint8_t *>b"\\:", 2)
            if self.put_sequence(value):
                return 0
            self.payload.used = start
        text = self.literal(value, marked)
        return self.payload.put(<const uint8_t *>PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))

    cdef bint put_sequence(self, object values) except -1:
        """Writes the literal of a sequence of plain strings and small ints, without Python's repr.

        Returns False, after writing a part of it, if there are other elements.
        """
        cdef Scratch out = self.payload
        cdef const char *text
        cdef Py_ssize_t size
        cdef bint first = True
        out.put(<const uint8_t *>(b"[" if type(values) is list else b"("), 1)
        for value in values:
            if not first:
                out.put(<const uint8_t *>b", ", 2)
            first = False
            if type(value) is str:
                try:
                    text = _c.PyUnicode_AsUTF8AndSize(value, &size)
                except UnicodeEncodeError:
                    return False
                out.reserve(size + 2)
                if not put_quoted(out, <const uint8_t *>text, size):
                    return False
            elif type(value) is int and -INT_PLAIN < value < INT_PLAIN:
                shown = str(value)
                text = _c.PyUnicode_AsUTF8AndSize(shown, &size)
                out.put(<const uint8_t *>text, size)
            else:
                return False
        if type(values) is list:
            out.put(<const uint8_t *>b"]", 1)
        else:
            out.put(<const uint8_t *>b",)", 2) if len(values) == 1 else out.put(<const uint8_t *>b")", 1)
        return True

    cdef int begin(self, const uint8_t *key, size_t size) except -1:
        """Sets the key of the elements that follow. Keys must not descend."""
        if self.payload.used and self.keyed:
            self.close_record()
        self.key.used = 0
        return self.key.put(key, size)

    cdef int close_record(self) except -1:
        cdef Scratch block = self.block
        if not self.payload.used:
            return 0
        put_record(block, self.key.bytes, self.key.used, self.payload.bytes, self.payload.used)
        self.payload_bytes += self.payload.used
        self.payload.used = 0
        self.blocks += 1
        if block.used >= BLOCK_BYTES:
            self.flush()
        return 0

    cdef int flush(self) except -1:
        cdef Scratch full = self.block if self.keyed else self.payload
        if full.used:
            self.write(<uint8_t[:full.used]>full.bytes)
            full.used = 0
        return 0

    def finish(self):
        """Writes what is left."""
        if self.keyed:
            self.close_record()
        self.flush()


cdef int way_of(object value, int depth) except -1:
    """Returns AS_CALL if the value's repr is a literal but for calls that make dates, times and Decimals."""
    cdef type kind = type(value)
    cdef int way = AS_LITERAL
    if kind is tuple and depth < NESTED_MAX:
        for element in <tuple>value:
            way = max(way, way_of(element, depth + 1))
        return way
    if kind is str or kind is bytes or kind is bool or value is None:
        return AS_LITERAL
    if kind is int or kind is float:
        return AS_LITERAL if (-INT_PLAIN <= value < INT_PLAIN if kind is int else isfinite(value)) else AS_PICKLE
    if kind is datetime or kind is time:
        return AS_CALL if value.tzinfo is None or type(value.tzinfo) is timezone else AS_PICKLE
    return AS_CALL if kind is date or kind is timedelta or kind is Decimal else AS_PICKLE


cdef int put_record(Scratch out, const uint8_t *key, size_t key_size, const uint8_t *value, size_t size) except -1:
    out.reserve(key_size + size + MR_RECORD_OVERHEAD)
    out.used = mr_varint_put(out.bytes + out.used, key_size) - out.bytes
    out.put(key, key_size)
    out.used = mr_varint_put(out.bytes + out.used, size) - out.bytes
    return out.put(value, size)


def mixed_lines(str kind not None, str other not None):
    """Returns the error message for a text output with elements of two types."""
    return (f"mixed {kind.removesuffix(' line')} and {other.removesuffix(' line')} elements: write_text writes lines "
            "of one type: convert them all with map(str)")


cdef bint put_quoted(Scratch out, const uint8_t *text, size_t size) noexcept:
    """Writes a string in single quotes. There must be room for it.

    Returns False if Python's repr would differ from its bytes in single quotes.
    """
    cdef uint8_t *at = out.bytes + out.used
    cdef uint8_t odd = 0
    cdef size_t i
    at[0] = c"'"
    at += 1
    for i in range(size):  # without a branch, so that the loop is vectorised
        at[i] = text[i]
        odd |= (text[i] < 0x20) | (text[i] > 0x7E) | (text[i] == c"'") | (text[i] == c"\\")
    at[size] = c"'"
    out.used += size + 2
    return odd == 0


cdef int put_escaped(Scratch out, const uint8_t *text, size_t size) except -1:
    cdef size_t i
    cdef uint8_t *at
    cdef uint8_t byte
    out.reserve(2 * size)
    at = out.bytes + out.used
    for i in range(size):
        byte = text[i]
        if byte == c"\\" or byte == c"\t" or byte == c"\n":
            at[0] = c"\\"
            at[1] = byte if byte == c"\\" else c"t" if byte == c"\t" else c"n"
            at += 2
        else:
            at[0] = byte
            at += 1
    out.used = at - out.bytes
    return 0


def escape(bytes text not None):
    """Returns a text with backslash, TAB and LF escaped."""
    cdef Scratch out = Scratch()
    put_escaped(out, <const uint8_t *>PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))
    return (<const char *>out.bytes)[:out.used] if out.used else b""


def lines_of(const uint8_t[::1] block not None):
    """Returns the text of a block of keyed lines."""
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef size_t key_size, size
    cdef Scratch out = Scratch()
    while at < end:
        at = mr_record_decode_bytes(at, end, &key, &key_size, &value, &size)
        if at == NULL:
            raise CorruptionError("a record of lines does not parse")
        out.put(value, size)
    return (<const char *>out.bytes)[:out.used] if out.used else b""


def put_typed(const uint8_t[::1] block not None, parse, Output output not None):
    """Writes the lines of a block of keyed lines again, with their keys, to an output with other column types.

    Args:
        parse: returns the element of a line.
    """
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef size_t key_size, size
    while at < end:
        at = mr_record_decode_bytes(at, end, &key, &key_size, &value, &size)
        if at == NULL:
            raise CorruptionError("a record of lines does not parse")
        output.begin(key, key_size)
        for line in (<const char *>value)[:size].split(b"\n")[:-1]:
            output.take(parse(line))


def elements_of(const uint8_t[::1] block not None, loads):
    """Returns the elements of a block of keyed values, as a list."""
    cdef const uint8_t *at = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *key
    cdef const uint8_t *value
    cdef size_t key_size, size
    cdef ValueCodec codec = ValueCodec(None, loads)
    found = []
    while at < end:
        at = mr_record_decode_bytes(at, end, &key, &key_size, &value, &size)
        if at == NULL:
            raise CorruptionError("a record of elements does not parse")
        while value < at:
            if value_end(value, at) == NULL:
                raise CorruptionError("an element does not parse")
            found.append(codec.decode(&value, at))
    return found


def first_elements(const uint8_t[::1] block not None, int64_t count):
    """Returns the first ``count`` elements of a block of keyed values as a block, and what is in that.

    Returns:
        The block, and how many elements, records and bytes of elements it has.
    """
    cdef const uint8_t *begin = &block[0] if block.shape[0] else NULL
    cdef const uint8_t *at = begin
    cdef const uint8_t *end = at + block.shape[0]
    cdef const uint8_t *record
    cdef const uint8_t *key
    cdef const uint8_t *value = NULL
    cdef const uint8_t *next
    cdef size_t key_size, size
    cdef int64_t elements = 0
    cdef int64_t records = 0
    cdef int64_t payload = 0
    cdef Scratch out = Scratch()
    while at < end and elements < count:
        record = at
        at = mr_record_decode_bytes(at, end, &key, &key_size, &value, &size)
        next = value
        while at != NULL and next != NULL and next < at and elements < count:
            next = value_end(next, at)
            elements += 1
        if at == NULL or next == NULL:
            raise CorruptionError("a record of elements does not parse")
        records += 1
        payload += next - value
        if next < at:
            out.put(begin, record - begin)
            put_record(out, key, key_size, value, next - value)
            return (<const char *>out.bytes)[:out.used], elements, records, payload
    return block[:at - begin], elements, records, payload
