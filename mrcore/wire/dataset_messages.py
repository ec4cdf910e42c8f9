"""Messages about cluster datasets: named sets of files that are stored on the workers' disks.

A driver claims a name, uploads the parts to workers, and asks the coordinator to commit the dataset. It may repeat any
request after a broken connection, since each message is self-contained. Workers report which parts they hold, and are
told which to link, copy or drop. The bytes of parts travel through the data ports (:mod:`mrcore.wire.fetch_messages`).
"""

import hashlib
import hmac
from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import Address, Addresses, Bytes, Check, Count, Field, HostName, Name, Text

PARTS_MAX = 1 << 16  # per dataset
HELD_MAX = 4096  # parts in one message of a worker
REPLICAS_MAX = 16
HOLDERS_MAX = 1 << 16
DATASETS_MAX = 1 << 20
_FOLDER = r"(?!\.{1,2}(?:/|\Z))[^/\x00-\x1f\x7f]{1,255}"

DatasetId = Annotated[str, msgspec.Meta(min_length=32, max_length=32, pattern=r"\A[0-9a-f]{32}\Z")]
PartNumber = Annotated[int, msgspec.Meta(ge=0, le=PARTS_MAX - 1)]
PartNumbers = Annotated[tuple[PartNumber, ...], msgspec.Meta(max_length=PARTS_MAX)]
PartName = Annotated[
    str, msgspec.Meta(min_length=1, max_length=1024, pattern=rf"\A{_FOLDER}(?:/{_FOLDER})*\Z")
]  # a relative path that cannot escape its directory
Replicas = Annotated[int, msgspec.Meta(ge=1, le=REPLICAS_MAX)]
Packing = Annotated[str, msgspec.Meta(max_length=32)]
Key = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Sources = Annotated[tuple[Address, ...], msgspec.Meta(max_length=64)]


def owner_mark(key: bytes) -> bytes:
    """Returns a hash by which a coordinator recognizes its own datasets. It does not reveal the dataset's key."""
    return hmac.digest(key, b"owner", hashlib.sha256)[:8]


def list_name(dataset: str) -> str:
    """Returns the name under which data ports serve the parts of a dataset."""
    return f"dataset-{dataset}"


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """Base class of all messages."""


class PartFacts(Field, frozen=True):
    """A part of a dataset. Its number is its index in the list of parts."""

    name: PartName
    size_bytes: Bytes
    check: Check  # checksum of the whole part
    packing: Packing = ""  # its compression format, if any
    output: Annotated[str, msgspec.Meta(max_length=160)] = ""  # the task output that becomes this part, if any


class Holder(Field, frozen=True):
    """A worker that has parts."""

    worker: Name
    host: HostName
    addresses: Addresses


# Messages of a driver.


class ClaimDataset(_Message, frozen=True, tag="claim_dataset"):
    """Claims a dataset name for writing. The claim expires 30 seconds after it was last sent."""

    name: Name
    dataset: DatasetId  # new for each attempt to write it
    replaces: bool = False  # may replace an existing dataset of this name
    is_over: bool = False  # releases the claim


class CommitDataset(_Message, frozen=True, tag="commit_dataset"):
    """Asks to publish a dataset under its name, as soon as all parts are on enough hosts."""

    name: Name
    dataset: DatasetId
    replicas: Replicas
    parts: Annotated[tuple[PartFacts, ...], msgspec.Meta(max_length=PARTS_MAX)]
    replaces: bool = False
    is_trial: bool = False  # do not publish yet; only answer when the dataset is ready to be published


class FindDataset(_Message, frozen=True, tag="find_dataset"):
    """Asks for the parts of a dataset, and the workers that hold them."""

    name: Name


class ListDatasets(_Message, frozen=True, tag="list_datasets"):
    """Asks which datasets there are."""


class RemoveDataset(_Message, frozen=True, tag="remove_dataset"):
    """Asks to remove a dataset."""

    name: Name
    dataset: Annotated[str, msgspec.Meta(max_length=32)] = ""  # if set, remove it only if it has this ID


# Messages of a coordinator to a driver.


class DatasetClaimed(_Message, frozen=True, tag="dataset_claimed"):
    """Answers ClaimDataset with the workers that accept parts, in order of preference, or with an error."""

    key: bytes
    holders: Annotated[tuple[Holder, ...], msgspec.Meta(max_length=HOLDERS_MAX)]
    error: Text = ""


