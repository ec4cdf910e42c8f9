"""Connects the coordinator in this process to a listening worker, and reconnects whenever the connection breaks."""

from __future__ import annotations

from mrcore.net.redialler import Redialler
from mrcore.wire.greetings import Role

TYPE_CHECKING = False
if TYPE_CHECKING:
    from mrcore.distributed.coordinator.server import ClusterServer
    from mrcore.errors import MrcoreError
    from mrcore.net.addresses import Address
    from mrcore.net.greeting import AuthenticatedConnection, PeerConnection
    from mrcore.net.tokens import TokenSource

_POLL_S = 0.25


class WorkerDialler:
    """Dials one worker on the server's event loop until closed. Any thread may create or close it.

    Args:
        server: the coordinator's server.
        tokens: supplies a token that the worker accepts.
        name: the worker's name.
        address: where the worker listens.
    """

    def __init__(self, server: ClusterServer, tokens: TokenSource, name: str, address: Address) -> None:
        self._server = server
        self._name = name
        self._connection: PeerConnection | None = None
        self._redialler = Redialler(
            server.loop, (address,), (Role.DRIVER, "driver"), tokens, self._connected, self._fail
        )
        server.loop.soon(lambda: server.loop.add(self))

    @property
    def is_connected(self) -> bool:
        """Whether the worker was connected at the last poll."""
        return self._connection is not None

    def close(self) -> None:
        """Stops dialling. An existing connection stays open until the worker exits."""
        self._server.loop.soon(self._close)

    def _close(self) -> None:
        self._server.loop.remove(self)
        self._redialler.close()

    def _connected(self, known: AuthenticatedConnection) -> None:
        """Hands a new connection to the coordinator, as if the worker had dialled it."""
        self._connection = known.connection
        self._server.admit(known._replace(peer=known.peer._replace(role=Role.WORKER, identity=self._name)))

    def _fail(self, error: MrcoreError) -> None:
        self._redialler.schedule_retry()

    # ---- on the loop: see mrcore.net.event_loop.LoopClient -----------------------------

    @property
    def timeout_s(self) -> float:
        """The number of seconds until the next poll."""
        timeout_s = self._redialler.timeout_s
        return _POLL_S if timeout_s is None else min(timeout_s, _POLL_S)

    def work(self, now_ns: int) -> None:
        """Detects a closed connection, and redials."""
        if self._connection is not None and self._connection.end is not None:
            self._connection = None
            self._redialler.schedule_retry()
        self._redialler.tick(now_ns)

    def leave(self, error: BaseException | None) -> None:
        """Does nothing, because the coordinator reports the end of its own thread."""
