"""The column types, and conversions between their native values and Python objects.

Dates, timestamps, decimals and bools are stored as an int64: days since 1970, microseconds since 1970, the unscaled
value, and 0 or 1 (``csrc/values/mr_value.h``). In Python they are ``datetime.date``, a naive ``datetime.datetime``, a
``decimal.Decimal`` with the scale of its type, and ``bool``. Values of type ``binary`` are ``bytes``.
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
"""The names of the column types, indexed by their number in ``mr_column.h``."""
DECIMALS = TYPES[_c.MR_TYPE_DECIMAL:_c.MR_TYPE_BINARY]
"""The names of the decimal types, indexed by their scale."""

cdef dict type_ids = {name: number for number, name in enumerate(TYPES)}
# Native code only passes the text of Parquet's wide types (mrcore.formats.row_form) through, so treat them as JSON.
type_ids.update(dict.fromkeys(["uint64", "uuid", *[f"decimal(38,{scale})" for scale in range(39)]], type_ids["json"]))


cdef int number_of_type(str name) except -1:
    """Returns the ``mr_type`` for the name of a column type. Raises ValueError if the name is unknown."""
    type_id = type_ids.get(name)
    if type_id is None and ":" in name:  # an encoded type; see mrcore.kernels.values.cell_types
        return _c.MR_TYPE_JSON if name == "json:text" else _c.MR_TYPE_BINARY
    if type_id is None:
        raise ValueError(f"unknown column type {name!r}")
    return type_id


cdef object object_of(mr_type kind, int64_t value):
    """Converts the int64 of an int, bool, decimal, date or timestamp column to a Python object.

    Raises:
        OverflowError: the date is outside Python's range.
    """
    cdef uint8_t text[24]
    cdef mr_date date
    cdef int64_t day, time_of_day, text_size
    if kind == _c.MR_TYPE_INT:
        return value
    if kind == _c.MR_TYPE_BOOL:
        return value != 0
    if _c.mr_type_is_decimal(kind):
        text_size = _c.mr_decimal_format(value, _c.mr_type_scale(kind), text)
        return Decimal((<const char *>text)[:text_size].decode())
    day = value if kind == _c.MR_TYPE_DATE else _c.mr_time_day(value)
    if not _c.MR_DATE_MIN <= day <= _c.MR_DATE_MAX:
        raise OverflowError(f"a date out of Python's range: {abs(day) // 366} years from 1970 or more")
    date = _c.mr_date_of(day)
    if kind == _c.MR_TYPE_DATE:
        return date_new(<int>date.year, date.month, date.day)
    time_of_day = value - day * _c.MR_DAY_US
    return datetime_new(
        <int>date.year, date.month, date.day, <int>(time_of_day // 3600000000), <int>(time_of_day // 60000000 % 60),
        <int>(time_of_day // 1000000 % 60), <int>(time_of_day % 1000000), None,
    )


cdef int unscale_decimal(object value, int64_t *unscaled) except -2:
    """Stores a Decimal's unscaled value in ``unscaled``, and returns the ``mr_type`` for its scale.

    Returns -1 for NaN, infinity, negative zero, a scale outside 0 to 18, or a value that does not fit in int64.
    """
    cdef uint64_t magnitude = 0, magnitude_max
    cdef int digit
    sign, digits, exponent = value.as_tuple()
    if type(exponent) is not int or not -18 <= exponent <= 0 or len(digits) > 19 or (sign and digits == (0,)):
        return -1
    magnitude_max = (<uint64_t>1 << 63) - (0 if sign else 1)
    for digit in digits:
        if magnitude > (magnitude_max - digit) // 10:
            return -1
        magnitude = magnitude * 10 + digit
    unscaled[0] = <int64_t>(0 - magnitude if sign else magnitude)
    return _c.MR_TYPE_DECIMAL - <int>exponent


cdef int count_of(object value, int64_t *count) except -2:
    """Stores the int64 form of a date, naive datetime or Decimal in ``count``, and returns its ``mr_type``.

    Returns -1 for any other value, and for one that a column cannot hold exactly.
    """
    cdef mr_date date
    cdef int64_t seconds
    if type(value) is Decimal:
        return unscale_decimal(value, count)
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
    """Returns the Python object for the int64 ``count`` in a column of type ``kind``."""
    return object_of(<mr_type>number_of_type(kind), count)


def counted(value):
    """Returns ``(column type, int64 form)`` of a date, datetime or Decimal, or None if no column can hold it."""
    cdef int64_t count = 0
    cdef int kind = count_of(value, &count)
    return None if kind < 0 else (TYPES[kind], count)


def read_value(str kind not None, bytes text not None):
    """Parses ``text`` as a value of type ``kind``, as the readers of text files do.

    Raises:
        ValueError: the text is not a valid value, or the type is not supported here.
    """
    cdef int type_id = number_of_type(kind)
    cdef int64_t value = 0
    cdef mr_string string = mr_string(<const uint8_t *><const char *>text, len(text))
    if type_id == _c.MR_TYPE_BINARY:
        return text
    if not _c.mr_type_is_int_backed(<mr_type>type_id):
        raise ValueError(f"read_value() does not support the type {kind}")
    if _c.mr_value_parse(<mr_type>type_id, string, &value):
        raise ValueError(f"not a valid {kind}: {text.decode(errors='replace')!r}")
    return object_of(<mr_type>type_id, value)


def read_time(str kind not None, bytes text not None, bytes form not None):
    """Parses a date or timestamp in the format ``form`` (``csrc/values/mr_time.h``). Returns None if it is invalid.

    An empty format accepts the common spellings. With those, the kind ``date`` allows no time of day, whereas ``day``
    accepts any timestamp and returns its date.
    """
    cdef int64_t value = 0
    cdef _c.mr_time_kind time_kind = <_c.mr_time_kind><int>("timestamp", "date", "day").index(kind)
    cdef const uint8_t *data = <const uint8_t *><const char *>text
    if form:
        if _c.mr_time_parse(data, len(text), form, time_kind, &value):
            return None
    elif _c.mr_time_parse_common(data, len(text), 0, time_kind, &value):
        return None
    return object_of(_c.MR_TYPE_TIMESTAMP if kind == "timestamp" else _c.MR_TYPE_DATE, value)


def read_clamped_time(str kind not None, bytes text not None, bytes order not None):
    """Parses a time like :func:`read_time` with a day/month order, but clamps it to the years 1 to 9999.

    ``infinity`` and ``-infinity`` give the last and the first value of the type.
    """
    cdef int64_t value = 0
    cdef _c.mr_time_kind time_kind = <_c.mr_time_kind><int>("timestamp", "date", "day").index(kind)
    cdef const uint8_t *data = <const uint8_t *><const char *>text
    if _c.mr_time_parse_clamped(data, len(text), (<const char *>order)[0], time_kind, &value):
        return None
    return object_of(_c.MR_TYPE_TIMESTAMP if kind == "timestamp" else _c.MR_TYPE_DATE, value)


def dicts_of(tuple names not None, list columns not None):
    """Returns rows as a list of dicts, given the list of each column's values."""
    cdef Py_ssize_t row, column
    cdef Py_ssize_t width = len(names)
    cdef Py_ssize_t rows = len(columns[0]) if columns else 0
    cdef dict row_dict
    if len(columns) != width or any([len(values) != rows for values in columns]):
        raise ValueError(
            f"expected one name per column and columns of equal length, got {width} names for {len(columns)} columns"
        )
    row_dicts = []
    for row in range(rows):
        row_dict = {}
        for column in range(width):
            row_dict[names[column]] = (<list?>columns[column])[row]
        row_dicts.append(row_dict)
    return row_dicts
