"""The task that another engine runs for us: it holds a slot of the engine while attempts run.

The attempts themselves run in child processes of our own worker on that node, which listens in its folder.
"""

from __future__ import annotations

import contextlib

from mrcore.net.unix_socket import connect


def hold_slot(folder: bytes) -> None:
    """Lets our worker on this machine run an attempt at a time, and returns when it no longer needs the slot.

    Args:
        folder: of the worker.

    Raises:
        OSError: the worker is gone.
    """
    with connect(folder) as peer, contextlib.suppress(OSError):
        peer.recv(1)
