"""Calls a :class:`mrcore.StreamSink`, for a stream or a batch job: closes it after an outage, and words its errors."""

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
    """A sink that is open or closed.

    Attributes:
        is_open: False: :meth:`open` must come before any other call.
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
            UsageError: the sink has returned something else.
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
            except Unavailable as error:  # which may be of a class of the user, and must not be wrapped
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
        """Closes the sink after an error, which one of ``close()`` must not hide."""
        with contextlib.suppress(Exception):
            self.close()


def _is_cursor(found: object) -> bool:
    if not isinstance(found, SinkCursor):
        return False
    return isinstance(found.epoch, int) and isinstance(found.checksum, str) and isinstance(found.rows, int | None)
