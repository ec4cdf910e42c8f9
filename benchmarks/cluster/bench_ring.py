#!/usr/bin/env python3
"""Times how long it takes to find who has a key: in a ring of real processes, and by a question to a coordinator.

    benchmarks/cluster/bench_ring.py [--members N] [--lookups N]

All processes are on this machine and speak TLS on the loopback. One asks, one question after the other. The coordinator
is asked by a driver, on a connection that is there already. Both say the times of 50 and of 99 in 100 questions.
"""

from __future__ import annotations

import argparse
import queue
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from mrcore.distributed.builds import own_build
from mrcore.distributed.driver.driver_link import link_to_leader
from mrcore.net.event_loop import EventLoop
from mrcore.wire.driver_messages import JobOpened, OpenJob
from mrcore.wire.member_views import AskMembers
from tests.distributed.members.processes import Processes
from tests.distributed.small_cluster import SmallCluster


class Driver:
    """Asks a coordinator who its members are."""

    def __init__(self, cluster: SmallCluster) -> None:
        self.answers: queue.SimpleQueue[object] = queue.SimpleQueue()
        self.loop = EventLoop()
        opening = OpenJob("bench", own_build())
        self.loop.soon(lambda: self.connect(cluster, opening))
        assert isinstance(self.answers.get(), JobOpened)

    def connect(self, cluster: SmallCluster, opening: OpenJob) -> None:
        self.link = link_to_leader(cluster.addresses, cluster.tokens)(self.loop, opening, self)

    def take(self, message: object) -> None:
        self.answers.put(message)

    def link_failed(self, error: Exception) -> None:
        raise error

    def ask(self) -> None:
        self.loop.soon(lambda: self.link.say(AskMembers()))
        self.answers.get()


def show(what: str, times_us: list[int]) -> None:
    """Prints two quantiles."""
    times_us.sort()
    print(f"{what}: {times_us[len(times_us) // 2]:,} us, {times_us[len(times_us) * 99 // 100]:,} us")


def main() -> None:
    """Runs both."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--members", type=int, default=16)
    parser.add_argument("--lookups", type=int, default=5000)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        with Processes(folder, arguments.members) as ring:
            time.sleep(5)  # until all have heard of all
            *times, hops = map(int, ring.alive[0].ask("times", arguments.lookups))
        show(f"a ring of {arguments.members}, {hops / len(times):.2f} hops", times)
        cluster = SmallCluster(f"{folder}/cluster", 0)
        driver, times = Driver(cluster), []
        for _ in range(arguments.lookups):
            then = time.perf_counter()
            driver.ask()
            times.append(int((time.perf_counter() - then) * 1e6))
        show("a question to a coordinator", times)
        cluster.close()


if __name__ == "__main__":
    main()
