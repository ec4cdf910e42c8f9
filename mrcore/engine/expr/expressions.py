"""Expression trees over the columns of a row, the table of operations, and the Python evaluator.

:func:`function_of` defines the semantics: it compiles an expression to a Python function of a row.
:mod:`mrcore.engine.operators.row_steps` computes the same results natively for whole batches.
``docs/reference/expressions.md`` describes how each operation treats nulls, zeros and NaN.

:mod:`mrcore.dataflow.expr.expressions` composes further operations, such as ``between``, from the ones here.

A loop in user code can easily build an expression that is thousands of calls deep, or whose tree doubles with each
iteration. Plans and specs therefore hold only the output of :func:`compact`: a small tree, or a flat :data:`LET` that
lists each call once. Comparing, pickling and encoding these forms takes linear time and little stack. :func:`fold`
traverses both.
"""

from __future__ import annotations

import datetime
import functools
import importlib
import math
import operator
import re
import struct
from decimal import ROUND_FLOOR, Context, Decimal, localcontext
from typing import Any, TypeVar

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.base.shell import quote_option
from mrcore.base.tuples import NamedTuple
from mrcore.engine.column_names import HIDDEN
from mrcore.engine.expr import json_values
from mrcore.engine.expr.conversions import CONVERSIONS, failures_of, parser_of, report_failures
from mrcore.engine.expr.wide_values import ARITHMETIC, WIDEN, widen
from mrcore.errors import ErrorCode, UsageError, type_error, with_code, with_code_of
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
PLACES_MAX = 22  # limit on the places of round(), on either side of the decimal point
_EXACT = Context(prec=60)  # more digits than an operation on two decimals can produce before its range check
_LEADING_ZEROS = r"[-+]?0[0-9]"
CALLS_MAX = 50_000  # distinct calls in an expression; this many take a few seconds to plan
# An expression with more calls or more levels is flattened to a LET.
TREE_CALLS = 256
TREE_DEPTH = 48
SHOWN_MAX = 300  # maximum characters of an expression in an error message
SHOWN_WHOLE = 1 << 20  # maximum characters in the text that identifies a stream's step
SPELLED_MAX = 256  # an is_in of up to this many values is shown as comparisons: stream state identifies it by that text

LET = "let"
REF = "ref"
"""``Call(LET, ...)`` is a flattened expression.

Its arguments are calls on columns, literals and ``Lit(index, REF)``, which refers to the result of an earlier call. The
last call gives the value of the expression.
"""

SET = "set"
"""The kind of a literal that holds the values of ``is_in`` as a JSON array.

An entry is a literal's ``value``, or a pair ``[value, kind]``. If all entries have one type, the kind may be ``set
TYPE``, with bare values as entries. A single string is much faster to hash, compare and send than one object per value.
"""

ANNOTATE = "dt.annotate"
"""An operation that returns its first argument; the other arguments declare its logical type. Typing removes it."""

AT_WIDTH = "math.at_width"
"""An operation that is shown as its first argument and computed as its second; see :mod:`mrcore.plan.narrow_floats`."""

SAME_WIDTH = "math.same_width"
"""An operation that returns its first argument, a Float32 cast of the second. Comparisons treat it like the second."""

ON_CELLS = "cells.typed"
"""An operation that returns its first argument in the physical type that the second names, which may be a cell type.

The kernels compute all calls inside it, even those that are not ``native``; see :mod:`mrcore.plan.rewrite.cells`.
"""


class RefusedValue(OverflowError):
    """Raised when an operation evaluated in Python, such as a strict conversion, rejects a value.

    This is a data error, and the message is self-contained. As with an overflow, a job may be allowed to skip the row.
    """


SORT_KEY_END = "\x1f\x1e"
"""Separates a sort key from the original text after it. Ordinary text never has it."""
_DATE_SIZE = len("2026-01-31")


class Col(msgspec.Struct, frozen=True, array_like=True, tag="col"):
    """The value of a column."""

    name: str


