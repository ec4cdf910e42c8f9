"""Expression operations on cells (``csrc/expr/mr_cell_functions.h``).

A *cell* is a nested value, wide number or UUID encoded as bytes; see :mod:`mrcore.kernels.values.cell_types`.

Rows that the kernel cannot compute fall back to a Python function, and only its arguments are converted to objects. An
operation without a kernel is therefore slow itself, but the rest of its stage stays native.
"""
from cpython.bytes cimport PyBytes_AS_STRING
from libc.string cimport memcpy

from mrcore.kernels.base._c cimport (
    MR_CORRUPT, MR_NEED_ROOM, MR_OK, MR_TYPE_FLOAT, int64_t, mr_column, mr_status, mr_string, mr_type_is_text,
    uint64_t,
)
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values.cells cimport CellCodec, mr_layout, mr_room_left, mr_room_put
from mrcore.kernels.values.value cimport object_of

from mrcore.kernels.values.cell_objects import decode_text, encoder_of, units_of
from mrcore.kernels.values.cell_types import is_cell, layout_in, scale_of
from mrcore.kernels.values.cells import codec_of, decoder_of
from mrcore.kernels.values.value import counted


cdef extern from "expr/mr_cell_functions.h" nogil:
    enum:
        MR_LIMB_BITS
    ctypedef enum mr_cell_operation:
        MR_CELL_PYTHON
    ctypedef struct mr_cell_call:
        mr_cell_operation operation
        const mr_layout *layout
        unsigned number, scale_a, scale_b, scale_out
    mr_status mr_cell_compute(
        const mr_cell_call *, mr_column *, const mr_column *, const mr_column *, const mr_column *, size_t *, size_t,
        mr_room_left *,
    )


cdef extern from "expr/mr_nulls.h" nogil:
    bint mr_is_null(const mr_column *column, size_t row)
    void mr_nulls_join(mr_column *out, const mr_column *a, const mr_column *b, size_t rows)
    void mr_nulls_add(mr_column *out, size_t row, size_t rows)
    void mr_nulls_zero_values(mr_column *out, size_t rows)


KERNELS = (  # in the order of mr_cell_operation
    "python", "same", "json", "finite_json", "json_field", "uuid_text", "member", "of_members", "text", "key",
    "of_key", "limb", "of_limbs", "float", "mean", "int", "rescale", "equal", "less", "add", "subtract", "multiply",
)
LIMB_BITS = MR_LIMB_BITS
INT_MIN = -9_223_372_036_854_775_808


cdef object object_in(const mr_column *column, size_t row, object decode):
    """Returns a row's value as a Python object. Byte strings are passed through ``decode`` unless it is None."""
    cdef double real
    if mr_is_null(column, row):
        return None
    if mr_type_is_text(column.type):
        text = (<const char *>column.strings[row].at)[:column.strings[row].size]
        return text if decode is None else decode(text)
    if column.type != MR_TYPE_FLOAT:
        return object_of(column.type, <int64_t>column.numbers[row])
    memcpy(&real, &column.numbers[row], sizeof(real))
    return real


cdef bint repeats_previous(const mr_column *column, size_t row) noexcept:
    """Returns whether a row is known to have the previous row's value, as in a constant column.

    Strings are compared by address, so equal strings may give False.
    """
    if mr_is_null(column, row) != mr_is_null(column, row - 1):
        return False
    if not mr_type_is_text(column.type):
        return column.numbers[row] == column.numbers[row - 1]
    cdef const mr_string *string = &column.strings[row]
    return string.at == string[-1].at and string.size == string[-1].size


def _decoder(str kind):
    """Returns the function that decodes bytes of type ``kind`` to an object, or None if none is needed."""
    return decoder_of(kind) if is_cell(kind) else {"string": bytes.decode, "json": decode_text}.get(kind)


def _text_bytes(value):
    return value if type(value) is bytes else value.encode()


