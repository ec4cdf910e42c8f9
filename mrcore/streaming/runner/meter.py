"""Computes rates and per-operator time shares from the stopwatches of a stream's processes.

The stream's thread only updates counters. The thread that asks for the status does the computation.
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
"""The number of samples over which rates and shares are computed: the usual time between two checkpoints."""


class Sample(msgspec.Struct, frozen=True):
    """The rates since the previous sample, and the lag. ``at`` is the sample's time, in seconds since 1970."""

    at: float
    rows_per_s: float
    bytes_per_s: float
    rows_out_per_s: float
    lag_bytes: int | None
    lag_messages: int | None = None


class OperatorLoad(msgspec.Struct, frozen=True):
    """An operator's load as fractions of time, each the maximum over all processes.

    Attributes:
        busy: the fraction in which the operator was working.
        backpressure: the fraction in which downstream operators were working or its worker was blocked.
    """

    name: str
    busy: float
    backpressure: float


class ProcessLoad(msgspec.Struct, frozen=True):
    """The fraction of a process's time spent in each of :data:`mrcore.streaming.worker.stopwatch.STAGES`."""

    name: str
    shares: dict[str, float]


class Totals(NamedTuple):
    """The cumulative counters of a stream at time ``at_s``.

    Attributes:
        spent: the stopwatch reading of each process, the coordinator's first.
        flows: (rows in, rows out) by operator name.
        flows_at_s: when ``flows`` was last updated, which happens at the end of an epoch.
    """

    at_s: float
    spent: tuple[Spent, ...]
    rows_out: int
    flows: Mapping[str, tuple[int, int]] = MappingProxyType({})
    flows_at_s: float = 0.0

    @property
    def rows(self) -> int:
        """The number of rows read."""
        return sum([spent.rows for spent in self.spent])

    @property
    def size(self) -> int:
        """The number of bytes read."""
        return sum([spent.size for spent in self.spent])

    def rates_since(self, old: Totals) -> tuple[float, float, float]:
        """Returns the rows read, bytes read and rows published per second since ``old``."""
        seconds = max(1e-3, self.at_s - old.at_s)
        rows = self.rows - old.rows
        size = self.size - old.size
        out = self.rows_out - old.rows_out
        return round(rows / seconds, 1), round(size / seconds, 1), round(out / seconds, 1)

    def processes_since(self, old: Totals) -> tuple[ProcessLoad, ...]:
        """Returns the time shares of each process that has reported since ``old``."""
        names = ["coordinator", *[f"worker {number}" for number in range(len(self.spent) - 1)]]
        loads = []
        for name, now, before in zip(names if len(names) > 1 else ["stream"], self.spent, old.spent, strict=True):
            ns = now.plus(before, -1).ns
            if (total := sum(ns)) > 0:
                shares = [round(max(0, part) / total, 4) for part in ns]
                loads.append(ProcessLoad(name, dict(zip(STAGES, shares, strict=True))))
        return tuple(loads)


def operators_of(processes: tuple[ProcessLoad, ...]) -> tuple[OperatorLoad, ...]:
    """Returns the load of each stage of the pipeline, computed from the processes' time shares."""
    shares = [[process.shares[name] for name in STAGES] for process in processes]
    readers = [by_stage for by_stage, process in zip(shares, processes, strict=True) if process.name != "coordinator"]
    is_single_process = any(process.name == "stream" for process in processes)
    return tuple(
        [
            OperatorLoad(
                STAGES[stage],
                max([by_stage[stage] for by_stage in shares]),
                min(1.0, round(max([sum(by_stage[stage + 1 : IDLE]) for by_stage in readers], default=0.0), 4)),
            )
            for stage in range(BLOCKED)
            if shares and not (is_single_process and stage == EXCHANGE)
        ]
    )