class Lit(msgspec.Struct, frozen=True, array_like=True, tag="lit"):
    """A literal: the same value for every row.

    Attributes:
        value: the value, or an encoding of it. A date, timestamp or decimal is stored as an integer
            (:mod:`mrcore.kernels.values.value`). Bytes are stored as a Latin-1 string, because a struct field cannot
            allow both str and bytes. NaN and infinities are stored as text, because JSON lacks them.
        kind: the type of an encoded value; otherwise empty.
    """

    value: bool | int | float | str | None
    kind: str = ""

    @property
    def object(self) -> Any:
        """The decoded Python value."""
        if self.kind == "float" and isinstance(self.value, str):
            return float(self.value)
        if self.kind == "binary" and isinstance(self.value, str):
            return self.value.encode("latin-1")
        return value_of(self.kind, self.value) if self.kind and type(self.value) is int else self.value


def literal_of(value: Any) -> Lit | None:
    """Returns the literal for a Python value, or None for a decimal that no column type can hold."""
    if isinstance(value, bytes):
        return Lit(value.decode("latin-1"), "binary")
    if type(value) is float and not math.isfinite(value):
        return Lit(repr(value), "float")
    if not isinstance(value, datetime.date | Decimal):
        return Lit(value)
    type_and_units = counted(value)
    return None if type_and_units is None else Lit(type_and_units[1], type_and_units[0])


class Call(msgspec.Struct, frozen=True, array_like=True, tag="call"):
    """The result of an operation, one of :data:`OPERATIONS`."""

    operation: str
    arguments: tuple[Expression, ...]


Expression = Col | Lit | Call


def set_of(entries: Sequence[Any], kind: str = "") -> Lit:
    """Returns a set literal for ``is_in``: the entries as one JSON array. ``kind`` is their common type, if any."""
    import json  # unlike msgspec, it can encode NaN and infinities

    return Lit(json.dumps(entries, separators=(",", ":")), f"{SET} {kind}".strip())


def entries_of(values: Expression) -> list[Any]:
    """Returns the raw entries of an ``is_in`` set literal, decoded from its JSON array."""
    import json

    assert isinstance(values, Lit) and isinstance(values.value, str)
    return json.loads(values.value)  # type: ignore[no-any-return]


def literals_of(values: Expression) -> list[Lit]:
    """Returns a separate literal for each value of an ``is_in`` set literal."""
    assert isinstance(values, Lit)
    kind = values.kind[len(SET) + 1 :]
    kind = "" if kind in ("bool", "int", "float", "string") else kind
    return [Lit(*entry) if type(entry) is list else Lit(entry, kind) for entry in entries_of(values)]


def fold(expression: Expression, of_leaf: Callable[[Col | Lit], T], of_call: Callable[[Call, list[T]], T]) -> T:
    """Reduces an expression bottom-up with two callbacks, and returns the result for the root.

    A :data:`LET` is expanded on the way, so the callbacks never see one.

    Args:
        of_leaf: receives a column or a literal.
        of_call: receives a call and the results for its arguments. The call may be a very deep tree, which among the
            functions of this module only :func:`show` and :func:`compact` can handle.
    """
    if not isinstance(expression, Call):
        return of_leaf(expression)
    if expression.operation != LET:
        return of_call(expression, [fold(argument, of_leaf, of_call) for argument in expression.arguments])
    calls = list[Call]()
    call_results = list[T]()
    flat_call: Any
    for flat_call in expression.arguments:
        arguments = []
        results = []
        for argument in flat_call.arguments:
            is_reference = type(argument) is Lit and argument.kind == REF
            arguments.append(calls[argument.value] if is_reference else argument)
            results.append(call_results[argument.value] if is_reference else of_leaf(argument))
        calls.append(Call(flat_call.operation, tuple(arguments)))
        call_results.append(of_call(calls[-1], results))
    return call_results[-1]


def _expanded(expression: Call) -> Expression:
    """Converts a flattened expression (:data:`LET`), whose calls refer to each other by index, back into a tree."""
    return fold(expression, lambda leaf: leaf, lambda call, _: call)


