"""Expressions of the columns of a row: what they are, which type they have, and what they mean.

:func:`function_of` is the meaning: it makes a Python function of a row. :mod:`mrcore.engine.operators.row_steps` has
native code compute the same for whole batches. What each operation does with nulls, zeros and NaN is in
``docs/reference/expressions.md``.

Operations that are not here, such as ``between``, are made of these by :mod:`mrcore.dataflow.expr.expressions`.

A loop easily makes an expression that is thousands of calls deep, or one whose tree doubles in each round. So plans and
specs hold only what :func:`compact` returns: a small tree, or a :data:`LET` that lists each call once. Comparing,
pickling and encoding these takes time in proportion to their calls, and little of the stack. :func:`fold` walks both.
"""

from __future__ import annotations

import datetime
import functools
import importlib
import math
import operator
import re
from decimal import ROUND_FLOOR, Context, Decimal, localcontext
from typing import Any, TypeVar

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.base.tuples import NamedTuple
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr import json_values
from mrcore.engine.expr.conversions import CONVERSIONS, failures_of, parser_of, report_failures
from mrcore.engine.expr.wide_values import ARITHMETIC, WIDEN, widen
from mrcore.errors import UsageError, type_error
from mrcore.kernels.text.unicode import change_case
from mrcore.kernels.values.number import parse_float, parse_int
from mrcore.kernels.values.value import counted, read_value, value_of

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.base.findings import Kind

T = TypeVar("T")

INT_MAX = (1 << 63) - 1
TIMES = ("date", "timestamp")
PLACES_MAX = 22  # that a number is rounded to, behind the point and before it
_EXACT = Context(prec=60)  # more digits than an operation on two decimals can make before its range is checked
_LEADING_ZEROS = r"[-+]?0[0-9]"
CALLS_MAX = 50_000  # different ones in an expression, which take some seconds to plan
# the largest expression that stays a tree
TREE_CALLS = 256
TREE_DEPTH = 48
SHOWN_MAX = 300  # characters of an expression in an error
SHOWN_WHOLE = 1 << 20  # and in the text by which a stream knows its steps
SPELLED_MAX = 256  # values of an is_in that is shown as comparisons, which is how the state of a stream knows it

LET = "let"
REF = "ref"
"""The arguments of ``Call(LET, ...)`` are calls of columns, literals and ``Lit(index, REF)``, which stands for the
result of an earlier one. The last one gives the value."""

SET = "set"
"""The kind of a literal with the values of ``is_in``, as a JSON array. An entry is the ``value`` of a literal, or a
pair with its ``kind``. If all have one type, the kind may be ``set TYPE``, and the entries are the values alone. One
text is hashed, compared and sent much faster than as many objects."""

ANNOTATE = "dt.annotate"
"""The operation that gives its first argument, whose logical type the others state. Typing removes it."""

AT_WIDTH = "math.at_width"
"""Is shown as its first argument and computed as its second; see :mod:`mrcore.plan.narrow_floats`."""

SAME_WIDTH = "math.same_width"
"""Gives its first argument, a cast to Float32 of the second, which is compared as the second would be."""

ON_CELLS = "cells.typed"
"""The operation that gives its first argument in the type that the second one names, which may be one of cells. The
kernels compute all calls inside it, also those that are not ``native``; see :mod:`mrcore.plan.rewrite.cells`."""


class RefusedValue(OverflowError):
    """An operation that Python computes, such as a strict conversion, does not take a value.

    The fault is the data's, and the text says all. As with an overflow, a job may be allowed to skip the row.
    """


class Col(msgspec.Struct, frozen=True, array_like=True, tag="col"):
    """The value of a column."""

    name: str


class Lit(msgspec.Struct, frozen=True, array_like=True, tag="lit"):
    """The same value for each row.

    Attributes:
        value: the value itself, or what a date, timestamp or decimal counts (:mod:`mrcore.kernels.values.value`); of
            bytes a text with a character for each, because a struct cannot hold both; of NaN and infinities their text,
            because JSON has none.
        kind: the type of such a value; else empty.
    """

    value: bool | int | float | str | None
    kind: str = ""

    @property
    def object(self) -> Any:
        """The value as Python has it."""
        if self.kind == "float" and isinstance(self.value, str):
            return float(self.value)
        if self.kind == "binary" and isinstance(self.value, str):
            return self.value.encode("latin-1")
        return value_of(self.kind, self.value) if self.kind and type(self.value) is int else self.value


