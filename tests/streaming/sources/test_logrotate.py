"""The real logrotate in each of its schemes: every numbered line is read once, or the gap is an error."""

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
        self.root, self.path, self._writer = root, root / "logs/app.log", writer
        self._directives = [f"rotate {kept}", "missingok", *directives]
        (root / "logs").mkdir()
        (root / "far/away").mkdir(parents=True)
        self.lines, self._turn, self._file = [], 0, None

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
            (False, False, 1, False), (True, False, 3, False), (False, True, 2, True), (True, False, 2, False),
            (False, False, 2, False), (True, False, 1, True),
        ]:  # fmt: skip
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


@pytest.mark.parametrize(("followed", "move"), some(itertools.product(FOLLOWED, ["create", "copytruncate"]), 0, 3, 6))
@pytest.mark.parametrize("loss", ["rotated out", "moved far away", "one deleted"])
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
