"""Connections to data ports that nobody uses just now, for the next reader: many small files would else need one each.

The cache is the process's: this module has global state.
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
"""The other side ends a connection on which nothing was asked for 10 seconds."""
IDLE_MAX = 16


class _Idle(NamedTuple):
    where: tuple[str, str]  # address and list
    connection: DataConnection
    until: float
    pid: int  # a child must not speak on the connections of its parent


_idle: list[_Idle] = []  # the oldest first; several threads may read and send parts of one list
_lock = threading.Lock()


def take_connection(address: str, name: str) -> DataConnection | None:
    """Returns a connection that can ask for files of a list, if there is one. It may have ended by now."""
    with _lock:
        at = next((at for at in reversed(range(len(_idle))) if _idle[at].where == (address, name)), None)
        idle = None if at is None else _idle.pop(at)
    if idle is None or idle.pid != os.getpid():
        return None
    if time.monotonic() < idle.until:
        return idle.connection
    idle.connection.close()
    return None


def keep_connection(address: str, name: str, connection: DataConnection) -> None:
    """Keeps a connection on which no answer is due. It is this module's from now on."""
    with _lock:
        _idle.append(_Idle((address, name), connection, time.monotonic() + IDLE_S, os.getpid()))
        old = _idle.pop(0) if len(_idle) > IDLE_MAX else None
    if old is not None and old.pid == os.getpid():
        old.connection.close()
