"""Columns from the buffers of Apache Arrow, as its columnar format lays them out. It copies what it must.

Numbers without nulls stay where they are. This module knows addresses alone, so it needs no Arrow.
"""

from libc.string cimport memcpy

from mrcore.kernels.base._c cimport int32_t, int64_t, mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.values cimport _c
from mrcore.kernels.values.columns cimport Columns


# PLAIN: as arrow_array says. NARROW: ints have 32 bits. LARGE: offsets have 64. VIEWS: the data are views of strings,
# and the text is the list of the addresses of their buffers.
cdef enum arrow_layout:
    PLAIN = 0
    NARROW = 1
    LARGE = 2
    VIEWS = 3

LAYOUTS = ("plain", "narrow", "large", "views")

cdef enum:
    VIEW_TEXT = 12  # most bytes of a string in its view


cdef struct arrow_array:
    const uint8_t *valid   # a bit for each value, from the lowest on; NULL: there are no nulls
    const uint8_t *data    # int64, int128 of decimals, double, bits of bools, or offsets in 32 bits into the text
    const uint8_t *text
    size_t offset          # of the first value
    uint64_t *numbers      # room for the values of a batch
    const uint32_t *codes  # for each value its place among the strings; NULL: these are the values
    bint is_text           # all of these strings are UTF-8, or need not be
    arrow_layout layout


# A string of up to 12 bytes is in its view; a longer one is in the buffer of that number.
cdef struct arrow_view:
    uint32_t size
    uint32_t prefix
    uint32_t buffer
    uint32_t offset


cdef size_t count_nulls(const arrow_array *array, size_t at, size_t rows, uint8_t *null) noexcept nogil:
    cdef size_t row, found = 0
    cdef const uint8_t *valid = array.valid  # a copy, which the bytes that are written cannot alias
    for row in range(rows):
        null[row] = not valid[(at + row) >> 3] >> ((at + row) & 7) & 1
        found += null[row]
    return found


cdef size_t take_strings(const arrow_array *array, size_t at, size_t rows, mr_column *into) noexcept nogil:
    """Returns the first row whose string is not UTF-8, or the number of rows."""
    cdef const uint32_t *start = <const uint32_t *>array.data + at
    cdef const uint64_t *large = <const uint64_t *>array.data + at
    cdef const arrow_view *view = <const arrow_view *>array.data + at
    cdef bint must_check = into.type == _c.MR_TYPE_STRING
    cdef mr_string *string
    cdef size_t row
    if must_check and rows and array.layout == LARGE:  # one pass over all text is faster than a check of each string
        must_check = not is_ascii(array.text + large[0], large[rows] - large[0])
    elif must_check and rows and array.layout != VIEWS:
        must_check = not is_ascii(array.text + start[0], start[rows] - start[0])
    for row in range(rows):
        string = &into.strings[row]
        if array.layout == VIEWS:
            string.at = <const uint8_t *>&view[row].prefix
            string.size = view[row].size
            if view[row].size > VIEW_TEXT and not (into.nulls and into.null[row]):
                string.at = (<const uint8_t **>array.text)[view[row].buffer] + view[row].offset
        elif array.layout == LARGE:
            string.at = array.text + large[row]
            string.size = large[row + 1] - large[row]
        else:
            string.at = array.text + start[row]
            string.size = start[row + 1] - start[row]
        if into.nulls and into.null[row]:
            string.size = 0
        if must_check and _c.mr_utf8_valid(string.at, string.size) < string.size:
            return row
    return rows