class Meter:
    """Collects a stream's throughput and time measurements.

    The stream's thread updates the counters, one other thread takes samples, and any thread may read.

    Args:
        workers: the number of workers. A single worker runs in the stream's thread.

    Attributes:
        watch: the stopwatch of the stream's thread.
        cut_size: the total bytes read when the last epoch ended.
        state_sizes: the reported state size in bytes, by worker number and operator name.
    """

    def __init__(self, workers: int) -> None:
        """Starts the throughput and time measurements at zero for a stream with ``workers`` workers."""
        self.watch = Stopwatch()
        self.cut_size = 0  # the total bytes read when the last epoch ended
        self.state_sizes: dict[int, dict[str, int]] = {}
        # (rows in, rows out) by operator name, and the time when these counts were last updated.
        self._flows = dict[str, tuple[int, int]](), time.monotonic()
        # The time spent and the rows and bytes read by each worker process. A single worker uses self.watch instead.
        self._worker_totals = [Spent()] * (workers if workers > 1 else 0)
        self._totals = collections.deque([self.totals(0)], WINDOW)
        self._before_epoch = self.oldest  # the last sample before the last epoch
        self._series = collections.deque[Sample](maxlen=SERIES_MAX)

    def add_worker_time(self, worker: int, spent: Spent) -> None:
        """Adds a worker process's stopwatch measurements since its previous report."""
        self._worker_totals[worker] = self._worker_totals[worker].plus(spent)

    def add_operator_counts(self, worker: int, counts: Sequence[OperatorCounts]) -> None:
        """Adds the row counts and state sizes of a worker's operators for one epoch.

        The dicts are replaced rather than mutated, because other threads read them.
        """
        flows = dict(self._flows[0])
        for name, rows_in, rows_out, _ in counts:
            total_in, total_out = flows.get(name, (0, 0))
            flows[name] = total_in + rows_in, total_out + rows_out
        self._flows = flows, time.monotonic()
        sizes = {operator.name: operator.state_bytes for operator in counts if operator.state_bytes is not None}
        self.state_sizes = self.state_sizes | {worker: sizes}

    def note_cut(self) -> None:
        """Records the total bytes read at the end of an epoch, when the offsets of all partitions are known."""
        self.cut_size = self.watch.size + sum([spent.size for spent in self._worker_totals])

    def totals(self, rows_out: int) -> Totals:
        """Returns the current cumulative counters."""
        return Totals(time.monotonic(), (self.watch.read(), *self._worker_totals), rows_out, *self._flows)

    def operator_rates(self, now: Totals) -> dict[str, tuple[float, float]]:
        """Returns the input and output rows per second of each operator.

        Operator counts are updated only when an epoch ends. If epochs are longer than the sampling window, the last
        epoch's rates are reported for as long as the stream keeps reading.
        """
        old = self.oldest
        window_s = now.at_s - old.at_s
        if old.flows_at_s == now.flows_at_s and old.rows < now.rows:
            old = self._before_epoch
        seconds = max(1e-3, window_s, now.flows_at_s - old.flows_at_s)
        rates = {}
        for name, (rows_in, rows_out) in now.flows.items():
            old_rows_in, old_rows_out = old.flows.get(name, (0, 0))
            rates[name] = round((rows_in - old_rows_in) / seconds, 1), round((rows_out - old_rows_out) / seconds, 1)
        return rates

    @property
    def oldest(self) -> Totals:
        """The counters at the start of the sampling window."""
        return self._totals[0]

    @property
    def series(self) -> tuple[Sample, ...]:
        """The last samples, the oldest first."""
        return tuple(self._series)

    def sample(self, rows_out: int, lag_bytes: int | None, lag_messages: int | None = None) -> None:
        """Records a sample of the rates since the previous call."""
        now = self.totals(rows_out)
        rates = now.rates_since(self._totals[-1])
        self._series.append(Sample(round(time.time(), 3), *rates, lag_bytes, lag_messages))
        if now.flows_at_s != self._totals[-1].flows_at_s:
            self._before_epoch = self._totals[-1]
        self._totals.append(now)
