"""Random stories of logs and of folders: whatever happens to the files and to the stream, each line is read once."""

from __future__ import annotations

import gzip
import os
import random
import shutil
import time
from collections.abc import Callable, Iterable
from pathlib import Path

import pytest
from each import some
from line_stream import LineStream

from mrcore.connectors.files import identity, open_file, wake_up
from mrcore.kernels.system.process import file_status

SEEDS = some([[0, 7, 8, 14, 19, 27, 3020, 3025], range(20, 200)], 0)  # the first ones have shown defects
DESCRIPTORS = 1000, 1


class Writer:
    """Writes numbered lines, and remembers them."""

    def __init__(self, seed: str) -> None:
        self.chance = random.Random(seed)
        self.lines: list[str] = []

    def write(self, path: Path, count: int = 1) -> None:
        with path.open("a") as file:
            for _ in range(count):
                self.lines.append(f"{len(self.lines)}{'.' * self.chance.choice([0, 0, 70])}")
                file.write(f"{self.lines[-1]}\n")


def play(stream: LineStream, writer: Writer, *happenings: Callable[[], object]) -> None:
    """Lets things happen to files and stream in any order, and then everything be read."""
    stream.run_on()
    stream.cut()

    def end_and_restart() -> None:
        stream.followed.finish()
        stream.run()
        stream.cut()
        stream.restart()

    choices = [*happenings, *3 * [stream.run], stream.run_on, stream.note, stream.cut, stream.restart, end_and_restart]
    for _ in range(writer.chance.randint(5, 40)):
        writer.chance.choice(choices)()
    for _ in range(20):
        stream.run_on()
    stream.followed.close()
    assert sorted(line.partition(": ")[2] for line in stream.lines) == sorted(writer.lines)


def compress(path: Path, meanwhile: Callable[[], object] = list) -> None:
    """As gzip does: the time of the last write stays, but is set last.

    Args:
        meanwhile: what happens between its steps.
    """
    packed = path.with_name(f"{path.name}.gz")
    data = gzip.compress(path.read_bytes())
    with packed.open("wb") as file:
        for piece in (data[: len(data) // 2], data[len(data) // 2 :]):
            file.write(piece)
            file.flush()
            meanwhile()
    meanwhile()
    os.utime(packed, ns=(path.stat().st_atime_ns, path.stat().st_mtime_ns))
    meanwhile()
    path.unlink()


def play_log(folder: Path, followed: str, is_copied: bool) -> None:
    """Somebody writes to a log, and somebody else rotates it, by renaming or by copying and emptying."""
    log = folder / "app.log"
    old = folder / "app.log.1"
    older = folder / "app.log.2"
    writer = Writer(f"{followed} {is_copied} {folder.name}")
    writer.write(log)
    # What was emptied before the last snapshot may be in no file any more: then the next start says so.
    descriptors = DESCRIPTORS[int(folder.name.split()[0]) % 2]
    stream = LineStream(folder / followed, snapshots_each=is_copied, descriptors=descriptors)

    def rotate() -> None:
        time.sleep(0.005)  # more than a tick of the file system's clock
        for number in range(40, 0, -1):
            for packed in ("", ".gz"):
                if (path := folder / f"app.log.{number}{packed}").exists():
                    path.rename(folder / f"app.log.{number + 1}{packed}")
        if is_copied:
            shutil.copyfile(log, old)
            os.truncate(log, 0)
            writer.write(log)
            stream.run()
            stream.run()
        else:
            log.rename(old)
            log.touch()
        if older.exists() and writer.chance.random() < 0.3:
            compress(older, lambda: writer.chance.choice([list, stream.run])())

    play(stream, writer, rotate, lambda: writer.write(log), lambda: writer.write(log, 40))


def play_folder(folder: Path, stage: Path) -> None:
    """Somebody puts files into a folder, or moves them there, and somebody else writes to them and tidies up."""
    writer = Writer(stage.name)
    open_max = writer.chance.choice([1, 3, 1000])
    stream = LineStream(folder, open_max=open_max, descriptors=DESCRIPTORS[int(stage.name) % 2])

    def put() -> None:
        name = writer.chance.choice(["part-{}", "data-202601{:02}.csv", "x.{}"]).format(len(writer.lines))
        writer.write(folder / name, writer.chance.choice([1, 3, 40]))

    def move_here() -> None:
        stage.mkdir()
        for name in "ab":
            writer.write(stage / name)
            os.utime(stage / name, (1e9, 1e9))
        stream.run()
        stream.cut()
        stage.rename(folder / f"day={len(writer.lines)}")

    def change_one() -> None:
        paths = sorted(path for path in folder.rglob("*") if path.is_file() and path.suffix != ".gz")
        path = writer.chance.choice(paths) if paths else folder / "first"
        how = writer.chance.randrange(5) if paths else 0
        if how == 0:
            writer.write(path)
        elif how == 1:
            path.rename(f"{path}.done")
        elif how == 2:
            path.chmod(0o600)
        else:  # when it has been read, it may go
            for _ in range(20):
                stream.run_on()
            stream.cut()
            compress(path) if how == 3 else path.unlink()

    play(stream, writer, put, put, move_here, change_one, change_one)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", SEEDS)
@pytest.mark.parametrize("is_copied", [False, True])
@pytest.mark.parametrize("followed", ["app.log", ".", "*.log", "*.log*"])
def test_each_line_of_a_log_is_read_once(tmp_path: Path, followed: str, is_copied: bool, seeds: Iterable[int]) -> None:
    for seed in seeds:
        (tmp_path / str(seed)).mkdir()
        play_log(tmp_path / str(seed), followed, is_copied)


@pytest.mark.slow
@pytest.mark.parametrize("seeds", SEEDS)
def test_each_line_of_the_files_of_a_folder_is_read_once(tmp_path: Path, seeds: Iterable[int]) -> None:
    for seed in seeds:
        (tmp_path / f"in {seed}").mkdir()
        play_folder(tmp_path / f"in {seed}", tmp_path / str(seed))


@pytest.mark.slow
@pytest.mark.parametrize("lacking", ["watches", "times of birth"])
def test_following_works_without_watches_or_birth_times(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, lacking: str
) -> None:
    """Network file systems and old kernels lack them."""

    def without_birth(file: bytes | int) -> list[int]:
        device, inode, _, *others = file_status(file)
        return [device, inode, 0, *others]

    if lacking == "watches":
        monkeypatch.setattr(wake_up, "open_watches", lambda: -1)
    else:
        monkeypatch.setattr(identity, "file_status", without_birth)
        monkeypatch.setattr(open_file, "file_status", without_birth)
    for seed in range(4):
        for is_copied in (False, True):
            (tmp_path / f"{seed} {is_copied}").mkdir()
            play_log(tmp_path / f"{seed} {is_copied}", "app.log", is_copied)
        (tmp_path / f"in {seed}").mkdir()
        play_folder(tmp_path / f"in {seed}", tmp_path / str(seed))
