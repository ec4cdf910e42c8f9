"""The real logrotate in each of its schemes: every numbered line is read once, or the gap is an error."""

import gzip
import itertools
import os
import shutil
import subprocess
import time

import pytest
from each import some
from line_stream import LineStream

from mrcore.errors import InputError

LOGROTATE = shutil.which("logrotate", path=f"{os.environ['PATH']}:/usr/sbin")
pytestmark = pytest.mark.skipif(LOGROTATE is None, reason="logrotate is not installed")

NAMES = {
    "numbers": [],
    "extension": ["extension .log"],
    "addextension": ["addextension .old"],
    "start": ["start 0"],
    "late start": ["start 998"],
    "date": ["dateext", "dateformat -%Y%m%d-{turn}"],
    "date and extension": ["dateext", "extension .log", "dateformat .%Y-%m-%d_{turn}"],
    "odd date": ["dateext", "dateformat _rotated_%d.%m.%Y_{turn}.bak"],
    "olddir": ["olddir old", "createolddir"],
    "olddir beside": ["olddir ../archive", "createolddir", "extension .log"],
    "olddir elsewhere": ["olddir {root}/far/away"],
}
MOVES = ["create", "nocreate", "copytruncate", "copy", "renamecopy"]
COMPRESSIONS = {
    "plain": [],
    "gzip": ["compress"],
    "delayed": ["compress", "delaycompress"],
    "xz": ["compress", f"compresscmd {shutil.which('xz')}", "compressoptions -0", "compressext .packed"],
}
FOLLOWED = ["app.log", "*.log", "app*", "."]


class Log:
    """A log with numbered lines, its writer, and logrotate."""

    def __init__(self, root, directives, writer="reopens", kept=20):
        self.root = root
        self.path = root / "logs/app.log"
        self._writer = writer
        self._directives = [f"rotate {kept}", "missingok", *directives]
        (root / "logs").mkdir()
        (root / "far/away").mkdir(parents=True)
        self.lines = []
        self._turn = 0
        self._file = None

    def write(self, count):
        lines = [f"line {number} {'.' * 20}" for number in range(len(self.lines), len(self.lines) + count)]
        self._file = self._file or open(self.path, "w" if self._writer == "seeks" else "a")  # noqa: SIM115
        self._file.write("".join(f"{line}\n" for line in lines))
        self._file.flush()
        self.lines += lines
        if self._writer == "closes":
            self.close()

    def rotate(self):
        time.sleep(0.005)  # more than a tick of the file system's clock
        self._turn += 1
        directives = "\n".join(self._directives).format(root=self.root, turn=f"{self._turn:02}")
        config = self.root / "logrotate.conf"
        config.write_text(f"{self.path} {{\n{directives}\n}}\n")
        config.chmod(0o600)
        subprocess.run([LOGROTATE, "-f", "-s", self.root / "logrotate.state", config], check=True)
        if not {"copy", "copytruncate"} & {*self._directives}:
            self.close()
        time.sleep(0.005)

    def close(self):
        if self._file is not None:
            self._file.close()
            self._file = None

    def follow(self, followed, **options):
        return LineStream(os.path.normpath(self.path.parent / followed), **options)

    def check(self, stream):
        for _ in range(3):
            stream.run_on()
        read = [line.partition(": ")[2] for line in stream.lines]
        assert sorted(read, key=lambda line: line.split()[1].zfill(9)) == self.lines


def play(root, name, move, compression, followed, writer, count):
    """Rotations while the stream runs, while it is stopped, and between a snapshot and a crash."""
    log = Log(root, [*NAMES[name], move, *COMPRESSIONS[compression]], writer)
    log.write(count)
    stream = log.follow(followed, olddirs=(bytes(root / "far/away"),) if name == "olddir elsewhere" else ())
    try:
        for is_stopped, is_crash, rotations, ends_empty in [
            (False, False, 1, False),
            (True, False, 3, False),
            (False, True, 2, True),
            (True, False, 2, False),
            (False, False, 2, False),
            (True, False, 1, True),
        ]:
            stream.run_on()
            stream.cut()
            for _ in range(rotations):
                log.write(count)
                if is_crash:
                    stream.run(1)
                    stream.note()
                log.rotate()
            if not ends_empty:
                log.write(count)
            if is_crash:
                stream.run(1)
                stream.note()
            if is_stopped or is_crash:
                stream.restart()
            log.check(stream)
    finally:
        stream.followed.close()
        log.close()


