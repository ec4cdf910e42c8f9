"""Restates a type error in the terms of the user's program.

Types are checked after lowering, where ``fill_null`` has become ``choose``, and operands have temporary columns. Plans
cannot carry the original calls, because their digests and texts identify the state of streams. So only ``Expr`` objects
record the calls. After an error, their subexpressions are planned one by one to find the innermost call that fails. The
conversions that the error suggests are tried in the same way, and one that passes is shown as code.
"""

from __future__ import annotations

import bisect
import contextlib
import itertools
import re
import warnings
from typing import Any

from mrcore.base.notes import rewritten_notes
from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import Recorded
from mrcore.dataflow.expr.duration import Duration
from mrcore.dataflow.expr.expressions import Expr, Then, When, col, expression_of
from mrcore.dataflow.expr.placeholders import selectors_in
from mrcore.dataflow.expr.selection import named_columns
from mrcore.dataflow.expr.time_functions import duration, from_epoch
from mrcore.dataflow.namespaces import NAMESPACE_ACCESSORS, Namespace
from mrcore.engine.aggregates import column_aggregates
from mrcore.engine.aggregates.registry import AGGREGATES, identify
from mrcore.engine.expr.expressions import CALLS_MAX, SHOWN_MAX, Col
from mrcore.errors import MrcoreError
from mrcore.plan.properties import schema_of
from mrcore.plan.schemas import NO_COLUMNS, TIMEDELTA
from mrcore.plan.unions import union_mismatch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping, Sequence

    from mrcore.dataflow.dataset import Dataset

_OMITTED = "..."
# Limits the nesting of printed calls and the rounds of the search; a loop may have nested thousands of calls.
_DEPTH_MAX = 12
_ITEMS_MAX = 8  # the most items of a list or a dict that are printed
_PUBLIC_NAMES = {"all_columns": "all", "row_count": "len", "topk": "top_k"}
_SIGNS = {
    "add": "+", "sub": "-", "mul": "*", "truediv": "/", "floordiv": "//", "mod": "%", "pow": "**", "and": "&",
    "or": "|", "eq": "==", "ne": "!=", "lt": "<", "le": "<=", "gt": ">", "ge": ">=",
}  # fmt: skip
_OPERATORS = {
    **{f"__{name}__": f"({{0}} {sign} {{1}})" for name, sign in _SIGNS.items()},
    **{f"__r{name}__": f"({{1}} {sign} {{0}})" for name, sign in _SIGNS.items()},
    "__neg__": "(-{0})",
    "__invert__": "(~{0})",
    "__getitem__": "{0}[{1}]",
}
_TAKE_TEXTS = ("col", "exclude", "lit", "coalesce", "when")  # in other mr.* functions, a str names a column
_CONVERSIONS: dict[str, Callable[[Expr], Expr]] = {  # keyed by their spelling in remedies
    "cast(str).timestamp()": lambda values: values.cast(str).timestamp(),
    "cast(float)": lambda values: values.cast(float),
    "cast(int)": lambda values: values.cast(int),
    "cast(str)": lambda values: values.cast(str),
    "cast(list[str])": lambda values: values.cast(list[str]),
    "cast(list[float])": lambda values: values.cast(list[float]),
    "dt.epoch()": lambda values: values.dt.epoch(),
    "dt.total_seconds()": lambda values: values.dt.total_seconds(),
    "mr.from_epoch()": from_epoch,
    "str.to_datetime()": lambda values: values.str.to_datetime(),
    "str.split(',')": lambda values: values.str.split(","),
}


def restate(error: MrcoreError, call: Any, frame: Any, rows: Dataset[Any], keys: Sequence[str] = ()) -> None:
    """Rewrites the message of a :func:`mrcore.errors.type_error` to quote the user's code.

    Args:
        call: the failed call, as its function, arguments and keywords.
        frame: the frame of that call. Nothing changes unless the user's program made the call.
        rows: the dataset that the call's expressions read. It must have no lineage (recorded calls for a retry).
        keys: the columns by which the rows are grouped, if any.
    """
    if not _is_called_by_user(frame):
        return
    with rewritten_notes(lambda _: ""), warnings.catch_warnings(action="ignore"):
        error.args = (_TypeErrorSearch(rows._rows(), keys).message(error, WrittenCall(*call)),)
    error._mismatch = ""  # so that an enclosing call, such as pipe(), does not rewrite it again


def _is_called_by_user(frame: Any) -> bool:
    """Whether the public call running in ``frame`` was made by the user's program, not by other mrcore code."""
    caller = frame.f_back
    while caller is not None and (module := caller.f_globals.get("__name__", "")).startswith("mrcore."):
        if module.endswith(".deferred"):  # that module replays the user's calls
            return True
        if caller.f_code is frame.f_code or not module.startswith("mrcore.dataflow."):
            return False
        caller = caller.f_back
    return True


