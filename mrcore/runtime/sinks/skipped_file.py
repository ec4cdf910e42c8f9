"""Writes the rows that a job skipped to the file named by ``--skipped``."""

from __future__ import annotations

import os

from mrcore.errors import OutputExistsError, shown
from mrcore.formats.codecs.compression import compressed
from mrcore.formats.codecs.decompression import open_start
from mrcore.formats.discovery.inputs import find_inputs
from mrcore.formats.json.json_documents import read_up_to
from mrcore.runtime.sinks.names import compression_of, single_sink
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.runtime.skipped import AllSkipped, Skipped
from mrcore.storage.intermediate.workdir import choose_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import TracebackType
    from typing import Any

_START_BYTES = 16 << 10  # more than the path and the position that precede the first reason


class SkippedFile:
    """A context manager that replaces the ``--skipped`` file when the job is done.

    Args:
        overwrite: whether the job may replace its outputs. Otherwise only an earlier list is replaced.
        tmp: the directory that the user chose for temporary files, if any.

    Attributes:
        sink: the sink that writes the file.
    """

    def __init__(self, path: bytes, tmp: bytes | None, *, overwrite: bool) -> None:
        if not overwrite and _has_other_content(path):
            remedy = "choose another file for --skipped (skipped=)"
            raise OutputExistsError(f"the file is not a list of skipped rows: {shown(path)}: {remedy}")
        self._tmp = tmp
        self._compression = compression_of(path)
        self.sink = single_sink(path, overwrite=True, spelling=COMMAND._replace(output="--skipped", single=""))

    def __enter__(self) -> SkippedFile:
        self.sink.open(choose_tmp(self._tmp, small=True, option=COMMAND.tmp)[0]).remove()
        return self

    def write(self, rows: tuple[dict[str, Any], ...]) -> None:
        """Writes the skipped rows as JSON Lines and commits the file, even if there are none."""
        self.sink.write(compressed([Skipped(len(rows), rows).lines()], self._compression), len(rows))
        self.sink.commit({})
        self.sink.settle()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        try:
            if error is not None and isinstance(error.__cause__, AllSkipped):
                self.write(error.__cause__.skipped.rows)
        finally:
            self.sink.abandon()


def _has_other_content(path: bytes) -> bool:
    """Whether a path is a local file that is neither empty nor begins with the entry of a skipped row."""
    if not os.path.isfile(path) or path.startswith((b"/dev/", b"/proc/")):  # a descriptor is not replaced
        return False
    (source,) = find_inputs([path], raw=not compression_of(path))
    with open_start(source, _START_BYTES) as read:
        start = read_up_to(read, _START_BYTES)
    return bool(start) and not (start.startswith(b'{"') and b'"reason":' in start)
