"""A pool of idle data port connections, so that reading many small files does not need a connection for each.

The pool is global to the process.
"""

from __future__ import annotations

import os
import threading
import time
from typing import NamedTuple

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.transfer.remote_reader import DataConnection

IDLE_S = 5.0
"""How long an idle connection may be reused. The server closes it after 10 seconds."""
IDLE_MAX = 16


class _Idle(NamedTuple):
    where: tuple[str, str]  # the address, and the name of the file list
    connection: DataConnection
    until: float
    pid: int  # a forked child must not use its parent's connections


_idle: list[_Idle] = []  # the oldest first; several threads may read and send parts of one list
_lock = threading.Lock()


def take_connection(address: str, name: str) -> DataConnection | None:
    """Removes and returns a pooled connection for an address and file list, or None. The server may have closed it."""
    with _lock:
        index = next((index for index in reversed(range(len(_idle))) if _idle[index].where == (address, name)), None)
        idle = None if index is None else _idle.pop(index)
    if idle is None or idle.pid != os.getpid():
        return None
    if time.monotonic() < idle.until:
        return idle.connection
    idle.connection.close()
    return None


def keep_connection(address: str, name: str, connection: DataConnection) -> None:
    """Returns a connection to the pool, which takes ownership. It must have no pending answers."""
    with _lock:
        _idle.append(_Idle((address, name), connection, time.monotonic() + IDLE_S, os.getpid()))
        evicted = _idle.pop(0) if len(_idle) > IDLE_MAX else None
    if evicted is not None and evicted.pid == os.getpid():
        evicted.connection.close()
