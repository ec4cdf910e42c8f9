"""The types of expressions: which values an operation takes, and what becomes of values of other types beside them."""

from __future__ import annotations

import functools
from decimal import Decimal
from typing import Any

import msgspec

from mrcore.engine.expr.expressions import (
    INT_MAX,
    IS_IN,
    OPERATIONS,
    PARSES,
    SET,
    TIME_PARTS,
    TIMES,
    Call,
    Col,
    Expression,
    Lit,
    columns_in,
    compact,
    entries_of,
    fold,
    literal_of,
    mistyped,
    set_of,
)
from mrcore.engine.expr.float_bounds import compared_exactly
from mrcore.engine.expr.wide_types import common_wide, is_wide, typed_wide, widened
from mrcore.errors import UsageError, did_you_mean, type_error
from mrcore.formats.row_form import WIDE_TYPES
from mrcore.kernels.values.cell_types import is_cell, logical_type
from mrcore.kernels.values.value import DECIMALS, read_value

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

CONCAT = "str.concat"  # what a sum of strings becomes
_WHOLE = frozenset(("int", "bool"))
_ALIKE = ("same", "number")
_PLAIN: dict[type, str] = {bool: "bool", int: "int", float: "float", str: "string"}
_SMALL_BYTES = 2048  # of an encoded expression; of larger ones only a few are cached
_DAY = 86_400_000_000  # microseconds


def type_of(expression: Expression, types: Mapping[str, str]) -> str:
    """Returns the type of an expression, or ``null`` of None alone.

    Args:
        types: of the columns, by name; see :data:`mrcore.kernels.values.value.TYPES`.

    Raises:
        UsageError: there is no such column, or an operation does not take these types.
    """
    return _typed(expression, types)[1]


def typed(expression: Expression, types: Mapping[str, str]) -> Expression:
    """Returns an expression in which all values have the types that their operations compute with.

    Ints become floats beside floats, and decimals of one scale beside decimals; dates become timestamps beside these.
    Texts beside dates, timestamps, decimals and bytes become such values. Arguments and errors are those of
    :func:`type_of`.
    """
    return compact(_typed(expression, types)[0])


def _typed(expression: Expression, types: Mapping[str, str]) -> tuple[Expression, str]:
    """Every rule of the planner asks again, and so does each task, so the results are cached."""
    if not isinstance(expression, Call):
        return expression, type_of_leaf(expression, types)
    try:
        encoded = msgspec.msgpack.encode(expression)
    except (UnicodeEncodeError, OverflowError, RecursionError):
        return _typed_anew(expression, types)
    column_types = tuple([(name, type_of_leaf(Col(name), types)) for name in columns_in(expression)])
    cached = _typed_small if len(encoded) <= _SMALL_BYTES else _typed_large
    return cached(expression, encoded, column_types)


def _typed_by_key(
    expression: Call, encoded: bytes, column_types: tuple[tuple[str, str], ...]
) -> tuple[Expression, str]:
    """``encoded`` tells the literals 1, 1.0 and True apart, which are equal as keys of a cache."""
    return _typed_anew(expression, dict(column_types))


_typed_small = functools.lru_cache(maxsize=1024)(_typed_by_key)
_typed_large = functools.lru_cache(maxsize=8)(_typed_by_key)


def _typed_anew(expression: Expression, types: Mapping[str, str]) -> tuple[Expression, str]:
    return fold(expression, lambda leaf: (leaf, type_of_leaf(leaf, types)), typed_call)


def type_of_leaf(leaf: Col | Lit, types: Mapping[str, str]) -> str:
    """Returns the type of a column or a literal; see :func:`type_of`."""
    if isinstance(leaf, Lit):
        return leaf.kind or _PLAIN.get(type(leaf.value), "null")
    if leaf.name not in types:
        known = ", ".join(types)
        raise UsageError(f"no column {leaf.name!r}{did_you_mean(leaf.name, types, f'the columns are {known}')}")
    return types[leaf.name]


