"""Two machines that connect: both prove who they are, over TLS, and nobody gets in between."""

import os
import select
import socket

import pytest
from cluster_ground import HERE, Ground

from mrcore.errors import AuthenticationError, MrcoreError, ProtocolError, UsageError
from mrcore.net import listener as listening
from mrcore.net.addresses import Address
from mrcore.net.certificates import own_certificate
from mrcore.net.listener import Listener
from mrcore.net.port_tls import dialler_context
from mrcore.net.tls import TlsFilter, parse_pin
from mrcore.net.tokens import TokenSource, make_file
from mrcore.wire.greetings import UNBOUND, Role
from mrcore.wire.handshake import Handshake
from mrcore.wire.handshake_table import State
from tests.net.ports import reserved_port

LARGE = bytes(range(256)) * 12_000


@pytest.fixture
def ground(tmp_path):
    made = Ground(tmp_path)
    yield made
    made.close()


def other_tokens(folder):
    path = os.fsencode(folder / "others")
    make_file(path, replace=False)
    return TokenSource(path)


def test_both_sides_authenticate_and_exchange_messages(ground):
    for role in (Role.WORKER, Role.DRIVER):
        ground.dial(role)
        ground.loop.until(lambda: ground.admitted and ground.connected)
        here = ground.admitted.pop()
        there = ground.connected.pop()
        assert (here.peer.role, here.peer.identity, there.peer.identity) == (role, "somebody", "the-cluster")
        assert here.connection.binding == there.connection.binding == ground.certificate.binding
        for one, other in ((here.connection, there.connection), (there.connection, here.connection)):
            check_large(ground.loop, one, other)
        here.connection.close()
        there.connection.close()
    assert ground.notes == []


def check_large(loop, sender, receiver):
    heard = bytearray()

    def hear(mask):
        while mask & select.POLLIN and (data := receiver.receive()):
            heard.extend(data)

    loop.watch(sender.fd, select.POLLIN, lambda mask: sender.on_writable())
    loop.watch(receiver.fd, select.POLLIN, hear)
    sender.send(LARGE)
    sender.send(b"end")
    loop.until(lambda: len(heard) == len(LARGE) + 3)
    assert heard == LARGE + b"end"


def test_a_wrong_token_and_a_token_removed_from_the_file_are_refused(ground, tmp_path):
    ground.dial(tokens=other_tokens(tmp_path))
    ground.loop.until(lambda: ground.errors and ground.notes)
    error = ground.errors.pop()
    assert type(error) is AuthenticationError
    assert f"{ground.listener.addresses[0]}: the coordinator the-cluster refused our token" in str(error)
    assert "the worker somebody has a different token" in ground.notes[0]

    (tmp_path / "old").write_bytes((tmp_path / "token").read_bytes())
    (tmp_path / "old").chmod(0o600)
    old = TokenSource(os.fsencode(tmp_path / "old"))
    make_file(ground.token_file, replace=True)
    ground.dial(tokens=old)
    ground.loop.until(lambda: ground.connected)
    ground.dial(Role.DRIVER, old)  # whose token is replaced at once
    ground.loop.until(lambda: ground.errors.pop() if ground.errors else None)
    make_file(ground.token_file, replace=True)
    ground.dial(tokens=old)
    ground.loop.until(lambda: ground.errors)


def test_a_man_in_the_middle_gets_no_valid_proof(tmp_path):
    """He ends the TLS of both, so each side has another certificate in its proofs."""
    true, false = (own_certificate(os.fsencode(tmp_path / name)) for name in ("true", "false"))
    worker_tls = TlsFilter(dialler_context())
    relay_in = TlsFilter(false.context, false.binding)
    relay_out = TlsFilter(dialler_context())
    coordinator_tls = TlsFilter(true.context, true.binding)
    for _ in range(3):
        for one, other in ((worker_tls, relay_in), (relay_out, coordinator_tls)):
            assert other.decrypt(one.take()) == one.decrypt(other.take()) == b""
    assert worker_tls.binding == false.binding != coordinator_tls.binding

    token = b"the token that both have"
    worker = Handshake(Role.WORKER, "w", token, b"w" * 32, 9, binding=worker_tls.binding)
    coordinator = Handshake(Role.COORDINATOR, "c", token, b"c" * 32, 9, binding=coordinator_tls.binding)

    def carry(said, way):
        for near, far in way:
            near.encrypt(said)
            said = far.decrypt(near.take())
        return said

    there = ((worker_tls, relay_in), (relay_out, coordinator_tls))
    back = ((coordinator_tls, relay_out), (relay_in, worker_tls))
    said = worker.handle_start(0).send
    for _ in range(2):
        answer = coordinator.handle_bytes(carry(said, there), 0)
        told = worker.handle_bytes(carry(answer.send, back), 0)
        said = told.send
    assert worker.state is coordinator.state is State.REFUSED
    assert "has a different token" in str(answer.error)
    assert "refused our token" in str(told.error)