def compact(expression: Expression) -> Expression:
    """Returns an expression in the form that plans store: unchanged if small, otherwise flattened to a :data:`LET`.

    Raises:
        UsageError: it has more than :data:`CALLS_MAX` calls.
    """
    if not isinstance(expression, Call) or expression.operation == LET or _is_small(expression):
        return expression
    return Call(LET, tuple(_flatten_calls(expression)))


def _is_small(call: Call) -> bool:
    """Whether a call, counted as a tree, is within :data:`TREE_CALLS` and :data:`TREE_DEPTH`."""
    level = [call]
    count = 1
    for _ in range(TREE_DEPTH):
        level = [argument for parent in level for argument in parent.arguments if type(argument) is Call]
        count += len(level)
        if not level or count > TREE_CALLS:
            return not level
    return False


def _flatten_calls(root: Call) -> list[Call]:
    """Returns the calls of an expression in evaluation order, as the arguments of a :data:`LET`.

    A shared call is listed once. The deepest argument of a call comes first, which keeps few intermediate results
    alive. Both passes use an explicit stack, because the expression may be too deep for recursion.
    """
    # Pass 1: expand nested LETs, and compute the depth of each call after its children. Calls are keyed by identity.
    depths = dict[int, int]()
    children = dict[int, list[Expression]]()
    stack = [root]
    while stack:
        call = stack[-1]
        if id(call) in children:
            stack.pop()
            if id(call) not in depths:
                depths[id(call)] = 1 + max([depths.get(id(argument), 0) for argument in children[id(call)]])
            continue
        arguments = [
            _expanded(argument) if type(argument) is Call and argument.operation == LET else argument
            for argument in call.arguments
        ]
        children[id(call)] = arguments
        stack += [argument for argument in arguments if type(argument) is Call]
        if len(children) > CALLS_MAX:
            raise UsageError(
                f"an expression has more than {CALLS_MAX:,} operations: test for many values with is_in(), "
                "or look values up with join()"
            )
    # Pass 2: emit each call once all its arguments have been emitted, replacing them with references.
    flat_calls = list[Call]()
    references = dict[int, Expression]()
    stack = [root]
    while stack:
        call = stack[-1]
        arguments = children[id(call)]
        missing = [argument for argument in arguments if type(argument) is Call and id(argument) not in references]
        if missing:
            stack.append(max(missing, key=lambda argument: depths[id(argument)]) if len(missing) > 1 else missing[0])
            continue
        references[id(stack.pop())] = Lit(len(flat_calls), REF)
        flat_calls.append(
            Call(call.operation, tuple([references.get(id(argument), argument) for argument in arguments]))
        )
    return flat_calls


