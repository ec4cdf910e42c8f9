"""Programs that send lines to a stream, and streams that run to get them."""

from __future__ import annotations

import contextlib
import socket
import time
from collections.abc import Iterator, Sequence
from typing import Any

import mrcore as mr

PATIENCE_S = 60.0


def connect(address: str) -> socket.socket:
    """A connection; waits until somebody listens."""
    until_s = time.monotonic() + PATIENCE_S
    while True:
        kind, _, place = address.partition(":")
        link = socket.socket(socket.AF_UNIX if kind == "unix" else socket.AF_INET)
        link.settimeout(PATIENCE_S)
        try:
            link.connect(place if kind == "unix" else ("127.0.0.1", int(place.rpartition(":")[2])))
        except OSError:
            link.close()
            if time.monotonic() > until_s:
                raise
            time.sleep(0.002)
        else:
            return link


def send(address: str, text: bytes) -> None:
    """Sends text and leaves."""
    with connect(address) as link:
        link.sendall(text)


def answer(link: socket.socket) -> str:
    """All that is said before the other side ends the connection."""
    link.shutdown(socket.SHUT_WR)
    said = b""
    with contextlib.suppress(ConnectionResetError):
        while part := link.recv(4096):
            said += part
    return said.decode()


def send_once(address: str, name: str, lines: Sequence[bytes]) -> int:
    """Sends lines as a sender that goes on after each break. Returns how many breaks there were."""
    breaks = 0
    done = 0
    while done < len(lines):
        with connect(address) as link, contextlib.suppress(OSError):
            link.sendall(b"mrcore-resume %b\n" % name.encode())
            for told in _numbers(link):
                assert told >= done, "what was in the spool is not there any more"
                done = told
                if done == len(lines):
                    return breaks
                link.sendall(b"".join(lines[done : done + 50]))
        breaks += 1
    return breaks


def _numbers(link: socket.socket) -> Iterator[int]:
    """The answers; several may come at once, of which the last one counts."""
    text = b""
    while part := link.recv(4096):
        text += part
        if text.endswith(b"\n"):
            yield int(text.split()[-1])
            text = b""


def totals(rows: mr.Dataset[dict[str, Any]]) -> mr.Dataset[Any]:
    """A program that shows each row that is lost or comes twice: a count and a sum for every ten seconds."""
    return rows.with_time("ts", unit="s", disorder=None).window(mr.Tumbling("10s")).agg(n=mr.count(), s=mr.sum("id"))
