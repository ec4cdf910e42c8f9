"""Shares values that are slow to get, such as credentials, among the processes of one user on a machine.

A process keeps its copy of a value in a file in memory (memfd_create(2)), so nothing reaches a disk or outlives the
processes. It announces the descriptor in the name of an abstract Unix socket (unix(7)), on which it does not listen.
Others find the name in ``/proc/net/unix`` and open ``/proc/PID/fd/N``, which the kernel allows only to those who may
read the process's environment anyway. A server would need a thread, and would not answer while its process is busy or
stopped. Where the system lacks any of this, each process gets its values itself.

Only workers take values from other processes. So a new program never starts with what an older one has found.
"""

from __future__ import annotations

import collections
import contextlib
import errno
import hashlib
import json
import os
import re
import socket
import threading
import time
from typing import Any

from mrcore.base.tuples import NamedTuple
from mrcore.kernels.system.process import memfd_create
from mrcore.storage.stores.request_threads import pause

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

WAIT_S = 15.0  # for another process that is getting the value; it may be stopped
_PUBLISHED_MAX = 16  # values of a process, each of which takes two descriptors
_ENTRY_BYTES_MAX = 1 << 20


class Entry(NamedTuple):
    """A value that JSON can hold, with times of :func:`now_s`."""

    created_at: float = 0.0
    stale_at: float = 0.0
    value: Any = None


# By process and topic, because a fork can use neither the locks nor the descriptors of its parent.
_locks: dict[tuple[int, str], threading.Lock] = {}
_entries: dict[tuple[int, str], Entry] = {}
_descriptors = collections.defaultdict[int, dict[str, list[int]]](dict)


def now_s() -> float:
    """Returns a time that all processes agree on, and that goes on while the machine is suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def is_worker() -> bool:
    """Whether this process works for a driver."""
    return "MRCORE_WORKER" in os.environ


def topic_of(*inputs: object) -> str:
    """Returns the name of a value, given everything that it depends on."""
    return hashlib.sha256(ascii(("version 1", os.geteuid(), inputs)).encode()).hexdigest()


def cached(topic: str, compute: Callable[[Any], tuple[Any, float]]) -> Entry:
    """Returns the newest entry of a topic. If that is stale, one thread of the machine makes another.

    Args:
        compute: gets the stale value or None, and returns the new value and its lifetime in seconds.
    """
    key = (os.getpid(), topic)
    with _locks.setdefault(key, threading.Lock()), contextlib.ExitStack() as turn:
        entry = _entries.get(key, Entry())
        if now_s() < entry.stale_at:
            return entry
        deadline = now_s() + WAIT_S
        while is_worker():
            has_turn = _take_turn(topic, turn)  # first, since its last holder has published before it let go
            entry = max([entry, *_published(topic)], key=lambda candidate: candidate.created_at)
            if has_turn or now_s() < entry.stale_at or now_s() > deadline or not pause(0.05):
                break
        if now_s() >= entry.stale_at:
            value, lifetime_s = compute(entry.value)
            entry = Entry(now_s(), now_s() + lifetime_s, value)
        _entries[key] = entry
        with contextlib.suppress(OSError):
            _publish(topic, entry)
        return entry


def invalidate(topic: str) -> None:
    """Makes this process accept only a newer value than the one that it has."""
    key = (os.getpid(), topic)
    _entries[key] = Entry(_entries.get(key, Entry()).created_at)


def _socket_name(topic: str) -> str:
    """All users see it, so it has too little of the topic to confirm a guess at a secret."""
    return f"mrcore-cache-{os.geteuid()}-{topic[:3]}"


def _take_turn(topic: str, turn: contextlib.ExitStack) -> bool:
    """Tries to get a lock that ends with the stack, or with the process."""
    turn.close()
    try:
        turn.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0{_socket_name(topic)}")
    except OSError as error:
        return error.errno != errno.EADDRINUSE
    return True


def _publish(topic: str, entry: Entry) -> None:
    published = _descriptors[os.getpid()]
    outdated = published.pop(topic, [])
    for oldest in [*published][:-_PUBLISHED_MAX]:
        outdated += published.pop(oldest, [])
    for fd in outdated:
        os.close(fd)
    with socket.socket(socket.AF_UNIX) as announcement:
        fd = memfd_create(topic)
        descriptors = published.setdefault(topic, [fd])
        os.fchmod(fd, 0o400)
        os.write(fd, json.dumps(entry).encode())
        announcement.bind(f"\0{_socket_name(topic)}-{os.getpid()}-{fd}")
        descriptors.append(announcement.detach())


def _published(topic: str) -> Iterator[Entry]:
    """Yields the copies that processes hold. Any user can announce one, so the file itself is checked."""
    announced = []
    with contextlib.suppress(OSError), open("/proc/net/unix", encoding="latin-1") as sockets:
        announced = re.findall(rf"@{_socket_name(topic)}-([0-9]+)-([0-9]+)\n", sockets.read())
    for pid, number in announced:
        with contextlib.suppress(OSError, ValueError, TypeError), contextlib.ExitStack() as stack:
            fd = os.open(f"/proc/{pid}/fd/{number}", os.O_PATH)  # which has no effect, whatever the number is by now
            stack.callback(os.close, fd)
            path = f"/proc/self/fd/{fd}"
            is_ours = os.fstat(fd).st_uid == os.geteuid() and os.path.samefile(f"/proc/{pid}/root", "/")
            if is_ours and os.readlink(path).startswith(f"/memfd:{topic}"):
                with open(path, "rb") as file:
                    yield Entry(*json.loads(file.read(_ENTRY_BYTES_MAX)))