def literal_of(value: Any) -> Lit | None:
    """Returns the expression of a value; None if it is a decimal that columns cannot hold."""
    if isinstance(value, bytes):
        return Lit(value.decode("latin-1"), "binary")
    if type(value) is float and not math.isfinite(value):
        return Lit(repr(value), "float")
    if not isinstance(value, datetime.date | Decimal):
        return Lit(value)
    found = counted(value)
    return None if found is None else Lit(found[1], found[0])


class Call(msgspec.Struct, frozen=True, array_like=True, tag="call"):
    """The result of an operation, one of :data:`OPERATIONS`."""

    operation: str
    arguments: tuple[Expression, ...]


Expression = Col | Lit | Call


def set_of(entries: Sequence[Any], kind: str = "") -> Lit:
    """Returns a literal of kind :data:`SET`."""
    import json  # which has NaN and infinities, unlike msgspec

    return Lit(json.dumps(entries, separators=(",", ":")), f"{SET} {kind}".strip())


def entries_of(values: Expression) -> list[Any]:
    """Returns the entries of a literal of kind :data:`SET`."""
    import json

    assert isinstance(values, Lit) and isinstance(values.value, str)
    return json.loads(values.value)  # type: ignore[no-any-return]


def literals_of(values: Expression) -> list[Lit]:
    """Returns the values of a literal of kind :data:`SET`."""
    assert isinstance(values, Lit)
    kind = values.kind[len(SET) + 1 :]
    kind = "" if kind in ("bool", "int", "float", "string") else kind
    return [Lit(*one) if type(one) is list else Lit(one, kind) for one in entries_of(values)]


def fold(expression: Expression, of_leaf: Callable[[Col | Lit], T], of_call: Callable[[Call, list[T]], T]) -> T:
    """Returns what two functions make of an expression, from its leaves up. They never meet a :data:`LET`.

    Args:
        of_call: gets a call and what was made of its arguments. The call may be deep: :func:`show` and :func:`compact`
            take it, but other functions of this module do not.
    """
    if not isinstance(expression, Call):
        return of_leaf(expression)
    if expression.operation != LET:
        return of_call(expression, [fold(one, of_leaf, of_call) for one in expression.arguments])
    calls = list[Call]()
    made = list[T]()
    part: Any
    for part in expression.arguments:
        arguments = []
        results = []
        for one in part.arguments:
            is_earlier = type(one) is Lit and one.kind == REF
            arguments.append(calls[one.value] if is_earlier else one)
            results.append(made[one.value] if is_earlier else of_leaf(one))
        calls.append(Call(part.operation, tuple(arguments)))
        made.append(of_call(calls[-1], results))
    return made[-1]


def _expanded(expression: Call) -> Expression:
    """Returns the last call of a :data:`LET`, with the earlier ones as its arguments."""
    return fold(expression, lambda leaf: leaf, lambda call, _: call)


def compact(expression: Expression) -> Expression:
    """Returns the same expression in a form that plans can hold, however deep it is, and whatever its calls share.

    Raises:
        UsageError: it has more than :data:`CALLS_MAX` calls.
    """
    if not isinstance(expression, Call) or expression.operation == LET or _is_small(expression):
        return expression
    return Call(LET, tuple(_listed(expression)))


def _is_small(call: Call) -> bool:
    level = [call]
    count = 1
    for _ in range(TREE_DEPTH):
        level = [one for above in level for one in above.arguments if type(one) is Call]
        count += len(level)
        if not level or count > TREE_CALLS:
            return not level
    return False


