"""Runs a stream's operators synchronously, for a test that pushes each row and closes each epoch itself."""

from __future__ import annotations

import functools
import os
import shutil
import tempfile
import weakref
from typing import Any

from mrcore.engine.python.user_code import UserCode
from mrcore.kernels.python.chain import Chain
from mrcore.plan.nodes import Apply, Node, Write
from mrcore.streaming.operators.functions import ColumnFeed, ResultFunctions
from mrcore.streaming.operators.graph import OperatorGraph
from mrcore.streaming.operators.native_sessions import NativeSessions
from mrcore.streaming.planner.stream_code import plan_stream
from mrcore.streaming.program import Aggregate, Count, PythonAggregate, functions_name, sink_name
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.streaming.operators.base import Take
    from mrcore.streaming.planner.stream_code import StreamCode
    from mrcore.streaming.program import Stateful

MEMORY = 128 << 20


class _NoSink:
    """A placeholder for the file sink. It receives no rows, because the last function collects them all."""

    def input(self, number: int, *, is_read: bool) -> Take:
        return lambda batch, partition, first: None


class DrivenGraph:
    """The operator graph of a plan, driven row by row, with its results collected in memory.

    Attributes:
        code: the planned stream program and its user functions.
        operators: see :class:`mrcore.streaming.operators.graph.OperatorGraph`.
        changes: the names of the ``changes()`` operators, which emit only on an early firing or at the end.
    """

    def __init__(self, rows: Node) -> None:
        results: list[Any] = []
        self._results = results
        self.code = plan_stream([Write(Apply(rows, "filter", lambda row: results.append(row)), "elements")])
        functions = self.code.functions
        if isinstance(last := functions.get(functions_name(sink_name(0))), ResultFunctions) and last.panes:
            run = functools.partial(_run_with_panes, last, results)
            functions[functions_name(sink_name(0))] = last._replace(run=run, panes=())
        folder = os.fsencode(tempfile.mkdtemp(prefix="mrcore-driver-"))
        weakref.finalize(self, shutil.rmtree, folder, ignore_errors=True)
        self.operators = OperatorGraph(self.code.program, functions, {sink_name(0): _NoSink()}, MEMORY, folder)
        self.operators.use_tables(_tables_of(self.code, folder))
        self.changes = {operator.name for operator in self.code.program.stateful if _emits_changes(operator)}
        self._epoch = 0

    def push(self, source: int, partition: int, number: int, row: dict[str, Any]) -> None:
        """Feeds a row to a source, as row ``number`` of the given partition."""
        columns = next(spec.rows.columns for spec in self.code.program.sources if spec.number == source and spec.rows)
        entry = self.operators.entries[source]
        entry.switch_partition(f"partition {partition}")
        values = {column.name: _value_at(row, column.path or (column.name,)) for column in columns}
        feed = ColumnFeed(columns, list(values), lambda batch: entry.take(batch, partition, number))
        with UserCode(lambda: "a pushed row"):
            Chain((), feed.sink).push(values)
        feed.finish()

    def flush(self) -> None:
        """Passes on to the operators the rows that user functions have produced so far from the current row."""
        for fed in self.operators.fed.values():
            fed.feed.finish()

    def close(self, watermark: int, latest: dict[int, int], *, is_early: bool = False, is_prompt: bool = False) -> None:
        """Ends an epoch at the given watermark, so that the operators emit the results that are due.

        With ``is_early``, open windows and ``changes()`` also emit their current results. With ``is_prompt``, session
        windows process late rows now, instead of when the watermark next moves.
        """
        self._epoch += 1
        operators = self.operators
        for operator in operators.stateful.values():
            if isinstance(operator, NativeSessions):
                operator.is_prompt = is_prompt
        operators.end_reading(watermark, latest)
        for name in operators.stateful:
            if is_early or watermark == TIME_MAX or name not in self.changes:
                strands = operators.close(name, watermark, is_early=is_early)
                operators.emit(name, [[strand] for strand in strands], self._epoch)

    def take_results(self) -> list[Any]:
        """Returns the rows emitted since the last call."""
        results = list(self._results)
        self._results.clear()
        return results


def _emits_changes(operator: Stateful) -> bool:
    """Returns whether an operator is an aggregation without windows, as ``changes()`` uses."""
    if isinstance(operator, PythonAggregate):
        return operator.kind in ("pairs", "groups")
    return isinstance(operator, Count) or (isinstance(operator, Aggregate) and operator.windows is None)


def _run_with_panes(functions: ResultFunctions, results: list[Any], row: dict[str, Any]) -> tuple[()]:
    """Runs the user functions on a window's result row, and copies its pane columns to each of their results.

    The pane columns, such as ``pane``, say which firing of the window the row comes from. The functions do not see
    them, but a sink would write them.
    """
    panes = {name: row.pop(name) for name in functions.panes}
    count = len(results)
    functions.run(row)
    results[count:] = [{**result, **panes} for result in results[count:]]
    return ()


def _value_at(value: Any, path: tuple[str, ...]) -> Any:
    """Returns the value at a path of keys in nested dicts, or None if it is missing."""
    for key in path:
        value = value.get(key) if isinstance(value, dict) else None
    return value


def _tables_of(code: StreamCode, folder: bytes) -> list[LookupTable]:
    """Builds the tables of the stream's lookup joins in ``folder``, and returns them memory-mapped."""
    if not code.tables:
        return []
    from mrcore.dataflow.unbounded.join_tables import write_join_table
    from mrcore.storage.intermediate.table_file import map_table
    from mrcore.streaming.state.table_files import table_path, types_of

    tables = []
    for version, (table, join) in enumerate(zip(code.tables, code.program.lookups, strict=True)):
        write_join_table(table.rows, join, MEMORY, table_path(folder, version))
        tables.append(map_table(table_path(folder, version), *types_of(join)))
    return tables
