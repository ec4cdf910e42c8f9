"""The end of a stream whose lines go to standard output, as those of ``tail -f`` do.

Printed lines cannot be taken back. So only the epoch is printed once more at which the process has died; see
:mod:`mrcore.streaming.sinks.noted_epoch`.
"""

from __future__ import annotations

import os
from typing import NamedTuple

from mrcore.runtime.sinks.single import print_file
from mrcore.storage.files import write_error
from mrcore.streaming.sinks.noted_epoch import NotedSink
from mrcore.streaming.sinks.staged_folder import remove_epoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Sequence

    from mrcore.storage.epoch_records import Output
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace

STDOUT = 1


class PrintedEnd(NamedTuple):
    """See :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`."""

    name: str = "standard output"
    paths: tuple[str, ...] = ()
    is_raw: bool = False  # a terminal gets control codes unescaped

    def open(self, place: SinkPlace) -> PrintedRows:
        rows = PrintedRows(place)
        rows.is_raw = self.is_raw
        return rows


class PrintedRows(NotedSink):
    """Prints the rows of epochs."""

    is_raw = False

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        """Prints the rows, unless that has happened before.

        Raises:
            BrokenPipeError: the reader has closed the pipe.
            OutputExistsError, DiskFullError: standard output takes no more.
        """
        if epoch > self._done.number:
            for output in outputs:
                self._print(os.path.join(self.staged, output.name.encode()))
            self._done.note(epoch)
        remove_epoch(self.staged, outputs)

    def _print(self, path: bytes) -> None:
        try:
            print_file(path, STDOUT, is_raw=self.is_raw)
        except BrokenPipeError:
            raise
        except OSError as error:
            raise write_error(b"standard output", error) from error
