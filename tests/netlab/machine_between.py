"""A machine of the lab that stands between two others, and passes on what they say."""

from __future__ import annotations

import contextlib
import socket
import threading

from mrcore.net.port_tls import dialler_context

TYPE_CHECKING = False
if TYPE_CHECKING:
    from lab_machine import Machine
    from network_lab import Lab

    from mrcore.net.certificates import Certificate


def catch(lab: Lab, address: str, machine: Machine, certificate: Certificate | None) -> threading.Thread:
    """Lets a new machine stand between a machine and an address, for the next connection.

    Args:
        lab: gets the new machine.
        address: whoever connects to it from ``machine`` gets the new machine.
        machine: is caught.
        certificate: with one, the new machine reads all that is said.

    Returns:
        The thread that passes it on. It ends with the connection.
    """
    host, _, port = address.rpartition(":")
    between = lab.add("between")
    machine.room.configure("ip", "route", "replace", host, "via", between.address)
    chain = f"type nat hook prerouting priority -100; ip daddr {host} tcp dport {port} redirect;"
    between.room.configure("nft", "-f", "-", said=f"table ip lab {{ chain caught {{ {chain} }}\n}}\n")
    with between.network():
        listening = socket.create_server((between.address, int(port)))
        far = socket.create_connection((host, int(port)))
    thread = threading.Thread(target=_stand_between, args=(listening, far, certificate))
    thread.start()
    return thread


def _stand_between(listening: socket.socket, far: socket.socket, certificate: Certificate | None) -> None:
    with listening:
        near, _ = listening.accept()
    if certificate is not None:
        near = certificate.context.wrap_socket(near, server_side=True)
        far = dialler_context().wrap_socket(far)
    back = threading.Thread(target=_pass_on, args=(far, near))
    back.start()
    _pass_on(near, far)
    back.join()
    near.close()
    far.close()


def _pass_on(source: socket.socket, target: socket.socket) -> None:
    """Passes on what one side says, until it ends."""
    with contextlib.suppress(OSError):
        while data := source.recv(1 << 16):
            target.sendall(data)
    for link in (source, target):
        with contextlib.suppress(OSError):
            link.shutdown(socket.SHUT_RDWR)
