"""Schema widening: infers CSV and JSON columns again from all rows, when the first MiB proves unrepresentative.

A job fails on a value that does not fit its inferred type, or on a JSON key that is not a column. The caller then has
each :class:`Inference` of the job read all rows, rebuilds the plan and runs it once more, which gives the same result
as ``--infer-all``. The new columns cannot be swapped into the old plan, because each step has coerced its expressions
to the types of its input. CLI commands rerun their own code, and the API replays the calls recorded in
:mod:`mrcore.dataflow.lineage`. :mod:`mrcore.runtime.schema_mismatch` decides whether a job may be rerun.
"""

from __future__ import annotations

from typing import TypeVar

from mrcore.base.notes import note, rewritten_notes, without_repeated_notes
from mrcore.errors import ErrorCode, MrcoreError, UsageError, code_of, shown
from mrcore.formats.discovery.paths import INFER_ALL, inferring_all, options_of
from mrcore.formats.row_form import NUMBERS, JsonLines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.formats.discovery.paths import Paths
    from mrcore.plan.nodes import Table

R = TypeVar("R")

_CHANGES_SHOWN = 5
_LONG_READ_BYTES = 256 << 20  # reading more takes seconds, so a note explains the delay


class Inference:
    """Infers the table of one reader, and remembers it so that it can be inferred again from all rows.

    Args:
        infer: infers the schema of the files at the given paths and returns their table.

    Attributes:
        tables: the tables inferred so far, one for each partition filter on an object store.
    """

    def __init__(self, infer: Callable[[Paths], Table]) -> None:
        self._infer = infer
        self._notes: set[str] = set()
        self._wide_tables: dict[object, Table] = {}  # by partition filter
        self.tables: list[Table] = []

    def from_sample(self, paths: Paths) -> Table:
        """Infers the table of the paths with their own sampling options, records it and returns it."""
        with without_repeated_notes(self._notes):
            self.tables.append(self._infer(paths))
        return self.tables[-1]

    def from_all_rows(self, paths: Paths) -> Table:
        """Returns the table inferred from all rows of the paths. Only the first call reads the files."""
        key = repr(paths.partition_filter)
        if key not in self._wide_tables:
            with without_repeated_notes(self._notes):
                self._wide_tables[key] = self._infer(inferring_all(paths))
        return self._wide_tables[key]


def rerun_widened(error: MrcoreError, inferences: Sequence[Inference], rerun: Callable[[], R]) -> R:
    """Infers the tables from all rows and returns the result of a second run, if that may fix ``error``.

    Args:
        inferences: the schema inference of each reader in the first run.
        rerun: builds the plan with :meth:`Inference.from_all_rows`, and runs it.

    Raises:
        MrcoreError: ``error`` if a second run cannot help or cannot be planned; otherwise the second run's error.
    """
    inferred = [(inference, table) for inference in inferences for table in inference.tables]
    sampled = [(inference, table) for inference, table in inferred if options_of(table.paths).is_sampled]
    tables = [table for _, table in sampled]
    is_planning_error = error._may_widen is None and isinstance(error, UsageError)
    lacks_column = is_planning_error and any(_lacks_column(error, table) for table in tables)
    if not tables or not (error._may_widen or lacks_column):
        raise error
    if any(table.size is None for table in tables):  # a pipe cannot be read again
        error.args = (f"{error.args[0]}; {INFER_ALL}",)
        raise error
    if sum(table.size or 0 for table in tables) > _LONG_READ_BYTES:
        note(f"reading all rows to infer the columns again, after this error: {error.args[0].partition(': write ')[0]}")
    changes: list[str] = []
    notes: list[str] = []  # deferred, so that a job that fails again prints only its error

    def hold(text: str) -> str:
        notes.append(text)
        return ""

    with rewritten_notes(hold):
        for inference, table in sampled:
            wide_table = inference.from_all_rows(options_of(table.paths))
            options_of(wide_table.paths).former_numbers = _numeric_column_names(table) - _numeric_column_names(
                wide_table
            )
            changes += _changes(table, wide_table)
    notes.append(_summary(changes))
    error.args = (error.args[0].removesuffix(f"; {INFER_ALL}"),)
    try:
        result = rerun()
    except MrcoreError as second_error:
        notes.clear()
        # The first error names the value that turned a column into text, which is more useful than a type error about
        # that text.
        is_same_column = code_of(error)[0] == ErrorCode.READ_MISMATCH and code_of(error) == code_of(second_error)
        is_refusal = isinstance(second_error, UsageError) or is_same_column
        if second_error._may_widen is not None:  # the second run has replaced the work of the first
            error._kept_work = second_error._kept_work
        raise (error if error._may_widen and is_refusal else second_error) from None
    finally:
        for text in notes:
            note(text)
    _forget_run(error._job_id)
    return result


def _lacks_column(error: MrcoreError, table: Table) -> bool:
    """Whether a planning error concerns a JSON key or a column type that rows beyond the sample may provide."""
    code, names = code_of(error)
    if code == ErrorCode.MISSING_COLUMN:
        return isinstance(table.form, JsonLines)
    unseen = [column for column in (*table.columns, *table.inner) if column.unseen]
    if code != ErrorCode.COLUMN_TYPE or not unseen:
        return False
    # An error may name the object that holds a field, or a temporary column such as ``price.shift()``.
    unseen_names = {name for column in unseen for name in (column.name, *column.path[:1])}
    return not names or any(unseen_name in name for unseen_name in sorted(unseen_names) for name in names)


def _numeric_column_names(table: Table) -> set[str]:
    """Returns the names of the columns and nested fields that hold numbers or numeric text."""
    return {column.name for column in (*table.columns, *table.inner) if column.type in NUMBERS or column.numbers}


def _changes(old: Table, new: Table) -> Iterator[str]:
    """Yields a description of each column that is new, or has a different type, in the table ``new``."""
    old_types = {column.name: (column.type, column.numbers) for column in (*old.columns, *old.inner)}
    for column in (*new.columns, *new.inner):
        if column.name not in old_types:
            yield f"{column.name!r} is a new column"
        elif column.type != old_types[column.name][0]:
            yield f"{column.name!r} is {column.type}, not {old_types[column.name][0]}"
        elif column.numbers != old_types[column.name][1]:
            yield f"{column.name!r} has {column.numbers or 'other'} values"


def _summary(changes: Sequence[str]) -> str:
    """Returns the note that explains why the job was rerun."""
    changes = list(dict.fromkeys(changes))
    details = "; ".join(changes[:_CHANGES_SHOWN])
    if len(changes) > _CHANGES_SHOWN:
        details += f"; and {len(changes) - _CHANGES_SHOWN:,} more"
    return (
        f"later rows differ from the sample{f' ({shown(details)})' if details else ''}, so the job was run again with "
        "the types of all rows: --infer-all (infer_schema_length=None) infers them at once"
    )


def _forget_run(job_id: str) -> None:
    """Removes the failed first run from the history, where it would look like a job that needs attention."""
    if job_id:
        from mrcore.storage.job_history.history_files import jobs_folder, remove_record

        remove_record(jobs_folder(), job_id)
