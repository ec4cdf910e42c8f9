"""The executor for jobs on Dask or Ray."""

from __future__ import annotations

from mrcore.distributed.driver.executor import ClusterExecutor
from mrcore.executors.job_events import Noted

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.dask_ray.cluster import ForeignCluster
    from mrcore.executors.job_events import Watcher
    from mrcore.executors.local.executor import JobFiles
    from mrcore.executors.local.worker_slot import JobRecorder
    from mrcore.plan.options import RetryPolicy, TaskResources


class ForeignExecutor(ClusterExecutor):
    """A cluster executor that also reports the errors and notes of the Dask or Ray cluster under it.

    Args:
        engine: a started cluster, which must outlive this object.
        place, retries, record: see :class:`mrcore.distributed.driver.executor.ClusterExecutor`.
        task: the resources that each attempt needs.
    """

    def __init__(
        self,
        engine: ForeignCluster,
        place: JobFiles,
        retries: RetryPolicy,
        record: JobRecorder | None,
        task: TaskResources,
    ) -> None:
        super().__init__(engine.cluster, place, retries, record, memory_bytes=task.memory or 0, cpu=task.cpu)
        self._engine = engine

    def _check(self, watcher: Watcher) -> None:
        self._engine.check()
        for text in self._engine.take_notes():
            watcher.say(Noted("log", f"mrcore: note: {text}"))
        super()._check(watcher)