class Operation(NamedTuple):
    """The signature and implementation of an expression operation.

    Attributes:
        takes: the type of each argument: ``number`` (int or float; all become floats if any is), ``same`` (all of one
            type), ``time`` (date, timestamp or string), ``plain`` (number, bool or string), ``long`` (string or bytes),
            ``any``, or the name of a type.
        gives: the result type; ``number`` means the common type of the arguments.
        compute: the Python implementation, for non-null values.
        sign: the infix operator with which the operation is shown, if any.
        native: whether the kernels also implement it.
        options: the number of trailing arguments that are literals, which the kernel receives once rather than as
            columns. They keep their types, and a None among them does not make the result null.
        takes_nulls: whether null arguments are passed to ``compute`` instead of making the result null.
        may_fail: whether it raises OverflowError for some values. The error has a message, except for an int overflow.
            The user sees the message prefixed with the expression.
        typed: a custom type rule that replaces ``takes`` and ``gives``. It must accept its own output; see
            ``typed_call`` in :mod:`mrcore.engine.expr.expression_types`.
        bind: replaces ``bind`` of the namespace's kernel (:mod:`mrcore.kernels.expr.function`), and receives the whole
            call.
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
        namespace, _, local_name = name.partition(".")
        if not local_name:
            raise KeyError(name)
        operation: Operation = importlib.import_module(f"mrcore.engine.expr.{namespace}_operations").OPERATIONS[
            local_name
        ]
        return self.setdefault(name, operation)


def _check_range(value: Any) -> Any:
    """Returns the value, or raises OverflowError if it is an int or decimal that a column cannot hold."""
    if type(value) is int and not -INT_MAX - 1 <= value <= INT_MAX:
        raise OverflowError
    if type(value) is Decimal:
        value = value or abs(value)  # turns -0 into 0
        if counted(value) is None:
            raise OverflowError
    return value


def _with_range_check(compute: Callable[..., Any]) -> Callable[..., Any]:
    """Wraps an arithmetic function so that it raises OverflowError if a column cannot hold its result."""
    return lambda *values: _check_range(compute(*values))


def _with_divisor_check(compute: Callable[[Any, Any], Any]) -> Callable[[Any, Any], Any]:
    """Wraps a division so that a zero divisor gives null, and the range of the result is checked."""
    return lambda a, b: _check_range(compute(a, b)) if b else None


def _floor(a: Any, b: Any) -> Any:
    """Returns ``a / b`` rounded down. For decimals, Python's ``//`` would round toward zero."""
    return a // b if Decimal not in (type(a), type(b)) else int((a / b).to_integral_value(ROUND_FLOOR))


def _remainder(a: Any, b: Any) -> Any:
    """Returns the remainder of floor division, also for decimals."""
    return a % b if Decimal not in (type(a), type(b)) else a - b * _floor(a, b)


def _time_converter(kind: str) -> Callable[[Any], Any]:
    """Returns a function that converts a string or time to a ``date`` or ``timestamp``; invalid text gives None."""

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


def _add_time_key(text: str) -> str:
    """Prefixes a time with a key by which it sorts among dates such as 2026-01-31. Those and other text need none."""
    if (rest := _drop_time_key(text)) != text:  # it seems to have a key, so it needs one to survive dropping that
        return text[: len(text) - len(rest)] + text
    time = _time_converter("timestamp")(text)
    key = text if time is None else time.isoformat().removesuffix("T00:00:00")
    return text if key == text and (time is None or len(text) == _DATE_SIZE) else f"{key}{SORT_KEY_END}{text}"


def _drop_time_key(text: str) -> str:
    """Returns text without the prefix that :func:`_add_time_key` has given it, if any."""
    data = text.encode(errors="surrogatepass")
    _, end, original = data[_DATE_SIZE:].partition(SORT_KEY_END.encode())
    return original.decode(errors="surrogatepass") if end else text


def _float_sort_text(value: float) -> str:
    """Returns 16 hexadecimal digits that sort as the floats do, with NaN last."""
    bits = int.from_bytes(struct.pack(">d", value), "big")
    all_ones = (1 << 64) - 1
    return f"{all_ones if math.isnan(value) else bits ^ all_ones if value < 0 else bits | 1 << 63:016x}"


def _part_of_time(name: str) -> Callable[[Any], int | None]:
    """Returns a function that extracts a field, such as ``year``, from a date, a timestamp or a string."""
    to_timestamp = _time_converter("timestamp")

    def part(value: Any) -> int | None:
        time = to_timestamp(value) if isinstance(value, str) else value
        return None if time is None else getattr(time, name, 0)  # a date has no hour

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
    """Whether the text matches a SQL LIKE pattern."""
    parts = [{"%": ".*", "_": "."}.get(character) or re.escape(character) for character in pattern]
    return re.fullmatch("".join(parts), text, re.DOTALL) is not None


def _part(text: str, first: int, count: int) -> str:
    """Returns up to ``count`` characters, starting at the 1-based position ``first``."""
    return text[max(0, first - 1) :][: max(0, count)]


