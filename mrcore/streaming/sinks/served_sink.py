"""The ``mr.View`` sink: rows in memory, a live part on disk (:mod:`mrcore.streaming.sinks.live_part`), or both.

A view with its own directory has only the live part, from the start. Any other view answers from memory. It creates a
live part in the state directory at its first ``cut()``, because only a batch job that reads up to a cut can use one.
Until then it has no live files.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from mrcore.streaming.program import ADDED
from mrcore.streaming.sinks.end_traits import EndTraits
from mrcore.streaming.sinks.part_merge import merge_parts
from mrcore.streaming.sinks.staged_folder import make_staged, remove_epoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.nodes import Node
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext
    from mrcore.streaming.sinks.live_part import LivePart
    from mrcore.streaming.view.view import ViewEnd


class ServedEnd(NamedTuple):
    """Describes a view as a :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        rows: the view's name and key.
        plan: the plan node that produces its rows.
        at: its directory, as an absolute path with symlinks resolved; empty for an in-memory view.
    """

    rows: ViewEnd
    plan: Node
    at: bytes = b""

    @property
    def name(self) -> str:
        return f"{self.rows.name[:-1]}, at={os.fsdecode(self.at)!r})" if self.at else self.rows.name

    @property
    def paths(self) -> tuple[str, ...]:
        return (os.fsdecode(self.at),) if self.at else ()

    @property
    def traits(self) -> EndTraits:
        """Row order matters if several workers may produce rows of one key, because the last row wins."""
        from mrcore.streaming.planner.view_forms import has_groups, key_of

        key = set(self.rows.key)
        return EndTraits(is_ordered=bool(key) and not (has_groups(self.plan) and key.issuperset(key_of(self.plan))))

    def open(self, place: EpochSinkContext) -> ServedSink:
        return ServedSink(self, place)


class ServedSink:
    """The :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink` of a view.

    Attributes:
        memory: the in-memory rows; None if the view has its own directory.
        live: the live part on disk; None until it is created.
    """

    is_finished: bool | None = None

    def __init__(self, end: ServedEnd, place: EpochSinkContext) -> None:
        self.end = end
        self._context = place
        self._published = 0  # the last epoch published in this run
        self.memory = None if end.at else end.rows.open(place)
        self.staged = make_staged(place) if self.memory is None else self.memory.staged
        self._live_path = os.path.join(place.state, b"live-%d" % place.number)
        self.live = (
            self._open_live(None) if end.at or os.path.exists(os.path.join(self._live_path, b"STREAM")) else None
        )

    def _open_live(self, cut: int | None) -> LivePart | None:
        from mrcore.streaming.sinks.live_part import open_live_part

        return open_live_part(self.end, self._context, self._live_path, cut)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Returns the replayed files, or None if this run has already published the epoch.

        After a restart, a view is rebuilt from the checkpoint like all other state.
        """
        return outputs if epoch > self._published else None

    def prepare(self, outputs: Sequence[Output]) -> None:
        """Does nothing, because no work can be done ahead."""

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        self._published = epoch
        outputs = merge_parts(self.staged, outputs, self._context.files)
        if self.live is not None:
            self.live.publish(epoch, [os.path.join(self.staged, output.name.encode()) for output in outputs], watermark)
        rows = [] if self.memory is None else [output for output in outputs if not output.name.endswith(ADDED)]
        if self.memory is not None:
            self.memory.publish(epoch, rows, watermark)
        if not rows:  # otherwise memory.publish() has removed the epoch's directory
            remove_epoch(self.staged, outputs)

    def cut(self, epoch: int, watermark: int) -> bytes | None:
        """Starts a new generation of the view's files, so that a batch job can replace the rows up to ``epoch``.

        Returns the directory of the files, or None if this stream cannot write any.
        """
        self.live = self.live or self._open_live(epoch)
        return None if self.live is None else self.live.cut(epoch, watermark)

    def retract(self, epoch: int) -> None:
        """Does nothing: the view's rows, in memory and on disk, restart from the last checkpoint."""

    def save_checkpoint(self, epoch: int) -> tuple[str, ...]:
        return tuple(
            [name for part in (self.memory, self.live) if part is not None for name in part.save_checkpoint(epoch)]
        )

    def sync(self) -> None:
        """Does nothing: the view's rows are synced with each checkpoint."""

    def finish(self) -> None:
        if self.live is not None:
            self.live.finish()

    def close(self) -> None:
        for part in (self.memory, self.live):
            if part is not None:
                part.close()
