#!/usr/bin/env python3
"""What stamps cost: a stamp, and a message of a task with and without one, at the sender and at the receiver.

Processor time of one thread, the best of five rounds. Run: benchmarks/cluster/bench_stamps.py [--count 200000]
"""

from __future__ import annotations

import argparse
import time
from collections.abc import Callable

from mrcore.ids import AttemptId
from mrcore.net.process_clock import ProcessClock
from mrcore.wire.cluster_messages import FROM_WORKER, AttemptFinished
from mrcore.wire.frames import FrameDecoder, encode_frame
from mrcore.wire.stamped_frames import StampedFrames

ROUNDS = 5


def cost_us(work: Callable[[], object], count: int) -> float:
    """Returns the microseconds of a call."""
    best = float("inf")
    for _ in range(ROUNDS):
        started = time.process_time_ns()
        for _ in range(count):
            work()
        best = min(best, time.process_time_ns() - started)
    return best / count / 1000


def figures(count: int) -> dict[str, float]:
    """Returns microseconds, by what they are for."""
    clock, counters = ProcessClock(), {"records": 5}
    message = AttemptFinished(AttemptId("job-p0", 0, 7, 0), 3, "job-p0.0.7.0", 9, bytes(8), counters)
    plain, stamped = FrameDecoder(), StampedFrames(clock)

    def without() -> None:
        for payload in plain.feed(encode_frame(FROM_WORKER.encode(message))):
            FROM_WORKER.decode(payload)

    def with_stamp() -> None:
        for payload in stamped.feed(stamped.encode(FROM_WORKER.encode(message))):
            FROM_WORKER.decode(payload)

    stamp_us = cost_us(clock.stamp, count)
    return {
        "a stamp": stamp_us,
        "a stamp that is taken over": cost_us(lambda: clock.receive(clock.stamp()), count) - stamp_us,
        "a message, sent and received": cost_us(without, count),
        "the same with a stamp": cost_us(with_stamp, count),
    }


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--count", type=int, default=200_000)
    for name, spent_us in figures(parser.parse_args().count).items():
        print(f"{name:30} {spent_us:6.2f} us")


if __name__ == "__main__":
    main()
