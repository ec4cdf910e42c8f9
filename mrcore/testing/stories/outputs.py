"""Where the outputs of a story's tasks are: on the disk that all machines share, or on that of the worker's machine.

Workers write and fetch outputs; the coordinator's machine publishes those that nobody reads, and discards others.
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
"""Directories of the shared disk: of outputs that later stages read, and of those that are the job's."""

PIECE_BYTES = 15
"""A holder sends so many bytes of an output at a time."""


class Holder(Protocol):
    """A worker's process, which serves the outputs on its machine while it lives and is not stalled.

    Attributes:
        name: of the worker.
        addresses: of this process alone.
        files: that it holds.
    """

    name: str
    addresses: tuple[str, ...]
    files: HeldFiles
    is_stalled: bool


class Outputs:
    """The outputs of all jobs. When power of the shared disk fails, whoever uses it gets an error.

    Attributes:
        disk: that all machines share.
        holders: the processes that serve outputs, by the names of their workers.
        ports: through which they do.
    """

    def __init__(self, world: World) -> None:
        self._network = world.network
        self._coverage = world.coverage
        self.disk = world.disk("shared", rots=lambda path: path.startswith(SHARED))  # final ones are not read again
        self.holders: dict[str, Holder] = {}
        self.ports = Ports(world)

    def write(self, directory: str, name: str, data: bytes) -> None:
        """Writes a file of the shared disk durably.

        Raises:
            OSError: it is not durable.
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
        """Gives a final output its name, durably; again, if it has it.

        Raises:
            OSError: it may not be durable.
            AssertionError: it is not there: a committed output is lost.
        """
        directory = self.disk.directory(FINAL.encode())
        try:
            if self.disk.holds(f"{FINAL}/{source}"):
                directory.rename(source, target)
            else:
                assert self.disk.holds(f"{FINAL}/{target}"), f"{source} was committed, and is gone"
            directory.sync_directory()
        except PowerCutError:
            self._lose_power()

    def published(self, job: str, stage: int, task: int) -> bytes | None:
        """The output of a task that has its final name, or None."""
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
        """An output on the shared disk, which may have its final name; None if it is not there."""
        job, stage, task, _ = parse_output_name(name)
        places = ((SHARED, name), (FINAL, name), (FINAL, published_name(job, stage, task)))
        found = (read_file(self.disk, directory, each, size_max) for directory, each in places)
        return next((data for data in found if data is not None), None)

    def serve(self, reader: str, address: str, key: bytes, name: str, start: int) -> bytes | str | None:
        """The next bytes of an output from its holder.

        Returns:
            The bytes; None: the holder has no such output; a word, as :data:`ports.KINDS` has them: it does not answer.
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
        self.disk.crash()
        self._coverage.add("shared.power_cut")
        raise OSError(errno.EIO, os.strerror(errno.EIO))


def published_name(job: str, stage: int, task: int) -> str:
    """The final name of an output; no attempt has it."""
    return f"{job}-{stage}-{task}"