class DatasetProgress(_Message, frozen=True, tag="dataset_progress"):
    """Answers CommitDataset: at once if the driver must act, otherwise on progress or after a timeout."""

    is_written: bool
    missing: PartNumbers = ()  # parts that no worker has, so the driver has to send them
    hosts: Count = 0  # the number of hosts, which limits the replicas of a part
    left: Count = 0  # parts that lack copies
    error: Text = ""
    reason: Text = ""  # the last error from a worker that was told to create a part


class DatasetFound(_Message, frozen=True, tag="dataset_found"):
    """Answers FindDataset."""

    dataset: str
    written_ms: Count  # since 1970
    key: bytes
    parts: Annotated[tuple[PartFacts, ...], msgspec.Meta(max_length=PARTS_MAX)]
    holders: Annotated[tuple[Holder, ...], msgspec.Meta(max_length=HOLDERS_MAX)]
    # For each part, its indexes into ``holders``.
    places: Annotated[tuple[tuple[Count, ...], ...], msgspec.Meta(max_length=PARTS_MAX)]
    error: Text = ""


class SeenDataset(Field, frozen=True):
    """A dataset in a list."""

    name: Name
    written_ms: Count
    parts: Count
    size_bytes: Bytes
    replicas: Count  # the requested number of copies
    least: Count  # the lowest current number of copies of any part


class DatasetsSeen(_Message, frozen=True, tag="datasets_seen"):
    """Answers ListDatasets."""

    datasets: Annotated[tuple[SeenDataset, ...], msgspec.Meta(max_length=DATASETS_MAX)]


class DatasetRemoved(_Message, frozen=True, tag="dataset_removed"):
    """Answers RemoveDataset, when that is durable."""

    error: Text = ""


# Messages of a worker.


class HeldPart(Field, frozen=True):
    """A part on the disk of a worker."""

    dataset: DatasetId
    part: PartNumber
    size_bytes: Bytes
    check: Check
    is_damaged: bool = False  # some of its bytes are unreadable or corrupt
    owner: Annotated[bytes, msgspec.Meta(max_length=8)] = b""  # the mark of the dataset's key; empty: the key is lost


class PartsHeld(_Message, frozen=True, tag="parts_held"):
    """Reports which parts a worker holds. After each registration it lists all of them."""

    is_first: bool  # replaces all earlier reports
    added: Annotated[tuple[HeldPart, ...], msgspec.Meta(max_length=HELD_MAX)] = ()


class PartGone(_Message, frozen=True, tag="part_gone"):
    """Reports that the worker does not have a part: it was dropped, or could not be created."""

    dataset: DatasetId
    part: PartNumber
    reason: Text


# Messages of a coordinator to a worker.


class TakeParts(_Message, frozen=True, tag="take_parts"):
    """Lets drivers with this key upload parts of a dataset to the worker. With ``is_written``, they may only read."""

    dataset: DatasetId
    key: Key
    is_written: bool = False


class LinkPart(_Message, frozen=True, tag="link_part"):
    """Tells a worker to turn an attempt's output, which it holds, into a part of a dataset."""

    dataset: DatasetId
    key: Key
    part: PartNumber
    output: Name
    size_bytes: Bytes
    check: Check


class CopyPart(_Message, frozen=True, tag="copy_part"):
    """Tells a worker to copy a part from other workers, or to repair its own copy."""

    dataset: DatasetId
    key: Key
    part: PartNumber
    size_bytes: Bytes
    check: Check
    sources: Sources  # data ports that serve it


class DropParts(_Message, frozen=True, tag="drop_parts"):
    """Tells a worker to delete the listed parts, or all parts of the dataset if none is listed."""

    dataset: DatasetId
    parts: PartNumbers = ()


DatasetQuestion = ClaimDataset | CommitDataset | FindDataset | ListDatasets | RemoveDataset
DatasetAnswer = DatasetClaimed | DatasetProgress | DatasetFound | DatasetsSeen | DatasetRemoved
DatasetNews = PartsHeld | PartGone
DatasetOrder = TakeParts | LinkPart | CopyPart | DropParts
