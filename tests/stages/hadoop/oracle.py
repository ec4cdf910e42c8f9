"""Real Hadoop, and the file of its answers. ``python -m tests.stages.hadoop.oracle`` records them again.

It needs Java, and the jars that ``tests/stages/hadoop/install "$MRCORE_TEST_SERVERS"`` installs. Local mode has no
daemons and opens no ports.
"""

from __future__ import annotations

import base64
import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

from tests.stages.hadoop.jobs import FAILED, Job
from tests.stages.hadoop.scenarios import SCENARIOS

HERE = Path(__file__).parent
ANSWERS = HERE / "answers.txt"
LOCALE = {"LC_ALL": "C.UTF-8"}  # in others, Java cannot pass on text that is not ASCII
HEAD = "What Hadoop 3.4.2 answers to the jobs of scenarios.py. Written by `python -m tests.stages.hadoop.oracle`.\n"


class Hadoop:
    """One JVM that runs jobs in turn. Its tasks work in its current folder, so all jobs use that folder."""

    def __init__(self, process: subprocess.Popen[str], folder: Path) -> None:
        self._process = process
        self._folder = folder

    def answer(self, job: Job) -> str:
        for path in self._folder.iterdir():
            if path.is_dir() and not path.is_symlink():
                shutil.rmtree(path)
            else:
                path.unlink()
        job.write_files(self._folder)
        request = " ".join(base64.b64encode(word.encode()).decode() for word in job.arguments())
        print(request, file=self._process.stdin, flush=True)
        counters = {}
        for line in self._process.stdout:
            kind, *names, number = line.split(" ")
            if kind == "status":
                return job.answer(self._folder / "out", counters) if int(number) == 0 else FAILED
            counters[tuple(base64.b64decode(name).decode() for name in names)] = int(number)
        raise AssertionError((self._folder.parent / "log").read_text(errors="replace")[-4000:])


@contextlib.contextmanager
def started_hadoop(scratch: Path) -> Iterator[Hadoop]:
    """Hadoop with all its files in an empty folder."""
    installed = Path(os.environ.get("MRCORE_TEST_SERVERS", "")).resolve()
    jars = installed / "hadoop-streaming"
    assert (jars / "pom.xml").exists(), "run `tests/stages/hadoop/install DIR`, and set MRCORE_TEST_SERVERS=DIR"
    java = shutil.which("java") or installed / "conda/bin/java"
    for name in "work", "tmp":
        (scratch / name).mkdir()
    command = [
        java,
        "-XX:TieredStopAtLevel=1",
        "-XX:-UsePerfData",
        "-Xmx512m",
        f"-Djava.io.tmpdir={scratch}/tmp",
        "--class-path",
        f"{jars}/*",
        HERE.resolve() / "Jobs.java",
        scratch / "tmp",
    ]
    with (
        open(scratch / "log", "wb") as log,
        subprocess.Popen(
            command,
            cwd=scratch / "work",
            env=os.environ | LOCALE,
            text=True,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=log,
        ) as process,
    ):
        try:
            yield Hadoop(process, scratch / "work")
        finally:
            process.kill()


def recorded_answers() -> dict[str, str]:
    _, *pieces = re.split(r"\n== (.*)\n", ANSWERS.read_text())
    return dict(zip(pieces[::2], pieces[1::2], strict=True))


def record() -> None:
    with tempfile.TemporaryDirectory() as scratch, started_hadoop(Path(scratch)) as hadoop:
        ANSWERS.write_text(HEAD + "".join(f"\n== {name}\n{hadoop.answer(job)}" for name, job in SCENARIOS.items()))


if __name__ == "__main__":
    record()
