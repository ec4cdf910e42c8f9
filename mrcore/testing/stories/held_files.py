"""The outputs of a simulated worker, as its process knows them: on its own disk, or on the one that all share.

The process lists those on its own disk in its heartbeats, and serves them to readers that have the key of their job. A
new process finds them there, and has no key until the coordinator brings it.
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
        host: whose disk they are on.
        worker: its directory has this name.
        outputs: the disk that all share.
        keeps: whether new outputs go to its own disk.
    """

    def __init__(self, host: Host, worker: str, outputs: Outputs, *, keeps: bool) -> None:
        self._host = host
        self._directory = f"/{worker}"
        self._outputs = outputs
        self._keeps = keeps
        self._keys: dict[str, bytes] = {}
        self._unlisted: dict[str, None] = {}  # names that no heartbeat of this generation has listed

    def begin_anew(self) -> None:
        """Lists all files in the next heartbeat, because the worker has registered."""
        self._unlisted = dict.fromkeys(self._names())

    def listed(self) -> tuple[HeldFile, ...]:
        """The files that the next heartbeat adds."""
        names = self._unlisted
        self._unlisted = {}
        found = [(name, read_file(self._host.disk, self._directory, name, 1 << 20)) for name in names]
        return tuple(
            [
                HeldFile(name, len(data), encode_check(xxhash.xxh3_64_intdigest(data)))
                for name, data in found
                if data is not None
            ]
        )

    def write(self, name: str, data: bytes, is_final: bool) -> None:
        """Writes an output durably, where it belongs.

        Raises:
            OSError: the disk's; it is not durable.
        """
        if self._keeps:
            self._host.write(self._directory, name, data)
            self._unlisted[name] = None
        else:
            self._outputs.write(FINAL if is_final else SHARED, name, data)

    def remove(self, name: str) -> None:
        """Removes an output, wherever it is; one that is not there is no error."""
        self._host.remove(self._directory, name)
        self._outputs.remove(name)

    def read(self, name: str, start: int, size: int) -> bytes | None:
        """Some bytes of an output; None if it is not there."""
        disk = self._host.disk
        if not disk.holds(f"{self._directory}/{name}"):
            return None
        return disk.directory(self._directory.encode()).open(name).read(start, size)

    def key(self, job: str) -> bytes:
        """The key of a job; empty: the worker has none."""
        return self._keys.get(job, b"")

    def take_keys(self, keys: Iterable[JobKey]) -> None:
        """Remembers keys of jobs."""
        self._keys.update((each.job, each.key) for each in keys)

    def forget(self, job: str) -> None:
        """Removes all files of a job, and its key."""
        self._keys.pop(job, None)
        for name in self._names():
            if name.partition(".")[0] == job:
                self._host.remove(self._directory, name)

    def _names(self) -> list[str]:
        return self._host.disk.directory(self._directory.encode()).names()
