"""Reports what becomes of attempts: to the job's watcher, for people, and to the steps, for results and errors."""

from __future__ import annotations

from mrcore.executors.job_events import AttemptBegan, AttemptEnded, WorkerEnded, numbers_of
from mrcore.wire.cluster_messages import AttemptFailed

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from mrcore.base.ids import AttemptId
    from mrcore.executors.job_events import Watcher
    from mrcore.executors.local.step_tasks import StepTasks
    from mrcore.scheduler.records import AttemptCommitted
    from mrcore.wire.cluster_messages import AttemptFinished


class AttemptReports:
    """The reports of one job.

    Args:
        watcher: is told of attempts and workers.
        steps: those at work, by name.
        shown: returns the name of an attempt for people.
    """

    def __init__(
        self,
        watcher: Watcher,
        steps: Mapping[str, StepTasks],
        shown: Callable[[AttemptId], AttemptId] = lambda attempt: attempt,
    ) -> None:
        self._watcher = watcher
        self._steps = steps
        self._shown = shown
        self._running: dict[AttemptId, str] = {}  # attempts whose begin was reported, and their workers
        self._said: dict[AttemptId, tuple[AttemptFailed | AttemptFinished, int]] = {}  # last words, and their stamps

    def begin(self, attempt: AttemptId, worker: str, stamp: int = 0, *, is_speculative: bool) -> None:
        """Reports that a worker is told to run an attempt. ``stamp`` says when, if another machine has told it."""
        self._running[attempt] = worker
        self._watcher.say(AttemptBegan(self._shown(attempt), worker, is_speculative, stamp))

    def count(self, attempt: AttemptId, total: int) -> None:
        """Reports how many bytes of input an attempt has consumed since it began."""
        if (tasks := self._steps.get(attempt.job)) is not None:
            tasks.count(attempt, total)

    def end(self, message: AttemptFailed | AttemptFinished, stamp: int = 0, *, was_stopped: bool) -> None:
        """Notes that an attempt has ended. If it succeeded, the scheduler still decides whether it counts.

        Args:
            stamp: of the message, if it is from another machine.
            was_stopped: whether it had been told to stop.
        """
        attempt = message.attempt
        self._said[attempt] = message, stamp
        if isinstance(message, AttemptFailed):
            self._say_end(attempt, "cancelled" if was_stopped else "failed", "" if was_stopped else message.text)
            self.count(attempt, 0)
            if not was_stopped and (tasks := self._steps.get(attempt.job)) is not None:
                tasks.fail(attempt, message)
        elif was_stopped:
            self._say_end(attempt, "discarded")
            self.count(attempt, 0)

    def set_aside(self, attempt: AttemptId) -> None:
        """Reports that an attempt has finished, and that others have to come to the same before its task is done."""
        self._say_end(attempt, "discarded")
        self.count(attempt, 0)

    def commit(self, record: AttemptCommitted) -> None:
        """Gives the result of an attempt to its step. Its commit must be durable."""
        if (tasks := self._steps.get(record.job)) is not None:
            result = tasks.commit(record)
            tasks.count_done(record.id, result)
            self._say_end(record.id, "committed", numbers=numbers_of(result))

    def lose(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a worker has ended, and its attempts with it.

        Args:
            record: the record that it was at.
            wanted: whether the job did not need the worker any more.
        """
        self._watcher.say(WorkerEnded(worker, "the job is over" if wanted else how))
        for step in self._steps.values():
            step.how_lost = how
        for attempt in attempts:
            self._say_end(attempt, "cancelled" if wanted else "lost", "" if wanted else how)
            if record is not None and (tasks := self._steps.get(attempt.job)) is not None:
                tasks.die(attempt, record)
            self.count(attempt, 0)

    def replace(self, attempt: AttemptId, stamp: int = 0) -> None:
        """Reports that an attempt was lost if it has not ended as far as one knows: its task runs again."""
        if attempt in self._running:
            self._say_end(attempt, "lost", "its worker is gone", stamp=stamp)
            self.count(attempt, 0)

    def _say_end(
        self,
        attempt: AttemptId,
        outcome: str,
        error: str = "",
        numbers: Mapping[str, int] | None = None,
        stamp: int = 0,
    ) -> None:
        worker = self._running.pop(attempt, None)
        said, stamp = self._said.pop(attempt, (None, stamp))
        if worker is None and outcome != "committed":
            return
        known = self._shown(attempt), worker or "", outcome, error, numbers or {}
        if said is None:
            self._watcher.say(AttemptEnded(*known, stamp=stamp))
        else:  # it has a range of the log even if that is empty: else later output would be taken for its own
            kind = said.error if outcome == "failed" and isinstance(said, AttemptFailed) else ""
            self._watcher.say(AttemptEnded(*known, said.printed, kind, said.spans, said.fetches, said.pid, stamp))
