"""The metadata files of a view: ``CURRENT`` in its directory, and ``LIVE`` and ``STREAM`` in a live part.

Each is one line of JSON, replaced atomically by a rename. It begins with the checksum of the rest, so a reader can
detect a change from the first bytes. Times are microseconds since 1970.
"""

from __future__ import annotations

import json
import os
import re
import time
from typing import Annotated, Generic, TypeVar

import msgspec
from xxhash import xxh3_64_hexdigest

from mrcore.errors import CorruptionError, shown
from mrcore.storage.filesystem.small_files import read_beginning, replace_file
from mrcore.views.form import Form

VERSION = 1
CURRENT = b"CURRENT"
LIVE = b"LIVE"
STREAM = b"STREAM"
BYTES_MAX = 64 << 20
FRESH_S = 0.001
"""How long a reader caches the metadata files. Checking them takes longer than looking up a key."""
REBUILD = "write the view again, with write_view() or 'mrcore view rebuild'"
RESTART = "restart its stream to repair damage from a power failure; otherwise start a stream with a new state"

T = TypeVar("T")
Count = Annotated[int, msgspec.Meta(ge=0)]
Path = Annotated[str, msgspec.Meta(pattern=r"\A[^\x00]*\Z")]
_STAMP = re.compile(rb'\{"check": "([0-9a-f]{16})", ')
_STAMP_SIZE = 30


class Part(msgspec.Struct, frozen=True):
    """A key file, in the same directory as the metadata file that lists it.

    Attributes:
        first, last: the range of epochs that it covers; 0 for a batch part.
    """

    name: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-z-]+\.keys\Z")]
    records: Count
    size: Count
    first: Count = 0
    last: Count = 0


class CutNote(msgspec.Struct, frozen=True):
    """The source offsets up to which the batch part has read a stream's input.

    Attributes:
        epoch: the last epoch that the batch part covers.
        files: each file's path at that time, and the number of its bytes that are covered.
    """

    epoch: Count
    files: tuple[tuple[str, int], ...] = ()


class Link(msgspec.Struct, frozen=True):
    """A reference to the stream that feeds a view.

    Attributes:
        id: the stream's ID.
        folder: the directory of its live part: absolute, or relative to the view's directory.
        state: the stream's state directory.
    """

    id: str
    folder: Path
    state: Path


class Current(msgspec.Struct, frozen=True):
    """The version of a view that readers see.

    Attributes:
        number: the version number within the directory, starting at 1.
        made: when it became the current version.
        rank: streams that write to the directory are numbered as they start; only a higher number may take it over.
    """

    name: str
    number: Count
    made: int
    form: Form
    batch: Part | None = None
    cut: CutNote | None = None
    stream: Link | None = None
    rank: Count = 0


class Live(msgspec.Struct, frozen=True):
    """The files that a stream has published.

    Attributes:
        stream: the stream's ID.
        since, epoch: the files cover the epochs after ``since``, up to and including ``epoch``.
        watermark: the watermark at ``epoch``.
        parts: the files, the oldest first. No file spans a cut that a version may refer to.
    """

    stream: str
    since: Count
    epoch: Count
    watermark: int
    parts: tuple[Part, ...] = ()


class StreamNotes(msgspec.Struct, frozen=True):
    """The contents of ``STREAM``: the metadata that a batch job needs to replace some of a stream's epochs.

    Attributes:
        id, state: the stream's ID and state directory.
        name, form: the name and schema of its view.
        steps: a digest of its program, without the input paths.
        refusal: why no batch part can be merged with its rows; empty if one can.
        rank: see :class:`Current`; 0 if the live part is in the state directory.
        view: the directory of the view that the live part belongs to; empty until a batch job claims it.
        since: no reader needs the epochs up to this one.
        cuts: the epochs after which a new generation begins, ascending.
        cut_time, watermark: the wall-clock time and the watermark at the last cut.
        build: the versions of mrcore and Python that computed ``steps``; empty for mrcore 0.9.0.
    """

    id: str
    state: Path
    name: str
    form: Form
    steps: str
    refusal: str
    rank: Count
    view: Path
    since: Count
    cuts: tuple[int, ...] = ()
    cut_time: int = 0
    watermark: int = -(1 << 63)
    build: str = ""


def now_us() -> int:
    """Returns the current time in microseconds since 1970."""
    return time.time_ns() // 1000


def encode_document(document: Current | Live | StreamNotes) -> bytes:
    """Encodes a metadata file with its checksum. The standard ``json`` module preserves non-UTF-8 paths."""
    content = {"format": "mrcore-view", "version": VERSION, **msgspec.to_builtins(document)}
    rest = json.dumps(content)[1:].encode() + b"\n"
    return b'{"check": "%s", %s' % (xxh3_64_hexdigest(rest).encode(), rest)


def decode_document(data: bytes, kind: type[T], path: bytes) -> T:
    """Verifies and decodes the output of :func:`encode_document`.

    Raises:
        CorruptionError: the data is corrupt, or has another format version.
    """
    remedy = "remove the file, and " + REBUILD if kind is Current else RESTART
    stamp = _STAMP.match(data)
    if stamp is None or stamp[1].decode() != xxh3_64_hexdigest(data[_STAMP_SIZE:]):
        raise CorruptionError(f"corrupt view file: {shown(path)}: it fails its checksum: {remedy}")
    try:
        content = json.loads(data)
        if (version := content.get("version")) != VERSION:
            problem = f"the view has version {shown(str(version)[:20])}, but this release reads version {VERSION}"
            raise CorruptionError(f"{problem}: {shown(path)}: use the release that wrote it")
        return msgspec.convert(content, kind)
    except (ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise CorruptionError(f"corrupt view file: {shown(path)}: {shown(str(error))}: {remedy}") from error


def write_document(path: bytes, document: Current | Live | StreamNotes, *, sync: bool = True) -> None:
    """Replaces a metadata file atomically; see :func:`replace_file` for ``sync`` and errors."""
    replace_file(path, encode_document(document), sync=sync)


def read_document(path: bytes, kind: type[T]) -> T | None:
    """Returns a decoded metadata file, or None if it does not exist; see :meth:`Watched.read` for errors."""
    return Watched(path, kind).read()


def wait_for_reader_caches() -> None:
    """Sleeps until the readers' cached metadata has expired, so that later queries see the caller's change."""
    time.sleep(FRESH_S)


class Watched(Generic[T]):
    """A metadata file that is decoded again only when its checksum changes. Not thread-safe."""

    def __init__(self, path: bytes, kind: type[T]) -> None:
        self.path = path
        self._kind = kind
        self._stamp: bytes | None = None
        self._content: T | None = None

    def read(self) -> T | None:
        """Returns the decoded file, as the same object while it is unchanged, or None if it does not exist.

        Raises:
            CorruptionError: the file is corrupt, or has another format version.
            InputError: the file cannot be read.
        """
        if self._stamp is None or read_beginning(self.path, _STAMP_SIZE) != self._stamp:
            data = read_beginning(self.path, BYTES_MAX)
            self._content = None if data is None else decode_document(data, self._kind, self.path)
            self._stamp = data and data[:_STAMP_SIZE]
        return self._content


def live_folder(view: bytes, link: Link) -> bytes:
    """Returns the directory of a view's live part: the files that its stream writes."""
    return os.path.join(view, os.fsencode(link.folder))
