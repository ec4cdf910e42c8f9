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
from cpython.float cimport PyFloat_AS_DOUBLE
from libc.math cimport isfinite
from libc.string cimport memchr

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.python._objects cimport SHORT_UTF8_BYTES, append, append_byte, is_ascii, short_utf8_of, utf8_of
from mrcore.kernels.python.chain cimport Sink
from mrcore.kernels.python.chain import YieldError
from mrcore.kernels.python.codec cimport ValueCodec, is_none_key, value_end
from mrcore.kernels.python.groups cimport Values, ValuesIterator
from mrcore.kernels.shuffle._c cimport MR_RECORD_OVERHEAD, mr_record_decode_bytes, mr_varint_put
from mrcore.kernels.values._c cimport MR_FLOAT64_CHARS, MR_INT64_CHARS, mr_float64_format, mr_int64_format

import sys
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal

cdef enum:
    WRITE_BYTES = 256 << 10   # text is written in pieces of about this size
    RECORD_BYTES = 32 << 10   # size of a keyed record, about
    BLOCK_BYTES = 48 << 10    # least size of a block of such records, about that of a run file's
    NESTED_MAX = 20           # levels of containers in a literal

cdef enum:  # how a value can be written, where that of a tuple is the last one among those of its elements
    AS_LITERAL, AS_CALL, AS_PICKLE

INT_PLAIN = 1 << 63  # a larger int may be too long for a literal

_KEY_SCALARS = {date: "date", datetime: "datetime", time: "time", Decimal: "decimal"}
cdef str LITERAL = "literal"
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
        self.kinds = [kind and sys.intern(kind) for kind in types] if types else [None] * max(columns, 0)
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
        if type(element) is tuple and len(<tuple>element) == 2:
            value = (<tuple>element)[1]
            if type(value) is Values or type(value) is ValuesIterator:
                element = ((<tuple>element)[0], list(value))
        if self.text:
            self.put_line(element)
        else:
            self.codec.encode(element, self.payload)
        return self.end_element()

    cdef bint take_sum(self, char kind, const uint8_t *key, size_t size, int64_t total) except -1:
        """Takes a pair without making its objects, if its key is text and the columns have its types.

        Args:
            kind, key: the first letter of the keys' type, and the encoded key.
        """
        if self.columns != 2 or self.records == self.limit or kind not in (c"s", c"b"):
            return False
        if self.kinds[0] != ("str" if kind == c"s" else "bytes") or self.kinds[1] != "int" or is_none_key(key, size):
            return False
        put_escaped(self.payload, key, size)
        cdef uint8_t *at = room_for(self.payload, MR_INT64_CHARS + 2)
        cdef size_t digits = mr_int64_format(total, at + 1)
        at[0] = c"\t"
        at[digits + 1] = c"\n"
        self.payload.used += digits + 2
        self.end_element()
        return True

    cdef int end_element(self) except -1:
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
            if type(element) is not tuple or len(<tuple>element) != 2:
                raise YieldError(f"this output needs (key, value) pairs, got {type(element).__name__}")
            self.put_column((<tuple>element)[0], 0)
            append_byte(self.payload, c"\t")
            self.put_column((<tuple>element)[1], 1)
        return append_byte(self.payload, c"\n")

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
        return append(self.payload, text, size)

    cdef int put_column(self, object value, int column) except -1:
        cdef str kind = column_type_of(value)
        if kind is self.kinds[column]:
            if kind is not LITERAL:
                return self.put_plain(value)
            if self.put_nested(value):
                return 0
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
        cdef uint8_t[SHORT_UTF8_BYTES] space
        if type(value) is bytes:
            return put_escaped(self.payload, <const uint8_t *>PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value))
        if type(value) is str:
            text = short_utf8_of(value, &size, space)
            if text == NULL:  # lone surrogates, for which a literal has escapes
                return self.put_literal(value, True)
            return put_escaped(self.payload, <const uint8_t *>text, size)
        if put_number(self.payload, value):
            return 0
        try:
            shown = repr(value)
        except ValueError:  # an int with more digits than Python converts
            return self.put_literal(value, True)
        text = _c.PyUnicode_AsUTF8AndSize(shown, &size)
        return append(self.payload, text, size)

    cdef int put_literal(self, object value, bint marked) except -1:
        cdef bytes text
        cdef size_t start = self.payload.used
        if marked:
            self.payload.put(<const uint8_t *>b"\\:", 2)
        if self.put_nested(value):
            return 0
        self.payload.used = start
        text = self.literal(value, marked)
        return self.payload.put(<const uint8_t *>PyBytes_AS_STRING(text), PyBytes_GET_SIZE(text))

    cdef bint put_nested(self, object value) except -1:
        """Does :func:`put_repr`, but writes nothing if that declines the value."""
        cdef size_t start = self.payload.used
        if put_repr(self.payload, value, 0):
            return True
        self.payload.used = start
        return False

    cdef int begin(self, const uint8_t *key, size_t size) except -1:
        """Sets the key of the elements that follow. Keys must not descend."""
        if self.payload.used and self.keyed:
            self.close_record()
        self.key.used = 0
        return append(self.key, key, size)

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


