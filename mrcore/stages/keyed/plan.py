"""The reducers of stages that depend on event time."""

from __future__ import annotations

from mrcore.engine.minimum_memory import MERGE_LEAST
from mrcore.stages.kind import DiskUse, StageIdentity, StageKind

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.engine.keyed.steps import AnyKeyedStep
    from mrcore.engine.operators.user_functions import UserObject
    from mrcore.engine.task_plan import TaskPlan
    from mrcore.plan.physical.input_splits import Splits
    from mrcore.plan.physical.sizing import Sizing
    from mrcore.plan.physical.stages import Source, Stage, StageGraph


class KeyedByTime(StageKind, frozen=True):
    """Runs ``process()`` or a join by time. Its driver runs the shuffle.

    Attributes:
        function: the user's :class:`mrcore.KeyedProcess`, if the step has one.
        tracks_latest: whether the sources must report their greatest event time, which timers need.
    """

    step: AnyKeyedStep
    function: UserObject | None = None
    tracks_latest: bool = False
    folder = "keyed"

    @property
    def method(self) -> str:
        return self.step.method

    @property
    def calls_user(self) -> bool:
        return self.function is not None

    def describe(self) -> str:
        return str(self.step)

    def least_memory(self, graph: StageGraph, index: int, splits: Splits, sizing: Sizing) -> int:
        return 2 * MERGE_LEAST

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        # Events have a header, and may be spilled on both sides of the shuffle.
        return DiskUse(other_bytes=4 * splits.size)

    def task_plans(self, graph: StageGraph, index: int) -> tuple[TaskPlan, ...]:
        """Returns a plan whose only purpose is to carry the user function to the tasks, or () if there is none."""
        from mrcore.engine.operators.user_functions import PythonFunction
        from mrcore.engine.task_plan import TaskPlan

        return () if self.function is None else (TaskPlan(operators=(PythonFunction("map", self.function),)),)

    def identity(self, graph: StageGraph, index: int) -> StageIdentity:
        identity = super().identity(graph, index)
        if self.function is None:
            return identity
        from mrcore.engine.python.fingerprint import fingerprint

        steps = repr(([source.operators for source in graph.stages[index].sources], self.step))
        (plan,) = self.task_plans(graph, index)
        return identity._replace(work=[steps, fingerprint(plan.compile())])


class SerialKeyedByTime(KeyedByTime, frozen=True):
    """Evaluates all keys in one partition. This is a subclass because a new field would change stored fingerprints."""


class TimedRows(StageKind, frozen=True):
    """Applies event-time steps, which only a fused stage's kernels can run, and writes the rows to column files."""

    folder = "keyed"

    def split_input(
        self, graph: StageGraph, index: int, source: Source, inputs: Splits, split_bytes: int | None, slots: int | None
    ) -> Splits:
        """Splits the input regardless of the number of slots, because later stages inherit these splits."""
        return super().split_input(graph, index, source, inputs, split_bytes, None)

    def disk_use(self, stage: Stage, splits: Splits) -> DiskUse:
        return DiskUse(other_bytes=2 * splits.size)

    def worker_modules(self, stage: Stage) -> tuple[str, ...]:
        return ()  # it uses only the engine's generic WriteRows tasks
