"""The end ``mr.View``: rows in memory, a live part on disk (:mod:`mrcore.streaming.sinks.live_part`), or both.

A view with a folder of its own has only the live part, from the start. Any other one answers from memory, and begins a
live part in the state at its first cut, because only a batch job up to a cut can make use of it. Until then it keeps no
files.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from mrcore.streaming.program import ADDED
from mrcore.streaming.sinks.part_merge import merge_parts
from mrcore.streaming.sinks.staged_folder import make_staged, remove_epoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.plan.nodes import Node
    from mrcore.storage.epochs.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace
    from mrcore.streaming.sinks.live_part import LivePart
    from mrcore.streaming.view.view import ViewEnd


class ServedEnd(NamedTuple):
    """See :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        rows: name and key of the view.
        plan: makes its rows.
        at: its folder, as an absolute path without links; empty: it is in memory.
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
    def is_ordered(self) -> bool:
        """Whether several workers may make rows of one key, of which the last one counts."""
        from mrcore.streaming.planner.view_forms import has_groups, key_of

        key = set(self.rows.key)
        return bool(key) and not (has_groups(self.plan) and key.issuperset(key_of(self.plan)))

    def open(self, place: SinkPlace) -> ServedSink:
        return ServedSink(self, place)


class ServedSink:
    """See :class:`mrcore.streaming.sinks.epoch_sinks.EpochSink`.

    Attributes:
        memory: the rows in memory; None: the view has a folder.
        live: None: it has not begun.
    """

    is_finished: bool | None = None

    def __init__(self, end: ServedEnd, place: SinkPlace) -> None:
        self.end = end
        self._place = place
        self._published = 0  # the last epoch of this run
        self.memory = None if end.at else end.rows.open(place)
        self.staged = make_staged(place) if self.memory is None else self.memory.staged
        self._own = os.path.join(place.state, b"live-%d" % place.number)
        self.live = self._open_live(None) if end.at or os.path.exists(os.path.join(self._own, b"STREAM")) else None

    def _open_live(self, cut: int | None) -> LivePart | None:
        from mrcore.streaming.sinks.live_part import open_live_part

        return open_live_part(self.end, self._place, self._own, cut)

    def reconcile(self, epoch: int, journalled: Sequence[Output], outputs: Sequence[Output]) -> Sequence[Output] | None:
        """Takes the replayed rows after a restart, because a view is rebuilt from the checkpoint as all state is."""
        return outputs if epoch > self._published else None

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        self._published = epoch
        outputs = merge_parts(self.staged, outputs, self._place.files)
        if self.live is not None:
            self.live.publish(epoch, [os.path.join(self.staged, one.name.encode()) for one in outputs], watermark)
        rows = [] if self.memory is None else [one for one in outputs if not one.name.endswith(ADDED)]
        if self.memory is not None:
            self.memory.publish(epoch, rows, watermark)
        if not rows:  # else that has removed the folder of the epoch
            remove_epoch(self.staged, outputs)

    def cut(self, epoch: int, watermark: int) -> bytes | None:
        """Begins a generation behind an epoch. Returns the folder of the live part; None: there can be none."""
        self.live = self.live or self._open_live(epoch)
        return None if self.live is None else self.live.cut(epoch, watermark)

    def retract(self, epoch: int) -> None:
        """Does nothing: both parts begin with the last snapshot."""

    def keep(self, epoch: int) -> tuple[str, ...]:
        return tuple([name for part in (self.memory, self.live) if part is not None for name in part.keep(epoch)])

    def sync(self) -> None:
        """Does nothing: both parts are synced with their snapshot."""

    def finish(self) -> None:
        if self.live is not None:
            self.live.finish()

    def leave(self) -> None:
        for part in (self.memory, self.live):
            if part is not None:
                part.leave()
