"""Reports the progress and outcome of attempts: events to the job's watcher, results and errors to the steps."""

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
    """Reports the attempts of one job to its watcher and its steps.

    Args:
        watcher: receives attempt and worker events.
        steps: the active steps, by name.
        shown: maps an attempt's id to the id that users see.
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
        self._running: dict[AttemptId, str] = {}  # the worker of each attempt whose start was reported
        # The final message of each attempt and its timestamp, kept until the attempt's end is reported.
        self._final_messages: dict[AttemptId, tuple[AttemptFailed | AttemptFinished, int]] = {}

    def begin(self, attempt: AttemptId, worker: str, stamp: int = 0, *, is_speculative: bool) -> None:
        """Reports that an attempt was assigned to a worker. ``stamp`` is a remote coordinator's timestamp, or 0."""
        self._running[attempt] = worker
        self._watcher.say(AttemptBegan(self._shown(attempt), worker, is_speculative, stamp))

    def count(self, attempt: AttemptId, total: int) -> None:
        """Reports how many bytes of input an attempt has consumed since it began."""
        if (tasks := self._steps.get(attempt.job)) is not None:
            tasks.count(attempt, total)

    def end(self, message: AttemptFailed | AttemptFinished, stamp: int = 0, *, was_stopped: bool) -> None:
        """Handles an attempt's final message. A success is reported only later, once the scheduler commits it.

        Args:
            stamp: the message's timestamp if it comes from another machine.
            was_stopped: whether the attempt had been cancelled.
        """
        attempt = message.attempt
        self._final_messages[attempt] = message, stamp
        if isinstance(message, AttemptFailed):
            self._emit_attempt_ended(
                attempt, "cancelled" if was_stopped else "failed", "" if was_stopped else message.text
            )
            self.count(attempt, 0)
            if not was_stopped and (tasks := self._steps.get(attempt.job)) is not None:
                tasks.fail(attempt, message)
            elif message.record is not None:
                self.note_record(attempt, (message.record.path, message.record.offset))
        elif was_stopped:
            self._emit_attempt_ended(attempt, "discarded")
            self.count(attempt, 0)

    def discard_unverified(self, attempt: AttemptId) -> None:
        """Reports a finished attempt as discarded, because other workers still have to confirm its result."""
        self._emit_attempt_ended(attempt, "discarded")
        self.count(attempt, 0)

    def commit(self, record: AttemptCommitted) -> None:
        """Passes a committed attempt's result to its step and reports it. The commit must already be durable."""
        if (tasks := self._steps.get(record.job)) is not None:
            result = tasks.commit(record)
            tasks.count_done(record.id, result)
            self._emit_attempt_ended(record.id, "committed", numbers=numbers_of(result))

    def lose(
        self, worker: str, attempts: Sequence[AttemptId], how: str, record: tuple[bytes, int] | None, *, wanted: bool
    ) -> None:
        """Reports that a worker has ended, together with its attempts.

        Args:
            how: describes how the worker ended.
            record: the file and offset of the input record that it was processing, if any.
            wanted: whether the worker was ended on purpose, because the job no longer needs it.
        """
        self._watcher.say(WorkerEnded(worker, "the job is over" if wanted else how))
        for step in self._steps.values() if attempts else ():
            step.how_lost = how
        for attempt in attempts:
            self._emit_attempt_ended(attempt, "cancelled" if wanted else "lost", "" if wanted else how)
            self.note_record(attempt, record)
            self.count(attempt, 0)

    def note_record(self, attempt: AttemptId, record: tuple[bytes, int] | None) -> None:
        """Passes the record at which an attempt crashed or timed out, if that is known, to the attempt's step."""
        if record is not None and (tasks := self._steps.get(attempt.job)) is not None:
            tasks.note_record(attempt, record)

    def replace(self, attempt: AttemptId, stamp: int = 0) -> None:
        """Reports an attempt as lost because its task is being rerun, unless its end was already reported."""
        if attempt in self._running:
            self._emit_attempt_ended(attempt, "lost", "its worker is gone", stamp=stamp)
            self.count(attempt, 0)

    def _emit_attempt_ended(
        self,
        attempt: AttemptId,
        outcome: str,
        error: str = "",
        numbers: Mapping[str, int] | None = None,
        stamp: int = 0,
    ) -> None:
        """Emits ``AttemptEnded``, with details from the attempt's final message if there was one.

        An attempt that is not known to be running is reported only if it was committed.
        """
        worker = self._running.pop(attempt, None)
        message, stamp = self._final_messages.pop(attempt, (None, stamp))
        if worker is None and outcome != "committed":
            return
        fields = self._shown(attempt), worker or "", outcome, error, numbers or {}
        if message is None:
            self._watcher.say(AttemptEnded(*fields, stamp=stamp))
        else:  # report even an empty log range, or later output would be attributed to this attempt
            label = message.error if outcome == "failed" and isinstance(message, AttemptFailed) else ""
            error_type = label.partition(":")[0]
            self._watcher.say(
                AttemptEnded(*fields, message.printed, error_type, message.spans, message.fetches, message.pid, stamp)
            )
