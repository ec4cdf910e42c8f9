"""What a running stream answers on its socket, and what a client does to it that asks badly or not at all."""

import errno
import os
import signal
import threading
import time

import msgspec
import pytest

import mrcore as mr
from mrcore.net.unix_socket import connect
from mrcore.streaming.runner import control

STATE = "state" * 25
"""The path of a socket may be shorter than this."""


@pytest.fixture
def stream(tmp_path):
    (tmp_path / "in.csv").write_text("s,user\n1,ann\n")
    rows = mr.read_csv(tmp_path / "in.csv", follow=True).with_time("s", unit="s").window(mr.Tumbling("10s"))
    handle = mr.submit([rows.agg(n=mr.count()).write_csv(tmp_path / "out", run=False)], state=tmp_path / STATE)
    while handle.describe() is None and handle.status == "running":
        time.sleep(0.01)
    yield handle
    handle.stop()


def asked(state, line):
    """The answer to one line; empty: the connection was closed without one."""
    with connect(os.fsencode(state)) as peer:
        peer.settimeout(60)
        try:
            peer.sendall(line)
            return peer.recv(1 << 16)
        except ConnectionError:  # nobody has read the line
            return b""


def test_the_control_socket_answers_json_lines_and_reports_invalid_requests(stream, tmp_path):
    assert msgspec.json.decode(asked(tmp_path / STATE, b'{"ask": "status"}\n'))["state"] == "running"
    for line in (
        b"\xff\n",
        b'{"ask": "dance"}\n',
        b'{"ask": "sta',
        b"[" * 4000,
        b'{"ask": "\xff"}',
        b'{"x":' + b"[" * 4000,
    ):
        assert msgspec.json.decode(asked(tmp_path / STATE, line))["error"].startswith("invalid request: ")


def test_only_the_same_user_gets_an_answer(stream, tmp_path, monkeypatch):
    assert (tmp_path / STATE / "socket").stat().st_mode & 0o777 == 0o600
    monkeypatch.setattr(control, "is_ours", lambda peer: False)
    assert asked(tmp_path / STATE, b'{"ask": "stop"}\n') == b""
    assert stream.status == "running"


def test_a_silent_client_does_not_block_others_for_long(stream, tmp_path, monkeypatch):
    monkeypatch.setattr(control, "CLIENT_TIMEOUT_S", 0.05)
    with connect(os.fsencode(tmp_path / STATE)):
        assert control.ask_status(os.fsencode(tmp_path / STATE)) is not None


def test_a_client_that_was_too_slow_asks_again(stream, tmp_path, monkeypatch):
    refused = iter([False])
    monkeypatch.setattr(control, "is_ours", lambda peer: next(refused, True))
    assert control.ask_status(os.fsencode(tmp_path / STATE)).state == "running"


def test_the_oldest_waiting_client_is_released_when_too_many_wait(stream, tmp_path, monkeypatch):
    monkeypatch.setattr(control, "WAITING_MAX", 1)
    state = os.fsencode(tmp_path / STATE)
    began = threading.Event()
    monkeypatch.setattr(type(stream._loop), "stop", lambda loop, *, drains: began.set())  # so that it does not end yet
    with connect(state) as first, connect(state) as second:
        for peer in (first, second):
            peer.settimeout(60)
            peer.sendall(b'{"ask": "stop"}\n')
        assert first.recv(100) == b""
        monkeypatch.undo()
        stream.stop()
        assert msgspec.json.decode(second.recv(100)) == {"outcome": "stopped", "error": ""}


def test_a_stream_runs_even_if_it_cannot_listen(tmp_path, monkeypatch):
    def refuse(folder):
        raise OSError(errno.EPERM, "no sockets here")

    monkeypatch.setattr(control, "listen", refuse)
    monkeypatch.setattr(control, "RESPONSE_TIMEOUT_S", 0.0)
    (tmp_path / "in.csv").write_text("s,user\n1,ann\n")
    rows = mr.read_csv(tmp_path / "in.csv", follow=True).with_time("s", unit="s").window(mr.Tumbling("10s"))
    handle = mr.submit([rows.agg(n=mr.count()).write_csv(tmp_path / "out", run=False)], state=tmp_path / STATE)
    while handle.describe() is None and handle.status == "running":
        time.sleep(0.01)
    with pytest.raises(mr.MrcoreError, match=r"running but not responding: .*: kill its process"):
        control.ask_status(os.fsencode(tmp_path / STATE))
    assert handle.drain().rows == 1


def test_an_interrupted_wait_stops_the_stream(stream):
    # The timer's own thread receives the signal, so that it does not wake the waiting thread.
    threading.Timer(0.05, signal.raise_signal, (signal.SIGINT,)).start()
    with pytest.raises(KeyboardInterrupt):
        stream.wait()
    assert stream.status == "succeeded"
