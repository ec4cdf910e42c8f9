"""Writes what an epoch has added to each key, for views that merge it with a batch part (:mod:`mrcore.views`).

The rows of an epoch have totals, from which nobody can take away what a batch part has: think of a maximum. So these
ends get the records that are about to be added to the totals. Equal states have equal bytes, so an epoch that is read
again gives the same file, by any number of workers.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.rows.group_layout import layout_of
from mrcore.kernels.groupby.grouping import States
from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.epochs.epoch_records import Output
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.storage.outputs.partfile import PartWriter
from mrcore.streaming.program import ADDED, Aggregate

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.streaming.program import Program, Sink


class StagedStates:
    """The files of the ends that :attr:`mrcore.streaming.program.Output.added` names.

    Args:
        sink: whose one input is a count, or groups without windows.
        folders: that of each end of the stream for epochs that are not shown yet.
    """

    def __init__(self, program: Program, sink: Sink, folders: tuple[bytes, ...]) -> None:
        origin = program.named[sink.inputs[0].origin]
        self._states = None
        if isinstance(origin, Aggregate):
            self._states = States(layout_of(origin.grouping(program.columns_in(origin.inputs[0]))).states)
        self._folders = {end: folders[end] for end in sink.output.added}
        self._has_rows = sink.output.has_rows
        self._outputs = list[Output]()

    def tee(self, taken: Sequence[Iterable[Buffer]], name: str) -> Iterator[Buffer]:
        """Yields the merged records of all workers, and writes them into files of a name, unless there are none."""
        kind = "sum" if self._states is None else "states"
        name = name + ADDED
        merge = Merge(taken, "records", room=BLOCK_SIZE, kind=kind, states=self._states)
        with contextlib.ExitStack() as opened:
            parts = dict[int, PartWriter]()
            for block in merge:
                for end, folder in self._folders.items():
                    if end not in parts:
                        path = os.path.join(folder, name.encode())
                        os.makedirs(os.path.dirname(path), exist_ok=True)
                        parts[end] = opened.enter_context(PartWriter(path, sync=False))
                    parts[end].write(block)
                yield block
        rows = 0 if self._has_rows else merge.records_out  # else the end's other file counts them
        self._outputs += [Output(name, rows, part.size, part.check, end) for end, part in parts.items()]

    def take_outputs(self) -> list[Output]:
        """Returns the files that are complete since the last call."""
        outputs = self._outputs
        self._outputs = []
        return outputs
