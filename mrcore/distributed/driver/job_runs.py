"""What the runs of a resumable job have in common: its name on the cluster, and the results of steps that are done.

They are files in the job's folder::

    cluster        the job's name, and how many runs there were before this one
    cluster-N      the results of step N
    cluster-N-m    the name of its second half, of which several may have been begun

The coordinator and the workers have the rest: the tasks of a step that was not done, and the outputs that later steps
read. They keep it for a while when a driver is gone. What they no longer have is made again, under new names, because a
name of the cluster never stands for two things.
"""

from __future__ import annotations

import os
import re
from collections.abc import Sequence
from typing import TypeVar

import msgspec

from mrcore.base.ids import NUMBER_MAX, AttemptId, parse_attempt, step_name
from mrcore.engine.spec import TaskResult
from mrcore.errors import CorruptionError, MrcoreError
from mrcore.storage.filesystem.sealed import read_sealed, write_sealed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Collection

    from mrcore.executors.local.executor import JobFiles
    from mrcore.wire.driver_messages import JobOpened


T = TypeVar("T")


class _Name(msgspec.Struct, frozen=True, array_like=True):
    job: str
    runs: int


class _Done(msgspec.Struct, frozen=True, array_like=True):
    results: Sequence[tuple[int, TaskResult]]
    stays: bool  # whether workers have the outputs; if not, the job's folder had them


class JobRuns:
    """See the module.

    Args:
        place: the job's folder, whether it outlives this process, and which steps of earlier runs still count.

    Attributes:
        job: the job's name on the cluster.
    """

    def __init__(self, place: JobFiles) -> None:
        self._place = place
        known = (self._read("cluster", _Name) if place.durable else None) or _new_name()
        self.job = known.job
        self._runs = known.runs + 1
        if place.durable:
            self._write("cluster", _Name(self.job, self._runs))
        self._alive: Collection[str] = ()
        self._complete: Collection[str] = ()

    def learn(self, opened: JobOpened) -> None:
        """Takes note of what the cluster has of earlier runs."""
        self._alive = opened.steps
        self._complete = opened.complete

    def name(self, number: int, half: int) -> str:
        """Returns the name of half a step: that of an earlier run if the cluster still has something of it."""
        names = [f"{self.job}-{step_name(number, run)}{'m' * half}" for run in range(self._runs, -1, -1)]
        return next((name for name in names if name in self._alive and self._goes_on(number)), names[0])

    def _goes_on(self, number: int) -> bool:
        """Whether to go on with what an earlier run has begun of a step.

        If the step was done, and its outputs are gone, the cluster may have forgotten what it had read.
        """
        return self._counts(number) and (self._done(number) is None or self.is_there(number))

    def choose(self, number: int, name: str) -> None:
        """Notes which second half of a step has the right specs."""
        if self._place.durable:
            self._write(f"cluster-{number}-m", name)

    def complete_half(self, number: int) -> str | None:
        """Returns the second half of a step if the cluster has all outputs of it from an earlier run, else None."""
        chosen = self._read(f"cluster-{number}-m", str) if self._complete and self._goes_on(number) else None
        return chosen if chosen in self._complete else None

    def is_complete(self, name: str) -> bool:
        """Whether the cluster has all outputs of half a step from an earlier run."""
        return name in self._complete

    def is_there(self, number: int) -> bool:
        """Whether an earlier run has done a step, and its outputs can still be had."""
        done = self._done(number)
        if done is None or not done.results:
            return done is not None
        last = max(half for half, _ in done.results)
        outputs = [one for half, one in done.results if half == last]
        step = os.path.basename(outputs[0].output).decode().partition(".")[0]
        return step in self._complete and (done.stays or all(map(self._is_here, outputs)))

    def _is_here(self, result: TaskResult) -> bool:
        """Whether the job's folder has the output of a task, or an interrupted commit has moved it."""
        path = self._path_here(result.output)
        if not result.check or os.path.lexists(path):
            return True
        output = shown_attempt(parse_attempt(os.path.basename(path).decode() + ".0"))
        return self._place.adopt(output.job, output.task) is not None

    def results(self, number: int) -> list[tuple[int, TaskResult]] | None:
        """Returns the results of a step that an earlier run has done; None: none has."""
        done = self._done(number)
        if done is None:
            return None
        return [(half, msgspec.structs.replace(one, output=self._path_here(one.output))) for half, one in done.results]

    def _done(self, number: int) -> _Done | None:
        return self._read(f"cluster-{number}", _Done) if self._place.durable and self._counts(number) else None

    def _path_here(self, output: bytes) -> bytes:
        """Returns the path of an output now: the job's folder may have moved."""
        return output and os.path.join(self._place.folder, os.path.basename(output))

    def keep(self, number: int, results: Sequence[tuple[int, TaskResult]], *, stays: bool) -> None:
        """Keeps the results of a step that is done.

        Args:
            stays: workers have its outputs; if not, they are in the job's folder.
        """
        if self._place.durable:
            self._write(f"cluster-{number}", _Done(results, stays))

    def _counts(self, number: int) -> bool:
        return self._place.kept is None or number in self._place.kept

    def _write(self, name: str, content: object) -> None:
        write_sealed(os.path.join(self._place.folder, name.encode()), msgspec.msgpack.encode(content))

    def _read(self, name: str, kind: type[T]) -> T | None:
        """Returns what a file has; None if there is none, or if it is damaged: then its step runs again."""
        return _read_file(os.path.join(self._place.folder, name.encode()), kind)


def _read_file(path: bytes, kind: type[T]) -> T | None:
    try:
        data = read_sealed(path)
        return None if data is None else msgspec.msgpack.decode(data, type=kind)
    except (CorruptionError, msgspec.DecodeError):
        return None


def _new_name() -> _Name:
    return _Name(f"j{os.urandom(12).hex()}", -1)


def next_run(folder: bytes) -> tuple[str, int]:
    """Returns the job's name and the number of the run that the next :class:`JobRuns` in a folder will have."""
    path = os.path.join(folder, b"cluster")
    known = _read_file(path, _Name)
    if known is None:
        known = _new_name()
        write_sealed(path, msgspec.msgpack.encode(known))
    return known.job, known.runs + 1


def name_in(folder: bytes) -> str:
    """Returns the name on the cluster of the job whose folder this is; empty if it has none."""
    try:
        data = read_sealed(os.path.join(folder, b"cluster"))
        return "" if data is None else msgspec.msgpack.decode(data, type=_Name).job
    except (MrcoreError, msgspec.DecodeError):  # who opens the folder says what is wrong with it
        return ""


def shown_attempt(attempt: AttemptId) -> AttemptId:
    """Returns the name that people see: that of a job on one machine, where both halves of a step are one step.

    A second half that has begun anew numbers its attempts from 1000, so that no two attempts have the same name.
    """
    step = re.sub("x[0-9a-f]{16}$", "", attempt.job.rpartition("-")[2])  # on Dask and Ray, a digest follows
    number = min(attempt.attempt + (1000 if step.endswith("mm") else 0), NUMBER_MAX)
    return AttemptId(step.rstrip("m"), int(step.endswith("m")), attempt.task, number)