def _listed(root: Call) -> list[Call]:
    """Returns the arguments of a :data:`LET`. The deepest argument of a call comes first, so few results wait."""
    depths = dict[int, int]()
    below = dict[int, list[Expression]]()
    left = [root]
    while left:
        call = left[-1]
        if id(call) in below:
            left.pop()
            if id(call) not in depths:
                depths[id(call)] = 1 + max([depths.get(id(one), 0) for one in below[id(call)]])
            continue
        arguments = [_expanded(one) if type(one) is Call and one.operation == LET else one for one in call.arguments]
        below[id(call)] = arguments
        left += [one for one in arguments if type(one) is Call]
        if len(below) > CALLS_MAX:
            raise UsageError(
                f"an expression has more than {CALLS_MAX:,} operations: test for many values with is_in(), "
                "or look values up with join()"
            )
    parts = list[Call]()
    places = dict[int, Expression]()
    left = [root]
    while left:
        call = left[-1]
        arguments = below[id(call)]
        missing = [one for one in arguments if type(one) is Call and id(one) not in places]
        if missing:
            left.append(max(missing, key=lambda one: depths[id(one)]) if len(missing) > 1 else missing[0])
            continue
        places[id(left.pop())] = Lit(len(parts), REF)
        parts.append(Call(call.operation, tuple([places.get(id(one), one) for one in arguments])))
    return parts


class Operation(NamedTuple):
    """What there is to know of an operation.

    Attributes:
        takes: the types of its arguments: ``number`` (int or float, all of them floats if one is), ``same`` (all of one
            type), ``time`` (a date, a timestamp, or text), ``plain`` (a number, a truth value, or text), ``long`` (text
            or bytes), ``any``, or the name of a type.
        gives: the type of its result; ``number``: that of its arguments.
        compute: computes it in Python, of values that are not None.
        sign: how people write it.
        native: native code can compute it, too.
        options: so many of the last arguments are literals, which native code gets once and not as columns. They
            keep their types, and None among them does not make the result null.
        takes_nulls: a null argument does not make the result null, so ``compute`` gets it.
        may_fail: it raises OverflowError for some values; with a message, unless an int leaves its range. The user
            sees the expression in front of the message.
        typed: replaces the rules of ``takes`` and ``gives``; see ``typed_call`` of
            :mod:`mrcore.engine.expr.expression_types`, which also calls it with its own results.
        bind: replaces ``bind`` of the namespace's kernel (:mod:`mrcore.kernels.expr.function`); it gets the whole call.
    """

    takes: tuple[str, ...]
    gives: str
    compute: Callable[..., Any]
    sign: str = ""
    native: bool = True
    options: int = 0
    takes_nulls: bool = False
    may_fail: bool = False
    typed: Callable[[Call, Sequence[tuple[Expression, str]]], tuple[Expression, str]] | None = None
    bind: Callable[[Call, Sequence[str]], Any] | None = None


class _Operations(dict[str, Operation]):
    """Loads the operations of a namespace when one is first used: ``str.head`` is ``head`` of ``str_operations``."""

    def __missing__(self, name: str) -> Operation:
        namespace, _, own = name.partition(".")
        if not own:
            raise KeyError(name)
        found: Operation = importlib.import_module(f"mrcore.engine.expr.{namespace}_operations").OPERATIONS[own]
        return self.setdefault(name, found)


def _whole(value: Any) -> Any:
    if type(value) is int and not -INT_MAX - 1 <= value <= INT_MAX:
        raise OverflowError
    if type(value) is Decimal:
        value = value or abs(value)  # there is one zero
        if counted(value) is None:
            raise OverflowError
    return value


def _ranged(compute: Callable[..., Any]) -> Callable[..., Any]:
    return lambda *values: _whole(compute(*values))


