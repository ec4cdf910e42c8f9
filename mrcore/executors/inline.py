"""Runs tasks in the calling process, one after the other."""

from __future__ import annotations

import contextlib
import os

from msgspec.structs import replace

from mrcore.base.ids import AttemptId
from mrcore.engine.environment import TaskEnv, traceparent_of
from mrcore.engine.parts import MEMORY_OUTPUT
from mrcore.engine.task import run_task
from mrcore.errors import JobCancelledError, MrcoreError
from mrcore.executors.base import NOBODY
from mrcore.executors.job_events import AttemptBegan, AttemptEnded, Consumed, Noted, StageBegan, numbers_of
from mrcore.storage.filesystem.files import reading
from mrcore.storage.inputs import standard_input
from mrcore.storage.inputs.mapped import STDIN

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator

    from mrcore.base.ids import Trace
    from mrcore.engine.spec import TaskResult, TaskSpec
    from mrcore.engine.udf.loaded_definitions import LoadedDefinitions
    from mrcore.executors.base import Step
    from mrcore.executors.job_events import Watcher
    from mrcore.storage.inputs.attachments import Attachments
    from mrcore.storage.intermediate.budget import DiskBudget


class Inline:
    """Runs steps without worker processes: for small input, for debugging, and as the reference for all executors.

    A task is not retried, and an interrupted job cannot be resumed.

    Args:
        folder: the directory for outputs.
        disk: the disk budget that the outputs count against.
        skip_bad: how many records on which functions fail may be skipped, in tasks that have no limit of their own.
        trace: the job's trace, if any.
        attachments: the job's environment variables and data files. The variables are set while a task runs.
    """

    workers = 0
    shares_folder = True  # a task can read all partitions of a run file

    def __init__(
        self,
        folder: bytes,
        disk: DiskBudget | None = None,
        *,
        skip_bad: int = 0,
        trace: Trace | None = None,
        attachments: Attachments | None = None,
    ) -> None:
        self._variables = {} if attachments is None else attachments.place(folder)
        self._folder = folder
        self._disk = disk
        self._trace = trace
        self._skips_left = skip_bad
        self._steps = 0
        self._definitions: LoadedDefinitions | None = None

    @staticmethod
    def output_name(number: int, task: int) -> str:
        """Returns the output file name of a task in step ``number``, which must have no reduce phase."""
        return AttemptId(f"i{number}", 0, task, 0).task_name

    def run(self, step: Step, watcher: Watcher = NOBODY) -> Iterator[tuple[int, TaskResult]]:
        """Runs a step's tasks in order and yields (phase, result); see :meth:`mrcore.executors.base.Executor.run`."""
        name = f"i{self._steps if step.number is None else step.number}"
        self._steps = self._steps + 1

        def progress(count: int) -> None:
            watcher.check()
            if count and step.reads_input:
                watcher.say(Consumed(count))

        env = TaskEnv(progress)
        env.folder = self._folder
        env.disk = self._disk
        map_results: list[TaskResult] = []
        watcher.say(StageBegan(step.name, name, 0, len(step.tasks)))
        for spec in step.tasks:
            map_results.append(self._run(step, spec, AttemptId(name, 0, spec.task, 0), (), env, watcher))
            yield 0, map_results[-1]
        if step.merge is None:
            return
        runs = tuple(result.output for result in map_results)
        watcher.say(StageBegan(step.merge.name, name, 1, step.merge.tasks))
        env.progress = lambda count: watcher.check()
        for spec in step.merge.specs(map_results):
            yield 1, self._run(step, spec, AttemptId(name, 1, spec.task, 0), runs, env, watcher)
        self.remove(result.output for result in map_results)  # the map outputs are merged and no longer needed

    def _run(
        self, step: Step, spec: TaskSpec, attempt: AttemptId, runs: tuple[bytes, ...], env: TaskEnv, watcher: Watcher
    ) -> TaskResult:
        """Runs one task on the sorted ``runs``, if any, reports its start and end, and returns its result."""
        env.output = os.path.join(self._folder, attempt.task_name.encode())
        env.runs = runs
        env.note = lambda kind, text: watcher.say(Noted(kind, text, attempt))
        env.traceparent = traceparent_of(self._trace, attempt)
        # Module locations are set only if the plan contains user objects.
        if spec.code is not None and spec.code.places:
            from mrcore.engine.udf.loaded_definitions import LoadedDefinitions

            self._definitions = self._definitions or LoadedDefinitions()
            env.definitions = self._definitions
        if self._skips_left > 0 and spec.code is not None and not spec.code.skips:
            operator = replace(spec.operator, code=replace(spec.code, skips=self._skips_left))
            spec = replace(spec, operators=(operator, *spec.operators[1:]))
        watcher.check()
        watcher.say(AttemptBegan(attempt, ""))
        token = MEMORY_OUTPUT.set((env.output, step.memory_parts))
        try:
            with _stdin_hidden_from_subprocesses(spec), self._variables_set():
                result = run_task(spec, env)
        except JobCancelledError:
            raise
        except MrcoreError as error:
            watcher.say(AttemptEnded(attempt, "", "failed", str(error), error_type=type(error).__name__))
            raise
        finally:
            MEMORY_OUTPUT.reset(token)
        if result.failed is not None:
            self._skips_left -= result.failed.count
        watcher.say(AttemptEnded(attempt, "", "committed", numbers=numbers_of(result)))
        return result

    def _variables_set(self) -> contextlib.AbstractContextManager[None]:
        """Returns a context manager that sets the job's environment variables."""
        if not self._variables:
            return contextlib.nullcontext()
        from mrcore.storage.inputs.attachments import variables_set

        return variables_set(self._variables)

    def fetch(self, outputs: Iterable[bytes]) -> None:
        """Does nothing, because all outputs are already in the job's directory."""

    def remove(self, outputs: Iterable[bytes]) -> None:
        """Removes the given files, ignoring missing ones, and returns their bytes to the disk budget."""
        for path in outputs:
            with contextlib.suppress(FileNotFoundError):
                size = os.path.getsize(path)
                os.unlink(path)
                if self._disk is not None:
                    self._disk.give(size)

    def is_done(self, number: int) -> bool:
        """Returns False, because this executor never resumes an earlier run."""
        return False

    def grow(self, workers: int) -> None:
        """Does nothing, because there are no worker processes."""

    def __enter__(self) -> Inline:
        return self

    def __exit__(self, *error: object) -> None:
        self._definitions = None


@contextlib.contextmanager
def _stdin_hidden_from_subprocesses(spec: TaskSpec) -> Iterator[None]:
    """Hides standard input from the subprocesses of user functions, if the task itself reads it."""
    if spec.code is not None and any(span.path == STDIN for span in spec.spans):
        with contextlib.ExitStack() as stack:
            with reading(b"standard input"):
                stack.enter_context(standard_input.stdin_hidden())
            yield
    else:
        yield
