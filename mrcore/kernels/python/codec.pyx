# cython: language_level=3
"""Encodes the keys and values of Python jobs as bytes.

All *keys* of a job have one type (:mod:`mrcore.kernels.python.key_types`), which is not stored with them. Keys are
normalized: their bytes sort as the keys do, are equal if the keys are equal, and do not depend on other keys::

    bytes    as they are                str    UTF-8
    int      int64 with its sign bit inverted, big-endian
    bool     00 | 01
    tuple    its elements one after the other; in bytes and str, 00 becomes 00 FF, and 00 00 ends them
    None     FF{32} signature:8 ~number:u32
    others   see :mod:`mrcore.kernels.python.key_scalars`

None needs one encoding for all key types, because a task may see only None keys. But every byte string is already a key
of some type. None therefore gets bytes that sort last and include a random signature, and a real key that contains
these bytes is rejected. Only keys with more than 32 consecutive FF bytes sort after None.

INT64_MAX is encoded as FF{8}, so such ints directly before None count towards its 32 bytes, of which at least 8 are
always written. ``number`` counts the values and tuples that start before None. It distinguishes ``None`` from
``(None,)`` and ``(None, None)`` from ``(INT64_MAX, None)``, and sorts the key with the earlier None last.

*Values* carry their types, because the values of a job may be of any type::

    value := 00 | 01 | 02                      None, False, True
           | 03 LEB128 of the zigzag form      int inside int64
           | 04 float64, little-endian
           | 05 length UTF-8                   str; lone surrogates as three bytes each
           | 06 length bytes
           | 07 count value*                   tuple
           | 08 length two's complement        int outside int64, little-endian
           | 09 length pickle                  anything else
           | 0A count value*                   State; never a user's value
           | 0B - 1F LEB128 of the zigzag form date, datetime, Decimal with 0 to 18 places: the count of its units

Types must match exactly. A subclass of int is pickled, because it would otherwise be decoded as a plain int.

In jobs without aggregate states, ``State((n,))`` is a run of n values equal to 1; see :class:`Groups`.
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
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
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
    NONE, FALSE, TRUE, INT, FLOAT, STR, BYTES, TUPLE, LARGE_INT, PICKLE, STATE  # value tags, starting at 0
    COUNTED = 6, LAST = 31  # the tag of a date, timestamp or decimal is COUNTED + its mr_type
    DEPTH_MAX = 100  # maximum nesting of tuples
    NONE_HIGH_BYTES = 32  # so that None sorts after even the largest 256-bit digest
    SIGNATURE_BYTES = 8
    ELEMENT_END = 0x80  # follows every element of a key that has a descending element

cdef const char *SIGNATURE = b"\xfe\x9c\x4e\xd1\x73\xb8\x2a\xe5"  # random, except for the first byte

TAG_INT = INT
TAG_FLOAT = FLOAT


class State(tuple):
    """A partial aggregate state that has several fields. Its own tag distinguishes it from a user's tuple."""


