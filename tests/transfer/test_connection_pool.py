"""Connections that wait for the next reader: taken once, not for long, and by no child."""

import os

import pytest

from mrcore.transfer import connection_pool
from mrcore.transfer.connection_pool import IDLE_MAX, keep_connection, take_connection


class FakeConnection:
    """A connection that knows whether it is closed."""

    is_closed = False

    def close(self):
        self.is_closed = True


@pytest.fixture(autouse=True)
def _none_before(monkeypatch):
    monkeypatch.setattr(connection_pool, "_idle", [])


def test_a_pooled_connection_is_taken_once_and_only_for_the_same_address_and_purpose():
    connection = FakeConnection()
    keep_connection("a:1", "list", connection)
    assert (take_connection("a:1", "other"), take_connection("b:1", "list")) == (None, None)
    assert (
        take_connection("a:1", "list") is connection
        and take_connection("a:1", "list") is None
        and not connection.is_closed
    )


def test_the_pool_keeps_several_connections_for_several_threads():
    connections = [FakeConnection(), FakeConnection()]
    for connection in connections:
        keep_connection("a:1", "list", connection)
    assert [take_connection("a:1", "list") for _ in range(3)] == [connections[1], connections[0], None]


def test_old_and_excess_connections_are_closed(monkeypatch):
    connections = [FakeConnection() for _ in range(IDLE_MAX + 2)]
    for number, connection in enumerate(connections):
        keep_connection("a:1", str(number), connection)
    assert [connection.is_closed for connection in connections].count(True) == 2 and connections[0].is_closed
    monkeypatch.setattr(connection_pool, "IDLE_S", 0)
    keep_connection("a:1", "9", late := FakeConnection())
    assert take_connection("a:1", "9") is None and late.is_closed


def test_a_child_process_leaves_the_connections_of_its_parent_alone(monkeypatch):
    keep_connection("a:1", "list", connection := FakeConnection())
    monkeypatch.setattr(os, "getpid", lambda: -1)
    assert take_connection("a:1", "list") is None and not connection.is_closed
