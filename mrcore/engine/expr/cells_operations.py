"""The internal ``cells.*`` operations, and the choice of a kernel for any call on cells.

A *cell* is the byte string in which the kernels carry a nested value, a JSON value, a 128-bit number or a UUID
(:mod:`mrcore.kernels.values.cell_types`). Users do not call these operations: :mod:`mrcore.plan.rewrite.cells` inserts
them into plans. The last option of each is its result type. Python steps see objects rather than cells, so in Python an
operation that only changes the representation returns its argument unchanged.
"""

from __future__ import annotations

import contextlib
import operator
import pickle
from decimal import Decimal
from typing import Any

from mrcore.base.findings import PYTHON_ROWS, report
from mrcore.engine.expr import expressions
from mrcore.engine.expr.expressions import ON_CELLS, Call, Lit, Operation, function_of_call, show
from mrcore.engine.expr.list_operations import GIVE_FIELD
from mrcore.engine.expr.wide_values import WIDEN
from mrcore.errors import with_code_of
from mrcore.formats.json.json_text import exact_text, field_text, row_text
from mrcore.formats.row_form import WIDE_TYPES
from mrcore.kernels.expr import list_functions
from mrcore.kernels.expr.cells_functions import LIMB_BITS, CellFunction
from mrcore.kernels.values.cell_objects import WIDE_BYTES, encoder_of, member_of, number_of_units, units_of
from mrcore.kernels.values.cell_types import (
    JSON_TEXT,
    Layout,
    is_cell,
    is_nested,
    is_wide_cell,
    layout_in,
    list_layout,
    logical_type,
    nested_type,
    scale_of,
    wide_cell_type,
)
from mrcore.kernels.values.cells import decoder_of
from mrcore.kernels.values.value import read_time, read_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.expr.expressions import Expression
    from mrcore.kernels.expr.function import Function

LIMBS = 5
"""The number of ints (limbs) into which a wide number is split, so that the kernels sum it exactly in any order."""

_KEY_SIGN = 1 << 8 * WIDE_BYTES - 1
_DURATION = Layout("duration", 8, unit="us")
_LIST_RETURNING_OPERATIONS = tuple(
    [f"list.{name}" for name in ("slice", "padded_slice", "cast", "reverse", "sort", "unique")]
)
_WIDE_KERNELS = {
    "equal": "equal", "less": "less", "wide_add": "add", "wide_subtract": "subtract", "wide_multiply": "multiply",
}  # fmt: skip
_NEVER_FAIL = ("is_null", "choose", "equal", "less", ON_CELLS, "cells.from_bytes", "cells.limb", "cells.text")
_TEXTS: dict[str, Callable[[Any], str | bytes]] = {"json": row_text, "field": field_text, "exact": exact_text}


# ---- types


def result_type(call: Call, argument_types: Sequence[str], logical: str) -> str:
    """Returns the physical type of a call's result in the kernels, or "" if it is nested with an unknown layout.

    Args:
        argument_types: the physical types of the arguments. They may be cell types: byte strings that encode nested
            values, JSON, 128-bit numbers or UUIDs.
        logical: the logical type of the result, from type checking.
    """
    if call.operation.startswith("cells."):
        return str(_option(call, -1))
    if logical in WIDE_TYPES:
        return wide_cell_type(logical)
    if logical != "json":
        return logical
    if call.operation == "dt.from_microseconds":
        return nested_type(
            Layout("list", children=(_DURATION,)) if logical_type(argument_types[0]) == "json" else _DURATION
        )
    if call.operation == "json_of_key":
        return JSON_TEXT
    if call.operation == "list.if_present":
        return argument_types[0]
    if not is_nested(argument_types[0]):
        return "json"
    layout = layout_in(argument_types[0])
    if call.operation in GIVE_FIELD:
        key = _option(call, 1)
        return nested_type(layout.children[layout.names.index(key)]) if key in layout.names else ""
    if layout.kind == "list" and call.operation == "list.get":
        return nested_type(layout.children[0])
    if layout.kind == "list" and call.operation in _LIST_RETURNING_OPERATIONS:
        element_type = _option(call, -1)
        return argument_types[0] if element_type in ("json", *WIDE_TYPES) else nested_type(list_layout(element_type))
    return ""


def _option(call: Call, index: int) -> Any:
    """Returns the value of a call's argument at ``index``, or None if it is not a literal."""
    argument = call.arguments[index]
    return argument.value if isinstance(argument, Lit) else None


