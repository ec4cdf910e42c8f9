"""The operations ``list.*``: their types, and what they mean. :mod:`mrcore.kernels.expr.list_functions` computes the
same.

A list is a value of type ``json``. The last option of each operation is the type of the elements. It is empty until
:func:`mrcore.plan.lists.fit_lists` has found it, and stays so in rows whose columns are not known.
"""

from __future__ import annotations

import contextlib
import functools
import math
import operator
from decimal import Context, Decimal
from typing import Any

from mrcore.engine.expr.expression_types import common, converted
from mrcore.engine.expr.expressions import INT_MAX, LET, Call, Lit, Operation, mistyped
from mrcore.engine.expr.list_values import ANY, checked, element, elements, shown
from mrcore.engine.expr.wide_values import widen
from mrcore.formats.row_form import WIDE_DECIMALS, WIDE_TYPES
from mrcore.kernels.expr.list_functions import NO_ELEMENT, list_error
from mrcore.kernels.values.value import DECIMALS, counted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.expr.expressions import Expression

KEEP_ELEMENTS = tuple(
    [f"list.{name}" for name in ("slice", "padded_slice", "reverse", "sort", "unique", "decoded", "with_nulls")]
)
"""The operations that make a list of elements of their argument."""

GIVE_FIELD = ("list.field", "list.struct_field")
"""Those that give a field of an object: that a dotted name stands for, and ``struct.field()``."""

GIVE_ELEMENT = ("list.get", "list.min", "list.max")
"""Those that give one of them."""

_NUMBERS = ("int", "float", "bool", "uint64", *DECIMALS, *WIDE_DECIMALS)
_STATE_IT = "state it, as with cast(list[str]) or cast(list[float])"

_EXACT = Context(prec=60)  # that of the thread is the user's, and may have too few digits


def type_of_elements(expression: Expression) -> str:
    """Returns the type of the elements of the lists that a call makes; empty if it makes none, or does not say."""
    if isinstance(expression, Call) and expression.operation == LET:
        expression = expression.arguments[-1]
    if not isinstance(expression, Call) or expression.operation == "list.decoded":
        return ""
    if expression.operation.endswith((".split", ".extract_all", ".tokens")):
        return "string"
    last = expression.arguments[-1]
    return str(last.value) if expression.operation in (*KEEP_ELEMENTS, "list.cast") and isinstance(last, Lit) else ""


