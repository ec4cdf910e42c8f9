"""The executor interface: an executor runs steps of tasks, names their output files and returns their results.

A step is a set of map tasks, optionally followed by reduce tasks that merge their outputs. The driver submits one step
at a time. The executor decides where a task runs, how often it is retried, and what happens when its process dies.
:mod:`mrcore.testing.executor_contract` tests the guarantees that all executors share.
"""

from __future__ import annotations

from typing import Protocol

from mrcore import errors
from mrcore.base.tuples import NamedTuple
from mrcore.executors.job_events import Watcher

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence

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
    """The reduce phase of a step. Each of its tasks reads the outputs of all the step's map tasks.

    Attributes:
        name: the display name, such as ``reduce``.
        tasks: the number of tasks.
        specs: builds the task specs from the map results, given in task order. It is called once per run of the step,
            on any thread. If it raises MrcoreError, the step fails.
        is_known: whether the specs are independent of the map results. If so, ``specs`` may be called early with no
            results.
        guess: predicts the result of ``specs`` from some of the map results, or returns None if it cannot yet. The
            prediction never changes. It lets an executor start reduce tasks while map tasks still run.
    """

    name: str
    tasks: int
    specs: Callable[[Sequence[TaskResult]], Sequence[TaskSpec]]
    is_known: bool = False
    guess: Callable[[Sequence[TaskResult]], Sequence[TaskSpec] | None] = lambda results: None


class Step(NamedTuple):
    """Tasks that the driver submits together: a map phase and an optional reduce phase.

    Attributes:
        name: the display name, such as ``map``.
        tasks: the specs of the map tasks, each with a distinct task number.
        merge: the reduce phase, if there is one.
        reads_input: whether the map tasks read the job's input. If so, the executor reports the bytes consumed.
        reads: the numbers of the earlier steps whose output these tasks read. The executor recomputes those outputs if
            they are lost.
        is_read: whether the output files will be read. If not, and an earlier run completed the step, its results
            suffice and lost files are not recomputed.
        stays: whether only later tasks read the output, so that it may stay on the machines that produced it. The
            caller must call :meth:`Executor.fetch` before opening such a file.
        is_interim: whether only the next step of the same stage reads the output.
        number: identifies the step across runs of the job. None means the number of steps that ran before it.
        memory_parts: where tasks that run in the caller's process may store their tables instead of writing files.
        is_small: whether the step runs no user code and takes about as long as sending it to a worker would.
        skips_per_record: how often the scheduler may have to skip for one record that crashes. It is 2 if a task learns
            the batch first, and then the record. The driver enforces the user's limit on the records themselves.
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
    skips_per_record: int = 1


class Executor(Protocol):
    """Runs steps for one job.

    An executor is a context manager. Exiting it stops everything that still runs for the job. The caller runs one step
    at a time, and runs each to completion unless the job ends. :func:`features_of` lists its optional attributes.
    """

    @property
    def workers(self) -> int:
        """The number of concurrent worker processes, or 0 if tasks run in the calling process."""
        ...

    def run(self, step: Step, watcher: Watcher = NOBODY) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step, yielding (0, result) for each map task and then (1, result) for each reduce task.

        Within a phase, the order is arbitrary. Each task is yielded once, with the result of its committed attempt. The
        result's ``output`` is the file's final path, which no other attempt touches.

        Args:
            step: the step to run.
            watcher: receives events about stages, workers, attempts, progress and log messages, and may abort the job.

        Raises:
            MrcoreError: the failure that ended the job: a task's own error, WorkerLostError, or the watcher's error.
        """
        ...

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """Ensures that this process can open the given task outputs at the paths in their results.

        Raises:
            MrcoreError: the job failed because an output was lost and cannot be recomputed.
        """
        ...

    def remove(self, outputs: Iterable[bytes]) -> None:
        """Removes task outputs, or other files in the job's directory, that are no longer needed."""
        ...

    def is_done(self, number: int) -> bool:
        """Whether this run resumes an earlier run that completed the step with this number."""
        ...

    def grow(self, workers: int) -> None:
        """Increases the number of worker processes to at least ``workers``, if this executor uses any."""
        ...

    def __enter__(self) -> Executor: ...

    def __exit__(self, *error: object) -> None: ...


class Features(NamedTuple):
    """The optional attributes of an executor; see :func:`features_of`."""

    shares_folder: bool
    allows_driver_tasks: bool
    network_bytes: Mapping[str, int]


def features_of(executor: Executor) -> Features:
    """Returns the current values of an executor's optional attributes. None of them changes the result of a job.

    They are not part of :class:`Executor`, because an executor that is written outside mrcore need not have them.

    - ``shares_folder``: a task can read all partitions of a map task's output, so one reduce task may process several
      small partitions. False by default.
    - ``allows_driver_tasks``: the driver may concatenate task outputs into part files itself, if it would download
      the parts anyway. False by default.
    - ``network_bytes``: the bytes transferred so far, by the name under which the job's result reports them with its
      resource usage. Empty by default.
    """
    return Features(
        shares_folder=getattr(executor, "shares_folder", False),
        allows_driver_tasks=getattr(executor, "allows_driver_tasks", False),
        network_bytes=getattr(executor, "network_bytes", {}),
    )


def error_of(name: str, text: str, traceback: str, user_traceback: str = "") -> errors.MrcoreError:
    """Rebuilds an exception that a worker reported.

    Args:
        name: the result of :func:`mrcore.errors.label_of`. An unknown class gives an internal error.
    """
    class_name, *code_and_column = name.split(":", 2)
    error_class = getattr(errors, class_name, None)
    if isinstance(error_class, type) and issubclass(error_class, errors.MrcoreError):
        error = errors.with_code(error_class(text), *code_and_column) if code_and_column else error_class(text)
    else:
        error = errors.MrcoreError(f"internal error in a task: {text}: run again with -v and report it")
    if isinstance(error, errors.UserCodeError) or (user_traceback and isinstance(error, errors.SerializationError)):
        error.user_traceback = user_traceback
        if user_traceback:
            error.add_note(user_traceback)
    else:
        error.add_note(traceback)
    return error


def with_last_specs(step: Step, change: Callable[[TaskSpec], TaskSpec]) -> Step:
    """Returns a copy of a step with ``change`` applied to each task spec of its last phase."""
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
