"""Materialized views on disk. Batch jobs write their history, and :func:`serve` merges it with their stream."""

from __future__ import annotations

import os

from mrcore.base.tuples import NamedTuple
from mrcore.dataflow.arguments import Path, path_of
from mrcore.errors import UsageError, shown
from mrcore.views.reader import ServedView

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.runner.handle import StreamHandle


class ViewResult(NamedTuple):
    """The result of :meth:`mrcore.Dataset.write_view`.

    Attributes:
        path, name: the directory and the name of the view.
        version: the number of the new version.
        keys: the number of keys that the job has written.
        cut: the stream's last epoch (micro-batch) whose input the job has read; None if the view has no stream.
        counters: the counters of the job.

    Example:
        >>> book = mr.read_text("book.txt", encoding="utf-8")
        >>> result = book.words().count().write_view("words/")
        >>> result.name, result.version, result.keys
        ('words', 1, 18)
    """

    path: str
    name: str
    version: int
    keys: int
    cut: int | None
    counters: dict[str, int]


def serve(path: Path, stream: StreamHandle | None = None) -> ServedView:
    """Opens a view in a directory: the result of a batch job, merged with the later results of its stream.

    The view's files are memory-mapped rather than loaded, and new results appear automatically. Any program with read
    access can open the view, even while the stream is not running.

    A lookup reads one or two blocks of each file.

    The first call of ``top()`` for a column scans all of the batch job's results. Later calls on the same version of
    the view look up only the keys that the stream has written, unless these are more than a sixteenth of all keys.

    Args:
        stream: the stream that the view must belong to; the call waits until it has started. With None, the view may
            belong to any stream, or to none.

    Raises:
        InputError: the directory has no view.
        UsageError: the view belongs to a different stream, or to none.
        CorruptionError: one of its files is corrupt or missing.

    Example:
        >>> counts = mr.read_text("corpus/", follow=True).words().count()
        >>> stream = counts.changes().submit(mr.View("words"), state="state/")
        >>> written = counts.upto(stream.cut()).write_view("views/")
        >>> result = stream.drain()
        >>> mr.serve("views/", stream)["the"]
        15
    """
    folder = folder_of(path)
    if stream is None:
        return ServedView(folder)
    from mrcore.streaming.runner.handle import StreamHandle

    if not isinstance(stream, StreamHandle):
        raise UsageError(f"serve() got {stream!r}: pass the result of submit(mr.View('name'), state=...), or omit it")
    state = stream.begun_state()
    view = ServedView(folder)
    link = view.now().version.current.stream
    if link is None or os.fsencode(link.state) != state:
        raise UsageError(
            f"the view is linked to {'no' if link is None else 'another'} stream: {shown(folder)}: write the view "
            "with upto(stream.cut()).write_view(), or omit the stream"
        )
    return view


def folder_of(path: Path) -> bytes:
    """Returns the canonical path of a view's directory, by which its stream and its batch jobs identify it."""
    return os.path.realpath(os.fsencode(path_of(path)))
