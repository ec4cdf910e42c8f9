"""Native code that does what the functions of a program would do with rows: it gives the same bytes in less time.

A batch that has something which native code does not know is left to the functions: a key of JSON that no column has,
or an int that leaves its range, for which they have the better error.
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
    """Takes batches of a task's rows.

    Args:
        doing: what to do with them.
        source: of the rows.
        take: gets each batch after the steps.
        env: of the task.
        tables: the rows that the lookups among the steps need; functions cannot replace these.
        ctx: once it has an ``other_key``, such keys are left out here, too; None: functions take rows with such keys.

    Attributes:
        rows: number of rows that were taken.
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
        read = source.columns
        steps = doing.steps
        self._may_have_more = source.whole and isinstance(source.form, JsonLines)
        if self._may_have_more:  # the last column has the lines with other keys
            kept = [(column.name, Col(column.name)) for column in columns_after(read, steps)]
            read = (*read, Column("", "json"))
            steps = (*steps, Select(tuple(kept)))
        self._pipeline = pipeline_of(read, steps, source.sides, tables, env)
        self._has_tables = any(isinstance(step, Lookup) and step.how != FILTER for step in steps)
        self._is_tried = self._pipeline.fails_late and bool(source.skips) and not self._has_tables
        self._take = take
        self._ctx = ctx
        self._results = [column.name for column in columns_after(read, steps)]
        self._carried = read.index(CARRIED_KEYS) if CARRIED_KEYS in read else None
        self._types = [column.type for column in columns_after(read, steps)]
        self._top: TopFilter | None = None
        self._sorted_by: tuple[str, ...] = ()
        self.rows = 0

    def keep_first(self, keys: Sequence[tuple[int, bool, bool]], limit: int, bytes_max: int) -> None:
        """Lets it leave out rows that are not among the first ones in the order of a sort key."""
        if not keys or any(as_float or self._types[column] not in PLAIN_TYPES for column, as_float, _ in keys):
            return
        from mrcore.kernels.groupby.top_filter import TopFilter

        top = TopFilter(self._types, [(column, descends) for column, _, descends in keys], limit, bytes_max)
        take = self._take
        self._take = lambda columns: take(top.keep(columns))
        self._top = top
        self._sorted_by = tuple([self._results[column] for column, _, _ in keys])

    def push_down(self, reader: Reader) -> None:
        """See :meth:`mrcore.engine.rows.row_pipeline.RowPipeline.push_down`. Functions need all columns of a row."""
        needs_functions = self._pipeline.may_fail and not self._has_tables
        self._pipeline.push_down(reader, None if needs_functions else self._results, self._sorted_by, self._top)

    def take(self, columns: Columns) -> bool:
        """Takes a batch. Returns False if the functions must do that; then nothing has come of it."""
        leaves_keys = self._ctx is not None and self._ctx.other_key
        if self._may_have_more and not leaves_keys and columns.text(columns.count - 1):
            return False
        if self._carried is not None and columns.text(self._carried):
            return False
        if self._is_tried and self._pipeline.fails_on(columns):  # functions leave out the rows that fail
            return False
        rows = columns.rows
        has_begun = False
        try:
            for made in self._pipeline.run(columns):
                self._take(made)
                has_begun = True
        except OverflowError as error:
            if self._has_tables or has_begun:
                raise MrcoreError(str(error)) from error
            return False
        self.rows += rows
        return True


def writer_to(writing: RowWriting, output: PythonOutput) -> Callable[[Columns], None]:
    """Returns a function that writes batches, after the steps, into the output of a task."""
    output.part.line_format = (writing.form, [column.name for column in columns_after(writing.columns, writing.steps)])
    return output.write_rows


def write_merged(
    groups: ShuffledRows,
    writing: RowWriting,
    output: PythonOutput,
    progress: Callable[[int], None],
    folders: tuple[str, ...] = (),
) -> None:
    """Writes the rows that a shuffle gives.

    Args:
        folders: columns by which the rows are sorted, and divided among folders.

    Raises:
        NotRows: the functions must do that, from the first row on.
    """
    write = writer_to(writing, output)
    pipeline = RowPipeline(writing.columns, writing.steps)
    try:
        if folders:
            _write_folders(groups, writing, write, output, progress, folders)
            return
        while groups.read():
            for made in pipeline.run(groups.columns):
                write(made)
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
    pipeline = RowPipeline(writing.columns, writing.steps)
    at_work = ""
    while groups.read():
        for folder, values in _folders_in(groups.columns, writing, by).items():
            if at_work not in ("", folder):
                output.end_folder(at_work)
            at_work = folder
            some = pipeline
            if values is not None:
                steps = [Where(_same(Col(name), value)) for name, value in zip(by, values, strict=True)]
                some = RowPipeline(writing.columns, (*steps, *writing.steps))
            for made in some.run(groups.columns):
                write(made)
        progress(0)
    if at_work:
        output.end_folder(at_work)


def _folders_in(columns: Columns, writing: RowWriting, by: tuple[str, ...]) -> dict[str, tuple[Any, ...] | None]:
    """Returns the folders of a batch's rows, and the values that each stands for; None if there is only one folder."""
    names = tuple([column.name for column in writing.columns])
    ends = [columns.dicts(names, at, at + 1)[0] for at in (0, columns.rows - 1)]
    first, last = [folder_of(by, [row[name] for name in by]) for row in ends]
    if first == last:
        return {first: None}
    found: dict[str, tuple[Any, ...] | None] = {}
    for values in zip(*[columns.values(names.index(name)) for name in by], strict=True):
        found.setdefault(folder_of(by, values), values)
    return found


def _same(column: Col, value: Any) -> Expression:
    made = literal_of(value)
    assert made is not None  # it comes out of a column
    return Call("is_null", (column,)) if value is None else Call("equal", (column, made))
