"""The operations ``cells.*``, and how the kernels compute any call that has cells.

Users do not name these operations: :mod:`mrcore.plan.rewrite.cells` puts them into plans, and the last option of each
is the type of its result. Python steps have objects in place of cells (:mod:`mrcore.kernels.values.cell_types`), so an
operation that only changes the representation leaves them as they are.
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
"""A wide number is summed as so many ints, which the aggregation kernels add exactly and in any order."""

_KEY_SIGN = 1 << 8 * WIDE_BYTES - 1
_DURATION = Layout("duration", 8, unit="us")
_MAKE_LISTS = tuple([f"list.{name}" for name in ("slice", "padded_slice", "cast", "reverse", "sort", "unique")])
_WIDE_KERNELS = {
    "equal": "equal", "less": "less", "wide_add": "add", "wide_subtract": "subtract", "wide_multiply": "multiply",
}  # fmt: skip
_NEVER_FAIL = ("is_null", "choose", "equal", "less", ON_CELLS, "cells.from_bytes", "cells.limb", "cells.text")
_TEXTS: dict[str, Callable[[Any], str | bytes]] = {"json": row_text, "field": field_text, "exact": exact_text}


# ---- types


def result_type(call: Call, given: Sequence[str], logical: str) -> str:
    """Returns the type in which the kernels give the result of a call; empty if it is nested in an unknown way.

    Args:
        given: the types of the arguments, which may be those of cells.
        logical: the type of the result, as expressions are typed.
    """
    if call.operation.startswith("cells."):
        return str(_option(call, -1))
    if logical in WIDE_TYPES:
        return wide_cell_type(logical)
    if logical != "json":
        return logical
    if call.operation == "dt.from_microseconds":
        return nested_type(Layout("list", children=(_DURATION,)) if logical_type(given[0]) == "json" else _DURATION)
    if call.operation == "json_of_key":
        return JSON_TEXT
    if call.operation == "list.if_present":
        return given[0]
    if not is_nested(given[0]):
        return "json"
    layout = layout_in(given[0])
    if call.operation in GIVE_FIELD:
        key = _option(call, 1)
        return nested_type(layout.children[layout.names.index(key)]) if key in layout.names else ""
    if layout.kind == "list" and call.operation == "list.get":
        return nested_type(layout.children[0])
    if layout.kind == "list" and call.operation in _MAKE_LISTS:
        elements = _option(call, -1)
        return given[0] if elements in ("json", *WIDE_TYPES) else nested_type(list_layout(elements))
    return ""


def _option(call: Call, index: int) -> Any:
    argument = call.arguments[index]
    return argument.value if isinstance(argument, Lit) else None


def _typed(call: Call, given: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    return Call(call.operation, tuple([argument for argument, _ in given])), logical_type(_option(call, -1))


# ---- kernels


def kernel_of(call: Call, types: Sequence[str]) -> Function | str:
    """Returns how the kernels compute a call with cells: a function, or the name of an operation on bytes or JSON.

    Args:
        types: of the arguments that are no options, and then of the result.
    """
    name = call.operation
    *given, result = types
    if name.startswith("cells."):
        return _own_kernel(call, types)
    if name in ("is_null", "choose") or (name in ("equal", "less") and logical_type(given[0]) == "uuid"):
        return f"{name} binary"
    if name in expressions.PARSES and given[0] == JSON_TEXT:
        return f"{name} json"
    if name == "list.if_present":
        return CellFunction("same", types, _in_python(call))
    if name.startswith("list.") and (function := _list_kernel(call, types)) is not None:
        return function
    takes_nulls = name not in expressions.PARSES and expressions.OPERATIONS[name].takes_nulls
    return CellFunction(_wide_kernel(name, given, result), types, _in_python(call), takes_nulls=takes_nulls)


def may_fail(call: Expression) -> bool:
    """Whether a call with cells fails for some values."""
    return not isinstance(call, Call) or call.operation not in _NEVER_FAIL


def _in_python(call: Call) -> Callable[..., Any]:
    """Returns the meaning of a call as a function of its arguments. The caller puts the call in front of an error."""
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
            raise OverflowError(*reasons) from None

    return compute_row


def _list_kernel(call: Call, types: Sequence[str]) -> Function | None:
    name = "field" if call.operation in GIVE_FIELD else call.operation.partition(".")[2]
    options = [_option(call, index) for index in range(len(types) - 1, len(call.arguments))]
    if not is_nested(types[0]):
        return list_functions.bind(name, types, options)
    layout = layout_in(types[0])
    key = _option(call, 1)
    if layout.kind != "list" if name != "field" else key not in layout.names:
        return None
    field = layout.names.index(key) if name == "field" else 0
    element = layout.children[field]
    wanted = "float" if name == "mean" and options[-1] != "bool" else options[-1]
    if wanted == "json":  # the elements stay cells, which have no order and no equality
        is_readable = name != "contains"
    else:
        is_widened = wanted == "float" and element.plain_type == "int"
        is_readable = wanted == element.plain_type or is_widened or (element.kind == "null" and not is_cell(types[-1]))
    return list_functions.bind(name, types, options, layout, field) if is_readable else None


def _is_exact(kind: str) -> bool:
    return kind == "int" or kind.startswith(("decimal", "uint64"))


def _wide_kernel(name: str, given: Sequence[str], result: str) -> str:
    if name == WIDEN and logical_type(given[0]) == "uuid":
        return "uuid_text" if result == "string" else "same"
    if name == WIDEN and _is_exact(given[0]):
        if is_wide_cell(result):
            return "rescale" if _is_exact(result) and scale_of(result) >= scale_of(given[0]) else "python"
        return {"string": "text", "float": "float", "int": "int"}.get(result, "python")
    return _WIDE_KERNELS.get(name, "python") if all(map(_is_exact, given)) else "python"


def _own_kernel(call: Call, types: Sequence[str]) -> Function:
    name = call.operation.partition(".")[2]
    given = types[0]
    is_number = _is_exact(given) if name == "to_bytes" else _is_exact(types[-1])
    if name == "text":
        kernel = _text_kernel(given, _option(call, 1))
        return CellFunction(kernel, types, _in_python(call), number=_option(call, 1) != "field")
    if name == "limb":
        return CellFunction("limb", types, _in_python(call), number=_option(call, 1))
    if name in ("member", "of_members"):
        return CellFunction(name, types, _in_python(call))
    kernels = {"to_bytes": "key" if is_number else "same", "from_bytes": "of_key" if is_number else "same"}
    return CellFunction("same" if call.operation == ON_CELLS else kernels.get(name, name), types, _in_python(call))


def _text_kernel(kind: str, style: str) -> str:
    if kind == JSON_TEXT:
        return {"json": "finite_json", "field": "json_field", "exact": "same"}[style]
    if style == "exact":
        return "python"
    if is_wide_cell(kind):
        return "text" if _is_exact(kind) else "uuid_text"
    layout = layout_in(kind)
    has_offsets = any(node.zone not in ("", "UTC") for node in layout.nodes())  # which only Python looks up
    return "python" if has_offsets or (style == "field" and layout.kind not in ("list", "struct")) else "json"


# ---- meanings


def _to_bytes(value: Any, kind: str, _: str) -> bytes:
    """Returns the cell of a value; of a number, bytes that sort as numbers do."""
    if not _is_exact(kind):
        return encoder_of(kind)(value)
    key = units_of(value, scale_of(kind)) + _KEY_SIGN
    if not 0 <= key < 2 * _KEY_SIGN:
        raise OverflowError(f"a key needs more than 128 bits: {value}: convert it with cast(float)")
    return key.to_bytes(WIDE_BYTES)


def _from_bytes(cell: bytes, kind: str) -> Any:
    return number_of_units(int.from_bytes(cell) - _KEY_SIGN, kind) if _is_exact(kind) else decoder_of(kind)(cell)


def _limb(value: int | Decimal, number: int, kind: str, _: str) -> int:
    limb = units_of(value, scale_of(kind)) >> LIMB_BITS * number
    return limb if number == LIMBS - 1 else limb % (1 << LIMB_BITS)


def _of_limbs(high: int, middle: int, low: int, kind: str) -> int | Decimal:
    return number_of_units((high << 2 * LIMB_BITS) + (middle << LIMB_BITS) + low, kind)


def _mean(total: int | Decimal, count: int, _: str) -> float:
    numerator, denominator = total.as_integer_ratio()
    return numerator / (denominator * count)


def _member(value: Any, is_null: int, kind: str, _: str) -> bytes:
    return member_of(None if is_null else encoder_of(nested_type(list_layout(kind).children[0]))(value))


def _of_members(members: list[bytes], kind: str) -> Any:
    return decoder_of(kind)(len(members).to_bytes(4, "little") + b"".join(members))


def _parsed(value: Any, time_format: str, kind: str) -> Any:
    """Returns a value of JSON as a time or a decimal, as the reader converts it."""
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
    return Operation(("any",) * (columns + options), "any", compute, native=native, options=options, typed=_typed)


OPERATIONS = {
    "typed": _operation(lambda value, _: value),  # see ON_CELLS
    "objects": _operation(lambda value, _: value, native=False),  # leaves a column, and so its stage, to Python
    "to_bytes": _operation(_to_bytes, options=2),  # for keys and aggregates, whose kernels know no cells
    "from_bytes": _operation(_from_bytes),
    "limb": _operation(_limb, options=3),
    "of_limbs": _operation(_of_limbs, columns=3),
    "mean": _operation(_mean, columns=2),
    "member": _operation(_member, columns=2, options=2),  # an element of a list, which is bytes even if it is null
    "of_members": _operation(_of_members),
    "parsed": _operation(_parsed, options=2, native=False),  # see mrcore.plan.rewrite.typed_fields
    "pickled": _operation(lambda value, _: pickle.dumps(value), native=False),  # for objects that groups only carry
    "unpickled": _operation(_unpickled, native=False),
    "text": _operation(lambda value, style, _: _TEXTS[style](value), options=2),  # only native writers use it
}
