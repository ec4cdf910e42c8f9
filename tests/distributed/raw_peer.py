"""A worker or driver that holds a token and says what it wants, without a look at the bounds of its messages."""

import hashlib
import os
import socket
import time

import msgspec

from mrcore.net.port_tls import dialler_context
from mrcore.net.process_clock import ProcessClock
from mrcore.wire.cluster_messages import FROM_COORDINATOR
from mrcore.wire.driver_messages import TO_DRIVER
from mrcore.wire.greetings import Role
from mrcore.wire.handshake import Handshake
from mrcore.wire.stamped_frames import StampedFrames


class RawPeer:
    """A connection that blocks, with the handshake behind it."""

    def __init__(self, cluster, role, name="w", clock=None):
        link = socket.create_connection(tuple(cluster.addresses[0]), timeout=10)
        self.link = dialler_context().wrap_socket(link)
        binding = hashlib.sha256(self.link.getpeercert(binary_form=True)).digest()
        token = cluster.tokens.for_dialler(role)
        end_ns = time.monotonic_ns() + 10**10
        greeting = Handshake(role, name, token, os.urandom(32), end_ns, binding=binding)
        step = greeting.handle_start(time.monotonic_ns())
        while step.peer is None:
            self.link.sendall(step.send)
            step = greeting.handle_bytes(self.link.recv(1 << 16), time.monotonic_ns())
        self._codec = FROM_COORDINATOR if role is Role.WORKER else TO_DRIVER
        self._frames = StampedFrames(clock or ProcessClock())
        self._unread = list(self._frames.feed(step.rest))
        cluster.peers.append(self.link)

    def say(self, *messages):
        """Sends messages in one piece."""
        self.link.sendall(b"".join([self._frames.encode(msgspec.msgpack.encode(message)) for message in messages]))

    def next(self):
        """Returns the next message; None at the end of the connection."""
        while not self._unread:
            try:
                data = self.link.recv(1 << 16)
            except ConnectionError:
                return None
            if not data:
                return None
            self._unread += self._frames.feed(data)
        return self._codec.decode(self._unread.pop(0))
