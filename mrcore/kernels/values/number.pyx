# cython: language_level=3
"""Parses int64 and float64 from decimal text, and writes them.

Native loops call the functions of ``csrc/values/mr_number.h`` directly. This module is for Python. The results are
those of ``int()``, ``float()``, ``str()`` and ``repr()``, but blanks around a number and underscores in it are refused.
"""
from array import array

from cpython.bytes cimport PyBytes_FromStringAndSize

from mrcore.kernels.base._c cimport int64_t, mr_status, uint8_t, uint64_t
from mrcore.kernels.values cimport _c

BEFORE = 16  # bytes of the text that must be before each number for parse_ints and parse_floats

ctypedef fused number:
    int64_t
    double


cdef int check(mr_status status, bytes text) except -1:
    if status == _c.MR_OVERFLOW:
        raise OverflowError(f"{text[:40]!r} is out of range")
    if status != _c.MR_OK:
        raise ValueError(f"{text[:40]!r} is not a number of this type")
    return 0


def parse_int(bytes text not None):
    """Returns the integer that ``text`` is.

    Raises:
        ValueError: it is not an integer.
        OverflowError: it is outside of int64.
    """
    cdef int64_t value = 0
    check(_c.mr_int64_parse(text, len(text), &value), text)
    return value


def parse_float(bytes text not None):
    """Returns the float that is nearest to the number that ``text`` is.

    Raises:
        ValueError: it is not a number.
        OverflowError: it is finite and rounds to an infinity, which ``float()`` would return.
    """
    cdef double value = 0
    check(_c.mr_float64_parse(text, len(text), &value), text)
    return value


cdef inline mr_status parse_one(const uint8_t *at, size_t size, bint words, number *value) noexcept nogil:
    if number is int64_t:
        if words:
            return _c.MR_OK if _c.mr_int64_read_word(at, size, value) else _c.mr_int64_parse(at, size, value)
        return _c.mr_int64_parse_before(at, size, value)
    else:
        if words:
            return _c.MR_OK if _c.mr_float64_read_word(at, size, value) else _c.mr_float64_parse(at, size, value)
        return _c.mr_float64_parse_before(at, size, value)


cdef int parse_all(bytes text, const uint64_t[::1] starts, const uint64_t[::1] ends, bint words,
                   number[::1] values) except -1:
    cdef size_t n = values.shape[0]
    cdef size_t before = BEFORE
    cdef size_t size = len(text)
    cdef size_t i
    cdef const uint8_t *first = text
    cdef mr_status status = _c.MR_OK
    if <size_t>starts.shape[0] != n:
        raise ValueError(f"{starts.shape[0]} starts and {n} ends")
    for i in range(n):
        if not before <= starts[i] <= ends[i] <= size:
            raise ValueError(f"number {i} is from {starts[i]} to {ends[i]} of {size} bytes")
    with nogil:
        for i in range(n):
            status = parse_one(first + starts[i], ends[i] - starts[i], words, &values[i])
            if status != _c.MR_OK:
                break
    return check(status, text[starts[i]:ends[i]]) if n else 0


def parse_ints(bytes text not None, const uint64_t[::1] starts not None, const uint64_t[::1] ends not None,
               bint words=False):
    """Returns the integers ``text[starts[i]:ends[i]]`` as ``array("q")``. No start may be below :data:`BEFORE`.

    Args:
        words: use the code for machines that have no SSE2.

    Raises:
        ValueError, OverflowError: as :func:`parse_int`, for the first number that is wrong.
        ValueError: an offset is out of range, or there are not as many starts as ends.
    """
    values = array("q", bytes(8 * ends.shape[0]))
    parse_all[int64_t](text, starts, ends, words, values)
    return values


def parse_floats(bytes text not None, const uint64_t[::1] starts not None, const uint64_t[::1] ends not None,
                 bint words=False):
    """Returns the floats ``text[starts[i]:ends[i]]`` as ``array("d")``; all else is as for :func:`parse_ints`."""
    values = array("d", bytes(8 * ends.shape[0]))
    parse_all[double](text, starts, ends, words, values)
    return values


def format_int(int64_t value):
    """Returns ``str(value)`` as bytes. Raises OverflowError for an integer outside of int64."""
    cdef uint8_t[_c.MR_INT64_CHARS] text
    return PyBytes_FromStringAndSize(<char *>text, _c.mr_int64_format(value, text))


def format_float(double value):
    """Returns ``repr(value)`` as bytes."""
    cdef uint8_t[_c.MR_FLOAT64_CHARS] text
    return PyBytes_FromStringAndSize(<char *>text, _c.mr_float64_format(value, text))
