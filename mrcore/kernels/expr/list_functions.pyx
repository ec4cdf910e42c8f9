"""The ``list.*`` operations of expressions (``csrc/expr/mr_list_functions.h``), and all errors about list values."""
from mrcore.kernels.base._c cimport MR_CORRUPT, mr_column, mr_status, mr_type, uint32_t
from mrcore.kernels.expr._c cimport mr_arena
from mrcore.kernels.expr.function cimport Function
from mrcore.kernels.values.cells cimport CellCodec, mr_layout
from mrcore.kernels.values.value cimport number_of_type

import json

from mrcore.errors import ErrorCode, with_code


cdef extern from "expr/mr_list_functions.h" nogil:
    ctypedef enum mr_list_operation:
        MR_SPLIT
    ctypedef struct mr_list_call:
        mr_list_operation operation
        mr_type type
        int converts, first, second
        mr_list_fault fault
        const mr_layout *layout
        uint32_t field
    mr_status mr_list_compute(
        mr_list_call *, mr_column *, const mr_column *, const mr_column *, const mr_column *, size_t, mr_arena *
    )


NAMES = (  # by their number in mr_list_functions.h
    "split", "split_len", "split_get", "field", "len", "get", "contains", "join", "sum", "mean", "min", "max", "slice",
    "cast", "reverse", "sort", "unique", "n_unique", "check_keys",
)
NO_LIST, OTHER_ELEMENT, NO_ELEMENT, OTHER_LENGTH, OTHER_KEY = range(5)  # as in mr_elements.h
SHOWN_MAX = 60  # maximum number of characters of a value shown in an error


def list_error(int fault, str text not None, str kind="", index=0, str of=""):
    """Returns the exception for a failed list operation; like all expression errors, it is an OverflowError.

    Args:
        fault: ``NO_LIST``, ``OTHER_ELEMENT``, ``NO_ELEMENT``, ``OTHER_LENGTH`` or ``OTHER_KEY``.
        text: the offending value.
        kind: the element type.
        index: the index that is out of bounds, for ``NO_ELEMENT``.
        of: the name of the operation.
    """
    text = text if len(text) <= SHOWN_MAX else f"{text[:SHOWN_MAX]}..."
    text = "".join([character if character.isprintable() else ascii(character)[1:-1] for character in text])
    if fault == NO_LIST:
        return OverflowError(f"not a list: {text}: split text with str.split(), or leave such rows out")
    if fault == NO_ELEMENT:
        return OverflowError(f"index {index} is out of bounds: {text}: pass null_on_oob=True to get null")
    if fault == OTHER_LENGTH:
        return OverflowError(f"lists of different lengths in one row: {text}: explode one column at a time")
    if fault == OTHER_KEY:
        error = OverflowError(f"an object has a field that the sample lacks: {text}: state its type with types=")
        return with_code(error, ErrorCode.NEW_KEY)
    remedy = {
        "cast": "cast to another type, or leave such rows out",
        "field": "state the field's type where the JSON is read, as in types={'items.price': float}, or 'json' for any",
    }.get(of, "state the type of the list's elements, as with cast(list[float]), or cast(list[object]) for any values")
    error = OverflowError(f"an element that does not fit type {kind}: {text}: {remedy}")
    return with_code(error, ErrorCode.ELEMENT_MISMATCH)


cdef object error_of(const mr_list_fault *fault, str kind, str operation):
    """Returns the exception for a kernel failure on a JSON list whose elements should have type ``kind``."""
    text = (<const char *>fault.text.at)[:min(fault.text.size, 1000)].decode(errors="replace")
    return list_error(fault.kind, text, kind, fault.number, operation)


def cell_error(int fault, bytes cell not None, layout, str kind, index, str of):
    """Returns the exception for a failed list operation on ``cell``, a nested value in mrcore's binary encoding.

    The value is decoded for the message. ``layout`` describes the whole list or struct. For ``OTHER_ELEMENT``, ``cell``
    holds only the offending element or field. The other arguments are those of :func:`list_error`.
    """
    from mrcore.kernels.values.cells import codec_of

    value_layout = layout.children[index if of == "field" else 0] if fault == OTHER_ELEMENT else layout
    value = codec_of(value_layout).decode(cell)  # raises if the bytes are corrupt
    try:
        text = json.dumps(value, ensure_ascii=False, separators=(",", ":"))
    except TypeError:
        text = repr(value)
    return list_error(fault, text, kind, index, of)


cdef class _ListFunction(Function):
    """A ``list.*`` operation bound to its options."""
    cdef mr_list_call call
    cdef object layout, codec
    cdef str name, kind

    cdef mr_status run(
        self, mr_column *out, const mr_column *a, const mr_column *b, const mr_column *c, size_t rows, mr_arena *text
    ) noexcept nogil:
        cdef mr_status status = mr_list_compute(&self.call, out, a, b, c, rows, text)
        if status == MR_CORRUPT:
            with gil:
                try:
                    self.error = self.error_of_fault()
                except Exception as error:
                    self.error = error
        return status

    cdef object error_of_fault(self):
        """Returns the exception that describes the kernel's last failure."""
        cdef const mr_list_fault *fault = &self.call.fault
        if self.layout is None:
            return error_of(fault, self.kind, self.name)
        index = self.call.field if self.name == "field" else fault.number
        cell = (<const char *>fault.text.at)[:fault.text.size]
        return cell_error(fault.kind, cell, self.layout, self.kind, index, self.name)


def bind(str name not None, types, options, layout=None, uint32_t field=0):
    """Returns the :class:`Function` for ``list.NAME``; see :mod:`mrcore.kernels.expr.function`.

    Args:
        options: the operation's flags, followed by the element type.
        layout: the layout of the first argument, if its values are binary-encoded instead of JSON. ``mr_member_read``
            must be able to read their members as the element type.
        field: the index of the struct field that the ``field`` operation extracts from such values.
    """
    cdef _ListFunction function = _ListFunction()
    *flags, kind = options
    name = {"split_any": "split_get", "struct_field": "field"}.get(name, name)
    if name == "get":
        flags = [False, *flags]
    elif name == "padded_slice":
        name = "slice"
        flags = [True]
    elif name == "contains" and kind == "json":  # an element of another type than the item compares as unequal
        kind = types[1]
        flags = [*flags, True]
    if name == "field":
        function.call.converts = flags[0]
    else:
        function.call.converts = name == "cast" or (name == "mean" and "decimal" in kind)
    if name == "mean" and kind != "bool":
        kind = "float"
    function.call.operation = <mr_list_operation><int>NAMES.index(name)
    function.call.type = <mr_type>number_of_type(kind)
    function.call.first, function.call.second = [*flags, False, False][:2]
    function.name = name
    function.kind = kind
    if layout is not None:
        if layout.kind != ("struct" if name == "field" else "list") or field >= len(layout.children):
            raise ValueError(
                f"cannot compute {name} of values of kind {layout.kind}: 'field' needs a struct that has the field, "
                "and the other functions need a list"
            )
        function.layout = layout
        function.codec = CellCodec(layout)
        function.call.layout = (<CellCodec>function.codec).nodes
        function.call.field = field
    return function
