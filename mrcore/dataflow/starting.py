"""Starts jobs, either blocking the calling thread or in a background thread."""

from __future__ import annotations

import contextlib
import sys
from contextvars import ContextVar
from typing import Any, TypeVar

from mrcore.dataflow.counting import active_counter_captures
from mrcore.dataflow.lineage import Call, replayable_call
from mrcore.errors import BadRecordError, MrcoreError, UsageError
from mrcore.runtime import driver
from mrcore.runtime.counters import add_counters
from mrcore.runtime.handle import JobHandle
from mrcore.runtime.program_memory import PROGRAM_MEMORY

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from contextlib import AbstractContextManager
    from typing import TextIO, TypeAlias

    from mrcore.plan.options import Options
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.runtime.job_control import JobControl
    from mrcore.runtime.results import JobResult, JobResults
    from mrcore.runtime.sinks.base import Sink

    Job: TypeAlias = tuple[StageGraph, Options, Sequence[Sink | None]]
    """A planned job: the stage graph, the options, and the writer of each output."""

R = TypeVar("R", bound="JobResult | JobResults")

PROGRESS_AFTER_S = 2.0
"""A job that runs longer than this many seconds shows its progress, if standard error is a terminal or a notebook."""
_REFUSAL = ContextVar("refusal", default="")  # the error message for a job that starts in this context


def run_now(job: Job) -> JobResults:
    """Runs a job to completion and returns its results. On a terminal or in a notebook, a long job shows progress."""
    return _create_job_handle(job, lambda results: results, _interactive_stderr()).wait()


def start(plan: Callable[..., Job], arguments: Sequence[Any], result_of: Callable[[JobResults], R]) -> JobHandle[R]:
    """Starts a job in a background thread and returns its handle.

    Args:
        plan: plans the job from ``arguments``. It is called again if the job must be retried with wider types.
        result_of: computes the handle's result from the results of the job's outputs.
    """
    return _create_job_handle(plan(*arguments), result_of, None, replayable_call(plan, arguments, {})).start()


@contextlib.contextmanager
def refusing_jobs(message: str) -> Iterator[None]:
    """Returns a context in which starting a batch job raises a ``UsageError`` with this message."""
    token = _REFUSAL.set(message)
    try:
        yield
    finally:
        _REFUSAL.reset(token)


def _create_job_handle(
    job: Job, result_of: Callable[[JobResults], R], out: TextIO | None, planning: Call | None = None
) -> JobHandle[R]:
    """Returns the handle of a job that has not been started yet.

    Args:
        result_of: computes the handle's result from the results of the job's outputs.
        out: the stream on which to show progress, if any.
        planning: the call that planned the job. It is replayed if the job must be retried with wider types.
    """
    if message := _REFUSAL.get():
        raise UsageError(message)
    totals = active_counter_captures()  # read now, because the job may run in another thread

    def work(control: JobControl) -> R:
        try:
            return run(job, control)
        except MrcoreError as error:
            error._is_from_job = True
            if planning is None:
                raise
            result: R = planning.retry(error, lambda wider_job: run(wider_job, control))
            return result

    def run(job: Job, control: JobControl) -> R:
        graph, options, sinks = job
        with _progress_display(graph, control, out), PROGRAM_MEMORY.lend(options.memory, control.check) as memory:
            try:
                results = driver.run_ends(graph, options._replace(memory=memory), sinks, control)
            except BadRecordError as error:
                from mrcore.plan.reader_flags import note_arguments

                note_arguments(error)
                raise
        for total in totals:
            add_counters(total, results.counters)
        return result_of(results)

    return JobHandle(work)


def _progress_display(graph: StageGraph, control: JobControl, out: TextIO | None) -> AbstractContextManager[object]:
    """Returns a context manager that displays the job's progress and log.

    It does nothing if there is no stream to show progress on and no user function that could log.
    """
    if out is None and not graph.calls_user:
        return contextlib.nullcontext()
    from mrcore.runtime.display import Display

    if "ipykernel" in sys.modules:
        from mrcore.runtime.notebook_prints import NotebookPrints
        from mrcore.runtime.progress.notebook_bar import bar_of_cell

        if (bar := bar_of_cell()) is not None:
            return Display(control, None, PROGRESS_AFTER_S, None if out is None else bar, NotebookPrints(control))
    return Display(control, out, PROGRESS_AFTER_S)


def _interactive_stderr() -> TextIO | None:
    """Returns standard error if it is a terminal or a notebook, or None if it is a file, a pipe or missing."""
    err = sys.stderr
    try:
        is_interactive = err is not None and (err.isatty() or type(err).__module__.partition(".")[0] == "ipykernel")
    except ValueError:  # the stream is closed
        return None
    return err if is_interactive else None
