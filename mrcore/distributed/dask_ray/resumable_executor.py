"""The executor of a resumable job on Dask or Ray, whose coordinator is lost with its driver.

A resumed run submits every step again, and the attempts in the workers' logs count as committed from the start
(:mod:`mrcore.distributed.dask_ray.attempt_log`). So the new coordinator knows how each output was made, and recomputes
one that turns out to be gone. A copy of the journal in the store would lack the tasks that finished last.

A step is named by a digest of its code and its specs, which include the names of the outputs that it reads. So no
attempt counts for a step that is planned differently, or that reads one which is.
"""

from __future__ import annotations

import contextlib
import os
import re

import msgspec
from xxhash import xxh3_64_hexdigest, xxh3_128_digest

from mrcore.distributed.builds import own_build
from mrcore.distributed.dask_ray.attempt_log import Handover
from mrcore.distributed.dask_ray.executor import ForeignExecutor
from mrcore.distributed.driver.job_runs import next_run
from mrcore.engine.spec import Buckets, Code, Span, TaskSpec
from mrcore.wire.driver_messages import Keeping

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Sequence

    from mrcore.distributed.dask_ray.cluster import ForeignCluster
    from mrcore.executors.base import Step
    from mrcore.executors.job_events import Watcher
    from mrcore.executors.local.executor import JobFiles
    from mrcore.executors.local.step_tasks import StepTasks
    from mrcore.executors.local.worker_slot import JobRecorder
    from mrcore.plan.options import RetryPolicy, TaskResources

# Fields that vary with the driver's machine or run. The job's identity covers the code and the state of the inputs.
_INCIDENTAL: dict[type, tuple[str, ...]] = {
    TaskSpec: ("memory", "sync", "is_uploaded"),
    Code: ("size", "check", "places", "ceiling", "memory", "libraries"),
    Span: ("state", "reader_bytes"),
    Buckets: ("run_bytes",),
}
_DEPTH_MAX = 12  # only expressions are nested deeper, and they may be too deep for recursion


def handover_of(folder: bytes, *, is_of_store: bool) -> Handover:
    """Returns what the workers must know of the run that begins in a work folder.

    The folder of an output in a store has the same name on all machines.
    """
    output = os.path.basename(folder) if is_of_store else os.fsencode(os.uname().nodename) + os.path.realpath(folder)
    return Handover(*next_run(folder), xxh3_64_hexdigest(output))


class ResumableExecutor(ForeignExecutor):
    """Names steps by their content, and keeps the outputs that a later run would read again.

    Args:
        stage_digests: from the job's identity.
        folder_lasts: the next run has this driver's folder, so workers may move outputs there.
    """

    def __init__(
        self,
        engine: ForeignCluster,
        place: JobFiles,
        retries: RetryPolicy,
        record: JobRecorder | None,
        task: TaskResources,
        stage_digests: Sequence[str],
        *,
        folder_lasts: bool,
    ) -> None:
        super().__init__(engine, place, retries, record, task)
        self._stage_digests = stage_digests
        self._packer.shares_folder = folder_lasts
        # The next run reads again what this driver reads, so the outputs of these steps stay until the job ends.
        self._fetched_steps: set[str] = set()
        self._moved_steps: set[str] = set()  # those whose only copy may be in the driver's folder

    def __exit__(self, *error: object) -> None:
        self._leave(Keeping.WAITING, rests=True)  # unless the engine keeps the workers, the outputs go with them

    def is_done(self, number: int) -> bool:
        """Returns False, so that no step is left out."""
        return False

    def _begin(self, name: str, step: Step, watcher: Watcher, runs: tuple[str, int] | None = None) -> StepTasks | None:
        parsed = re.fullmatch(r"(.+-p)(\d+)(?:r\d+)?(m*)", name)
        assert parsed is not None
        stage = self._stage_digests[int(parsed[2]) % len(self._stage_digests)]
        content = own_build(), stage, runs, _essence(tuple(step.tasks), 0, {})
        name = f"{''.join(parsed.groups())}x{xxh3_64_hexdigest(msgspec.msgpack.encode(content))}"
        if not step.stays:
            self._fetched_steps.add(name)
            if self._packer.shares_folder:
                self._moved_steps.add(name)
        return super()._begin(name, step, watcher, runs)

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """See :meth:`mrcore.executors.base.Executor.fetch`."""
        paths = list(outputs)
        for path in paths:
            if _step_of(path) in self._reads and os.fsdecode(os.path.basename(path)) not in self._packer.here:
                self._fetched_steps.add(_step_of(path))
                with contextlib.suppress(FileNotFoundError):  # an earlier run's copy may be of another attempt
                    os.unlink(path)
        super().fetch(paths)

    def remove(self, outputs: Iterable[bytes]) -> None:
        """See :meth:`mrcore.executors.base.Executor.remove`."""
        super().remove([path for path in outputs if _step_of(path) not in self._moved_steps])

    def _give_up(self, tasks: StepTasks) -> None:
        self._fetched_steps.discard(tasks.name)
        super()._give_up(tasks)

    def _release(self, step: str) -> None:
        if step not in self._fetched_steps:
            super()._release(step)


def _step_of(path: bytes) -> str:
    return os.fsdecode(os.path.basename(path)).partition(".")[0]


def _essence(value: object, depth: int, digests: dict[int, bytes]) -> object:
    """Returns a value of a spec, or its digest without incidental fields. One that specs share is visited once."""
    if not isinstance(value, tuple | bytes | msgspec.Struct) or depth > _DEPTH_MAX:
        return value
    if id(value) not in digests:
        content: object = value
        if isinstance(value, tuple):
            content = [_essence(item, depth + 1, digests) for item in value]
        elif isinstance(value, msgspec.Struct):
            fields = {name: _essence(getattr(value, name), depth + 1, digests) for name in value.__struct_fields__}
            content = msgspec.structs.replace(value, **fields | dict.fromkeys(_INCIDENTAL.get(type(value), ())))
        digests[id(value)] = xxh3_128_digest(msgspec.msgpack.encode(content))
    return digests[id(value)]