def _typed(call: Call, typed_arguments: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """Returns a typed ``cells.*`` call and its logical result type, which its last option names."""
    return Call(call.operation, tuple([argument for argument, _ in typed_arguments])), logical_type(_option(call, -1))


# ---- kernels


def kernel_of(call: Call, types: Sequence[str]) -> Function | str:
    """Returns the kernel for a call on cells: nested values, JSON, 128-bit numbers or UUIDs encoded as bytes.

    The result is a function, or the name of a native operation on bytes or JSON.

    Args:
        types: the types of the arguments other than options, followed by the result type.
    """
    name = call.operation
    *argument_types, result = types
    if name.startswith("cells."):
        return _cells_kernel(call, types)
    if name in ("is_null", "choose") or (name in ("equal", "less") and logical_type(argument_types[0]) == "uuid"):
        return f"{name} binary"
    if name in expressions.PARSES and argument_types[0] == JSON_TEXT:
        return f"{name} json"
    if name == "list.if_present":
        return CellFunction("same", types, _python_fallback(call))
    if name.startswith("list.") and (function := _list_kernel(call, types)) is not None:
        return function
    takes_nulls = name not in expressions.PARSES and expressions.OPERATIONS[name].takes_nulls
    return CellFunction(
        _wide_kernel(name, argument_types, result), types, _python_fallback(call), takes_nulls=takes_nulls
    )


def may_fail(call: Expression) -> bool:
    """Whether a call on nested values, JSON, 128-bit numbers or UUIDs can fail for some values."""
    return not isinstance(call, Call) or call.operation not in _NEVER_FAIL


def _python_fallback(call: Call) -> Callable[..., Any]:
    """Returns a Python function that evaluates a call from its argument values, for the kernels to fall back to.

    The text of the call is removed from error messages, because the caller prepends it again.
    """
    functions = [
        (lambda _, value=argument.object: value) if isinstance(argument, Lit) else operator.itemgetter(index)
        for index, argument in enumerate(call.arguments)
    ]
    compute = function_of_call(call, functions)
    prefix = f"{show(call)}: "

    def compute_row(*values: Any) -> Any:
        report(PYTHON_ROWS)
        try:
            return compute(values)
        except OverflowError as error:
            reasons = [str(error).removeprefix(prefix)] if str(error).startswith(prefix) else []
            raise with_code_of(error, OverflowError(*reasons)) from None

    return compute_row


def _list_kernel(call: Call, types: Sequence[str]) -> Function | None:
    """Returns the kernel for a ``list.*`` call, or None if the kernels do not support it for these types."""
    name = "field" if call.operation in GIVE_FIELD else call.operation.partition(".")[2]
    options = [_option(call, index) for index in range(len(types) - 1, len(call.arguments))]
    if not is_nested(types[0]):
        return list_functions.bind(name, types, options)
    layout = layout_in(types[0])
    key = _option(call, 1)
    if name == "field":
        if key not in layout.names:
            return None
    elif layout.kind != "list":
        return None
    field = layout.names.index(key) if name == "field" else 0
    element = layout.children[field]
    read_type = "float" if name == "mean" and options[-1] != "bool" else options[-1]
    if read_type == "json":  # the elements stay encoded, so they cannot be compared
        is_readable = name != "contains"
    else:
        is_widened = read_type == "float" and element.plain_type == "int"
        is_readable = (
            read_type == element.plain_type or is_widened or (element.kind == "null" and not is_cell(types[-1]))
        )
    return list_functions.bind(name, types, options, layout, field) if is_readable else None


def _is_exact(kind: str) -> bool:
    """Whether a type is an exact number type: an integer or a decimal."""
    return kind == "int" or kind.startswith(("decimal", "uint64"))


def _wide_kernel(name: str, argument_types: Sequence[str], result: str) -> str:
    """Returns the name of the kernel for an operation on 128-bit numbers or UUIDs, or "python" if there is none."""
    if name == WIDEN and logical_type(argument_types[0]) == "uuid":
        return "uuid_text" if result == "string" else "same"
    if name == WIDEN and _is_exact(argument_types[0]):
        if is_wide_cell(result):
            return "rescale" if _is_exact(result) and scale_of(result) >= scale_of(argument_types[0]) else "python"
        return {"string": "text", "float": "float", "int": "int"}.get(result, "python")
    return _WIDE_KERNELS.get(name, "python") if all(map(_is_exact, argument_types)) else "python"


def _cells_kernel(call: Call, types: Sequence[str]) -> Function:
    """Returns the kernel for an internal ``cells.*`` operation, which works on values encoded as byte strings."""
    name = call.operation.partition(".")[2]
    input_type = types[0]
    is_number = _is_exact(input_type) if name == "to_bytes" else _is_exact(types[-1])
    if name == "text":
        kernel = _text_kernel(input_type, _option(call, 1))
        return CellFunction(kernel, types, _python_fallback(call), number=_option(call, 1) != "field")
    if name == "limb":
        return CellFunction("limb", types, _python_fallback(call), number=_option(call, 1))
    if name in ("member", "of_members"):
        return CellFunction(name, types, _python_fallback(call))
    kernels = {"to_bytes": "key" if is_number else "same", "from_bytes": "of_key" if is_number else "same"}
    return CellFunction(
        "same" if call.operation == ON_CELLS else kernels.get(name, name), types, _python_fallback(call)
    )


def _text_kernel(kind: str, style: str) -> str:
    """Returns the name of the kernel that formats values of type ``kind`` as text, or "python" if there is none."""
    if kind == JSON_TEXT:
        return {"json": "finite_json", "field": "json_field", "exact": "same"}[style]
    if style == "exact":
        return "python"
    if is_wide_cell(kind):
        return "text" if _is_exact(kind) else "uuid_text"
    layout = layout_in(kind)
    has_offsets = any(node.zone not in ("", "UTC") for node in layout.nodes())  # only Python looks up zone offsets
    return "python" if has_offsets or (style == "field" and layout.kind not in ("list", "struct")) else "json"


# ---- Python implementations


def _to_bytes(value: Any, kind: str, _: str) -> bytes:
    """Returns the binary encoding of a value. A number becomes a 128-bit key that sorts in numeric order."""
    if not _is_exact(kind):
        return encoder_of(kind)(value)
    key = units_of(value, scale_of(kind)) + _KEY_SIGN
    if not 0 <= key < 2 * _KEY_SIGN:
        raise OverflowError(f"a key needs more than 128 bits: {value}: convert it with cast(float)")
    return key.to_bytes(WIDE_BYTES)


def _from_bytes(cell: bytes, kind: str) -> Any:
    """Decodes a value of type ``kind`` that :func:`_to_bytes` encoded."""
    return number_of_units(int.from_bytes(cell) - _KEY_SIGN, kind) if _is_exact(kind) else decoder_of(kind)(cell)


def _limb(value: int | Decimal, index: int, kind: str, _: str) -> int:
    """Returns one ``LIMB_BITS``-bit digit of a number's unscaled value. Only the highest limb is signed."""
    limb = units_of(value, scale_of(kind)) >> LIMB_BITS * index
    return limb if index == LIMBS - 1 else limb % (1 << LIMB_BITS)


def _of_limbs(high: int, middle: int, low: int, kind: str) -> int | Decimal:
    """Reassembles a number of type ``kind`` from three limbs (``LIMB_BITS``-bit digits), or from their sums."""
    return number_of_units((high << 2 * LIMB_BITS) + (middle << LIMB_BITS) + low, kind)


def _mean(total: int | Decimal, count: int, _: str) -> float:
    numerator, denominator = total.as_integer_ratio()
    return numerator / (denominator * count)


def _member(value: Any, is_null: int, kind: str, _: str) -> bytes:
    """Encodes a value, or a null, as one element of a binary list."""
    return member_of(None if is_null else encoder_of(nested_type(list_layout(kind).children[0]))(value))


def _of_members(members: list[bytes], kind: str) -> Any:
    """Returns the list of type ``kind`` whose elements :func:`_member` encoded."""
    return decoder_of(kind)(len(members).to_bytes(4, "little") + b"".join(members))


def _parsed(value: Any, time_format: str, kind: str) -> Any:
    """Converts a JSON value to a date, timestamp or decimal, by the same rules as the file reader."""
    if type(value) not in (str, int, float):
        return value
    text = (value if type(value) is str else format(Decimal(repr(value)), "f")).encode()
    with contextlib.suppress(ValueError):
        parsed = read_time(kind, text, time_format.encode()) if time_format else read_value(kind, text)
        if parsed is not None:
            return parsed
    raise OverflowError(f"a value that is not of type {kind}: {value!r}: state another type, or name it with nulls=")


def _unpickled(value: bytes | list[bytes], _: str) -> Any:
    return list(map(pickle.loads, value)) if isinstance(value, list) else pickle.loads(value)


def _operation(compute: Callable[..., Any], columns: int = 1, options: int = 1, *, native: bool = True) -> Operation:
    """Returns a ``cells.*`` operation with the given numbers of column arguments and literal options."""
    return Operation(("any",) * (columns + options), "any", compute, native=native, options=options, typed=_typed)


OPERATIONS = {
    "typed": _operation(lambda value, _: value),  # see ON_CELLS
    "objects": _operation(lambda value, _: value, native=False),  # forces the column, and so its stage, into Python
    "to_bytes": _operation(_to_bytes, options=2),  # for key and aggregate kernels, which do not support cells
    "from_bytes": _operation(_from_bytes),
    "limb": _operation(_limb, options=3),
    "of_limbs": _operation(_of_limbs, columns=3),
    "mean": _operation(_mean, columns=2),
    "member": _operation(_member, columns=2, options=2),  # encodes a list element as bytes, even a null
    "of_members": _operation(_of_members),
    "parsed": _operation(_parsed, options=2, native=False),  # see mrcore.plan.rewrite.typed_fields
    "pickled": _operation(lambda value, _: pickle.dumps(value), native=False),  # for objects passed through a group-by
    "unpickled": _operation(_unpickled, native=False),
    "text": _operation(lambda value, style, _: _TEXTS[style](value), options=2),  # only native writers use it
}
