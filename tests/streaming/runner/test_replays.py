"""What is read again after a crash, or published again after a power failure, counts once."""

import gzip
import os
import shutil
import signal
import time

import pytest
from killed_streams import clicks, lines_of, make_inputs, start

import mrcore as mr
from mrcore.connectors.files.followed import FileFollower


def end(pid):
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


@pytest.mark.slow
def test_a_replay_handles_a_file_that_was_complete_before_a_crash_and_grew_again(tmp_path, monkeypatch):
    monkeypatch.setattr(FileFollower.__init__, "__defaults__", (0.05, 0.05))  # so long nobody writes to a complete file
    (tmp_path / "in").mkdir()
    write(tmp_path, 0)
    rows = mr.read_csv(tmp_path / "in", types={"ts": int, "user": str}, follow=True).with_time("ts", unit="s")
    counts = rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()).write_csv(tmp_path / "out", run=False)
    pid = os.fork()
    if not pid:
        mr.submit([counts], state=tmp_path / "state", snapshot="1h").wait()
    for first in (100, 200):
        wait_for(tmp_path, first - 10)
        time.sleep(0.2)  # now it is complete
        write(tmp_path, first)
    wait_for(tmp_path, 290)
    os.kill(pid, signal.SIGKILL)
    assert end(pid) == -signal.SIGKILL
    assert mr.submit([counts], state=tmp_path / "state").drain().is_drained
    assert counted(tmp_path) == 300


def write(folder, first):
    """Writes a row for each of a hundred seconds."""
    with open(folder / "in" / "a.csv", "a") as file:
        file.write(("ts,user\n" if first == 0 else "") + "".join([f"{first + row},ann\n" for row in range(100)]))


def counted(folder):
    return sum(int(line.split(",")[-1]) for line in lines_of(folder / "out"))


def wait_for(folder, rows):
    while counted(folder) < rows:
        time.sleep(0.01)


@pytest.mark.slow
def test_a_stream_recovers_from_a_power_failure_that_damages_its_journal_and_files(tmp_path):
    make_inputs(tmp_path, 2000)
    assert end(start(tmp_path, kill=("Publish", "behind", 2))) == -signal.SIGKILL
    durable = tmp_path / "durable"
    last = max((tmp_path / "out").glob("epoch-*"))
    shutil.copytree(tmp_path / "state", durable, ignore=shutil.ignore_patterns("socket"))
    assert end(start(tmp_path, kill=("Publish", "behind", 5))) == -signal.SIGKILL
    assert max((tmp_path / "out").glob("epoch-*")) > last
    shutil.rmtree(tmp_path / "state")
    durable.rename(tmp_path / "state")
    for part in last.iterdir():
        part.write_bytes(b"")
    assert end(start(tmp_path, drains=True)) == 0
    clicks(tmp_path).write_csv(tmp_path / "batch", executor=mr.Inline())
    assert lines_of(tmp_path / "out") == lines_of(tmp_path / "batch")


@pytest.mark.slow
def test_a_file_that_is_gone_after_a_crash_is_named(tmp_path):
    (tmp_path / "in").mkdir()
    write(tmp_path, 0)
    rows = mr.read_csv(tmp_path / "in", types={"ts": int, "user": str}, follow=True).with_time("ts", unit="s")
    counts = rows.window(mr.Tumbling("10s")).group_by("user").agg(n=mr.count()).write_csv(tmp_path / "out", run=False)
    pid = os.fork()
    if not pid:
        mr.submit([counts], state=tmp_path / "state", snapshot="1h").wait()
    wait_for(tmp_path, 90)
    os.kill(pid, signal.SIGKILL)
    assert end(pid) == -signal.SIGKILL
    (tmp_path / "in" / "a.csv").rename(tmp_path / "a.csv")
    with pytest.raises(mr.MrcoreError, match=r"lost: .*in/a\.csv, byte 0: .*restore the file"):
        mr.submit([counts], state=tmp_path / "state").drain()
    (tmp_path / "a.csv").rename(tmp_path / "in" / "a.csv")
    assert mr.submit([counts], state=tmp_path / "state").drain().is_drained
    assert counted(tmp_path) == 100


@pytest.mark.parametrize("snapshot", ["1ms", "1h"])
@pytest.mark.parametrize("is_packed", [False, True])
def test_a_replay_reads_a_log_that_was_rotated_after_a_crash(tmp_path, monkeypatch, snapshot, is_packed):
    """The epochs of the journal are read again in the old file, or in a compressed copy of it."""
    monkeypatch.setattr("mrcore.streaming.worker.followed_text.WINDOW", 500)
    log = tmp_path / "app.log"
    old = tmp_path / "app.log.1"
    log.write_text("".join([f"w{number % 50}\n" for number in range(1000)]))
    words = mr.read_text(log, follow=True).words().count().changes(every="1ms")
    sink = words.write_tsv(tmp_path / "out", run=False)
    pid = os.fork()
    if not pid:
        mr.submit([sink], state=tmp_path / "state", snapshot=snapshot, epoch="0s").wait()
    while not list((tmp_path / "out").glob("epoch-*")):
        time.sleep(0.01)
    os.kill(pid, signal.SIGKILL)
    assert end(pid) == -signal.SIGKILL
    seen = {path: path.read_bytes() for path in (tmp_path / "out").glob("epoch-*/part-*")}
    with log.open("a") as file:
        file.write("w0\n" * 5)
    log.rename(old)
    log.write_text("w0\n")
    if is_packed:
        (tmp_path / "app.log.1.gz").write_bytes(gzip.compress(old.read_bytes()))
        old.unlink()
    mr.submit([sink], state=tmp_path / "state").drain()
    assert all(path.read_bytes() == data for path, data in seen.items())
    paths = sorted((tmp_path / "out").glob("epoch-*/part-*"))
    last = dict(line.split("\t") for path in paths for line in path.read_text().splitlines())
    assert (last["w0"], last["w1"]) == ("26", "20")
