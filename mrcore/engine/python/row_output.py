"""Runs a program's row steps natively in place of its Python functions, with byte-identical output.

A batch falls back to Python if it has a JSON key outside the schema, or if an int overflows, for which the Python steps
give a better error message.
"""

from __future__ import annotations

from typing import Any

from mrcore.engine.expr.expressions import Call, Col, literal_of
from mrcore.engine.operators.program import RowWriting
from mrcore.engine.operators.row_spec import Lookup, Select, Where, columns_after
from mrcore.engine.rows.row_pipeline import RowPipeline, pipeline_of
from mrcore.errors import MrcoreError
from mrcore.formats.discovery.folders import folder_of
from mrcore.formats.row_form import CARRIED_KEYS, PLAIN_TYPES, Column, JsonLines
from mrcore.kernels.join.lookup import FILTER
from mrcore.kernels.python.rows import NotRows

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.engine.context import Context
    from mrcore.engine.environment import TaskEnv
    from mrcore.engine.expr.expressions import Expression
    from mrcore.engine.operators.program import RowPairing
    from mrcore.engine.python.python_output import PythonOutput
    from mrcore.engine.scan.row_reader import Reader
    from mrcore.engine.spec import RowSource
    from mrcore.kernels.groupby.top_filter import TopFilter
    from mrcore.kernels.join.lookup import LookupTable
    from mrcore.kernels.shuffle.flat_rows import ShuffledRows
    from mrcore.kernels.values.columns import Columns


class RowTaker:
    """Runs the native steps on batches of a task's rows, and passes the results to a callback.

    Args:
        doing: the native steps.
        source: the source of the rows.
        take: receives each batch after the steps.
        env: the task's environment.
        tables: the build sides of the lookups among the steps. Python functions cannot replace these.
        ctx: once it has reported an ``other_key``, extra JSON keys are dropped natively. With None, rows that have such
            keys always fall back to Python.

    Attributes:
        rows: the number of input rows processed natively.
    """

    def __init__(
        self,
        doing: RowWriting | RowPairing,
        source: RowSource,
        take: Callable[[Columns], None],
        env: TaskEnv,
        tables: Sequence[LookupTable] = (),
        ctx: Context | None = None,
    ) -> None:
        input_columns = source.columns
        steps = doing.steps
        self._may_have_extra_keys = source.whole and isinstance(source.form, JsonLines)
        if self._may_have_extra_keys:  # the last column holds the lines with extra keys
            projection = [(column.name, Col(column.name)) for column in columns_after(input_columns, steps)]
            input_columns = (*input_columns, Column("", "json"))
            steps = (*steps, Select(tuple(projection)))
        self._pipeline = pipeline_of(input_columns, steps, source.sides, tables, env)
        self._has_tables = any(isinstance(step, Lookup) and step.how != FILTER for step in steps)
        self._needs_dry_run = self._pipeline.fails_late and bool(source.skips) and not self._has_tables
        self._take = take
        self._ctx = ctx
        self._results = [column.name for column in columns_after(input_columns, steps)]
        input_names = [column.name for column in input_columns]
        self._carried = input_names.index(CARRIED_KEYS.name) if CARRIED_KEYS.name in input_names else None
        self._types = [column.type for column in columns_after(input_columns, steps)]
        self._top: TopFilter | None = None
        self._sorted_by: tuple[str, ...] = ()
        self.rows = 0

    def keep_first(self, keys: Sequence[tuple[int, bool, bool]], limit: int, bytes_max: int) -> None:
        """Adds a filter that drops rows which cannot be among the first ``limit`` by a sort key, if its types allow."""
        if not keys or any(as_float or self._types[column] not in PLAIN_TYPES for column, as_float, _ in keys):
            return
        from mrcore.kernels.groupby.top_filter import TopFilter

        top = TopFilter(self._types, [(column, descends) for column, _, descends in keys], limit, bytes_max)
        take = self._take
        self._take = lambda columns: take(top.keep(columns))
        self._top = top
        self._sorted_by = tuple([self._results[column] for column, _, _ in keys])

    def push_down(self, reader: Reader) -> None:
        """Pushes the steps down into the reader; see :meth:`mrcore.engine.rows.row_pipeline.RowPipeline.push_down`.

        Columns are not pruned if a batch may fall back to Python, which needs whole rows.
        """
        needs_functions = self._pipeline.may_fail and not self._has_tables
        self._pipeline.push_down(reader, None if needs_functions else self._results, self._sorted_by, self._top)

    def take(self, columns: Columns) -> bool:
        """Processes a batch natively. Returns False, with nothing written, if it must fall back to Python."""
        drops_extra_keys = self._ctx is not None and self._ctx.other_key
        if self._may_have_extra_keys and not drops_extra_keys and columns.text(columns.count - 1):
            return False
        if self._carried is not None and columns.text(self._carried):
            return False
        if self._needs_dry_run and self._pipeline.fails_on(columns):  # the Python steps can skip the failing rows
            return False
        rows = columns.rows
        has_output = False
        try:
            for output in self._pipeline.run(columns):
                self._take(output)
                has_output = True
        except OverflowError as error:
            if self._has_tables or has_output:
                raise MrcoreError(str(error)) from error
            return False
        self.rows += rows
        return True


