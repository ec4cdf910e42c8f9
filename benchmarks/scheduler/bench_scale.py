#!/usr/bin/env python3
"""What a scheduler costs at 10,000 workers and a million tasks, in processor time of one thread and in memory.

Virtual workers of one slot each run map tasks of random length, 5 s on the average, then the reduce tasks that read
all of them. They register, send a heartbeat every 2 s with what they run, and the driver ticks every 250 ms, as real
ones do; so each second of the job has 5,000 heartbeats and 2,000 ends of attempts. Outputs stay on the disks of the
workers, as on a cluster: the scheduler keeps the holder of each, and tells reduce tasks what to fetch.

``cpu_s`` is the time in ``Scheduler.handle`` and in the encoding of the journal's records. Making the events, doing
what is answered, the wire and the disk are not timed. ``memory_bytes`` is the growth of this process from before the
workers register until all map tasks are committed, which includes the virtual workers.

Run: benchmarks/scheduler/bench_scale.py --tasks 1000000 --workers 10000
"""

from __future__ import annotations

import gc
import random
import sys
from pathlib import Path
from typing import NamedTuple

from fleet import Fleet

from mrcore.base.ids import AttemptId, FailureClass
from mrcore.scheduler.actions import CancelAttempt, EndJob, PublishOutput, StartAttempt
from mrcore.scheduler.config import SchedulerConfig
from mrcore.scheduler.events import AttemptFailed, AttemptFinished, Event, JobSubmitted, OutputPublished
from mrcore.scheduler.spec import StageSpec

sys.path.append(str(Path(__file__).resolve().parents[2]))

from benchmarks.timing import Run, benchmark, option_parser, positive

TASK_BYTES = 64 << 20
TASK_S = 5
REDUCE_S = 20
TICKS_MAX = 1_000_000  # three days
YOUNG_OBJECTS = 50_000  # The command ``mrcore``, and so a coordinator, gives the garbage collector this threshold.


class _Attempt(NamedTuple):
    worker: str
    generation: int
    started_ns: int
    length_ns: int


class RandomLengths:
    """A load of attempts that end when their random length is over.

    Args:
        seed: of the lengths.
        tick_ns: time between two looks.

    Attributes:
        ended: outcomes of jobs, by name.
        finished: attempts that did, by stage.
    """

    def __init__(self, seed: int, tick_ns: int) -> None:
        self._rng = random.Random(seed)
        self._tick_ns = tick_ns
        self._attempts: dict[AttemptId, _Attempt] = {}
        self._of: dict[str, dict[AttemptId, None]] = {}
        self._wheel: dict[int, list[AttemptId]] = {}
        self._stopped: list[AttemptId] = []
        self._fetched: list[Event] = []
        self.ended: dict[str, str] = {}
        self.finished: dict[int, int] = {}

    def take(self, action: object, now_ns: int) -> None:
        """See :class:`fleet.Load`."""
        if isinstance(action, StartAttempt):
            length_ns = int((REDUCE_S if action.attempt.stage else TASK_S) * 1e9 * self._rng.uniform(0.5, 1.5))
            name = action.attempt
            self._attempts[name] = _Attempt(action.worker, action.generation, now_ns, length_ns)
            self._of.setdefault(action.worker, {})[name] = None
            self._wheel.setdefault((now_ns + length_ns) // self._tick_ns + 1, []).append(name)
        elif isinstance(action, CancelAttempt):
            self._stopped.append(action.attempt)
        elif isinstance(action, PublishOutput):
            self._fetched.append(OutputPublished(action.attempt))
        elif isinstance(action, EndJob):
            self.ended[action.job] = action.outcome

    def due(self, now_ns: int) -> list[Event]:
        """See :class:`fleet.Load`."""
        events = self._fetched
        self._fetched = []
        for name in self._wheel.pop(now_ns // self._tick_ns, ()):
            if attempt := self._remove(name):
                self.finished[name.stage] = self.finished.get(name.stage, 0) + 1
                events.append(AttemptFinished(attempt.worker, attempt.generation, name, TASK_BYTES, now_ns))
        stopped = self._stopped
        self._stopped = []
        return events + [
            AttemptFailed(attempt.worker, attempt.generation, name, FailureClass.CANCELLED)
            for name in stopped
            if (attempt := self._remove(name))
        ]

    def running(self, worker: str, now_ns: int) -> tuple[tuple[AttemptId, int], ...]:
        """See :class:`fleet.Load`."""
        read = []
        for name in self._of.get(worker, ()):
            attempt = self._attempts[name]
            read.append((name, TASK_BYTES * (now_ns - attempt.started_ns) // attempt.length_ns))
        return tuple(read)

    def _remove(self, name: AttemptId) -> _Attempt | None:
        attempt = self._attempts.pop(name, None)
        if attempt is not None:
            del self._of[attempt.worker][name]
        return attempt


def rss_anon() -> int:
    """Bytes of our own memory that is there."""
    with open("/proc/self/status") as status:
        return next(int(line.split()[1]) << 10 for line in status if line.startswith("RssAnon"))


def run_job(tasks: int, reduces: int, workers: int) -> Run:
    """Returns what the scheduler takes for one job.

    Raises:
        SystemExit: the job has not succeeded, or not every task has finished once.
    """
    config = SchedulerConfig()
    load = RandomLengths(1, config.tick_ns)
    start_bytes = rss_anon()
    fleet = Fleet(config, load)
    fleet.register([f"worker-{number:05}" for number in range(workers)])
    fleet.tell([JobSubmitted("job", (StageSpec(tasks, task_bytes=TASK_BYTES), StageSpec(reduces, (0,))))])
    mapped_bytes = None
    for _ in range(TICKS_MAX):
        fleet.step()
        if mapped_bytes is None and load.finished.get(0, 0) >= tasks:
            mapped_bytes = rss_anon() - start_bytes
        if load.ended:
            break
    if load.ended != {"job": "succeeded"} or load.finished != {0: tasks, 1: reduces}:
        raise SystemExit(f"the job has ended as {load.ended}, and by stage these tasks have finished: {load.finished}")
    return {"cpu_s": fleet.spent_ns / 1e9, "memory_bytes": mapped_bytes, "virtual_s": fleet.now_ns / 1e9}


def main() -> None:
    parser = option_parser(__doc__, rounds=0)
    parser.add_argument("--tasks", type=positive, default=1_000_000)
    parser.add_argument("--reduces", type=positive, default=1000)
    parser.add_argument("--workers", type=positive, default=10_000)
    options = parser.parse_args()
    gc.set_threshold(YOUNG_OBJECTS)
    with benchmark(options) as (_, report):
        report.add("job", [run_job(options.tasks, options.reduces, options.workers)])


if __name__ == "__main__":
    main()
