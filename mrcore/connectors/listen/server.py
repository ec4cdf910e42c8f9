"""Receives lines from senders in a background thread, and appends them to the spool.

A line is accepted once it is in the spool. While the stream lags too far or the disk is full, the server stops reading,
which applies backpressure to the senders.
"""

from __future__ import annotations

import collections
import math
import os
import selectors
import sys
import threading
import time

from mrcore.connectors.listen.addresses import open_socket
from mrcore.connectors.listen.connections import Connection, Refused
from mrcore.connectors.listen.spool_senders import SENDERS_MAX, Senders
from mrcore.errors import DiskFullError, shown
from mrcore.net.addresses import LISTEN_BACKLOG
from mrcore.net.thread_pool import ThreadPool
from mrcore.storage.inputs import standard_input

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from concurrent.futures import Future

    from mrcore.connectors.listen.listener import Listener
    from mrcore.connectors.listen.spool import Spool

PIECE_BYTES = 256 << 10
TICK_S = 0.1
THROTTLED_POLL_S = 0.005
DISK_FULL_RETRY_S = 1.0
"""The poll intervals: normally, during throttling or backpressure, and while the disk is full."""
SHUTDOWN_READ_BYTES_MAX = 8 << 20
"""How much more is read from a connection at shutdown. It exceeds the amount that the system can have buffered."""


