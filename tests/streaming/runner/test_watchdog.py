"""A stream that waits says for what, in a note and in its status."""

import os
import signal
import threading

import pytest
from failover_streams import Chain, Log, LogReader, clicks
from watched_streams import until

import mrcore as mr
from mrcore.streaming.runner import watchdog
from mrcore.streaming.runner.state_folder import StateFolder
from mrcore.streaming.worker import worker


@pytest.fixture
def notes(monkeypatch, tmp_path):
    printed = []
    monkeypatch.setattr(watchdog, "SAMPLE_S", 0.005)
    monkeypatch.setattr(watchdog, "note", printed.append)
    monkeypatch.setattr(worker, "STALLED_S", 0.01)
    Log(tmp_path).send_clicks(1)
    return printed


def wait_for_report(stream, notes, text):
    until(lambda: any(text in note for note in notes))
    until(lambda: (status := stream.describe()) is None or any(text in wait for wait in status.waits))


@pytest.mark.parametrize(
    ("owner", "method", "text"),
    [
        (Chain, "open", "chain to open"),
        (Chain, "commit", "chain to commit epoch 2"),
        (LogReader, "read", "a read of the input"),
        (StateFolder, "append", "the journal"),
    ],
)
def test_a_blocked_call_is_reported(tmp_path, monkeypatch, notes, owner, method, text):
    gate = threading.Event()
    original = getattr(owner, method)
    monkeypatch.setattr(owner, method, lambda *arguments: gate.wait() and original(*arguments))
    stream = clicks(tmp_path).submit(Chain(tmp_path), state=tmp_path / "state", epoch="5ms")
    try:
        wait_for_report(stream, notes, text)
        gate.set()
        until(lambda: Chain(tmp_path).rows() and not stream.describe().waits)
    finally:
        gate.set()
        stream.stop()


@pytest.mark.parametrize(
    ("owner", "name", "value", "text"),
    [
        (LogReader, "read", lambda reader, partition: reader.PENDING, "source://log/0: the source neither delivers"),
        (Log, "held_back", "an open transaction", "the input: an open transaction"),
    ],
)
def test_a_source_that_delivers_nothing_is_reported(tmp_path, monkeypatch, notes, owner, name, value, text):
    monkeypatch.setattr(owner, name, value, raising=False)
    stream = clicks(tmp_path).submit(Chain(tmp_path), state=tmp_path / "state")
    try:
        wait_for_report(stream, notes, text)
    finally:
        stream.stop()


@pytest.mark.slow
def test_a_suspended_worker_is_reported(tmp_path, notes):
    stream = clicks(tmp_path).submit(Chain(tmp_path), state=tmp_path / "state", executor=mr.Local(2))
    until(Chain(tmp_path).rows)
    pid = stream._loop._workers._workers[1].process.pid
    os.kill(pid, signal.SIGSTOP)
    try:
        notes.clear()
        stream.cancel()
        wait_for_report(stream, notes, f"worker 1 (process {pid})")
        until(lambda: len(stream.describe().waits) == 1)
    finally:
        os.kill(pid, signal.SIGCONT)
        stream.stop()
