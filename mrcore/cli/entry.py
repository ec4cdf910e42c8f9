"""Runs the command from start to end. It begins to handle signals before it loads anything else."""

from __future__ import annotations

import os
import sys

from mrcore.cli.stop_requests import Requests

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import NoReturn

_YOUNG_OBJECTS = 50_000
"""New objects between two collections. With Python's own number, the objects of the imports are gone through often."""


def entry() -> NoReturn:
    """Entry point of the installed script, and of ``python -m mrcore``."""
    requests = Requests()
    requests.install()
    import gc

    gc.set_threshold(_YOUNG_OBJECTS)
    from mrcore.cli.main import main

    try:
        status: object = main(requests=requests)
    except SystemExit as end:  # after --help, or for bad usage
        status = end.code
    leave(requests, status)


def leave(requests: Requests, status: object) -> NoReturn:
    """Ends the process of a command that has come to an exit status."""
    requests.hold()
    requests.status = status if isinstance(status, int) else 0
    try:
        sys.stderr.flush()
    except (AttributeError, OSError, ValueError):  # unlike Python, we do not count unwritable notes as a failure
        sys.stderr = None
    # The modules of a user's job may have registered functions for the end, and one removes the copies of pipes.
    if "mrcore.cli.jobs.run" not in sys.modules and "mrcore.formats.discovery.held_files" not in sys.modules:
        _leave_at_once(requests.status)
    sys.exit(requests.status)


def _leave_at_once(status: int) -> None:
    """Ends this process without taking Python apart, which takes as long as a small job. Returns if output is left."""
    pool = sys.modules.get("mrcore.executors.local.pool")
    if pool is not None:
        pool.close_worker_pool()
    try:
        if sys.stdout is not None:
            sys.stdout.flush()
    except (OSError, ValueError):
        return
    if (export := sys.modules.get("mrcore.runtime.trace.export")) is not None:
        export.wait_for_exports()
    os._exit(status)