class Server:
    """Receives lines into a spool. It listens as soon as it is created, and reads after :meth:`start`.

    Args:
        spool: the spool for the lines. This server must be its only writer.
        is_durable: whether to acknowledge lines only after fsync.

    Attributes:
        counters: the counts of dropped input: ``lines_refused``, ``lines_cut_off`` and ``connections_refused``.

    Raises:
        UsageError, MrcoreError: see :func:`mrcore.connectors.listen.addresses.open_socket`.
    """

    def __init__(self, listener: Listener, spool: Spool, *, is_durable: bool) -> None:
        self._listener = listener
        self._spool = spool
        self._is_durable = is_durable
        self.counters: collections.Counter[str] = collections.Counter()
        self._stopping = threading.Event()
        self._is_disk_full = False
        self._is_stopped = False
        self._connections: dict[int, Connection] = {}
        self._last_accepts = 0  # accept attempts since the shutdown began
        self._throttled: dict[int, float] = {}  # by descriptor: when reading may resume
        self._selector = selectors.PollSelector()  # unlike epoll, poll also accepts regular files
        self._senders = Senders(spool)  # before listening, because senders treat an open address as ready
        try:
            self._listening = None if listener.address == "-" else open_socket(listener.address, anyone=listener.anyone)
        except BaseException:
            self._senders.close()
            raise
        if self._listening is not None:
            self._listening.socket.setblocking(False)
            self._selector.register(self._listening.socket, selectors.EVENT_READ)
            if self._listening.is_open or self._listening.address != listener.address:
                warning = (
                    ": anyone who can reach this address can send to the stream" if self._listening.is_open else ""
                )
                _log(f"listening at {self._listening.address}{warning}")
        self._thread = ThreadPool(1, "mrcore-listening")
        self._run: Future[None] | None = None

    def start(self, unread: Callable[[], int], on_data: Callable[[], None], on_end: Callable[[], None]) -> None:
        """Starts the thread that reads from the connections.

        Args:
            unread: returns how many bytes of the spool the stream has not read.
            on_data: called when there are new lines, and when the thread ends or fails.
            on_end: called at the end of standard input.
        """
        self._unread = unread
        self._on_data = on_data
        self._on_end = on_end
        if self._listening is None:
            self._add(Connection(standard_input.descriptor(), self._listener))
        self._run = self._thread.submit(self._serve)
        self._run.add_done_callback(lambda _: on_data())

    def check(self) -> None:
        """Raises the error of the server's thread, if it has failed."""
        if self._run is not None and self._run.done():
            self._run.result()

    def stop(self) -> None:
        """Reads the data that was already sent, and closes all connections. A second call does nothing."""
        if self._is_stopped:
            return
        self._is_stopped = True
        self._stopping.set()
        self._thread.shutdown()
        for connection in tuple(self._connections.values()):
            self._close_connection(connection)
        if self._listening is not None:
            self._listening.close()
        self._senders.close()
        self._selector.close()

    # ---- the thread ---------------------------------------------------------------------------------

    def _serve(self) -> None:
        """Runs the server's event loop until it is stopped, and then reads the data that was already sent."""
        while not self._stopping.is_set():
            if self._unread() < self._listener.unread_bytes:
                self._poll(THROTTLED_POLL_S if self._throttled else TICK_S)
            else:
                self._stopping.wait(THROTTLED_POLL_S)
                for connection in self._connections.values():  # time under backpressure does not count as idle time
                    connection.last_received_s = time.monotonic()
            self._close_idle_connections()
        self._resume_throttled(math.inf)
        while not self._is_disk_full and self._poll(0):
            pass

    def _poll(self, timeout_s: float) -> bool:
        """Waits for ready sockets, and accepts or reads from them. Returns whether any was ready."""
        ready = self._selector.select(timeout_s)
        for key, _ in ready:
            connection = self._connections.get(key.fd)
            if key.data is None:
                self._accept()
            elif connection is not None and connection is key.data:  # otherwise it was closed earlier in this loop
                self._read(connection)
        return bool(ready)

    def _close_idle_connections(self) -> None:
        """Closes idle connections. Also resumes throttled connections and sends pending acknowledgements."""
        now_s = time.monotonic()
        self._resume_throttled(now_s)
        for connection in tuple(self._connections.values()):
            connection.flush()
            if now_s - connection.last_received_s > self._listener.silence_s and not connection.is_standard_input:
                self._close_connection(connection, "idle timeout")

    def _resume_throttled(self, now_s: float) -> None:
        """Resumes reading from the connections whose rate-limit pause has ended."""
        for fd in [fd for fd, until_s in self._throttled.items() if until_s <= now_s]:
            del self._throttled[fd]
            self._selector.register(fd, selectors.EVENT_READ, self._connections[fd])

    def _accept(self) -> None:
        """Accepts one connection, or rejects it at the connection limit. At shutdown, only the backlog is accepted."""
        assert self._listening is not None
        if self._stopping.is_set():
            self._last_accepts += 1
            if self._last_accepts > 2 * LISTEN_BACKLOG:  # the kernel queues a few more than the requested backlog
                self._selector.unregister(self._listening.socket)
                return
        try:
            client_socket, _ = self._listening.socket.accept()
        except OSError:  # the client has disconnected, or no descriptor is left
            self._stopping.wait(THROTTLED_POLL_S)
            return
        client_socket.setblocking(False)
        connection = Connection(client_socket.fileno(), self._listener, client_socket)
        if len(self._connections) >= self._listener.connections:
            self.counters["connections_refused"] += 1
            connection.close("too many connections")
            return
        self._add(connection)

    def _add(self, connection: Connection) -> None:
        self._connections[connection.fd] = connection
        self._selector.register(connection.fd, selectors.EVENT_READ, connection)

    def _close_connection(self, connection: Connection, reason: str = "") -> None:
        if self._throttled.pop(connection.fd, None) is None:
            self._selector.unregister(connection.fd)
        del self._connections[connection.fd]
        self.counters["lines_cut_off"] += connection.lines.has_partial_line
        connection.close(reason)

    def _read(self, connection: Connection) -> None:
        """Reads one block from a connection, spools its complete lines, and applies the rate limit."""
        try:
            data = os.read(connection.fd, min(PIECE_BYTES, self._listener.line_bytes))
        except BlockingIOError:
            return
        except OSError:  # the connection broke
            data = b""
        if not data:
            self._close_connection(connection)
            if connection.is_standard_input:
                self._on_end()
            return
        until_s = connection.record_received(len(data))
        pieces = connection.lines.feed(data)
        try:
            if connection.parse_handshake(pieces):
                self._resume(connection)
            elif pieces:
                self._spool_lines(connection, pieces)
        except Refused as refusal:
            self.counters["connections_refused"] += 1
            self._close_connection(connection, str(refusal))
            return
        if self._stopping.is_set():
            connection.bytes_since_stop += len(data)
            if connection.bytes_since_stop >= SHUTDOWN_READ_BYTES_MAX:
                self._close_connection(connection)
        elif until_s > time.monotonic():
            self._selector.unregister(connection.fd)
            self._throttled[connection.fd] = until_s

    # ---- lines --------------------------------------------------------------------------------------

    def _resume(self, connection: Connection) -> None:
        """Sends a resuming sender its number of accepted lines, and closes its older, broken connection."""
        line_counts = self._senders.lines
        if connection.sender not in line_counts and len(line_counts) >= SENDERS_MAX:
            raise Refused(
                f"the stream cannot track more than {SENDERS_MAX:,} senders: reuse the name of a sender that has "
                "finished"
            )
        for other in tuple(self._connections.values()):
            if other.sender == connection.sender and other is not connection:
                self._close_connection(other, "another connection has the same name")
        connection.answer(line_counts.get(connection.sender, 0))

    def _spool_lines(self, connection: Connection, pieces: list[bytes | None]) -> None:
        """Appends blocks of lines to the spool, and acknowledges them to a named sender. None is a dropped line."""
        for piece in pieces:
            self.counters["lines_refused"] += piece is None
            if (piece or connection.sender) and not self._append(connection.sender, piece or b""):
                return
        if connection.sender:
            if self._is_durable:
                self._spool.sync()
            connection.answer(self._senders.lines[connection.sender])
        self._on_data()

    def _append(self, sender: str, lines: bytes) -> bool:
        """Appends lines to the spool, waiting while the disk is full. Empty ``lines`` records one dropped line.

        Returns False if the stream stops while the disk is full.
        """
        rest = memoryview(lines)
        is_logged = False
        has_warned = False
        while not self._is_disk_full:
            count = 0
            try:
                if not is_logged:
                    self._spool.rotate_if_due()
                    self._log_append(sender, lines)
                    is_logged = True
                if not rest or (count := self._spool.append(rest)) == len(rest):
                    return True
            except DiskFullError:
                pass
            rest = rest[count:]
            if not count:
                if not has_warned:
                    _log(f"no space for incoming data: {shown(self._spool.path)}: senders wait until space is free")
                has_warned = True
                if self._stopping.wait(DISK_FULL_RETRY_S):
                    self._is_disk_full = True
                    self._spool.truncate_partial_line()
        return False

    def _log_append(self, sender: str, lines: bytes) -> None:
        """Records a named sender's lines in the write-ahead log of senders, before they are appended to the spool."""
        if sender:
            self._senders.log_append(sender, lines.count(b"\n") or 1, len(lines))
            if self._is_durable:
                self._senders.sync()


def _log(text: str) -> None:
    print(f"mrcore: log: {shown(text)}", file=sys.stderr, flush=True)
