"""The source for ``listen()``: a spool, the server that appends to it, and the partition that reads it."""

from __future__ import annotations

import contextlib
import os
from typing import Any

import msgspec

from mrcore.connectors.files.identity import Position
from mrcore.connectors.listen.server import Server
from mrcore.connectors.listen.spool import Spool
from mrcore.connectors.listen.spooled import SpooledLines
from mrcore.connectors.partitions import PartitionEnumerator
from mrcore.errors import UsageError

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from mrcore.connectors.listen.listener import Listener
    from mrcore.storage.epochs.epoch_records import PartitionCut, Snapshot


class ListeningEnumerator(PartitionEnumerator):
    """The :class:`mrcore.connectors.partitions.PartitionEnumerator` of ``listen()``. The spool is its only partition.

    Args:
        is_durable: whether to acknowledge lines only after fsync.
        state: the result of :meth:`state` in the previous run.

    Raises:
        UsageError, OutputExistsError, MrcoreError: the spool or the address cannot be opened.
    """

    def __init__(self, listener: Listener, *, is_durable: bool, state: bytes) -> None:
        ended = msgspec.msgpack.decode(state, type=Position) if state else None
        self._spool = Spool(listener.spool, listener.ending, listener.head, keeps=listener.keeps)
        try:
            self._server = Server(listener, self._spool, is_durable=is_durable)
        except BaseException:
            self._spool.close()
            raise
        self._lines = SpooledLines(self._spool, ended)
        self._is_found = False
        self._is_last = False
        self._wake_read_fd, self._wake_write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)

    def start(self, drain: Callable[[], None]) -> None:
        """Starts receiving lines."""
        self._server.start(lambda: self._lines.unread, self._on_data, drain)

    def counters(self) -> dict[str, int]:
        """Returns the nonzero counts of dropped lines and refused connections."""
        return {name: count for name, count in sorted(self._server.counters.items()) if count}

    def fileno(self) -> int:
        """Returns a descriptor that becomes readable when lines arrive."""
        return self._wake_read_fd

    def clear(self) -> bool:
        """Clears the pending events of :meth:`fileno`. Returns False, because no new partition can appear.

        Raises:
            MrcoreError: the server has failed.
        """
        with contextlib.suppress(BlockingIOError):
            os.read(self._wake_read_fd, 4096)
        self._server.check()
        return False

    def discover(self, now_s: float) -> list[str]:
        """Returns the partition's name on the first call, and again if an earlier run ended it and was then killed."""
        is_new = not self._is_found or (self._lines.ended is not None and not self._is_last)
        self._is_found = True
        return [self._lines.name] if is_new else []

    def hand_over(self, name: str, send: Callable[[Any], None], *, is_remote: bool) -> SpooledLines:
        """Returns the reader of the spool, which is the only partition."""
        self._is_found = True
        return self._lines

    def finish(self) -> None:
        """Spools the lines that were already sent, stops the server, and lets the partition end."""
        self._server.stop()
        self._server.check()
        self._lines.finish()
        self._is_last = True

    def check_cuts(self) -> None:
        raise UsageError("cut() is not supported for listen(): read the files that its keep= option retains")

    def state(self) -> bytes:
        """Returns the partition's end position, or ``b""`` if it has not ended and its read position suffices."""
        return b"" if self._lines.ended is None else msgspec.msgpack.encode(self._lines.ended)

    def sync(self) -> None:
        """Syncs the spool, so that every line that the stream may have read is durable."""
        self._spool.sync()

    def release(self, snapshot: Snapshot) -> None:
        """Deletes the parts of the spool that a checkpoint has made unnecessary."""
        for cut in snapshot.partitions:
            if cut.position:
                self._spool.release(msgspec.msgpack.decode(cut.position, type=Position).file.inode)

    def on_drained(self, cuts: Sequence[PartitionCut]) -> None:
        """Clears the spool after the stream was drained, so that another stream does not process its lines again."""
        self._spool.clear()

    def close(self) -> None:
        """Closes all connections and the spool."""
        self._server.stop()
        self._lines.close()
        self._spool.close()
        os.close(self._wake_read_fd)
        os.close(self._wake_write_fd)

    def _on_data(self) -> None:
        """Wakes the stream by making :meth:`fileno` readable."""
        with contextlib.suppress(BlockingIOError):
            os.write(self._wake_write_fd, b"!")
