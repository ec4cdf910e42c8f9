"""The channel between a job's driver and its caller: events, progress and stop requests."""

from __future__ import annotations

import contextlib
import sys
import threading

import msgspec

from mrcore.base.ids import parse_step
from mrcore.base.urls import stop_checks
from mrcore.engine.spec import OTHER_VALUE, SLOW_FUNCTION
from mrcore.errors import shown
from mrcore.executors.job_events import Noted, StageBegan, Watcher
from mrcore.runtime.progress.meter import ProgressMeter
from mrcore.runtime.trace.context import current_parent

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from contextlib import AbstractContextManager

    from mrcore.executors.job_events import JobEvent
    from mrcore.plan.physical.stages import StageGraph
    from mrcore.storage.job_history.history_served import ServedRecord


class JobControl(Watcher):
    """Dispatches one job's events to their readers, and delivers stop requests to the job. Thread-safe.

    Args:
        readers: callbacks for every event. They are called synchronously in the thread that reports the event, and all
            see the events in the same order. They must be quick and must not block: a reader that prints or uses the
            network should queue the events for another thread. An exception from a reader propagates to the code that
            reported the event.

    Attributes:
        meter: computes the job's progress.
        parent: the parent of the job's trace span, taken from the thread that created this object, or None.
        lock: held while an event is dispatched.
        job_id: the job's ID in the history; empty until it has one.
        log_file: returns the path of a worker's log in the history; None until the job has a history record.
        command: the command line to record in the history; if empty, ``sys.argv`` is recorded.
        record: the history record that the service created when it accepted the job, before planning; None for other
            jobs.
        steps: maps each step number to its graph and the index of its stage in that graph.
        slow_advice: the note to show if a task of the current step reports slow user functions; may be empty.
        without_threads: returns a context manager inside which the readers' threads are stopped, so that the job can
            fork.
    """

    def __init__(self, *readers: Callable[[JobEvent], None]) -> None:
        self.meter = ProgressMeter()
        self.parent = current_parent()
        self._readers = [self.meter.read, *readers]
        self.lock = threading.RLock()
        self.job_id = ""
        self.log_file: Callable[[str], bytes] | None = None
        self.command: Sequence[str] = ()
        self.record: ServedRecord | None = None
        self.without_threads: Callable[[], AbstractContextManager[object]] = contextlib.nullcontext
        self.steps: dict[int, tuple[StageGraph, int]] = {}
        self.slow_advice = ""
        self._has_advised = False
        self._warned: set[str] = set()
        self._stop: BaseException | None = None

    def add(self, reader: Callable[[JobEvent], None]) -> None:
        """Adds a reader, which gets every event from now on."""
        with self.lock:
            self._readers.append(reader)

    def say(self, event: JobEvent) -> None:
        """Dispatches an event to all readers.

        Operator names are added to ``StageBegan`` events here, because executors do not know the plan. A report of slow
        functions is replaced with ``slow_advice``, at most once per job, and that of a differing module variable with
        a warning, once per variable.
        """
        if isinstance(event, StageBegan) and (step := parse_step(event.step)) and step[0] in self.steps:
            graph, index = self.steps[step[0]]
            operators = graph.stages[index].kind.name_tasks(graph, index, event.name)
            event = msgspec.structs.replace(event, operators=operators, plan_stage=index)
        with self.lock:
            if isinstance(event, Noted) and event.text == SLOW_FUNCTION:
                if self._has_advised or not self.slow_advice:
                    return
                self._has_advised = True
                event = Noted("log", f"mrcore: note: {self.slow_advice}")
            elif isinstance(event, Noted) and event.text.startswith(OTHER_VALUE):
                if event.text in self._warned:
                    return
                self._warned.add(event.text)
                from mrcore.engine.python.libraries import WARNING
                from mrcore.engine.udf.module_variables import warning

                module, _, name = event.text.removeprefix(OTHER_VALUE).partition("\0")
                event = Noted("log", WARNING + shown(warning(module, name)))
            for reader in self._readers:
                reader(event)

    def stop(self, error: BaseException) -> None:
        """Ends the job with an error, within about a quarter of a second. Only the first error counts."""
        self._stop = self._stop or error

    @contextlib.contextmanager
    def interrupting_store_waits(self) -> Iterator[None]:
        """Returns a context in which a stop request also interrupts this thread's waits for object stores."""
        stop_checks[threading.get_ident()] = self.check
        try:
            yield
        finally:
            stop_checks.pop(threading.get_ident(), None)

    def check(self) -> None:
        """Raises the error passed to :meth:`stop`, if any, or KeyboardInterrupt if Ctrl-C ended the main thread."""
        if self._stop is None and has_interrupt_ended_program():
            self.stop(KeyboardInterrupt())
        if self._stop is not None:
            raise self._stop


def has_interrupt_ended_program() -> bool:
    """Whether Ctrl-C has ended the main thread, so that only abandoned jobs keep the process alive."""
    return not threading.main_thread().is_alive() and isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)
