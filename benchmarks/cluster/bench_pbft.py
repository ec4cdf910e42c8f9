#!/usr/bin/env python3
"""Measures how many batches a second four replicas agree on that check each other, with Ed25519.

    benchmarks/cluster/bench_pbft.py [--seconds N]

A batch has 64 entries of 100 bytes. All replicas share one core: messages are encoded and decoded, and each write is
waited for, but takes no time. First one client signs all entries of a batch together, as a worker does with what it has
to say; then 64 clients sign one each, and every replica checks every signature. At last, four coordinators on this
machine order batches of the first kind, with TLS and disks that are synced, and 32 batches on their way.
"""

from __future__ import annotations

import argparse
import collections
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2]))
from mrcore.cluster import PbftConfig, PbftReplica
from mrcore.cluster.pbft.actions import Execute, Send, TakeCheckpoint, Write
from mrcore.cluster.pbft.messages import Message, decode, encode, make_request
from mrcore.distributed.coordinator.server import ServerOptions
from mrcore.distributed.pbft.clients import name_of_client
from mrcore.distributed.pbft.key_files import coordinator_file, make_keys
from mrcore.distributed.pbft.pbft_coordinator import PbftCoordinator, start_coordinator
from mrcore.net.signatures import SignatureVerifier, SigningKey
from mrcore.net.tokens import TokenSource
from tests.distributed.raft.small_group import free_addresses

SIZE, ENTRIES, ENTRY = 4, 64, bytes(100)
UNDERWAY, UNDERWAY_THERE = 8, 32  # batches at a time in one process, and with sockets and disks
WARM_S = 2.0  # until all coordinators have met


class Room:
    """Four replicas in one process.

    Attributes:
        done: requests that replica 0 has run.
        writes: how many were waited for.
    """

    def __init__(self, config: PbftConfig) -> None:
        self.keys = {number: SigningKey() for number in range(SIZE)}
        self.clients = {str(number): SigningKey() for number in range(ENTRIES)}
        self.calls: collections.deque = collections.deque()
        self.done = self.writes = self.now_ns = 0
        self.replicas = {}
        for number, key in self.keys.items():
            verify = self.verifier(SignatureVerifier())
            self.replicas[number] = PbftReplica(number, config, key.sign, verify, {}, 0)

    def verifier(self, signatures: SignatureVerifier):
        """Returns what checks signatures for one replica, which believes no other one."""

        def verify(who, data, signature):
            key = self.keys[who] if isinstance(who, int) else self.clients[who]
            return signatures.holds(key.public, data, signature)

        return verify

    def do(self, number: int, actions: list) -> None:
        """Does what a replica wants."""
        replica = self.replicas[number]
        for action in actions:
            if isinstance(action, Write):
                self.writes += 1
                self.do(number, replica.written(action.number, self.now_ns))
            elif isinstance(action, Execute):
                self.done += len(action.requests) * (number == 0)
                self.do(number, replica.executed([b""] * len(action.requests), self.now_ns))
            elif isinstance(action, TakeCheckpoint):
                self.do(number, replica.checkpointed(b"", self.now_ns))
            elif isinstance(action, Send) and isinstance(action.to, int):
                self.calls.append((action.to, encode(action.message)))

    def ask(self, client: str, sequence: int, data: bytes) -> None:
        """Has the primary order a request."""
        request = make_request(client, sequence, data, self.clients[client].sign)
        self.do(0, self.replicas[0].request(request, self.now_ns))

    def deliver(self) -> None:
        """Delivers all messages, and those that follow."""
        while self.calls:
            to, data = self.calls.popleft()
            self.do(to, self.replicas[to].receive(decode(data), self.now_ns))


def measure(name: str, seconds: float, clients: int, entries: int) -> None:
    """Prints a rate. Each of some clients asks for so many entries at a time."""
    room = Room(PbftConfig(size=SIZE, batch_max=ENTRIES // entries, batches_max=UNDERWAY))
    begun, cpu, sequence, batches = time.perf_counter(), time.process_time(), 0, 0
    while time.perf_counter() < begun + seconds:
        sequence += 1
        for client in range(clients):
            room.ask(str(client), sequence, ENTRY * entries)
        room.deliver()
        batches += clients * entries // ENTRIES
        assert room.done == sequence * clients
    used = time.process_time() - cpu
    print(f"{name}: {batches / used:,.0f} batches/s of a core, {room.writes / batches:.1f} writes a batch")


class Clients:
    """Clients in the process of the coordinator that leads. Each asks again when its request has run there.

    Attributes:
        done: requests that have run.
    """

    def __init__(self, coordinator: PbftCoordinator) -> None:
        self.keys = {name_of_client(key.public): key for key in [SigningKey() for _ in range(UNDERWAY_THERE)]}
        self.asked = dict.fromkeys(self.keys, 0)
        self.coordinator, self.pass_on, self.done = coordinator, coordinator.send, 0
        coordinator.send = self.send
        for name in self.keys:
            self.ask(name)

    def ask(self, name: str) -> None:
        """Has the next request of a client ordered."""
        self.asked[name] += 1
        request = make_request(name, self.asked[name], ENTRY * ENTRIES, self.keys[name].sign)
        self.coordinator.loop.soon(lambda: self.coordinator.take_request(request))

    def send(self, to: int | str, message: Message) -> None:
        """Hears all that the coordinator says."""
        if to not in self.keys:
            self.pass_on(to, message)
        elif message.sequence == self.asked[to]:
            self.done += 1
            self.ask(to)


def coordinate(folder: str, number: int, seconds: float) -> None:
    """Is one of the coordinators, until its input ends. The first one leads, and measures."""
    tokens = TokenSource(os.fsencode(os.path.join(folder, coordinator_file(number))))
    options = ServerOptions(os.fsencode(os.path.join(folder, f"state-{number}")), (), tokens, lambda text: None)
    coordinator = start_coordinator(options, PbftConfig(size=SIZE, batch_max=1, batches_max=UNDERWAY_THERE))
    if number == 1:
        time.sleep(WARM_S)
        clients, begun = Clients(coordinator), time.perf_counter()
        time.sleep(seconds)
        assert coordinator.replica_status.view == 0, "another coordinator has led meanwhile"
        print(f"{clients.done / (time.perf_counter() - begun):,.0f} batches/s", flush=True)
    sys.stdin.read()


def with_sockets(seconds: float) -> None:
    """Prints the rate of four coordinators."""
    with tempfile.TemporaryDirectory() as folder:
        make_keys(os.fsencode(folder), free_addresses(SIZE))
        how = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "text": True}
        command = (sys.executable, __file__, "--seconds", str(seconds), "--seat", folder)
        seats = [subprocess.Popen([*command, str(number + 1)], **how) for number in range(SIZE)]
        print(f"four coordinators with disks and TLS: {seats[0].stdout.readline()}", end="")
        for seat in seats:
            seat.kill()
            seat.wait()


def main() -> None:
    """Runs all three."""
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seconds", type=float, default=5.0)
    parser.add_argument("--seat", nargs=2, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    seconds = arguments.seconds
    if arguments.seat:
        coordinate(arguments.seat[0], int(arguments.seat[1]), seconds)
        return
    measure("64 entries signed together", seconds, UNDERWAY, ENTRIES)
    measure("64 entries signed one by one", seconds, ENTRIES, 1)
    with_sockets(seconds)


if __name__ == "__main__":
    main()
