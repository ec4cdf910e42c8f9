"""Functions that get the rows of each epoch: in order, no faster than they take them, and again if they failed."""

import threading
import time

import pytest
from killed_streams import clicks, make_inputs

import mrcore as mr
from mrcore.streaming.runner.stored import StoredStream


def epochs_of(folder, state, take=lambda epoch: None):
    """Returns the rows of each epoch, as a function gets them that is called in between."""
    found = {}

    def note(epoch, rows):
        take(epoch)
        found[epoch] = list(rows)

    rows = clicks(folder, follow=True)
    rows.submit(mr.ForEachEpoch(note), state=folder / state, epoch="0s", snapshot="1h").drain()
    return found


@pytest.mark.slow
def test_a_slow_function_holds_up_the_readers(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    make_inputs(tmp_path, 1500)
    waiting = []

    def take(epoch):
        time.sleep(0.02)
        waiting.append([one.name for one in (tmp_path / "slow" / "staged-0").iterdir()])

    slow = epochs_of(tmp_path, "slow", take)
    assert waiting == [[f"epoch-{epoch:012}"] for epoch in slow], "one epoch waits at a time"
    assert len(slow) > 5
    assert slow == epochs_of(tmp_path, "quick"), "and epochs do not grow"


@pytest.mark.slow
def test_several_workers_do_not_read_on_while_a_function_is_slow(tmp_path, small_reads):
    make_inputs(tmp_path, 15_000)
    rows = clicks(tmp_path, follow=True)
    state = tmp_path / "state"
    how = {"state": state, "epoch": "0s", "snapshot": "1h", "executor": mr.Local(workers=2)}
    rows.submit(mr.ForEachEpoch(lambda epoch, rows: time.sleep(0.05)), **how).drain()
    read = {}
    sizes = []
    for record in StoredStream(bytes(state)).epochs:
        before = sum(read.values())
        read = read | {cut.name: cut.rows for cut in record.partitions}
        sizes.append(sum(read.values()) - before)
    assert sum(sizes) == 30_000
    assert max(sizes) < 15_000, "they would have read all of it meanwhile"


def test_a_function_that_fails_gets_the_same_epoch_again(tmp_path, monkeypatch):
    monkeypatch.setattr("mrcore.streaming.worker.followed_rows.WINDOW", 1024)
    make_inputs(tmp_path, 500)
    failed = []

    def fail(epoch):
        if len(failed) < 2 and epoch > 4:
            failed.append(epoch)
            raise ValueError("the database is full")

    for _ in range(2):
        with pytest.raises(mr.UserCodeError, match=r"ValueError: the database is full: epoch \d+, in ForEachEpoch"):
            epochs_of(tmp_path, "state", fail)
    assert failed[0] == failed[1] == min(epochs_of(tmp_path, "state"))


def test_functions_that_do_nothing_are_refused(tmp_path):
    make_inputs(tmp_path, 500)

    async def later(epoch, rows):
        pass

    rows = clicks(tmp_path, follow=True)
    with pytest.raises(mr.UsageError, match="generator or an async function"):
        rows.submit(mr.ForEachEpoch(later), state=tmp_path / "state")
    with pytest.raises(mr.UsageError, match="needs a function"):
        rows.submit(mr.ForEachEpoch("print"), state=tmp_path / "other")


def test_a_sink_function_gets_pairs_and_rows_without_a_schema(tmp_path):
    (tmp_path / "in0.csv").write_text("ts,user\n1,a b\n2,a\n")
    found = []
    end = mr.ForEachEpoch(lambda epoch, rows: found.extend(rows))
    words = mr.read_text(tmp_path / "in0.csv", follow=True).words().count().changes()
    words.submit(end, state=tmp_path / "words").drain()
    assert found == [(b"1,a", 1), (b"2,a", 1), (b"b", 1), (b"ts,user", 1)]
    found.clear()
    rows = clicks(tmp_path, follow=True).map(lambda row: {"user": row["user"], "n": row["n"]})
    rows.submit(end, state=tmp_path / "rows").drain()
    assert {"user": "a b", "n": 1} in found


@pytest.mark.parametrize(("name", "remedy"), [("stop", "cancel"), ("drain", "ask_to_end"), ("cut", "call it from")])
def test_a_function_does_not_wait_for_its_own_stream(tmp_path, name, remedy):
    make_inputs(tmp_path, 500)
    began = threading.Event()

    def call(epoch, rows):
        began.wait()
        getattr(stream, name)()

    stream = clicks(tmp_path, follow=True).submit(mr.ForEachEpoch(call), state=tmp_path / "state")
    began.set()
    with pytest.raises(mr.UsageError, match=f"{name}.*would deadlock .*: {remedy}"):
        stream.wait()
