"""What snapshots cost a stream, and how long they hold up its rows.

Rows wait while the stream does something for a snapshot. Each such step is measured by the clock and by the processor:
while other programs run, the second means more.
"""

from __future__ import annotations

import statistics
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from events import Events
from jobs import JOBS
from throughput import Seconds, run

from mrcore.streaming.epochs.events import Compact, Mark, Seal
from mrcore.streaming.runner.loop import StreamLoop
from mrcore.streaming.worker.worker import StreamWorker


@contextmanager
def measured() -> Iterator[dict[str, list[Seconds]]]:
    """Notes how long each step for a snapshot takes."""
    steps = dict[str, list[Seconds]]()
    loop: Any = StreamLoop
    worker: Any = StreamWorker
    perform, write_on = loop._perform, worker.write_on

    def take_time(name: str, step: Callable[..., Any], *args: object) -> Any:
        began = Seconds(time.thread_time(), time.perf_counter())
        answer = step(*args)
        took = Seconds(time.thread_time() - began.processor, time.perf_counter() - began.clock)
        steps.setdefault(name, []).append(took)
        return answer

    def timed_perform(self: StreamLoop, action: Any) -> Any:
        if isinstance(action, Mark | Seal | Compact):
            return take_time(type(action).__name__, perform, self, action)
        return perform(self, action)

    def timed_write_on(self: StreamWorker) -> Any:
        return take_time("slice", write_on, self) if self.is_writing else None

    loop._perform, worker.write_on = timed_perform, timed_write_on
    try:
        yield steps
    finally:
        loop._perform, worker.write_on = perform, write_on


def snapshots(folder: Path, events: int, keys: int, pairs: int) -> None:
    """Prints what a stream takes with a snapshot each second and with none, in pairs A B B A, and its longest steps.

    Nothing is synced: else the next snapshot would wait for the disk, and there would be fewer.
    """
    job, source, ratios = JOBS["tumbling-100k"]._replace(keys=keys), Events(events, keys), list[float]()
    for number in range(pairs):
        took = dict[str, float]()
        for every in ("1s", "1h")[:: 1 if number % 2 == 0 else -1]:
            with measured() as steps:
                seconds, rows, _ = run(job, source, folder / f"{number}-{every}", snapshot=every, sync="none")
            took[every] = seconds.processor
            print(f"{every}: {seconds.processor:.2f} s of the processor, {seconds.clock:.2f} s; {rows:,} rows")
            if every == "1s":
                print(f"   {len(steps.get('Mark', ()))} snapshots")
                for name, found in steps.items():
                    most = [max(one[by] for one in found) * 1e3 for by in range(2)]
                    spent = sum(one.processor for one in found)
                    longest = f"longest {most[0]:.2f} ms, by the clock {most[1]:.2f}"
                    print(f"   {name}: {len(found)} in {spent:.3f} s, {longest}")
        ratios.append(took["1s"] / took["1h"])
    print(f"with snapshots / without: {statistics.median(ratios):.3f}", flush=True)