def _typed(expression: Call, made: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    name = expression.operation.partition(".")[2]
    known = OPERATIONS[expression.operation.partition(".")[2]]
    arguments = [one for one, _ in made]
    given = [kind for _, kind in made][: len(made) - known.options]
    if "null" in given[: 1 if known.takes_nulls else None]:
        return Lit(None), "null"
    for at, (wanted, found) in enumerate(zip(known.takes, given, strict=False)):
        if wanted not in (found, "any"):
            is_text = wanted == "json" and found == "string" and expression.operation not in GIVE_FIELD
            remedy = ": split text with str.split(',') first" if is_text else ""
            if wanted == "string":
                remedy = ": convert it with cast(str)"
            what = f"not defined for {found}" if not at else f"got {found} for an argument of type {wanted}"
            raise mistyped(expression, f"{what}{remedy}")
    assert isinstance(arguments[-1], Lit)
    known_elements = "" if expression.operation in GIVE_FIELD else type_of_elements(arguments[0])
    kind = str(arguments[-1].value or known_elements or "json")
    if name in ("join", "sum", "mean"):
        fitting = ("string",) if name == "join" else _NUMBERS
        if kind not in (*fitting, "json"):
            remedy = f"convert them with cast(list[{'str' if name == 'join' else 'float'}])"
            raise mistyped(expression, f"not defined for elements of type {kind}: {remedy}")
        kind = kind if kind != "json" else "string" if name == "join" else "float"
    elif kind == "json" and name in ("min", "max", "sort", "unique", "n_unique"):
        raise mistyped(expression, f"its elements are not known to have one scalar type: {_STATE_IT}")
    elif name == "len" and kind in WIDE_TYPES:  # the kernels count these without reading them
        kind = "json"
    elif name == "contains":
        kind, arguments[1] = _searched(expression, kind, *made[1])
    arguments[-1], first = Lit(kind), arguments[0]
    if name in ("get", "len") and isinstance(first, Call) and first.operation == "list.split":  # needs no list
        arguments = [*first.arguments[:2], *(arguments[1:2] if name == "get" else [])]
        name = f"split_{name}"
        arguments += [first.arguments[2], *[one for one, _ in made[2:-1]], Lit(kind)]
        name = "split_any" if name == "split_get" and arguments[-2] == Lit(True) else name
    gives = known.gives if known.gives != "any" else "int" if (name, kind) == ("sum", "bool") else kind
    return Call(f"list.{name}", tuple(arguments)), gives


def _searched(expression: Call, kind: str, item: Expression, found: str) -> tuple[str, Expression]:
    """Returns the type as which elements are compared with an item, and the item as such a value."""
    if kind in WIDE_TYPES and found == "string" and isinstance(item, Lit):  # how literals beyond 64 bits are written
        return kind, converted(item, found, kind)
    alike = common([kind, found]) if kind != "json" else found if found in ("null", "string", *_NUMBERS[:3]) else None
    if alike is None or (kind != "json" and alike not in (kind, "float")) or (alike == "float" and kind in DECIMALS):
        raise mistyped(expression, f"cannot look for {found} among elements of type {kind}: {_STATE_IT}")
    if kind == "json":  # 1 equals 1.0
        return kind, converted(item, found, "float") if found == "int" and not _is_long(item) else item
    return alike, converted(item, found, alike)


def _is_long(item: Expression) -> bool:
    """Whether a float may not have an int."""
    return not isinstance(item, Lit) or not isinstance(item.value, int) or abs(item.value) >= 1 << 53


def _split(text: str, by: str, inclusive: bool, _: str = "") -> list[str]:
    parts = str.split(text, by) if by else [*str.__iter__(text)]
    return [part + by for part in parts[:-1]] + [last for last in parts[-1:] if last] if inclusive else parts


def _get(values: Any, index: int, null_on_oob: bool, kind: str) -> Any:
    if -len(checked(values)) <= index < len(values):
        return element(values[index], kind)
    if null_on_oob:
        return None
    raise list_error(NO_ELEMENT, shown(values), index=index)


def _split_get(text: str, by: str, index: int, inclusive: bool, null_on_oob: bool, kind: str) -> Any:
    return _get(_split(text, by, inclusive), index, null_on_oob, kind)


def _field(value: Any, key: str, converts: bool, kind: str) -> Any:
    if type(value) is tuple and len(value) == 2:  # an entry of a map
        value = {"key": value[0], "value": value[1]}
    return element(value.get(key), kind, converts=converts, of="field") if isinstance(value, dict) else None


def _key(value: Any) -> tuple[bool, Any]:
    """Returns what a value that is not null sorts by. NaN is the largest float."""
    return (True, 0) if type(value) is float and math.isnan(value) else (False, value)


def _contains(values: Any, item: Any, nulls_equal: bool, kind: str) -> bool | None:
    if values is None or (item is None and not nulls_equal):
        return None
    for value in checked(values):
        if kind in ANY and (type(value) is bool) != (type(item) is bool):
            continue
        if kind == "json" and type(value) in (int, float) and type(item) in (int, float):
            with contextlib.suppress(OverflowError):
                if _key(element(value, type(item).__name__)) == _key(item):
                    return True
        elif _key(element(value, kind)) == _key(item):
            return True
    return False


def _join(values: Any, separator: str, ignore_nulls: bool, _: str) -> str | None:
    found = elements(values, "string")
    return separator.join([one for one in found if one is not None]) if ignore_nulls or None not in found else None


def _present(values: Any, kind: str) -> list[Any]:
    return [one for one in elements(values, kind) if one is not None]


def _sum(values: Any, kind: str) -> Any:
    if kind in WIDE_TYPES:
        return widen(functools.reduce(_EXACT.add, _present(values, kind), Decimal(0)), kind)
    zero = Decimal(f"0e-{DECIMALS.index(kind)}") if kind in DECIMALS else 0.0 if kind == "float" else 0
    add: Callable[[Any, Any], Any] = _EXACT.add if kind in DECIMALS else operator.add
    total = functools.reduce(add, _present(values, kind), zero)  # sum() rounds floats otherwise
    if (type(total) is int and not -INT_MAX - 1 <= total <= INT_MAX) or (type(total) is Decimal and not counted(total)):
        raise OverflowError
    return total


def _mean(values: Any, kind: str) -> float | None:
    found = _present(values, kind if kind in ("", "bool") else "float")
    return functools.reduce(operator.add, found, 0.0) / len(found) if found else None


def _extreme(choose: Callable[..., Any], values: Any, kind: str) -> Any:
    found = _present(values, kind)
    return choose([one for one in found if not _key(one)[0]] or found[:1], default=None)


def _slice(values: Any, offset: int, length: int, kind: str) -> list[Any]:
    if offset < 0:
        offset += len(checked(values))
    return elements(values[max(0, offset) : None if length < 0 else max(0, offset + length)], kind)


def _padded_slice(values: Any, offset: int, length: int, kind: str) -> list[Any]:
    """Returns a slice that nulls fill up to its length. Neither number is negative."""
    taken = _slice(values, offset, length, kind)
    return taken + [None] * (length - len(taken))


def _with_nulls(values: list[Any], flags: list[int]) -> list[Any]:
    """Returns a list with a null at each place whose flag is set: ``mr.collect`` alone leaves nulls out.

    The values have a stand-in at each of these places, unless they are nested, and so have none.
    """
    if len(values) < len(flags):
        present = iter(values)
        return [None if flag else next(present) for flag in flags]
    return [None if flag else value for value, flag in zip(values, flags, strict=True)]


def _cast(values: Any, kind: str) -> list[Any]:
    return [element(value, kind, converts=True, of="cast") for value in checked(values)]


def _sort(values: Any, descending: bool, nulls_last: bool, kind: str) -> list[Any]:
    found = sorted(_present(values, kind), key=_key, reverse=descending)
    nulls = [None] * (len(values) - len(found))
    return [*found, *nulls] if nulls_last else [*nulls, *found]


def _unique(values: Any, kind: str) -> list[Any]:
    firsts: dict[object, Any] = {}
    for value in elements(values, kind):
        firsts.setdefault(_key(value), value)
    return list(firsts.values())


def _operation(takes: str, gives: str, compute: Callable[..., Any], flags: int = 0, **more: bool) -> Operation:
    """Returns an operation on columns of these types, with so many truth values as options. ``any``: an element."""
    kinds = (*takes.split(), *["bool"] * flags, "string")
    made = Operation(kinds, gives, compute, options=flags + 1, may_fail=kinds[0] == "json", typed=_typed)
    return made._replace(**more)  # type: ignore[arg-type]


OPERATIONS = {
    "split": _operation("string string", "json", _split, 1),
    "split_len": _operation("string string", "int", lambda *given: len(_split(*given)), 1),
    "split_get": _operation("string string int", "string", _split_get, 2, may_fail=True),
    "split_any": _operation("string string int", "string", _split_get, 2),  # with null_on_oob, so it cannot fail
    "field": _operation("json string", "any", _field, 1),
    "struct_field": _operation("json string", "any", _field, 1),  # a nested result keeps its type in Parquet output
    "len": _operation("json", "int", lambda values, _: len(checked(values))),
    "get": _operation("json int", "any", _get, 1),
    "contains": _operation("json any", "bool", _contains, 1, takes_nulls=True),
    "join": _operation("json string", "string", _join, 1),
    "sum": _operation("json", "any", _sum),
    "mean": _operation("json", "float", _mean),
    "min": _operation("json", "any", functools.partial(_extreme, min)),
    "max": _operation("json", "any", functools.partial(_extreme, max)),
    "slice": _operation("json int int", "json", _slice),
    "padded_slice": _operation("json int int", "json", _padded_slice),
    "cast": _operation("json", "json", _cast),
    "reverse": _operation("json", "json", lambda values, kind: elements(values, kind)[::-1]),
    "sort": _operation("json", "json", _sort, 2),
    "unique": _operation("json", "json", _unique),
    "n_unique": _operation("json", "int", lambda values, kind: len(_unique(values, kind))),
    "with_nulls": Operation(("json", "json"), "json", _with_nulls, native=False),
    "if_present": Operation(("json", "int"), "json", lambda values, _: values, native=False),  # a null makes a null
    # Only Python replaces what nulls= of a reader names inside of lists, so native code must not get such a list.
    "decoded": _operation("json", "json", lambda values, _: values, native=False, may_fail=False),
}
