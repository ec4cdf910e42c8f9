# cython: language_level=3
"""Normalized encodings of the scalars in keys: the bytes sort as the values do, and are equal for equal values.

Shuffle keys (:mod:`mrcore.kernels.python.codec`) and sort keys (:mod:`mrcore.kernels.python.sort_keys`) are built from
them. Numbers are big-endian, and days count from 0001-01-01::

    text       its bytes, in which 00 becomes 00 FF, followed by 00 00
    float      the bits, all inverted if negative, else only the sign bit
    date       days:u32
    datetime   microseconds:u64; in UTC if it has a zone
    time       microseconds:u40
    timedelta  days + 1,000,000,000:u32, microseconds:u40
    Decimal    01 | 02 inverted magnitude | 03 | 04 magnitude | 05      -infinity, negative, 0, positive, infinity
    magnitude  power of ten of the first digit + 2^63:u64, ASCII digits without the zeros at their end, 00
"""
from cpython.datetime cimport (
    PyDate_CheckExact, PyDateTime_CheckExact, PyDelta_Check, PyDelta_CheckExact, PyTime_CheckExact, date_day,
    date_month, date_year, datetime_hour, datetime_microsecond, datetime_minute, datetime_second, import_datetime,
    time_hour, time_microsecond, time_minute, time_new, time_second, timedelta_days, timedelta_microseconds,
    timedelta_new, timedelta_seconds,
)
from libc.string cimport memchr

from mrcore.errors import CorruptionError
from mrcore.kernels.base._c cimport MR_TYPE_DATE, MR_TYPE_TIMESTAMP, int64_t, uint8_t, uint64_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.values._c cimport MR_DATE_MAX, MR_DATE_MIN, MR_DAY_US, mr_date, mr_date_days
from mrcore.kernels.values.value cimport object_of

from datetime import UTC
from decimal import Decimal

import_datetime()

cdef enum:
    DATE_BYTES = 4
    TIME_BYTES = 5
    DELTA_DAYS = 1000000000  # a bias that makes the days of every timedelta positive
    SECOND_US = 1000000
    ZEROS_MAX = 40  # a decoded Decimal with more trailing zeros than this uses an exponent

cdef enum:
    MINUS_INFINITY = 1, NEGATIVE, ZERO, POSITIVE, INFINITY


cdef uint64_t get_number(const uint8_t **cursor, const uint8_t *end, size_t size) except? 0:
    """Reads a big-endian unsigned number of ``size`` bytes, and advances ``cursor`` past it."""
    cdef uint64_t number = 0
    cdef size_t index
    if <size_t>(end - cursor[0]) < size:
        raise CorruptionError("corrupt intermediate data: an encoded key ends inside a number")
    for index in range(size):
        number = number << 8 | cursor[0][index]
    cursor[0] += size
    return number


cdef int put_ended_text(const uint8_t *text, size_t size, Scratch out) except -1:
    """Appends text with each 00 escaped as 00 FF, and the terminator 00 00, so that other values can follow."""
    cdef size_t index
    cdef uint8_t *cursor = reserve_scratch(out, size + 2)
    for index in range(size):  # most texts are too short for memchr and memcpy to pay off
        cursor[0] = text[index]
        cursor += 1
        if not text[index]:
            out.used = cursor - out.bytes
            cursor = reserve_scratch(out, size - index + 2)
            cursor[0] = 0xFF
            cursor += 1
    cursor[0] = 0
    cursor[1] = 0
    out.used = cursor + 2 - out.bytes
    return 0


cdef bytes get_ended_text(const uint8_t **cursor, const uint8_t *end):
    """Reads text up to the terminator 00 00, advances ``cursor`` past it, and returns the unescaped bytes."""
    cdef const uint8_t *first = cursor[0]
    cdef const uint8_t *nul = first
    cdef bint has_zeros = False
    while True:
        nul = <const uint8_t *>memchr(nul, 0, end - nul) if end > nul else NULL
        if nul == NULL or nul + 1 >= end or nul[1] not in (0, 0xFF):
            raise CorruptionError("corrupt intermediate data: an encoded key ends inside a string")
        if nul[1] == 0:
            break
        has_zeros = True
        nul += 2
    cursor[0] = nul + 2
    text = (<const char *>first)[:nul - first]
    return text.replace(b"\0\xff", b"\0") if has_zeros else text


cdef char put_temporal(object key, Scratch out) except -1:
    """Appends a date, datetime, time or timedelta, and returns its type letter.

    Returns 0 for any other value, including subclasses and times with a zone.

    Raises:
        ValueError: in UTC, the datetime is outside the years 1 to 9999.
    """
    cdef int64_t seconds
    if PyDate_CheckExact(key):
        put_number(days_of(key), DATE_BYTES, out)
        return c"d"
    if PyDateTime_CheckExact(key):
        return put_datetime(key, out)
    if PyDelta_CheckExact(key) or (PyDelta_Check(key) and hasattr(key, "_is_plain_timedelta")):
        seconds = timedelta_seconds(key)
        put_number(timedelta_days(key) + DELTA_DAYS, DATE_BYTES, out)
        put_number(seconds * SECOND_US + timedelta_microseconds(key), TIME_BYTES, out)
        return c"l"
    if PyTime_CheckExact(key) and key.utcoffset() is None:
        seconds = time_hour(key) * 3600 + time_minute(key) * 60 + time_second(key)
        put_number(seconds * SECOND_US + time_microsecond(key), TIME_BYTES, out)
        return c"h"
    return 0