cdef class KeyCodec:
    """Encodes and decodes keys of one type.

    Args:
        kinds: the type code of the keys, as far as it is known. Encoding a key may widen it.
        descending: for each leading tuple element, whether to reverse its order by inverting its bytes. If any flag is
            set, all keys must be tuples of the same length, with an element for every flag.
    """

    def __cinit__(self):
        self.set_kinds("")

    def __init__(self, str kinds not None="", descending=()):
        self.set_kinds(kinds)
        if any(descending):
            self.descending = bytes([bool(flag) for flag in descending])
            self.inverted = Scratch()
            self.check_fixed(kinds)  # different map tasks may each have seen a different length

    cdef int set_kinds(self, str kinds) except -1:
        cdef Py_ssize_t size
        self.letters = _c.PyUnicode_AsUTF8AndSize(kinds, &size)
        self.kinds = kinds
        return 0

    @property
    def type(self):
        """The type code that covers all keys encoded so far; empty before the first key."""
        return self.kinds

    def bytes_of(self, key):
        """Returns the encoding of a key. Raises the same errors as :meth:`encode`."""
        cdef Scratch out = Scratch()
        self.encode(key, out)
        return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)

    def key_of(self, bytes data not None):
        """Returns the key that these bytes encode."""
        return self.decode(<const uint8_t *>PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))

    cdef int encode(self, object key, Scratch out) except -1:
        """Appends the encoding of a key to ``out``, widening the codec's key type if necessary.

        Raises:
            KeyTypeError: the key's type is not supported, or is incompatible with earlier keys.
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
                raise ValueError(
                    "a datetime whose zone has an offset only at times; write str(key)"
                )
        if self.may_imitate and count_signatures(out.bytes + start, out.used - start) > self.nones:
            raise ValueError(
                "a key that has the bytes by which mrcore encodes None; write repr(key)"
            )
        return 0

    cdef int widen(self, str kinds) except -1:
        """Widens the key type to include type code ``kinds``, or raises KeyTypeError if they are incompatible."""
        try:
            common = common_kinds(self.kinds, kinds)
            self.check_fixed(common)
        except KeyTypeError as remedy:
            raise KeyTypeError(f"a key of type {show_kinds(kinds)}, but earlier keys were of type "
                               f"{show_kinds(self.kinds)}: {remedy}") from None
        return self.set_kinds(common)

    cdef int check_fixed(self, str kinds) except -1:
        """Raises KeyTypeError if the order is descending and type code ``kinds`` has variable-length tuples."""
        if self.descending is not None and "|" in kinds:
            raise KeyTypeError("in a descending order, tuples must have one length: fill the shorter ones with None")
        return 0

    @cython.final
    cdef inline bint put_whole(self, object key, Scratch out) except -1:
        """Resets the per-key state and appends a key. Returns False if it does not match the current key type."""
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
        """Appends a key or tuple element. Returns False if it does not have the expected type.

        ``self.letter`` points to that type in the keys' type code, such as ``(si)`` for a str and an int, and is
        advanced.
        """
        cdef char kind = self.letter[0]
        cdef const char *text
        cdef Py_ssize_t size
        cdef uint8_t[SHORT_UTF8_BYTES] utf8_buffer
        self.letter += 1
        self.begun += 1
        if kind == c"b" and type(key) is bytes:
            text = PyBytes_AS_STRING(key)
            size = PyBytes_GET_SIZE(key)
            self.may_imitate |= may_imitate_none(text)
            self.put_text(<const uint8_t *>text, size, out)
        elif kind == c"s" and type(key) is str:
            text = short_utf8_of(key, &size, utf8_buffer)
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
        """Appends text: unchanged if it is the whole key, or escaped and terminated inside a tuple."""
        if self.begun > 1:
            return put_ended_text(text, size, out)
        return append(out, text, size)

    @cython.final
    cdef inline int put_int(self, object key, Scratch out) except -1:
        """Appends an int64 as eight bytes that sort in numeric order.

        INT64_MAX is encoded as all FF bytes, and the encoding of None also starts with FF bytes. Consecutive INT64_MAX
        values are therefore counted, and a None directly after them writes fewer FF bytes of its own.
        """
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
        """Appends the elements of a tuple. Returns False if its length or an element does not match the key type."""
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
        """Inverts the element written since ``start`` if it is descending, and appends the element terminator."""
        if self.descends(index):
            invert(out, start)
        return put_number(ELEMENT_END, 1, out)  # without it, INT64_MAX would be a prefix of None

    cdef int put_none(self, Scratch out) except -1:
        """Appends None as FF bytes that sort last, a fixed signature, and its inverted position within the key."""
        cdef size_t preceding_high_bytes = self.high_bytes if self.high_end == out.used else 0
        cdef size_t size = NONE_HIGH_BYTES - min(preceding_high_bytes, <size_t>NONE_HIGH_BYTES - 8)
        memset(reserve_scratch(out, size), 0xFF, size)
        out.used += size
        out.put(<const uint8_t *>SIGNATURE, SIGNATURE_BYTES)
        self.nones += 1
        return put_number(~(self.begun - 1), 4, out)

    cdef bint put_other(self, char kind, object key, Scratch out) except -1:
        """Appends a float, bool, Decimal, date or time. Returns False if it does not have the type letter ``kind``."""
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
            self.has_other_forms |= kind in (c"t", c"z", c"h")  # equal times may differ in zone or fold
            return kind and put_temporal(key, out) == kind
        return True

    cdef object decode(self, const uint8_t *key, size_t size):
        """Returns the key that these bytes encode.

        Raises:
            CorruptionError: the bytes do not encode a key of this type.
        """
        cdef const uint8_t *cursor = key
        self.letter = self.letters
        self.begun = 0
        decoded = self.get(&cursor, key + size)
        if cursor != key + size:
            raise CorruptionError(
                f"corrupt intermediate data: a key of {size} bytes is not of type {show_kinds(self.kinds)}"
            )
        return decoded

    @cython.final
    cdef object get(self, const uint8_t **cursor, const uint8_t *end):
        """Decodes and returns the next key or tuple element, advancing in both the bytes and the type code."""
        cdef char kind = self.letter[0]
        cdef uint64_t word
        cdef double number
        if not kind:
            raise CorruptionError("cannot decode a key: the key type is unknown")
        self.letter += 1
        self.begun += 1
        if cursor[0] < end and cursor[0][0] == 0xFF and self.get_none(cursor, end):
            self.letter = tuple_end(self.letter) if kind == c"(" else self.letter
            return None
        if kind in (c"b", c"s"):
            return self.get_text(kind, cursor, end)
        if kind == c"(":
            return self.get_elements(cursor, end)
        if kind == c"i":
            return <int64_t>(get_number(cursor, end, 8) ^ <uint64_t>1 << 63)
        if kind == c"f":
            word = get_number(cursor, end, 8)
            word ^= <uint64_t>1 << 63 if word >> 63 else ~<uint64_t>0
            memcpy(&number, &word, 8)
            return number
        if kind == c"?":
            return get_number(cursor, end, 1) != 0
        if kind == c"n":
            raise CorruptionError(
                "corrupt intermediate data: a key has a value in a position that was None in all encoded keys"
            )
        try:
            return get_decimal(cursor, end) if kind == c"m" else get_temporal(kind, cursor, end)
        except (ArithmeticError, ValueError):
            raise CorruptionError(
                f"corrupt intermediate data: a key is not of type {show_kinds(self.kinds)}"
            ) from None

    cdef bint get_none(self, const uint8_t **cursor, const uint8_t *end) except -1:
        """Consumes an encoded None and returns True, or returns False if the next value only starts like None."""
        cdef const uint8_t *after = cursor[0]
        while after < end and after[0] == 0xFF:
            after += 1
        if after - cursor[0] < 8 or end - after < SIGNATURE_BYTES + 4 or memcmp(after, SIGNATURE, SIGNATURE_BYTES):
            return False
        after += SIGNATURE_BYTES
        if get_number(&after, end, 4) != <uint32_t>~(self.begun - 1):
            return False
        cursor[0] = after
        return True

    cdef object get_text(self, char kind, const uint8_t **cursor, const uint8_t *end):
        """Decodes bytes or a str, which is terminated inside a tuple and otherwise fills the whole key."""
        cdef const char *text = <const char *>cursor[0]
        cdef Py_ssize_t size = end - cursor[0]
        if self.begun > 1:
            element = get_ended_text(cursor, end)
            if kind == c"b":
                return element
            text = PyBytes_AS_STRING(element)
            size = PyBytes_GET_SIZE(element)
        else:
            cursor[0] = end
        if kind == c"b":
            return PyBytes_FromStringAndSize(text, size)
        try:
            return str_of(<const uint8_t *>text, size, NULL)
        except UnicodeDecodeError as error:
            raise CorruptionError(f"corrupt intermediate data: a key is not UTF-8: {error}") from None

    cdef tuple get_elements(self, const uint8_t **cursor, const uint8_t *end):
        """Decodes a tuple, which may end early if the type code marks its remaining elements as optional."""
        cdef bint may_end = False
        cdef bint is_outermost = self.begun == 1
        cdef const uint8_t *start = cursor[0]
        cdef list elements = []
        while self.letter[0] != c")":
            if self.letter[0] == c"|":
                may_end = True
                self.letter += 1
            if may_end and cursor[0] == end:
                break
            if is_outermost and self.descending is not None and self.descends(len(elements)):
                elements.append(self.get_inverted(cursor, end))
            else:
                elements.append(self.get(cursor, end))
            if is_outermost and len(elements) == 1:
                self.first_size = cursor[0] - start
            if is_outermost and self.descending is not None:
                # Skip ELEMENT_END.
                get_number(cursor, end, 1)
        self.letter = tuple_end(self.letter)
        return tuple(elements)

    cdef bint descends(self, Py_ssize_t index) except -1:
        return index < len(self.descending) and self.descending[index]

    cdef object get_inverted(self, const uint8_t **cursor, const uint8_t *end):
        """Decodes a descending element. Its size is unknown in advance, so all remaining bytes are inverted."""
        self.inverted.used = 0
        self.inverted.put(cursor[0], end - cursor[0])
        invert(self.inverted, 0)
        cdef const uint8_t *copy = self.inverted.bytes
        element = self.get(&copy, copy + self.inverted.used)
        cursor[0] += copy - self.inverted.bytes
        return element


cdef object surrogate_error(str key):
    return ValueError(f"a key with a lone surrogate, which UTF-8 has no form for: {key[:100]!r}")


cdef object large_int_error(object key):
    return ValueError(f"a key outside of int64: an int of {key.bit_length()} bits; write str(key)")


cdef inline const char *tuple_end(const char *letter) noexcept:
    """Returns the position in a type code after the ``)`` that closes the tuple containing ``letter``."""
    cdef int depth = 1
    while depth and letter[0]:
        depth += (letter[0] == c"(") - (letter[0] == c")")
        letter += 1
    return letter


cdef bint is_none_key(const uint8_t *key, size_t size) noexcept:
    """Returns whether these bytes, which may have a partition prefix, encode the key None."""
    cdef size_t tail = SIGNATURE_BYTES + 4
    return size >= NONE_HIGH_BYTES + tail and not memcmp(key + size - tail, SIGNATURE, SIGNATURE_BYTES) and (
        not memcmp(key + size - 4, b"\xff\xff\xff\xff", 4))


cdef size_t count_signatures(const uint8_t *key, size_t size) except? 0:
    """Returns how often the byte sequence that identifies None occurs in an encoded key."""
    return (<const char *>key)[:size].count(b"\xff" * 8 + <bytes>SIGNATURE)


@cython.final
cdef class ValueCodec:
    """Encodes and decodes values.

    Args:
        dumps, loads: the functions that pickle and unpickle values without a native encoding.
        small_pickles: whether to use :mod:`mrcore.kernels.python.small_pickles` instead where possible.
    """

    def __init__(self, dumps, loads, *, bint small_pickles=True):
        self.has_small_pickles = small_pickles
        self.dumps = dumps
        self.loads = loads

    cdef int encode(self, object value, Scratch out) except -1:
        """Appends the encoding of a value. If ``dumps`` raises, the codec must not be used again."""
        cdef const char *text
        cdef Py_ssize_t i, size
        cdef int kind_number
        cdef int64_t number = 0
        cdef uint8_t[SHORT_UTF8_BYTES] utf8_buffer
        if put_plain_number(value, out):
            return 0
        cdef type kind = type(value)
        cdef uint8_t *cursor = reserve_scratch(out, 16)
        if kind is int:
            put_tagged(out, LARGE_INT, value.to_bytes(value.bit_length() // 8 + 1, "little", signed=True))
        elif kind is str:
            text = short_utf8_of(value, &size, utf8_buffer)
            if text == NULL:
                return put_tagged(out, STR, value.encode("utf-8", "surrogatepass"))
            cursor[0] = STR
            out.used = mr_varint_put(cursor + 1, size) - out.bytes
            append(out, text, size)
        elif kind is bytes:
            put_tagged(out, BYTES, value)
        elif (kind is tuple or kind is State) and self.depth < DEPTH_MAX:
            self.depth += 1
            cursor[0] = TUPLE if kind is tuple else STATE
            out.used = mr_varint_put(cursor + 1, PyTuple_GET_SIZE(value)) - out.bytes
            for i in range(PyTuple_GET_SIZE(value)):
                if not put_plain_number(<object>PyTuple_GET_ITEM(value, i), out):
                    self.encode(<object>PyTuple_GET_ITEM(value, i), out)
            self.depth -= 1
        elif value is None:
            cursor[0] = NONE
            out.used += 1
        elif kind is bool:
            cursor[0] = TRUE if value else FALSE
            out.used += 1
        elif kind is list or kind is dict:
            self.put_pickle(value, out)
        else:
            kind_number = count_of(value, &number)
            if kind_number < 0:
                return put_tagged(out, PICKLE, self.dumps(value))
            cursor[0] = COUNTED + kind_number
            out.used = mr_varint_put(cursor + 1, mr_zigzag(number)) - out.bytes
        return 0

    cdef int put_pickle(self, object value, Scratch out) except -1:
        """Appends a list or dict as a pickle, using the native pickler if it is small and simple."""
        # Leave 3 bytes for the tag and length, then close the gap once the length is known.
        cdef uint8_t *start = reserve_scratch(out, 3 + SMALL_PICKLE_BYTES)
        cdef size_t size = dump_small(value, start + 3) if self.has_small_pickles else 0
        if not size:
            return put_tagged(out, PICKLE, self.dumps(value))
        start[0] = PICKLE
        cdef uint8_t *body = mr_varint_put(start + 1, size)
        memmove(body, start + 3, size)
        out.used = body + size - out.bytes
        return 0

    cdef object decode(self, const uint8_t **cursor, const uint8_t *end):
        """Decodes and returns the next value, advancing the read position past it.

        The caller must have checked with :func:`value_end` that the value is complete.

        Raises:
            CorruptionError: text is not UTF-8, or tuples are nested too deeply.
        """
        cdef const uint8_t *body = cursor[0]
        cdef uint8_t tag = body[0]
        cdef uint64_t number = 0
        cdef double real
        cursor[0] += 1
        if tag <= TRUE:
            return None if tag == NONE else tag == TRUE
        if tag == FLOAT:
            memcpy(&real, cursor[0], 8)
            cursor[0] += 8
            return real
        cursor[0] = mr_varint_get(cursor[0], end, &number)
        if tag == INT:
            return mr_unzigzag(number)
        if tag > STATE:
            return object_of(<mr_type>(tag - COUNTED), mr_unzigzag(number))
        if tag == TUPLE or tag == STATE:
            items = self.elements(number, cursor, end)
            return items if tag == TUPLE else State(items)
        body = cursor[0]
        cursor[0] += number
        if tag == STR:
            try:
                return str_of(body, number, "surrogatepass")
            except UnicodeDecodeError as error:
                raise CorruptionError(f"corrupt intermediate data: a str is not UTF-8: {error}") from None
        if tag == PICKLE and self.has_small_pickles:
            container = load_small(body, number)
            if container is not None:
                return container
        data = PyBytes_FromStringAndSize(<const char *>body, number)
        if tag == LARGE_INT:
            return int.from_bytes(data, "little", signed=True)
        return data if tag == BYTES else self.loads(data)

    cdef tuple elements(self, Py_ssize_t count, const uint8_t **cursor, const uint8_t *end):
        """Decodes the next ``count`` values, and returns them as a tuple."""
        cdef Py_ssize_t i
        cdef uint64_t zigzag = 0
        if self.depth >= DEPTH_MAX:  # the encoder pickles deeper tuples; corrupt data must not overflow the stack
            raise CorruptionError(f"an encoded value has tuples nested more than {DEPTH_MAX} deep")
        self.depth += 1
        try:
            items = PyTuple_New(count)
            for i in range(count):
                if cursor[0][0] == INT:  # inline the most common element type
                    cursor[0] = mr_varint_get(cursor[0] + 1, end, &zigzag)
                    element = mr_unzigzag(zigzag)
                else:
                    element = self.decode(cursor, end)
                Py_INCREF(element)
                PyTuple_SET_ITEM(items, i, element)
        finally:
            self.depth -= 1
        return items


cdef inline bint put_plain_number(object value, Scratch out) except -1:
    """Appends an int64 or a float. Returns False for any other value."""
    cdef int overflow = 0
    cdef int64_t number
    cdef double real
    cdef uint8_t *cursor
    if type(value) is int:
        number = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow:
            put_int_value(out, number)
        return not overflow
    if type(value) is not float:
        return False
    real = PyFloat_AS_DOUBLE(value)
    cursor = reserve_scratch(out, 9)
    cursor[0] = FLOAT
    memcpy(cursor + 1, &real, 8)
    out.used += 9
    return True


cdef int put_int_value(Scratch out, int64_t number) except -1:
    cdef uint8_t *cursor = reserve_scratch(out, 16)
    cursor[0] = INT
    out.used = mr_varint_put(cursor + 1, mr_zigzag(number)) - out.bytes
    return 0


cdef int put_tagged(Scratch out, uint8_t tag, bytes data) except -1:
    """Appends a tag, the length of ``data`` as a varint, and ``data``."""
    reserve_scratch(out, 16)[0] = tag
    out.used = mr_varint_put(out.bytes + out.used + 1, PyBytes_GET_SIZE(data)) - out.bytes
    return append(out, PyBytes_AS_STRING(data), PyBytes_GET_SIZE(data))


cdef const uint8_t *value_end(const uint8_t *cursor, const uint8_t *end) noexcept:
    """Returns the position after the encoded value at ``cursor``, or NULL if it is incomplete or invalid."""
    cdef uint64_t number = 0
    cdef uint64_t values_left = 1
    cdef uint8_t tag
    while values_left:
        values_left -= 1
        if cursor >= end:
            return NULL
        tag = cursor[0]
        cursor += 1
        if tag <= TRUE:
            continue
        if tag == FLOAT:
            if end - cursor < 8:
                return NULL
            cursor += 8
            continue
        if tag > LAST:
            return NULL
        cursor = mr_varint_get(cursor, end, &number)
        if cursor == NULL:
            return NULL
        if tag == TUPLE or tag == STATE:
            if number > <uint64_t>(end - cursor):  # an element takes at least one byte
                return NULL
            values_left += number
        elif tag != INT and tag < STATE:
            if number > <uint64_t>(end - cursor):
                return NULL
            cursor += number
    return cursor


def encode_key(key, str kinds=""):
    """Returns a key's encoding and its type code. Raises the same errors as :class:`KeyCodec`."""
    codec = KeyCodec(kinds)
    return codec.bytes_of(key), codec.type


def decode_key(bytes data not None, str kinds not None):
    """Returns the key that these bytes encode."""
    return KeyCodec(kinds).key_of(data)


def encode_values(values, dumps):
    """Returns the concatenated encodings of the values."""
    cdef Scratch out = Scratch()
    cdef ValueCodec codec = ValueCodec(dumps, None, small_pickles=False)
    for value in values:
        codec.encode(value, out)
    return PyBytes_FromStringAndSize(<const char *>out.bytes, out.used)


def decode_values(const uint8_t[::1] data not None, loads):
    """Decodes concatenated values, and returns them as a list.

    Raises:
        CorruptionError: the bytes do not encode values.
    """
    cdef ValueCodec codec = ValueCodec(None, loads, small_pickles=False)
    cdef const uint8_t *cursor = &data[0] if data.shape[0] else NULL
    cdef const uint8_t *end = cursor + data.shape[0]
    values = []
    while cursor < end:
        if value_end(cursor, end) == NULL:
            raise CorruptionError(
                f"corrupt intermediate data: a value at byte {data.shape[0] - (end - cursor)} does not parse"
            )
        values.append(codec.decode(&cursor, end))
    return values