cdef class CellFunction(Function):
    """An operation on up to three columns that falls back to Python for rows that its kernel cannot compute.

    Args:
        kernel: one of :data:`KERNELS`.
        types: the argument types, followed by the result type.
        compute: the Python fallback. It takes the arguments as objects and returns a value of the result type; text may
            be returned as bytes. An ``OverflowError`` is reported to the user, as described in
            :class:`mrcore.kernels.expr.function.Function`.
        number: a kernel-specific option.
        takes_nulls: whether ``compute`` is called for null arguments. If not, they give null.
    """

    cdef mr_cell_call call
    cdef CellCodec codec
    cdef list decoders
    cdef object compute, encode
    cdef bint takes_nulls

    def __init__(self, str kernel not None, types, compute, unsigned number=0, bint takes_nulls=False):
        *arguments, result = types
        self.call.operation = <mr_cell_operation><int>KERNELS.index(kernel)
        self.call.number = number
        self.call.scale_a = scale_of(arguments[0])
        self.call.scale_b = scale_of(arguments[min(1, len(arguments) - 1)])
        self.call.scale_out = scale_of(result)
        if (kernel == "rescale" and self.call.scale_out < self.call.scale_a) or (takes_nulls and kernel != "python"):
            raise ValueError(
                f"the kernel {kernel} cannot compute this call: only 'python' accepts nulls, and 'rescale' cannot "
                "reduce the scale"
            )
        if kernel in ("json", "of_members"):
            self.codec = codec_of(layout_in(arguments[0] if kernel == "json" else result))
            self.call.layout = self.codec.nodes
        self.decoders = [_decoder(kind) for kind in arguments]
        self.compute = compute
        self.encode = encoder_of(result) if is_cell(result) else _text_bytes
        self.takes_nulls = takes_nulls
        self.is_cached = False  # a dictionary entry that no row uses must not cause an error

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        """Computes a batch into ``out``, calling the Python fallback for each row that the kernel rejects."""
        cdef mr_room_left free_space = mr_room_left(text.at + text.used, text.at + text.room)
        cdef size_t row = 0
        cdef size_t last_python_row = rows  # the last row computed by the fallback; `rows` if there is none
        cdef mr_status status
        out.nulls = 0
        if not self.takes_nulls:
            mr_nulls_join(out, a, b, rows)
            for row in range(rows if c.nulls else 0):
                if c.null[row]:
                    mr_nulls_add(out, row, rows)
        row = 0
        while True:
            # The kernel stops with MR_CORRUPT at a row that it cannot compute, and is resumed after that row.
            status = mr_cell_compute(&self.call, out, a, b, c, &row, rows, &free_space)
            if status != MR_CORRUPT:
                break
            with gil:
                try:
                    if (row == last_python_row + 1 and repeats_previous(a, row) and repeats_previous(b, row)
                            and repeats_previous(c, row)):
                        status = self.copy_previous_result(out, row, rows)
                    else:
                        status = self.put(out, row, rows, self.compute_in_python(a, b, c, row), &free_space)
                except BaseException as error:
                    self.error = error
            if status:
                break
            last_python_row = row
            row += 1
        text.used = text.room + 1 if status == MR_NEED_ROOM else free_space.at - text.at
        mr_nulls_zero_values(out, rows)
        return status

    cdef object compute_in_python(self, const mr_column *a, const mr_column *b, const mr_column *c, size_t row):
        """Calls the Python fallback with the arguments in ``row``, and returns its result."""
        cdef size_t count = len(self.decoders)
        values = [object_in(a, row, self.decoders[0])]
        if count > 1:
            values.append(object_in(b, row, self.decoders[1]))
        if count > 2:
            values.append(object_in(c, row, self.decoders[2]))
        return self.compute(*values)

    cdef mr_status copy_previous_result(self, mr_column *out, size_t row, size_t rows) noexcept:
        if mr_is_null(out, row - 1):
            mr_nulls_add(out, row, rows)
        elif mr_type_is_text(out.type):
            out.strings[row] = out.strings[row - 1]
        else:
            out.numbers[row] = out.numbers[row - 1]
        return MR_OK

    cdef mr_status put(self, mr_column *out, size_t row, size_t rows, object value, mr_room_left *free_space) except *:
        """Stores a Python value in a row of ``out``. Returns ``MR_NEED_ROOM`` if its bytes do not fit."""
        cdef double real
        cdef bytes encoded
        if value is None:
            mr_nulls_add(out, row, rows)
        elif mr_type_is_text(out.type):
            encoded = self.encode(value)
            out.strings[row] = mr_string(free_space.at, len(encoded))
            return MR_OK if mr_room_put(free_space, PyBytes_AS_STRING(encoded), len(encoded)) else MR_NEED_ROOM
        elif out.type == MR_TYPE_FLOAT:
            real = value
            memcpy(&out.numbers[row], &real, sizeof(real))
        else:
            is_time = not hasattr(value, "as_integer_ratio")
            units = counted(value)[1] if is_time else units_of(value, self.call.scale_out)
            if not INT_MIN <= units < -INT_MIN:
                raise OverflowError
            out.numbers[row] = <uint64_t><int64_t>units
        return MR_OK
