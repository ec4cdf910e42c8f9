#!/usr/bin/env python3
"""Measures how many batches a second three nodes agree on.

    benchmarks/cluster/bench_raft.py [--seconds N]

A batch has 64 entries or records. First in one process, with eight batches on their way at a time: messages are encoded
and decoded, and each write is waited for, but takes no time. Then with three coordinators on this machine, with TLS and
disks that are synced, and 128 batches on their way.
"""

from __future__ import annotations

import argparse
import collections
import os
import queue
import random
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from mrcore.cluster import Durable, Group, RaftConfig, RaftNode, Snapshot
from mrcore.cluster.raft.actions import Commit, ReportRole, Role, Send, Write
from mrcore.cluster.raft.messages import decode, encode
from mrcore.distributed.coordinator.server import ServerOptions
from mrcore.distributed.raft.peer_links import Group as Seats
from mrcore.distributed.raft.raft_coordinator import RaftCoordinator
from mrcore.distributed.raft.replica import Decided, encode_decided
from mrcore.net.addresses import parse_addresses
from mrcore.net.tokens import TokenSource, make_file
from mrcore.scheduler.records import DriverLeft, encode_record
from tests.distributed.raft.small_group import free_addresses

NAMES, ENTRIES = ("1", "2", "3"), [b"x" * 100] * 64
UNDERWAY, UNDERWAY_THERE = 8, 128  # batches at a time in one process, and with sockets and disks


class Room:
    """Three nodes in one process.

    Attributes:
        final: entries that the leader knows to be final.
        writes: how many were waited for.
    """

    def __init__(self) -> None:
        first = Durable(Snapshot(0, 0, Group(NAMES), b""))
        self.nodes = {name: RaftNode(name, first, random.Random(name), 0, RaftConfig()) for name in NAMES}
        self.calls: collections.deque = collections.deque()
        self.leader, self.final, self.writes, self.now_ns = "", 0, 0, 0

    def do(self, name: str, actions: list) -> None:
        for action in actions:
            if isinstance(action, Send):
                self.calls.append((action.to, name, encode(action.message)))
            elif isinstance(action, Write):
                self.writes += 1
                self.calls.append((name, "", action.number))
            elif isinstance(action, Commit) and name == self.leader:
                self.final = action.start + len(action.entries) - 1
            elif isinstance(action, ReportRole) and action.role is Role.LEADER:
                self.leader = name

    def deliver(self) -> None:
        """Delivers all messages, and those that follow."""
        while self.calls:
            to, sender, what = self.calls.popleft()
            node = self.nodes[to]
            self.do(to, node.receive(sender, decode(what), self.now_ns) if sender else node.written(what, self.now_ns))

    def elect(self) -> None:
        """Waits for a leader."""
        while not self.leader:
            self.now_ns += 10_000_000
            for name, node in self.nodes.items():
                if self.now_ns >= node.due_ns:
                    self.do(name, node.pass_time(self.now_ns))
            self.deliver()


def in_one_process(seconds: float) -> None:
    """Prints the rate of nodes without sockets."""
    room = Room()
    room.elect()
    node, begun, batches, cpu = room.nodes[room.leader], time.perf_counter(), 0, time.process_time()
    while time.perf_counter() < begun + seconds:
        for _ in range(UNDERWAY):
            room.do(room.leader, node.propose(ENTRIES, room.now_ns)[1])
        room.deliver()
        batches += UNDERWAY
        assert room.final == node.log.last
        if batches % 1024 == 0:
            for name, one in room.nodes.items():
                room.do(name, one.compact(one.commit, b"", room.now_ns))
    used = time.process_time() - cpu
    print(f"in one process: {batches / used:,.0f} batches/s of a core, {room.writes / batches:.1f} writes a batch")


def coordinate(folder: str, addresses: str, number: int, seconds: float) -> None:
    """Is one of the coordinators. The one that leads measures."""
    places, state = parse_addresses(addresses, 0), os.path.join(folder, f"state-{number}")
    tokens = TokenSource(os.fsencode(os.path.join(folder, "token")))
    options = ServerOptions(os.fsencode(state), (places[number - 1],), tokens, lambda text: None)
    coordinator = RaftCoordinator(options, Seats(places, number))
    threading.Thread(target=sys.stdin.read, daemon=True).start()
    done: queue.SimpleQueue[int] = queue.SimpleQueue()
    batch = [encode_decided(Decided(0, (encode_record(DriverLeft("j" * 80, waits=True)),) * 64))]
    while coordinator.server is None:
        time.sleep(0.01)

    def propose() -> None:
        coordinator.propose(coordinator.runner.node.term, batch, done.put)

    begun, batches = time.perf_counter(), 0
    for _ in range(UNDERWAY_THERE):
        coordinator.loop.soon(propose)
    while time.perf_counter() < begun + seconds:
        assert done.get()
        batches += 1
        coordinator.loop.soon(propose)
    print(f"{batches / (time.perf_counter() - begun):,.0f} batches/s", flush=True)


def with_sockets(seconds: float) -> None:
    """Prints the rate of three coordinators."""
    with tempfile.TemporaryDirectory() as folder:
        make_file(os.fsencode(os.path.join(folder, "token")), replace=False)
        addresses = ",".join(map(str, free_addresses(3)))
        how = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        command = (sys.executable, __file__, "--seconds", str(seconds), "--seat", folder, addresses)
        seats = [subprocess.Popen([*command, str(number)], **how) for number in (1, 2, 3)]
        said: queue.SimpleQueue[str] = queue.SimpleQueue()
        for seat in seats:
            threading.Thread(target=lambda seat=seat: said.put(seat.stdout.readline()), daemon=True).start()
        print(f"three coordinators with disks and TLS: {said.get()}", end="")
        for seat in seats:
            seat.kill()
            seat.wait()


def main() -> None:
    """Runs both."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--seat", nargs=3, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    if arguments.seat:
        folder, addresses, number = arguments.seat
        coordinate(folder, addresses, int(number), arguments.seconds)
        return
    in_one_process(arguments.seconds)
    with_sockets(arguments.seconds)


if __name__ == "__main__":
    main()
