"""The layout of a stream's state in an object store, and the encoding and validation of its journal entries.

::

    PREFIX/stream.json             the format and its version; it is never changed
    PREFIX/leases/lease-N          see mrcore/storage/stores/lease.py; never deleted
    PREFIX/journal/000000000042    an entry: the XXH3-64 of the rest in 8 bytes, and an Entry in MessagePack
    PREFIX/files/L-N               the N-th file that the holder of lease L has uploaded; never changed
    PREFIX/skipped/EPOCH.jsonl     the dead letters of an epoch; the user may delete them
    PREFIX/skipped/EPOCH-N.jsonl   the dead letters for rows that sink N rejected
    PREFIX/refused/LOG.L-N         a segment of a log of mrcore/streaming/sinks/refused_rows.py
    PREFIX/resume-N, destination-N the user's answer to an error of sink N; the next start takes and deletes it

Checksums detect corruption, not forgery. The state contains pickles, so write access to the prefix allows running code
in the stream.
"""

from __future__ import annotations

import re
from typing import Annotated

import msgspec
from xxhash import xxh3_64_digest

from mrcore.errors import CorruptionError, shown

FORMAT = "mrcore-stream-store"
VERSION = 1
MARKER = "stream.json"
LEASES = "leases/"
JOURNAL = "journal/"
FILES = "files/"
SKIPPED = "skipped/"
REFUSED = "refused/"
ENTRY_BYTES_MAX = 256 << 20
NOTE_BYTES_MAX = 64 << 10
NOTE_NAME = r"(?:(?:done|destination)-[0-9]{1,9}|refusals)"
"""Matches the names of the small files in which sinks record their progress."""
ANSWER_NAME = r"(?:resume|destination)-[0-9]{1,9}"
"""Matches the names of the small files that a sink's error message asks the user to write."""
FILE_KEY = r"([1-9][0-9]{0,17})-[1-9][0-9]{0,17}"
RESTORE = "restore the prefix from a backup, or start over with a new state and output"
_FILE_NAME = r"functions|skipped\.jsonl|tables/[0-9]{1,18}\.table|runs/[0-9]{1,18}-[A-Za-z0-9_.-]{1,200}"
_CHECK_BYTES = 8


class Marker(msgspec.Struct, frozen=True):
    """The content of ``stream.json``.

    Attributes:
        nonce: differs in each attempt to create it, which shows whether the store honours the condition.
    """

    format: str
    version: int
    nonce: str = ""


class StoredFile(msgspec.Struct, frozen=True):
    """A file of the state.

    Attributes:
        name: the file's path in the state directory.
        key: the name of its object in ``files/``.
        check: its XXH3-64 checksum.
        modified_ns: its modification time, from which a join table's refresh interval is measured.
    """

    name: Annotated[str, msgspec.Meta(pattern=rf"\A(?:{_FILE_NAME})\Z")]
    key: Annotated[str, msgspec.Meta(pattern=rf"\A{FILE_KEY}\Z")]
    size: Annotated[int, msgspec.Meta(ge=0)]
    check: int
    modified_ns: Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)] = 0


class Letters(msgspec.Struct, frozen=True):
    """The dead letters of an epoch."""

    epoch: Annotated[int, msgspec.Meta(ge=0)]
    file: StoredFile


class Contents(msgspec.Struct, frozen=True, omit_defaults=True):
    """A complete stream state, or the increment that one journal entry adds to it.

    Attributes:
        identity: the contents of ``program.json``; empty if the stream has never started.
        records: see :mod:`mrcore.storage.epochs.epoch_records`.
        files: the files that the records refer to.
        notes: the sinks' progress files, by name. Every entry contains all of them.
        letters: the last entry's dead letters, which may not be in ``skipped/`` yet.
        is_finished: the stream was drained, and its sinks have all rows.
        checkpoint_at: the Unix time at which the latest checkpoint was stored.
    """

    identity: bytes = b""
    records: tuple[bytes, ...] = ()
    files: tuple[StoredFile, ...] = ()
    notes: dict[
        Annotated[str, msgspec.Meta(pattern=rf"\A{NOTE_NAME}\Z")],
        Annotated[bytes, msgspec.Meta(max_length=NOTE_BYTES_MAX)],
    ] = {}
    letters: Letters | None = None
    is_finished: bool = False
    checkpoint_at: Annotated[float, msgspec.Meta(ge=0, le=1e11)] = 0.0

    def plus(self, added: Contents) -> Contents:
        """Returns the state after applying an incremental entry."""
        return Contents(
            self.identity,
            self.records + added.records,
            self.files + added.files,
            added.notes,
            added.letters,
            added.is_finished,
            self.checkpoint_at,
        )


class Entry(msgspec.Struct, frozen=True):
    """One journal entry, stored as one object.

    Attributes:
        base: the number of the latest entry, up to this one, that holds a complete state. No earlier entry is needed.
        token: the token of the writer's lease.
    """

    number: int
    base: Annotated[int, msgspec.Meta(ge=1)]
    token: str
    contents: Contents


def entry_name(number: int) -> str:
    """Returns an entry's object name, relative to the prefix."""
    return f"{JOURNAL}{number:012d}"


def entry_number(name: str) -> int:
    """Returns the entry number in an object name, or 0 if the object is not a journal entry."""
    return int(name[len(JOURNAL) :]) if re.fullmatch(rf"{JOURNAL}[0-9]{{12}}", name) else 0


def encode_entry(entry: Entry) -> bytes:
    """Returns the bytes of an entry's object."""
    data = msgspec.msgpack.encode(entry)
    return xxh3_64_digest(data) + data


def decode_entry(url: str, number: int, data: bytes) -> Entry:
    """Validates and decodes entry ``number`` of the state at ``url``, or raises ``CorruptionError``."""
    name = entry_name(number)
    if xxh3_64_digest(data[_CHECK_BYTES:]) != data[:_CHECK_BYTES]:
        raise corrupt_state_error(url + name, "the object fails its checksum")
    try:
        entry = msgspec.msgpack.decode(data[_CHECK_BYTES:], type=Entry)
    except msgspec.MsgspecError as error:
        raise corrupt_state_error(url + name, str(error)) from None
    if entry.number != number or entry.base > number:
        raise corrupt_state_error(
            url + name, f"found journal entry {entry.number} with base {entry.base}, expected entry {number}"
        )
    return entry


def corrupt_state_error(url: str, problem: str) -> CorruptionError:
    """Returns the error for a missing or corrupt object of the state."""
    return CorruptionError(f"the stream's state is damaged: {shown(url)}: {problem}: {RESTORE}")
