"""A long way between two machines of the lab: with delay, jitter, loss and a rate, which no part of this kernel gives.

:func:`lengthen` leads what two machines send each other, by their usual addresses, through a TUN device on each side. A
process between them, which runs this file, passes each packet on when its time has come.
"""

from __future__ import annotations

import argparse
import fcntl
import heapq
import os
import random
import select
import struct
import subprocess
import sys
import time

TYPE_CHECKING = False
if TYPE_CHECKING:
    from lab_machine import Machine

# of <linux/if_tun.h>
_TUNSETIFF = 0x400454CA
_TUN_OF_BARE_PACKETS = 0x1001
_PACKET_BYTES = 1 << 16
_QUEUE_BYTES = 4 << 20  # in each direction; what comes then is lost, as in a router


def lengthen(one: Machine, other: Machine, **how: float) -> subprocess.Popen[bytes]:
    """Makes the way between two machines long, until the returned process is killed.

    Args:
        one: a machine.
        other: another one.
        how: ``delay_ms``, ``jitter_ms``, ``loss`` (the share of packets) and ``rate_mbit``, each of one direction.
    """
    fds = [_open_way(one, other), _open_way(other, one)]
    options = [f"--{name.replace('_', '-')}={value}" for name, value in how.items()]
    try:
        return one.start(sys.executable, "-P", "-S", __file__, *map(str, fds), *options, fds=fds)
    finally:
        for fd in fds:
            os.close(fd)


def _open_way(source: Machine, target: Machine) -> int:
    """Returns a descriptor that reads what a machine sends to another, and writes what it gets from there."""
    device = f"to-{target.name}"
    with source.network():
        fd = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK | os.O_CLOEXEC)
        fcntl.ioctl(fd, _TUNSETIFF, struct.pack("16sH", device.encode(), _TUN_OF_BARE_PACKETS))
    route = f"route add {target.address}/32 dev {device} src {source.address}"
    source.room.configure("ip", "-batch", "-", said=f"link set {device} up\n{route}\n")
    return fd


class _Relay:
    """Both directions. A packet waits in a heap until it is due."""

    def __init__(self, ends: tuple[int, int], delay_ms: float, jitter_ms: float, loss: float, rate_mbit: float) -> None:
        self._delay_s = delay_ms / 1e3
        self._jitter_s = jitter_ms / 1e3
        self._loss = loss
        self._byte_s = 8 / (rate_mbit * 1e6) if rate_mbit else 0.0
        self._across = dict(zip(ends, reversed(ends), strict=True))
        self._free_at = dict.fromkeys(ends, 0.0)  # when the line to this end has sent all that it has
        self._queued = dict.fromkeys(ends, 0)
        self._waiting: list[tuple[float, int, int, bytes]] = []  # due at, number, end, packet
        self._count = 0
        self._random = random.Random(1)

    def run(self) -> None:
        poll = select.poll()
        for end in self._across:
            poll.register(end, select.POLLIN)
        while True:
            patience_s = max(0.0, self._waiting[0][0] - time.monotonic()) if self._waiting else None
            for end, _ in poll.poll(None if patience_s is None else patience_s * 1e3):
                self._take(end)
            self._pass_on(time.monotonic())

    def _take(self, end: int) -> None:
        target = self._across[end]
        for _ in range(64):  # then those that are due have their turn
            try:
                packet = os.read(end, _PACKET_BYTES)
            except BlockingIOError:
                return
            if self._queued[target] < _QUEUE_BYTES and self._random.random() >= self._loss:
                self._keep(packet, target)

    def _keep(self, packet: bytes, target: int) -> None:
        sent = max(self._free_at[target], time.monotonic()) + len(packet) * self._byte_s
        self._free_at[target] = sent
        self._count += 1
        self._queued[target] += len(packet)
        due = sent + self._delay_s + self._random.random() * self._jitter_s
        heapq.heappush(self._waiting, (due, self._count, target, packet))

    def _pass_on(self, now: float) -> None:
        while self._waiting and self._waiting[0][0] <= now:
            _, _, target, packet = heapq.heappop(self._waiting)
            self._queued[target] -= len(packet)
            try:
                os.write(target, packet)
            except OSError:  # the machine is gone, or takes nothing: a packet may be lost
                continue


def _main() -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("ends", type=int, nargs=2)
    for name in ("delay-ms", "jitter-ms", "loss", "rate-mbit"):
        parser.add_argument(f"--{name}", type=float, default=0.0)
    asked = parser.parse_args()
    _Relay(tuple(asked.ends), asked.delay_ms, asked.jitter_ms, asked.loss, asked.rate_mbit).run()


if __name__ == "__main__":
    _main()
