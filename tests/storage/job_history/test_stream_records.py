"""The records of streams: how a stream is, what damage costs, and how many are kept."""

import os

import pytest

from mrcore.storage.job_history import stream_records
from mrcore.storage.job_history.stream_records import begin_record, end_record, find_record, list_records
from mrcore.storage.journals.disk import RealDisk


@pytest.fixture(autouse=True)
def history(tmp_path, monkeypatch):
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "history"))
    return tmp_path / "history" / "mrcore" / "streams"


@pytest.fixture
def states(tmp_path):
    """Folders of three states, one of which has a name that is no UTF-8."""
    paths = [os.fsencode(tmp_path) + name for name in (b"/a", b"/b\xff", b"/c")]
    for path in paths:
        os.mkdir(path)
    return paths


def test_the_lock_says_whether_a_stream_runs_and_the_record_how_it_ended(states):
    state = states[1]
    record = begin_record(state, "/out")
    disk = RealDisk(state)
    disk.lock()
    assert find_record(state).status == "running"
    disk.close()
    assert find_record(state).status == "crashed"
    end_record(record, "failed", "no space left")
    assert [(one.status, one.error, os.fsencode(one.state)) for one in list_records()] == [
        ("failed", "no space left", state)
    ]


def test_a_damaged_record_or_one_without_state_counts_as_missing(states, history):
    for state in states:
        begin_record(state, "/out")
    os.rmdir(states[0])
    for path in history.iterdir():
        if b"/c" in path.read_bytes():
            path.write_bytes(b'{"state": 5}')
    assert [os.fsencode(one.state) for one in list_records()] == [states[1]]


def test_the_oldest_record_is_removed_unless_its_stream_runs(states, history, monkeypatch):
    monkeypatch.setattr(stream_records, "STREAMS_MAX", 1)
    disk = RealDisk(states[0])
    disk.lock()
    for number, state in enumerate(states):
        begin_record(state, "/out")
        for path in history.iterdir():  # a clock may stand still between two of them
            os.utime(path, ns=(0, path.stat().st_mtime_ns - (len(states) - number) * 10**9))
    assert sorted(os.fsencode(one.state) for one in list_records()) == [states[0], states[2]]
    disk.close()
