"""Reads the buffers of Apache Arrow arrays into batches of columns, copying only where necessary.

64-bit numbers without nulls are used in place. This module works on raw addresses, so it does not depend on pyarrow.
"""

from libc.string cimport memcpy

from mrcore.kernels.base._c cimport int32_t, int64_t, mr_column, mr_string, uint8_t, uint32_t, uint64_t
from mrcore.kernels.values cimport _c
from mrcore.kernels.values.columns cimport Columns


# PLAIN: as described in arrow_array. NARROW: 32-bit ints. LARGE: 64-bit offsets. VIEWS: `data` holds string views, and
# `text` is an array of the addresses of their buffers.
cdef enum arrow_layout:
    PLAIN = 0
    NARROW = 1
    LARGE = 2
    VIEWS = 3

LAYOUTS = ("plain", "narrow", "large", "views")

cdef enum:
    INLINE_MAX = 12  # strings of up to this many bytes are stored inside their view


cdef struct arrow_array:
    const uint8_t *valid   # the validity bitmap, least significant bit first; NULL if there are no nulls
    const uint8_t *data    # int64, decimal128, double, a bitmap of bools, or 32-bit offsets into `text`
    const uint8_t *text
    size_t offset          # the index of the array's first value in the buffers
    uint64_t *numbers      # storage for one batch of values, if they must be converted
    const uint32_t *codes  # each value's index in the dictionary; NULL if the array is not dictionary-encoded
    bint is_validated           # whether the whole dictionary is valid UTF-8, or the column is binary
    arrow_layout layout


# A string of up to 12 bytes is stored inline, starting at `prefix`. A longer one is at `offset` in buffer `buffer`.
cdef struct arrow_view:
    uint32_t size
    uint32_t prefix
    uint32_t buffer
    uint32_t offset


cdef size_t count_nulls(const arrow_array *array, size_t first, size_t rows, uint8_t *null) noexcept nogil:
    """Expands the validity bitmap from index ``first`` into one null flag per row. Returns the number of nulls."""
    cdef size_t row, null_count = 0
    cdef const uint8_t *valid = array.valid  # a local copy, so that the writes to `null` cannot alias it
    for row in range(rows):
        null[row] = not valid[(first + row) >> 3] >> ((first + row) & 7) & 1
        null_count += null[row]
    return null_count


cdef size_t read_strings(const arrow_array *array, size_t first, size_t rows, mr_column *out) noexcept nogil:
    """Points ``out`` at the strings from index ``first``. Returns the first row that is not UTF-8, or ``rows``."""
    cdef const uint32_t *offsets = <const uint32_t *>array.data + first
    cdef const uint64_t *large_offsets = <const uint64_t *>array.data + first
    cdef const arrow_view *view = <const arrow_view *>array.data + first
    cdef bint must_check = out.type == _c.MR_TYPE_STRING
    cdef mr_string *string
    cdef size_t row
    if must_check and rows and array.layout == LARGE:  # one pass over all text is faster than a check of each string
        must_check = not is_ascii(array.text + large_offsets[0], large_offsets[rows] - large_offsets[0])
    elif must_check and rows and array.layout != VIEWS:
        must_check = not is_ascii(array.text + offsets[0], offsets[rows] - offsets[0])
    for row in range(rows):
        string = &out.strings[row]
        if array.layout == VIEWS:
            string.at = <const uint8_t *>&view[row].prefix
            string.size = view[row].size
            if view[row].size > INLINE_MAX and not (out.nulls and out.null[row]):
                string.at = (<const uint8_t **>array.text)[view[row].buffer] + view[row].offset
        elif array.layout == LARGE:
            string.at = array.text + large_offsets[row]
            string.size = large_offsets[row + 1] - large_offsets[row]
        else:
            string.at = array.text + offsets[row]
            string.size = offsets[row + 1] - offsets[row]
        if out.nulls and out.null[row]:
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


cdef size_t read_dictionary_strings(const arrow_array *array, size_t first, size_t rows, mr_column *out) noexcept nogil:
    """Points ``out`` at dictionary-encoded strings. Returns the first row that is not UTF-8, or ``rows``."""
    cdef const uint32_t *start
    cdef mr_string *string
    cdef size_t row
    for row in range(rows):
        string = &out.strings[row]
        string.at = array.text
        string.size = 0
        if not (out.nulls and out.null[row]):
            start = <const uint32_t *>array.data + array.codes[first + row]
            string.at = array.text + start[0]
            string.size = start[1] - start[0]
            if not array.is_validated and _c.mr_utf8_valid(string.at, string.size) < string.size:
                return row
    return rows


cdef bint are_valid_utf8(const uint8_t *text, const uint32_t *offsets, size_t count) noexcept nogil:
    """Returns whether all ``count`` strings that ``offsets`` delimits in ``text`` are valid UTF-8."""
    cdef size_t index, size
    for index in range(count):
        size = offsets[index + 1] - offsets[index]
        if _c.mr_utf8_valid(text + offsets[index], size) < size:
            return False
    return True


cdef size_t read_decimals(const arrow_array *array, size_t first, size_t rows, mr_column *out) noexcept nogil:
    """Narrows decimal128 values to int64 in ``out``. Returns the first row that does not fit, or ``rows``."""
    cdef const uint64_t *halves = <const uint64_t *>array.data + 2 * first
    cdef size_t row
    out.numbers = array.numbers
    for row in range(rows):
        out.numbers[row] = 0
        if not (out.nulls and out.null[row]):
            out.numbers[row] = halves[2 * row]
            # The high half must be the sign extension of the low half.
            if halves[2 * row + 1] != 0 - (halves[2 * row] >> 63):
                return row
    return rows


