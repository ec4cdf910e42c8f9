"""Says what a stream waits for, in notes and in its status.

A thread samples once a second what is under way, because the stream's own thread may be the one that is blocked. Each
activity has a key that changes with any progress, so one whose key stays the same is a wait. Samples are counted, and
no clock is read: a process that was suspended has waited for nobody. Servers that answer with errors are reported by
:mod:`mrcore.connectors.outages`.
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
# in samples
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
    """A context manager around the whole life of a stream, which may wait before it has a loop.

    Args:
        running_loop: returns the stream's loop; None: it has none now.
        on_sample: is called before each sample.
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
        """Returns the texts of a loop's activities by their keys; empty for those that are not to be reported."""
        turn = loop.meter.watch.last_turn
        stage, _ = turn
        if stage != IDLE and turn in self._ages:  # its thread is blocked, and so it hears no worker
            return {turn: "" if is_explained else _STAGE_TEXTS.get(STAGES[stage], "the end of an epoch")}
        activities: dict[Hashable, str] = {turn: ""}
        for worker, pid, heard in loop.awaited_workers():
            activities["worker", pid, heard] = f"worker {worker} (process {pid}), which is busy, blocked or suspended"
        stalled = [name for names in loop.stalled for name in names]
        if stalled and not self._outages.current:
            others = f" and {len(stalled) - 1:,} more" if len(stalled) > 1 else ""
            activities["stalled"] = (
                f"{min(stalled)}{others}: the source neither delivers messages nor confirms their end"
            )
        for number, (source, _) in loop.source.sources.items():
            if isinstance(reason := getattr(source, "held_back", ""), str) and reason:
                activities[number, reason] = f"the input: {reason}"
                activities.pop("stalled", None)  # which this explains
        return activities
