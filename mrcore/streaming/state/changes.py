"""The changes of an epoch: sorted runs in memory, and on disk if they do not fit."""

from __future__ import annotations

import itertools
import os

from mrcore.kernels.shuffle.merge import Merge
from mrcore.storage.intermediate.runfile import BLOCK_SIZE
from mrcore.streaming.state.sorted_runs import RunsInMemory, SortedRun, run_in_memory, spill_path, write_run

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Sequence

    from typing_extensions import Buffer

    from mrcore.kernels.groupby.grouping import States

RUNS_MAX = 16
"""Most runs of one kind, in memory or on disk, that wait for the end of the epoch. More are merged into one."""


class Changes(RunsInMemory):
    """Takes the runs of a sort buffer until the epoch ends.

    Args:
        memory: bytes that they may hold.
        folder: takes what does not fit, in files that have no name once they are written.
        states: what their values consist of; None: they are no states.
        kind: of the records, as :mod:`mrcore.storage.intermediate.runfile` names kinds.
    """

    def __init__(self, memory: int, folder: bytes, states: States | None = None, *, kind: str = "") -> None:
        super().__init__()
        self._memory = memory
        self._states = states
        self._path = spill_path(folder)
        self._kind = kind or ("sum" if states is None else "states")

    def segment(self, partition: int, blocks: Iterable[memoryview | bytes], count: Callable[[], int]) -> None:
        """Takes a run. Its blocks go straight to a file when they do not fit."""
        held = list[bytes]()
        left = map(bytes, blocks)
        room = self._memory
        for block in left:
            held.append(block)
            room -= len(block)
            if room < 0:
                self.runs.append(SortedRun(itertools.chain(held, left), self._memory + 1))
                break
        else:
            self.runs.append(run_in_memory(held))
        self.fit()

    def add(self, block: bytes) -> None:
        """Takes a block of sorted records as a run."""
        self.runs.append(run_in_memory([block]))
        self.fit()

    def fit(self) -> None:
        """Makes room for what follows."""
        held = [run for run in self.runs if run.held]
        stored = [run for run in self.runs if not run.held]
        if sum(run.held for run in held) > self._memory:
            if len(stored) >= RUNS_MAX:
                held = self.runs
                stored = []
            self.runs = [*stored, *write_run(self._path, self._merge(held), self._kind)]
            os.unlink(self._path)
        elif len(held) > RUNS_MAX:
            self.runs = [*stored, run_in_memory(self._merge(held))]

    def merged(self, taken: Sequence[Iterable[Buffer]]) -> Iterable[Buffer]:
        """Returns what :meth:`take` has yielded, of one worker or of several, in the same form."""
        if len(taken) == 1:
            return taken[0]
        return Merge(taken, "records", room=BLOCK_SIZE, kind=self._kind, states=self._states)

    def take(self) -> Iterator[Buffer]:
        """Yields blocks of sorted records with the changes of all keys, and forgets them."""
        runs = self.runs
        self.runs = []
        # A run may have several records with the states of one key, if these are large.
        yield from runs[0].take(None) if len(runs) == 1 and self._kind == "sum" else self._merge(runs)

    def _merge(self, runs: list[SortedRun]) -> Merge:
        blocks = [run.take(None) for run in runs]
        return Merge(blocks, "records", room=BLOCK_SIZE, kind=self._kind, states=self._states)
