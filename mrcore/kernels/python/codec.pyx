# cython: language_level=3
"""Encodes the keys and values of Python jobs as bytes.

All *keys* of a job are of one type, which is not written with them. The bytes of keys are in the same order as the
keys::

    bytes    as they are                str    UTF-8
    int      int64 with its sign bit inverted, big-endian
    float    the bits, all inverted if negative, else only the sign bit; big-endian
    tuple    its elements one after the other; in bytes and str, 00 becomes 00 FF, and 00 00 ends them

*Values* carry their types, because the values of a job may be of any type::

    value := 00 | 01 | 02                      None, False, True
           | 03 LEB128 of the zigzag form      int inside int64
           | 04 float64, little-endian
           | 05 length UTF-8                   str; lone surrogates as three bytes each
           | 06 length bytes
           | 07 count value*                   tuple
           | 08 length two's complement        int outside int64, little-endian
           | 09 length pickle                  anything else
           | 0A count value*                   State, which no user's value is
           | 0B - 1F LEB128 of the zigzag form date, datetime, Decimal with 0 to 18 places: what it counts

Only exact types count. A subclass of int is pickled, because otherwise it would come back as an int.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.float cimport PyFloat_AS_DOUBLE
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE, PyTuple_New, PyTuple_SET_ITEM
from cpython.unicode cimport PyUnicode_DecodeUTF8
from libc.string cimport memchr, memcpy

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_type, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.shuffle._c cimport mr_unzigzag, mr_varint_get, mr_varint_put, mr_zigzag
from mrcore.kernels.values.value cimport count_of, object_of

from mrcore.kernels.python.key_types import KeyTypeError, kinds_of, show_kinds

cdef enum:
    NONE, FALSE, TRUE, INT, FLOAT, STR, BYTES, TUPLE, LARGE_INT, PICKLE, STATE  # tags, from 0 on
    COUNTED = 6, LAST = 31  # the tag of a date and so on is that of its type (mr_column.h) and 6
    DEPTH_MAX = 100  # levels of tuples inside tuples

TAG_INT, TAG_FLOAT = INT, FLOAT


class State(tuple):
    """The state of an aggregate for some values, if it consists of more than one value."""


cdef class KeyCodec:
    """Encodes and decodes keys of one type.

    Args:
        kinds: the letters of the type, if it is known. Otherwise the first key that is encoded determines it.
    """

    def __init__(self, str kinds=""):
        self.kinds = kinds

    @property
    def type(self):
        """Letters of the type: ``b`` bytes, ``s`` str, ``i`` int, ``f`` float, ``(...)`` tuple; empty if unknown."""
        return self.kinds

    cdef int encode(self, object key, Scratch out) except -1:
        """Appends a key.

        Raises:
            KeyTypeError: the key is of another type than the keys before, or of a type that keys cannot have.
            ValueError: the key is NaN, an int outside of int64, or a str that has no UTF-8 form.
        """
        if not self.kinds:
            self.kinds = kinds_of(key)
        self.at = 0
        try:
            self.put(key, out, False)
        except KeyTypeError:
            raise KeyTypeError(f"a key of type {show_kinds(kinds_of(key))}, but earlier keys were of type "
                               f"{show_kinds(self.kinds)}: all keys must have one type") from None
        return 0

    cdef int put(self, object key, Scratch out, bint inner) except -1:
        cdef Py_UCS4 kind = self.kinds[self.at]
        cdef int shift, overflow = 0
        cdef const char *text
        cdef Py_ssize_t size
        cdef uint64_t word
        cdef double number
        self.at += 1
        if kind == u"b" and type(key) is bytes:
            return self.put_text(<const uint8_t *>PyBytes_AS_STRING(key), PyBytes_GET_SIZE(key), out, inner)
        if kind == u"s" and type(key) is str:
            try:
                text = _c.PyUnicode_AsUTF8AndSize(key, &size)
            except UnicodeEncodeError:
                raise ValueError(f"a key with a lone surrogate, which UTF-8 has no form for: {key[:100]!r}") from None
            return self.put_text(<const uint8_t *>text, size, out, inner)
        out.reserve(8)
        if kind == u"i" and type(key) is int:
            word = <uint64_t>_c.PyLong_AsLongLongAndOverflow(key, &overflow)
            if overflow:
                raise ValueError(f"a key outside of int64: an int of {key.bit_length()} bits; write str(key)")
            word ^= <uint64_t>1 << 63
        elif kind == u"f" and type(key) is float:
            number = PyFloat_AS_DOUBLE(key) + 0.0  # -0.0 is 0.0
            if number != number:
                raise ValueError("a key that is NaN, which has no place in an order; leave it out, or write str(key)")
            memcpy(&word, &number, 8)
            word ^= ~<uint64_t>0 if word >> 63 else <uint64_t>1 << 63
        elif kind == u"(" and type(key) is tuple:
            for element in <tuple>key:
                if self.kinds[self.at] == u")":
                    raise KeyTypeError
                self.put(element, out, True)
            if self.kinds[self.at] != u")":
                raise KeyTypeError
            self.at += 1
            return 0
        else:
            raise KeyTypeError
        for shift in range(8):
            out.bytes[out.used + shift] = <uint8_t>(word >> (56 - 8 * shift))
        out.used += 8
        return 0

    cdef int put_text(self, const uint8_t *text, size_t size, Scratch out, bint inner) except -1:
        cdef const uint8_t *nul
        cdef size_t piece
        if not inner:
            return out.put(text, size)
        while True:
            nul = <const uint8_t *>memchr(text, 0, size) if size else NULL
            if nul == NULL:
                break
            piece = nul - text + 1
            out.put(text, piece)
            out.put(<const uint8_t *>b"\xff", 1)
            text += piece
            size -= piece
        out.put(text, size)
        return out.put(<const uint8_t *>b"\0\0", 2)

    cdef object decode(self, const uint8_t *key, size_t size):
        """Returns the key that these bytes encode.

        Raises:
            CorruptionError: the bytes do not encode a key of this type.
        """
        cdef const uint8_t *at = key
        self.at = 0
        found = self.get(&at, key + size, False)
        if at != key + size:
            raise CorruptionError(f"a key of {size} bytes is not of type {show_kinds(self.kinds)}")
        return found

    cdef object get(self, const uint8_t **at, const uint8_t *end, bint inner):
        cdef Py_UCS4 kind
        cdef int shift
        cdef uint64_t word = 0
        cdef double number
        cdef const uint8_t *from_ = at[0]
        if self.at >= <size_t>len(self.kinds):
            raise CorruptionError("keys of an unknown type")
        kind = self.kinds[self.at]
        self.at += 1
        if kind == u"(":
            elements = []
            while self.kinds[self.at] != u")":
                elements.append(self.get(at, end, True))
            self.at += 1
            return tuple(elements)
        if kind in (u"b", u"s"):
            text = get_text(at, end) if inner else PyBytes_FromStringAndSize(<const char *>from_, end - from_)
            at[0] = at[0] if inner else end
            try:
                return text if kind == u"b" else str(text, "utf-8")
            except UnicodeDecodeError as error:
                raise CorruptionError(f"a key is not UTF-8: {error}") from None
        if end - from_ < 8:
            raise CorruptionError("a key ends inside a number")
        for shift in range(8):
            word = word << 8 | from_[shift]
        at[0] = from_ + 8
        if kind == u"i":
            return <int64_t>(word ^ <uint64_t>1 << 63)
        word ^= <uint64_t>1 << 63 if word >> 63 else ~<uint64_t>0
        memcpy(&number, &word, 8)
        return number


cdef bytes get_text(const uint8_t **at, const uint8_t *end):
    """Returns the bytes of a bytes or str element of a tuple, with its zeros restored."""
    cdef const uint8_t *nul
    cdef const uint8_t *first = at[0]
    pieces = []
    while True:
        nul = <const uint8_t *>memchr(first, 0, end - first) if end > first else NULL
        if nul == NULL or nul + 1 >= end or nul[1] not in (0, 0xFF):
            raise CorruptionError("a key ends inside a string")
        pieces.append(PyBytes_FromStringAndSize(<const char *>first, nul - first + (nul[1] == 0xFF)))
        first = nul + 2
        if nul[1] == 0:
            break
    at[0] = first
    return b"".join(pieces)


cdef class ValueCodec:
    """Encodes and decodes values.

    Args:
        dumps, loads: pickle and unpickle values that have no form of their own.
    """

    def __init__(self, dumps, loads):
        self.dumps, self.loads = dumps, loads

    cdef int encode(self, object value, Scratch out) except -1:
        """Appends a value. Raises what ``dumps`` raises; the codec must not be used after that."""
        cdef const char *text
        cdef Py_ssize_t i, size
        cdef int kind_number, overflow = 0
        cdef int64_t number = 0
        cdef double real
        cdef type kind = type(value)
        out.reserve(16)
        cdef uint8_t *at = out.bytes + out.used
        if kind is int:
            number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
            if overflow:
                return put_tagged(out, LARGE_INT, value.to_bytes(value.bit_length() // 8 + 1, "little", signed=True))
            at[0] = INT
            out.used = mr_varint_put(at + 1, mr_zigzag(number)) - out.bytes
        elif kind is float:
            at[0] = FLOAT
            real = PyFloat_AS_DOUBLE(value)
            memcpy(at + 1, &real, 8)
            out.used += 9
        elif kind is str:
            try:
                text = _c.PyUnicode_AsUTF8AndSize(value, &size)
            except UnicodeEncodeError:
                return put_tagged(out, STR, value.encode("utf-8", "surrogatepass"))
            at[0] = STR
            out.used = mr_varint_put(at + 1, size) - out.bytes
            out.put(<const uint8_t *>text, size)
        elif kind is bytes:
            put_tagged(out, BYTES, value)
        elif (kind is tuple or kind is State) and self.depth < DEPTH_MAX:
            self.depth += 1
            at[0] = TUPLE if kind is tuple else STATE
            out.used = mr_varint_put(at + 1, PyTuple_GET_SIZE(value)) - out.bytes
            for i in range(PyTuple_GET_SIZE(value)):
                self.encode(<object>PyTuple_GET_ITEM(value, i), out)
            self.depth -= 1
        elif value is None or kind is bool:
            at[0] = NONE if value is None else TRUE if value else FALSE
            out.used += 1
        else:
            kind_number = count_of(value, &number)
            if kind_number < 0:
                return put_tagged(out, PICKLE, self.dumps(value))
            at[0] = COUNTED + kind_number
            out.used = mr_varint_put(at + 1, mr_zigzag(number)) - out.bytes
        return 0

    cdef object decode(self, const uint8_t **at, const uint8_t *end):
        """Returns the value at ``at``, and moves ``at`` to the byte after it.

        :func:`value_end` must have found the value complete.

        Raises:
            CorruptionError: no value is encoded like this: text is not UTF-8, or tuples are nested too deeply.
        """
        cdef const uint8_t *body = at[0]
        cdef uint8_t tag = body[0]
        cdef uint64_t number = 0
        cdef double real
        at[0] += 1
        if tag <= TRUE:
            return None if tag == NONE else tag == TRUE
        if tag == FLOAT:
            memcpy(&real, at[0], 8)
            at[0] += 8
            return real
        at[0] = mr_varint_get(at[0], end, &number)
        if tag == INT:
            return mr_unzigzag(number)
        if tag > STATE:
            return object_of(<mr_type>(tag - COUNTED), mr_unzigzag(number))
        if tag == TUPLE or tag == STATE:
            found = self.elements(number, at, end)
            return found if tag == TUPLE else State(found)
        body = at[0]
        at[0] += number
        if tag == STR:
            try:
                return PyUnicode_DecodeUTF8(<char *>body, number, "surrogatepass")
            except UnicodeDecodeError as error:
                raise CorruptionError(f"a str is not UTF-8: {error}") from None
        data = PyBytes_FromStringAndSize(<const char *>body, number)
        return data if tag == BYTES else self.loads(data) if tag == PICKLE else int.from_bytes(data, "little", signed=True)

    cdef tuple elements(self, Py_ssize_t count, const uint8_t **at, const uint8_t *end):
        cdef Py_ssize_t i
        if self.depth >= DEPTH_MAX:  # the encoder pickles deeper tuples; these would only fill the stack
            raise CorruptionError(f"tuples inside tuples, more than {DEPTH_MAX} deep")
        self.depth += 1
        try:
            found = PyTuple_New(count)
            for i in range(count):
                element = self.decode(at, end)
                Py_INCREF(element)
                PyTuple_SET_ITEM(found, i, element)
        finally:
            self.depth -= 1
        return found


cdef int put_tagged(Scratch out, uint8_t tag, bytes data) except -1:
    out.reserve(16)
    out.bytes[out.used] = tag
    out.used = mr_varint_put(out.bytes + out.used + 1, PyBytes_GET_SIZE(data)) - out.bytes
    return out.put(<const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cdef const uint8_t *value_end(const uint8_t *at, const uint8_t *end) noexcept:
    """Returns the byte after a value, or NULL if there is no complete value."""
    cdef uint64_t number = 0, left = 1
    cdef uint8_t tag
    while left:
        left -= 1
        if at >= end:
            return NULL
        tag = at[0]
        at += 1
        if tag <= TRUE:
            continue
        if tag == FLOAT:
            if end - at < 8:
                return NULL
            at += 8
            continue
        if tag > LAST:
            return NULL
        at = mr_varint_get(at, end, &number)
        if at == NULL:
            return NULL
        if tag == TUPLE or tag == STATE:
            if number > <uint64_t>(end - at):  # an element takes at least one byte
                return NULL
            left += number
        elif tag != INT and tag < STATE:
            if number > <uint64_t>(end - at):
                return NULL
            at += number
    return at


def encode_key(key, str kinds=""):
    """Returns ``(bytes, letters of the type)`` of a key. Raises the errors of :class:`KeyCodec`."""
    cdef Scratch out = Scratch()
    cdef KeyCodec codec = KeyCodec(kinds)
    codec.encode(key, out)
    return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used), codec.kinds


def decode_key(bytes data not None, str kinds not None):
    """Returns the key that these bytes encode."""
    return KeyCodec(kinds).decode(<const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


def encode_values(values, dumps):
    """Returns the encoded values, one after the other."""
    cdef Scratch out = Scratch()
    cdef ValueCodec codec = ValueCodec(dumps, None)
    for value in values:
        codec.encode(value, out)
    return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)


def decode_values(const uint8_t[::1] data not None, loads):
    """Returns the values that are encoded one after the other.

    Raises:
        CorruptionError: the bytes do not encode values.
    """
    cdef ValueCodec codec = ValueCodec(None, loads)
    cdef const uint8_t *at = &data[0] if data.shape[0] else NULL
    cdef const uint8_t *end = at + data.shape[0]
    found = []
    while at < end:
        if value_end(at, end) == NULL:
            raise CorruptionError(f"a value at byte {data.shape[0] - (end - at)} does not parse")
        found.append(codec.decode(&at, end))
    return found