QUICK = [
    ("extension", "create", "delayed", "app.log", "reopens", 3),
    ("olddir", "copytruncate", "gzip", "*.log", "seeks", 60),
    ("odd date", "renamecopy", "xz", ".", "closes", 3),
    ("olddir elsewhere", "nocreate", "plain", "*.log", "closes", 60),
    ("addextension", "copy", "gzip", "app*", "reopens", 3),
]


@pytest.mark.sampled(4)
@pytest.mark.parametrize("story", QUICK, ids=str)
def test_each_line_is_read_once(tmp_path, story):
    play(tmp_path, *story)


@pytest.mark.soak
@pytest.mark.parametrize("move", MOVES)
@pytest.mark.parametrize("name", NAMES)
def test_each_line_is_read_once_in_each_scheme(tmp_path, name, move):
    writers = ["reopens", "closes", "seeks"] if move == "copytruncate" else ["reopens", "closes"]
    variants = itertools.cycle(itertools.product(writers, [3, 60]))
    for _ in range([*NAMES].index(name)):
        next(variants)
    for number, (compression, followed) in enumerate(itertools.product(COMPRESSIONS, FOLLOWED)):
        story = name, move, compression, followed, *next(variants)
        if followed == FOLLOWED[-1]:
            next(variants)  # so that each way to follow meets each writer
        (tmp_path / str(number)).mkdir()
        try:
            play(tmp_path / str(number), *story)
        except BaseException as error:
            error.add_note(f"story: {story}")
            raise


def append(log, text):
    with log.path.open("a") as file:
        file.write(text)


def texts(stream):
    for _ in range(3):
        stream.run_on()
    return [line.partition(": ")[2] for line in stream.lines]


SCHEMES = [
    ["create"],
    ["copytruncate"],
    ["create", "compress"],
    ["copytruncate", "compress", "delaycompress"],
    ["create", "compress", *NAMES["date"], *NAMES["olddir"]],
    ["nocreate", *NAMES["extension"]],
]
EACH_WAY = list(itertools.product(FOLLOWED, SCHEMES))


@pytest.mark.sampled(4)
@pytest.mark.parametrize("count", [0, 3])
@pytest.mark.parametrize(("followed", "directives"), some(EACH_WAY, 0, 7, 10, 17, 20), ids=str)
def test_a_log_is_rotated_after_a_crash_before_the_first_epoch(tmp_path, followed, directives, count):
    log = Log(tmp_path, directives, "closes")
    log.write(count)
    time.sleep(0.01)
    stream = log.follow(followed)
    stream.run()
    for _ in range(2):
        log.rotate()
        log.write(2)
    stream.restart()
    log.check(stream)
    stream.note()
    stream.restart()
    log.check(stream)
    stream.followed.close()


@pytest.mark.slow
@pytest.mark.parametrize("ends_rotated", [False, True])
@pytest.mark.parametrize(("followed", "directives"), some(EACH_WAY[6:], 0, 3, 4, 5, 13), ids=str)
def test_a_new_log_is_rotated_while_the_stream_is_stopped(tmp_path, followed, directives, ends_rotated):
    log = Log(tmp_path, directives, "closes")
    if followed == "*.log":
        log.path.with_name("app.log.7").write_text("line 99 is older than the stream\n")
    time.sleep(0.01)
    stream = log.follow(followed)
    stream.run()
    stream.cut()
    time.sleep(0.01)
    for _ in range(2):
        log.write(2)
        log.rotate()
    if not ends_rotated:
        log.write(2)
    for _ in range(2):
        stream.restart()
        log.check(stream)
        stream.note()
    stream.followed.close()


@pytest.mark.parametrize("banner", ["id,k", "#" * 1500], ids=len)
@pytest.mark.parametrize(("followed", "directives"), some(EACH_WAY, 1, 9, 19), ids=str)
def test_a_log_that_was_read_up_to_its_banner_gets_the_same_one_again(tmp_path, followed, directives, banner):
    log = Log(tmp_path, directives)
    append(log, f"{banner}\n")
    stream = log.follow(followed)
    stream.run_on()
    stream.cut()
    for row in "12":
        append(log, f"{row}\n")
        log.rotate()
        append(log, f"{banner}\n")
    append(log, "3\n")
    for _ in range(2):
        stream.restart()
        assert sorted(texts(stream)) == sorted([banner] * 3 + ["1", "2", "3"])
        stream.note()
    stream.followed.close()


