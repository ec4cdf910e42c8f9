"""Ports that a test names before a server listens on them, or while none does."""

import atexit
import socket
from collections import deque

_MOST_HELD = 32
_held = deque()


def reserved_port():
    """Returns a port of 127.0.0.1 that refuses connections until a server with ``SO_REUSEADDR`` listens on it.

    A socket stays bound to it without listening, so that Linux gives it to no other test meanwhile.
    """
    holder = socket.socket()
    holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    holder.bind(("127.0.0.1", 0))
    _held.append(holder)
    if len(_held) > _MOST_HELD:
        _held.popleft().close()
    return holder.getsockname()[1]


@atexit.register
def _release():
    while _held:
        _held.pop().close()
