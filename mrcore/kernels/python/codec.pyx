# cython: language_level=3
"""Encodes the keys and values of Python jobs as bytes.

All *keys* of a job are of one type (:mod:`mrcore.kernels.python.key_types`), which is not written with them. The bytes
of a key do not depend on other keys. They are in the same order as the keys, and equal if the keys are::

    bytes    as they are                str    UTF-8
    int      int64 with its sign bit inverted, big-endian
    bool     00 | 01
    tuple    its elements one after the other; in bytes and str, 00 becomes 00 FF, and 00 00 ends them
    None     FF{32} signature:8 ~number:u32
    others   see :mod:`mrcore.kernels.python.key_scalars`

None must have the same bytes in a task that never sees the type beside it, and every string of bytes is already a key
of some type. So it takes bytes that sort last, and that no real key has; a key that imitates them is refused. Only keys
with more than 32 bytes FF in a row follow None. The largest int is FF{8}, so those directly before None count towards
its 32 bytes, down to 8. ``number`` counts the values and tuples that begin before None, which tells ``None`` from
``(None,)`` and ``(None, None)`` from ``(largest int, None)``, and puts the earlier None last.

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

Where no aggregate has states, a State of one int stands for so many values 1; see :class:`Groups`.
"""
cimport cython
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_FromStringAndSize, PyBytes_GET_SIZE
from cpython.float cimport PyFloat_AS_DOUBLE
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_GET_SIZE, PyTuple_New, PyTuple_SET_ITEM
from libc.string cimport memcmp, memcpy, memmove, memset

from mrcore.errors import CorruptionError
from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, mr_type, uint8_t, uint32_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.python._objects cimport SHORT_UTF8_BYTES, append, short_utf8_of, str_of
from mrcore.kernels.python.key_scalars cimport (
    get_decimal, get_ended_text, get_number, get_temporal, invert, nan_error, put_decimal, put_double,
    put_ended_text, put_number, put_temporal,
)
from mrcore.kernels.python.small_pickles cimport SMALL_PICKLE_BYTES, dump_small, load_small
from mrcore.kernels.shuffle._c cimport mr_unzigzag, mr_varint_get, mr_varint_put, mr_zigzag
from mrcore.kernels.values.value cimport count_of, object_of

from decimal import Decimal

from mrcore.kernels.python.key_types import KeyTypeError, common_kinds, kinds_of, show_kinds

cdef enum:
    NONE, FALSE, TRUE, INT, FLOAT, STR, BYTES, TUPLE, LARGE_INT, PICKLE, STATE  # tags, from 0 on
    COUNTED = 6, LAST = 31  # the tag of a date and so on is that of its type (mr_column.h) and 6
    DEPTH_MAX = 100  # levels of tuples inside tuples
    NONE_HIGH_BYTES = 32  # so that None also follows the largest digest of 256 bits
    SIGNATURE_BYTES = 8
    ELEMENT_END = 0x80  # follows each element of a key in which one descends

cdef const char *SIGNATURE = b"\xfe\x9c\x4e\xd1\x73\xb8\x2a\xe5"  # drawn at random, but for the first byte

TAG_INT = INT
TAG_FLOAT = FLOAT


class State(tuple):
    """The state of an aggregate for some values, if it consists of more than one value."""


