"""Writes the rows that a job skipped to the file named by ``--skipped``."""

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
    """A context manager that replaces the ``--skipped`` file when the job is done.

    Args:
        tmp: the directory that the user chose for temporary files, if any.

    Attributes:
        sink: the sink that writes the file.
    """

    def __init__(self, path: bytes, tmp: bytes | None) -> None:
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