cdef int64_t days_of(object day) noexcept:
    """Returns the number of days from 0001-01-01 to a date."""
    return mr_date_days(mr_date(date_year(day), date_month(day), date_day(day))) - MR_DATE_MIN


cdef char put_datetime(object key, Scratch out) except -1:
    """Appends a datetime as microseconds, in UTC if it has a zone. Returns ``z`` if it has, and ``t`` if not."""
    cdef int64_t seconds = datetime_hour(key) * 3600 + datetime_minute(key) * 60 + datetime_second(key)
    cdef int64_t microseconds = days_of(key) * MR_DAY_US + seconds * SECOND_US + datetime_microsecond(key)
    offset = None if key.tzinfo is None else key.utcoffset()
    if offset is not None:
        seconds = timedelta_days(offset) * 86400 + timedelta_seconds(offset)
        microseconds -= seconds * SECOND_US + timedelta_microseconds(offset)
        if not 0 <= microseconds < (MR_DATE_MAX - MR_DATE_MIN + 1) * MR_DAY_US:
            raise ValueError(f"a key outside of the years 1 to 9999 in UTC: {key}; "
                             "write key.replace(tzinfo=datetime.UTC)")
    put_number(microseconds, 8, out)
    return c"t" if offset is None else c"z"


cdef object get_temporal(char kind, const uint8_t **cursor, const uint8_t *end):
    """Reads the date or time with type letter ``kind``. Raises OverflowError or ValueError for invalid bytes."""
    cdef int64_t days, microseconds
    cdef int seconds
    if kind == c"d":
        return object_of(MR_TYPE_DATE, <int64_t>get_number(cursor, end, DATE_BYTES) + MR_DATE_MIN)
    if kind in (c"t", c"z"):
        moment = object_of(MR_TYPE_TIMESTAMP,
                           <int64_t>(get_number(cursor, end, 8) + <uint64_t>(MR_DATE_MIN * MR_DAY_US)))
        return moment if kind == c"t" else moment.replace(tzinfo=UTC)
    days = <int64_t>get_number(cursor, end, DATE_BYTES) - DELTA_DAYS if kind == c"l" else 0
    microseconds = get_number(cursor, end, TIME_BYTES)
    seconds = microseconds // SECOND_US
    if kind == c"l":
        return timedelta_new(<int>min(days, <int64_t>DELTA_DAYS), seconds, microseconds % SECOND_US)
    return time_new(seconds // 3600, seconds // 60 % 60, seconds % 60, microseconds % SECOND_US, None)


cdef int put_decimal(object key, Scratch out) except -1:
    """Appends a Decimal exactly, regardless of the context's precision. Raises ValueError for NaN."""
    cdef size_t start = out.used + 1
    cdef bytes significant
    if key.is_nan():
        raise nan_error()
    if key.is_infinite():
        return put_number(MINUS_INFINITY if key.is_signed() else INFINITY, 1, out)
    if key.is_zero():
        return put_number(ZERO, 1, out)
    is_negative, digits, _ = key.as_tuple()
    significant = bytes([c"0" + <int>digit for digit in digits]).rstrip(b"0")
    put_number(NEGATIVE if is_negative else POSITIVE, 1, out)
    put_number(<uint64_t><int64_t>key.adjusted() ^ <uint64_t>1 << 63, 8, out)
    out.put(significant, len(significant) + 1)  # the bytes object's trailing NUL is the terminator
    if is_negative:
        invert(out, start)
    return 0


cdef object get_decimal(const uint8_t **cursor, const uint8_t *end):
    """Reads a Decimal, without trailing fractional zeros. Raises ArithmeticError or ValueError for invalid bytes."""
    cdef uint64_t sign = get_number(cursor, end, 1), power
    cdef uint8_t mask = 0xFF if sign == NEGATIVE else 0, digit
    if sign == ZERO:
        return Decimal("0")
    if sign not in (NEGATIVE, POSITIVE):
        return Decimal("inf" if sign == INFINITY else "-inf")
    power = get_number(cursor, end, 8) ^ (~<uint64_t>0 if mask else 0)
    digits = []
    while True:
        digit = <uint8_t>get_number(cursor, end, 1) ^ mask
        if not digit:
            break
        digits.append(digit - c"0")
    exponent = <object><int64_t>(power ^ <uint64_t>1 << 63) + 1 - len(digits)
    if 0 < exponent <= ZEROS_MAX:
        digits += [0] * exponent
        exponent = 0
    return Decimal((1 if mask else 0, digits, exponent))


cdef void invert(Scratch out, size_t start) noexcept:
    """Inverts the bits of all bytes from ``start`` onward, which reverses their sort order."""
    cdef uint8_t *text = out.bytes
    cdef size_t index
    for index in range(start, out.used):
        text[index] ^= 0xFF


cdef object nan_error():
    return ValueError("a key that is NaN, which has no place in an order; leave it out, or write None")
