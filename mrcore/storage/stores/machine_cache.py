"""Shares values that are slow to get, such as credentials, among the processes of one user on a machine.

A process keeps its copy of a value in an in-memory file (memfd_create(2)), so nothing reaches a disk or outlives the
processes. It advertises the descriptor in the name of an abstract Unix socket (unix(7)), on which it does not listen.
Other processes find the name in ``/proc/net/unix`` and open ``/proc/PID/fd/N``, which the kernel allows only if they
could read the process's environment anyway. A server would need a thread, and would not respond while its process is
busy or stopped. If the system lacks any of these features, each process computes its own values.

Only workers take values from other processes, so a new driver never starts with the values of an older one.

Inheriting the values from a parent would not work: local workers start before a bucket's address is known, and Dask and
Ray workers have no common parent.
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

WAIT_S = 15.0  # the longest wait for another process to compute the value, as it may be suspended
_PUBLISHED_MAX = 16  # the limit on shared values per process; each takes two descriptors
_ENTRY_BYTES_MAX = 1 << 20


class Entry(NamedTuple):
    """A cached JSON-compatible value, with its creation and expiry times on the clock of :func:`now_s`."""

    created_at: float = 0.0
    stale_at: float = 0.0
    value: Any = None


# Keyed by process ID and topic, because a forked child can use neither the locks nor the descriptors of its parent.
_locks: dict[tuple[int, str], threading.Lock] = {}
_entries: dict[tuple[int, str], Entry] = {}
_descriptors = collections.defaultdict[int, dict[str, list[int]]](dict)


def now_s() -> float:
    """Returns the seconds since boot, which are the same in all processes and include time spent suspended."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)


def is_worker() -> bool:
    """Returns whether this process is a worker."""
    return "MRCORE_WORKER" in os.environ


def topic_of(*inputs: object) -> str:
    """Returns the cache key (the *topic*) of a value, given all inputs that the value depends on."""
    return hashlib.sha256(ascii(("version 1", os.geteuid(), inputs)).encode()).hexdigest()


def cached(topic: str, compute: Callable[[Any], tuple[Any, float]]) -> Entry:
    """Returns the newest entry for a cache key. If it is stale, one thread on the machine recomputes it.

    Args:
        compute: gets the stale value or None, and returns the new value and its lifetime in seconds.
    """
    key = (os.getpid(), topic)
    with _locks.setdefault(key, threading.Lock()), contextlib.ExitStack() as lock_stack:
        entry = _entries.get(key, Entry())
        if now_s() < entry.stale_at:
            return entry
        deadline = now_s() + WAIT_S
        while is_worker():
            # Lock before reading, because the previous holder published its value before unlocking.
            has_lock = _try_machine_lock(topic, lock_stack)
            entry = max([entry, *_published(topic)], key=lambda candidate: candidate.created_at)
            if has_lock or now_s() < entry.stale_at or now_s() > deadline or not pause(0.05):
                break
        if now_s() >= entry.stale_at:
            value, lifetime_s = compute(entry.value)
            entry = Entry(now_s(), now_s() + lifetime_s, value)
        _entries[key] = entry
        with contextlib.suppress(OSError):
            _publish(topic, entry)
        return entry


def invalidate(topic: str) -> None:
    """Discards this process's cached value, and makes it accept only a newer one from other processes."""
    key = (os.getpid(), topic)
    _entries[key] = Entry(_entries.get(key, Entry()).created_at)


def _socket_name(topic: str) -> str:
    """Returns the socket name for a cache key.

    All users can see the name, so it includes too little of the key to confirm a guess at a secret.
    """
    return f"mrcore-cache-{os.geteuid()}-{topic[:3]}"


def _try_machine_lock(topic: str, lock_stack: contextlib.ExitStack) -> bool:
    """Tries to lock a cache key machine-wide, and returns False only if the lock is already held.

    The lock is a bound abstract socket, which is released when ``lock_stack`` closes or the process ends.
    """
    lock_stack.close()
    try:
        lock_stack.enter_context(socket.socket(socket.AF_UNIX)).bind(f"\0{_socket_name(topic)}")
    except OSError as error:
        return error.errno != errno.EADDRINUSE
    return True


def _publish(topic: str, entry: Entry) -> None:
    """Shares an entry with other processes as an in-memory file, which is advertised by a socket name."""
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
    """Yields the entries that processes share for a key. Any user can advertise one, so each file is verified."""
    announced = []
    with contextlib.suppress(OSError), open("/proc/net/unix", encoding="latin-1") as sockets:
        announced = re.findall(rf"@{_socket_name(topic)}-([0-9]+)-([0-9]+)\n", sockets.read())
    for pid, number in announced:
        with contextlib.suppress(OSError, ValueError, TypeError), contextlib.ExitStack() as stack:
            # O_PATH has no side effects, even if the descriptor number was reused.
            fd = os.open(f"/proc/{pid}/fd/{number}", os.O_PATH)
            stack.callback(os.close, fd)
            path = f"/proc/self/fd/{fd}"
            is_ours = os.fstat(fd).st_uid == os.geteuid() and os.path.samefile(f"/proc/{pid}/root", "/")
            if is_ours and os.readlink(path).startswith(f"/memfd:{topic}"):
                with open(path, "rb") as file:
                    yield Entry(*json.loads(file.read(_ENTRY_BYTES_MAX)))
