"""Folders and patterns to which files come: which count, when, and that each is read once, also over a restart."""

from __future__ import annotations

import gzip
import os
import shutil
import time
from pathlib import Path

import pytest
from line_stream import LineStream

from mrcore.connectors.files import known_files
from mrcore.connectors.files.followed import FileFollower
from mrcore.errors import InputError
from mrcore.formats.discovery.inputs import find_inputs

LONG_AGO_S = 1e9


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    folder = tmp_path / "in"
    folder.mkdir()
    return folder


def put(folder: Path, *names: str, written_s: float = LONG_AGO_S) -> None:
    """Makes files that hold their own names."""
    for name in names:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{name}\n")
        os.utime(path, (written_s, written_s))


def names(lines: list[str]) -> list[str]:
    return [line.partition(": ")[2] for line in lines]


def test_the_files_of_a_bounded_stream_are_those_of_a_batch_job_in_its_order(folder: Path) -> None:
    put(folder, "z", "a/2", "a/10", "a.txt", ".hidden", "_x", "b.tmp", "B")
    (folder / "link").symlink_to("z")
    (folder / "loop").symlink_to(".")
    paths = (str(folder / "a*"), str(folder), str(folder / "z"))
    followed = FileFollower(paths, is_bounded=True)
    assert [lineage.origin for lineage in followed.discover(0)] == [found.path for found in find_inputs(paths)]
    with pytest.raises(InputError, match="no such file"):
        FileFollower((str(folder / "none"),), is_bounded=True).discover(0)


def test_a_file_is_read_once_it_is_closed_or_stops_changing(folder: Path) -> None:
    stream = LineStream(folder)
    stream.run()
    with (folder / "slow").open("w") as file:
        file.write("one\ntwo\n")
        file.flush()
        (folder / "quick").write_text("three\n")
        assert stream.run() == ["quick: three"]
        assert stream.followed.unsettled == 1
        assert stream.run(2) == ["slow: one", "slow: two"]


def test_files_present_at_the_first_scan_are_read_at_once(folder: Path) -> None:
    """Else an old file would be read before a new one, whose rows would be late."""
    put(folder, "old")
    put(folder, "new", "sub/new", written_s=time.time())
    stream = LineStream(folder)
    assert names(stream.run()) == ["new", "old", "sub/new"]
    put(folder, "day/old")
    put(folder, "day/new", written_s=time.time())
    assert names(stream.run()) == ["day/new", "day/old"]
    stream.cut()
    put(folder, "while stopped/old")
    put(folder, "while stopped/new", written_s=time.time())
    stream.restart()
    assert names(stream.run()) == ["while stopped/new", "while stopped/old"]


def test_a_file_that_looks_like_the_past_of_another_one_is_read_again_after_a_crash(folder: Path) -> None:
    put(folder, "data.csv")
    stream = LineStream(folder)
    stream.run_on()
    stream.cut()
    put(folder, "data-20260102.csv")
    assert names(stream.run_on()) == ["data-20260102.csv"]
    stream.note()
    stream.restart()
    assert names(stream.lines) == ["data.csv", "data-20260102.csv"]
    assert stream.run_on() == []


def test_files_that_are_still_being_written_are_skipped(folder: Path) -> None:
    put(folder, ".hidden", "_temporary/0/part", "a.csv.tmp", "b.part", "a", "x/.y/z")
    stream = LineStream(folder)
    assert names(stream.run_on()) == ["a"]
    (folder / "a.csv.tmp").rename(folder / "a.csv")
    assert names(stream.run()) == ["a.csv.tmp"]


def test_files_come_in_any_order_of_their_names_and_times(folder: Path) -> None:
    stream = LineStream(folder)
    for number, (name, written_s) in enumerate([("b", 3e8), ("c", 1e8), ("a", 2e8), ("sub/d", 1e7)]):
        put(folder.parent / "staged", name, written_s=written_s)
        shutil.move(folder.parent / "staged" / name.split("/")[0], folder)
        if number % 2:
            stream.cut()
            stream.restart()
        assert names(stream.run_on()) == [name]


def test_a_finished_file_is_not_read_again_whatever_its_name_and_rights_are(folder: Path) -> None:
    put(folder, "a", "b", "c", "d")
    stream = LineStream(folder)
    stream.run_on()
    for is_stopped in (False, True):
        if is_stopped:
            stream.cut()
            stream.restart()
        (folder / "a").chmod(0o600 + is_stopped)
        (folder / f"b{'.done' if is_stopped else ''}").rename(folder / f"b.done{'.done' if is_stopped else ''}")
        assert stream.run_on() == []
    assert len(stream.lines) == 4


