"""Finds out that a condition is true for no row of a part of a file, from what is known of the part's columns.

The values of a column fall into up to three kinds: nulls, NaN, and all others, which lie between two ends. For each
combination of kinds, an expression has a set of possible results. Each set may be too large, but never too small. If no
set has True in it, nobody needs to read the part.
"""

from __future__ import annotations

import bisect
import datetime
import functools
import itertools
import math
import re
from typing import Any

from mrcore.engine.expr.expressions import (
    IS_IN,
    OPERATIONS,
    PARSES,
    Call,
    Col,
    Expression,
    Lit,
    columns_in,
    compact,
    fold,
    function_of,
    literal_of,
    literals_of,
)
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.formats.schemas.column_ranges import Range

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection, Iterable, Mapping

    from mrcore.engine.operators.row_spec import RowStep

COLUMNS_MAX = 4  # of a condition; with more, the combinations would be too many
SINGLE_COLUMNS_MAX = 16  # of such a condition that are tried one by one
UNKNOWN = ""  # stands for a computed column
_MAY_FAIL = {"add", "subtract", "multiply", "floor", "remainder", "absolute", "round", "days_after", "to_int", *PARSES}
_DATE_BYTES = len("2026-01-31")
_ANY = frozenset((True, False, None))
Results = frozenset[bool | None]


def conditions_of(steps: Iterable[RowStep], by_file: Collection[str] = ()) -> tuple[Expression, ...]:
    """Returns the first conditions on rows, in terms of the columns that are read.

    They end before the first step that may fail, as an int may leave its range. Whether a job fails must not depend on
    which parts of a file it reads. They also end before other rows are joined, and before event time is read, because
    each row moves that.

    Args:
        by_file: columns that have one value in each file. What a condition computes of them alone may fail all the
            same: the caller computes it for each file, and reads those for which it does.
    """
    found: list[Expression] = []
    names: dict[str, str] = {}  # of the columns that were read, by their present names; others have theirs still
    for step in steps:
        if not isinstance(step, Where | Select):
            break
        made = [step.condition] if isinstance(step, Where) else [one for _, one in step.columns]
        is_doubtful = any(map(may_fail, made))
        if is_doubtful and not (by_file and isinstance(step, Where)):
            break
        read = [renamed(one, {name: names.get(name, name) for name in columns_in(one)}) for one in made]
        if is_doubtful and may_fail(_without_parts_of(by_file, read[0])):
            break
        if isinstance(step, Where):
            found += read
        else:
            kept = zip(step.columns, read, strict=True)
            names |= {name: one.name if isinstance(one, Col) else UNKNOWN for (name, _), one in kept}
    return tuple(found)


def _without_parts_of(names: Collection[str], expression: Expression) -> Expression:
    """Returns an expression with a column in the place of each part that reads only some columns."""

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        read = [one for one in arguments if not isinstance(one, Lit)]
        if read and all(isinstance(one, Col) and one.name in names for one in read):
            return read[0]
        return Call(call.operation, tuple(arguments))

    return compact(fold(expression, lambda leaf: leaf, of_call))


def may_fail(expression: Expression) -> bool:
    """Whether an expression may have no value for some rows, as an int may leave its range."""

    def of_call(call: Call, arguments: list[Lit | bool]) -> Lit | bool:  # its constant value, or whether it may fail
        constants = tuple([one for one in arguments if isinstance(one, Lit)])
        if len(constants) == len(arguments):
            return _constant(Call(call.operation, constants)) or True
        return operation_may_fail(call.operation) or True in arguments

    return fold(expression, lambda leaf: isinstance(leaf, Lit) and leaf, of_call) is True


def operation_may_fail(operation: str) -> bool:
    """Whether an operation fails for some values of some types."""
    return OPERATIONS[operation].may_fail if "." in operation else operation in _MAY_FAIL


def _constant(call: Call) -> Lit | None:
    """Returns the value of a call of literals; None if it cannot be computed, or no literal has its type."""
    if "." in call.operation and OPERATIONS[call.operation].gives == "json":
        return None
    try:
        value = function_of(call, lambda row, name: None)(None)
    except ArithmeticError:
        return None
    return None if isinstance(value, list | dict) else literal_of(value)


