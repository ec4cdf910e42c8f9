"""Logs that are rotated, emptied, deleted and replaced, while a stream reads them and while it is stopped."""

from __future__ import annotations

import gzip
import os
from pathlib import Path

import pytest
from line_stream import LineStream

from mrcore.connectors.files import known_files
from mrcore.errors import InputError


@pytest.fixture
def log(tmp_path: Path) -> Path:
    return tmp_path / "app.log"


def append(path: Path, text: str) -> None:
    with path.open("a") as file:
        file.write(text)


def rotate(log: Path, text: str = "") -> None:
    """As logrotate does with ``create``: the oldest has the greatest number."""
    for number in (3, 2, 1):
        old = log.with_name(f"{log.name}.{number}")
        if old.exists():
            old.rename(log.with_name(f"{log.name}.{number + 1}"))
    log.rename(log.with_name(f"{log.name}.1"))
    log.write_text(text)


def test_half_a_line_waits_for_its_other_half(log: Path) -> None:
    log.write_text("one\ntw")
    stream = LineStream(log)
    assert stream.run() == ["app.log: one"]
    stream.cut()
    append(log, "o\n")
    assert stream.run() == ["app.log: two"]
    stream.restart()
    assert stream.run() == ["app.log: two"]


def test_a_file_that_is_not_there_yet_is_waited_for(log: Path) -> None:
    stream = LineStream(log)
    assert stream.run() == []
    log.write_text("one\n")
    assert stream.run() == ["app.log: one"]


def test_a_rotated_log_is_read_to_its_end_before_the_new_one(log: Path) -> None:
    with log.open("ab", 0) as writer:
        writer.write(b"one\n")
        stream = LineStream(log)
        stream.run()
        rotate(log, "three\n")
        assert stream.run() == [], "its writer is given a moment to change over"
        writer.write(b"two")
    assert stream.run() == ["app.log: two", "app.log: three"]


@pytest.mark.parametrize("times", [1, 2])
def test_a_log_rotated_while_the_stream_was_stopped(log: Path, times: int) -> None:
    log.write_text("one\n")
    stream = LineStream(log)
    stream.run()
    stream.cut()
    append(log, "two\n")
    for number in range(times):
        rotate(log, f"new {number}\n")
    stream.restart()
    stream.run_on()
    assert stream.lines == ["app.log: one", "app.log: two", *(f"app.log: new {number}" for number in range(times))]


@pytest.mark.parametrize("text", ["new\n", "new\n" + "longer than before\n" * 100])
def test_an_emptied_log_is_read_from_its_beginning(log: Path, text: str) -> None:
    log.write_text("one\ntwo\n" * 100)
    stream = LineStream(log)
    stream.run()
    log.write_text(text)
    assert stream.run() == [f"app.log: {line}" for line in text.splitlines()]
    assert stream.followed.counters() == {"files_emptied": 1}


@pytest.mark.parametrize("is_stopped", [False, True])
def test_unread_lines_of_a_truncated_log_are_read_from_its_copy(log: Path, is_stopped: bool) -> None:
    log.write_text("one\n")
    stream = LineStream(log)
    stream.run()
    stream.cut()
    append(log, "two\n")
    log.with_name("app.log.1").write_text(log.read_text())
    log.write_text("three\n")
    if is_stopped:
        stream.restart()
    assert stream.run_on() == ["app.log: two", "app.log: three"]


def test_a_new_file_with_the_inode_of_a_deleted_one_is_new(log: Path) -> None:
    log.write_text("one\ntwo\n")
    stream = LineStream(log)
    stream.run()
    stream.cut()
    inode = log.stat().st_ino
    stream.followed.close()
    log.unlink()
    log.write_text("one\ntwo\nthree\n")
    if log.stat().st_ino != inode:
        pytest.skip("this file system does not give an inode twice")
    with pytest.raises(InputError, match=r"lost: .*app\.log, byte 8: .* starts at .*app\.log, byte 0"):
        stream.restart()
        stream.run()


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_deleted_log_is_read_to_its_end_and_then_its_successor(log: Path, is_stopped: bool) -> None:
    log.write_text("one\n")
    stream = LineStream(log)
    stream.run()
    append(log, "two\nthr")
    log.unlink()
    assert stream.run() == ["app.log: two", "app.log: thr"]
    stream.cut()
    if is_stopped:
        stream.restart()
    assert stream.run_on() == []
    log.write_text("four\n")
    assert stream.run_on() == ["app.log: four"]


