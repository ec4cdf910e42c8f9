"""The events and actions that connect the fetch policy to its I/O.

:mod:`mrcore.transfer.fetching` turns events into actions, and :mod:`mrcore.transfer.fetcher` executes them. A
connection is identified by a number that is never reused. Its events refer to its *current file*: the first unfinished
file of its oldest unfinished request.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.base.ids import LossReason
from mrcore.wire.fetch_messages import WHOLE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.run_slices import Keys
    from mrcore.wire.cluster_fields import InputFile

    Portion = tuple[int, Keys | None]  # part of an output: a partition or WHOLE, and a key range of that partition
    InputKey = tuple[str, int, Keys | None]  # the name of a task, and a portion of its output


class Place(NamedTuple):
    """A worker that holds a file, with the addresses of its data port in order of preference."""

    holder: str
    addresses: tuple[str, ...]


def places_of(file: InputFile) -> tuple[Place, ...]:
    """Returns the locations of an output: its original holder, followed by the holders of replicas."""
    return tuple([Place(addresses[0], addresses) for addresses in (file.addresses, *file.copies) if addresses])


class Input(NamedTuple):
    """A file to be fetched, or one partition of a run file.

    Attributes:
        partition: the partition to fetch as a slice, or WHOLE (:mod:`mrcore.engine.needs`).
        places: its holders in order of preference; at least one.
        size: its size in bytes, or None if unknown, as for a slice.
        check: its XXH3-64, as 8 bytes big-endian; empty if unknown.
        target: its local name, as used in specs (:mod:`mrcore.engine.needs`); empty to use ``name``.
        digest: the digest of the whole output (:mod:`mrcore.storage.outputs.output_digests`) if workers have agreed on
            it, otherwise empty.
        keys: the key range of the slice, or None for the whole partition.
    """

    name: str
    partition: int
    places: tuple[Place, ...]
    size: int | None = None
    check: bytes = b""
    target: str = ""
    digest: bytes = b""
    keys: Keys | None = None

    @property
    def portion(self) -> Portion:
        """The partition and key range to fetch."""
        return self.partition, self.keys

    @property
    def key(self) -> InputKey:
        """A key that is equal for all attempts of a task: (name without the attempt number, partition, key range)."""
        words = self.name.split(".")
        if words[3:] and words[3].isdecimal():
            del words[3]
        return ".".join(words), self.partition, self.keys


def input_of(file: InputFile, partition: int, keys: Keys | None = None) -> Input:
    """Returns the input that fetches one partition of an output, or all of it."""
    size, check = (file.size_bytes, file.check) if partition == WHOLE else (None, b"")
    return Input(file.name, partition, places_of(file), size, check, digest=file.digest, keys=keys)


# ---- events ------------------------------------------------------------------------------------


class InputsAdded(NamedTuple):
    """The caller requests files, or provides new locations for files that it requested earlier."""

    inputs: tuple[Input, ...]


class FilesRemoved(NamedTuple):
    """Fetched files were removed, and may be requested again."""

    keys: tuple[InputKey, ...]


class StillWanted(NamedTuple):
    """The caller still needs a file that was reported as unreachable, and knows no other location."""

    input: Input


class Connected(NamedTuple):
    """The other side has answered our greeting."""

    connection: int


class ConnectionBroke(NamedTuple):
    """A connection could not be established, has ended, or has violated the protocol."""

    connection: int


class FileBegan(NamedTuple):
    """The holder has the current file, and its bytes follow."""

    connection: int
    size: int  # the size of the whole file or slice


class BytesWritten(NamedTuple):
    """Bytes of the current file were received and written."""

    connection: int
    size: int


class FileStored(NamedTuple):
    """The current file is complete, verified and published."""

    connection: int


class FileRefused(NamedTuple):
    """The holder does not have the current file, or the file is corrupt at the holder or on arrival."""

    connection: int
    reason: LossReason


class HolderBusy(NamedTuple):
    """The holder declined the current request, which may be retried after ``after_ns``."""

    connection: int
    after_ns: int


class TimePassed(NamedTuple):
    """It is later than :attr:`mrcore.transfer.fetching.FetchPolicy.deadline_ns`."""


Event = (
    InputsAdded
    | FilesRemoved
    | StillWanted
    | Connected
    | ConnectionBroke
    | FileBegan
    | BytesWritten
    | FileStored
    | FileRefused
    | HolderBusy
    | TimePassed
)


# ---- actions -----------------------------------------------------------------------------------


class Connect(NamedTuple):
    """Connect to a data port, then report :class:`Connected` or :class:`ConnectionBroke`.

    Attributes:
        in_small_packets: whether to limit the segment size, in case a tunnel drops large packets.
    """

    connection: int
    address: str
    in_small_packets: bool = False


class Ask(NamedTuple):
    """Send a request, possibly pipelined after others on the connection.

    Attributes:
        inputs: the files, which all have the same partition and key range.
        offset: where to start in the first file. Earlier bytes are already written, or still to arrive on this
            connection.
        bytes_max: the limit on file bytes in the answer.
    """

    connection: int
    inputs: tuple[Input, ...]
    offset: int
    bytes_max: int


class Close(NamedTuple):
    """Close a connection. Later events about it are ignored."""

    connection: int


class Discard(NamedTuple):
    """Remove a partly written file. Any retry starts from the beginning."""

    input: Input


class ReportLost(NamedTuple):
    """Report that a file is unavailable at all known locations."""

    input: Input
    reason: LossReason
    holder: str


Action = Connect | Ask | Close | Discard | ReportLost
