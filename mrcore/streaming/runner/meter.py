"""Turns the stopwatches of a stream's processes into rates, and into shares of time for each operator.

The stream only counts. Whoever wants its status computes all else, on a thread of their own.
"""

from __future__ import annotations

import collections
import time
from types import MappingProxyType
from typing import NamedTuple

import msgspec

from mrcore.streaming.worker.stopwatch import BLOCKED, EXCHANGE, IDLE, STAGES, Spent, Stopwatch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from mrcore.streaming.epochs.events import OperatorCounts

SERIES_MAX = 120
WINDOW = 10
"""Rates and shares are those of so many samples, which is the usual time between two snapshots."""


class Sample(msgspec.Struct, frozen=True):
    """The time since the sample before. ``at`` is its end, in seconds since 1970."""

    at: float
    rows_per_s: float
    bytes_per_s: float
    rows_out_per_s: float
    lag_bytes: int | None
    lag_messages: int | None = None


class OperatorLoad(msgspec.Struct, frozen=True):
    """Shares of time, each in the process that has the largest.

    Attributes:
        busy: in which the operator worked.
        backpressure: in which those behind it worked, or its worker was blocked.
    """

    name: str
    busy: float
    backpressure: float


class ProcessLoad(msgspec.Struct, frozen=True):
    """The shares of the time of a process, by :data:`mrcore.streaming.worker.stopwatch.STAGES`."""

    name: str
    shares: dict[str, float]


class Totals(NamedTuple):
    """All that was counted up to a moment.

    Attributes:
        spent: by process. The first one is the stream's own.
        flows: the rows that each operator has taken and made.
        flows_at_s: when these were counted, which is at the end of an epoch.
    """

    at_s: float
    spent: tuple[Spent, ...]
    rows_out: int
    flows: Mapping[str, tuple[int, int]] = MappingProxyType({})
    flows_at_s: float = 0.0

    @property
    def rows(self) -> int:
        """How many were read."""
        return sum([one.rows for one in self.spent])

    @property
    def size(self) -> int:
        """How many bytes were read."""
        return sum([one.size for one in self.spent])

    def rates_since(self, old: Totals) -> tuple[float, float, float]:
        """Returns the rows read, the bytes read and the rows published, each by the second."""
        seconds = max(1e-3, self.at_s - old.at_s)
        rows = self.rows - old.rows
        size = self.size - old.size
        out = self.rows_out - old.rows_out
        return round(rows / seconds, 1), round(size / seconds, 1), round(out / seconds, 1)

    def processes_since(self, old: Totals) -> tuple[ProcessLoad, ...]:
        """Returns the shares of each process that has said something since."""
        names = ["coordinator", *[f"worker {number}" for number in range(len(self.spent) - 1)]]
        found = []
        for name, now, before in zip(names if len(names) > 1 else ["stream"], self.spent, old.spent, strict=True):
            ns = now.plus(before, -1).ns
            if (total := sum(ns)) > 0:
                shares = [round(max(0, part) / total, 4) for part in ns]
                found.append(ProcessLoad(name, dict(zip(STAGES, shares, strict=True))))
        return tuple(found)


def operators_of(processes: tuple[ProcessLoad, ...]) -> tuple[OperatorLoad, ...]:
    """Returns the load of each operator that these processes have."""
    shares = [[one.shares[name] for name in STAGES] for one in processes]
    readers = [its for its, one in zip(shares, processes, strict=True) if one.name != "coordinator"]
    is_alone = any(one.name == "stream" for one in processes)
    return tuple(
        [
            OperatorLoad(
                STAGES[stage],
                max([its[stage] for its in shares]),
                min(1.0, round(max([sum(its[stage + 1 : IDLE]) for its in readers], default=0.0), 4)),
            )
            for stage in range(BLOCKED)
            if shares and not (is_alone and stage == EXCHANGE)
        ]
    )


class Meter:
    """What a stream has counted. Its own thread counts, one other takes samples, and any may look.

    Args:
        workers: how many there are. A single one is the stream's own thread.

    Attributes:
        watch: of that thread.
        cut_size: the bytes that were read when the last epoch was cut.
        state_sizes: the bytes of state that operators have told, by the number of the worker and their names.
    """

    def __init__(self, workers: int) -> None:
        self.watch = Stopwatch()
        self.cut_size = 0
        self.state_sizes: dict[int, dict[str, int]] = {}
        self._flows = dict[str, tuple[int, int]](), time.monotonic()  # as of Totals
        self._told = [Spent()] * (workers if workers > 1 else 0)
        self._totals = collections.deque([self.totals(0)], WINDOW)
        self._before_epoch = self.oldest  # the last sample before the last epoch
        self._series = collections.deque[Sample](maxlen=SERIES_MAX)

    def hear(self, worker: int, spent: Spent) -> None:
        """Adds what the process of a worker has spent since it said so last."""
        self._told[worker] = self._told[worker].plus(spent)

    def hear_operators(self, worker: int, counts: Sequence[OperatorCounts]) -> None:
        """Adds what the operators of a worker have done in an epoch. Other threads see new dicts, not changing ones."""
        flows = dict(self._flows[0])
        for name, rows_in, rows_out, _ in counts:
            taken, made = flows.get(name, (0, 0))
            flows[name] = taken + rows_in, made + rows_out
        self._flows = flows, time.monotonic()
        sizes = {one.name: one.state_bytes for one in counts if one.state_bytes is not None}
        self.state_sizes = self.state_sizes | {worker: sizes}

    def note_cut(self) -> None:
        """Notes that the positions of all partitions are known, as of now."""
        self.cut_size = self.watch.size + sum([one.size for one in self._told])

    def totals(self, rows_out: int) -> Totals:
        """Returns all up to now."""
        return Totals(time.monotonic(), (self.watch.read(), *self._told), rows_out, *self._flows)

    def operator_rates(self, now: Totals) -> dict[str, tuple[float, float]]:
        """Returns the rows that each operator takes and makes by the second.

        Operators are counted only when an epoch ends. If epochs are longer than the window, the rates are those of the
        last one, for as long as the stream reads.
        """
        old = self.oldest
        window_s = now.at_s - old.at_s
        if old.flows_at_s == now.flows_at_s and old.rows < now.rows:
            old = self._before_epoch
        seconds = max(1e-3, window_s, now.flows_at_s - old.flows_at_s)
        rates = {}
        for name, (taken, made) in now.flows.items():
            old_taken, old_made = old.flows.get(name, (0, 0))
            rates[name] = round((taken - old_taken) / seconds, 1), round((made - old_made) / seconds, 1)
        return rates

    @property
    def oldest(self) -> Totals:
        """Where the window of rates and shares begins."""
        return self._totals[0]

    @property
    def series(self) -> tuple[Sample, ...]:
        """The last samples, the oldest first."""
        return tuple(self._series)

    def sample(self, rows_out: int, lag_bytes: int | None, lag_messages: int | None = None) -> None:
        """Notes the time since the last call."""
        now = self.totals(rows_out)
        rates = now.rates_since(self._totals[-1])
        self._series.append(Sample(round(time.time(), 3), *rates, lag_bytes, lag_messages))
        if now.flows_at_s != self._totals[-1].flows_at_s:
            self._before_epoch = self._totals[-1]
        self._totals.append(now)
