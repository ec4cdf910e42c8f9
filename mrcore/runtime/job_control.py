"""What the driver of a job shares with its caller: the stream of events, the progress, and the request to stop."""

from __future__ import annotations

import contextlib
import sys
import threading

import msgspec

from mrcore.base.ids import parse_step
from mrcore.base.urls import stop_checks
from mrcore.engine.spec import SLOW_FUNCTION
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
    """Passes on the events of one job, and a request to stop it. Any thread may call any method.

    Args:
        readers: called with every event, at once and in one order, in the thread that reports the event. So they must
            be quick and must not block: a reader that prints or waits for a network should put events into a queue and
            read that elsewhere. An exception from a reader reaches the code that reported the event.

    Attributes:
        meter: counts how far the job is.
        parent: the span above the job's, as it was in the thread that made this object; None: there is none.
        lock: held while readers get an event.
        job_id: the job's name in the history; empty while it has none.
        log_file: returns the path of a worker's log in the history; None while the job has no record there.
        command: the words of the command that runs the job, for the history; empty: those are ``sys.argv``.
        record: in the history, if the job has one before it is planned: the service has accepted it.
        steps: by the number of a step, its graph and the index of its stage there.
        slow_advice: the note for the user if a task of the present step finds its functions slow; empty: there is none.
        without_threads: returns a context in which the threads of readers have ended, so that the job can fork.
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
        self._stop: BaseException | None = None

    def add(self, reader: Callable[[JobEvent], None]) -> None:
        """Adds a reader, which gets every event from now on."""
        with self.lock:
            self._readers.append(reader)

    def say(self, event: JobEvent) -> None:
        """Passes an event to all readers. Executors know no plan, so stages get their operators here."""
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
            for reader in self._readers:
                reader(event)

    def stop(self, error: BaseException) -> None:
        """Ends the job with an error, within about a quarter of a second. Only the first error counts."""
        self._stop = self._stop or error

    @contextlib.contextmanager
    def heeded(self) -> Iterator[None]:
        """Lets a request to stop also end this thread's waits for stores."""
        stop_checks[threading.get_ident()] = self.check
        try:
            yield
        finally:
            stop_checks.pop(threading.get_ident(), None)

    def check(self) -> None:
        """See :class:`mrcore.executors.job_events.Watcher`."""
        if self._stop is None and has_interrupt_ended_program():
            self.stop(KeyboardInterrupt())
        if self._stop is not None:
            raise self._stop


def has_interrupt_ended_program() -> bool:
    """Whether the main thread has ended with Ctrl-C. The process then only waits for jobs that nobody waits for."""
    return not threading.main_thread().is_alive() and isinstance(getattr(sys, "last_value", None), KeyboardInterrupt)
