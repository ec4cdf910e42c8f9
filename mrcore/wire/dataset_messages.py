"""Messages about datasets: files with a name of their own that live on the disks of workers.

A driver claims a name, gives the parts to workers, and asks the coordinator to commit the dataset. It may ask the same
again whenever a connection has broken: each message says all that the coordinator needs to know. Workers say which
parts they have, and are told which of them to make, to copy and to drop. The bytes of parts go by the data ports
(:mod:`mrcore.wire.fetch_messages`).
"""

import hashlib
import hmac
from typing import Annotated

import msgspec

from mrcore.wire.cluster_fields import Address, Addresses, Bytes, Check, Count, Field, HostName, Name, Text

PARTS_MAX = 1 << 16  # of one dataset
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
]  # relative, and leads out of no folder
Replicas = Annotated[int, msgspec.Meta(ge=1, le=REPLICAS_MAX)]
Packing = Annotated[str, msgspec.Meta(max_length=32)]
Key = Annotated[bytes, msgspec.Meta(min_length=32, max_length=32)]
Sources = Annotated[tuple[Address, ...], msgspec.Meta(max_length=64)]


def owner_mark(key: bytes) -> bytes:
    """Returns what shows a coordinator that a dataset is its own, and tells nobody the key."""
    return hmac.digest(key, b"owner", hashlib.sha256)[:8]


def list_name(dataset: str) -> str:
    """Returns under which name data ports give the parts of a dataset."""
    return f"dataset-{dataset}"


class _Message(msgspec.Struct, frozen=True, array_like=True):
    """Base class of all messages."""


class PartFacts(Field, frozen=True):
    """A part of a dataset. Its number is its place in the list of parts."""

    name: PartName
    size_bytes: Bytes
    check: Check  # of all its bytes
    packing: Packing = ""  # the format in which it is compressed, if it is
    output: Annotated[str, msgspec.Meta(max_length=160)] = ""  # of the task whose output is the part; empty: of none


class Holder(Field, frozen=True):
    """A worker that has parts."""

    worker: Name
    host: HostName
    addresses: Addresses


# Messages of a driver.


class ClaimDataset(_Message, frozen=True, tag="claim_dataset"):
    """Wants to write a dataset. The claim lasts for half a minute after it was said last."""

    name: Name
    dataset: DatasetId  # new for each attempt to write it
    replaces: bool = False  # there may be one of this name, whose place it takes
    is_over: bool = False  # the driver does not want to write it any more


class CommitDataset(_Message, frozen=True, tag="commit_dataset"):
    """Wants a dataset to be there under its name, as soon as all parts are on enough hosts."""

    name: Name
    dataset: DatasetId
    replicas: Replicas
    parts: Annotated[tuple[PartFacts, ...], msgspec.Meta(max_length=PARTS_MAX)]
    replaces: bool = False
    is_trial: bool = False  # it shall not be there yet: the answer comes when nothing is missing for that


class FindDataset(_Message, frozen=True, tag="find_dataset"):
    """Asks for the parts of a dataset, and who has them."""

    name: Name


class ListDatasets(_Message, frozen=True, tag="list_datasets"):
    """Asks which datasets there are."""


class RemoveDataset(_Message, frozen=True, tag="remove_dataset"):
    """Wants a dataset removed."""

    name: Name
    dataset: Annotated[str, msgspec.Meta(max_length=32)] = ""  # only if it is this one; empty: whichever it is


# Messages of a coordinator to a driver.


class DatasetClaimed(_Message, frozen=True, tag="dataset_claimed"):
    """Answers ClaimDataset: with those who take parts, the best first, or with an error."""

    key: bytes
    holders: Annotated[tuple[Holder, ...], msgspec.Meta(max_length=HOLDERS_MAX)]
    error: Text = ""


class DatasetProgress(_Message, frozen=True, tag="dataset_progress"):
    """Answers CommitDataset: at once if the driver has something to do, else when there is news, or after a while."""

    is_written: bool
    missing: PartNumbers = ()  # parts that no worker has, so the driver has to send them
    hosts: Count = 0  # how many there are: parts have no more copies than that
    left: Count = 0  # parts that lack copies
    error: Text = ""
    reason: Text = ""  # why the last worker could not make a part that was told to


class DatasetFound(_Message, frozen=True, tag="dataset_found"):
    """Answers FindDataset."""

    dataset: str
    written_ms: Count  # since 1970
    key: bytes
    parts: Annotated[tuple[PartFacts, ...], msgspec.Meta(max_length=PARTS_MAX)]
    holders: Annotated[tuple[Holder, ...], msgspec.Meta(max_length=HOLDERS_MAX)]
    places: Annotated[tuple[tuple[Count, ...], ...], msgspec.Meta(max_length=PARTS_MAX)]  # by part, numbers of holders
    error: Text = ""


class SeenDataset(Field, frozen=True):
    """A dataset in a list."""

    name: Name
    written_ms: Count
    parts: Count
    size_bytes: Bytes
    replicas: Count  # as many as its driver wanted
    least: Count  # copies of the part that has the fewest now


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
    is_damaged: bool = False  # some of its bytes cannot be read, or are not those that were written
    owner: Annotated[bytes, msgspec.Meta(max_length=8)] = b""  # the mark of the dataset's key; empty: the key is lost


class PartsHeld(_Message, frozen=True, tag="parts_held"):
    """Says which parts a worker has. After each registration it names all of them."""

    is_first: bool  # what it said before is void
    added: Annotated[tuple[HeldPart, ...], msgspec.Meta(max_length=HELD_MAX)] = ()


class PartGone(_Message, frozen=True, tag="part_gone"):
    """The worker does not have a part: it was dropped, or it could not be made."""

    dataset: DatasetId
    part: PartNumber
    reason: Text


# Messages of a coordinator to a worker.


class TakeParts(_Message, frozen=True, tag="take_parts"):
    """Drivers that have this key may give the worker parts of a dataset; when it is written, they may only read."""

    dataset: DatasetId
    key: Key
    is_written: bool = False


class LinkPart(_Message, frozen=True, tag="link_part"):
    """The output of an attempt, which the worker holds, is a part of a dataset."""

    dataset: DatasetId
    key: Key
    part: PartNumber
    output: Name
    size_bytes: Bytes
    check: Check


class CopyPart(_Message, frozen=True, tag="copy_part"):
    """The worker is to copy a part from others, or to mend its own copy."""

    dataset: DatasetId
    key: Key
    part: PartNumber
    size_bytes: Bytes
    check: Check
    sources: Sources  # data ports that give it


class DropParts(_Message, frozen=True, tag="drop_parts"):
    """Nobody needs some parts on the disk of this worker, or all of a dataset if none is named."""

    dataset: DatasetId
    parts: PartNumbers = ()


DatasetQuestion = ClaimDataset | CommitDataset | FindDataset | ListDatasets | RemoveDataset
DatasetAnswer = DatasetClaimed | DatasetProgress | DatasetFound | DatasetsSeen | DatasetRemoved
DatasetNews = PartsHeld | PartGone
DatasetOrder = TakeParts | LinkPart | CopyPart | DropParts
