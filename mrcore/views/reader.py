"""Reads a view while batch jobs switch its version and its stream publishes epochs.

A reader takes no lock and writes nothing. It reads the manifests ``CURRENT`` and then ``LIVE``, and maps the files that
they list. A writer removes a file only after the manifest has stopped listing it. So if a file is missing, the reader
rereads the manifests and finds a newer one. If they have not changed, the view is corrupt.
"""

from __future__ import annotations

import os
import threading
from time import monotonic
from typing import Any

from mrcore.errors import CorruptionError, InputError, shown
from mrcore.storage.outputs.key_file import KeyFile
from mrcore.views.documents import CURRENT, FRESH_S, LIVE, REBUILD, RESTART, Current, Live, Watched, live_folder
from mrcore.views.moment import Moment, Version

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.views.documents import Part
    from mrcore.views.moment import AsOf

REFRESH_ATTEMPTS_MAX = 1000
"""How many times a reader tries to open a view whose files writers keep replacing."""


class _MissingPart(Exception):
    """Data that a manifest refers to is missing. The user sees the message unless a newer manifest exists."""


class ServedView:
    """A view in a directory, as returned by :func:`mrcore.serve`. It is thread-safe.

    ``view[key]`` returns the value of a key, and ``key in view`` tests for a key. After ``count()``, a key is a word as
    bytes or str, and its value is a number. In a view of rows, a key is the value of the ``group_by`` column, or a
    tuple for several columns, and its value is the row. For window results, the key begins with the window's start.

    Each query sees the view as it was at the end of one of the stream's epochs (micro-batches). A later query never
    sees older data, as long as the same stream feeds the view.

    Args:
        folder: the absolute path of the view's directory.

    Raises:
        UsageError: a key does not have the form of the view's keys.
        InputError: the directory contains no view.
        CorruptionError: a file of the view is corrupt or missing.

    Example:
        >>> result = mr.read_text("book.txt").words().count().write_view("words/")
        >>> view = mr.serve("words/")
        >>> view["miller"], view.get("baker", 0)
        (2, 0)
        >>> view.top(2)
        [(b'the', 6), (b'The', 2)]
        >>> view.prefix("mill")
        [(b'mill', 1), (b'mill,', 1), (b'miller', 2)]
        >>> view.scan("a", "b")
        [(b'all', 1), (b'and', 2)]
        >>> next(view.elements("r"))
        (b'ran', 2)
        >>> view.now().as_of.version
        1
    """

    __iter__ = None  # otherwise Python would iterate by looking up the keys 0, 1, 2 and so on

    def __init__(self, folder: bytes) -> None:
        self.folder = folder
        self._current = Watched(os.path.join(folder, CURRENT), Current)
        self._live = Watched(b"", Live)
        self._open: dict[bytes, KeyFile] = {}  # the files of the latest snapshot, by path
        self._lock = threading.Lock()
        self._moment: Moment | None = None
        self._fresh = self._poll()  # the cached snapshot and its expiry time

    def now(self) -> Moment:
        """Returns a snapshot of the view, which has the same methods, to run several queries on the same data."""
        moment, until_s = self._fresh
        if monotonic() < until_s:
            return moment
        with self._lock:
            self._fresh = self._poll()
            return self._fresh[0]

    @property
    def as_of(self) -> AsOf:
        """How up to date the view is, as an :class:`AsOf`."""
        return self.now().as_of

    def __getitem__(self, key: Any) -> Any:
        return self.now()[key]

    def get(self, key: Any, default: Any = None) -> Any:
        """Returns the value of a key, or ``default`` if it has none."""
        return self.now().get(key, default)

    def __contains__(self, key: Any) -> bool:
        return key in self.now()

    def scan(self, start: Any = None, stop: Any = None, limit: int = 1000) -> list[Any]:
        """Returns a range of elements in key order. They have the same form as in :meth:`mrcore.Dataset.collect`.

        The words of ``words().count()`` are bytes here, even if the reader has an ``encoding``.

        Args:
            start: the first key, or the leading columns of a composite key. None starts at the first row.
            stop: the exclusive upper bound. None scans to the end.
            limit: the maximum number of elements; :meth:`elements` has no limit.
        """
        return self.now().scan(start, stop, limit)

    def elements(self, start: Any = None, stop: Any = None) -> Iterator[Any]:
        """Yields the rows or (key, value) pairs with keys in ``[start, stop)``, in key order, without a limit."""
        return self.now().elements(start, stop)

    def prefix(self, beginning: Any, limit: int = 1000) -> list[Any]:
        """Returns the elements whose keys have a prefix, in key order.

        Args:
            beginning: the start of a word; or the leading columns of a key, of which the last one may be partial if it
                is text. For example, with ``(country, city)`` keys, ``("DE", "")`` finds all cities in ``"DE"``,
                whereas ``"DE"`` alone also matches the country ``"DEU"``.
            limit: the maximum number of elements.
        """
        return self.now().prefix(beginning, limit)

    def top(self, count: int, by: str | None = None, *, prefix: Any = None) -> list[Any]:
        """Returns the elements with the largest values, largest first, and ties in key order, without nulls and NaN.

        Args:
            count: the number of elements, up to 1,000.
            by: the column to rank rows by; optional if there is only one column that is not part of the key.
            prefix: rank only the keys with this prefix; see :meth:`prefix`.
        """
        return self.now().top(count, by, prefix=prefix)

    def __repr__(self) -> str:
        return f"<view in {shown(self.folder)}>"

    def _poll(self) -> tuple[Moment, float]:
        """Rereads the manifests. Returns the current snapshot, and the monotonic time until which it may be cached."""
        failed_manifests = None
        for _ in range(REFRESH_ATTEMPTS_MAX):
            until_s = monotonic() + FRESH_S
            current = self._current.read()
            if current is None:
                raise no_view(self.folder)
            live = None
            if current.stream is not None:
                path = os.path.join(live_folder(self.folder, current.stream), LIVE)
                self._live = self._live if path == self._live.path else Watched(path, Live)
                live = self._live.read()
            moment = self._moment
            try:
                if moment is None or moment.version.current is not current or moment.live is not live:
                    moment = self._open_snapshot(current, live)
                    self._moment = moment
                return moment, until_s
            except _MissingPart as error:
                if failed_manifests == (current, live):
                    raise CorruptionError(str(error)) from None
                failed_manifests = current, live
        raise InputError(f"the view changes faster than it can be opened: {shown(self.folder)}: try again")

    def _open_snapshot(self, current: Current, live: Live | None) -> Moment:
        """Returns a snapshot of the key files that the manifests list, reusing files that are already open."""
        open_files: dict[bytes, KeyFile] = {}

        def open_part(folder: bytes, part: Part, remedy: str) -> KeyFile:
            path = os.path.join(folder, part.name.encode())
            try:
                file = self._open.get(path) or KeyFile(path, is_sum=current.form.kind == "counts", remedy=remedy)
            except FileNotFoundError:
                raise _MissingPart(f"a view file is missing: {shown(path)}: {remedy}") from None
            if (file.records, file.size) != (part.records, part.size):
                raise CorruptionError(f"file does not match the view's manifest: {shown(path)}: {remedy}")
            # Cache the file now, so that a retry does not have to reopen it.
            open_files[path] = file
            self._open[path] = file
            return file

        batch = None if current.batch is None else open_part(self.folder, current.batch, REBUILD)
        folder = os.path.dirname(self._live.path)
        parts = [open_part(folder, part, RESTART) for part in self._parts_after_cut(current, live)]
        self._open = open_files
        last_version = self._moment and self._moment.version
        return Moment(
            last_version if last_version and last_version.current is current else Version(current, batch),
            live,
            parts[::-1],
        )

    def _parts_after_cut(self, current: Current, live: Live | None) -> list[Part]:
        """Returns the stream's files that hold exactly the epochs that the batch job's result does not cover."""
        if current.stream is None:
            return []
        cut = 0 if current.cut is None else current.cut.epoch
        covers_cut = live is not None and live.stream == current.stream.id and live.since <= cut <= live.epoch
        if live is None or not covers_cut or any(part.first <= cut < part.last for part in live.parts):
            raise _MissingPart(
                f"the part of the view that its stream writes is missing: {shown(os.path.dirname(self._live.path))}: "
                "restore the stream's state, or write the view again for a new stream, with overwrite=True"
            )
        return [part for part in live.parts if part.first > cut]


def no_view(folder: bytes) -> InputError:
    """Returns the error for a directory that contains no view."""
    return InputError(
        f"no view: {shown(folder)}: write one there with write_view(), or start a stream with mr.View(NAME, at=FOLDER)"
    )
