"""Writes the values of a column as JSON text, alone or in lists, as the ``json`` module of Python does."""
from libc.math cimport isfinite
from libc.string cimport memcpy, strlen

from mrcore.kernels.base._c cimport int64_t, mr_column, mr_string, mr_type, uint8_t
from mrcore.kernels.base.memory cimport Scratch, room_for
from mrcore.kernels.expr cimport _c
from mrcore.kernels.values.columns cimport Columns


cdef extern from "values/mr_lines.h" nogil:
    uint8_t *mr_lines_put_json(uint8_t *, mr_type, mr_string)
    size_t mr_lines_json_size(mr_type, mr_string)


cdef extern from "values/mr_number.h" nogil:
    size_t mr_int64_format(int64_t, uint8_t *)
    size_t mr_float64_format(double, uint8_t *)


cdef enum:
    SHORT = 256  # bytes of a string whose size with escapes is not worth counting
    SPARE = 64   # more than a number takes, with the brackets and separators beside it

TYPES = ("string", "int", "float", "bool", "json")


cdef inline uint8_t *put_word(uint8_t *at, const char *word) noexcept:
    memcpy(at, word, strlen(word))
    return at + strlen(word)


cdef inline int put_value(Scratch out, const mr_column *column, size_t row, bint is_first) except -1:
    cdef mr_string text = column.strings[row] if _c.mr_type_is_text(column.type) else mr_string(NULL, 0)
    cdef size_t size = 6 * text.size if text.size < SHORT else mr_lines_json_size(_c.MR_TYPE_STRING, text)
    cdef uint8_t *at = room_for(out, size + SPARE)
    cdef double real
    if not is_first:
        at = put_word(at, ", ")
    if column.nulls and column.null[row]:
        at = put_word(at, "null")
    elif column.type == _c.MR_TYPE_STRING:
        at = mr_lines_put_json(at, column.type, text)
    elif column.type == _c.MR_TYPE_JSON:
        if text.size:
            memcpy(at, text.at, text.size)
        at += text.size
    elif column.type == _c.MR_TYPE_INT:
        at += mr_int64_format(<int64_t>column.numbers[row], at)
    elif column.type == _c.MR_TYPE_BOOL:
        at = put_word(at, "true") if column.numbers[row] else put_word(at, "false")
    else:
        memcpy(&real, &column.numbers[row], sizeof(real))
        if isfinite(real):
            at += mr_float64_format(real, at)
        else:
            at = put_word(at, "NaN" if real != real else "Infinity" if real > 0 else "-Infinity")
    out.used = at - out.bytes
    return 0


cdef inline int put_byte(Scratch out, uint8_t byte) except -1:
    room_for(out, 1)[0] = byte
    out.used += 1
    return 0


def texts_of(batches, size_t count, const int64_t[::1] offsets=None, size_t unused=0):
    """Returns the offsets, of 64 bits, and the bytes of some texts.

    Args:
        batches: of one column of :data:`TYPES`.
        count: of the texts.
        offsets: text i is the list of so many values: ``offsets[i + 1] - offsets[i]``. None: it is one value.
        unused: the offsets begin with so many empty texts.
    """
    cdef Scratch out = Scratch()
    cdef bytearray ends = bytearray((unused + count + 1) * sizeof(int64_t))
    cdef int64_t *end = <int64_t *><uint8_t *>ends + unused + 1
    cdef bint are_lists = offsets is not None
    cdef Columns columns = Columns(())
    cdef size_t index, row = 0
    cdef int64_t taken
    if are_lists and <size_t>offsets.shape[0] <= count:
        raise ValueError(f"{offsets.shape[0]} offsets of {count} lists")
    batches = iter(batches)
    out.reserve(SPARE)
    for index in range(count):
        if are_lists:
            put_byte(out, c"[")
        for taken in range(offsets[index + 1] - offsets[index] if are_lists else 1):
            while row >= columns.rows:
                columns = next(batches, None)
                row = 0
                if columns is None or columns.count != 1 or columns.types[0] not in TYPES:
                    raise ValueError("too few values, or columns of other types")
            put_value(out, columns.column, row, not taken)
            row += 1
        if are_lists:
            put_byte(out, c"]")
        end[index] = out.used
    return ends, (<const char *>out.bytes)[:out.used]
