"""The small files of a view, which say what counts: ``CURRENT`` in its folder, ``LIVE`` and ``STREAM`` in a live part.

Each is one line of JSON that a rename replaces. It begins with the checksum of the rest, so a reader sees from the
first bytes whether it has changed. Times are microseconds since 1970.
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
"""For how long a reader trusts what it has seen of the documents. To look takes longer than to find a key."""
REBUILD = "write the view again, with write_view() or 'mrcore view rebuild'"
RESTART = "restart its stream to repair damage from a power failure; otherwise start a stream with a new state"

T = TypeVar("T")
Count = Annotated[int, msgspec.Meta(ge=0)]
Path = Annotated[str, msgspec.Meta(pattern=r"\A[^\x00]*\Z")]
_STAMP = re.compile(rb'\{"check": "([0-9a-f]{16})", ')
_STAMP_SIZE = 30


class Part(msgspec.Struct, frozen=True):
    """A key file beside the document that names it.

    Attributes:
        first, last: the epochs whose rows it has; 0 for a batch part.
    """

    name: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-z-]+\.keys\Z")]
    records: Count
    size: Count
    first: Count = 0
    last: Count = 0


class CutNote(msgspec.Struct, frozen=True):
    """Up to where the batch part has read the input of a stream.

    Attributes:
        epoch: the last one that it covers.
        files: the path that each file had, and how many of its bytes count.
    """

    epoch: Count
    files: tuple[tuple[str, int], ...] = ()


class Link(msgspec.Struct, frozen=True):
    """The stream of a view.

    Attributes:
        id: of the stream.
        folder: of its live part: absolute, or in the folder of the view.
        state: of the stream.
    """

    id: str
    folder: Path
    state: Path


class Current(msgspec.Struct, frozen=True):
    """The version of a view that readers see.

    Attributes:
        number: counts the versions of the folder, from 1 on.
        made: when it became the current one.
        rank: streams that write into the folder are numbered as they begin; none up to this one may take it over.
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
        stream: its id.
        since, epoch: the files have the rows of all epochs behind the first, up to the second.
        watermark: at that epoch.
        parts: the oldest first. None has epochs from both sides of a cut that a version may name.
    """

    stream: str
    since: Count
    epoch: Count
    watermark: int
    parts: tuple[Part, ...] = ()


class StreamNotes(msgspec.Struct, frozen=True):
    """What a batch job must know of a stream to replace some of its epochs.

    Attributes:
        id, state: of the stream.
        name, form: of its view.
        steps: a digest of its program without the names of the input.
        refusal: why no batch part can be merged with its rows; empty: one can.
        rank: as of :class:`Current`; 0: the live part is in the state.
        view: the folder that the live part is for; empty: nobody has said so yet.
        since: no reader needs the epochs up to this one.
        cuts: the epochs behind which a generation begins, ascending.
        cut_time, watermark: when the last cut was taken, and how far event time had come.
        build: the versions of mrcore and Python that computed ``steps``; empty: mrcore 0.9.0.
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
    """Returns the time of day."""
    return time.time_ns() // 1000


def encode_document(document: Current | Live | StreamNotes) -> bytes:
    """Returns the bytes of a file. Python's own JSON keeps paths that are not UTF-8."""
    content = {"format": "mrcore-view", "version": VERSION, **msgspec.to_builtins(document)}
    rest = json.dumps(content)[1:].encode() + b"\n"
    return b'{"check": "%s", %s' % (xxh3_64_hexdigest(rest).encode(), rest)


def decode_document(data: bytes, kind: type[T], path: bytes) -> T:
    """Returns what :func:`encode_document` encoded.

    Raises:
        CorruptionError: it did not encode this, or another release of mrcore did.
    """
    remedy = "remove the file, and " + REBUILD if kind is Current else RESTART
    stamp = _STAMP.match(data)
    if stamp is None or stamp[1].decode() != xxh3_64_hexdigest(data[_STAMP_SIZE:]):
        raise CorruptionError(f"corrupt view file: {shown(path)}: it fails its checksum: {remedy}")
    try:
        content = json.loads(data)
        if (version := content.get("version")) != VERSION:
            what = f"the view has version {shown(str(version)[:20])}, but this release reads version {VERSION}"
            raise CorruptionError(f"{what}: {shown(path)}: use the release that wrote it")
        return msgspec.convert(content, kind)
    except (ValueError, RecursionError, msgspec.MsgspecError) as error:
        raise CorruptionError(f"corrupt view file: {shown(path)}: {shown(str(error))}: {remedy}") from error


def write_document(path: bytes, document: Current | Live | StreamNotes, *, sync: bool = True) -> None:
    """Replaces a file by one rename; arguments and errors are those of :func:`replace_file`."""
    replace_file(path, encode_document(document), sync=sync)


def read_document(path: bytes, kind: type[T]) -> T | None:
    """Returns the content of a file; None if there is none. Errors are those of :meth:`Watched.read`."""
    return Watched(path, kind).read()


def let_readers_look() -> None:
    """Waits until no reader trusts what it saw before. So a question behind the caller's return sees the change."""
    time.sleep(FRESH_S)


class Watched(Generic[T]):
    """A document that is read again and again. One thread may use it at a time."""

    def __init__(self, path: bytes, kind: type[T]) -> None:
        self.path = path
        self._kind = kind
        self._stamp: bytes | None = None
        self._content: T | None = None

    def read(self) -> T | None:
        """Returns the content, which is the same object as long as the file is the same; None if there is no file.

        Raises:
            CorruptionError: it is damaged, or of another version.
            InputError: it cannot be read.
        """
        if self._stamp is None or read_beginning(self.path, _STAMP_SIZE) != self._stamp:
            data = read_beginning(self.path, BYTES_MAX)
            self._content = None if data is None else decode_document(data, self._kind, self.path)
            self._stamp = data and data[:_STAMP_SIZE]
        return self._content


def live_folder(view: bytes, link: Link) -> bytes:
    """Returns the path of the live part of a view."""
    return os.path.join(view, os.fsencode(link.folder))