def typed_call(expression: Call, made: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """Returns a call as :func:`typed` does, and its type, given the same of its arguments.

    Arguments may have cells, but the type of a call is a logical one (:mod:`mrcore.kernels.values.cell_types`).
    """
    kinds = tuple([kind for _, kind in made])
    has_null = any(type(argument) is Lit and argument.value is None for argument, _ in made)  # it may be the result
    if _WHOLE.issuperset(kinds) and not has_null and (gives := _type_without_conversion(expression.operation, kinds)):
        return Call(expression.operation, tuple([argument for argument, _ in made])), gives
    if any(map(is_cell, kinds)):
        made = [(argument, logical_type(kind)) for argument, kind in made]
    if "." in expression.operation and (own := OPERATIONS[expression.operation].typed) is not None:
        return own(expression, made)
    if expression.operation == "add" and "string" in (made[0][1], made[1][1]):
        return _typed_concat(expression, made)
    return typed_by_table(expression, made)


@functools.lru_cache(maxsize=256)
def _type_without_conversion(operation: str, kinds: tuple[str, ...]) -> str:
    """Returns the type of a call on ints and truth values if typing leaves it as it is, as for most calls; else ``""``.

    The rules for these types look at no literal but null, so columns can stand for all other arguments.
    """
    if "." in operation or operation == IS_IN:
        return ""
    call = Call(operation, tuple([Col(str(position)) for position in range(len(kinds))]))
    try:
        result, gives = typed_by_table(call, list(zip(call.arguments, kinds, strict=True)))
    except UsageError:  # the caller reports it, with its own arguments
        return ""
    return gives if result == call else ""


def _typed_concat(expression: Call, made: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    for _, kind in made:
        if kind not in ("string", "null"):
            remedy = "to add numbers, convert it with cast(float); to join texts, convert other values with cast(str)"
            raise mistyped(expression, f"not defined for string: {remedy}")
    return _folded(CONCAT, (made[0][0], made[1][0])), "string"


def typed_by_table(expression: Call, made: Sequence[tuple[Expression, str]]) -> tuple[Expression, str]:
    """Does the same by what the operation ``takes`` and ``gives``, even if it has rules of its own."""
    if is_wide(expression.operation, made):
        return typed_wide(expression, made, typed_call)
    if expression.operation == IS_IN:
        return _typed_is_in(expression, *made[0]), "bool"
    if expression.operation in PARSES:
        (value, kind) = made[0]
        wanted = PARSES[expression.operation]
        if kind in ("string", "json"):
            return Call(expression.operation, (value,)), wanted
        return typed_call(Call(f"to_{wanted}", expression.arguments), made)
    arguments = [one for one, _ in made]
    given = [kind for _, kind in made]
    if expression.operation == "subtract" and set(given) == set(TIMES):
        arguments = [converted(*one, "timestamp") for one in made]
        given = ["timestamp"] * 2
    name = _OF_TIMES.get((expression.operation, *given), expression.operation)
    operation = OPERATIONS[name]
    if name != expression.operation:
        return Call(name, _days_first(expression.operation, arguments, given)), operation.gives
    if "same" in operation.takes:
        _read_texts(arguments, given)
    for wanted, found in zip(operation.takes, given, strict=True):
        if found != "null" and not _fits(found, wanted):
            raise mistyped(expression, f"not defined for {found}{_remedy(found, wanted)}")
    meeting = [found for wanted, found in zip(operation.takes, given, strict=True) if wanted in _ALIKE]
    alike = common(meeting)
    if alike is None:
        types = " and ".join([kind for kind in dict.fromkeys(meeting) if kind != "null"])
        remedy = f"convert one with {_common_conversion(name, meeting)}"
        raise mistyped(expression, f"got {types}: both sides must have the same type: {remedy}")
    if name in _CASTS and given[0] == operation.gives:
        return arguments[0], given[0]
    if name in TIME_PARTS and given[0] == "string":
        arguments[0] = _folded("to_timestamp", (arguments[0],))
    if name in ("parse_date", "parse_timestamp") and given[0] != "string":  # such as 20260131
        arguments[0] = _folded("to_text", (arguments[0],))
    if name == "to_float" and given[0] == "bool":
        arguments[0] = _folded("to_int", (arguments[0],))
    gives = alike if operation.gives in _ALIKE else operation.gives
    if name == "multiply" and alike in DECIMALS:  # their places add up
        alike = ""
        gives = _product(expression, given)
    elif name == "floor" and alike in DECIMALS:
        gives = "int"
    elif name in ("less", "equal") and alike == "float" and (exact := compared_exactly(name, arguments, given)):
        return exact, gives
    kinds = [wanted if wanted not in _ALIKE else alike for wanted in operation.takes]
    arguments = [converted(one, found, kind) for one, found, kind in zip(arguments, given, kinds, strict=True)]
    return _folded(name, tuple(arguments)), gives


def _typed_is_in(expression: Call, value: Expression, kind: str) -> Expression:
    """Returns tests of sets whose values have the type of what is looked up in them."""
    values = expression.arguments[1]
    assert isinstance(values, Lit)
    if values.kind == f"{SET} {kind}":
        return Call(IS_IN, (value, values))
    for one in _first_of_each_type(values):  # refuses what == refuses
        typed_call(Call("equal", (expression.arguments[0], one)), [(value, kind), (one, type_of_leaf(one, {}))])
    if kind == "null":
        return Lit(None)
    alike, floats, has_null = _sets_for(values, kind)
    made = _folded(IS_IN, (value, alike))
    if floats is not None:
        made = _folded("or", (made, _folded(IS_IN, (to_float(value), floats))))
    return _folded("or", (made, Lit(None))) if has_null else made


def _by_type(values: Lit) -> dict[str, list[Any]]:
    entries = entries_of(values)
    found = dict[str, list[Any]]()
    if values.kind != SET:
        return {values.kind[len(SET) + 1 :]: entries} if entries else {}
    for one in entries:
        value, kind = one if type(one) is list else (one, _PLAIN.get(type(one), "null"))
        found.setdefault(kind, []).append(value)
    return found


@functools.lru_cache(4)
def _first_of_each_type(values: Lit) -> list[Lit]:
    return [Lit(some[0], "" if kind in (*_PLAIN.values(), "null") else kind) for kind, some in _by_type(values).items()]


@functools.lru_cache(4)
def _sets_for(values: Lit, kind: str) -> tuple[Lit, Lit | None, bool]:
    """Returns the values as such of a type; the floats among them, if it is another; and whether one is null.

    Those that no value of the type equals are left out, such as 0.5 for ints.
    """
    groups = _by_type(values)
    alike = list[Any]()
    has_null = groups.pop("null", None) is not None
    floats = groups.pop("float", None) if kind != "float" else None
    if kind != "string":
        for text in groups.pop("string", ()):
            read = _read_text(text, kind)
            groups.setdefault(read.kind, []).append(read.value)
    for found, some in groups.items():
        if found == kind:
            alike += some
        elif kind == "float":
            alike += [float(Lit(one, found).object if found != "int" else one) for one in some]
        else:
            units = [_DAY if one == "date" else 10 ** (len(DECIMALS) - scale_of(one)) for one in (found, kind)]
            old, new = [1 if name == "timestamp" else unit for name, unit in zip((found, kind), units, strict=True)]
            exact = [one * old // new for one in some if not one * old % new]
            alike += [one for one in exact if -INT_MAX - 1 <= one <= INT_MAX]
    return set_of(alike, kind), None if floats is None else set_of(floats, "float"), has_null


_CASTS = ("to_float", "to_int", "to_text", "to_binary")

_OF_TIMES: dict[tuple[str, ...], str] = {
    ("add", "date", "int"): "days_after", ("add", "int", "date"): "days_after",
    ("subtract", "date", "int"): "days_after", ("subtract", "date", "date"): "days_between",
    ("subtract", "timestamp", "timestamp"): "seconds_between",
}  # fmt: skip
"""What sums and differences are called if they are of such types."""


def _days_first(operation: str, arguments: list[Expression], given: list[str]) -> tuple[Expression, ...]:
    """Returns the arguments of an operation on times: a date comes first, and a number of days is added."""
    a, b = arguments if given[0] != "int" else reversed(arguments)
    return (a, Call("multiply", (b, Lit(-1))) if operation == "subtract" and given[1] == "int" else b)


def _read_texts(arguments: list[Expression], given: list[str]) -> None:
    """Replaces literal texts beside dates, timestamps, decimals and bytes by such values.

    Raises:
        UsageError: a text is none.
    """
    others = [kind for kind in given if kind in (*TIMES, *DECIMALS, "binary")]
    for index, one in enumerate(arguments):
        if others and given[index] == "string" and isinstance(one, Lit) and isinstance(one.value, str):
            read = _read_text(one.value, others[0])
            arguments[index] = read
            given[index] = read.kind


def _read_text(text: str, beside: str) -> Lit:
    kind = "timestamp" if beside in TIMES and len(text) > len("2026-01-01") else beside
    try:
        found = literal_of(Decimal(text) if kind in DECIMALS else read_value(kind, text.encode()))
    except (ValueError, ArithmeticError):
        found = None
    if found is None:
        raise type_error("", f"cannot convert {text!r} to a {beside}: write a value such as {_EXAMPLES[kind[:4]]}")
    return found


_EXAMPLES = {"date": "'2026-01-31'", "time": "'2026-01-31 12:30:00'", "deci": "'1.50'", "bina": "b'abc'"}


def _product(expression: Call, given: list[str]) -> str:
    places = sum(scale_of(kind) for kind in given)
    if places >= len(DECIMALS):
        what = f"{places} decimal places, and the limit is {len(DECIMALS) - 1}"
        raise mistyped(expression, f"{what}: use floats: apply cast(float) to one side")
    return DECIMALS[places]


def scale_of(kind: str) -> int:
    """Returns the places of a type of numbers."""
    return DECIMALS.index(kind) if kind in DECIMALS else 0


def converted(expression: Expression, found: str, wanted: str) -> Expression:
    """Returns a value of one type as the nearest one of another."""
    if found == "null" or found == wanted:
        return expression
    if found in WIDE_TYPES or wanted in WIDE_TYPES:
        return widened(expression, wanted)
    if wanted == "float":
        return to_float(expression)
    if wanted == "timestamp":
        return Call("to_timestamp", (expression,))
    if wanted in DECIMALS:
        more = scale_of(wanted) - scale_of(found)
        one = Lit(10**more, DECIMALS[more])  # 1.00 if there are two more places
        return Call("multiply", (expression, one)) if more else expression
    return expression


def _folded(operation: str, arguments: tuple[Expression, ...]) -> Expression:
    """Returns the call, or null where it is always null, because null alone has no type."""
    nulls = [type(one) is Lit and one.value is None and not one.kind for one in arguments]
    if operation == "is_null":
        return Lit(True) if nulls[0] else Call(operation, arguments)
    if "." in operation:
        known = OPERATIONS[operation]
        nulls = [] if known.takes_nulls else nulls[: len(nulls) - known.options]
    is_null = all(nulls) if operation in ("and", "or") else all(nulls[1:]) if operation == "choose" else any(nulls)
    return Lit(None) if is_null else Call(operation, arguments)


def to_float(expression: Expression) -> Expression:
    """Returns an expression of the floats that are nearest to ints or decimals."""
    if isinstance(expression, Lit):
        return expression if expression.value is None else Lit(float(expression.object))
    return Call("to_float", (expression,))


def _fits(found: str, wanted: str) -> bool:
    if wanted == "any":
        return True
    if wanted == "same":
        return found != "json"
    if wanted in ("time", "plain"):
        return found == "string" or (found in TIMES if wanted == "time" else found not in (*TIMES, "json", "binary"))
    if wanted == "long":
        return found in ("string", "binary")
    return found == wanted or (wanted in ("number", "float") and found in ("int", "float", *DECIMALS))


def _common_conversion(operation: str, types: list[str]) -> str:
    """Returns the methods that give values of different types one type."""
    if (others := [kind for kind in types if kind not in TIMES]) != types:
        return {"string": "str.to_datetime()", "binary": "cast(str).timestamp()"}.get(others[0], "dt.epoch()")
    if "string" not in types:
        return "cast(int)"
    return "cast(str) or cast(float)" if operation == "choose" else "cast(float) or cast(str)"  # as texts, 10 < 9


def _remedy(found: str, wanted: str) -> str:
    if wanted == "bool":
        return ": a condition must be a bool: use a comparison, or is_not_null()"
    if found in TIMES and wanted in ("plain", "number", "float", "int"):
        return ": dt.epoch() gives a number"
    if found in ("int", "float") and wanted in ("time", "int"):
        return ": mr.from_epoch() makes times of numbers" if wanted == "time" else ": convert it with cast(int)"
    if found == "binary" and wanted in ("string", "time", "plain"):
        return ": convert it with cast(str)"
    if found in ("string", "bool") and wanted in ("number", "float", "int"):
        of_times = ", or a time with str.to_datetime()" if found == "string" and wanted == "number" else ""
        return f": convert it with cast({'int' if wanted == 'int' else 'float'}){of_times}"
    if found != "json" and wanted in ("string", "long"):
        return ": convert it with cast(str)"
    if found != "json":
        return ""
    return ": take a value from it with .list or .struct, or state the type of the column where it is read"


def common(types: list[str]) -> str | None:
    """Returns the type that all of these can become: a float if one is a float; None if there is none."""
    found = dict.fromkeys(kind for kind in types if kind != "null")
    if len(found) < 2:
        return next(iter(found), "null")
    if any(kind in WIDE_TYPES for kind in found):
        return common_wide(found)
    if all(kind in TIMES for kind in found):
        return "timestamp"
    if not all(kind in ("int", "float", *DECIMALS) for kind in found):
        return None
    return "float" if "float" in found else DECIMALS[max(scale_of(kind) for kind in found)]