def renamed(expression: Expression, names: Mapping[str, str]) -> Expression:
    """Returns an expression with other names of columns. Parts without columns are computed."""
    return substituted(expression, {name: Col(new) for name, new in names.items()})


def substituted(expression: Expression, values: Mapping[str, Expression]) -> Expression:
    """Returns an expression with other expressions in place of its columns. Parts without columns are computed."""

    def of_leaf(leaf: Col | Lit) -> Expression:
        return values.get(leaf.name, Col(UNKNOWN)) if isinstance(leaf, Col) else leaf

    def of_call(call: Call, arguments: list[Expression]) -> Expression:
        made = Call(call.operation, tuple(arguments))
        return _constant(made) or made if all(isinstance(one, Lit) for one in arguments) else made

    return compact(fold(expression, of_leaf, of_call))


def may_be_true(condition: Expression, ranges: Mapping[str, Range]) -> bool:
    """Whether there may be a row for which the condition is true.

    Args:
        ranges: of columns, by name; of others nothing is known.
    """
    names = [name for name in columns_in(condition) if name in ranges]
    if len(names) > COLUMNS_MAX:  # one column alone may still rule it out, as in a conjunction
        return all(may_be_true(condition, {name: ranges[name]}) for name in names[:SINGLE_COLUMNS_MAX])
    return any(True in results for results in _results_by_kinds(condition, ranges))


def is_always_true(condition: Expression, ranges: Mapping[str, Range]) -> bool:
    """Whether the condition is true for every row; see :func:`may_be_true`."""
    return all(results == {True} for results in _results_by_kinds(condition, ranges))


def _results_by_kinds(condition: Expression, ranges: Mapping[str, Range]) -> Iterable[Results]:
    names = [name for name in columns_in(condition) if name in ranges]
    if len(names) > COLUMNS_MAX:
        return (_ANY,)
    kinds = [_kinds_of(ranges[name]) for name in names]
    return (_results(condition, dict(zip(names, each, strict=True))) for each in itertools.product(*kinds))


def _kinds_of(known: Range) -> list[Range]:
    """Returns a range for each kind of values: null has None for both ends, and no values."""
    kinds = [known._replace(has_nulls=False, has_nan=False)] if known.has_values else []
    kinds += [Range(math.nan, math.nan, has_nulls=False)] if known.has_nan else []
    return kinds + ([Range(has_values=False)] if known.has_nulls else [])


def _results(expression: Expression, kinds: Mapping[str, Range]) -> Results:
    """Returns what a truth value may be, if each column has values of one kind."""
    return fold(expression, functools.partial(_of_leaf, kinds), functools.partial(_of_call, kinds))


def _of_leaf(kinds: Mapping[str, Range], leaf: Col | Lit) -> Results:
    if isinstance(leaf, Lit):
        return frozenset((leaf.value,)) if isinstance(leaf.value, bool | None) else _ANY
    found = kinds.get(leaf.name, Range())
    if not found.has_values:
        return frozenset((None,))
    return _ANY if found.least is None else frozenset((found.least, found.most))


def _of_call(kinds: Mapping[str, Range], call: Call, results: list[Results]) -> Results:
    operation = call.operation
    arguments = call.arguments
    if operation == "not":
        return frozenset(None if one is None else not one for one in results[0])
    if operation in ("and", "or"):
        return frozenset((_both if operation == "and" else _either)(*pair) for pair in itertools.product(*results))
    if operation == IS_IN:
        return _looked_up(_range_of(arguments[0], kinds), _sorted(arguments[1]))
    if operation == "is_null" and isinstance(arguments[0], Col) and arguments[0].name in kinds:
        return frozenset((not kinds[arguments[0].name].has_values,))
    if operation in ("equal", "less"):
        return _compared(operation, *[_range_of(one, kinds) for one in arguments])
    return _ANY


