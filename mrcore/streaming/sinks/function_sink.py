"""Implements :class:`mrcore.ForEachEpoch`, the sink that calls a user function for each epoch."""

from __future__ import annotations

from typing import Any

from mrcore.connectors.sinks import StreamSink

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from mrcore.connectors.epoch_rows import EpochRows


class EpochFunction(StreamSink):
    """Calls a user function with each epoch's number and rows.

    ``name`` omits the function's name, so that a stream can resume with a corrected function.
    """

    name = "ForEachEpoch()"
    cursor_kind = "none"

    def __init__(self, function: Callable[[int, Iterator[Any]], object]) -> None:
        self._function = function

    def open(self, stream_id: str) -> None:
        return None

    def commit(self, epoch: int, previous: int, rows: EpochRows) -> None:
        self._function(epoch, rows.dicts())
