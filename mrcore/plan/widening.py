"""Schema widening: infers the columns of CSV and JSON again, from all rows, after the first MiB has proved too little.

A job fails at a value that does not fit its inferred type, or at a key of JSON that is no column. Its caller then has
each :class:`Inference` of the job read all rows, builds the plan again and runs it once more, so the result is that of
``--infer-all``. The new columns cannot be swapped into the old plan, because each step has converted its expressions
to the types of its input. Commands repeat their own code, and the API repeats the calls in
:mod:`mrcore.dataflow.lineage`. Whether a job may be repeated is decided by :mod:`mrcore.runtime.misfits`.
"""

from __future__ import annotations

import re
from typing import TypeVar

from mrcore.base.notes import note, rewritten_notes, without_repeated_notes
from mrcore.errors import MrcoreError, UsageError, shown
from mrcore.formats.discovery.paths import INFER_ALL, inferring_all, options_of
from mrcore.formats.row_form import NUMBERS, JsonLines

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.formats.discovery.paths import Paths
    from mrcore.plan.nodes import Table

R = TypeVar("R")

_CHANGES_SHOWN = 5
_LONG_READ_BYTES = 256 << 20  # reading more takes seconds, so the user is told what mrcore waits for


class Inference:
    """Infers the table of one reader, and remembers it so that it can be inferred again from all rows.

    Args:
        infer: looks at the files of some paths.

    Attributes:
        tables: those that were inferred. Each filter on the partitions of a store has its own.
    """

    def __init__(self, infer: Callable[[Paths], Table]) -> None:
        self._infer = infer
        self._notes: set[str] = set()
        self._wide_tables: dict[object, Table] = {}  # by partition filter
        self.tables: list[Table] = []

    def from_sample(self, paths: Paths) -> Table:
        """Returns the table of some paths, as their options say."""
        with without_repeated_notes(self._notes):
            self.tables.append(self._infer(paths))
        return self.tables[-1]

    def from_all_rows(self, paths: Paths) -> Table:
        """Returns the table that all rows of these paths give. Files are read only for the first call."""
        key = repr(paths.partition_filter)
        if key not in self._wide_tables:
            with without_repeated_notes(self._notes):
                self._wide_tables[key] = self._infer(inferring_all(paths))
        return self._wide_tables[key]


def rerun_widened(error: MrcoreError, inferences: Sequence[Inference], rerun: Callable[[], R]) -> R:
    """Infers tables from all rows and returns the result of a second run, if that may mend an error of the first.

    Args:
        inferences: of the readers of the first run.
        rerun: builds the plan with :meth:`Inference.from_all_rows`, and runs it.

    Raises:
        MrcoreError: ``error`` if a second run is of no use or cannot be planned; otherwise that of the second run.
    """
    inferred = [(inference, table) for inference in inferences for table in inference.tables]
    sampled = [(inference, table) for inference, table in inferred if options_of(table.paths).is_sampled]
    tables = [table for _, table in sampled]
    is_of_planning = error._may_widen is None and isinstance(error, UsageError)
    lacks_column = is_of_planning and any(_lacks_column(error, table) for table in tables)
    if not tables or not (error._may_widen or lacks_column):
        raise error
    if any(table.size is None for table in tables):  # a pipe cannot be read again
        error.args = (f"{error}; {INFER_ALL}",)
        raise error
    if sum(table.size or 0 for table in tables) > _LONG_READ_BYTES:
        note(f"reading all rows to infer the columns again, after this error: {str(error).partition(': write ')[0]}")
    changes: list[str] = []
    notes: list[str] = []  # held back, so that a job that fails anyway ends with its error alone

    def hold(text: str) -> str:
        notes.append(text)
        return ""

    with rewritten_notes(hold):
        for inference, table in sampled:
            wide_table = inference.from_all_rows(options_of(table.paths))
            options_of(wide_table.paths).former_numbers = _with_numbers(table) - _with_numbers(wide_table)
            changes += _changes(table, wide_table)
    notes.append(_summary(changes))
    error.args = (str(error).removesuffix(f"; {INFER_ALL}"),)
    try:
        result = rerun()
    except MrcoreError as second_error:
        notes.clear()
        # The first error names the value that has made a column text. That says more than a refusal of the text.
        column = re.search(r", column .*?: ", str(error))
        is_refusal = isinstance(second_error, UsageError) or (column is not None and column[0] in str(second_error))
        raise (error if error._may_widen and is_refusal else second_error) from None
    finally:
        for text in notes:
            note(text)
    _forget_run(error._job_id)
    return result


def _lacks_column(error: MrcoreError, table: Table) -> bool:
    """Whether planning has refused a query for a key, or for a type, that later rows of a table may have."""
    text = str(error)
    if isinstance(table.form, JsonLines) and re.search(r"no column|no such field", text):
        return True
    unseen = [column.name for column in (*table.columns, *table.inner) if column.unseen]
    return any(re.search(rf"(?<!\w){re.escape(name)}(?!\w)", text.partition("columns are")[0]) for name in unseen)


def _with_numbers(table: Table) -> set[str]:
    return {column.name for column in (*table.columns, *table.inner) if column.type in NUMBERS or column.numbers}


def _changes(old: Table, new: Table) -> Iterator[str]:
    """Yields a phrase for each column that all rows have added, or have given another type."""
    old_types = {column.name: (column.type, column.numbers) for column in (*old.columns, *old.inner)}
    for column in (*new.columns, *new.inner):
        if column.name not in old_types:
            yield f"{column.name!r} is a new column"
        elif column.type != old_types[column.name][0]:
            yield f"{column.name!r} is {column.type}, not {old_types[column.name][0]}"
        elif column.numbers != old_types[column.name][1]:
            yield f"{column.name!r} has {column.numbers or 'other'} values"


def _summary(changes: Sequence[str]) -> str:
    changes = list(dict.fromkeys(changes))
    listed = "; ".join(changes[:_CHANGES_SHOWN])
    if len(changes) > _CHANGES_SHOWN:
        listed += f"; and {len(changes) - _CHANGES_SHOWN:,} more"
    return (
        f"later rows differ from the sample{f' ({shown(listed)})' if listed else ''}, so the job was run again with "
        "the types of all rows: --infer-all (infer_schema_length=None) infers them at once"
    )


def _forget_run(job_id: str) -> None:
    """Removes the failed first run from the history, where it would look like a job that needs attention."""
    if job_id:
        from mrcore.storage.job_history.history_files import jobs_folder, remove_record

        remove_record(jobs_folder(), job_id)
