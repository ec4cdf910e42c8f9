"""Hears all that the machines of a lab say to each other, and finds words in it.

:class:`Spy` has a process at the switch, which runs this file. It writes each frame to a file that Wireshark reads, too
(pcap).
"""

from __future__ import annotations

import collections
import select
import socket
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from lab_room import Room

_ALL_KINDS = 0x0003  # ETH_P_ALL
# of <linux/if_packet.h>
_SOL_PACKET = 263
_MEMBERSHIP = 1
_STATISTICS = 6
_PROMISCUOUS = 1
_SO_RCVBUFFORCE = 33
_BUFFER_BYTES = 256 << 20  # what waits while the machine is busy
_FRAME_BYTES = 1 << 16

_HEAD = struct.pack("<IHHiIII", 0xA1B2C3D4, 2, 4, 0, 0, _FRAME_BYTES, 1)  # of a file: version 2.4, of Ethernet
_ENTRY = struct.Struct("<IIII")  # seconds, microseconds, bytes here, bytes of the frame
_IP = 0x0800
_TCP = 6


class Spy:
    """Listens from now on.

    Args:
        switch: of the lab.
        path: of the file.
    """

    def __init__(self, switch: Room, path: Path) -> None:
        self._path = path
        with switch.network():
            link = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(_ALL_KINDS))
            link.setsockopt(socket.SOL_SOCKET, _SO_RCVBUFFORCE, _BUFFER_BYTES)
            link.bind(("switch", _ALL_KINDS))
            number = socket.if_nametoindex("switch")
            link.setsockopt(_SOL_PACKET, _MEMBERSHIP, struct.pack("iHH8s", number, _PROMISCUOUS, 0, b""))
        with link, path.open("wb") as file:
            command = (sys.executable, "-P", "-S", __file__, str(link.fileno()))
            self._process = switch.start(*command, fds=[link.fileno()], stdin=subprocess.PIPE, stdout=file)

    def stop(self) -> list[bytes]:
        """Returns what was said on each TCP connection, one side at a time. All that was sent by now is in it."""
        _, err = self._process.communicate()  # its standard input ends
        assert self._process.returncode == 0, err.decode()
        return _conversations(self._path.read_bytes())


class _Segment(NamedTuple):
    side: bytes  # addresses and ports
    sequence: int
    data: bytes


def _conversations(text: bytes) -> list[bytes]:
    pieces: dict[bytes, dict[int, bytes]] = collections.defaultdict(dict)
    for frame in _frames(text):
        if (found := _segment(frame)) and len(found.data) > len(pieces[found.side].get(found.sequence, b"")):
            pieces[found.side][found.sequence] = found.data
    return [b"".join(data for _, data in sorted(side.items())) for side in pieces.values()]


def _frames(text: bytes) -> Iterator[bytes]:
    at = len(_HEAD)
    while at < len(text):
        size = _ENTRY.unpack_from(text, at)[2]
        at += _ENTRY.size + size
        yield text[at - size : at]


def _segment(frame: bytes) -> _Segment | None:
    """Returns the TCP segment in a frame. The lab has no options of IP, no fragments and no tags."""
    packet = frame[14:]
    if int.from_bytes(frame[12:14]) != _IP or packet[9] != _TCP:
        return None
    packet = packet[: int.from_bytes(packet[2:4])]  # behind that a short frame is filled up
    segment = packet[20:]
    return _Segment(packet[12:20] + segment[:4], int.from_bytes(segment[4:8]), segment[segment[12] >> 4 << 2 :])


def _listen(link: socket.socket) -> None:
    """Writes frames until standard input ends and no frame is left. Fails if the system has dropped any."""
    out = sys.stdout.buffer
    poll = select.poll()
    out.write(_HEAD)
    poll.register(link, select.POLLIN)
    poll.register(sys.stdin, select.POLLIN)
    while any(fd == link.fileno() for fd, _ in poll.poll()):
        frame = link.recv(_FRAME_BYTES)
        out.write(_ENTRY.pack(0, 0, len(frame), len(frame)) + frame)
    out.flush()
    _, dropped = struct.unpack("II", link.getsockopt(_SOL_PACKET, _STATISTICS, 8))
    sys.exit(f"{dropped} frames were not heard" if dropped else None)


if __name__ == "__main__":
    _listen(socket.socket(fileno=int(sys.argv[1])))