def _of_divisor(compute: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    """A division by zero gives null."""
    return lambda a, b: _whole(compute(a, b)) if b else None


def _floor(a: Any, b: Any) -> Any:
    return a // b if Decimal not in (type(a), type(b)) else int((a / b).to_integral_value(ROUND_FLOOR))


def _remainder(a: Any, b: Any) -> Any:
    return a % b if type(a) is not Decimal else a - b * _floor(a, b)


def _time(kind: str) -> Callable[[Any], Any]:
    def convert(value: Any) -> Any:
        if isinstance(value, str):
            try:
                value = read_value("timestamp", value.encode())
            except ValueError:
                return None
        if isinstance(value, datetime.datetime):
            return value.date() if kind == "date" else value
        return value if kind == "date" else datetime.datetime.combine(value, datetime.time())

    return convert


def _part_of_time(name: str) -> Callable[[Any], int | None]:
    read = _time("timestamp")

    def part(value: Any) -> int | None:
        found = read(value) if isinstance(value, str) else value
        return None if found is None else getattr(found, name, 0)  # a date has no hour

    return part


def _days_after(day: datetime.date, count: int) -> datetime.date:
    return day + datetime.timedelta(count)


def _seconds_between(a: datetime.datetime, b: datetime.datetime) -> float:
    return float((a - b) // datetime.timedelta(microseconds=1)) / 1e6


def _is_nan(value: Any) -> bool:
    return type(value) is float and math.isnan(value)


def _equal(a: Any, b: Any) -> bool:
    return bool(a == b) or (_is_nan(a) and _is_nan(b))


def _less(a: Any, b: Any) -> bool:
    return bool(a < b) or (not _is_nan(a) and _is_nan(b))


def _is_like(text: str, pattern: str) -> bool:
    parts = [{"%": ".*", "_": "."}.get(character) or re.escape(character) for character in pattern]
    return re.fullmatch("".join(parts), text, re.DOTALL) is not None


def _part(text: str, first: int, count: int) -> str:
    return text[max(0, first - 1) :][: max(0, count)]


def _split_part(text: str, delimiter: str, number: int) -> str:
    parts = text.split(delimiter) if delimiter else [text]
    at = number - 1 if number > 0 else len(parts) + number
    return parts[at] if number and 0 <= at < len(parts) else ""


def _extract(text: str, pattern: str, group: int) -> str | None:
    found = re.search(pattern, text)
    return None if found is None else found[group]


def _round(value: Any, places: Any) -> Any:
    places = max(-PLACES_MAX, min(PLACES_MAX, int(places)))
    if type(value) is not Decimal:
        return _whole(round(value, places))
    return value if places >= -int(value.as_tuple().exponent) else _whole(round(value, places).quantize(value))


def _to_text(value: Any) -> str | None:
    if isinstance(value, bytes):
        try:
            return value.decode()
        except UnicodeDecodeError:
            return None
    if isinstance(value, bool | datetime.date):
        return str(value).lower() if isinstance(value, bool) else value.isoformat()
    return format(value, "f") if type(value) is Decimal else str(value)


def _to_int(value: Any) -> int | None:
    try:
        return _whole(parse_int(value.encode()) if isinstance(value, str) else int(value))  # type: ignore[no-any-return]
    except ValueError:
        return None


def _to_float(value: Any) -> float | None:
    try:
        return parse_float(value.encode()) if isinstance(value, str) else float(value)
    except ValueError:
        return None
    except OverflowError:
        return float(value)  # an infinity


def _parsed(expression: Call, value: Any) -> int | float | None:
    """Computes one of :data:`PARSES`."""
    from mrcore.kernels.formats.csv import is_missing

    text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    text = repr(value) if type(value) is float else text  # which may be NaN
    data = text.encode(errors="replace").strip(b" \t")
    if value is None or is_missing(data):
        return None
    if expression.operation in STRICT_PARSES and re.match(_LEADING_ZEROS, text.strip()):
        raise RefusedValue(not_a_number(expression, text))
    try:
        return parse_int(data) if PARSES[expression.operation] == "int" else parse_float(data)
    except (ValueError, OverflowError):
        raise RefusedValue(not_a_number(expression, text)) from None


@functools.lru_cache(4)
def _test_of_set(values: Lit) -> Callable[[Any], bool | None]:
    """Returns a function that gives what ``equal`` with each of the values gives, joined by ``or``."""
    exact = dict.fromkeys([one.object for one in literals_of(values)])
    missing = None if None in exact else False
    floats = {one: None for one in exact if type(one) is float}
    has_nan = any(map(math.isnan, floats))
    as_timestamp = _time("timestamp")
    times = {as_timestamp(one) for one in exact if isinstance(one, datetime.date)}

    @functools.cache
    def converted(convert: Callable[[Any], Any], *kinds: type) -> set[Any]:
        return {convert(one) for one in exact if type(one) in kinds}

    def test(value: Any) -> bool | None:
        if value is None:
            return None
        try:
            is_found = value in exact
        except TypeError:  # a list or a dict
            return missing
        if is_found:
            return True
        if type(value) is float:
            is_found = has_nan if math.isnan(value) else value in converted(float, int, Decimal)
        elif floats and type(value) in (int, Decimal):
            is_found = float(value) in floats
        elif isinstance(value, datetime.date):
            is_found = as_timestamp(value) in times or as_timestamp(value) in converted(as_timestamp, str)
        elif times and isinstance(value, str):
            is_found = as_timestamp(value) in times
        return is_found or missing

    return test


TIME_PARTS = ("year", "month", "day", "hour", "minute", "second")

OPERATIONS = _Operations(
    {
        "add": Operation(("number", "number"), "number", _ranged(operator.add), "+"),
        "subtract": Operation(("number", "number"), "number", _ranged(operator.sub), "-"),
        "multiply": Operation(("number", "number"), "number", _ranged(operator.mul), "*"),
        "divide": Operation(("float", "float"), "float", _of_divisor(operator.truediv), "/"),
        "floor": Operation(("number", "number"), "number", _of_divisor(_floor), "//"),
        "remainder": Operation(("number", "number"), "number", _of_divisor(_remainder), "%"),
        "absolute": Operation(("number",), "number", _ranged(abs)),
        "to_float": Operation(("plain",), "float", _to_float),
        "equal": Operation(("same", "same"), "bool", _equal, "=="),
        "less": Operation(("same", "same"), "bool", _less, "<"),
        "and": Operation(("bool", "bool"), "bool", operator.and_, "&"),
        "or": Operation(("bool", "bool"), "bool", operator.or_, "|"),
        "not": Operation(("bool",), "bool", operator.not_),
        "is_null": Operation(("any",), "bool", lambda value: value is None),
        "choose": Operation(
            ("bool", "same", "same"), "same", lambda condition, then, other: then if condition else other
        ),
        "length": Operation(("long",), "int", len),
        "contains": Operation(("string", "string"), "bool", lambda text, part: part in text),
        "starts_with": Operation(("string", "string"), "bool", str.startswith),
        "ends_with": Operation(("string", "string"), "bool", str.endswith),
        "like": Operation(("string", "string"), "bool", _is_like),
        "part": Operation(("string", "int", "int"), "string", _part),
        "to_date": Operation(("time",), "date", _time("date")),
        "to_timestamp": Operation(("time",), "timestamp", _time("timestamp")),
        **{f"parse_{kind}": Operation(("plain", "string"), kind, parser_of(kind)) for kind in TIMES},
        "days_after": Operation(("date", "int"), "date", _days_after, "+"),
        "days_between": Operation(("date", "date"), "int", lambda a, b: (a - b).days, "-"),
        "seconds_between": Operation(("timestamp", "timestamp"), "float", _seconds_between, "-"),
        **{name: Operation(("time",), "int", _part_of_time(name)) for name in TIME_PARTS},
        "split_part": Operation(("string", "string", "int"), "string", _split_part),
        "extract": Operation(("string", "string", "int"), "string", _extract, native=False),
        "strip": Operation(("string",), "string", lambda text: text.strip(" \t\n\v\f\r")),
        "lower": Operation(("string",), "string", lambda text: change_case(text, False)),
        "upper": Operation(("string",), "string", lambda text: change_case(text, True)),
        "replace": Operation(
            ("string", "string", "string"), "string", lambda text, old, new: text.replace(old, new) if old else text
        ),
        "to_text": Operation(("same",), "string", _to_text),
        "to_binary": Operation(("string",), "binary", str.encode),
        "to_int": Operation(("plain",), "int", _to_int),
        "round": Operation(("number", "int"), "number", _round),
        **{name: Operation(*about, native=False) for name, about in json_values.OPERATIONS.items()},
        WIDEN: Operation(("any", "string"), "any", widen, native=False),
    }
)

STRICT_PARSES = {"strict_int": "int", "strict_float": "float"}
PARSES = {"parse_int": "int", "parse_float": "float", **STRICT_PARSES}
"""Operations that read a number from text or from a value of JSON, and their types. A marker such as ``NA`` is null.
Unlike a cast, they fail on all other values, as an int does that leaves its range. The strict ones, whose
result replaces the text in an output, also fail on leading zeros."""


IS_IN = "is_in"
"""The operation on a value and a literal of kind :data:`SET`."""
OPERATIONS |= {  # see mrcore.engine.expr.wide_types
    f"wide_{name}": OPERATIONS[name]._replace(compute=compute, native=False) for name, compute in ARITHMETIC.items()
}


_UNWRITTEN = (  # operations that nobody has written, and that are shown as their first argument
    *PARSES,
    ANNOTATE,
    AT_WIDTH,
    SAME_WIDTH,
    "math.required",
    "math.addend",
    "str.to_bool",
    ON_CELLS,
    "cells.objects",
    "cells.parsed",
    "cells.to_bytes",
    "cells.from_bytes",
)


def show(expression: Expression, most: int = SHOWN_MAX) -> str:
    """Returns an expression as a user may have written it. One of more than ``most`` characters is cut."""
    pieces = list[str]()
    size = 0
    for piece in _pieces(expression):
        pieces.append(piece)
        size += len(piece)
        if size > most:
            return f"{''.join(pieces)[:SHOWN_MAX]}...{_mark(compact(expression)) if most == SHOWN_WHOLE else ''}"
    return "".join(pieces)


def _mark(expression: Expression) -> str:
    """Returns a digest of what is not shown, because different steps of a stream must have different texts."""
    return f" #{xxh3_64_hexdigest(repr(expression).encode())}"


def _pieces(expression: Expression) -> Iterator[str]:
    left: list[Expression | str] = [expression]
    while left:
        one = left.pop()
        if isinstance(one, str):
            yield one
        elif isinstance(one, Col):
            yield one.name if one.name.isidentifier() else repr(one.name)
        elif isinstance(one, Lit):
            yield str(one.object) if one.kind else repr(one.value)
        elif one.operation == LET:
            left.append(_expanded(one))
        elif one.operation in _UNWRITTEN:
            left.append(one.arguments[0])
        elif one.operation == IS_IN:
            value, values = one.arguments
            if 0 < (count := len(entries_of(values))) <= SPELLED_MAX:
                same = [Call("equal", (value, other)) for other in literals_of(values)]
                left.append(functools.reduce(lambda a, b: Call("or", (a, b)), same))
            else:
                left += [f", {count:,} values{_mark(values)})", value, f"{IS_IN}("]
        elif one.operation == "text.tokens":  # its options may have thousands of stop words
            text, tokenizer, *options = one.arguments
            left += [f",{_mark(Call(one.operation, tuple(options)))})", tokenizer, ", ", text, "words("]
        else:
            sign = OPERATIONS[one.operation].sign
            left.append(")")
            for argument in reversed(one.arguments):
                left += [argument, f" {sign} " if sign else ", "]
            left[-1] = "(" if sign else f"{one.operation}("


def mistyped(call: Expression, reason: str) -> UsageError:
    """Returns the error for a call that does not take the types of its arguments."""
    return type_error(show(call), reason, columns_in(compact(call)))


def out_of_range(expression: Expression, reason: str = "", *, is_decimal: bool = False) -> str:
    """Returns what an error says of an expression whose result no column can hold, or that fails for a reason."""
    if reason:
        return f"{show(expression)}: {reason}"
    if isinstance(expression, Call) and expression.operation == "days_after":
        return f"a date overflowed the years 1 to 9999: {show(expression)}"
    remedy = "use floats: apply cast(float) to an operand"
    problem = "a decimal overflowed 18 digits" if is_decimal else "an int overflowed int64"
    match expression:
        case Call("cells.of_limbs"):  # its arguments are partial sums
            name = next(iter(columns_in(expression))).rpartition(HIDDEN)[2]
            return f"a sum overflowed 38 digits: {name}: {remedy}"
        case Call(operation, (value, wanted)) if operation == WIDEN:
            problem = "an int overflowed int64" if wanted == Lit("int") else "a number overflowed 38 digits"
            expression = value
        case Call(operation) if operation.startswith("wide_"):
            problem = "a number overflowed 38 digits"
    return f"{problem}: {show(expression)}: {remedy}"


def not_a_number(expression: Call, text: str) -> str:
    """Returns what an error says of a value that one of :data:`PARSES` cannot read."""
    kind = PARSES[expression.operation]
    (value,) = expression.arguments
    text = text[:SHOWN_MAX]
    name = value.name if isinstance(value, Col) else show(value)
    if expression.operation in STRICT_PARSES and re.match(_LEADING_ZEROS, text.strip()):
        return (
            f"not a number of type {kind}: column {name}: {text!r}: its leading zeros would be lost: to keep the text, "
            f"write --type {name}=string, or types={{{name!r}: 'string'}}"
        )
    what = f"not a number of type {kind}: column {name}: {text!r}"
    if kind == "int" and _to_float(text.strip()) is not None:
        return f"{what}: write --type {name}=float, or types={{{name!r}: 'float'}}, and name any markers with --null"
    return (
        f"{what}: if it stands for a missing value, write --null {text!r}, or nulls=[{text!r}]; "
        f"else write --type {name}=string, or types={{{name!r}: 'string'}}"
    )


def kind_of_failures(call: Expression) -> Kind:
    """Returns what the user is told of the values that a conversion makes null."""
    assert isinstance(call, Call)
    return failures_of(call.operation, [show(one) for one in call.arguments])


def is_native(expression: Expression) -> bool:
    """Whether native code can compute an expression; otherwise functions do."""
    if not isinstance(expression, Call) or expression.operation == ON_CELLS:
        return True
    is_known = expression.operation in (LET, IS_IN, *PARSES) or OPERATIONS[expression.operation].native
    if expression.operation == "extract" and type(pattern := expression.arguments[1]) is Lit:
        from mrcore.engine.regex.syntax import python_pattern

        is_known = python_pattern(str(pattern.value)) is not None
    return is_known and all(map(is_native, expression.arguments))


def columns_in(expression: Expression) -> dict[str, None]:
    """Returns the names of the columns that an expression reads."""
    found: dict[str, None] = {}
    left = [expression]
    while left:
        one = left.pop()
        if type(one) is Col:
            found[one.name] = None
        elif type(one) is Call:
            left += one.arguments[::-1]
    return found


def function_of(expression: Expression, value_of: Callable[[Any, str], Any]) -> Callable[[Any], Any]:
    """Returns a function that computes an expression of a row.

    Args:
        value_of: returns the value of a row's column, by name; None is null.
    """
    if isinstance(expression, Col):
        name = expression.name
        return lambda row: value_of(row, name)
    if isinstance(expression, Lit):
        value = expression.object
        return lambda row: value
    if expression.operation != LET:
        return function_of_call(expression, [function_of(one, value_of) for one in expression.arguments])
    steps: list[Callable[[Any], Any]] = []  # each takes a list: the row, and the results of the steps before

    def of_leaf(leaf: Col | Lit) -> Callable[[Any], Any]:
        function = function_of(leaf, value_of)
        return function if isinstance(leaf, Lit) else lambda results: function(results[0])

    def of_call(call: Call, functions: list[Callable[[Any], Any]]) -> Callable[[Any], Any]:
        steps.append(function_of_call(call, functions))
        return operator.itemgetter(len(steps))

    def compute(row: Any) -> Any:
        results = [row]
        for step in steps:
            results.append(step(results))
        return results[-1]

    fold(expression, of_leaf, of_call)
    return compute


def function_of_call(expression: Call, functions: Sequence[Callable[[Any], Any]]) -> Callable[[Any], Any]:
    """Returns the function of a call, given those of its arguments."""
    if expression.operation == IS_IN:
        first = functions[0]
        test = _test_of_set(expression.arguments[1])
        return lambda row: test(first(row))
    if expression.operation in PARSES:
        return lambda row: _parsed(expression, functions[0](row))
    known = OPERATIONS[expression.operation]
    special: dict[str, Callable[..., Any]] = {"and": _and, "or": _or, "is_null": known.compute, "choose": _choose}
    if expression.operation in special:
        chosen = special[expression.operation]
        return lambda row: chosen(*[function(row) for function in functions])
    are_alike = "number" in known.takes or "same" in known.takes
    may_mix = expression.operation in ("add", "subtract", "less", "equal")
    failures = kind_of_failures(expression) if expression.operation in CONVERSIONS else None
    count = len(functions) - known.options
    takes_floats = "float" in known.takes
    functions, options = functions[:count], [function(None) for function in functions[count:]]

    def compute(row: Any) -> Any:
        values = [function(row) for function in functions]
        if None in values and not known.takes_nulls:
            return None
        if may_mix and any(isinstance(value, datetime.date) for value in values):
            return _of_times(expression.operation, *values)
        if takes_floats or (are_alike and float in map(type, values)):
            values = [float(value) if type(value) in (int, Decimal) else value for value in values]
        try:
            if Decimal not in map(type, values):
                made = known.compute(*values, *options)
                if made is None and failures is not None:  # in a LET, the row is the first of a list
                    report_failures(failures, 1, values[0], row[0] if type(row) is list else row)
                return made
            with localcontext(_EXACT):
                return known.compute(*values, *options)
        except OverflowError as error:
            if known.may_fail and error.args:
                raise RefusedValue(out_of_range(expression, error.args[0])) from None
            is_decimal = Decimal in map(type, values) and expression.operation not in ("floor", "to_int")
            if is_decimal or expression.operation.startswith(("wide_", WIDEN)):
                raise RefusedValue(out_of_range(expression, is_decimal=is_decimal)) from None
            raise OverflowError(out_of_range(expression)) from None
        except (TypeError, AttributeError):  # in rows whose types nobody knows
            if "." not in expression.operation:
                raise
            kinds = " and ".join([type(value).__name__ for value in values])
            place = f"{expression.operation}() of {', '.join(columns_in(compact(expression)))}"
            raise TypeError(f"{place}: not defined for {kinds}: convert the value with cast()") from None

    return compute


def _of_times(operation: str, a: Any, b: Any) -> Any:
    """Computes an operation on a time and something else, as native code does that knows the types of columns."""
    if operation in ("less", "equal"):
        if type(a) is not type(b) and all(isinstance(value, str | datetime.date) for value in (a, b)):
            made = _time("timestamp")(a), _time("timestamp")(b)
            a, b = made if None not in made else (a, b)
        return OPERATIONS[operation].compute(a, b)
    if {type(a), type(b)} == {datetime.date, datetime.datetime}:
        a, b = map(_time("timestamp"), (a, b))
    if operation == "add" and type(a) is int:
        a, b = b, a
    name = _OF_TIMES.get((operation, type(a), type(b)), operation)
    return OPERATIONS[name].compute(a, -b if name == "days_after" and operation == "subtract" else b)


_OF_TIMES = {
    ("add", datetime.date, int): "days_after",
    ("subtract", datetime.date, int): "days_after",
    ("subtract", datetime.date, datetime.date): "days_between",
    ("subtract", datetime.datetime, datetime.datetime): "seconds_between",
}


def _and(a: bool | None, b: bool | None) -> bool | None:
    if a is False or b is False:
        return False
    return None if a is None or b is None else True


def _or(a: bool | None, b: bool | None) -> bool | None:
    if a or b:
        return True
    return None if a is None or b is None else False


def _choose(condition: bool | None, then: Any, other: Any) -> Any:
    return then if condition else other
