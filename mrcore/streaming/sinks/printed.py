"""The sink that prints a stream's lines to standard output, like ``tail -f``.

Printed lines cannot be retracted, so after a crash only the interrupted epoch is printed again; see
:mod:`mrcore.streaming.sinks.noted_epoch`.
"""

from __future__ import annotations

from typing import NamedTuple

from mrcore.runtime.sinks.single import print_file
from mrcore.storage.filesystem.files import write_error
from mrcore.streaming.sinks.end_traits import EndTraits
from mrcore.streaming.sinks.noted_epoch import AtLeastOnceSink

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.streaming.sinks.epoch_sinks import EpochSinkContext

STDOUT = 1


class PrintedEnd(NamedTuple):
    """Describes standard output as a :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`."""

    name: str = "standard output"
    paths: tuple[str, ...] = ()
    is_raw: bool = False  # whether control codes reach a terminal unescaped

    @property
    def traits(self) -> EndTraits:
        return EndTraits()

    def open(self, place: EpochSinkContext) -> AtLeastOnceSink:
        sink: AtLeastOnceSink = AtLeastOnceSink(place, lambda epoch, outputs: self._print(sink.paths_of(outputs)))
        return sink

    def _print(self, paths: list[bytes]) -> None:
        """Prints the rows of an epoch.

        Raises:
            BrokenPipeError: the reader has closed the pipe.
            OutputExistsError, DiskFullError: standard output cannot be written.
        """
        try:
            for path in paths:
                print_file(path, STDOUT, is_raw=self.is_raw)
        except BrokenPipeError:
            raise
        except OSError as error:
            raise write_error(b"standard output", error) from error
