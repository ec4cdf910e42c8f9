"""The ``list`` namespace: type rules and Python implementations.

The native implementations are in :mod:`mrcore.kernels.expr.list_functions`.

A list is a value of type ``json``. The last option of each operation is the element type. It is empty until
:func:`mrcore.plan.lists.fit_lists` has inferred it, and stays empty for rows without a known schema.
"""

from __future__ import annotations

import contextlib
import functools
import math
import operator
from decimal import Context, Decimal
from typing import Any

from mrcore.engine.expr import expressions
from mrcore.engine.expr.expression_types import common, converted
from mrcore.engine.expr.expressions import INT_MAX, LET, Call, Lit, Operation, mistyped
from mrcore.engine.expr.list_values import ANY, checked, element, elements, shown
from mrcore.engine.expr.wide_values import widen
from mrcore.formats.row_form import WIDE_DECIMALS, WIDE_TYPES
from mrcore.kernels.expr.list_functions import NO_ELEMENT, OTHER_KEY, list_error
from mrcore.kernels.values.value import DECIMALS, counted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.expr.expressions import Expression

KEEP_ELEMENTS = (
    "list.slice", "list.padded_slice", "list.reverse", "list.sort", "list.sort_parsed", "list.unique", "list.decoded",
    "list.with_nulls",
)  # fmt: skip
"""The operations that return a list with the same element type as their argument."""

GIVE_FIELD = ("list.field", "list.struct_field")
"""The operations that return a field of an object: one for dotted column names, and one for ``struct.field()``."""

GIVE_ELEMENT = ("list.get", "list.min", "list.max")
"""The operations that return one element of a list."""

_NUMBERS = ("int", "float", "bool", "uint64", *DECIMALS, *WIDE_DECIMALS)
_ELEMENT_TYPE_HINT = "state the element type, as with cast(list[str]) or cast(list[float])"

_EXACT = Context(prec=60)  # the thread's context belongs to the user and may have too few digits


def type_of_elements(expression: Expression) -> str:
    """Returns the element type of the list that an expression returns, or "" if unknown or if it is not a list."""
    if isinstance(expression, Call) and expression.operation == LET:
        expression = expression.arguments[-1]
    if not isinstance(expression, Call) or expression.operation == "list.decoded":
        return ""
    if expression.operation.endswith((".split", ".extract_all", ".tokens")):
        return "string"
    last = expression.arguments[-1]
    return str(last.value) if expression.operation in (*KEEP_ELEMENTS, "list.cast") and isinstance(last, Lit) else ""


