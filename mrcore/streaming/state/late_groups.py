"""Rows that are late for some of their windows, but kept: their groups, until their windows have closed."""

from __future__ import annotations

from mrcore.engine.column_names import TIMES
from mrcore.engine.expr.expressions import Call, Col
from mrcore.engine.least_memory import grouper_least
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
"""Leaves only rows behind their watermark. They are few."""


class LateGroups:
    """Groups of late rows.

    Args:
        columns: of the rows with their times.
        groups: takes the groups, each time that they are wanted or do not fit.
        memory: bytes for rows that are not in groups yet.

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
        """Adds those of some rows that are late."""
        for made in self._pipeline.run(timed):
            if made.rows:
                self._is_clean = False
                self._grouper.add(made)
        self.due = min(self.due, self._pipeline.windows.due)
        self._move()

    def _move(self) -> None:
        for run in self._runs.runs:
            self._groups.add(run.take(None))
        self._runs.runs.clear()

    @property
    def groups(self) -> KeptGroups:
        """The groups of all rows so far."""
        if not self._is_clean:
            self._grouper.finish()
            self._is_clean = True
            self._move()
        return self._groups

    def take(self, border: bytes | None, due: int) -> KeptGroups:
        """Returns the groups, and keeps those from a key on.

        Args:
            due: the least watermark at which their windows are closed.
        """
        taken = self.groups
        self._groups = self.groups.behind(border)
        self._pipeline.windows.due = TIME_MAX
        self.due = TIME_MAX if self._groups.is_empty else due
        return taken

    def counters(self) -> tuple[tuple[str, int], ...]:
        """Returns how many rows were late for all of their windows since the last call."""
        return self._pipeline.counters()
