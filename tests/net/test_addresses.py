"""Addresses as users write them, and where they lead."""

import contextlib
import socket

import pytest
from each import each

from mrcore.errors import UsageError
from mrcore.net.addresses import Endpoint, listen_at, parse_addresses, resolve
from tests.net.ports import reserved_port


@each(
    ("text", "read"),
    [
        ("db1", "db1:7461"),
        ("db1.example.org:80", "db1.example.org:80"),
        ("10.0.0.7:0", "10.0.0.7:0"),
        ("[::1]:9", "[::1]:9"),
        ("[fe80::1%eth0]", "[fe80::1%eth0]:7461"),
        ("::1", "[::1]:7461"),
        ("a,b:1, c", "a:7461 b:1 c:7461"),
    ],
)
def test_a_port_may_be_missing_and_there_may_be_several(text, read):
    assert " ".join(map(str, parse_addresses(text, 7461))) == read


@each("text", ["", "a,", ":80", "a:", "a:65536", "a:b", "http://a", "[::1", "a b", "a:1:2"])
def test_an_invalid_address_is_named_in_the_error(text):
    with pytest.raises(UsageError, match=r"not an address: .*write HOST, HOST:7461"):
        parse_addresses(text, 7461)


def test_an_unresolvable_host_name_is_named_in_the_error(monkeypatch):
    def ask(*_, **__):
        raise socket.gaierror(socket.EAI_NONAME, "Name or service not known")

    monkeypatch.setattr(socket, "getaddrinfo", ask)
    with pytest.raises(UsageError, match="no such host: db7: Name or service not known: check the name"):
        resolve(parse_addresses("db7", 1)[0])


def test_loopback_addresses_are_recognized():
    def is_loopback(text):
        (endpoint,) = resolve(parse_addresses(text, 1)[0])
        return endpoint.is_loopback

    assert [is_loopback(text) for text in ("127.0.0.1", "127.9.9.9", "::1")] == [True] * 3
    assert [is_loopback(text) for text in ("0.0.0.0", "::", "10.0.0.1")] == [False] * 3
    assert not Endpoint(socket.AF_INET6, ("fe80::1%eth0", 1, 0, 2)).is_loopback


def test_the_listen_backlog_holds_hundreds_of_connections():
    with listen_at(Endpoint(socket.AF_INET, ("127.0.0.1", 0))) as busy, contextlib.ExitStack() as links:
        for _ in range(300):
            links.enter_context(socket.create_connection(busy.getsockname(), timeout=20))


def test_a_reserved_port_is_kept_from_others_while_its_server_is_away():
    address = ("127.0.0.1", reserved_port())
    for _ in range(2):
        with socket.socket() as other, pytest.raises(OSError, match="in use"):
            other.bind(address)
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(address)
        with socket.create_server(address):
            socket.create_connection(address).close()