def test_lost_data_is_counted_or_is_an_error_that_names_both_positions(log: Path) -> None:
    log.write_text("one\n")
    for how, stream in {gap: LineStream(log, on_gap=gap) for gap in ("fail", "skip")}.items():
        log.write_text("one\n")
        stream.run()
        stream.cut()
        append(log, "two\n")
        rotate(log, "three\n")
        rotate(log, "four\n")
        log.with_name("app.log.2").unlink()
        if how == "fail":
            with pytest.raises(InputError, match=r"lost: .*app\.log, byte 4: .* at .*app\.log\.1, byte 0: .*on_gap"):
                stream.restart(), stream.run()
        else:
            stream.restart()
            assert stream.run_on() == ["app.log: three", "app.log: four"]
            assert stream.followed.counters() == {"files_emptied": 1, "files_lost": 1}


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_link_leads_to_a_log_that_is_rotated(tmp_path: Path, log: Path, is_stopped: bool) -> None:
    (tmp_path / "pod").mkdir()
    target = tmp_path / "pod/0.log"
    target.write_text("one\n")
    log.symlink_to(target)
    stream = LineStream(log)
    stream.run()
    stream.cut()
    append(target, "two\n")
    rotate(target, "three\n")
    rotate(target, "four\n")
    if is_stopped:
        stream.restart()
    assert stream.run_on() == ["app.log: two", "app.log: three", "app.log: four"]


@pytest.mark.parametrize("is_stopped", [False, True])
def test_a_link_leads_to_another_log_each_day(tmp_path: Path, log: Path, is_stopped: bool) -> None:
    stream = LineStream(log)
    for day in range(1, 4):
        target = tmp_path / f"day-2026-01-{day:02}.log"
        target.write_text(f"{day}\n")
        log.unlink(missing_ok=True)
        log.symlink_to(target.name)
        if day == 1:
            assert stream.run() == ["app.log: 1"]
            stream.cut()
            append(target, "more\n")
    if is_stopped:
        stream.restart()
    assert stream.run_on() == ["app.log: more", "app.log: 2", "app.log: 3"]


def test_the_rest_of_a_log_that_was_compressed_is_read_in_the_compressed_file(log: Path) -> None:
    log.write_text("a line\n" * 200)
    stream = LineStream(log)
    stream.run()
    stream.cut()
    append(log, "two\n")
    rotate(log, "three\n")
    old = log.with_name("app.log.1")
    old.with_name("app.log.1.gz").write_bytes(gzip.compress(old.read_bytes()))
    old.unlink()
    older = old.with_name("app.log.2.gz")
    older.write_bytes(gzip.compress(b"a line\n" * 190))
    os.utime(older, (1e9, 1e9))
    for _ in range(2):
        stream.restart()
        assert stream.run(1) == ["app.log: two", "app.log: three"]
    stream.cut()
    stream.restart()
    assert stream.run_on() == []


def test_rotated_files_are_remembered_as_long_as_they_exist(log: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(known_files, "LAST_MAX", 3)
    log.write_text("0\n")
    stream = LineStream(log)
    for number in range(1, 12):
        stream.run_on()
        if number % 4 == 0:
            stream.cut()
            stream.restart()
        log.rename(log.with_name(f"app.log-202601{number:02}"))
        log.write_text(f"{number}\n")
    stream.run_on()
    for number in (1, 2, 6):
        log.with_name(f"app.log-202601{number:02}").unlink()
    old = log.with_name("app.log-20260103")
    packed = old.with_name(f"{old.name}.gz")
    packed.write_bytes(gzip.compress(old.read_bytes()))
    os.utime(packed, ns=(old.stat().st_atime_ns, old.stat().st_mtime_ns))
    old.unlink()
    for _ in range(2):
        here = [end.path.decode() for end in stream.followed.complete()]
        assert sorted(here) == sorted(map(str, log.parent.glob("app.log-*")))
        stream.cut()
        stream.restart()
