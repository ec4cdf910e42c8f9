"""An end that calls a function of the user for each epoch.

The function gets an epoch once more if the process has died while it was at work; see
:mod:`mrcore.streaming.sinks.noted_epoch`.
"""

from __future__ import annotations

import os
from typing import Any, NamedTuple

import msgspec

from mrcore.engine.python.user_code import UserErrors
from mrcore.engine.scan.row_reader import read_rows
from mrcore.formats.typed_text import parse_line
from mrcore.storage.partfile import lines_of_part
from mrcore.streaming.program import TYPED
from mrcore.streaming.sinks.noted_epoch import NotedSink
from mrcore.streaming.sinks.staged_folder import remove_epoch

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from mrcore.storage.epoch_records import Output
    from mrcore.streaming.program import Output as Files
    from mrcore.streaming.sinks.epoch_sinks import SinkPlace


class FunctionEnd(NamedTuple):
    """See :class:`mrcore.streaming.sinks.epoch_sinks.StreamEnd`.

    Attributes:
        function: takes the number of an epoch, and an iterator over its rows. Its name does not count, so that a stream
            can go on with one that was mended.
    """

    function: Callable[[int, Iterator[Any]], object]

    @property
    def name(self) -> str:
        return "ForEachEpoch()"

    @property
    def paths(self) -> tuple[str, ...]:
        return ()

    def open(self, place: SinkPlace) -> FunctionSink:
        return FunctionSink(self.function, place)


class FunctionSink(NotedSink):
    """Gives a function the rows of epochs."""

    def __init__(self, function: Callable[[int, Iterator[Any]], object], place: SinkPlace) -> None:
        super().__init__(place)
        self._function, self._files = function, place.files

    def publish(self, epoch: int, outputs: Sequence[Output], watermark: int) -> None:
        if epoch > self._done.number:
            paths = [os.path.join(self.staged, one.name.encode()) for one in outputs]
            with UserErrors(lambda: f"epoch {epoch}, in ForEachEpoch()"):
                self._function(epoch, (row for path in paths for row in _elements(path, self._files)))
            self._done.note(epoch)
        remove_epoch(self.staged, outputs)


def _elements(path: bytes, files: Files) -> Iterator[Any]:
    """Yields the elements of a file that an end has got, as :meth:`mrcore.Dataset.collect` has them."""
    if files.form == "csv":
        yield from read_rows(path, files.columns)
        return
    for line in lines_of_part(path):
        if files.form == "jsonl":
            yield msgspec.json.decode(line)
        elif files.form in ("pairs", "elements"):
            pair = parse_line(line, TYPED)
            yield pair if files.form == "pairs" else pair[0]
        else:
            word, _, number = line[:-1].rpartition(b"\t")
            yield word, int(number)