class _TypeErrorSearch(NamedTuple):
    """Locates a type error by planning subexpressions against a dataset or its groups. It runs no job."""

    rows: Dataset[Any]
    keys: Sequence[str]

    def message(self, error: MrcoreError, call: WrittenCall) -> str:
        """Returns an error message with the faulty call, the reason, and a corrected call if one is found."""
        failing = self._innermost_failing(call)
        if (inner_call := _call_of(failing)) is not None:
            call = inner_call
            error = self._error_of(failing) or error
        code = _code_of(call)
        if inner_call is None and (code.startswith("write_") or "://" in code):  # its arguments may hold passwords
            code = f"{call.function.__name__}()"
        reason = error._mismatch
        schema = schema_of(self.rows.plan) or NO_COLUMNS
        if not schema:  # the optimizer raised the error, in a branch of a union or after a user function
            return f"{code}: {reason}" if (reason := union_mismatch(self.rows.plan)) else str(error)
        for name in error._columns:
            problem = reason.partition(": ")[0]
            # A temporary column, whose name is also in the remedy.
            if name not in schema and f"column {name!r}" in problem:
                reason = f"{problem.replace(f'column {name!r}', 'the value')}: take a scalar with .list or .struct"
            elif problem.endswith("for json") and schema.logical_type(name).unit == TIMEDELTA:
                reason = "not defined for durations: dt.total_seconds() gives a number"
        # The code of a call on several columns does not show which column failed, so name it.
        unnamed = [repr(name) for name in error._columns if name in schema and repr(name) not in code + reason]
        place = f" of column {', '.join(unnamed[:3])}" if unnamed else ""
        texts = sorted(text for text in getattr(failing, "_texts", ()) if text in schema)
        if texts:  # suggesting a conversion would hide that the user meant the column
            reason = f"{reason.partition(': ')[0]}: {texts[0]!r} is text: for the column, write mr.col({texts[0]!r})"
        elif inner_call is not None and _OMITTED not in code and not selectors_in(expression_of(failing).unresolved):
            reason = self._with_tested_remedy(call, reason)
        return f"{code}{place}: {reason}"

    def _innermost_failing(self, call: WrittenCall) -> Any:
        """Returns the subexpression of the arguments that has a type error although its operands have none, or None."""
        failing = None
        operands = _operands_of(call)
        for _ in range(_DEPTH_MAX):
            if (part := next(filter(self._is_mistyped, operands), None)) is None:
                break
            # A method chain may be thousands of calls long. Every call after the faulty one fails too, so bisect.
            chain = [part]
            while len(chain) < CALLS_MAX and (operands := _operands_of(_call_of(chain[-1]))):
                chain.append(operands[0])
            failing = chain[bisect.bisect_left(chain, True, key=lambda link: not self._is_mistyped(link)) - 1]
            operands = _operands_of(_call_of(failing))
        return failing

    def _with_tested_remedy(self, call: WrittenCall, reason: str) -> str:
        """Returns ``reason`` with an example of a suggested conversion that fixes the call.

        Each conversion that ``reason`` names is tried on each operand, and then on all operands. If every attempt still
        has a type error, the suggestion is replaced by generic advice.
        """
        problem, _, remedy = reason.rpartition(": ")
        positions = range(len(_operands_of(call)))
        errors = []
        for spelling in re.findall("|".join(map(re.escape, _CONVERSIONS)), remedy):
            for chosen in [*[[position] for position in positions], positions]:
                with contextlib.suppress(MrcoreError):
                    corrected = _converted(call, _CONVERSIONS[spelling], (index in chosen for index in positions))
                    if (error := self._error_of(corrected)) is None:
                        return f"{reason}; for example, {_code_of(corrected, _DEPTH_MAX + 1)}"
                    errors.append(error)
        is_useless = errors and all(error._mismatch for error in errors)
        return f"{problem}: use values of other types" if is_useless else reason

    def _is_mistyped(self, value: Any) -> bool:
        return (error := self._error_of(value)) is not None and bool(error._mismatch)

    def _error_of(self, value: Any) -> MrcoreError | None:
        """Plans ``select(value)`` and returns the error that this raises, or None."""
        try:
            columns = named_columns("select", self.rows.plan, [value], keys=self.keys)
            self.rows.select([Expr(expression, name) for name, expression in columns.items()])
        except MrcoreError as error:
            return error
        return None


class WrittenCall(NamedTuple):
    """A call as the user wrote it. For a method, the first argument is ``self``."""

    function: Any
    arguments: Sequence[Any]
    keywords: Mapping[str, Any]

    @property
    def continues_when(self) -> bool:
        """Whether it is a link of ``when().then().otherwise()``, which counts as one call."""
        return self.function in (When.then, Then.when, Then.otherwise)


