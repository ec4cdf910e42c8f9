"""One member of a cluster in a process of its own, which does what it is told on standard input.

::

    python member_process.py PREFIX NAME HOST        prints the address of its data port
    greet ADDRESS        makes itself known there
    write KEY VALUE      prints on how many hosts the entry is
    read KEY             prints the values of the entry, or a question mark if nobody could tell
    reads COUNT KEYS     reads k0, k1, ... again and again; prints the keys whose values were not v0, v1, ...
    times COUNT          finds owners of so many keys; prints how many microseconds each took, and all hops
    members              prints who is alive
    ring                 prints its predecessor and its successors
    leave                says good-bye and ends

The file PREFIX.NAME.journal gets a line each time that its neighbours change: the time of the machine's clock that is
never set, and the hosts.
"""

import contextlib
import os
import socket
import sys
import threading
import time

from mrcore.cluster import ORMap, ORSet, Replica, place_of
from mrcore.distributed.members import ring_membership
from mrcore.distributed.members.entries import decode_entry, encode_entry
from mrcore.distributed.members.node import MemberNode, Self
from mrcore.net.certificates import own_certificate
from mrcore.net.event_loop import EventLoop
from mrcore.transfer.segment_server import SegmentServer


def say(*words):
    print(*words, flush=True)


def values_in(end, key):
    """What an entry has for its key."""
    return sorted(decode_entry(end.state)[0].value().get(key, ())) if end.state else []


class Journal:
    """Writes down who the neighbours are, as a client of the loop that looks after each event."""

    timeout_s = None

    def __init__(self, node, path):
        self.node = node
        self.path = path
        self.last = None

    def work(self, now_ns):
        ring = self.node.ring.node
        if ring.successors != self.last:
            self.last = ring.successors
            with open(self.path, "a") as file:
                hosts = [one.host or "-" for one in (ring.predecessor, *ring.successors)] if ring.successors else []
                file.write(" ".join([str(time.monotonic_ns()), *hosts]) + "\n")

    def leave(self, error):
        pass


class Process:
    def __init__(self, prefix, name, host):
        folder = os.fsencode(f"{prefix}.{name}")
        os.makedirs(folder, exist_ok=True)
        certificate = own_certificate(folder)
        listener = socket.create_server(("127.0.0.1", 0))
        address = f"127.0.0.1:{listener.getsockname()[1]}"
        server = SegmentServer(listener, certificate.context, certificate.binding)
        self.loop = EventLoop()
        self.me = Replica(time.time_ns(), name)
        self.own = {}
        me = Self(name, host, (address,))
        self.node = MemberNode(self.loop, me, (server,), lambda text: print(name, text, file=sys.stderr))
        # The tests greet a member only once, so it must have its key before it prints its address.
        self.loop.call(lambda: self.node.learn_keys((b"k" * 32,)))
        journal = Journal(self.node, f"{prefix}.{name}.journal")
        self.loop.soon(lambda: self.loop.add(journal))
        say(address)

    # ---- on the thread of the loop

    def greet(self, address):
        self.node.greet((address,))

    def write(self, key, value):
        delta = self.own.setdefault(key, ORMap(ORSet())).update(key, ORSet.add, self.me, value)
        entry = encode_entry(delta, int(time.time()) + 3600)
        self.node.ring.write(place_of(key.encode()), entry, lambda end: say(end.hosts))

    def read(self, key):
        self.node.ring.read(place_of(key.encode()), lambda end: say(*values_in(end, key) if end.hosts else "?"))

    def members(self):
        say(*[one.name for one in self.node.members if self.node.is_alive(one.name)])

    def ring(self):
        node = self.node.ring.node
        say(*[one.host or "-" for one in (node.predecessor, *node.successors)] if node.successors else "-")

    def leave(self):
        self.node.close()
        say("bye")

    # ---- on the main thread: one question after the other

    def ask(self, what, key):
        ends = []
        done = threading.Event()

        def tell(end):
            ends.append(end)
            done.set()

        self.loop.soon(lambda: getattr(self.node.ring, what)(place_of(key.encode()), tell))
        done.wait()
        return ends[0]

    def reads(self, count, keys):
        number = [at % int(keys) for at in range(int(count))]
        say(*[f"k{at}" for at in number if values_in(self.ask("read", f"k{at}"), f"k{at}") != [f"v{at}"]])

    def times(self, count):
        times = []
        hops = 0
        for number in range(int(count)):
            then = time.perf_counter()
            hops += self.ask("look_up", f"q{number}").hops
            times.append(int((time.perf_counter() - then) * 1e6))
        say(*times, hops)


def main():
    ring_membership.SETTLE_NS = 0  # there is no older ring
    process = Process(*sys.argv[1:4])
    for line in sys.stdin:
        word, *rest = line.split()
        if word in ("reads", "times"):
            getattr(process, word)(*rest)
        else:
            process.loop.soon(lambda word=word, rest=rest: getattr(process, word)(*rest))
        if word == "leave":
            time.sleep(0.2)
            return


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt):
        main()
