"""A simulated peer that connects to the coordinator but cannot authenticate.

Each peer connects once, and sends random bytes, a wrong token, an endless frame, or nothing. The coordinator must close
the connection and be otherwise unaffected.
"""

from __future__ import annotations

import struct
from typing import TYPE_CHECKING

from mrcore.wire.greetings import MAGIC, Role
from mrcore.wire.handshake import TIMEOUT_NS, Handshake

if TYPE_CHECKING:
    import random

    from mrcore.testing.world.connection import End
    from mrcore.testing.world.world import World

NODE = "stranger"
"""The peer's name in the traces and counters of ``mrcore simulate``. Changing it would change each seed's digest."""
KINDS = ("noise", "wrong_token", "endless_frame", "silence")
"""The kinds of such peers, each counted as ``NODE.KIND``."""


class UnauthenticatedPeer:
    """Connects to the coordinator and misbehaves in one randomly chosen way."""

    def __init__(self, world: World, coordinator: str, rng: random.Random) -> None:
        self._world = world
        self._rng = rng
        self._kind = rng.choice(KINDS)
        world.coverage.add(f"{NODE}.{self._kind}")
        now_ns = world.clock.now_ns
        nonce = rng.randbytes(32)
        role = Role.DRIVER if nonce[0] & 1 else Role.WORKER
        self._handshake = Handshake(role, NODE, b"not the token of the cluster", nonce, now_ns + TIMEOUT_NS)
        world.network.connect(NODE, coordinator, self)

    def on_connected(self, end: End) -> None:
        """Sends random bytes, the header of an endless frame, or a greeting with a wrong token; or stays silent."""
        if self._kind == "noise":
            end.send(self._rng.randbytes(self._rng.randrange(1, 400)))
        elif self._kind == "endless_frame":
            end.send(MAGIC + struct.pack("<I", (1 << 32) - 1))
        elif self._kind == "wrong_token":
            end.send(self._handshake.handle_start(self._world.clock.now_ns).send)

    def on_bytes(self, end: End, data: bytes) -> None:
        """Continues a handshake with a wrong token, and checks that the coordinator does not accept it."""
        if self._kind == "wrong_token":
            step = self._handshake.handle_bytes(data, self._world.clock.now_ns)
            assert step.peer is None, "the coordinator accepted an unauthenticated peer as a worker"
            if step.send and end.open:
                end.send(step.send)

    def on_closed(self, end: End, why: str) -> None:
        """Does nothing, because the coordinator is expected to close the connection."""