cdef class KeyCodec:
    """Encodes and decodes keys of one type.

    Args:
        kinds: the letters of the type, as far as it is known. The keys that are encoded widen it.
        descending: for the first elements of keys, whether their order is reversed, by inverting their bytes. If one
            is, keys must be tuples of one length that have all these elements.
    """

    def __cinit__(self):
        self.set_kinds("")

    def __init__(self, str kinds not None="", descending=()):
        self.set_kinds(kinds)
        if any(descending):
            self.descending = bytes([bool(flag) for flag in descending])
            self.inverted = Scratch()
            self.check_fixed(kinds)  # each map task may have seen one length

    cdef int set_kinds(self, str kinds) except -1:
        cdef Py_ssize_t size
        self.letters = _c.PyUnicode_AsUTF8AndSize(kinds, &size)
        self.kinds = kinds
        return 0

    @property
    def type(self):
        """Letters of the type of all keys so far; empty if there was none."""
        return self.kinds

    def bytes_of(self, key):
        """Returns the bytes of a key. Raises the errors of :meth:`encode`."""
        cdef Scratch out = Scratch()
        self.encode(key, out)
        return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)

    def key_of(self, bytes data not None):
        """Returns the key that these bytes encode."""
        return self.decode(<const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))

    cdef int encode(self, object key, Scratch out) except -1:
        """Appends a key.

        Raises:
            KeyTypeError: the type of the key does not mix with that of the keys before, or keys cannot have it.
            ValueError: the key is NaN, an int outside of int64, or a str that has no UTF-8 form.
        """
        cdef size_t start = out.used
        if self.descending is not None and (type(key) is not tuple or len(<tuple>key) < len(self.descending)):
            raise KeyTypeError(f"a key of type {show_kinds(kinds_of(key))}, but the order has {len(self.descending)} "
                               "directions: yield tuples with a value for each")
        if not self.put_whole(key, out):
            out.used = start
            self.widen(kinds_of(key))
            if not self.put_whole(key, out):
                raise ValueError("a datetime whose zone has an offset only at times; write str(key)")
        if self.may_imitate and count_signatures(out.bytes + start, out.used - start) > self.nones:
            raise ValueError("a key that has the bytes by which mrcore encodes None; write repr(key)")
        return 0

    cdef int widen(self, str kinds) except -1:
        try:
            common = common_kinds(self.kinds, kinds)
            self.check_fixed(common)
        except KeyTypeError as remedy:
            raise KeyTypeError(f"a key of type {show_kinds(kinds)}, but earlier keys were of type "
                               f"{show_kinds(self.kinds)}: {remedy}") from None
        return self.set_kinds(common)

    cdef int check_fixed(self, str kinds) except -1:
        if self.descending is not None and "|" in kinds:
            raise KeyTypeError("in a descending order, tuples must have one length: fill the shorter ones with None")
        return 0

    @cython.final
    cdef inline bint put_whole(self, object key, Scratch out) except -1:
        self.letter = self.letters
        self.begun = 0
        self.nones = 0
        self.high_bytes = 0
        self.high_end = out.used
        self.may_imitate = False
        self.has_other_forms = False
        return self.put(key, out)

    @cython.final
    cdef bint put(self, object key, Scratch out) except -1:
        """Appends a key or an element, and moves on in the type. Returns False if the type does not have it."""
        cdef char kind = self.letter[0]
        cdef const char *text
        cdef Py_ssize_t size
        cdef uint8_t[SHORT_UTF8_BYTES] space
        self.letter += 1
        self.begun += 1
        if kind == c"b" and type(key) is bytes:
            text = PyBytes_AS_STRING(key)
            size = PyBytes_GET_SIZE(key)
            self.may_imitate |= may_imitate_none(text)
            self.put_text(<const uint8_t *>text, size, out)
        elif kind == c"s" and type(key) is str:
            text = short_utf8_of(key, &size, space)
            if text == NULL:
                raise surrogate_error(key)
            self.put_text(<const uint8_t *>text, size, out)
        elif kind == c"i" and type(key) is int:
            self.put_int(key, out)
        elif kind == c"(" and type(key) is tuple:
            return self.put_elements(<tuple>key, out)
        elif kind and key is None:
            self.put_none(out)
            self.letter = tuple_end(self.letter) if kind == c"(" else self.letter
        else:
            return self.put_other(kind, key, out)
        return True

    @cython.final
    cdef inline int put_text(self, const uint8_t *text, size_t size, Scratch out) except -1:
        if self.begun > 1:
            return put_ended_text(text, size, out)
        return append(out, text, size)

    @cython.final
    cdef inline int put_int(self, object key, Scratch out) except -1:
        cdef int overflow = 0
        cdef uint64_t word = <uint64_t>_c.PyLong_AsLongLongAndOverflow(key, &overflow) ^ <uint64_t>1 << 63
        if overflow:
            raise large_int_error(key)
        if word == ~<uint64_t>0:
            self.high_bytes = 8 + (self.high_bytes if self.high_end == out.used else 0)
            self.high_end = out.used + 8
            self.may_imitate = True
        return put_number(word, 8, out)

    @cython.final
    cdef inline bint put_elements(self, tuple key, Scratch out) except -1:
        cdef bint may_end = False
        cdef bint is_outermost = self.begun == 1
        cdef size_t start
        cdef Py_ssize_t index
        for index in range(PyTuple_GET_SIZE(key)):
            start = out.used
            if self.letter[0] == c"|":
                may_end = True
                self.letter += 1
            if self.letter[0] == c")" or not self.put(<object>PyTuple_GET_ITEM(key, index), out):
                return False
            if is_outermost and index == 0:
                self.first_size = out.used - start
            if is_outermost and self.descending is not None:
                self.orient(index, start, out)
        if not may_end and self.letter[0] not in (c")", c"|"):
            return False
        self.letter = tuple_end(self.letter)
        return True

    cdef int orient(self, Py_ssize_t index, size_t start, Scratch out) except -1:
        """Ends the element that was just written, and inverts it if it descends."""
        if self.descends(index):
            invert(out, start)
        return put_number(ELEMENT_END, 1, out)  # or the largest int would be a prefix of None

    cdef int put_none(self, Scratch out) except -1:
        cdef size_t before = self.high_bytes if self.high_end == out.used else 0
        cdef size_t size = NONE_HIGH_BYTES - min(before, <size_t>NONE_HIGH_BYTES - 8)
        memset(room_for(out, size), 0xFF, size)
        out.used += size
        out.put(<const uint8_t *>SIGNATURE, SIGNATURE_BYTES)
        self.nones += 1
        return put_number(~(self.begun - 1), 4, out)

    cdef bint put_other(self, char kind, object key, Scratch out) except -1:
        cdef double number
        if kind == c"f" and type(key) is float:
            number = PyFloat_AS_DOUBLE(key)
            if number != number:
                raise nan_error()
            self.has_other_forms |= number == 0
            put_double(number, out)
        elif kind == c"?" and type(key) is bool:
            put_number(key is True, 1, out)
        elif kind == c"m" and type(key) is Decimal:
            self.has_other_forms = True
            put_decimal(key, out)
        else:
            self.has_other_forms |= kind in (c"t", c"z", c"h")  # which have a zone, or a fold that equality ignores
            return kind and put_temporal(key, out) == kind
        return True

    cdef object decode(self, const uint8_t *key, size_t size):
        """Returns the key that these bytes encode.

        Raises:
            CorruptionError: the bytes do not encode a key of this type.
        """
        cdef const uint8_t *at = key
        self.letter = self.letters
        self.begun = 0
        found = self.get(&at, key + size)
        if at != key + size:
            raise CorruptionError(f"a key of {size} bytes is not of type {show_kinds(self.kinds)}")
        return found

    @cython.final
    cdef object get(self, const uint8_t **at, const uint8_t *end):
        cdef char kind = self.letter[0]
        cdef uint64_t word
        cdef double number
        if not kind:
            raise CorruptionError("keys of an unknown type")
        self.letter += 1
        self.begun += 1
        if at[0] < end and at[0][0] == 0xFF and self.get_none(at, end):
            self.letter = tuple_end(self.letter) if kind == c"(" else self.letter
            return None
        if kind in (c"b", c"s"):
            return self.get_text(kind, at, end)
        if kind == c"(":
            return self.get_elements(at, end)
        if kind == c"i":
            return <int64_t>(get_number(at, end, 8) ^ <uint64_t>1 << 63)
        if kind == c"f":
            word = get_number(at, end, 8)
            word ^= <uint64_t>1 << 63 if word >> 63 else ~<uint64_t>0
            memcpy(&number, &word, 8)
            return number
        if kind == c"?":
            return get_number(at, end, 1) != 0
        if kind == c"n":
            raise CorruptionError("a key has a value where all keys were None")
        try:
            return get_decimal(at, end) if kind == c"m" else get_temporal(kind, at, end)
        except (ArithmeticError, ValueError):
            raise CorruptionError(f"a key is not of type {show_kinds(self.kinds)}") from None

    cdef bint get_none(self, const uint8_t **at, const uint8_t *end) except -1:
        """Moves behind None if that is next, and not a value or a tuple whose bytes begin in the same way."""
        cdef const uint8_t *after = at[0]
        while after < end and after[0] == 0xFF:
            after += 1
        if after - at[0] < 8 or end - after < SIGNATURE_BYTES + 4 or memcmp(after, SIGNATURE, SIGNATURE_BYTES):
            return False
        after += SIGNATURE_BYTES
        if get_number(&after, end, 4) != <uint32_t>~(self.begun - 1):
            return False
        at[0] = after
        return True

    cdef object get_text(self, char kind, const uint8_t **at, const uint8_t *end):
        cdef const char *text = <const char *>at[0]
        cdef Py_ssize_t size = end - at[0]
        if self.begun > 1:
            element = get_ended_text(at, end)
            if kind == c"b":
                return element
            text = PyBytes_AS_STRING(element)
            size = PyBytes_GET_SIZE(element)
        else:
            at[0] = end
        if kind == c"b":
            return PyBytes_FromStringAndSize(text, size)
        try:
            return str_of(<const uint8_t *>text, size, NULL)
        except UnicodeDecodeError as error:
            raise CorruptionError(f"a key is not UTF-8: {error}") from None

    cdef tuple get_elements(self, const uint8_t **at, const uint8_t *end):
        cdef bint may_end = False
        cdef bint is_outermost = self.begun == 1
        cdef const uint8_t *start = at[0]
        cdef list elements = []
        while self.letter[0] != c")":
            if self.letter[0] == c"|":
                may_end = True
                self.letter += 1
            if may_end and at[0] == end:
                break
            if is_outermost and self.descending is not None and self.descends(len(elements)):
                elements.append(self.get_inverted(at, end))
            else:
                elements.append(self.get(at, end))
            if is_outermost and len(elements) == 1:
                self.first_size = at[0] - start
            if is_outermost and self.descending is not None:
                get_number(at, end, 1)
        self.letter = tuple_end(self.letter)
        return tuple(elements)

    cdef bint descends(self, Py_ssize_t index) except -1:
        return index < len(self.descending) and self.descending[index]

    cdef object get_inverted(self, const uint8_t **at, const uint8_t *end):
        """Decodes an element from an inverted copy of the rest, because only that shows where it ends."""
        self.inverted.used = 0
        self.inverted.put(at[0], end - at[0])
        invert(self.inverted, 0)
        cdef const uint8_t *copy = self.inverted.bytes
        element = self.get(&copy, copy + self.inverted.used)
        at[0] += copy - self.inverted.bytes
        return element


