"""Reports what a stream is blocked on, in warnings and in its status.

A separate thread samples the activities in progress once a second, because the stream's own thread may be blocked. Each
activity has a key that changes whenever it makes progress, so an unchanged key indicates a wait. Waits are measured in
samples, not by the clock, so that time during which the process was suspended does not count. Servers that return
errors are reported by :mod:`mrcore.connectors.outages`.
"""

from __future__ import annotations

import threading

from mrcore.base.notes import note
from mrcore.errors import plain_text
from mrcore.streaming.worker.stopwatch import IDLE, STAGES

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Hashable

    from mrcore.connectors.outages import Outages
    from mrcore.streaming.runner.loop import StreamLoop

SAMPLE_S = 1.0
# The number of samples before a wait appears in the status, before its first warning, and between warnings
STATUS_AFTER = 3
NOTE_AFTER = 10
NOTE_EVERY = 60

_STAGE_TEXTS = {
    "source": "a read of the input to return",
    "operator": "an operator or one of its functions to return",
    "sink": "the rows of an epoch to be written",
    "journal": "the journal to be written",
    "snapshot": "a checkpoint to be written",
}


class Watchdog:
    """A context manager that reports long waits during a stream's whole life, even before its loop exists.

    Args:
        running_loop: returns the stream's loop, or None if none is running.
        on_sample: called before each sample.
    """

    def __init__(
        self, outages: Outages, running_loop: Callable[[], StreamLoop | None], on_sample: Callable[[], None]
    ) -> None:
        self._outages = outages
        self._running_loop = running_loop
        self._on_sample = on_sample
        self._ages: dict[Hashable, int] = {}
        self._is_over = threading.Event()
        self._thread = threading.Thread(target=self._run, name="mrcore-watchdog", daemon=True)

    def __enter__(self) -> None:
        self._thread.start()

    def __exit__(self, *error: object) -> None:
        self._is_over.set()
        self._thread.join()

    def _run(self) -> None:
        while not self._is_over.wait(SAMPLE_S):
            self._on_sample()
            self._sample()

    def _sample(self) -> None:
        """Updates the age of each activity in progress, and reports those that have stalled."""
        activities = self._outages.unanswered()
        if (loop := self._running_loop()) is not None:
            activities |= self._activities_of(loop, is_explained=any(key in self._ages for key in activities))
        self._ages = {key: self._ages.get(key, -1) + 1 for key in activities}
        waits = []
        for key, age in self._ages.items():
            if age >= STATUS_AFTER and activities[key]:
                waits.append(plain_text(f"{activities[key]} ({age * SAMPLE_S:,.0f} s so far)"))
                if age % NOTE_EVERY == NOTE_AFTER:
                    note(f"waiting for {waits[-1]}")
        if loop is not None:
            loop.waits = tuple(waits)

    def _activities_of(self, loop: StreamLoop, *, is_explained: bool) -> dict[Hashable, str]:
        """Returns a description of each of the loop's activities by key; "" for those not to be reported."""
        turn = loop.meter.watch.last_turn
        stage, _ = turn
        if stage != IDLE and turn in self._ages:  # the loop's thread is blocked, so it cannot poll the workers
            return {turn: "" if is_explained else _STAGE_TEXTS.get(STAGES[stage], "the end of an epoch")}
        activities: dict[Hashable, str] = {turn: ""}
        for worker, pid, message_count in loop.awaited_workers():
            activities["worker", pid, message_count] = (
                f"worker {worker} (process {pid}), which is busy, blocked or suspended"
            )
        stalled = [name for names in loop.stalled for name in names]
        if stalled and not self._outages.current:
            others = f" and {len(stalled) - 1:,} more" if len(stalled) > 1 else ""
            activities["stalled"] = (
                f"{min(stalled)}{others}: the source neither delivers messages nor confirms that there are no more"
            )
        for number, (source, _) in loop.source.sources.items():
            if isinstance(reason := getattr(source, "held_back", ""), str) and reason:
                activities[number, reason] = f"the input: {reason}"
                activities.pop("stalled", None)  # this reason explains the stall
        return activities
