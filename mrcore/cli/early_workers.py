"""Starts the workers of a verb early, so that they load while this process loads the rest and plans the job."""

from __future__ import annotations

import argparse
import os


def start_workers(arguments: argparse.Namespace) -> None:
    """Starts workers if the verb will surely need some."""
    if arguments.dry_run or arguments.workers == 0 or not arguments.paths or "-" in arguments.paths:
        return
    if getattr(arguments, "follow", False) or getattr(arguments, "executor", "local") != "local":
        return  # a stream has one process, and a cluster its own
    resumes = getattr(arguments, "resume", False) and arguments.output
    if resumes and os.path.lexists(os.path.join(arguments.output, "_SUCCESS")):
        return  # most probably the job is done already
    from mrcore.executors.local.early import start_for

    start_for(arguments.paths, arguments.small, arguments.workers, rows="format" in arguments)
