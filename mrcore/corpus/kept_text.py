"""Keeps the text of compressed files from the pass that hashes them, so that later passes need not decompress it again.

A kept text is only a cache in the work directory. It is not synced, a resumed job removes it, and a pass that does not
find it reads the input.
"""

from __future__ import annotations

import contextlib
import os

from mrcore.engine.scan.unpacking import sequential, span_in
from mrcore.storage.filesystem.files import closing_fd, open_above_stdio, write_fully

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Iterator

    from mrcore.corpus.task import Task
    from mrcore.engine.spec import RowSource, Span


@contextlib.contextmanager
def open_text(task: Task, span: Span, source: RowSource) -> Iterator[Span]:
    """Yields a span of uncompressed text, as :func:`mrcore.engine.scan.unpacking.sequential` does."""
    prefix, expansion_max = task.arguments.kept_text
    path = task.env.file(b"%b%d" % (prefix, span.document))
    may_keep = bool(prefix and span.packing) and span.piece is None
    if may_keep and (fd := _open_if_kept(path)) is not None:
        with closing_fd(fd):
            if task.function == "write":  # the last pass; the output can reuse its pages
                with contextlib.suppress(FileNotFoundError):
                    os.unlink(path)
            yield span_in(fd, span, 0, os.fstat(fd).st_size, 0, "")
    elif may_keep and task.function in ("hash", "minhash"):
        with contextlib.closing(_Copy(task.temporary_path(), span.size * expansion_max)) as copy:
            with sequential(span, source, task.env, on_text=copy.add) as text:
                yield text
            if not text.cut:
                copy.keep(path, text.size)
    else:
        with sequential(span, source, task.env) as text:
            yield text


def _open_if_kept(path: bytes) -> int | None:
    try:
        return open_above_stdio(path, os.O_RDONLY | os.O_NOFOLLOW)
    except FileNotFoundError:
        return None


class _Copy:
    """Copies a text to a temporary file, and gives up if the text is too large or the file cannot be written."""

    def __init__(self, path: bytes, size_max: int) -> None:
        self._path = path
        self._size_max = size_max
        self._size = 0
        self._fd = -1
        self._has_given_up = False

    def add(self, text: memoryview, offset: int) -> None:
        """Appends text. A reader that has gone back produces text again, which is ignored."""
        if self._has_given_up or not offset <= self._size < offset + len(text):
            return
        try:
            if self._fd < 0:
                self._fd = open_above_stdio(self._path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            write_fully(self._fd, text[self._size - offset :])
            self._size = offset + len(text)
        except OSError:
            self.close()
        if self._size > self._size_max:
            self.close()

    def keep(self, path: bytes, size: int) -> None:
        """Renames the file to ``path`` if it has the whole text, which has this size."""
        if self._fd >= 0 and self._size == size:
            with contextlib.suppress(OSError):
                os.close(os.dup(self._fd))  # NFS reports a full disk only when a descriptor is closed
                os.rename(self._path, path)

    def close(self) -> None:
        """Removes the file, unless it was kept."""
        self._has_given_up = True
        if self._fd >= 0:
            with contextlib.suppress(OSError):
                os.close(self._fd)
            self._fd = -1
            with contextlib.suppress(FileNotFoundError):
                os.unlink(self._path)
