"""Resolves ``cluster:NAME`` inputs to the parts of a dataset, and copies datasets into local directories."""

from __future__ import annotations

import contextlib
import fnmatch
import os
import time

from mrcore.distributed.datasets.dataset_writer import check_name
from mrcore.distributed.driver.question import ask
from mrcore.errors import CorruptionError, InputError, OutputExistsError, shown, unreadable
from mrcore.storage.filesystem.files import publish, writing
from mrcore.storage.filesystem.removal import remove_tree
from mrcore.storage.inputs.remote_files import CLUSTER, FoundFile, RemoteFile
from mrcore.storage.outputs.partfile import PartWriter
from mrcore.transfer.part_reader import open_reader
from mrcore.wire.dataset_messages import DatasetFound, FindDataset, list_name

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.driver.driver_job import Cluster

ANSWER_S = 30.0
MISSING_PARTS_WAIT_S = 30.0
"""How long to wait for missing parts. A worker that has just started reports its parts after two seconds."""
_PAUSE_S = 0.5
_PIECE_BYTES = 1 << 20


def find_parts(cluster: Cluster, place: bytes, *, is_raw: bool = False) -> list[FoundFile]:
    """Returns all parts of a dataset, or those that match a pattern.

    Args:
        place: the dataset's name, optionally followed by a slash and a pattern for a part or a directory.
        is_raw: read compressed parts without decompressing them.

    Raises:
        InputError: the dataset does not exist, no part matches, or a part is not available on any worker.
    """
    name, _, pattern = os.fsdecode(place).partition("/")
    dataset = _find(cluster, name)
    numbers = [number for number, part in enumerate(dataset.parts) if _matches_part(part.name, pattern.rstrip("/"))]
    if not numbers:
        raise InputError(f"no part {pattern} in dataset {name}" if pattern else f"dataset {name} has no parts")
    return [_part_as_remote_file(name, dataset, number, is_raw=is_raw) for number in numbers]


def _matches_part(name: str, pattern: str) -> bool:
    """Returns whether a pattern is empty, or matches a part's name or one of its parent directories."""
    return pattern in ("", name) or fnmatch.fnmatchcase(name, pattern) or fnmatch.fnmatchcase(name, f"{pattern}/*")


def _find(cluster: Cluster, name: str) -> DatasetFound:
    """Looks up a dataset, and waits a limited time for every part to have a holder."""
    check_name(name)
    deadline = time.monotonic() + MISSING_PARTS_WAIT_S
    while True:
        dataset = ask(cluster, FindDataset(name), DatasetFound, ANSWER_S)
        if dataset.error:
            raise InputError(dataset.error)
        lost = [part.name for part, holders in zip(dataset.parts, dataset.places, strict=True) if not holders]
        if not lost:
            return dataset
        if time.monotonic() >= deadline:
            raise unreadable(
                f"cannot read: cluster:{name}: no worker has an intact copy of {len(lost)} of its parts, such as "
                f"{lost[0]}: start the workers that held them; if they are running, write the dataset again"
            )
        time.sleep(_PAUSE_S)


def _part_as_remote_file(name: str, dataset: DatasetFound, number: int, *, is_raw: bool) -> FoundFile:
    """Returns one part of a dataset as a remote input file that can be read from any of its holders."""
    part = dataset.parts[number]
    holders = [dataset.holders[index] for index in dataset.places[number]]
    addresses = tuple([address for holder in holders for address in holder.addresses])
    hosts = tuple(dict.fromkeys([holder.host for holder in holders]))
    place = f"{name}/{part.name}".encode()
    file = RemoteFile(
        CLUSTER,
        place,
        addresses,
        list_name(dataset.dataset),
        dataset.key,
        number,
        part.size_bytes,
        dataset.written_ms * 1_000_000,
        hosts,
    )
    inode = (int(dataset.dataset[:10], 16) << 20) + number  # differs between datasets that reuse a name
    return FoundFile(file, inode, "" if is_raw else part.packing)


def copy_dataset(cluster: Cluster, name: str, folder: bytes) -> int:
    """Copies a dataset's parts into a new directory, which appears atomically. Returns the total size in bytes.

    Raises:
        OutputExistsError: the directory is not empty, or cannot be written.
        InputError: the dataset does not exist, or a part is not available on any worker.
    """
    folder = folder.rstrip(b"/") or b"/"
    if os.path.lexists(folder) and (not os.path.isdir(folder) or os.listdir(folder)):
        raise OutputExistsError(f"output exists: {shown(folder)}: name another directory")
    dataset = _find(cluster, name)
    staging = b"%s.%s.new" % (folder, os.urandom(6).hex().encode())
    size = 0
    try:
        with writing(staging):
            os.makedirs(staging)
        for number, part in enumerate(dataset.parts):
            path = os.path.join(staging, os.fsencode(part.name))
            with writing(path):
                os.makedirs(os.path.dirname(path), exist_ok=True)
            size += _copy_part(_part_as_remote_file(name, dataset, number, is_raw=True).file, part.check, path)
        publish(staging, folder)
    except BaseException:
        remove_tree(staging, ignore_errors=True)
        raise
    return size


def _copy_part(file: RemoteFile, check: bytes, path: bytes) -> int:
    """Downloads a part to ``path``, verifies its checksum, and returns its size in bytes."""
    buffer = memoryview(bytearray(min(_PIECE_BYTES, max(1, file.size))))
    offset = 0
    with contextlib.closing(open_reader(file, b"cluster:" + file.place)) as reader, PartWriter(path) as copy:
        while count := reader.read(buffer, offset):
            copy.write(buffer[:count])
            offset += count
        if copy.check != check.hex():
            raise CorruptionError(f"corrupt part: cluster:{shown(file.place)}: it differs from what was written")
    return offset
