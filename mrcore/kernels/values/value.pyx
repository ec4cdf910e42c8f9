"""The types of columns, and their values as Python objects.

Dates, timestamps, decimals and truth values are an int64 that counts days, microseconds, units of the last place, or
what is true (``csrc/values/mr_value.h``). In Python they are ``datetime.date``, a ``datetime.datetime`` without a zone,
a ``decimal.Decimal`` with as many places as its type says, and ``bool``. Values of type ``binary`` are ``bytes``.
"""
from cpython.datetime cimport (
    date_new, datetime_new, import_datetime, PyDate_CheckExact, PyDateTime_CheckExact, date_year, date_month,
    date_day, datetime_hour, datetime_minute, datetime_second, datetime_microsecond,
)

from mrcore.kernels.base._c cimport int64_t, mr_string, mr_type, uint8_t, uint64_t
from mrcore.kernels.values cimport _c
from mrcore.kernels.values._c cimport mr_date

from decimal import Decimal

import_datetime()

TYPES = ("int", "float", "string", "bool", "json", "date", "timestamp", *[f"decimal({scale})" for scale in range(19)],
         "binary")
"""The names, by their number in ``mr_column.h``."""
DECIMALS = TYPES[_c.MR_TYPE_DECIMAL:_c.MR_TYPE_BINARY]
"""Those of decimals, by their number of places."""

cdef dict numbers = {name: number for number, name in enumerate(TYPES)}
# Of the wide types of Parquet (mrcore.formats.row_form), native code only passes on the text.
numbers.update(dict.fromkeys(["uint64", "uuid", *[f"decimal(38,{scale})" for scale in range(39)]], numbers["json"]))


cdef int number_of_type(str name) except -1:
    found = numbers.get(name)
    if found is None and ":" in name:  # of cells; see mrcore.kernels.values.cell_types
        return _c.MR_TYPE_JSON if name == "json:text" else _c.MR_TYPE_BINARY
    if found is None:
        raise ValueError(f"no type {name!r}")
    return found


cdef object object_of(mr_type kind, int64_t value):
    """Returns the object of a value that is neither text nor a float.

    Raises:
        OverflowError: Python has no such date.
    """
    cdef uint8_t text[24]
    cdef mr_date date
    cdef int64_t day, left
    if kind == _c.MR_TYPE_INT:
        return value
    if kind == _c.MR_TYPE_BOOL:
        return value != 0
    if _c.mr_type_is_decimal(kind):
        day = _c.mr_decimal_format(value, _c.mr_type_scale(kind), text)
        return Decimal((<const char *>text)[:day].decode())
    day = value if kind == _c.MR_TYPE_DATE else _c.mr_time_day(value)
    if not _c.MR_DATE_MIN <= day <= _c.MR_DATE_MAX:
        raise OverflowError(f"a date out of Python's range: {abs(day) // 366} years from 1970 or more")
    date = _c.mr_date_of(day)
    if kind == _c.MR_TYPE_DATE:
        return date_new(<int>date.year, date.month, date.day)
    left = value - day * _c.MR_DAY_US
    return datetime_new(<int>date.year, date.month, date.day, <int>(left // 3600000000), <int>(left // 60000000 % 60),
                        <int>(left // 1000000 % 60), <int>(left % 1000000), None)


cdef int count_decimal(object value, int64_t *count) except -2:
    cdef uint64_t found = 0, most
    cdef int digit
    sign, digits, exponent = value.as_tuple()
    if type(exponent) is not int or not -18 <= exponent <= 0 or len(digits) > 19 or (sign and digits == (0,)):
        return -1
    most = (<uint64_t>1 << 63) - (0 if sign else 1)
    for digit in digits:
        if found > (most - digit) // 10:
            return -1
        found = found * 10 + digit
    count[0] = <int64_t>(0 - found if sign else found)
    return _c.MR_TYPE_DECIMAL - <int>exponent


cdef int count_of(object value, int64_t *count) except -2:
    """Writes what a date, datetime or Decimal counts, and returns its type; -1: no column has such a value."""
    cdef mr_date date
    cdef int64_t seconds
    if type(value) is Decimal:
        return count_decimal(value, count)
    if not PyDate_CheckExact(value) and not (PyDateTime_CheckExact(value) and value.tzinfo is None and not value.fold):
        return -1
    date.year = date_year(value)
    date.month = date_month(value)
    date.day = date_day(value)
    count[0] = _c.mr_date_days(date)
    if PyDate_CheckExact(value):
        return _c.MR_TYPE_DATE
    seconds = datetime_hour(value) * 3600 + datetime_minute(value) * 60 + datetime_second(value)
    count[0] = count[0] * _c.MR_DAY_US + seconds * 1000000 + datetime_microsecond(value)
    return _c.MR_TYPE_TIMESTAMP


def value_of(str kind not None, int64_t count):
    """Returns the value of a type that has this number."""
    return object_of(<mr_type>number_of_type(kind), count)


def counted(value):
    """Returns the type of a date, datetime or Decimal, and its number; None if no column has such a value."""
    cdef int64_t count = 0
    cdef int kind = count_of(value, &count)
    return None if kind < 0 else (TYPES[kind], count)


def read_value(str kind not None, bytes text not None):
    """Returns the value of a text as files have it.

    Raises:
        ValueError: the text is none of this type.
    """
    cdef int number = number_of_type(kind)
    cdef int64_t value = 0
    cdef mr_string string = mr_string(<const uint8_t *><const char *>text, len(text))
    if number == _c.MR_TYPE_BINARY:
        return text
    if not _c.mr_type_is_counted(<mr_type>number):
        raise ValueError(f"{kind} is another sort of type")
    if _c.mr_value_parse(<mr_type>number, string, &value):
        raise ValueError(f"no {kind}: {text.decode(errors='replace')!r}")
    return object_of(<mr_type>number, value)


def read_time(str kind not None, bytes text not None, bytes form not None):
    """Returns the date or the timestamp of a text in a format (``csrc/values/mr_time.h``); None if it is none.

    A ``date`` has no time of day in a common spelling, but a ``day`` is the date of any timestamp.
    """
    cdef int64_t value = 0
    cdef _c.mr_time_kind wanted = <_c.mr_time_kind><int>("timestamp", "date", "day").index(kind)
    cdef const uint8_t *at = <const uint8_t *><const char *>text
    if form:
        if _c.mr_time_parse(at, len(text), form, wanted, &value):
            return None
    elif _c.mr_time_parse_spelled(at, len(text), 0, wanted, &value):
        return None
    return object_of(_c.MR_TYPE_TIMESTAMP if kind == "timestamp" else _c.MR_TYPE_DATE, value)


def dicts_of(tuple names not None, list columns not None):
    """Returns rows as a list of dicts, given the list of each column's values."""
    cdef Py_ssize_t row, column
    cdef Py_ssize_t width = len(names)
    cdef Py_ssize_t rows = len(columns[0]) if columns else 0
    cdef dict made
    if len(columns) != width or any([len(one) != rows for one in columns]):
        raise ValueError(f"{width} names of {len(columns)} columns, which must have as many values each")
    found = []
    for row in range(rows):
        made = {}
        for column in range(width):
            made[names[column]] = (<list?>columns[column])[row]
        found.append(made)
    return found
