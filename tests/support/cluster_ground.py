"""A listener on loopback with tokens and a certificate, and those who dial it, in a loop that a test turns."""

from __future__ import annotations

import os
import socket
import time
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any

from poll_loop import PollLoop

from mrcore.errors import MrcoreError
from mrcore.net.addresses import Address, parse_addresses, resolve
from mrcore.net.certificates import Certificate, own_certificate
from mrcore.net.dialler import Dialler, dialler_greeting
from mrcore.net.greeting import AuthenticatedConnection, Exchange
from mrcore.net.listener import Listener, coordinator_greeting
from mrcore.net.tokens import TokenSource, make_file
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import TIMEOUT_NS

HERE = (Address("127.0.0.1", 0),)


class Ground:
    """What both sides need, and what became of them.

    Args:
        folder: for tokens and certificate.
        at: where to listen.
    """

    def __init__(self, folder: Path, at: Sequence[Address] = HERE) -> None:
        self.loop = PollLoop()
        self.token_file = os.fsencode(folder / "token")
        make_file(self.token_file, replace=False)
        self.tokens = TokenSource(self.token_file)
        self.certificate: Certificate = own_certificate(os.fsencode(folder))
        self.admitted: list[AuthenticatedConnection] = []
        self.connected: list[AuthenticatedConnection] = []
        self.errors: list[MrcoreError] = []
        self.notes: list[str] = []
        self._at = at
        self._diallers: list[Dialler] = []
        self._links: list[socket.socket] = []
        self.listener = self.listen()

    def listen(self, **options: Any) -> Listener:
        """Makes a listener like that of a coordinator."""
        begin = coordinator_greeting("the-cluster", self.tokens)
        return Listener(
            self._at, self.certificate, begin, self.loop.watch, self.admitted.append, self.notes.append, **options
        )

    def dial(
        self,
        role: Role = Role.WORKER,
        tokens: TokenSource | None = None,
        to: str = "",
        begin: Callable[[bytes, int], Exchange] | None = None,
        **options: Any,
    ) -> Dialler:
        """Dials the listener, or an address."""
        begin = begin or dialler_greeting(role, "somebody", tokens or self.tokens)
        endpoints = [one for each in parse_addresses(to or self.listener.addresses[0], 1) for one in resolve(each)]
        made = Dialler(endpoints, begin, self.loop.watch, self.connected.append, self.errors.append, **options)
        self._diallers.append(made)
        return made

    def unauthenticated_peer(self, said: bytes = b"", host: str = "127.0.0.1") -> socket.socket:
        """Connects without a dialler, from an address on loopback, and says something."""
        place = resolve(parse_addresses(self.listener.addresses[0], 1)[0])[0].place[:2]
        link = socket.create_connection(place, source_address=(host, 0))
        self._links.append(link)
        link.sendall(said)
        return link

    def time_is_up(self) -> None:
        """Lets the listener believe that all unauthenticated peers have had their time."""
        self.listener.tick(time.monotonic_ns() + TIMEOUT_NS)

    def close(self) -> None:
        """Ends everything; nothing may be watched after that."""
        self.listener.close()
        for dialler in self._diallers:
            dialler.close()
        for known in (*self.admitted, *self.connected):
            known.connection.abort()
        for link in self._links:
            link.close()
        assert not self.loop.handlers
