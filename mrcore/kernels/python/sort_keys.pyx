# cython: language_level=3
"""Builds normalized keys, bytes that compare as Python values do, for joins and for sorts by a key function.

Unlike the keys of :mod:`mrcore.kernels.python.codec`, they are never decoded. Equal values of different types, such as
1 and 1.0, can therefore share an encoding, and subclasses need not be preserved::

    key    := 10 number | 20 str | 21 bytes | 40 key* 00 (tuple) | 41 key* 00 (list) | FE (None)
            | the letter of a date, datetime, time or timedelta, and its bytes
    number := the nearest float, and 01 if that is exact
            | the nearest float, 00 if the number is less or 02 if it is more, and the number as a Decimal

:mod:`mrcore.kernels.python.key_scalars` encodes the scalars. A descending key has all bytes inverted, except the tag of
None.
"""
from cpython.bytes cimport PyBytes_AS_STRING, PyBytes_GET_SIZE
from cpython.float cimport PyFloat_AS_DOUBLE

from mrcore.kernels.base cimport _c
from mrcore.kernels.base._c cimport int64_t, uint8_t
from mrcore.kernels.base.memory cimport Scratch
from mrcore.kernels.python.key_scalars cimport (
    invert, nan_error, put_decimal, put_double, put_ended_text, put_number, put_temporal,
)

from datetime import date, datetime, timedelta
from decimal import Decimal

from mrcore.kernels.python.key_types import KeyTypeError, is_missing, is_of_pandas, no_key_error, numpy_kind

cdef enum:
    END = 0x00, NUMBER = 0x10, STR = 0x20, BYTES = 0x21, TUPLE = 0x40, LIST = 0x41, NONE = 0xFE
    LESS = 0, EXACT = 1, MORE = 2
    DEPTH_MAX = 100  # maximum nesting of tuples and lists

cdef int64_t EXACT_INT_MAX = 1 << 53

# The base classes whose subclasses may occur in a key, each with a function that converts to the exact base type.
cdef tuple BASES = (
    (tuple, lambda value: tuple(tuple.__iter__(value))), (list, list.copy), (int, int.__index__),
    (float, float.__float__), (str, str.__str__), (bytes, bytes.__bytes__), (bytearray, bytes), (Decimal, Decimal),
    (datetime, lambda value: datetime.combine(datetime.date(value), datetime.timetz(value))),
    (date, lambda value: date(value.year, value.month, value.day)), (timedelta, timedelta.__pos__),
)


def sort_key(value, bint descending=False):
    """Returns bytes that sort as the value does, and that are equal for equal values.

    None sorts after all other values, even if descending. Types that Python cannot compare are ordered by type.
    Datetimes with a zone compare as instants. No key is a prefix of another key.

    Args:
        value: None, a number, text, a date or time, or a tuple or list of these; a subclass that compares as its base
            does; or a scalar of NumPy or pandas.

    Raises:
        KeyTypeError: a value has an unsupported type.
        ValueError: a value is NaN.
    """
    cdef Scratch out = Scratch.__new__(Scratch)
    put_key(value, out, NONE ^ 0xFF if descending else NONE, 0)
    if descending:
        invert(out, 0)
    return (<const char *>out.bytes)[:out.used]


cdef int put_key(object value, Scratch out, uint8_t none_tag, int depth) except -1:
    """Appends a type tag and the order-preserving encoding of a value, recursing into tuples and lists."""
    cdef type kind = type(value)
    cdef const char *text
    cdef Py_ssize_t size
    cdef size_t start = out.used
    cdef char letter
    if kind is str:
        put_number(STR, 1, out)
        try:
            text = _c.PyUnicode_AsUTF8AndSize(value, &size)
        except UnicodeEncodeError:
            value = (<str>value).encode("utf-8", "surrogatepass")  # preserves code point order
            text = PyBytes_AS_STRING(value)
            size = PyBytes_GET_SIZE(value)
        return put_ended_text(<const uint8_t *>text, size, out)
    if kind is bytes:
        put_number(BYTES, 1, out)
        return put_ended_text(<const uint8_t *>PyBytes_AS_STRING(value), PyBytes_GET_SIZE(value), out)
    if kind is int or kind is float or kind is bool or kind is Decimal:
        put_number(NUMBER, 1, out)
        return put_real(value, out)
    if kind is tuple or kind is list:
        if depth >= DEPTH_MAX:
            raise KeyTypeError(f"a key with tuples nested more than {DEPTH_MAX} deep")
        put_number(TUPLE if kind is tuple else LIST, 1, out)
        for element in value:
            put_key(element, out, none_tag, depth + 1)
        return put_number(END, 1, out)
    # For a date or time, this tag is a placeholder that its type letter replaces.
    put_number(none_tag, 1, out)
    if value is None:
        return 0
    letter = put_temporal(value, out)
    if letter:
        out.bytes[start] = letter
        return 0
    out.used = start
    return put_key(plain_value(value), out, none_tag, depth)


cdef int put_real(object value, Scratch out) except -1:
    """Appends an int, bool, float or Decimal so that all numeric types sort together.

    The encoding is the nearest float, followed by the exact value as a tie-breaker if the float is inexact.
    """
    cdef int overflow = 0
    cdef int64_t integer
    cdef double nearest
    if type(value) is float:
        nearest = PyFloat_AS_DOUBLE(value)
        if nearest != nearest:
            raise nan_error()
        put_double(nearest, out)
        return put_number(EXACT, 1, out)
    if isinstance(value, int):
        integer = _c.PyLong_AsLongLongAndOverflow(value, &overflow)
        if not overflow and -EXACT_INT_MAX <= integer <= EXACT_INT_MAX:
            put_double(<double>integer, out)
            return put_number(EXACT, 1, out)
        value = Decimal(value)  # float() of a huge Decimal is infinite, whereas that of an int raises
    elif value.is_nan():
        raise nan_error()
    nearest = float(value)
    put_double(nearest, out)
    rounded = Decimal.from_float(nearest)
    if value == rounded:
        return put_number(EXACT, 1, out)
    put_number(LESS if value < rounded else MORE, 1, out)
    return put_decimal(value, out)


cdef object plain_value(object value):
    """Converts a subclass instance or library scalar to an equal value of a supported type, or raises KeyTypeError."""
    kind = type(value)
    for base, convert in BASES:
        if isinstance(value, base) and kind.__eq__ is base.__eq__ and kind.__lt__ is base.__lt__:
            return convert(value)
    plain = None if is_missing(value) else library_value(value)
    if plain is None or type(plain) is kind:  # item() of a long double is again a long double
        raise no_key_error(value)
    return plain


cdef object library_value(object value):
    """Returns the Python value equal to a NumPy or pandas scalar, or None if there is none, as with nanoseconds."""
    letter = numpy_kind(value)
    if letter in ("M", "m"):  # convert to one unit, because NumPy can compare days with seconds
        plain = value.astype(f"{letter}8[us]").item()
        return plain if type(plain) is not int and type(value)(plain) == value else None
    if letter:
        return value.item() if letter in "biufSU" else None
    if is_of_pandas(value) and isinstance(value, datetime):
        return None if value.nanosecond else value.to_pydatetime()
    if is_of_pandas(value) and isinstance(value, timedelta):
        return None if value.nanoseconds else value.to_pytimedelta()
    return None
