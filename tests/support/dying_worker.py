"""The worker processes of a stream under test: they read small pieces, so that there are many epochs, and one may die.

``MRCORE_TEST_DEATH`` says of whom and where: number of the worker, name of a message, ``before`` or ``behind`` it, how
often it must have come, and a file that this makes, so that nobody dies there again. Without the file, all who come
there die.
"""

import os
import signal
import socket
from typing import Any

from mrcore.streaming.runner import worker_main
from mrcore.streaming.worker import followed_rows

DEATH = "MRCORE_TEST_DEATH"


def die_at(number: str, name: str, where: str, count: str, once: str = "") -> None:
    """Makes a worker die."""
    handle = worker_main.Process._handle
    seen = 0

    def killed(process: worker_main.Process, message: Any) -> None:
        nonlocal seen
        is_it = type(message).__name__ == name and process._worker._settings.number == int(number)
        seen += is_it
        is_it = is_it and seen == int(count) and not (once and os.path.exists(once))
        if is_it and once:
            open(once, "x").close()
        if is_it and where == "before":
            os.kill(os.getpid(), signal.SIGKILL)
        handle(process, message)
        if is_it:
            os.kill(os.getpid(), signal.SIGKILL)

    worker_main.Process._handle = killed  # type: ignore[method-assign, assignment]


def serve(control: socket.socket) -> None:
    """Runs the worker."""
    followed_rows.WINDOW = 1024  # type: ignore[attr-defined]
    if DEATH in os.environ:
        die_at(*os.environ[DEATH].split())
    worker_main.serve(control)