def _split_part(text: str, delimiter: str, number: int) -> str:
    """Returns the field with the 1-based ``number``, counted from the end if negative, or "" if there is none."""
    parts = text.split(delimiter) if delimiter else [text]
    index = number - 1 if number > 0 else len(parts) + number
    return parts[index] if number and 0 <= index < len(parts) else ""


def _extract(text: str, pattern: str, group: int) -> str | None:
    match = re.search(pattern, text)
    return None if match is None else match[group]


def _round(value: Any, places: Any) -> Any:
    """Rounds a number to ``places`` decimal places. A decimal keeps its scale."""
    places = max(-PLACES_MAX, min(PLACES_MAX, int(places)))
    if type(value) is not Decimal:
        return _check_range(round(value, places))
    return value if places >= -int(value.as_tuple().exponent) else _check_range(round(value, places).quantize(value))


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
        return _check_range(parse_int(value.encode()) if isinstance(value, str) else int(value))  # type: ignore[no-any-return]
    except ValueError:
        return None


def _to_float(value: Any) -> float | None:
    try:
        return parse_float(value.encode()) if isinstance(value, str) else float(value)
    except ValueError:
        return None
    except OverflowError:
        return float(value)  # an infinity


def _parse_number(expression: Call, value: Any) -> int | float | None:
    """Parses a string or JSON value as a number for one of :data:`PARSES`. A missing-value marker gives None."""
    from mrcore.kernels.formats.csv import is_missing

    text = value if isinstance(value, str) else msgspec.json.encode(value).decode()
    text = repr(value) if type(value) is float else text  # JSON cannot encode NaN
    data = text.encode(errors="replace").strip(b" \t")
    if value is None or is_missing(data):
        return None
    if expression.operation in STRICT_PARSES and re.match(_LEADING_ZEROS, text.strip()):
        raise with_code(RefusedValue(not_a_number(expression, text)), ErrorCode.PARSE_MISMATCH)
    try:
        return parse_int(data) if PARSES[expression.operation] == "int" else parse_float(data)
    except ValueError, OverflowError:
        raise with_code(RefusedValue(not_a_number(expression, text)), ErrorCode.PARSE_MISMATCH) from None


@functools.lru_cache(4)
def _test_of_set(values: Lit) -> Callable[[Any], bool | None]:
    """Returns the membership test of ``is_in``, equivalent to ``equal`` with each element, joined by ``or``."""
    elements = dict.fromkeys([element.object for element in literals_of(values)])
    result_if_absent = None if None in elements else False
    floats = {element: None for element in elements if type(element) is float}
    has_nan = any(map(math.isnan, floats))
    as_timestamp = _time_converter("timestamp")
    times = {as_timestamp(element) for element in elements if isinstance(element, datetime.date)}

    @functools.cache
    def converted(convert: Callable[[Any], Any], *kinds: type) -> set[Any]:
        return {convert(element) for element in elements if type(element) in kinds}

    def test(value: Any) -> bool | None:
        if value is None:
            return None
        try:
            is_found = value in elements
        except TypeError:  # a list or a dict
            return result_if_absent
        if is_found:
            return True
        # No exact match: try the implicit conversions that == would apply.
        if type(value) is float:
            is_found = has_nan if math.isnan(value) else value in converted(float, int, Decimal)
        elif floats and type(value) in (int, Decimal):
            is_found = float(value) in floats
        elif isinstance(value, datetime.date):
            is_found = as_timestamp(value) in times or as_timestamp(value) in converted(as_timestamp, str)
        elif times and isinstance(value, str):
            is_found = as_timestamp(value) in times
        return is_found or result_if_absent

    return test


TIME_PARTS = ("year", "month", "day", "hour", "minute", "second")

