"""Finds the parts of a dataset for those who read ``cluster:NAME``, and copies datasets into folders."""

from __future__ import annotations

import contextlib
import fnmatch
import os
import time

from mrcore.distributed.datasets.dataset_writer import check_name
from mrcore.distributed.driver.question import ask
from mrcore.errors import CorruptionError, InputError, OutputExistsError, shown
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
PATIENCE_S = 30.0
"""How long parts may be missing: workers that have just been started say after two seconds what they have."""
_PAUSE_S = 0.5
_PIECE_BYTES = 1 << 20


def find_parts(cluster: Cluster, place: bytes, *, is_raw: bool = False) -> list[FoundFile]:
    """Returns the parts of a dataset, or those that a pattern names.

    Args:
        place: the name of the dataset, perhaps with a slash and the name of a part or of a folder behind it.
        is_raw: take compressed parts as they are.

    Raises:
        InputError: there is no such dataset, or no worker has a part of it now.
    """
    name, _, inner = os.fsdecode(place).partition("/")
    found = _find(cluster, name)
    wanted = [number for number, part in enumerate(found.parts) if _is_in(part.name, inner.rstrip("/"))]
    if not wanted:
        raise InputError(f"no part {inner} in dataset {name}" if inner else f"dataset {name} has no parts")
    return [_remote(name, found, number, is_raw=is_raw) for number in wanted]


def _is_in(name: str, inner: str) -> bool:
    return inner in ("", name) or fnmatch.fnmatchcase(name, inner) or fnmatch.fnmatchcase(name, f"{inner}/*")


def _find(cluster: Cluster, name: str) -> DatasetFound:
    check_name(name)
    give_up = time.monotonic() + PATIENCE_S
    while True:
        found = ask(cluster, FindDataset(name), DatasetFound, ANSWER_S)
        if found.error:
            raise InputError(found.error)
        lost = [part.name for part, holders in zip(found.parts, found.places, strict=True) if not holders]
        if not lost:
            return found
        if time.monotonic() >= give_up:
            raise InputError(
                f"cannot read: cluster:{name}: no worker has an intact copy of {len(lost)} of its parts, such as "
                f"{lost[0]}: start the workers that held them; if they are running, write the dataset again"
            )
        time.sleep(_PAUSE_S)


def _remote(name: str, found: DatasetFound, number: int, *, is_raw: bool) -> FoundFile:
    part = found.parts[number]
    holders = [found.holders[at] for at in found.places[number]]
    addresses = tuple([address for holder in holders for address in holder.addresses])
    hosts = tuple(dict.fromkeys([holder.host for holder in holders]))
    place = f"{name}/{part.name}".encode()
    file = RemoteFile(
        CLUSTER,
        place,
        addresses,
        list_name(found.dataset),
        found.key,
        number,
        part.size_bytes,
        found.written_ms * 1_000_000,
        hosts,
    )
    inode = (int(found.dataset[:10], 16) << 20) + number  # files of another dataset of this name have others
    return FoundFile(file, inode, "" if is_raw else part.packing)


def copy_dataset(cluster: Cluster, name: str, folder: bytes) -> int:
    """Copies the parts of a dataset into a new folder, which appears when it is complete; returns their bytes.

    Raises:
        OutputExistsError: there is something in the folder already, or it cannot be written.
        InputError: there is no such dataset, or no worker gives a part.
    """
    folder = folder.rstrip(b"/") or b"/"
    if os.path.lexists(folder) and (not os.path.isdir(folder) or os.listdir(folder)):
        raise OutputExistsError(f"output exists: {shown(folder)}: name another directory")
    found = _find(cluster, name)
    work = b"%s.%s.new" % (folder, os.urandom(6).hex().encode())
    size = 0
    try:
        with writing(work):
            os.makedirs(work)
        for number, part in enumerate(found.parts):
            path = os.path.join(work, os.fsencode(part.name))
            with writing(path):
                os.makedirs(os.path.dirname(path), exist_ok=True)
            size += _copy_part(_remote(name, found, number, is_raw=True).file, part.check, path)
        publish(work, folder)
    except BaseException:
        remove_tree(work, ignore_errors=True)
        raise
    return size


def _copy_part(file: RemoteFile, check: bytes, path: bytes) -> int:
    piece = memoryview(bytearray(min(_PIECE_BYTES, max(1, file.size))))
    at = 0
    with contextlib.closing(open_reader(file, b"cluster:" + file.place)) as reader, PartWriter(path) as copy:
        while count := reader.read(piece, at):
            copy.write(piece[:count])
            at += count
        if copy.check != check.hex():
            raise CorruptionError(f"corrupt part: cluster:{shown(file.place)}: it differs from what was written")
    return at
