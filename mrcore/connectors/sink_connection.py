"""Wraps the calls to a :class:`mrcore.StreamSink`: closes it after an outage, and adds context to its errors."""

from __future__ import annotations

import contextlib
from typing import TypeVar

from mrcore.connectors.sinks import SinkCursor
from mrcore.engine.python.user_code import UserErrors
from mrcore.errors import Unavailable, UsageError, shown

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable

    from mrcore.connectors.sinks import SinkContext, StreamSink

T = TypeVar("T")


class SinkConnection:
    """Calls the methods of a sink for a stream or batch job, and tracks whether the sink is open.

    Attributes:
        is_open: whether the sink is open. If not, :meth:`open` must precede any other call.
    """

    def __init__(self, sink: StreamSink, stream_id: str, context: SinkContext) -> None:
        self.sink = sink
        self.stream_id = stream_id
        self.is_open = False
        self._context = context
        self.call("setup()", lambda: sink.setup(context))

    def open(self) -> SinkCursor | None:
        """Opens the sink, and returns its cursor.

        Raises:
            UsageError: the sink returned neither a valid cursor nor None.
        """
        self._context.check_held()
        self.is_open = True
        cursor = self.call("open()", lambda: self.sink.open(self.stream_id))
        if cursor is not None and not _is_cursor(cursor):
            remedy = "return mr.SinkCursor(epoch, checksum) with an int and a str, or None"
            raise UsageError(f"open() returned {cursor!r}: {shown(self.sink.name)}: {remedy}")
        return cursor

    def call(self, where: str, method: Callable[[], T]) -> T:
        """Returns the result of a method of the sink. If that raises :class:`mrcore.Unavailable`, closes the sink."""
        with UserErrors(lambda: f"{where}, in {self.sink.name}"):
            try:
                return method()
            except Unavailable as error:  # it may be a user's subclass, which UserErrors must not wrap
                outage = error
        self.abandon()
        raise outage

    def close(self) -> None:
        """Closes the sink if it is open."""
        if self.is_open:
            self.is_open = False
            with UserErrors(lambda: f"close(), in {self.sink.name}"), contextlib.suppress(Unavailable):
                self.sink.close()

    def abandon(self) -> None:
        """Closes the sink after an error, ignoring errors from ``close()`` so that they do not hide the original."""
        with contextlib.suppress(Exception):
            self.close()


def _is_cursor(value: object) -> bool:
    if not isinstance(value, SinkCursor):
        return False
    return isinstance(value.epoch, int) and isinstance(value.checksum, str) and isinstance(value.rows, int | None)
