"""The types of expressions of wide values (``row_form.WIDE_TYPES``).

Each wide argument is wrapped in ``widen``, which makes it a value of the type that the operation needs. Native code
has that operation only on cells (:mod:`mrcore.engine.expr.cells_operations`), and otherwise leaves the step to Python.
Arithmetic has operations of its own, without the check of the range of int64.
"""

from __future__ import annotations

from mrcore.engine.expr.expressions import IS_IN, OPERATIONS, Call, Expression, Lit, literals_of, mistyped, set_of
from mrcore.engine.expr.wide_values import WIDEN, widen
from mrcore.errors import type_error
from mrcore.formats.row_form import WIDE_DECIMALS, WIDE_TYPES
from mrcore.kernels.values.value import DECIMALS

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Collection, Sequence

    Typed = tuple[Expression, str]

_EXACT = ("int", "uint64", *DECIMALS, *WIDE_DECIMALS)
_CASTS = {"to_float": "float", "to_int": "int", "to_text": "string"}


def is_wide(operation: str, given: Sequence[Typed]) -> bool:
    """Whether a call is one for :func:`typed_wide`."""
    return operation == WIDEN or any(kind in WIDE_TYPES for _, kind in given)


def typed_wide(call: Call, given: Sequence[Typed], typed_call: Callable[[Call, Sequence[Typed]], Typed]) -> Typed:
    """Returns what ``typed_call`` of :mod:`mrcore.engine.expr.expression_types` does, which is given for other calls.

    Raises:
        UsageError: the operation does not take these types.
    """
    name = call.operation.removeprefix("wide_")
    (first, kind) = given[0]
    if name == WIDEN or name in _CASTS:
        wanted = _CASTS.get(name) or str(getattr(call.arguments[1], "value", ""))
        if kind == "uuid" and wanted not in ("uuid", "string"):
            raise mistyped(call, "not defined for uuid: convert it with cast(str)")
        return Call(WIDEN, (first, Lit(wanted))), wanted
    if name == "is_null":
        return Call(name, (widened(first, kind),)), "bool"
    if name == IS_IN:
        return _is_in(call, first, kind), "bool"
    takes = OPERATIONS[name].takes
    alike = [one for one, wanted in zip(given, takes, strict=True) if wanted in ("same", "number", "float")]
    are_texts = [found == "string" and isinstance(one, Lit) and "same" in takes for one, found in alike]
    common = common_wide([found for (_, found), is_text in zip(alike, are_texts, strict=True) if not is_text])
    if common is None or (common == "uuid" and "same" not in takes):
        types = " and ".join(dict.fromkeys([found for _, found in alike or given]))
        raise mistyped(call, f"not defined for {types}: convert to one type with cast(str) or cast(float)")
    if common == "float" or "float" in takes:
        floats = [(widened(one, "float"), "float") if found in WIDE_TYPES else (one, found) for one, found in given]
        return typed_call(Call(name, call.arguments), floats)
    if "." in name:
        raise mistyped(call, f"not defined for {common}: convert it with cast(float) or cast(str)")
    if name in ("equal", "less", "choose"):
        arguments = [_as(*one, common, is_compared=name != "choose") for one in alike]
        if name == "choose":
            arguments.insert(0, first)
        return Call(name, tuple(arguments)), common if name == "choose" else "bool"
    places = [places_of(found) for _, found in alike]
    gives = 0 if name == "floor" else sum(places) if name == "multiply" else max(places)
    if gives >= len(WIDE_DECIMALS):
        raise mistyped(call, f"{gives} decimal places, and the limit is {len(WIDE_DECIMALS) - 1}")
    made = Call(f"wide_{name}", tuple([one for one, _ in given]))
    if call.operation == name and (name == "floor" or common == "uint64"):  # their results are ints
        wanted = "uint64" if common == "uint64" and name in ("add", "multiply", "absolute", "round") else "int"
        return widened(made, wanted), wanted
    return made, WIDE_DECIMALS[gives]


def _as(expression: Expression, found: str, wanted: str, *, is_compared: bool) -> Expression:
    """Returns a value beside wide ones. Numbers are compared as they are."""
    if isinstance(expression, Lit) and found == "string":
        return _literal(expression.value, wanted)
    if found == "null" or (is_compared and found not in WIDE_TYPES):
        return expression
    return widened(expression, found if is_compared else wanted)


def _literal(text: object, kind: str) -> Expression:
    try:
        widen(text, kind)
    except (ValueError, ArithmeticError):
        raise type_error("", f"cannot convert {text!r} to a {kind}: write a value of that type") from None
    return widened(Lit(str(text)), kind)


def _is_in(call: Call, value: Expression, kind: str) -> Expression:
    """Returns a test of the text of a value, because a set has no wide ones."""
    texts = list[str | None]()
    for one in literals_of(call.arguments[1]):
        try:
            made = None if one.value is None else widen(one.object, kind)
        except (ValueError, TypeError):
            raise type_error("", f"cannot convert {one.object!r} to a {kind}: write a value of that type") from None
        except ArithmeticError:  # no value of the type equals it
            continue
        texts.append(None if made is None else widen(made, "string"))
    found = Call(IS_IN, (widened(value, "string"), set_of([one for one in texts if one is not None], "string")))
    return Call("or", (found, Lit(None))) if None in texts else found


def widened(expression: Expression, kind: str) -> Expression:
    """Returns an expression whose values are made such of a type."""
    is_done = isinstance(expression, Call) and expression.operation == WIDEN and expression.arguments[1] == Lit(kind)
    return expression if is_done else Call(WIDEN, (expression, Lit(kind)))


def places_of(kind: str) -> int:
    """Returns the places of a type of exact numbers."""
    return next((kinds.index(kind) for kinds in (DECIMALS, WIDE_DECIMALS) if kind in kinds), 0)


def common_wide(types: Collection[str]) -> str | None:
    """Returns the type that all of these can become, of which one is wide; None if there is none."""
    found = [kind for kind in types if kind != "null"]
    if all(kind == "uuid" for kind in found):
        return "uuid" if found else None
    if not all(kind in (*_EXACT, "float") for kind in found):
        return None
    if "float" in found:
        return "float"
    return "uint64" if all(kind in _EXACT[:2] for kind in found) else WIDE_DECIMALS[max(map(places_of, found))]