OPERATIONS = _Operations(
    {
        "add": Operation(("number", "number"), "number", _with_range_check(operator.add), "+"),
        "subtract": Operation(("number", "number"), "number", _with_range_check(operator.sub), "-"),
        "multiply": Operation(("number", "number"), "number", _with_range_check(operator.mul), "*"),
        "divide": Operation(("float", "float"), "float", _with_divisor_check(operator.truediv), "/"),
        "floor": Operation(("number", "number"), "number", _with_divisor_check(_floor), "//"),
        "remainder": Operation(("number", "number"), "number", _with_divisor_check(_remainder), "%"),
        "absolute": Operation(("number",), "number", _with_range_check(abs)),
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
        "to_date": Operation(("time",), "date", _time_converter("date")),
        "to_timestamp": Operation(("time",), "timestamp", _time_converter("timestamp")),
        **{f"parse_{kind}": Operation(("plain", "string"), kind, parser_of(kind)) for kind in TIMES},
        **{f"clamped_{kind}": Operation(("string", "string"), kind, parser_of(kind, clamps=True)) for kind in TIMES},
        "add_time_key": Operation(("string",), "string", _add_time_key),
        "drop_time_key": Operation(("string",), "string", _drop_time_key),
        "float_sort_text": Operation(("float",), "string", _float_sort_text),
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
        "number_text": Operation(("number",), "string", _to_text),  # the planner still treats the text as a number
        "to_binary": Operation(("string",), "binary", str.encode),
        "to_int": Operation(("plain",), "int", _to_int),
        "round": Operation(("number", "int"), "number", _round),
        **{name: Operation(*definition, native=False) for name, definition in json_values.OPERATIONS.items()},
        WIDEN: Operation(("any", "string"), "any", widen, native=False),
    }
)

STRICT_PARSES = {"strict_int": "int", "strict_float": "float"}
PARSES = {"parse_int": "int", "parse_float": "float", **STRICT_PARSES}
"""The operations that parse a number from a string or a JSON value, with their result types.

A marker such as ``NA`` gives null. Unlike a cast, they fail on any other invalid value, in the same way as an int
overflow. The strict variants, whose result replaces the text in an output, also fail on leading zeros.
"""


IS_IN = "is_in"
"""The operation on a value and a literal of kind :data:`SET`."""
OPERATIONS |= {  # see mrcore.engine.expr.wide_types
    f"wide_{name}": OPERATIONS[name]._replace(compute=compute, native=False) for name, compute in ARITHMETIC.items()
}


