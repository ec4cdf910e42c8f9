"""The source of a stream that listens: a spool, what appends to it, and what reads it."""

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
    """One partition; see :class:`mrcore.connectors.partitions.PartitionEnumerator`.

    Args:
        is_durable: see :class:`mrcore.connectors.listen.server.Server`.
        state: what :meth:`state` returned in the stream's last life.

    Raises:
        UsageError, OutputExistsError, MrcoreError: the spool or the address cannot be had.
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
        self._woken, self._wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)

    def start(self, drain: Callable[[], None]) -> None:
        """Begins to take lines."""
        self._server.start(lambda: self._lines.unread, self._has_come, drain)

    def counters(self) -> dict[str, int]:
        """Returns what was left out."""
        return {name: count for name, count in sorted(self._server.counters.items()) if count}

    def fileno(self) -> int:
        """Returns a descriptor that can be read when lines have come."""
        return self._woken

    def clear(self) -> bool:
        """Makes :meth:`fileno` wait for more lines.

        Raises:
            MrcoreError: nothing more can be taken.
        """
        with contextlib.suppress(BlockingIOError):
            os.read(self._woken, 4096)
        self._server.check()
        return False

    def look(self, now_s: float) -> list[str]:
        """Returns the partition: once, and again if an earlier run was killed behind its end."""
        is_new = not self._is_found or (self._lines.ended is not None and not self._is_last)
        self._is_found = True
        return [self._lines.name] if is_new else []

    def hand_over(self, name: str, send: Callable[[Any], None], *, is_remote: bool) -> SpooledLines:
        """Returns the partition."""
        self._is_found = True
        return self._lines

    def finish(self) -> None:
        """Takes what was sent already, and nothing more."""
        self._server.stop()
        self._server.check()
        self._lines.finish()
        self._is_last = True

    def check_cuts(self) -> None:
        raise UsageError("cut() is not supported for listen(): read the files that its keep= option retains")

    def state(self) -> bytes:
        """Returns where the partition has ended, if it has. Else its position says all."""
        return b"" if self._lines.ended is None else msgspec.msgpack.encode(self._lines.ended)

    def sync(self) -> None:
        """Makes durable what the stream may have read."""
        self._spool.sync()

    def release(self, snapshot: Snapshot) -> None:
        """Removes what is not read again after a snapshot."""
        for cut in snapshot.partitions:
            if cut.position:
                self._spool.release(msgspec.msgpack.decode(cut.position, type=Position).file.inode)

    def forget(self, cuts: Sequence[PartitionCut]) -> None:
        """Removes everything, because the stream was drained of it: another one would count it again."""
        self._spool.clear()

    def close(self) -> None:
        """Ends all connections, and closes the spool."""
        self._server.stop()
        self._lines.close()
        self._spool.close()
        os.close(self._woken)
        os.close(self._wake)

    def _has_come(self) -> None:
        with contextlib.suppress(BlockingIOError):
            os.write(self._wake, b"!")
