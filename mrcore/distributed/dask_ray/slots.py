"""The Dask or Ray task that occupies one of the engine's slots while attempts run.

The attempts themselves run in child processes of the node's mrcore worker, which listens on a socket in its directory.
"""

from __future__ import annotations

import contextlib

from mrcore.net.unix_socket import connect


def hold_slot(folder: bytes) -> None:
    """Grants the local mrcore worker one slot, and blocks until the worker releases it.

    Args:
        folder: the worker's directory.

    Raises:
        OSError: the worker is gone.
    """
    with connect(folder) as peer, contextlib.suppress(OSError):
        peer.recv(1)
