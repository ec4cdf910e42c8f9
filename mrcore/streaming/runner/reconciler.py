"""Compares a replay with the journal, decides which rows each sink receives, and reports differences.

The journal fixes which input belongs to each epoch. A sink therefore counts each input once if it receives exactly one
version of each epoch, either the original or the replayed one. An epoch that had no rows for a sink counts as committed
there.

A difference is an error if a followed file was modified, because the user can restore the file. In a stream without
user functions or message sources, that is the only possible cause.

When a replay produces different rows, the journal keeps the checksum of the original rows, because a delayed commit of
those rows may still reach the sink. A cursor therefore shows which version the sink has.

mrcore could store a copy of all output rows, and resend that copy after a crash instead of the recomputed rows. Sinks
would then never see a difference, but every row would be written twice.
"""

from __future__ import annotations

import collections
import os

from mrcore.base.notes import note
from mrcore.errors import CorruptionError, shown
from mrcore.streaming.epochs.events import CutDone
from mrcore.streaming.sinks.served_sink import ServedSink
from mrcore.streaming.sinks.staged_folder import remove_epoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.epochs.events import Staged
    from mrcore.streaming.program import Program
    from mrcore.streaming.runner.run import StreamPlan
    from mrcore.streaming.sinks.epoch_sinks import EpochSink
    from mrcore.streaming.sinks.refused_rows import StreamRefusals

_UNKNOWN_CAUSE = "its input changed, or a function is not deterministic"


class Reconciler:
    """Reconciles the replays of one run with its sinks. ``sinks`` is in the order of ``plan.ends``."""

    def __init__(
        self, plan: StreamPlan, program: Program, sinks: Sequence[EpochSink], refusals: StreamRefusals
    ) -> None:
        self._refusals = refusals
        self._plan = plan
        self._sinks = sinks
        self._has_state = bool(program.stateful)
        has_messages = any(source.messages is not None for source in plan.code.sources.values())
        self._may_differ = (program.has_functions or has_messages) and os.environ.get("MRCORE_STRICT_REPLAY") != "1"
        self._reset()

    def _reset(self) -> None:
        self._missing = collections.Counter[str]()  # the number of missing messages, by partition
        self._modified = ""  # the name of a partition whose file was modified
        self._epochs: list[int] = []  # the epochs whose rows differ
        self._receivers: dict[str, None] = {}  # the names of the sinks that received differing rows
        self._sinks_differ = False
        self._unlettered_rows = 0
        self._skipped_rows = 0

    def record_reply(self, answer: CutDone | Staged) -> None:
        """Records the skipped rows and input changes that a worker reported while replaying an epoch."""
        self._skipped_rows += dict(answer.counters).get("records_skipped", 0)
        for change in answer.input_changes if isinstance(answer, CutDone) else ():
            if change.missing_rows:
                self._missing[change.partition] += change.missing_rows
            else:
                self._modified = change.partition

    def end_replay(self, epoch: int, journalled_skips: int) -> None:
        """Writes dead letters for the rows that failed in a replay, unless their number matches the journal's."""
        self._unlettered_rows = self._refusals.settle_replay(epoch, is_new=self._skipped_rows != journalled_skips)

    def reconcile(
        self, epoch: int, journalled: Sequence[Output], replayed: Sequence[Output], watermark: int
    ) -> tuple[Output, ...]:
        """Returns the files to publish for a replayed epoch, and removes the other staged ones.

        Raises:
            CorruptionError: the rows differ from the journal's, and the cause is not an accepted one.
        """
        if replayed != journalled:
            if not self._plan.replay_cause and (self._modified or not (self._may_differ or self._missing)):
                cause = self._cause()
                self._reset()  # the error replaces the note
                raise CorruptionError(
                    f"epoch {epoch} produced different rows on replay: {cause}: restore the input, start over "
                    "with a new state and output, or keep what was published and continue with upgrade=True"
                )
            self._epochs.append(epoch)
        published: list[Output] = []
        takes_replayed = set[bool]()  # whether it takes the replay, for each sink whose rows differ
        for number, sink in enumerate(self._sinks):
            old = tuple([output for output in journalled if output.end == number])
            new = tuple([output for output in replayed if output.end == number])
            is_view = isinstance(sink, ServedSink)
            to_publish = sink.reconcile(epoch, old, new) if old or (new and is_view) else None
            if to_publish:
                published += to_publish
            elif to_publish is not None and is_view:
                sink.publish(epoch, (), watermark)  # its readers wait for this epoch
            else:
                remove_epoch(sink.staged, new)
            if new != old:
                takes_replayed.add(to_publish == new)
                if to_publish == new:
                    self._receivers[self._plan.ends[number].name] = None
        self._sinks_differ |= len(takes_replayed) > 1
        return tuple(published)

    def report(self) -> bool:
        """Prints one warning if the replay differed from the journal, and returns whether it did."""
        if not (self._epochs or self._missing or self._modified):
            self._skipped_rows = 0
            return False
        sentences = [f"the replay since the last checkpoint differed: {self._cause()}"]
        if self._epochs:
            later = f" and {len(self._epochs) - 1:,} more" if len(self._epochs) > 1 else ""
            sentences.append(
                f"Epoch {self._epochs[0]}{later} produced different rows, but the sinks keep the rows that they had "
                "committed"
            )
        if self._receivers:
            sentences.append(f"The replayed rows go to {', '.join(self._receivers)}")
        if self._sinks_differ:
            sentences.append("The sinks now differ from each other in these epochs")
        if self._unlettered_rows:
            sentences.append(
                "Failing rows that were skipped without being written to the dead-letter file: "
                f"{self._unlettered_rows:,}"
            )
        if self._has_state and self._missing:
            sentences.append("Open windows, totals and other state lack the missing messages")
        elif self._has_state:
            sentences.append("Later rows are computed from the replayed state, and may not match the committed rows")
        note(f"{shown(self._plan.url or self._plan.state)}: {'. '.join(sentences)}")
        self._reset()
        return True

    def _cause(self) -> str:
        """Returns a phrase that explains why the replay differed."""
        if self._modified:
            return f"{shown(self._modified)} was modified after it was read"
        if self._missing:
            others = " and other partitions" if len(self._missing) > 1 else ""
            place = f"{shown(min(self._missing))}{others}"
            return f"compaction or deletion has removed {self._missing.total():,} of the messages of {place}"
        return self._plan.replay_cause or _UNKNOWN_CAUSE