def _typed(expression: Call, typed_arguments: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """Type-checks a ``list.*`` call, and returns the call with its element type filled in, and its result type."""
    name = expression.operation.partition(".")[2]
    operation = OPERATIONS[expression.operation.partition(".")[2]]
    arguments = [argument for argument, _ in typed_arguments]
    argument_types = [kind for _, kind in typed_arguments][: len(typed_arguments) - operation.options]
    if "null" in argument_types[: 1 if operation.takes_nulls else None]:
        return Lit(None), "null"
    for position, (expected, actual) in enumerate(zip(operation.takes, argument_types, strict=False)):
        if expected not in (actual, "any"):
            is_text = expected == "json" and actual == "string" and expression.operation not in GIVE_FIELD
            remedy = ": split text with str.split(',') first" if is_text else ""
            if expected == "string":
                remedy = ": convert it with cast(str)"
            problem = (
                f"not defined for {actual}" if not position else f"got {actual} for an argument of type {expected}"
            )
            raise mistyped(expression, f"{problem}{remedy}")
    # Determine the element type, and check that the operation supports it.
    assert isinstance(arguments[-1], Lit)
    inferred_type = "" if expression.operation in GIVE_FIELD else type_of_elements(arguments[0])
    element_type = str(arguments[-1].value or inferred_type or "json")
    if name in ("join", "sum", "mean"):
        accepted_types = ("string",) if name == "join" else _NUMBERS
        if element_type not in (*accepted_types, "json"):
            remedy = f"convert them with cast(list[{'str' if name == 'join' else 'float'}])"
            raise mistyped(expression, f"not defined for elements of type {element_type}: {remedy}")
        if element_type == "json":
            element_type = "string" if name == "join" else "float"
    elif element_type == "json" and name in ("min", "max", "sort", "unique", "n_unique"):
        raise mistyped(expression, f"its elements are not known to have one scalar type: {_ELEMENT_TYPE_HINT}")
    elif name == "len" and element_type in WIDE_TYPES:  # the kernels count these without reading them
        element_type = "json"
    elif name == "contains":
        element_type, arguments[1] = _typed_search_item(expression, element_type, *typed_arguments[1])
    arguments[-1], first = Lit(element_type), arguments[0]
    # Fuse split() with a following get() or len(), so that the list is never built.
    if name in ("get", "len") and isinstance(first, Call) and first.operation == "list.split":
        arguments = [*first.arguments[:2], *(arguments[1:2] if name == "get" else [])]
        name = f"split_{name}"
        arguments += [first.arguments[2], *[argument for argument, _ in typed_arguments[2:-1]], Lit(element_type)]
        name = "split_any" if name == "split_get" and arguments[-2] == Lit(True) else name
    if operation.gives != "any":
        result_type = operation.gives
    elif (name, element_type) == ("sum", "bool"):
        result_type = "int"
    else:
        result_type = element_type
    return Call(f"list.{name}", tuple(arguments)), result_type


def _typed_search_item(expression: Call, element_type: str, item: Expression, item_type: str) -> tuple[str, Expression]:
    """Returns the type in which ``list.contains`` compares elements with an item, and the converted item."""
    # Literals beyond 64 bits are stored as strings.
    if element_type in WIDE_TYPES and item_type == "string" and isinstance(item, Lit):
        return element_type, converted(item, item_type, element_type)
    if element_type != "json":
        common_type = common([element_type, item_type])
    elif item_type in ("null", "string", *_NUMBERS[:3]):
        common_type = item_type
    else:
        common_type = None
    if (
        common_type is None
        or (element_type != "json" and common_type not in (element_type, "float"))
        or (common_type == "float" and element_type in DECIMALS)
    ):
        raise mistyped(
            expression, f"cannot look for {item_type} among elements of type {element_type}: {_ELEMENT_TYPE_HINT}"
        )
    if element_type == "json":  # 1 equals 1.0
        return element_type, converted(item, item_type, "float") if item_type == "int" and not _may_lose_precision(
            item
        ) else item
    return common_type, converted(item, item_type, common_type)


def _may_lose_precision(item: Expression) -> bool:
    """Whether an int expression may have a value that a float cannot represent exactly."""
    return not isinstance(item, Lit) or not isinstance(item.value, int) or abs(item.value) >= 1 << 53


def _split(text: str, by: str, inclusive: bool, _: str = "") -> list[str]:
    """Splits text at ``by``, or into characters if it is empty. With ``inclusive``, parts keep their separator."""
    parts = str.split(text, by) if by else [*str.__iter__(text)]
    if not inclusive:
        return parts
    return [part + by for part in parts[:-1]] + [last for last in parts[-1:] if last]


def _get(values: Any, index: int, null_on_oob: bool, kind: str) -> Any:
    """Returns the list element at ``index``. Out of bounds, it returns None if ``null_on_oob``, or else raises."""
    if -len(checked(values)) <= index < len(values):
        return element(values[index], kind)
    if null_on_oob:
        return None
    raise list_error(NO_ELEMENT, shown(values), index=index)


def _split_get(text: str, by: str, index: int, inclusive: bool, null_on_oob: bool, kind: str) -> Any:
    return _get(_split(text, by, inclusive), index, null_on_oob, kind)


def _field(value: Any, key: str, converts: bool, kind: str) -> Any:
    """Returns a field of an object as type ``kind``, or None if it is missing or the value is not an object."""
    if type(value) is tuple and len(value) == 2:  # an entry of a map
        value = {"key": value[0], "value": value[1]}
    return element(value.get(key), kind, converts=converts, of="field") if isinstance(value, dict) else None


def _check_keys(value: Any, names: str, _: str) -> bool | None:
    """Returns True for an object, or raises if it has a key that is not in ``names``, where a NUL follows each key."""
    if not isinstance(value, dict):
        return None
    known = names.split("\0")[:-1]
    for key in [key for key in value if key not in known][:1]:
        raise list_error(OTHER_KEY, shown(key))
    return True


def _key(value: Any) -> tuple[bool, Any]:
    """Returns the sort key of a non-null value. NaN equals itself and sorts last."""
    return (True, 0) if type(value) is float and math.isnan(value) else (False, value)


def _contains(values: Any, item: Any, nulls_equal: bool, kind: str) -> bool | None:
    """Whether a list contains an item. Returns None for a null list, and for a null item unless ``nulls_equal``."""
    if values is None or (item is None and not nulls_equal):
        return None
    for value in checked(values):
        # Unlike in Python, True does not equal 1.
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
    strings = elements(values, "string")
    return (
        separator.join([text for text in strings if text is not None]) if ignore_nulls or None not in strings else None
    )


def _non_null_elements(values: Any, kind: str) -> list[Any]:
    return [value for value in elements(values, kind) if value is not None]


def _sum(values: Any, kind: str) -> Any:
    """Returns the sum of a list's non-null elements, or raises OverflowError if type ``kind`` cannot hold it."""
    if kind in WIDE_TYPES:
        return widen(functools.reduce(_EXACT.add, _non_null_elements(values, kind), Decimal(0)), kind)
    zero: Decimal | float
    if kind in DECIMALS:
        zero = Decimal(f"0e-{DECIMALS.index(kind)}")
    elif kind == "float":
        zero = 0.0
    else:
        zero = 0
    add: Callable[[Any, Any], Any] = _EXACT.add if kind in DECIMALS else operator.add
    total = functools.reduce(add, _non_null_elements(values, kind), zero)  # sum() would round floats differently
    if (type(total) is int and not -INT_MAX - 1 <= total <= INT_MAX) or (type(total) is Decimal and not counted(total)):
        raise OverflowError
    return total


def _mean(values: Any, kind: str) -> float | None:
    numbers = _non_null_elements(values, kind if kind in ("", "bool") else "float")
    return functools.reduce(operator.add, numbers, 0.0) / len(numbers) if numbers else None


def _extreme(choose: Callable[..., Any], values: Any, kind: str) -> Any:
    """Applies ``min`` or ``max`` to a list's non-null elements, ignoring NaN unless all of them are NaN."""
    non_null = _non_null_elements(values, kind)
    return choose([value for value in non_null if not _key(value)[0]] or non_null[:1], default=None)


def _slice(values: Any, offset: int, length: int, kind: str) -> list[Any]:
    """Returns a slice of a list. A negative offset counts from the end, and a negative length means no limit."""
    if offset < 0:
        offset += len(checked(values))
    return elements(values[max(0, offset) : None if length < 0 else max(0, offset + length)], kind)


def _padded_slice(values: Any, offset: int, length: int, kind: str) -> list[Any]:
    """Returns a slice of a list, padded with nulls to ``length``. Offset and length must not be negative."""
    sliced = _slice(values, offset, length, kind)
    return sliced + [None] * (length - len(sliced))


def _with_nulls(values: list[Any], flags: list[int]) -> list[Any]:
    """Returns the list with a null at each position whose flag is set, since ``mr.collect`` omits nulls.

    Scalar ``values`` have a placeholder at each such position. Nested values have none, so the nulls are inserted.
    """
    if len(values) < len(flags):
        present = iter(values)
        return [None if flag else next(present) for flag in flags]
    return [None if flag else value for value, flag in zip(values, flags, strict=True)]


def _cast(values: Any, kind: str) -> list[Any]:
    return [element(value, kind, converts=True, of="cast") for value in checked(values)]


def _sort(values: Any, descending: bool, nulls_last: bool, kind: str) -> list[Any]:
    ordered = sorted(_non_null_elements(values, kind), key=_key, reverse=descending)
    nulls = [None] * (len(values) - len(ordered))
    return [*ordered, *nulls] if nulls_last else [*nulls, *ordered]


def _sort_parsed(
    values: Any, parsed_type: str, form: str, descending: bool, nulls_last: bool, keeps_missing: bool, kind: str
) -> list[Any]:
    """Sorts strings by the floats or timestamps that they hold. Strings that hold none are ordered like nulls.

    Args:
        form: the separators of the floats, or the day/month order of the timestamps.
        keeps_missing: those strings stay in the list. Otherwise nulls take their place.
    """
    from mrcore.formats.csv.csv_sample import replacements

    def parse(text: str) -> Any:
        if parsed_type == "timestamp":
            return expressions.OPERATIONS["clamped_timestamp"].compute(text, form)
        for old, new in replacements(form):
            text = text.replace(old, new)
        return expressions.OPERATIONS["to_float"].compute(text.strip())

    pairs = [(None if text is None else parse(text), text) for text in elements(values, kind)]
    ordered = sorted(
        [pair for pair in pairs if pair[0] is not None], key=lambda pair: (_key(pair[0]), pair[1]), reverse=descending
    )
    texts = [text for _, text in ordered]
    missing = [text if keeps_missing else None for key, text in pairs if key is None]
    return [*texts, *missing] if nulls_last else [*missing, *texts]


def _unique(values: Any, kind: str) -> list[Any]:
    firsts: dict[object, Any] = {}
    for value in elements(values, kind):
        firsts.setdefault(_key(value), value)
    return list(firsts.values())


def _operation(takes: str, gives: str, compute: Callable[..., Any], flags: int = 0, **overrides: bool) -> Operation:
    """Builds a ``list.*`` operation.

    Args:
        takes: the types of the column arguments, separated by spaces.
        gives: the result type; ``any`` means the element type.
        flags: the number of boolean options, which precede the element type option.
    """
    kinds = (*takes.split(), *["bool"] * flags, "string")
    operation = Operation(kinds, gives, compute, options=flags + 1, may_fail=kinds[0] == "json", typed=_typed)
    return operation._replace(**overrides)  # type: ignore[arg-type]


OPERATIONS = {
    "split": _operation("string string", "json", _split, 1),
    "split_len": _operation("string string", "int", lambda *arguments: len(_split(*arguments)), 1),
    "split_get": _operation("string string int", "string", _split_get, 2, may_fail=True),
    "split_any": _operation("string string int", "string", _split_get, 2),  # with null_on_oob, so it cannot fail
    "field": _operation("json string", "any", _field, 1),
    "struct_field": _operation("json string", "any", _field, 1),  # a nested result keeps its type in Parquet output
    "check_keys": _operation("json string", "bool", _check_keys),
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
    "sort_parsed": _operation("json string string", "json", _sort_parsed, 3, native=False),
    "unique": _operation("json", "json", _unique),
    "n_unique": _operation("json", "int", lambda values, kind: len(_unique(values, kind))),
    "with_nulls": Operation(("json", "json"), "json", _with_nulls, native=False),
    # Null if either argument is null.
    "if_present": Operation(("json", "int"), "json", lambda values, _: values, native=False),
    # Only Python replaces a reader's nulls= markers inside lists, so such a list must not reach the kernels.
    "decoded": _operation("json", "json", lambda values, _: values, native=False, may_fail=False),
}