cdef inline str column_type_of(object value):
    if type(value) is str:
        return "str"
    if type(value) is int:
        return "int"
    if type(value) is float:
        return "float"
    return "bytes" if type(value) is bytes else LITERAL


cdef bint put_repr(Scratch out, object value, int depth) except -1:
    """Writes the escaped repr of a value, if that is a literal without ints beyond int64.

    Returns False for any other value, after writing a part of it. One that contains itself is too deep.
    """
    cdef bint is_first = True
    if type(value) is int or type(value) is float:
        return put_number(out, value)
    if type(value) is str or type(value) is bytes or type(value) is bool or value is None:
        put_scalar_repr(out, value)
        return True
    if depth > NESTED_MAX:
        return False
    if type(value) is dict:
        append_byte(out, c"{")
        for key, item in (<dict>value).items():
            if not is_first:
                append(out, <const char *>b", ", 2)
            is_first = False
            if not put_repr(out, key, depth + 1):
                return False
            append(out, <const char *>b": ", 2)
            if not put_repr(out, item, depth + 1):
                return False
        append_byte(out, c"}")
        return True
    if type(value) is not list and type(value) is not tuple:
        return False
    append_byte(out, c"[" if type(value) is list else c"(")
    for item in value:
        if not is_first:
            append(out, <const char *>b", ", 2)
        is_first = False
        if not put_repr(out, item, depth + 1):
            return False
    if type(value) is tuple and len(<tuple>value) == 1:
        append_byte(out, c",")
    append_byte(out, c"]" if type(value) is list else c")")
    return True


cdef inline bint put_number(Scratch out, object value) except -1:
    """Writes an int64 or a finite float. Returns False for another int or float."""
    cdef int overflow = 0
    cdef int64_t number
    cdef size_t size
    if type(value) is int:
        number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
        if overflow:
            return False
        size = mr_int64_format(number, room_for(out, MR_INT64_CHARS))
    elif isfinite(PyFloat_AS_DOUBLE(value)):
        size = mr_float64_format(PyFloat_AS_DOUBLE(value), room_for(out, MR_FLOAT64_CHARS))
    else:
        return False
    out.used += size
    return True


cdef inline int put_scalar_repr(Scratch out, object value) except -1:
    """Writes the escaped repr of a str, bytes, a bool or None."""
    cdef size_t start = out.used
    cdef const char *text = NULL
    cdef Py_ssize_t size = 0
    cdef uint8_t[SHORT_UTF8_BYTES] space
    if type(value) is bytes:
        append_byte(out, c"b")
        text = PyBytes_AS_STRING(value)
        size = PyBytes_GET_SIZE(value)
    elif type(value) is str and is_ascii(value):
        text = utf8_of(value, &size)
    if text != NULL:
        room_for(out, size + 2)
        if put_quoted(out, <const uint8_t *>text, size):
            return 0
        out.used = start
    shown = repr(value)  # which has escapes for lone surrogates
    text = short_utf8_of(shown, &size, space)
    return put_escaped(out, <const uint8_t *>text, size)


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
    if isinstance(value, timedelta):
        return AS_CALL if kind is timedelta or hasattr(kind, "_is_plain_timedelta") else AS_PICKLE
    return AS_CALL if kind is date or kind is Decimal else AS_PICKLE


cdef int put_record(Scratch out, const uint8_t *key, size_t key_size, const uint8_t *value, size_t size) except -1:
    out.reserve(key_size + size + MR_RECORD_OVERHEAD)
    out.used = mr_varint_put(out.bytes + out.used, key_size) - out.bytes
    out.put(key, key_size)
    out.used = mr_varint_put(out.bytes + out.used, size) - out.bytes
    return out.put(value, size)


def mixed_lines(str kind not None, str other not None):
    """Returns the error message for a text output with elements of two types."""
    kind = kind.removesuffix(" line")
    other = other.removesuffix(" line")
    remedy = "convert them all with map(str)"
    if {kind, other} == {"bytes", "str"}:
        remedy = "read all text with encoding='utf-8', or decode() the bytes"
    return f"mixed {kind} and {other} elements: write_text writes lines of one type: {remedy}"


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
    at = room_for(out, 2 * size)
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