cdef bint is_ascii(const uint8_t *text, size_t size) noexcept nogil:
    cdef uint64_t word, bits = 0
    cdef size_t index
    for index in range(size // 8):
        memcpy(&word, text + 8 * index, 8)
        bits |= word
    for index in range(size - size % 8, size):
        bits |= text[index]
    return not bits & 0x8080808080808080ULL


cdef size_t take_coded(const arrow_array *array, size_t at, size_t rows, mr_column *into) noexcept nogil:
    """Does what :func:`take_strings` does, of strings that are stored once."""
    cdef const uint32_t *start
    cdef mr_string *string
    cdef size_t row
    for row in range(rows):
        string = &into.strings[row]
        string.at = array.text
        string.size = 0
        if not (into.nulls and into.null[row]):
            start = <const uint32_t *>array.data + array.codes[at + row]
            string.at = array.text + start[0]
            string.size = start[1] - start[0]
            if not array.is_text and _c.mr_utf8_valid(string.at, string.size) < string.size:
                return row
    return rows


cdef bint are_text(const uint8_t *text, const uint32_t *start, size_t count) noexcept nogil:
    cdef size_t index, size
    for index in range(count):
        size = start[index + 1] - start[index]
        if _c.mr_utf8_valid(text + start[index], size) < size:
            return False
    return True


cdef size_t take_decimals(const arrow_array *array, size_t at, size_t rows, mr_column *into) noexcept nogil:
    """Returns the first row whose 128 bits do not fit an int64, or the number of rows."""
    cdef const uint64_t *halves = <const uint64_t *>array.data + 2 * at
    cdef size_t row
    into.numbers = array.numbers
    for row in range(rows):
        into.numbers[row] = 0
        if not (into.nulls and into.null[row]):
            into.numbers[row] = halves[2 * row]
            if halves[2 * row + 1] != 0 - (halves[2 * row] >> 63):
                return row
    return rows


cdef size_t count_known(const mr_column *column, size_t rows) noexcept nogil:
    """Returns the first row whose date or timestamp is outside of the years 1 to 9999, or the number of rows."""
    cdef int64_t unit = 1 if column.type == _c.MR_TYPE_DATE else _c.MR_DAY_US
    cdef int64_t least = _c.MR_DATE_MIN * unit
    cdef int64_t most = (_c.MR_DATE_MAX + 1) * unit - 1
    cdef size_t row
    for row in range(rows):
        if not least <= <int64_t>column.numbers[row] <= most:
            return row
    return rows


cdef void take_numbers(const arrow_array *array, size_t at, size_t rows, mr_column *into) noexcept nogil:
    cdef const uint64_t *numbers = <const uint64_t *>array.data + at
    cdef size_t row
    if into.type == _c.MR_TYPE_BOOL:
        into.numbers = array.numbers
        for row in range(rows):
            into.numbers[row] = array.data[(at + row) >> 3] >> ((at + row) & 7) & 1
    elif array.layout == NARROW:
        into.numbers = array.numbers
        for row in range(rows):
            into.numbers[row] = <uint64_t><int64_t>(<const int32_t *>array.data)[at + row]
    elif not into.nulls:
        into.numbers = <uint64_t *>numbers
        return
    else:
        into.numbers = array.numbers
        for row in range(rows):
            into.numbers[row] = numbers[row] & (<uint64_t>into.null[row] - 1)
        return
    for row in range(rows):
        if into.nulls and into.null[row]:
            into.numbers[row] = 0


cdef class ArrowReader:
    """Reads the columns of record batches: :meth:`begin`, then :meth:`read` until it returns 0.

    Args:
        columns: takes the values. Those of a column of type ``json`` are given as strings.

    Attributes:
        at: offset of the next row in the record batch.
    """

    cdef Columns columns
    cdef bytearray arrays
    cdef size_t rows
    cdef readonly size_t at

    def __init__(self, Columns columns not None):
        cdef arrow_array *array
        cdef uint32_t column
        self.columns = columns
        self.arrays = bytearray((columns.count + 1) * sizeof(arrow_array))
        array = <arrow_array *><uint8_t *>self.arrays
        for column in range(columns.count):
            array[column].numbers = columns.column[column].numbers

    def begin(self, size_t rows, arrays, owner):
        """Begins a record batch.

        Args:
            arrays: for each column the offset of its first value, and the addresses of its bits for nulls, its values,
                and the text of strings; 0 where there is none. Strings may be stored once; then the address of their
                places follows, of 32 bits for each value, and how many strings there are. Behind values that are laid
                out in another way stands the number of that in :data:`LAYOUTS`; the text of views is the address of a
                list of addresses.
            owner: keeps the buffers alive.
        """
        cdef arrow_array *array = <arrow_array *><uint8_t *>self.arrays
        cdef size_t valid, data, text, codes
        if len(arrays) != self.columns.count:
            raise ValueError(f"{len(arrays)} arrays for {self.columns.count} columns")
        for index, (offset, valid, data, text, *coded) in enumerate(arrays):
            array[index].layout = <arrow_layout><int>(coded[0] if len(coded) == 1 else 0)
            codes = coded[0] if len(coded) == 2 else 0
            array[index].codes = <const uint32_t *>codes
            array[index].is_text = self.columns.column[index].type == _c.MR_TYPE_BINARY or (
                codes and are_text(<const uint8_t *>text, <const uint32_t *>data, coded[1]))
            array[index].offset = offset
            array[index].valid = <const uint8_t *>valid
            array[index].data = <const uint8_t *>data
            array[index].text = <const uint8_t *>text
        self.columns.rows = 0
        self.columns.owner = owner
        self.rows = rows
        self.at = 0

    def read(self):
        """Sets the columns to the next rows, and returns how many.

        Raises:
            ValueError: a string is not UTF-8. The arguments are its column and its row in the record batch.
            OverflowError: a decimal has more than 18 digits, or a date no year from 1 to 9999. The arguments are the
                same.
        """
        cdef const arrow_array *array = <const arrow_array *><uint8_t *>self.arrays
        cdef mr_column *into = self.columns.column
        cdef size_t rows = min(<size_t>_c.MR_BATCH, self.rows - self.at), at, sound
        cdef uint32_t column
        for column in range(self.columns.count):
            at = array[column].offset + self.at
            into[column].nulls = 0
            if array[column].valid != NULL:
                into[column].nulls = <uint32_t>count_nulls(&array[column], at, rows, into[column].null)
            if _c.mr_type_is_text(into[column].type):
                if array[column].codes == NULL:
                    sound = take_strings(&array[column], at, rows, &into[column])
                else:
                    sound = take_coded(&array[column], at, rows, &into[column])
                if sound < rows:
                    raise ValueError(column, self.at + sound)
            elif _c.mr_type_is_decimal(into[column].type):
                sound = take_decimals(&array[column], at, rows, &into[column])
                if sound < rows:
                    raise OverflowError(column, self.at + sound)
            else:
                take_numbers(&array[column], at, rows, &into[column])
                if into[column].type in (_c.MR_TYPE_DATE, _c.MR_TYPE_TIMESTAMP):
                    sound = count_known(&into[column], rows)
                    if sound < rows:
                        raise OverflowError(column, self.at + sound)
        self.at += rows
        self.columns.rows = rows
        return rows
