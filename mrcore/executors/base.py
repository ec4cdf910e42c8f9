"""What every executor does: it takes steps of tasks, and returns results and files that it has named itself.

A step is a set of tasks, and perhaps a second set that merges what the first one writes. The driver of a job gives the
executor one step after the other. The executor decides how often and where a task is tried, and what to do when its
process dies. The suite :mod:`mrcore.testing.executor_contract` tests what all executors promise.
"""

from __future__ import annotations

from typing import Protocol

from mrcore import errors
from mrcore.base.tuples import NamedTuple
from mrcore.executors.job_events import Watcher

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from mrcore.engine.parts import MemoryParts
    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.executors.job_events import JobEvent


NOBODY = Watcher()


class WatcherRelay(Watcher):
    """Forwards a job's events to ``to``, the watcher of the current step."""

    to: Watcher = NOBODY

    def say(self, event: JobEvent) -> None:
        """Forwards an event."""
        self.to.say(event)


class Merge(NamedTuple):
    """The second half of a step: each of its tasks reads what all tasks of the first half wrote.

    Attributes:
        name: shown to people, such as ``reduce``.
        tasks: how many there are.
        specs: makes their specs from the first half's results, which it gets in task order. It is called once each time
            that the step is run, in any thread; a MrcoreError that it raises ends the step.
        is_known: whether the specs do not depend on the results. Then ``specs`` may be called before, without any.
        guess: makes from some of the results what ``specs`` will probably return, always the same; or returns None, as
            long as it cannot. So an executor can begin the second half while the first one runs.
    """

    name: str
    tasks: int
    specs: Callable[[Sequence[TaskResult]], Sequence[TaskSpec]]
    is_known: bool = False
    guess: Callable[[Sequence[TaskResult]], Sequence[TaskSpec] | None] = lambda results: None


class Step(NamedTuple):
    """Tasks to run.

    Attributes:
        name: shown to people, such as ``map``.
        tasks: their specs, each with another number.
        merge: the second half, if there is one.
        reads_input: whether the first half reads the job's input, so that the executor reports the bytes that it
            consumes.
        reads: numbers of the earlier steps whose output these tasks read. The executor makes outputs again that can no
            longer be read.
        is_read: whether somebody will read the output. If not, and an earlier run has done the step, its results are
            enough, and lost files are not made again.
        stays: only tasks of later steps read the output, so it may stay on the machines that made it. The caller calls
            :meth:`Executor.fetch` before it opens a file of it.
        is_interim: only the next step of the same stage reads the output.
        number: identifies the step in all runs of the job; None: the number of steps that were run before it.
        memory_parts: tasks that run in the caller's process may leave their tables here, instead of in files.
        is_small: it runs no user code, and takes about as long as sending it to a worker would.
    """

    name: str
    tasks: Sequence[TaskSpec]
    merge: Merge | None = None
    reads_input: bool = False
    reads: tuple[int, ...] = ()
    is_read: bool = True
    stays: bool = False
    is_interim: bool = False
    number: int | None = None
    memory_parts: MemoryParts | None = None
    is_small: bool = False


class Executor(Protocol):
    """Runs steps for one job.

    The caller enters the executor as a context. Leaving it stops whatever still runs, so that afterwards nothing runs
    for this job. The caller runs one step at a time, each to its end, unless the job is over.
    """

    @property
    def workers(self) -> int:
        """Number of processes that work at a time; 0: only the calling one."""
        ...

    def run(self, step: Step, watcher: Watcher = NOBODY) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step; yields (0, result) of each task, in any order, then (1, result) of each task of the second half.

        Each task is yielded once, with the result of its committed attempt. The result's ``output`` is the final name
        of the file, which no other attempt touches.

        Args:
            step: what to run.
            watcher: is told of stages, workers, attempts, bytes consumed and what users' functions say; and may end the
                job.

        Raises:
            MrcoreError: the failure that ended the job: a task's own error, WorkerLostError, or what the watcher
                raises.
        """
        ...

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """Makes sure that this process can open outputs of steps, under the paths that their results have.

        Raises:
            MrcoreError: the failure that ended the job, because an output was lost and cannot be made again.
        """
        ...

    def remove(self, outputs: Iterable[bytes]) -> None:
        """Removes outputs of steps that nobody reads any more, and other files of the job's folder."""
        ...

    def is_done(self, number: int) -> bool:
        """Whether this run resumes an earlier one that has done the step of this number."""
        ...

    def grow(self, workers: int) -> None:
        """Raises the number of processes to ``workers`` if it is lower, and if this executor has any."""
        ...

    def __enter__(self) -> Executor: ...

    def __exit__(self, *error: object) -> None: ...


def error_of(name: str, text: str, traceback: str, user_traceback: str = "") -> errors.MrcoreError:
    """Makes the error that a worker reported, to be raised in this process."""
    kind = getattr(errors, name, None) if name else None
    if isinstance(kind, type) and issubclass(kind, errors.MrcoreError):
        error = kind(text)
    else:
        error = errors.MrcoreError(f"internal error in a task: {text}: run again with -v and report it")
    if isinstance(error, errors.UserCodeError):
        error.user_traceback = user_traceback
        if user_traceback:
            error.add_note(user_traceback)
    else:
        error.add_note(traceback)
    return error


def with_last_specs(step: Step, change: Callable[[TaskSpec], TaskSpec]) -> Step:
    """Returns a step with other specs in its last half."""
    if (merge := step.merge) is None:
        return step._replace(tasks=[*map(change, step.tasks)])
    specs = merge.specs
    guess = merge.guess
    return step._replace(
        merge=merge._replace(
            specs=lambda maps: [*map(change, specs(maps))],
            guess=lambda maps: (guessed := guess(maps)) and [*map(change, guessed)],
        )
    )
