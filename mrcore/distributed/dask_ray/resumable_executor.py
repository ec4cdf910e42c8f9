"""The executor of a resumable job on Dask or Ray, whose coordinator is lost with its driver.

A resumed run submits every step again, and the attempts in the workers' logs count as committed from the start
(:mod:`mrcore.distributed.dask_ray.attempt_log`). The new coordinator therefore knows how each output was produced, and
can recompute any that are missing. A copy of the journal in the store would lack the tasks that finished last.

A step is named by a digest of its code and its specs, which include the names of the outputs that it reads. Attempts
are therefore never reused if their step, or any step upstream of it, is planned differently.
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
from mrcore.engine.spec import Buckets, Code, CorpusTask, RowSource, Span, TaskSpec
from mrcore.wire.driver_messages import Keeping

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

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
    Code: ("size", "check", "places", "ceiling", "memory", "libraries", "skips"),
    Span: ("state", "reader_bytes"),
    Buckets: ("run_bytes",),
    RowSource: ("skips",),
    CorpusTask: ("arguments",),  # they describe the later steps of the chain too
}
_DEPTH_MAX = 12  # only expressions are nested deeper, and they may be too deep for recursion


def handover_of(folder: bytes, *, is_of_store: bool) -> Handover:
    """Returns the identity of the run starting in a job's work directory, by which workers find earlier outputs.

    For an output in an object store, the directory has the same base name on all machines.
    """
    output = os.path.basename(folder) if is_of_store else os.fsencode(os.uname().nodename) + os.path.realpath(folder)
    return Handover(*next_run(folder), xxh3_64_hexdigest(output))


class ResumableExecutor(ForeignExecutor):
    """Names steps by their content, and keeps the outputs that a later run would read again.

    Args:
        digest_of: returns the digest of the code that the step with a given number runs, from the job's identity.
        folder_lasts: whether the next run can access this driver's directory, so that workers may move outputs there.
    """

    def __init__(
        self,
        engine: ForeignCluster,
        place: JobFiles,
        retries: RetryPolicy,
        record: JobRecorder | None,
        task: TaskResources,
        digest_of: Callable[[int], str],
        *,
        folder_lasts: bool,
    ) -> None:
        super().__init__(engine, place, retries, record, task)
        self._digest_of = digest_of
        self._packer.shares_folder = folder_lasts
        # The next run rereads the outputs that this driver reads, so these steps are kept until the job ends.
        self._fetched_steps: set[str] = set()
        self._moved_steps: set[str] = set()  # steps whose outputs may exist only in the driver's directory

    def __exit__(self, *error: object) -> None:
        self._leave(Keeping.WAITING, rests=True)  # the outputs are deleted with the workers, unless those are kept

    def is_done(self, number: int) -> bool:
        """Returns False, because a resumed run submits every step again."""
        return False

    def _begin(self, name: str, step: Step, watcher: Watcher, runs: tuple[str, int] | None = None) -> StepTasks | None:
        """Starts a step under a name that includes a digest of its contents."""
        parsed = re.fullmatch(r"(.+-p)(\d+)(?:r\d+)?(m*)", name)
        assert parsed is not None
        content = own_build(), self._digest_of(int(parsed[2])), runs, _stable_digest(tuple(step.tasks), 0, {})
        name = f"{''.join(parsed.groups())}x{xxh3_64_hexdigest(msgspec.msgpack.encode(content))}"
        if not step.stays:
            self._fetched_steps.add(name)
            if self._packer.shares_folder:
                self._moved_steps.add(name)
        return super()._begin(name, step, watcher, runs)

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """Fetches outputs into the driver's directory, and keeps their steps until the job ends."""
        paths = list(outputs)
        for path in paths:
            if (
                _step_of(path) in self._reads
                and os.fsdecode(os.path.basename(path)) not in self._packer.fetched_outputs
            ):
                self._fetched_steps.add(_step_of(path))
                with contextlib.suppress(FileNotFoundError):  # an earlier run's copy may be from another attempt
                    os.unlink(path)
        super().fetch(paths)

    def remove(self, outputs: Iterable[bytes]) -> None:
        """Removes outputs, except those whose only copy may be in the driver's directory."""
        super().remove([path for path in outputs if _step_of(path) not in self._moved_steps])

    def _discard_wrong_guess(self, tasks: StepTasks) -> None:
        self._fetched_steps.discard(tasks.name)
        super()._discard_wrong_guess(tasks)

    def _release(self, step: str) -> None:
        if step not in self._fetched_steps:
            super()._release(step)


def _step_of(path: bytes) -> str:
    return os.fsdecode(os.path.basename(path)).partition(".")[0]


def _stable_digest(value: object, depth: int, digests: dict[int, bytes]) -> object:
    """Returns a digest of a tuple, byte string or struct in a spec, ignoring fields that vary between runs.

    Other values, and values nested too deeply, are returned unchanged. ``digests`` caches by ``id``, so an object that
    several specs share is visited once.
    """
    if not isinstance(value, tuple | bytes | msgspec.Struct) or depth > _DEPTH_MAX:
        return value
    if id(value) not in digests:
        content: object = value
        if isinstance(value, tuple):
            content = [_stable_digest(item, depth + 1, digests) for item in value]
        elif isinstance(value, msgspec.Struct):
            fields = {
                name: _stable_digest(getattr(value, name), depth + 1, digests) for name in value.__struct_fields__
            }
            content = msgspec.structs.replace(value, **fields | dict.fromkeys(_INCIDENTAL.get(type(value), ())))
        digests[id(value)] = xxh3_128_digest(msgspec.msgpack.encode(content))
    return digests[id(value)]
