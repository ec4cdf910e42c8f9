"""What a worker asks besides reading: when to look, what to keep, and how to come to an end."""

from __future__ import annotations

import select
import time
from pathlib import Path

import pytest
from line_stream import LineStream

from mrcore.connectors.files import followed, known_files
from mrcore.connectors.files.followed import FileFollower
from mrcore.errors import CorruptionError, InputError, UsageError


def is_readable(stream: LineStream, seconds: float) -> bool:
    return bool(select.select([stream.followed.fileno()], [], [], seconds)[0])


def test_a_descriptor_signals_new_bytes_and_new_files(tmp_path: Path) -> None:
    log = tmp_path / "log"
    log.touch()
    stream = LineStream(log, tmp_path)
    stream.run()
    for path, is_new in ((log, False), (tmp_path / "new", True)):
        stream.followed.clear()
        assert not is_readable(stream, 0)
        with path.open("a") as file:
            file.write("x\n")
            file.flush()
            assert is_readable(stream, 60)
            assert stream.followed.clear() is is_new


def test_a_draining_stream_reads_the_available_data(tmp_path: Path) -> None:
    (tmp_path / "log").write_text("one\ntwo")
    (tmp_path / "in").mkdir()
    stream = LineStream(tmp_path / "log", tmp_path / "in")
    assert stream.run() == ["log: one"]
    with (tmp_path / "in/a").open("w") as file:
        file.write("three")
        file.flush()
        assert stream.run() == []
        stream.followed.finish()
        assert stream.run() == ["a: three", "log: two"]
    assert stream.followed.is_over and not stream.open


@pytest.mark.parametrize("is_rotated", [False, True])
def test_a_drained_log_resumes_at_its_position_after_a_restart(tmp_path: Path, is_rotated: bool) -> None:
    log = tmp_path / "log"
    log.write_text("one\n")
    stream = LineStream(log)
    assert stream.run() == ["log: one"]
    stream.followed.finish()
    assert stream.run() == [] == [*stream.open]
    for _ in range(2):  # the second time, nobody has begun to read it again
        stream.cut()
        stream.restart()
    if is_rotated:
        log.rename(tmp_path / "log.1")
    with log.open("a") as file:
        file.write("two\n")
    assert stream.run_on() == ["log: two"]


def test_only_a_log_that_the_user_has_named_is_waited_for(tmp_path: Path) -> None:
    (tmp_path / "in").mkdir()
    for path in (tmp_path / "log", tmp_path / "in/a"):
        path.write_text("one\n")
    stream = LineStream(tmp_path / "log", tmp_path / "in", tmp_path / "in/*")
    assert stream.run() == ["a: one", "log: one"]
    stream.run(1)
    assert list(stream.open) == [str(tmp_path / "log")]
    stream.run(1e6)
    assert list(stream.open) == [str(tmp_path / "log")]


def test_a_file_that_ends_within_a_line_is_given_more_time(tmp_path: Path) -> None:
    stream = LineStream(tmp_path)
    stream.run()
    with (tmp_path / "a").open("w") as file:
        file.write("one\ntw")
        file.flush()
        assert [stream.run(), stream.run(2), stream.run(2)] == [[], ["a: one"], []]
        file.write("o\n")
        file.flush()
        assert stream.run(2) == ["a: two"]


@pytest.mark.parametrize("on_gap", ["fail", "skip"])
def test_an_old_file_that_was_changed_meanwhile_is_in_doubt(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, on_gap: str
) -> None:
    monkeypatch.setattr(known_files, "LAST_MAX", 1)
    monkeypatch.setattr(known_files, "SLACK_NS", 0)
    stream = LineStream(tmp_path, on_gap=on_gap)
    for name in "abc":
        (tmp_path / name).write_text(f"{name}\n")
        stream.run_on()
    stream.cut()
    time.sleep(0.05)  # several ticks of the file system's clock
    (tmp_path / "a").rename(tmp_path / "d")
    stream.restart()
    if on_gap == "fail":
        with pytest.raises(InputError, match=r"cannot tell whether this file was read: .*/d: .*on_gap='skip'"):
            stream.run()
    else:
        assert stream.run_on() == []
        assert stream.followed.counters() == {"files_lost": 1}


def test_very_many_files_are_looked_at_less_often(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(followed, "UNTHROTTLED_FILES_MAX", 1)
    monkeypatch.setattr(followed, "PAUSE_S", 10)
    (tmp_path / "a").touch()
    (tmp_path / "b").touch()
    stream = LineStream(tmp_path)
    stream.run(100)
    (tmp_path / "c").write_text("c\n")
    assert [stream.run(19), stream.run(2)] == [[], ["c: c"]]


def test_a_state_is_refused_that_is_damaged_or_of_other_paths() -> None:
    state = FileFollower(("a", "b")).state()
    with pytest.raises(UsageError, match="other paths"):
        FileFollower(("b", "a"), state=state)
    with pytest.raises(CorruptionError, match="damaged"):
        FileFollower(("a", "b"), state=state[:-1])
    with pytest.raises(UsageError, match="'fail' or 'skip', not 'x'"):
        FileFollower(("a",), on_gap="x")