def test_a_finished_file_that_grows_is_read_on_and_one_written_anew_is_read_anew(folder: Path) -> None:
    put(folder, "grows", "anew")
    stream = LineStream(folder)
    stream.run_on()
    for is_stopped in (False, True):
        if is_stopped:
            stream.cut()
            stream.restart()
        with (folder / "grows").open("a") as file:
            file.write("more\n")
        (folder / "anew").write_text(f"{is_stopped}\n")
        assert stream.run_on() == [f"anew: {is_stopped}", "grows: more"]


def test_a_compressed_file_of_the_past_is_not_read_again(folder: Path) -> None:
    put(folder, "app.log", "data.csv")
    stream = LineStream(folder)
    stream.run_on()
    for is_stopped in (False, True):
        if is_stopped:
            stream.cut()
            stream.restart()
        name = "data.csv" if is_stopped else "app.log"
        with gzip.open(folder / f"{name}.gz", "wb") as file:
            file.write((folder / name).read_bytes())
        (folder / name).unlink()
        assert stream.run_on() == []
    with gzip.open(folder / "new.gz", "wb") as file:
        file.write(b"x")
    assert stream.run_on() == ["new.gz: x"]


def test_file_links_are_followed_and_special_files_are_not_read(folder: Path) -> None:
    put(folder, "d/f", "elsewhere/g")
    (folder / "d/link").symlink_to("../elsewhere/g")
    (folder / "d/folder").symlink_to("../elsewhere")
    (folder / "d/dangling").symlink_to("nowhere")
    os.mkfifo(folder / "d/fifo")
    assert names(LineStream(folder / "d").run_on()) == ["d/f", "elsewhere/g"]
    for path in (folder / "d/fifo", "/dev/null", "-"):
        with pytest.raises(InputError, match="not a regular file"):
            LineStream(path).run()


def test_files_are_found_after_the_inotify_queue_overflows(folder: Path) -> None:
    events_max = int(Path("/proc/sys/fs/inotify/max_queued_events").read_text())
    if events_max > 100_000:
        pytest.skip("so many events would take long")
    put(folder, "a", "b")
    stream = LineStream(folder)
    stream.run_on()
    for number in range(events_max + 1):
        os.close(os.open(folder / "ab"[number % 2], os.O_WRONLY))
    (folder / "c").write_text("c\n")
    assert stream.run() == [], "it was closed, but nobody said so"
    assert stream.run(2) == ["c: c"]


@pytest.mark.slow
def test_a_year_of_files_takes_a_few_kilobytes(folder: Path) -> None:
    put(folder, *(f"{number:x}" for number in range(500)))
    stream = LineStream(folder)
    sizes = []
    for day in range(10):
        put(folder, *(f"day {day}/{number}" for number in range(50)))
        time.sleep(1.5 * known_files.SLACK_NS / 1e9)  # a younger file is remembered individually
        stream.run(3)
        sizes.append(len(stream.cut()))
        if day % 3 == 2:
            stream.restart()
    assert len(set(names(stream.lines))) == len(stream.lines) == 1000
    assert max(sizes) < 50_000, "some hundred files, however many there were"


@pytest.mark.parametrize("on_gap", ["fail", "skip"])
def test_files_without_a_descriptor_are_tracked_through_renames_and_deletes(folder: Path, on_gap: str) -> None:
    put(folder, "a", "b", "c", "d", written_s=time.time())
    stream = LineStream(folder, descriptors=1, on_gap=on_gap)
    assert names(stream.run()) == ["a", "b", "c", "d"]
    (folder / "a").rename(folder / "a.1")
    with (folder / "a.1").open("a") as file:
        file.write("more\n")
    (folder / "b").unlink()
    assert names(stream.run()) == ["more"]
    assert stream.followed.counters() == {}
    stream.followed.files.partitions[bytes(folder / "c")].lineage.position(0)  # so that it has the descriptor
    with (folder / "d").open("a") as file:
        file.write("nobody reads this\n")
    stream.followed.files.partitions[bytes(folder / "d")].lineage.position(0)
    stream.followed.files.partitions[bytes(folder / "c")].lineage.position(0)
    (folder / "d").unlink()
    if on_gap == "fail":
        with pytest.raises(InputError, match=r"lost: .*/d, byte 2: .* open file limit \(ulimit -n\): restore it, or"):
            stream.run()
    else:
        stream.run()
        assert stream.followed.counters() == {"files_lost": 1}
