# cython: language_level=3
"""Parses and formats int64 and float64 values as decimal text.

Native loops call the functions of ``csrc/values/mr_number.h`` directly; this module exposes them to Python. The results
match ``int()``, ``float()``, ``str()`` and ``repr()``, except that surrounding whitespace and underscores are rejected.
"""
from array import array

from cpython.bytes cimport PyBytes_FromStringAndSize

from mrcore.kernels.base._c cimport int64_t, mr_status, uint8_t, uint64_t
from mrcore.kernels.values cimport _c

BEFORE = 16  # parse_ints() and parse_floats() need this many bytes of text before each number

ctypedef fused number:
    int64_t
    double


cdef int check(mr_status status, bytes text) except -1:
    """Raises OverflowError or ValueError if ``status`` shows that parsing ``text`` failed."""
    if status == _c.MR_OVERFLOW:
        raise OverflowError(f"{text[:40]!r} is out of range")
    if status != _c.MR_OK:
        raise ValueError(f"{text[:40]!r} is not a number of this type")
    return 0


def parse_int(bytes text not None):
    """Parses ``text`` as a decimal integer.

    Raises:
        ValueError: the text is not an integer.
        OverflowError: the integer does not fit in int64.
    """
    cdef int64_t value = 0
    check(_c.mr_int64_parse(text, len(text), &value), text)
    return value


def parse_float(bytes text not None):
    """Parses ``text`` as a decimal number, and returns the nearest float.

    Raises:
        ValueError: the text is not a number.
        OverflowError: the number is finite but rounds to infinity, which ``float()`` would return.
    """
    cdef double value = 0
    check(_c.mr_float64_parse(text, len(text), &value), text)
    return value


cdef inline mr_status parse_one(const uint8_t *text, size_t size, bint words, number *value) noexcept nogil:
    """Parses one int64 or double into ``value``. ``words`` selects the code for machines without SSE2."""
    if number is int64_t:
        if words:
            return _c.MR_OK if _c.mr_int64_read_word(text, size, value) else _c.mr_int64_parse(text, size, value)
        return _c.mr_int64_parse_before(text, size, value)
    else:
        if words:
            return _c.MR_OK if _c.mr_float64_read_word(text, size, value) else _c.mr_float64_parse(text, size, value)
        return _c.mr_float64_parse_before(text, size, value)


cdef int parse_all(bytes text, const uint64_t[::1] starts, const uint64_t[::1] ends, bint words,
                   number[::1] values) except -1:
    """Parses each ``text[starts[i]:ends[i]]`` into ``values[i]``, and raises for the first invalid number."""
    cdef size_t n = values.shape[0]
    cdef size_t min_start = BEFORE
    cdef size_t size = len(text)
    cdef size_t i
    cdef const uint8_t *base = text
    cdef mr_status status = _c.MR_OK
    if <size_t>starts.shape[0] != n:
        raise ValueError(
            f"expected as many start offsets as end offsets, got {starts.shape[0]} starts and {n} ends"
        )
    for i in range(n):
        if not min_start <= starts[i] <= ends[i] <= size:
            raise ValueError(
                f"number {i} is from {starts[i]} to {ends[i]} of {size} bytes, but must be inside the text and start "
                f"at offset {BEFORE} or later"
            )
    with nogil:
        for i in range(n):
            status = parse_one(base + starts[i], ends[i] - starts[i], words, &values[i])
            if status != _c.MR_OK:
                break
    return check(status, text[starts[i]:ends[i]]) if n else 0


def parse_ints(bytes text not None, const uint64_t[::1] starts not None, const uint64_t[::1] ends not None,
               bint words=False):
    """Returns the integers ``text[starts[i]:ends[i]]`` as ``array("q")``. No start may be below :data:`BEFORE`.

    Args:
        words: whether to use the code for machines without SSE2.

    Raises:
        ValueError, OverflowError: as in :func:`parse_int`, for the first invalid number.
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