cdef object surrogate_error(str key):
    return ValueError(f"a key with a lone surrogate, which UTF-8 has no form for: {key[:100]!r}")


cdef object large_int_error(object key):
    return ValueError(f"a key outside of int64: an int of {key.bit_length()} bits; write str(key)")


cdef inline const char *tuple_end(const char *letter) noexcept:
    """Returns the letter behind the tuple that this letter is inside of."""
    cdef int depth = 1
    while depth and letter[0]:
        depth += (letter[0] == c"(") - (letter[0] == c")")
        letter += 1
    return letter


cdef bint is_none_key(const uint8_t *key, size_t size) noexcept:
    """Whether these bytes, which may begin with a partition, are those of the key None."""
    cdef size_t tail = SIGNATURE_BYTES + 4
    return size >= NONE_HIGH_BYTES + tail and not memcmp(key + size - tail, SIGNATURE, SIGNATURE_BYTES) and (
        not memcmp(key + size - 4, b"\xff\xff\xff\xff", 4))


cdef size_t count_signatures(const uint8_t *key, size_t size) except? 0:
    return (<const char *>key)[:size].count(b"\xff" * 8 + <bytes>SIGNATURE)


@cython.final
cdef class ValueCodec:
    """Encodes and decodes values.

    Args:
        dumps, loads: pickle and unpickle values that have no form of their own.
        small_pickles: whether :mod:`mrcore.kernels.python.small_pickles` takes their place where it can.
    """

    def __init__(self, dumps, loads, *, bint small_pickles=True):
        self.has_small_pickles = small_pickles
        self.dumps = dumps
        self.loads = loads

    cdef int encode(self, object value, Scratch out) except -1:
        """Appends a value. Raises what ``dumps`` raises; the codec must not be used after that."""
        cdef const char *text
        cdef Py_ssize_t i, size
        cdef int kind_number
        cdef int64_t number = 0
        cdef uint8_t[SHORT_UTF8_BYTES] space
        if put_plain_number(value, out):
            return 0
        cdef type kind = type(value)
        cdef uint8_t *at = room_for(out, 16)
        if kind is int:
            put_tagged(out, LARGE_INT, value.to_bytes(value.bit_length() // 8 + 1, "little", signed=True))
        elif kind is str:
            text = short_utf8_of(value, &size, space)
            if text == NULL:
                return put_tagged(out, STR, value.encode("utf-8", "surrogatepass"))
            at[0] = STR
            out.used = mr_varint_put(at + 1, size) - out.bytes
            append(out, text, size)
        elif kind is bytes:
            put_tagged(out, BYTES, value)
        elif (kind is tuple or kind is State) and self.depth < DEPTH_MAX:
            self.depth += 1
            at[0] = TUPLE if kind is tuple else STATE
            out.used = mr_varint_put(at + 1, PyTuple_GET_SIZE(value)) - out.bytes
            for i in range(PyTuple_GET_SIZE(value)):
                if not put_plain_number(<object>PyTuple_GET_ITEM(value, i), out):
                    self.encode(<object>PyTuple_GET_ITEM(value, i), out)
            self.depth -= 1
        elif value is None or kind is bool:
            at[0] = NONE if value is None else TRUE if value else FALSE
            out.used += 1
        elif kind is list or kind is dict:
            self.put_pickle(value, out)
        else:
            kind_number = count_of(value, &number)
            if kind_number < 0:
                return put_tagged(out, PICKLE, self.dumps(value))
            at[0] = COUNTED + kind_number
            out.used = mr_varint_put(at + 1, mr_zigzag(number)) - out.bytes
        return 0

    cdef int put_pickle(self, object value, Scratch out) except -1:
        """Appends a list or a dict."""
        # The pickle is made after the most room that its tag and length can take, and then moved next to these.
        cdef uint8_t *at = room_for(out, 3 + SMALL_PICKLE_BYTES)
        cdef size_t size = dump_small(value, at + 3) if self.has_small_pickles else 0
        if not size:
            return put_tagged(out, PICKLE, self.dumps(value))
        at[0] = PICKLE
        cdef uint8_t *body = mr_varint_put(at + 1, size)
        memmove(body, at + 3, size)
        out.used = body + size - out.bytes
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
                return str_of(body, number, "surrogatepass")
            except UnicodeDecodeError as error:
                raise CorruptionError(f"a str is not UTF-8: {error}") from None
        if tag == PICKLE and self.has_small_pickles:
            container = load_small(body, number)
            if container is not None:
                return container
        data = PyBytes_FromStringAndSize(<const char *>body, number)
        if tag == LARGE_INT:
            return int.from_bytes(data, "little", signed=True)
        return data if tag == BYTES else self.loads(data)

    cdef tuple elements(self, Py_ssize_t count, const uint8_t **at, const uint8_t *end):
        cdef Py_ssize_t i
        cdef uint64_t coded = 0
        if self.depth >= DEPTH_MAX:  # the encoder pickles deeper tuples; these would only fill the stack
            raise CorruptionError(f"tuples inside tuples, more than {DEPTH_MAX} deep")
        self.depth += 1
        try:
            found = PyTuple_New(count)
            for i in range(count):
                if at[0][0] == INT:  # the most frequent element, without a call
                    at[0] = mr_varint_get(at[0] + 1, end, &coded)
                    element = mr_unzigzag(coded)
                else:
                    element = self.decode(at, end)
                Py_INCREF(element)
                PyTuple_SET_ITEM(found, i, element)
        finally:
            self.depth -= 1
        return found


cdef inline bint put_plain_number(object value, Scratch out) except -1:
    """Appends an int64 or a float. Returns False for any other value."""
    cdef int overflow = 0
    cdef int64_t number
    cdef double real
    cdef uint8_t *at
    if type(value) is int:
        number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            put_int_value(out, number)
        return not overflow
    if type(value) is not float:
        return False
    real = PyFloat_AS_DOUBLE(value)
    at = room_for(out, 9)
    at[0] = FLOAT
    memcpy(at + 1, &real, 8)
    out.used += 9
    return True


cdef int put_int_value(Scratch out, int64_t number) except -1:
    cdef uint8_t *at = room_for(out, 16)
    at[0] = INT
    out.used = mr_varint_put(at + 1, mr_zigzag(number)) - out.bytes
    return 0


cdef int put_tagged(Scratch out, uint8_t tag, bytes data) except -1:
    room_for(out, 16)[0] = tag
    out.used = mr_varint_put(out.bytes + out.used + 1, PyBytes_GET_SIZE(data)) - out.bytes
    return append(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cdef const uint8_t *value_end(const uint8_t *at, const uint8_t *end) noexcept:
    """Returns the byte after a value, or NULL if there is no complete value."""
    cdef uint64_t number = 0
    cdef uint64_t left = 1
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
    codec = KeyCodec(kinds)
    return codec.bytes_of(key), codec.type


def decode_key(bytes data not None, str kinds not None):
    """Returns the key that these bytes encode."""
    return KeyCodec(kinds).key_of(data)


def encode_values(values, dumps):
    """Returns the encoded values, one after the other."""
    cdef Scratch out = Scratch()
    cdef ValueCodec codec = ValueCodec(dumps, None, small_pickles=False)
    for value in values:
        codec.encode(value, out)
    return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)


def decode_values(const uint8_t[::1] data not None, loads):
    """Returns the values that are encoded one after the other.

    Raises:
        CorruptionError: the bytes do not encode values.
    """
    cdef ValueCodec codec = ValueCodec(None, loads, small_pickles=False)
    cdef const uint8_t *at = &data[0] if data.shape[0] else NULL
    cdef const uint8_t *end = at + data.shape[0]
    found = []
    while at < end:
        if value_end(at, end) == NULL:
            raise CorruptionError(f"a value at byte {data.shape[0] - (end - at)} does not parse")
        found.append(codec.decode(&at, end))
    return found
