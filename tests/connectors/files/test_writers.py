"""A file is complete when no writer has it open; a renamed one is read for as long as somebody writes to it."""

import gzip
import os
import signal
import subprocess
import sys

import pytest
from each import thinned
from line_stream import LineStream

from mrcore.connectors.files import identity, known_files, open_file, wake_up, writers
from mrcore.connectors.files.writers import Writer, WriterDetector
from mrcore.kernels.system.process import file_status

FOLLOWED = ["app.log", "*.log", "."]
INTERRUPTIONS = ["none", "stop", "crash"]


@pytest.fixture
def log(tmp_path):
    return tmp_path / "app.log"


@pytest.fixture
def no_leases(monkeypatch):
    """As for the files of another user."""
    monkeypatch.setattr(writers, "try_lease", lambda fd: Writer.UNKNOWN)
    monkeypatch.setattr(writers, "_scan_proc", dict)


def writer_of(path):
    return open(path, "ab", buffering=0)


def texts(lines):
    return [line.partition(": ")[2] for line in lines]


def rotate(log, text=""):
    for number in range(9, 0, -1):
        if (old := log.with_name(f"app.log.{number}")).exists():
            old.rename(log.with_name(f"app.log.{number + 1}"))
    log.rename(log.with_name("app.log.1"))
    log.write_text(text)


@pytest.mark.parametrize("has_leases", [True, False])
def test_the_kernel_reports_whether_a_file_has_writers(log, monkeypatch, has_leases):
    if not has_leases:
        monkeypatch.setattr(writers, "try_lease", lambda fd: Writer.UNKNOWN)
    with writer_of(log) as writer, open(log) as reader:
        assert WriterDetector().of(reader.fileno(), 0) is Writer.OPEN
        writer.close()
        assert WriterDetector().of(reader.fileno(), 0) is (Writer.NONE if has_leases else Writer.UNKNOWN)
        os.close(os.open(log, os.O_WRONLY | os.O_NONBLOCK))  # which fails while there is a lease


def test_a_writer_that_breaks_the_lease_does_not_kill_the_stream(log):
    log.touch()
    code = """if True:
        import fcntl, os, sys
        from mrcore.connectors.files import writers
        def open_during_lease(fd, command, argument, call=fcntl.fcntl):
            call(fd, command, argument)
            if (command, argument) == (fcntl.F_SETLEASE, fcntl.F_RDLCK):
                try:
                    os.open(sys.argv[1], os.O_WRONLY | os.O_NONBLOCK)
                except BlockingIOError:
                    print("broken")
        fcntl.fcntl = open_during_lease
        writers.try_lease(os.open(sys.argv[1], os.O_RDONLY))
    """
    assert signal.getsignal(signal.SIGIO) == signal.SIG_DFL
    result = subprocess.run([sys.executable, "-P", "-c", code, log], check=True, capture_output=True)
    assert result.stdout == b"broken\n"


@pytest.mark.parametrize("followed", FOLLOWED[1:])
@pytest.mark.parametrize("has_leases", [True, False])
def test_a_log_is_a_partition_while_it_is_open(log, followed, has_leases, request):
    if not has_leases:
        request.getfixturevalue("no_leases")
    stream = LineStream(log.parent / followed)
    stream.run()
    with writer_of(log) as writer:
        stream.run()
        writer.write(b"one\ntw")
        assert texts(stream.run(1) + stream.run(1e5)) == ["one"]
        assert list(stream.open) == [str(log)]
        writer.write(b"o\n")
    assert texts(stream.run(1) + stream.run(1)) == ["two"]
    assert not stream.open


@pytest.mark.parametrize(("idle_s", "held_s"), [(None, 60), (3600, 3600), (5, 5)])
def test_without_leases_a_log_stays_open_for_a_grace_period(log, no_leases, idle_s, held_s):
    log.write_text("one\n")
    stream = LineStream(log.parent, idle_s=idle_s)
    assert texts(stream.run() + stream.run(held_s - 2)) == ["one"]
    assert stream.open
    stream.run(4)
    assert not stream.open


def test_a_log_that_is_opened_for_each_line_is_kept_until_it_is_idle(log):
    log.write_text("one\n")
    stream = LineStream(log.parent, idle_s=100)
    stream.run_on()
    assert not stream.open
    with writer_of(log) as writer:
        writer.write(b"two\n")
    assert texts(stream.run_on()) == ["two"]
    assert stream.open
    stream.run(100)
    assert not stream.open


def test_a_continuously_written_file_is_read(tmp_path):
    stream = LineStream(tmp_path)
    stream.run()
    with writer_of(tmp_path / "events") as writer:
        for _ in range(3):
            writer.write(b"x\n")
            stream.run(0.6)
        assert len(stream.lines) == 3


@pytest.mark.parametrize(("is_known", "interruption", "followed"), thinned([True, False], INTERRUPTIONS, FOLLOWED))
def test_a_renamed_log_is_read_beside_newer_ones(log, followed, interruption, is_known, request, monkeypatch):
    if not is_known:
        request.getfixturevalue("no_leases")
        monkeypatch.setattr(wake_up, "open_watches", lambda: -1)

    def step(seconds):
        before = len(stream.lines)
        for _ in range(4):
            stream.run(seconds / 4)
        if interruption != "none":
            stream.cut() if interruption == "stop" else stream.note()
            stream.restart()
        return sorted(texts(stream.lines))[before:]

    with writer_of(log) as writer:
        writer.write(b"1\n3 be")
        stream = LineStream(log.parent / followed)
        assert step(1) == ["1"]
        rotate(log, "2\n")
        assert step(4) == ["2"]
        assert step(30) == []
        assert not [name for name in stream.open if "rotated" in name], "it rests, and holds no windows"
        writer.write(b"gun before\n4\n")
        assert step(4) == ["3 begun before", "4"]
        rotate(log, "5\n")
        assert step(4) == ["5"]
        assert step(1000) == []
        writer.write(b"6\n")
        assert step(4) == ["6"]


