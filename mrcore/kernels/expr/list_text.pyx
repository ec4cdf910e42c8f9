"""Formats a column's values as JSON text, singly or grouped into lists, as Python's ``json`` module does."""
from libc.math cimport isfinite
from libc.string cimport memcpy, strlen

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_string, mr_type, uint8_t
from mrcore.kernels.base.memory cimport Scratch, reserve_scratch
from mrcore.kernels.expr cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef extern from "values/mr_lines.h" nogil:
    uint8_t *mr_lines_put_json(uint8_t *, mr_type, mr_string)
    size_t mr_lines_json_size(mr_type, mr_string)


cdef extern from "values/mr_number.h" nogil:
    size_t mr_int64_format(int64_t, uint8_t *)
    size_t mr_float64_format(double, uint8_t *)


cdef enum:
    SHORT_STRING_BYTES = 256  # below this size, reserve the worst case instead of counting the escapes
    SLACK_BYTES = 64  # enough for any number with its brackets and separators

TYPES = ("string", "int", "float", "bool", "json")


cdef inline uint8_t *put_word(uint8_t *cursor, const char *word) noexcept:
    """Copies a C string to ``cursor``, and returns the position after it."""
    memcpy(cursor, word, strlen(word))
    return cursor + strlen(word)


cdef inline int put_value(Scratch out, const mr_column *column, size_t row, bint is_first) except -1:
    """Appends a row's value as JSON, preceded by a comma and a space unless ``is_first``."""
    cdef mr_string text = column.strings[row] if _c.mr_type_is_text(column.type) else mr_string(NULL, 0)
    cdef bint is_short = text.size < SHORT_STRING_BYTES
    cdef size_t size = 6 * text.size if is_short else mr_lines_json_size(_c.MR_TYPE_STRING, text)
    cdef uint8_t *cursor = reserve_scratch(out, size + SLACK_BYTES)
    cdef double real
    if not is_first:
        cursor = put_word(cursor, ", ")
    if column.nulls and column.null[row]:
        cursor = put_word(cursor, "null")
    elif column.type == _c.MR_TYPE_STRING:
        cursor = mr_lines_put_json(cursor, column.type, text)
    elif column.type == _c.MR_TYPE_JSON:
        if text.size:
            memcpy(cursor, text.at, text.size)
        cursor += text.size
    elif column.type == _c.MR_TYPE_INT:
        cursor += mr_int64_format(<int64_t>column.numbers[row], cursor)
    elif column.type == _c.MR_TYPE_BOOL:
        cursor = put_word(cursor, "true") if column.numbers[row] else put_word(cursor, "false")
    else:
        memcpy(&real, &column.numbers[row], sizeof(real))
        if isfinite(real):
            cursor += mr_float64_format(real, cursor)
        elif real != real:
            cursor = put_word(cursor, "NaN")
        else:
            cursor = put_word(cursor, "Infinity" if real > 0 else "-Infinity")
    out.used = cursor - out.bytes
    return 0


cdef inline int put_byte(Scratch out, uint8_t byte) except -1:
    reserve_scratch(out, 1)[0] = byte
    out.used += 1
    return 0


def texts_of(batches, size_t count, const int64_t[::1] offsets=None, size_t unused=0):
    """Formats values as JSON texts, and returns the texts' 64-bit offsets and their concatenated bytes.

    Args:
        batches: batches with a single column, whose type is in :data:`TYPES`.
        count: the number of texts to produce.
        offsets: if given, text i is a list of ``offsets[i + 1] - offsets[i]`` values. Otherwise each text is one value.
        unused: the number of empty texts to put at the start of the returned offsets.
    """
    cdef Scratch out = Scratch()
    cdef bytearray ends = bytearray((unused + count + 1) * sizeof(int64_t))
    cdef int64_t *end = <int64_t *><uint8_t *>ends + unused + 1
    cdef bint are_lists = offsets is not None
    cdef Columns columns = Columns(())
    cdef size_t index, row = 0
    cdef int64_t element
    if are_lists and <size_t>offsets.shape[0] <= count:
        raise ValueError(f"expected at least {count + 1} offsets for {count} lists, got {offsets.shape[0]}")
    batches = iter(batches)
    out.reserve(SLACK_BYTES)
    for index in range(count):
        if are_lists:
            put_byte(out, c"[")
        for element in range(offsets[index + 1] - offsets[index] if are_lists else 1):
            while row >= columns.rows:
                columns = next(batches, None)
                row = 0
                if columns is None or columns.count != 1 or columns.types[0] not in TYPES:
                    raise ValueError(
                        "the batches have too few values, or not exactly one column of a supported type"
                    )
            put_value(out, columns.column, row, not element)
            row += 1
        if are_lists:
            put_byte(out, c"]")
        end[index] = out.used
    return ends, (<const char *>out.bytes)[:out.used]
