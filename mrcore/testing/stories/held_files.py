"""A simulated worker's outputs, which are stored on its own disk or on the shared disk.

The worker lists the outputs on its own disk in its heartbeats, and serves them to readers that have the job's key. A
restarted process finds the files again, but has no keys until the coordinator sends them.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

import xxhash

from mrcore.executors.coordinator.wire_adapter import encode_check
from mrcore.testing.stories.outputs import FINAL, SHARED
from mrcore.testing.world.host import read_file
from mrcore.wire.cluster_fields import HeldFile

if TYPE_CHECKING:
    from collections.abc import Iterable

    from mrcore.testing.stories.outputs import Outputs
    from mrcore.testing.world.host import Host
    from mrcore.wire.cluster_fields import JobKey


class HeldFiles:
    """The outputs of one worker.

    Args:
        host: the machine whose disk stores them.
        worker: the worker's name, which is also the name of its directory.
        outputs: gives access to the shared disk.
        keeps: whether new outputs go to the worker's own disk.
    """

    def __init__(self, host: Host, worker: str, outputs: Outputs, *, keeps: bool) -> None:
        self._host = host
        self._directory = f"/{worker}"
        self._outputs = outputs
        self._keeps = keeps
        self._keys: dict[str, bytes] = {}
        self._unlisted: dict[str, None] = {}  # names that no heartbeat of this generation has listed

    def mark_all_unreported(self) -> None:
        """Makes the next heartbeat list all files, as is needed after a registration."""
        self._unlisted = dict.fromkeys(self._names())

    def take_unreported(self) -> tuple[HeldFile, ...]:
        """Returns the files that no heartbeat has listed yet, and marks them as listed."""
        names = self._unlisted
        self._unlisted = {}
        contents = [(name, read_file(self._host.disk, self._directory, name, 1 << 20)) for name in names]
        return tuple(
            [
                HeldFile(name, len(data), encode_check(xxhash.xxh3_64_intdigest(data)))
                for name, data in contents
                if data is not None
            ]
        )

    def write(self, name: str, data: bytes, is_final: bool) -> None:
        """Writes an output durably to the worker's own disk or to the shared disk.

        Raises:
            OSError: the disk failed, so the output is not durable.
        """
        if self._keeps:
            self._host.write(self._directory, name, data)
            self._unlisted[name] = None
        else:
            self._outputs.write(FINAL if is_final else SHARED, name, data)

    def remove(self, name: str) -> None:
        """Removes an output from both disks, ignoring a missing file."""
        self._host.remove(self._directory, name)
        self._outputs.remove(name)

    def read(self, name: str, start: int, size: int) -> bytes | None:
        """Returns up to ``size`` bytes of a local output from offset ``start``, or None if it does not exist."""
        disk = self._host.disk
        if not disk.holds(f"{self._directory}/{name}"):
            return None
        return disk.directory(self._directory.encode()).open(name).read(start, size)

    def key(self, job: str) -> bytes:
        """Returns a job's access key, or empty bytes if the worker does not have it."""
        return self._keys.get(job, b"")

    def take_keys(self, keys: Iterable[JobKey]) -> None:
        """Stores the access keys of jobs."""
        self._keys.update((job_key.job, job_key.key) for job_key in keys)

    def forget(self, job: str) -> None:
        """Removes all files of a job, and its key."""
        self._keys.pop(job, None)
        for name in self._names():
            if name.partition(".")[0] == job:
                self._host.remove(self._directory, name)

    def _names(self) -> list[str]:
        return self._host.disk.directory(self._directory.encode()).names()