def writer_to(writing: RowWriting, output: PythonOutput) -> Callable[[Columns], None]:
    """Returns a function that writes batches, after the steps, into the output of a task."""
    if writing.form == "text":
        return output.write_lines
    output.part.line_format = (writing.form, [column.name for column in columns_after(writing.columns, writing.steps)])
    return output.write_rows


def write_merged(
    groups: ShuffledRows,
    writing: RowWriting,
    output: PythonOutput,
    progress: Callable[[int], None],
    folders: tuple[str, ...] = (),
) -> None:
    """Runs the native steps on the merged rows of a shuffle, and writes the results.

    Args:
        folders: the partition columns, by which the rows are sorted and divided into directories.

    Raises:
        NotRows: the task must start over from the first row in Python.
    """
    write = writer_to(writing, output)
    pipeline = RowPipeline(writing.columns, writing.steps)
    try:
        if folders:
            _write_folders(groups, writing, write, output, progress, folders)
            return
        while groups.read():
            for batch in pipeline.run(groups.columns):
                write(batch)
            progress(0)
    except OverflowError as error:
        raise NotRows from error


def _write_folders(
    groups: ShuffledRows,
    writing: RowWriting,
    write: Callable[[Columns], None],
    output: PythonOutput,
    progress: Callable[[int], None],
    by: tuple[str, ...],
) -> None:
    """Writes rows that are sorted by the partition columns ``by``, with one file for each directory."""
    pipeline = RowPipeline(writing.columns, writing.steps)
    current_folder = ""
    while groups.read():
        for folder, values in _folders_in(groups.columns, writing, by).items():
            if current_folder not in ("", folder):
                output.end_folder(current_folder)
            current_folder = folder
            folder_pipeline = pipeline
            # The batch spans several directories, so filter it for the rows of this one.
            if values is not None:
                steps = [Where(_null_safe_equal(Col(name), value)) for name, value in zip(by, values, strict=True)]
                folder_pipeline = RowPipeline(writing.columns, (*steps, *writing.steps))
            for batch in folder_pipeline.run(groups.columns):
                write(batch)
        progress(0)
    if current_folder:
        output.end_folder(current_folder)


def _folders_in(columns: Columns, writing: RowWriting, by: tuple[str, ...]) -> dict[str, tuple[Any, ...] | None]:
    """Maps each directory of a sorted batch to its partition values, or to None if it is the only directory."""
    names = tuple([column.name for column in writing.columns])
    end_rows = [columns.dicts(names, index, index + 1)[0] for index in (0, columns.rows - 1)]
    first, last = [folder_of(by, [row[name] for name in by]) for row in end_rows]
    if first == last:
        return {first: None}
    values_by_folder: dict[str, tuple[Any, ...] | None] = {}
    for values in zip(*[columns.values(names.index(name)) for name in by], strict=True):
        values_by_folder.setdefault(folder_of(by, values), values)
    return values_by_folder


def _null_safe_equal(column: Col, value: Any) -> Expression:
    """Returns the condition that a column equals a value, where null equals null."""
    literal = literal_of(value)
    assert literal is not None  # the value comes from a column
    return Call("is_null", (column,)) if value is None else Call("equal", (column, literal))
