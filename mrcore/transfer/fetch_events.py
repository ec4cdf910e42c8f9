"""What happens while files are fetched, and what is done about it: the words between the policy and its sockets.

:mod:`mrcore.transfer.fetching` decides, :mod:`mrcore.transfer.fetcher` does. A connection is a number that is never
used again. On each connection, events are about the file that is due: the first of the first request whose answer is
not over.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.base.ids import LossReason
from mrcore.wire.fetch_messages import WHOLE

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.storage.intermediate.run_slices import Keys
    from mrcore.wire.cluster_fields import InputFile

    Portion = tuple[int, Keys | None]  # of an output: a partition or WHOLE, and a key range of that partition
    InputKey = tuple[str, int, Keys | None]  # the name of a task, and a portion of its output


class Place(NamedTuple):
    """A worker that holds a file, and where its data port is. It may have several addresses, the best one first."""

    holder: str
    addresses: tuple[str, ...]


def places_of(file: InputFile) -> tuple[Place, ...]:
    """Returns where an output is: at its holder, and at others that have a copy."""
    return tuple([Place(addresses[0], addresses) for addresses in (file.addresses, *file.copies) if addresses])


class Input(NamedTuple):
    """A file to be fetched, or one partition of a run file.

    Attributes:
        partition: WHOLE (:mod:`mrcore.engine.needs`), or that of the slice.
        places: who has it, the best one first; at least one.
        size: its bytes, if they are known: those of a slice are not.
        check: its XXH3-64, as 8 bytes big-endian; empty if it is not known.
        target: the name that it gets here, as specs have it (:mod:`mrcore.engine.needs`); empty: the same.
        digest: of the whole output (:mod:`mrcore.storage.outputs.output_digests`), if workers have agreed on it; else
            empty.
        keys: the range of the partition that the slice has; None: all of it.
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
        """What is fetched of the file."""
        return self.partition, self.keys

    @property
    def key(self) -> InputKey:
        """What the outputs of all attempts of a task have in common: the name without the attempt's number."""
        words = self.name.split(".")
        if words[3:] and words[3].isdecimal():
            del words[3]
        return ".".join(words), self.partition, self.keys


def input_of(file: InputFile, partition: int, keys: Keys | None = None) -> Input:
    """Returns what to fetch of an output."""
    size, check = (file.size_bytes, file.check) if partition == WHOLE else (None, b"")
    return Input(file.name, partition, places_of(file), size, check, digest=file.digest, keys=keys)


# ---- events ------------------------------------------------------------------------------------


class InputsAdded(NamedTuple):
    """Somebody wants files, or knows new places of files that were wanted before."""

    inputs: tuple[Input, ...]


class FilesRemoved(NamedTuple):
    """Files that were stored are no longer there. They may be wanted again."""

    keys: tuple[InputKey, ...]


class StillWanted(NamedTuple):
    """A file was reported as unreachable, and the reader has not been told of another place."""

    input: Input


class Connected(NamedTuple):
    """The other side has answered our greeting."""

    connection: int


class ConnectionBroke(NamedTuple):
    """A connection could not be made, has ended, or said what makes no sense."""

    connection: int


class FileBegan(NamedTuple):
    """The holder has the file that is due, and its bytes follow."""

    connection: int
    size: int  # of the whole file or slice


class BytesWritten(NamedTuple):
    """Bytes of the file that is due have come, and are written."""

    connection: int
    size: int


class FileStored(NamedTuple):
    """The file that is due is complete and sound, and others can see it."""

    connection: int


class FileRefused(NamedTuple):
    """The holder does not have the file that is due, or it is damaged, as the holder says or its bytes show."""

    connection: int
    reason: LossReason


class HolderBusy(NamedTuple):
    """The holder does not answer the request whose answer is due. It may be asked again."""

    connection: int
    after_ns: int


class TimePassed(NamedTuple):
    """It is later than :attr:`mrcore.transfer.fetching.Fetching.deadline_ns`."""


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
    """Connect to a data port. Then tell of :class:`Connected` or :class:`ConnectionBroke`.

    Attributes:
        in_small_packets: have the other side send none that a tunnel on the way may swallow.
    """

    connection: int
    address: str
    in_small_packets: bool = False


class Ask(NamedTuple):
    """Send a request. Others may be before it on the connection.

    Attributes:
        inputs: all of one partition and key range.
        offset: the first byte that is wanted of the first file; what comes before it is written, or is still to come on
            this connection.
        bytes_max: the answer ends when it has so many bytes of files.
    """

    connection: int
    inputs: tuple[Input, ...]
    offset: int
    bytes_max: int


class Close(NamedTuple):
    """End a connection. What is told of it afterwards does not count."""

    connection: int


class Discard(NamedTuple):
    """Remove what is written of a file: it begins anew, if at all."""

    input: Input


class ReportLost(NamedTuple):
    """Say that a file cannot be had from any place that is known."""

    input: Input
    reason: LossReason
    holder: str


Action = Connect | Ask | Close | Discard | ReportLost