@pytest.mark.slow
@pytest.mark.parametrize("is_stopped", [True, False])
@pytest.mark.parametrize(("followed", "directives"), some(EACH_WAY, 1, 2, 9, 20), ids=str)
def test_logs_with_the_same_contents_are_each_read(tmp_path, followed, directives, is_stopped):
    log = Log(tmp_path, directives)
    append(log, "ok\n")
    stream = log.follow(followed)
    for count in (1, 4):
        assert texts(stream) == ["ok"] * count
        stream.cut()
        for _ in range(3):
            log.rotate()
            append(log, "ok\n")
        if is_stopped:
            stream.restart()
    assert texts(stream) == ["ok"] * 7
    stream.note()
    stream.restart()
    assert texts(stream) == ["ok"] * 7
    stream.followed.close()


def test_the_compressed_rest_of_a_dated_log_is_no_rotated_file_of_an_undated_one(tmp_path):
    dated = tmp_path / "app-20260101.log"
    dated.write_text("1\n")
    stream = LineStream(tmp_path / "*.log")
    stream.run_on()
    stream.cut()
    time.sleep(0.01)
    dated.with_suffix(".log.gz").write_bytes(gzip.compress(b"1\n2\n"))
    dated.unlink()
    stream.restart()
    assert texts(stream) == ["1", "2"]
    stream.followed.close()


def test_a_file_that_may_be_a_copy_or_new_rows_is_left_out_with_a_note(tmp_path, capsys):
    log = Log(tmp_path, ["copy"])
    append(log, "ok\n")
    stream = log.follow("app.log")
    stream.run()
    stream.cut()
    log.rotate()
    append(log, "ok\n")
    stream.restart()
    assert texts(stream) == ["ok", "ok"]
    assert capsys.readouterr().err.count("app.log.1: the followed log starts with the same bytes") == 1
    stream.followed.close()


@pytest.mark.slow
@pytest.mark.parametrize(
    ("followed", "move", "loss"),
    some(
        itertools.product(FOLLOWED, ["create", "copytruncate"], ["rotated out", "moved far away", "one deleted"]),
        0,
        10,
        20,
    ),
)
def test_rows_that_cannot_be_found_are_a_gap(tmp_path, followed, move, loss):
    directives = NAMES["olddir elsewhere"] if loss == "moved far away" else []
    log = Log(tmp_path, [move, *directives], kept=2 if loss == "rotated out" else 9)
    log.write(3)
    streams = {on_gap: log.follow(followed, on_gap=on_gap) for on_gap in ("fail", "skip")}
    for stream in streams.values():
        stream.run_on()
        stream.cut()
    for _ in range(3):
        log.write(3)
        log.rotate()
    log.write(1)
    log.close()
    if loss == "one deleted":
        log.path.with_name("app.log.2").unlink()
    with pytest.raises(InputError, match=r"lost: .*app\.log.*olddir=.*on_gap='skip'"):
        streams["fail"].restart()
        streams["fail"].run_on()
    streams["skip"].restart()
    assert streams["skip"].run_on()[-1].endswith(log.lines[-1])
    assert streams["skip"].followed.counters()["files_lost"] == 1
    for stream in streams.values():
        stream.followed.close()


@pytest.mark.parametrize("followed", ["*.log", "app*", "."])
@pytest.mark.parametrize("more", [[], ["late"]])
def test_a_rotated_file_of_the_first_start_may_grow_and_be_compressed_during_a_stop(tmp_path, followed, more):
    old = tmp_path / "app-20260101.log"
    old.write_text("old\n")
    (tmp_path / "app.log").write_text("new\n")
    stream = LineStream(os.path.normpath(tmp_path / followed))
    stream.run_on()
    stream.cut()
    (tmp_path / f"{old.name}.gz").write_bytes(gzip.compress("\n".join(["old", *more, ""]).encode()))
    old.unlink()
    for _ in range(2):
        stream.restart()
        stream.run_on()
        stream.cut()
    assert sorted(texts(stream)) == [*more, "new", "old"]
    stream.followed.close()
