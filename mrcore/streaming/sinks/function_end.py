"""An end that calls a function of the user for each epoch.

The function gets an epoch once more if the process has died while it was at work; see
:mod:`mrcore.streaming.sinks.noted_epoch`.
"""

from __future__ import annotations

from typing import Any, NamedTuple

import msgspec

from mrcore.engine.python.user_code import UserErrors
from mrcore.engine.scan.row_reader import read_rows
from mrcore.formats.typed_text import parse_line
from mrcore.storage.outputs.partfile import lines_of_part
from mrcore.streaming.program import TYPED
from mrcore.streaming.sinks.noted_epoch import NotedSink

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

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

    def open(self, place: SinkPlace) -> NotedSink:
        def call(epoch: int, paths: list[bytes]) -> None:
            with UserErrors(lambda: f"epoch {epoch}, in ForEachEpoch()"):
                self.function(epoch, (row for path in paths for row in _elements(path, place.files)))

        return NotedSink(place, call)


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