@pytest.mark.parametrize("followed", FOLLOWED)
def test_a_renamed_log_is_read_after_it_was_compressed_and_deleted(log, followed):
    with writer_of(log) as writer:
        writer.write(b"1\n")
        stream = LineStream(log.parent / followed)
        stream.run()
        rotate(log, "2\n")
        old = log.with_name("app.log.1")
        old.with_name("app.log.1.gz").write_bytes(gzip.compress(old.read_bytes()))
        old.unlink()
        assert texts(stream.run_on()) == ["2"]
        writer.write(b"3\n")
        assert texts(stream.run_on()) == ["3"]
        writer.write(b"4")
    assert texts(stream.run_on()) == ["4"]
    assert not stream.followed.files.renamed.state()


def test_rotated_files_without_writers_cost_no_waiting(log):
    log.write_text("0\n")
    stream = LineStream(log)
    stream.run()
    stream.cut()
    for number in range(1, 7):
        rotate(log, f"{number}\n")
    stream.restart()
    assert texts(stream.run()) == list("123456")


def test_a_writer_holding_an_old_file_does_not_hide_newer_files(log):
    with writer_of(log) as writer:
        writer.write(b"0\n")
        stream = LineStream(log)
        stream.run()
        stream.cut()
        for number in (2, 3, 4):
            rotate(log, f"{number}\n")
        for number in (1, 2):
            os.utime(log.with_name(f"app.log.{number}"), (stream.now_s - number,) * 2)
        writer.write(b"1\n")
    stream.restart()
    assert texts(stream.run()) == list("1234")


@pytest.mark.slow
@pytest.mark.parametrize("followed", FOLLOWED)
def test_resource_use_does_not_grow_with_the_number_of_rotations(log, followed, monkeypatch):
    monkeypatch.setattr(known_files, "LAST_MAX", 4)
    log.write_text("0\n")
    stream = LineStream(log.parent / followed)
    used = []
    stream.run()
    for number in range(1, 31):
        with writer_of(log) as writer:
            log.rename(log.with_name(f"app.log-2026{number:04}"))
            log.write_text(f"{number}\n")
            stream.run(2)
            stream.run(2)
            writer.write(b"late\n")
        log.with_name(f"app.log-2026{number - 3:04}").unlink(missing_ok=True)
        for _ in range(3):
            stream.run(2)
        used.append((len(stream.cut()), len(os.listdir("/proc/self/fd"))))
    assert len(stream.lines) == 61
    assert used[-1][0] < 1.2 * used[10][0]
    assert used[-1][1] <= used[10][1]


@pytest.mark.parametrize("name", ["app2.log", "app.2.log"])
def test_a_busy_log_with_a_name_like_that_of_a_rotated_one_is_read(log, name):
    log.write_text("one\n")
    stream = LineStream(log.parent)
    stream.run_on()
    with writer_of(log.with_name(name)) as writer:
        for _ in range(3):
            writer.write(b"x\n")
            stream.run(0.6)
        assert texts(stream.lines) == ["one", "x", "x", "x"]


def test_a_copy_that_takes_long_is_not_read(log):
    with writer_of(log) as writer:
        writer.write(b"one\ntwo\n")
        stream = LineStream(log.parent)
        stream.run()
        with writer_of(log.with_name("app.log.1")) as copy:
            copy.write(b"one\n")
            stream.run_on()
            copy.write(b"two\n")
        writer.truncate(0)
        assert stream.run_on() == []


def test_a_log_created_and_rotated_while_the_stream_is_stopped_is_read(log):
    log.with_name("app.log.1").write_text("of the past\n")
    stream = LineStream(log)
    stream.run()
    stream.cut()
    log.write_text("one\n")
    os.utime(log, (stream.now_s + 60,) * 2)  # the clock of file systems lags by a tick
    rotate(log, "two\n")
    stream.restart()
    assert texts(stream.run()) == ["one", "two"]


def test_rotated_logs_beyond_the_limit_of_remembered_files_are_read_once(log, monkeypatch):
    monkeypatch.setattr(known_files, "LAST_MAX", 1)
    monkeypatch.setattr(known_files, "SLACK_NS", 0)
    log.write_text("0\n")
    stream = LineStream(log.parent)
    for number in range(1, 6):
        stream.run_on()
        stream.cut()
        rotate(log, f"{number}\n")
        stream.restart()
    stream.run_on()
    assert texts(stream.lines) == list("012345")


@pytest.mark.slow
@pytest.mark.parametrize(
    ("followed", "is_crash", "has_births"), thinned([*FOLLOWED, "app*"], [False, True], [False, True])
)
def test_a_remount_with_another_device_number_repeats_nothing(log, monkeypatch, has_births, followed, is_crash):
    def mount(device):
        def status(file):
            _, inode, born_ns, *others = file_status(file)
            return [device, inode, born_ns if has_births else 0, *others]

        monkeypatch.setattr(identity, "file_status", status)
        monkeypatch.setattr(open_file, "file_status", status)

    mount(40)
    log.write_text("0\n")
    stream = LineStream(log.parent / followed)
    for number in range(1, 4):
        with writer_of(log) as writer:
            stream.run_on()
            writer.write(b"%d a\n" % number)
            stream.run_on()
            stream.note() if is_crash else stream.cut()
            if number != 2:
                rotate(log, f"{number} b\n")
            mount(40 + number)
            stream.restart()
            stream.run_on()
    assert sorted(texts(stream.lines)) == ["0", "1 a", "1 b", "2 a", "3 a", "3 b"]
