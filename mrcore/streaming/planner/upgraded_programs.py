"""Plans a stream so that its state has the layout of an earlier program, although functions were added or removed.

The planner chooses that layout by what it knows of the rows: typed columns without functions, and untyped ones behind a
``map``. A stream keeps its first choice, at the price of running some steps in Python.
"""

from __future__ import annotations

import functools
import re
from typing import Any

from msgspec.structs import replace

from mrcore.engine.column_names import BOUNDS, HIDDEN
from mrcore.engine.expr.expressions import Call, Expression, Lit, compact, fold
from mrcore.engine.functions.row_functions import value_of_column
from mrcore.engine.row_spec import columns_used
from mrcore.formats.row_form import Column
from mrcore.plan.nodes import Apply, Clocked, Scan, Select, Table, Where, rebuild
from mrcore.plan.rewrite.line_tables import read_line_tables
from mrcore.streaming.operators.fed_rows import FedFunctions
from mrcore.streaming.operators.group_functions import FunctionsBehind
from mrcore.streaming.planner.fed_streams import UntypedRows, feeding_of
from mrcore.streaming.planner.native_streams import native_program
from mrcore.streaming.planner.stream_ends import code_of_ends
from mrcore.streaming.program import (
    CountProgram,
    GroupProgram,
    NativeProgram,
    PairProgram,
    PythonProgram,
    SessionProgram,
)

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.row_spec import Grouping
    from mrcore.plan.nodes import Node
    from mrcore.streaming.operators.element_input import Reading
    from mrcore.streaming.operators.fed_rows import Feeding
    from mrcore.streaming.planner.row_streams import RowSteps
    from mrcore.streaming.planner.stream_programs import StreamCode
    from mrcore.streaming.program import FedProgram, StreamProgram


def code_like(ends: Sequence[Node], stored: StreamProgram | None) -> StreamCode:
    """Returns what a stream does, if possible with the state of a stored program.

    Errors are those of :func:`mrcore.streaming.planner.stream_ends.code_of_ends`.
    """
    if stored is None or getattr(stored, "source", None) is not None:  # else functions have counted its text in bytes
        ends = [read_line_tables(end) for end in ends]
    code = code_of_ends(ends)
    if isinstance(stored, PythonProgram | PairProgram) and _extracts(code.program) and not _extracts(stored):
        ends = [rebuild(end, _extracting_in_python) for end in ends]
        code = code_of_ends(ends)
    if _needs_python(stored, code.program):
        code = code_of_ends([rebuild(end, _with_filter) for end in ends])
    program, functions = code.program, code.functions
    if not isinstance(functions, FedFunctions) or not isinstance(program, PythonProgram):
        return code
    old = stored.native if isinstance(stored, PythonProgram) else stored
    if old is None and stored is not None:  # an earlier release has kept the rows of its windows, which this reads
        return code._replace(program=replace(program, native=functions.untyped))
    if not isinstance(old, NativeProgram | SessionProgram) or program.native is None:
        return code
    if _is_untyped(old):
        return code._replace(program=replace(program, native=functions.untyped))
    if not _is_untyped(program.native):
        return code
    assert isinstance(functions.feeding_of, functools.partial)
    steps, reading, line = functions.feeding_of.args
    if not columns_used(steps.groups.by, steps.groups.aggregates).keys() <= {one.name for one in old.grouping.columns}:
        return code
    rows = _TypedRows(steps, old.grouping)
    native = native_program(rows.end, program.output, 0, getattr(program.native, "panes", ()))
    feeding = functools.partial(_feeding_of, rows, steps, reading, line)
    return code._replace(program=replace(program, native=native), functions=functions._replace(feeding_of=feeding))


def _needs_python(stored: StreamProgram | None, program: StreamProgram) -> bool:
    """Whether a native program cannot take over the state that functions have fed."""
    if isinstance(stored, PairProgram):
        return isinstance(program, CountProgram | GroupProgram)
    if not isinstance(stored, PythonProgram) or not isinstance(program, NativeProgram | SessionProgram):
        return False
    native = stored.native  # with first, last or collect, it has numbered the rows that the functions made
    if native is None or _is_untyped(native):
        return True
    return any(one.definition.is_order_sensitive for one in native.grouping.aggregates)


def _extracts(program: StreamProgram) -> bool:
    """Whether native code computes the expression ``extract``, which only Python did up to mrcore 0.9.0."""
    return "Call(operation='extract'" in repr(program)


def _extracting_in_python(node: Node) -> Node:
    """Returns a step whose patterns end with an empty comment, which leaves them to ``re``."""

    def of_call(call: Call, arguments: list[Any]) -> Expression:
        if call.operation == "extract":
            pattern = arguments[1].value
            arguments[1] = Lit(pattern + "\n" * bool(re.compile(pattern).flags & re.VERBOSE) + "(?#)")
        return Call(call.operation, tuple(arguments))

    def changed(expression: Expression) -> Expression:
        return compact(fold(expression, lambda leaf: leaf, of_call))

    if isinstance(node, Select):
        return replace(node, columns=tuple([(name, changed(one)) for name, one in node.columns]))
    return replace(node, condition=changed(node.condition)) if isinstance(node, Where) else node


def _with_filter(node: Node) -> Node:
    return Apply(node, "filter", _keeps) if isinstance(node, Table | Scan) else node


def _keeps(row: object) -> bool:
    return True


def _is_untyped(program: FedProgram) -> bool:
    return any(one.name.startswith(HIDDEN) for one in program.grouping.aggregates)


class _TypedGroups:
    """Takes the place of :class:`mrcore.engine.functions.untyped_columns.UntypedGroups`, with the types of a stored
    grouping.
    """

    def __init__(self, steps: RowSteps, stored: Grouping) -> None:
        self.by = tuple([name for name in steps.groups.by if name not in BOUNDS])
        self.aggregates = steps.groups.aggregates
        self.columns = [Column(name, stored.type_of(name)) for name in columns_used(self.by, self.aggregates)]

    def encode(self, row: dict[str, Any], number: int, before: tuple[Any, ...]) -> tuple[Any, ...]:
        return (*before, *[value_of_column(row, column.name) for column in self.columns])

    def decode(self, group: dict[str, Any]) -> dict[str, Any]:
        return group


class _TypedRows(UntypedRows):
    """Rows of unknown columns that must have the types of a stored grouping. A row with another type is a bad one."""

    def __init__(self, steps: RowSteps, stored: Grouping) -> None:
        super().__init__(steps)
        own = self.columns[: len(self.columns) - len(self.groups.columns)]
        self.groups = _TypedGroups(steps, stored)  # type: ignore[assignment]
        self.columns = (replace(own[0], name=f"{HIDDEN}event time"), *own[1:], *self.groups.columns)
        self._nulls = (None,) * len(self.groups.columns)

    @property
    def end(self) -> Any:
        """The same as that of untyped rows, with another name for the time, which a group may read, too."""
        name = self.columns[0].name

        def change(node: Node) -> Node:
            return replace(node, step=replace(node.step, time=name)) if isinstance(node, Clocked) else node

        return rebuild(super().end, change)


def _feeding_of(
    rows: _TypedRows, steps: RowSteps, reading: Reading, line: Callable[[Any], bytes], program: FedProgram
) -> Feeding:
    return feeding_of(steps, reading, line, program)._replace(behind=FunctionsBehind(rows.decode, line), encoder=rows)
