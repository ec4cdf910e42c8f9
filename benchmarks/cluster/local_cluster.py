"""Runs coordinators and two workers with one slot each on this machine, with TLS."""

from __future__ import annotations

import contextlib
import sys
import tempfile
from collections.abc import Iterator, Sequence
from pathlib import Path

sys.path.append(str(Path(__file__).resolve().parents[2]))

from tests.distributed.process_cluster import ProcessCluster


@contextlib.contextmanager
def local_cluster(
    scratch: Path, log: str | None = None, around_workers: Sequence[str] = (), python: str = sys.executable
) -> Iterator[ProcessCluster]:
    """Runs a cluster during a block; see :class:`ProcessCluster`."""
    with tempfile.TemporaryDirectory(prefix="cluster-", dir=scratch) as name, contextlib.ExitStack() as stack:
        yield ProcessCluster(Path(name), stack, log, around_workers, python)
