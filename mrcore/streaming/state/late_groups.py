"""Groups the rows that are late but within the allowed lateness, and holds them until their windows close."""

from __future__ import annotations

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.minimum_memory import grouper_least
from mrcore.engine.operators.row_spec import Where
from mrcore.engine.rows.grouper import Grouper, GroupScheme
from mrcore.engine.rows.row_pipeline import RowPipeline
from mrcore.streaming.state.sorted_runs import RunsInMemory
from mrcore.windowing.times import TIME_MAX

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.operators.row_spec import Grouping, Windows
    from mrcore.formats.row_form import Column
    from mrcore.kernels.values.columns import Columns
    from mrcore.streaming.state.kept_groups import KeptGroups

MAYBE_LATE = Where(Call("not", (Call("less", (Col(TIMES[1]), Col(TIMES[0]))),)))
"""Keeps only the rows at or before their partition's watermark, which are few."""


class LateGroups:
    """Aggregates late rows by window and key.

    Args:
        columns: the input columns, including event time and watermark.
        groups: receives the aggregate states whenever they are requested or the grouper is full.
        memory: the grouper's memory budget in bytes.

    Attributes:
        due: the least watermark at which a window with late rows is closed.
    """

    def __init__(
        self, columns: tuple[Column, ...], step: Windows, grouping: Grouping, groups: KeptGroups, memory: int
    ) -> None:
        self._pipeline = RowPipeline(columns, (MAYBE_LATE, step), closed=True)
        self._grouper = Grouper(GroupScheme(grouping, 1, None, max(memory, grouper_least(1))))
        self._groups = groups
        self._runs = RunsInMemory()
        self._is_clean = True
        self._grouper.begin(self._runs, 0)
        self.due = TIME_MAX

    def add(self, timed: Columns) -> None:
        """Adds the late rows of a batch, ignoring the others."""
        for late_rows in self._pipeline.run(timed):
            if late_rows.rows:
                self._is_clean = False
                self._grouper.add(late_rows)
        self.due = min(self.due, self._pipeline.windows.due)
        self._flush_runs()

    def _flush_runs(self) -> None:
        """Moves the grouper's sorted runs into the retained groups."""
        for run in self._runs.runs:
            self._groups.add(run.take(None))
        self._runs.runs.clear()

    @property
    def groups(self) -> KeptGroups:
        """The groups of all rows so far."""
        if not self._is_clean:
            self._grouper.finish()
            self._is_clean = True
            self._flush_runs()
        return self._groups

    def take(self, border: bytes | None, due: int) -> KeptGroups:
        """Returns all groups, and retains only those at or after the key ``border`` (none if it is None).

        Args:
            due: the least watermark at which the windows of the retained groups are closed.
        """
        all_groups = self.groups
        self._groups = self.groups.copy_from_key(border)
        self._pipeline.windows.due = TIME_MAX
        self.due = TIME_MAX if self._groups.is_empty else due
        return all_groups

    def counters(self) -> tuple[tuple[str, int], ...]:
        """Returns how many rows were late for all of their windows since the last call."""
        return self._pipeline.counters()
