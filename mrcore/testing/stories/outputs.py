"""The storage of simulated task outputs: a disk shared by all machines, and the workers' own disks.

Workers write and fetch outputs. The coordinator's machine publishes final outputs and discards unused ones.
"""

from __future__ import annotations

import contextlib
import errno
import os
from typing import TYPE_CHECKING, Protocol

from mrcore.executors.coordinator.wire_adapter import parse_output_name
from mrcore.testing.stories.ports import Ports
from mrcore.testing.world.disk import PowerCutError
from mrcore.testing.world.host import read_file, write_durably

if TYPE_CHECKING:
    from mrcore.testing.stories.held_files import HeldFiles
    from mrcore.testing.world.world import World

SHARED = "/shared"
FINAL = "/final"
"""The shared disk's directories for intermediate outputs (``SHARED``) and for a job's final outputs (``FINAL``)."""

PIECE_BYTES = 15
"""The number of bytes of an output that a worker sends at a time."""


class Holder(Protocol):
    """A worker process, which serves the outputs on its machine while it is alive and not stalled.

    Attributes:
        name: the worker's name.
        addresses: the data addresses, which are unique to this process.
        files: the outputs that it holds.
    """

    name: str
    addresses: tuple[str, ...]
    files: HeldFiles
    is_stalled: bool


class Outputs:
    """The outputs of all jobs. A power failure of the shared disk appears to its users as an I/O error.

    Attributes:
        disk: the disk that all machines share.
        holders: the processes that serve outputs, by worker name.
        ports: the fault state of their data ports.
    """

    def __init__(self, world: World) -> None:
        self._network = world.network
        self._coverage = world.coverage
        # No bit flips in final outputs, which are never verified again.
        self.disk = world.disk("shared", rots=lambda path: path.startswith(SHARED))
        self.holders: dict[str, Holder] = {}
        self.ports = Ports(world)

    def write(self, directory: str, name: str, data: bytes) -> None:
        """Writes a file to the shared disk durably.

        Raises:
            OSError: the write failed, so the file is not durable.
        """
        try:
            write_durably(self.disk, directory, name, data)
        except PowerCutError:
            self._lose_power()

    def remove(self, name: str) -> None:
        """Removes an output from the shared disk, if it is there."""
        for directory in (SHARED, FINAL):
            with contextlib.suppress(FileNotFoundError):
                try:
                    self.disk.directory(directory.encode()).unlink(name)
                except PowerCutError:
                    self.disk.crash()
                    self._coverage.add("shared.power_cut")

    def publish(self, source: str, target: str) -> None:
        """Durably renames an output to its final name. Repeating the call is safe.

        Raises:
            OSError: the rename may not be durable.
            AssertionError: neither name exists, so a committed output was lost.
        """
        directory = self.disk.directory(FINAL.encode())
        try:
            if self.disk.holds(f"{FINAL}/{source}"):
                directory.rename(source, target)
            else:
                assert self.disk.holds(f"{FINAL}/{target}"), f"{source} was committed, but its output file is missing"
            directory.sync_directory()
        except PowerCutError:
            self._lose_power()

    def published(self, job: str, stage: int, task: int) -> bytes | None:
        """Returns a task's published output, or None if it has not been published."""
        return read_file(self.disk, FINAL, published_name(job, stage, task), 1 << 20)

    def sync_final(self) -> bool:
        """Makes the names of published outputs durable; returns whether it could."""
        try:
            self.disk.directory(FINAL.encode()).sync_directory()
        except PowerCutError:
            self.disk.crash()
            self._coverage.add("shared.power_cut")
            return False
        except OSError:
            return False
        return True

    def read_shared(self, name: str, size_max: int) -> bytes | None:
        """Returns an output from the shared disk, even if it was already published, or None if it is missing."""
        job, stage, task, _ = parse_output_name(name)
        locations = ((SHARED, name), (FINAL, name), (FINAL, published_name(job, stage, task)))
        contents = (read_file(self.disk, directory, file_name, size_max) for directory, file_name in locations)
        return next((data for data in contents if data is not None), None)

    def serve(self, reader: str, address: str, key: bytes, name: str, start: int) -> bytes | str | None:
        """Simulates a reader's request for the next piece of an output from the worker at an address.

        Returns:
            The bytes, None if the worker has no such output, or a fault from :data:`ports.KINDS` if the request fails.
        """
        holder = self.holders.get(address.partition(":")[0])
        if holder is None or address not in holder.addresses:
            return "refuse"
        if holder.is_stalled:
            return "black"
        if holder.name != reader:
            if self._network.blocked(reader, holder.name) or self._network.blocked(holder.name, reader):
                return "black"
            if fault := self.ports.fault(address):
                return fault
            if holder.files.key(name.partition(".")[0]) != key:
                return "refuse"
        return holder.files.read(name, start, PIECE_BYTES)

    def _lose_power(self) -> None:
        """Crashes the shared disk, and raises the I/O error that its user sees."""
        self.disk.crash()
        self._coverage.add("shared.power_cut")
        raise OSError(errno.EIO, os.strerror(errno.EIO))


def published_name(job: str, stage: int, task: int) -> str:
    """Returns the final name of a task's output, which differs from every attempt's name."""
    return f"{job}-{stage}-{task}"
