"""The file that a user names for the list of what a job left out."""

from __future__ import annotations

from mrcore.runtime.sinks.names import compression_of, single_sink
from mrcore.runtime.sinks.spelling import COMMAND
from mrcore.runtime.skipped import Skipped
from mrcore.storage.workdir import choose_tmp

TYPE_CHECKING = False
if TYPE_CHECKING:
    from types import TracebackType
    from typing import Any

    from mrcore.plan.options import Options


class SkippedFile:
    """Replaces the file when the job is done; a context manager. Without a name in the options it does nothing.

    Attributes:
        sink: the place of the file.
    """

    def __init__(self, options: Options) -> None:
        self._tmp = options.tmp
        path, spelling = options.skipped, COMMAND._replace(output="--skipped", single="")
        self._compression = "" if path is None else compression_of(path)
        self.sink = None if path is None else single_sink(path, overwrite=True, spelling=spelling)

    def __enter__(self) -> SkippedFile:
        if self.sink is not None:
            self.sink.open(choose_tmp(self._tmp, small=True, option=COMMAND.tmp)[0]).remove()
        return self

    def write(self, rows: tuple[dict[str, Any], ...]) -> None:
        """Writes the list, which may be empty."""
        if self.sink is not None:
            from mrcore.formats.compression import compressed

            self.sink.write(compressed([Skipped(len(rows), rows).lines()], self._compression), len(rows))
            self.sink.commit({})
            self.sink.settle()

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None) -> None:
        if self.sink is not None:
            self.sink.abandon()