_IMPLICIT_OPERATIONS = (  # inserted internally, so they are shown as their first argument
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


def show(expression: Expression, max_length: int = SHOWN_MAX) -> str:
    """Formats an expression as a user might write it, truncated if it exceeds ``max_length`` characters."""
    pieces = list[str]()
    size = 0
    for piece in _pieces(expression):
        pieces.append(piece)
        size += len(piece)
        if size > max_length:
            suffix = _digest_suffix(compact(expression)) if max_length == SHOWN_WHOLE else ""
            return f"{''.join(pieces)[:SHOWN_MAX]}...{suffix}"
    return "".join(pieces)


def _digest_suffix(expression: Expression) -> str:
    """Returns a digest to show in place of omitted text, because different steps of a stream need different texts."""
    return f" #{xxh3_64_hexdigest(repr(expression).encode())}"


def _pieces(expression: Expression) -> Iterator[str]:
    """Yields the text of an expression in fragments, without recursion. Items are pushed in reverse order."""
    stack: list[Expression | str] = [expression]
    while stack:
        item = stack.pop()
        if isinstance(item, str):
            yield item
        elif isinstance(item, Col):
            yield item.name if item.name.isidentifier() else repr(item.name)
        elif isinstance(item, Lit):
            yield str(item.object) if item.kind else repr(item.value)
        elif item.operation == LET:
            stack.append(_expanded(item))
        elif item.operation in _IMPLICIT_OPERATIONS:
            stack.append(item.arguments[0])
        elif item.operation == IS_IN:
            value, values = item.arguments
            if 0 < (count := len(entries_of(values))) <= SPELLED_MAX:
                comparisons = [Call("equal", (value, literal)) for literal in literals_of(values)]
                stack.append(functools.reduce(lambda a, b: Call("or", (a, b)), comparisons))
            else:
                stack += [f", {count:,} values{_digest_suffix(values)})", value, f"{IS_IN}("]
        elif item.operation == "text.tokens":  # its options may have thousands of stop words
            text, tokenizer, *options = item.arguments
            stack += [f",{_digest_suffix(Call(item.operation, tuple(options)))})", tokenizer, ", ", text, "words("]
        else:
            sign = OPERATIONS[item.operation].sign
            stack.append(")")
            for argument in reversed(item.arguments):
                stack += [argument, f" {sign} " if sign else ", "]
            stack[-1] = "(" if sign else f"{item.operation}("


def mistyped(call: Expression, reason: str) -> UsageError:
    """Returns the error for a call that does not take the types of its arguments."""
    return type_error(show(call), reason, columns_in(compact(call)))


def out_of_range(expression: Expression, reason: str = "", *, is_decimal: bool = False) -> str:
    """Returns the error message for an expression that overflowed, or that failed with the given ``reason``."""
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
    """Returns the error message for a value that one of :data:`PARSES` cannot parse."""
    kind = PARSES[expression.operation]
    (value,) = expression.arguments
    name = value.name if isinstance(value, Col) else show(value)

    def declared_as(new_kind: str) -> str:
        return f"{quote_option('--type', f'{name}={new_kind}')}, or types={{{name!r}: {new_kind!r}}}"

    problem = f"not a number of type {kind}: column {name}: {text[:SHOWN_MAX]!r}"
    if expression.operation in STRICT_PARSES and re.match(_LEADING_ZEROS, text.strip()):
        return f"{problem}: its leading zeros would be lost: to keep the text, write {declared_as('string')}"
    if kind == "int" and _to_float(text.strip()) is not None:
        return f"{problem}: write {declared_as('float')}, and name any markers with --null"
    if len(text) > SHOWN_MAX:
        return f"{problem}: write {declared_as('string')}"
    return (
        f"{problem}: if it stands for a missing value, write {quote_option('--null', text)}, or nulls=[{text!r}]; "
        f"else write {declared_as('string')}"
    )


def kind_of_failures(call: Expression) -> Kind:
    """Returns the warning category for values that a conversion call turns into null."""
    assert isinstance(call, Call)
    return failures_of(call.operation, [show(argument) for argument in call.arguments])


def is_native(expression: Expression) -> bool:
    """Whether the kernels can evaluate an expression. Otherwise it falls back to Python."""
    if not isinstance(expression, Call) or expression.operation == ON_CELLS:
        return True
    has_kernel = expression.operation in (LET, IS_IN, *PARSES) or OPERATIONS[expression.operation].native
    if expression.operation == "extract" and type(pattern := expression.arguments[1]) is Lit:
        from mrcore.engine.regex.syntax import python_pattern

        has_kernel = python_pattern(str(pattern.value)) is not None
    return has_kernel and all(map(is_native, expression.arguments))


def columns_in(expression: Expression) -> dict[str, None]:
    """Returns the names of the columns that an expression reads."""
    names: dict[str, None] = {}
    stack = [expression]
    while stack:
        node = stack.pop()
        if type(node) is Col:
            names[node.name] = None
        elif type(node) is Call:
            stack += node.arguments[::-1]
    return names


def function_of(expression: Expression, value_of: Callable[[Any, str], Any]) -> Callable[[Any], Any]:
    """Compiles an expression to a Python function that evaluates it for one row.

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
        return function_of_call(expression, [function_of(argument, value_of) for argument in expression.arguments])
    steps: list[Callable[[Any], Any]] = []  # each step takes a list: the row, then the results of the earlier steps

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
    """Returns a function that evaluates a call for one row, given the functions that evaluate its arguments."""
    if expression.operation == IS_IN:
        first = functions[0]
        test = _test_of_set(expression.arguments[1])
        return lambda row: test(first(row))
    if expression.operation in PARSES:
        return lambda row: _parse_number(expression, functions[0](row))
    operation = OPERATIONS[expression.operation]
    null_aware: dict[str, Callable[..., Any]] = {
        "and": _and,
        "or": _or,
        "is_null": operation.compute,
        "choose": _choose,
    }
    if expression.operation in null_aware:
        implementation = null_aware[expression.operation]
        return lambda row: implementation(*[function(row) for function in functions])
    unifies_types = "number" in operation.takes or "same" in operation.takes
    accepts_times = expression.operation in ("add", "subtract", "less", "equal")
    failures = kind_of_failures(expression) if expression.operation in CONVERSIONS else None
    operand_count = len(functions) - operation.options
    takes_floats = "float" in operation.takes
    functions, options = functions[:operand_count], [function(None) for function in functions[operand_count:]]

    def compute(row: Any) -> Any:
        values = [function(row) for function in functions]
        if None in values and not operation.takes_nulls:
            return None
        # Apply the implicit conversions per value, because the expression may not have been typed.
        if accepts_times and any(isinstance(value, datetime.date) for value in values):
            return _compute_with_times(expression.operation, *values)
        if takes_floats or (unifies_types and float in map(type, values)):
            values = [float(value) if type(value) in (int, Decimal) else value for value in values]
        try:
            if Decimal not in map(type, values):
                result = operation.compute(*values, *options)
                if result is None and failures is not None:  # in a LET, ``row`` is a list that starts with the row
                    report_failures(failures, 1, values[0], row[0] if type(row) is list else row)
                return result
            with localcontext(_EXACT):
                return operation.compute(*values, *options)
        except OverflowError as error:
            if operation.may_fail and error.args:
                raise with_code_of(error, RefusedValue(out_of_range(expression, error.args[0]))) from None
            is_decimal = Decimal in map(type, values) and expression.operation not in ("floor", "to_int")
            if is_decimal or expression.operation.startswith(("wide_", WIDEN)):
                raise RefusedValue(out_of_range(expression, is_decimal=is_decimal)) from None
            raise OverflowError(out_of_range(expression)) from None
        except TypeError, AttributeError:  # possible in untyped rows
            if "." not in expression.operation:
                raise
            kinds = " and ".join([type(value).__name__ for value in values])
            place = f"{expression.operation}() of {', '.join(columns_in(compact(expression)))}"
            raise TypeError(f"{place}: not defined for {kinds}: convert the value with cast()") from None

    return compute


def _compute_with_times(operation: str, a: Any, b: Any) -> Any:
    """Compares, adds or subtracts values of which at least one is a time, with the same conversions as the kernels."""
    if operation in ("less", "equal"):
        if type(a) is not type(b) and all(isinstance(value, str | datetime.date) for value in (a, b)):
            timestamps = _time_converter("timestamp")(a), _time_converter("timestamp")(b)
            a, b = timestamps if None not in timestamps else (a, b)
        return OPERATIONS[operation].compute(a, b)
    if {type(a), type(b)} == {datetime.date, datetime.datetime}:
        a, b = map(_time_converter("timestamp"), (a, b))
    if operation == "add" and type(a) is int:
        a, b = b, a
    name = _TIME_ARITHMETIC.get((operation, type(a), type(b)), operation)
    return OPERATIONS[name].compute(a, -b if name == "days_after" and operation == "subtract" else b)


_TIME_ARITHMETIC = {
    ("add", datetime.date, int): "days_after",
    ("subtract", datetime.date, int): "days_after",
    ("subtract", datetime.date, datetime.date): "days_between",
    ("subtract", datetime.datetime, datetime.datetime): "seconds_between",
}


def _and(a: bool | None, b: bool | None) -> bool | None:
    """Returns ``a AND b`` in three-valued logic, where None is unknown."""
    if a is False or b is False:
        return False
    return None if a is None or b is None else True


def _or(a: bool | None, b: bool | None) -> bool | None:
    """Returns ``a OR b`` in three-valued logic, where None is unknown."""
    if a or b:
        return True
    return None if a is None or b is None else False


def _choose(condition: bool | None, then: Any, other: Any) -> Any:
    return then if condition else other
