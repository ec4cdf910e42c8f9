"""The file that a user names for the list of what a job left out."""

from __future__ import annotations

from mrcore.formats.codecs.compression import compressed
from mrcore.runtime.sinks.names import compression_of, single_sink
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.runtime.skipped import AllSkipped, Skipped
from mrcore.storage.intermediate.workdir import choose_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import TracebackType
    from typing import Any


class SkippedFile:
    """Replaces the file when the job is done; a context manager.

    Args:
        tmp: the user's folder for work files, if any.

    Attributes:
        sink: the place of the file.
    """

    def __init__(self, path: bytes, tmp: bytes | None) -> None:
        self._tmp = tmp
        self._compression = compression_of(path)
        self.sink = single_sink(path, overwrite=True, spelling=COMMAND._replace(output="--skipped", single=""))

    def __enter__(self) -> SkippedFile:
        self.sink.open(choose_tmp(self._tmp, small=True, option=COMMAND.tmp)[0]).remove()
        return self

    def write(self, rows: tuple[dict[str, Any], ...]) -> None:
        """Writes the list, which may be empty."""
        self.sink.write(compressed([Skipped(len(rows), rows).lines()], self._compression), len(rows))
        self.sink.commit({})
        self.sink.settle()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        try:
            if error is not None and isinstance(error.__cause__, AllSkipped):
                self.write(error.__cause__.skipped.rows)
        finally:
            self.sink.abandon()