def test_a_pin_accepts_only_its_certificate(ground):
    pin = parse_pin(ground.certificate.pin)
    assert pin == parse_pin("SHA256:" + ground.certificate.binding.hex(":").upper()) == ground.certificate.binding
    ground.dial(pin=pin)
    ground.loop.until(lambda: ground.connected)
    ground.dial(pin=UNBOUND)
    ground.loop.until(lambda: ground.errors)
    assert "does not match --pin" in str(ground.errors[0])
    with pytest.raises(UsageError, match="invalid certificate pin 'sha256:77': write"):
        parse_pin("sha256:77")


def test_addresses_are_tried_in_turn_and_the_most_useful_error_is_reported(ground, tmp_path):
    closed = f"127.0.0.1:{reserved_port()}"
    ground.dial(to=f"{closed},{ground.listener.addresses[0]}")
    ground.loop.until(lambda: ground.connected)
    ground.dial(to=closed)
    ground.loop.until(lambda: ground.errors)
    assert str(ground.errors.pop()).startswith(f"cannot connect: {closed}: connection refused: check the address")
    ground.dial(to=f"{ground.listener.addresses[0]},{closed}", tokens=other_tokens(tmp_path))
    ground.loop.until(lambda: ground.errors)
    assert type(ground.errors[0]) is AuthenticationError


def test_a_silent_peer_times_out(ground):
    with socket.create_server(("127.0.0.1", 0)) as silent:
        port = silent.getsockname()[1]
        dialler = ground.dial(to=f"127.0.0.1:{port}")
        ground.loop.turn(1000)
        assert 5 < dialler.timeout_s <= 10, "TCP has connected"
        dialler.tick(dialler._deadline_ns)
    assert f"127.0.0.1:{port}: the coordinator did not authenticate in time" in str(ground.errors[0])
    assert type(ground.errors[0]) is AuthenticationError  # the history and the service store this name
    assert dialler.timeout_s is None


def test_a_peer_with_another_protocol_is_named(ground):
    with socket.create_server(("127.0.0.1", 0)) as other:
        ground.dial(to=f"127.0.0.1:{other.getsockname()[1]}")
        link, _ = other.accept()
        link.sendall(b"SSH-2.0-OpenSSH_9.2\r\n")
        ground.loop.until(lambda: ground.errors)
        link.close()
    assert type(ground.errors[0]) is ProtocolError
    assert "TLS 1.3 handshake failed" in str(ground.errors[0])


def test_other_machines_need_tls(ground):
    everywhere = (Address("0.0.0.0", 0),)
    rest = (lambda binding, deadline_ns: None, ground.loop.watch, None, None)
    with pytest.raises(UsageError, match=r"other machines can reach 0\.0\.0\.0:0 without TLS"):
        Listener(everywhere, None, *rest)
    local = Listener(HERE, None, *rest)
    assert "without TLS: traffic can be read on the network" in local.notes[0]
    local.close()
    assert ground.certificate.pin in ground.listener.notes[0]


def test_a_second_worker_serves_its_data_at_the_next_free_port(ground, monkeypatch):
    taken = int(ground.listener.addresses[0].rpartition(":")[2])
    rest = (ground.certificate, None, ground.loop.watch, None, None)
    with pytest.raises(MrcoreError, match=f"cannot listen: 127.0.0.1:{taken}: the address is in use"):
        Listener([Address("127.0.0.1", taken)], *rest)
    monkeypatch.setattr(listening, "DATA_PORT", taken)
    second = Listener([Address("127.0.0.1", taken)], *rest)
    assert int(second.addresses[0].rpartition(":")[2]) > taken
    second.close()
