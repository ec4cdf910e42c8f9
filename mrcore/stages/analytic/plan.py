"""The reducer for window functions and single joins (joins with at most one match per left row)."""

from __future__ import annotations

from mrcore.plan.physical.partitions import has_visible_parts, parts_of
from mrcore.stages.kind import DiskUse, StageIdentity, StageKind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.analytic.steps import AnalyticStep
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.stages import Stage, StageGraph


class Analytic(StageKind, frozen=True):
    """Computes window functions, or joins each row with at most one match. Its driver runs any shuffle it needs.

    Its sources are scans without operators. It needs little memory, because arrays that do not fit are memory-mapped
    files.
    """

    step: AnalyticStep
    folder = "analytic"
    keeps_empty_parts = True

    @property
    def method(self) -> str:
        return self.step.method

    def describe(self) -> str:
        return str(self.step)

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        return DiskUse(other_bytes=2 * splits.size)

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        identity = super().identity(graph, index)
        return identity._replace(choices=[f"ranges {fixed_ranges(graph, index)}", *identity.choices])


def fixed_ranges(graph: StageGraph, index: int) -> int | None:
    """Returns the number of files into which the stage must divide its output.

    Returns 0 if the number must be derived from the size of the rows, and None if no result depends on it.
    """
    if not has_visible_parts(graph, index):
        return None
    return parts_of(graph.files_of(index)) or 0
