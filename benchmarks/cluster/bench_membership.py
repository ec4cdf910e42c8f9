#!/usr/bin/env python3
"""How soon members learn that one of them has died, and how often one that lives is thought dead.

The real :class:`mrcore.cluster.Membership` runs on simulated machines with a network that loses datagrams and takes 0.1
to 5 ms for each. In each row some members die, one after the other, and the time is taken until the last of the others
knows; it is given as the median and the worst of these deaths. False deaths are counted in the rest of the time. The
load is the mean over all members, and the mean in the busiest second, which is one with a death.

``--faults`` asks something else: of 100 members, how many are thought dead that live, while the network is down for a
moment and when 5 processes at a time are stopped, 20 times. ``swim`` is without the rule that
whoever hears nobody accuses nobody.

Run: benchmarks/cluster/bench_membership.py [--members 10,100,1000] [--loss 0,0.05,0.1,0.2] [--deaths 10]
     benchmarks/cluster/bench_membership.py --members 1000 --loss 0.05 --deaths 0 --seconds 1000   # 10^6 node-seconds
     benchmarks/cluster/bench_membership.py --faults
"""

from __future__ import annotations

import argparse
import statistics
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

import msgspec

sys.path.insert(0, str(Path(__file__).parents[2] / "tests/sharing"))
from gossiping_members import SECOND_NS, MemberCluster

from mrcore.cluster import MembershipConfig

DEATH_S = 6  # from one death to the next one
HEAD = "members  loss  deaths  known after median, worst  false deaths in node-seconds  messages mean, worst  bytes"


class Figures(NamedTuple):
    """What a row shows."""

    members: int
    loss: float
    known_s: list[float]  # of each death, when the last one knew
    false_deaths: int
    node_seconds: int
    messages: list[float]  # of each second, a member
    bytes: list[float]

    def __str__(self) -> str:
        known = f"{statistics.median(self.known_s):.2f} s, {max(self.known_s):.2f} s" if self.known_s else "-"
        return (
            f"{self.members:7,}  {self.loss:4.0%}  {len(self.known_s):6}  {known:>25}  "
            f"{self.false_deaths:12} in {self.node_seconds:12,}  "
            f"{statistics.fmean(self.messages):13.1f}, {max(self.messages):4.1f}  {max(self.bytes):5,.0f}"
        )


def measure(members: int, loss: float, deaths: int, seconds: int, seed: int = 0) -> Figures:
    """Runs a cluster for some seconds, and then lets members die."""
    cluster = MemberCluster(seed, loss)
    names = cluster.start_all(members)
    messages, sizes, known_s, node_seconds = [], [], [], 0
    cluster.run(2)

    def run(seconds: int) -> None:
        nonlocal node_seconds
        for _ in range(seconds):
            processes = list(cluster.running.values())
            before = sum(each.sent_messages for each in processes), sum(each.sent_bytes for each in processes)
            cluster.run(1)
            messages.append((sum(each.sent_messages for each in processes) - before[0]) / len(processes))
            sizes.append((sum(each.sent_bytes for each in processes) - before[1]) / len(processes))
            node_seconds += len(processes)

    run(seconds)
    dead = names[:: max(1, members // (deaths or 1))][:deaths]
    for name in dead:
        cluster.end(name)
        start_ns = cluster.clock.now_ns
        run(DEATH_S)
        heard = {by: time_ns for time_ns, by, member in cluster.deaths if member.name == name}
        knows_all = all(by in heard for by in cluster.running)
        known_s.append((max(heard.values()) - start_ns) / SECOND_NS if knows_all else float("inf"))
    false = {(member.name, member.incarnation) for _, _, member in cluster.deaths if member.name not in dead}
    return Figures(members, loss, known_s, len(false), node_seconds, messages, sizes)


def down(seconds: float, config: MembershipConfig) -> int:
    """Returns how many are thought dead because the network was down."""
    cluster = MemberCluster(1, 0.02, config=config)
    cluster.start_all(100)
    cluster.run(2)
    cluster.network.loss = 1.0
    cluster.run(seconds)
    cluster.network.loss = 0.02
    cluster.run(6)
    return len({member.name for _, _, member in cluster.deaths})


def stopped(seconds: float, config: MembershipConfig) -> int:
    """Returns how many are thought dead because processes were stopped."""
    cluster = MemberCluster(1, 0.02, config=config)
    names = cluster.start_all(100)
    cluster.run(2)
    for first in range(0, 100, 5):
        for name in names[first : first + 5]:
            cluster.running[name].pause()
            cluster.clock.after(int(seconds * SECOND_NS), cluster.running[name].go_on)
        cluster.run(seconds + 0.5)
    cluster.run(3)
    return len({member.name for _, _, member in cluster.deaths})


def print_faults(times_s: Sequence[float] = (0.5, 1.0, 1.5, 2.0)) -> None:
    """Prints how many of 100 are wrongly thought dead."""
    ours = MembershipConfig()
    swim = msgspec.structs.replace(ours, deaf_tries=len(ours.relays))
    print("seconds  network down: ours, swim  processes stopped")
    for time_s in times_s:
        print(f"{time_s:7}  {down(time_s, ours):18}, {down(time_s, swim):4}  {stopped(time_s, ours):17}", flush=True)


def main() -> None:
    """Prints a row for each size and loss."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--members", default="10,100,1000", help="how many; several with commas")
    parser.add_argument("--loss", default="0,0.05,0.1,0.2", help="shares of datagrams that are lost")
    parser.add_argument("--deaths", type=int, default=10)
    parser.add_argument("--seconds", type=int, default=0, help="before the first death")
    parser.add_argument("--seed", type=int, default=0)
    parser.add_argument("--faults", action="store_true", help="how many are wrongly thought dead after faults")
    options = parser.parse_args()
    if options.faults:
        print_faults()
        return
    print(HEAD)
    for members in map(int, options.members.split(",")):
        for loss in map(float, options.loss.split(",")):
            print(measure(members, loss, min(options.deaths, members - 1), options.seconds, options.seed), flush=True)


if __name__ == "__main__":
    main()
