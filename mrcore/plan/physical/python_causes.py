"""Explains why a stage runs Python for each element or batch, for ``explain()`` and the note on large fallbacks."""

from __future__ import annotations

from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.engine.expr.expressions import Call, Lit, is_native, show
from mrcore.engine.functions.builtins import Builtin
from mrcore.engine.operators.row_spec import Select, Where
from mrcore.formats.row_form import JsonLines, is_native_type
from mrcore.kernels.values.cell_types import is_wide_cell
from mrcore.plan.physical.fusion import native_map, native_reduce, scanned
from mrcore.plan.physical.outputs import Lines, Runs
from mrcore.plan.physical.scans import MaterializedRows, Rows, Shuffled, Text

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.plan.physical.stages import Source, Stage

_SEE_EXPLAIN = "explain() marks the operators that run in Python"
_FILTER_FIRST = "filter the rows before that step"


class Cause(NamedTuple):
    """Why Python runs, and what the user can do about it."""

    reason: str
    remedy: str = _SEE_EXPLAIN


def planned_cause(stage: Stage) -> Cause | None:
    """Returns why the plan of a stage that is not fused needs Python; None if it does not."""
    map_operators = [operator for source in stage.sources for operator in source.operators]
    for operator in (*map_operators, *stage.after):
        if operator.calls_user:
            return Cause(f"{operator.method}() calls a Python function")
    for operator in map_operators:
        if isinstance(operator, Builtin) and operator.name == "Extracted" and not _function_of(operator).is_native:
            return Cause("only re can match the pattern of extract()", "avoid look-around and backreferences")
    for source in stage.sources:
        if isinstance(source.read, Text) and source.read.encoding is not None:
            return Cause(f"text in {source.read.encoding} is decoded", "convert the files to UTF-8")
    map_sources = [source for source in stage.sources if not isinstance(source.read, Shuffled)]
    if all(native_map(stage, source) for source in map_sources):
        is_reduced = stage.exchange is None or isinstance(stage.emit, Runs) or native_reduce(stage) is not None
        return None if is_reduced else Cause("its reduce tasks create Python objects")
    causes = map(_unsupported_input, stage.sources) if isinstance(stage.emit, Lines) else ()
    return next(filter(None, causes), Cause("its elements are Python objects"))


def fallback_cause(stage: Stage) -> Cause:
    """Returns why a stage without user functions ran rows through Python, whether as planned or as a fallback."""
    cause = planned_cause(stage)
    if cause is not None and (input_cause := next(filter(None, map(_unsupported_input, stage.sources)), None)):
        return input_cause
    scans = [scanned(source) for source in stage.sources if isinstance(source.read, Rows | MaterializedRows)]
    has_wide_numbers = any(is_wide_cell(column.type) for scan in scans for column in scan.columns)
    if has_wide_numbers and (cause is None or not stage.kind.may_run_python):
        return Cause("native code only compares, adds and multiplies wide numbers", "convert them with cast(float)")
    if cause is not None:
        return cause
    if any(map(reads_unknown_keys, stage.sources)):
        remedy = "state their types with types=, or select the columns that you need"
        return Cause("lines of JSON have keys that schema inference did not see", remedy)
    return Cause("their batches have a row on which an expression fails", _FILTER_FIRST)


def reads_unknown_keys(source: Source) -> bool:
    """Whether a source keeps the keys of JSON lines that are not in the schema."""
    read = source.read
    is_open_json = isinstance(read, Rows) and isinstance(read.form, JsonLines) and not read.form.is_closed
    return is_open_json and source.row_batches is None and scanned(source).is_whole


def _function_of(operator: Builtin) -> Any:
    return operator.python_step()[1]


def _unsupported_input(source: Source) -> Cause | None:
    """Returns a cause naming the column or expression of a source that the kernels do not support, or None."""
    if not isinstance(source.read, Rows | MaterializedRows):
        return None
    expressions = [operator.condition for operator in source.operators if isinstance(operator, Where)]
    selects = [operator for operator in source.operators if isinstance(operator, Select)]
    expressions += [value for select in selects for _, value in select.columns]
    for expression in expressions:
        if isinstance(expression, Call) and expression.operation == "cells.objects":
            kind = expression.arguments[1]
            assert isinstance(kind, Lit)
            return Cause(f"column {show(expression)!r} is of type {kind.value}", "drop or cast it if you can")
    for column in scanned(source).columns:
        if not is_native_type(column.type):
            return Cause(f"column {column.name!r} is of type {column.type}", "drop or cast it if you can")
    for expression in expressions:
        if not is_native(expression):
            return Cause(f"only Python computes {show(expression)}", _FILTER_FIRST)
    return None