cdef size_t first_invalid_time(const mr_column *column, size_t rows) noexcept nogil:
    """Returns the first row whose date or timestamp is outside of the years 1 to 9999, or the number of rows."""
    cdef int64_t unit = 1 if column.type == _c.MR_TYPE_DATE else _c.MR_DAY_US
    cdef int64_t minimum = _c.MR_DATE_MIN * unit
    cdef int64_t maximum = (_c.MR_DATE_MAX + 1) * unit - 1
    cdef size_t row
    for row in range(rows):
        if not minimum <= <int64_t>column.numbers[row] <= maximum:
            return row
    return rows


cdef void read_numbers(const arrow_array *array, size_t first, size_t rows, mr_column *out) noexcept nogil:
    """Sets ``out`` to 64-bit values, with 0 for nulls. 64-bit input without nulls is referenced, not copied."""
    cdef const uint64_t *numbers = <const uint64_t *>array.data + first
    cdef size_t row
    if out.type == _c.MR_TYPE_BOOL:
        out.numbers = array.numbers
        for row in range(rows):
            out.numbers[row] = array.data[(first + row) >> 3] >> ((first + row) & 7) & 1
    elif array.layout == NARROW:
        out.numbers = array.numbers
        for row in range(rows):
            out.numbers[row] = <uint64_t><int64_t>(<const int32_t *>array.data)[first + row]
    elif not out.nulls:
        out.numbers = <uint64_t *>numbers
        return
    else:
        out.numbers = array.numbers
        for row in range(rows):
            out.numbers[row] = numbers[row] & (<uint64_t>out.null[row] - 1)
        return
    for row in range(rows):
        if out.nulls and out.null[row]:
            out.numbers[row] = 0


cdef class ArrowReader:
    """Reads the columns of record batches: :meth:`begin`, then :meth:`read` until it returns 0.

    Args:
        columns: the batch to fill. A column of type ``json`` is read from an array of strings.

    Attributes:
        at: the index of the next row in the record batch.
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
        """Starts reading a record batch of ``rows`` rows.

        Args:
            arrays: for each column, a tuple of the index of its first value and the addresses of its validity bitmap,
                its values and its string data (0 for a missing buffer). A dictionary-encoded array has two more items:
                the address of its 32-bit indices, and the size of the dictionary. An array that is not ``plain`` has
                one more: its index in :data:`LAYOUTS`. For views, the string data is an array of buffer addresses.
            owner: the object that keeps the buffers alive.
        """
        cdef arrow_array *array = <arrow_array *><uint8_t *>self.arrays
        cdef size_t valid, data, text, codes
        if len(arrays) != self.columns.count:
            raise ValueError(
                f"expected one Arrow array per column, got {len(arrays)} arrays for {self.columns.count} columns"
            )
        for index, (offset, valid, data, text, *extra) in enumerate(arrays):
            array[index].layout = <arrow_layout><int>(extra[0] if len(extra) == 1 else 0)
            codes = extra[0] if len(extra) == 2 else 0
            array[index].codes = <const uint32_t *>codes
            array[index].is_validated = self.columns.column[index].type == _c.MR_TYPE_BINARY or (
                codes and are_valid_utf8(<const uint8_t *>text, <const uint32_t *>data, extra[1]))
            array[index].offset = offset
            array[index].valid = <const uint8_t *>valid
            array[index].data = <const uint8_t *>data
            array[index].text = <const uint8_t *>text
        self.columns.rows = 0
        self.columns.owner = owner
        self.rows = rows
        self.at = 0

    def read(self):
        """Reads the next batch into the columns. Returns its number of rows, or 0 at the end of the record batch.

        Raises:
            ValueError: a string is not UTF-8. The exception's arguments are the column, and the row in the record
                batch.
            OverflowError: a decimal's unscaled value does not fit in int64, or a date is outside the years 1 to 9999.
                The arguments are again the column and the row.
        """
        cdef const arrow_array *array = <const arrow_array *><uint8_t *>self.arrays
        cdef mr_column *out = self.columns.column
        cdef size_t rows = min(<size_t>_c.MR_BATCH, self.rows - self.at), first, valid_rows
        cdef uint32_t column
        for column in range(self.columns.count):
            first = array[column].offset + self.at
            out[column].nulls = 0
            if array[column].valid != NULL:
                out[column].nulls = <uint32_t>count_nulls(&array[column], first, rows, out[column].null)
            if _c.mr_type_is_text(out[column].type):
                if array[column].codes == NULL:
                    valid_rows = read_strings(&array[column], first, rows, &out[column])
                else:
                    valid_rows = read_dictionary_strings(&array[column], first, rows, &out[column])
                if valid_rows < rows:
                    raise ValueError(column, self.at + valid_rows)
            elif _c.mr_type_is_decimal(out[column].type):
                valid_rows = read_decimals(&array[column], first, rows, &out[column])
                if valid_rows < rows:
                    raise OverflowError(column, self.at + valid_rows)
            else:
                read_numbers(&array[column], first, rows, &out[column])
                if out[column].type in (_c.MR_TYPE_DATE, _c.MR_TYPE_TIMESTAMP):
                    valid_rows = first_invalid_time(&out[column], rows)
                    if valid_rows < rows:
                        raise OverflowError(column, self.at + valid_rows)
        self.at += rows
        self.columns.rows = rows
        return rows