def _looked_up(known: Range, values: list[Any]) -> Results:
    """Returns what ``is_in`` may be. Of the sorted values, only the first from the range's beginning on matters."""
    if not known.has_values or known.least is None:
        return _ANY if known.has_values else frozenset((None,))
    at = bisect.bisect_left(values, _rank(known.least), key=_rank)
    if at == len(values):
        return frozenset((False, None) if known.has_nulls else (False,))
    return _compared("equal", known, Range(values[at], values[at], has_nulls=False))


@functools.lru_cache(4)
def _sorted(values: Lit) -> list[Any]:
    found = [one.object for one in literals_of(values)]
    return sorted([one.encode(errors="surrogatepass") if type(one) is str else one for one in found], key=_rank)


def _rank(value: Any) -> tuple[bool, Any]:
    return (True, 0) if value != value else (False, value)  # NaN is the largest


def _both(a: bool | None, b: bool | None) -> bool | None:
    return False if False in (a, b) else None if None in (a, b) else True


def _either(a: bool | None, b: bool | None) -> bool | None:
    return True if True in (a, b) else None if None in (a, b) else False


def _range_of(expression: Expression, kinds: Mapping[str, Range]) -> Range:
    """Returns the range of a value that is compared."""
    if isinstance(expression, Lit):
        value = expression.object
        value = value.encode() if isinstance(value, str) else value
        return Range(value, value, has_nulls=False, has_values=value is not None)
    if isinstance(expression, Col):
        return kinds.get(expression.name, Range())
    if expression.operation in ("to_float", "to_timestamp"):
        found = _range_of(expression.arguments[0], kinds)
        convert = OPERATIONS[expression.operation].compute
        if isinstance(found.least, bytes) and expression.operation == "to_timestamp":
            return _range_of_times(found)
        if found.least is None or isinstance(found.least, bytes):
            return Range() if found.has_values else found
        return found._replace(least=convert(found.least), most=convert(found.most))
    return Range()


def _range_of_times(texts: Range) -> Range:
    """Returns the range of the times in a column of text, if both of its ends begin with a date such as 2026-01-31.

    The texts between them count as having such dates too, or as being no times, which gives null.
    """
    ends = (texts.least, texts.most)
    if not all(re.match(rb"\d{4}-\d\d-\d\d", end) for end in ends):
        return Range()
    try:
        first, last = [datetime.datetime.fromisoformat(end[:_DATE_BYTES].decode()) for end in ends]
        if any(len(end) > _DATE_BYTES for end in ends):  # an offset moves a time of day by less than a day
            first -= datetime.timedelta(days=1)
            last += datetime.timedelta(days=2)
    except (ValueError, OverflowError):
        return Range()
    return Range(first, last, has_nulls=True)


def _compared(operation: str, a: Range, b: Range) -> Results:
    if not a.has_values or not b.has_values:
        return frozenset((None,))
    if a.least is None or b.least is None:
        return _ANY
    if float in map(type, (a.least, b.least)):  # the nearest float of an int is compared
        a, b = [one._replace(least=float(one.least), most=float(one.most)) for one in (a, b)]
    less = OPERATIONS["less"].compute
    equal = OPERATIONS["equal"].compute
    outcomes = set[bool | None]()
    if a.has_nulls or b.has_nulls:  # a conversion may have failed
        outcomes.add(None)
    if operation == "less":
        if less(a.least, b.most) or _goes_on(b, a.least):
            outcomes.add(True)
        if not less(a.most, b.least) or _goes_on(a, b.least):
            outcomes.add(False)
        return frozenset(outcomes)
    if not (less(a.most, b.least) and not _goes_on(a, b.least)) and not (
        less(b.most, a.least) and not _goes_on(b, a.least)
    ):
        outcomes.add(True)
    if not (equal(a.least, a.most) and equal(b.least, b.most) and equal(a.least, b.least)) or a.is_cut or b.is_cut:
        outcomes.add(False)
    return frozenset(outcomes)


def _goes_on(known: Range, value: Any) -> bool:
    """Whether the largest value may be longer than is known, and so larger than this one."""
    return known.is_cut and bytes(value).startswith(known.most)