def _call_of(value: Any) -> WrittenCall | None:
    """Returns the call that created an expression or an aggregate, or None for other values and after unpickling."""
    if isinstance(value, Recorded) and hasattr(value, "_written"):
        return WrittenCall(*value._written)
    if isinstance(value, Expr):  # a column of a dataset, or an aggregate whose method was called
        leaf = value._calls
        return WrittenCall(col, [leaf.name], {}) if type(leaf) is Col else _call_of(getattr(leaf, "option", None))
    if isinstance(value, Duration):
        return WrittenCall(duration, [], {"seconds": value.total_seconds()})
    if (identity := identify(value)) is None:
        return None
    if identity[0] == "median":
        return WrittenCall(column_aggregates.median, [value.column], {})
    definition = AGGREGATES[identity[0]]
    arguments = [value.column, definition.argument and getattr(value, definition.argument.keyword)]
    return WrittenCall(type(value), [argument for argument in arguments if argument is not None], definition.options)


def _operands_of(call: WrittenCall | None) -> list[Any]:
    """Returns the expressions and aggregates among the arguments of a call."""
    operands: list[Any] = []
    while call is not None:
        _mapped_arguments(call, operands.append)
        call = _call_of(call.arguments[0]) if call.continues_when else None
    return operands


def _converted(call: WrittenCall, convert: Callable[[Expr], Expr], is_chosen: Iterator[bool]) -> Any:
    """Repeats a call with ``convert`` applied to the operands for which ``is_chosen`` yields true."""
    arguments, keywords = _mapped_arguments(call, lambda old: convert(expression_of(old)) if next(is_chosen) else old)
    if call.continues_when and (earlier := _call_of(arguments[0])):
        arguments[0] = _converted(earlier, convert, is_chosen)
    return call.function(*arguments, **keywords)


def _mapped_arguments(call: WrittenCall, change: Callable[[Any], Any]) -> tuple[list[Any], dict[str, Any]]:
    """Returns a call's arguments and keywords with ``change`` applied to each expression, aggregate or column name."""

    def mapped(value: Any, *, is_name: bool = False) -> Any:
        if isinstance(value, Namespace):
            return type(value)(change(value._values))
        if type(value) in (list, tuple):
            return [mapped(item, is_name=is_name) for item in value]
        if is_name and type(value) is str:
            column = col(value)
            changed = change(column)
            return value if changed is column else changed
        return change(value) if isinstance(value, Expr) or identify(value) else value

    takes_names = "." not in call.function.__qualname__ and call.function.__name__ not in _TAKE_TEXTS
    start = 1 if call.continues_when else 0
    arguments = [*call.arguments[:start], *mapped(call.arguments[start:], is_name=takes_names)]
    return arguments, {name: mapped(value) for name, value in call.keywords.items()}


def _code_of(value: Any, depth: int = _DEPTH_MAX) -> str:
    """Formats a value or a call as Python code, with :data:`_OMITTED` for parts that are unknown or too long."""
    if depth < 0:
        return _OMITTED
    if (call := value if isinstance(value, WrittenCall) else _call_of(value)) is not None:
        return _code_of_call(call, depth - 1)
    if isinstance(value, Namespace):
        return _code_of(value._values, depth) + NAMESPACE_ACCESSORS[type(value).__name__]
    if type(value) in (list, tuple):
        return f"[{_joined([_code_of(item, depth) for item in value[: _ITEMS_MAX + 1]])}]"
    if type(value) is dict:
        pairs = itertools.islice(value.items(), _ITEMS_MAX + 1)
        return "{" + _joined([f"{key!r}: {_code_of(item, depth)}" for key, item in pairs]) + "}"
    if type(value) is type:
        return value.__name__ if value.__module__ == "builtins" else f"{value.__module__}.{value.__name__}"
    # mr.Int8 is a str too, and cast() accepts "int8" in its place.
    if isinstance(value, str) and not getattr(value, "family", ""):
        return repr(getattr(value, "width", "") or value)
    # Other objects are left out, because repr() of a dataset may read its files.
    is_plain = type(value).__module__ in ("builtins", "datetime", "decimal", "types")
    return repr(value) if is_plain and not repr(value).startswith("<") else _OMITTED


def _code_of_call(call: WrittenCall, depth: int) -> str:
    """Formats a call as Python code: an operator, a function of ``mr``, or a method."""
    name = call.function.__name__.lower()
    parts = [_code_of(argument, depth) for argument in call.arguments]
    parts += [f"{keyword}={_code_of(value, depth)}" for keyword, value in call.keywords.items()]
    parts = [part if len(part) <= SHOWN_MAX else _OMITTED for part in parts]
    if name == "lit" and parts[0].startswith("mr.duration("):  # a duration has expression methods without lit()
        return parts[0]
    if name in _OPERATORS:
        return _OPERATORS[name].format(*parts)
    if "." not in call.function.__qualname__:  # a function, not a method
        return f"mr.{_PUBLIC_NAMES.get(name, name)}({_joined(parts)})"
    method = f"{name.replace('__', '')}({_joined(parts[1:])})"
    return method if hasattr(type(call.arguments[0]), "_plan") else f"{parts[0]}.{method}"


def _joined(parts: list[str]) -> str:
    """Joins items with commas, and replaces those beyond :data:`_ITEMS_MAX` with an ellipsis."""
    return ", ".join(parts if len(parts) <= _ITEMS_MAX else [*parts[:_ITEMS_MAX], _OMITTED])
